"""The data types for one measurement and for the results of a part."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from statistics import median
from typing import Any


@dataclass(frozen=True, slots=True)
class Run:
    """When, where and with which code a part was run."""

    began: str
    machine: Mapping[str, str] = field(hash=False)
    commit: str
    quick: bool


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
    """What else was counted: reconciliations, requests."""
    kept_from: Run | None = None
    """The run that measured this, if a later run of the part has only kept it."""

    @classmethod
    def from_json(cls, body: Mapping[str, Any]) -> Measurement:
        kept_from = Run(**body["kept_from"]) if body.get("kept_from") else None
        return cls(**{**body, "kept_from": kept_from})


@dataclass(frozen=True, slots=True)
class PartResult:
    """The latest run of one part, with the measurements that it has kept from earlier runs."""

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
        rows = tuple(Measurement.from_json(row) for row in body["measurements"])
        times = tuple(body["calibration_seconds"])
        return cls(**{**body, "measurements": rows, "calibration_seconds": times})

    def to_json(self) -> dict[str, Any]:
        body = asdict(self)
        for row in body["measurements"]:
            if row["kept_from"] is None:
                del row["kept_from"]
        return body

    def run_of(self, row: Measurement) -> Run:
        return row.kept_from or Run(self.began, self.machine, self.commit, self.quick)

    def by_run(self) -> dict[Run, list[Measurement]]:
        runs: dict[Run, list[Measurement]] = {}
        for row in self.measurements:
            runs.setdefault(self.run_of(row), []).append(row)
        return runs

    def for_next_run(self) -> list[Measurement]:
        """Return the measurements as a later run may keep them: each names the run that made it."""
        return [replace(row, kept_from=self.run_of(row)) for row in self.measurements]


Figure = Callable[[Sequence[Measurement]], float | str]
"""Returns the value, or why there is none."""
MIXED_RUNS = "its measurements come from different runs"


def of_one_run(figure: Figure, rows: Sequence[Measurement]) -> float | str:
    """Compute the figure from the newest run that has all it needs. Runs differ in code, machine and load, so a ratio
    of measurements from two of them means nothing."""
    kept = sorted({row.kept_from for row in rows if row.kept_from}, key=lambda run: run.began, reverse=True)
    for run in (None, *kept):
        value = figure([row for row in rows if row.kept_from == run])
        if not isinstance(value, str):
            return value
    of_all_runs = figure(rows)
    return of_all_runs if isinstance(of_all_runs, str) else MIXED_RUNS


@dataclass(frozen=True, slots=True)
class Summary:
    """The repetitions of one measurement: median, and how far apart they are."""

    median: float
    minimum: float
    maximum: float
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
