"""The data types for one measurement and for the results of a part."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from statistics import median
from typing import Any


@dataclass(frozen=True, slots=True)
class Measurement:
    """One thing that one tool did once. What could not be measured is None, and `error` says why."""

    action: str
    tool: str
    case: str
    round: int = 0
    seconds: float | None = None
    mover_cpu_seconds: float | None = None
    """User and system time of what moves the bytes: our transfer, the cinder-backup service, the
    whole pipe of a command."""
    machine_cpu_seconds: float | None = None
    """Of all processes of the machine that are not niced."""
    peak_mib: float | None = None
    """VmHWM of what moves the bytes, added up over its processes."""
    size_gib: float | None = None
    used_gib: float | None = None
    stages: Mapping[str, float] = field(default_factory=dict)
    """Seconds from the beginning until a stage was seen."""
    error: str | None = None
    api_writes: Mapping[str, int] = field(default_factory=dict)
    """What the Kubernetes API server was asked to write, by kind and verb."""
    counts: Mapping[str, int] = field(default_factory=dict)
    """What else was counted: ticks, requests."""


@dataclass(frozen=True, slots=True)
class PartResult:
    """All of one run of one part."""

    part: str
    began: str
    ended: str
    machine: Mapping[str, str]
    commit: str
    quick: bool
    rounds: int
    calibration_seconds: tuple[float, ...]
    versions: Mapping[str, str]
    measurements: tuple[Measurement, ...]

    @classmethod
    def from_json(cls, body: Mapping[str, Any]) -> PartResult:
        rows = tuple(Measurement(**row) for row in body["measurements"])
        times = tuple(body["calibration_seconds"])
        return cls(**{**body, "measurements": rows, "calibration_seconds": times})


@dataclass(frozen=True, slots=True)
class Summary:
    """The repetitions of one measurement: median, and how far apart they are."""

    median: float
    least: float
    most: float
    count: int


def summary(rows: Iterable[Measurement], action: str, tool: str, case: str, what: str = "seconds") -> Summary | None:
    """Of the rows that are that; None when not one of them succeeded."""
    values = [
        float(value)
        for row in rows
        if (row.action, row.tool, row.case) == (action, tool, case)
        and row.error is None
        and (value := getattr(row, what)) is not None
    ]
    if not values:
        return None
    return Summary(median(values), min(values), max(values), len(values))


def why_missing(rows: Iterable[Measurement], action: str, tool: str, case: str) -> str:
    """Of a measurement that has no result: the first error of it, or of what comes before it."""
    for row in rows:
        if (row.action, row.tool, row.case) == (action, tool, case) and row.error:
            return f"{tool}, {case}: {row.error}"
    return f"{tool}, {case}: {action} was not reached"
