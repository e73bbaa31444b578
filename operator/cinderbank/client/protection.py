"""Reads the operator's verdicts on PVCs from the BackupBanks that a ClusterBackupBank maintains."""

import shlex
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime

from cinderbank.api.protection_status import PvcProtection
from cinderbank.api.suspension import NAMESPACE_SUSPENDED
from cinderbank.api.view import BackupBank
from cinderbank.client.staleness import why_bank_is_stale
from cinderbank.kube.objects import Raw

PROTECTED = "Protected"
NOT_CONFIRMED = "NotConfirmed"
NOT_CINDER = "NotCinder"
UNBOUND = "Unbound"
PVC_LOST = "PVCLost"
HARMLESS_STATES = frozenset(
    {PROTECTED, NAMESPACE_SUSPENDED, "NoBackupYet", "Excluded", "NamespaceNotSelected", NOT_CINDER, UNBOUND}
)
"""The states of a PVC that need no action. Any other one, such as a reason of a newer operator, is a problem."""


@dataclass(frozen=True, slots=True)
class PvcVerdict:
    bank: BackupBank
    pvc: PvcProtection

    @property
    def namespace(self) -> str:
        return self.bank.metadata.namespace

    @property
    def label(self) -> str:
        return f"{self.namespace}/{self.pvc.name}"

    def state(self, now: datetime) -> str:
        """Return Protected, or why the PVC is not. The passing of time only ever makes the operator's verdict worse."""
        if self.pvc.reason:
            return self.pvc.reason
        if why_bank_is_stale(self.bank, now):
            return NOT_CONFIRMED
        if self.pvc.protected_until is None or now > self.pvc.protected_until:
            return "TooOld"
        return PROTECTED


def pvc_verdicts(banks: Iterable[Raw]) -> Iterator[PvcVerdict]:
    for bank in map(BackupBank, banks):
        if protection := bank.status.protection:
            yield from (PvcVerdict(bank, pvc) for pvc in protection.pvcs)


def best_verdicts(banks: Iterable[Raw], now: datetime) -> list[PvcVerdict]:
    """Return one verdict for each PVC. If several ClusterBackupBanks serve its namespace, one may protect it."""
    found: dict[str, PvcVerdict] = {}
    for verdict in pvc_verdicts(banks):
        if verdict.label not in found or verdict.state(now) == PROTECTED:
            found[verdict.label] = verdict
    return list(found.values())


def recovery_command(bank: str, namespace: str, pvcs: Iterable[str]) -> str:
    """Return the command that gives recreated PVCs the data of the earlier PVCs of their names."""
    selection = [f"--pvc={name}" for name in pvcs]
    return shlex.join(["cinderbank", "rollback", "-n", namespace, *selection, f"--bank={bank}"])
