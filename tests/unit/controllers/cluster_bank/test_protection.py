"""The verdict on a PVC. The objective is a day and a half, and it is day 10."""

from dataclasses import replace

import pytest

from cinderbank.api.cluster_backup_bank import PvcEntry
from cinderbank.controllers.cluster_bank.protection import ActivePolicy, BoundPvc, judge_pvc, summarize_protection
from cinderbank.policy.objective import Objective
from cinderbank.policy.schedule import RunRules, parse_schedule
from cinderbank.policy.volume_selection import ChildState, last_by_volume, newest_good_backups
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, volume_id

PVC = BoundPvc("data", volume_id(1), START, is_excluded=False)
DAILY = RunRules(parse_schedule("@daily", "Etc/UTC"))


def policy(*backups, cluster_bank="cluster", **changes):
    backups = [replace(each, cluster_bank=cluster_bank) for each in backups]
    found = ActivePolicy(
        Objective(1.5 * DAY, DAILY), False, True, {PVC.volume_id}, newest_good_backups(backups), last_by_volume(backups)
    )
    return replace(found, **changes)


def judge(pvc, policies):
    return judge_pvc(pvc, policies, START, START + 10 * DAY)


CASES = {
    "recent": (PVC, [policy(child(9))], None),
    "at the deadline": (PVC, [policy(child(8.5))], None),
    "a new PVC with an old backup": (replace(PVC, bound_at=START + 9 * DAY), [policy(child(8))], "TooOld"),
    "too old": (PVC, [policy(child(8))], "TooOld"),
    "without an RPO, one run is missed": (PVC, [policy(child(9), objective=Objective(None, DAILY))], None),
    "without an RPO, two are": (PVC, [policy(child(7), objective=Objective(None, DAILY))], "TooOld"),
    "a failure after a recent backup": (PVC, [policy(child(9), child(9.5, ChildState.FAILED))], None),
    "a failure after an old backup": (PVC, [policy(child(8), child(9.5, ChildState.FAILED))], "BackupsFailed"),
    "lost from the bank": (PVC, [policy(child(9.5, ChildState.LOST))], "BackupsFailed"),
    "a backup of another volume": (PVC, [policy(child(9, of=2))], "TooOld"),
    "a new PVC": (replace(PVC, bound_at=START + 9 * DAY), [policy()], "NoBackupYet"),
    "a broken bank": (PVC, [policy(child(9), is_bank_ready=False)], "BankNotReady"),
    "not selected": (PVC, [policy(child(9), selected=())], "NoPolicy"),
    "left to the default policy": (PVC, [policy(child(9), selected=(), is_default=True)], None),
    "excluded": (replace(PVC, is_excluded=True), [policy(selected=(), is_default=True)], "Excluded"),
    "another driver": (replace(PVC, volume_id=None), [policy(is_default=True)], "NotCinder"),
}


@pytest.mark.parametrize(("pvc", "policies", "reason"), CASES.values(), ids=CASES)
def test_the_reason_of_a_pvc(pvc, policies, reason):
    verdict = judge(pvc, policies)
    assert verdict.reason == reason
    assert (verdict.protected_until is None) == (reason is not None)


@pytest.mark.parametrize(("cluster_day", "expected"), [(9, None), (8, True)])
def test_only_a_recent_backup_in_the_clusters_bank_ends_own_bank_only(cluster_day, expected):
    verdict = judge(PVC, [policy(child(cluster_day)), policy(child(9.5), cluster_bank="")])
    assert (verdict.own_bank_only, verdict.protected_until) == (expected, START + 11 * DAY)


@pytest.mark.parametrize(
    ("reasons", "status"),
    [
        (["", "Unbound", "Excluded"], "True"),
        (["", "NamespaceSuspended"], "True"),
        (["NamespaceSuspended"], "Unknown"),
        (["", "SuspendedInUse"], "False"),
        (["", "PVCLost"], "False"),
        (["NoBackupYet", "TooOld"], "False"),
        (["", "NoBackupYet"], "Unknown"),
        (["Unbound"], "Unknown"),
    ],
)
def test_the_condition_protected(reasons, status):
    entries = [PvcEntry(namespace="shop", name=f"pvc-{number}", reason=it) for number, it in enumerate(reasons)]
    assert summarize_protection(entries)[2].status == status


def test_the_worst_pvcs_are_listed_first_and_protected_ones_not_at_all():
    reasons = ["Excluded", "", "NoBackupYet", "TooOld", "PVCLost"]
    _, listed, _ = summarize_protection([PvcEntry(namespace="shop", name="data", reason=it) for it in reasons])
    assert [each.reason for each in listed] == ["PVCLost", "TooOld", "NoBackupYet", "Excluded"]
