"""Tests the bandwidth limit."""

import pytest

from cinderbank.stores.s3.bandwidth import BURST_SECONDS, PIECE_BYTES, Bandwidth
from cinderbank.stores.s3.store import S3Store
from tests.fakes.s3_server import CREDENTIALS, serving

RATE = 1_000_000


class Time:
    """Only sleeping moves it; what threads sleep side by side passes once."""

    def __init__(self) -> None:
        self.now = 0.0
        self.slept: list[float] = []

    def clock(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        self.now += seconds


def limited(rate: int = RATE) -> tuple[Bandwidth, Time]:
    time = Time()
    return Bandwidth(rate, time.clock, time.sleep), time


def test_bytes_take_their_time() -> None:
    bandwidth, time = limited()
    for _ in range(100):
        bandwidth.take(50_000)
    assert time.now == pytest.approx(5.0)


def test_what_was_not_used_is_given_later_but_not_more_than_a_burst() -> None:
    bandwidth, time = limited()
    time.now += 3600
    began = time.now
    bandwidth.take(int(RATE * BURST_SECONDS))
    assert time.slept == []
    bandwidth.take(RATE)
    assert time.now - began == pytest.approx(1.0)


def test_all_who_ask_at_once_share_it() -> None:
    """Nobody's sleep has passed yet when the next one asks: each waits behind all before."""
    waits: list[float] = []
    bandwidth = Bandwidth(RATE, lambda: 0.0, waits.append)
    for _ in range(4):
        bandwidth.take(RATE)
    assert waits == pytest.approx([1.0, 2.0, 3.0, 4.0])


def test_a_body_goes_in_pieces_and_stays_the_same() -> None:
    bandwidth, time = limited()
    body = (b"header", bytes(range(256)) * 1000, memoryview(b"tail"), b"")
    pieces = list(bandwidth.pieces(body))
    assert b"".join(pieces) == b"".join(body)
    assert max(map(len, pieces)) == PIECE_BYTES
    assert time.now == pytest.approx(256_010 / RATE)


@pytest.mark.parametrize("rate", [0, -1])
def test_a_bandwidth_that_moves_nothing_is_refused(rate: int) -> None:
    with pytest.raises(ValueError, match="at least 1 byte"):
        Bandwidth(rate)


@pytest.mark.parametrize("is_limited", [False, True])
def test_a_store_sends_and_reads_no_faster(is_limited: bool) -> None:
    bandwidth, time = limited()
    body = bytes(range(256)) * 2000
    with serving() as server:
        store = S3Store(server.location(), CREDENTIALS, bandwidth=bandwidth if is_limited else None)
        assert store.put("key", (body[:40], memoryview(body)[40:]))
        assert time.now == pytest.approx(0.512 if is_limited else 0.0)
        assert store.get("key", len(body)) == body
        assert time.now == pytest.approx(1.024 if is_limited else 0.0)
        store.close()
