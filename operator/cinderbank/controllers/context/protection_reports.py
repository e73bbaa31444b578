"""Passes status.protection from the reconciler of a ClusterBackupBank, which decides it, to that of each BackupBank,
which writes it. So each status has one writer."""

from cinderbank.api.protection_status import NamespaceProtection
from cinderbank.kube.objects import Key


class ProtectionReports:
    """The newest report for each BackupBank. Thread-safe."""

    def __init__(self) -> None:
        self._reports: dict[str, NamespaceProtection | None] = {}

    def put(self, bank: Key, report: NamespaceProtection | None) -> None:
        self._reports[bank.uid] = report

    def knows(self, bank: Key) -> bool:
        """Return False after a restart. The stored report then stays until there is a new one."""
        return bank.uid in self._reports

    def get(self, bank: Key) -> NamespaceProtection | None:
        return self._reports.get(bank.uid)

    def forget(self, key: Key) -> None:
        self._reports.pop(key.uid, None)
