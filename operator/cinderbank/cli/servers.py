"""Shows and creates the servers of `cinderbank restore --server`. restore/project.py adds patterns."""

import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from cinderbank.api.view import VolumeRestore
from cinderbank.cli.cluster import print_labeled, problem_lines
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.output.formats import say, say_verbatim
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.client.advice import ObjectProblem, is_ready
from cinderbank.client.clouds import open_connection
from cinderbank.client.cluster import title
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.server.addresses import AddressChange
from cinderbank.client.server.build import ServerBuilder
from cinderbank.client.server.plan import (
    ServerOptions,
    ServerPlan,
    format_group,
    format_port,
    plan_server,
    unused_map_warnings,
)
from cinderbank.client.server.sets import ServerSet
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.text.time_format import format_time


class ServerRestore:
    """Shows and creates the servers that one `restore` command names. Only --create-server calls `cloud`."""

    def __init__(self, arguments: ServerRequest, sets: Sequence[ServerSet], cloud: Callable[[], JobCloud]) -> None:
        """Print the sets, and check that --create-server can work. Raises InvalidSpec."""
        self._request = arguments
        self.sets = sets
        for each in self.sets:
            print_server(each)
        self._cloud = cloud
        self._options = server_options(arguments)
        plans = (
            self._plan_in_cloud() if arguments.create_server else [plan_server(it, self._options) for it in self.sets]
        )
        problems = []
        for server_set, plan in zip(self.sets, plans, strict=True):
            print_server_plan(server_set, plan, arguments)
            problems += [f"server {server_set.server.name}: {each}" for each in plan.problems]
        for warning in unused_map_warnings(self.sets, self._options):
            say(f"Warning: {warning}.")
        if problems:  # nothing starts, because the corrected command would restore the other servers a second time
            raise InvalidSpec(". ".join(problems))

    def _plan_in_cloud(self) -> list[ServerPlan]:
        with open_connection(self._cloud()) as connection:
            with suppress(CinderbankError):  # a warning must not prevent a restore
                for other in OpenStackNova(connection).servers():
                    if any(other.name == each.server.name for each in self.sets):
                        say(f"Warning: server {other.name} exists ({other.id}); the new one gets the same name.")
            builder = ServerBuilder(connection)
            return [builder.plan(each, self._options) for each in self.sets]

    def finish(self, restores: Sequence[Raw]) -> int:
        """Create each server whose volumes are restored, or print the command that does. Return the exit code."""
        by_backup = {bank.backup_id: raw for raw in restores if (bank := VolumeRestore(raw).spec.source.bank)}
        code = OK
        orders = []
        for server_set in self.sets:
            members = [by_backup[each.backup_id] for each in server_set.members]
            order = ServerOrder(server_set, list(map(_volume_id_or_placeholder, members)))
            if not all(map(is_ready, members)):
                print_command("Once all its volumes are restored, this", order, self._options)
                code = FAILED
            elif self._request.create_server:
                orders.append(order)
            else:
                print_command("This", order, self._options)
        for order, result in zip(orders, build_servers(self._cloud, orders, self._options), strict=True):
            if not result.is_up:
                print_remedy(order, self._options)
                code = FAILED
            elif result.loss and not self._request.allow_incomplete:
                print_labeled(problem_lines(result.loss), sys.stderr)
                code = FAILED
        return code


@dataclass(frozen=True, slots=True)
class ServerOrder:
    server_set: ServerSet
    volume_ids: Sequence[str]
    started_id: str | None = None
    """The server that an earlier command has created. It may still be building."""


@dataclass(slots=True)
class BuildResult:
    server_id: str | None
    is_up: bool = False
    messages: list[str] = field(default_factory=list)
    changed_addresses: Sequence[AddressChange] = ()
    loss: ObjectProblem | None = None
    """Set if the server is up, but lacks something that its backup has recorded."""

    def finish(self, builder: ServerBuilder, plan: ServerPlan, server_id: str) -> None:
        self.is_up = builder.finish(plan, server_id, self.say)
        if self.is_up:
            self.changed_addresses = builder.changed_addresses(plan, server_id, self.say)
            self.loss = builder.loss(plan, server_id)

    def say(self, text: str) -> None:
        self.messages.append(text)
        say_verbatim(text)


def build_servers(
    cloud: Callable[[], JobCloud],
    orders: Sequence[ServerOrder],
    options: ServerOptions,
    *,
    stopped: Sequence[ServerSet] = (),
    postponed: Sequence[ServerSet] = (),
) -> list[BuildResult]:
    """Reserve the addresses of all servers, request them all, and then wait for them, so that one that fails or hangs
    does not hold up the others. The addresses of `stopped` servers stay reserved for them. Those of `postponed` ones,
    which a repeat may create, are only held until the others are built."""
    if not orders and not stopped:
        return []
    results = [BuildResult(each.started_id) for each in orders]
    try:
        with open_connection(cloud()) as connection:
            builder = ServerBuilder(connection)
            plans = []
            for order in orders:
                plan = builder.plan(order.server_set, options)  # again, as hours may have passed
                plans.append(plan if order.started_id else builder.reserve_addresses(plan))
            for each in stopped:
                _report_reserved(builder.reserve_addresses(builder.plan(each, options)))
            held = [builder.reserve_addresses(builder.plan(each, options)) for each in postponed]
            for order, plan, result in zip(orders, plans, results, strict=True):
                result.server_id = order.started_id or builder.start(plan, order.volume_ids, result.say)
            for plan, result in zip(plans, results, strict=True):
                if result.server_id:
                    result.finish(builder, plan, result.server_id)
            # Only now, because Nova chooses the addresses of its own ports during the builds.
            for plan, result in zip(plans, results, strict=True):
                if not result.server_id:
                    builder.clean_up(plan, result.say)
            for plan in held:
                builder.clean_up(plan, say_verbatim)
    except CinderbankError as error:  # the login has failed
        for order, result in zip(orders, results, strict=True):
            result.say(f"Server {order.server_set.server.name}: {error.message}")
    return results


def _report_reserved(plan: ServerPlan) -> None:
    if port_ids := [each.reserved_id for each in plan.ports if each.reserved_id]:
        say_verbatim(
            f"Server {plan.original.name} is not created. These ports keep its addresses: {', '.join(port_ids)}"
        )


def server_options(request: ServerRequest) -> ServerOptions:
    return ServerOptions(
        flavor=request.flavor,
        image=request.image,
        key_name=request.key_name,
        networks=request.network,
        security_groups=request.security_group,
        flavor_map=dict(request.map_flavor),
        network_map=dict(request.map_network),
        security_group_map=dict(request.map_security_group),
    )


def print_command(lead: str, order: ServerOrder, options: ServerOptions) -> None:
    say_verbatim(f"{lead} creates server {order.server_set.server.name}:")
    say_verbatim(f"  {plan_server(order.server_set, options).command(order.volume_ids)}")


def print_remedy(order: ServerOrder, options: ServerOptions) -> None:
    """Say how to go on with a named server that has its volumes, but could not be created."""
    say("The volumes are restored. Another restore would create them again.")
    print_command("When they are available and the problem is solved, this", order, options)


def print_server_plan(server_set: ServerSet, plan: ServerPlan, request: ServerRequest) -> None:
    name = server_set.server.name
    for note in plan.notes:
        say_verbatim(f"Server {name}: {note}")
    for warning in plan.warnings:
        say_verbatim(f"Warning: server {name}, {warning}")
    if server_set.server.was_stopped:
        say_verbatim(f"Warning: server {name} was {server_set.server.state}, but a new server always starts.")
    if request.image and server_set.has_boot_volume:
        say("Warning: with --image, the restored boot volume is attached as a data volume.")


def _volume_id_or_placeholder(restore: Raw) -> str:
    created = VolumeRestore(restore).status.created_volume_id
    return created if created and is_ready(restore) else f"VOLUME-OF-{title(restore)}"


def print_server(found: ServerSet) -> None:
    server = found.server
    say_verbatim(f"Server {server.name} ({server.id}) as it was at {found.site}, {format_time(found.snapshot_at)}:")
    flavor = server.flavor and f"{server.flavor.name} ({server.flavor.vcpus} vCPUs, {server.flavor.ram_mib} MiB)"
    named = [
        ("State:", server.state),
        ("Flavor:", flavor),
        ("Zone:", server.availability_zone),
        ("Key pair:", server.key_name),
        ("Groups:", ", ".join(server.security_groups)),
        ("Server group:", ", ".join(map(format_group, server.server_groups or ()))),
        *(("Port:", format_port(each)) for each in server.ports),
        *(("Boot volume:" if each.boot else "Volume:", found.label_of(each)) for each in server.volumes),
        *(("Shared:", each) for each in found.describe_sharing()),
        ("Root disk:", found.describe_root_disk()),
    ]
    print_labeled([(label, Verbatim(value or "")) for label, value in named], sys.stderr)
    print_labeled([("Warning:", text) for text in found.warnings()], sys.stderr)
