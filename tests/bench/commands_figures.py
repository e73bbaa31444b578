"""Computes the figures of part `commands`, by their names in the JSON."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from operator import attrgetter
from statistics import median
from typing import NamedTuple

from tests.bench import commands_names as named
from tests.bench import names
from tests.bench.measurement import Figure, Measurement, why_missing

DIGITS = 3
Rows = Sequence[Measurement]
Value = Callable[[Measurement], float]

seconds: Value = attrgetter("seconds")
cpu_seconds: Value = attrgetter("mover_cpu_seconds")


def requests(row: Measurement) -> float:
    return row.counts[names.REQUESTS]


def fetched_bytes(row: Measurement) -> float:
    return row.counts[names.FETCHED_BYTES]


def moved_bytes(row: Measurement) -> float:
    return row.counts[names.FETCHED_BYTES] + row.counts[named.UPLOADED_BYTES]


def stored_bytes(row: Measurement) -> float:
    return row.counts[names.STORED_BYTES]


class Step(NamedTuple):
    action: str
    tool: str
    case: str


def median_of(value: Value, step: Step, rows: Rows) -> float | None:
    """None if the step was not reached, or has failed in any round."""
    rounds = [row for row in rows if (row.action, row.tool, row.case) == step]
    if not rounds or any(row.error for row in rounds):
        return None
    return median(map(value, rounds))


def _ratio(value: Value, above: Step, below: Step, rows: Rows) -> float | str:
    medians = []
    for step in (above, below):
        found = median_of(value, step, rows)
        if found is None:
            return why_missing(rows, *step)
        medians.append(found)
    return round(medians[0] / medians[1], DIGITS) if medians[1] else "nothing was counted"


def _versus(peer: str, action: str, case: str, value: Value = seconds) -> Figure:
    own = named.OWN_IN_DIRECTORY if peer == names.BORG and case != named.STARTUP else names.OWN
    return partial(_ratio, value, Step(action, peer, case), Step(action, own, case))


def _worst(choose: Callable[[list[float]], float], figures: Iterable[Figure], rows: Rows) -> float | str:
    """A figure that is missing might be the worst, so it leaves none."""
    values = []
    for figure in figures:
        value = figure(rows)
        if isinstance(value, str):
            return value
        values.append(value)
    return choose(values)


_DISKS = {"small_disk": named.SMALL_DISK, "large_disk": named.LARGE_DISK}
_HISTORIES = {"100_backups": named.FEW_BACKUPS, "1000_backups": named.MANY_BACKUPS}


def _each_command(peer: str, suffix: str, cases: dict[str, str], actions: dict[str, str]) -> dict[str, Figure]:
    """Return a figure for each action that the peer runs in these cases."""
    figures = {}
    for case_name, case in cases.items():
        for action_name, action in actions.items():
            if named.is_measured(action, peer, case):
                figures[f"{action_name}_{case_name}_vs_{suffix}"] = _versus(peer, action, case)
    return figures


def _growth(value: Value, cases: dict[str, str], actions: dict[str, str]) -> Figure:
    """The most that a command of ours grows from the smaller case to the one of ten times its size."""
    small, large = cases.values()
    ratios = [
        partial(_ratio, value, Step(action, names.OWN, large), Step(action, names.OWN, small))
        for action in actions.values()
        if named.is_measured(action, names.OWN, small)
    ]
    return partial(_worst, max, ratios)


def _read_back_percent(rows: Rows) -> float | str:
    """What the read-back adds to the downloads of a day, in percent of the stored backup."""
    fetched = []
    for step in (_WITH_READ_BACK, _WITHOUT_READ_BACK):
        percent = median_of(lambda row: 100 * fetched_bytes(row) / stored_bytes(row), step, rows)
        if percent is None:
            return why_missing(rows, *step)
        fetched.append(percent)
    return round(fetched[0] - fetched[1], DIGITS)


_WITHOUT_READ_BACK = Step(named.import_of(named.UNCHANGED), names.OWN, named.NEXT_DAY)
_WITH_READ_BACK = _WITHOUT_READ_BACK._replace(tool=named.OWN_WITH_READ_BACK)
_DISKS_VS_RELEASE = _each_command(names.LAST_RELEASE, "0_6_0", _DISKS, named.DISK_ACTIONS)
_HISTORIES_VS_RELEASE = _each_command(names.LAST_RELEASE, "0_6_0", _HISTORIES, named.HISTORY_ACTIONS)
_COSTS = {"seconds": seconds, "cpu": cpu_seconds, "requests": requests}

SUMMARY: dict[str, Figure] = {
    "copy_unchanged_fetched_vs_0_6_0": _versus(
        names.LAST_RELEASE, named.copy_of(named.UNCHANGED), named.LARGE_DISK, fetched_bytes
    ),
    "copy_rewritten_moved_vs_restic": _versus(
        names.RESTIC, named.copy_of(named.REWRITTEN), named.LARGE_DISK, moved_bytes
    ),
    "copy_scattered_moved_vs_restic": _versus(
        names.RESTIC, named.copy_of(named.SCATTERED), named.LARGE_DISK, moved_bytes
    ),
    "list_vs_0_6_0": _versus(names.LAST_RELEASE, named.LIST, named.MANY_BACKUPS),
    "stats_vs_0_6_0": _versus(names.LAST_RELEASE, named.STATS, named.MANY_BACKUPS),
    "prune_vs_0_6_0": _versus(names.LAST_RELEASE, named.PRUNE, named.MANY_BACKUPS),
    "startup_vs_0_6_0": _versus(names.LAST_RELEASE, named.LIST, named.STARTUP, cpu_seconds),
    "startup_vs_restic": _versus(names.RESTIC, named.LIST, named.STARTUP, cpu_seconds),
    "startup_vs_borg": _versus(names.BORG, named.LIST, named.STARTUP, cpu_seconds),
    "full_check_vs_restic": _versus(names.RESTIC, named.check_of("full"), named.LARGE_DISK),
    "full_check_cpu_vs_restic": _versus(names.RESTIC, named.check_of("full"), named.LARGE_DISK, cpu_seconds),
    "worst_disk_command_vs_0_6_0": partial(_worst, min, _DISKS_VS_RELEASE.values()),
    "worst_history_command_vs_0_6_0": partial(_worst, min, _HISTORIES_VS_RELEASE.values()),
    **{f"worst_{name}_large_disk_times_small": _growth(it, _DISKS, named.DISK_ACTIONS) for name, it in _COSTS.items()},
    **{
        f"worst_{name}_1000_backups_times_100": _growth(it, _HISTORIES, named.HISTORY_ACTIONS)
        for name, it in _COSTS.items()
    },
    "clones_stored_vs_restic": _versus(names.RESTIC, names.IMPORT, named.CLONES, stored_bytes),
    "read_back_seconds_times_without": partial(_ratio, seconds, _WITH_READ_BACK, _WITHOUT_READ_BACK),
    "read_back_fetched_percent": _read_back_percent,
}
FIGURES: dict[str, Figure] = {
    **SUMMARY,
    **_DISKS_VS_RELEASE,
    **_HISTORIES_VS_RELEASE,
    **_each_command(names.RESTIC, "restic", _DISKS, named.DISK_ACTIONS),
    **_each_command(names.RESTIC, "restic", _HISTORIES, named.HISTORY_ACTIONS),
    **_each_command(names.BORG, "borg", _DISKS, named.DISK_ACTIONS),
}
