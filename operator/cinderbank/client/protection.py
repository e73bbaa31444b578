"""Reads the operator's verdicts on PVCs from the BackupBanks that a ClusterBackupBank maintains."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from cinderbank.api.protection_status import PvcProtection
from cinderbank.api.view import BackupBank
from cinderbank.kube.objects import Raw


@dataclass(frozen=True, slots=True)
class PvcVerdict:
    bank: BackupBank
    pvc: PvcProtection

    @property
    def namespace(self) -> str:
        return self.bank.metadata.namespace


def pvc_verdicts(banks: Iterable[Raw]) -> Iterator[PvcVerdict]:
    for bank in map(BackupBank, banks):
        if protection := bank.status.protection:
            yield from (PvcVerdict(bank, pvc) for pvc in protection.pvcs)
