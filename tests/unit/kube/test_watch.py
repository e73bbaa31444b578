"""Tests the watches with the real kopf."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from queue import SimpleQueue

import pytest

from cinderbank.kube.objects import VOLUME_BACKUP
from cinderbank.kube.paths import object_path
from cinderbank.kube.watch import Informer
from tests.fakes.kube import Object
from tests.fakes.kube_server import WatchedKube, serving

MANY = 600
"""More than one page of a list."""


@pytest.fixture
def kube(tmp_path, monkeypatch) -> Iterator[WatchedKube]:
    found = WatchedKube()
    with serving(found) as kubeconfig:
        (tmp_path / "config").write_text(json.dumps(kubeconfig))
        monkeypatch.setattr("kubernetes.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION", str(tmp_path / "config"))
        monkeypatch.setattr("kubernetes.client.Configuration._default", None)  # kopf's login sets it
        yield found


def put(kube: WatchedKube, name: str, namespace: str = "team") -> Object:
    body = {"kind": VOLUME_BACKUP, "metadata": {"namespace": namespace, "name": name}}
    with kube.changed:
        return kube.put(object_path(VOLUME_BACKUP, namespace, name), body)


@contextmanager
def watched(namespaces, **options) -> Iterator[SimpleQueue[tuple[bool, str]]]:
    events = SimpleQueue()

    def on_event(gone: bool, raw: Object) -> None:
        events.put((gone, raw["metadata"].get("name")))
        if raw["metadata"]["name"] == "007":
            raise ValueError("one object must not end the watch")

    watches = Informer(on_event, namespaces, **options)
    watches.start()
    try:
        yield events
        assert watches.ready()
    finally:
        watches.stop(120)
    assert not watches.alive()


def assert_a_short_life_is_seen(kube: WatchedKube, events) -> None:
    path = object_path(VOLUME_BACKUP, "team", "new")
    kube._tell("BOOKMARK", path, {"metadata": {"resourceVersion": str(len(kube.changes))}})
    kube._tell("DELETED", path, put(kube, "new"))
    assert [events.get(timeout=120) for _ in range(2)] == [(False, "new"), (True, "new")]


@pytest.mark.parametrize("namespaces", [(), ("team",)])
def test_every_event_arrives_in_order_also_after_an_error(namespaces, kube) -> None:
    names = [put(kube, f"{number:03}")["metadata"]["name"] for number in range(MANY)]
    with watched(namespaces) as events:
        assert [events.get(timeout=120) for _ in names] == [(False, name) for name in names]
        assert_a_short_life_is_seen(kube, events)
    assert not [event for _, event in kube.changes if b"MODIFIED" in event], "kopf changes no object"


@pytest.mark.nightly
def test_a_namespace_that_refuses_stops_no_other_and_can_come_back(kube) -> None:
    kube.refused["closed"] = 403
    lost, told = set(), SimpleQueue()

    def on_refused(namespace: str) -> None:
        if namespace in kube.refused:
            lost.add(namespace)
            told.put(namespace)

    with watched(("team", "closed"), on_refused=on_refused, is_lost=lost.__contains__) as events:
        assert told.get(timeout=120) == "closed"
        put(kube, "beside")
        assert events.get(timeout=120) == (False, "beside")
        put(kube, "back", "closed")
        kube.refused.clear()
        lost.clear()
        assert (False, "back") in iter(lambda: events.get(timeout=120), None)
