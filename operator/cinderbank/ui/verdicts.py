"""Translates the operator's verdict on each PVC into the state of its volume. Pure functions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

from cinderbank.api.suspension import NAMESPACE_SUSPENDED, SUSPENDED_IN_USE
from cinderbank.api.view import BackupBank, ClusterBackupBank
from cinderbank.client.protection import NOT_CONFIRMED, PROTECTED, PvcVerdict, best_verdicts, recovery_command
from cinderbank.client.staleness import why_bank_is_stale, why_cluster_bank_is_stale
from cinderbank.errors import format_names
from cinderbank.kube.objects import Name, Raw

UNCONFIRMED_STATE = "Not confirmed"
SUSPENSION_STATES = {NAMESPACE_SUSPENDED: "Suspended", SUSPENDED_IN_USE: "Suspended, but in use"}
_STATES = {
    PROTECTED: ("Protected", "good"),
    NOT_CONFIRMED: (UNCONFIRMED_STATE, "warning"),
    "NoBackupYet": ("No backup yet", "warning"),
    "NoPolicy": ("No policy", "bad"),
    "BankNotReady": ("Bank not ready", "bad"),
    "BackupsFailed": ("Last backup failed", "bad"),
    "TooOld": ("Too old", "bad"),
    "PVCLost": ("PVC lost", "bad"),
    SUSPENDED_IN_USE: (SUSPENSION_STATES[SUSPENDED_IN_USE], "bad"),
    NAMESPACE_SUSPENDED: (SUSPENSION_STATES[NAMESPACE_SUSPENDED], "plain"),
    "Excluded": ("Skipped", "plain"),
    "NamespaceNotSelected": ("Skipped", "plain"),
}
"""The state and its severity for each result of `PvcVerdict.state`."""


class Verdicts:
    """What the operator says of the PVCs, and whether it is still working."""

    def __init__(self, banks: Sequence[Raw], parents: Sequence[Raw], now: datetime) -> None:
        self._now = now
        self.all = best_verdicts(banks, now)
        self.by_volume: dict[Name, PvcVerdict] = {
            (each.namespace, each.pvc.volume_id): each for each in self.all if each.pvc.volume_id
        }
        self._pvcs = {each.label for each in self.all}
        self._stale_parents = {
            each.metadata.name for each in map(ClusterBackupBank, parents) if why_cluster_bank_is_stale(each, now)
        }
        self._stale_namespaces = {
            each.metadata.namespace for each in map(BackupBank, banks) if why_bank_is_stale(each, now)
        }

    def state_of(self, verdict: PvcVerdict) -> tuple[str, str]:
        """Return the state and its severity. The reason of a newer operator is shown as it is, and as a problem."""
        state = verdict.state(self._now)
        if state == PROTECTED and verdict.bank.spec.cluster_bank in self._stale_parents:
            state = NOT_CONFIRMED
        return _STATES.get(state, (state, "bad"))

    def contradicts(self, namespace: str, pvc: str) -> bool:
        """Return True if a volume without a verdict must not look protected: the operator has stopped, or it has
        found another volume behind the PVC (NAMESPACE/NAME) that the backups name."""
        return namespace in self._stale_namespaces or pvc in self._pvcs

    def count_lost(self) -> int:
        """Return the number of Lost PVCs that have no row, because their volume is not known."""
        return sum(1 for each in self.all if each.pvc.reason == "PVCLost" and not each.pvc.volume_id)

    def notes(self) -> Iterator[str]:
        """Name the PVCs that the list of volumes lacks."""
        names = [f"{each.label} ({each.pvc.reason})" for each in self.all if not each.pvc.volume_id]
        if names:
            yield f"These PVCs have no Cinder volume, so they are not backed up: {format_names(names)}."


def verdict_fields(verdict: PvcVerdict | None) -> Raw:
    """Return the fields of a volume's row that only the operator knows."""
    if verdict is None:
        return {"recoveryCommand": ""}
    command = recovery_command(verdict.bank.metadata.name, verdict.namespace, [verdict.pvc.name])
    return {"recoveryCommand": command if verdict.pvc.has_earlier_backups else ""}
