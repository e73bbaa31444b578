"""The commands that replace and reserve the volumes of PVCs, with the real operator."""

import io
from functools import partial
from itertools import count

import pytest
import urllib3

from cinderbank.client import cluster
from cinderbank.kube.paths import kind_path, object_path, pvc_path
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.text.mappings import deep_merge
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.control_plane import STATEFUL_SETS
from tests.simulation.support.forks import in_fork
from tests.simulation.support.messages import mentions
from tests.simulation.support.shop import SimulatedShop

REPLACE = "rollback -l app=db --yes"
UNDO = "rollback -l app=db --undo --yes"
RESERVE = "restore --all-pvcs -A --yes --wait"


def _kill_at_every_request(shop, words, check):
    """The command is repeated at once, and after the operator has done all that it can."""

    def life(requests, pause):
        if shop.site.command(*words.split(), requests=requests):
            return True
        shop.site.run(pause)
        done = shop.site.command(*words.split())
        assert done.code == 0, f"killed after {requests} requests: {done.text}"
        check(done.text)
        return False

    cluster.POLL_SECONDS = 20  # fewer requests that only look
    for requests in count():
        if all([in_fork(partial(life, requests, pause)) for pause in (0, 5 * MINUTE)]):  # noqa: C419 - both run
            print(f"killed at each of {requests} requests")
            assert requests > 5
            return


@pytest.mark.sweep
def test_a_rollback_whose_member_is_deleted_early_fails_within_a_day_and_keeps_nothing(shop):
    def state():
        return set(shop.site.cloud.volumes), [shop.team.reclaim_policy(each) for each in shop.disks]

    def delete_first_member(key):
        if key.kind == "VolumeRestore" and not key.name.startswith("plan-"):
            shop.site.on_reconciliation = lambda key: None
            shop.kube.remove(object_path(key.kind, "team", key.name))

    before = state()
    shop.site.on_reconciliation = delete_first_member
    assert shop.site.command(*REPLACE.split()).code
    shop.site.run(21 * HOUR, may_doze=True)
    assert shop.phases() != ["Failed"]
    shop.site.run(2 * HOUR, may_doze=True)
    [survivor] = shop.restores()
    assert survivor["status"]["outcome"]["reason"] == "SetFailed"
    assert state() == before


@pytest.mark.sweep
def test_a_second_rollback_is_deliberate_and_an_undo_never_toggles(shop):
    assert "NothingToUndo" in shop.runs(UNDO, 64)
    shop.runs(REPLACE)
    first = shop.names()[0]
    shop.write("again")
    shop.runs(REPLACE)
    shop.has("second")
    assert mentions(shop.runs("rollback --statefulset db --undo --yes", 64), "leave out", "wal")
    shop.runs(UNDO)
    said = shop.runs(UNDO)
    shop.has("again")
    assert "already undone" in said and shop.restarts() == 3
    shop.runs(redo := said.split("`cinderbank ")[-1].split("`")[0] + " --yes")
    assert "already undone" in shop.runs(redo)
    shop.has("second")
    shop.runs(UNDO)
    shop.has("again")
    shop.runs(f"rollback --undo {first} --yes")
    shop.has("live")


@pytest.mark.sweep
def test_a_run_that_lacks_a_pvc_is_skipped_also_without_objects(shop):
    wal = shop.disks[1].volume.id
    shop.write("third")
    shop.fail_jobs(lambda request: isinstance(request, BackupTransfer) and request.source.id == wal)
    shop.site.run(DAY, may_doze=True)
    shop.kube.merge_patch(object_path("BackupBank", "team", "main"), {"spec": {"catalog": {"maxEntries": 0}}})
    for raw in shop.site.all("VolumeBackup", "VolumeBackupPolicy"):
        shop.kube.drop(object_path(raw["kind"], "team", raw["metadata"]["name"]))
    shop.site.run(16 * MINUTE)
    assert "is skipped" in shop.runs(REPLACE)
    shop.has("second")
    assert "different runs" in shop.runs(f"{REPLACE} --mixed-runs")
    shop.has("third", "second")
    shop.runs(f"{REPLACE} --as-of 2d")
    shop.has("first")


@pytest.mark.sweep
def test_backups_of_one_command_are_one_run(shop):
    shop.runs("backup --pvc data-db-0 --tag why=alone --wait --set hooks=[]")
    shop.runs("backup --pvc wal --tag why=alone --wait --set hooks=[]")
    assert "NoCommonRun" in shop.runs(f"{REPLACE} --tag why=alone", 64)
    shop.write("by hand")
    shop.runs("backup --pvc data-db-0 --pvc wal --wait --set hooks=[]")
    shop.write("later")
    shop.runs("rollback --pvc wal --pvc data-db-0 --yes")
    shop.has("by hand")


def test_a_stateful_set_needs_backups_of_its_replicas_but_not_of_idle_ones(shop):
    pvc = shop.kube.get(pvc_path("team", "data-db-0"))
    for name in ("data-db-1", "data-db-extra-0"):
        shop.kube.create(
            pvc_path("team"), {"metadata": {"name": name}, "spec": deep_merge(pvc["spec"], {"volumeName": None})}
        )
    said = shop.runs("rollback --statefulset db --yes")
    assert mentions(said, "scaled-down", "not changed", "data-db-1") and "extra" not in said
    shop.has("second", "live")
    shop.kube.merge_patch(f"{STATEFUL_SETS}/db", {"spec": {"replicas": 2}})
    assert "Not possible: data-db-1" in shop.runs("rollback --statefulset db --yes", 1)
    assert mentions(shop.runs("rollback --statefulset bd --yes", 65), "no StatefulSet", "bd")
    assert len(shop.restores()) == 1


@pytest.mark.sweep
def test_a_failed_set_changes_nothing_and_is_retried_as_a_whole(shop):
    shop.fail_jobs(lambda request: request.backup_id == shop.disks[1].backups[-1].id)
    shop.runs(REPLACE, 1)
    shop.has("live")
    assert shop.phases() == ["Failed"] * 2 and not shop.restarts()
    shop.fail_jobs(lambda request: False)
    shop.runs(f"retry {' '.join(shop.names())} --wait")
    shop.has("second")
    assert shop.phases() == ["Completed"] * 2 + ["Failed"] * 2
    shop.runs(UNDO)
    shop.has("live")


@pytest.mark.sweep
def test_an_incomplete_set_blocks_others_and_gives_way_to_a_newer_run(shop):
    shop.kill_with_one_member(REPLACE)
    assert "cinderbank cancel" in shop.runs(f"{REPLACE} --as-of 1d", 64)
    shop.write("third")
    shop.kube.merge_patch(object_path("VolumeBackupPolicy", "team", "db"), {"spec": {"trigger": "now"}})
    shop.site.run(5 * MINUTE)
    shop.write("live")
    shop.runs(REPLACE.replace("--yes", "--dry-run"))
    assert len(shop.restores()) == 1 and not shop.restores()[0]["spec"].get("cancel")
    assert "canceled first" in shop.runs(REPLACE)
    shop.has("third")
    assert shop.phases() == ["Canceled", "Completed", "Completed"] and shop.restarts() == 1


@pytest.mark.sweep
def test_a_result_that_nobody_saw_is_news_for_an_hour(shop):
    def after(seconds):
        shop.site.run(seconds, may_doze=True)
        shop.runs(REPLACE)
        return len(shop.restores())

    shop.runs(f"{REPLACE} --timeout 1s", 75)
    assert [in_fork(partial(after, each)) for each in (HOUR / 2, 2 * HOUR)] == [2, 4]


def test_a_missing_right_is_named(shop):
    answer = urllib3.PoolManager.urlopen

    def refusing(pool, verb, address, *more, **options):
        if f"/{plural}?" in address:
            return urllib3.HTTPResponse(io.BytesIO(b'{"message": "forbidden"}'), status=403, preload_content=False)
        return answer(pool, verb, address, *more, **options)

    urllib3.PoolManager.urlopen = refusing
    for plural in ("pods", "persistentvolumeclaims"):
        assert mentions(shop.runs(REPLACE, 66), f"list {plural}", "namespace team")
    assert not shop.restores()


@pytest.mark.nightly
def test_a_rollback_is_killed_at_every_request(shop):
    def check(said):
        shop.has("second")
        assert shop.phases() == ["Completed"] * 2 and shop.restarts() == 1 and "To undo" in said

    _kill_at_every_request(shop, f"{REPLACE} --as-of 1h", check)


@pytest.mark.nightly
def test_an_undo_is_killed_at_every_request(shop):
    def check(said):
        shop.has("live")
        assert shop.phases() == ["Completed"] * 4 and shop.restarts() == 2 and "To undo" in said

    shop.runs(REPLACE)
    shop.has("second")
    _kill_at_every_request(shop, UNDO, check)


@pytest.mark.nightly
def test_a_reservation_is_killed_at_every_request(shop):
    def check(said):
        assert [each["status"]["swap"]["stage"] for each in shop.restores()] == ["Reserved"] * 2
        assert "The sync may begin" in said

    shop.lose_the_cluster()
    _kill_at_every_request(shop, RESERVE, check)


@pytest.mark.sweep
def test_a_lost_cluster_gets_the_last_volume_of_each_pvc(shop):
    shop.runs(f"{REPLACE} --as-of 1d")
    shop.write("third")
    shop.site.run(DAY, may_doze=True)
    shop.lose_the_cluster()
    assert "Do not sync yet" in shop.runs("restore --all-pvcs --yes")
    said = shop.runs(RESERVE)
    assert "(web-root)" in said and "may begin" in said and not shop.kube.stored(pvc_path("team"))
    assert "Create the PVC wal" in shop.runs(f"wait {' '.join(shop.names())}")
    assert "Reserved" in shop.runs(f"describe {shop.names()[0]}") and "Nothing was found" in shop.runs(
        "get restores --problems"
    )
    assert shop.shown() == (["data-db-0", "wal"], [], ["note"])
    shop.sync()
    shop.has("third")
    assert "is skipped" in shop.runs(RESERVE) and shop.phases() == ["Completed"] * 2


def test_a_pvc_that_came_too_early_is_told_the_way_out(shop):
    shop.lose_the_cluster()
    shop.runs("restore --pvc wal --reserve --yes --wait")
    shop.sync()
    said = shop.runs(RESERVE, 1)
    assert "may begin" not in said and len(shop.restores()) == 1
    shop.runs(said.split("What to do:   `cinderbank ")[1].split("`")[0] + " --yes")
    shop.has("second")
    shop.runs(RESERVE)


def test_an_empty_volume_does_not_count_as_restored(shop):
    shop.lose_the_cluster()
    pvc = {"accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem", "storageClassName": "fast"}
    pvc["resources"] = {"requests": {"storage": "1Gi"}}
    shop.runs("restore --pvc wal --reserve --yes --wait")
    shop.runs(f"cancel {shop.names()[0]}")
    spec = shop.restores()[0]["spec"]
    pvc["dataSourceRef"] = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "none"}
    shop.kube.create(pvc_path("team"), {"metadata": {"name": "new"}, "spec": pvc})
    tags = {"cinderbank.io/pvc-namespace": "team", "cinderbank.io/pvc-name": "new"}
    bank_id = shop.kube.get(object_path("BackupBank", "team", "main"))["status"]["bankID"]
    bank = {"bankRef": {"name": "main"}, "selector": {"tags": tags}, "emptyIfNone": {"bankID": bank_id}}
    spec = deep_merge(spec, {"cancel": None, "target": {"persistentVolumeClaim": {"name": "new"}}}) | {
        "source": {"bank": bank}
    }
    body = {
        "apiVersion": "cinderbank.io/v1alpha1",
        "kind": "VolumeRestore",
        "metadata": {"name": "empty"},
        "spec": spec,
    }
    shop.kube.create(kind_path("VolumeRestore", "team"), body)
    shop.runs("wait restore/empty")
    shop.site.run(6 * MINUTE)
    assert mentions(shop.runs("describe restore/empty"), "Data:", "no backup", "empty") and "CreatedEmpty" in shop.runs(
        "get restores"
    )
    assert shop.shown() == (["new", "wal"], [], [])
    assert "ClaimHasOtherVolume" in shop.runs("restore --pvc wal --to-pvc new --reserve --yes", 1)


@pytest.mark.sweep
def test_each_namespace_restores_with_its_own_bank(shop):
    shop.lose_the_cluster()
    assert mentions(shop.runs("restore --all-pvcs -n spare --yes", 64), "spare", "PVCs", "team")
    said = shop.runs(f"{RESERVE} --map-namespace team=nowhere", 1)
    assert "cinderbank init -n nowhere" in said and not shop.restores()
    shop.runs(f"{RESERVE} --map-namespace team=spare --map-class old=fast --map-zone a=nova --map-type b=ssd")
    mappings = {"storageClass": {"old": "fast"}, "availabilityZone": {"a": "nova"}, "volumeType": {"b": "ssd"}}
    assert [(it["metadata"]["namespace"], it["spec"]["mappings"]) for it in shop.restores()] == [
        ("spare", mappings)
    ] * 2
    bank = shop.kube.get(path := object_path("BackupBank", "spare", "main"))
    shop.kube.drop(path)
    for name in ("one", "other"):
        shop.kube.put(
            object_path("BackupBank", "spare", name), bank | {"metadata": {"namespace": "spare", "name": name}}
        )
    assert "Not possible: namespace spare" in shop.runs(RESERVE, 1)
    assert [each["metadata"]["namespace"] for each in shop.restores()] == ["spare"] * 2 + ["team"] * 2


prepare = SimulatedShop
