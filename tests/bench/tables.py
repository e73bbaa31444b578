"""The tables and figures of docs/benchmarks.md. Each part has a function that fills the blanks of its text in prose.py."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain, pairwise, product
from statistics import mean, median
from typing import NamedTuple

from tests.bench import captions, cluster_figures, commands_figures, commands_names, figures, names
from tests.bench.figures import aging, nightly
from tests.bench.measurement import Measurement, PartResult, of_one_run, summary

Rows = Sequence[Measurement]
Blanks = dict[str, str]

NONE = "–"
MIB = 1 << 20
ACTIONS = (names.FULL, names.INCREMENTAL, names.RESTORE)
WORKLOADS = {
    names.PG_LIGHT: "PostgreSQL, light",
    names.PG_ZIPF: "PostgreSQL, hot rows",
    names.PG_HEAVY: "PostgreSQL, heavy",
    names.SYSTEM: "system disk",
    names.DELETED: "scratch files",
    names.TRIMMED: "scratch files, fstrim",
}
LABELS = {
    names.ONE_PERCENT: "incremental, 0.25 % changed",
    names.BORG: "borg, local directory",
    names.FIRST_LOOK: "startup, until all are reconciled",
    names.ONE_RUN: "one run of every policy",
    names.ALL_COMPLETED: "completion of those backups",
    names.AT_REST: "idle",
    names.ONE_BACKUP: "one backup, from start to finish",
    names.ALL_BEGUN: "starting all backups",
    names.STARTED_AGAIN: "operator restart",
    "one claim": "one PVC",
    "20 further claims": "20 more PVCs",
    "`--all`": "`--all-volumes`",
}
"""What a table shows instead of a name under which results are stored."""


class Table(str):
    """The Markdown of a table. Unlike other blanks, it is made for each run separately, and gets a caption."""


def table(head: Sequence[str], rows: Iterable[Sequence[str]], texts: int = 1) -> Table:
    """A table in Markdown, with numbers after the first `texts` columns. A row without a number is left out, and so is
    a table without a row."""
    kept = [row for row in rows if set(row[texts:]) != {NONE}]
    rule = ["---" if number < texts else "---:" for number in range(len(head))]
    labeled = ([LABELS.get(cell, cell) for cell in line] for line in (head, rule, *kept))
    lines = ("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in labeled)
    return Table("\n".join(lines) if kept else "")


def _number(value: float | None, digits: int = 1) -> str:
    return NONE if value is None else f"{value:,.{digits}f}"


def _median(rows: Rows, action: str, tool: str, case: str, what: str = "seconds") -> float | None:
    found = summary(rows, action, tool, case, what)
    return found and found.median


def _ratio(peer: float | None, own: float | None) -> str:
    return f"**{peer / own:.2f}**" if peer and own else NONE


def _headline(rows: Rows) -> Blanks:
    tools = {"Ceph": names.OWN_CEPH, "Device": names.OWN, "Glance": names.OWN_GLANCE, "cinder-backup": names.ZSTD}
    lines = []
    for title, case, action in names.HEADLINE.values():
        seconds = [round(_median(rows, action, tool, case) or 0) for tool in tools.values()]
        best = min(filter(None, seconds), default=None)
        lines.append((title, *(f"**{each} s**" if each == best else f"{each} s" if each else NONE for each in seconds)))
    return {"seconds": table(("", *tools), lines), "bytes": _headline_bytes(rows)}


def _headline_bytes(rows: Rows) -> Table:
    lines = []
    for title, case, action in names.HEADLINE.values():
        if action == names.RESTORE or case == names.FLEET:
            continue
        own = _succeeded(rows, action, names.OWN_CEPH, case)
        peer = _succeeded(rows, action, names.ZSTD, case)
        read = _median_mib(own, names.READ_BYTES)
        lines.append((title, read, _median_mib(own, names.STORED_BYTES), _median_mib(peer, names.STORED_BYTES)))
    return table(("MiB", "cinderbank reads", "cinderbank stores", "cinder-backup stores"), lines)


def _succeeded(rows: Rows, action: str, tool: str, case: str) -> Rows:
    return [row for row in rows if (row.action, row.tool, row.case) == (action, tool, case) and not row.error]


def _days(rows: Rows) -> Blanks:
    def a_day(workload: str, tool: str, counted: str = names.STORED_BYTES) -> float | None:
        found = nightly(rows, workload, tool, counted)[1:]
        return mean(found) / MIB if found else None

    stored = []
    for workload, title in WORKLOADS.items():
        own, peer, restic = (a_day(workload, tool) for tool in (names.OWN, names.ZSTD, names.RESTIC))
        sizes = map(_number, (a_day(workload, names.OWN, names.CHANGED_BYTES), own, peer))
        stored.append((title, *sizes, _ratio(peer, own), _number(restic), _ratio(restic, own)))
    saved = of_one_run(figures.trimming_saves_percent, rows)
    return {
        "stored": table(("MiB per day", "changed", "cinderbank", "cinder-backup", "ratio", "restic", "ratio"), stored),
        "saved": ""
        if isinstance(saved, str)
        else f"\nIn the scratch workload, trimming saves {saved:.0f} % of each incremental backup.",
        "year_requests": _worst_in_a_year(rows, names.REQUESTS),
        "year_bytes": _worst_in_a_year(rows, names.FETCHED_BYTES),
    }


def _worst_in_a_year(rows: Rows, counted: str) -> str:
    factors = chain.from_iterable(aging(rows, workload, counted).values() for workload in names.YEAR_WORKLOADS)
    return _number(max(factors, default=None), 2)


def _locks(rows: Rows) -> Blanks:
    """The table shows the plain bank, whose factors are higher."""
    months = {case: month for case in names.LOCK_CASES if (month := figures.locked_month(rows, case))}
    backups = months[names.PLAIN].days if names.PLAIN in months else []
    numbers = [0, *(each[names.GENERATION] for each in backups)]
    begins = [before != now for before, now in pairwise(numbers)]
    lines = []
    for title, wanted in (("within a generation", {False}), ("first of a generation", {True}), ("all", {False, True})):
        if some := [each for each, is_first in zip(backups, begins, strict=True) if is_first in wanted]:
            ours, without = (mean(each[name] for each in some) for name in (names.REQUESTS, names.WITHOUT_LOCK))
            lines.append((title, _number(without, 0), _number(ours, 0), _number(ours / without, 2)))
    maximum = max(map(figures.max_for_one_object, months.values()), default=None)
    return {
        "chunks": _number(backups[0][names.CHUNKS] if backups else None, 0),
        "count": _number(len(backups) or None, 0),
        "most": "not measured" if maximum is None else _number(maximum, 0),
        "nights": table(("mean requests per backup", "without lock", "with lock", "factor"), lines),
    }


def _files(rows: Rows) -> Blanks:
    fetched = [
        (row.case, f"**{row.counts[names.FETCHED_BYTES] / MIB:.1f}**", _number(row.seconds, 0))
        for row in rows
        if row.action == names.SMALL_FILE and not row.error
    ]
    ratios = []
    for case in names.SERVED_CASES:
        export, serve = (_median(rows, names.READ_ALL, tool, case) for tool in (names.EXPORTED, names.SERVED))
        if export and serve:
            ratios.append(export / serve)
    peak = figures.server_peak_mib(rows)
    return {
        "fetched": table(("file system", "fetched, MiB", "s"), fetched),
        "size_gib": next((f"{row.size_gib:g}" for row in rows if row.action == names.READ_ALL and row.size_gib), NONE),
        "lowest_ratio": _number(min(ratios), 2) if len(ratios) == len(names.SERVED_CASES) else "not measured",
        "server_peak": "not measured" if isinstance(peak, str) else f"{_number(peak, 0)} MiB",
    }


def _peers(rows: Rows) -> Blanks:
    """A row for each volume on Ceph that cinder-backup was measured with."""
    lines = []
    for case, action in product((*names.ON_CEPH, names.LARGE), ACTIONS):
        device, glance, zstd = (_median(rows, action, tool, case) for tool in (names.OWN, names.OWN_GLANCE, names.ZSTD))
        if zstd:
            size_gib = next(row.size_gib for row in rows if row.case == case)
            volume = f"{size_gib:g} GiB, {names.VOLUMES[case].used_percent} % used"
            seconds = (_number(each, 0) for each in (device, glance, zstd))
            lines.append((volume, action, *seconds, _ratio(zstd, device)))
    head = ("volume", "operation", "Device", "Glance", "cinder-backup", "ratio for Device")
    pairs = (
        [_median(rows, action, tool, case) for tool in (names.ZSTD, names.OWN)]
        for case, action in product(names.ON_NFS, ACTIONS)
    )
    on_nfs = [peer / own for peer, own in pairs if peer and own]
    return {
        "seconds": table(head, lines, texts=2),
        "on_nfs": f"{min(on_nfs):.2f} to {max(on_nfs):.2f}" if on_nfs else "not measured",
        **_fixed_seconds(rows),
    }


def _fixed_seconds(rows: Rows) -> Blanks:
    """Medians of what comes before and after the Job's process."""
    runs = []
    for row in rows:
        if row.tool == names.OWN and names.PROCESS_BEGAN in row.stages:
            began, ended, total = (row.stages[each] for each in (names.PROCESS_BEGAN, names.PROCESS_ENDED, "Completed"))
            prepared = min(began, *(row.stages.get(each, began) for each in ("Queued", "Transferring")))
            runs.append([*(later - earlier for earlier, later in pairwise((0, prepared, began))), total - ended])
    steps = ("prepare", "attach", "detach")
    if not runs:
        return dict.fromkeys(steps, NONE)
    medians = [_number(median(each)) for each in zip(*runs, strict=True)]
    return dict(zip(steps, medians, strict=True))


def _ceph(rows: Rows) -> Blanks:
    """A row for each operation that has a time of cinder-backup, and for those on the empty volume."""
    actions = (names.FULL, names.INCREMENTAL, names.ONE_PERCENT, names.ONE_DAY, names.RESTORE)
    lines = []
    for case, action in product(chain(*names.CEPH_CASES.values()), actions):
        runs = _succeeded(rows, action, names.OWN_CEPH, case)
        own, peer, export = (_median(rows, action, it, case) for it in (names.OWN_CEPH, names.ZSTD, names.EXPORT_DIFF))
        if runs and (peer or case == names.EMPTY):
            times = (_number(own), _number(peer), _ratio(peer, own), _number(export))
            lines.append((_ceph_volume(runs[0]), action, *times))
    measured_cases = {row.case for row in rows if row.tool == names.OWN_CEPH and not row.error}
    absent = [f"`{name}`" for name, cases in names.CEPH_CASES.items() if set(cases) - measured_cases]
    peak = figures.ceph_peak_mib(rows, is_empty=False)
    return {
        "seconds": table(("volume", "operation", "Ceph", "cinder-backup", "ratio", "export-diff"), lines, texts=2),
        "absent": f"These cases have not been measured: {', '.join(absent)}." if absent else "",
        "peak": "not measured" if isinstance(peak, str) else f"{peak:.0f} MiB",
    }


def _ceph_volume(row: Measurement) -> str:
    size = f"{_number(row.size_gib, 0)} GiB"
    if row.case != names.FLEET and row.size_gib and row.used_gib:
        return f"{size}, {round(100 * row.used_gib / row.size_gib, 1):g} % used"
    return {names.POSTGRESQL: f"{size}, PostgreSQL", names.EMPTY: f"{size}, empty"}.get(row.case, row.case)


def _median_mib(runs: Rows, counted: str) -> str:
    found = [row.counts[counted] / MIB for row in runs if counted in row.counts]
    return _number(median(found) if found else None, 0)


def _wide(rows: Rows) -> Blanks:
    def peak(action: str, tool: str, case: str) -> str:
        found = summary(rows, action, tool, case, "peak_mib")
        return _number(found and found.maximum, 0)

    steps = {
        (action, case): (action, case) for action, case in product((names.FULL, names.RESTORE), names.MEMORY_FACTORS)
    }
    steps[names.RESTORE, names.SLOW] = ("slow restore", names.CHART_MEMORY)
    lines = []
    for (action, case), titles in steps.items():
        own = _median(rows, action, names.OWN, case)
        peer = _median(rows, action, names.RCLONE_SAME_MEMORY, case)
        peaks = (peak(action, tool, case) for tool in (names.OWN, names.RCLONE_SAME_MEMORY))
        lines.append((*titles, _number(own), _number(peer), _ratio(peer, own), *peaks))
    head = ("seconds", "memory", "cinderbank", "rclone", "ratio", "peak MiB", "rclone's")
    return {"limited": table(head, lines, texts=2)}


def _path(rows: Rows) -> Blanks:
    lines = [
        (tool, *(_number(_median(rows, action, tool, names.RANDOM, what))
                 for action in (names.STORE, names.READ_BACK) for what in ("seconds", "mover_cpu_seconds")))
        for tool in (names.OWN, names.OWN_ENCRYPTED, names.CURL, names.RCLONE, names.RESTIC, names.BORG)
    ]  # fmt: skip
    return {
        "size_gib": _number(rows[0].size_gib, 0),
        "seconds": table(("", "write, s", "CPU s", "read, s", "CPU s"), lines),
    }


def _by_name(rows: Rows, named: figures.Named) -> Blanks:
    """Return a blank for each figure, under its name in the JSON."""
    filled = {}
    for name, figure in named.items():
        value = of_one_run(figure, rows)
        digits = 0 if name.endswith(("_mib", "_seconds")) else 2
        filled[name] = NONE if isinstance(value, str) else f"**{_number(value, digits)}**"
    return filled


def _text(rows: Rows) -> Blanks:
    lines = [
        (tool, _number(figures.stored_bytes(rows, tool) / MIB or None),
         *(_number(_median(rows, names.IMPORT, tool, names.TEXT, what)) for what in ("seconds", "mover_cpu_seconds")))
        for tool in (names.OWN, names.ZSTD, names.BORG, names.RESTIC)
    ]  # fmt: skip
    return {"costs": table(("", "stored MiB", "median, s", "CPU s"), lines)}


def _delta(rows: Rows) -> Blanks:
    seconds = [
        (title, _number(_median(rows, action, tool, names.LARGE)))
        for title, action, tool in (
            ("delta restore, Ceph", names.RESTORE, names.OWN_CEPH),
            ("delta restore, Device", names.RESTORE, names.OWN),
            (names.READ_CLONE, names.READ_CLONE, names.RBD_BENCH),
        )
    ]
    return {"seconds": table(("", "median, s"), seconds), **_by_name(rows, figures.DELTA)}


def _restored(rows: Rows) -> Blanks:
    lines = []
    for row in rows:
        if row.counts and not row.error:
            changed, stored = (row.counts[each] / MIB for each in (names.CHANGED_BYTES, names.STORED_BYTES))
            lines.append((row.case, _number(changed), _number(stored), f"**{stored / changed:.2f}**"))
    return {"stored": table(("MiB", "changed", "stored", "factor"), lines)}


class _Comparison(NamedTuple):
    """A column of ratios in a table of commands."""

    title: str
    peer: str
    case: str
    own: str = names.OWN


def _compared_commands(
    rows: Rows, unit: str, value: commands_figures.Value, actions: Iterable[str], columns: Sequence[_Comparison]
) -> Table:
    """Return a line for each action: cinderbank's value in the case of the first column, and then the ratios."""

    def of(action: str, tool: str, case: str) -> float | None:
        return commands_figures.median_of(value, commands_figures.Step(action, tool, case), rows)

    case = columns[0].case
    lines = []
    for action in actions:
        ratios = (_ratio(of(action, it.peer, it.case), of(action, it.own, it.case)) for it in columns)
        lines.append((action, _number(of(action, names.OWN, case), 2), *ratios))
    return table((_size_of(rows, case), unit, *(column.title for column in columns)), lines)


def _commands(rows: Rows) -> Blanks:
    def in_store(case: str) -> list[_Comparison]:
        return [_Comparison("0.6.0", names.LAST_RELEASE, case), _Comparison("restic", names.RESTIC, case)]

    def with_size(column: _Comparison) -> _Comparison:
        return column._replace(title=f"{column.title}, {_size_of(rows, column.case)}")

    def moved_mib(row: Measurement) -> float:
        return commands_figures.moved_bytes(row) / MIB

    large = in_store(commands_names.LARGE_DISK)
    borg = _Comparison("borg", names.BORG, commands_names.LARGE_DISK, commands_names.OWN_IN_DIRECTORY)
    small = with_size(_Comparison("restic", names.RESTIC, commands_names.SMALL_DISK))
    history = [*in_store(commands_names.MANY_BACKUPS), *map(with_size, in_store(commands_names.FEW_BACKUPS))]
    copies = map(commands_names.copy_of, commands_names.DAYS.values())
    seconds = partial(_compared_commands, rows, "seconds", commands_figures.seconds)
    return {
        "disks": seconds(commands_names.DISK_ACTIONS.values(), [*large, borg, small]),
        "moved": _compared_commands(rows, "MiB down and up", moved_mib, copies, large),
        "history": seconds(commands_names.HISTORY_ACTIONS.values(), history),
        **_by_name(rows, commands_figures.SUMMARY),
    }


def _size_of(rows: Rows, case: str) -> str:
    for row in rows:
        if row.case == case and row.size_gib:
            return f"{row.size_gib * 1024:.0f} MiB"
        if row.case == case and commands_names.BACKUPS in row.counts:
            return f"{row.counts[commands_names.BACKUPS]:,} backups"
    return case


def _standby(rows: Rows) -> Blanks:
    seconds = []
    for case in (names.SMALL, names.LARGE):
        size_gib = _median(rows, names.RESTORE, names.OWN_CEPH, case, "size_gib")
        seconds.append((f"{_number(size_gib, 0)} GiB", _number(_median(rows, names.RESTORE, names.OWN_CEPH, case))))
    _, stored = figures.standby_updates(rows)
    return {
        **_by_name(rows, figures.STANDBY),
        "seconds": table(("failover", "median, s"), seconds),
        "days": _number(len(stored) or None, 0),
    }


def _costs(rows: Iterable[Measurement], counted: Sequence[str] = (), title: str = "") -> Table:
    """What the operator spent on each row."""
    lines = [
        (row.action, _number(row.seconds), _number(row.mover_cpu_seconds), _number(row.peak_mib, 0),
         *(_number(row.counts.get(each, 0), 0) for each in counted))
        for row in rows
        if not row.error
    ]  # fmt: skip
    return table((title, "s", "CPU s", "peak MiB", *counted), lines)


def _of_last_case(rows: Rows) -> list[Measurement]:
    """The largest."""
    return [row for row in rows if row.case == rows[-1].case]


def _cluster(rows: Rows) -> Blanks:
    cases = list(dict.fromkeys(row.case for row in rows if row.case.endswith(names.NAMESPACES.format(""))))
    largest = [row for row in rows if row.case in cases[-1:]]
    return {
        "costs": _costs(largest, names.SERVICES, cases[-1] if cases else ""),
        **_by_name(rows, cluster_figures.BY_NAMESPACES),
    }


def _recovery(rows: Rows) -> Blanks:
    own = [row for row in rows if (row.action, row.tool) == (names.RECOVERY, names.OWN)]
    recoveries = [replace(row, action=row.case) for row in cluster_figures.median_rounds(own)]
    return {"costs": _costs(recoveries, names.SERVICES, names.RECOVERY), **_by_name(rows, cluster_figures.RECOVERY)}


def _search(rows: Rows) -> Blanks:
    largest = [row for row in _of_last_case(rows) if not row.error]
    lines = [
        (row.action, *(_number(row.counts.get(verb), 0) for verb in ("LIST", "GET")), _number(row.peak_mib, 0))
        for row in largest
        if row.seconds is None
    ]
    return {
        "requests": table((f"{rows[-1].case} backups", "LIST", "GET", "extra memory, MiB"), lines),
        "seconds": _number(next((row.seconds for row in largest if row.seconds), None), 0),
    }


OF_PART: dict[str, Callable[[Rows], Blanks]] = {
    "headline": _headline,
    "nights": _days,
    "locks": _locks,
    "files": _files,
    "peers": _peers,
    "ceph": _ceph,
    "standby": _standby,
    "delta": _delta,
    "restored": _restored,
    "text": _text,
    "commands": _commands,
    "wide": _wide,
    "path": _path,
    "cluster": _cluster,
    "recovery": _recovery,
    "search": _search,
}


def blanks(part: str, results: figures.Results) -> Blanks:
    """Return the blanks of a part. No table mixes runs: rows that `--only` has kept get a table of their own.

    A section without a table uses the blank `caption`.
    """
    result = results[part]
    filled = OF_PART[part](result.measurements)
    captioned: dict[str, list[str]] = {name: [] for name, value in filled.items() if isinstance(value, Table)}
    for run, rows in result.by_run().items():
        shown = _without_repeats(part, rows, results)
        if not shown:
            continue
        of_run = OF_PART[part](shown)
        for name, paragraphs in captioned.items():
            if of_run[name]:
                paragraphs.extend([of_run[name], captions.caption(part, run)])
    captioned["caption"] = [captions.caption(part, run) for run in result.by_run()]
    return filled | {name: "\n\n".join(paragraphs) for name, paragraphs in captioned.items()}


def _without_repeats(part: str, rows: Rows, results: figures.Results) -> Rows:
    """Leave each comparison with cinder-backup to the first of `headline`, `peers` and `ceph` that has it."""
    if part in ("peers", "ceph"):
        in_headline = _compared(results.get("headline"))
        rows = [row for row in rows if (row.case, row.action) not in in_headline]
    if part == "ceph":
        in_peers = _compared(results.get("peers"))
        rows = [row for row in rows if (row.case, row.action) not in in_peers]
    return rows


def _compared(result: PartResult | None) -> set[tuple[str, str]]:
    """Return each case and action for which the part has a time of cinder-backup."""
    if result is None:
        return set()
    return {(row.case, row.action) for row in result.measurements if row.tool == names.ZSTD and not row.error}
