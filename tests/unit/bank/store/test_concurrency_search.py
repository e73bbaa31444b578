"""Tests the search for the number of chunks in flight, on simulated links with their own clock."""

import random
from dataclasses import dataclass
from math import inf

import pytest

from cinderbank.bank.store.window import Bounds, open_window, record_chunk

MINIMUM = 6
pytestmark = pytest.mark.parametrize("seed", range(3))


@dataclass
class Link:
    """A chunk takes `chunk_seconds` on its connection, or longer if the link is full. Then it queues for the CPU.
    Capacities are in chunks per second."""

    seed: int
    chunk_seconds: float
    capacity: float = inf
    cpu_capacity: float = inf
    requests: int = 1000
    """What SlowDown or concurrentRequests allow."""
    changed_share: float = 1.0
    jitter: float = 0.1
    maximum: int = 128

    def __post_init__(self):
        self.random = random.Random(self.seed)
        self.now = 0.0
        self.bounds = Bounds(MINIMUM, self.maximum, self.maximum)
        self.window = open_window(MINIMUM, self.now, self.bounds)
        self.sending = []
        """The start time and the remaining work of each chunk."""
        self.computing = []
        """The start time and the end time of each chunk."""

    def run(self, chunks):
        """Return the chunks per second. `sizes` has the size of the window after each chunk."""
        began_at = self.now
        self.sizes = []
        while len(self.sizes) < chunks:
            while len(self.sending) + len(self.computing) < self.window.size:
                is_changed = self.random.random() < self.changed_share
                self.sending.append([self.now, self._noise() if is_changed else 0.0])
            self._advance()
        return chunks / (self.now - began_at)

    @property
    def mean_size(self):
        return sum(self.sizes) / len(self.sizes)

    def _noise(self):
        return self.random.lognormvariate(-(self.jitter**2) / 2, self.jitter)

    def _advance(self):
        active = self.sending[: self.requests]
        speed = min(1 / self.chunk_seconds, self.capacity / max(1, len(active)))
        first = min(active, key=lambda chunk: chunk[1], default=None)
        sent_at = self.now + first[1] / speed if first else inf
        computed_at = self.computing[0][1] if self.computing else inf
        seconds = min(sent_at, computed_at) - self.now
        for chunk in active:
            chunk[1] -= seconds * speed
        self.now += seconds
        if sent_at < computed_at:
            self.sending.remove(first)
            free_at = self.computing[-1][1] if self.computing else self.now
            self.computing.append((first[0], free_at + self._noise() / self.cpu_capacity))
        else:
            began_at, _ = self.computing.pop(0)
            self.window = record_chunk(self.window, self.now, self.now - began_at, self.bounds)
            self.sizes.append(self.window.size)


@pytest.mark.parametrize(("maximum", "speedup"), [(38, 4.5), (128, 9)])
def test_slow_connections_get_all_the_memory_within_a_short_transfer(seed, maximum, speedup):
    link = Link(seed, 4.0, cpu_capacity=50, jitter=0.03, maximum=maximum)
    assert link.run(512) > speedup * MINIMUM / link.chunk_seconds
    assert max(link.sizes) == maximum


@pytest.mark.parametrize(
    ("options", "best"),
    [
        pytest.param({"chunk_seconds": 0.4, "maximum": 40}, 100, id="high latency"),
        pytest.param({"chunk_seconds": 0.4, "maximum": 40, "jitter": 0.6}, 100, id="erratic latency"),
        pytest.param({"chunk_seconds": 0.08, "cpu_capacity": 200}, 200, id="large node"),
        pytest.param({"chunk_seconds": 1.0, "capacity": 25}, 25, id="shared link"),
        pytest.param({"chunk_seconds": 0.4, "requests": 10}, 25, id="SlowDown"),
        pytest.param(
            {"chunk_seconds": 4.0, "changed_share": 0.2, "cpu_capacity": 200, "maximum": 40}, 50, id="incremental"
        ),
    ],
)
def test_it_finds_the_throughput_without_many_idle_chunks(seed, options, best):
    link = Link(seed, **options)
    link.run(1500)
    assert link.run(3000) > 0.85 * best
    assert link.mean_size < 2 * best * link.chunk_seconds


@pytest.mark.parametrize(
    "limit", [{"capacity": 0.1}, {"capacity": 40}, {"cpu_capacity": 5}, {"cpu_capacity": 40}], ids=str
)
def test_it_stays_small_where_more_chunks_gain_nothing(seed, limit):
    link = Link(seed, 0.03, **limit)
    link.run(3000)
    assert max(link.sizes) <= 3 * MINIMUM
    assert link.mean_size < 1.5 * MINIMUM


def test_it_follows_a_link_that_changes(seed):
    link = Link(seed, 1.0, maximum=40)
    for capacity, fewest, maximum in ((4, MINIMUM, 9), (inf, 34, 40), (4, MINIMUM, 9)):
        link.capacity = capacity
        link.run(1000)
        link.run(500)
        assert fewest <= link.mean_size <= maximum


def test_growth_that_only_seemed_to_pay_off_is_undone_before_the_next_trial(seed):
    link = Link(seed, 0.001, cpu_capacity=25, jitter=0.02)
    while link.window.size == MINIMUM:
        link.run(1)
    link.cpu_capacity = 33  # another process has ended just as the trial begins
    link.run(2 * MINIMUM)
    lucky_size = link.window.proven_size
    assert lucky_size > MINIMUM
    link.run(400)
    assert max(link.sizes[: link.sizes.index(MINIMUM)]) == lucky_size


def test_a_slow_first_round_is_no_reason_to_keep_growing(seed):
    """With TLS to a nearby store, the first round has half the throughput of later ones, whatever their size."""
    noise = random.Random(seed)
    now = 0.0
    bounds = Bounds(MINIMUM, 40, 40)
    window = open_window(MINIMUM, now, bounds)
    sizes = []
    for number in range(400):
        chunks_per_second = 15 if number < MINIMUM else 30
        now += noise.uniform(0.9, 1.1) / chunks_per_second
        window = record_chunk(window, now, window.size / chunks_per_second, bounds)
        sizes.append(window.size)
    assert max(sizes) == 2 * MINIMUM
