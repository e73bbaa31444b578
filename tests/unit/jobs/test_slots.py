"""Tests who gets a free job slot. Both runners use these rules."""

import pytest

from cinderbank.errors import Unavailable
from cinderbank.jobs.job import CHECK, TRANSFER, RunningJob, RunningJobs, Slots
from tests.unit.jobs.test_processes import ACCESS


def waiting(running: RunningJobs, *keys: str) -> Slots[str]:
    """The first letter of a key is its namespace."""
    slots = Slots[str](CHECK, 1, lambda key: key[0])
    for key in keys:
        with pytest.raises(Unavailable):
            slots.take(key, ACCESS, running)
    return slots


def test_a_free_slot_is_for_the_one_that_has_waited_longest() -> None:
    slots = waiting([("a", ())], "a1", "a2")
    for key, position in (("a3", 3), ("a2", 2)):
        with pytest.raises(Unavailable, match=f"position {position} in the queue"):
            slots.take(key, ACCESS, [])
    assert (slots.offer([]), slots.offer([])) == (["a1"], [])
    slots.take("a1", ACCESS, [])


def test_namespaces_with_many_older_objects_do_not_keep_another_waiting() -> None:
    slots = waiting([("a", ()), ("b", ())], "a1", "a2", "c1")
    slots.take("a1", ACCESS, [("b", ())])
    assert slots.offer([("b", ())]) == ["c1"]


def test_spare_slots_are_for_other_namespaces() -> None:
    slots, running = Slots[str](CHECK, 1, lambda key: key[0], spare=8), [("a", ()), ("b", ())]
    slots.take("c1", ACCESS, running)
    with pytest.raises(Unavailable, match="all 1 check slots"):
        slots.take("a1", ACCESS, running)


def _start_all(slots: Slots[str], keys: list[str], running: list[RunningJob]) -> int:
    """Return how many of the jobs start."""
    started = 0
    for key in keys:
        try:
            slots.take(key, ACCESS, running)
        except Unavailable:
            continue
        running.append(slots.job_of(key, ACCESS))
        started += 1
    return started


@pytest.mark.parametrize(("setting", "backups", "restores"), [(1, 1, 0), (2, 1, 1), (3, 2, 1), (8, 4, 4)])
def test_backups_get_half_of_the_slots_and_restores_the_rest(setting: int, backups: int, restores: int) -> None:
    slots = Slots[str](TRANSFER, setting, lambda key: key[0], is_limited_to_half=lambda key: "backup" in key)
    running: list[RunningJob] = []
    assert _start_all(slots, [f"a-backup-{number}" for number in range(9)], running) == backups
    assert _start_all(slots, [f"a-restore-{number}" for number in range(9)], running) == restores
    assert slots.offer(running) == []
    assert _start_all(slots, ["b-backup"], running) == 1
