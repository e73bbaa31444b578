"""Computes the figures of parts `cluster` and `recovery`, by their names in the JSON."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from operator import attrgetter
from typing import NamedTuple

from tests.bench import names
from tests.bench.measurement import Figure, Measurement, why_missing

DIGITS = 3
SMALL, LARGE = names.CLUSTER_SIZES


class _Step(NamedTuple):
    action: str
    tool: str
    case: str


def _step(action: str, size: int, case: str = names.NAMESPACES, tool: str = names.OWN) -> _Step:
    return _Step(action, tool, case.format(size))


def median_rounds(rows: Iterable[Measurement]) -> list[Measurement]:
    """Return one measurement of each step that has succeeded: the round with the median CPU time."""
    rounds: dict[_Step, list[Measurement]] = {}
    for row in rows:
        if not row.error:
            rounds.setdefault(_Step(row.action, row.tool, row.case), []).append(row)
    return [sorted(each, key=_cpu_seconds)[len(each) // 2] for each in rounds.values()]


def _figure(formula: Callable[..., float], *steps: _Step) -> Figure:
    """Return the figure that passes the measurements of these steps to the formula."""

    def compute(rows: Sequence[Measurement]) -> float | str:
        measured = {_Step(row.action, row.tool, row.case): row for row in median_rounds(rows)}
        for step in steps:
            if step not in measured:
                return why_missing(rows, *step)
        try:
            return round(formula(*(measured[step] for step in steps)), DIGITS)
        except ZeroDivisionError:
            return "nothing was counted"

    return compute


def _ratio(value: Callable[[Measurement], float], above: _Step, below: _Step) -> Figure:
    return _figure(lambda first, second: value(first) / value(second), above, below)


def _growth(cost: Callable[[Measurement, Measurement], float], first: str, second: str) -> Figure:
    """Divide the cost of two actions in the large cluster by that in the small one."""
    steps = (_step(first, LARGE), _step(second, LARGE), _step(first, SMALL), _step(second, SMALL))
    return _figure(lambda *rows: cost(*rows[:2]) / cost(*rows[2:]), *steps)


def _backup_growth(value: Callable[[Measurement], float]) -> Figure:
    return _growth(lambda setup, run: value(setup) + value(run), names.SETUP, names.ONE_RUN)


def _per_pvc(value: Callable[[Measurement], float], action: str, size: int, case: str = names.NAMESPACES) -> Figure:
    return _figure(lambda row: value(row) / (size * names.PVCS_PER_NAMESPACE), _step(action, size, case))


_cpu_seconds = attrgetter("mover_cpu_seconds")
_seconds = attrgetter("seconds")
_peak_mib = attrgetter("peak_mib")


def _counted(name: str, row: Measurement) -> int:
    return row.counts.get(name, 0)


def _all_kubernetes_requests(row: Measurement) -> int:
    return _counted(names.KUBERNETES, row) + _counted(names.KUBERNETES_FROM_CLI, row)


def _cores(row: Measurement) -> float:
    return row.mover_cpu_seconds / row.seconds


def _cpu_seconds_less_idle(recovery: Measurement, idle: Measurement) -> float:
    return recovery.mover_cpu_seconds - _cores(idle) * recovery.seconds


def _seconds_to_first_job(row: Measurement) -> float:
    return row.stages[names.FIRST_JOB] - row.stages[names.CONFIRMED]


_COSTS = {"cpu": _cpu_seconds} | {f"{it.lower()}_requests": partial(_counted, it) for it in names.SERVICES}
BY_NAMESPACES = {
    **{f"cluster_{name}_200_times_20": _backup_growth(value) for name, value in _COSTS.items()},
    "cluster_idle_cores": _figure(_cores, _step(names.AT_REST, LARGE)),
    "cluster_idle_rss_mib": _figure(_peak_mib, _step(names.AT_REST, LARGE)),
    "cluster_run_peak_rss_mib": _figure(_peak_mib, _step(names.ONE_RUN, LARGE)),
    "cluster_peak_temporary_volumes": _figure(partial(_counted, names.TEMPORARY_VOLUMES), _step(names.ONE_RUN, LARGE)),
    "cluster_restore_plan_seconds": _figure(_seconds, _step(names.PLAN, LARGE)),
}

_RUN = _step(names.ONE_RUN, SMALL, names.COMPARED)
_BASELINE_RUN = _RUN._replace(tool=names.BASELINE)
_FEW_PVCS, _MANY_PVCS = (_step(names.ONE_RUN, count, names.ONE_NAMESPACE) for count in names.PVC_COUNTS)
OF_ONE_RUN = {
    "cluster_cpu_vs_0_5_0": _ratio(_cpu_seconds, _BASELINE_RUN, _RUN),
    **{
        f"cluster_{service.lower()}_requests_per_backup": _per_pvc(
            partial(_counted, service), names.ONE_RUN, SMALL, names.COMPARED
        )
        for service in (names.KUBERNETES, names.S3)
    },
    **{f"cluster_{name}_500_pvcs_times_50": _ratio(value, _MANY_PVCS, _FEW_PVCS) for name, value in _COSTS.items()},
}

_RECOVERY = _step(names.RECOVERY, SMALL)
_BASELINE_RECOVERY = _RECOVERY._replace(tool=names.LAST_RELEASE)
_LARGE_RECOVERY = _step(names.RECOVERY, LARGE)
RECOVERY = {
    "recovery_vs_0_6_0": _ratio(_seconds, _BASELINE_RECOVERY, _RECOVERY),
    "recovery_kubernetes_requests_times_0_6_0": _ratio(_all_kubernetes_requests, _RECOVERY, _BASELINE_RECOVERY),
    "recovery_idle_kubernetes_requests_per_pvc": _per_pvc(_all_kubernetes_requests, names.AT_REST, SMALL),
    "recovery_cinder_requests_per_pvc": _per_pvc(partial(_counted, names.CINDER), names.RECOVERY, SMALL),
    "recovery_total_cpu_200_times_20": _ratio(_cpu_seconds, _LARGE_RECOVERY, _RECOVERY),
    "recovery_cpu_200_times_20": _growth(_cpu_seconds_less_idle, names.RECOVERY, names.AT_REST),
    "recovery_first_job_seconds": _figure(_seconds_to_first_job, _LARGE_RECOVERY),
}

OF_PART = {"cluster": BY_NAMESPACES | OF_ONE_RUN, "recovery": RECOVERY}
