"""The command `cinderbank describe`."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import UTC, datetime

from cinderbank.api.view import (
    BackupBank,
    RunView,
    VolumeBackup,
    VolumeBackupPolicy,
    VolumeRestore,
    VolumeStandby,
    view_by_kind,
)
from cinderbank.cli.cluster import OBJECTS, cluster_of, print_labeled, problem_lines
from cinderbank.cli.cluster_banks import CLUSTER_BANK_WORDS, ShowOptions, show_cluster_banks
from cinderbank.cli.command import CLUSTER, OUTPUT, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.object_lookup import MAX_RECENT, cells_of, describe_catalog, find_objects, format_age, next_step_for
from cinderbank.cli.output.formats import print_json
from cinderbank.cli.protection_report import judge_reports, verdict_lines
from cinderbank.client.advice import describe_activity, explain_reason, find_problems, policy_remarks
from cinderbank.client.cluster import describe_credentials, has_ended, title
from cinderbank.client.diagnostics.operator_status import has_worked_lately, operator_problem
from cinderbank.client.object_lock import format_lock
from cinderbank.client.policy.descriptions import retention_in_words, schedule_in_words, selection_in_words
from cinderbank.client.policy.updates import manager_of
from cinderbank.client.protection import pvc_verdicts
from cinderbank.client.root_disks import left_out_warning
from cinderbank.errors import Forbidden
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import events_path
from cinderbank.model import MESSAGE_COLUMN, REASON_COLUMN
from cinderbank.text.mappings import value_at
from cinderbank.text.size_format import format_binary_size
from cinderbank.text.time_format import format_time, parse_time_or_none


@dataclass(frozen=True, kw_only=True)
class DescribeOptions(ShowOptions):
    objects: list[str]


@options(DescribeOptions, OBJECTS, *CLUSTER, OUTPUT)
def describe(arguments: DescribeOptions) -> int:
    """Show the state of an object, why it is waiting or has failed, and what to do.

    A volume name selects the newest backup or restore of that volume.

    Examples:
      cinderbank describe db
      cinderbank describe bank/main
      cinderbank describe cbank/cluster
    """
    word, _, name = arguments.objects[0].partition("/")
    names = {name, *(each.removeprefix(f"{word}/") for each in arguments.objects[1:])} - {""}
    if word.lower() in CLUSTER_BANK_WORDS and names:
        return show_cluster_banks(names, arguments, describes=True)
    cluster = cluster_of(arguments)
    objects, events = find_objects(cluster, arguments.objects, by_volume=True), []
    with suppress(Forbidden):
        events = sorted(cluster.api.list_all(events_path(cluster.namespace)), key=lambda it: it.get("eventTime") or "")
    items, operator_absence = [], None
    with suppress(Forbidden):
        operator_absence = None if has_worked_lately(cluster) else operator_problem(cluster)
    for number, raw in enumerate(objects):
        recent = [it for it in events if value_at(it, "regarding.uid") == view_by_kind(raw).metadata.uid][-MAX_RECENT:]
        found, step = find_problems(raw), next_step_for(raw, arguments)
        if operator_absence and not has_ended(raw):  # its status may look healthy, but is stale
            found = [explain_reason("NotSeen", operator_absence), *(it for it in found if it.reason != "NotSeen")]
        items.append({"object": raw, "problems": list(map(asdict, found)), "next": step, "events": recent})
        if arguments.output != "json":
            print(end="\n" if number else "")
            other_events = [it for it in recent if all(it.get("note") != problem.message for problem in found)]
            print_labeled([*_describe_object(raw), *map(_describe_event, other_events)], width=17)
            for problem in found:
                print()
                print_labeled(problem_lines(problem), width=17)
            print_labeled([("Next:", step)], width=17)
    if arguments.output == "json":
        print_json({"items": items})
    return OK


def _describe_object(raw: Raw) -> Iterator[tuple[str, object]]:
    resource = view_by_kind(raw)
    yield "Name:", f"{title(raw)} in namespace {resource.metadata.namespace}"
    for name, cell in cells_of(raw, wide=True).items():
        is_repeated = name == "Claim" and isinstance(resource, VolumeRestore)  # it also has the column PVC
        is_explained = name in ("Size", "Measured", "Added") and isinstance(resource, BackupBank)
        if name not in (REASON_COLUMN.name, MESSAGE_COLUMN.name) and not is_repeated and not is_explained:
            yield f"{name.replace('-', ' ')}:", cell
    if isinstance(resource, VolumeBackup):
        for copy in resource.status.copies or ():
            until = format_lock(copy.locked_until, datetime.now(UTC))
            yield "Copy locked:", until and f"{until} in bank/{copy.bank}"
    if isinstance(resource, RunView):
        yield from _describe_run(resource)
    if isinstance(resource, VolumeBackupPolicy):
        yield from _describe_policy(resource)
    for each in resource.status.volumes if isinstance(resource, VolumeStandby) else ():
        point = f", snapshot of {format_time(each.recovery_point.snapshot_at)}" if each.recovery_point else ""
        yield "Volume:", f"{each.source} ({each.name}): {each.state}{point}; {each.message or each.volume_id}"
        yield "Cloned from:", each.delta_from
        yield "No delta:", each.no_delta
        yield "Direct clone:", each.no_delta_snapshot
    if isinstance(resource, BackupBank):
        yield from _describe_sizes(resource)
        yield "Points:", describe_catalog(raw)
        yield from verdict_lines(judge_reports(list(pvc_verdicts([raw])), [raw]))
    if all(each.reason != resource.condition("Ready").reason for each in find_problems(raw)):
        yield "State:", describe_activity(raw)


def _describe_sizes(bank: BackupBank) -> Iterator[tuple[str, object]]:
    if size := bank.status.size:
        measured = f"at the garbage collection {format_age(size.measured_time)} ago"
        yield "Size:", f"{size.current} of current objects {measured}; old versions are not counted"
    if (counts := bank.status.counts) and counts.stored:
        yield ("Added:", f"{counts.stored} by the existing backups, without data that they share with deleted ones")


def _describe_policy(policy: VolumeBackupPolicy) -> Iterator[tuple[str, object]]:
    spec = policy.spec
    yield "Runs:", f"{schedule_in_words(spec.schedule)} ({spec.time_zone})"
    yield "Selects:", selection_in_words(spec)
    yield "Warning:", left_out_warning(policy)
    yield "Keeps:", retention_in_words(spec.retention)
    yield "Managed by:", manager_of(dict(policy.raw))
    for each in policy_remarks(policy):
        yield "Note:", f"{each.reason}: {each.message}"


def _describe_run(run: RunView) -> Iterator[tuple[str, object]]:
    cloud, status = run.spec.cloud_credentials_ref, run.status
    yield "Cloud:", f"{describe_credentials(cloud)}{f': {status.cloud}' if status.cloud else ''}"
    if isinstance(run, VolumeBackup) and (counts := status.progress):
        written, reused, zero = map(format_binary_size, (counts.bytes_stored, counts.bytes_reused, counts.bytes_zero))
        read = "" if counts.bytes_read is None else f"{format_binary_size(counts.bytes_read)} read, "
        yield "Data:", f"{read}{written} stored, {reused} unchanged, {zero} of zeros"
    if isinstance(run, VolumeBackup):
        yield "Root disk of:", run.spec.source.root_disk_of and f"server {run.spec.source.root_disk_of}"
        yield "Missed change:", run.status.missed_change
    yield "No Ceph:", status.no_ceph and f"{status.no_ceph.reason}: {status.no_ceph.message}"
    yield "No device:", status.no_device and status.no_device.message
    for temporary in status.temporaries:
        yield "Temporary:", f"{temporary.kind} {temporary.id}"
    if isinstance(run, VolumeRestore):
        yield "Cloned from:", run.status.delta_from
        if run.status.delta_from and (counts := status.progress):
            changed = format_binary_size(max(0, counts.bytes_processed - counts.bytes_reused))
            yield "Data:", f"{changed} rewritten, {format_binary_size(counts.bytes_reused)} unchanged"
        yield from _describe_pvc_restore(run)
        plan, parts = run.status.plan, (run.status.resolved, run.status.placement)
        for warning in (plan and plan.warnings) or [each for part in parts if part for each in part.warnings]:
            yield "Warning:", warning.message


def _describe_pvc_restore(run: VolumeRestore) -> Iterator[tuple[str, object]]:
    pvc, rollback, undone = run.spec.target.persistent_volume_claim, run.status.rollback, run.spec.source.undo_ref
    yield "Mode:", pvc and pvc.mode
    yield "Set:", pvc and pvc.set and f"{pvc.set.name}, of {pvc.set.size}"
    yield "Undoes:", undone and f"restore/{undone.name}"
    yield "Data:", run.status.is_empty and "none: the bank had no backup of the PVC, so the volume is empty"
    if rollback:
        yield "Stage:", not run.status.outcome and f"{rollback.stage}, for {format_age(rollback.at)}"
        is_retained = run.holds("Ready") and rollback.old_volume
        yield "Retained:", is_retained and f"PersistentVolume {rollback.old_volume}, volume {rollback.old_volume_id}"


def _describe_event(event: Raw) -> tuple[str, object]:
    moment = parse_time_or_none(event.get("eventTime"))
    return "Event:", f"{format_age(moment) if moment else '?'} ago, {event.get('reason')}: {event.get('note')}"
