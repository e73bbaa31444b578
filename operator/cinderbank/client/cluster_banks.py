"""Reports the problems of a ClusterBackupBank to an administrator."""

from dataclasses import replace
from datetime import UTC, datetime

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.view import EPOCH, ClusterBackupBank
from cinderbank.client.advice import FIRST_STATUS_TIMEOUT, ObjectProblem, explain_reason, with_cluster_init
from cinderbank.client.staleness import why_cluster_bank_is_stale
from cinderbank.kube.objects import Raw

ENABLE_ADVICE = (
    "Install this release with its CRDs and the chart's value clusterBanks=true, or apply deploy/cluster-banks.yaml"
    " (docs/cluster-bank.md)"
)


def is_working(raw: Raw) -> bool:
    """Return True if the ClusterBackupBank is ready, and the operator has confirmed that lately."""
    parent = ClusterBackupBank(raw)
    return bool(parent.holds("Ready")) and not why_cluster_bank_is_stale(parent, datetime.now(UTC))


def _selects_nothing(parent: ClusterBackupBank) -> bool:
    """Return True if the default policy skips every PVC, as after a typing error in the selector. A cluster without PVCs,
    such as one that is about to be recovered, lacks nothing."""
    is_meant_to_protect = parent.spec.policy is not None and not is_read_only(parent.spec.bank)
    has_pvcs = parent.status.pvcs is not None and parent.status.pvcs.skipped > 0
    return is_meant_to_protect and has_pvcs and parent.condition("Protected").reason == "NothingSelected"


def cluster_bank_problems(raw: Raw) -> list[ObjectProblem]:
    """Return why the status is out of date or the bank is not ready, why PVCs are unprotected, and the problems of its namespaces."""
    parent = ClusterBackupBank(raw)
    if not parent.status.observed_generation:
        is_new = datetime.now(UTC) - (parent.metadata.creation_timestamp or EPOCH) <= FIRST_STATUS_TIMEOUT
        return [ObjectProblem("NotSeen", "no operator has written a status", "", f"{ENABLE_ADVICE}.", is_new)]
    failed = [] if parent.holds("Ready") else ["Ready"]
    if parent.holds("Protected") is False or _selects_nothing(parent):
        failed.append("Protected")
    stale = why_cluster_bank_is_stale(parent, datetime.now(UTC))
    found = [explain_reason("NotSeen", stale)] if stale else []
    found += [explain_reason(it.reason, it.message, "ClusterBackupBank") for it in map(parent.condition, failed)]
    found += [
        explain_reason(it.reason, f"namespace {it.namespace}: {it.message}") for it in parent.status.problems or ()
    ]
    return [replace(it, action=with_cluster_init(it.action, parent.metadata.name)) for it in dict.fromkeys(found)]
