"""Tests when the status of an object is written, and what happens on conflicts."""

import json
import threading
from collections.abc import Mapping
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
import yaml

from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.errors import SourceGone, Unavailable
from cinderbank.facts import TransferProgress
from cinderbank.kube.client import KubeApi, api_error
from cinderbank.kube.status_writer import KubeEvents, KubeRecords, StatusWriter
from cinderbank.runs.state import Phase, RunReport, RunState
from tests.fakes.kubeconfigs import session_with


def test_every_character_reaches_the_api_server_which_reads_an_apply_as_yaml() -> None:
    received: list[bytes] = []

    class Handler(BaseHTTPRequestHandler):
        def do_PATCH(self) -> None:
            received.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"{}")

    body = {"status": {"name": "caf\u00e9 \U0001f680 \x00\x7f\x80 \x85 \x9f \u2028 \ufeff\ufffe\uffff"}}
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        api = KubeApi(session_with(f"http://127.0.0.1:{server.server_port}"), 20, 20)
        api.apply("/x", body, "cinderbank")
        api.apply("/x", {"status": {"name": "half of one: \ud83d"}}, "cinderbank")
        server.shutdown()
    assert yaml.safe_load(received[0]) == body
    assert yaml.safe_load(received[1]) == {"status": {"name": "half of one: ?"}}


def test_an_object_with_deeply_nested_fields_is_read() -> None:
    body = b'{"a":' * 300 + b"1" + b"}" * 300

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        found = KubeApi(session_with(f"http://127.0.0.1:{server.server_port}"), 20, 20).get("/x")
        server.shutdown()
    assert found == json.loads(body)


class Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now


class Api:
    """Answers as the API server does; keeps what it was sent."""

    def __init__(self) -> None:
        self.version = 1
        self.applied: list[tuple[str, dict[str, Any]]] = []
        self.patched: list[tuple[str, list[dict[str, Any]]]] = []
        self.created: list[dict[str, Any]] = []
        self.merged: list[dict[str, Any]] = []
        self.error: Exception | None = None

    def _answer(self, name: str, status: object, finalizers: list[str]) -> dict[str, Any]:
        if self.error is not None:
            raise self.error
        self.version += 1
        return target(status=status, version=str(self.version), finalizers=finalizers)

    def apply(self, path: str, body: Mapping[str, Any], field_manager: str) -> dict[str, Any]:
        self.applied.append((path, dict(body)))
        return self._answer(path, body["status"], [])

    def json_patch(self, path: str, operations: list[dict[str, Any]], field_manager: str) -> dict[str, Any]:
        self.patched.append((path, operations))
        return self._answer(path, {}, ["cinderbank.io/protect"])

    def create(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        if self.error is not None:
            raise self.error
        self.created.append(dict(body))
        return dict(body)

    def merge_patch(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        self.merged.append(dict(body))
        return dict(body)


def target(status: object = None, version: str = "1", finalizers: list[str] | None = None) -> dict[str, Any]:
    metadata: dict[str, Any] = {
        "namespace": "team",
        "name": "nightly",
        "uid": "u-1",
        "resourceVersion": version,
        "generation": 3,
    }
    if finalizers:
        metadata["finalizers"] = finalizers
    return {"kind": "VolumeBackup", "metadata": metadata, "status": status or {}}


def report(percent: float | None = None, phase: Phase = Phase.TRANSFERRING) -> RunReport:
    progress = None if percent is None else TransferProgress(1000, int(percent * 10))
    return RunReport(phase, (), progress)


class PublishedObject:
    """One object whose reconciliations publish one after the other."""

    def __init__(self) -> None:
        self.api, self.clock = Api(), Clock()
        self.outcomes: list[str] = []
        api: Any = self.api
        self.events = KubeEvents(api, "pod", clock=self.clock)
        self.writer = StatusWriter(api, self.events, count=self.outcomes.append, clock=self.clock)
        self.raw = target()

    def records(self, raw: dict[str, Any] | None = None) -> KubeRecords:
        return KubeRecords(
            raw or self.raw,
            api=self.api,  # type: ignore[arg-type]
            writer=self.writer,
            events=self.events,
            status=VolumeBackupStatus,
            now=lambda: datetime(2026, 11, 22, tzinfo=UTC),
        )

    def publish(self, what: RunReport) -> bool:
        """One reconciliation; whether it wrote."""
        before = len(self.api.applied)
        self.records().publish(RunState(), what)
        written = len(self.api.applied) > before
        if written:
            self.raw = target(status=self.api.applied[-1][1]["status"], version="9")
        return written


def test_what_did_not_change_is_not_written() -> None:
    bench = PublishedObject()
    assert bench.publish(report())
    assert not bench.publish(report())
    assert bench.outcomes == ["written", "unchanged"]


def test_a_new_phase_is_written_at_once() -> None:
    bench = PublishedObject()
    assert bench.publish(report(1))
    assert bench.publish(report(1, Phase.COMMITTING))


@pytest.mark.parametrize(
    ("status_code", "text"),
    [
        (422, "status.phase: Unsupported value"),  # a CRD of another version
        (403, 'admission webhook "policy.example" denied the request'),
        (413, "Request entity too large: limit is 3145728"),
        (500, 'Internal error occurred: failed calling webhook "policy.example"'),
        (500, "etcdserver: request is too large"),
    ],
)
def test_a_status_that_is_refused_is_told_elsewhere_and_tried_ever_less_often(status_code: int, text: str) -> None:
    bench = PublishedObject()
    refusal = api_error(status_code, json.dumps({"message": text}).encode(), "PATCH", "/x")
    waits = []
    for _ in range(8):
        bench.api.error = refusal
        with pytest.raises(Unavailable) as caught:
            bench.publish(report())
        assert (caught.value.reason, text in caught.value.message) == ("StatusRefused", True)
        waits.append(caught.value.retry_after_seconds)
    assert waits == [5, 10, 20, 40, 80, 160, 300, 300]
    bench.api.error = None
    assert bench.publish(report())
    assert bench.outcomes == [*["refused"] * 8, "written"]
    bench.events.start()
    bench.events.close(60)
    [told] = bench.api.created
    assert (told["reason"], told["regarding"]["name"], text in told["note"]) == ("StatusRefused", "nightly", True)


def test_an_outage_of_the_api_server_is_no_refusal() -> None:
    bench = PublishedObject()
    for status_code in (409, 429, 500, 503):
        bench.api.error = api_error(status_code, b"{}", "PATCH", "/x")
        with pytest.raises(type(bench.api.error)) as caught:
            bench.publish(report())
        assert caught.value is bench.api.error
    assert bench.outcomes == []


@pytest.mark.parametrize(
    ("seconds", "percent", "written"),
    [(1, 50, False), (9.9, 50, False), (10, 1.2, False), (10, 2, True), (30, 1.2, True)],
)
def test_progress_alone_waits(seconds: float, percent: float, written: bool) -> None:
    bench = PublishedObject()
    assert bench.publish(report(1))
    bench.clock.now += seconds
    assert bench.publish(report(percent)) is written


def test_an_hour_of_progress_costs_few_writes() -> None:
    bench = PublishedObject()
    writes = 0
    for second in range(3600):
        bench.clock.now += 1
        writes += bench.publish(report(second / 36))
    assert 100 <= writes <= 180  # each percent, and a sign of life every 30 s


def test_a_status_goes_to_the_subresource_of_this_very_object_and_version() -> None:
    bench = PublishedObject()
    bench.raw = target(version="17")
    records = bench.records()
    records.remember(RunState(), report())
    records.publish(RunState(), report(phase=Phase.COMMITTING))
    for path, body in bench.api.applied:
        assert path.endswith("/namespaces/team/volumebackups/nightly/status")
        assert set(body) == {"apiVersion", "kind", "metadata", "status"}
        assert not {"labels", "annotations", "finalizers"} & set(body["metadata"])
    versions = [body["metadata"]["resourceVersion"] for _, body in bench.api.applied]
    assert versions == ["17", "2"]  # the second is the answer to the first


def test_the_finalizer_is_patched_with_tests() -> None:
    bench = PublishedObject()
    records = bench.records()
    records.add_finalizer()
    records.add_finalizer()
    ((path, operations),) = bench.api.patched
    assert path.endswith("/volumebackups/nightly")
    tested = {o["path"]: o["value"] for o in operations if o["op"] == "test"}
    assert tested == {"/metadata/uid": "u-1", "/metadata/resourceVersion": "1"}
    assert operations[-1] == {"op": "add", "path": "/metadata/finalizers", "value": ["cinderbank.io/protect"]}


def test_other_finalizers_are_left_alone() -> None:
    bench = PublishedObject()
    bench.records(target(finalizers=["other/x"])).add_finalizer()
    assert bench.api.patched[0][1][-1] == {
        "op": "add",
        "path": "/metadata/finalizers/-",
        "value": "cinderbank.io/protect",
    }
    bench.records(target(finalizers=["other/x", "cinderbank.io/protect"])).remove_finalizer()
    assert bench.api.patched[1][1][-2:] == [
        {"op": "test", "path": "/metadata/finalizers/1", "value": "cinderbank.io/protect"},
        {"op": "remove", "path": "/metadata/finalizers/1"},
    ]


def test_removing_a_finalizer_of_what_is_gone_is_fine() -> None:
    bench = PublishedObject()
    bench.api.error = SourceGone("gone")
    bench.records(target(finalizers=["cinderbank.io/protect"])).remove_finalizer()
    bench.records().remove_finalizer()
    assert len(bench.api.patched) == 1


def said(bench: PublishedObject, *notes: str) -> int:
    """How many Events were written of these."""
    events = KubeEvents(bench.api, "pod", clock=bench.clock)  # type: ignore[arg-type]
    events.start()
    before = len(bench.api.created)
    for note in notes:
        events.say(target(), "Noise", note)
    events.close(60)
    return len(bench.api.created) - before


def test_equal_events_are_written_once() -> None:
    assert said(PublishedObject(), *["again"] * 200, "other") == 2


def test_events_are_bounded_and_never_raise() -> None:
    bench = PublishedObject()
    assert said(bench, *map(str, range(500))) == 151, "the rest of 300 is for other namespaces"
    bench.api.error = Unavailable("down")
    assert said(bench, *map(str, range(5000))) == 0


def test_a_namespace_that_says_much_leaves_space_for_the_others() -> None:
    bench = PublishedObject()
    events = KubeEvents(bench.api, "pod", clock=bench.clock)  # type: ignore[arg-type]
    events.start()
    other = target()
    other["metadata"]["namespace"] = "other"
    for number in range(500):
        events.say(target(), "Noise", str(number))
    events.say(other, "Completed", "its backup")
    events.close(60)
    assert bench.api.created[-1]["reason"] == "Completed"


def test_an_events_note_fits_and_holds_no_secret() -> None:
    bench = PublishedObject()
    events = KubeEvents(
        bench.api,  # type: ignore[arg-type]
        "pod",
        clean=lambda text: text.replace("hunter2", "***"),
        clock=bench.clock,
    )
    events.start()
    events.say(target(), "Long", "hunter2" + "ü" * 2000, warning=True)
    events.close(5)
    (body,) = bench.api.created
    assert len(body["note"].encode()) <= 1024
    assert "hunter2" not in body["note"]
    assert (body["type"], body["reason"]) == ("Warning", "Long")
