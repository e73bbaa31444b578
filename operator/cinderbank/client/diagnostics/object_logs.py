"""Collects what was logged about one of our objects: its Events, the operator's lines, and those of its Job."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from cinderbank.client.cluster import CLUSTER_CREDENTIALS, Cluster, credentials_of, title
from cinderbank.client.diagnostics.operator_status import APP_SELECTOR, find_operators
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.kube.jobs import KIND_LABEL, NAMESPACE_LABEL
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import events_path, namespace_path
from cinderbank.logs import redact
from cinderbank.text.mappings import value_at
from cinderbank.text.time_format import parse_time_or_none

MAX_LINES_PER_POD = 20_000


class LogLine(NamedTuple):
    """One Event or log record. Its text is not trusted."""

    time: datetime | None
    source: str
    """`event`, or the name of a Pod."""
    level: str
    message: str


class ObjectLog(NamedTuple):
    lines: list[LogLine]
    """Oldest first. A line without a time follows the one before it in its Pod."""
    gaps: list[str]
    """What could not be read."""


def collect_log(cluster: Cluster, raw: Raw | None) -> ObjectLog:
    """Return an object's Events and log lines, or all operator lines. Raises KubeApi's errors, except Forbidden."""
    lines, gaps = list[LogLine](), list[str]()
    for label, reading in (
        ("Events", _read_events(cluster, raw)),
        ("The operator's log", _read_pod_logs(cluster, raw, gaps)),
    ):
        try:
            lines.extend(reading)
        except Forbidden as error:
            gaps.append(f"{label} cannot be read: {error.message}")
    if gaps and raw and credentials_of(raw).startswith(CLUSTER_CREDENTIALS):
        gaps.append(
            f"The bank belongs to the cluster; ask an administrator, or use `cinderbank describe {title(raw)}`."
        )
    return ObjectLog(sorted(lines, key=lambda each: each.time.timestamp() if each.time else float("inf")), gaps)


def _read_events(cluster: Cluster, raw: Raw | None) -> Iterator[LogLine]:
    if raw is not None:
        for event in cluster.api.list_all(events_path(cluster.namespace)):
            if value_at(event, "regarding.uid") == raw["metadata"]["uid"]:
                level = "warning" if event.get("type") == "Warning" else "info"
                yield LogLine(
                    parse_time_or_none(event.get("eventTime")),
                    "event",
                    level,
                    f"{event.get('reason')}: {event.get('note')}",
                )


def _read_pod_logs(cluster: Cluster, raw: Raw | None, gaps: list[str]) -> Iterator[LogLine]:
    namespaces = sorted({each["metadata"]["namespace"] for each in find_operators(cluster)})
    if not namespaces:
        gaps.append(f"No operator of this cluster serves namespace {cluster.namespace}, so there is no operator log.")
    uid = raw["metadata"]["uid"] if raw else ""
    for namespace in namespaces:
        path = f"{namespace_path(namespace)}/pods"
        for pod in cluster.api.list_all(path, f"{APP_SELECTOR},!{KIND_LABEL}"):
            yield from _read_pod_log(cluster, path, pod, uid)
        for pod in cluster.api.list_all(path, f"{KIND_LABEL},{NAMESPACE_LABEL}={cluster.namespace}") if uid else ():
            if uid in pod["metadata"]["name"] or uid in str(pod["metadata"].get("ownerReferences")):
                yield from _read_pod_log(cluster, path, pod, "")


def _read_pod_log(cluster: Cluster, path: str, pod: Raw, uid: str) -> Iterator[LogLine]:
    name, text = pod["metadata"]["name"], ""
    with suppress(SourceGone, InvalidSpec):  # the Pod is gone, or has not started
        log = cluster.api.log(f"{path}/{name}", pod["spec"]["containers"][0]["name"], MAX_LINES_PER_POD)
        text = log.decode(errors="replace")
    last = parse_time_or_none(pod["metadata"].get("creationTimestamp"))
    for record in re.split(r"\n(?! )", text):  # the further lines of a record in text form are indented
        if record and uid in record:
            line = parse_log_record(name, record)
            last = line.time or last
            yield line._replace(time=last)


def parse_log_record(source: str, record: str) -> LogLine:
    """Parse a JSON or text record of the operator. Anything else, such as a Job's progress, becomes the message."""
    with suppress(ValueError, TypeError, KeyError, RecursionError):
        fields = json.loads(record)
        subject = f"{fields['kind']} {fields['namespace']}/{fields['name']}: " if "kind" in fields else ""
        return LogLine(
            parse_time_or_none(fields["time"]), source, str(fields["level"]), redact(f"{subject}{fields['message']}")
        )
    if (parts := record.split(maxsplit=2))[2:] and (moment := parse_time_or_none(parts[0])):
        return LogLine(moment, source, parts[1].lower(), redact(parts[2]))
    return LogLine(None, source, "", redact(record))
