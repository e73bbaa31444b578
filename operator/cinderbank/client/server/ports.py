"""The rules that decide the ports of a restored server.

1. A port gets only the security groups that it had, unless an option names others.
2. A port that was filtered stays filtered, or the server is not created.
3. A setting that is unknown or not allowed is left out, so that the port passes less traffic, and a warning says so.
   losses.py then finds what the built server lacks.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from cinderbank.backup.server_metadata import AddressPair, Port, ServerDescription
from cinderbank.openstack.neutron import Network, Subnet
from cinderbank.openstack.server_creation import address_pair_option

DEFAULT_GROUP = "default"
_ADD_GROUP = "--security-group=GROUP"
_UNFILTER = "--disable-port-security"
_ONLY_OWNER = "only the network's owner or an administrator may"


@dataclass(frozen=True, slots=True, kw_only=True)
class PortOptions:
    networks: Sequence[str] | None = None
    security_groups: Sequence[str] | None = None
    network_map: Mapping[str, str] = field(default_factory=dict)
    security_group_map: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class PortWarning:
    text: str
    set_options: Sequence[str] = ()
    """The options of the `openstack port set` command that adds what was left out."""

    def format(self, port_id: str) -> str:
        if not self.set_options:
            return self.text
        return f"{self.text}: openstack port set {shlex.join([*self.set_options, port_id])}"


@dataclass(frozen=True, slots=True)
class PlannedPort:
    network: str
    groups: tuple[str, ...] = ()
    is_filtered: bool | None = None
    """Whether it has port security. None leaves that to its network."""
    address_pairs: tuple[AddressPair, ...] = ()
    omitted_pairs: tuple[AddressPair, ...] = ()
    """The address pairs of its original that it does not get."""
    is_disabled: bool = False
    warnings: tuple[PortWarning, ...] = ()
    problem: str = ""
    found_network: Network | None = None
    """None if the port has not been checked against the cloud."""
    has_foreign_group: bool = False
    """True if another project shares one of its groups with this one."""
    old_addresses: tuple[str, ...] = field(default=(), compare=False)
    """The fixed addresses of its original."""
    expected_addresses: tuple[str, ...] = ()
    """Those of them that its network can give to a port, even if they are taken."""
    addresses: tuple[str, ...] = ()
    """Those of them that it asks for; see addresses.py."""
    subnets: tuple[Subnet, ...] = ()
    """Those of its network, if that is private."""
    reserved_id: str = ""
    """The port in Neutron that has its addresses, once they are reserved."""

    def warning(self, text: str, *set_options: str) -> PlannedPort:
        return replace(self, warnings=(*self.warnings, PortWarning(text, set_options)))

    @property
    def has_unknown_groups(self) -> bool:
        """True if it gets no security groups, because nothing shows which of its server's groups it should have."""
        return any(_ADD_GROUP in each.set_options for each in self.warnings)

    @property
    def should_be_unfiltered(self) -> bool:
        """True if its original had no port security, but these credentials may not disable that."""
        return any(_UNFILTER in each.set_options for each in self.warnings)

    @property
    def explicit_port_security(self) -> bool | None:
        """The value that its creation must set, if any."""
        if self.found_network:
            return None if self.is_filtered == self.found_network.has_port_security else self.is_filtered
        # Neutron refuses groups on an unfiltered port, so only a port without groups could become one unnoticed.
        return True if self.is_filtered and not self.groups else None


def wanted_ports(server: ServerDescription, options: PortOptions) -> list[PlannedPort]:
    """Return the ports that the backup and the options ask for, in their order."""
    ports = [replace(_as_stored(each, server, options), old_addresses=_fixed_addresses(each)) for each in server.ports]
    if options.networks:
        ports = _on_networks(ports, [name for name in options.networks if name])
    if options.security_groups:
        groups = _renamed(options.security_groups, {})
        ports = [_with_named_groups(each, groups) for each in ports]
    return [each for each in ports if each.network]


def _fixed_addresses(port: Port) -> tuple[str, ...]:
    """An older backup mixes floating addresses in. No port asks for those, because no subnet of its network has them."""
    return port.addresses if port.fixed_addresses is None else port.fixed_addresses


def _renamed(names: Sequence[str], new_names: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(sorted({new_names.get(each, each) for each in names} - {""}))


def _as_stored(port: Port, server: ServerDescription, options: PortOptions) -> PlannedPort:
    network = options.network_map.get(port.network, port.network)
    if security := port.security:
        groups = _renamed(security.groups, options.security_group_map)
        pairs = security.allowed_address_pairs
        return PlannedPort(network, groups, security.enabled, pairs, is_disabled=bool(security.admin_down))
    # The backup has only Nova's list, which merges the groups of all ports.
    groups = _renamed(server.security_groups, options.security_group_map)
    if not server.security_groups:
        return PlannedPort(network).warning("it gets no security groups, because the backup lists none")
    if len(server.ports) == 1:
        return PlannedPort(network, groups, is_filtered=True)
    if server.security_groups == (DEFAULT_GROUP,):
        # This is what Nova gives to every filtered port of a server that is created without groups.
        return PlannedPort(network, groups)
    return PlannedPort(network).warning(
        f"it gets no security groups, because it is unknown which of {', '.join(groups)} it had. Add each of its own",
        _ADD_GROUP,
    )


def _on_networks(originals: Sequence[PlannedPort], networks: Sequence[str]) -> list[PlannedPort]:
    """Apply --network. A network that the server had keeps its port, and the others replace the remaining ports."""
    remaining = list(originals)
    placed: dict[int, PlannedPort] = {}
    for position, network in enumerate(networks):
        if same := next((each for each in remaining if each.network == network), None):
            placed[position] = same
            remaining.remove(same)
    free_positions = [each for each in range(len(networks)) if each not in placed]
    are_alike = len({replace(each, network="") for each in remaining}) == 1
    is_clear = len(free_positions) == len(remaining) or (are_alike and len(free_positions) < len(remaining))
    for number, position in enumerate(free_positions):
        if is_clear:
            port = replace(remaining[number], network=networks[position])
            if not are_alike:
                port = port.warning(f"it gets the security groups of the port on {remaining[number].network}")
        else:
            port = _without_original(networks[position], originals)
        placed[position] = port
    return [placed[each] for each in sorted(placed)]


def _without_original(network: str, originals: Sequence[PlannedPort]) -> PlannedPort:
    may_replace_filtered = any(each.is_filtered for each in originals)
    return PlannedPort(network, is_filtered=may_replace_filtered or None).warning(
        "it gets no security groups, because --network does not show which port it replaces. Give --security-group,"
        " use --map-network, or add them later",
        _ADD_GROUP,
    )


def _with_named_groups(port: PlannedPort, groups: tuple[str, ...]) -> PlannedPort:
    """Apply --security-group, which settles all doubts about groups. An unfiltered port gets them if its network
    filters."""
    return replace(port, groups=groups, is_filtered=port.is_filtered or None, warnings=())


def without_address_pairs(port: PlannedPort, reason: str) -> PlannedPort:
    if not port.address_pairs:
        return port
    return replace(port, address_pairs=(), omitted_pairs=port.address_pairs).warning(
        f"its allowed address pairs are not set, because {reason}. This sets them",
        *map(address_pair_option, port.address_pairs),
    )


def fit_to_network(port: PlannedPort, network: Network) -> PlannedPort:
    """Return the port as these credentials can create it on that network."""
    port = replace(port, found_network=network)
    if not network.is_managed:
        port = without_address_pairs(port, f"{_ONLY_OWNER} set them")
    if not network.has_subnet:
        port = replace(port, problem="its network has no subnet; add one, or choose another with --map-network")
    if port.is_filtered is None:
        return _inheriting(port, network)
    if port.is_filtered == network.has_port_security or network.is_managed:
        return port
    if port.is_filtered:
        problem = (
            f"it would become unfiltered: its network has no port security, and {_ONLY_OWNER} enable it for a port;"
            " choose another network with --map-network"
        )
        return replace(port, problem=problem)
    return replace(port, is_filtered=True).warning(
        f"it had no port security, which {_ONLY_OWNER} disable. It passes no traffic until you add a security group,"
        " or they run",
        _UNFILTER,
    )


def _inheriting(port: PlannedPort, network: Network) -> PlannedPort:
    if network.has_port_security:
        return replace(port, is_filtered=True)
    unfiltered = replace(port, is_filtered=False, groups=(), warnings=())
    return unfiltered.warning("it is unfiltered and gets no security groups, because its network has no port security")


def fit_to_any_network(port: PlannedPort) -> PlannedPort:
    """Return the port for a command that must be safe although the cloud has not been asked."""
    port = without_address_pairs(port, "the original server may still use these addresses")
    if port.is_filtered is False:
        return port.warning(
            f"it had no port security, which {_ONLY_OWNER} disable. If its network has it, it passes no traffic until",
            _UNFILTER,
        )
    if port.explicit_port_security:
        return port.warning(f"{_ONLY_OWNER} use --enable-port-security; omit it if the network has port security")
    if not port.groups:
        return port.warning("it is unfiltered if its network has no port security")
    return port


def loses_all_filters(server: ServerDescription, networks: Sequence[Network | None]) -> bool:
    """True if the backup proves only that some port was filtered, and none of the networks would filter it."""
    if not server.security_groups or all(each.security for each in server.ports):
        return False
    return all(each and not each.has_port_security for each in networks)


def groups_for_nova(ports: Sequence[PlannedPort]) -> tuple[str, ...] | None:
    """Return the groups of a request with which Nova creates exactly these ports, or None if there is no such request.

    Nova gives the groups of a request to every port, and fails the build if a network has no port security. Without
    groups, each port on a network with port security gets `default`."""
    if any(each.address_pairs or each.is_disabled or each.explicit_port_security is not None for each in ports):
        return None
    if any(each.addresses for each in ports):
        return None  # only a port can hold an address until its server is built
    if any(each.has_foreign_group for each in ports):
        return None  # up to OpenStack 2024.2, Nova accepts such a group, and then fails the build
    if all(map(_is_as_by_default, ports)) and not all(each.groups for each in ports):
        return ()
    distinct = {each.groups for each in ports}
    if len(distinct) > 1 or () in distinct:
        return None
    return next(iter(distinct), ())


def _is_as_by_default(port: PlannedPort) -> bool:
    if port.found_network is None:
        return False
    return not port.found_network.has_port_security or port.groups == (DEFAULT_GROUP,)
