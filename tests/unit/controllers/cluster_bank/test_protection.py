"""The verdict on a PVC. The objective is a day and a half, and it is day 10."""

from dataclasses import replace

import pytest

from cinderbank.api.cluster_backup_bank import PvcEntry
from cinderbank.controllers.cluster_bank.protection import (
    ActivePolicy,
    BankContents,
    BoundPvc,
    judge_pvc,
    summarize_protection,
)
from cinderbank.policy.objective import Objective
from cinderbank.policy.restorable import RestorablePoint
from cinderbank.policy.schedule import RunRules, parse_schedule
from cinderbank.policy.volume_selection import PolicyBackupState, last_by_volume, newest_good_backups
from tests.fakes.clock import START
from tests.unit.policy.children import DAY, child, volume_id

PVC = BoundPvc("data", volume_id(1), START, is_excluded=False)
DAILY = RunRules(parse_schedule("@daily", "Etc/UTC"))


def policy(*backups, **changes):
    found = ActivePolicy(Objective(1.5 * DAY, DAILY), False, True, {PVC.volume_id}, last_by_volume(backups))
    return replace(found, **changes), backups


def judge(pvc, policies, restorable=None):
    """Without `restorable`, a restore gives each volume its newest backup."""
    [(active, backups)] = policies
    newest = newest_good_backups(backups)
    if restorable is None:
        restorable = {volume: RestorablePoint(each.point_at) for volume, each in newest.items()}
    return judge_pvc(pvc, [active], BankContents(newest, restorable), START, START + 10 * DAY)


CASES = {
    "recent": (PVC, [policy(child(9))], None),
    "at the deadline": (PVC, [policy(child(8.5))], None),
    "a new PVC with an old backup": (replace(PVC, bound_at=START + 9 * DAY), [policy(child(8))], "TooOld"),
    "too old": (PVC, [policy(child(8))], "TooOld"),
    "without an RPO, one run is missed": (PVC, [policy(child(9), objective=Objective(None, DAILY))], None),
    "without an RPO, two are": (PVC, [policy(child(7), objective=Objective(None, DAILY))], "TooOld"),
    "a failure after a recent backup": (PVC, [policy(child(9), child(9.5, PolicyBackupState.FAILED))], None),
    "a failure after an old backup": (PVC, [policy(child(8), child(9.5, PolicyBackupState.FAILED))], "BackupsFailed"),
    "lost from the bank": (PVC, [policy(child(9.5, PolicyBackupState.LOST))], "BackupsFailed"),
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


@pytest.mark.parametrize(
    ("point", "until_day"),
    [
        (RestorablePoint(START + 9 * DAY), 10.5),
        (RestorablePoint(START + 9.9 * DAY), 11),  # a manual backup
        (RestorablePoint(START + 8 * DAY), None),
        (RestorablePoint(START + 9 * DAY, refused_after=START + 10.25 * DAY), 10.25),
        (RestorablePoint(START + 9 * DAY, refused_after=START + 9 * DAY), None),
    ],
)
def test_the_backup_that_a_restore_would_choose_counts(point, until_day):
    verdict = judge(PVC, [policy(child(9.5))], {PVC.volume_id: point})
    assert verdict.protected_until == (until_day and START + until_day * DAY)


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
