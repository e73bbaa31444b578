"""Heartbeats in the background."""

import threading

from cinderbank.bank.data.heartbeats import send_heartbeats
from cinderbank.errors import Unavailable


def test_they_go_on_after_a_failure_and_end_with_the_block(caplog):
    calls, twice = [], threading.Event()

    def write():
        calls.append(threading.current_thread())
        if len(calls) == 1:
            raise Unavailable("the store is away")
        twice.set()

    with send_heartbeats(write, every_seconds=0.001):
        assert twice.wait(60)
    assert not calls[0].is_alive()
    assert "the store is away" in caplog.text
