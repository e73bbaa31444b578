"""Errors of the cloud and the bank: each is retried, or the object fails with a reason and is cleaned up."""

from datetime import timedelta
from typing import Any

import pytest

from cinderbank.backup.steps import DeletionPolicy
from cinderbank.errors import Forbidden, InvalidSpec, OutcomeUnknown, OverQuota, SourceGone, Unavailable
from cinderbank.facts import GIB, ChunkPresence, FreeQuota
from cinderbank.runs.state import Phase, RunOutcome, RunTimeouts
from tests.crash.simulation import BackupSimulation, RestoreSimulation, Simulation, run
from tests.crash.test_backup import assert_backed_up, assert_no_leftovers
from tests.fakes.faults import Crash


def assert_failed(simulation: BackupSimulation, reason: str) -> RunOutcome:
    outcome = simulation.stored.record.state.outcome
    assert outcome is not None
    assert (outcome.phase, outcome.reason, outcome.final) == (Phase.FAILED, reason, True)
    assert all(not session.committed for session in simulation.bank.sessions.values())
    assert simulation.bank.sessions == {}
    assert not simulation.stored.record.identity.has_finalizer
    assert_no_leftovers(simulation)
    assert (reason, True) in {(event[0], event[2]) for event in simulation.stored.events}
    return outcome


def phase_of(simulation: Simulation) -> Phase:
    assert simulation.stored.report is not None
    return simulation.stored.report.phase


def conditions_of(simulation: Simulation) -> dict[str, tuple[str, str]]:
    assert simulation.stored.report is not None
    return {c.type: (c.status, c.reason) for c in simulation.stored.report.conditions}


@pytest.mark.parametrize("kind", ["volume", "image"])
def test_a_resource_that_fails_is_made_again(kind: str) -> None:
    simulation = BackupSimulation()
    simulation.cloud.turn_out(kind, "error" if kind == "volume" else "gone", times=3)
    run(simulation)
    assert_backed_up(simulation)


def test_a_snapshot_that_was_never_available_is_taken_again() -> None:
    simulation = BackupSimulation()
    simulation.cloud.turn_out("snapshot", "error", times=3)
    run(simulation)
    assert simulation.cloud.snapshots_made == 4
    outcome = simulation.stored.record.state.outcome
    assert outcome is not None and outcome.phase is Phase.COMPLETED


@pytest.mark.parametrize(
    ("kind", "status", "reason", "said"),
    [
        ("snapshot", "error", "SnapshotFailed", "driver failed"),
        ("volume", "error", "VolumeFailed", "no weighed backends"),
        ("image", "gone", "UploadToImageFailed", "Failed to upload volume to image at backend."),
    ],
)
def test_a_resource_that_keeps_failing(kind: str, status: str, reason: str, said: str) -> None:
    simulation = BackupSimulation(retry_limit=1)
    simulation.cloud.turn_out(kind, status, times=9)
    run(simulation)
    outcome = assert_failed(simulation, reason)
    assert said in outcome.message
    assert simulation.faults.effects.count(f"delete_{kind}") <= 2


def test_an_image_of_another_size_is_never_stored() -> None:
    simulation = BackupSimulation()
    simulation.cloud.image_size_bytes = GIB // 2
    run(simulation)
    outcome = assert_failed(simulation, "ImageSizeMismatch")
    assert "Cinder unpacks it" in outcome.message
    assert simulation.transfers.attempts == []


@pytest.mark.parametrize(
    ("volume", "reason"),
    [
        ({"encrypted": True}, "EncryptedVolume"),
        ({"status": "error"}, "VolumeInError"),
        ({"status": "error_extending"}, "VolumeInError"),
        ({"status": "deleting"}, "VolumeNotFound"),
        ({"status": "retyping"}, "VolumeBusy"),
    ],
)
def test_a_volume_that_can_not_be_backed_up(volume: dict[str, Any], reason: str) -> None:
    simulation = BackupSimulation()
    simulation.cloud.add_volume("source", **volume)
    run(simulation)
    assert_failed(simulation, reason)
    assert simulation.cloud.snapshots_made == 0


def test_a_volume_that_is_busy_for_a_while() -> None:
    simulation = BackupSimulation()
    volume = simulation.cloud.add_volume("source", status="extending")
    run(simulation, until=lambda s: len(s.steps) > 8)
    assert conditions_of(simulation)["Ready"] == ("False", "VolumeBusy")
    volume.status, volume.size_gib = "in-use", 2
    run(simulation)
    assert_backed_up(simulation)
    assert simulation.stored.record.state.size_bytes == 2 * GIB


def test_a_name_that_is_not_unique() -> None:
    simulation = BackupSimulation(volume_id=None, volume_name="db")
    simulation.cloud.add_volume("other")
    run(simulation)
    outcome = simulation.stored.record.state.outcome
    assert outcome is not None and outcome.reason == "VolumeNameAmbiguous"
    assert "source, other" in outcome.message
    assert conditions_of(simulation)["Accepted"] == ("False", "VolumeNameAmbiguous")
    assert simulation.faults.effects.count("add_finalizer") == 0


def test_a_name_that_is_unique() -> None:
    simulation = BackupSimulation(volume_id=None, volume_name="db")
    run(simulation)
    assert_backed_up(simulation)


def test_no_such_volume() -> None:
    simulation = BackupSimulation()
    simulation.cloud.volumes.clear()
    run(simulation)
    outcome = simulation.stored.record.state.outcome
    assert outcome is not None and outcome.reason == "VolumeNotFound"


def test_a_snapshot_that_is_lost_is_never_taken_again() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.stored.record.state.snapshot_taken_at is not None)
    simulation.cloud.snapshots.clear()
    simulation.cloud.volumes.pop("volume-2", None)
    run(simulation)
    assert_failed(simulation, "SnapshotLost")
    assert simulation.cloud.snapshots_made == 1


def test_what_is_lost_after_the_snapshot_is_made_again() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["StartTransfer"])
    simulation.cloud.images.clear()
    run(simulation)
    assert_backed_up(simulation)


def test_over_quota_waits_and_tells_the_way_out() -> None:
    simulation = BackupSimulation()
    error = OverQuota("Cinder said: VolumeLimitExceeded", status_code=413, request_id="req-1")
    simulation.faults.fail_next("create_volume_from_snapshot", error, times=5)
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    last = simulation.stored.record.state.last_error
    assert last is not None and last.reason == "QuotaExceeded" and last.request_id == "req-1"
    assert "Cinder said" in last.message and "2 times 1 GiB" in last.message
    assert conditions_of(simulation)["Reconciling"] == ("True", "QuotaExceeded")
    assert 60 <= (simulation.results[-1].requeue_after_seconds or 0) <= 72
    run(simulation)
    assert_backed_up(simulation)


def test_missing_permissions_wait_for_somebody_to_grant_them() -> None:
    simulation = BackupSimulation()
    refused = Forbidden("403: volume:create is not allowed")
    simulation.faults.fail_next("create_volume_from_snapshot", refused)
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    assert conditions_of(simulation)["Stalled"] == ("True", "Forbidden")
    run(simulation)
    assert_backed_up(simulation)


@pytest.mark.parametrize(
    ("simulation", "verb"),
    [
        (BackupSimulation, "create_volume_from_snapshot"),
        (BackupSimulation, "upload_to_image"),
        (RestoreSimulation, "create_volume"),
    ],
)
def test_nothing_is_held_for_a_right_that_nobody_grants(
    simulation: type[BackupSimulation] | type[RestoreSimulation], verb: str
) -> None:
    refused = simulation()
    refused.faults.fail_next(verb, Forbidden("403: Property x_billing_code is protected"), times=10_000)
    run(refused)
    outcome = refused.stored.record.state.outcome
    assert outcome is not None
    assert (outcome.phase, outcome.reason, outcome.final) == (Phase.FAILED, "Forbidden", True)
    assert "x_billing_code" in outcome.message
    assert refused.faults.tried.count(verb) < 20
    assert not refused.cloud.snapshots and not refused.cloud.images
    assert set(refused.cloud.volumes) <= {"source"}


def test_an_outage_of_the_bank_never_uses_up_a_try() -> None:
    simulation = BackupSimulation(retry_limit=0)
    simulation.transfers.fail_next("BankUnavailable", times=12)
    run(simulation)
    assert_backed_up(simulation)
    assert simulation.transfers.attempts == list(range(1, 14))
    waits = [r.requeue_after_seconds or 0 for r in simulation.results]
    assert max(waits) > 250, "the back-off grows"


def test_permissions_in_the_bank_that_are_granted_while_it_waits() -> None:
    simulation = BackupSimulation(retry_limit=0)
    simulation.transfers.fail_next("BankAccessDenied", retryable=False, times=2)
    run(simulation, until=lambda s: s.steps[-1:] == ["ForgetTransfer"])
    assert conditions_of(simulation)["Stalled"] == ("True", "BankAccessDenied")
    run(simulation)
    assert_backed_up(simulation)


def test_no_free_slot_is_no_fault_and_is_asked_for_at_once_when_woken() -> None:
    simulation = BackupSimulation()
    full = Unavailable("all 4 transfer slots are in use", reason="NoTransferSlot", retry_after_seconds=600)
    simulation.faults.fail_next("transfer.start", full, times=3)
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    assert conditions_of(simulation)["Reconciling"] == ("True", "NoTransferSlot")
    assert ("NoTransferSlot", full.message, False) in simulation.stored.events
    assert phase_of(simulation) is Phase.QUEUED
    woken = [simulation.reconcile() for _ in range(3)]
    assert [each.step for each in woken] == ["StartTransfer"] * 3
    assert woken[-1].error is None
    assert phase_of(simulation) is Phase.TRANSFERRING
    started_at = simulation.clock.now()
    run(simulation, until=lambda s: phase_of(s) is Phase.COMPLETED)
    assert (simulation.clock.now() - started_at).total_seconds() < 300, "nothing waits for a slot any more"
    run(simulation)
    assert_backed_up(simulation)


def test_a_backup_that_waits_for_a_slot_is_deleted_at_once() -> None:
    simulation = BackupSimulation()
    full = Unavailable("all slots are in use", reason="NoTransferSlot", retry_after_seconds=600)
    simulation.faults.fail_next("transfer.start", full, times=100)
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    simulation.stored.delete()
    asked_at = simulation.clock.now()
    run(simulation)
    assert set(simulation.cloud.volumes) == {"source"}
    assert (simulation.clock.now() - asked_at).total_seconds() < 60


def test_a_transfer_that_keeps_failing() -> None:
    simulation = BackupSimulation(retry_limit=2)
    simulation.transfers.fail_next("ImageTruncated", times=9)
    run(simulation)
    outcome = assert_failed(simulation, "ImageTruncated")
    assert "attempt 3 of 3" in outcome.message
    assert simulation.transfers.attempts == [1, 2, 3]


@pytest.mark.parametrize(
    ("reason", "retryable", "attempts"),
    [("BankObjectTooLarge", False, 1), ("BankFeatureMissing", False, 1), ("BankRefused", True, 3)],
)
def test_a_refusal_of_the_store_that_does_not_change_ends_the_run(reason: str, retryable: bool, attempts: int) -> None:
    simulation = BackupSimulation(retry_limit=2)
    simulation.transfers.fail_next(reason, retryable=retryable, times=100_000)
    run(simulation)
    assert_failed(simulation, reason)
    assert len(simulation.transfers.attempts) == attempts


def test_a_full_store_is_waited_for_and_told() -> None:
    simulation = BackupSimulation(retry_limit=0)
    simulation.transfers.fail_next("BankFull", times=12)
    run(simulation, until=lambda s: s.steps[-1:] == ["ForgetTransfer"])
    assert conditions_of(simulation)["Ready"] == ("False", "BankFull")
    run(simulation)
    assert_backed_up(simulation)


def test_a_transfer_that_must_not_be_tried_again() -> None:
    simulation = BackupSimulation()
    simulation.transfers.fail_next("ImageHashMismatch", retryable=False)
    run(simulation)
    assert_failed(simulation, "ImageHashMismatch")
    assert simulation.transfers.attempts == [1]


def test_a_transfer_that_stands_still() -> None:
    simulation = BackupSimulation(retry_limit=0)
    simulation.transfers.stalls = True
    run(simulation)
    assert_failed(simulation, "NoProgress")


def test_restarts_of_the_operator_are_not_failures() -> None:
    simulation = BackupSimulation(retry_limit=0)
    for _ in range(6):
        run(simulation, until=lambda s: s.steps[-1:] == ["StartTransfer"])
        simulation.transfers.restart()
        simulation.steps.clear()
    run(simulation)
    assert_backed_up(simulation)


def test_a_session_that_was_swept_away() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["UploadToImage"])
    simulation.bank.sessions.clear()
    run(simulation)
    assert_failed(simulation, "SessionBroken")


def test_cinder_volume_died_during_the_upload() -> None:
    """Only an administrator can free the volume: told by id, tried for ever, then all is clean."""
    simulation = BackupSimulation(timeouts=RunTimeouts(image=timedelta(minutes=30)))
    simulation.cloud.turn_out("image", "stuck")
    run(simulation, until=lambda s: s.stored.record.state.outcome is not None)
    outcome = simulation.stored.record.state.outcome
    assert outcome is not None and outcome.reason == "ImageTimeout"
    run(simulation, until=lambda s: s.steps[-20:] == ["Wait"] * 20)
    assert simulation.stored.report is not None
    left = {t.id for t in simulation.stored.report.temporaries}
    cleaned = {c.type: c for c in simulation.stored.report.conditions}["CleanedUp"]
    (volume,) = [v for v in simulation.cloud.volumes.values() if v.id != "source"]
    volume.status = "available"
    assert volume.id in left and volume.id in cleaned.message
    assert "administrator" in cleaned.message
    run(simulation)
    assert_failed(simulation, "ImageTimeout")


def test_a_failing_clean_up_never_spoils_a_committed_backup() -> None:
    simulation = BackupSimulation()
    simulation.cloud.image_pinned = True
    run(simulation, until=lambda s: s.steps.count("DeleteImage") > 5)
    assert simulation.stored.report is not None
    assert simulation.stored.report.phase is Phase.CLEANING_UP
    told = conditions_of(simulation)
    assert (told["Ready"][0], told["Banked"][0]) == ("True", "True")
    assert told["CleanedUp"] == ("False", "CleanUpFailing")
    simulation.cloud.image_pinned = False
    run(simulation)
    assert_backed_up(simulation)


@pytest.mark.parametrize("status", ["detaching", "reserved", "extending"])
@pytest.mark.parametrize("has_failed", [True, False])
def test_a_snapshot_is_not_deleted_while_its_volume_is_busy(status, has_failed):
    simulation = BackupSimulation()
    cloud = simulation.cloud
    cloud.checks_source_of_snapshots = True
    run(simulation, until=lambda s: s.steps[-1:] == ["CreateSnapshot" if has_failed else "DeleteVolume"])
    (snapshot,) = cloud.snapshots.values()
    if has_failed:
        snapshot.next = [(cloud.after(1), "error")]
    volume = cloud.volumes[snapshot.volume_id]
    volume.status, volume.next = status, [(cloud.after(60), "available")]
    run(simulation)
    assert simulation.stored.record.state.outcome.phase is Phase.COMPLETED
    assert cloud.snapshots_made == 1 + has_failed and not cloud.snapshots


def test_a_volume_that_stays_busy_does_not_block_the_cleanup():
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["DeleteVolume"])
    simulation.cloud.volumes["source"].status = "reserved"
    run(simulation)
    assert_backed_up(simulation)


def test_a_failed_snapshot_that_cannot_be_deleted_fails_the_backup_with_the_remedy():
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["CreateSnapshot"])
    (snapshot,) = simulation.cloud.snapshots.values()
    snapshot.next = [(simulation.cloud.after(1), "error_deleting")]
    run(simulation, until=lambda s: s.stored.record.state.outcome is not None)
    outcome = simulation.stored.record.state.outcome
    assert outcome.reason == "SnapshotFailed" and f"--state error {snapshot.id}" in outcome.message
    snapshot.status = "error"
    run(simulation)
    assert not simulation.cloud.snapshots


def test_a_snapshot_that_comes_back_is_deleted_again() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["DeleteSnapshot"])
    (snapshot,) = simulation.cloud.snapshots.values()
    snapshot.next = [(simulation.cloud.after(1), "available")]
    run(simulation)
    assert simulation.faults.effects.count("delete_snapshot") == 2
    assert_backed_up(simulation)


def test_a_dead_bank_keeps_nobody_from_cleaning_the_cloud() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["UploadToImage"])
    simulation.request(cancel=True)
    simulation.faults.fail_next("bank.observe", Unavailable("bank"), times=100)
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    assert_no_leftovers(simulation)
    assert "intent" in str(simulation.bank.sessions), "the session is still to be discarded"
    run(simulation)
    assert simulation.bank.sessions == {}


def test_a_programming_error_stops_nobody() -> None:
    simulation = BackupSimulation()
    simulation.faults.fail_next("snapshots_tagged", ZeroDivisionError("oops"))
    run(simulation, until=lambda s: bool(s.results) and s.results[-1].error is not None)
    assert conditions_of(simulation)["Stalled"] == ("True", "InternalError")
    run(simulation)
    assert_backed_up(simulation)


def test_held_data_is_kept_and_says_so() -> None:
    simulation = BackupSimulation(deletion_policy=DeletionPolicy.DELETE, hold=True)
    run(simulation)
    simulation.stored.delete()
    run(simulation, until=lambda s: s.steps[-2:] == ["Wait", "Wait"])
    assert conditions_of(simulation)["Stalled"] == ("True", "Held")
    assert not simulation.bank.sessions["01JD0000000000000000000001"].has_tombstone
    simulation.request(hold=False)
    run(simulation)
    assert simulation.stored.gone
    assert simulation.bank.sessions["01JD0000000000000000000001"].has_tombstone


def test_deleting_while_the_cloud_is_away() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["UploadToImage"])
    simulation.stored.delete()
    gone = Unavailable("Cinder at site-a does not answer")
    simulation.faults.fail_next("volumes_tagged", gone, times=3)
    simulation.reconcile()
    assert conditions_of(simulation)["Stalled"] == ("True", "Unavailable")
    assert simulation.stored.record.identity.has_finalizer
    run(simulation)
    assert simulation.stored.gone


def test_blocked_at_the_edge_is_told_and_forgotten() -> None:
    simulation = BackupSimulation()
    missing = InvalidSpec("Secret shop/openstack does not exist", reason="SecretNotFound")
    first = simulation.blocked(missing)
    assert conditions_of(simulation)["Stalled"] == ("True", "SecretNotFound")
    assert conditions_of(simulation)["Accepted"] == ("False", "SecretNotFound")
    assert first.requeue_after_seconds is not None and first.requeue_after_seconds >= 60
    version = simulation.stored.version
    simulation.blocked(missing)
    assert simulation.stored.version == version, "the same trouble again writes nothing"
    simulation.clock.advance(400)
    simulation.blocked(SourceGone("BackupBank main does not exist", reason="BankNotFound"))
    assert simulation.stored.record.state.outcome is None, "it never fails the object"
    simulation.clock.advance(400)
    run(simulation)
    assert_backed_up(simulation)


def test_blocked_at_the_edge_lets_go_of_what_never_began() -> None:
    simulation = BackupSimulation()
    simulation.reconcile()  # AddFinalizer
    simulation.stored.delete()
    missing = InvalidSpec("Secret shop/openstack does not exist", reason="SecretNotFound")
    for _ in range(4):
        if not simulation.stored.gone:
            simulation.blocked(missing)
    assert simulation.stored.gone


def test_blocked_at_the_edge_keeps_what_is_under_way() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["CreateSnapshot"])
    simulation.stored.delete()
    simulation.blocked(Unavailable("no cloud"))
    assert not simulation.stored.gone
    assert conditions_of(simulation)["Stalled"] == ("True", "Unavailable")


def test_a_crash_is_not_an_exception() -> None:
    assert not issubclass(Crash, Exception)


def test_what_exists_is_still_listed_when_the_secret_is_gone() -> None:
    simulation = run(BackupSimulation(), until=lambda it: bool(it.cloud.images))
    simulation.stored.delete()
    report = simulation.blocked(InvalidSpec("the Secret is gone", reason="SecretNotFound")).report
    listed = {(each.kind, each.id) for each in report.temporaries}
    assert {("snapshot", each) for each in simulation.cloud.snapshots} <= listed
    assert {("volume", each) for each in simulation.cloud.volumes if each != "source"} <= listed
    cleaned = next(each for each in report.conditions if each.type == "CleanedUp")
    assert cleaned.status == "False"


def test_what_was_not_looked_for_is_never_called_absent() -> None:
    simulation = BackupSimulation()
    simulation.faults.fail_next("create_snapshot", OutcomeUnknown("no answer"))
    run(simulation, until=lambda it: bool(it.results and it.results[-1].error))
    report = simulation.blocked(InvalidSpec("the Secret is gone", reason="SecretNotFound")).report
    cleaned = next(each for each in report.conditions if each.type == "CleanedUp")
    assert (cleaned.status, cleaned.reason) == ("Unknown", "NotObserved")


def test_a_status_that_is_refused_holds_the_backup_until_it_is_taken() -> None:
    simulation = BackupSimulation()
    refusal = Unavailable("a webhook denied it", reason="StatusRefused", retry_after_seconds=80)
    for verb in ("remember", "publish"):
        simulation.faults.fail_next(verb, refusal, times=3)
    run(simulation)
    waits = [each.requeue_after_seconds for each in simulation.results if each.error is refusal]
    assert waits == [80] * 6
    assert_backed_up(simulation)


@pytest.mark.parametrize(
    ("left", "spec"), [(FreeQuota(0, 9), {}), (FreeQuota(9, 4), {"size_gib": 5}), (FreeQuota(None, 0), {"drill": True})]
)
def test_a_restore_larger_than_the_quota_waits_before_the_first_byte(left: FreeQuota, spec: dict[str, Any]) -> None:
    simulation = RestoreSimulation(**spec)
    simulation.cloud.quota_left = left
    run(simulation, until=lambda s: len(s.results) == 40)
    assert conditions_of(simulation)["Stalled"] == ("True", "QuotaTooSmall")
    assert not simulation.cloud.images and not simulation.transfers.attempts
    assert simulation.bank.pins, "retention must not take the backup in the meantime"
    simulation.cloud.quota_left = FreeQuota(1, 5)
    assert phase_of(run(simulation)) is Phase.COMPLETED


def test_missing_chunks_are_found_before_the_first_byte() -> None:
    plain, salvage = RestoreSimulation(), RestoreSimulation(salvage=True)
    plain.bank.chunks = salvage.bank.chunks = ChunkPresence(256, 256, 2)
    assert conditions_of(run(plain))["Stalled"] == ("True", "BackupDamaged")
    assert "create_image" not in plain.faults.effects
    assert phase_of(run(salvage)) is Phase.COMPLETED


def test_nothing_is_held_for_a_quota_that_nobody_raises() -> None:
    """Snapshots that wait for their volumes could use up the quota among themselves."""
    simulation = BackupSimulation()
    simulation.faults.fail_next("create_volume_from_snapshot", OverQuota("gigabytes"), times=10_000)
    run(simulation)
    assert "refused 12 times" in assert_failed(simulation, "QuotaExceeded").message


def test_an_outage_does_not_count_as_refusals() -> None:
    simulation = BackupSimulation()
    simulation.faults.fail_next("snapshots_tagged", Unavailable("503"), times=14)
    run(simulation, until=lambda s: s.stored.record.state.failures == 14)
    simulation.faults.fail_next("create_volume_from_snapshot", OverQuota("gigabytes"), times=3)
    run(simulation)
    assert_backed_up(simulation)


def test_a_volume_that_was_deleted_meanwhile_is_not_called_a_wrong_value() -> None:
    simulation = BackupSimulation()
    run(simulation, until=lambda s: s.steps[-1:] == ["PinSource"])
    simulation.cloud.volumes.clear()
    outcome = run(simulation).stored.record.state.outcome
    assert outcome is not None and "existed when this backup began" in outcome.message


def test_a_quota_that_cannot_be_read_stops_no_restore() -> None:
    simulation = RestoreSimulation()
    simulation.faults.fail_next("quota_left", Unavailable("`totalGigabytesUsed` is negative"), times=10_000)
    assert phase_of(run(simulation)) is Phase.COMPLETED
