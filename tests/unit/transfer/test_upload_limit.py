"""Tests how many uploads run in parallel, and how a busy store reduces them."""

from __future__ import annotations

import threading

import pytest

from cinderbank.bank.store.concurrency import MIN_REQUESTS, RECOVERY_SECONDS
from cinderbank.transfer.pipeline import MAX_CHUNKS_IN_FLIGHT, SLOW_DOWN_WINDOW_SECONDS, UploadSlots


class Clock:
    now = 100.0

    def __call__(self) -> float:
        return self.now


def test_a_refusal_halves_it_once_for_all_that_were_on_their_way() -> None:
    clock = Clock()
    slots = UploadSlots(clock=clock)
    for _ in range(MAX_CHUNKS_IN_FLIGHT):
        slots.slow_down()
    assert slots.limit == MAX_CHUNKS_IN_FLIGHT // 2
    for _ in range(10):
        clock.now += SLOW_DOWN_WINDOW_SECONDS
        slots.slow_down()
    assert slots.limit == MIN_REQUESTS


def test_without_refusals_it_grows_by_one_to_what_it_was() -> None:
    clock = Clock()
    slots = UploadSlots(4, clock)
    slots.slow_down()
    seen = []
    for _ in range(8):
        clock.now += RECOVERY_SECONDS / 2
        with slots.slot():
            pass
        seen.append(slots.limit)
    assert seen == [2, 3, 3, 4, 4, 4, 4, 4]


def test_a_refusal_never_adds_a_slot() -> None:
    slots = UploadSlots(1)
    slots.slow_down()
    assert slots.limit == 1


def test_slots_never_let_in_more_and_let_in_all() -> None:
    slots = UploadSlots(3)
    inside, most_inside = 0, 0
    lock, meeting = threading.Lock(), threading.Barrier(3)

    def upload() -> None:
        nonlocal inside, most_inside
        with slots.slot():
            with lock:
                inside += 1
                most_inside = max(most_inside, inside)
            meeting.wait(timeout=30)  # three are in at once, or this breaks
            with lock:
                inside -= 1

    threads = [threading.Thread(target=upload) for _ in range(9)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert most_inside == 3
    assert not meeting.broken


def test_an_upload_that_fails_gives_its_slot_back() -> None:
    slots = UploadSlots(1)
    for _ in range(3):
        with pytest.raises(OSError, match="away"), slots.slot():
            raise OSError("away")
    with slots.slot():
        pass
