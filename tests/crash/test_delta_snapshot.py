"""The temporary snapshot of a delta restore never delays the data, and is deleted whatever fails."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.errors import Forbidden, OutcomeUnknown, OverQuota
from cinderbank.facts import DELTA_NOT_USED, SNAPSHOT_NOT_USED
from cinderbank.restore.steps import OnDelete
from cinderbank.runs.intents import PARENT_TAG, RESTORE_TAG, delta_snapshot_name
from cinderbank.runs.state import Phase, Transport
from tests.crash import test_ceph, test_delta
from tests.crash.simulation import crash_points, run
from tests.crash.test_ceph import after, last_status
from tests.crash.test_devices import assert_done, assert_failed
from tests.fakes.cinder import FakeCinder


def site(fault="none", **request):
    made = test_delta.site("Auto", **request)
    made.cloud.flattens_clones = True
    made.cloud.flatten_seconds = 30
    FAULTS[fault][0](made)
    return made


def finish(simulation):
    state = test_delta.finish(simulation)
    assert not simulation.cloud.snapshots and not state.intents
    return state


def condition(simulation, name):
    return next(each for each in simulation.stored.reports[-1].conditions if each.type == name)


def failing(request, error):
    return lambda it: it.faults.fail_next(request, error, times=9)


def lose_the_keys(simulation):
    after("CloneSnapshot", simulation).ceph = test_ceph.no_keys


def snapshot_of(simulation, volume_id, name, metadata):
    return FakeCinder(simulation.cloud).create_snapshot(volume_id, name=name, description="", metadata=metadata)


FAULTS = {
    "none": (lambda it: None, "snapshot"),
    "no snapshots": (lambda it: it.cloud.quotas.update({"": {"snapshots": 0}}), "clone"),
    "no gigabytes": (lambda it: it.cloud.quotas.update({"": {"gigabytes": 2}}), "clone"),
    "hidden quota": (failing("create_snapshot", OverQuota("snapshots")), "clone"),
    "the snapshot took the quota": (failing("create_volume_from_snapshot", OverQuota("gigabytes")), "clone"),
    "refused": (failing("create_snapshot", Forbidden("by the policy")), "clone"),
    "failed snapshot": (lambda it: it.cloud.turn_out("snapshot", "error"), "clone"),
    "failed volume": (lambda it: it.cloud.turn_out("volume", "error"), "clone"),
    "another backend": (lambda it: setattr(it.transfers, "ceph_failure", test_ceph.UNUSABLE), "clone"),
    "no keys": (lose_the_keys, "clone"),
    "flattened at once": (lambda it: it.transfers.fail_next(DELTA_NOT_USED, retryable=False), "nothing"),
    "busy source": (lambda it: setattr(it.old, "status", "detaching"), "nothing"),
}
"""Each fault, and what the restored volume then starts from."""
WARNINGS = {"snapshot": [], "clone": [SNAPSHOT_NOT_USED], "nothing": [DELTA_NOT_USED]}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fallback_needs_no_retry_and_is_reported(fault):
    start = FAULTS[fault][1]
    simulation = site(fault, retry_limit=0)
    state = finish(simulation)
    assert_done("restore", simulation)
    volume = simulation.cloud.volumes[state.created_volume_id]
    assert (bool(volume.snapshot_id), bool(volume.source_volume_id)) == (start == "snapshot", start == "clone")
    assert [each.reason for each in state.placement.warnings] == WARNINGS[start]
    assert last_status("restore", simulation).get("deltaUsesSnapshot", False) == (start == "snapshot")
    assert not simulation.cloud.over_quota


@pytest.mark.parametrize("fault", ["none", "refused", "failed snapshot", "another backend", "flattened at once"])
def test_a_crash_a_cancel_or_a_deletion_at_every_effect(fault):
    for point in crash_points(range(run(site(fault)).faults.begun), test_ceph.STRIDE):
        crashed = site(fault)
        canceled = site(fault)
        deleted = site(fault, on_delete=OnDelete.DELETE)
        for each in (crashed, canceled, deleted):
            each.faults.crashes = {point}
        finish(crashed)
        assert_done("restore", crashed)

        def is_due(it, effect=point[0]):
            return it.faults.begun > effect or it.stored.record.state.is_final

        run(canceled, until=is_due).request(cancel=True)
        if finish(canceled).outcome.phase is Phase.COMPLETED:
            assert_done("restore", canceled)
        else:
            assert_failed(canceled, "Canceled")
        run(deleted, until=is_due).stored.delete()
        assert run(deleted).stored.gone
        assert ([*deleted.cloud.volumes], deleted.cloud.snapshots) == (["old"], {})


def test_the_restore_is_completed_while_the_volume_is_flattened():
    simulation = after("DeleteSnapshot", site(size_gib=2, on_delete=OnDelete.DELETE))
    [snapshot_id] = simulation.cloud.snapshots
    [target] = simulation.transfers.in_ceph
    assert (target.clone_of_snapshot, target.size_bytes) == (snapshot_id, 2 << 30)
    assert simulation.stored.reports[-1].phase is Phase.COMPLETED and condition(simulation, "Ready").status == "True"
    cleaned_up = condition(simulation, "CleanedUp")
    assert cleaned_up.status == "False" and snapshot_id in cleaned_up.message
    simulation.stored.delete()
    assert run(simulation).stored.gone
    assert ([*simulation.cloud.volumes], simulation.cloud.snapshots) == (["old"], {})


def test_a_snapshot_that_cannot_be_deleted_is_reported_and_tried_again():
    simulation = after("CloneSnapshot", site())
    simulation.cloud.flattens_clones = False  # cinder-volume is older than the API
    run(simulation, until=lambda it: condition(it, "CleanedUp").reason == "CleanUpFailing")
    assert condition(simulation, "Ready").status == "True" and simulation.stored.record.identity.has_finalizer
    simulation.cloud.flattens_clones = True
    finish(simulation)
    assert condition(simulation, "CleanedUp").status == "True"


def test_a_snapshot_that_appears_after_the_end_is_deleted_but_not_that_of_a_user():
    simulation = site()
    simulation.faults.fail_next("create_snapshot", OutcomeUnknown("no response"))
    run(simulation, until=lambda it: it.stored.record.state.is_final and not it.cloud.snapshots)
    snapshot_of(simulation, "old", delta_snapshot_name("uid-1"), {RESTORE_TAG: "uid-1"})
    users = snapshot_of(simulation, "old", "mine", {RESTORE_TAG: "uid-1"})
    assert [*run(simulation).cloud.snapshots] == [users.id]


def test_an_old_volume_that_is_deleted_after_the_plan_leads_to_a_full_restore():
    simulation = after("PinBackup", site())
    del simulation.cloud.volumes["old"]
    assert "not found" in test_delta.why_full(assert_done("restore", simulation))


PARENTS = ("temporary snapshot", "own snapshot", "old volume")


def backup_with_parent(kind, transport="Device"):
    """Return the backup of a volume that was created from a snapshot, and the parent of that volume."""
    simulation = test_ceph.site("backup")
    simulation.request(transport=Transport(transport))
    cloud = simulation.cloud
    [source] = cloud.volumes.values()
    old = cloud.add_volume("old")
    name = "mine" if kind == "own snapshot" else delta_snapshot_name("uid-0")
    source.snapshot_id = snapshot_of(simulation, old.id, name, {}).id
    if kind != "own snapshot":
        source.metadata = {**source.metadata, PARENT_TAG: old.id}
    if kind == "old volume":
        del cloud.snapshots[source.snapshot_id]
    return simulation, cloud.snapshots.get(source.snapshot_id, old)


def outcome_of(simulation):
    outcome = run(simulation).stored.record.state.outcome
    assert ("Seal" in simulation.steps) == (outcome.phase is Phase.COMPLETED)
    assert condition(simulation, "CleanedUp").status == "True"
    last_status("backup", simulation)
    return outcome


@pytest.mark.parametrize(
    ("kind", "transport", "status", "minutes"),
    [
        ("temporary snapshot", "Device", "deleting", 30),
        ("temporary snapshot", "Glance", "deleting", 30),
        ("temporary snapshot", "Glance", "available", 10),
        ("temporary snapshot", "Ceph", "deleting", 0),
        ("own snapshot", "Device", "deleting", 10),
        ("own snapshot", "Device", "available", 0),
        ("old volume", "Glance", "deleting", 30),
        ("old volume", "Device", "error_deleting", 0),
    ],
)
def test_a_backup_creates_no_temporary_volume_while_its_source_may_be_flattened(kind, transport, status, minutes):
    simulation, parent = backup_with_parent(kind, transport)
    parent.next = [(simulation.cloud.after(0), status), (simulation.cloud.after(1800), "gone")]
    began = simulation.clock.now()
    run(simulation, until=lambda it: {"CreateVolume", "StartTransfer"} & {*it.steps})
    assert (simulation.clock.now() - began) // timedelta(minutes=10) == minutes // 10
    assert outcome_of(simulation).phase is Phase.COMPLETED


@pytest.mark.parametrize("has_users_snapshot", [False, True])
def test_a_backup_does_not_wait_for_the_flattening_for_ever(has_users_snapshot):
    simulation, parent = backup_with_parent("temporary snapshot")
    if has_users_snapshot:  # the backup then holds nothing in the cloud, so the general limit does not apply
        given = snapshot_of(simulation, next(iter(simulation.cloud.volumes)), "given", {})
        simulation.request(volume_id=None, snapshot_id=given.id)
    parent.next = [(simulation.cloud.after(0), "deleting")]
    run(simulation, until=lambda it: it.stored.reports and condition(it, "Stalled").status == "True")
    assert simulation.stored.record.state.outcome is None
    outcome = outcome_of(simulation)
    assert outcome.reason == "VolumeBusy" and parent.id in outcome.message and "reset" in outcome.message


@pytest.mark.parametrize("status", ["deleting", "error_deleting", "gone"])
@pytest.mark.parametrize("transport", ["Device", "Glance"])
@pytest.mark.parametrize("kind", PARENTS)
def test_a_backup_is_not_committed_if_the_parent_of_its_source_is_deleted_meanwhile(kind, transport, status):
    simulation, parent = backup_with_parent(kind, transport)
    after("CreateVolume", simulation)
    parent.next = [(simulation.cloud.after(0), status)]
    outcome = outcome_of(simulation)
    assert outcome.reason == "VolumeFailed" and f"{parent.id}, whose deletion" in outcome.message
    assert "DiscardSession" in simulation.steps


def test_a_crash_or_a_fallback_from_ceph_does_not_hide_the_deletion_of_the_parent():
    def start():
        simulation, parent = backup_with_parent("old volume", "Auto")
        simulation.transfers.ceph_failure = test_ceph.UNUSABLE
        return simulation, parent

    last_effect = after("CreateVolume", start()[0]).faults.begun
    for point in crash_points(range(last_effect - 3, last_effect), 1):
        simulation, parent = start()
        simulation.faults.crashes = {point}
        run(simulation, until=lambda it: len(it.cloud.volumes) == 3)
        del simulation.cloud.volumes[parent.id]
        assert outcome_of(simulation).reason == "VolumeFailed"


def test_the_old_volume_may_be_used_during_a_backup():
    simulation, parent = backup_with_parent("old volume")
    after("CreateVolume", simulation)
    parent.status = "in-use"
    assert outcome_of(simulation).phase is Phase.COMPLETED


@pytest.mark.parametrize("transport", ["Device", "Glance"])
@pytest.mark.parametrize("kind", PARENTS)
def test_a_backup_is_not_committed_after_a_refused_deletion_of_the_parent(kind, transport):
    simulation, parent = backup_with_parent(kind, transport)
    after("CreateVolume", simulation)
    parent.status = "deleting"  # Cinder flattens the source, and no reconciliation sees this status
    parent.status = "available"
    outcome = outcome_of(simulation)
    assert outcome.reason == "VolumeFailed" and parent.id in outcome.message


def test_the_status_has_a_field_for_the_last_change_of_the_parent():
    simulation, parent = backup_with_parent("own snapshot")
    after("CreateVolume", simulation)
    status = last_status("backup", simulation)
    assert status["sourceParent"] == f"snapshot {parent.id}"
    assert status["sourceParentUpdatedAt"] == parent.facts().updated_at


@pytest.mark.parametrize(("is_deletion_refused", "phase"), [(False, Phase.COMPLETED), (True, Phase.FAILED)])
def test_a_time_that_is_stored_in_the_text_of_the_parent_still_counts(is_deletion_refused, phase):
    simulation, parent = backup_with_parent("own snapshot")
    after("CreateVolume", simulation)
    record = simulation.stored.record
    text = f"snapshot {parent.id} as of {parent.facts().updated_at}"
    state = replace(record.state, source_parent=text, source_parent_updated_at=None)
    simulation.stored.record = replace(record, state=state)
    if is_deletion_refused:
        parent.status = "deleting"
        parent.status = "available"
    assert outcome_of(simulation).phase is phase
