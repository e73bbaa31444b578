"""Collects what was logged about one of our objects: its Events, the operator's lines, and those of its Job."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from cinderbank.api.view import time_of
from cinderbank.client.cluster import Cluster, at
from cinderbank.client.diagnostics.operator_status import OURS, operators
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.kube.jobs import KIND_LABEL, NAMESPACE_LABEL
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import events_path, namespace_path
from cinderbank.logs import redact

SEARCHED_LINES = 20_000


class Line(NamedTuple):
    """One Event or log record. Its text is not trusted."""

    time: datetime | None
    source: str
    """`event`, or the name of a Pod."""
    level: str
    message: str


class Log(NamedTuple):
    lines: list[Line]
    """Oldest first. A line without a time follows the one before it in its Pod."""
    gaps: list[str]
    """What could not be read."""


def log_of(cluster: Cluster, raw: Raw | None) -> Log:
    """Return an object's Events and log lines, or all operator lines. Raises KubeApi's errors, except Forbidden."""
    lines, gaps = list[Line](), list[str]()
    for label, reading in (("Events", _events(cluster, raw)), ("The operator's log", _of_pods(cluster, raw, gaps))):
        try:
            lines.extend(reading)
        except Forbidden as error:
            gaps.append(f"{label} cannot be read: {error.message}")
    return Log(sorted(lines, key=lambda each: each.time.timestamp() if each.time else float("inf")), gaps)


def _events(cluster: Cluster, raw: Raw | None) -> Iterator[Line]:
    if raw is not None:
        for event in cluster.api.list_all(events_path(cluster.namespace)):
            if at(event, "regarding.uid") == raw["metadata"]["uid"]:
                level = "warning" if event.get("type") == "Warning" else "info"
                yield Line(
                    time_of(event.get("eventTime")), "event", level, f"{event.get('reason')}: {event.get('note')}"
                )


def _of_pods(cluster: Cluster, raw: Raw | None, gaps: list[str]) -> Iterator[Line]:
    namespaces = sorted({each["metadata"]["namespace"] for each in operators(cluster)})
    if not namespaces:
        gaps.append(f"No operator of this cluster serves namespace {cluster.namespace}, so there is no operator log.")
    uid = raw["metadata"]["uid"] if raw else ""
    for namespace in namespaces:
        path = f"{namespace_path(namespace)}/pods"
        for pod in cluster.api.list_all(path, f"{OURS},!{KIND_LABEL}"):
            yield from _lines(cluster, path, pod, uid)
        for pod in cluster.api.list_all(path, f"{KIND_LABEL},{NAMESPACE_LABEL}={cluster.namespace}") if uid else ():
            if uid in pod["metadata"]["name"] or uid in str(pod["metadata"].get("ownerReferences")):
                yield from _lines(cluster, path, pod, "")


def _lines(cluster: Cluster, path: str, pod: Raw, uid: str) -> Iterator[Line]:
    name, text = pod["metadata"]["name"], ""
    with suppress(SourceGone, InvalidSpec):  # the Pod is gone, or has not started
        log = cluster.api.log(f"{path}/{name}", pod["spec"]["containers"][0]["name"], SEARCHED_LINES)
        text = log.decode(errors="replace")
    last = time_of(pod["metadata"].get("creationTimestamp"))
    for record in re.split(r"\n(?! )", text):  # the further lines of a record in text form are indented
        if record and uid in record:
            line = parsed(name, record)
            last = line.time or last
            yield line._replace(time=last)


def parsed(source: str, record: str) -> Line:
    """Parse a JSON or text record of the operator. Anything else, such as a Job's progress, becomes the message."""
    with suppress(ValueError, TypeError, KeyError, RecursionError):
        fields = json.loads(record)
        subject = f"{fields['kind']} {fields['namespace']}/{fields['name']}: " if "kind" in fields else ""
        return Line(time_of(fields["time"]), source, str(fields["level"]), redact(f"{subject}{fields['message']}"))
    if (parts := record.split(maxsplit=2))[2:] and (moment := time_of(parts[0])):
        return Line(moment, source, parts[1].lower(), redact(parts[2]))
    return Line(None, source, "", redact(record))
