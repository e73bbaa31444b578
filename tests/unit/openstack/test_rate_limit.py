"""Tests the limit on requests to a cloud, with many objects at once."""

import heapq
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import requests

from cinderbank.errors import Unavailable
from cinderbank.openstack.rate_limit import MAX_SHARED_ROWS, RateLimiter, SharedList
from cinderbank.runs.intents import BACKUP_TAG, TEMPORARY
from cinderbank.runs.steps import ReconcileContext
from tests.crash.simulation import BackupSimulation
from tests.crash.test_backup import assert_backed_up
from tests.unit.openstack.cloud import PROJECT, Answer, Request, Reset, ScriptedCloud, Silence
from tests.unit.openstack.test_cinder import SNAPSHOT, VOLUME
from tests.unit.openstack.test_login_limits import LoginNamespaces

TYPES = Answer(body={"volume_types": []})
LIMITED = Answer(429, {"message": "too many requests"}, {"Retry-After": "30"})
PUBLIC_CLOUD_PER_SECOND = 20


@pytest.fixture
def house(cloud: ScriptedCloud, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LoginNamespaces]:
    house = LoginNamespaces(cloud, tmp_path, monkeypatch)
    yield house
    house.clouds.close()


class Metered:
    """A fake service whose requests pass the budget, and take 50 ms each."""

    def __init__(self, service: Any, world: SimultaneousBackups) -> None:
        self._service, self._world = service, world

    def __getattr__(self, name: str) -> Any:
        def call(*args: Any, **options: Any) -> Any:
            service = type(self._service).__name__
            self._world.budget.send("team", f"https://{service}", lambda: self._world.answer(service))
            return getattr(self._service, name)(*args, **options)

        return call


class SimultaneousBackups:
    """Backups of one project that begin together, worked on by eight threads, as discrete events."""

    def __init__(self, number: int) -> None:
        self.seconds = 0.0
        self.per_second: Counter[tuple[str, int]] = Counter()
        self.budget = RateLimiter(10, monotonic=lambda: self.seconds, sleep=self.wait)
        self.simulations = [MeteredBackup(self) for _ in range(number)]

    def wait(self, seconds: float) -> None:
        self.seconds += seconds

    def answer(self, service: str) -> requests.Response:
        self.per_second[service, int(self.seconds)] += 1
        self.seconds += 0.05
        response = requests.Response()
        response.status_code = 200
        return response

    def run(self) -> None:
        began_at = self.simulations[0].clock.now()
        due = [(0.0, number) for number in range(len(self.simulations))]
        threads = [0.0] * 8
        while due:
            due_at, number = heapq.heappop(due)
            self.seconds = max(due_at, heapq.heappop(threads))
            simulation = self.simulations[number]
            now = began_at + timedelta(seconds=self.seconds)
            simulation.clock.advance((now - simulation.clock.now()).total_seconds())
            again_after = simulation.reconcile().requeue_after_seconds
            heapq.heappush(threads, self.seconds)
            if again_after is not None:
                heapq.heappush(due, (self.seconds + again_after, number))


class MeteredBackup(BackupSimulation):
    def __init__(self, backups: SimultaneousBackups) -> None:
        super().__init__()
        self._backups = backups

    def world(self) -> ReconcileContext:
        world = super().world()
        cinder, glance = (Metered(each, self._backups) for each in (world.cinder, world.glance))
        return replace(world, cinder=cinder, glance=glance)  # type: ignore[arg-type]


@pytest.mark.parametrize("number", [3, 50])
def test_backups_that_begin_together_stay_within_the_limit_of_a_public_cloud(number: int) -> None:
    backups = SimultaneousBackups(number)
    backups.run()
    assert max(backups.per_second.values()) <= PUBLIC_CLOUD_PER_SECOND
    for simulation in backups.simulations:
        assert_backed_up(simulation)


def test_one_budget_for_all_secrets(house: LoginNamespaces, cloud: ScriptedCloud) -> None:
    cloud.cinder("GET", "/types", TYPES)
    opened = [house.open(f"team-{number}") for number in range(5)]
    began_at, before = house.seconds, len(house.cloud.requests)
    for _ in range(20):
        for each in opened:
            each.cinder.volume_types()
    assert len(house.cloud.requests) == before + 100
    assert 9 <= house.seconds - began_at <= 11


def test_who_is_refused_waits_and_others_go_on(house: LoginNamespaces, cloud: ScriptedCloud) -> None:
    loud, quiet = house.open("loud"), house.open("quiet")
    cloud.cinder("GET", "/types", LIMITED, TYPES)
    with pytest.raises(Unavailable, match="429"):
        loud.cinder.volume_types()
    before = len(cloud.requests)
    for _ in range(20):
        with pytest.raises(Unavailable, match="limits the number of requests") as held_back:
            loud.cinder.volume_types()
    assert len(cloud.requests) == before
    assert held_back.value.retry_after_seconds == pytest.approx(30, abs=1)
    quiet.cinder.volume_types()
    house.seconds += 30
    loud.cinder.volume_types()
    assert house.outcomes["refused"] == 1
    assert house.outcomes["held_back"] == 20


def test_a_refusal_of_one_team_slows_down_only_that_team(house: LoginNamespaces, cloud: ScriptedCloud) -> None:
    """Of two teams, all: then it is our address that the cloud limits."""
    cloud.cinder("GET", "/types", TYPES)
    cloud.cinder("GET", "/limits", Answer(429, {"message": "too many requests"}))
    bystander = house.open("bystander")

    def seconds_for_forty() -> float:
        began_at = house.seconds
        for _ in range(40):
            bystander.cinder.volume_types()
        return house.seconds - began_at

    for team, minimum, maximum in (("one", 0, 4.1), ("two", 5, 8)):
        with pytest.raises(Unavailable):
            house.open(team).cinder.quota_left()
        assert minimum < seconds_for_forty() < maximum
    house.seconds += 60
    assert seconds_for_forty() < 4.1


ITEMS = {"volumes": VOLUME, "snapshots": SNAPSHOT, "images": {"status": "active", "owner": PROJECT}}


class Busy(ScriptedCloud):
    """Has a volume, a snapshot and an image of each tag, and answers the first list when `go` is set."""

    def __init__(self, tags: list[str]) -> None:
        super().__init__()
        self.tags = tags
        self.lists: list[str] = []
        self.is_asked, self.go = threading.Event(), threading.Event()

    def answer_to(self, request: Request) -> Answer | Reset | Silence:
        kind = next((each for each in ITEMS if f"/{each}" in request.path), None)
        if kind is None:
            return super().answer_to(request)
        wanted = request.query["name" if kind == "images" else "metadata"]
        self.lists.append(wanted)
        self.is_asked.set()
        self.go.wait(20)
        found = []
        for number, tag in enumerate(self.tags):
            metadata = {BACKUP_TAG: tag, **TEMPORARY}
            if tag in wanted or wanted == str(TEMPORARY):
                found.append(ITEMS[kind] | {"id": str(UUID(int=number)), "name": tag, "metadata": metadata})
        return Answer(body={kind: found})


@pytest.mark.parametrize("kind", ITEMS)
def test_all_who_wait_share_one_list_and_absence_is_asked_for_alone(
    kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tags = [f"tag-{number}" for number in range(8)]
    cloud = Busy(tags[:7])
    with cloud, ThreadPoolExecutor(8) as threads:
        house = LoginNamespaces(cloud, tmp_path, monkeypatch)
        teams = [house.open(f"team-{number % 2}") for number in range(8)]

        def names(number: int) -> list[str]:
            team, tag = teams[number], tags[number]
            if kind == "images":
                return [each.name for each in team.glance.images_named(tag)]
            ask = team.cinder.volumes_tagged if kind == "volumes" else team.cinder.snapshots_tagged
            return [each.name for each in ask(BACKUP_TAG, tag)]

        first = threads.submit(names, 0)
        assert cloud.is_asked.wait(20)
        others = [threads.submit(names, number) for number in range(1, 8)]
        shared = getattr(teams[0].cinder._lists, kind)
        while shared._next is None or len(shared._next.tags) < 7:
            assert not any(each.done() for each in others)
            time.sleep(0.001)
        cloud.go.set()
        assert [each.result(20) for each in (first, *others)] == [*([tag] for tag in tags[:7]), []]
        house.clouds.close()
    assert len(cloud.lists) == 3
    assert [tag in cloud.lists[0] for tag in tags] == [True, *[False] * 7]
    assert tags[7] in cloud.lists[2] and tags[6] not in cloud.lists[2]
    assert house.outcomes["shared"] == 6


def test_another_keystone_with_the_same_project_shares_nothing(house: LoginNamespaces) -> None:
    """Its owner could otherwise read the lists of that project, or forge them."""
    ours = house.open("team").origin
    assert house.open("another").origin == ours
    with ScriptedCloud() as forged:
        house.cloud = forged
        assert house.open("thief").origin != ours


def test_callers_do_not_share_a_list_after_a_long_one():
    shared, together = SharedList(), threading.Barrier(4)
    assert shared.get("0", lambda _: [(str(number), number) for number in range(MAX_SHARED_ROWS + 1)]) == [0]

    def read(tags):
        together.wait(5)  # broken unless each caller sends its own request
        return [(tags[0], tags)]

    with ThreadPoolExecutor(4) as threads:
        assert [*threads.map(lambda tag: shared.get(tag, read), "abcd")] == [[[tag]] for tag in "abcd"]
