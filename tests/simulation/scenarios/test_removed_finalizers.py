"""Scenarios in which a team removes the operator's finalizer from a run, and deletes the run before it has cleaned up."""

from copy import deepcopy

import pytest

from cinderbank.errors import Forbidden, Unavailable
from cinderbank.kube.paths import object_path, persistent_volume_path, pvc_path
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.shared_cluster import SharedCluster

BACKUP, RESTORE = "VolumeBackup", "VolumeRestore"
OF_THE_PVC = {"source": {"persistentVolumeClaim": {"name": "data"}}}
FROM_THE_BACKUP = {"source": {"backupRef": {"name": "good"}}}
TO_A_PVC = FROM_THE_BACKUP | {"target": {"persistentVolumeClaim": {"name": "copy", "storageClassName": "fast"}}}
ENTRY, RECORD = "cinderbank.io/run", "cinderbank.io/left-in-cloud"


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    site.add_pvc("team", "data", "orders")
    site.install()
    site.create(BACKUP, "team", "good", OF_THE_PVC)
    _run_until(site, lambda: _phase(site, BACKUP, "good") == "Completed")
    site.lasting = _in_cloud(site)
    return site


def _in_cloud(site):
    site.cloud.settle()
    return {*site.cloud.volumes, *site.cloud.snapshots, *site.cloud.images}


def _temporaries(site):
    return _in_cloud(site) - site.lasting


def _phase(site, kind, name="run"):
    return site.get(kind, "team", name).get("status", {}).get("phase")


def _config_maps(site, label):
    maps = {path: raw for path, raw in site.kube.objects.items() if "/configmaps/" in path}
    return {path: raw for path, raw in maps.items() if label in raw["metadata"].get("labels", {})}


def _run_until(site, is_reached):
    for _ in range(1000):
        if is_reached():
            return
        site.run(0.2)
    raise AssertionError("the run does not get that far")


def _begin_long_backup(site):
    """It has a snapshot, a volume and an image, and its Job does not end."""
    site.jobs["transfer"].pod_problem = "a long transfer"
    site.create(BACKUP, "team", "run", OF_THE_PVC)
    _run_until(site, lambda: site.jobs["transfer"].running)
    assert len(_temporaries(site)) == 3


def _restore_until_it_has_a_volume(site, spec):
    """Return the ID of that volume, which is still being created."""
    site.create(RESTORE, "team", "run", spec)
    _run_until(site, lambda: site.cloud.volumes.keys() - site.lasting)
    [volume_id] = site.cloud.volumes.keys() - site.lasting
    assert site.cloud.images
    return volume_id


def _vanish(site, kind, finalizers=None):
    path = object_path(kind, "team", "run")
    site.kube.merge_patch(path, {"metadata": {"finalizers": finalizers}})
    site.kube.remove(path)


def _refuse(site, verb, part_of_path, error):
    """Let the API server refuse these requests. Return a function that ends this."""
    request = getattr(site.kube, verb)

    def refuse(path, *more, **options):
        if part_of_path in path:
            raise error
        return request(path, *more, **options)

    setattr(site.kube, verb, refuse)
    return lambda: setattr(site.kube, verb, request)


def test_a_backup_is_cleaned_up_within_minutes(site):
    assert not _config_maps(site, ENTRY), "a backup that has ended keeps no entry"
    _begin_long_backup(site)
    _vanish(site, BACKUP)
    site.run(3 * MINUTE)
    assert not _temporaries(site)
    assert not _config_maps(site, ENTRY)
    [record] = _config_maps(site, RECORD).values()
    assert record["data"]["object"] == "VolumeBackup team/run"


def test_a_backup_is_cleaned_up_though_no_operator_saw_it_go(site):
    _begin_long_backup(site)
    _vanish(site, BACKUP)
    site.create(BACKUP, "team", "run", OF_THE_PVC | {"cancel": True})  # its name proves nothing
    site.edit("ClusterBackupBank", "", namespaceSelector={"matchLabels": {"backup": "true"}})
    site.restart()
    site.run(3 * MINUTE)
    assert not _temporaries(site)
    assert not site.jobs["transfer"].running


@pytest.mark.sweep
def test_another_finalizer_does_not_hide_a_backup(site):
    _begin_long_backup(site)
    _vanish(site, BACKUP, finalizers=["example.org/for-ever"])
    site.run(3 * MINUTE)
    assert site.get(BACKUP, "team", "run")
    assert not _temporaries(site)
    assert not site.jobs["transfer"].running


@pytest.mark.sweep
def test_a_drill_is_cleaned_up(site):
    site.create(RESTORE, "team", "run", FROM_THE_BACKUP | {"drill": True})
    _run_until(site, lambda: any("drill" in each.name for each in site.cloud.images.values()))
    _vanish(site, RESTORE)
    site.restart()
    site.run(3 * MINUTE)
    assert not _temporaries(site)


def test_an_unfinished_restore_is_cleaned_up(site):
    _restore_until_it_has_a_volume(site, TO_A_PVC)
    _vanish(site, RESTORE)
    site.restart()
    site.run(3 * MINUTE)
    assert not _temporaries(site)


def test_a_volume_that_had_a_persistent_volume_stays(site):
    volume_id = _restore_until_it_has_a_volume(site, TO_A_PVC)
    volume = persistent_volume_path(f"restored-{site.get(RESTORE, 'team', 'run')['metadata']['uid']}")
    _refuse(site, "create", pvc_path("team"), Unavailable("a webhook is down"))
    _run_until(site, lambda: site.kube.get(volume))
    _vanish(site, RESTORE)
    site.kube.drop(volume)
    site.restart()
    site.run(3 * MINUTE)
    assert _temporaries(site) == {volume_id}


@pytest.mark.sweep
def test_a_failed_list_and_a_persistent_volume_both_keep_a_volume(site):
    volume_id = _restore_until_it_has_a_volume(site, TO_A_PVC)
    _vanish(site, RESTORE)
    spec = {"csi": {"driver": "cinder.csi.openstack.org", "volumeHandle": volume_id}, "capacity": {"storage": "1Gi"}}
    site.kube.create(persistent_volume_path(), {"metadata": {"name": "rescued"}, "spec": spec})
    end_refusal = _refuse(site, "list_all", persistent_volume_path(), Unavailable("etcd is slow"))
    site.run(MINUTE)
    assert volume_id in _temporaries(site)
    end_refusal()
    site.restart()
    site.run(2 * MINUTE)
    assert _temporaries(site) == {volume_id}
    assert _config_maps(site, RECORD), "the administrator learns of it"


def test_a_backup_that_is_at_work_keeps_its_resources(site):
    _begin_long_backup(site)
    held = _temporaries(site)
    site.restart()
    site.run(MINUTE)
    assert _temporaries(site) == held
    assert not _config_maps(site, RECORD)


def test_a_copy_of_the_cluster_deletes_nothing(site):
    """The copy has the entry, the site name and the project of the original, whose backup goes on."""
    _begin_long_backup(site)
    held, entries = _temporaries(site), deepcopy(_config_maps(site, ENTRY))
    assert entries
    site.new_cluster()
    site.add_namespace("team")
    site.install()
    for path, entry in entries.items():
        site.kube.put(path, entry)
    site.restart()
    site.run(2 * MINUTE)
    assert _temporaries(site) == held
    assert not _config_maps(site, ENTRY)


@pytest.mark.sweep
def test_a_run_that_cleans_up_itself_is_not_reported(site):
    _begin_long_backup(site)
    site.kube.remove(object_path(BACKUP, "team", "run"))
    site.run(2 * MINUTE)
    assert not _temporaries(site)
    assert not _config_maps(site, ENTRY) | _config_maps(site, RECORD)


@pytest.mark.sweep
def test_a_run_that_an_earlier_release_began_gets_an_entry(site):
    _begin_long_backup(site)
    [entry] = _config_maps(site, ENTRY)
    site.kube.drop(entry)
    site.restart()
    site.run(10)
    _vanish(site, BACKUP)
    site.run(3 * MINUTE)
    assert not _temporaries(site)


@pytest.mark.sweep
def test_a_run_that_cannot_be_entered_yet_creates_nothing(site):
    end_refusal = _refuse(site, "create", "/configmaps", Unavailable("etcd is slow"))
    site.create(BACKUP, "team", "run", OF_THE_PVC)
    site.run(30)
    assert not _temporaries(site)
    end_refusal()
    _run_until(site, lambda: _phase(site, BACKUP) == "Completed")


@pytest.mark.sweep
def test_a_refused_entry_prevents_no_backup(site):
    _refuse(site, "create", "/configmaps", Forbidden("exceeded quota: count/configmaps"))
    site.create(BACKUP, "team", "run", OF_THE_PVC)
    _run_until(site, lambda: _phase(site, BACKUP) == "Completed")


@pytest.mark.sweep
def test_the_record_goes_when_no_late_request_can_create_anything(site):
    _begin_long_backup(site)
    _vanish(site, BACKUP)
    site.run(MINUTE)
    assert _config_maps(site, RECORD)
    site.clock.advance(HOUR)
    site.run(11 * MINUTE, may_doze=True)
    assert not _config_maps(site, RECORD)
