"""A delta restore gives the same volume as a full one, and leaves the old volume alone, whatever fails."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank import lineage
from cinderbank.errors import Conflict, Forbidden, OutcomeUnknown, Unavailable
from cinderbank.facts import DELTA_NOT_USED
from cinderbank.restore.placement import PlacementRequest
from cinderbank.restore.steps import OnDelete
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_TAG
from cinderbank.runs.state import Phase, Transport
from tests.builders import BACKUP_ID
from tests.crash import test_ceph
from tests.crash.simulation import OLD, crash_points, run
from tests.crash.test_ceph import after, last_status
from tests.crash.test_devices import assert_done, assert_failed
from tests.fakes.cinder import FakeCinder

PROPERTIES = {"bootable": True, "image_metadata": {"os_distro": "other"}, "metadata": {"ransom": "pay"}}


def site(transport="Ceph", old=None, cluster="same project", **request):
    made = test_ceph.site("restore", cluster=cluster, delta=True, **request)
    if transport != "Auto":
        made.request(transport=Transport(transport))
    made.old = made.cloud.add_volume("old", **{"content": "newer", "status": "in-use", **PROPERTIES, **(old or {})})
    return made


def finish(simulation):
    """Run to the end, and remove the unchanged old volume. Returns the persisted state."""
    before = repr(simulation.old.facts()), simulation.old.content

    def check():
        assert (repr(simulation.old.facts()), simulation.old.content) == before
        others = (each for each in simulation.cloud.volumes.values() if each is not simulation.old)
        assert all(each.content == "data" or each.name.startswith("cinderbank-") for each in others)

    run(simulation, each=check)
    del simulation.cloud.volumes["old"]
    return simulation.stored.record.state


def why_full(state):
    [message] = [each.message for each in state.placement.warnings if each.reason == DELTA_NOT_USED]
    assert state.delta_from is None and message in state.outcome.message
    return message


FAULTS = {
    "none": lambda it: None,
    "refused": lambda it: it.faults.fail_next("clone_volume", Forbidden("refused by the policy"), times=9),
    "status error": lambda it: it.cloud.turn_out("volume", "error"),
    DELTA_NOT_USED: lambda it: it.transfers.fail_next(DELTA_NOT_USED, retryable=False),
    "DeviceFailed": lambda it: it.transfers.fail_next("DeviceFailed"),
    "DeviceUnusable": lambda it: it.transfers.fail_next("DeviceUnusable", retryable=False),
    "detaching": lambda it: setattr(it.old, "status", "detaching"),
    "retyped": lambda it: setattr(after("PinBackup", it).old, "volume_type", "slow"),
    "NoProgress": lambda it: it.transfers.fail_next("NoProgress"),
}
PATHS = [("Ceph", "same project"), ("Device", "same project"), ("Device", "other project")]


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(("transport", "cluster"), PATHS)
def test_a_clone_that_fails_is_replaced_without_a_retry_or_more_quota(transport, cluster, fault):
    simulation = site(transport, cluster=cluster, retry_limit=0)
    simulation.cloud.quotas[""] = {"volumes": 2}
    FAULTS[fault](simulation)
    state = finish(simulation)
    assert assert_done("restore", simulation).transport == transport and not simulation.cloud.over_quota
    source = simulation.cloud.volumes[state.created_volume_id].source_volume_id
    assert last_status("restore", simulation).get("deltaFrom") == source
    assert source == "old" if fault == "none" else fault in why_full(state)


@pytest.mark.parametrize("fault", ["none", "refused", "status error", "DeviceFailed"])
@pytest.mark.parametrize(("transport", "cluster"), PATHS)
def test_a_crash_or_a_cancel_at_every_effect(transport, cluster, fault):
    def prepared(*crashes):
        made = site(transport, cluster=cluster)
        made.faults.crashes = set(crashes)
        FAULTS[fault](made)
        return made

    for point in crash_points(range(run(prepared()).faults.begun), test_ceph.STRIDE):
        crashed, canceled = prepared(point), prepared(point)
        assert bool(finish(crashed).delta_from) == (fault == "none")
        assert_done("restore", crashed)
        run(canceled, until=lambda it, effect=point[0]: it.faults.begun > effect).request(cancel=True)
        if finish(canceled).outcome.phase is Phase.COMPLETED:
            assert_done("restore", canceled)
        else:
            assert_failed(canceled, "Canceled")


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"transport": "Glance"}, "Glance"),
        ({"old": {"project": "other"}}, "lineage"),
        ({"old": {"volume_type": "slow"}}, '"slow"'),
        ({"old": {"availability_zone": "far"}}, '"far"'),
        ({"old": {"size_gib": 2}}, "2 GiB"),
        ({"old": {"encrypted": True}}, "encrypted"),
        ({"old": {"status": "error"}}, "is error"),
        ({"old": {"metadata": {STANDBY_TAG: "team/a", STANDBY_OWNER_TAG: "uid"}}, "delta_from": "old"}, "standby"),
        ({"delta_from": "typo"}, '"typo"'),
        ({"salvage": True}, "salvage"),
    ],
)
def test_the_plan_says_why_a_restore_will_be_a_full_one(changes, why):
    planned, real = finish(site(dry_run=True, **changes)), site(**changes)
    assert why in why_full(planned) == why_full(finish(real))
    assert DELTA_NOT_USED in [each.reason for each in planned.plan.warnings]
    assert_done("restore", real)
    assert "clone_volume" not in real.faults.tried


def test_the_closest_suitable_volume_of_the_lineage_is_chosen():
    def choice(*volume_ids, **request):
        simulation = site(old={"size_gib": 2}, dry_run=True, **request)
        marks = {lineage.RESTORED_FROM: "parent", lineage.ORIGIN: "origin"}
        simulation.bank.sessions[BACKUP_ID].source = replace(OLD, metadata=marks)
        for each in volume_ids:
            simulation.cloud.add_volume(each, name=f"the {each}", metadata={} if each in ("origin", "x") else marks)
        return run(simulation).stored.record.state.delta_from

    assert choice("origin", "parent", "cousin", size_gib=2) == "old"
    assert choice("origin", "parent", "cousin") == "parent"
    assert choice("origin", "cousin", "newer cousin", "x") == "newer cousin"
    assert choice("origin", "x", wanted=PlacementRequest("id-of-ssd")) == "origin"
    assert choice("origin", "x", delta_from="the x") == choice("x", delta_from="X") == "x"
    assert choice("x") is None


def test_a_type_that_this_site_lacks_is_replaced_by_that_of_the_old_volume():
    simulation = site(old={"volume_type": "slow"})
    simulation.bank.sessions[BACKUP_ID].source = replace(OLD, volume_type="only at the other site")
    state = finish(simulation)
    assert (state.delta_from, state.placement.volume_type, state.placement.warnings) == ("old", "slow", ())


@pytest.mark.parametrize("error", [Unavailable("down"), OutcomeUnknown("no response"), Conflict("it is detaching")])
def test_an_outage_does_not_cause_a_full_restore(error):
    simulation = site()
    simulation.faults.fail_next("clone_volume", error)
    simulation.transfers.fail_next("BankUnavailable")
    simulation.transfers.fail_next("TransferDied")
    assert finish(simulation).delta_from == "old"
    assert_done("restore", simulation)


@pytest.mark.parametrize(("cluster", "source"), [("same project", "old"), ("no slot", None)])
def test_a_volume_outside_ceph_is_cloned_for_a_device_but_not_for_glance(cluster, source):
    simulation = site("Auto", cluster=cluster)
    simulation.transfers.ceph_failure = test_ceph.UNUSABLE
    assert finish(simulation).delta_from == source
    assert_done("restore", simulation)


@pytest.mark.parametrize("transport", ["Auto", "Device"])
def test_a_clone_that_cannot_be_attached_is_replaced_by_an_empty_volume(transport):
    simulation = site(transport, cluster="no slot")
    simulation.ceph = None
    after("DeleteVolume", simulation).transfers.devices.attach_problem = ""
    assert "max volume count" in why_full(finish(simulation))
    assert assert_done("restore", simulation).transport is Transport.DEVICE


def test_the_job_gets_the_parent_from_cinder_and_not_from_the_status():
    simulation = after("CloneVolume", site())
    test_ceph.edit(simulation, delta_from="forged")
    finish(simulation)
    assert [each.clone_of for each in simulation.transfers.in_ceph] == ["old"]


def test_a_clone_that_somebody_has_attached_reaches_no_ceph_job():
    simulation = after("CloneVolume", site())
    _, clone = simulation.cloud.volumes.values()
    clone.status, clone.next = "in-use", [(simulation.cloud.after(30), "available")]
    finish(simulation)
    assert clone.id not in [each.volume_id for each in simulation.transfers.in_ceph] and clone.content == "newer"


def test_the_status_says_that_the_backend_keeps_a_volume_with_a_clone():
    simulation = site(on_delete=OnDelete.DELETE)
    volume_id, cloud = finish(simulation).created_volume_id, simulation.cloud
    cloud.keeps_cloned_volumes = True
    clone = FakeCinder(cloud).clone_volume(volume_id, name="", description="", size_gib=1, metadata={})
    simulation.stored.delete()
    began = simulation.clock.now()
    run(simulation, until=lambda it: "until its clones" in it.stored.reports[-1].conditions[0].message)
    assert simulation.clock.now() - began < timedelta(minutes=30)
    del cloud.volumes[clone.id]
    assert run(simulation).stored.gone and not cloud.volumes
