"""Scenarios in which a bank silently loses data, under the default settings of a ClusterBackupBank."""

import pytest

from cinderbank.api.view import AnyKind
from tests.simulation.scenarios.test_reused_namespace_names import Names
from tests.simulation.support.clock import DAY, MINUTE


def prepare(clock, folder):
    """The PVC team/data has one backup. Its policy runs every other day."""
    site = Names(clock, folder)
    site.add_pvc("team", "data", "orders")
    retention = {"keepLast": None, "keepDaily": 14, "keepMonthly": 12}
    site.install(policy={"retention": retention, "schedule": "0 0 */2 * *"})
    site.serve_bucket()
    site.back_up_all()
    return site


def _flip_a_bit(site):
    store = site.stores["backups"]
    [key] = [key for key in store.objects if "/chunks/" in key and key.endswith("/00000000")]
    store.flip(key, 8 * len(store.objects[key]) - 1)


def _pass_a_month(site):
    for _ in range(4):
        site.clock.advance(8 * DAY - 4 * MINUTE)
        site.run(4 * MINUTE)


def _restore(site):
    return site.command(*["restore", "--pvc", "data", "--to-pvc", "copy", "-n", "team", "--yes", "--wait"])


def _losses(site):
    return [each["status"].get("loss", {}).get("reason") for each in site.all("VolumeBackup")]


def _check(site, namespace):
    site.create("BankCheck", namespace, "now", {"bankRef": {"name": "cluster"}})
    site.run(MINUTE)
    intact = AnyKind(site.get("BankCheck", namespace, "now")).condition("Intact")
    return intact.status, intact.message


@pytest.mark.sweep
def test_a_rotten_chunk_does_not_spoil_all_later_backups(site):
    _flip_a_bit(site)
    _pass_a_month(site)
    site.run(15 * MINUTE)
    assert {"BackupDamaged", None} == set(_losses(site))
    assert site.reason("ClusterBackupBank", "", condition="Protected") == "YoungEnough"
    assert _restore(site).code == 0


@pytest.mark.sweep
def test_zero_days_turn_the_read_back_off(site):
    site.edit("ClusterBackupBank", "", bank={"readBackDays": 0})
    site.run(MINUTE)
    _flip_a_bit(site)
    _pass_a_month(site)
    assert len(_losses(site)) > 1 and not [key for key in site.stores["backups"].objects if "/scrub/" in key]


def test_a_check_finds_that_the_backups_of_one_volume_have_vanished(site):
    objects = site.stores["backups"].objects
    [backup_id] = [each["status"]["backupID"] for each in site.all("VolumeBackup")]
    site.add_pvc("team", "logs", "journal")
    site.back_up_all()
    volume_id = next(key for key in objects if f"/seals/{backup_id}" in key).rpartition(".")[2]
    sessions = {key.split("/")[-1].partition(".")[0] for key in objects if "/seals/" in key and volume_id in key}
    for key in [key for key in objects if any(session in key for session in sessions)]:
        del objects[key]
    status, message = _check(site, "team")
    assert status == "False" and max(sessions) in message
    done = site.command("bank", "check", "--bank", "cluster", "-n", "team")
    assert done.code == 1 and max(sessions) in done.text, done.text


@pytest.mark.sweep
def test_an_empty_bank_passes_only_its_scheduled_checks(site):
    site.add_namespace("empty")
    site.add_pvc("empty", "cache", labels={"backup": "no"})
    site.edit("ClusterBackupBank", "", policy={"exclude": {"matchLabels": {"backup": "no"}}})
    site.run(MINUTE)
    site.clock.advance(8 * DAY)
    site.run(5 * MINUTE)
    [scheduled] = [each for each in site.all("BankCheck") if each["metadata"]["namespace"] == "empty"]
    assert AnyKind(scheduled).holds("Intact")
    status, message = _check(site, "empty")
    assert status == "Unknown" and "nothing was checked" in message
