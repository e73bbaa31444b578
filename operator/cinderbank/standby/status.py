"""Computes what the status of a VolumeStandby shows to users: a summary of each volume, and the conditions."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from cinderbank.api.volume_standby import StandbySelector, StandbyVolume, VolumeState
from cinderbank.errors import CinderbankError, format_names
from cinderbank.facts import Condition
from cinderbank.model import parse_duration, truncate_text
from cinderbank.restore.standby_state import MODIFIED
from cinderbank.runs.conditions import error_conditions, ready_conditions, reconciling_conditions, stalled_conditions
from cinderbank.runs.state import required
from cinderbank.runs.transport.device import ATTACHED
from cinderbank.standby.observed import StandbyObserved, selects
from cinderbank.standby.state import LEASED_TO_FAILOVER, EntryState, copy_with, is_leaving_its_run, is_same, state_of
from cinderbank.text.time_format import format_time

_STALLED = (VolumeState.USED_UP, VolumeState.FAILED, VolumeState.IN_USE)
_TRANSIENT_REASONS = ("Conflict", "KubernetesUnavailable", "OutcomeUnknown", "Unavailable")
_MAX_QUIET_DELETES = 3
"""A snapshot is reported once its deletion had to be requested more often."""
_Summary = tuple[VolumeState, str, str]
"""The state that users see, the reason for the condition Ready, and a message."""


def _summarize(entry: StandbyVolume, o: StandbyObserved) -> _Summary:
    if entry.handover is not None:
        taken = f"VolumeRestore {entry.handover.restore} has taken volume {entry.handover.volume_id}"
        advice = "For a new standby volume, recreate this VolumeStandby"
        return VolumeState.USED_UP, "UsedUp", f"{taken}, which an application may be using. {advice}"
    if o.failover(entry) or state_of(entry) in LEASED_TO_FAILOVER:
        return VolumeState.HANDING_OVER, "HandingOver", _handover_message(entry, o)
    if problem := next(_problems(entry, o), None):
        return problem
    if entry.recovery_point is None:
        message = "waiting for the rest of its run" if o.has_target(entry) else "the volume is being filled"
        return VolumeState.FILLING, "Filling", message
    if not o.can_fail_over(entry) and not o.is_verified(entry):
        return VolumeState.MODIFIED, MODIFIED, _modified_message(entry)
    if entry.target and not (is_same(entry.recovery_point, entry.target) and o.can_fail_over(entry)):
        return VolumeState.UPDATING, "Updating", f"its run is being updated to backup {entry.target.backup_id}"
    if o.has_next_target(entry):
        return VolumeState.UPDATING, "Updating", "a newer backup is waiting for the next round of updates"
    if entry.may_be_flattened:
        return (
            VolumeState.UPDATING,
            "Updating",
            "the volume is compared again once the snapshot of the old volume is deleted",
        )
    return VolumeState.CURRENT, "", _skipped_runs_message([entry], o)


def _skipped_runs_message(entries: Sequence[StandbyVolume], o: StandbyObserved) -> str:
    """Name the volumes that the newer runs in the bank lack. Empty if no run is skipped."""
    held_back = o.scan.held_back if o.scan else {}
    messages = [held_back[each.source] for each in entries if each.source in held_back]
    distinct = list(dict.fromkeys(messages))
    return "; ".join(distinct[:3])


def _modified_message(entry: StandbyVolume) -> str:
    return f"somebody else may have written to volume {entry.volume_id}, so it is compared with the backup and repaired"


def _handover_message(entry: StandbyVolume, o: StandbyObserved) -> str:
    if state_of(entry) is EntryState.UPDATING:
        return f"its update, VolumeRestore {required(entry.lease).restore}, has to end first"
    if is_leaving_its_run(entry):
        remedy = "If the bank is lost, cancel the restores, and repeat them with --standby as-is"
        return f"the other volumes of its run are not written yet. {remedy}"
    causes = (o.overdue_request(entry) or o.pending_request(entry), entry.failure)
    return "; ".join(["the volume is being handed over", *(each.message for each in causes if each)])


def _problems(entry: StandbyVolume, o: StandbyObserved) -> Iterator[_Summary]:
    """Yield the problems of a volume, the most important first."""
    volume = None if entry.lease else o.volume(entry)  # the restore that has the lease may attach and change it
    update = o.updates.get(entry.update or "")
    if volume and volume.status in ATTACHED:
        message = f"volume {volume.id} is {volume.status}; detach it, and it is repaired"
        yield VolumeState.IN_USE, "StandbyInUse", message
    if o.scan and entry.source not in o.scan.newest:
        message = "the bank has no backup of it any more; if that is intended, add it to spec.selector.exclude"
        remedy = ". To take the standby's data, restore with --standby as-is" if entry.recovery_point else ""
        yield VolumeState.FAILED, "BackupNotFound", message + remedy
    if entry.hold:
        yield VolumeState.FAILED, entry.hold.reason, entry.hold.message
    if volume and volume.status not in ("available", "extending"):
        message = f"volume {volume.id} is {volume.status}; if that lasts, delete it, and a new one is filled"
        yield VolumeState.FAILED, "VolumeFailed", message
    if failure := o.overdue_request(entry) or (update and update.problem) or entry.failure:
        state = VolumeState.MODIFIED if failure.reason == MODIFIED else VolumeState.FAILED
        yield state, failure.reason, failure.message
    if entry.target is None:
        message = _skipped_runs_message([entry], o) or "waiting for a run that has a backup of every volume of its set"
        yield VolumeState.FILLING, "NoCommonRun", message
    if volume and entry.content and not entry.extension and not o.is_verified(entry):
        yield VolumeState.MODIFIED, MODIFIED, _modified_message(entry)


def with_summary(entry: StandbyVolume, o: StandbyObserved) -> StandbyVolume:
    state, _, message = _summarize(entry, o)
    return copy_with(entry, state=state, message=truncate_text(message, 1024))


def oldest_snapshot_at(entries: Sequence[StandbyVolume]) -> datetime | None:
    return min((it.recovery_point.snapshot_at for it in entries if it.recovery_point and not it.handover), default=None)


def conditions(entries: Sequence[StandbyVolume], o: StandbyObserved, garbage: Sequence[str]) -> list[Condition]:
    """Return all conditions, with Ready first. `garbage` names the resources that have yet to be deleted."""
    found = next(_why_not_ready(entries, o, garbage), None)
    behind = [each.source for each in entries if each.state is not VolumeState.CURRENT]
    note = f"; {held_back}" if (held_back := _skipped_runs_message(entries, o)) else ""
    if found:
        synced = Condition("Synced", "False", found[0].reason, found[0].message)
    elif behind or garbage:
        parts = f"in progress: {format_names([*behind, *garbage])}", _why_cleanup_fails(o)
        synced = Condition("Synced", "False", "Updating", "; ".join(filter(None, parts)))
    else:
        synced = Condition("Synced", "True", "Synced", f"every volume has the newest complete run{note}")
    kstatus = found or ready_conditions(
        "StandbyReady", f"{len(entries)} of {len(entries)} volumes are ready for a failover{note}"
    )
    return [*kstatus, synced, _cleaned_up_condition(o, garbage), Condition("Accepted", "True", "Accepted", "")]


def _cleaned_up_condition(o: StandbyObserved, garbage: Sequence[str]) -> Condition:
    if not garbage:
        return Condition("CleanedUp", "True", "CleanedUp", "")
    remaining = f"remaining: {format_names(garbage)}"
    if why := _why_cleanup_fails(o):
        return Condition("CleanedUp", "False", "CleanUpFailing", f"{remaining}; {why}")
    return Condition("CleanedUp", "False", "CleaningUp", remaining)


def _why_cleanup_fails(o: StandbyObserved) -> str:
    for snapshot in (*o.delta_snapshots, *o.snapshots):
        if snapshot.status == "error_deleting":  # Cinder refuses to delete it again, so waiting does not help
            remedy = f"an administrator must reset it: openstack volume snapshot set --state error {snapshot.id}"
            return f"snapshot {snapshot.id} is {snapshot.status}, and {remedy}"
        if o.delete_requests.get(snapshot.id, 0) > _MAX_QUIET_DELETES:  # a busy one becomes `available` again
            return (
                f"snapshot {snapshot.id} still exists after repeated requests to delete it, and volume"
                f" {snapshot.volume_id} cannot be deleted before it; `openstack volume message list` may show why"
            )
    return ""


def _why_not_ready(
    entries: Sequence[StandbyVolume], o: StandbyObserved, garbage: Sequence[str]
) -> Iterator[tuple[Condition, ...]]:
    """Yield Ready, Reconciling and Stalled for each problem, the most important first."""
    if o.is_deleting:
        yield reconciling_conditions(
            "Deleting", f"waiting for {format_names([*garbage, *(each.source for each in entries)])}"
        )
    is_used_up = bool(entries) and all(each.handover for each in entries)
    if o.bank_error and not is_used_up:
        yield error_conditions(_with_as_is_advice(o.bank_error, entries, o))
    if unready := [each for each in entries if not _is_ready(each, o)]:
        yield _conditions_of_worst(unready, len(entries), o)
    if o.scan and o.scan.unreadable:
        yield stalled_conditions(o.scan.unreadable.reason, o.scan.unreadable.message)
    if (missing := [*_unmatched_names(entries, o)]) or not entries:
        what = format_names(missing) or "any volume that spec.selector selects"
        yield stalled_conditions(
            "NoBackupFits", f"site {o.spec.site} has no readable backup of {what}; see `cinderbank get points`"
        )
    oldest = oldest_snapshot_at(entries)
    limit = o.spec.max_lag
    if oldest and limit and o.now - oldest > parse_duration(limit, "spec.maxLag"):
        message = f"the oldest recovery point, of {format_time(oldest)}, is older than spec.maxLag ({limit})"
        parts = message, _skipped_runs_message(entries, o), f"check the backups at site {o.spec.site}"
        yield stalled_conditions("StandbyLagging", "; ".join(filter(None, parts)))


def _is_ready(entry: StandbyVolume, o: StandbyObserved) -> bool:
    return entry.state in (VolumeState.CURRENT, VolumeState.UPDATING) and o.can_fail_over(entry)


def _conditions_of_worst(unready: Sequence[StandbyVolume], total: int, o: StandbyObserved) -> tuple[Condition, ...]:
    """Describe the first volume that needs a person, or else the first that has failed, or else the first."""
    entry = max(unready, key=lambda each: (_needs_person(each, o), each.state in _STALLED))
    _, reason, summary = _summarize(entry, o)
    is_pvc = "/" in entry.source
    label = entry.source if is_pvc or not entry.name else entry.name
    message = f"{label}: {summary}"
    if len(unready) > 1:
        message += f" ({len(unready)} of {total} volumes are not ready)"
    build = stalled_conditions if _needs_person(entry, o) else reconciling_conditions
    return build(reason or "Updating", message)


def _with_as_is_advice(error: CinderbankError, entries: Sequence[StandbyVolume], o: StandbyObserved) -> CinderbankError:
    hints = [error.message]
    if count := sum(map(o.can_fail_over, entries)):
        hints += [f"If the bank is lost, `cinderbank restore --standby as-is` can take {count} volumes"]
    if count := sum(_is_unverified(each, o) for each in entries):
        hints += [f"{count} volumes have changed in Cinder, and need `--standby as-is --set allowUnverified=true`"]
    return type(error)(". ".join(hints), reason=error.reason)


def _is_unverified(entry: StandbyVolume, o: StandbyObserved) -> bool:
    has_point = entry.recovery_point and (entry.snapshot_id or is_same(entry.content, entry.recovery_point))
    return bool(has_point) and not o.can_fail_over(entry)


def _needs_person(entry: StandbyVolume, o: StandbyObserved) -> bool:
    update = o.updates.get(entry.update or "")
    if update and update.problem:
        return update.is_stalled
    state, reason, _ = _summarize(entry, o)
    return state in _STALLED and reason not in _TRANSIENT_REASONS


def _unmatched_names(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[str]:
    for field in ("volumes", "pvcs", "namespaces"):
        for name in getattr(o.spec.selector, field):
            if name in o.spec.selector.exclude:
                continue
            only = copy_with(StandbySelector(), **{field: (name,)})
            if not any(selects(only, o.key.namespace, it.source, it.source_volume_id, it.name) for it in entries):
                yield name
