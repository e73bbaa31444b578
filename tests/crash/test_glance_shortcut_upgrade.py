"""Runs that version 0.3.0 sent through Glance instead of a device end after the upgrade, and leave nothing behind.

The states are those that the code of that release has stored after each of its effects (tests/golden/objects).
"""

from datetime import datetime

import pytest

from cinderbank import facts
from cinderbank.model import type_adapter
from cinderbank.ports import jobs
from cinderbank.runs.intents import RESTORE_TAG
from cinderbank.runs.state import Phase
from tests.crash.simulation import every, run
from tests.crash.test_stored_runs import continued, left_in_the_cloud
from tests.fakes.devices import FakeDevices
from tests.fixtures.releases import stored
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
    state = run(site).stored.record.state
    assert (state.outcome.phase, state.outcome.final) == (Phase.COMPLETED, True), state.outcome
    assert_nothing_left(site)
    [volume] = site.cloud.volumes.values()
    if RESTORE_TAG in volume.metadata:
        assert (volume.id, volume.name, volume.content) == (state.created_volume_id, "db", "data")
    else:
        session = site.bank.sessions[state.backup_id]
        assert (session.committed, session.content) == (True, volume.content)
    return state


def expected_failure(state):
    """Returns the reason with which the run fails; None if it completes. Version 0.3.0 changed to a device instead."""
    if state["scenario"] == "encrypted type":
        return "TargetTooSmall"
    if state["job"] and state["job"]["kind"] == "JobFailed" and not state["job"]["of"]["retryable"]:
        return state["job"]["of"]["reason"]
    return None


def test_few_of_the_states_fail():
    states = [each for lines in STATES.values() for each in lines]
    assert (len(states), len([each for each in states if expected_failure(each)])) == (158, 23)


@pytest.mark.parametrize(("kind", "scenario"), STATES)
@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_it_ends_from_each_state_without_a_leak_or_wrong_data(kind, scenario, stride):
    for state in every(stride, STATES[kind, scenario]):
        site = upgraded(state)
        if reason := expected_failure(state):
            assert_fails(site, reason)
        else:
            completed(site)


def assert_fails(site, reason):
    state = run(site).stored.record.state
    assert (state.outcome.phase, state.outcome.reason, state.outcome.final) == (Phase.FAILED, reason, True)
    assert_nothing_left(site)
    assert not [each for each in site.cloud.volumes.values() if RESTORE_TAG in each.metadata]
    if site.cloud.volumes:  # the source of a backup
        assert state.backup_id not in [name for name, each in site.bank.sessions.items() if each.committed]


@pytest.mark.parametrize(("kind", "scenario"), STATES)
@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_it_can_be_deleted_in_each_state(kind, scenario, stride):
    for state in every(stride, STATES[kind, scenario]):
        site = upgraded(state)
        site.stored.delete()
        assert run(site).stored.gone
        assert_nothing_left(site)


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
