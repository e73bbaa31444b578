"""Tests that only one operator holds the Lease, also with wrong clocks and late requests."""

import random
import subprocess
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

import pytest

from cinderbank.errors import CinderbankError, Unavailable
from cinderbank.kube.client import KubeApi
from cinderbank.kube.leader_election import LEASE_SECONDS, POLL_SECONDS, RENEW_SECONDS, LeaderLease, may_hold
from tests.fakes.kube import FakeKube, Object
from tests.fakes.kubeconfigs import session_with
from tests.sweeps import sampled


@pytest.mark.parametrize(
    ("holder", "leads", "unchanged_seconds", "expected"),
    [
        ("me", True, 2.0, True),
        ("me", False, 0.0, True),  # the answer to its request was lost
        ("other", False, 14.9, False),
        ("other", False, 15.0, True),
        ("other", True, 100.0, False),
        ("", False, 0.0, True),
        ("", True, 0.0, True),
        (None, False, 0.0, False),
        (None, False, 15.0, True),
        (None, False, float("inf"), True),
        (None, True, 0.0, True),
    ],
)
def test_who_may_hold_the_lease(holder: str | None, leads: bool, unchanged_seconds: float, expected: bool) -> None:
    assert may_hold(holder, "me", leads=leads, unchanged_seconds=unchanged_seconds) is expected


class Killed(BaseException):
    """The process is no more: none of our code may catch this."""


@dataclass(eq=False)
class Process:
    """One operator. Its clock has nothing in common with the others'."""

    world: Election
    clock_offset: float
    next_at: float
    ends_at: float = float("inf")
    busy: bool = False
    lease: LeaderLease = field(init=False)

    def __post_init__(self) -> None:
        api = Requests(self)
        self.lease = LeaderLease(api, "here", lambda: self.world.now + self.clock_offset, self.end_after)  # type: ignore[arg-type]

    def end_after(self, seconds: float) -> None:
        self.ends_at = self.world.now + seconds if seconds else float("inf")

    @property
    def works(self) -> bool:
        return self.lease.leads and self.world.now < self.ends_at

    def act(self) -> None:
        """As the loops of `Lease`."""
        self.busy, seconds = True, POLL_SECONDS
        try:
            if self.lease.hold():
                seconds = RENEW_SECONDS
            elif self.lease.leads:
                raise Killed
        except CinderbankError:
            pass
        except Killed:
            self.ends_at = self.world.now
        self.busy, self.next_at = False, self.world.now + seconds


@dataclass(eq=False)
class Election:
    chance: random.Random
    faults: float = 0.0
    """The probability that a request fails, and that a process is stopped for a while."""
    now: float = 0.0
    kube: FakeKube = field(default_factory=FakeKube)
    processes: list[Process] = field(default_factory=list)
    leaders: list[Process] = field(default_factory=list)
    """Each that has worked, in order."""

    def start(self) -> Process:
        process = Process(self, self.chance.uniform(-1e6, 1e6), self.now)
        self.processes.append(process)
        return process

    def pass_time(self, seconds: float) -> None:
        """Everybody who is due acts, also while others wait for an answer."""
        until = self.now + seconds
        while True:
            self.processes = [each for each in self.processes if self.now < each.ends_at or each.busy]
            working = [each for each in self.processes if each.works]
            assert len(working) <= 1, "two operators work"
            if working and working != self.leaders[-1:]:
                self.leaders += working
            idle = [each for each in self.processes if not each.busy]
            ends = [each.ends_at for each in self.processes if each.ends_at > self.now]
            now = max(self.now, min([until, *(each.next_at for each in idle), *ends]))
            self.now = now
            due = [each for each in idle if each.next_at <= now < each.ends_at]
            if due:
                self.chance.choice(due).act()
            elif now >= until:
                return


class Requests:
    """The API server as one process reaches it."""

    def __init__(self, process: Process) -> None:
        self._process = process

    def get(self, path: str) -> Object | None:
        return self._send(lambda kube: kube.get(path))

    def create(self, path: str, body: Mapping[str, Any]) -> Object:
        return self._send(lambda kube: kube.create(path, body))

    def merge_patch(self, path: str, body: Mapping[str, Any]) -> Object:
        return self._send(lambda kube: kube.merge_patch(path, body))

    def _send[T](self, request: Callable[[FakeKube], T]) -> T:
        world = self._process.world
        self._wait()
        lost = world.chance.random() < world.faults
        if lost and world.chance.random() < 0.5:
            raise Unavailable("it did not arrive")
        answer = request(world.kube)
        self._wait()
        if lost:
            raise Unavailable("the answer was lost")
        return answer

    def _wait(self) -> None:
        world = self._process.world
        stopped = world.chance.random() < world.faults
        world.pass_time(world.chance.uniform(0, 40 if stopped else 0.2))
        if world.now >= self._process.ends_at:
            raise Killed


@pytest.mark.parametrize("seed", sampled(range(100), 15))
def test_two_never_work_at_once(seed: int) -> None:
    world = Election(random.Random(seed), faults=0.1)
    for _ in range(30):
        while len(world.processes) < 3:
            world.start()
        world.pass_time(world.chance.uniform(0, 30))
    assert len(world.leaders) > 1


def test_a_standby_takes_over() -> None:
    world = Election(random.Random(0))
    first = world.start()
    world.pass_time(1)
    assert first.works, "the first one of a cluster need not wait"
    second, third = world.start(), world.start()
    world.pass_time(100)
    assert world.leaders == [first]

    first.ends_at = world.now  # kill -9
    world.pass_time(LEASE_SECONDS + 2 * POLL_SECONDS)
    [leader] = [each for each in (second, third) if each.works]

    leader.busy = True  # its thread that renews has ended
    leader.lease.release()
    leader.busy, leader.ends_at = False, world.now
    world.pass_time(2 * POLL_SECONDS)
    assert len(world.leaders) == 3


def test_a_deleted_lease_stays_with_its_leader() -> None:
    world = Election(random.Random(0))
    first = world.start()
    world.pass_time(1)
    world.start()
    for _ in range(10):
        world.pass_time(world.chance.uniform(3, 10))
        world.kube.objects.clear()
    world.pass_time(100)
    assert world.leaders == [first]


def test_a_process_ends_although_a_thread_blocks_the_interpreter() -> None:
    code = """
import ctypes, signal
from cinderbank.kube.leader_election import end_process_after
end_process_after(600)
end_process_after(0)
assert signal.getitimer(signal.ITIMER_REAL) == (0, 0)
print("canceled", flush=True)
end_process_after(0.01)
ctypes.PyDLL(None).sleep(600)
print("too late", flush=True)
"""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=300)
    assert (done.returncode, done.stdout) == (14, "canceled\n"), done.stderr


def test_only_a_leader_ends_when_its_time_is_over(monkeypatch):
    def refuse(*_):
        raise Unavailable("the API server is down")

    exits, kube, now = [], FakeKube(), 0.0
    monkeypatch.setattr("os._exit", exits.append)
    lease = LeaderLease(kube, "here", lambda: now, lambda seconds: None)
    with monkeypatch.context() as outage, pytest.raises(Unavailable):
        outage.setattr(kube, "create", refuse)
        lease.hold()
    now += LEASE_SECONDS
    lease.check()
    assert exits == [] and lease.hold()
    now += LEASE_SECONDS
    lease.check()
    assert exits == [14]


def test_an_operator_whose_time_is_over_sends_no_read_either() -> None:
    def end() -> None:
        raise SystemExit

    api = KubeApi(session_with("http://127.0.0.1:1"), 1, 1)
    api.before_write = end
    with pytest.raises(SystemExit):
        api.get("/api/v1/namespaces/shop/secrets/cloud")
