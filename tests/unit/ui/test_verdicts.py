"""Tests that the page shows the operator's verdict on a PVC, and never a better one."""

import pytest

from tests.fixtures.namespace import Object
from tests.ui.samples import ago, backup, made, policy, sample, team_bank, verdict, volume_id
from tests.unit.ui.test_lists import lists

LOOKS_GOOD = policy({"db": 2}), made("db", 2, pvc="db")


def cluster_bank(checked_hours: float) -> Object:
    return sample("ClusterBackupBank", "main", 999, {}, {"lastCheckTime": ago(checked_hours)})


CASES = {
    "protected": ("Protected", "good", team_bank(verdict("db")), cluster_bank(0.1)),
    "expired since": ("Too old", "bad", team_bank(verdict("db", hours_left=-0.1))),
    "not protected": ("Last backup failed", "bad", team_bank(verdict("db", "BackupsFailed"))),
    "pending": ("No backup yet", "warning", team_bank(verdict("db", "NoBackupYet"))),
    "excluded": ("Skipped", "plain", team_bank(verdict("db", "Excluded"))),
    "lost": ("PVC lost", "bad", team_bank(verdict("db", "PVCLost"))),
    "newer operator": ("SomeReason", "bad", team_bank(verdict("db", "SomeReason"))),
    "stopped, for a team": ("Not confirmed", "warning", team_bank(verdict("db"), validated_hours=1)),
    "stopped, for an administrator": ("Not confirmed", "warning", team_bank(verdict("db")), cluster_bank(0.3)),
    "not the PVC's volume": ("Not confirmed", "warning", team_bank(verdict("db", "TooOld", volumeID="other"))),
}


@pytest.mark.parametrize("case", CASES)
def test_the_verdict_replaces_what_the_backups_suggest(case: str) -> None:
    state, severity, *objects = CASES[case]
    found = lists(*LOOKS_GOOD, *objects)
    [row] = [row for row in found.rows["volumes"] if row["volumeID"] == volume_id("db")]
    assert (row["state"], row["severity"]) == (state, severity)
    assert row["claim"] == ("" if case == "not the PVC's volume" else "shop/db")
    assert bool(found.counts["protected"]) == (severity == "good")
    assert ("NotSeen" in [row["reason"] for row in found.rows["problems"]]) == case.startswith("stopped")


def test_pvcs_without_any_backup_are_shown() -> None:
    recreated = verdict("db", "NoBackupYet", hasEarlierBackups=True)
    found = lists(team_bank(recreated, {"name": "gone", "reason": "PVCLost"}, {"name": "new", "reason": "Unbound"}))
    rows = {row["claim"]: row for row in found.rows["volumes"]}
    assert rows["shop/db"]["recoveryCommand"] == "cinderbank rollback -n shop --pvc=db --bank=main"
    assert found.counts["atRisk"] == 2
    assert (rows["shop/gone"]["state"], rows["shop/new"]["state"]) == ("PVC lost", "Unbound")


@pytest.mark.parametrize("has_begun", [True, False])
def test_a_backup_does_not_count_for_the_volume_in_its_label(has_begun: bool) -> None:
    forged = backup("db", 2) if has_begun else backup("db", 2, fault="VolumeBusy")
    forged["spec"]["source"] = {"persistentVolumeClaim": {"name": "other"}}
    forged["status"]["source"]["volumeID"] = volume_id("other")
    if not has_begun:
        del forged["status"]["source"]
    found = lists(policy({"db": None}), forged)
    volume = found.volumes["shop", volume_id("db")]
    assert not volume.backups and not volume.attempts
