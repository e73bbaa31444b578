"""Restores and drills of the real operator that meet a lost chunk."""

import json
from functools import partial

import pytest

from cinderbank.api.view import VolumeRestore
from cinderbank.bank.metadata.damage_reports import known_damage
from cinderbank.kube.paths import object_path
from tests.simulation.scenarios.test_read_only_banks_and_hung_volumes import BANK, POLICY, RESTORE, ShopWithManualRuns
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.forks import in_fork


def prepare(clock, folder):
    """The volume `files` gets a second backup, which shares its only chunk with the first."""
    shop = ShopWithManualRuns(clock, folder)
    shop.trigger("nightly")
    shop.site.run(6 * MINUTE)
    return shop


def _backup_ids(shop):
    volume_id = shop.team.disks["files"].volume.id
    return sorted(each.status.backup_id for each in shop.backups() if each.spec.source.volume_id == volume_id)


def _restore(shop, name, backup_id, **spec):
    shop.create(RESTORE, name, source={"bank": {"bankRef": {"name": "main"}, "backupID": backup_id}}, **spec)
    shop.site.run(6 * MINUTE)
    return VolumeRestore(shop.kube.get(object_path(RESTORE, "team", name)))


def _fails_and_heals(shop, harm, **spec):
    store, both = shop.site.stores["cinderbank"], _backup_ids(shop)
    [key] = [key for key in store.objects if f"/chunks/{both[0]}/" in key and key.endswith("/00000000")]
    harm(store, key)
    failed = _restore(shop, "first", both[1], **spec)
    assert failed.status.phase == "Failed" and "marked as damaged" in failed.condition("Ready").message
    assert sorted(each.backup_id for each in known_damage(store).backups) == both
    shop.trigger("nightly")
    shop.site.run(6 * MINUTE)
    [newest] = set(_backup_ids(shop)) - set(both)
    assert _restore(shop, "second", newest, **spec).status.phase == "Completed"
    return failed


@pytest.mark.sweep
def test_a_drill_reports_a_flipped_bit(shop):
    drill = _fails_and_heals(shop, lambda store, key: store.flip(key, 8 * len(store.objects[key]) - 1), drill=True)
    assert (drill.holds("Verified"), drill.condition("Verified").reason) == (False, "DataCorrupt")


def test_a_policy_says_that_its_drill_found_damage(shop):
    store = shop.site.stores["cinderbank"]
    store.delete_many([key for key in store.objects if f"/chunks/{_backup_ids(shop)[0]}/" in key])
    shop.change(POLICY, "nightly", suspend=False, drill={"maxConcurrent": 2})
    shop.site.run(6 * MINUTE)
    drilled = shop.policy("nightly").condition("Drilled")
    assert drilled.reason == "DrillFailed" and "missing or corrupt" in drilled.message, drilled


def test_the_drill_command_tests_pvcs_and_other_volumes_and_a_copy_of_the_bank(shop):
    def results(*options):
        done = shop.site.command("drill", *options, "-o", "json")
        return done.code, {row["claim"] or row["name"]: row["result"] for row in json.loads(done.out)["volumes"]}

    shop.change(BANK, "main", copyTo={"name": "offsite"})
    shop.site.run(10 * MINUTE, may_doze=True)
    store = shop.site.stores["cinderbank"]
    store.delete_many([key for key in store.objects if f"/chunks/{_backup_ids(shop)[0]}/" in key])
    assert results() == (1, dict.fromkeys(shop.team.disks, "Passed") | {"files": "Failed"})
    assert results("files", "--bank", "offsite") == (0, {"files": "Passed"})


def test_a_restore_reports_a_missing_chunk_before_it_starts_a_job(shop):
    restore = _fails_and_heals(shop, lambda store, key: store.delete_many([key]))
    assert restore.condition("Ready").reason == "BackupDamaged"


def test_a_dry_run_that_finds_missing_chunks_exits_with_1_unless_it_salvages(shop):
    store = shop.site.stores["cinderbank"]
    store.delete_many([key for key in store.objects if "/chunks/" in key])

    def dry_run(command):
        done = shop.site.command(*command.split(), "--dry-run")
        return done.code, "checked chunks are missing" in " ".join(done.text.split())

    for command in ("restore files", "restore --all-volumes", "restore --pvc wal --to-pvc copy", "rollback -l app=db"):
        assert in_fork(partial(dry_run, command)) == [1, True], command
    assert dry_run("restore files --set salvage=true") == (0, True)


def test_a_restore_says_once_that_it_skips_a_damaged_backup(shop):
    shop.team.disks["files"].volume.content = "newer"
    shop.trigger("nightly")
    shop.site.run(6 * MINUTE)
    newest, store = _backup_ids(shop)[-1], shop.site.stores["cinderbank"]
    store.delete_many([key for key in store.objects if f"/chunks/{newest}/" in key])
    assert _restore(shop, "first", newest).status.phase == "Failed"
    plan = json.loads(shop.site.command("restore", "files", "--dry-run", "-o", "json").out)
    [warning] = [each for each in plan["warnings"] if newest in each]
    assert "is skipped" in warning and "damaged" in warning
    assert shop.site.command("restore", "files", "--dry-run").text.count("Attention:") == 1
