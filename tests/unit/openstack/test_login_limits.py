"""Tests that few log-ins with an old password reach Keystone, because they could lock the account."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from cinderbank.controllers.context import clouds
from cinderbank.controllers.context.clouds import CloudCache
from cinderbank.errors import AuthRefused
from cinderbank.kube.client import KubeSecret
from cinderbank.openstack.rate_limit import RateLimiter
from cinderbank.openstack.session import LoginLimiter
from tests.unit.openstack.cloud import Answer, ScriptedCloud

REFUSED = Answer(401, {"error": {"code": 401, "message": "The request you have made requires authentication."}})


class LoginNamespaces:
    """Namespaces whose Secrets may be changed, and a clock of the test's own."""

    def __init__(self, cloud: ScriptedCloud, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.cloud = cloud
        self.seconds = 0.0
        self.versions: dict[str, str] = {}
        self.passwords: dict[str, str] = {}
        usual = LoginLimiter
        monkeypatch.setattr(clouds, "LoginLimiter", lambda size: usual(size, lambda: self.seconds))
        self.outcomes: Counter[str] = Counter()
        budget = RateLimiter(10, lambda outcome: self.outcomes.update([outcome]), lambda: self.seconds, self.wait)
        self.clouds = CloudCache(self, 64, folder, budget)  # type: ignore[arg-type]

    def wait(self, seconds: float) -> None:
        self.seconds += seconds

    def find(self, namespace: str, name: str) -> KubeSecret:
        entry: dict[str, Any] = self.cloud.clouds_yaml()
        entry["clouds"]["here"]["auth"]["password"] = self.passwords.get(namespace, "old")
        data = {"clouds.yaml": json.dumps(entry).encode()}
        return KubeSecret(namespace, name, f"uid of {namespace}", self.versions.get(namespace, "1"), data)

    def open(self, namespace: str = "team") -> clouds.CloudClients:
        return self.clouds.open(namespace, "openstack", "here")

    def refused(self, namespace: str = "team") -> AuthRefused:
        with pytest.raises(AuthRefused) as error:
            self.open(namespace)
        return error.value

    @property
    def log_ins(self) -> int:
        return len(self.cloud.asked("POST", "/auth/tokens"))


@pytest.fixture
def house(cloud: ScriptedCloud, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LoginNamespaces]:
    cloud.login = REFUSED
    house = LoginNamespaces(cloud, tmp_path, monkeypatch)
    yield house
    house.clouds.close()


def test_one_for_each_version_of_a_secret_whoever_uses_it(house: LoginNamespaces) -> None:
    with ThreadPoolExecutor(8) as threads:
        assert len(list(threads.map(lambda number: house.refused(f"team-{number % 5}"), range(50)))) == 50
    assert house.log_ins == 1
    house.versions["team-1"] = "2"
    for _ in range(3):
        house.refused("team-1")
    assert house.log_ins == 2
    house.passwords["team-2"] = "another"
    house.versions["team-2"] = "2"
    house.refused("team-2")
    assert house.log_ins == 3


def test_then_a_few_a_day(house: LoginNamespaces) -> None:
    for _ in range(24 * 60):
        house.refused()
        house.seconds += 60
    assert 20 < house.log_ins < 30


def test_it_is_told_and_ends_with_the_right_password(house: LoginNamespaces) -> None:
    house.refused()
    error = house.refused()
    assert re.match(r"Secret team/openstack: .*log in.*cloud here", error.message)
    assert "requires authentication. (with auth.password of clouds.yaml)" in error.message
    assert "when the Secret is changed" in error.message
    assert error.retry_after_seconds == 300
    house.cloud.login = None
    house.refused()
    house.versions["team"] = "2"
    opened = house.open()
    assert opened.cinder.find_volume("x") is None  # type: ignore[arg-type]
    assert house.clouds.projects() == {opened.project: (opened.cinder, opened.glance)}


def test_also_when_it_was_changed_while_a_connection_is_open(house: LoginNamespaces) -> None:
    house.cloud.login = None
    opened = house.open()
    house.cloud.login = REFUSED
    house.cloud.cinder("GET", "/types", REFUSED)
    before = house.log_ins
    for _ in range(10):
        with pytest.raises(AuthRefused, match=r"^Secret team/openstack: .*auth\.password of clouds\.yaml"):
            opened.cinder.volume_types()
    assert house.log_ins == before + 1
    with pytest.raises(AuthRefused, match=r"^Secret other/openstack: "):  # the same password, and no request
        house.open("other")
    assert house.log_ins == before + 1


def test_a_job_that_was_refused_has_the_operator_ask_once(house: LoginNamespaces) -> None:
    house.cloud.login = None
    opened = house.open()
    house.cloud.login = REFUSED
    opened.connection.session.invalidate()  # as controllers/runs/reconciler.py does
    before = house.log_ins
    for _ in range(10):
        with pytest.raises(AuthRefused):
            opened.cinder.volume_types()
    assert house.log_ins == before + 1
