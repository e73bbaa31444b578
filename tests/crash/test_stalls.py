"""Whatever holds a run up is named, becomes Stalled, and gives the temporary resources back within a day."""

from dataclasses import replace
from datetime import timedelta
from itertools import cycle, islice

import pytest

from cinderbank.errors import (
    Conflict,
    Forbidden,
    InvalidSpec,
    OutcomeUnknown,
    OverQuota,
    Retryable,
    Unavailable,
    Unsupported,
)
from cinderbank.restore.steps import PvcRequest
from cinderbank.runs.state import Phase, Transport
from tests.crash.simulation import BackupSimulation, RestoreSimulation, run
from tests.crash.test_backup import assert_backed_up
from tests.fakes.devices import FakeDevices
from tests.sweeps import sampled

ALWAYS = 2000
KINDS = ("backup", "restore", "drill")
REFUSALS = {
    400: lambda: Retryable("refused", reason="RequestRefused"),
    403: lambda: Forbidden("refused"),
    409: lambda: Conflict("refused"),
    413: lambda: OverQuota("refused"),
    500: lambda: OutcomeUnknown("refused"),
    503: lambda: Unavailable("refused"),
}


def begun(kind, step="AddFinalizer", devices=None, **request):
    site = BackupSimulation(**request) if kind == "backup" else RestoreSimulation(drill=kind == "drill", **request)
    if devices is not None:
        site.transfers.devices = FakeDevices(site.cloud, **devices)
    return run(site, until=lambda it: step in it.steps)


def outcome(site):
    return site.stored.record.state.outcome


def told(site, kind):
    return next(each for each in site.stored.report.conditions if each.type == kind)


def held(site):
    cloud = site.cloud
    cloud.settle()
    return {each.partition("-")[0] for each in (*cloud.snapshots, *cloud.volumes, *cloud.images)} - {"source"}


def live(site, hours, poll_seconds=120):
    """Reconciliations for so long, or to the end. Returns Ready and Stalled of each reconciliation before the outcome."""
    end, said = site.clock.now() + timedelta(hours=hours), []
    while site.clock.now() < end and (result := site.reconcile()).requeue_after_seconds is not None:
        assert told(site, "Ready").message and told(site, "Ready").reason != "InternalError"
        if outcome(site) is None:
            said.append((told(site, "Ready").message, told(site, "Stalled").status))
        is_waiting = result.step == "Wait" or result.error
        site.clock.advance(max(result.requeue_after_seconds, poll_seconds if is_waiting else 0))
    return said


def assert_stalled_then_given_up(site, words, hours=6):
    live(site, 0.6)
    said = live(site, hours)
    assert said and all(words in message and stalled == "True" for message, stalled in said), set(said)
    assert outcome(site).phase is Phase.FAILED and words in outcome(site).message
    assert told(site, "Stalled").status == "True"


REFUSED_STEPS = [
    ("backup", "CreateSnapshot", "create_volume_from_snapshot", set()),
    ("backup", "CreateVolume", "upload_to_image", set()),
    ("backup", "UploadToImage", "transfer.start", set()),
    ("backup", "UploadToImage", "bank.observe", set()),
    ("backup", "UploadToImage", "images_named", {"image"}),
    ("restore", "ProveImage", "create_volume", set()),
    ("drill", "CreateVolume", "upload_to_image", set()),
    ("drill", "CreateVolume", "volumes_tagged", {"volume"}),
    ("drill", "CreateVolume", "images_named", {"image"}),
]


@pytest.mark.parametrize(
    ("status", "kind", "after", "verb", "left"),
    sampled([(status, *each) for each in REFUSED_STEPS for status in REFUSALS], 10, unpack=True),
)
def test_a_refusal_under_any_status_has_an_end(kind, after, verb, left, status):
    site = begun(kind, after)
    for _ in range(400):
        site.faults.fail_next(verb, REFUSALS[status]())
    assert_stalled_then_given_up(site, "refused")
    assert held(site) == left == {each.kind for each in site.stored.report.temporaries}


def test_causes_that_alternate_share_one_clock():
    site = begun("backup", "CreateVolume")
    for refusal in islice(cycle(REFUSALS.values()), 400):
        site.faults.fail_next("upload_to_image", refusal())
    assert_stalled_then_given_up(site, "refused")
    assert not held(site)


@pytest.mark.parametrize("devices", [None, {}])
@pytest.mark.parametrize("kind", KINDS)
def test_attempts_that_get_no_further_never_look_like_a_transfer(kind, devices):
    site = begun(kind, "StartTransfer", devices)
    site.transfers.fail_next("BankUnavailable", times=ALWAYS)
    assert_stalled_then_given_up(site, "BankUnavailable", hours=9)
    assert not held(site)


def test_long_attempts_that_get_no_further_end_within_a_day():
    site = begun("backup")
    site.transfers.seconds = 1800
    site.transfers.fail_next("BankFull", times=ALWAYS)
    live(site, 24)
    assert outcome(site).reason == "BankFull" and not held(site)


def test_progress_resets_the_clock():
    site = begun("backup")
    for verb in ("create_volume_from_snapshot", "upload_to_image", "transfer.start"):
        site.faults.fail_next(verb, Unavailable("503"), times=30)  # more than two hours each
    assert_backed_up(run(site))


def test_the_time_without_an_operator_fails_nothing():
    site = begun("backup", "CreateVolume")
    site.faults.fail_next("volumes_tagged", Unavailable("503"), times=4)
    site.reconcile()
    site.clock.advance(3 * 86_400)
    assert_backed_up(run(site))


def test_a_run_that_holds_nothing_waits_for_its_correction():
    site = begun("backup")
    site.faults.fail_next("create_snapshot", Unavailable("503"), times=100)
    assert live(site, 30, poll_seconds=1800)[-1] == ("503", "True")
    assert_backed_up(run(site))


@pytest.mark.parametrize(("failures", "phase"), [(40, Phase.COMPLETED), (ALWAYS, Phase.FAILED)])
@pytest.mark.parametrize("kind", KINDS)
def test_hours_of_work_outlast_half_a_day_of_outage_but_not_a_day(kind, failures, phase):
    site = begun(kind)
    site.transfers.seconds = 10 * 3600
    site.transfers.fail_next("BankUnavailable", times=failures)
    run(site, until=lambda it: "StartTransfer" in it.steps)
    live(site, 10, poll_seconds=600)
    site.transfers.seconds = 10
    live(site, 24, poll_seconds=600)
    assert (outcome(site).phase, outcome(site).final) == (phase, True)


def test_an_error_while_a_long_transfer_is_repeated_does_not_end_it():
    site = begun("restore", "StartTransfer")
    site.transfers.fail_next("PodLost")
    site.transfers.seconds = 30 * 3600
    assert live(site, 29, poll_seconds=600)[-1] == ("data is being transferred", "False")
    site.faults.fail_next("images_named", Unavailable("503"))
    live(site, 2)
    assert outcome(site).reason == "Restored"


def test_an_image_that_took_hours_waits_for_quota_for_hours():
    site = begun("restore", "StartTransfer")
    site.clock.advance(5 * 3600)
    site.faults.fail_next("create_volume", OverQuota("gigabytes"), times=40)
    assert outcome(run(site)).reason == "Restored"


@pytest.mark.parametrize(("moves", "reason"), [(True, "Committed"), (False, "NoTransferSlot")])
def test_a_queue_is_never_stalled_and_is_left_only_if_it_stands(moves, reason):
    site = begun("backup", "UploadToImage")
    for position in range(60, 0, -1):
        site.faults.fail_next("transfer.start", Unavailable(f"{position * moves}", reason="NoTransferSlot"))
    assert {stalled for _, stalled in live(site, 36, poll_seconds=1800)} == {"False"}
    assert outcome(site).reason == reason and not held(site)


@pytest.mark.parametrize("minutes", [6, 120])
@pytest.mark.parametrize("transport", [Transport.AUTO, Transport.DEVICE])
@pytest.mark.parametrize("kind", KINDS)
def test_hours_of_work_on_a_device_outlast_a_lost_node(kind, transport, minutes):
    site = begun(kind, "StartTransfer", {}, transport=transport)
    devices = site.transfers.devices
    site.transfers.fail_next("PodLost")
    site.clock.advance(5 * 3600)
    run(site, until=lambda it: "ForgetTransfer" in it.steps)
    devices.attach_problem = "Multi-Attach error"
    assert "Multi-Attach" in live(site, minutes / 60, poll_seconds=30)[-1][0]
    devices.attach_problem = ""
    devices.attach(devices.volume_id)
    assert outcome(run(site)).phase is Phase.COMPLETED
    assert (site.stored.record.state.transport, site.transfers.attempts) == (Transport.DEVICE, [1, 2])


@pytest.mark.parametrize("attach_problem", ["", "the driver refuses"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_driver_that_never_confirms_a_detach_holds_only_its_persistent_volume(kind, attach_problem):
    site = begun(kind, devices={"attach_problem": attach_problem, "confirms_detach": False})
    live(site, 1.5, poll_seconds=30)
    assert (told(site, "Ready").status, told(site, "CleanedUp").reason) == ("True", "CleanUpFailing")
    assert "CSI driver" in told(site, "CleanedUp").message
    assert held(site) == ({"volume"} if kind == "restore" else set())
    site.stored.delete()
    assert run(site).stored.gone


@pytest.mark.parametrize("kind", KINDS)
def test_a_volume_that_stays_deleting_is_named(kind):
    site = begun(kind, "CreateVolume")
    volume = [*site.cloud.volumes.values()][-1]
    volume.status, volume.next = "deleting", []
    assert_stalled_then_given_up(site, volume.id)
    assert "image" not in held(site) and volume.id in told(site, "CleanedUp").message


@pytest.mark.parametrize(("verb", "left"), [("delete_image", {"image"}), ("transfer.cancel", set())])
@pytest.mark.parametrize("status", [403, 409, 503])
def test_one_stuck_resource_holds_no_other(verb, left, status):
    site = begun("backup", "Seal")
    site.faults.fail_next(verb, REFUSALS[status](), times=ALWAYS)
    live(site, 1)
    assert held(site) == left
    assert (told(site, "Ready").status, told(site, "CleanedUp").reason) == ("True", "CleanUpFailing")


def unbound():
    site = begun("restore", pvc=PvcRequest("data"))
    site.pvcs.bind_seconds = 1e9
    return run(site, until=lambda it: "CreateClaim" in it.steps)


def test_a_pvc_that_never_binds_costs_the_image_and_not_the_restored_volume():
    site = unbound()
    live(site, 1)
    assert {stalled for _, stalled in live(site, 30, poll_seconds=1800)} == {"True"}
    assert "PersistentVolumeClaim data" in told(site, "Ready").message
    assert (outcome(site), held(site)) == (None, {"volume"})


@pytest.mark.parametrize("verb", ["volumes_tagged", "create_pvc"])
def test_a_finished_volume_outlasts_a_long_outage(verb):
    site = begun("restore", "CreateVolume", pvc=PvcRequest("data"))
    site.faults.fail_next(verb, Unavailable("503"), times=60)
    site.faults.fail_next("set_bootable", Unavailable("503"))
    live(site, 12)
    assert (outcome(site).reason, held(site)) == ("Restored", {"volume"})


def test_a_job_with_a_device_outlasts_an_outage_of_cinders_api():
    site = begun("backup", devices={})
    site.transfers.seconds = 10 * 3600
    live(run(site, until=lambda it: "StartTransfer" in it.steps), 0.05)
    site.faults.fail_next("snapshots_tagged", Unavailable("503"), times=105)
    live(site, 13)
    assert outcome(site).reason == "Committed"


@pytest.mark.parametrize("is_seen", [True, False])
def test_a_restored_volume_that_may_be_in_use_is_never_given_up(is_seen):
    site = unbound()
    [volume] = site.cloud.volumes.values()
    volume.status = "in-use"
    site.faults.fail_next("images_named", Unavailable("503"), times=0 if is_seen else ALWAYS)
    assert live(site, 48, poll_seconds=1800)[-1][1] == "True"
    assert outcome(site) is None


def test_a_drill_that_cannot_read_glance_still_deletes_only_its_own_volume():
    site = begun("drill", "CreateVolume")
    [scratch] = site.cloud.volumes.values()
    site.cloud.volumes["copy"] = replace(scratch, id="copy", name="mine", status="available", next=[])
    site.faults.fail_next("images_named", Unavailable("503"), times=ALWAYS)
    live(site, 5)
    assert held(site) == {"copy", "image"}


@pytest.mark.parametrize("first", [None, InvalidSpec("is too long"), OverQuota("too many properties")])
def test_a_boot_volume_is_backed_up_with_properties_that_glance_refuses(first):
    site, properties = BackupSimulation(), {"stores": "ceph", "os_type": "linux"}
    site.cloud.volumes["source"].image_metadata.update(properties)
    site.faults.fail_next("upload_to_image", first, times=first is not None)
    assert_backed_up(run(site))
    [session] = site.bank.sessions.values()
    assert session.source.image_metadata == site.cloud.volumes["source"].image_metadata == properties


def test_a_property_that_cannot_be_removed_fails_the_backup():
    site = BackupSimulation()
    site.cloud.volumes["source"].image_metadata["stores"] = "ceph"
    site.faults.fail_next("delete_image_metadata", Unsupported("protected"), times=ALWAYS)
    assert outcome(run(site)).reason == "ImagePropertyProtected" and "stores" in outcome(site).message
    assert not held(site)
