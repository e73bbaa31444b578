"""Backups, sets and restores that share a tight quota, with the real reconcilers and queues on a fake cloud."""

import os
import random
from collections import defaultdict
from dataclasses import replace
from datetime import timedelta
from functools import partial
from types import SimpleNamespace

import pytest

from cinderbank.app import DEFAULT_TRANSFER_SLOTS
from cinderbank.backup.quota import backup_quota_states
from cinderbank.backup.reconcile import BACKUP as BACKUPS
from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.queueing import is_in_set
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.errors import Unavailable
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, key_of
from cinderbank.kube.paths import object_path
from cinderbank.kube.set_index import SetIndex
from cinderbank.kube.work_queue import RunQueue, WorkQueue
from cinderbank.runs.quota_reservations import Reservations
from cinderbank.runs.reconcile import reconcile_run
from cinderbank.runs.state import Phase, Transport
from tests.crash.simulation import BackupSimulation
from tests.crash.test_sets import hook
from tests.fakes.cinder import FakeCinder
from tests.fakes.devices import FakeDevices
from tests.fakes.faults import Crash
from tests.fakes.pods import FakeContainers, add_pod
from tests.fakes.quota import CINDER_DEFAULTS
from tests.fakes.transfers import FakeTransfers
from tests.fixtures.namespace import condition
from tests.sweeps import sampled
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import BACKUP, NamespaceWithBackup

SEEDS = 500 if os.environ.get("CINDERBANK_NIGHTLY") else 10


class CountingCinder(FakeCinder):
    readings = 0

    def quota_left(self):
        self.readings += 1
        return super().quota_left()


class ProjectWithQuota(NamespaceWithBackup):
    """One project, and an operator with the slots that it has in a cluster."""

    def __init__(self, *sizes_gib, slots=DEFAULT_TRANSFER_SLOTS[True]):
        self.keys, self.slots, self.stalled, self.begun = [], slots, set(), []
        super().__init__()
        cloud = self.cloud
        cloud.volumes.clear()
        cloud.snapshot_seconds = cloud.delete_seconds = cloud.upload_seconds = 1
        cloud.clone_seconds = cloud.download_seconds = 0
        self.cinder = self.clients.cinder = CountingCinder(cloud)
        self.jobs = defaultdict(lambda: FakeTransfers(cloud, self.bank, seconds=5))
        self.context.transfers = SimpleNamespace(of=lambda key, access: self.jobs[key])
        self.pods = FakeContainers(self.clock, cloud.faults)
        self.kube.execute = self.pods.execute
        add_pod(self.kube, "db-0", "db")
        self.began_at = self.clock.now()
        for size_gib in sizes_gib:
            self.backup(size_gib)

    def restart(self):
        context, self.queue = self.context, WorkQueue(clock=lambda: self.clock.now().timestamp())
        context.transfer_slots, context.run_queue = self.slots, RunQueue(self.slots, self.queue.wake)
        context.sets = SetIndex(self.queue.add)
        self.of = {VOLUME_BACKUP: BackupReconciler(context), VOLUME_RESTORE: RestoreReconciler(context)}
        for key in reversed(self.keys):
            self.see(key)

    def backup(self, size_gib, volume_type="ssd", namespace="team", **spec):
        volume_id = f"11111111-2222-4333-8444-{len(self.keys):012}"
        self.cloud.add_volume(volume_id, size_gib=size_gib, volume_type=volume_type)
        return self.add(VOLUME_BACKUP, namespace, {**BACKUP["spec"], "source": {"volumeID": volume_id}, **spec})

    def set(self, *sizes_gib, **spec):
        asked = {"name": f"set-{len(self.keys)}", "size": len(sizes_gib)}
        return [self.backup(size_gib, set=asked, **spec) for size_gib in sizes_gib]

    def restore(self, **spec):
        """Of the first backup."""
        source, credentials = {"backupRef": {"name": "n000"}}, BACKUP["spec"]["cloudCredentialsRef"]
        return self.add(VOLUME_RESTORE, "team", {"source": source, "cloudCredentialsRef": credentials, **spec})

    def add(self, kind, namespace, spec):
        name, created = f"n{len(self.keys):03}", self.clock.now().isoformat(timespec="seconds")
        metadata = {"namespace": namespace, "name": name, "creationTimestamp": created}
        raw = self.kube.put(object_path(kind, namespace, name), {"kind": kind, "metadata": metadata, "spec": spec})
        self.keys.append(key_of(raw))
        self.see(self.keys[-1])
        return self.keys[-1]

    def leave(self, **free):
        """Sets the quotas so that this much is free now."""
        used = self.cinder.quota.used()
        self.cloud.quotas[""] = {name: used[name] + amount for name, amount in free.items()}
        return self

    def see(self, key):
        if is_in_set(self.raw(key)):
            self.context.sets.see(key, self.raw(key))
        self.of[key.kind].see(key, self.raw(key))
        self.queue.add(key)

    def raw(self, key):
        return self.kube.objects[object_path(key.kind, key.namespace, key.name)]

    def reasons(self, kind="Ready"):
        return [condition(self.raw(key), kind).get("reason") for key in self.keys]

    def has_ended(self):
        return all("completionTime" in self.raw(key).get("status", {}) for key in self.keys)

    def work(self, until=None, minutes=10):
        """Fails if that takes more simulated time."""
        end = self.clock.now() + timedelta(minutes=minutes)
        while not (until or self.has_ended)():
            assert self.clock.now() < end, [condition(self.raw(key), "Ready").get("message") for key in self.keys]
            if not self.reconcile():
                self.clock.advance(1)
        return self

    def reconcile(self):
        if (key := self.queue.take_due()) is None:
            return False
        try:
            self.queue.done(key, self.of[key.kind].reconcile(key, self.raw(key)))
        except Crash:
            self.restart()
        raw = self.raw(key)
        if is_in_set(raw):
            self.context.sets.see(key, raw)
        if condition(raw, "Stalled").get("status") == "True":
            self.stalled.add(key)
        if raw.get("status", {}).get("temporaries") and key not in self.begun:
            self.begun.append(key)
        return True

    def all_complete(self, minutes=10):
        self.work(minutes=minutes)
        assert set(self.reasons()) <= {"Committed", "Restored", "Verified"}
        assert (self.cloud.over_quota, self.stalled) == ([], set())
        return self


@pytest.mark.parametrize("as_set", [False, True])
def test_snapshots_leave_space_for_a_temporary_volume_with_cinders_defaults(as_set):
    project = ProjectWithQuota() if as_set else ProjectWithQuota(*[100] * 6)
    if as_set:
        project.set(*[100] * 6)
    project.cloud.quotas[""] = CINDER_DEFAULTS
    assert project.all_complete().reasons("Together") == ["SetExceedsQuota" if as_set else None] * 6


@pytest.mark.parametrize("seed", sampled(range(SEEDS), 2))
def test_if_one_fits_all_complete_and_cinder_refuses_nothing(seed):
    chance = random.Random(seed)
    project = ProjectWithQuota(slots=chance.choice([1, 2, 8]))
    for _ in range(chance.randint(2, 5)):
        sizes = chance.choices([1, 10, 60, 100], k=chance.randint(1, 3))
        where = {"volume_type": chance.choice(["ssd", "hdd"]), "namespace": chance.choice(["team", "team", "other"])}
        if chance.random() < 0.5:
            project.set(*sizes, **where)
        else:
            project.backup(sizes[0], bankRef={"name": chance.choice(["main", "second"])}, **where)
        project.clock.advance(chance.randrange(2))
    project.cloud.no_snapshot_gb_quota = is_free = chance.random() < 0.3
    gib = max(each.size_gib for each in project.cloud.volumes.values()) * (1 if is_free else 2)
    one = {"volumes": 1, "snapshots": 1, "gigabytes": gib}
    free = {name + end: int(one[name] * chance.choice([1, 1.5, 2, 4])) for name in one for end in ("", "_ssd", "_hdd")}
    project.leave(**dict(chance.sample(sorted(free.items()), chance.randint(1, 4))))
    project.cloud.faults.crashes = {(chance.randrange(50), chance.choice(["before", "after"])) for _ in range(2)}
    assert not project.all_complete(minutes=6).cloud.snapshots


def test_a_set_needs_one_temporary_volume_and_gets_its_turn_before_those_that_wait_for_its_quota():
    project = ProjectWithQuota(slots=2)
    project.set(10, 30, 20, hooks=[hook()])
    project.leave(gigabytes=90, volumes=1).work(lambda: project.cloud.snapshots)
    for _ in range(3):
        project.backup(40)
    project.cloud.quotas[""]["gigabytes"] += 120
    project.cloud.quotas[""]["volumes"] += 3
    assert project.all_complete().reasons("Consistent")[:3] == ["HooksHeld"] * 3


def test_small_backups_do_not_starve_a_large_one_and_other_types_do_not_wait():
    project = ProjectWithQuota(10, 100, *[10] * 4)
    other = project.backup(10, "hdd")
    project.leave(gigabytes_ssd=200).all_complete()
    assert project.begun[:3] == [project.keys[0], other, project.keys[1]]


def test_only_the_first_of_those_that_wait_reads_the_quota():
    project = ProjectWithQuota(*[1] * 15)
    for _ in range(15):
        project.set(1)
    project.jobs[project.keys[0]].seconds = 800
    project.leave(snapshots=1).work(lambda: project.reasons()[0] == "Transferring")
    before, end = project.cinder.readings, project.clock.now() + timedelta(seconds=400)
    project.work(lambda: project.clock.now() >= end)
    assert project.cinder.readings - before <= 21
    assert set(project.reasons()[1:]) == {"WaitingForQuota", "NoTransferSlot"} and not project.stalled


@pytest.mark.parametrize(
    ("quota", "text"),
    [("gigabytes_ssd", "gigabytes_ssd has 50 free of the 200 needed"), ("per_volume_gigabytes", "allows 50 GiB")],
)
def test_a_backup_that_never_fits_holds_nothing_blocks_nobody_and_ends(quota, text):
    project = ProjectWithQuota(100, 10, 10, slots=1).leave(**{quota: 50})
    large = project.keys[0]
    project.work(lambda: project.reasons() == ["QuotaTooSmall", "Committed", "Committed"], minutes=2)
    assert text in condition(project.raw(large), "Stalled")["message"]
    assert project.work(minutes=75).raw(large)["status"]["phase"] == "Failed"
    assert large not in project.begun and not project.cloud.over_quota


@pytest.mark.parametrize("hooks", [[], [hook()]])
def test_a_stalled_backup_continues_when_the_quota_is_raised(hooks):
    project = ProjectWithQuota()
    project.backup(10, hooks=hooks)
    project.leave(snapshots=0).work(lambda: project.stalled, minutes=0.5)
    assert project.leave(snapshots=1).work().reasons() == ["Committed"]


def test_snapshots_need_no_gigabytes_in_a_cloud_that_does_not_count_them():
    project = ProjectWithQuota(100, 100)
    project.set(100, 100, hooks=[hook()])
    project.cloud.no_snapshot_gb_quota = True
    project.leave(gigabytes=100).all_complete()


def test_one_snapshot_shows_that_the_cloud_counts_them_and_is_given_back():
    project = ProjectWithQuota(100, 100).leave(gigabytes=150)
    project.work(lambda: len(project.stalled) == 2, minutes=1)
    assert (project.cloud.snapshots_made, project.cloud.snapshots, project.cloud.over_quota) == (1, {}, [])


def test_a_given_snapshot_needs_only_a_volume_of_its_own_size():
    project, snapshot_id = ProjectWithQuota(), "99999999-2222-4333-8444-555555555555"
    project.backup(10, source={"snapshotID": snapshot_id})
    (volume,) = project.cloud.volumes.values()
    made = project.cinder.create_snapshot(volume.id, name="mine", description="", metadata={})
    snapshot = project.cloud.snapshots[snapshot_id] = project.cloud.snapshots.pop(made.id)
    snapshot.id, volume.size_gib = snapshot_id, 500
    project.leave(snapshots=0, gigabytes=10).all_complete()


def test_a_quota_that_cannot_be_read_stops_nothing():
    project = ProjectWithQuota(1)
    project.set(1, 1, hooks=[hook()])
    project.cloud.faults.fail_next("quota_left", Unavailable("503"), times=1000)
    project.all_complete()


@pytest.mark.parametrize("hooks", [None, [hook()]])
def test_a_reading_that_fails_for_a_moment_lets_nobody_pass(hooks):
    project = ProjectWithQuota(100).leave(snapshots=1)
    project.jobs[project.keys[0]].seconds = 100
    project.work(lambda: project.reasons() == ["Transferring"])
    second = project.backup(100, hooks=hooks)
    project.cloud.faults.fail_next("quota_left", Unavailable("503"), times=3)
    project.work(lambda: "cannot be read: 503" in condition(project.raw(second), "Ready").get("message", ""), 0.5)
    project.all_complete()


@pytest.mark.parametrize("crash", ["", "before", "after"])
def test_a_snapshot_is_given_back_if_a_stranger_takes_the_space_of_the_volumes(crash):
    project = ProjectWithQuota(100, 100, 100).leave(gigabytes=600)
    project.work(lambda: len(project.cloud.snapshots) == 3)
    project.cloud.add_volume("stranger", size_gib=300)
    project.cloud.faults.crashes = {(project.cloud.faults.begun, crash)}
    assert project.all_complete().cloud.snapshots_made == 4
    assert len({project.raw(key)["status"]["snapshotTime"] for key in project.keys}) == 2


def test_the_snapshot_of_a_set_is_never_taken_again_but_one_failure_frees_the_others():
    project = ProjectWithQuota()
    project.set(100, 100, 100, hooks=[hook()])
    project.leave(gigabytes=400).work(lambda: len(project.cloud.snapshots) == 3)
    project.cloud.add_volume("stranger", size_gib=100)
    assert sorted(project.work(minutes=30).reasons()) == ["Committed", "Committed", "QuotaTooSmall"]
    assert (project.cloud.snapshots_made, project.cloud.snapshots) == (3, {})


@pytest.mark.parametrize("restarts", [False, True])
def test_restores_drills_and_backups_do_not_take_what_the_others_have_reserved(restarts):
    project = ProjectWithQuota(1).work()
    restore = project.restore()
    project.jobs[restore].seconds = 30
    project.work(lambda: restore in project.begun)
    project.backup(1)
    project.restore(drill=True)
    project.backup(1)
    if restarts:
        project.restart()
    project.leave(volumes=2).all_complete()


def test_a_restore_comes_before_the_backups_that_wait():
    project = ProjectWithQuota(1, 1, 1, 1).leave(gigabytes=3)
    project.work(lambda: project.keys[1] in project.begun and project.reasons()[0] == "Committed")
    restore = project.restore()
    assert project.all_complete().begun[2] == restore


def test_a_hidden_quota_that_refuses_the_snapshot_ends_the_backup():
    project = ProjectWithQuota(1).leave(snapshots=0)
    project.cloud.quota_left = None
    assert project.work(minutes=150).reasons() == ["QuotaExceeded"]


def test_backups_that_do_not_know_of_each_other_do_not_block_each_other():
    """As those of two processes: each reserves under another name of the same project."""
    project = ProjectWithQuota(100)
    project.backup(100, namespace="other")
    project.open = lambda namespace, *_: SimpleNamespace(**{**vars(project.clients), "project": namespace})
    assert project.leave(gigabytes=200).work(minutes=15).reasons() == ["Committed"] * 2


def test_backups_alternate_at_the_quota_of_the_project_of_the_nodes():
    runs, quota = [BackupSimulation(transport=Transport.DEVICE) for _ in range(3)], Reservations(lambda key: None)
    cloud, clock = runs[0].cloud, runs[0].clock
    cloud.quotas["nodes"] = {"volumes": 1}
    for run in runs:
        run.cloud, run.clock, run.identities = cloud, clock, runs[0].identities
        run.transfers = FakeTransfers(cloud, run.bank, devices=FakeDevices(cloud, "nodes"))
    phases = {}
    for _ in range(200):
        clock.advance(1)
        for number, run in enumerate(runs):
            record = run.stored.record
            result = reconcile_run(BACKUPS, record, replace(run.world(), ask_quota=partial(quota.ask, number)))
            quota.see(number, backup_quota_states(record.request, result.state, clock.now(), ""), clock.now())
            phases[number] = result.report.phase
    assert ([*phases.values()], cloud.over_quota) == ([Phase.COMPLETED] * 3, [])


def test_a_volume_whose_answer_was_lost_in_a_restart_is_not_taken_for_a_strangers():
    effects = ProjectWithQuota(1, 1).leave(volumes=1).work().cloud.faults.tried
    project = ProjectWithQuota(1, 1).leave(volumes=1)
    project.cloud.faults.crashes = {(effects.index("create_volume_from_snapshot"), "after")}
    project.all_complete()


@pytest.mark.parametrize(("members", "slow"), [(3, "delete"), (3, "upload"), (6, "transfer")])
def test_those_behind_a_slow_backup_complete(members, slow):
    project = ProjectWithQuota()
    for key in project.set(*[10] * members):
        project.jobs[key].seconds = 6 * 3600 if slow == "transfer" else 5
    project.cloud.delete_seconds = 3600 if slow == "delete" else 1
    project.cloud.faults.fail_next("upload_to_image", Unavailable("503"), times=16 * (slow == "upload"))
    project.leave(volumes=1)
    while not project.has_ended() and (age := project.clock.now() - project.began_at) < timedelta(days=3):
        if not project.reconcile():
            project.clock.advance(600 if age > timedelta(seconds=20) else 1)
    assert project.reasons() == ["Committed"] * members
