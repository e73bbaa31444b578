"""Computes the few numbers that are compared between releases."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import product
from statistics import mean, median
from typing import Any

from tests.bench import cluster_figures, commands_figures, names
from tests.bench.measurement import Measurement, PartResult, of_one_run, summary, why_missing

Results = Mapping[str, PartResult]
DIGITS = 3


@dataclass(frozen=True, slots=True)
class Ratio:
    """Seconds of a peer by ours: above 1 we are faster."""

    part: str
    action: str
    case: str
    peer: str
    own: str = names.OWN
    peer_case: str | None = None
    """The peer's case, if it is not ours."""
    what: str = "seconds"


_TRANSPORTS = (
    ("", names.OWN, names.BY_HAND, names.VOLUMES),
    ("_device", names.OWN, names.BY_HAND, names.VOLUMES),
    ("_glance", names.OWN_GLANCE, names.BY_HAND, names.ON_CEPH | names.ON_NFS),
    ("_on_ceph", names.OWN_ON_CEPH, names.BY_HAND_ON_CEPH, names.ON_CEPH),
)
"""A name without a transport is that of Device, which Auto chooses without a Ceph key."""

_CEPH_INCREMENTALS = {names.LARGE: names.ONE_PERCENT, names.HUGE: names.ONE_PERCENT, names.POSTGRESQL: names.ONE_DAY}

RATIOS: dict[str, Ratio] = {
    **{
        f"{case}_{short}{transport}_vs_cinder_backup{suffix}": Ratio("peers", action, case, peer, own)
        for transport, own, _, cases in _TRANSPORTS
        for case in cases
        for short, action in (
            ("backup", names.FULL),
            ("restore", names.RESTORE),
            ("incremental_unchanged", names.INCREMENTAL),
        )
        for peer, suffix in ((names.ZLIB, ""), (names.ZSTD, "_zstd"))
    },
    **{
        f"{case}_restore{transport}_vs_glance_by_hand": Ratio("peers", names.RESTORE, case, by_hand, own)
        for transport, own, by_hand, _ in _TRANSPORTS
        for case in names.ON_CEPH
    },
    "fleet_backup_vs_cinder_backup_zstd": Ratio("fleet", names.FULL, names.FLEET, names.ZSTD),
    "fleet_restore_vs_cinder_backup_zstd": Ratio("fleet", names.RESTORE, names.FLEET, names.ZSTD),
    **{
        f"ceph_{short}_{action}_vs_cinder_backup_zstd": Ratio("ceph", action, case, names.ZSTD, names.OWN_CEPH)
        for short, case in (("sparse", "sparse"), ("half", "half"), ("large", names.LARGE), ("fleet", names.FLEET))
        for action in (names.FULL, names.RESTORE)
    },
    **{
        f"ceph_{case}_incremental_unchanged_vs_cinder_backup_zstd": Ratio(
            "ceph", names.INCREMENTAL, case, names.ZSTD, names.OWN_CEPH
        )
        for case in names.CEPH_CASES["small"]
    },
    **{
        f"ceph_{case}_incremental_vs_{short}": Ratio("ceph", action, case, peer, names.OWN_CEPH)
        for case, action in _CEPH_INCREMENTALS.items()
        for short, peer in (("cinder_backup_zstd", names.ZSTD), ("rbd_export_diff", names.EXPORT_DIFF))
    },
    **{
        f"headline_{name}_vs_cinder_backup_zstd": Ratio("headline", action, case, names.ZSTD, names.OWN_CEPH)
        for name, (_, case, action) in names.HEADLINE.items()
    },
    "first_backup_vs_without_patches": Ratio("far", names.FULL, names.NEAR, names.OWN_WITHOUT_PATCHES),
    "served_vs_export": Ratio("files", names.READ_ALL, names.PLAIN, names.EXPORTED, names.SERVED),
    "served_encrypted_vs_export": Ratio("files", names.READ_ALL, names.WITH_PATCHES, names.EXPORTED, names.SERVED),
    "far_backup_vs_rclone": Ratio("far", names.FULL, names.FAR, names.RCLONE_32),
    "far_restore_vs_rclone": Ratio("far", names.RESTORE, names.FAR, names.RCLONE_32),
    "far_backup_vs_restic": Ratio("far", names.FULL, names.FAR, names.RESTIC, names.OWN_ENCRYPTED),
    "slow_restore_vs_rclone": Ratio("wide", names.RESTORE, names.SLOW, names.RCLONE_SAME_MEMORY),
    "far_restore_vs_restic": Ratio("far", names.RESTORE, names.FAR, names.RESTIC, names.OWN_ENCRYPTED),
    **{
        f"wide_{action}{name}": Ratio("wide", action, case, peer, peer_case=peer_case, what=what)
        for action in (names.FULL, names.RESTORE)
        for name, case, peer, peer_case, what in (
            ("_vs_0_5_0", names.CHART_MEMORY, names.BASELINE, None, "seconds"),
            ("_vs_rclone", names.CHART_MEMORY, names.RCLONE_SAME_MEMORY, None, "seconds"),
            ("_4x_memory_vs_0_5_0", names.MORE_MEMORY, names.BASELINE, names.CHART_MEMORY, "seconds"),
            ("_4x_memory_vs_1x", names.MORE_MEMORY, names.OWN, names.CHART_MEMORY, "seconds"),
            ("_4x_memory_vs_rclone", names.MORE_MEMORY, names.RCLONE_SAME_MEMORY, None, "seconds"),
            ("_nearby_cpu_vs_0_5_0", names.NEAR, names.BASELINE, None, "mover_cpu_seconds"),
        )
    },
    # The one of the volume that most volumes are like.
    "incremental_unchanged_vs_cinder_backup": Ratio("peers", names.INCREMENTAL, "sparse", names.ZLIB),
    **{
        f"{direction}_vs_{short}{suffix}": Ratio("path", action, case, peer, own)
        for case, suffix in ((names.RANDOM, ""), (names.HALF_COMPRESSIBLE, "_half_compressible"))
        for direction, action in (("data_path", names.STORE), ("data_path_back", names.READ_BACK))
        # restic always encrypts, so against it we do.
        for short, peer, own in (
            ("curl", names.CURL, names.OWN),
            ("rclone", names.RCLONE, names.OWN),
            ("restic", names.RESTIC, names.OWN_ENCRYPTED),
            ("borg", names.BORG, names.OWN),
        )
    },
    **{
        f"import{encrypted}_vs_{short}{suffix}": Ratio("import", names.IMPORT, case, peer, own)
        for case, suffix in ((names.RANDOM, ""), (names.HALF_COMPRESSIBLE, "_half_compressible"))
        for encrypted, own, short, peer in (
            ("", names.OWN, "borg", names.BORG),
            ("", names.OWN, "restic", names.RESTIC),
            ("_encrypted", names.OWN_ENCRYPTED, "restic", names.RESTIC),
        )
    },
}
PEAK_RSS = "transfer_peak_rss_mib"

NOT_RUN = "part {} has not been run"

Figure = Callable[[Results], float | str]
"""Returns the value, or why there is none."""


def _figures() -> dict[str, Figure]:
    """A figure with `_vs_` in its name is better when it is larger, every other when it is smaller."""
    return {
        **{
            f"night_{workload}_vs_{short}": partial(_of_part, "nights", partial(_stored_ratio, workload, peer))
            for workload in names.WORKLOADS
            for short, peer in (("cinder_backup", names.ZSTD), ("restic", names.RESTIC))
        },
        "restore_after_365_nights_requests_times_first": partial(_after_a_year, names.REQUESTS),
        "restore_after_365_nights_bytes_times_first": partial(_after_a_year, names.FETCHED_BYTES),
        "lock_requests_for_one_object_in_a_generation": partial(_of_locks, max_for_one_object, max),
        "lock_requests_per_needed_object": partial(_of_locks, per_needed_object, max),
        "lock_night_requests_times_without": partial(_of_locks, times_without_lock, max),
        "lock_requests_vs_extending_each_night": partial(_of_locks, vs_each_day, min),
        **{name: partial(_of_part, ratio.part, partial(_ratio, ratio)) for name, ratio in RATIOS.items()},
        **{
            name: partial(_of_part, part, figure)
            for part, named in (
                ("standby", STANDBY),
                ("delta", DELTA),
                ("restored", RESTORED),
                ("text", TEXT),
                ("commands", commands_figures.FIGURES),
                *cluster_figures.OF_PART.items(),
            )
            for name, figure in named.items()
        },
        "small_file_fetched_mib": partial(_of_files, small_file_mib),
        "server_peak_rss_mib": partial(_of_files, server_peak_mib),
        PEAK_RSS: partial(_peak_rss, "memory"),
        "night_job_peak_rss_mib": partial(_peak_rss, "nights"),
        "far_job_peak_rss_mib": partial(_peak_rss, "far"),
        "wide_peak_rss_mib": partial(_peak_rss, "wide", case=names.CHART_MEMORY),
        "wide_4x_memory_peak_rss_mib": partial(_peak_rss, "wide", case=names.MORE_MEMORY),
        "slow_peak_rss_mib": partial(_peak_rss, "wide", case=names.SLOW),
        "wide_nearby_peak_rss_mib": partial(_peak_rss, "wide", case=names.NEAR),
        "import_peak_rss_mib": partial(_peak_rss, "import"),
        "ceph_job_peak_rss_mib": partial(_of_ceph, is_empty=False),
        "ceph_empty_job_peak_rss_mib": partial(_of_ceph, is_empty=True),
    }


def figures(results: Results) -> tuple[dict[str, float | None], dict[str, str]]:
    """Every figure by name, None for what is missing; and why, for those."""
    found = {name: figure(results) for name, figure in _figures().items()}
    missing = {name: each for name, each in found.items() if isinstance(each, str)}
    return {name: None if isinstance(each, str) else each for name, each in found.items()}, missing


def nightly(rows: Iterable[Measurement], workload: str, tool: str, counted: str) -> list[int]:
    """What was counted on each day, beginning with the first backup. Empty unless our last day was restored."""
    own = [row for row in rows if row.case == workload and not row.error]
    if not any(row.action == names.RESTORE for row in own):
        return []
    return [row.counts[counted] for row in own if (row.action, row.tool) == (names.DAY, tool)]


def aging(rows: Iterable[Measurement], workload: str, counted: str) -> dict[int, float]:
    """By day: what a restore took, as a multiple of what that of a first backup took."""
    found = {(row.action, row.round): row.counts for row in rows if row.case == workload}
    return {
        day: found[names.YEAR, day][counted] / first[counted]
        for (action, day), first in found.items()
        if action == names.YEAR_FIRST
    }


def _stored_ratio(workload: str, peer: str, rows: Sequence[Measurement]) -> float | str:
    """Of the means of the days after the first backup, as a peer may have run fewer."""
    theirs, ours = (nightly(rows, workload, tool, names.STORED_BYTES)[1:] for tool in (peer, names.OWN))
    if not (theirs and ours):
        return why_missing(rows, names.RESTORE, names.OWN, workload)
    return round(mean(theirs) / mean(ours), DIGITS)


def trimming_saves_percent(rows: Sequence[Measurement]) -> float | str:
    kept, trimmed = (nightly(rows, each, names.OWN, names.STORED_BYTES)[1:] for each in (names.DELETED, names.TRIMMED))
    if not (kept and trimmed):
        return "a scratch workload is missing"
    return 100 - 100 * mean(trimmed) / mean(kept)


def _after_a_year(counted: str, results: Results) -> float | str:
    """The worst of the workloads."""
    if "nights" not in results:
        return NOT_RUN.format("nights")
    found = []
    for workload in names.YEAR_WORKLOADS:
        times = aging(results["nights"].measurements, workload, counted).get(names.YEAR_DAYS)
        if times is None:
            return f"{workload}: night {names.YEAR_DAYS} was not reached"
        found.append(times)
    return round(max(found), DIGITS)


Counts = Mapping[str, int]


@dataclass(frozen=True, slots=True)
class LockedMonth:
    """What part `locks` has counted in one case."""

    days: list[Counts]
    """Those after the first backup."""
    generations: list[Counts]


def locked_month(rows: Iterable[Measurement], case: str) -> LockedMonth | None:
    """None unless the month came to its end, where its locks are checked."""
    own = [row for row in rows if row.case == case and not row.error]
    generations = [row.counts for row in own if row.action == names.GENERATION]
    days = [row.counts for row in own if row.action == names.DAY and row.round]
    return LockedMonth(days, generations) if generations else None


def retention_requests(counts: Counts) -> int:
    return counts[names.RETENTION_PUTS] + counts[names.RETENTION_GETS]


def max_for_one_object(month: LockedMonth) -> float:
    return max(each[names.MAX_OF_ONE] for each in month.generations)


def per_needed_object(month: LockedMonth) -> float:
    """In the worst generation."""
    return max(retention_requests(each) / each[names.NEEDED] for each in month.generations)


def times_without_lock(month: LockedMonth) -> float:
    return sum(each[names.REQUESTS] for each in month.days) / sum(each[names.WITHOUT_LOCK] for each in month.days)


def vs_each_day(month: LockedMonth) -> float:
    """One request for each object of each day's backup, by our retention requests and LISTs of versions."""
    ours = sum(retention_requests(each) + each[names.VERSION_LISTS] for each in month.days)
    return sum(each[names.NEEDED] for each in month.days) / ours


def _of_locks(
    figure: Callable[[LockedMonth], float], worst: Callable[[list[float]], float], results: Results
) -> float | str:
    if "locks" not in results:
        return NOT_RUN.format("locks")
    found = []
    for case in names.LOCK_CASES:
        if (month := locked_month(results["locks"].measurements, case)) is None:
            return why_missing(results["locks"].measurements, names.GENERATION, names.OWN, case)
        found.append(figure(month))
    return round(worst(found), DIGITS)


def small_file_mib(rows: Sequence[Measurement]) -> float | str:
    """The most of all file systems and sizes, or why one of them is missing."""
    found = {row.case: row.counts for row in rows if row.action == names.SMALL_FILE and not row.error}
    for case in (names.file_system_case(*each) for each in product(names.FILE_SYSTEMS, names.FILE_SYSTEMS_GIB)):
        if case not in found:
            return why_missing(rows, names.SMALL_FILE, names.OWN, case)
    return round(max(each[names.FETCHED_BYTES] for each in found.values()) / (1 << 20), DIGITS)


def server_peak_mib(rows: Sequence[Measurement]) -> float | str:
    """The most of all cases and kinds of reading, or why one of them is missing."""
    peaks = []
    for action, case in product((names.READ_ALL, names.RANDOM_READS), names.SERVED_CASES):
        if (found := summary(rows, action, names.SERVED, case, "peak_mib")) is None:
            return why_missing(rows, action, names.SERVED, case)
        peaks.append(found.maximum)
    return max(peaks)


def _of_files(figure: Callable[[Sequence[Measurement]], float | str], results: Results) -> float | str:
    return figure(results["files"].measurements) if "files" in results else NOT_RUN.format("files")


def ceph_peak_mib(rows: Iterable[Measurement], *, is_empty: bool) -> float | str:
    """The most of one Job, for the empty volume or for the others, or why it is not known. The fleet has only a sum."""
    peaks = []
    for row in rows:
        if row.tool == names.OWN_CEPH and row.case != names.FLEET and (row.case == names.EMPTY) == is_empty:
            if not row.peak_mib:
                return f"{row.case}: {row.error or 'no peak was seen'}"
            peaks.append(row.peak_mib)
    return max(peaks, default="nothing ran")


def _of_ceph(results: Results, *, is_empty: bool) -> float | str:
    if "ceph" not in results:
        return NOT_RUN.format("ceph")
    return ceph_peak_mib(results["ceph"].measurements, is_empty=is_empty)


def _median_ratio(
    above: tuple[str, str], below: tuple[str, str], rows: Sequence[Measurement], action: str = names.RESTORE
) -> float | str:
    """The ratio of two medians, each given by its tool and case. One failed round leaves no figure."""
    medians = []
    for tool, case in (above, below):
        found = summary(rows, action, tool, case)
        if found is None or any(row.error for row in rows if (row.tool, row.case) == (tool, case)):
            return why_missing(rows, action, tool, case)
        medians.append(found.median)
    return round(medians[0] / medians[1], DIGITS)


def standby_updates(rows: Sequence[Measurement]) -> list[list[int]]:
    """The bytes fetched on each day, and those stored."""
    return [nightly(rows, names.PG_LIGHT, names.OWN_CEPH, it) for it in (names.FETCHED_BYTES, names.STORED_BYTES)]


def _fetched_times_stored(rows: Sequence[Measurement]) -> float | str:
    fetched, stored = map(sum, standby_updates(rows))
    if not stored:
        return why_missing(rows, names.RESTORE, names.OWN_CEPH, names.PG_LIGHT)
    return round(fetched / stored, DIGITS)


_LARGE_FAILOVER = partial(_median_ratio, (names.ZSTD, names.LARGE), (names.OWN_CEPH, names.LARGE))
_LARGE_BY_SMALL = partial(_median_ratio, (names.OWN_CEPH, names.LARGE), (names.OWN_CEPH, names.SMALL))
Named = dict[str, Callable[[Sequence[Measurement]], float | str]]
"""The figures of one part, by their names in the JSON."""
STANDBY: Named = {
    "standby_failover_vs_cinder_backup_zstd": _LARGE_FAILOVER,
    "standby_failover_8_gib_times_1_gib": _LARGE_BY_SMALL,
    "standby_fetched_times_stored": _fetched_times_stored,
}


def _worst_of_delta(
    value: Callable[[Measurement], float | None], case: str, rows: Sequence[Measurement]
) -> float | str:
    """The highest value of our measurements. The case needs a restore, and one failure leaves no figure."""
    own = [row for row in rows if row.case == case and row.tool.startswith(names.OWN)]
    if failed := next((row for row in own if row.error), None):
        return why_missing(own, failed.action, failed.tool, failed.case)
    if summary(own, names.RESTORE, names.OWN_CEPH, case) is None:
        return why_missing(own, names.RESTORE, names.OWN_CEPH, case)
    return max((round(found, DIGITS) for row in own if (found := value(row))), default="nothing was counted")


def _fetched_times_changed(row: Measurement) -> float | None:
    changed_bytes = row.counts.get(names.CHANGED_BYTES)
    return row.counts[names.FETCHED_BYTES] / changed_bytes if changed_bytes else None


_VS_LARGE_RESTORE = partial(_median_ratio, (names.ZSTD, names.LARGE))
_WORST_FETCHED = partial(_worst_of_delta, _fetched_times_changed)
DELTA: Named = {
    "delta_restore_vs_cinder_backup_zstd": partial(_VS_LARGE_RESTORE, (names.OWN_CEPH, names.LARGE)),
    "delta_device_restore_vs_cinder_backup_zstd": partial(_VS_LARGE_RESTORE, (names.OWN, names.LARGE)),
    "delta_fetched_times_changed": partial(_WORST_FETCHED, names.LARGE),
    "delta_standby_after_failover_fetched_times_changed": partial(_WORST_FETCHED, names.AFTER_FAILOVER),
    "delta_standby_after_failback_fetched_times_changed": partial(_WORST_FETCHED, names.AFTER_FAILBACK),
    "delta_job_peak_rss_mib": partial(_worst_of_delta, lambda row: row.peak_mib, names.LARGE),
}


def _stored_times_changed(case: str, rows: Sequence[Measurement]) -> float | str:
    """It counts only if the last backup, which builds on all others, was restored and compared."""
    last_restore = (names.RESTORE, names.OWN_CEPH, names.ROUND_TRIPS[-1])
    succeeded = {(row.action, row.tool, row.case): row.counts for row in rows if not row.error}
    for step in ((names.FULL, names.OWN_CEPH, case), last_restore):
        if step not in succeeded:
            return why_missing(rows, *step)
    counts = succeeded[names.FULL, names.OWN_CEPH, case]
    return round(counts[names.STORED_BYTES] / counts[names.CHANGED_BYTES], DIGITS)


RESTORED: Named = {
    "after_rollback_stored_times_changed": partial(_stored_times_changed, names.AFTER_ROLLBACK),
    "second_failover_and_back_stored_times_changed": partial(_stored_times_changed, names.ROUND_TRIPS[-1]),
}


def stored_bytes(rows: Iterable[Measurement], tool: str) -> int:
    """The most that the tool has stored in a round; 0 if that is not known."""
    return max((row.counts.get(names.STORED_BYTES, 0) for row in rows if row.tool == tool and not row.error), default=0)


def _first_backup_ratio(rows: Sequence[Measurement]) -> float | str:
    for tool in (names.OWN, names.ZSTD):
        if not stored_bytes(rows, tool):
            return why_missing(rows, names.IMPORT, tool, names.TEXT)
    return round(stored_bytes(rows, names.ZSTD) / stored_bytes(rows, names.OWN), DIGITS)


def _import_ratio(peer: str, rows: Sequence[Measurement]) -> float | str:
    return _median_ratio((peer, names.TEXT), (names.OWN, names.TEXT), rows, names.IMPORT)


TEXT: Named = {
    "first_backup_text_vs_cinder_backup_zstd": _first_backup_ratio,
    "import_text_vs_borg": partial(_import_ratio, names.BORG),
    "import_text_vs_restic": partial(_import_ratio, names.RESTIC),
}


def _of_part(part: str, figure: Callable[[Sequence[Measurement]], float | str], results: Results) -> float | str:
    return of_one_run(figure, results[part].measurements) if part in results else NOT_RUN.format(part)


def _ratio(ratio: Ratio, rows: Sequence[Measurement]) -> float | str:
    """The ratio of the medians, or why there is none."""
    medians = []
    for tool, case in ((ratio.peer, ratio.peer_case or ratio.case), (ratio.own, ratio.case)):
        found = summary(rows, ratio.action, tool, case, ratio.what)
        if found is None:
            return why_missing(rows, ratio.action, tool, case)
        medians.append(found.median)
    peer, own = medians
    return round(peer / own, DIGITS) if own > 0 else f"{ratio.own} took no time that can be seen"


def _peak_rss(part: str, results: Results, case: str | None = None) -> float | str:
    """Of our Jobs."""
    if part not in results:
        return NOT_RUN.format(part)
    no_jobs = (names.EXPORT, names.YEAR, names.YEAR_FIRST)
    rows = [row for row in results[part].measurements if row.tool.startswith(names.OWN) and row.action not in no_jobs]
    if case:
        rows = [row for row in rows if (row.tool, row.case) == (names.OWN, case)]
    for row in rows:
        if row.peak_mib is None:
            return f"{row.case}: {row.error or 'no peak was seen'}"
    return max((row.peak_mib for row in rows if row.peak_mib is not None), default="nothing ran")


def noise(results: Results) -> dict[str, Any]:
    """How much the same piece of work varied while the parts ran, each and all together."""
    by_part = {
        name: spread(result.calibration_seconds) for name, result in results.items() if result.calibration_seconds
    }
    every = [t for result in results.values() for t in result.calibration_seconds]
    return {"all": spread(every) if every else None, **by_part}


def spread(seconds: Iterable[float]) -> dict[str, float]:
    """Median, least and most; spread_percent is (most - least) / median."""
    times = list(seconds)
    middle, minimum, maximum = median(times), min(times), max(times)
    return {
        "count": len(times),
        "median_seconds": round(middle, 4),
        "least_seconds": round(minimum, 4),
        "most_seconds": round(maximum, 4),
        "spread_percent": round(100 * (maximum - minimum) / middle, 1),
    }
