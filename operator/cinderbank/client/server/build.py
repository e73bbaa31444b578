"""Checks the plan of a server against the cloud, and creates the server with its ports.

The command may be killed at any request, so the request that creates a server or a port also marks it with its set.
A port keeps the mark until its server is built. From then on it is the user's, even if it is detached.

| A marked port | What happens to it |
|---|---|
| belongs to a server | It stays. |
| is free, but a server of its set is or may be building | It stays, because Nova binds ports only during the build. |
| is free, and is exactly what the plan needs | It is used. |
| is free otherwise | It is deleted. |
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace

from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.client.cluster import POLL_SECONDS
from cinderbank.client.server import ports as server_ports
from cinderbank.client.server.plan import (
    RESTORED_FROM_KEY,
    ServerOptions,
    ServerPlan,
    is_restored_from,
    plan_server,
    restored_from,
)
from cinderbank.client.server.ports import PlannedPort
from cinderbank.client.server.sets import ServerSet
from cinderbank.errors import CinderbankError, InvalidSpec, OutcomeUnknown, Unavailable, Unsupported
from cinderbank.openstack.neutron import Network, OpenStackNeutron, PortFacts, PortSettings
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.server_creation import ServerCreator
from cinderbank.openstack.session import Connection

BUILD_TIMEOUT_SECONDS = 1800.0
_MAY_BE_BUILDING = ("BUILD", "UNKNOWN")
_NOT_BUILT = (*_MAY_BE_BUILDING, "ERROR", "DELETED", "SOFT_DELETED")

Say = Callable[[str], None]


class ServerBuilder:
    """Reports the cloud's errors instead of raising them, so that one server does not stop the others."""

    def __init__(self, connection: Connection) -> None:
        self._creator = ServerCreator(connection)
        self._nova = OpenStackNova(connection)
        self._neutron = OpenStackNeutron(connection)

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
        except CinderbankError as error:
            problems.append(error.message)
        problems += [f"{plan.port_label(index)}: {it.problem}" for index, it in enumerate(plan.ports) if it.problem]
        return replace(plan, problems=tuple(dict.fromkeys(problems)))

    def _fit_ports(
        self, original: ServerDescription, options: ServerOptions, networks: dict[str, Network]
    ) -> Iterator[PlannedPort]:
        ports = server_ports.wanted_ports(original, options)
        if any(each.address_pairs for each in ports) and (reason := self._why_addresses_are_taken(original)):
            ports = [server_ports.without_address_pairs(each, reason) for each in ports]
        if server_ports.loses_all_filters(original, [networks.get(each.network) for each in ports]):
            ports = [replace(each, is_filtered=True) for each in ports]
        for port in ports:
            network = networks.get(port.network)
            yield server_ports.fit_to_network(port, network) if network else server_ports.fit_to_any_network(port)

    def _why_addresses_are_taken(self, original: ServerDescription) -> str:
        """Return "" only if the original is gone. Otherwise its copy could take over a virtual IP that is in use."""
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

    def start(self, plan: ServerPlan, volume_ids: Sequence[str], say: Say) -> str | None:
        """Create the ports and request the server. Return its ID without waiting, or None after a failure."""
        name = plan.original.name
        if plan.problems:
            say(f"Server {name} is not created: {'; '.join(plan.problems)}")
            return None
        try:
            server_id = self._request_server(plan, volume_ids, self._provide_ports(plan), say)
        except CinderbankError as error:
            say(f"Server {name} is not created: {error.message}")
            self._clean_up(plan, say)
            return None
        if server_id:
            say(f"Nova is building server {name} with the ID {server_id}.")
        return server_id

    def _provide_ports(self, plan: ServerPlan) -> list[str]:
        """Return the IDs of the ports that Nova cannot create itself."""
        if not plan.server.ports:
            return []
        unused = self._unused_ports(plan)
        port_ids = []
        for index, port in enumerate(plan.ports):
            name = plan.port_name(index)
            network = self._creator.find_network(port.network)
            group_ids = frozenset(self._creator.find_id("security-group", each) for each in port.groups)
            wanted = PortSettings(
                network.id, port.is_filtered is not False, group_ids, frozenset(port.address_pairs), port.is_disabled
            )
            found = next((each for each in unused if each.name == name and each.settings == wanted), None)
            found = found or self._neutron.create_port(name, _port_mark(plan), wanted, network)
            if found.settings != wanted:
                raise Unsupported(f"Neutron did not give {plan.port_label(index)} the requested security settings")
            port_ids.append(found.id)
        return port_ids

    def _request_server(
        self, plan: ServerPlan, volume_ids: Sequence[str], port_ids: Sequence[str], say: Say
    ) -> str | None:
        """Return the new server's ID, or None if it is unknown whether Nova has accepted the request."""
        before = self._marked_statuses(plan)
        try:
            return self._creator.create(plan.server, volume_ids, port_ids)
        except OutcomeUnknown as error:
            after = self._marked_statuses(plan) or {}
            if before is not None and len(new_ids := after.keys() - before.keys()) == 1:
                return new_ids.pop()
            # Nova may still be working on the request, so a list without the server does not free its ports.
            say(f"{error.message}; `openstack server list` shows whether it exists")
            _report_kept(port_ids, say)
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
        self._clean_up(plan, say)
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
            for line in _remaining_steps(plan, self._neutron.ports(device_id=server_id)):
                say(f"Warning: server {plan.original.name}, {line}")
            for port in self._neutron.ports(device_id=server_id, description=_port_mark(plan)):
                self._neutron.clear_description(port.id)
        except CinderbankError as error:
            say(f"Warning: {error.message}")

    def _clean_up(self, plan: ServerPlan, say: Say) -> None:
        """Delete the marked ports that no server has, also those of an earlier command with other options."""
        try:
            for port in self._unused_ports(plan):
                self._neutron.delete_port(port.id)
            _report_kept([each.id for each in self._unbound_ports(plan)], say)
        except CinderbankError as error:
            if plan.server.ports:  # otherwise the cloud may not even have Neutron
                names = ", ".join(each.name for each in plan.server.ports)
                say(f"Warning: unused ports with the names {names} may be left: {error.message}")

    def _unused_ports(self, plan: ServerPlan) -> list[PortFacts]:
        """Return the marked ports that no server has or is about to get. Empty unless Nova confirms that."""
        unbound = self._unbound_ports(plan)
        if not unbound:
            return []
        statuses = self._marked_statuses(plan)
        if statuses is None or any(each in _MAY_BE_BUILDING for each in statuses.values()):
            return []
        # A build may have bound them, and ended, just before Nova answered.
        return [each for each in self._unbound_ports(plan) if each in unbound]

    def _unbound_ports(self, plan: ServerPlan) -> list[PortFacts]:
        marked = self._neutron.ports(description=_port_mark(plan), project_id=self._creator.project_id())
        return [each for each in marked if not each.device_id]

    def _marked_statuses(self, plan: ServerPlan) -> dict[str, str] | None:
        """Return, by ID, the status of each server from the plan's set. None if Nova cannot list all servers."""
        try:
            listed = self._nova.list_servers()
        except CinderbankError:
            return None
        if listed.unreachable_ids:
            return None
        return {each.id: each.status for each in listed.servers if is_restored_from(each, plan.original)}


@contextmanager
def _collecting(problems: list[str]) -> Iterator[None]:
    try:
        yield
    except InvalidSpec as error:
        problems.append(error.message)


def _port_mark(plan: ServerPlan) -> str:
    return f"{RESTORED_FROM_KEY}={plan.mark}"


def _report_kept(port_ids: Sequence[str], say: Say) -> None:
    if port_ids:
        say(
            f"Warning: the ports {', '.join(port_ids)} are kept, because a server may still get them. The next restore"
            " of this set uses or deletes them."
        )


def _remaining_steps(plan: ServerPlan, attached: Sequence[PortFacts]) -> Iterator[str]:
    for index, port in enumerate(plan.ports):
        network_id = port.found_network.id if port.found_network else None
        on_network = [each for each in attached if each.settings.network_id == network_id]
        found = [each for each in on_network if each.name == plan.port_name(index)] or on_network
        # If the port has more than the plan gives it, an earlier command or the user has completed it.
        if len(found) == 1 and _has_only_planned_settings(found[0].settings, port):
            steps = [each.format(found[0].id) for each in port.warnings if each.set_options]
            yield from (f"{plan.port_label(index)}: {each}" for each in steps)


def _has_only_planned_settings(settings: PortSettings, port: PlannedPort) -> bool:
    return (
        settings.has_port_security == port.is_filtered
        and len(settings.group_ids) <= len(port.groups)
        and settings.address_pairs <= set(port.address_pairs)
    )
