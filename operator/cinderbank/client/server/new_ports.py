"""Creates, reuses and deletes the ports that a restored server gets before it exists.

The command may be killed at any request, so the request that creates a port also marks it with its set. A port keeps the
mark until its server is built. From then on it is the user's, even if it is detached.

| A marked port | What happens to it |
|---|---|
| belongs to a server | It stays. |
| is free, but a server of its set is or may be building | It stays, because Nova binds ports only during the build. |
| is free, and is exactly what the plan needs | It is used. |
| is free otherwise | It is deleted. |

Nova does not delete these ports with their server, so they keep its addresses. The next copy of the same original uses
them if they fit, and never deletes them.
"""

from collections.abc import Sequence
from contextlib import suppress

from cinderbank.client.server.addresses import address_requests
from cinderbank.client.server.plan import RESTORED_FROM_KEY, ServerPlan, is_restored_from, restored_from
from cinderbank.errors import AuthRefused, CinderbankError, Conflict, Forbidden, InvalidSpec, Unsupported
from cinderbank.facts import ServerFacts
from cinderbank.openstack.neutron import FixedIps, OpenStackNeutron, PortFacts, PortSettings
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.server_creation import ServerCreator

MAY_BE_BUILDING = ("BUILD", "UNKNOWN")
_MARK_PREFIX = f"{RESTORED_FROM_KEY}="


class NewPorts:
    """Every method may raise CinderbankError, unless it says otherwise."""

    def __init__(self, creator: ServerCreator, nova: OpenStackNova, neutron: OpenStackNeutron) -> None:
        self._creator = creator
        self._nova = nova
        self._neutron = neutron

    def reserve(self, plan: ServerPlan, index: int) -> PortFacts | None:
        """Return a port with the planned addresses, or with one of them. None if Neutron refuses them all."""
        port = plan.ports[index]
        wanted = self._settings(plan, index)
        unused = self.unused(plan)
        for each in (*unused, *self._left_by_earlier_copy(plan, index)):
            if each.name == plan.port_name(index) and each.settings == wanted and each.addresses >= {*port.addresses}:
                return each
        for each in unused:
            if each.settings.network_id == wanted.network_id and not each.addresses.isdisjoint(port.addresses):
                # An earlier command with other options has reserved the address for this server.
                self._neutron.delete_port(each.id)
        for fixed_ips in address_requests(port):
            # The address has been taken since the plan, is reserved, or a policy or an access rule forbids this.
            # After any other error it may still be had, so the server waits for a repeat.
            with suppress(Conflict, InvalidSpec, Forbidden, AuthRefused):
                return self._create(plan, index, wanted, fixed_ips)
        return None

    def provide(self, plan: ServerPlan) -> list[str]:
        """Return the IDs of all ports, unless Nova can create them. Those without a reserved address get any address."""
        if not plan.server.ports:
            return []
        unused = self.unused(plan)
        port_ids = []
        for index, port in enumerate(plan.ports):
            if port.reserved_id:
                port_ids.append(port.reserved_id)
                continue
            wanted = self._settings(plan, index)
            found = next((it for it in unused if it.name == plan.port_name(index) and it.settings == wanted), None)
            port_ids.append((found or self._create(plan, index, wanted, FixedIps())).id)
        return port_ids

    def _settings(self, plan: ServerPlan, index: int) -> PortSettings:
        port = plan.ports[index]
        return PortSettings(
            self._creator.find_network(port.network).id,
            port.is_filtered is not False,
            frozenset(self._creator.find_id("security-group", each) for each in port.groups),
            frozenset(port.address_pairs),
            port.is_disabled,
        )

    def _create(self, plan: ServerPlan, index: int, wanted: PortSettings, fixed_ips: FixedIps) -> PortFacts:
        network = self._creator.find_network(wanted.network_id)
        made = self._neutron.create_port(plan.port_name(index), _mark(plan), wanted, network, fixed_ips)
        if made.settings != wanted:
            raise Unsupported(f"Neutron did not give {plan.port_label(index)} the requested security settings")
        return made

    def hand_over(self, attached: Sequence[PortFacts]) -> None:
        """Remove the marks from the ports of a server that is built."""
        for port in attached:
            if port.description.startswith(_MARK_PREFIX):
                self._neutron.clear_description(port.id)

    def unused(self, plan: ServerPlan) -> list[PortFacts]:
        """Return the marked ports that no server has or is about to get. Empty unless Nova confirms that."""
        unbound = self.unbound(plan)
        if not unbound:
            return []
        statuses = self.marked_statuses(plan)
        if statuses is None or any(each in MAY_BE_BUILDING for each in statuses.values()):
            return []
        # A build may have bound them, and ended, just before Nova answered.
        return [each for each in self.unbound(plan) if each in unbound]

    def unbound(self, plan: ServerPlan) -> list[PortFacts]:
        marked = self._neutron.ports(description=_mark(plan), project_id=self._creator.project_id())
        return [each for each in marked if not each.device_id]

    def _left_by_earlier_copy(self, plan: ServerPlan, index: int) -> list[PortFacts]:
        """Return the free ports of a deleted copy, or those that hold the addresses of another set. Empty while a copy
        may exist, because its owner may have detached them, or its build may be about to bind them."""
        named = self._neutron.ports(name=plan.port_name(index), project_id=self._creator.project_id())
        free = [each for each in named if not each.device_id]
        if not free or (servers := self._all_servers()) is None:
            return []
        origins = filter(None, map(restored_from, servers))
        return [] if any(original_id == plan.original.id for original_id, _ in origins) else free

    def marked_statuses(self, plan: ServerPlan) -> dict[str, str] | None:
        """Return, by ID, the status of each server from the plan's set. None if Nova cannot list all servers."""
        servers = self._all_servers()
        if servers is None:
            return None
        return {each.id: each.status for each in servers if is_restored_from(each, plan.original)}

    def _all_servers(self) -> Sequence[ServerFacts] | None:
        try:
            listed = self._nova.list_servers()
        except CinderbankError:
            return None
        return None if listed.unreachable_ids else listed.servers


def _mark(plan: ServerPlan) -> str:
    return f"{_MARK_PREFIX}{plan.mark}"
