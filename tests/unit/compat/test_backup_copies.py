"""The deprecated spec.copies of a VolumeBackup, on real banks in memory."""

from collections import defaultdict
from types import SimpleNamespace

import pytest

from cinderbank.api.compat import owes_copies
from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.metadata import state
from cinderbank.compat.backup_copies import BackupCopies
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.facts import JobAbsent, JobFailed, JobRunning, TransferSucceeded
from cinderbank.kube.objects import key_of
from cinderbank.kube.paths import crd_path, namespace_path, object_path
from cinderbank.kube.status_writer import StatusWriter
from cinderbank.model import FINALIZER
from cinderbank.runs.state import Phase, RunReport
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.context import FakeContext
from tests.fakes.copies import read_all
from tests.fakes.object_store import MemoryStore
from tests.stage.releases import stored

CONTENT = sample("trz")
PATH = object_path("VolumeBackup", "shop", "db-nightly")


class House:
    """A Completed VolumeBackup as version 0.1.0 stored it, whose jobs end when `finish` is called."""

    def __init__(self, *banks, copy_to=None, keks=(), **target):
        self.stores, self.errors, self.keks = defaultdict(MemoryStore), {}, {"main": keks}
        back_up(self.stores["main"], CONTENT, **({"keks": keks} if keks else {}))
        self.job, self.started, self.backup_ticks = JobAbsent(), [], 0
        jobs = SimpleNamespace(of=self.of, forget=lambda key: self.forget())
        self.context = FakeContext(open_bank=self.open_bank, transfers=jobs, job_access=lambda _, target: target.name)
        self.kube = self.context.api
        self.context.writer = StatusWriter(self.kube, self.context)
        raw = [each for each in stored("40f5e9e", "runs") if each["scenario"] == "backup"][-1]["object"]
        raw["spec"] |= {"copies": [{"bankRef": {"name": each}, **target} for each in banks], "deletionPolicy": "Delete"}
        raw["status"] |= {"backupID": BACKUP, "site": SITE}
        raw["status"]["source"]["volumeID"] = VOLUME
        raw["metadata"]["finalizers"] = [FINALIZER]
        self.kube.put(PATH, raw)
        for path in (namespace_path("shop"), crd_path("VolumeBackup")):
            self.kube.put(path, {})
        s3 = {"endpoint": "https://s3.example.org", "bucket": "backups", "credentialsSecretRef": {"name": "keys"}}
        spec = {"s3": s3, "site": SITE, "copyTo": copy_to and {"name": copy_to}}
        self.kube.put(object_path("BackupBank", "shop", "main"), {"spec": spec})

    def bank(self, name):
        return bank_on(self.stores[name], keks=self.keks.get(name, ()))

    def open_bank(self, namespace, name):
        if name in self.errors:
            raise self.errors[name]
        return SimpleNamespace(bank=self.bank(name), name=name, spec=SimpleNamespace(cluster_bank=None))

    def of(self, key, target):
        def start(transfer):
            assert isinstance(self.job, JobAbsent)
            self.started.append((target, transfer))
            self.job = JobRunning(None)

        return SimpleNamespace(observe=lambda: self.job, start=start, forget=self.forget)

    def forget(self):
        self.job = JobAbsent()

    def finish(self):
        target, transfer = self.started[-1]
        meter = ProgressMeter(transfer.size_bytes, lambda progress: None)
        try:
            run_copy(transfer, self.bank("main"), self.bank(target), meter)
            self.job = TransferSucceeded(meter.now(), "ab")
        except CinderbankError as error:
            self.job = JobFailed(error.reason, error.message, retryable=False)

    def tick(self):
        """With a new reconciler each time: it may remember nothing."""
        raw = self.kube.get(PATH)
        return BackupCopies(self.context, self.tick_of_backup).reconcile(key_of(raw), raw)

    def tick_of_backup(self, key, raw):
        self.backup_ticks += 1

    def settle(self):
        for _ in range(20):
            seconds = self.tick()
            if isinstance(self.job, JobRunning):
                self.finish()
            elif seconds != 1:
                return seconds
        raise AssertionError("it does not come to rest")

    def delete(self):
        self.kube.delete(PATH, "uid-1")
        self.backup_ticks = 0

    @property
    def status(self):
        return self.kube.get(PATH)["status"]

    @property
    def phases(self):
        return [each["phase"] for each in self.status.get("copies", ())]

    @property
    def copied(self):
        return [each["status"] for each in self.status["conditions"] if each["type"] == "Copied"]

    def has(self, name):
        return state.read_live_commit(self.stores[name], SITE, BACKUP, VOLUME) is not None


@pytest.mark.parametrize("copy_to", [None, "third"])
def test_each_bank_gets_a_copy_whatever_its_own_bank_copies_to(copy_to):
    house = House("far", "near", copy_to=copy_to)
    assert owes_copies(house.kube.get(PATH))
    assert house.settle() is None
    assert (house.phases, house.copied, len(house.started)) == (["Completed"] * 2, ["True"], 2)
    assert [read_all(house.bank(name), BACKUP) for name in ("far", "near")] == [CONTENT] * 2
    assert not owes_copies(house.kube.get(PATH))


def test_a_tick_of_the_backup_keeps_the_copies_in_its_status():
    house = House("far")
    house.settle()
    memory, report = VolumeBackupStatus.remembered(house.status), RunReport(Phase.COMPLETED, ())
    written = VolumeBackupStatus.of(memory, report, house.status, 2, house.context.clock.now()).dump()
    assert (written["copies"], [each["type"] for each in written["conditions"]]) == (house.status["copies"], ["Copied"])


def test_a_missing_bank_holds_up_no_other_and_gets_its_copy_later():
    house = House("far", "near")
    house.errors["far"] = InvalidSpec("no such bank", reason="BankNotFound")
    seconds = house.settle()
    assert (house.phases, house.copied) == (["Stalled", "Completed"], ["False"])
    assert ("BankNotFound", True) in house.context.said
    house.errors.clear()
    house.context.clock.advance(seconds)
    house.settle()
    assert house.copied == ["True"]


def test_copies_that_ran_at_once_in_an_earlier_release_are_made_one_after_the_other():
    house = House("far", "near")
    running = {"backupID": BACKUP, "phase": "Copying", "reason": "Copying", "message": "", "attempts": 1}
    house.kube.merge_patch(PATH, {"status": {"copies": [{"bank": name, **running} for name in ("far", "near")]}})
    house.tick()
    assert house.phases == ["Copying", "Pending"]
    house.settle()
    assert house.has("far") and house.has("near")


@pytest.mark.parametrize(("plain_copy", "phase"), [("Refused", "Stalled"), ("Allowed", "Completed")])
def test_an_encrypted_backup_becomes_a_plain_copy_only_if_allowed(plain_copy, phase):
    house = House("far", keks=[KeyEncryptionKey(bytes(range(32)))], plainCopy=plain_copy)
    house.settle()
    assert (house.phases, house.has("far")) == ([phase], phase == "Completed")


def test_a_copy_that_the_bank_makes_is_waited_for_and_left_to_it():
    house = House("far", copy_to="far")
    house.settle()
    assert (house.phases, house.started) == (["Pending"], [])
    back_up(house.stores["far"], CONTENT)
    house.settle()
    assert house.copied == ["True"]
    house.delete()
    house.settle()
    assert (house.phases, house.has("far"), house.backup_ticks) == (["Left"], True, 1)


def test_a_bank_that_is_removed_from_the_list_keeps_its_copy():
    house = House("far")
    house.settle()
    house.kube.merge_patch(PATH, {"spec": {"copies": None}})
    house.settle()
    assert (house.phases, house.copied, house.has("far")) == ([], [], True)


@pytest.mark.parametrize(
    ("path", "change", "stays"),
    [
        (PATH, {"spec": {}}, False),
        (PATH, {"spec": {"deletionPolicy": "Retain"}}, True),
        (PATH, {"spec": {"hold": True}}, True),
        (namespace_path("shop"), None, True),
    ],
)
def test_copies_are_deleted_only_if_their_backup_is(path, change, stays):
    house = House("far")
    house.settle()
    house.kube.merge_patch(path, change) if change else house.kube.objects.pop(path)
    house.delete()
    house.settle()
    assert (house.has("far"), house.backup_ticks) == (stays, 1)


def test_a_bank_that_never_answers_keeps_its_copy_and_lets_the_backup_go():
    house = House("far")
    house.settle()
    house.errors["far"] = Unavailable("no answer", reason="BankUnavailable")
    house.delete()
    while seconds := house.settle():
        assert house.backup_ticks == 0
        house.context.clock.advance(seconds)
    assert (house.phases, house.context.said[-1], house.backup_ticks) == (["Left"], ("BankUnavailable", True), 1)
