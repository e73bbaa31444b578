"""Tests that a Completed VolumeBackup is Ready only while its bank has it."""

import threading

import pytest

from cinderbank.app import Operator
from cinderbank.bank import layout
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.config import Settings
from cinderbank.controllers.bank.lost_backups import LossDetector
from cinderbank.controllers.bank.reconciler import BankReconciler
from cinderbank.controllers.bank.recovery_points import MAX_SLICE_BACKUPS
from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_RESTORE, key_of
from cinderbank.kube.paths import object_path
from cinderbank.model import parse_duration
from tests.fakes.backups import BACKUP, SITE, VOLUME, back_up, sample
from tests.fakes.clock import FakeClock
from tests.fakes.many_backups import commit_one, numbered
from tests.fakes.s3_server import error, on
from tests.unit.test_one_backup import cluster, store  # noqa: F401

CLOUD = {"cloudCredentialsRef": {"secretName": "openstack", "cloudName": "here"}}
BANK, PATH = object_path(BACKUP_BANK, "team", "main"), object_path(VOLUME_BACKUP, "team", "db")
READY, INTERVAL = ("True", "Committed"), parse_duration("10m", "")


class BankWithOneBackup:
    """A bank with one backup and its VolumeBackup `db`. The catalogue leaves every backup out."""

    def __init__(self, api, server, context):
        self.api, self.server, self.store, self.context = api, server, server.store, context
        context.clock = FakeClock()
        api.objects[BANK]["spec"] |= {"catalog": {"maxEntries": 0}, "maintenance": {"suspend": True}}
        api.objects[BANK]["metadata"]["uid"] = VOLUME  # it signs with a UUID
        self.bank, self.banks = back_up(self.store, sample("trs")), BankReconciler(context)
        self.completed("db", BACKUP)
        self.reconcile()
        self.sync()
        self.whole = dict(self.store.objects)

    def completed(self, name, backup_id):
        spec = {"source": {"volumeID": VOLUME}, "bankRef": {"name": "main"}, "deletionPolicy": "Delete", **CLOUD}
        outcome = {"phase": "Completed", "reason": "Committed", "message": "done", "time": "2026-11-22T20:00:00Z"}
        status = {"phase": "Completed", "backupID": backup_id, "site": SITE, "outcome": outcome | {"final": True}}
        self.context.inventory.see(self.api.add(VOLUME_BACKUP, name, spec, **status))

    def reconcile(self, path=PATH, reconciler=BackupReconciler):
        for _ in range(8):
            if raw := self.api.get(path):
                reconciler(self.context).reconcile(key_of(raw), raw)

    def sync(self):
        """Returns status and reason of the conditions Ready and Banked, which must agree."""
        self.context.clock.advance(INTERVAL.total_seconds())
        raw = self.api.get(BANK)
        self.banks.reconcile(key_of(raw), raw)
        self.context.inventory.see(self.api.get(PATH))
        return self.shown()

    def shown(self):
        status = self.api.get(PATH)["status"]
        assert status["phase"] == "Completed"
        [both] = {(c["status"], c["reason"]) for c in status["conditions"] if c["type"] in ("Ready", "Banked")}
        return both

    def check(self):
        Checker(self.bank, CheckPlan(Level.EXISTENCE), lambda verdict: None).run()

    def harm(self, how):
        if how == "deleted":
            self.bank.delete(SITE, BACKUP)
        elif how == "expired":
            self.store.objects = {key: body for key, body in self.whole.items() if BACKUP not in key}
        elif how == "emptied":
            self.store.objects = {}
        else:
            del self.store.objects[layout.chunk(SITE, BACKUP, 1, 1)]
            self.check()


@pytest.fixture
def house(cluster, store, tmp_path):  # noqa: F811
    settings = Settings(namespaces=("team",), listen_port=0, listen_address="127.0.0.1")
    operator = Operator(settings, cluster, tmp_path, threading.Event())
    yield BankWithOneBackup(cluster, store, operator._context)
    operator._probes._server.server_close()


HARMS = {"deleted": "BackupGone", "expired": "BackupGone", "emptied": "BankGone", "damaged": "BackupDamaged"}


@pytest.mark.parametrize("how", HARMS)
def test_a_loss_is_shown_outlasts_a_reconciliation_and_ends_when_the_backup_is_back(house, how):
    assert house.shown() == READY
    house.harm(how)
    assert house.sync() == ("False", HARMS[how])
    house.api.merge_patch(PATH, {"spec": {"hold": True}})
    house.reconcile()
    assert house.api.get(PATH)["status"]["observedGeneration"] == 2
    assert house.shown() == ("False", HARMS[how])
    house.store.objects |= house.whole
    house.store.objects.pop(layout.tombstone(SITE, BACKUP), None)
    house.check()
    assert house.sync() == READY
    assert "loss" not in house.api.get(PATH)["status"]


@pytest.mark.parametrize("how", HARMS)
def test_the_object_of_a_lost_backup_can_be_deleted(house, how):
    house.harm(how)
    house.sync()
    house.api.delete(PATH, house.api.get(PATH)["metadata"]["uid"])
    assert PATH in house.api.objects
    house.reconcile()
    assert PATH not in house.api.objects


@pytest.mark.parametrize(("how", "words"), [("deleted", "it was deleted"), ("emptied", "holds no bank")])
def test_a_restore_by_reference_says_what_is_wrong(house, how, words):
    house.harm(how)
    house.sync()
    house.api.add(VOLUME_RESTORE, "back", {"source": {"backupRef": {"name": "db"}}, **CLOUD})
    house.reconcile(path := object_path(VOLUME_RESTORE, "team", "back"), RestoreReconciler)
    assert words in house.api.get(path)["status"]["lastError"]["message"]


def test_a_suspended_catalog_hides_no_loss_and_a_commit_record_alone_ends_none(house):
    house.api.merge_patch(BANK, {"spec": {"catalog": {"suspend": True}}})
    house.harm("expired")
    assert house.sync() == ("False", "BackupGone")
    house.store.objects = {key: body for key, body in house.whole.items() if "/chunks/" not in key}
    assert house.sync() == ("False", "BackupDamaged")
    house.store.objects = house.whole
    assert house.sync() == READY


def test_doubt_changes_nothing(house):
    del house.store.objects[layout.commit_record(SITE, BACKUP, VOLUME)]
    assert house.sync() == READY
    house.server.rules.append(on(error(403, "AccessDenied")))
    assert house.sync() == READY
    house.server.rules.clear()
    house.harm("damaged")
    house.sync()
    house.store.objects |= house.whole
    house.store.archive(layout.SCRUBS)
    assert house.sync() == ("False", "BackupDamaged")


def test_resting_objects_cost_no_request_and_many_losses_are_shown_in_slices(house):
    def follow(losses, why_gone=""):
        house.server.requests.clear()
        house.api.writes.clear()
        seconds = losses.follow(key_of(house.api.get(BANK)), 1, INTERVAL, why_gone)
        return seconds, len(house.server.requests), len(house.api.writes)

    for number in range(MAX_SLICE_BACKUPS + 9):
        commit_one(house.store, numbered(number))
        house.completed(f"db-{number}", numbered(number).backup_id)
    losses = LossDetector(house.context)
    assert [follow(losses) for _ in range(2)] == [(600, 4, 0), (600, 0, 0)]
    assert [follow(losses, "empty") for _ in range(2)] == [(1, 0, MAX_SLICE_BACKUPS), (600, 0, 10)]
