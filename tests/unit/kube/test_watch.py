"""Tests the watches with the real kopf. They fail if a new version changes the private function that we wrap."""

from __future__ import annotations

import json
from pathlib import Path
from queue import SimpleQueue

import pytest

from cinderbank.kube.objects import VOLUME_BACKUP
from cinderbank.kube.paths import object_path
from cinderbank.kube.watch import Informer
from tests.fakes.kube import Object
from tests.fakes.kube_server import WatchedKube, serving

MANY = 600
"""More than one page of a list."""


@pytest.mark.parametrize("namespaces", [(), ("team",)])
def test_every_event_arrives_in_order_also_after_an_error(
    namespaces: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kube = WatchedKube()
    events: SimpleQueue[tuple[bool, str]] = SimpleQueue()

    def on_event(gone: bool, raw: Object) -> None:
        events.put((gone, raw["metadata"].get("name")))
        if raw["metadata"]["name"] == "007":
            raise ValueError("one object must not end the watch")

    def put(name: str) -> Object:
        body = {"kind": VOLUME_BACKUP, "metadata": {"namespace": "team", "name": name}}
        with kube.changed:
            return kube.put(object_path(VOLUME_BACKUP, "team", name), body)

    names = [put(f"{number:03}")["metadata"]["name"] for number in range(MANY)]
    with serving(kube) as kubeconfig:
        (tmp_path / "config").write_text(json.dumps(kubeconfig))
        monkeypatch.setattr("kubernetes.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION", str(tmp_path / "config"))
        monkeypatch.setattr("kubernetes.client.Configuration._default", None)  # kopf's login sets it
        watches = Informer(on_event, namespaces)
        watches.start()
        try:
            assert [events.get(timeout=120) for _ in names] == [(False, name) for name in names]
            path = object_path(VOLUME_BACKUP, "team", "new")
            kube._tell("BOOKMARK", path, {"metadata": {"resourceVersion": str(MANY)}})
            kube._tell("DELETED", path, put("new"))
            assert [events.get(timeout=120) for _ in range(2)] == [(False, "new"), (True, "new")]
        finally:
            watches.stop(120)
    assert not watches.alive()
