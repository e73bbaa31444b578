"""Tests the watch of PVCs. tests/integration/test_populator.py has a real API server."""

import gc
import logging
import tracemalloc

import pytest

from cinderbank.controllers.pvc.populator import Populator
from cinderbank.errors import Forbidden, SourceGone, Unavailable
from cinderbank.kube.client import LIST_PAGE_SIZE
from cinderbank.kube.pvc.watch import (
    FAILED_RETRY_SECONDS,
    OLDEST_VERSION,
    REFUSED_RETRY_SECONDS,
    RESTART_SECONDS,
    PvcWatch,
)
from tests.fakes.context import FakeContext

SOURCE = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "nightly"}


def pvc(number, **spec):
    metadata = {"namespace": "team", "name": f"data-{number}", "uid": f"uid-{number}", "resourceVersion": str(number)}
    return {"metadata": metadata, "spec": {"dataSourceRef": SOURCE, **spec}}


class PvcApiServer:
    """Has `count` PVCs at the version 100, of which only the first is not bound."""

    def __init__(self, count=1):
        self.count, self.requests, self.events, self.error = count, [], [], None

    def pages(self, path):
        self.requests.append("list")
        for first in range(0, self.count, LIST_PAGE_SIZE):
            numbers = range(first, min(first + LIST_PAGE_SIZE, self.count))
            items = [pvc(each, volumeName="pv" if each else None) for each in numbers]
            yield {"metadata": {"resourceVersion": "100"}, "items": items}

    def watch(self, path, version, seconds):
        self.requests.append(version)
        if self.error:
            raise self.error
        if int(version) < 100:
            raise SourceGone("too old resource version")
        while self.events:
            change, raw = self.events.pop(0)
            yield change, {**raw, "kind": "PersistentVolumeClaim"}


def test_it_lists_once_and_continues_where_it_was():
    server, seen = PvcApiServer(), []
    watch = PvcWatch(server, "", lambda is_gone, raw: seen.append((is_gone, raw["kind"], raw["metadata"]["name"])))
    server.events = [("ADDED", pvc(101)), ("DELETED", pvc(102)), ("BOOKMARK", {"metadata": {"resourceVersion": "110"}})]
    assert (watch.follow(), watch.is_current) == (RESTART_SECONDS, False)
    assert (watch.follow(), watch.is_current) == (RESTART_SECONDS, True)
    server.error = Unavailable("no answer")
    assert (watch.follow(), watch.is_current) == (FAILED_RETRY_SECONDS, False)
    server.error = None
    assert (watch.follow(), watch.is_current) == (RESTART_SECONDS, True)
    assert server.requests == [OLDEST_VERSION, "list", "100", "110", "110"]
    kind = "PersistentVolumeClaim"
    assert seen == [(False, kind, "data-0"), (False, kind, "data-101"), (True, kind, "data-102")]


@pytest.mark.parametrize(("error", "logs"), [(Forbidden("403"), False), (ValueError("half a line"), True)])
def test_without_the_right_nothing_is_listed_until_it_is_given(caplog, error, logs):
    server = PvcApiServer()
    watch, server.error = PvcWatch(server, "team", lambda *_: None), error
    with caplog.at_level(logging.INFO):
        assert [watch.follow(), watch.follow(), watch.is_current] == [
            REFUSED_RETRY_SECONDS,
            REFUSED_RETRY_SECONDS,
            False,
        ]
    assert bool(caplog.records) == logs and "list" not in server.requests
    server.error = None
    watch.follow()
    watch.follow()
    assert watch.is_current and "list" in server.requests


def test_a_failure_is_reported_when_the_watch_no_longer_counts_as_current():
    server = PvcApiServer()
    reports = []
    watch = PvcWatch(server, "", lambda *_: None, lambda: reports.append(watch.is_current))
    watch.follow()  # its version has expired, which is no failure
    watch.follow()
    server.error = Unavailable("no answer")
    watch.follow()
    assert reports == [False]


def test_a_new_cluster_without_events_is_watched(monkeypatch):
    server = PvcApiServer(count=0)
    server.watch = lambda path, version, seconds: iter(())
    watch = PvcWatch(server, "", lambda *_: None)
    monkeypatch.setattr("time.monotonic", lambda: 0.0)
    watch.follow()
    assert not watch.is_current
    monkeypatch.setattr("time.monotonic", lambda: 60.0)
    assert watch.is_current


def test_of_many_pvcs_only_those_that_wait_take_memory():
    woken = []
    populator = Populator(FakeContext(), woken.append, lambda namespace: True)
    watch = PvcWatch(PvcApiServer(10_000), "", lambda is_gone, raw: populator.see(raw))
    watch.follow()
    tracemalloc.start()
    try:
        watch.follow()
        gc.collect()
        kept_bytes, max_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert [each.name for each in woken] == ["data-0"]
    assert kept_bytes < 200_000 and max_bytes < 2_000_000
