"""Tests the bounds for requests and for reading ahead, on simulated lines with a clock of their own."""

from dataclasses import dataclass, field
from math import inf

import pytest

from cinderbank.bank.store import concurrency, resources

MIB = 1 << 20
CHUNK, MINIMUM, MAXIMUM = 4 * MIB, 6, 48
FAR = 0.080


@dataclass
class Restore:
    """Each request takes a round trip, then moves 1 MiB a round trip or its share of the line. Chunks then wait for the
    receiver."""

    round_trip: float
    line_bytes_per_second: float = inf
    receiver_bytes_per_second: float = inf
    store_takes: int = 1000
    known: concurrency.ConcurrencyState = field(default_factory=concurrency.initial_state)
    step: float = 0.01

    def __post_init__(self) -> None:
        self.now, self.waiting, self.delivered, self.refusals = self.round_trip, 0.0, 0.0, 0
        self.known = concurrency.record_success(
            concurrency.record_end(concurrency.record_start(self.known, 0.0, 0), self.now, 0), self.round_trip, 200
        )
        self.requests: list[list[float]] = []
        self.longest = 0.0

    def run(self, seconds: float) -> tuple[int, float]:
        """Return the most chunks in flight, and the bytes per second."""
        maximum, before = 0, self.delivered
        for _ in range(round(seconds / self.step)):
            while self._held() < concurrency.chunks_in_flight([self.known], CHUNK, MINIMUM, MAXIMUM):
                if not concurrency.may_begin(self.known, 0):
                    break
                self.known = concurrency.record_start(self.known, self.now, 0)
                self.requests.append([self.now, CHUNK, self.known.running])
            maximum = max(maximum, self._held())
            self._move()
        return maximum, (self.delivered - before) / seconds

    def _held(self) -> int:
        return len(self.requests) + int(-(-self.waiting // CHUNK))

    def _move(self) -> None:
        self.now += self.step
        moving = [each for each in self.requests if self.now - each[0] > self.round_trip]
        for request in moving:
            began_at, _, at_once = request
            request[1] -= self.step * min(MIB / self.round_trip, self.line_bytes_per_second / len(moving))
            if at_once > self.store_takes:
                self.refusals += 1
                self.known = concurrency.record_end(
                    concurrency.record_slow_down(self.known, self.now, began_at, int(at_once)), self.now, 0
                )
            elif request[1] <= 0:
                self.known = concurrency.record_success(
                    concurrency.record_end(self.known, self.now, 0), self.now - began_at, CHUNK
                )
                self.waiting, self.longest = self.waiting + CHUNK, max(self.longest, self.now - began_at)
            else:
                continue
            self.requests.remove(request)
        taken = min(self.waiting, self.step * self.receiver_bytes_per_second)
        self.waiting, self.delivered = self.waiting - taken, self.delivered + taken


def test_a_distant_store_gets_all_with_its_first_answers() -> None:
    restore = Restore(FAR)
    assert restore.run(4 * FAR)[0] == MINIMUM
    assert restore.run(2 * FAR)[0] == MAXIMUM
    assert restore.run(5)[1] > 32 * CHUNK / (5 * FAR)


@pytest.mark.parametrize(("mib", "fewer"), [(4, 7), (40, 15), (100, 26)])
def test_a_slow_receiver_gets_what_it_takes_from_few_chunks(mib: int, fewer: int) -> None:
    restore = Restore(FAR, receiver_bytes_per_second=mib * MIB, step=0.04)
    restore.run(60)
    maximum, speed = restore.run(10)
    assert maximum <= fewer
    assert speed == pytest.approx(mib * MIB, rel=0.01)


@pytest.mark.parametrize("line", [56 << 10, 300 << 10, MIB, 4 * MIB])
def test_on_a_thin_line_no_request_ends_later_than_it_must(line: int) -> None:
    restore = Restore(FAR, line, step=0.5)
    restore.run(2000)
    assert 0 < restore.longest < max(1.1 * MINIMUM * CHUNK / line, 3 * concurrency.MAX_DRAIN_SECONDS)


def test_slow_down_finds_what_the_store_takes_and_is_forgotten() -> None:
    restore = Restore(FAR, store_takes=10, step=0.04)
    restore.run(5)
    restore.refusals = 0
    assert restore.run(60)[1] > 5 * CHUNK / (6 * FAR)
    assert restore.refusals < 30
    restore.store_takes = 1000
    restore.run(60)
    assert restore.run(1)[0] == MAXIMUM


def test_requests_that_were_sent_together_halve_once_and_each_retry_again() -> None:
    known = concurrency.initial_state()
    for _ in range(64):
        known = concurrency.record_slow_down(known, 1.1, 1.0, 64)
    seen = [known.allowed]
    for retry in range(2, 8):
        known = concurrency.record_slow_down(known, retry + 0.1, retry, known.allowed)
        seen.append(known.allowed)
    assert seen == [32, 16, 8, 4, 2, 1, 1]


def test_a_fast_source_cannot_flood_a_target_of_which_nothing_is_known() -> None:
    known, sent = concurrency.initial_state(), 0
    while concurrency.may_begin(known, CHUNK):
        known, sent = concurrency.record_start(known, 0.0, CHUNK), sent + 1
    assert sent == MINIMUM
    assert concurrency.may_begin(known, 0)


@pytest.mark.parametrize("chunk_mib", [1, 2, 4, 8, 16])
def test_chunks_of_any_size_fit(chunk_mib: int) -> None:
    maximum = resources.max_chunks_in_memory(chunk_mib * MIB, 32 * MIB)
    assert 10 <= maximum <= concurrency.MAX_POOL_CHUNKS
    assert (maximum * chunk_mib + 32) * MIB <= resources.MAX_BUFFER_BYTES
