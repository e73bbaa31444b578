"""Decides which PVCs of the cluster are protected, for the status of a ClusterBackupBank. Pure functions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.api.cluster_backup_bank import PvcCounts, PvcEntry
from cinderbank.errors import format_names
from cinderbank.facts import Condition, VolumeId
from cinderbank.policy.schedule import RunRules
from cinderbank.policy.volume_selection import Child, ChildState

STATE_BY_REASON = {
    **dict.fromkeys(("NoPolicy", "BankNotReady", "BackupsFailed", "TooOld"), "unprotected"),
    "NoBackupYet": "pending",
    **dict.fromkeys(("Excluded", "NamespaceNotSelected", "NotCinder"), "skipped"),
    "": "protected",
}
"""In the order of status.notProtected."""


@dataclass(frozen=True, slots=True)
class BoundPvc:
    name: str
    volume_id: VolumeId | None
    """None if it is not a Cinder volume."""
    bound_at: datetime
    is_excluded: bool


@dataclass(frozen=True, slots=True)
class Objective:
    """When a backup is too old: after `rpo` or, without one, when the second run after it is due."""

    rpo: timedelta | None
    rules: RunRules

    def deadline(self, backup_at: datetime) -> datetime:
        if self.rpo is not None:
            return backup_at + self.rpo
        timetable, jitter = self.rules.timetable, self.rules.jitter
        return timetable.next_after(timetable.next_after(backup_at - jitter)) + jitter


@dataclass(frozen=True, slots=True)
class ActivePolicy:
    """A valid policy that is not suspended."""

    objective: Objective
    is_default: bool
    is_bank_ready: bool
    selected: Collection[VolumeId]
    newest_good: Mapping[VolumeId, Child]
    last: Mapping[VolumeId, Child]


def why_not_protected(pvc: BoundPvc, policies: Sequence[ActivePolicy], since: datetime, now: datetime) -> str:
    """Return a key of `STATE_BY_REASON`. `since` is when the ClusterBackupBank was created."""
    if (volume_id := pvc.volume_id) is None:
        return "NotCinder"
    selecting = [it for it in policies if volume_id in it.selected or (it.is_default and not pvc.is_excluded)]
    if not selecting:
        return "Excluded" if pvc.is_excluded else "NoPolicy"
    if not (usable := [each for each in selecting if each.is_bank_ready]):
        return "BankNotReady"
    deadlines = [it.objective.deadline(good.point_at) for it in usable if (good := it.newest_good.get(volume_id))]
    if deadlines and now <= max(deadlines):
        return ""
    if any((last := it.last.get(volume_id)) and last.state in (ChildState.FAILED, ChildState.LOST) for it in usable):
        return "BackupsFailed"
    is_new = not deadlines and any(now <= each.objective.deadline(max(since, pvc.bound_at)) for each in usable)
    return "NoBackupYet" if is_new else "TooOld"


def summarize_protection(entries: Sequence[PvcEntry]) -> tuple[PvcCounts, list[PvcEntry], Condition]:
    """Return the counts, the PVCs that are not protected with the worst first, and the condition Protected."""
    counts, order = PvcCounts(**Counter(STATE_BY_REASON[each.reason] for each in entries)), [*STATE_BY_REASON]
    listed = sorted((it for it in entries if it.reason), key=lambda it: (order.index(it.reason), it.namespace, it.name))
    if counts.unprotected:
        names = format_names([f"{it.namespace}/{it.name} ({it.reason})" for it in listed[: counts.unprotected]], most=5)
        verdict = "False", "PVCsUnprotected", f"{counts.unprotected} PVCs are unprotected: {names}"
    elif counts.pending:
        verdict = "Unknown", "NoBackupYet", f"{counts.pending} PVCs wait for their first backup"
    elif not counts.protected:
        verdict = "Unknown", "NothingSelected", f"no PVC is selected, and {counts.skipped} are skipped"
    else:
        verdict = (
            "True",
            "YoungEnough",
            f"{counts.protected} PVCs have a recent backup, and {counts.skipped} are skipped",
        )
    return counts, listed, Condition("Protected", *verdict)
