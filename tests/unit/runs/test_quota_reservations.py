"""Reservations of quota, when other things happen while the quota is being read."""

import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from cinderbank.client.diagnostics.doctor import quota_finding
from cinderbank.facts import FreeQuota, VolumeFacts
from cinderbank.runs.intents import BACKUP_TAG
from cinderbank.runs.quota import Allocation, QuotaNeed, QuotaRequest, QuotaState
from cinderbank.runs.quota_reservations import Reservations

NOW = datetime(2026, 1, 1, tzinfo=UTC)
NEW = QuotaState(QuotaNeed(10, volume=Allocation.LATER))
MEMBER = QuotaState(QuotaNeed(10, snapshot=Allocation.HELD, volume=Allocation.LATER), has_begun=True)
RUNNING = QuotaState(QuotaNeed(10, snapshot=Allocation.HELD, volume=Allocation.HELD), has_begun=True)


@pytest.fixture
def quota():
    return Reservations(lambda key: None)


def volumes_left(count, project="p"):
    return QuotaRequest(project, NEW, NOW, lambda: FreeQuota(count, None))


@pytest.mark.parametrize("quota_state", [NEW, MEMBER])
def test_threads_that_read_the_same_quota_share_it(quota, quota_state):
    all_read = threading.Barrier(8)

    def read():
        all_read.wait(60)
        return FreeQuota(3, None)

    with ThreadPoolExecutor(8) as pool:
        answers = [*pool.map(lambda key: quota.ask(key, QuotaRequest("p", quota_state, NOW, read)), range(8))]
    assert [each.passes for each in answers if each] == [True] * 5


def test_a_volume_that_is_created_during_the_reading_still_counts(quota):
    def read():
        quota.see("first", {"p": RUNNING}, NOW)
        return FreeQuota(1, None)

    assert quota.ask("first", volumes_left(1)) is None
    assert quota.ask("second", QuotaRequest("p", NEW, NOW, read)).passes


def test_nobody_waits_for_a_run_that_is_stuck(quota):
    quota.see("first", {"p": RUNNING}, NOW)
    assert quota.ask("second", volumes_left(0)).passes
    quota.see("first", {"p": QuotaState(RUNNING.need, has_begun=True, is_stuck=True)}, NOW)
    assert not quota.ask("second", volumes_left(0)).passes


def test_a_project_is_known_by_its_id_and_its_keystone(quota):
    assert quota.ask(1, volumes_left(1, "id one https://a.example/v3/")) is None
    assert quota.ask(2, volumes_left(1, "id one https://a.example")).passes
    assert quota.ask(3, volumes_left(1, "id one https://b.example")) is None


DB = VolumeFacts(id="1", name="db", status="in-use", size_gib=100, volume_type="ssd")
TEMPORARY = VolumeFacts(
    id="2", name="", status="available", size_gib=100, volume_type="ssd", metadata={BACKUP_TAG: "b"}
)


@pytest.mark.parametrize(
    ("left", "volumes", "level", "text"),
    [
        (FreeQuota(9, 900, of_types={"gigabytes_ssd": 199}), [DB], "warning", "gigabytes_ssd has 199 free of the 200"),
        (FreeQuota(9, 900, of_types={"volumes_hdd": 0}), [DB], "ok", "0 volumes_hdd"),
        (FreeQuota(9, 900, per_volume_gib=50), [DB], "warning", "per_volume_gigabytes allows 50 GiB"),
        (FreeQuota(1, 100, snapshots_take_gib=False), [DB], "ok", "100 GiB"),
        (FreeQuota(0, 0, 0), [DB, TEMPORARY], "ok", "0 volumes"),
    ],
)
def test_doctor_calculates_as_a_backup_does(left, volumes, level, text):
    found = quota_finding(left, volumes)
    assert found.level == level and text in found.text


def test_a_reconciliation_that_changes_nothing_wakes_nobody():
    woken = []
    quota = Reservations(woken.append)
    unanswered = QuotaState(QuotaNeed(10, snapshot=Allocation.HELD, volume=Allocation.WANTED), has_begun=True)
    quota.see("first", {"p": RUNNING}, NOW)
    for _ in range(2):
        woken.clear()
        assert quota.ask("second", QuotaRequest("p", MEMBER, NOW, lambda: FreeQuota(0, None))).passes
        quota.see("second", {"p": unanswered}, NOW)
    assert woken == []


def snapshots_left(count, quota_state=NEW, members=()):
    return QuotaRequest("p", quota_state, NOW, lambda: FreeQuota(None, None, count), members)


@pytest.fixture
def teams():
    """The first letter of a key is its team."""
    return Reservations(lambda key: None, team_of=lambda key: key[0])


def test_the_team_that_holds_less_goes_before_one_that_has_waited_longer(teams):
    teams.see("a1", {"p": RUNNING}, NOW)
    assert teams.ask("a2", snapshots_left(0)) and teams.ask("b1", snapshots_left(0))
    assert teams.ask("a2", snapshots_left(1))
    assert teams.ask("b1", snapshots_left(1)) is None


def test_a_set_that_has_yielded_goes_behind_a_team_that_holds_more(teams):
    teams.see("b1", {"p": RUNNING}, NOW)
    assert teams.ask("b2", snapshots_left(0))
    assert teams.ask("a1", snapshots_left(1, replace(NEW, has_yielded=True), [NEW.need]))


@pytest.mark.parametrize(
    ("waiter", "lacks", "is_wanted"), [("b1", "snapshots", True), ("a3", "snapshots", False), ("b1", "volumes", False)]
)
def test_a_set_only_delays_another_team_that_lacks_what_it_holds(teams, waiter, lacks, is_wanted):
    from_ceph = QuotaNeed(10, volume=Allocation.NONE)
    teams.see("a1", {"p": QuotaState(from_ceph, backup_id="A", leads=("A",))}, NOW)
    teams.see("c1", {"p": RUNNING}, NOW)
    assert teams.ask(waiter, snapshots_left(1) if lacks == "snapshots" else volumes_left(0)).passes
    assert teams.is_wanted("a1", ["A"], NOW) == is_wanted
