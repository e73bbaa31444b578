"""Failovers in which the newest backups are not simply the right ones. Each begins and ends with a healthy site A."""

import json
import random
import re
from contextlib import contextmanager

from cinderbank.facts import JobFailed
from cinderbank.kube.paths import object_path
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.invariants.restores import pvc_volumes
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.one_team.other_site import POLICY, RUNBOOK, OtherSite, printed_commands, protect
from tests.simulation.support.one_team.pvc_events import BY_NAME
from tests.simulation.support.recovery_site import RecoverySite
from tests.simulation.support.team import DISKS, MAX_RUNS_BACK, SITE

APPS = ("db", "nightly")
"""A consistency group, and a policy whose volumes are independent."""
AFTER_THE_SCHEDULE = 15 * HOUR + 5 * MINUTE
"""03:05, because the simulation begins at noon."""


def _site_b(life):
    other = OtherSite(life.team, life.disaster_rng)
    other.add_bank("lost", site="recovery", accessMode="ReadOnly")
    return other


def _write(life, *apps):
    for disk in (each for app in apps for each in life.team.of(app)):
        life.team.write(disk)


def _trigger(life, app):
    path = object_path("VolumeBackupPolicy", "team", app)
    life.kube.merge_patch(path, {"spec": {"trigger": str(life.site.clock.seconds)}})


def _run_until(life, holds, step=20):
    end = life.site.clock.seconds + HOUR
    while not holds():
        assert life.site.clock.seconds < end, f"recovery: the backups do not complete. {life.promises.unfinished()}"
        life.site.run(step)


def _are_backed_up(life, disks):
    return all(life.team.whole(disk)[0].content == disk.volume.content for disk in disks)


@contextmanager
def _failing_transfers(life, failure):
    """One volume of each application gets no backups. Yields the other volumes."""
    failing, jobs = {life.disaster_rng.choice(life.team.of(app)).volume.id for app in APPS}, life.site.jobs["transfer"]
    jobs.failure_of = lambda job: isinstance(job, BackupTransfer) and job.source.id in failing and failure
    yield [disk for app in APPS for disk in life.team.of(app) if disk.volume.id not in failing]
    jobs.failure_of = lambda job: None


def _recover(life):
    _run_until(life, life.is_calm)
    _trigger(life, "nightly")
    protect(life)


def _assert_pvcs_have(other, backups):
    found = [pvc_volumes(other)[each.disk.name].content for each in backups]
    assert found == [each.content for each in backups], f"failover: the PVCs have {found}"


def _restore_plain_volumes(other, backups, *options):
    """The plan either mixes runs or skips a newer backup, and has to say so."""
    done = other.runs("restore", *DISKS["nightly"], f"--site={SITE}", "--yes", "--wait", "-o", "json", *options)
    found = {other.cloud.volumes[raw["status"]["volumeID"]].content for raw in json.loads(done.out)["items"]}
    assert found == {each.content for each in backups}, f"failover: the volumes have {found}. {done.text}"
    assert "Attention:" in done.text, f"failover: the plan has no warning. {done.text}"


def _cancel_reservations(other):
    for raw in other.all("VolumeRestore"):
        if "outcome" not in raw["status"]:
            other.runs("cancel", f"restore/{raw['metadata']['name']}")
    other.run(MINUTE)


def a_volume_fails_for_weeks(life):
    """To save CPU time, the operator runs only on one day of each week."""
    complete = life.promises.expected("db")
    with _failing_transfers(life, JobFailed("DataCorrupt", "the image has another hash", retryable=False)) as healthy:
        for _ in range(MAX_RUNS_BACK + 1):
            _write(life, *APPS)
            life.skip(6 * DAY + (AFTER_THE_SCHEDULE - life.site.clock.seconds) % DAY)
            _run_until(life, lambda: _are_backed_up(life, healthy) and life.is_calm())
        for each in complete:
            assert each in life.team.whole(each.disk), f"retention: {each.id} of the last complete run is deleted"
        other = _site_b(life)
        refused = other.runs(*RUNBOOK, code=1)
        assert "NoCommonRun" in refused.text, f"failover: {refused.text}"
        for option, backups in (("--as-of", complete), ("--mixed-runs", life.promises.newest("db"))):
            [command] = printed_commands(refused, option)
            other.runs(*command, "--yes", "--wait")
            _assert_pvcs_have(other, backups)
            _cancel_reservations(other)
        _restore_plain_volumes(other, life.promises.newest("nightly"), "--same-run")
    _recover(life)
    life.promises.seen["failed for weeks"] += 1


def the_site_dies_during_a_run(life):
    """One volume of each application has reached the bank. Site A comes back after the failover."""
    _recover(life)
    complete = {app: life.promises.expected(app) for app in APPS}
    _write(life, *APPS)
    # Otherwise the failing backups may get the last quota, and end before the others can begin.
    life.team.cloud.quotas[""]["volumes"] += len(APPS)
    with _failing_transfers(life, JobFailed("TransferDied", "the node is gone", retryable=True)) as finished:
        for app in APPS:
            _trigger(life, app)
        _run_until(life, lambda: _are_backed_up(life, finished), step=2)
    assert life.promises.unfinished(), "the run has ended before the site died"
    other = _site_b(life)
    for _ in range(2):  # repeating the command is harmless
        other.runs(*RUNBOOK)
        _assert_pvcs_have(other, complete["db"])
    _restore_plain_volumes(other, complete["nightly"], "--same-run")
    _restore_plain_volumes(other, life.promises.newest("nightly"))
    life.site.restart()
    _run_until(life, life.is_calm)
    life.team.reset_quota()
    life.promises.seen["died in a run"] += 1


def a_rehearsal_is_left_behind(life):
    """The first rehearsal leaves reserved volumes, and the second bound PVCs, sometimes without their VolumeRestores."""
    other = _site_b(life)
    other.runs(*RUNBOOK)
    _write(life, "db")
    rehearsed = protect(life)
    other.replace_leftovers("cancel")
    _assert_pvcs_have(other, rehearsed)

    other.team.policies = {}
    other.team.sync(fills=False)
    other.run(5 * MINUTE)
    other.write("in a rehearsal")
    for raw in other.all("VolumeRestore") if life.disaster_rng.random() < 0.5 else ():
        if "outcome" in raw["status"]:
            other.kube.remove(object_path("VolumeRestore", "team", raw["metadata"]["name"]))
    _write(life, "db")
    newest = protect(life)
    other.runs(*RUNBOOK, re.search(r"--as-of=\S+Z", other.runs(*RUNBOOK, code=1).text)[0])
    assert all("rehearsal" in pvc_volumes(other)[name].content for name in DISKS["db"]), "failover: a PVC was replaced"
    other.replace_leftovers("rollback")
    _assert_pvcs_have(other, newest)
    life.promises.seen["rehearsed"] += 1


def the_bank_loses_its_newest_run(life):
    """It loses one backup of the run or both, and a standby has the only copy. The standby may not have noticed yet."""
    team, rng = life.team, random.Random(life.disaster_rng.random())
    retention, older = team.policy("db")["spec"]["retention"], life.promises.expected("db")
    life.kube.merge_patch(POLICY, {"spec": {"retention": {"keepLast": 3}}})
    _write(life, "db")
    newest = protect(life)
    other = RecoverySite(team, rng.choice(("Ceph", "Device")), rng)
    other.runs("standby", *BY_NAME, f"--site={SITE}", "--wait", "--timeout=20m")
    for each in rng.sample(newest, rng.choice((1, 2))):
        team.bank().delete(SITE, each.id)
    life.promises.kept = life.promises.needed()
    other.run(rng.choice((1, 6 * MINUTE)))
    held = [each.content for each in other.volumes()]
    assert held == [each.content for each in newest], f"only copy: the standby has gone back to {held}"
    other.runs(*RUNBOOK)
    _assert_pvcs_have(other, older)
    _cancel_reservations(other)
    other.runs("restore", *BY_NAME, "--reserve", f"--site={SITE}", "--standby=as-is", "--yes", "--wait")
    _assert_pvcs_have(other, newest)
    assert not other.violations, f"standby: {other.violations}"
    life.kube.merge_patch(POLICY, {"spec": {"retention": retention}})
    protect(life)
    life.promises.seen["run lost"] += 1


DISASTERS = (
    a_volume_fails_for_weeks,
    the_site_dies_during_a_run,
    a_rehearsal_is_left_behind,
    the_bank_loses_its_newest_run,
)
