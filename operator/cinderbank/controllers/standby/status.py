"""Computes what the status of a VolumeStandby shows: the state of each volume, and the conditions. Pure functions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

from cinderbank.api.volume_standby import StandbySelector, StandbyVolume, VolumeState
from cinderbank.controllers.standby.progress import is_written_for_handover
from cinderbank.controllers.standby.state import Seen, changed, is_same
from cinderbank.controllers.standby.survey import selects
from cinderbank.errors import CinderbankError, format_names
from cinderbank.facts import Condition
from cinderbank.model import clipped, kubernetes_time, parse_duration
from cinderbank.restore.standby_state import MODIFIED, StandbyMode
from cinderbank.runs.conditions import blocked, ready, reconciling, stalled
from cinderbank.runs.transport.device import ATTACHED

_STALLED = (VolumeState.USED_UP, VolumeState.FAILED, VolumeState.IN_USE)
_PASSING = ("Conflict", "KubernetesUnavailable", "OutcomeUnknown", "Unavailable")
_State = tuple[VolumeState, str, str]
"""With the reason of Ready, and a message."""


def _state(entry: StandbyVolume, seen: Seen) -> _State:
    if entry.handover is not None:
        taken = f"VolumeRestore {entry.handover.restore} has taken volume {entry.handover.volume_id}"
        return (
            VolumeState.USED_UP,
            "UsedUp",
            f"{taken}, which an application may be using. For a new standby volume, recreate this VolumeStandby",
        )
    if seen.taker(entry) or (entry.lease and entry.lease.mode != StandbyMode.UPDATE):
        return VolumeState.HANDING_OVER, "HandingOver", _handover(entry, seen)
    if problem := next(_problems(entry, seen), None):
        return problem
    if entry.recovery_point is None:
        waits = seen.is_verified(entry) and is_same(entry.content, entry.target)
        return (
            VolumeState.FILLING,
            "Filling",
            "waiting for the rest of its run" if waits else "the volume is being filled",
        )
    if not seen.can_fail_over(entry) and not seen.is_verified(entry):
        return VolumeState.MODIFIED, MODIFIED, _modified(entry)
    if entry.target and not (is_same(entry.recovery_point, entry.target) and seen.can_fail_over(entry)):
        return VolumeState.UPDATING, "Updating", f"its run is being updated to backup {entry.target.backup_id}"
    if seen.has_next_target(entry):
        return VolumeState.UPDATING, "Updating", "a newer backup is waiting for the next round of updates"
    return VolumeState.CURRENT, "", _held_back([entry], seen)


def _held_back(entries: Sequence[StandbyVolume], seen: Seen) -> str:
    """Names the volumes that the newer runs in the bank lack. Empty if no run is skipped."""
    held_back = seen.survey.held_back if seen.survey else {}
    return "; ".join([*dict.fromkeys(held_back[it.source] for it in entries if it.source in held_back)][:3])


def _modified(entry: StandbyVolume) -> str:
    return f"somebody else may have written to volume {entry.volume_id}, so it is compared with the backup and repaired"


def _handover(entry: StandbyVolume, seen: Seen) -> str:
    if entry.lease and entry.lease.mode == StandbyMode.UPDATE:
        return f"its update, VolumeRestore {entry.lease.restore}, has to end first"
    if is_written_for_handover(entry) and not is_same(entry.content, entry.recovery_point):
        return (
            "the other volumes of its run are not written yet. If the bank is lost, cancel the restores, and repeat them"
            " with --standby as-is"
        )
    causes = (seen.overdue(entry) or seen.unfinished(entry), entry.failure)
    return "; ".join(["the volume is being handed over", *(each.message for each in causes if each)])


def _problems(entry: StandbyVolume, seen: Seen) -> Iterator[_State]:
    volume, update = None if entry.lease else seen.volume(entry), seen.updates.get(entry.update or "")
    if volume and volume.status in ATTACHED:
        yield (
            VolumeState.IN_USE,
            "StandbyInUse",
            f"volume {volume.id} is {volume.status}; detach it, and it is repaired",
        )
    if seen.survey and entry.source not in seen.survey.newest:
        message = "the bank has no backup of it any more; if that is intended, add it to spec.selector.exclude"
        remedy = ". To take the standby's data, restore with --standby as-is" if entry.recovery_point else ""
        yield VolumeState.FAILED, "BackupNotFound", message + remedy
    if entry.hold:
        yield VolumeState.FAILED, entry.hold.reason, entry.hold.message
    if volume and volume.status not in ("available", "extending"):
        message = f"volume {volume.id} is {volume.status}; if that lasts, delete it, and a new one is filled"
        yield VolumeState.FAILED, "VolumeFailed", message
    if failure := seen.overdue(entry) or (update and update.problem) or entry.failure:
        yield (
            VolumeState.MODIFIED if failure.reason == MODIFIED else VolumeState.FAILED,
            failure.reason,
            failure.message,
        )
    if entry.target is None:
        message = _held_back([entry], seen) or "waiting for a run that has a backup of every volume of its set"
        yield VolumeState.FILLING, "NoCommonRun", message
    if volume and entry.content and not entry.extension and not seen.is_verified(entry):
        yield VolumeState.MODIFIED, MODIFIED, _modified(entry)


def with_state(entry: StandbyVolume, seen: Seen) -> StandbyVolume:
    state, _, message = _state(entry, seen)
    return changed(entry, state=state, message=clipped(message, 1024))


def oldest_snapshot_at(entries: Sequence[StandbyVolume]) -> datetime | None:
    return min((it.recovery_point.snapshot_at for it in entries if it.recovery_point and not it.handover), default=None)


def conditions(
    entries: Sequence[StandbyVolume], seen: Seen, bank_error: CinderbankError | None, left: Sequence[str]
) -> list[Condition]:
    """`left` names what has yet to be deleted."""
    found = next(_obstacles(entries, seen, bank_error, left), None)
    behind = [each.source for each in entries if each.state is not VolumeState.CURRENT]
    note = f"; {held_back}" if (held_back := _held_back(entries, seen)) else ""
    if found:
        synced = Condition("Synced", "False", found[0].reason, found[0].message)
    elif behind or left:
        synced = Condition("Synced", "False", "Updating", f"in progress: {format_names([*behind, *left])}")
    else:
        synced = Condition("Synced", "True", "Synced", f"every volume has the newest complete run{note}")
    clean = ("False", "CleaningUp", f"remaining: {format_names(left)}") if left else ("True", "CleanedUp", "")
    kstatus = found or ready("StandbyReady", f"{len(entries)} of {len(entries)} volumes are ready for a failover{note}")
    return [*kstatus, synced, Condition("CleanedUp", *clean), Condition("Accepted", "True", "Accepted", "")]


def _obstacles(
    entries: Sequence[StandbyVolume], seen: Seen, bank_error: CinderbankError | None, left: Sequence[str]
) -> Iterator[tuple[Condition, ...]]:
    """Why the standby is not Ready, the most important first."""
    if seen.is_deleting:
        yield reconciling("Deleting", f"waiting for {format_names([*left, *(each.source for each in entries)])}")
    usable = sum(map(seen.can_fail_over, entries))
    if bank_error and not (entries and all(each.handover for each in entries)):
        hint = (
            f". If the bank is lost, `cinderbank restore --standby as-is` can take {usable} volumes" if usable else ""
        )
        if unverified := sum(_is_unverified(each, seen) for each in entries):
            hint += (
                f". {unverified} volumes have changed in Cinder, and need `--standby as-is --set allowUnverified=true`"
            )
        yield blocked(type(bank_error)(bank_error.message + hint, reason=bank_error.reason))
    unready = [
        it
        for it in entries
        if it.state not in (VolumeState.CURRENT, VolumeState.UPDATING) or not seen.can_fail_over(it)
    ]
    for entry in sorted(unready, key=lambda each: (not _needs_person(each, seen), each.state not in _STALLED)):
        _, reason, message = _state(entry, seen)
        more = f" ({len(unready)} of {len(entries)} volumes are not ready)" if len(unready) > 1 else ""
        label = entry.source if "/" in entry.source else entry.name or entry.source
        yield (stalled if _needs_person(entry, seen) else reconciling)(
            reason or "Updating", f"{label}: {message}{more}"
        )
    if seen.survey and seen.survey.unreadable:
        yield stalled(seen.survey.unreadable.reason, seen.survey.unreadable.message)
    if (missing := _unmatched(entries, seen)) or not entries:
        what = format_names(missing) or "any volume that spec.selector selects"
        yield stalled(
            "NoBackupFits", f"site {seen.spec.site} has no readable backup of {what}; see `cinderbank get points`"
        )
    oldest, limit = oldest_snapshot_at(entries), seen.spec.max_lag
    if oldest and limit and seen.now - oldest > parse_duration(limit, "spec.maxLag"):
        message = f"the oldest recovery point, of {kubernetes_time(oldest)}, is older than spec.maxLag ({limit})"
        parts = message, _held_back(entries, seen), f"check the backups at site {seen.spec.site}"
        yield stalled("StandbyLagging", "; ".join(filter(None, parts)))


def _is_unverified(entry: StandbyVolume, seen: Seen) -> bool:
    has_point = entry.recovery_point and (entry.snapshot_id or is_same(entry.content, entry.recovery_point))
    return bool(has_point) and not seen.can_fail_over(entry)


def _needs_person(entry: StandbyVolume, seen: Seen) -> bool:
    state, reason, _ = _state(entry, seen)
    update = seen.updates.get(entry.update or "")
    return update.is_stalled if update and update.problem else state in _STALLED and reason not in _PASSING


def _unmatched(entries: Sequence[StandbyVolume], seen: Seen) -> list[str]:
    selector = seen.spec.selector
    return [
        name
        for field in ("volumes", "pvcs", "namespaces")
        for name in getattr(selector, field)
        for one in [changed(StandbySelector(), **{field: (name,)})]
        if name not in selector.exclude
        if not any(selects(one, seen.key.namespace, it.source, it.source_volume_id, it.name) for it in entries)
    ]
