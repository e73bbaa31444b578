"""Tests the limits on volumes and running backups of a policy."""

from cinderbank.policy.volume_selection import VOLUME_LABEL
from tests.unit.controllers.policy.test_reconciler import BACKUPS, HOUR, PolicyOperator
from tests.unit.policy.children import volume, volume_id


def of(house: PolicyOperator, number: int) -> int:
    labels = (c["metadata"]["labels"][VOLUME_LABEL] for c in house.children())
    return sum(1 for each in labels if each == volume_id(number))


def test_a_schedule_that_is_faster_than_its_backups_is_bounded() -> None:
    house = PolicyOperator(schedule="* * * * *")
    for _ in range(5):
        house.clock.advance(60)
        house.settle()
    assert len(house.children()) == 3
    assert "still running: 3" in str(house.status["conditions"])
    house.end()
    house.clock.advance(60)
    house.settle()
    assert len(house.children()) == 6, "it goes on by itself"


def test_one_volume_that_hangs_leaves_the_others_alone() -> None:
    house = PolicyOperator(schedule="@hourly")
    for _ in range(4):
        house.clock.advance(HOUR)
        house.settle()
        hangs = [c for c in house.children() if c["metadata"]["labels"][VOLUME_LABEL] == volume_id(1)]
        house.end()
        for raw in hangs:
            raw.pop("status", None)
            house.kube.put(f"{BACKUPS}/{raw['metadata']['name']}", raw)
    assert (of(house, 1), of(house, 2)) == (1, 4)


def test_a_selector_that_matches_far_more_is_told_and_what_was_protected_stays_so() -> None:
    house = PolicyOperator(rpo="26h", maxVolumes=4, retention={"keepLast": 1})
    house.clouds.found = [volume(n) for n in (7, 8, 9)]
    house.days(1)
    house.clouds.found = [volume(n) for n in range(12)]
    house.clock.advance(24 * HOUR)
    house.runs.objects._volumes._entries.clear()
    house.settle()
    assert sorted(n for n in range(12) if of(house, n)) == [0, 7, 8, 9]
    house.end()
    house.settle()
    assert house.condition("Stalled") == ("True", "TooManyVolumes")
    told = str(house.status["conditions"])
    assert "12 volumes" in told and "spec.maxVolumes is 4" in told and "8 of them" in told
    assert (house.status["volumesSelected"], house.status["volumesCovered"]) == (12, 4)
    assert house.status["unprotected"]["count"] == 8
    assert of(house, 7) == 2 and "deletionTimestamp" in str(house.children()), "retention goes on"
    house.clock.advance(3 * HOUR)
    house.reconcile()
    assert house.condition("RPOMet") == ("False", "TooOld")
    house.change(maxVolumes=12, trigger="all of them")
    house.settle()
    assert all(of(house, n) for n in range(12))
    assert house.condition("Stalled")[0] == "False"


def test_a_thousand_volumes_are_no_slip() -> None:
    house = PolicyOperator()
    house.clouds.found = [volume(n) for n in range(1000)]
    house.reconcile()
    assert house.condition("Ready") == ("True", "OnSchedule")
    house.clouds.found.append(volume(1000))
    house.runs.objects._volumes._entries.clear()
    house.reconcile()
    assert house.condition("Ready") == ("False", "TooManyVolumes")
