"""Runs that version 0.3.0 sent through Glance instead of a device finish after the upgrade, and leave nothing behind.

The states are those that the code of that release has stored after each of its effects (tests/golden/objects).
"""

from datetime import datetime
from importlib import import_module

import pytest

from cinderbank import facts
from cinderbank.errors import Forbidden, Unavailable, Unsupported
from cinderbank.model import type_adapter
from cinderbank.ports import jobs
from cinderbank.runs import intents
from cinderbank.runs.compat import is_leaving
from cinderbank.runs.intents import RESTORE_TAG
from cinderbank.runs.state import Phase, Transport
from tests.builders import found_backup
from tests.crash.simulation import every, run
from tests.crash.test_stored_runs import continued, left_in_the_cloud
from tests.fakes.devices import FakeDevices
from tests.stage.releases import stored
from tests.sweeps import sample_and_all

STATES = {}
for line in stored("25a3c5f8", "shortcut"):
    STATES.setdefault((line["object"]["kind"], line["scenario"]), []).append(line)


def upgraded(state):
    """Today's operator in this state. The Kubernetes Job of the earlier operator is still there."""
    site = continued(state, seconds_later=0)
    site.transfers.devices = FakeDevices(site.cloud)
    site.cloud.volume_types.append("luks")
    if (job := state["job"]) and job["ends"]:
        transfer = type_adapter(getattr(jobs, job["kind"])).validate_python(job["of"])
        site.transfers._running = (transfer, datetime.fromisoformat(job["ends"]))
    elif job:
        site.transfers._ended = type_adapter(getattr(facts, job["kind"])).validate_python(job["of"])
    return site


def assert_nothing_left(site):
    site.clock.advance(3600)
    assert (left_in_the_cloud(site), site.bank.pins, site.cloud.untagged_deletes) == ([], set(), [])
    assert (site.transfers.observe(), site.transfers.devices.observe()) == (facts.JobAbsent(), None)
    assert not [each for each in site.bank.sessions.values() if each.intent]


def completed(site):
    """Runs to the end, checks the data and the clean-up, and returns the memory."""
    memory = run(site).stored.record.memory
    assert (memory.outcome.phase, memory.outcome.final) == (Phase.COMPLETED, True), memory.outcome
    assert_nothing_left(site)
    [volume] = site.cloud.volumes.values()
    if RESTORE_TAG in volume.metadata:
        assert (volume.id, volume.name, volume.content) == (memory.created_volume_id, "db", "data")
    else:
        session = site.bank.sessions[memory.backup_id]
        assert (session.sealed, session.content) == (True, volume.content)
    return memory


def may_get_a_volume(state):
    """True for a restore that has requested its volume without an answer, and does not see one."""
    steps = [each["step"] for each in state["object"]["status"].get("intents", [])]
    return (
        state["object"]["kind"] == "VolumeRestore" and intents.LOST + intents.VOLUME in steps and not state["volumes"]
    )


@pytest.mark.parametrize(("kind", "scenario"), STATES)
@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_it_completes_from_each_state_without_another_image_or_snapshot(kind, scenario, stride):
    for state in every(stride, STATES[kind, scenario]):
        if may_get_a_volume(state):
            continue
        site = upgraded(state)
        site.cloud.converts = False
        for verb in ("upload_to_image", "create_image"):
            site.faults.fail_next(verb, Forbidden("no role"), times=99)
        before = site.stored.record.memory
        memory = completed(site)
        assert not {"upload_to_image", "create_image"} & set(site.faults.tried)
        assert site.cloud.snapshots_made <= (intents.find(before, intents.SNAPSHOT) is None or intents.has_lost(before))
        assert (memory.transport is Transport.DEVICE) == (memory.no_device is None)
        if is_leaving(before):
            assert (memory.transport, memory.transport_reason) == (Transport.DEVICE, "GlanceFailed")


def test_a_restore_whose_volume_may_still_appear_stays_with_glance():
    states = [each for lines in STATES.values() for each in lines if may_get_a_volume(each)]
    assert {each["scenario"] for each in states} >= {"no trouble", "encrypted type"}
    for state in states:
        site = upgraded(state)
        if state["scenario"] == "encrypted type":  # as in the release, if it was killed at this moment
            assert run(site).stored.record.memory.outcome.reason == "TargetTooSmall"
            assert_nothing_left(site)
            assert not site.cloud.volumes
        else:
            assert completed(site).transport is Transport.QCOW2


@pytest.mark.parametrize(("kind", "scenario"), STATES)
@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_it_can_be_deleted_in_each_state(kind, scenario, stride):
    for state in every(stride, STATES[kind, scenario]):
        site = upgraded(state)
        site.stored.delete()
        assert run(site).stored.gone
        assert_nothing_left(site)


def transferring(kind):
    return next(each for each in STATES[kind, "no trouble"] if each["job"] and each["job"]["ends"])


KINDS = ("VolumeBackup", "VolumeRestore")


@pytest.mark.parametrize("kind", KINDS)
def test_the_new_operator_is_killed_at_each_effect_of_the_change(kind):
    clean = upgraded(transferring(kind))
    memory = completed(clean)
    assert (memory.transport, memory.transport_reason, memory.last_error) == (Transport.DEVICE, "DeviceAvailable", None)
    assert not [each for each in clean.stored.events if each[2]], "nothing has failed, so nothing warns"
    for effect in range(clean.faults.tried.index("create_persistentvolume")):
        site = upgraded(transferring(kind))
        site.faults.crashes = {(effect, "after")}
        assert completed(site).transport is Transport.DEVICE


@pytest.mark.parametrize("kind", KINDS)
def test_it_returns_to_glance_if_the_volume_cannot_be_attached_any_more(kind):
    site = upgraded(transferring(kind))
    site.faults.fail_next("create_persistentvolume", Unsupported("no", reason="DriverMissing"))
    assert completed(site).no_device.reason == "DriverMissing"


@pytest.mark.parametrize("kind", KINDS)
def test_one_that_has_not_requested_an_image_does_not_need_glance(kind):
    site = upgraded(STATES[kind, "no trouble"][0])
    site.faults.fail_next("images_named", Unavailable("down"), times=999)
    assert completed(site).transport is Transport.DEVICE


def test_data_that_has_arrived_is_not_transferred_again():
    backups = [each for each in STATES["VolumeBackup", "no trouble"] if _has_manifest(each)]
    restores = [each for name in ("no trouble", "volume unanswered") for each in STATES["VolumeRestore", name]]
    restores = [each for each in restores if each["volumes"]]
    assert backups and restores
    for state in (*backups, *restores):
        site = upgraded(state)
        assert completed(site).no_device.reason == "GlanceIsFaster"
        assert not {"transfer.start", "create_volume"} & set(site.faults.tried)


def _has_manifest(state):
    return state["sessions"][state["object"]["status"]["backupID"]]["manifest"]


def test_the_released_functions_say_that_auto_prefers_a_device():
    speed, shortcut, of_restores, of_backups = (
        import_module(f"cinderbank.{name}")
        for name in ("runs.speed", "runs.shortcut", "restore.shortcut", "backup.rules")
    )
    found = found_backup(size_bytes=facts.GIB, data_bytes=facts.GIB // 20)
    assert speed.glance_saves_seconds(speed.BACKUP_COSTS, found.size_bytes, found.data_bytes) == pytest.approx(9.02)
    answers = shortcut.weigh(speed.BACKUP_COSTS, found, facts.GIB, 1), of_restores.weighed(None, found, 1)
    assert [each.is_glance for each in (*answers, of_backups.weighed(None))] == [False] * 3
