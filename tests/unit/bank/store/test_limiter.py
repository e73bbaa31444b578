"""Tests how many requests a limiter lets run at once, and how a busy store reduces them."""

import threading

import pytest

from cinderbank.bank.store.concurrency import MIN_REQUESTS, RECOVERY_SECONDS
from cinderbank.bank.store.limiter import RequestLimiter


class Clock:
    now = 100.0

    def __call__(self) -> float:
        return self.now


def refuse_one_request(limiter):
    with limiter.request() as outcome:
        outcome.is_slow_down = True


def test_after_a_refusal_the_limit_grows_by_one_to_what_it_was() -> None:
    clock = Clock()
    limiter = RequestLimiter(4, clock=clock)
    refuse_one_request(limiter)
    assert limiter.state.allowed == MIN_REQUESTS
    seen = []
    for _ in range(8):
        clock.now += RECOVERY_SECONDS / 2
        with limiter.request():
            pass
        seen.append(limiter.state.allowed)
    assert seen == [1, 2, 2, 3, 3, 4, 4, 4]


def test_a_refusal_never_adds_a_slot() -> None:
    limiter = RequestLimiter(1)
    refuse_one_request(limiter)
    assert limiter.state.allowed == 1


def test_slots_never_let_in_more_and_let_in_all() -> None:
    limiter = RequestLimiter(3)
    inside, max_inside = 0, 0
    lock, meeting = threading.Lock(), threading.Barrier(3)

    def upload() -> None:
        nonlocal inside, max_inside
        with limiter.request():
            with lock:
                inside += 1
                max_inside = max(max_inside, inside)
            meeting.wait(timeout=30)  # three are in at once, or this breaks
            with lock:
                inside -= 1

    threads = [threading.Thread(target=upload) for _ in range(9)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert max_inside == 3
    assert not meeting.broken


def test_an_upload_that_fails_gives_its_slot_back() -> None:
    limiter = RequestLimiter(1)
    for _ in range(3):
        with pytest.raises(OSError, match="away"), limiter.request():
            raise OSError("away")
    with limiter.request():
        pass
