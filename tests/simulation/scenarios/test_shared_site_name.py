"""Two clusters use one bank and site name, with the real operator."""

import json
import os
import random
from pathlib import Path

import pytest

from cinderbank import lineage
from cinderbank.api.view import BackupBank, VolumeBackupPolicy
from cinderbank.errors import Unavailable
from cinderbank.kube.paths import namespace_path, object_path
from tests.simulation.scenarios.test_rebuilt_cluster import PLACES, RebuildableSite
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.cluster import serve
from tests.simulation.support.messages import mentions
from tests.simulation.support.one_team.second_cluster import SecondCluster

KEEP_ONE = dict.fromkeys(("keepDaily", "keepWeekly", "keepMonthly")) | {"keepLast": 1}
FILES = {"source": {"volumeName": "files"}, "deletionPolicy": "Delete", **PLACES}


def _begin(scene, *, records_owner=True):
    """Leaves one policy, which has made one backup of each of two volumes, and a VolumeBackup `manual`."""
    for app in ("db", "web"):
        scene.kube.remove(object_path("VolumeBackupPolicy", "team", app))
    scene.change("VolumeBackupPolicy", "nightly", retention=KEEP_ONE, drill=None, jitter=None)
    scene.change("BackupBank", "main", copyTo=None)
    jobs = scene.site.jobs["transfer"]
    if not records_owner:  # as versions 0.1.0 and 0.2.0
        jobs.failure_of = lambda job: [job.tags.pop(each, None) for each in lineage.CREATOR_TAGS] and None
    scene.run(DAY)
    scene.new("VolumeBackup", "manual", **FILES)
    jobs.failure_of = lambda job: None
    return scene.stored()


def _copy_of(scene):
    """It backs up the clones of the volumes, which have the same ids."""
    scene.site.beside.append(copy := SecondCluster(scene.site, random.Random(2)))
    scene.run(20 * MINUTE)
    return copy


def _retention_of(site):
    return VolumeBackupPolicy(site.kube.get(object_path("VolumeBackupPolicy", "team", "nightly"))).condition(
        "RetentionApplied"
    )


def _command(site, words, operator_late_seconds=0):
    def sleep(seconds):
        (site.clock.advance if site.clock.seconds < works_at else site.run)(seconds)
        site.clock.on_sleep = sleep

    Path(os.environ["KUBECONFIG"]).write_text(json.dumps(serve(site.kube)))
    works_at, site.clock.on_sleep = site.clock.seconds + operator_late_seconds, sleep
    return site.command(*words.split())


def _apply_the_bank_again(scene, site, /, **changes):
    manifest = scene.manifest("BackupBank", "main")
    site.kube.remove(path := object_path("BackupBank", "team", "main"))
    metadata = {"namespace": "team", "name": "main"}
    site.kube.put(path, manifest | {"metadata": metadata, "spec": manifest["spec"] | changes})


def _hold_all(scene):
    for raw in scene.site.all("VolumeBackup"):
        scene.change("VolumeBackup", raw["metadata"]["name"], hold=True)


@pytest.mark.sweep
def test_a_copy_deletes_only_its_own(scene, **options):
    before = _begin(scene, **options)
    copy = _copy_of(scene)
    _hold_all(scene)
    copy.change("VolumeBackupPolicy", "nightly", retention={"adopt": "Prune"})
    copy.delete_with_data("manual")
    scene.run(2 * DAY)
    assert copy.kube.get(object_path("VolumeBackup", "team", "manual")) is None
    events = copy.operator._context.events._queue.queue  # no thread writes them here
    [said] = [each["note"] for each in events if each["reason"] == "NotOwner"]
    assert "stays in the bank" in said and "another cluster" in said
    assert _retention_of(copy).reason == "NotOwner" and "another cluster" in _retention_of(copy).message
    assert before <= scene.stored() and len(copy.deleted) == 2 and not copy.deleted & before
    assert len(scene.stored() - before) == 2  # the first cluster has expired its own, too

    name = min(raw["metadata"]["name"] for raw in copy.all("VolumeBackup"))
    done = _command(copy, f"delete backup/{name} --yes", operator_late_seconds=150)
    assert done.code == 1 and "stays in the bank" in done.text and not done.out, done.text

    copy.run(4 * DAY, may_doze=True)  # the first cluster has an outage
    assert before <= scene.stored() and "at the same time" in _retention_of(copy).message

    _apply_the_bank_again(scene, copy, site="staging")
    copy.run(2 * HOUR)
    assert before <= scene.stored() and mentions(_retention_of(copy).message, "site-a", "site staging")


def test_a_copy_deletes_none_of_an_earlier_release(scene):
    test_a_copy_deletes_only_its_own(scene, records_owner=False)


@pytest.mark.sweep
def test_backups_without_an_owner_expire_once_the_copy_is_gone(scene):
    before = _begin(scene, records_owner=False)
    _copy_of(scene)
    scene.run(DAY)
    assert before <= scene.stored() and _retention_of(scene.site).reason == "NotOwner"
    scene.site.beside.clear()
    scene.run(2 * DAY)
    scene.remove("manual")
    assert not before & scene.stored()


@pytest.mark.sweep
def test_a_cluster_restored_with_status_takes_over(scene):
    before = _begin(scene)
    _hold_all(scene)
    scene.change("VolumeBackup", "manual", hold=False)
    held, other = (raw for raw in scene.site.all("VolumeBackup") if raw["metadata"]["name"] != "manual")
    scene.change("VolumeBackup", other["metadata"]["name"], hold=False)
    scene.run(MINUTE)
    new = SecondCluster(scene.site, random.Random(2))
    new.run(3 * DAY, may_doze=True)
    assert before <= scene.stored() and mentions(_retention_of(new).message, "spec.retention.adopt", "Prune")

    new.change("VolumeBackupPolicy", "nightly", retention={"adopt": "Prune"})
    new.run(15 * MINUTE)
    assert before - scene.stored() == {other["status"]["backupID"]} and _retention_of(new).status == "True"
    done = _command(new, "delete backup/manual --yes")
    assert done.code == 0 and scene.stored() == {held["status"]["backupID"]}, done.text


@pytest.mark.sweep
def test_staging_from_git_adopts_nothing(scene):
    before = _begin(scene)
    scene.change("VolumeBackupPolicy", "nightly", retention={"adopt": "Prune"}, suspend=True)
    staging = SecondCluster(scene.site, random.Random(2))
    for raw in staging.all("VolumeBackup", "RecoveryPoint", "BackupBank", "VolumeBackupPolicy"):
        del staging.kube.objects[
            path := object_path(raw["kind"], raw["metadata"]["namespace"], raw["metadata"]["name"])
        ]
        if raw["kind"] in ("BackupBank", "VolumeBackupPolicy"):
            staging.kube.put(path, raw | {"metadata": {key: raw["metadata"][key] for key in ("namespace", "name")}})
    staging.restart()
    staging.change("VolumeBackupPolicy", "nightly", suspend=False)
    scene.site.beside.append(staging)
    scene.run(3 * DAY)
    assert before <= scene.stored() and not any(raw["status"].get("adopted") for raw in staging.all("VolumeBackup"))
    assert _retention_of(staging).reason == "SiteNameShared"

    # A planned move: the first cluster is switched off, and the second one is told so.
    path = object_path("BackupBank", "team", "main")
    staging.run(2 * DAY, may_doze=True)
    first = BackupBank(scene.kube.get(path)).status.writer_id
    assert not any(raw["status"].get("adopted") for raw in staging.all("VolumeBackup"))
    assert before <= scene.stored() and BackupBank(staging.kube.get(path)).status.concurrent_writers == (first,)
    _apply_the_bank_again(scene, staging)
    staging.run(2 * HOUR)
    assert scene.stored() == {scene.backup("manual").status.backup_id}


@pytest.mark.sweep
def test_a_manifest_that_cannot_be_fetched_keeps_only_its_backup(scene):
    broken = min(_begin(scene))
    scene.change("VolumeBackupPolicy", "nightly", retention={"keepLast": 2})
    scene.run(DAY)
    store, before = scene.site.stores["cinderbank"], scene.stored()
    get = store.get

    def failing(key, *more, **options):
        if broken in key and key.endswith("/manifest"):
            raise Unavailable("InternalError, HTTP 500", reason="BankUnavailable")
        return get(key, *more, **options)

    store.get = failing
    scene.run(2 * DAY)
    assert before & scene.stored() == {broken, scene.backup("manual").status.backup_id}
    assert _retention_of(scene.site).reason == "BankUnavailable"


def test_a_copy_in_another_namespace_deletes_nothing(scene, **options):
    before = _begin(scene, **options)
    scene.kube.put(namespace_path("test"), {"metadata": {"name": "test"}})
    for path, raw in [*scene.kube.objects.items()]:
        if "/team/secrets/" in path or path.endswith(("/team/backupbanks/main", "/team/volumebackups/manual")):
            made = scene.kube.put(path := path.replace("/team/", "/test/"), raw)
            made = made | {"metadata": made["metadata"] | {"namespace": "test"}}
            scene.kube._changed(path, made | ({"status": raw["status"]} if "status" in raw else {}))
    scene.site.restart()
    scene.run(10 * MINUTE)
    scene.kube.remove(path := object_path("VolumeBackup", "test", "manual"))
    scene.run(MINUTE)
    assert scene.kube.get(path) is None and scene.stored() == before
    scene.remove("manual")
    assert len(before - scene.stored()) == 1


def test_a_copy_in_another_namespace_deletes_none_of_an_earlier_release(scene):
    test_a_copy_in_another_namespace_deletes_nothing(scene, records_owner=False)


prepare = RebuildableSite
