"""Tests that thousands of blocked objects of one team do not slow down the others."""

import base64
import threading
from collections import Counter
from collections.abc import Iterator, Mapping
from datetime import timedelta
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import pytest

from cinderbank.app import Operator
from cinderbank.config import Settings
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_STANDBY
from cinderbank.kube.paths import kind_path, secret_path
from cinderbank.metrics import GAUGES
from tests.fakes.kube import FakeKube, Object
from tests.fakes.volumes import VOLUME

MANY = 40


class CountingKube(FakeKube):
    """Tells of each status that is written, and counts what is read."""

    def __init__(self) -> None:
        super().__init__()
        self.told: SimpleQueue[tuple[str, str]] = SimpleQueue()
        self.read: Counter[str] = Counter()

    def get(self, path: str) -> Object | None:
        self.read[path] += 1
        return super().get(path)

    def apply(self, path: str, body: Mapping[str, Any], field_manager: str) -> Object:
        answer = super().apply(path, body, field_manager)
        ready = next(each for each in body["status"]["conditions"] if each["type"] == "Ready")
        self.told.put((body["metadata"]["name"], ready["reason"]))
        return answer

    def backup(self, name: str, **status: Any) -> None:
        credentials = {"secretName": "cloud", "cloudName": "here"}
        self.put(
            f"{kind_path(VOLUME_BACKUP, 'team')}/{name}",
            {
                "kind": VOLUME_BACKUP,
                "metadata": {"namespace": "team", "name": name},
                "spec": {
                    "cloudCredentialsRef": credentials,
                    "bankRef": {"name": "main"},
                    "source": {"volumeID": VOLUME},
                },
                "status": status,
            },
        )

    def reasons(self, count: int) -> dict[str, str]:
        """The next so many that are told."""
        return dict(self.told.get(timeout=60) for _ in range(count))


@pytest.fixture
def cluster() -> CountingKube:
    return CountingKube()


@pytest.fixture
def operator(cluster: CountingKube, tmp_path: Path) -> Iterator[Operator]:
    settings = Settings(
        namespaces=("team",),
        listen_port=0,
        listen_address="127.0.0.1",
        max_concurrent_reconciliations=1,
        blocked_retry_seconds=0.05,
    )
    operator = Operator(settings, cluster, tmp_path, threading.Event())  # type: ignore[arg-type]
    yield operator
    operator._queue.close()
    assert not operator._workers.alive() or operator._workers.join(120)
    operator._probes._server.server_close()


def test_a_missing_secret_is_asked_for_once_for_all_and_wakes_them(cluster: CountingKube, operator: Operator) -> None:
    names = [f"b{number}" for number in range(MANY)]
    for name in names:
        cluster.backup(name)
    operator._resync.run_once()
    operator._workers.start()
    assert cluster.reasons(MANY) == dict.fromkeys(names, "SecretNotFound")
    secret, objects = secret_path("team", "cloud"), kind_path(VOLUME_BACKUP, "team")
    reconciliations = {name: cluster.read[f"{objects}/{name}"] for name in names}
    asked = cluster.read[secret]
    operator._resync.run_once()
    while cluster.read[secret] < asked + 3:
        operator._stop.wait(0.01)
    assert {name: cluster.read[f"{objects}/{name}"] for name in names} == reconciliations, (
        "they wait for it, and not in the queue"
    )
    cluster.put(secret, {"metadata": {"namespace": "team", "name": "cloud"}, "data": {}})
    assert cluster.reasons(MANY) == dict.fromkeys(names, "SecretKeyMissing")
    data = {"clouds.yaml": base64.b64encode(b"clouds: {there: {}}").decode()}
    cluster.put(secret, {"metadata": {"namespace": "team", "name": "cloud"}, "data": data})
    assert cluster.reasons(MANY) == dict.fromkeys(names, "InvalidConfiguration")


def test_an_object_that_takes_hours_is_no_reason_to_restart(cluster: CountingKube, operator: Operator) -> None:
    """A restart mends no slow store, and ends the work of all others."""
    cluster.backup("slow")
    operator._queue._clock = lambda: 0.0
    operator._resync.run_once()
    assert operator._queue.take() is not None
    operator._queue._clock = lambda: 36_000.0
    assert operator._health_problems() == []


def test_a_start_spreads_what_rests_after_an_error(cluster: CountingKube, operator: Operator) -> None:
    later = operator._context.clock.now() + timedelta(minutes=5)
    for number in range(1000):
        cluster.backup(f"b{number}", nextTryTime=later.isoformat())
    cluster.backup("new")
    operator._queue._clock = lambda: 0.0
    operator._resync.run_once()
    due = operator._queue.take_due()
    assert due is not None and due.name == "new"
    operator._queue.done(due)
    assert operator._queue.take_due() is None
    operator._queue._clock = lambda: 60.0
    assert operator._queue.take_due() is not None, "a restart often is the mending"


def test_a_scrape_has_every_gauge(operator: Operator) -> None:
    policy = {"namespace": "team", "name": "daily", "uid": "1"}
    operator._context.inventory.see({"kind": VOLUME_BACKUP_POLICY, "metadata": policy})
    operator._context.inventory.see({"kind": VOLUME_STANDBY, "metadata": policy | {"uid": "2"}})
    assert operator._collect_gauges().keys() == GAUGES.keys()
