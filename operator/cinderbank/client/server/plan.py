"""The plan of one restored server: the original's settings with the options applied, and the mark of its origin."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from cinderbank.backup.server_metadata import AddressPair, Port, ServerDescription, ServerGroup
from cinderbank.client.server.ports import PlannedPort, PortOptions, fit_to_any_network, groups_for_nova, wanted_ports
from cinderbank.client.server.sets import ServerSet
from cinderbank.errors import format_names
from cinderbank.facts import ServerFacts
from cinderbank.openstack.server_creation import NewPort, NewServer

RESTORED_FROM_KEY = "cinderbank:restored-from"
"""The metadata key of a restored server. Its value is "ORIGINAL-ID/SET-ID". Nova allows no slash in a key."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerOptions(PortOptions):
    """What the user changes. An option that names a value takes precedence over the map of old to new names."""

    flavor: str | None = None
    image: str | None = None
    key_name: str | None = None
    flavor_map: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ServerPlan:
    original: ServerDescription
    flavor: str
    image: str
    key_name: str
    ports: tuple[PlannedPort, ...]
    problems: tuple[str, ...] = ()
    """Why the server cannot be created."""
    server_group_id: str = ""
    group_warnings: tuple[str, ...] = ()
    """The server groups of the original that it does not join, and why."""

    @property
    def mark(self) -> str:
        return f"{self.original.id}/{self.original.set_id}"

    @property
    def server(self) -> NewServer:
        """The server to create. Nova creates its ports if it can, because it then also deletes them with the server."""
        groups = groups_for_nova(self.ports)
        return NewServer(
            name=self.original.name,
            flavor=self.flavor,
            image=self.image,
            networks=[] if groups is None else [each.network for each in self.ports],
            security_groups=groups or (),
            key_name=self.key_name,
            ports=[self._new_port(each) for each in range(len(self.ports))] if groups is None else [],
            config_drive=bool(self.original.config_drive),
            metadata={RESTORED_FROM_KEY: self.mark},
            server_group_id=self.server_group_id,
        )

    def _new_port(self, index: int) -> NewPort:
        port = self.ports[index]
        name = self.port_name(index)
        return NewPort(
            name, port.network, port.groups, port.explicit_port_security, port.address_pairs, port.is_disabled
        )

    def port_name(self, index: int) -> str:
        return f"restored-{self.original.id[:8]}-{index + 1}"

    def port_label(self, index: int) -> str:
        return f"port {index + 1} on {self.ports[index].network}"

    @property
    def warnings(self) -> tuple[str, ...]:
        found = []
        for index, port in enumerate(self.ports):
            found += [f"{self.port_label(index)}: {each.format('PORT-ID')}" for each in port.warnings]
        return (*found, *self.group_warnings)

    @property
    def notes(self) -> tuple[str, ...]:
        found = []
        for index, port in enumerate(self.ports):
            security = _format_security(port.is_filtered, port.groups, port.address_pairs)
            if port.is_disabled:
                security += "; disabled, as the original was"
            if port.addresses:
                security += f"; keeps {', '.join(port.addresses)}"
            found.append(f"New {self.port_label(index)}: {security}")
        if 1 < len({each.network for each in self.original.ports}) < len(self.original.ports):
            found.append("Check the order of the ports. Nova does not show all of it if some share a network.")
        if any(each.old_addresses and not each.found_network for each in self.ports):
            found.append("It gets new addresses. Only --create-server asks for the old ones.")
        if any(each.groups for each in self.ports):
            found.append("Security groups are found by name. Their rules are not compared.")
        return tuple(found)

    def command(self, volume_ids: Sequence[str]) -> str:
        return self.server.command(volume_ids)


def plan_server(server_set: ServerSet, options: ServerOptions) -> ServerPlan:
    """Plan the server without asking the cloud. "FLAVOR" and "IMAGE" are placeholders for what the backup lacks."""
    old = server_set.server
    flavor = options.flavor_map.get(old.flavor.name, old.flavor.name) if old.flavor else "FLAVOR"
    return ServerPlan(
        original=old,
        flavor=options.flavor or flavor,
        image=options.image or old.image or ("" if server_set.has_boot_volume else "IMAGE"),
        key_name=(old.key_name or "") if options.key_name is None else options.key_name,
        ports=tuple(map(fit_to_any_network, wanted_ports(old, options))),
        group_warnings=tuple(
            group_warning(each, "the printed command lacks --hint group=ID") for each in old.server_groups or ()
        ),
    )


def format_group(group: ServerGroup) -> str:
    return f"{group.name} ({group.policy})" if group.policy else group.name


def group_warning(group: ServerGroup, cause: str) -> str:
    return f"it does not join its server group {format_group(group)}, because {cause}"


def unused_map_warnings(server_sets: Sequence[ServerSet], options: ServerOptions) -> Iterator[str]:
    """Report each old name that no server had. It is no error, because a project's maps also serve for one server."""
    servers = [each.server for each in server_sets]
    flavors = {each.flavor.name for each in servers if each.flavor}
    networks: set[str] = set()
    groups: set[str] = set()
    for server in servers:
        for port in server.ports:
            networks.add(port.network)
            groups.update(port.security.groups if port.security else server.security_groups)
    for option, new_names, old_names in (
        ("--map-flavor", options.flavor_map, flavors),
        ("--map-network", options.network_map, networks),
        ("--map-security-group", options.security_group_map, groups),
    ):
        for name in sorted(new_names.keys() - old_names):
            known = format_names(sorted(old_names)) or "none"
            yield f"{option} has no effect for {name!r}, because the selected servers had {known}"


def restored_from(server: ServerFacts) -> tuple[str, str] | None:
    """Return the IDs of the original server and of the set, if the server is marked as restored."""
    original_id, _, set_id = server.metadata.get(RESTORED_FROM_KEY, "").partition("/")
    return (original_id, set_id) if set_id else None


def is_restored_from(server: ServerFacts, original: ServerDescription) -> bool:
    return restored_from(server) == (original.id, original.set_id)


def format_port(port: Port) -> str:
    text = " ".join((port.network, port.mac_address, *port.addresses))
    if security := port.security:
        text += f" ({_format_security(security.enabled, security.groups, security.allowed_address_pairs)})"
    return text


def _format_security(is_filtered: bool | None, groups: Sequence[str], pairs: Sequence[AddressPair]) -> str:
    if is_filtered is False:
        return "no port security"
    text = f"groups {', '.join(groups)}" if groups else "no groups"
    if pairs:
        text += f"; address pairs {', '.join(each.ip_address for each in pairs)}"
    return text
