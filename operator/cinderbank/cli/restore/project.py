"""Runs `restore --server` where the project's state matters: with patterns, --all-volumes or a shared volume."""

import sys
from collections.abc import Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import asdict, replace

from cinderbank.api.view import VolumeRestore
from cinderbank.bank.catalog.runs import read_server
from cinderbank.cli.backends.interface import Backend
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.output.formats import Row, print_table, say
from cinderbank.cli.progress import report_results
from cinderbank.cli.restore.confirm import FIRST_BACKUP_MAY_BE_FULL, confirm, print_plan, print_reminders
from cinderbank.cli.restore.options import RestoreOptions
from cinderbank.cli.servers import (
    BuildResult,
    ServerOrder,
    build_servers,
    print_command,
    print_remedy,
    print_server,
    print_server_plan,
    server_options,
)
from cinderbank.client.advice import ObjectProblem, explain_reason, is_ready, is_stalled
from cinderbank.client.clouds import open_connection
from cinderbank.client.cluster import title
from cinderbank.client.restore.losses import lost_properties
from cinderbank.client.restore.planner import make_plan
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.server.build import ServerBuilder
from cinderbank.client.server.plan import ServerPlan, plan_server, unused_map_warnings
from cinderbank.client.server.project_state import (
    SERVER_NOT_RESTORED,
    ProjectState,
    ServerAction,
    ServerStep,
    backup_id_of,
    has_outcome,
)
from cinderbank.client.server.project_target import ProjectPlan, ProjectTarget, command_digest
from cinderbank.client.server.sets import ServerSet
from cinderbank.errors import format_count
from cinderbank.kube.objects import Raw
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.session import Connection, describe_connection

_SERVER_COLUMNS = "server originalID snapshotAt action message"


def restore_project(
    backend: Backend, request: ServerRequest, arguments: RestoreOptions, *, is_all_or_nothing: bool = False
) -> int:
    """Return the exit code, which is 0 only if everything that the request means is in the project. A command with only
    names `is_all_or_nothing`, because its corrected repeat would restore the other servers a second time."""
    options = server_options(request)
    server_plans: dict[str, ServerPlan] = {}
    with open_connection(backend.cloud()) as connection:
        state = _read_state(backend, connection, request)
        builder = ServerBuilder(connection)

        def creation_problems(server_set: ServerSet) -> Sequence[str]:
            return server_plans.setdefault(server_set.server.id, builder.plan(server_set, options)).problems

        plan = make_plan(backend, ProjectTarget(backend, request, state, creation_problems))
        warnings = [*plan.table.warnings, *unused_map_warnings([each.server_set for each in plan.servers], options)]
        plan = replace(plan, table=replace(plan.table, warnings=warnings, clouds=[describe_connection(connection)]))
    for step in plan.servers:
        if step.action is ServerAction.VOLUMES_ONLY:
            server_plans[step.server_set.server.id] = plan_server(step.server_set, options)
    _show_plan(plan, server_plans, request, arguments)
    if request.dry_run or (is_all_or_nothing and plan.table.problems):
        return FAILED if plan.table.would_fail else OK
    if not _confirm(plan, arguments):
        say("Nothing was restored.")
        return FAILED
    return _run(backend, plan, state, request, arguments.output)


def _read_state(backend: Backend, connection: Connection, request: ServerRequest) -> ProjectState:
    recorded = (read_server(each.server) for each in backend.source.all_backups())
    original_ids = {each.id for each in recorded if each}
    runs = backend.restores()
    listed = OpenStackNova(connection).list_servers(original_ids)
    servers = [each for each in listed.servers if each.status not in ("DELETED", "SOFT_DELETED")]
    volumes = OpenStackCinder(connection).volumes()
    return ProjectState(servers, listed.unreachable_ids, volumes, runs, command_digest(request))


def _server_row(step: ServerStep) -> Row:
    return {
        "server": step.server_set.server.name,
        "originalID": step.server_set.server.id,
        "snapshotAt": step.server_set.snapshot_at,
        "state": step.server_set.server.state,
        "serverGroups": [each.name for each in step.server_set.server.server_groups or ()],
        "action": step.action.value,
        "message": step.message,
        "restoredID": step.restored_id,
        "changedAddresses": list(map(asdict, step.changed_addresses)),
    }


def _reused_rows(plan: ProjectPlan) -> list[Row]:
    reused = {each.backup_id: each.earlier.volume for each in plan.volumes if not each.earlier.run}
    return [{"backupID": key, "volumeID": volume.id, "name": volume.name} for key, volume in reused.items() if volume]


def _show_plan(
    plan: ProjectPlan, server_plans: Mapping[str, ServerPlan], request: ServerRequest, arguments: RestoreOptions
) -> None:
    rows = []
    for step in plan.servers:
        warnings = list(step.server_set.warnings())
        if server_plan := server_plans.get(step.server_set.server.id):
            print_server(step.server_set)
            print_server_plan(step.server_set, server_plan, request)
            warnings += server_plan.warnings
        elif step.action is ServerAction.STOPPED:
            print_server(step.server_set)
        rows.append({**_server_row(step), "warnings": warnings})
    with redirect_stdout(sys.stdout if request.dry_run and arguments.output != "json" else sys.stderr):
        print_table(_SERVER_COLUMNS, rows)
    reused = _reused_rows(plan)
    continued = [title(each.earlier.run) for each in plan.volumes if each.earlier.run]
    lines = [("Restored:", f"volume {it['name']} ({it['volumeID']}) is from backup {it['backupID']}") for it in reused]
    lines.append(("Continuing:", " ".join(continued)))
    if plan.table.rows:
        lines.append(("Note:", FIRST_BACKUP_MAY_BE_FULL))
    print_plan(plan.table, arguments, {"servers": rows, "alreadyRestored": reused, "continued": continued}, lines)


def _confirm(plan: ProjectPlan, arguments: RestoreOptions) -> bool:
    new_servers = [each for each in plan.servers if each.action is ServerAction.CREATE]
    if not new_servers and not plan.table.rows:
        return True
    volumes = format_count(len(plan.table.rows), "volume")
    return confirm(f"Restore {volumes}, and create {format_count(len(new_servers), 'server')}?", arguments)


def _run(backend: Backend, plan: ProjectPlan, state: ProjectState, request: ServerRequest, output: str) -> int:
    # Otherwise the record of a restore whose volume was deleted would stand in for the new restore.
    backend.release_restores(list(filter(state.has_lost_volume, state.runs)))
    runs = backend.run_restores(plan.restores(last=False))
    servers, losses = _finish_servers(backend, plan, runs, request)
    last = plan.restores(last=True)
    if all(map(has_outcome, runs)):  # a restore that still waits may need the quota
        runs += backend.run_restores(last)
    elif last:
        say(f"{format_count(len(last), 'volume')} of servers that are left out will be restored after the others.")

    failed = [each for each in servers if each.action is ServerAction.NOT_POSSIBLE]
    problems = {**plan.table.problems, **{it.label: explain_reason(SERVER_NOT_RESTORED, it.message) for it in failed}}
    problems |= losses
    problems |= lost_properties(runs, is_accepted=request.allow_incomplete)
    rows = list(map(_server_row, servers))
    code = report_results(runs, output, problems, {"servers": rows, "alreadyRestored": _reused_rows(plan)})
    if output != "json":
        print_table(_SERVER_COLUMNS, rows)
    print_reminders(plan.table)
    if unfinished := [raw for raw in runs if not has_outcome(raw)]:
        say(f"Repeat this command to continue, or cancel with {backend.suggest('cancel', *map(title, unfinished))}.")
        needs_user = not backend.is_local and all(map(is_stalled, unfinished))
        return FAILED if needs_user else TRY_AGAIN
    backend.release_restores([*runs, *filter(has_outcome, state.begun.values())])
    return FAILED if problems else code


def _finish_servers(
    backend: Backend, plan: ProjectPlan, runs: Sequence[Raw], request: ServerRequest
) -> tuple[list[ServerStep], dict[str, ObjectProblem]]:
    """Create each server that has all its volumes, or print its command. Return what has become of all servers, and
    what the created ones lack, by label."""
    volume_ids: dict[str, str] = {row["backupID"]: row["volumeID"] for row in _reused_rows(plan)}
    for raw in filter(is_ready, runs):
        volume_ids[backup_id_of(raw)] = VolumeRestore(raw).status.created_volume_id or ""
    options = server_options(request)
    steps = {each.label: each for each in plan.servers}
    orders: dict[str, ServerOrder] = {}
    for step in plan.servers:
        own_ids = [volume_ids.get(each.backup_id, "") for each in step.server_set.members]
        match step.action:
            case ServerAction.CREATE | ServerAction.VOLUMES_ONLY if not all(own_ids):
                steps[step.label] = step.refused("not all its volumes are restored")
            case ServerAction.VOLUMES_ONLY:
                print_command("This", ServerOrder(step.server_set, own_ids), options)
            case ServerAction.CREATE | ServerAction.ALREADY_RESTORED if request.create_server:
                orders[step.label] = ServerOrder(step.server_set, own_ids, step.restored_id)
    stopped = [each.server_set for each in plan.servers if each.action is ServerAction.STOPPED]
    postponed = [each.server_set for each in steps.values() if each.is_problem and each.server_set not in stopped]
    results = build_servers(backend.cloud, [*orders.values()], options, stopped=stopped, postponed=postponed)
    losses = {}
    for label, built in zip(orders, results, strict=True):
        steps[label] = _after_build(steps[label], built)
        if built.loss and not request.allow_incomplete:
            losses[label] = built.loss
        if steps[label].is_named and not built.is_up and not orders[label].started_id:
            print_remedy(orders[label], options)
    return list(steps.values()), losses


def _after_build(step: ServerStep, built: BuildResult) -> ServerStep:
    step = replace(step, restored_id=built.server_id)
    if not built.is_up:
        return step.refused(" ".join(built.messages))
    parts = [step.message or f"server {built.server_id} is created", *map(str, built.changed_addresses)]
    return replace(step, message="; ".join(parts), changed_addresses=built.changed_addresses)
