"""The rules for the fixed addresses of a restored server. Pure functions.

A guest's disks, and those of its peers, name its addresses, so a port asks for those of its original. It does so only on
a private network of the project: on any other, an address that is free today may be meant for somebody else.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address

from cinderbank.client.server.ports import PlannedPort
from cinderbank.openstack.neutron import FixedIps, PortFacts, Subnet


@dataclass(frozen=True, slots=True)
class NetworkUse:
    """What decides whether an address is free on a private network."""

    subnets: Sequence[Subnet]
    ports: Sequence[PortFacts]
    """Without those that the server can take over."""


@dataclass(frozen=True, slots=True)
class AddressChange:
    network: str
    old: tuple[str, ...]
    new: tuple[str, ...]

    def __str__(self) -> str:
        return f"on {self.network}, it has {', '.join(self.new) or 'no address'} instead of {', '.join(self.old)}"


def with_free_addresses(port: PlannedPort, use: NetworkUse) -> PlannedPort:
    """Return the port with the old addresses that it asks for, and a warning for each other one."""
    expected = []
    free = []
    for address in port.old_addresses:
        if cause := _why_not_offered(address, use.subnets):
            port = without_addresses(port, [address], cause)
            continue
        expected.append(address)
        if holder := next((each for each in use.ports if address in each.addresses), None):
            port = without_addresses(port, [address], f"port {holder.id} has it")
        else:
            free.append(address)
    return replace(port, expected_addresses=tuple(expected), addresses=tuple(free), subnets=tuple(use.subnets))


def without_addresses(port: PlannedPort, addresses: Sequence[str], cause: str) -> PlannedPort:
    return port.warning(f"it does not get {', '.join(addresses)} back, because {cause}")


def _why_not_offered(address: str, subnets: Sequence[Subnet]) -> str:
    subnet = next((each for each in subnets if each.has(address)), None)
    if subnet is None:
        return "no subnet of its network has it"
    if subnet.is_automatic:
        return "its subnet derives addresses from the MAC address"
    return ""


def address_requests(port: PlannedPort) -> list[FixedIps]:
    """Return the requests to try in turn. Neutron refuses a whole port for one address, and does not say for which."""
    choices = [port.addresses]
    if len(port.addresses) > 1:
        choices += [(each,) for each in port.addresses]
    return [FixedIps(each, _substitute_subnet_ids(port, each)) for each in choices]


def _substitute_subnet_ids(port: PlannedPort, kept: Sequence[str]) -> tuple[str, ...]:
    """A port that names addresses gets no others. So a dual-stack port that keeps only one of them must name a subnet
    for the other IP version."""
    kept_versions = {ip_address(each).version for each in kept}
    by_version: dict[int, str] = {}
    for subnet in port.subnets:
        had_version = any(map(subnet.has_version_of, port.old_addresses))
        if had_version and not subnet.is_automatic and subnet.cidr.version not in kept_versions:
            by_version.setdefault(subnet.cidr.version, subnet.id)
    return tuple(by_version.values())


def address_changes(planned: Sequence[PlannedPort], attached: Sequence[PortFacts]) -> list[AddressChange]:
    """Compare the addresses of a new server with its original's, network by network."""
    changes = []
    networks = {each.found_network.id: each.network for each in planned if each.found_network}
    for network_id, name in networks.items():
        old: set[str] = set()
        for port in planned:
            if port.found_network and port.found_network.id == network_id:
                old.update(port.old_addresses)
        new: set[str] = set()
        for found in attached:
            if found.settings.network_id == network_id:
                new.update(found.addresses)
        if old - new:
            changes.append(AddressChange(name, tuple(sorted(old - new)), tuple(sorted(new - old))))
    return changes
