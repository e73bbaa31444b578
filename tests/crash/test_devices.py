"""Backups, restores and drills with a device are interrupted and canceled at every effect. Nothing is left, and no
unfinished volume has the name of a restored one."""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from cinderbank.backup.steps import EncryptedVolumes
from cinderbank.errors import Forbidden, OutcomeUnknown, OverQuota, Unavailable, Unsupported
from cinderbank.facts import ENCRYPTION_TAG, GIB, VolumeId
from cinderbank.restore.placement import PlacementRequest
from cinderbank.restore.steps import RestoreState
from cinderbank.runs.intents import UNFINISHED
from cinderbank.runs.state import Phase, RunTimeouts, Transport
from tests.builders import BACKUP_ID
from tests.crash.simulation import OLD, BackupSimulation, RestoreSimulation, every, run
from tests.crash.test_backup import assert_backed_up, assert_no_leftovers
from tests.crash.test_restore import assert_nothing_left, assert_restored
from tests.fakes.bank import Session
from tests.fakes.cloud import LUKS
from tests.fakes.devices import FakeDevices
from tests.sweeps import sample_and_all

KINDS = ("backup", "restore", "drill")
CLUSTERS: dict[str, dict[str, Any]] = {
    "same project": {},
    "other project": {"project": "nodes"},
    "no slot": {"attach_problem": "exceed max volume count"},
    "other project, no slot": {"project": "nodes", "attach_problem": "exceed max volume count"},
}


def site(kind: str, cluster: str = "same project", **request: Any) -> Any:
    request["timeouts"] = RunTimeouts(attach=timedelta(seconds=3))
    made = BackupSimulation(**request) if kind == "backup" else RestoreSimulation(drill=kind == "drill", **request)
    made.transfers.devices = FakeDevices(made.cloud, **CLUSTERS[cluster])
    cloud = made.cloud  # fewer reconciliations that only wait
    cloud.snapshot_seconds = cloud.clone_seconds = cloud.delete_seconds = cloud.download_seconds = 0.2
    cloud.upload_seconds = 1.2
    return made


def finish(simulation: Any) -> Any:
    """Runs to the end, and returns the memory."""

    def check() -> None:
        for volume in simulation.cloud.volumes.values():
            assert volume.content == "data" or volume.name.startswith("cinderbank-")

    run(simulation, each=check)
    assert simulation.stored.record.state.outcome.final
    assert simulation.transfers.devices.observe() is None
    assert not [
        result.error for result in simulation.results if result.error and result.error.reason == "InternalError"
    ]
    return simulation.stored.record.state


def assert_done(kind: str, simulation: Any) -> Any:
    state = finish(simulation)
    assert state.outcome.phase is Phase.COMPLETED, state.outcome
    checks: dict[str, Callable[[Any], None]] = {"backup": assert_backed_up, "restore": assert_restored}
    checks.get(kind, assert_nothing_left)(simulation)
    assert all(not volume.project for volume in simulation.cloud.volumes.values())
    return state


def assert_failed(simulation: Any, reason: str) -> str:
    outcome = finish(simulation).outcome
    assert outcome.reason == reason, outcome
    (assert_no_leftovers if isinstance(simulation, BackupSimulation) else assert_nothing_left)(simulation)
    return str(outcome.message)


@pytest.mark.parametrize("cluster", CLUSTERS)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("stride", sample_and_all(17, 1))
def test_a_crash_or_a_cancel_at_every_effect(kind: str, cluster: str, stride: int) -> None:
    clean = site(kind, cluster)
    state = assert_done(kind, clean)
    if "no slot" in cluster:
        assert state.no_device.reason == "AttachFailed" and "max volume count" in state.no_device.message
    else:
        assert (state.transport, state.no_device) == (Transport.DEVICE, None)
        assert not [verb for verb in clean.faults.effects if "image" in verb]
        assert clean.transfers.devices.attachments == (2 if kind == "drill" else 1)
    for effect in every(stride, range(clean.faults.begun)):
        crashed, canceled = site(kind, cluster), site(kind, cluster)
        crashed.faults.crashes, canceled.faults.crashes = {(effect, "after")}, {(effect, "after")}
        assert_done(kind, crashed)
        run(canceled, until=lambda it: it.crashes > 0)
        canceled.request(cancel=True)
        if finish(canceled).outcome.phase is Phase.COMPLETED:
            assert_done(kind, canceled)
        else:
            assert_failed(canceled, "Canceled")


def nearly_empty(kind: str) -> Any:
    """A volume of 1 GiB of which an earlier backup says that 5 % are used."""
    simulation = site(kind)
    if kind == "backup":
        source = simulation.cloud.volumes["source"].facts()
        last = Session(VolumeId("source"), False, True, True, content="data", size_bytes=GIB, source=source)
        simulation.bank.sessions["0" * 26] = last
    [session] = simulation.bank.sessions.values()
    session.data_bytes = GIB // 20
    return simulation


@pytest.mark.parametrize("kind", ["backup", "restore"])
def test_auto_attaches_a_nearly_empty_volume_and_asks_glance_nothing(kind: str) -> None:
    simulation = nearly_empty(kind)
    state = finish(simulation)
    assert (state.outcome.phase, state.transport, state.no_device) == (Phase.COMPLETED, Transport.DEVICE, None)
    assert not [verb for verb in (*simulation.faults.tried, *simulation.faults.reads) if "image" in verb]


def test_a_small_volume_that_now_contains_a_disk_image_of_its_own_size_is_backed_up_exactly() -> None:
    simulation = nearly_empty("backup")
    simulation.cloud.volumes["source"].content = content = "qcow2 of 1024 MiB: inner"
    state = run(simulation).stored.record.state
    assert simulation.bank.sessions[state.backup_id].content == content


@pytest.mark.parametrize("verb", ["offer_volume", "accept_volume", "create_persistentvolume", "update_volume"])
@pytest.mark.parametrize("when", ["before", "after"])
def test_a_lost_answer(verb: str, when: Any) -> None:
    simulation = site("restore", "other project")
    simulation.faults.fail_next(verb, OutcomeUnknown("no answer"), when=when, times=2)
    assert assert_done("restore", simulation).transport is Transport.DEVICE


@pytest.mark.parametrize("cluster", ["same project", "no slot"])
@pytest.mark.parametrize("late_seconds", range(30, 60, 2))
def test_an_empty_volume_that_appears_late_is_never_handed_over(cluster: str, late_seconds: int) -> None:
    simulation = site("restore", cluster)
    simulation.faults.fail_next("create_volume", OutcomeUnknown("no answer"), when="after")
    simulation.cloud.appear_late("volume", late_seconds)
    assert_done("restore", simulation)


FAULTS: dict[str, Callable[[Any], None]] = {
    "DriverMissing": lambda it: setattr(it.transfers.devices, "refusal", Unsupported("no", reason="DriverMissing")),
    "Forbidden": lambda it: it.faults.fail_next("create_persistentvolume", Forbidden("no")),
    "VolumeTransferRefused": lambda it: it.faults.fail_next("accept_volume", OverQuota("no")),
    "AttachFailed": lambda it: setattr(it.transfers.devices, "attach_problem", "attached to another server"),
    "DeviceUnusable": lambda it: it.transfers.fail_next("DeviceUnusable", retryable=False),
}


@pytest.mark.parametrize("reason", FAULTS)
@pytest.mark.parametrize("kind", KINDS)
def test_auto_falls_back_and_device_fails_with_the_reason(kind: str, reason: str) -> None:
    auto, device = site(kind, "other project", retry_limit=0), site(kind, "other project", transport=Transport.DEVICE)
    for each in (auto, device):
        FAULTS[reason](each)
    state = assert_done(kind, auto)
    assert state.transport is not Transport.DEVICE and state.no_device.reason == reason
    assert_failed(device, reason)


@pytest.mark.parametrize("kind", KINDS)
def test_an_outage_of_nova_does_not_fail_a_requested_device(kind: str) -> None:
    simulation = site(kind, transport=Transport.DEVICE)
    simulation.transfers.devices.refusal = Unavailable("Nova does not answer")
    run(simulation, until=lambda it: it.stored.record.state.failures > 5)
    simulation.transfers.devices.refusal = None
    assert_done(kind, simulation)


@pytest.mark.parametrize("kind", KINDS)
def test_glance_attaches_nothing(kind: str) -> None:
    simulation = site(kind, transport=Transport.GLANCE)
    assert assert_done(kind, simulation).no_device is None and "CreateDevice" not in simulation.steps


@pytest.mark.parametrize("cluster", CLUSTERS)
def test_somebody_removes_the_mark_of_the_unfinished_volume(cluster: str) -> None:
    simulation = site("restore", cluster)
    run(simulation, until=lambda it: "StartTransfer" in it.steps)
    [volume] = simulation.cloud.volumes.values()
    del volume.metadata[UNFINISHED]
    assert_done("restore", simulation)


@pytest.mark.parametrize("step", ["CreateVolume", "MoveVolume", "StartTransfer", "Detached", "FinishVolume", "Finish"])
def test_an_emptied_status_loses_no_finished_volume_and_leaves_no_other(step: str) -> None:
    simulation = site("restore", "other project")
    run(simulation, until=lambda it: step in it.steps)
    simulation.stored.change(replace(simulation.stored.record, state=RestoreState()))
    simulation.transfers.attempts.clear()
    assert finish(simulation).outcome.reason == "Restored"
    left = [(each.name, each.project) for each in simulation.cloud.volumes.values()]
    assert left == [("db", "")] * (2 if step.startswith("Finish") else 1)


def test_a_drill_finds_a_difference() -> None:
    simulation = site("drill")
    run(simulation, until=lambda it: "Detached" in it.steps)
    [volume] = simulation.cloud.volumes.values()
    volume.content = "other"
    assert_failed(simulation, "DrillFoundDifference")


def encrypted(kind: str, cluster: str = "same project", **request: Any) -> Any:
    simulation = site(kind, cluster, **request)
    simulation.bank.encrypted = True
    if kind == "backup":
        simulation.cloud.volumes["source"].encryption = replace(LUKS, key_id=simulation.cloud.add_secret(b"key"))
    else:
        simulation.cloud.volume_types += ["luks", "weak"]
        simulation.cloud.encrypted_types["weak"] = replace(LUKS, key_size_bits=128)
        session = simulation.bank.sessions[BACKUP_ID]
        session.tags, session.source = {ENCRYPTION_TAG: str(LUKS)}, replace(OLD, volume_type="luks")
    return simulation


def test_an_encrypted_volume_is_read_only_into_a_bank_with_a_key() -> None:
    assert assert_done("backup", encrypted("backup")).transport is Transport.DEVICE
    escrow = encrypted("backup", encrypted_volumes=EncryptedVolumes.ESCROW_KEY)
    assert assert_done("backup", escrow).transport is Transport.RAW
    assert_failed(encrypted("backup", encrypted_volumes=EncryptedVolumes.REFUSE), "EncryptedVolume")
    assert "EscrowKey" in assert_failed(encrypted("backup", "other project"), "EncryptedVolume")
    plain = encrypted("backup")
    plain.bank.encrypted = False
    assert "keySecretRef" in assert_failed(plain, "EncryptedVolume") and not plain.cloud.snapshots_made


def test_its_plain_text_is_written_only_to_a_volume_that_is_encrypted_as_before() -> None:
    assert finish(encrypted("restore")).outcome.reason == "Restored"
    assert finish(encrypted("drill")).outcome.reason == "Verified"
    for volume_type, reason in (("ssd", "VolumeNotEncrypted"), ("weak", "EncryptionDiffers")):
        simulation = encrypted("restore", wanted=PlacementRequest(volume_type))
        assert_failed(simulation, reason)
        assert "StartTransfer" not in simulation.steps
    without = encrypted("restore")
    FAULTS["DriverMissing"](without)
    assert "transport: Raw" in assert_failed(without, "EncryptedVolume")


@pytest.mark.parametrize("was_encrypted", [False, True])
def test_through_glance_an_encrypted_volume_needs_space_for_its_header(was_encrypted: bool) -> None:
    for size_gib, reason, volumes in ((None, "TargetTooSmall", 0), (2, "Restored", 1)):
        simulation = encrypted("restore", transport=Transport.RAW, size_gib=size_gib)
        if not was_encrypted:
            simulation.bank.sessions[BACKUP_ID].tags = {}
        run(simulation)
        assert (simulation.stored.record.state.outcome.reason, len(simulation.cloud.volumes)) == (reason, volumes)
