"""Scenarios in which `db` runs at site B, and site A returns with its old volumes."""

import json
import random
import re
from contextlib import contextmanager

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.kube.paths import object_path
from cinderbank.lineage import BATCH_TAG
from cinderbank.ui.lists import build_lists
from tests.fakes.s3_server import serving
from tests.simulation.scenarios.test_rollback_undo_and_reservation import REPLACE, UNDO
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.cluster import copied
from tests.simulation.support.messages import mentions
from tests.simulation.support.one_team.other_site import POLICY, OtherSite, run_policy
from tests.simulation.support.one_team.pvc_events import BY_LABEL
from tests.simulation.support.shop import SimulatedShop

prepare = SimulatedShop
PROTECT = ("init", "--failover-from=lost", "--site=site-b")
CHOICE = "--site site-a or --site site-b"


def _diverge(shop, site="site-b"):
    shop.write("second")
    other = OtherSite(shop.team, random.Random(2))
    other.take_over()
    other.add_bank("main", site=site)
    other.write("at B")
    run_policy(other)
    shop.site.clock.advance(3 * DAY)
    shop.site.run(MINUTE)
    run_policy(shop.site)
    return other


@pytest.mark.sweep
def test_every_restore_by_name_refuses_until_the_failback(shop):
    other = _diverge(shop)
    old_name = shop.disks[0].volume.name
    for words in (REPLACE, "restore --pvc wal --to-pvc copy --yes", f"restore {old_name} --yes"):
        said = shop.runs(words, 1)
        assert CHOICE in said and "at site-a is unchanged" in said and "at site-b has changed" in said, said
    assert "at site-b has changed" in shop.runs("restore --all-volumes --yes", 64)
    said = shop.runs("restore --all-volumes --site site-a --dry-run")
    assert "at site-b has changed" in said and "may be a full backup" in said
    assert not shop.restores()

    other.hand_back()
    shop.runs(f"{REPLACE} --site site-b")
    shop.has("at B")
    run_policy(other)  # somebody resumes it, with the application stopped
    shop.site.run(MINUTE)
    shop.disks[0].volume.content = "written at A after its last backup"
    shop.runs(f"backup {shop.disks[0].volume.id} --wait")
    for text, words in (("back at A", REPLACE), ("after a rollback", UNDO), ("after its undo", REPLACE)):
        shop.write(text)
        run_policy(shop.site)
        shop.runs(words)
    shop.has("after its undo")


def _problems_of_banks(site):
    """Return the reasons that the web UI shows after the next catalog sync."""
    site.run(16 * MINUTE, may_doze=True)
    site.run(MINUTE)
    objects = copied(site.all("BackupBank", "VolumeBackupPolicy"))
    lists = build_lists(map(to_cached_object, objects), site.clock.now().timestamp())
    return [row["reason"] for row in lists.rows["problems"] if row["what"] == "bank"]


@pytest.mark.sweep
def test_both_overviews_show_the_divergence_until_the_failback(shop):
    other = _diverge(shop)
    assert _problems_of_banks(other) == _problems_of_banks(shop.site) == ["VolumesDiverged"]
    for said in (shop.runs("get --problems"), other.runs("get").out):
        assert re.search("team/wal: .* at site-a is unchanged .* at site-b has changed", said), said
        assert "recovery.md#diverged-volumes" in said
    other.hand_back()
    other.runs("suspend")
    shop.runs(f"{REPLACE} --site site-b")
    run_policy(shop.site)
    other.write("by mistake, which no backup records")
    run_policy(other)
    assert _problems_of_banks(other) == _problems_of_banks(shop.site) == []


@pytest.mark.sweep
def test_the_final_backup_selects_pvcs_by_label(shop):
    def backups():
        return {it["metadata"]["name"]: it["spec"] for it in shop.site.all("VolumeBackup")}

    before, by_label = backups(), " ".join(BY_LABEL)
    assert "has the labels 'app=other'" in shop.runs("backup -l app=other --pvc wal", 65)
    assert "not both" in shop.runs(f"backup {by_label} --all-volumes", 64)
    shop.runs(f"backup {by_label} --pvc wal --wait --set hooks=[]")
    new = [spec for name, spec in backups().items() if name not in before]
    assert sorted(it["source"]["persistentVolumeClaim"]["name"] for it in new) == sorted(it.name for it in shop.disks)
    assert len({it["tags"][BATCH_TAG] for it in new}) == 1


@pytest.mark.sweep
def test_a_rebuilt_cluster_gets_no_volume_until_a_site_is_chosen(shop):
    _diverge(shop)
    shop.lose_the_cluster()
    assert CHOICE in shop.runs("restore --all-pvcs --yes", 1)
    assert "at site-b has changed" in shop.runs("restore --all-pvcs --site site-a --dry-run")
    bank_id = shop.kube.get(object_path("BackupBank", "team", "main"))["status"]["bankID"]
    shop.team.policies["db"]["spec"] |= {"restore": {"emptyIfNone": {"bankID": bank_id}}}
    shop.team.sync(fills=True)
    shop.site.run(5 * MINUTE)
    assert not shop.site.plane.mounted and "restore.site of a policy" in json.dumps(shop.restores())
    shop.kube.merge_patch(POLICY, {"spec": {"restore": {"site": "site-b"}}})
    shop.site.run(10 * MINUTE)
    shop.has("at B")


@pytest.mark.sweep
def test_two_clusters_with_one_site_name_are_told_apart_by_a_tag(shop):
    other = _diverge(shop, "site-a")
    option = f"--tag cinderbank.io/namespace-uid={other.kube.get('/api/v1/namespaces/team')['metadata']['uid']}"
    assert f"({option}) has changed" in shop.runs(REPLACE, 1)
    shop.runs(f"{REPLACE} {option}")
    shop.has("at B")
    run_policy(shop.site)
    shop.runs(REPLACE)


@contextmanager
def _after_the_runbook(shop):
    """`init` tries the store itself, so that needs a server."""
    with serving() as s3:
        other = OtherSite(shop.team, random.Random(2))
        other.team.secret("team", "openstack", {"clouds.yaml": b"clouds: {openstack: {}}"})
        other.team.secret("team", "bank", {"access-key-id": b"user", "secret-access-key": b"secret"})
        other.stores["bucket"] = other.stores["cinderbank"]
        other.take_over(s3={"endpoint": s3.url, "bucket": "bucket"})
        yield other


def _protected(other, *words):
    items = json.loads(other.runs(*PROTECT, *words, "-o", "json").out)["items"]
    assert {(raw["status"]["phase"], raw["status"]["site"]) for raw in items} == {("Completed", "site-b")}
    assert {raw["status"]["source"]["volumeID"] for raw in items} == other.cloud.volumes.keys()
    return sorted(raw["metadata"]["name"] for raw in other.all("VolumeBackupPolicy"))


@pytest.mark.sweep
def test_one_command_protects_b(shop):
    with _after_the_runbook(shop) as other:
        assert (
            "init --failover-from lost --site NAME --bank main`"
            in other.runs("schedule", "--all-volumes", code=66).text
        )
        assert mentions(other.runs(*PROTECT, "--site=site-a", code=64).text, "--site site-a", "new name")
        assert "needs --site" in other.runs(*PROTECT[:2], code=64).text
        assert "no namespace has" in other.runs(*PROTECT, "-A", "--failover-from=other", code=66).text
        other.runs(*PROTECT, "--dry-run")
        assert not other.kube.get(object_path("BackupBank", "team", "main"))
        assert _protected(other, "-A") == _protected(other) == ["db"]

        other.runs("restore", "files", "--bank=lost", "--yes", "--wait")
        assert mentions(other.runs(*PROTECT, code=1).text, "No policy", "restored")
        other.kube.merge_patch(POLICY, {"spec": {"suspend": True}})
        assert mentions(other.runs(*PROTECT, code=1).text, "policy/db", "suspended")
        other.kube.remove(POLICY)
        assert _protected(other) == ["restored", "restored-2"]


@pytest.mark.sweep
def test_b_is_not_protected_if_a_backup_lacks_a_property(shop):
    with _after_the_runbook(shop) as other:
        for volume in other.cloud.volumes.values():
            volume.image_metadata.update(license="x" * 5000)
        said = other.runs(*PROTECT, code=1).text
        assert "PropertiesNotBackedUp" in said and "volumes are protected" not in said
        other.runs(*PROTECT, "--allow-incomplete")


def test_a_volume_that_came_through_the_writable_bank_must_be_protected_too(shop):
    with _after_the_runbook(shop) as other:
        _protected(other)
        other.runs("restore", "files", "--bank=main", "--site=site-a", "--yes", "--wait")
        assert mentions(other.runs(*PROTECT, code=1).text, "No policy", "restored")


@pytest.mark.sweep
def test_b_is_protected_again_after_a_rollback(shop):
    with _after_the_runbook(shop) as other:
        _protected(other)
        other.runs(*REPLACE.split(), "--bank=lost")
        assert mentions(other.runs(*PROTECT).text, "restored", "protected")


@pytest.mark.sweep
def test_an_exercise_with_an_encrypted_bank_ends_when_b_deletes_its_backups(shop):
    key = KeyEncryptionKey(bytes(range(32)))
    shop.team.secret("team", "keys", {key.id: key.secret})
    spec = {"encryption": {"keySecretRef": {"name": "keys"}, "plainBackups": "Readable"}, "copyTo": None}
    shop.kube.merge_patch(object_path("BackupBank", "team", "main"), {"spec": spec})
    shop.site.run(5 * MINUTE)
    run_policy(shop.site)
    with _after_the_runbook(shop) as other:
        _protected(other)
        shop.write("production goes on")
        run_policy(shop.site)
        said = shop.runs(REPLACE, 1)
        assert "at site-a has changed" in said and "at site-b is unchanged" in said
        other.runs("delete", "data-db-0", "wal", "--all-backups", "--yes")
    shop.runs(REPLACE)
    shop.has("production goes on")
