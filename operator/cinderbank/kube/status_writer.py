"""Writes the status, the finalizer and the Events of an object (`Records` in runs/steps.py).

The status is written by server-side apply on /status, always complete and always with resourceVersion. A second
operator, or one with an outdated view, gets a Conflict and not a merge. That also protects a re-created object of the
same name, as resource versions are revisions of etcd and are never reused (the API server does not compare a uid in an
apply on /status). Outside of status we only write our finalizer and omitted references to a user's object.
"""

import json
import logging
import queue
import re
import threading
import time
import uuid
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from cachetools import TTLCache

from cinderbank.api.run_status import RunStatus
from cinderbank.errors import CinderbankError, SourceGone, Unavailable
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP_POLICY, VOLUME_STANDBY
from cinderbank.kube.paths import events_path, object_path
from cinderbank.kube.work_queue import is_within_share
from cinderbank.model import API_VERSION, FINALIZER, GROUP
from cinderbank.runs.retry import BackoffCurve
from cinderbank.runs.state import RunReport, RunState

log = logging.getLogger(__name__)

FIELD_MANAGER = "cinderbank"
STATUS_LIMIT_BYTES = 16 << 10
_KINDS_THAT_LIST_VOLUMES = frozenset({BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP_POLICY, VOLUME_STANDBY})

STATUS_REFUSED = "StatusRefused"
REFUSAL_CODES = frozenset({400, 403, 413, 422})
"""An invalid status (perhaps for another CRD version), a missing permission, a webhook's denial, or a size limit."""
_REFUSAL_PATTERN = re.compile("webhook|too large")
"""Matches a 500 that is a refusal: a webhook does not respond, or etcd rejects the size."""
REFUSAL_BACKOFF = BackoffCurve(5, 300)
PROGRESS_SECONDS = 10.0
"""Minimum time between two writes of a status that change only its progress."""


def apply_status(api: KubeApi, target: Mapping[str, Any], status: Mapping[str, Any]) -> dict[str, Any]:
    """Write a status. Raises Conflict if the object has changed since `target` was read."""
    metadata = {
        key: target["metadata"][key] for key in ("namespace", "name", "resourceVersion") if key in target["metadata"]
    }
    body = {"apiVersion": API_VERSION, "kind": target["kind"], "metadata": metadata, "status": status}
    # always /status: an apply on the main resource would create an object that is gone
    path = object_path(target["kind"], metadata.get("namespace", ""), metadata["name"])
    updated = api.apply(f"{path}/status", body, FIELD_MANAGER)
    # An apply cannot remove what someone else has written, so the step that clears such a field would repeat for ever.
    if foreign := _owned_fields(updated) - status.keys():
        version = {"resourceVersion": updated["metadata"]["resourceVersion"]}
        return api.merge_patch(f"{path}/status", {"metadata": version, "status": dict.fromkeys(foreign)})
    return updated


def _owned_fields(raw: Mapping[str, Any]) -> set[str]:
    owned = (each.get("fieldsV1", {}).get("f:status", {}) for each in raw["metadata"].get("managedFields", ()))
    return {name.removeprefix("f:") for names in owned for name in names} & set(raw.get("status", {}))


def add_finalizer(api: KubeApi, target: Mapping[str, Any]) -> dict[str, Any]:
    """Add our finalizer, which `target` must lack. Raises Conflict if the object has changed since it was read."""
    present = target["metadata"].get("finalizers")
    path = "/metadata/finalizers/-" if present else "/metadata/finalizers"
    return _patch_if_unchanged(api, target, {"op": "add", "path": path, "value": FINALIZER if present else [FINALIZER]})


def remove_finalizer(api: KubeApi, target: Mapping[str, Any]) -> dict[str, Any]:
    """Remove our finalizer, which `target` must have. Raises Conflict if the object has changed since it was read."""
    path = f"/metadata/finalizers/{target['metadata']['finalizers'].index(FINALIZER)}"
    return _patch_if_unchanged(
        api, target, {"op": "test", "path": path, "value": FINALIZER}, {"op": "remove", "path": path}
    )


def _patch_if_unchanged(api: KubeApi, target: Mapping[str, Any], *operations: Mapping[str, Any]) -> dict[str, Any]:
    """Apply a JSON Patch. Raises Conflict if the object has changed since `target` was read."""
    metadata = target["metadata"]
    path = object_path(target["kind"], metadata.get("namespace", ""), metadata["name"])
    tests = [{"op": "test", "path": f"/metadata/{key}", "value": metadata[key]} for key in ("uid", "resourceVersion")]
    return api.json_patch(path, [*tests, *operations], FIELD_MANAGER)


class StatusWriter:
    """Writes statuses; thread-safe. `count` gets `written`, `unchanged`, `held_back` or `refused` for each one."""

    def __init__(
        self,
        api: KubeApi,
        events: KubeEvents,
        *,
        count: Callable[[str], None] = lambda outcome: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._api = api
        self._events = events
        self._count = count
        self._clock = clock
        self._written_at: dict[str, float] = {}
        self._refusal_counts: dict[str, int] = {}
        """How often in a row the status of an object was refused, by uid."""
        self._lock = threading.Lock()

    def write_if_worth_it(self, target: Mapping[str, Any], status: dict[str, Any]) -> dict[str, Any] | None:
        """Write a changed status and return the object; None if it is unchanged, or a throttled progress update."""
        previous = target.get("status") or {}
        if status == previous:
            self._count("unchanged")
            return None
        only_progress = _without_progress(status) == _without_progress(previous)
        may_skip = only_progress and "progress" in previous
        if may_skip and not self._progress_is_due(target, status):
            self._count("held_back")
            return None
        return self.write_now(target, status)

    def forget(self, uid: str) -> None:
        with self._lock:
            self._written_at.pop(uid, None)
            self._refusal_counts.pop(uid, None)

    def _progress_is_due(self, target: Mapping[str, Any], status: Mapping[str, Any]) -> bool:
        with self._lock:
            last = self._written_at.get(target["metadata"]["uid"])
        if last is None:
            return True
        seconds = self._clock() - last
        return seconds >= PROGRESS_SECONDS and (seconds >= 30 or _percent(status) - _percent(target["status"]) >= 1)

    def write_now(self, target: Mapping[str, Any], status: dict[str, Any]) -> dict[str, Any]:
        """Write the status. It is durable when this returns. Raises Unavailable (StatusRefused) if the API server
        refuses it, with a growing `retry_after_seconds`, as the cause can be corrected. An Event reports the refusal,
        because the object itself cannot."""
        size_bytes = len(json.dumps(status))
        if size_bytes > STATUS_LIMIT_BYTES and target["kind"] not in _KINDS_THAT_LIST_VOLUMES:
            name = target["metadata"]["name"]
            log.warning("status of %s %s is %d bytes", target["kind"], name, size_bytes)
        try:
            updated = apply_status(self._api, target, status)
        except CinderbankError as error:
            if error.status_code not in REFUSAL_CODES and not (
                error.status_code == 500 and _REFUSAL_PATTERN.search(error.message)
            ):
                raise
            raise self._report_refusal(target, error) from error
        with self._lock:
            self._written_at[target["metadata"]["uid"]] = self._clock()
            self._refusal_counts.pop(target["metadata"]["uid"], None)
        self._count("written")
        return updated

    def _report_refusal(self, target: Mapping[str, Any], error: CinderbankError) -> Unavailable:
        uid = target["metadata"]["uid"]
        with self._lock:
            times = self._refusal_counts[uid] = self._refusal_counts.get(uid, 0) + 1
        self._count("refused")
        message = f"the status cannot be written, so reconciliation is paused: {error.message}"
        self._events.say(target, STATUS_REFUSED, message, warning=True)
        return Unavailable(message, reason=STATUS_REFUSED, retry_after_seconds=REFUSAL_BACKOFF.seconds(times))


class KubeRecords:
    """Implements `Records` for one object, as it was read at the start of a reconciliation."""

    def __init__(
        self,
        target: Mapping[str, Any],
        *,
        api: KubeApi,
        writer: StatusWriter,
        events: KubeEvents,
        status: type[RunStatus],
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        self._target = dict(target)
        self._api = api
        self._writer = writer
        self._events = events
        self._model = status
        self._now = now

    @property
    def latest(self) -> dict[str, Any]:
        """The object as the last write has returned it."""
        return self._target

    def remember(self, state: RunState, report: RunReport) -> None:
        self._target = self._writer.write_now(self._target, self._build_status(state, report))

    def publish(self, state: RunState, report: RunReport) -> None:
        updated = self._writer.write_if_worth_it(self._target, self._build_status(state, report))
        if updated is not None:
            self._target = updated

    def add_finalizer(self) -> None:
        if FINALIZER not in self._finalizers():
            self._target = add_finalizer(self._api, self._target)

    def remove_finalizer(self) -> None:
        if FINALIZER in self._finalizers():
            with suppress(SourceGone):
                self._target = remove_finalizer(self._api, self._target)

    def event(self, reason: str, message: str, *, warning: bool = False) -> None:
        self._events.say(self._target, reason, message, warning=warning)

    def _build_status(self, state: RunState, report: RunReport) -> dict[str, Any]:
        generation = self._target["metadata"].get("generation", 0)
        return self._model.of(state, report, self._target.get("status"), generation, self._now()).dump()

    def _finalizers(self) -> list[str]:
        return list(self._target["metadata"].get("finalizers") or ())


def _without_progress(status: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in status.items() if key not in ("progress", "furthestBytes")}


def _percent(status: Mapping[str, Any]) -> float:
    progress = status.get("progress")
    return float(progress.get("percent", 0)) if isinstance(progress, dict) else 0.0


REPEAT_SECONDS = 600.0
MAX_RECENT_EVENTS = 2000
MAX_EVENTS_PER_MINUTE = 300
MAX_NOTE_BYTES = 1000
"""The API server refuses notes of more than 1,024 bytes."""


class KubeEvents:
    """Writes Events (events.k8s.io/v1) in its own thread, so that they neither delay nor fail a reconciliation. It
    drops those above the rate limit, and repetitions for the same object within `REPEAT_SECONDS`."""

    def __init__(
        self,
        api: KubeApi,
        instance: str,
        *,
        clean: Callable[[str], str] = lambda text: text,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._api = api
        self._instance = instance
        self._clean = clean
        self._clock = clock
        self._last_minute: deque[tuple[float, str]] = deque()
        """Time and namespace of each Event of the last minute."""
        self._sent: TTLCache[tuple[str, str, str], bool] = TTLCache(MAX_RECENT_EVENTS, REPEAT_SECONDS, clock)
        self._queue: queue.Queue[dict[str, Any] | None] = queue.Queue(1000)
        self._thread = threading.Thread(target=self._loop, name="events", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def close(self, seconds: float) -> None:
        """Write the waiting Events, for at most `seconds`."""
        try:
            self._queue.put_nowait(None)
        except queue.Full:
            return
        self._thread.join(seconds)

    def say(self, about: Mapping[str, Any], reason: str, message: str, *, warning: bool = False) -> None:
        """Queue an Event for `about`, an object as the API server returns it. Never blocks or raises."""
        metadata = about["metadata"]
        subject = {key: metadata[key] for key in ("namespace", "name", "uid") if key in metadata}
        name = f"{subject['name'][:200]}.{uuid.uuid4().hex[:16]}"
        event = {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": subject.get("namespace", "default")},
            "eventTime": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
            "reportingController": f"{GROUP}/operator",
            "reportingInstance": self._instance[:128],
            "action": "Reconcile",
            "reason": reason[:128],
            "type": "Warning" if warning else "Normal",
            "note": self._clean(message).encode()[:MAX_NOTE_BYTES].decode(errors="ignore"),
            "regarding": {"apiVersion": about.get("apiVersion", API_VERSION), "kind": about["kind"], **subject},
        }
        try:
            self._queue.put_nowait(event)
        except queue.Full:
            log.debug("an Event was dropped: the queue of Events is full")

    def _loop(self) -> None:
        while (event := self._queue.get()) is not None:
            try:
                self._write(event)
            except CinderbankError as error:
                log.info("an Event was not written: %s", error.message)
            except Exception:
                log.exception("an Event was not written")

    def _write(self, event: dict[str, Any]) -> None:
        now, key = self._clock(), (event["regarding"]["uid"], event["reason"], event["note"])
        if key in self._sent:
            return
        namespace = event["metadata"]["namespace"]
        while self._last_minute and now - self._last_minute[0][0] >= 60:
            self._last_minute.popleft()
        free = MAX_EVENTS_PER_MINUTE - len(self._last_minute)
        if not free or not is_within_share(sum(each == namespace for _, each in self._last_minute), free):
            return
        self._last_minute.append((now, namespace))
        self._api.create(events_path(namespace), event)
        self._sent[key] = True
