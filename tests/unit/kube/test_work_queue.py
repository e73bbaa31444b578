"""Tests the work queue, with random events and with real threads."""

import getpass
import heapq
import json
import pwd
import threading
import time
from collections import Counter
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.errors import Unavailable
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, Key
from cinderbank.kube.paths import object_path
from cinderbank.kube.watch import Informer
from cinderbank.kube.work_queue import MAX_RETRY_SECONDS, MAX_STEPS_IN_A_ROW, Workers, WorkQueue, is_between_steps
from tests.fakes.kube_server import WatchedKube, serving
from tests.fixtures.cloud import until

KEYS = st.sampled_from("abc")
DELAYS = st.sampled_from([0.0, 0.5, 1.0, 30.0])
ACTIONS = st.lists(
    st.one_of(
        st.tuples(st.just("add"), KEYS, DELAYS),
        st.tuples(st.just("wake"), KEYS, DELAYS),
        st.tuples(st.just("take"), KEYS, DELAYS),
        st.tuples(st.just("done"), KEYS, st.none() | DELAYS),
        st.tuples(st.just("failed"), KEYS, DELAYS),
        st.tuples(st.just("pass"), KEYS, DELAYS),
    ),
    max_size=60,
)


class Hands:
    """A clock that the test sets."""

    now = 0.0

    def __call__(self) -> float:
        return self.now


@given(ACTIONS)
def test_nothing_runs_twice_at_once_and_nothing_is_lost(actions: list[tuple[str, str, float | None]]) -> None:
    clock = Hands()
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    running: set[str] = set()
    wished: dict[str, float] = {}
    """key -> the latest moment at which it must be offered again."""
    for action, key, seconds in actions:
        delay = seconds or 0.0
        match action:
            case "add":
                queue.add(key, delay)
                wished[key] = min(wished.get(key, float("inf")), clock.now + delay)
            case "wake":
                queue.wake(key, delay)
                wished[key] = min(wished.get(key, float("inf")), clock.now + delay)
            case "take":
                taken = queue.take_due()
                if taken is not None:
                    assert taken not in running
                    running.add(taken)
                    del wished[taken]
                else:
                    assert all(at > clock.now for k, at in wished.items() if k not in running)
            case "done" if key in running:
                running.remove(key)
                queue.done(key, seconds)
                if seconds is not None:
                    wished[key] = min(wished.get(key, float("inf")), clock.now + seconds)
            case "failed" if key in running:
                running.remove(key)
                again = queue.failed(key)
                wished[key] = min(wished.get(key, float("inf")), clock.now + again)
            case "pass":
                clock.now += delay
    # everything that was wished for comes once the time has passed and the runs have ended
    for key in running:
        queue.done(key)
    clock.now += 2 * MAX_RETRY_SECONDS
    assert queue.depth() == len(wished)
    offered = set()
    while (taken := queue.take_due()) is not None:
        offered.add(taken)
        queue.done(taken)
    assert offered == set(wished)
    assert queue.depth() == 0


def test_the_earliest_wish_wins() -> None:
    clock = Hands()
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add("a", 30)
    queue.add("a", 10)
    queue.add("a", 20)
    clock.now = 9.9
    assert queue.take_due() is None
    clock.now = 10
    assert queue.take_due() == "a"
    queue.done("a")
    clock.now = 100
    assert queue.take_due() is None


def test_a_wish_during_a_run_is_kept() -> None:
    queue: WorkQueue[str] = WorkQueue(clock=Hands())
    queue.add("a")
    assert queue.take_due() == "a"
    queue.add("a")
    assert queue.take_due() is None
    queue.done("a", 60)
    assert queue.take_due() == "a"


def test_wakes_are_bounded_by_their_interval() -> None:
    clock = Hands()
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    runs = 0
    for now in range(100):
        clock.now = now
        queue.wake("a", 10)
        if queue.take_due() is not None:
            runs += 1
            queue.done("a", 1000)
    assert runs == 10


def test_back_off_grows_and_ends() -> None:
    clock = Hands()
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    delays = []
    queue.add("a")
    for _ in range(12):
        assert queue.take_due() == "a"
        delays.append(queue.failed("a"))
        clock.now += delays[-1]
    # each is up to a fifth shorter or longer, so that not all objects come at once
    assert delays[:4] == pytest.approx([1, 2, 4, 8], rel=0.201)
    assert delays[-1] == pytest.approx(MAX_RETRY_SECONDS, rel=0.201)
    assert queue.take_due() == "a"
    queue.done("a", 0)
    assert queue.take_due() == "a"
    assert queue.failed("a") == pytest.approx(1, rel=0.201)


def test_threads_serialise_each_key_and_do_all(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cinderbank.kube.work_queue.FIRST_RETRY_SECONDS", 0.01)
    queue: WorkQueue[int] = WorkQueue()
    running: set[int] = set()
    done: dict[int, int] = {}
    lock, all_done = threading.Lock(), threading.Event()

    def work(key: int) -> float | None:
        with lock:
            assert key not in running
            running.add(key)
        time.sleep(0.001)
        with lock:
            running.remove(key)
            done[key] = done.get(key, 0) + 1
            count = done[key]
            if len(done) == 20 and min(done.values()) >= 5:
                all_done.set()
        if count == 2:
            raise Unavailable("once more", reason="Away")
        if count == 3 and key == 0:
            raise KeyError("a bug")
        return 0.0 if count < 5 else None

    reasons: list[str] = []
    workers = Workers(queue, work, threads=6, count=reasons.append)
    workers.start()
    for key in [*range(20)] * 3:
        queue.add(key)
    assert all_done.wait(120)
    assert workers.alive()
    assert sorted(reasons) == ["Away"] * 20 + ["InternalError"]
    queue.close()
    assert workers.join(120)


def test_what_was_never_started_can_be_ended() -> None:
    """An operator may be ended while it waits for the CRDs."""
    Informer(lambda gone, raw: None, ()).stop(120)
    assert Workers(WorkQueue[int](), lambda key: None, threads=2).join(120)


def test_the_watches_start_for_a_user_without_a_name(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Containers run as such a user."""
    monkeypatch.setattr(getpass, "getuser", lambda: pwd.getpwuid(2**31 - 2).pw_name)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.setattr("kubernetes.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION", str(tmp_path / "config"))
    monkeypatch.setattr("kubernetes.client.Configuration._default", None)  # kopf's login sets it
    kube, seen = WatchedKube(), threading.Event()
    kube.put(object_path("VolumeBackup", "team", "db"), {"kind": "VolumeBackup", "metadata": {"name": "db"}})
    with serving(kube) as kubeconfig:
        (tmp_path / "config").write_text(json.dumps(kubeconfig))
        watches = Informer(lambda gone, raw: seen.set(), ("team",))
        watches.start()
        until(lambda: seen.is_set() or not watches.alive(), 60, "the first event")
        is_ready = watches.ready()
        watches.stop(60)
    assert is_ready


def run_all(queue: WorkQueue[tuple[str, int]], clock: Hands, seconds: float, of: str) -> float:
    """Work that takes so long for each key, on eight threads; when the last key of one namespace has ended."""
    ended = 0.0
    at_work: list[tuple[float, tuple[str, int]]] = []
    while True:
        while (key := queue.take_due()) is not None:
            heapq.heappush(at_work, (clock.now + seconds, key))
        if not at_work:
            return ended
        clock.now, key = heapq.heappop(at_work)
        queue.done(key)
        ended = clock.now if key[0] == of else ended


def test_a_namespace_does_not_wait_for_the_many_objects_of_another() -> None:
    clock = Hands()
    queue: WorkQueue[tuple[str, int]] = WorkQueue(8, lambda key: key[0], clock)
    for number in range(16_000):
        queue.add(("noisy", number))
    for number in range(10):
        queue.add(("quiet", number))
    assert run_all(queue, clock, 1.0, "quiet") <= 10


def test_slow_work_of_some_namespaces_leaves_a_thread_for_the_next_one() -> None:
    queue: WorkQueue[tuple[str, int]] = WorkQueue(8, lambda key: key[0], Hands())
    held = Counter[str]()
    for namespace, objects in (("first", 100), ("second", 100), ("third", 1)):
        for number in range(objects):
            queue.add((namespace, number))
        while (key := queue.take_due()) is not None:
            held[key[0]] += 1
    assert held == {"first": 5, "second": 2, "third": 1}
    queue.done(("first", 0))
    queue.add(("fourth", 0))
    assert queue.take_due() == ("fourth", 0)
    assert queue.take_due() is None, "what is due waits until a thread is free"


def test_one_thread_serves_all() -> None:
    queue: WorkQueue[tuple[str, int]] = WorkQueue(1, lambda key: key[0], Hands())
    for number, namespace in enumerate("aabbc"):
        queue.add((namespace, number))
    order = []
    while (key := queue.take_due()) is not None:
        order.append(key[0])
        queue.done(key)
    assert order == [*"abcab"]


def order_of_work(delays):
    """Return the names in the order in which one thread works on them. `delays` has what each reconciliation returns."""
    clock = Hands()
    queue = WorkQueue(1, lambda key: key.namespace, clock, is_between_steps)
    remaining = {key: iter(each) for key, each in delays.items()}
    for key in delays:
        queue.add(key)
    order = ""
    while key := queue.take_due():
        order += key.name
        clock.now += 1
        queue.done(key, next(remaining[key], None))
        clock.now += 1
    return order


def backup_key(name, namespace="team"):
    return Key(VOLUME_BACKUP, namespace, name, name)


def test_a_run_takes_its_steps_ahead_of_its_namespace_until_it_waits():
    delays = {backup_key("a"): [0.0, 0.05, 0.1], backup_key("b"): [0.0]}
    assert order_of_work(delays) == "aaabba"


def test_a_run_that_never_waits_starves_nobody():
    delays = {backup_key("a"): [0.0] * (MAX_STEPS_IN_A_ROW + 2), backup_key("b"): []}
    assert order_of_work(delays) == "a" * (MAX_STEPS_IN_A_ROW + 1) + "baa"


def test_steps_in_a_row_do_not_delay_another_namespace():
    delays = {backup_key("a"): [0.0, 0.0], backup_key("b", "other"): [0.0]}
    assert order_of_work(delays) == "ababa"


def test_only_runs_go_ahead():
    delays = {Key(BACKUP_BANK, "team", "a", "a"): [0.0], backup_key("b"): []}
    assert order_of_work(delays) == "aba"
