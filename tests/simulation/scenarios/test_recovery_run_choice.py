"""The commands of the disaster recovery runbook after incomplete runs, rehearsals and earlier failovers."""

import json
import random
import re
import shlex
from datetime import timedelta
from functools import partial

import pytest

from cinderbank import lineage
from cinderbank.kube.paths import object_path, persistent_volume_path, pvc_path
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.control_plane import PODS, STATEFUL_SETS
from tests.simulation.support.forks import in_fork
from tests.simulation.support.messages import mentions
from tests.simulation.support.one_team.other_site import OtherSite
from tests.simulation.support.recovery_site import RecoverySite
from tests.simulation.support.shop import SimulatedShop

RUNBOOK = "restore --all-pvcs --site=site-a --same-run --yes --wait"


def _configure(shop, policy, **spec):
    shop.kube.merge_patch(object_path("VolumeBackupPolicy", "team", policy), {"spec": spec})


def _back_up(shop, text, failing=None, runs=1, policy="db"):
    volume = failing and shop.team.disks[failing].volume.id
    shop.fail_jobs(lambda request: isinstance(request, BackupTransfer) and request.source.id == volume)
    for disk in shop.team.of(policy):
        disk.volume.content = f"{disk.name} {text}"
    for _ in range(runs):
        _configure(shop, policy, trigger=str(shop.site.clock.seconds))
        shop.site.run(4 * MINUTE)


def _run(site, line, code=0):
    text = site.runs(*shlex.split(line), code=code).text
    print(text)
    assert not code or "may begin" not in text
    return text


def _suggested(text, word):
    return next(each for each in re.findall("`cinderbank ([^`]+)`", text)[1:] if word in each) + " --yes"


def _keep(site):
    """Repeats the refused runbook with the options that it prints."""
    [options] = set(re.findall(r"with (--[^`\n]*?) to keep", _run(site, RUNBOOK, 1)))
    return _run(site, f"{RUNBOOK} {options}")


def _data(site):
    site.run(MINUTE)
    return [site.team.volume_of(each).content.split()[1] for each in site.team.of("db")]


def _plan(shop, words, code=0, command="restore"):
    """Returns the planned data of each volume, and the warnings."""
    done = shop.site.command(command, *words.split(), "--dry-run", "-o", "json")
    assert done.code == code, done.text
    plan, backups = json.loads(done.out), {it.id: it for each in shop.team.disks.values() for it in each.backups}
    return dict(backups[row["backupID"]].content.split()[:2] for row in plan["plan"]), " ".join(plan["warnings"])


def _rehearse(shop):
    site = RecoverySite(shop.team, "Ceph")
    _run(site, RUNBOOK)
    site.mount_volumes()
    site.run(MINUTE)
    return site


@pytest.mark.sweep
def test_a_site_is_lost_during_a_run(shop):
    site = RecoverySite(shop.team, "Ceph")
    _run(site, "standby --all-pvcs --wait")
    _back_up(shop, "third", "wal")
    for line in (RUNBOOK.replace(" --same-run", ""), RUNBOOK):
        reminder, verdict = _run(site, line).partition("may begin")[0].splitlines()[-2:]
        assert re.match("Attention.*backup of team/wal. --mixed-runs", reminder) and verdict.endswith("The sync ")
    assert site.start_application() == ["data-db-0 second", "wal second"]


@pytest.mark.sweep
def test_every_way_to_name_a_group_gives_one_run(shop):
    _back_up(shop, "third", "wal")
    _back_up(shop, "third", "web-data", policy="web")
    by_id = " ".join(each.volume.id for each in shop.disks)
    for words in ("--all-volumes", by_id, "web-root web-data", "--server web"):
        data, warnings = _plan(shop, words)
        assert "third" not in data.values() and re.search("--mixed-runs|--allow-incomplete", warnings), warnings
    data, warnings = _plan(shop, "--all-volumes --same-run --mixed-runs")
    assert data["data-db-0"] == data["web-root"] == "third" and warnings.count("different runs") == 2
    data, warnings = _plan(shop, "web-root")
    assert data == {"web-root": "third"} and mentions(warnings, "web-data", "consistency group")


@pytest.mark.sweep
def test_an_automatic_set_goes_back_only_on_request_and_not_far(shop):
    _configure(shop, "nightly", retention=dict.fromkeys(("keepDaily", "keepWeekly", "keepMonthly")) | {"keepLast": 1})
    _back_up(shop, "third", policy="nightly")
    _back_up(shop, "fourth", "mail", runs=2, policy="nightly")
    data, warnings = _plan(shop, "files mail")
    assert data == {"files": "fourth", "mail": "third"} and re.search("different runs.*--same-run", warnings)
    assert _plan(shop, "files mail --same-run")[0] == {"files": "third", "mail": "third"}
    _back_up(shop, "fifth", "mail", policy="nightly")
    _configure(shop, "nightly", suspend=True)
    shop.site.clock.advance(49 * HOUR)  # until then, no triggered backup expires
    shop.site.run(12 * MINUTE)
    assert len(shop.team.stored(shop.team.disks["files"])) == 3  # with the last scheduled one
    data, warnings = _plan(shop, "files mail --same-run")
    assert data == {"files": "fifth", "mail": "third"} and "different runs" in warnings


@pytest.mark.sweep
def test_the_user_chooses_if_the_complete_run_is_old(shop):
    _back_up(shop, "third", "wal", runs=3)
    site = RecoverySite(shop.team, "Ceph")
    said = _run(site, RUNBOOK, 1)

    def choose(option):
        _run(site, _suggested(said, option))
        site.mount_volumes()
        return _data(site)

    assert in_fork(partial(choose, "--as-of")) == ["second", "second"]
    assert in_fork(partial(choose, "--mixed-runs")) == ["third", "second"]
    said = _run(site, "restore files --pvc data-db-0 --pvc wal --yes --wait", 1)
    assert [each.name for each in site.cloud.volumes.values()] == ["files"] and "Not restored:" in said
    _run(site, _suggested(said, "--as-of"))
    assert _data(site) == ["second", "second"]


@pytest.mark.sweep
def test_a_rollback_finds_a_run_behind_many_incomplete_ones(shop):
    _configure(shop, "db", template={"spec": {"hooks": None}})
    shop.site.clock.advance(48 * 60 * MINUTE)
    _back_up(shop, "third", "wal", runs=2)
    shop.site.clock.advance(48 * 60 * MINUTE)
    _back_up(shop, "third", "wal", runs=5)
    assert _plan(shop, "-l app=db", command="rollback")[0] == {"data-db-0": "second", "wal": "second"}


def test_a_standby_advances_the_pvcs_of_a_pod_together(shop):
    _configure(shop, "db", template={"spec": {"hooks": None}})
    volumes = [{"persistentVolumeClaim": {"claimName": each.name}} for each in shop.disks]
    shop.kube.create(PODS, {"metadata": {"name": "both"}, "spec": {"volumes": volumes}})
    _back_up(shop, "third")
    _back_up(shop, "fourth", "wal")
    site = RecoverySite(shop.team, "Ceph")
    _run(site, "standby --all-pvcs --wait")
    site.lose_the_bank()
    _run(site, f"{RUNBOOK} --standby=as-is")
    assert site.start_application() == ["data-db-0 third", "wal third"]


def test_a_manual_set_records_its_size(shop):
    _back_up(shop, "third", "mail", runs=0, policy="nightly")
    shop.runs("backup files mail --set set.name=upgrade --set set.size=2 --wait", 1)
    assert "third" not in _plan(shop, "files mail")[0].values()


def test_sets_with_one_name_are_different_runs(shop):
    for text, failing in (("third", None), ("fourth", "mail")):
        _back_up(shop, text, failing, runs=0, policy="nightly")
        shop.runs("backup files mail --set set.name=upgrade --set set.size=2 --wait", int(bool(failing)))
        shop.site.run(4 * MINUTE)
    assert _plan(shop, "files mail")[0] == {"files": "third", "mail": "third"}


def test_one_backup_command_is_a_run_of_a_group(shop):
    _back_up(shop, "third", runs=0, policy="web")
    shop.runs("backup web-root web-data --wait")
    assert _plan(shop, "web-root web-data")[0] == {"web-root": "third", "web-data": "third"}


@pytest.mark.sweep
def test_the_pvcs_of_a_rehearsal_are_not_approved(shop):
    site = _rehearse(shop)

    def fail_over(forgotten):
        for raw in site.all("VolumeRestore") if forgotten else ():
            site.kube.drop(object_path("VolumeRestore", "team", raw["metadata"]["name"]))
        _run(site, RUNBOOK)
        for raw in site.kube.stored(persistent_volume_path()) if forgotten == "annotations" else ():
            patch = {"metadata": {"annotations": {lineage.RESTORED_BACKUP: None}}}
            site.kube.merge_patch(persistent_volume_path(raw["metadata"]["name"]), patch)
        _back_up(shop, "third")
        _back_up(shop, "fourth", "wal")
        said = _run(site, RUNBOOK, 1)
        times = [f"{each.at:%F %TZ}" for each in shop.disks[1].backups[-1 if forgotten == "annotations" else -2 :]]
        assert all(each in said for each in times) and mentions(said, "written", "since")
        assert "may begin" in _run(site, f"{RUNBOOK} {re.search(r'with (--as-of=[^ ]+) to keep', said)[1]}")
        assert _data(site) == ["second", "second"]
        _run(site, _suggested(said, "rollback"))
        assert _data(site) == ["third", "third"] and "may begin" in _run(site, RUNBOOK)

    for forgotten in ("", "restores", "annotations"):
        in_fork(partial(fail_over, forgotten))


@pytest.mark.sweep
def test_a_rehearsal_is_not_approved_if_the_user_has_to_choose(shop):
    site = _rehearse(shop)
    _back_up(shop, "third", "wal", runs=3)
    said = _run(site, RUNBOOK, 1)
    assert mentions(said, "written", "since")
    _run(site, _suggested(said, "--mixed-runs"))
    assert _data(site) == ["third", "second"]


def test_the_reserved_volumes_of_a_rehearsal_are_not_approved(shop):
    site = RecoverySite(shop.team, "Ceph")
    _run(site, RUNBOOK)
    _back_up(shop, "third")
    for line in re.findall("`cinderbank (cancel [^`]+)`", _run(site, RUNBOOK, 1)):
        _run(site, line)
    _run(site, RUNBOOK)
    site.mount_volumes()
    assert _data(site) == ["third", "third"]


def test_a_standby_that_a_rehearsal_used_up_is_not_approved(shop):
    site, as_is = RecoverySite(shop.team, "Ceph"), f"{RUNBOOK} --standby=as-is"
    _run(site, "standby --all-pvcs --wait")
    _run(site, as_is)
    _run(site, as_is)
    site.run(MINUTE)
    _back_up(shop, "third")
    site.run(11 * MINUTE)
    site.lose_the_bank()
    assert mentions(_run(site, as_is, 1), "catalog", "snapshot")


def test_a_group_is_not_split_between_the_bank_and_the_standby(shop):
    site = RecoverySite(shop.team, "Ceph")
    _run(site, "standby --all-pvcs --set interval=24h --wait")
    _back_up(shop, "third", "wal")
    _run(site, "restore --pvc data-db-0 --reserve --yes --wait")
    site.lose_the_bank()
    site.run(MINUTE)
    said = _run(site, f"{RUNBOOK} --standby=as-is", 1)
    assert "Attention:" in _run(site, _suggested(said, "--mixed-runs"))
    site.mount_volumes()
    assert _data(site) == ["third", "second"]


def test_as_of_keeps_pvcs_whose_backups_have_expired(shop):
    site = _rehearse(shop)
    for each in (*shop.disks[0].backups, shop.disks[1].backups[-1]):
        shop.team.bank().delete("site-a", each.id)
    _back_up(shop, "third")
    assert "may begin" in _keep(site)


@pytest.mark.sweep
def test_mixed_volumes_are_approved_only_with_the_option(shop):
    _back_up(shop, "third", "wal")
    site = RecoverySite(shop.team, "Ceph")
    _run(site, f"{RUNBOOK} --mixed-runs")
    for _ in range(2):
        assert "different runs" in _keep(site)
        _back_up(shop, "fourth")


def test_the_rest_of_a_group_waits_for_the_decision_about_a_leftover(shop):
    site = RecoverySite(shop.team, "Ceph")
    assert mentions(_run(site, "restore --pvc wal --reserve --yes --wait"), "only", "PVCs", "named")
    _back_up(shop, "third")
    _keep(site)
    site.mount_volumes()
    assert _data(site) == ["second", "second"]


@pytest.mark.sweep
def test_the_first_site_is_lost_again_right_after_a_failback(shop):
    other = OtherSite(shop.team, random.Random(3))
    other.take_over()
    other.add_bank("main", site="site-b")
    other.write("at-b")
    other.hand_back()
    shop.runs("rollback -l app=db --site=site-b --yes")
    site = RecoverySite(shop.team, "Ceph")
    assert re.search("Attention.*--site site-b selects it", _run(site, RUNBOOK.replace("--yes", "--dry-run")))
    for disk in shop.disks:
        shop.team.use(disk, shop.team.volume_of(disk))
    _back_up(shop, "back", "wal")
    assert "--site site-b selects it" in _run(site, RUNBOOK, 1) and not site.cloud.volumes
    _run(site, RUNBOOK.replace(" --site=site-a", ""))
    site.mount_volumes()
    assert _data(site) == ["at-b", "at-b"]
    assert "may begin" in _keep(other) and _data(other) == ["at-b", "at-b"]


def test_pvcs_that_only_the_standby_has_are_not_missed(shop):
    site = RecoverySite(shop.team, "Ceph")
    _run(site, "standby --all-pvcs --set interval=24h --wait")
    _back_up(shop, "third")
    site.run(11 * MINUTE)
    assert re.search("Attention.*omit --standby as-is", _run(site, "restore --all-pvcs --standby as-is --dry-run"))
    for each in (it for disk in shop.disks for it in disk.backups):
        shop.team.bank().delete("site-a", each.id)
    _run(site, _suggested(_run(site, RUNBOOK, 1), "--standby=as-is"))
    assert site.start_application() == ["data-db-0 second", "wal second"]


def test_a_volume_without_any_backup_is_pointed_out(shop):
    for each in shop.team.disks["mail"].backups:
        shop.team.bank().delete("site-a", each.id)
    said = _run(RecoverySite(shop.team, "Ceph"), "restore --all-volumes --dry-run")
    assert re.search(r"Attention: +the run of files \(.*at least one volume", said)


def test_pvcs_that_came_too_early_are_rolled_back_together(shop):
    _back_up(shop, "third", "wal")
    site = RecoverySite(shop.team, "Ceph")
    site.mount_volumes()
    _run(site, _suggested(_run(site, RUNBOOK, 1), "rollback"))
    assert _data(site) == ["second", "second"]


def test_backups_of_the_restored_pvcs_do_not_make_them_outdated(shop):
    shop.lose_the_cluster()
    shop.runs(RUNBOOK)
    shop.sync()
    shop.runs("backup --pvc data-db-0 --pvc wal --wait --set hooks=[]")
    assert "may begin" in shop.runs(RUNBOOK)


def _warnings(shop, reason):
    """Returns the last such Event of each PVC."""
    every = shop.site.operator._context.events._queue.queue  # no thread writes them in a simulation
    events = (it for it in every if (it["type"], it["reason"]) == ("Warning", reason))
    return {it["regarding"]["name"]: it["note"] for it in events if it["regarding"]["kind"] == "PersistentVolumeClaim"}


def _populate(shop):
    shop.lose_the_cluster()
    shop.team.sync(fills=True)
    shop.site.run(10 * MINUTE)


def _create_from_policy(shop, disk):
    source = {"dataSourceRef": {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "db"}}
    shop.kube.create(pvc_path("team"), shop.team._pvc(disk, source))


@pytest.mark.sweep
def test_data_sources_of_a_group_get_one_run(shop):
    def populate(failing, run):
        _back_up(shop, "third", failing)
        _populate(shop)
        shop.has(run)
        assert not _warnings(shop, "BackupsOfDifferentRuns")
        return sorted(_warnings(shop, "NewerBackupPassedOver"))

    assert in_fork(partial(populate, None, "third")) == []
    assert populate("wal", "second") == ["data-db-0"]


def test_data_sources_ignore_the_manual_backup_of_one_member(shop):
    shop.runs("backup --pvc wal --wait --set hooks=[]")
    _populate(shop)
    shop.has("second")


@pytest.mark.sweep
def test_data_sources_without_a_recent_run_stay_pending_until_the_printed_command(shop):
    _back_up(shop, "third", "wal", runs=3)
    _populate(shop)
    events = _warnings(shop, "NoCommonRun")
    assert sorted(events) == ["data-db-0", "wal"] and not shop.kube.stored(persistent_volume_path())
    [command] = {re.search("`cinderbank ([^`]+)`", each)[1] for each in events.values()}
    shop.runs(f"{command} --yes")
    shop.site.run(10 * MINUTE)
    shop.has("third", "second")


def test_a_data_source_beside_live_pvcs_gets_its_newest_backup(shop):
    _back_up(shop, "third", "data-db-0")
    shop.write("live")
    wal = shop.disks[1]
    shop.kube.remove(f"{STATEFUL_SETS}/wal")
    shop.kube.remove(f"{PODS}/wal-0")
    shop.kube.remove(pvc_path("team", "wal"))
    shop.site.run(6 * MINUTE)
    _create_from_policy(shop, wal)
    shop.team._stateful_set("wal", [], [{"persistentVolumeClaim": {"claimName": "wal"}}])
    shop.site.run(10 * MINUTE)
    shop.has("live", "third")
    assert sorted(_warnings(shop, "BackupsOfDifferentRuns")) == ["wal"]


def test_a_later_data_source_joins_the_run_of_the_others(shop):
    """The first PVC has got an earlier run than the bank would give now."""
    first_at = shop.disks[0].backups[0].at
    shop.lose_the_cluster()
    shop.runs(f"restore --reserve --pvc data-db-0 --as-of={first_at + timedelta(minutes=1):%FT%TZ} --yes --wait")
    shop.team.sync(fills=True)
    shop.site.run(10 * MINUTE)
    shop.has("first")


prepare = SimulatedShop
