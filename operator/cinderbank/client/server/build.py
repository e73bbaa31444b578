"""Checks the plan of a server against the cloud, reserves its addresses, and creates it.

The command may be killed at any request, so the request that creates a server also marks it with its set. new_ports.py
does the same for its ports.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace

from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.cluster import POLL_SECONDS
from cinderbank.client.server import ports as server_ports
from cinderbank.client.server.addresses import (
    AddressChange,
    NetworkUse,
    address_changes,
    with_free_addresses,
    without_addresses,
)
from cinderbank.client.server.losses import BuiltServer, matching_ports, server_loss
from cinderbank.client.server.new_ports import MAY_BE_BUILDING, NewPorts
from cinderbank.client.server.plan import ServerOptions, ServerPlan, group_warning, plan_server, restored_from
from cinderbank.client.server.ports import PlannedPort
from cinderbank.client.server.sets import ServerSet
from cinderbank.errors import AuthRefused, CinderbankError, Forbidden, InvalidSpec, OutcomeUnknown, Unavailable
from cinderbank.openstack.neutron import Network, OpenStackNeutron, PortFacts, PortSettings
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.server_creation import ServerCreator
from cinderbank.openstack.session import Connection

BUILD_TIMEOUT_SECONDS = 1800.0
_NOT_BUILT = (*MAY_BE_BUILDING, "ERROR", "DELETED", "SOFT_DELETED")

Say = Callable[[str], None]


class ServerBuilder:
    """Reports the cloud's errors instead of raising them, so that one server does not stop the others."""

    def __init__(self, connection: Connection) -> None:
        self._creator = ServerCreator(connection)
        self._nova = OpenStackNova(connection)
        self._neutron = OpenStackNeutron(connection)
        self._ports = NewPorts(self._creator, self._nova, self._neutron)
        self._in_doubt: set[str] = set()
        """The marks of the servers whose request had no answer."""

    def plan(self, server_set: ServerSet, options: ServerOptions) -> ServerPlan:
        """Return the plan for this cloud, with all its problems. Changes nothing."""
        plan = plan_server(server_set, options)
        problems: list[str] = []
        try:
            networks: dict[str, Network] = {}
            for name in dict.fromkeys(each.network for each in plan.ports):
                with _collecting(problems):
                    networks[name] = self._creator.find_network(name)
            plan = replace(plan, ports=tuple(self._fit_ports(plan.original, options, networks)))
            problems += self._missing_names(plan)
            plan = replace(plan, ports=tuple(map(self._with_group_owners, plan.ports)))
            plan = replace(plan, ports=tuple(self._with_addresses(plan, index) for index in range(len(plan.ports))))
            plan = self._with_server_group(plan)
        except CinderbankError as error:
            problems.append(error.message)
        problems += [f"{plan.port_label(index)}: {it.problem}" for index, it in enumerate(plan.ports) if it.problem]
        return replace(plan, problems=tuple(dict.fromkeys(problems)))

    def _fit_ports(
        self, original: ServerDescription, options: ServerOptions, networks: dict[str, Network]
    ) -> Iterator[PlannedPort]:
        ports = server_ports.wanted_ports(original, options)
        if any(each.address_pairs for each in ports) and (reason := self._why_place_is_taken(original)):
            ports = [server_ports.without_address_pairs(each, reason) for each in ports]
        if server_ports.loses_all_filters(original, [networks.get(each.network) for each in ports]):
            ports = [replace(each, is_filtered=True) for each in ports]
        for port in ports:
            network = networks.get(port.network)
            yield server_ports.fit_to_network(port, network) if network else server_ports.fit_to_any_network(port)

    def _with_group_owners(self, port: PlannedPort) -> PlannedPort:
        with suppress(InvalidSpec):  # a missing group is among the problems
            return replace(port, has_foreign_group=any(map(self._creator.is_foreign_group, port.groups)))
        return port

    def _with_addresses(self, plan: ServerPlan, index: int) -> PlannedPort:
        port = plan.ports[index]
        network = port.found_network
        if network is None or not port.old_addresses:
            return port
        if not network.is_private:
            return without_addresses(port, port.old_addresses, "its network is shared, external or another project's")
        try:
            subnets = self._neutron.subnets(network.id)
            listed = self._neutron.ports(network_id=network.id)
        except (Forbidden, AuthRefused) as error:
            # Nothing shows that the network lacks these addresses.
            port = replace(port, expected_addresses=port.old_addresses)
            return without_addresses(port, port.old_addresses, error.message)
        # A free port with its own name holds the addresses for this very server.
        others = [each for each in listed if each.device_id or each.name != plan.port_name(index)]
        return with_free_addresses(port, NetworkUse(subnets, others))

    def _with_server_group(self, plan: ServerPlan) -> ServerPlan:
        """Nova puts a server into at most one group, and only when it is created."""
        if not plan.original.server_groups:
            return plan
        group = plan.original.server_groups[0]
        try:
            found_ids = self._creator.server_group_ids(group)
        except CinderbankError as error:
            return replace(plan, group_warnings=(group_warning(group, error.message),))
        if not found_ids:
            cause = "this project lacks it; create it before the server"
        elif len(found_ids) > 1:
            cause = "this project has several of that name"
        else:
            cause = self._why_place_is_taken(plan.original)
        if cause:
            return replace(plan, group_warnings=(group_warning(group, cause),))
        return replace(plan, server_group_id=found_ids[0], group_warnings=())

    def _why_place_is_taken(self, original: ServerDescription) -> str:
        """Return "" only if the original is gone. Otherwise its copy could take over a virtual IP that is in use, or
        need one more host for its server group."""
        try:
            found = self._nova.find_server(original.id)
            if found and found.status != "DELETED":
                return "the original server still exists"
            for other in self._nova.servers():
                if (origin := restored_from(other)) and origin[0] == original.id:
                    return f"server {other.id} has replaced the original"
        except CinderbankError as error:
            return f"the original server may still exist ({error.message})"
        return ""

    def _missing_names(self, plan: ServerPlan) -> list[str]:
        names = [("flavor", plan.flavor)]
        if plan.image:
            names.append(("image", plan.image))
        for port in plan.ports:
            names += [("security-group", each) for each in port.groups]
        problems: list[str] = []
        for kind, name in dict.fromkeys(names):
            with _collecting(problems):
                self._creator.find_id(kind, name)
        if plan.key_name:
            with _collecting(problems):
                self._creator.require_key_pair(plan.key_name)
        return problems

    def reserve_addresses(self, plan: ServerPlan) -> ServerPlan:
        """Create the ports that get old addresses, and return the plan with them. Call it for all servers before the
        first `start`, in which Neutron may give any free address to another port."""
        ports = list(plan.ports)
        problems = plan.problems
        try:
            for index, port in enumerate(plan.ports):
                if not port.addresses:
                    continue
                reserved = self._ports.reserve(plan, index)
                ports[index] = replace(port, reserved_id=reserved.id) if reserved else replace(port, addresses=())
        except CinderbankError as error:
            problems = tuple(dict.fromkeys((*problems, error.message)))
        return replace(plan, ports=tuple(ports), problems=problems)

    def start(self, plan: ServerPlan, volume_ids: Sequence[str], say: Say) -> str | None:
        """Create the remaining ports and request the server. Return its ID without waiting, or None after a failure.
        `plan` is the result of `reserve_addresses`. After a failure, call `clean_up` once all servers have started."""
        name = plan.original.name
        if plan.problems:
            say(f"Server {name} is not created: {'; '.join(plan.problems)}")
            return None
        try:
            server_id = self._request_server(plan, volume_ids, self._ports.provide(plan), say)
        except CinderbankError as error:
            say(f"Server {name} is not created: {error.message}")
            return None
        if server_id:
            say(f"Nova is building server {name} with the ID {server_id}.")
        return server_id

    def _request_server(
        self, plan: ServerPlan, volume_ids: Sequence[str], port_ids: Sequence[str], say: Say
    ) -> str | None:
        """Return the new server's ID, or None if it is unknown whether Nova has accepted the request."""
        self._in_doubt.discard(plan.mark)
        before = self._ports.marked_statuses(plan)
        try:
            return self._creator.create(plan.server, volume_ids, port_ids)
        except OutcomeUnknown as error:
            after = self._ports.marked_statuses(plan) or {}
            if before is not None and len(new_ids := after.keys() - before.keys()) == 1:
                return new_ids.pop()
            # Nova may still be working on the request, so a list without the server does not free its ports.
            say(f"{error.message}; `openstack server list` shows whether it exists")
            self._in_doubt.add(plan.mark)
            return None

    def finish(self, plan: ServerPlan, server_id: str, say: Say) -> bool:
        """Wait for the build of a server that this or an earlier command has started, and clean up. Return True if it
        was built. A server in ERROR is never deleted, because it may have run since."""
        try:
            status = self._await_build(server_id)
        except CinderbankError as error:
            say(error.message)
            status = "UNKNOWN"
        say(f"Server {plan.original.name} is {status.removesuffix('.')}.")
        if status.startswith("ERROR"):
            say(f"Delete it before you try again, which keeps its volumes: openstack server delete {server_id}")
        is_built = not status.startswith(_NOT_BUILT)
        if is_built and plan.ports:
            self._hand_over_ports(plan, server_id, say)
        self.clean_up(plan, say)
        return is_built

    def _await_build(self, server_id: str) -> str:
        deadline = time.monotonic() + BUILD_TIMEOUT_SECONDS
        status = "UNKNOWN"
        while time.monotonic() < deadline:
            with suppress(Unavailable):
                if (status := self._creator.status(server_id)) != "BUILD":
                    break
            time.sleep(POLL_SECONDS)
        return status

    def _hand_over_ports(self, plan: ServerPlan, server_id: str, say: Say) -> None:
        """Repeat the plan's `port set` commands with the real IDs, and remove the marks."""
        try:
            attached = self._neutron.ports(device_id=server_id)
            for line in _remaining_steps(plan, attached):
                say(f"Warning: server {plan.original.name}, {line}")
            self._ports.hand_over(attached)
        except CinderbankError as error:
            say(f"Warning: {error.message}")

    def changed_addresses(self, plan: ServerPlan, server_id: str, say: Say) -> list[AddressChange]:
        """Report and return the addresses that a built server has in place of its original's."""
        if not plan.ports:
            return []
        try:
            changes = address_changes(plan.ports, self._neutron.ports(device_id=server_id))
        except CinderbankError as error:
            say(f"Warning: server {plan.original.name} may have other addresses than its original: {error.message}")
            return []
        for each in changes:
            say(f"Warning: server {plan.original.name}: {each}.")
        return changes

    def loss(self, plan: ServerPlan, server_id: str) -> ObjectProblem | None:
        """Return what a built server lacks of its backup, if anything."""
        built = BuiltServer(
            ports=self._ports_of(server_id) if plan.ports else (),
            is_in_server_group=self._is_in_server_group(plan, server_id),
            ports_of_twins=self._ports_of_twins(plan, server_id),
        )
        return server_loss(plan, built)

    def _ports_of(self, server_id: str) -> Sequence[PortFacts]:
        with suppress(CinderbankError):  # nothing then shows that the ports are complete
            return self._neutron.ports(device_id=server_id)
        return ()

    def _is_in_server_group(self, plan: ServerPlan, server_id: str) -> bool:
        if not plan.original.server_groups:  # then the answer does not matter
            return False
        with suppress(CinderbankError):
            return bool(self._nova.server_groups_of(server_id))
        return bool(plan.server_group_id)

    def _ports_of_twins(self, plan: ServerPlan, server_id: str) -> list[PortFacts]:
        if all(each.addresses == each.expected_addresses for each in plan.ports):  # it got all its addresses
            return []
        twin_ids = [plan.original.id]
        with suppress(CinderbankError):  # an address of an unknown twin then counts as lost
            for other in self._nova.servers():
                origin = restored_from(other)
                if origin and origin[0] == plan.original.id and other.id != server_id:
                    twin_ids.append(other.id)
        ports: list[PortFacts] = []
        for twin_id in twin_ids:
            ports += self._ports_of(twin_id)
        return ports

    def clean_up(self, plan: ServerPlan, say: Say) -> None:
        """Delete the marked ports that no server has, also those of an earlier command with other options."""
        try:
            unused = [] if plan.mark in self._in_doubt else self._ports.unused(plan)
            for port in unused:
                self._neutron.delete_port(port.id)
            _report_kept([each.id for each in self._ports.unbound(plan)], say)
        except CinderbankError as error:
            if plan.server.ports:  # otherwise the cloud may not even have Neutron
                names = ", ".join(each.name for each in plan.server.ports)
                say(f"Warning: unused ports with the names {names} may be left: {error.message}")


@contextmanager
def _collecting(problems: list[str]) -> Iterator[None]:
    try:
        yield
    except InvalidSpec as error:
        problems.append(error.message)


def _report_kept(port_ids: Sequence[str], say: Say) -> None:
    if port_ids:
        say(
            f"Warning: the ports {', '.join(port_ids)} are kept, because a server may still get them. The next restore"
            " of this set uses or deletes them."
        )


def _remaining_steps(plan: ServerPlan, attached: Sequence[PortFacts]) -> Iterator[str]:
    for index, port in enumerate(plan.ports):
        found = matching_ports(plan, index, attached)
        # If the port has more than the plan gives it, an earlier command or the user has completed it.
        if port.found_network and len(found) == 1 and _has_only_planned_settings(found[0].settings, port):
            steps = [each.format(found[0].id) for each in port.warnings if each.set_options]
            yield from (f"{plan.port_label(index)}: {each}" for each in steps)


def _has_only_planned_settings(settings: PortSettings, port: PlannedPort) -> bool:
    return (
        settings.has_port_security == port.is_filtered
        and len(settings.group_ids) <= len(port.groups)
        and settings.address_pairs <= set(port.address_pairs)
    )
