"""One entry of the list of volumes."""

from collections.abc import Sequence
from dataclasses import dataclass

from cinderbank.client.protection import recovery_command
from cinderbank.client.volumes.backups import BackupRow
from cinderbank.client.volumes.drills import Drill
from cinderbank.client.volumes.pvcs import Pvc
from cinderbank.client.volumes.summaries import PolicyCoverage, VolumeSummary
from cinderbank.client.volumes.verdicts import Verdict
from cinderbank.facts import GIB
from cinderbank.kube.drill_records import DrillResult


@dataclass(frozen=True, slots=True, kw_only=True)
class Volume:
    """A PVC with the volume that it has now, or a volume that no PVC has."""

    volume_id: str
    """Empty for a PVC that has no Cinder volume, or whose volume is not known."""
    namespace: str
    """The namespace that backs it up, which need not be that of its PVC."""
    pvc: Pvc | None
    pvc_label: str
    """NAMESPACE/NAME of its PVC, or of the PVC that it had. Empty if there is none."""
    summary: VolumeSummary
    """What all namespaces say about it."""
    verdict: Verdict
    newest: BackupRow | None
    """Its newest backup that can be restored."""
    last_drill: Drill | None
    is_replaced: bool = False
    """True if another volume has taken its PVC or its name, and it needs no more backups."""
    is_folded: bool = False
    """True if it is among the `others` of another entry."""
    others: Sequence[Volume] = ()
    """The volumes that its PVC had before, or has at other sites, with the newest backup first."""

    @property
    def name(self) -> str:
        return self.summary.name or (self.pvc.name if self.pvc else "")

    @property
    def backups(self) -> list[BackupRow]:
        """Its backups in all namespaces, also the damaged ones, the newest first."""
        return self.summary.counted

    @property
    def policies(self) -> list[PolicyCoverage]:
        return self.summary.policies

    @property
    def is_own(self) -> bool:
        """False for a volume of another site."""
        summary = self.summary
        return self.pvc is not None or summary.is_own or summary.is_in_project or not summary.backups

    @property
    def size_bytes(self) -> int | None:
        if self.pvc and self.pvc.size_bytes:
            return self.pvc.size_bytes
        sizes_gib = [self.summary.facts.size_gib] if self.summary.facts else [row["sizeGiB"] for row in self.backups]
        return next((each * GIB for each in sizes_gib if each), None)

    @property
    def recovery_command(self) -> str:
        """The command that brings the data back if the PVC may have been recreated empty, else ""."""
        report = self.pvc.report if self.pvc else None
        if report is None or not report.pvc.has_earlier_backups:
            return ""
        return recovery_command(report.bank.metadata.name, report.namespace, [report.pvc.name])

    @property
    def needs_attention(self) -> bool:
        has_failed_drill = self.last_drill is not None and self.last_drill.result is DrillResult.FAILED
        return not self.is_replaced and (self.verdict.is_at_risk or has_failed_drill)
