"""Decides whether a volume is protected. Pure functions. docs/reference/volumes.md explains each verdict.

Under a ClusterBackupBank the operator judges each PVC, and its verdict is only ever made worse here.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from cinderbank.api.suspension import NAMESPACE_SUSPENDED, SUSPENDED_IN_USE
from cinderbank.client.cluster import CLUSTER_CREDENTIALS
from cinderbank.client.protection import NOT_CINDER, NOT_CONFIRMED, PROTECTED, PVC_LOST, UNBOUND, PvcVerdict
from cinderbank.client.volumes.backups import BackupRow
from cinderbank.client.volumes.health import Health
from cinderbank.client.volumes.summaries import PolicyCoverage, VolumeSummary, merge_summaries, protecting

NO_BACKUP = "NoBackup"
UNKNOWN = "Unknown"
OTHER_SITE = "OtherSite"
ONLY_IN_BANK = "OnlyInBank"
NOT_SELECTED = "NamespaceNotSelected"
_NOT_RUNNING = "PolicyNotRunning"
_BANK_NOT_READY = "BankNotReady"

_VERDICTS = {
    PVC_LOST: ("PVC lost", "bad"),
    SUSPENDED_IN_USE: ("Suspended, but in use", "bad"),
    NO_BACKUP: ("No backup", "bad"),
    "TooOld": ("Too old", "bad"),
    _BANK_NOT_READY: ("Bank not ready", "bad"),
    "BackupsFailed": ("Last backup failed", "bad"),
    _NOT_RUNNING: ("Policy not running", "warning"),
    "NoPolicy": ("No policy", "bad"),
    NOT_CONFIRMED: ("Not confirmed", "warning"),
    UNKNOWN: ("Unknown", "warning"),
    "NoBackupYet": ("No backup yet", "warning"),
    PROTECTED: ("Protected", "good"),
    NAMESPACE_SUSPENDED: ("Suspended", "plain"),
    "Excluded": ("Skipped", "plain"),
    NOT_SELECTED: ("Skipped", "plain"),
    NOT_CINDER: ("Not Cinder", "plain"),
    UNBOUND: ("Unbound", "plain"),
    ONLY_IN_BANK: ("Only in the bank", "plain"),
    OTHER_SITE: ("Other site", "neutral"),
}
"""The label and the usual severity of each reason, the least protected first."""
_RANKS = {reason: rank for rank, reason in enumerate(_VERDICTS)}


@dataclass(frozen=True, slots=True)
class Verdict:
    reason: str
    label: str
    severity: str
    """good, warning, bad, plain or neutral."""
    cause: str = ""
    """The message of the bank, the operator or the credentials that keep a volume from being Protected."""

    @classmethod
    def of(cls, reason: str, cause: str = "") -> Verdict:
        """The reason of a newer operator is shown as it is, and as a problem."""
        label, severity = _VERDICTS.get(reason, (reason, "bad"))
        return cls(reason, label, severity, cause)

    @property
    def rank(self) -> int:
        return _RANKS.get(self.reason, 0)

    @property
    def is_at_risk(self) -> bool:
        return self.severity in ("bad", "warning")

    @property
    def is_skipped(self) -> bool:
        """True for a PVC that is not meant to have backups, or has no volume to back up."""
        return self.reason in ("Excluded", NOT_SELECTED, NOT_CINDER, UNBOUND)


_LAST_BACKUP_FAILED = replace(Verdict.of("BackupsFailed"), severity="warning")
"""Of a volume that still has a recent good backup."""


def judge_report(report: PvcVerdict, health: Health, now: float, volume: VolumeSummary | None = None) -> Verdict:
    """Return the verdict on a PVC that a ClusterBackupBank reports on. `volume` is that of the PVC, if it is known."""
    reason = report.state(datetime.fromtimestamp(now, UTC))
    if reason not in (PROTECTED, NOT_CONFIRMED):
        return Verdict.of(reason)
    credentials = f"{CLUSTER_CREDENTIALS}{report.bank.spec.cluster_bank}"
    bank = report.bank.metadata.name
    if doubt := _doubt(health, report.namespace, bank, credentials):
        return doubt
    if volume is None:
        return Verdict.of(reason)
    in_bank = [row for row in volume.counted if (row["namespace"], row["bank"]) == (report.namespace, bank)]
    good_times = [row["time"] for row in in_bank if not row["fault"]]
    if in_bank and not good_times:
        return Verdict.of("BackupsFailed")  # the operator says so too, but only at its next check
    if good_times and _has_failed_since(max(good_times), volume, in_bank):
        return _LAST_BACKUP_FAILED
    return Verdict.of(reason)


def _has_failed_since(good_at: float, volume: VolumeSummary, backups: Sequence[BackupRow]) -> bool:
    """Return True if a backup after the last good one has failed, or is damaged."""
    return volume.failed_at > good_at or any(row["fault"] and row["time"] > good_at for row in backups)


def judge_summaries(summaries: Sequence[VolumeSummary], health: Health, now: float) -> Verdict:
    """Return the verdict on any other volume of this site, from what each namespace knows. One of them may protect it."""
    for summary in summaries:
        verdict = _judge_summary(summary, health, now)
        if verdict.reason == PROTECTED or len(summaries) == 1:
            return verdict
    return _judge_summary(merge_summaries(summaries), health, now)


def _judge_summary(volume: VolumeSummary, health: Health, now: float) -> Verdict:
    policies = [each for each in volume.policies if not each.suspension]
    if volume.policies and not policies:
        is_in_use = any(each.suspension == SUSPENDED_IN_USE for each in volume.policies)
        return Verdict.of(SUSPENDED_IN_USE if is_in_use else NAMESPACE_SUSPENDED)
    backups = [row for row in volume.counted if not row["past"]]
    good = next(iter(protecting(backups, now)), None)
    if good is None:
        return Verdict.of(NO_BACKUP)
    if volume.is_late or any(now - good["time"] > policy.rpo_seconds for policy in policies):
        return Verdict.of("TooOld")
    # These two are only warnings, because the volume has a backup that is not too old.
    if _has_failed_since(good["time"], volume, backups):
        return _LAST_BACKUP_FAILED
    if not policies:
        return replace(Verdict.of("NoPolicy"), severity="warning")
    verdict = max((_judge_policy(each, health) for each in policies), key=lambda each: each.rank)
    if verdict.reason != PROTECTED:
        return verdict
    # The recent backups may all be in another bank than that of the policy.
    rpo_seconds = min(each.rpo_seconds for each in policies)
    banks = {(row["namespace"], row["bank"]) for row in protecting(backups, now) if now - row["time"] <= rpo_seconds}
    problems = [problem for bank in sorted(banks) if (problem := health.bank_problem(*bank))]
    return Verdict.of(_BANK_NOT_READY, problems[0].message) if len(problems) == len(banks) else verdict


def _judge_policy(policy: PolicyCoverage, health: Health) -> Verdict:
    """Return the verdict on a volume of this policy that has a recent backup."""
    doubt = _doubt(health, policy.namespace, policy.bank, policy.credentials)
    return doubt or Verdict.of(PROTECTED if policy.is_running else _NOT_RUNNING)


def _doubt(health: Health, namespace: str, bank: str, credentials: str) -> Verdict | None:
    """Return the verdict on a volume that looks protected, if its next backup is known to fail."""
    if problem := health.bank_problem(namespace, bank):
        return Verdict.of(_BANK_NOT_READY, problem.message)
    if problem := health.cloud_problem(namespace, credentials):
        return Verdict.of(_NOT_RUNNING, problem.message)
    if problem := health.operator_problem(namespace):
        return Verdict.of(NOT_CONFIRMED, problem.message)
    return None
