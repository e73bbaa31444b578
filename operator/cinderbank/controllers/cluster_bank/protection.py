"""Decides which PVCs of the cluster are protected, for the status of a ClusterBackupBank. Pure functions."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from cinderbank.api.cluster_backup_bank import PvcCounts, PvcEntry
from cinderbank.api.protection_status import PvcProtection
from cinderbank.api.suspension import NAMESPACE_SUSPENDED, SUSPENDED_IN_USE
from cinderbank.errors import format_names
from cinderbank.facts import Condition, VolumeId
from cinderbank.policy.objective import Objective
from cinderbank.policy.restorable import RestorablePoint, RestorablePoints
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState

PVC_LOST = "PVCLost"
UNBOUND = "Unbound"
NOT_SELECTED = "NamespaceNotSelected"
STATE_BY_REASON = {
    PVC_LOST: "lost",
    **dict.fromkeys((SUSPENDED_IN_USE, "NoPolicy", "BankNotReady", "BackupsFailed", "TooOld"), "unprotected"),
    "NoBackupYet": "pending",
    **dict.fromkeys((NAMESPACE_SUSPENDED, "Excluded", NOT_SELECTED, "NotCinder"), "skipped"),
    UNBOUND: "unbound",
    "": "protected",
}
"""In the order of status.notProtected."""
_RANKS = {reason: rank for rank, reason in enumerate(STATE_BY_REASON)}
MAX_NAMES_SHOWN = 5


@dataclass(frozen=True, slots=True)
class BoundPvc:
    name: str
    volume_id: VolumeId | None
    """None if it is not a Cinder volume."""
    bound_at: datetime
    is_excluded: bool
    is_restored: bool = False
    """True if a restore has filled its volume."""


@dataclass(frozen=True, slots=True)
class ActivePolicy:
    """A valid policy that is not suspended, and that writes to the cluster's bank."""

    objective: Objective
    is_default: bool
    is_bank_ready: bool
    selected: Collection[VolumeId]
    last: Mapping[VolumeId, PolicyBackup]

    def selects(self, pvc: BoundPvc) -> bool:
        # The default policy backs up whatever the others leave, even if its selection is not known yet.
        return pvc.volume_id in self.selected or (self.is_default and not pvc.is_excluded)

    def has_failed(self, volume_id: VolumeId) -> bool:
        last = self.last.get(volume_id)
        return last is not None and last.state in (PolicyBackupState.FAILED, PolicyBackupState.LOST)

    @property
    def may_complete_run(self) -> bool:
        """True while some backups of its last run are running, and none has failed."""
        is_running = any(each.state is PolicyBackupState.WORKING for each in self.last.values())
        return is_running and not any(self.has_failed(each) for each in self.selected)


@dataclass(frozen=True, slots=True)
class BankContents:
    """The backups of a namespace in the cluster's bank."""

    newest_good: Mapping[VolumeId, PolicyBackup]
    """Of whichever policy. A manual backup protects nothing, because none follows it."""
    restorable: RestorablePoints

    def protecting_point(self, volume_id: VolumeId) -> RestorablePoint | None:
        newest, point = self.newest_good.get(volume_id), self.restorable.get(volume_id)
        if newest is None or point is None:
            return None
        return replace(point, at=min(point.at, newest.point_at))

    def is_held_back(self, volume_id: VolumeId) -> bool:
        """Return True if a restore skips the volume's newest backup: its group is incomplete, or it is unreadable."""
        newest, point = self.newest_good.get(volume_id), self.restorable.get(volume_id)
        return newest is not None and (point is None or point.at < newest.point_at)


def judge_pvc(
    pvc: BoundPvc, policies: Sequence[ActivePolicy], bank: BankContents, since: datetime, now: datetime
) -> PvcProtection:
    """Return the verdict on a bound PVC. `since` is when the ClusterBackupBank was created."""

    def not_protected(reason: str) -> PvcProtection:
        return PvcProtection(name=pvc.name, volume_id=pvc.volume_id, reason=reason)

    volume_id = pvc.volume_id
    if volume_id is None:
        return not_protected("NotCinder")
    selecting = [each for each in policies if each.selects(pvc)]
    if not selecting:
        return not_protected("Excluded" if pvc.is_excluded else "NoPolicy")
    usable = [each for each in selecting if each.is_bank_ready]
    if not usable:
        return not_protected("BankNotReady")
    point = bank.protecting_point(volume_id)
    if point is not None:
        protected_until = max(point.protects_until(each.objective) for each in usable)
        if now <= protected_until:
            return PvcProtection(name=pvc.name, volume_id=volume_id, protected_until=protected_until)
    if any(each.has_failed(volume_id) for each in usable):
        return not_protected("BackupsFailed")
    if bank.is_held_back(volume_id) and not any(each.may_complete_run for each in usable):
        return not_protected("BackupsFailed")
    waits_since = max(since, pvc.bound_at)
    if point is None and any(now <= each.objective.deadline(waits_since) for each in usable):
        return not_protected("NoBackupYet")
    return not_protected("TooOld")


def judge_suspended_pvc(pvc: BoundPvc, attached: Collection[VolumeId]) -> PvcProtection:
    """Return the verdict on a bound PVC of a suspended namespace, which no backup makes protected."""
    if pvc.volume_id is None:
        return PvcProtection(name=pvc.name, reason="NotCinder")
    reason = SUSPENDED_IN_USE if pvc.volume_id in attached else NAMESPACE_SUSPENDED
    return PvcProtection(name=pvc.name, volume_id=pvc.volume_id, reason=reason)


def rank_of(reason: str | None) -> int:
    """Return a sort key that puts the least protected PVCs first."""
    return _RANKS[reason or ""]


def summarize_protection(entries: Sequence[PvcEntry]) -> tuple[PvcCounts, list[PvcEntry], Condition]:
    """Return the counts, the PVCs that are not protected with the worst first, and the condition Protected."""
    suspended = [each for each in entries if each.reason == NAMESPACE_SUSPENDED]
    counts = PvcCounts(suspended=len(suspended), **Counter(STATE_BY_REASON[each.reason] for each in entries))
    not_protected = [each for each in entries if each.reason]
    not_protected.sort(key=lambda each: (rank_of(each.reason), each.namespace, each.name))
    return counts, not_protected, _protected_condition(counts, not_protected)


def _protected_condition(counts: PvcCounts, worst_first: Sequence[PvcEntry]) -> Condition:
    if counts.unprotected or counts.lost:
        failing = worst_first[: counts.lost + counts.unprotected]
        names = format_names([f"{it.namespace}/{it.name} ({it.reason})" for it in failing], maximum=MAX_NAMES_SHOWN)
        return Condition("Protected", "False", "PVCsUnprotected", f"{len(failing)} PVCs are unprotected: {names}")
    if counts.pending:
        message = f"{counts.pending} PVCs wait for their first backup"
        if recreated := [f"{it.namespace}/{it.name}" for it in worst_first if it.has_earlier_backups]:
            names = format_names(recreated, maximum=MAX_NAMES_SHOWN)
            message += f". These may have been recreated empty, because their names have earlier backups: {names}"
        return Condition("Protected", "Unknown", "NoBackupYet", message)
    if counts.suspended and not counts.protected:
        message = f"no PVC is backed up here, and {counts.suspended} are in suspended namespaces"
        return Condition("Protected", "Unknown", NAMESPACE_SUSPENDED, message)
    if not counts.protected:
        message = f"no PVC is selected, and {counts.skipped} are skipped"
        return Condition("Protected", "Unknown", "NothingSelected", message)
    message = f"{counts.protected} PVCs have a recent backup, and {counts.skipped} are skipped"
    if counts.suspended:
        message += f", {counts.suspended} of them in suspended namespaces"
    return Condition("Protected", "True", "YoungEnough", message)
