"""Backups, restores and drills with the Ceph transport are interrupted at every effect, and fall back to other
transports. Nothing is left, and no edited status makes a job open an image that is not the run's own."""

import os
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.api.volume_restore import VolumeRestoreStatus
from cinderbank.backup.steps import Incremental
from cinderbank.errors import Forbidden, Retryable, Unavailable, Unsupported
from cinderbank.facts import GIB, JobFailed
from cinderbank.ports.ceph import CephAccess
from cinderbank.restore.placement import PlacementRequest
from cinderbank.runs import intents
from cinderbank.runs.state import Phase, StepIntent, Transport
from tests.crash import test_devices, test_given_snapshot, test_pvcs
from tests.crash.simulation import crash_points, run
from tests.crash.test_devices import KINDS, assert_failed, finish
from tests.fakes.cinder import FakeCinder
from tests.sweeps import sampled

KEY = "the-secret-of-the-ceph-client"
STRIDE = 1 if os.environ.get("CINDERBANK_NIGHTLY") else 37
UNUSABLE = JobFailed("CephUnusable", "no pool has the image", False)


def keys(writes: bool) -> tuple[CephAccess, ...]:
    return (CephAccess("main", "[global]\n", "client.write" if writes else "client.read", KEY, ("volumes",)),)


def no_keys(writes: bool) -> tuple[CephAccess, ...]:
    raise Unsupported("the namespace is not listed", reason="CephNotAllowed")


def site(kind: str, then: str = "Device", cluster: str = "same project", **request: Any) -> Any:
    """`then` is the transport that Auto would choose without Ceph."""
    request |= {"dry run": {"dry_run": True}, "pvc": {"pvc": test_pvcs.PVC}}.get(kind, {})
    made = test_devices.site(kind, cluster, **request)
    made.ceph = keys
    if then == "Glance":
        test_devices.FAULTS["DriverMissing"](made)
    return made


def assert_done(kind: str, simulation: Any) -> Any:
    if kind != "pvc":
        return test_devices.assert_done(kind, simulation)
    state = finish(simulation)
    test_pvcs.assert_claimed(simulation)
    return state


def after(step: str, simulation: Any) -> Any:
    return run(simulation, until=lambda it: step in it.steps)


def edit(simulation: Any, **status: Any) -> None:
    record = simulation.stored.record
    simulation.stored.change(replace(record, state=replace(record.state, **status)))


def warnings(simulation: Any) -> list[str]:
    return [reason for reason, _, is_warning in simulation.stored.events if is_warning]


def last_status(kind: str, simulation: Any) -> Any:
    """Writes the status of each reconciliation through the API model, which must return the same memory."""
    model, status = VolumeBackupStatus if kind == "backup" else VolumeRestoreStatus, None
    for result in simulation.results:
        status = model.of(result.state, result.report, status, 1, simulation.clock.now()).dump()
        assert model.remembered(status) == result.state
    assert KEY not in repr((simulation.results, simulation.stored.events, simulation.transfers.in_ceph))
    return status


@pytest.mark.parametrize(
    ("kind", "phases", "clients"),
    [
        ("backup", ["Snapshotting", "Transferring", "Committing"], ["client.read"]),
        ("restore", ["CreatingVolume", "Transferring"], ["client.write"]),
        ("pvc", ["CreatingVolume", "Transferring"], ["client.write"]),
        ("drill", ["CreatingVolume", "Transferring", "Comparing"], ["client.write", "client.read"]),
        ("dry run", [], []),
    ],
)
def test_a_clean_run_needs_no_clone_image_or_attachment(kind: str, phases: list[str], clients: list[str]) -> None:
    simulation = site(kind)
    assert_done(kind, simulation)
    shown, order = [each.phase for each in simulation.stored.reports], ["Pending", *phases, "CleaningUp", "Completed"]
    assert shown == sorted(shown, key=order.index) and set(shown) == set(order)
    assert [each.clusters[0].client for each in simulation.transfers.in_ceph] == clients
    asked = (*simulation.faults.tried, *simulation.faults.reads)
    assert not [verb for verb in asked if "image" in verb or "from_snapshot" in verb]
    assert not simulation.transfers.devices.attachments
    status = last_status(kind, simulation)
    assert (status["transport"], status.get("noCeph"), status.get("noDevice")) == ("Ceph", None, None)
    assert status.get("progress", {}).get("bytesRead") == (GIB // 4 if kind == "backup" else None)


@pytest.mark.parametrize(
    ("kind", "course"),
    [
        *((kind, "Ceph") for kind in (*KINDS, "pvc", "dry run")),
        *((kind, then) for kind in KINDS for then in ("Device", "Glance")),
        ("backup", "ChangeMissed"),
    ],
)
def test_a_crash_or_a_cancel_at_every_effect(kind: str, course: str) -> None:
    def prepared(*crashes: Any) -> Any:
        made = site(kind, course)
        made.faults.crashes = set(crashes)
        made.transfers.ceph_failure = UNUSABLE if course in ("Device", "Glance") else None
        if course == "ChangeMissed":
            made.transfers.fail_next(course, retryable=False)
        return made

    clean = prepared()
    expected = assert_done(kind, clean)
    for point in crash_points(range(clean.faults.begun), STRIDE):
        crashed, canceled = prepared(point), prepared(point)
        state = assert_done(kind, crashed)
        assert (crashed.crashes, state.transport, state.no_ceph) == (1, expected.transport, expected.no_ceph)
        assert course != "ChangeMissed" or crashed.transfers.in_ceph[-1].reads_everything
        run(canceled, until=lambda it: it.crashes > 0).request(cancel=True)
        if finish(canceled).outcome.phase is Phase.COMPLETED:
            assert_done(kind, canceled)
        else:
            assert_failed(canceled, "Canceled")
            assert not canceled.pvcs.pvcs and not canceled.pvcs.volumes


@pytest.mark.parametrize("kind", KINDS)
def test_a_job_that_is_a_child_process_dies_with_the_operator(kind: str) -> None:
    for point in crash_points(range(run(site(kind)).faults.begun), STRIDE):
        simulation = site(kind)
        devices, simulation.transfers.devices, simulation.faults.crashes = simulation.transfers.devices, None, {point}
        run(simulation).transfers.devices = devices
        assert assert_done(kind, simulation).transport is Transport.CEPH


@pytest.mark.parametrize("kind", KINDS)
def test_while_the_job_runs_only_a_new_volume_is_watched(kind: str) -> None:
    simulation = after("StartTransfer", site(kind))
    simulation.faults.reads.clear()
    [temporary] = simulation.reconcile().report.temporaries
    asked = [each for each in simulation.faults.reads if each != "beat"]
    assert (temporary.kind, asked) == (("snapshot", []) if kind == "backup" else ("volume", ["volumes_tagged"]))


@pytest.mark.parametrize("kind", KINDS)
def test_a_run_that_does_not_use_ceph_sends_the_same_requests_as_without_it(kind: str) -> None:
    without, unlisted, device = site(kind), site(kind), site(kind, transport=Transport.DEVICE)
    without.ceph, unlisted.ceph = None, no_keys
    assert [bool(assert_done(kind, each).no_ceph) for each in (without, unlisted, device)] == [False, True, False]
    for each in (unlisted, device):
        assert (each.faults.reads, each.faults.tried) == (without.faults.reads, without.faults.tried)
        assert not warnings(each)


# Falling back.


def withdraw_keys(simulation: Any) -> None:
    run(simulation, until=lambda it: intents.has_created(it.stored.record.state)).ceph = no_keys


FAULTS: dict[str, Callable[[Any], None]] = {
    "CephNotAllowed": withdraw_keys,
    "CephUnusable": lambda it: it.transfers.fail_next("CephUnusable", retryable=False),
    "CephUnavailable": lambda it: it.transfers.fail_next("CephUnavailable"),
    "TransferDied": lambda it: it.transfers.fail_next("TransferDied"),
    Retryable.default_reason: lambda it: it.transfers.fail_next(Retryable.default_reason),
}


@pytest.mark.parametrize("then", ["Device", "Glance"])
@pytest.mark.parametrize(("kind", "reason"), sampled([(a, b) for a in KINDS for b in FAULTS], 7, unpack=True))
def test_auto_falls_back_with_the_same_snapshot_and_ceph_fails(kind: str, reason: str, then: str) -> None:
    auto, ceph = site(kind, then, retry_limit=0), site(kind, then, retry_limit=0, transport=Transport.CEPH)
    for each in (auto, ceph):
        FAULTS[reason](each)
    assert assert_done(kind, auto).is_direct == (then == "Device")
    status = last_status(kind, auto)
    assert [status["noCeph"]["reason"]] == warnings(auto) == [reason]
    assert status["transport"] != "Ceph" and "bytesRead" not in status["progress"]
    assert_failed(ceph, reason)


@pytest.mark.parametrize("kind", KINDS)
def test_all_three_transports_are_tried(kind: str) -> None:
    simulation = site(kind, cluster="other project, no slot")
    simulation.transfers.ceph_failure = UNUSABLE
    state = assert_done(kind, simulation)
    assert (state.no_ceph.reason, state.no_device.reason) == ("CephUnusable", "AttachFailed")


@pytest.mark.parametrize("kind", [*KINDS, "dry run"])
@pytest.mark.parametrize(("ceph", "why"), [(None, "no Ceph cluster is configured"), (no_keys, "is not listed")])
def test_a_request_for_ceph_without_keys_fails_before_anything_is_created(kind: str, ceph: Any, why: str) -> None:
    simulation = site(kind, transport=Transport.CEPH)
    simulation.ceph = ceph
    message = assert_failed(simulation, "CephNotAllowed")
    assert message.startswith("spec.transport is Ceph") and why in message and "transport Auto" in message
    assert not [verb for verb in simulation.faults.tried if "create" in verb]


@pytest.mark.parametrize("reason", ["TransferDied", "BankUnavailable"])
def test_one_failure_that_may_have_other_causes_is_retried_with_ceph(reason: str) -> None:
    simulation = site("backup")
    simulation.transfers.fail_next(reason)
    assert assert_done("backup", simulation).no_ceph is None and len(simulation.transfers.in_ceph) == 2


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("ceph", [None, no_keys])
def test_after_the_keys_are_withdrawn_the_running_job_finishes_and_no_other_gets_them(kind: str, ceph: Any) -> None:
    simulation = after("StartTransfer", site(kind))
    simulation.ceph = ceph
    state = assert_done(kind, simulation)
    assert (state.transport, bool(state.no_ceph)) == (("Device", True) if kind == "drill" else ("Ceph", False))
    assert len(simulation.transfers.in_ceph) == 1


@pytest.mark.parametrize("then", ["Device", "Glance"])
def test_a_drill_that_cannot_compare_in_ceph_begins_again(then: str) -> None:
    simulation = after("StartComparison", site("drill", then))
    simulation.transfers.ceph_failure = UNUSABLE
    assert assert_done("drill", simulation).outcome.reason == "Verified"
    assert simulation.steps.count("StartTransfer") == 2


def test_a_drill_finds_a_difference() -> None:
    simulation = after("ProveVolume", site("drill"))
    [volume] = simulation.cloud.volumes.values()
    volume.content = "other"
    assert_failed(simulation, "DrillFoundDifference")


def test_a_volume_that_a_ceph_job_has_abandoned_is_replaced_within_the_same_quota() -> None:
    simulation = site("restore")
    simulation.transfers.ceph_failure, simulation.cloud.quotas[""] = UNUSABLE, {"volumes": 1}
    assert assert_done("restore", simulation).created_volume_id != simulation.transfers.in_ceph[0].volume_id
    assert not simulation.cloud.over_quota


def test_a_written_volume_outlasts_a_long_outage_of_cinder() -> None:
    simulation = after("FinishVolume", site("restore"))
    simulation.faults.fail_next("volumes_tagged", Unavailable("down"), times=20)
    for _ in range(20):
        simulation.reconcile()
        simulation.clock.advance(2000)
    assert assert_done("restore", simulation).outcome.reason == "Restored"


def test_a_snapshot_that_is_deleted_under_the_job_is_not_taken_again() -> None:
    simulation = after("StartTransfer", site("backup"))
    simulation.cloud.snapshots.clear()
    assert_failed(simulation, "SnapshotLost")


def test_ceph_is_configured_while_a_backup_waits_for_its_device() -> None:
    simulation = after("StartTransfer", test_devices.site("backup", "no slot"))
    simulation.ceph = keys
    assert not assert_done("backup", simulation).is_direct


@pytest.mark.parametrize("kind", KINDS)
def test_an_encrypted_volume_uses_a_device(kind: str) -> None:
    simulation = test_devices.encrypted(kind)
    simulation.ceph = keys
    state = finish(simulation)
    assert (state.outcome.phase, state.transport) == (Phase.COMPLETED, Transport.DEVICE)
    assert "encrypts" in state.no_ceph.message and not simulation.transfers.in_ceph


@pytest.mark.parametrize("then", ["Device", "Glance"])
def test_plaintext_is_not_written_into_the_image_of_an_encrypted_type(then: str) -> None:
    simulation = site("restore", then, wanted=PlacementRequest("luks"), size_gib=2)
    simulation.cloud.volume_types.append("luks")
    state = run(simulation).stored.record.state
    assert state.outcome.reason == "Restored" and len(simulation.cloud.volumes) == 1
    assert "encrypts" in state.no_ceph.message and not simulation.transfers.in_ceph


# Missed changes.


@pytest.mark.parametrize("transport", [Transport.AUTO, Transport.CEPH])
def test_after_a_missed_change_everything_is_read(transport: Transport) -> None:
    simulation = site("backup", retry_limit=0, transport=transport)
    simulation.transfers.fail_next("ChangeMissed", retryable=False)
    assert_done("backup", simulation)
    assert [each.reads_everything for each in simulation.transfers.in_ceph] == [False, True]
    status = last_status("backup", simulation)
    assert (status["missedChange"], status["progress"]["bytesRead"]) == ("the transfer says ChangeMissed", GIB)
    assert warnings(simulation) == ["ChangeMissed"]


def test_a_second_missed_change_ends_the_backup() -> None:
    simulation = site("backup")
    simulation.transfers.fail_next("ChangeMissed", retryable=False, times=2)
    assert_failed(simulation, "ChangeMissed")


def test_a_full_backup_reads_everything() -> None:
    [image] = run(site("backup", incremental=Incremental.FULL)).transfers.in_ceph
    assert image.reads_everything


# Edited statuses.


@pytest.mark.parametrize("kind", KINDS)
def test_a_status_that_says_ceph_gets_no_key(kind: str) -> None:
    simulation = site(kind)
    simulation.ceph = no_keys
    run(simulation, until=lambda it: intents.has_created(it.stored.record.state))
    edit(simulation, transport=Transport.CEPH, no_ceph=None)
    assert assert_done(kind, simulation).no_ceph.reason == "CephNotAllowed" and not simulation.transfers.in_ceph


def test_a_snapshot_from_the_spec_is_not_read_from_ceph() -> None:
    simulation = test_given_snapshot.simulated()
    simulation.ceph = keys
    edit(after("OpenSession", simulation), transport=Transport.CEPH, no_ceph=None)
    test_given_snapshot.assert_backed_up(run(simulation))
    assert "snapshotID" in simulation.stored.record.state.no_ceph.message and not simulation.transfers.in_ceph


def test_a_reader_cannot_reuse_the_snapshot_of_another_backup_by_copying_its_status() -> None:
    simulation = after("CreateSnapshot", site("backup"))
    record = simulation.stored.record
    simulation.stored.change(replace(record, identity=replace(record.identity, uid="uid-of-the-reader")))
    simulation.faults.fail_next("create_volume_from_snapshot", Forbidden("the role is reader"), times=100)
    assert finish(simulation).outcome.reason == "Forbidden" and not simulation.transfers.attempts


@pytest.mark.parametrize(("step", "reason"), [("PinSource", "VolumeNotFound"), ("CreateSnapshot", "CephUnusable")])
def test_a_source_of_another_project_is_not_read(step: str, reason: str) -> None:
    simulation = after(step, site("backup", transport=Transport.CEPH))
    edit(simulation, source=simulation.cloud.add_volume("foreign", project="other").facts())
    assert finish(simulation).outcome.reason == reason and not simulation.transfers.in_ceph


def test_a_volume_that_is_encrypted_although_the_status_denies_it_is_not_read() -> None:
    simulation = after("PinSource", test_devices.encrypted("backup"))
    simulation.ceph = keys
    source = replace(simulation.stored.record.state.source, encrypted=False, encryption=None)
    edit(simulation, source=source, transport=Transport.CEPH)
    assert "retyped" in assert_failed(simulation, "EncryptedVolume") and not simulation.transfers.in_ceph


@pytest.mark.parametrize("kind", KINDS)
def test_ids_in_the_intents_reach_no_job(kind: str) -> None:
    simulation = after("OpenSession" if kind == "backup" else "PinReader", site(kind))
    other = simulation.cloud.add_volume("other")
    snapshot = FakeCinder(simulation.cloud).create_snapshot(other.id, name="", description="", metadata={})
    ids = dict.fromkeys((intents.VOLUME, intents.TRANSFER, intents.WRITTEN, intents.COMPARE), other.id)
    if kind == "backup":
        ids = {intents.SNAPSHOT: snapshot.id}
    else:
        edit(simulation, created_volume_id=other.id)
    forged = [StepIntent(step, simulation.clock.now(), 1, each, seen=True) for step, each in ids.items()]
    edit(simulation, intents=(*simulation.stored.record.state.intents, *forged))
    assert finish(simulation).transport is Transport.CEPH
    opened = {each for image in simulation.transfers.in_ceph for each in (image.volume_id, image.snapshot_id)}
    assert opened and opened.isdisjoint({other.id, snapshot.id})


@pytest.mark.parametrize(("kind", "step"), [("restore", "CreateVolume"), ("drill", "ProveVolume")])
def test_a_volume_that_only_the_cloud_of_the_nodes_lists_reaches_no_job(kind: str, step: str) -> None:
    simulation = after(step, site(kind, cluster="other project", transport=Transport.CEPH))
    [volume] = simulation.cloud.volumes.values()
    volume.project = "nodes"
    edit(simulation, nodes_project="nodes")
    simulation.transfers.in_ceph.clear()
    assert finish(simulation).outcome.reason == "CephUnusable" and not simulation.transfers.in_ceph
