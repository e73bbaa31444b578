"""Sets and hooks with the real reconciler, queue and statuses, on a fake cloud and fake containers."""

import os
import random
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.controllers.runs.queueing import is_in_set
from cinderbank.errors import OutcomeUnknown, OverQuota, Unavailable
from cinderbank.facts import FreeQuota
from cinderbank.kube.objects import VOLUME_BACKUP, Key, Raw, key_of
from cinderbank.kube.paths import object_path
from cinderbank.kube.set_index import SetIndex
from cinderbank.kube.work_queue import RunQueue, WorkQueue, reconcile
from cinderbank.lineage import CONSISTENT_TAG, OBJECT_TAG, SET_LEADER_TAG, SET_SIZE_TAG, SET_TAG, TOGETHER_TAG
from cinderbank.policy.volume_selection import RUN_LABEL
from tests.crash.simulation import every
from tests.fakes.cinder import FakeCinder
from tests.fakes.faults import Crash
from tests.fakes.pods import FakeContainers, add_pod
from tests.fakes.transfers import FakeTransfers
from tests.fixtures.namespace import condition
from tests.sweeps import sample_and_all
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import BACKUP, NamespaceWithBackup

NIGHTLY = bool(os.environ.get("CINDERBANK_NIGHTLY"))


def hook(app: str = "db", **changes: str) -> Raw:
    return {"name": app, "podSelector": {"matchLabels": {"app": app}}, "before": "lock", "after": "unlock", **changes}


class LimitedCinder(FakeCinder):
    """Has a quota for temporary resources. Each has 1 GiB."""

    max_snapshots = max_gib = 10_000

    def quota_left(self) -> FreeQuota:
        self.cloud.settle()
        snapshots, volumes = len(self.cloud.snapshots), sum(bool(v.snapshot_id) for v in self.cloud.volumes.values())
        return FreeQuota(None, self.max_gib - snapshots - volumes, self.max_snapshots - snapshots)

    def create_snapshot(self, *given: Any, **named: Any) -> Any:
        if not self.quota_left().snapshots or not self.quota_left().gib:
            raise OverQuota("no quota")
        return super().create_snapshot(*given, **named)

    def create_volume_from_snapshot(self, *given: Any, **named: Any) -> Any:
        if not self.quota_left().gib:
            raise OverQuota("no quota")
        return super().create_volume_from_snapshot(*given, **named)


@dataclass
class Transfers(FakeTransfers):
    tags: Any = None

    def start(self, transfer: Any) -> None:
        self.tags = transfer.tags
        super().start(transfer)


class OperatorWithHooks(NamespaceWithBackup):
    """An operator with one transfer slot, and the Pods db-0 and fs-0."""

    def __init__(self, size: int = 0, *hooks: Raw) -> None:
        self.keys: list[Key] = []
        super().__init__()
        cloud = self.cloud
        cloud.snapshot_seconds = 1
        cloud.clone_seconds = cloud.upload_seconds = cloud.delete_seconds = 0
        self.faults, self.cinder = cloud.faults, LimitedCinder(cloud)
        self.clients.cinder = self.cinder
        self.jobs: dict[Key, Transfers] = defaultdict(lambda: Transfers(cloud, self.bank, seconds=1))
        self.context.transfers = SimpleNamespace(of=lambda key, access: self.jobs[key])
        self.pods = FakeContainers(self.clock, self.faults)
        self.kube.execute = self.pods.execute  # type: ignore[attr-defined]
        self.down_seconds = 2.0
        self.watch_lag: Callable[[], float] = lambda: 0.0
        for app in ("db", "fs"):
            add_pod(self.kube, f"{app}-0", app)
        for _ in range(size):
            self.add("shop", size, *hooks)

    def restart(self) -> None:
        super().restart()
        self.queue = WorkQueue[Key](clock=lambda: self.clock.now().timestamp())
        self.context.run_queue, self.context.sets = RunQueue(1, self.queue.wake), SetIndex(self.queue.add)
        self.watch: list[tuple[datetime, Raw]] = []
        for key in self.keys:
            self.see(key)

    def add(self, name: str, size: int, *hooks: Raw) -> None:
        volume = self.cloud.add_volume(f"11111111-2222-4333-8444-{len(self.keys):012}")
        spec = {**BACKUP["spec"], "source": {"volumeID": volume.id}, "hooks": hooks}  # type: ignore[dict-item]
        spec |= {"set": {"name": name, "size": size}} if name else {}
        metadata = {"namespace": "team", "name": f"n{len(self.keys):04}", "labels": {RUN_LABEL: "1"}}
        body = {"kind": VOLUME_BACKUP, "metadata": metadata, "spec": spec}
        self.keys.append(key_of(self.kube.put(object_path(VOLUME_BACKUP, "team", metadata["name"]), body)))
        self.see(self.keys[-1])

    def see(self, key: Key) -> None:
        if raw := self.raw(key):
            if is_in_set(raw):
                self.context.sets.see(key, raw)
            self.runs.see(key, raw)
        self.queue.add(key)

    def raw(self, key: Key) -> Raw:
        return self.kube.objects.get(object_path(key.kind, key.namespace, key.name), {})

    def volume(self, number: int) -> Any:
        return self.cloud.volumes[self.raw(self.keys[number])["spec"]["source"]["volumeID"]]

    def delete(self, number: int, *, by_force: bool = False) -> None:
        key = self.keys[number]
        self.raw(key)["spec"]["deletionPolicy"] = "Retain"
        if by_force:
            self.raw(key)["metadata"]["finalizers"] = []
        self.kube.delete(object_path(key.kind, key.namespace, key.name), key.uid)
        self.see(key)

    def work(self, until: str = "", late_poll_seconds: float = 0.5) -> OperatorWithHooks:
        """Reconciliations until the first backup is in this stage, or until all have ended. After two minutes the queue
        is looked at only every `late_poll_seconds`."""
        late_at = self.clock.now() + timedelta(minutes=2)
        end, working = self.clock.now() + timedelta(hours=6), set(self.keys)
        while working and self.raw(self.keys[0]).get("status", {}).get("set", {}).get("stage") != until:
            assert self.clock.now() < end, self.reasons("Ready")
            while self.watch and self.watch[0][0] <= self.clock.now():
                _, raw = self.watch.pop(0)
                self.context.sets.see(key_of(raw), raw)
            if (key := self.queue.take_due()) is None:
                self.clock.advance(0.5 if self.clock.now() < late_at else late_poll_seconds)
                continue
            self._reconcile(key)
            if not self.raw(key) or self.raw(key).get("status", {}).get("phase") in ("Completed", "Failed"):
                working.discard(key)
        return self

    def _reconcile(self, key: Key) -> None:
        def gone(key: Key) -> None:
            self.context.sets.forget(key)
            self.runs.forget(key)

        try:
            self.queue.done(key, reconcile(key, self.kube, {VOLUME_BACKUP: self.runs.reconcile}, gone))
        except Crash:
            self.clock.advance(self.down_seconds)
            self.restart()
        if (raw := self.raw(key)) and is_in_set(raw):
            error = raw.get("status", {}).get("lastError", {})
            assert error.get("reason") != "InternalError", error
            self.watch.append((self.clock.now() + timedelta(seconds=self.watch_lag()), raw))

    def reasons(self, kind: str) -> list[str]:
        return [condition(raw, kind).get("reason", "") for key in self.keys if (raw := self.raw(key))]

    def creates(self) -> str:
        """s for each snapshot and v for each temporary volume, in their order."""
        return "".join(each.removeprefix("create_")[0] for each in self.faults.effects if each.startswith("create_"))

    def freeze_problems(self) -> list[str]:
        return [each.problem for each in self.pods.freezes.values()]

    def check(self) -> OperatorWithHooks:
        """Nothing is left, and what is called consistent was taken from start to end while all its Pods were frozen."""
        self.cloud.settle()
        assert not self.cloud.snapshots and not self.cloud.images
        for key in self.keys:
            raw, tags = self.raw(key), self.jobs[key].tags or {}
            is_consistent = condition(raw, "Consistent").get("status") == "True"
            assert not tags or is_consistent == (tags.get(CONSISTENT_TAG) == "true")
            for each in raw["spec"]["hooks"] if is_consistent else ():
                freeze = self.pods.freezes[f"{each['name']}-0", raw["status"]["set"]["leader"]]
                at = datetime.fromisoformat(raw["status"]["snapshotTime"])
                assert freeze.since <= at <= freeze.until - timedelta(seconds=self.cloud.snapshot_seconds)
        return self


def test_all_snapshots_come_between_the_hooks_and_before_any_data_moves() -> None:
    shop = OperatorWithHooks(3, hook("db"), hook("fs")).work().check()
    assert shop.creates() == "sssvvv"
    assert (shop.reasons("Ready"), shop.reasons("Together")) == (["Committed"] * 3, ["TakenTogether"] * 3)
    of_set = {SET_TAG: "shop", TOGETHER_TAG: "true", CONSISTENT_TAG: "true"}
    of_set[SET_LEADER_TAG] = shop.raw(shop.keys[0])["status"]["backupID"]
    assert shop.jobs[shop.keys[2]].tags == {OBJECT_TAG: "team/n0002", SET_SIZE_TAG: "3", **of_set}
    db, fs = shop.pods.freezes.values()
    assert db.since < fs.since < fs.until < db.until
    volumes = [each[:6] for each in shop.faults.effects if "_volume" in each]
    assert volumes == ["create", "extend", "delete"] * 3, "the queue still limits the temporary volumes"


def test_hooks_need_no_set() -> None:
    shop = OperatorWithHooks()
    shop.add("", 1, hook())
    assert shop.work().check().jobs[shop.keys[0]].tags == {OBJECT_TAG: "team/n0000", CONSISTENT_TAG: "true"}


@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize("down_seconds", [2, 3600])
@pytest.mark.parametrize("stride", sample_and_all(5, 1))
def test_the_operator_is_killed_at_each_effect(when: str, down_seconds: int, stride: int) -> None:
    found = set()
    for effect in every(stride, range(OperatorWithHooks(2, hook()).work(until="Done").faults.begun)):
        shop = OperatorWithHooks(2, hook())
        shop.faults.crashes, shop.down_seconds = {(effect, when)}, down_seconds
        shop.work().check()
        assert not shop.faults.crashes and len(shop.pods.freezes) == 1
        found |= {*shop.reasons("Ready")}
    assert "Committed" in found and (found == {"Committed"} if down_seconds == 2 else "FreezeExpired" in found)


@pytest.mark.parametrize("seed", range(300 if NIGHTLY else 3))
def test_a_slow_watch_and_crashes_never_make_a_late_snapshot_consistent(seed: int) -> None:
    chance = random.Random(seed)
    shop = OperatorWithHooks(3, hook(onError="Continue", maxFreeze="20s"))
    shop.watch_lag, shop.down_seconds = lambda: chance.expovariate(0.3), chance.choice([1, 15, 900])
    shop.faults.crashes = {(chance.randrange(15), chance.choice(["before", "after"])) for _ in range(2)}
    assert shop.work().check().reasons("Ready") == ["Committed"] * 3


@pytest.mark.parametrize(("on_error", "ready"), [("Fail", "HookFailed"), ("Continue", "Committed")])
def test_a_hook_fails_and_the_one_before_it_is_thawed(on_error: str, ready: str) -> None:
    shop = OperatorWithHooks(2, hook("db"), hook("fs", before="false", onError=on_error)).work().check()
    assert (shop.reasons("Ready"), shop.reasons("Consistent")) == ([ready] * 2, ["HookFailed"] * 2)
    assert shop.freeze_problems() == ["", "before-exit 1"]


def test_nothing_runs_if_a_hook_finds_no_pod() -> None:
    shop = OperatorWithHooks(2, hook("db"), hook("typo")).work()
    assert (shop.reasons("Ready"), shop.faults.effects) == (["HookPodsMismatch"] * 2, [])


def test_a_pod_that_cannot_be_reached_does_not_keep_the_others_frozen() -> None:
    shop = OperatorWithHooks(1, hook("db"), hook("fs")).work(until="Thawing")
    shop.pods.unreachable.add("fs-0")
    assert shop.work(late_poll_seconds=30).check().reasons("Ready") == ["HookUnreachable"]
    assert shop.freeze_problems() == ["", "expired"]


@pytest.mark.parametrize("number", [0, 1], ids=["leader", "follower"])
@pytest.mark.parametrize(("status", "reason"), [("error", "VolumeInError"), ("retyping", "SnapshotTooLate")])
def test_a_member_without_a_snapshot_does_not_spoil_the_other(number: int, status: str, reason: str) -> None:
    shop = OperatorWithHooks(2, hook(maxFreeze="10s"))
    shop.volume(number).status = status
    shop.work().check()
    assert shop.reasons("Ready")[number] == reason
    other = [shop.reasons(kind)[1 - number] for kind in ("Ready", "Consistent", "Together")]
    assert other == ["Committed", "HooksHeld", "SetIncomplete"]


@pytest.mark.parametrize("numbers", [[0], [1], [0, 1]], ids=["leader", "follower", "both"])
@pytest.mark.parametrize("stage", ["Freezing", "Snapshotting", "Thawing"])
def test_members_are_deleted(numbers: list[int], stage: str) -> None:
    shop = OperatorWithHooks(2, hook()).work(until=stage)
    for number in numbers:
        shop.delete(number)
    assert shop.work().check().reasons("Ready") == ["Committed"] * (2 - len(numbers))
    assert "expired" not in shop.freeze_problems()


def test_the_leader_is_removed_by_force() -> None:
    shop = OperatorWithHooks(2, hook()).work(until="Snapshotting")
    shop.delete(0, by_force=True)
    assert shop.work().check().reasons("Ready") == ["SetInterrupted"]


def test_a_member_that_comes_too_late_gets_a_freeze_of_its_own() -> None:
    shop = OperatorWithHooks()
    shop.add("shop", 2, hook())
    shop.work(until="Done").add("shop", 2, hook())
    shop.work().check()
    assert (shop.reasons("Consistent"), shop.reasons("Together")) == (["HooksHeld"] * 2, ["SetIncomplete"] * 2)


@pytest.mark.parametrize(
    ("verb", "error"), [("create_snapshot", OutcomeUnknown), ("freeze", Unavailable), ("thaw", Unavailable)]
)
def test_an_answer_is_lost(verb: str, error: type[Exception]) -> None:
    shop = OperatorWithHooks(2, hook())
    shop.faults.fail_next(verb, error("no answer"), when="after")
    assert shop.work().check().reasons("Consistent") == ["HooksHeld"] * 2


def test_no_data_moves_before_the_last_snapshot_of_the_run() -> None:
    shop = OperatorWithHooks(1)
    shop.add("second", 1)
    shop.faults.fail_next("create_snapshot", Unavailable("busy"))
    assert shop.work().check().creates() == "ssvv"


@pytest.mark.parametrize("quota", ["max_snapshots", "max_gib"])
def test_sets_alternate_if_the_quota_is_enough_for_one(quota: str) -> None:
    shop, count = OperatorWithHooks(), 200 if NIGHTLY and quota == "max_gib" else 6
    setattr(shop.cinder, quota, 3)
    for number in range(count):
        shop.add(f"server-{(count - 1 - number) // 2:04}", 2)  # the first set is the last one in the queue
    assert shop.work().check().reasons("Together") == ["TakenTogether"] * count
    assert shop.reasons("Ready") == ["Committed"] * count


@pytest.mark.parametrize(("hooks", "ready", "creates"), [([], "Committed", "svsv"), ([hook()], "SetExceedsQuota", "")])
def test_snapshots_never_take_the_quota_of_the_temporary_volume(hooks: list[Raw], ready: str, creates: str) -> None:
    shop = OperatorWithHooks(2, *hooks)
    shop.cinder.max_gib = 2
    shop.work().check()
    assert (shop.reasons("Ready"), shop.reasons("Together")) == ([ready] * 2, ["SetExceedsQuota"] * 2)
    assert (shop.creates(), shop.pods.freezes) == (creates, {})


def test_a_set_leaves_quota_for_an_older_backup_without_a_set() -> None:
    shop = OperatorWithHooks()
    shop.cinder.max_gib, shop.cloud.snapshot_seconds = 4, 10
    for name in ("", "", "", "shop", "shop", "shop"):
        shop.add(name, 3)
    assert shop.work().check().reasons("Ready") == ["Committed"] * 6
    assert shop.reasons("Together")[3:] == ["TakenTogether"] * 3


def test_a_set_that_can_never_fit_does_not_wait_for_the_end_of_a_long_backup() -> None:
    shop = OperatorWithHooks(1).work(until="Done")
    long = shop.keys[0]
    shop.cinder.max_snapshots, shop.jobs[long].seconds = 2, 600
    for _ in range(3):
        shop.add("too-large", 3)
        shop.raw(shop.keys[-1])["spec"]["timeouts"] = {"snapshot": "1m"}
    shop.keys.remove(long)
    assert shop.work(until="Done").reasons("Together")[0] == "SetExceedsQuota"
    assert shop.raw(long)["status"]["phase"] == "Transferring"


def test_a_partial_set_is_backed_up_and_pvcs_nothing() -> None:
    shop = OperatorWithHooks(2, hook())
    for key in shop.keys:
        shop.raw(key)["spec"]["set"]["partial"] = True
    assert shop.work().check().reasons("Ready") == ["Committed"] * 2
    assert shop.reasons("Together") == shop.reasons("Consistent") == ["SetPartial"] * 2
    of_set = {SET_TAG: "shop", TOGETHER_TAG: "false", CONSISTENT_TAG: "false"}
    of_set[SET_LEADER_TAG] = shop.raw(shop.keys[0])["status"]["backupID"]
    assert shop.jobs[shop.keys[0]].tags == {OBJECT_TAG: "team/n0000", SET_SIZE_TAG: "2", **of_set}
