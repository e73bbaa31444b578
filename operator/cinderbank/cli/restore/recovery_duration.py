"""Adds the estimated duration to the plan of all namespaces."""

from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass, field

from cinderbank.api.view import BackupBank, ClusterBackupBank
from cinderbank.client.advice import has_failed, has_succeeded
from cinderbank.client.cluster import Cluster
from cinderbank.client.diagnostics.operator_status import find_operators, read_setting
from cinderbank.client.pvc.recovery_estimate import RecoveryLimits, estimate_recovery
from cinderbank.client.pvc.recovery_plan import RecoveryPlan
from cinderbank.client.restore.plan import possible_checks
from cinderbank.errors import CinderbankError, format_count
from cinderbank.kube.objects import BACKUP_BANK, Raw


@dataclass(frozen=True, slots=True)
class PlanDuration:
    """The arguments for `print_plan`. They are empty if the plan has no new restores."""

    fields: dict[str, object] = field(default_factory=dict)
    lines: list[tuple[str, str]] = field(default_factory=list)


def duration_with_cluster_bank(plan: RecoveryPlan, parent: ClusterBackupBank) -> PlanDuration:
    if not plan.rows:
        return PlanDuration()
    banks = dict.fromkeys(plan.namespaces, parent.spec.bank.limits)
    status = parent.status
    limits = RecoveryLimits(
        banks, "spec.bank.limits", status.max_concurrent_transfers, status.cloud_requests_per_second
    )
    return _describe(plan, limits)


def duration_with_own_banks(plan: RecoveryPlan, cluster: Cluster) -> PlanDuration:
    """No status has the operator's settings in this case, so they are read from its Deployment."""
    if not plan.rows:
        return PlanDuration()
    used: set[tuple[str, str]] = set()
    for namespace, part in plan.namespaces.items():
        used.update((namespace, each.bank_name) for each in possible_checks(part.restores))
    banks = {}
    operators: list[Raw] = []
    with suppress(CinderbankError):  # an estimate never prevents a recovery, and what is unknown has its default
        for bank in map(BackupBank, cluster.all(BACKUP_BANK, everywhere=True)):
            if (bank.metadata.namespace, bank.metadata.name) in used:
                banks[bank.metadata.namespace] = bank.spec.limits
        operators = find_operators(Cluster(cluster.api, plan.rows[0]["namespace"]))
    slots = _whole_number(operators, "MAX_CONCURRENT_TRANSFERS")
    cloud_rate = _whole_number(operators, "CLOUD_REQUESTS_PER_SECOND")
    return _describe(plan, RecoveryLimits(banks, "spec.limits", slots, cloud_rate))


def _whole_number(operators: list[Raw], setting: str) -> int | None:
    """Return the setting rounded down, or None unless the Deployment has it as a literal number."""
    values = read_setting(operators[0], setting) if operators else []
    digits = "".join(values).partition(".")[0]
    return int(digits) if digits.isdecimal() else None


def _describe(plan: RecoveryPlan, limits: RecoveryLimits) -> PlanDuration:
    data_bytes = defaultdict(list)
    for row in plan.rows:
        data_bytes[row["namespace"]].append(row["transferBytes"])
    estimate = estimate_recovery(data_bytes, limits)
    as_json = {"seconds": estimate.seconds, "bytes": estimate.data_bytes, "limitedBy": estimate.setting}
    text = str(estimate)
    if count := _count_unfinished(plan):
        # They use the same slots, but the plan does not know how much data they have.
        text += f". Add the time for {format_count(count, 'unfinished restore')} of an earlier command"
    return PlanDuration({"estimate": as_json}, [("Duration:", text)])


def _count_unfinished(plan: RecoveryPlan) -> int:
    count = 0
    for part in plan.namespaces.values():
        for raw in part.running.values():
            if not has_succeeded(raw) and not has_failed(raw):
                count += 1
    return count
