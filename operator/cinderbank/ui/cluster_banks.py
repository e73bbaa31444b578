"""Builds the rows that show ClusterBackupBanks to an administrator. Pure functions."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict

from cinderbank.api.view import ClusterBackupBank, raw_json
from cinderbank.client.advice import explain_reason
from cinderbank.kube.objects import Raw
from cinderbank.ui.object_cache import CachedObject


def cluster_bank_row(item: CachedObject) -> Raw:
    bank = ClusterBackupBank(item.raw)
    return {
        "namespace": "",
        "name": item.name,
        "site": bank.spec.bank.site,
        "fault": "" if item.ready else item.reason,
        "message": bank.condition("Ready").message,
        "pvcs": raw_json(bank.status.pvcs) if bank.status.pvcs else {},
        "notProtected": [raw_json(each) for each in bank.status.not_protected or ()],
        "problems": [raw_json(each) for each in bank.status.problems or ()],
    }


def cluster_bank_problems(item: CachedObject) -> Iterator[Raw]:
    subject = {"what": item.kind, "namespace": "", "name": item.name}
    for each in map(ClusterBackupBank(item.raw).condition, ("Ready", "Protected")):
        if each.status == "False":
            yield subject | asdict(explain_reason(each.reason, each.message))
