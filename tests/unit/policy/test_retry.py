"""A policy repeats failed backups before its next run."""

import pytest

from cinderbank.controllers.policy.reconciler import BATCH_SIZE, PolicyReconciler
from cinderbank.errors import Forbidden
from tests.unit.controllers.policy.test_reconciler import HOUR, POLICIES, PolicyOperator
from tests.unit.controllers.policy.test_servers import with_servers
from tests.unit.policy.children import volume
from tests.unit.policy.failing_runs import HOOKED, finish, kept, later, run_daily, running


@pytest.mark.parametrize("forgets", [False, True])
def test_three_repeats_with_growing_waits(forgets):
    house, minutes = PolicyOperator(retention={"failedLast": 0}), []
    run_daily(house, 1, {2})
    assert house.status["nextRepeatTime"] == "2026-11-23T12:10:00Z"
    for minute in range(10, 24 * 60, 10):
        if forgets:
            del house.kube.objects[f"{POLICIES}/nightly"]["status"]
        later(house, 600)
        minutes += [minute] * len(running(house))
        finish(house, {2})
    assert minutes == [10, 50, 210]
    assert house.condition("Stalled") == ("True", "BackupsFailed")


@pytest.mark.parametrize(
    ("spec", "expected"),
    [({}, {2}), ({"selector": {"servers": {"names": ["*"]}}}, {1, 2}), ({"template": HOOKED}, {1, 2, 3})],
)
def test_volumes_that_need_each_other_are_repeated_together(spec, expected):
    house = with_servers(rpo="26h", **spec)
    run_daily(house, 1, {2})
    assert house.condition("BackupsSucceeded") == ("False", "BackupsFailed")
    later(house)
    assert running(house).keys() == expected
    assert not any(each["spec"].get("set", {}).get("partial") for each in house.children())
    finish(house)
    assert (house.condition("Ready"), house.condition("RPOMet")[0]) == (("True", "OnSchedule"), "True")


@pytest.mark.parametrize(
    ("spec", "phase"),
    [
        ({}, "Canceled"),
        ({"suspend": True}, "Failed"),
        ({"repeat": {"limit": 0}}, "Failed"),
        ({"schedule": "1 13 * * *"}, "Failed"),
    ],
)
def test_when_nothing_is_repeated(spec, phase):
    house = PolicyOperator()
    run_daily(house, 1, {2}, phase=phase)
    house.change(**spec)
    later(house, HOUR + 30)
    assert not running(house)


def test_repeats_displace_no_day_and_do_not_pile_up():
    house = PolicyOperator(template=HOOKED, retention={"keepLast": 3})
    later(house, 24 * HOUR)
    for _ in range(5):
        for _ in range(4):
            assert len(running(house)) == 3
            finish(house, {2})
            later(house, 3 * HOUR)
        days_kept, staying = kept(house), [c for c in house.children() if "deletionTimestamp" not in c["metadata"]]
        later(house, 12 * HOUR)
    assert (days_kept, len(staying)) == ([3, 4, 5], 9)


def test_a_repeat_continues_after_a_restart():
    house = PolicyOperator(template=HOOKED)
    house.clouds.found = [volume(n) for n in range(BATCH_SIZE + 5)]
    run_daily(house, 1, {2})
    house.clock.advance(HOUR)
    house.reconcile()
    house.runs = PolicyReconciler(house.context)
    later(house)
    sets = [each["spec"]["set"] for each in running(house).values()]
    assert sets == [{"name": sets[0]["name"], "size": BATCH_SIZE + 5}] * (BATCH_SIZE + 5)


def test_a_refused_repeat_is_not_tried_without_end():
    house = PolicyOperator()
    run_daily(house, 1, {2})
    house.kube.failing["create"] = Forbidden("quota")
    for _ in range(5):
        later(house)
    assert house.said.count("BackupsRepeated") == 1
    assert house.condition("BackupsMade") == ("False", "Forbidden")


@pytest.mark.parametrize(("phase", "repeated"), [("Completed", set()), ("Failed", {1, 2, 3})])
def test_a_clean_up_that_keeps_failing_holds_nothing_up(phase, repeated):
    house = PolicyOperator(trigger="now")
    house.settle()
    left = {"type": "CleanedUp", "status": "False", "reason": "CleanUpFailing"}
    house.end("CleaningUp", outcome={"phase": phase, "final": False}, conditions=[left])
    later(house)
    assert (running(house).keys(), house.status["volumesCovered"]) == (repeated, 3 - len(repeated))
