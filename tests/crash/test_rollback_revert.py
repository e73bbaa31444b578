"""A rollback that is stuck or canceled gives its whole set the old volumes back, unless a Pod has started on a new one."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import count, product

import pytest

from cinderbank.errors import AuthRefused, Conflict, Forbidden, Unavailable
from cinderbank.restore.pvc_state import RollbackDecision
from cinderbank.runs.pvc.interface import PodFacts, RollbackChecks
from tests.crash.rollbacks import condition, outcomes
from tests.crash.test_rollback import (
    PVCS,
    assert_handed_back,
    assert_put_back,
    assert_replaced,
    assert_untouched,
    copy_of,
    installed,
    volumes,
)
from tests.sweeps import sample_and_all, sampled


def begun(undoes=False, lag=1, **options):
    site = installed(lag, **options)
    if undoes:
        site.rollback("back", *PVCS)
        site.run()
        site.steps.clear()
    site.had = volumes(site)
    site.rollback("swap", *PVCS, undoes="back" * undoes)
    site.run(until=lambda: "HoldClaim" in site.steps)
    return site


def members(site):
    return list(site.restores.values())[-3:]


def new_volume(member):
    return member.record.state.pvc.persistent_volume


def decisions(site):
    return {each.record.state.rollback.decision for each in members(site)}


@pytest.mark.parametrize("undoes", [False, True], ids=["replace", "undo"])
@pytest.mark.parametrize("stride", sample_and_all(13, 1))
def test_a_pvc_that_is_not_bound_in_time_reverts_its_set_despite_a_kill_at_any_effect(undoes, stride):
    before = begun(undoes)
    before.pvcs.unbindable = new_volume(members(before)[1])
    before.run(until=lambda: RollbackDecision.WITHDRAWING in decisions(before))
    for number in count(stride // 2, stride):
        site = copy_of(before)
        site.faults.crashes = {(site.faults.begun + number, "after")}
        assert site.run() and outcomes(members(site)) == ["SwapReverted"] * 3, number
        assert_put_back(site, site.had)
        if not site.crashes:
            break
    assert number > 20
    site.pvcs.unbindable = ""
    again = site.rollback("again", *PVCS, undoes="back" * undoes)
    assert site.run() and outcomes(again) == ["Undone" if undoes else "Replaced"] * 3


@pytest.mark.parametrize(("undoes", "lag", "makes_pvcs"), sampled(product([0, 1], [0, 6], [0, 1]), 1, unpack=True))
def test_a_cancel_at_any_step_ends_with_all_old_volumes_or_all_new_ones(undoes, lag, makes_pvcs):
    going, seen = begun(undoes, lag, makes_pvcs=makes_pvcs), set()
    while not members(going)[1].record.state.outcome:
        site = copy_of(going)
        site.edit(members(site)[1], cancel=True)
        assert site.run()
        seen.add(decision := decisions(site).pop())
        assert decisions(site) == {decision}
        if decision is RollbackDecision.REVERTING:
            assert outcomes(members(site)) == ["SwapReverted", "Canceled", "SwapReverted"]
            assert_put_back(site, site.had)
        else:
            assert [site.pvcs.pvcs[each].volume_name for each in PVCS] == [*map(new_volume, members(site))]
            assert len(site.cloud.volumes) == 6 and len(site.pvcs.pods) == 2 and not site.pvcs.mixed
            assert_handed_back(site.pvcs)
        going.run(until=lambda: going.steps[-1] != "Wait")
    assert seen == {RollbackDecision.REVERTING, RollbackDecision.CONFIRMED}


def test_nothing_is_put_back_once_a_pod_has_started_on_a_new_volume():
    site = begun(makes_pvcs=False)
    site.pvcs.unbindable = new_volume(members(site)[1])
    assert not site.run(seconds=900) and list(site.pvcs.pods) == ["db1"]
    site.edit(members(site)[1], cancel=True)
    assert not site.run(seconds=900) and decisions(site) == {RollbackDecision.CONFIRMED}
    site.pvcs.unbindable = ""
    assert site.run()
    assert_replaced(site, members(site))
    assert "too late to cancel" in members(site)[1].record.state.outcome.message


def test_a_pod_that_is_scheduled_just_before_its_new_pvc_is_deleted_moves_the_set_forward():
    site = begun()
    app, delete = site.pvcs, site.pvcs.delete_pvc
    app.unbindable = new_volume(members(site)[1])
    site.run(until=lambda: RollbackDecision.WITHDRAWING in decisions(site))

    def schedule_first(name, *more):
        if name == "data-1":
            app.pods["db1"], app.unbindable = (PodFacts("db1", "late"), (name,)), ""
        delete(name, *more)

    app.delete_pvc = schedule_first
    assert site.run() and "ReopenVolume" in site.steps and outcomes(members(site)) == ["Replaced"] * 3
    new = [each.record.state.created_volume_id for each in members(site)]
    assert volumes(site) == new == [each for _, of in sorted(app.starts[2:]) for each in of]
    assert_handed_back(app)


def test_a_new_volume_that_is_deleted_in_cinder_reverts_the_set():
    site = begun()
    site.run(until=lambda: "StopPods" in site.steps)
    del site.cloud.volumes[members(site)[2].record.state.created_volume_id]
    assert site.run() and outcomes(members(site)) == ["SwapReverted"] * 3
    assert_put_back(site)


@pytest.mark.parametrize(("grace_seconds", "reason"), [(30, "SwapReverted"), (1800, "Replaced")])
def test_a_pod_may_use_its_grace_period_and_after_that_keeps_no_other_pod_down(grace_seconds, reason):
    site = begun(makes_pvcs=False)
    pod, pvcs = site.pvcs.pods["db1"]
    site.pvcs.pods["db1"] = replace(pod, grace_seconds=grace_seconds), pvcs
    site.pvcs._ends[pod.uid] = site.clock.now() + timedelta(seconds=1200)
    assert not site.run(seconds=900) and ("db0" in site.pvcs.pods) == (reason == "SwapReverted")
    assert site.run() and outcomes(members(site)) == [reason] * 3


def test_an_outage_of_the_operator_is_no_reason_to_revert():
    site = begun()
    site.run(until=lambda: "StopPods" in site.steps)
    site.pvcs.pods_using("")
    site.clock.advance(3600)
    assert site.run()
    assert_replaced(site, members(site))


def test_a_finalizer_that_appears_after_the_commit_keeps_its_pvc_from_being_deleted():
    site = begun()
    app = site.pvcs
    uid, theirs = app.pvcs["data-1"].uid, ("example.org/keep",)
    app.pvcs["data-1"] = replace(app.pvcs["data-1"], finalizers=theirs)
    assert site.run() and outcomes(members(site)) == ["SwapReverted"] * 3
    assert (app.pvcs["data-1"].uid, app.pvcs["data-1"].finalizers) == (uid, theirs)
    app.pvcs["data-1"] = replace(app.pvcs["data-1"], finalizers=())
    assert_put_back(site)


@pytest.mark.parametrize("is_brief", [True, False])
@pytest.mark.parametrize("trouble", ["SwapBlocked", "ReplaceForbidden"], ids=["webhook-down", "no-guard"])
def test_an_obstacle_after_the_transfer_delays_the_rollback_and_then_fails_it(trouble, is_brief):
    site = installed()
    [back], usual = site.rollback("back", "data-1"), site.pvcs.checks
    site.run(until=lambda: "StartTransfer" in site.steps)
    if trouble == "SwapBlocked":
        site.faults.fail_next("check_rollback", Unavailable("failed calling webhook"), times=10 if is_brief else 1000)
    else:
        site.pvcs.checks = RollbackChecks(is_guarded=False)
        site.run(seconds=200 if is_brief else 3600)
        site.pvcs.checks = usual
    assert site.run() and outcomes([back]) == ["Replaced" if is_brief else trouble]
    if not is_brief:
        assert_untouched(site)


@pytest.mark.parametrize("loss", ["guard", "RBAC", "old volume"])
def test_a_set_that_has_lost_its_way_back_goes_forward_despite_a_cancel(loss):
    site = begun()
    site.run(until=lambda: ("ReleaseClaim" if loss == "old volume" else "CloseClaim") in site.steps)
    if loss == "old volume":
        del site.pvcs.volumes[site.first[2]]
    else:
        site.has_guard, site.pvcs.checks, site.pvcs.bind_seconds = False, RollbackChecks(), 0
    if loss == "RBAC":
        site.faults.fail_next("check_rollback", Forbidden("no list", reason="ReplaceForbidden"), times=1000)
    site.edit(members(site)[2], cancel=True)
    assert site.run() and outcomes(members(site)) == ["Replaced"] * 3
    assert len(site.pvcs.pods) == 2 and not site.pvcs.mixed and site.pvcs.provisioned == site.first


def test_a_pvc_that_is_deleted_while_it_waits_for_its_set_is_created_by_the_rollback():
    site = installed()
    [first] = site.rollback("back", "data-1", size=3)
    site.run(seconds=300)
    del site.pvcs.pods["db1"]
    site.pvcs.delete_pvc("data-1", site.pvcs.pvcs["data-1"].uid)
    site.run(seconds=300)
    others = site.rollback("back", *PVCS[:2], size=3)
    assert site.run()
    assert_replaced(site, [*others, first])
    assert site.pvcs.pvcs["data-1"].fields == '{"resources": {}}'


def test_a_cancel_does_not_lift_the_guard_of_a_pvc_that_would_get_an_empty_volume():
    site = begun()
    site.run(until=lambda: "data-1" not in site.pvcs.pvcs)
    broken = members(site)[2]
    del site.pvcs.volumes[site.first[2]], site.cloud.volumes[broken.record.state.created_volume_id]
    site.edit(broken, cancel=True)
    assert not site.run(seconds=900) and condition(broken, "Stalled").reason == "SwapBroken"
    assert "data-1" not in site.pvcs.pvcs


def test_one_conflict_after_a_long_wait_for_the_set_reverts_nothing():
    site = begun()
    pod, pvcs = site.pvcs.pods["db1"]
    site.pvcs.pods["db1"] = replace(pod, grace_seconds=1800), pvcs
    site.pvcs._ends[pod.uid] = site.clock.now() + timedelta(seconds=400)
    site.run(seconds=350)
    site.faults.fail_next("hold_pvc", Conflict("changed"), times=3)
    assert site.run()
    assert_replaced(site, members(site))


@pytest.mark.parametrize(
    "change", [{"finalizers": ("example.org/keep",)}, {"ends_at": datetime(2020, 1, 1, tzinfo=UTC)}]
)
def test_a_pod_that_may_never_end_stops_the_plan(change):
    site = installed()
    pod, pvcs = site.pvcs.pods["db1"]
    site.pvcs.pods["db1"] = replace(pod, **change), pvcs
    back = site.rollback("back", "data-1")
    assert site.run() and outcomes(back) == ["SwapBlocked"]
    assert_untouched(site)


@pytest.mark.parametrize("cancels", [True, False])
def test_a_put_back_needs_no_cloud(cancels):
    site = begun()
    site.run(until=lambda: "StopPods" in site.steps)
    site.faults.fail_next("volumes_tagged", AuthRefused("401"), times=1000)
    site.edit(members(site)[0], cancel=cancels)
    site.run(seconds=120 if cancels else 1800)
    assert volumes(site) == site.first and len(site.pvcs.pods) == 2
