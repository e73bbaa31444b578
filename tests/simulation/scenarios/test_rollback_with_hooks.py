"""Scenarios of rollbacks of `team/data` and `team/wal`, whose policy has hooks. Their backups have `first` and `second`."""

import pytest

from cinderbank.api.view import AnyKind
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.two_sites import TwoSites

ROLLBACK = "rollback --context a -n team -l app=db --yes"


def prepare(clock, folder):
    sites = TwoSites(clock, folder)
    sites.a.deploy()
    sites.a.install()
    sites.run()
    for text in ("first", "second"):
        sites.a.write(text)
        sites.back_up(sites.a)
    sites.a.write("broken")
    return sites


def _has(site, text):
    assert site.data("team") == {name: f"{name} {text}" for name in ("team/data", "team/wal")}


def _last_run(site):
    backups = [each for each in site.all("VolumeBackup") if each["metadata"]["name"].startswith("db-")]
    return sorted(backups, key=lambda each: each["metadata"]["labels"]["cinderbank.io/run"])[-2:]


def _is_backed_up(site, consistent):
    volumes = {site.volume("team", name).id for name in ("data", "wal")}
    assert {each["spec"]["source"]["volumeID"] for each in _last_run(site)} == volumes
    for each in _last_run(site):
        assert (each["status"]["phase"], AnyKind(each).holds("Consistent")) == ("Completed", consistent), each["status"]


@pytest.mark.sweep
def test_a_manual_backup_does_not_leave_out_the_hooks_unasked(sites):
    backup = "backup --context a -n team --wait"
    before = len(sites.a.all("VolumeBackup"))
    for selection in ("--pvc data", "-l app=db"):
        sites.runs(f"{backup} {selection}", "HooksLeftOut", "--name db --now", "hooks=[]", code=1)
    assert [each["status"]["phase"] for each in sites.a.all("VolumeBackup")] == ["Completed"] * (before + 3)
    sites.runs(f"{backup} --pvc data --set hooks=[]")
    sites.scale(0, sites.a)
    sites.runs(f"{backup} --pvc data")


@pytest.mark.sweep
def test_the_run_after_a_rollback_has_its_hooks(sites):
    sites.runs(ROLLBACK)
    sites.run(5 * MINUTE)
    _is_backed_up(sites.a, consistent=True)


def test_the_run_after_a_rollback_needs_no_pod_of_a_stopped_application(sites):
    a = sites.a
    sites.scale(0, a)
    sites.runs(ROLLBACK)
    sites.run(5 * MINUTE)
    _is_backed_up(a, consistent=False)
    assert a.summary["pvcs"]["protected"] == 2
    sites.back_up(a)
    assert {each["status"]["phase"] for each in _last_run(a)} == {"Failed"}, "any other run still needs its hooks"


@pytest.mark.sweep
def test_the_repeat_of_a_failed_rollback_does_not_return_the_discarded_data(sites):
    a = sites.a
    store, damaged = a.stores["backups"], _last_run(a)[0]["status"]["backupID"]
    store.delete_many([key for key in store.objects if f"/chunks/{damaged}/" in key])
    sites.runs(ROLLBACK, code=1)
    sites.back_up(a)
    sites.runs(ROLLBACK, "has failed before")
    _has(a, "first")

    a.write("third")
    sites.back_up(a)
    a.write("broken again")
    sites.runs(ROLLBACK)
    _has(a, "third")


@pytest.mark.sweep
def test_a_rollback_a_day_after_a_failed_one_is_a_new_decision(sites):
    a = sites.a
    store = a.stores["backups"]
    store.delete_many([key for key in store.objects if "/chunks/" in key])
    sites.runs(ROLLBACK, code=1)
    a.write("repaired")
    a.clock.advance(DAY)
    sites.back_up(a)
    a.write("broken again")
    sites.runs(ROLLBACK)
    _has(a, "repaired")
