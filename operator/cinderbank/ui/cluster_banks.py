"""Builds the rows that show ClusterBackupBanks to an administrator. Pure functions."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from datetime import datetime

from cinderbank.api.view import ClusterBackupBank, raw_json
from cinderbank.client.advice import explain_reason
from cinderbank.client.staleness import why_cluster_bank_is_stale
from cinderbank.client.volumes.objects import CachedObject
from cinderbank.kube.objects import Raw


def cluster_bank_row(item: CachedObject, now: datetime) -> Raw:
    bank = ClusterBackupBank(item.raw)
    stale = why_cluster_bank_is_stale(bank, now)
    fault = "" if item.ready else item.reason
    return {
        "namespace": "",
        "name": item.name,
        "site": bank.spec.bank.site,
        "fault": "NotSeen" if stale else fault,
        "message": stale or bank.condition("Ready").message,
        "pvcs": raw_json(bank.status.pvcs) if bank.status.pvcs else {},
        "notProtected": [raw_json(each) for each in bank.status.not_protected or ()],
        "problems": [raw_json(each) for each in bank.status.problems or ()],
    }


def cluster_bank_problems(item: CachedObject, now: datetime) -> Iterator[Raw]:
    subject = {"what": item.kind, "namespace": "", "name": item.name}
    if stale := why_cluster_bank_is_stale(ClusterBackupBank(item.raw), now):
        yield subject | asdict(explain_reason("NotSeen", stale))
    for each in map(ClusterBackupBank(item.raw).condition, ("Ready", "Protected")):
        if each.status == "False":
            yield subject | asdict(explain_reason(each.reason, each.message))
