"""Builds the rows that show ClusterBackupBanks to an administrator. Pure functions."""

from collections.abc import Iterator
from dataclasses import asdict
from datetime import datetime

from cinderbank.api.view import BackupBank, ClusterBackupBank, raw_json
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.staleness import why_cluster_bank_is_stale
from cinderbank.client.volumes.objects import CachedObject
from cinderbank.client.volumes.overview import Overview
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.ui.states import State, ready_unless


def cluster_bank_row(item: CachedObject, overview: Overview, now: datetime) -> Raw:
    bank = ClusterBackupBank(item.raw)
    stale = why_cluster_bank_is_stale(bank, now)
    problem = explain_reason("NotSeen", stale) if stale else _problem_of_namespaces(item.name, overview)
    state = ready_unless(problem) if item.ready else State(item.reason, "bad")
    return {
        "namespace": "",
        "name": item.name,
        "site": bank.spec.bank.site,
        **state._asdict(),
        "message": problem.message if item.ready and problem else bank.condition("Ready").message,
        "pvcs": raw_json(bank.status.pvcs) if bank.status.pvcs else {},
        "notProtected": [raw_json(each) for each in bank.status.not_protected or ()],
        "problems": [raw_json(each) for each in bank.status.problems or ()],
    }


def _problem_of_namespaces(name: str, overview: Overview) -> ObjectProblem | None:
    """Return what its namespaces have found out about the keys or the operator that they share."""
    health = overview.health
    if refusal := health.cluster_bank_problem(name):
        return refusal
    namespaces = [it.namespace for it in overview.objects[BACKUP_BANK] if BackupBank(it.raw).spec.cluster_bank == name]
    # One namespace can be silent for a reason of its own, but not all of them.
    silences = [health.operator_problem(each) for each in namespaces]
    return silences[0] if silences and all(silences) else None


def cluster_bank_problems(item: CachedObject, now: datetime) -> Iterator[Raw]:
    subject = {"what": item.kind, "namespace": "", "name": item.name}
    if stale := why_cluster_bank_is_stale(ClusterBackupBank(item.raw), now):
        yield subject | asdict(explain_reason("NotSeen", stale))
    for each in map(ClusterBackupBank(item.raw).condition, ("Ready", "Protected")):
        if each.status == "False":
            yield subject | asdict(explain_reason(each.reason, each.message))
