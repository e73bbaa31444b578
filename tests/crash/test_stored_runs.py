"""Backups and restores that a release has stored continue from each of their steps, and can be deleted there."""

from dataclasses import replace
from datetime import datetime

import pytest

from cinderbank.controllers.runs.backups import BackupReconciler
from cinderbank.controllers.runs.reconciler import identity_of
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.facts import LostRanges
from cinderbank.model import type_adapter
from cinderbank.runs.state import Record
from tests.crash.simulation import BackupSimulation, RestoreSimulation, every, run
from tests.fakes.bank import Session
from tests.fakes.cloud import Image, Snapshot, Volume
from tests.fakes.records import FakeObject
from tests.fixtures.releases import RELEASES, stored
from tests.sweeps import sample_and_all

STATES = {
    (release, scenario): [each for each in lines if each["scenario"] == scenario]
    for release in RELEASES
    for lines in [stored(release, "runs")]
    for scenario in dict.fromkeys(each["scenario"] for each in lines)
}


def continued(state, seconds_later=30):
    """Today's operator, with the object, the cloud and the bank of this state."""
    raw = state["object"]
    is_backup = raw["kind"] == "VolumeBackup"
    site, reconciler = (BackupSimulation(), BackupReconciler) if is_backup else (RestoreSimulation(), RestoreReconciler)
    site.clock.advance((datetime.fromisoformat(state["time"]) - site.clock.now()).total_seconds() + seconds_later)
    site.cloud._ids = state["ids"]
    for name, kind in (("volumes", Volume), ("snapshots", Snapshot), ("images", Image)):
        setattr(site.cloud, name, {each["id"]: type_adapter(kind).validate_python(each) for each in state[name]})
    # The fake bank of the releases up to 0.6.0 calls this field `sealed`.
    sessions = {name: {"committed": each.get("sealed"), **each} for name, each in state["sessions"].items()}
    site.bank.sessions = type_adapter(dict[str, Session]).validate_python(sessions)
    site.bank.pins = set(map(tuple, state["pins"]))
    spec = reconciler.spec.read(raw["spec"], "spec")
    request = spec.to_request("db") if is_backup else spec.to_request(spec.source.bank.backup_id, "main")
    site.stored = FakeObject(
        Record(identity_of(raw), request, reconciler.status.remembered(raw["status"])), site.faults
    )
    return site


def spoiled(site):
    """Changes the bytes of the scratch volume after each reconciliation. True once the drill has ended."""
    for volume in site.cloud.volumes.values():
        volume.content = "other bytes"
    outcome = site.stored.record.state.outcome
    return outcome is not None and outcome.final


def left_in_the_cloud(site):
    site.clock.advance(60)
    site.cloud.settle()
    temporary = [each.name for each in site.cloud.volumes.values() if each.name.startswith("cinderbank-")]
    return [*temporary, *site.cloud.snapshots, *site.cloud.images]


@pytest.mark.parametrize(("release", "scenario"), STATES)
@pytest.mark.parametrize("stride", sample_and_all(11, 1))
def test_a_run_ends_as_it_would_have_from_each_step(release, scenario, stride):
    expected = STATES[release, scenario][-1]["object"]["status"]["outcome"]
    for state in every(stride, STATES[release, scenario]):
        site = continued(state)
        run(site, until=spoiled if scenario == "drill-that-differs" else None)
        outcome = site.stored.record.state.outcome
        assert (outcome.phase, outcome.final) == (expected["phase"], True), (state["step"], outcome)
        assert (left_in_the_cloud(site), site.bank.pins) == ([], set()), state["step"]
        if scenario in ("backup", "qcow2"):
            [source], [session] = site.cloud.volumes.values(), site.bank.sessions.values()
            assert (session.committed, session.content) == (True, source.content), state["step"]
        elif scenario == "restore":
            assert [each.content for each in site.cloud.volumes.values()] == ["data"], state["step"]


@pytest.mark.parametrize(("release", "scenario"), STATES)
@pytest.mark.parametrize("stride", sample_and_all(11, 1))
def test_a_run_can_be_deleted_at_each_step(release, scenario, stride):
    for state in every(stride, STATES[release, scenario]):
        site = continued(state)
        site.stored.delete()
        assert run(site).stored.gone, state["step"]
        assert (left_in_the_cloud(site), site.bank.pins) == ([], set()), state["step"]


@pytest.mark.parametrize("release", RELEASES)
def test_lost_and_different_ranges_are_remembered(release):
    salvaged, drilled = (continued(STATES[release, each][-1]) for each in ("salvage", "drill-that-differs"))
    assert salvaged.stored.record.state.lost == LostRanges(1, 4096, ((8192, 12287),))
    assert drilled.stored.record.state.different.count == 1


def rewritten_status(scenario):
    """Returns the last status of a restore of version 0.1.0, as the operator writes it after a change of the spec."""
    state = STATES["40f5e9e", scenario][-1]
    site = continued(state)
    site.stored.change(replace(site.stored.record, identity=replace(site.stored.record.identity, generation=2)))
    result = site.reconcile()
    return RestoreReconciler.status.of(
        result.state, result.report, state["object"]["status"], 2, site.clock.now()
    ).dump()


def test_the_ranges_of_the_first_release_are_written_under_their_present_names():
    assert rewritten_status("salvage")["lost"] == {"count": 1, "bytes": 4096, "ranges": ["8192-12287"]}
    drilled = rewritten_status("drill-that-differs")
    assert (drilled["different"]["count"], "drill" in drilled) == (1, False)


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_restore_that_was_flattening_leaves_only_its_volume(is_deleted):
    for state in stored("40f5e9e", "flatten"):
        site, status = continued(state), state["object"]["status"] or {}
        for volume in site.cloud.volumes.values():
            volume.parent = volume.parent if volume.snapshot_id else ""  # or Glance would keep the image
        if is_deleted:
            site.stored.delete()
        run(site)
        assert left_in_the_cloud(site) == [], state["step"]
        kept = [(each.id, each.content) for each in site.cloud.volumes.values()]
        if "outcome" in status:
            assert kept == [(status["volumeID"], "data")], state["step"]
        else:
            assert kept == ([] if is_deleted else [(site.stored.record.state.created_volume_id, "data")]), state["step"]
