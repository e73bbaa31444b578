"""Scenarios in which the operator's clock is ahead for some minutes, and is then corrected."""

from datetime import timedelta
from functools import partial

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.errors import Unavailable
from cinderbank.facts import JobFailed
from tests.simulation.scenarios.test_cluster_bank import BACKUP, BANK, PARENT, POLICY
from tests.simulation.support.clock import DAY, HOUR, MINUTE, START
from tests.simulation.support.shared_cluster import SharedCluster


def prepare(clock, folder):
    """shop/data has one backup, and its policy runs at midnight. It is a few minutes after noon."""
    site = SharedCluster(clock, folder)
    site.add_pvc("shop", "data", "orders")
    site.install(policy={"rpo": "26h"})
    site.back_up_all()
    return site


def _jump(site, days, *, store_refuses):
    """The clocks of the cloud, the store and the API server stay right. S3 refuses such a client, but not every store."""
    clock = site.clock

    def advance(seconds, ahead):
        clock.seconds += seconds
        clock._travel.move_to(START.timestamp() + clock.seconds + ahead)

    clock.now = lambda: START + timedelta(seconds=clock.seconds)
    if store_refuses:
        site.faults.lasting = {"store": partial(Unavailable, "RequestTimeTooSkewed", reason="BankUnavailable")}
    for ahead, seconds in ((days * DAY, 3 * MINUTE), (0, 5 * MINUTE)):
        clock.advance = partial(advance, ahead=ahead)
        clock.advance(0)
        site.restart()
        site.run(seconds)
        site.faults.lasting = {}


def _fail(site):
    site.jobs["transfer"].failure_of = lambda request: JobFailed("DataCorrupt", "another hash", retryable=False)


def _run_until(site, days):
    """Until 25 minutes after the midnight that is so many days after the first."""
    site.run(days * DAY + 12 * HOUR + 24 * MINUTE - site.clock.seconds, may_doze=True)
    site.run(MINUTE)


def _reasons(site, *types):
    policy = AnyKind(site.get(POLICY, "shop"))
    return [policy.condition(each).reason for each in types]


def _phases(site):
    return {each["metadata"]["name"][-10:]: each["status"]["phase"] for each in site.all(BACKUP)}


def test_a_failure_after_a_jump_is_reported(site):
    _jump(site, 30, store_refuses=True)
    _fail(site)
    _run_until(site, 0)
    assert _phases(site)["0203000000"] == "Completed"
    assert _reasons(site, "BackupsSucceeded", "Ready") == ["BackupsFailed"] * 2


@pytest.mark.sweep
def test_a_backup_that_ended_during_the_jump_does_not_meet_the_rpo_for_a_month(site):
    _jump(site, 30, store_refuses=False)
    assert site.all(BACKUP)[-1]["status"]["completionTime"].startswith("2027-02")
    _fail(site)
    _run_until(site, 2)
    assert _reasons(site, "BackupsSucceeded", "RPOMet") == ["BackupsFailed", "TooOld"]
    assert site.get(POLICY, "shop")["status"]["lastSuccessTime"].startswith("2027-01-04")
    assert site.reason(PARENT, "", condition="Protected") != "YoungEnough"


@pytest.mark.sweep
def test_a_backup_that_ended_during_the_jump_displaces_no_later_one(site):
    site.edit(PARENT, "", policy={"retention": {"keepLast": 1}})
    _jump(site, 30, store_refuses=False)
    _run_until(site, 2)
    assert sorted(_phases(site)) == ["0107000000", "0203000000"]
    [newest] = [each for each in site.all(BACKUP) if each["metadata"]["name"].endswith("0107000000")]
    assert site.get(BANK, "shop")["status"]["counts"]["newestBackupID"] == newest["status"]["backupID"]


@pytest.mark.sweep
def test_a_failure_during_the_jump_is_over_with_the_next_backup(site):
    _fail(site)
    _jump(site, 30, store_refuses=False)
    site.jobs["transfer"].failure_of = lambda request: None
    _run_until(site, 0)
    assert _phases(site)["0203000000"] == "Failed"
    assert _reasons(site, "BackupsSucceeded", "RetentionApplied") == ["Completed", "Applied"]


@pytest.mark.sweep
def test_the_day_of_the_false_date_gets_its_own_backup(site):
    site.edit(PARENT, "", policy={"retention": {"keepLast": 9}})
    _jump(site, 2, store_refuses=True)
    _run_until(site, 1)
    status = site.get(POLICY, "shop")["status"]
    assert status["oldestRecoveryPoint"].startswith("2027-01-06T00:00")
    assert site.all(BACKUP)[-1]["metadata"]["annotations"]["cinderbank.io/scheduled"] == "true"
