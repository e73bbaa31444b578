"""Pods in the API server in memory, with a model of kube/hook.sh. tests/unit/kube/test_hooks.py runs the real script."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cinderbank.errors import Unavailable
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import namespace_path
from tests.fakes.clock import FakeClock
from tests.fakes.faults import Faults
from tests.fakes.kube import FakeKube, Object

COMMAND = timedelta(seconds=1)


def add_pod(kube: FakeKube, name: str, app: str) -> Object:
    """A running Pod in the namespace `team` that allows hooks in its container `db`. Returns the stored object."""
    path = f"{namespace_path('team')}/pods/{name}"
    metadata = {"name": name, "labels": {"app": app}, "annotations": {ANNOTATION: "db"}}
    containers = [{"name": "proxy"}, {"name": "db"}]
    kube.put(path, {"metadata": metadata, "spec": {"containers": containers}, "status": {"phase": "Running"}})
    return kube.objects[path]


def _duration(script: str) -> timedelta:
    found = re.fullmatch(r"sleep (\d+)", script)
    return timedelta(seconds=int(found[1])) if found else COMMAND


@dataclass
class Freeze:
    since: datetime
    until: datetime
    problem: str


@dataclass
class FakeContainers:
    clock: FakeClock
    faults: Faults
    freezes: dict[tuple[str, str], Freeze] = field(default_factory=dict)
    """By Pod and token."""
    unreachable: set[str] = field(default_factory=set)

    def execute(self, pod: str, container: str, command: Sequence[str]) -> str:
        request, _, token, _, _, max_freeze, before, after, *_ = command[4:]
        now, name = self.clock.now(), pod.rpartition("/")[2]
        if name in self.unreachable:
            raise Unavailable("no kubelet answers")
        if request != "thaw" and (name, token) not in self.freezes and self._is_frozen(name):
            return "busy\n"
        if request == "check":
            self.faults.read(request)
            return "able\n"
        with self.faults.effect(request):
            new = Freeze(now + _duration(before), now + timedelta(seconds=int(max_freeze)), "expired")
            if request == "thaw" or before == "false":
                new = Freeze(now, now, "lost" if request == "thaw" else "before-exit 1")
            freeze = self.freezes.setdefault((name, token), new)
            if request == "thaw" and now < freeze.until:
                freeze.until, freeze.problem = now, "stopped" if now < freeze.since else ""
        if now >= freeze.until + _duration(after):
            return f"ended {freeze.problem}{' after-exit 1' if after == 'false' else ''}\n"
        return "frozen\n" if freeze.since <= now < freeze.until else "running\n"

    def terminate(self, pod: str) -> None:
        """A watchdog that gets SIGTERM thaws first."""
        now = self.clock.now()
        for (name, _), freeze in [*self.freezes.items()]:
            if name == pod and now < freeze.until:
                freeze.until, freeze.problem = now, "lost"

    def _is_frozen(self, pod: str) -> bool:
        return any(name == pod and self.clock.now() < each.until for (name, _), each in [*self.freezes.items()])
