"""Finds what a built server lacks of its backup. Pure functions.

They compare the plan with the server as it is now, so a repeated command succeeds once somebody has added what it lacked.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.server.plan import ServerPlan, format_group
from cinderbank.openstack.neutron import PortFacts


@dataclass(frozen=True, slots=True)
class BuiltServer:
    """What the cloud shows of a server. Whatever it does not show counts as missing."""

    ports: Sequence[PortFacts]
    is_in_server_group: bool
    ports_of_twins: Sequence[PortFacts]
    """Those of its original, and of other servers that were restored from that."""


def server_loss(plan: ServerPlan, built: BuiltServer) -> ObjectProblem | None:
    """Return the problem that names all that the server lacks, or None if it is complete."""
    groups = list(_missing_security_groups(plan, built))
    missing = [*groups, *_missing_port_settings(plan, built), *_missing_addresses(plan, built)]
    # Nova allows one group, so a server that the user has created in another one has its place.
    if not built.is_in_server_group:
        missing += [f"its server group {format_group(each)}" for each in plan.original.server_groups or ()]
    if not missing:
        return None
    message = f"server {plan.original.name} is created, but lacks {'; '.join(missing)}"
    if groups:  # these need their own advice, because the user must find out what they were
        return explain_reason("SecurityGroupsLeftOut", message)
    return explain_reason("ServerSettingsLeftOut", message)


def matching_ports(plan: ServerPlan, index: int, attached: Sequence[PortFacts]) -> list[PortFacts]:
    """Return the ports that may be this planned one. Those that Nova has created differ only in their network."""
    network = plan.ports[index].found_network
    # A repeat without --map-network does not find the network, so it could be any.
    on_network = [each for each in attached if network is None or each.settings.network_id == network.id]
    return [each for each in on_network if each.name == plan.port_name(index)] or on_network


def _missing_security_groups(plan: ServerPlan, built: BuiltServer) -> Iterator[str]:
    if not plan.original.security_groups:
        return
    for index, port in enumerate(plan.ports):
        if port.has_unknown_groups and not _passes_traffic(matching_ports(plan, index, built.ports)):
            yield f"the security groups of {plan.port_label(index)}"


def _missing_port_settings(plan: ServerPlan, built: BuiltServer) -> Iterator[str]:
    for index, port in enumerate(plan.ports):
        found = matching_ports(plan, index, built.ports)
        if port.should_be_unfiltered and not _passes_traffic(found):
            yield f"all traffic at {plan.port_label(index)}, which had no port security"
        missing = set(port.omitted_pairs)
        for each in found:
            missing -= each.settings.address_pairs
        if missing:
            addresses = ", ".join(sorted(each.ip_address for each in missing))
            yield f"the allowed address pairs {addresses} of {plan.port_label(index)}"


def _passes_traffic(ports: Sequence[PortFacts]) -> bool:
    return any(each.settings.group_ids or not each.settings.has_port_security for each in ports)


def _missing_addresses(plan: ServerPlan, built: BuiltServer) -> Iterator[str]:
    for index, port in enumerate(plan.ports):
        if port.found_network is None:
            continue
        missing = set(port.expected_addresses)
        # No copy can have an address that a twin still uses, and the peers reach that twin as before.
        for each in (*built.ports, *built.ports_of_twins):
            if each.settings.network_id == port.found_network.id:
                missing -= each.addresses
        if missing:
            yield f"the fixed addresses {', '.join(sorted(missing))} of {plan.port_label(index)}"
