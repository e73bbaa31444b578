"""The rules of a delta restore: which volume it starts from, how, when it falls back, and when its snapshot is deleted."""

from dataclasses import replace
from datetime import timedelta

from cinderbank import lineage
from cinderbank.facts import DELTA_NOT_USED, ENCRYPTION_TAG, FreeQuota, JobFailed, JobRunning
from cinderbank.ports.ceph import CephAccess
from cinderbank.restore.delta import plan_delta
from cinderbank.restore.delta_source import choose_source, related_volumes
from cinderbank.restore.placement import PlacementOptions
from cinderbank.restore.rules import next_step
from cinderbank.restore.steps import OnDelete, PinBackup
from cinderbank.runs.intents import DELTA_SNAPSHOT, RESTORE_TAG, STANDBY_OWNER_TAG, STANDBY_TAG, UNFINISHED
from cinderbank.runs.quota import Allocation, QuotaNeed, Shortage, find_shortage
from cinderbank.runs.state import Phase, RunOutcome, Transport, TransportChoice
from tests.builders import (
    LONG_AGO,
    found_backup,
    identity,
    intent,
    restore_observed,
    restore_request,
    restore_state,
    seen,
    snapshot,
    volume,
)
from tests.fakes.clock import START
from tests.tables import for_each_row

OFFERED = PlacementOptions((), None)
PLACEMENT = replace(restore_state().placement, availability_zone="nova")
OF_LINEAGE = {lineage.RESTORED_FROM: "parent", lineage.ORIGIN: "origin"}
YESTERDAY = START - timedelta(days=1)


def old(volume_id="source", **changes):
    return volume(**{"id": volume_id, "availability_zone": "nova", "created_at": YESTERDAY, **changes})


EARLIER_DELTA = old("delta", snapshot_id="gone", metadata={RESTORE_TAG: "uid-0"}, created_at=LONG_AGO)


@for_each_row(
    {
        "the replaced volume comes first": ([old("source"), old("replaced"), old("parent")], "replaced source parent"),
        "of other relatives, the newest comes first": (
            [old("origin"), old("cousin", metadata=OF_LINEAGE)],
            "cousin origin",
        ),
        "an unrelated volume is no candidate": ([old("stranger")], ""),
        "nor is a standby volume": (
            [old("standby", metadata={**OF_LINEAGE, STANDBY_TAG: "team/a", STANDBY_OWNER_TAG: "uid"})],
            "",
        ),
    }
)
def test_the_candidates(volumes, order):
    found = related_volumes(volumes, found_backup(volume_metadata=OF_LINEAGE), "replaced")
    assert [each.id for each in found] == order.split()


@for_each_row(
    {
        "the first one": ([old("a"), old("b")], "a"),
        "a smaller one": ([old("a", size_gib=1), old("b", size_gib=2)], "a"),
        "one that is detaching": ([old("a", status="detaching"), old("b")], "a"),
        "not a larger one": ([old("a", size_gib=3), old("b", size_gib=2)], "b"),
        "not an encrypted one": ([old("a", encrypted=True), old("b")], "b"),
        "not another type": ([old("a", volume_type="hdd"), old("b")], "b"),
        "not another zone": ([old("a", availability_zone="far"), old("b")], "b"),
        "not a failed one": ([old("a", status="error"), old("b")], "b"),
        "not an unfinished restore": ([old("a", metadata={UNFINISHED: "true"}), old("b")], "b"),
        "not one that may be a thin clone of an older one": ([EARLIER_DELTA, old("b")], "b"),
        "but that one once the older one is deleted": ([EARLIER_DELTA, old("b", created_at=START)], "delta"),
    }
)
def test_the_choice(candidates, chosen):
    assert choose_source(candidates, found_backup(), PLACEMENT, OFFERED, 2).id == chosen


def plan(transport="Ceph", *, candidates=None, is_recent=True, tags=None, **request):
    observed = restore_observed(
        request=restore_request(**{"delta": True, **request}),
        offered=OFFERED,
        delta_candidates=[old()] if candidates is None else candidates,
        deletes_parent_snapshots=is_recent,
    )
    choice = TransportChoice(Transport(transport), "Requested", "")
    return plan_delta(observed, PinBackup(found=found_backup(tags=tags or {}), choice=choice, placement=PLACEMENT), 1)


@for_each_row(
    {
        "Ceph uses a snapshot from 2024.1 on": ({}, "source", True),
        "an older Cinder might never delete it": ({"is_recent": False}, "source", False),
        "nor might the backend of a device": ({"transport": "Device"}, "source", False),
        "a delta restore is not the default": ({"delta": False}, None, False),
    }
)
def test_the_plan(situation, source, uses_snapshot):
    step = plan(**situation)
    assert (step.delta_from, step.delta_uses_snapshot, step.placement.warnings) == (source, uses_snapshot, ())


@for_each_row(
    {
        "Glance": ({"transport": "Raw"}, "Glance"),
        "a drill": ({"drill": True}, "drill"),
        "a salvage": ({"salvage": True}, "salvage"),
        "an encrypted source": ({"tags": {ENCRYPTION_TAG: "luks"}}, "encrypts"),
        "no candidate": ({"candidates": []}, "lineage"),
        "no suitable candidate": ({"candidates": [old(size_gib=7)]}, "7 GiB"),
        "an ambiguous name": ({"delta_from": "db", "candidates": [old("a"), old("b")]}, "2 such volumes"),
    }
)
def test_the_plan_of_a_full_restore_says_why(situation, cause):
    step = plan(**situation)
    [warning] = step.placement.warnings
    assert (step.delta_from, step.delta_uses_snapshot, warning.reason) == (None, False, DELTA_NOT_USED)
    assert cause in warning.message


def restoring(*intents, state=None, request=None, snapshot_is=None, **observed):
    """A restore through Ceph that was planned with a snapshot."""
    if snapshot_is:
        intents = (*intents, seen(DELTA_SNAPSHOT))
        observed["delta_snapshots"] = [snapshot(snapshot_is)]
    planned = {"transport": Transport.CEPH, "delta_from": "source", "delta_uses_snapshot": True}
    return restore_observed(
        request=restore_request(delta=True, **(request or {})),
        state=restore_state(*intents, **{**planned, **(state or {})}),
        ceph=(CephAccess("main", "", "client.write", "key", ("volumes",)),),
        **observed,
    )


def new(**changes):
    tags = {RESTORE_TAG: "uid-1", UNFINISHED: "true"}
    return [volume(**{"id": "new", "status": "available", "snapshot_id": "snap", "metadata": tags, **changes})]


def clone(**changes):
    return new(snapshot_id=None, source_volume_id="source", **changes)


def short_of(quota):
    return Shortage(frozenset({quota}), "", passes=True)


def with_job(job, **request):
    started = intent("transfer", resource_id="new")
    return restoring(started, snapshot_is="available", volumes=new(), transfer=job, request=request)


DIRECT = {"delta_uses_snapshot": None}
FULL = {**DIRECT, "delta_from": None}
DEVICE = {"transport": Transport.DEVICE}
JUST_DELETED = intent("delete-snapshot", at=START, resource_id="snap")


@for_each_row(
    {
        "the snapshot comes first": (restoring(), "SnapshotOldVolume"),
        "an unanswered request is awaited": (restoring(intent(DELTA_SNAPSHOT, at=START)), "Wait"),
        "and then repeated": (restoring(intent(DELTA_SNAPSHOT)), "SnapshotOldVolume"),
        "the snapshot is awaited": (restoring(snapshot_is="creating"), "Wait"),
        "until its timeout": (restoring(seen(DELTA_SNAPSHOT, at=YESTERDAY), snapshot_is="creating"), "GiveUpSnapshot"),
        "the volume is created from it": (restoring(snapshot_is="available"), "CloneSnapshot"),
        "and is then written": (restoring(snapshot_is="available", volumes=new()), "StartTransfer"),
        "the snapshot stays meanwhile": (with_job(JobRunning(None, moved_at=START)), "Wait"),
        "a status of 0.5.0 means a direct clone": (restoring(state=DIRECT), "CloneVolume"),
        "which is written as before": (restoring(state=DIRECT, volumes=clone()), "StartTransfer"),
        "a failed snapshot": (restoring(snapshot_is="error"), "GiveUpSnapshot"),
        "a vanished snapshot": (restoring(seen(DELTA_SNAPSHOT)), "GiveUpSnapshot"),
        "a failed volume from it": (restoring(volumes=new(status="error")), "GiveUpSnapshot"),
        "no quota for snapshots": (restoring(shortage=short_of("snapshots_ssd")), "GiveUpSnapshot"),
        "no gigabytes for both": (restoring(shortage=short_of("gigabytes")), "GiveUpSnapshot"),
        "a direct clone would lack a volume too": (restoring(shortage=short_of("volumes")), "Wait"),
        "a device needs a direct clone": (restoring(state=DEVICE, volumes=new()), "GiveUpSnapshot"),
        "so the volume is deleted": (
            restoring(state=DEVICE | DIRECT, snapshot_is="available", volumes=new()),
            "DeleteVolume",
        ),
        "and then the snapshot": (restoring(state=DIRECT, snapshot_is="available"), "TryDeleteSnapshot"),
        "which is not awaited": (restoring(state=DIRECT, snapshot_is="deleting"), "CloneVolume"),
        "even if it stays": (restoring(JUST_DELETED, state=DIRECT, snapshot_is="available"), "CloneVolume"),
        "Glance can use no clone": (restoring(state={"transport": Transport.RAW}), "GiveUpDelta"),
        "a failed direct clone": (restoring(state=DIRECT, volumes=clone(status="error")), "GiveUpDelta"),
        "a retyped source": (restoring(volumes=new(volume_type="hdd")), "GiveUpDelta"),
        "a job that refuses the parent": (with_job(JobFailed(DELTA_NOT_USED, "not thin", False)), "GiveUpDelta"),
        "a stuck job is retried": (with_job(JobFailed("NoProgress", "", True)), "ForgetTransfer"),
        "up to the limit": (with_job(JobFailed("NoProgress", "", True), retry_limit=0), "GiveUpDelta"),
        "an outage is no cause": (with_job(JobFailed("BankUnavailable", "", True), retry_limit=0), "ForgetTransfer"),
        "a full restore deletes the clone": (restoring(state=FULL, volumes=clone()), "DeleteVolume"),
        "after its job": (restoring(state=FULL, volumes=new(), transfer=JobRunning(None, START)), "CancelTransfer"),
        "and creates an empty volume": (restoring(state=FULL), "CreateVolume"),
    }
)
def test_the_next_step(observed, step):
    assert type(next_step(observed)).__name__ == step


def ended(*intents, phase=Phase.COMPLETED, final=True, snapshot_is="available", **changes):
    state = {"outcome": RunOutcome(phase, "", "", LONG_AGO, final), "created_volume_id": "new"}
    return restoring(*intents, seen("unpin"), state=state, snapshot_is=snapshot_is, **changes)


CANCELED = {"phase": Phase.CANCELED, "final": False}
DELETED = {"identity": identity(deleting=True), "volumes": new()}


@for_each_row(
    {
        "Completed does not wait for the snapshot": (ended(final=False), "Finish"),
        "which is deleted afterwards": (ended(), "DeleteSnapshot"),
        "the finalizer stays meanwhile": (ended(snapshot_is="deleting"), "Wait"),
        "also on a deleted object": (ended(snapshot_is="deleting", **DELETED), "Wait"),
        "and while the cloud is down": (ended(seen(DELTA_SNAPSHOT), snapshot_is=None, is_offline=True), "BackOff"),
        "it goes with the snapshot": (ended(snapshot_is=None), "RemoveFinalizer"),
        "a busy snapshot is not deleted again at once": (ended(JUST_DELETED), "Wait"),
        "a failed deletion is reported": (ended(snapshot_is="error_deleting"), "BackOff"),
        "so is an endless one": (ended(replace(JUST_DELETED, at=YESTERDAY), snapshot_is="deleting"), "BackOff"),
        "onDelete deletes the volume first": (ended(request={"on_delete": OnDelete.DELETE}, **DELETED), "DeleteVolume"),
        "so does a cancel": (ended(volumes=new(), **CANCELED), "DeleteVolume"),
        "which waits for that": (ended(volumes=new(status="deleting"), **CANCELED), "Wait"),
        "then deletes the snapshot": (ended(**CANCELED), "DeleteSnapshot"),
        "and does not end before it is gone": (ended(snapshot_is="deleting", **CANCELED), "Wait"),
    }
)
def test_the_clean_up(observed, step):
    assert type(next_step(observed)).__name__ == step


@for_each_row({"a snapshot is given back": (Allocation.HELD, True), "a volume is not": (Allocation.NONE, False)})
def test_another_restore_waits_for_the_gigabytes_of_the_snapshot(its_snapshot, passes):
    running = QuotaNeed(5, snapshot=its_snapshot, volume=Allocation.HELD, stays=True)
    asked = QuotaNeed(5, snapshot=Allocation.NONE, stays=True)
    assert find_shortage(FreeQuota(None, 0), [asked], [running]).passes == passes
