"""Adds what only Neutron knows to the description of a server: the security of each port, and their order."""

import logging
from collections.abc import Mapping, Sequence, Set

from cinderbank.backup.server_metadata import MAX_SECURITY_ITEMS, Port, PortSecurity, ServerDescription
from cinderbank.errors import CinderbankError, Unavailable, Unsupported
from cinderbank.openstack.neutron import OpenStackNeutron, PortFacts

log = logging.getLogger(__name__)

_MAX_DESCRIPTION_BYTES = 128 << 10
"""Half of what a manifest may hold."""


def describe_ports(neutron: OpenStackNeutron, server: ServerDescription, project_id: str) -> ServerDescription:
    """Return the description with the security of its ports. If that fails, warn and return it unchanged, because the
    disks must still be backed up."""
    if not server.ports:
        return server
    try:
        return _read_ports(neutron, server, project_id)
    except CinderbankError as error:
        log.warning(
            "server %s is backed up without the security groups that each port has in Neutron: %s", server.name, error
        )
        return server


def _read_ports(neutron: OpenStackNeutron, server: ServerDescription, project_id: str) -> ServerDescription:
    in_neutron = neutron.ports(device_id=server.id)
    names = neutron.group_names(project_id)
    own_networks = neutron.networks_by_name(project_id)
    ports = [_with_security(each, _find_port(each, in_neutron), names, own_networks) for each in server.ports]
    if left_out := sorted({each.id for each in in_neutron} - {each.id for each in ports}):
        log.warning(
            "server %s is backed up without its ports %s: Nova shows no address for them, or it has too many",
            server.name,
            ", ".join(left_out),
        )
    described = server.model_copy(update={"ports": _in_guest_order(ports, in_neutron)})
    if described.size_bytes > _MAX_DESCRIPTION_BYTES:
        raise Unsupported(f"they need more than {_MAX_DESCRIPTION_BYTES} bytes")
    return described


def _find_port(port: Port, in_neutron: Sequence[PortFacts]) -> PortFacts:
    found = [each for each in in_neutron if each.mac_address == port.mac_address]
    if len(found) > 1:  # a MAC address is unique only within its network
        found = [each for each in found if each.addresses.intersection(port.addresses)]
    if len(found) != 1:
        raise Unavailable(f"it has {len(found)} ports with the MAC address {port.mac_address}")
    return found[0]


def _network_label(name: str, network_id: str, own_networks: Mapping[str, Set[str]]) -> str:
    """Return the name of the network, or else its ID. A restore prefers the project's own network of a name, so the
    name of a shared network would put the server on another one."""
    has_namesake = any(each != network_id for each in own_networks.get(name, ()))
    return name if name and not has_namesake else network_id


def _with_security(
    port: Port, facts: PortFacts, group_names: Mapping[str, str], own_networks: Mapping[str, Set[str]]
) -> Port:
    settings = facts.settings
    if max(len(settings.group_ids), len(settings.address_pairs)) > MAX_SECURITY_ITEMS:
        raise Unsupported(f"port {facts.id} has more than {MAX_SECURITY_ITEMS} groups or address pairs")
    security = PortSecurity(
        enabled=settings.has_port_security,
        groups=tuple(sorted(group_names.get(each, each) for each in settings.group_ids)),
        allowed_address_pairs=tuple(sorted(settings.address_pairs, key=str)),
        admin_down=settings.is_disabled or None,
    )
    return Port(
        id=facts.id,
        network=_network_label(port.network, settings.network_id, own_networks),
        network_id=settings.network_id,
        mac_address=port.mac_address,
        addresses=port.addresses,
        fixed_addresses=port.fixed_addresses,
        security=security,
    )


def _in_guest_order(ports: Sequence[Port], in_neutron: Sequence[PortFacts]) -> tuple[Port, ...]:
    """Undo Nova's grouping by network. No API shows a member the order of the interfaces. Nova's list gives the order
    within each network, and that of the networks' first ports. Where that leaves a choice, the older port is first."""
    # The order of Neutron's list, which is usually by ID, counts only if it shows no times.
    created = {it.id: (it.created_at, 0 if it.created_at else number) for number, it in enumerate(in_neutron)}
    waiting: dict[str, list[Port]] = {}
    for port in ports:
        waiting.setdefault(port.network, []).append(port)
    ordered: list[Port] = []
    while len(ordered) < len(ports):
        begun_networks = len({each.network for each in ordered})
        candidates = [queue[0] for queue in list(waiting.values())[: begun_networks + 1] if queue]
        oldest = min(candidates, key=lambda each: created[each.id or ""])
        ordered.append(waiting[oldest.network].pop(0))
    return tuple(ordered)
