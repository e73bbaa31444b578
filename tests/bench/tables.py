"""The tables and figures of docs/benchmarks.md. Each part has a function that fills the blanks of its text in prose.py."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import chain, pairwise, product
from statistics import mean, median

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
    names.FIRST_ROWS: "startup, until the first rows appear",
    names.ALL_READ: "startup, until all objects are loaded",
    names.RELOAD: "reloading the page",
    names.OTHER_LIST: "opening another list",
    names.SEARCH: "searching",
    names.CHANGE: "showing a change in the cluster",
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


def _peak_mib(rows: Rows) -> str:
    own = [row.peak_mib for row in rows if row.peak_mib and row.tool.startswith(names.OWN)]
    return _number(max(own, default=None), 0)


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


def _nights(rows: Rows) -> Blanks:
    def a_night(workload: str, tool: str, counted: str = names.STORED_BYTES) -> float | None:
        found = nightly(rows, workload, tool, counted)[1:]
        return mean(found) / MIB if found else None

    def in_all(workload: str, tool: str, counted: str, unit: int = 1) -> str:
        return _number(sum(nightly(rows, workload, tool, counted)) / unit or None, 0)

    stored, month, year = [], [], []
    for workload, title in WORKLOADS.items():
        own, peer, restic = (a_night(workload, tool) for tool in (names.OWN, names.ZSTD, names.RESTIC))
        sizes = map(_number, (a_night(workload, names.OWN, names.CHANGED_BYTES), own, peer))
        stored.append((title, *sizes, _ratio(peer, own), _number(restic), _ratio(restic, own)))
        first = nightly(rows, workload, names.OWN, names.STORED_BYTES)[:1]
        month.append(
            (title, _number(first[0] / MIB if first else None, 0),
             in_all(workload, names.OWN, names.STORED_BYTES, MIB), in_all(workload, names.OWN, names.REQUESTS),
             in_all(workload, names.ZSTD, names.STORED_BYTES, MIB), in_all(workload, names.ZSTD, names.OBJECTS))
        )  # fmt: skip
        ages = [aging(rows, workload, counted) for counted in (names.REQUESTS, names.FETCHED_BYTES)]
        if all(ages):
            year.append((title, *(f"{each[max(each)]:.2f} ({max(each.values()):.2f})" for each in ages)))
    saved = of_one_run(figures.trimming_saves_percent, rows)
    return {
        "stored": table(("MiB per day", "changed", "cinderbank", "cinder-backup", "ratio", "restic", "ratio"), stored),
        "month": table(
            ("", "first backup, MiB", "total, MiB", "requests", "cinder-backup, MiB", "cinder-backup, PUTs"), month
        ),
        "saved": ""
        if isinstance(saved, str)
        else f"\nIn the scratch workload, trimming saves {saved:.0f} % of each incremental backup.",
        "year": table(("after 365 days (maximum)", "requests", "bytes"), year),
        "peak_mib": _peak_mib(rows),
    }


def _locks(rows: Rows) -> Blanks:
    months = {case: month for case in names.LOCK_CASES if (month := figures.locked_month(rows, case))}
    nights = []
    for case, month in months.items():
        numbers = [0, *(each[names.GENERATION] for each in month.nights)]
        begins = [before != now for before, now in pairwise(numbers)]
        for title, wanted in (
            ("within a generation", {False}),
            ("first of a generation", {True}),
            ("all", {False, True}),
        ):
            if some := [each for each, is_first in zip(month.nights, begins, strict=True) if is_first in wanted]:
                ours, without = (mean(each[name] for each in some) for name in (names.REQUESTS, names.WITHOUT_LOCK))
                nights.append((f"{case}, {title}", _number(without, 0), _number(ours, 0), _number(ours / without, 2)))
    first = next((month.nights for month in months.values()), [])
    most = max(map(figures.most_for_one_object, months.values()), default=None)
    return {
        "chunks": _number(first[0][names.CHUNKS] if first else None, 0),
        "count": _number(len(first) or None, 0),
        "most": "not measured" if most is None else _number(most, 0),
        "per_object": _number(max(map(figures.per_needed_object, months.values()), default=None), 2),
        "nights": table(("mean requests per backup", "without lock", "with lock", "factor"), nights),
        "each_night": _number(min(map(figures.vs_each_night, months.values()), default=None)),
    }


def _files(rows: Rows) -> Blanks:
    def mib(value: float | str, digits: int) -> str:
        return "not measured" if isinstance(value, str) else f"{_number(value, digits)} MiB"

    fetched = [
        (row.case, _number(row.counts[names.STORED_BYTES] / MIB, 0), f"**{row.counts[names.FETCHED_BYTES] / MIB:.1f}**",
         _number(row.counts[names.REQUESTS], 0), _number(row.seconds, 0))
        for row in rows
        if row.action == names.SMALL_FILE and not row.error
    ]  # fmt: skip
    served, ratios = [], []
    for case in names.SERVED_CASES:
        export, serve = (_median(rows, names.READ_ALL, tool, case) for tool in (names.EXPORTED, names.SERVED))
        peaks = (summary(rows, each, names.SERVED, case, "peak_mib") for each in (names.READ_ALL, names.RANDOM_READS))
        served.append(
            (
                case,
                _number(export),
                _number(serve),
                _ratio(export, serve),
                *(_number(it and it.most, 0) for it in peaks),
            )
        )
        ratios += [export / serve] if export and serve else []
    return {
        "fetched": table(("file system", "backup, MiB", "fetched, MiB", "requests", "s"), fetched),
        "most_fetched": mib(figures.small_file_mib(rows), 1),
        "size_gib": next((f"{row.size_gib:g}" for row in rows if row.action == names.READ_ALL and row.size_gib), NONE),
        "served": table(("", "export, s", "served, s", "ratio", "server's peak, MiB", "under random reads"), served),
        "lowest_ratio": _number(min(ratios), 2) if len(ratios) == len(served) else "not measured",
        "server_peak": mib(figures.server_peak_mib(rows), 0),
    }


def _peers(rows: Rows) -> Blanks:
    """A row for each volume on Ceph that cinder-backup was measured with."""
    lines = []
    for case, action in product((*names.ON_CEPH, names.LARGE), ACTIONS):
        tools = (names.OWN, names.OWN_GLANCE, names.ZSTD, names.ZLIB)
        device, glance, zstd, zlib = (_median(rows, action, tool, case) for tool in tools)
        if zstd or zlib:
            size_gib = next(row.size_gib for row in rows if row.case == case)
            volume = f"{size_gib:g} GiB, {names.VOLUMES[case].used_percent} % used"
            seconds = (_number(each, 0) for each in (device, glance, zstd))
            lines.append((volume, action, *seconds, _ratio(zstd, device), _number(zlib, 0)))
    head = ("volume", "operation", "Device", "Glance", "cinder-backup", "ratio for Device", "cinder-backup, zlib")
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
    """A row for each operation that the Ceph transport has completed."""
    actions = (names.FULL, names.INCREMENTAL, names.ONE_PERCENT, names.ONE_DAY, names.RESTORE)
    lines = []
    empty_lines = []
    for case, action in product(chain(*names.CEPH_CASES.values()), actions):
        runs = _succeeded(rows, action, names.OWN_CEPH, case)
        if not runs:
            continue
        own = _median(rows, action, names.OWN_CEPH, case)
        read = _median_mib(runs, names.READ_BYTES)
        if case == names.EMPTY:
            empty_lines.append((_ceph_volume(runs[0]), action, read, _number(own)))
            continue
        stored = NONE if action == names.RESTORE else _median_mib(runs, names.STORED_BYTES)
        peer = _median(rows, action, names.ZSTD, case)
        export = _median(rows, action, names.EXPORT_DIFF, case)
        times = (_number(own), _number(peer), _ratio(peer, own), _number(export))
        lines.append((_ceph_volume(runs[0]), action, str(len(runs)), read, stored, *times))
    completed = [row for row in rows if row.tool == names.OWN_CEPH and not row.error]
    measured_cases = {row.case for row in completed}
    absent = [f"`{name}`" for name, cases in names.CEPH_CASES.items() if set(cases) - measured_cases]
    peaks = [figures.ceph_peak_mib(rows, is_empty=each) for each in (False, True)]
    peak, empty_peak = ("not measured" if isinstance(each, str) else f"{each:.0f} MiB" for each in peaks)
    before, _, after = _around_job([row for row in completed if row.case not in (names.FLEET, names.EMPTY)])
    head = (
        "volume",
        "operation",
        "rounds",
        "read, MiB",
        "stored, MiB",
        "Ceph",
        "cinder-backup",
        "ratio",
        "export-diff",
    )
    return {
        "seconds": table(head, lines, texts=2),
        "empty": table(("volume", "operation", "read, MiB", "s"), empty_lines, texts=2),
        "absent": f"These cases have not been measured: {', '.join(absent)}." if absent else "",
        "before": before,
        "after": after,
        "peak": peak,
        "empty_peak": empty_peak,
    }


def _ceph_volume(row: Measurement) -> str:
    size = f"{_number(row.size_gib, 0)} GiB"
    if row.case != names.FLEET and row.size_gib and row.used_gib:
        return f"{size}, {round(100 * row.used_gib / row.size_gib, 1):g} % used"
    return {names.POSTGRESQL: f"{size}, PostgreSQL", names.EMPTY: f"{size}, empty"}.get(row.case, row.case)


def _median_mib(runs: Rows, counted: str) -> str:
    found = [row.counts[counted] / MIB for row in runs if counted in row.counts]
    return _number(median(found) if found else None, 0)


def _around_job(runs: Rows) -> list[str]:
    """The median seconds before, in and after the Job's process."""
    marks = (names.PROCESS_BEGAN, names.PROCESS_ENDED, "Completed")
    times = [[0, *(row.stages[each] for each in marks)] for row in runs if names.PROCESS_BEGAN in row.stages]
    return [_number(median(each[at + 1] - each[at] for each in times) if times else None) for at in range(len(marks))]


def _far(rows: Rows) -> Blanks:
    def seconds(action: str, tool: str, case: str = names.FAR) -> float | None:
        return _median(rows, action, tool, case)

    lines = []
    for action in (names.FULL, names.RESTORE):
        line = [action]
        for tools in ((names.OWN, names.RCLONE_32), (names.OWN_ENCRYPTED, names.RESTIC)):
            own, peer = (seconds(action, tool) for tool in tools)
            line += [_number(own), _number(peer), _ratio(peer, own)]
        lines.append(line)
    return {
        "size_gib": _number(rows[0].size_gib, 0),
        "seconds": table(("seconds", "cinderbank", "rclone", "ratio", "encrypted", "restic", "ratio"), lines),
        "check": _number(seconds(names.CHECK, names.OWN)),
        "export": _number(seconds(names.EXPORT, names.OWN)),
        "peak_mib": _peak_mib(rows),
        "with_patches": _number(seconds(names.FULL, names.OWN, names.NEAR)),
        "without_patches": _number(seconds(names.FULL, names.OWN_WITHOUT_PATCHES, names.NEAR)),
    }


def _wide(rows: Rows) -> Blanks:
    def peak(action: str, tool: str, case: str) -> str:
        found = summary(rows, action, tool, case, "peak_mib")
        return _number(found and found.most, 0)

    def compared(own: float | None, peer: float | None) -> tuple[str, str]:
        return _number(peer), _ratio(peer, own)

    limited = []
    actions = (names.FULL, names.RESTORE, names.RESTORE_LAYERS, names.COPY_IN_POD)
    for action, case in product(actions, names.MEMORY_FACTORS):
        own = _median(rows, action, names.OWN, case)
        peer = _median(rows, action, names.RCLONE_SAME_MEMORY, case)
        if own is None and peer is None:
            continue  # another run has measured it, and has a table of its own
        line = [action, case, _number(own), peak(action, names.OWN, case)]
        line += compared(own, _median(rows, action, names.BASELINE, names.CHART_MEMORY))
        line += compared(own, peer)
        limited.append([*line, peak(action, names.RCLONE_SAME_MEMORY, case)])
    nearby = []
    for action in (names.FULL, names.RESTORE):
        own = _median(rows, action, names.OWN, names.NEAR, "mover_cpu_seconds")
        earlier = _median(rows, action, names.BASELINE, names.NEAR, "mover_cpu_seconds")
        nearby.append((action, _number(own), peak(action, names.OWN, names.NEAR), *compared(own, earlier)))
    own = _median(rows, names.RESTORE, names.OWN, names.SLOW)
    slow = [names.RESTORE, _number(own), peak(names.RESTORE, names.OWN, names.SLOW)]
    slow += compared(own, _median(rows, names.RESTORE, names.RCLONE_SAME_MEMORY, names.SLOW))
    slow.append(peak(names.RESTORE, names.RCLONE_SAME_MEMORY, names.SLOW))
    head = ("cinderbank", "peak MiB", "0.5.0", "ratio")
    return {
        "slow": table(("seconds", "cinderbank", "peak MiB", "rclone", "ratio", "its peak MiB"), [slow]),
        "limited": table(("seconds", "memory", *head, "rclone", "ratio", "its peak MiB"), limited, texts=2),
        "nearby": table(("CPU seconds", *head), nearby),
    }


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


def _import(rows: Rows) -> Blanks:
    cases = names.RANDOM, names.HALF_COMPRESSIBLE

    def of(tool: str, case: str, what: str = "seconds") -> float | None:
        return _median(rows, names.IMPORT, tool, case, what)

    seconds = [
        (tool, *(_number(of(tool, case, what)) for case in cases for what in ("seconds", "mover_cpu_seconds")))
        for tool in (names.OWN, names.OWN_ENCRYPTED, names.BORG, names.RESTIC, names.COPY)
    ]
    return {
        "size_gib": _number(rows[0].size_gib, 0),
        "seconds": table(("", *(each for case in cases for each in (f"{case}, s", "CPU s"))), seconds),
        "sparse_gib": _number(of(names.OWN, names.SPARSE_TIB, "used_gib")),
        "sparse_seconds": _number(of(names.OWN, names.SPARSE_TIB)),
        "sparse_mib": _number(of(names.OWN, names.SPARSE_TIB, "peak_mib"), 0),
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
        (title, str(found.count), *map(_number, (found.median, found.least, found.most)))
        for title, action, tool in (
            ("delta restore, Ceph", names.RESTORE, names.OWN_CEPH),
            ("delta restore, Device", names.RESTORE, names.OWN),
            (names.READ_CLONE, names.READ_CLONE, names.RBD_BENCH),
        )
        if (found := summary(rows, action, tool, names.LARGE))
    ]
    return {
        "seconds": table(("", "rounds", "median, s", "fastest, s", "slowest, s"), seconds),
        **_by_name(rows, figures.DELTA),
    }


def _restored(rows: Rows) -> Blanks:
    lines = []
    for row in rows:
        if row.counts and not row.error:
            changed, stored = (row.counts[each] / MIB for each in (names.CHANGED_BYTES, names.STORED_BYTES))
            lines.append((row.case, _number(changed), _number(stored), f"**{stored / changed:.2f}**"))
    return {"stored": table(("MiB", "changed", "stored", "factor"), lines)}


def _compared_commands(
    rows: Rows, case: str, tools: Sequence[str], value: commands_figures.Value, actions: Iterable[str]
) -> list[list[str]]:
    """Return a line for each action: the value of the first tool, and the value and ratio of each other one."""
    lines = []
    for action in actions:
        own, *peers = (commands_figures.median_of(value, commands_figures.Step(action, it, case), rows) for it in tools)
        line = [action, _number(own, 2)]
        for peer in peers:
            line += [_number(peer, 2), _ratio(peer, own)]
        lines.append(line)
    return lines


def _commands(rows: Rows) -> Blanks:
    in_store = (names.OWN, commands_names.RELEASE, names.RESTIC)
    head = ("cinderbank", "0.6.0", "ratio", "restic", "ratio")

    def seconds(case: str, actions: dict[str, str]) -> Table:
        lines = _compared_commands(rows, case, in_store, commands_figures.seconds, actions.values())
        return table((f"{_size_of(rows, case)}, seconds", *head), lines)

    def moved_mib(row: Measurement) -> float:
        return commands_figures.moved_bytes(row) / MIB

    large = commands_names.LARGE_DISK
    copies = map(commands_names.copy_of, commands_names.DAYS.values())
    in_directory = (commands_names.OWN_IN_DIRECTORY, names.BORG)
    actions = commands_names.DISK_ACTIONS.values()
    beside_borg = _compared_commands(rows, large, in_directory, commands_figures.seconds, actions)
    return {
        "large": seconds(large, commands_names.DISK_ACTIONS),
        "small": seconds(commands_names.SMALL_DISK, commands_names.DISK_ACTIONS),
        "moved": table(("MiB down and up", *head), _compared_commands(rows, large, in_store, moved_mib, copies)),
        "directory": table((f"{_size_of(rows, large)}, seconds", "cinderbank", "borg", "ratio"), beside_borg),
        "few": seconds(commands_names.FEW_BACKUPS, commands_names.HISTORY_ACTIONS),
        "many": seconds(commands_names.MANY_BACKUPS, commands_names.HISTORY_ACTIONS),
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
    seconds = [
        ("failover", _number(_median(rows, names.RESTORE, names.OWN_CEPH, case, "size_gib"), 0), str(found.count),
         *map(_number, (found.median, found.least, found.most)))
        for case in (names.SMALL, names.LARGE)
        if (found := summary(rows, names.RESTORE, names.OWN_CEPH, case))
    ]  # fmt: skip
    _, stored = figures.standby_updates(rows)
    return {
        **_by_name(rows, figures.STANDBY),
        "seconds": table(("", "GiB", "rounds", "median, s", "fastest, s", "slowest, s"), seconds),
        "days": _number(len(stored) or None, 0),
        "stored": _number(sum(stored) / MIB or None),
    }


def _memory(rows: Rows) -> Blanks:
    return {"peaks": ", ".join(f"{row.peak_mib:.0f} MiB for {row.case}" for row in rows if row.peak_mib) or NONE}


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


def _policies(rows: Rows) -> Blanks:
    return {"costs": _costs(_of_last_case(rows), title=rows[-1].case)}


def _backups(rows: Rows) -> Blanks:
    case = next((row.case for row in rows if row.action == names.ALONE), "")
    beside, alone = (_median(rows, action, names.OWN, case) for action in (names.BESIDE_BROKEN, names.ALONE))
    return {
        "costs": _costs(_of_last_case(rows), ("S3 requests", "cloud requests", "status writes"), rows[-1].case),
        "times": _number(beside / alone if beside and alone else None),
    }


def _jobs(rows: Rows) -> Blanks:
    return {"costs": _costs(rows, ("slots", "S3 requests", "cloud requests", "bytes of one object"), rows[-1].case)}


def _titled_by_case(rows: Iterable[Measurement], action: str) -> list[Measurement]:
    """Return the rows of one action for `_costs`, with their case and any other version as the title."""
    titled = []
    for row in rows:
        if row.action == action:
            title = row.case.removesuffix(", compared")
            if row.tool != names.OWN:
                title += f", {row.tool}"
            titled.append(replace(row, action=title))
    return titled


def _cluster(rows: Rows) -> Blanks:
    cases = list(dict.fromkeys(row.case for row in rows if row.case.endswith(names.NAMESPACES.format(""))))
    largest = [row for row in rows if row.case in cases[-1:]]
    run = {row.action: row.counts for row in largest if not row.error}.get(names.ONE_RUN, {})
    other_rows = cluster_figures.median_rounds(row for row in rows if row.case not in cases)
    other_runs = _titled_by_case(other_rows, names.ONE_RUN)
    return {
        "costs": _costs(largest, names.SERVICES, cases[-1] if cases else ""),
        **_by_name(rows, cluster_figures.BY_NAMESPACES),
        "runs": _costs(other_runs, names.SERVICES, names.ONE_RUN),
        "volumes": _number(run.get(names.TEMPORARY_VOLUMES), 0),
        "keystone": _number(run.get(names.KEYSTONE + names.FROM_JOBS), 0),
        "s3": _number(run.get(names.S3 + names.FROM_JOBS), 0),
    }


def _recovery(rows: Rows) -> Blanks:
    recoveries = _titled_by_case(rows, names.RECOVERY)
    idle = [replace(row, action=f"{row.case}, idle") for row in rows if row.action == names.AT_REST]
    return {
        "costs": _costs([*recoveries, *idle], (*names.SERVICES, names.KUBERNETES_FROM_CLI), names.RECOVERY),
        **_by_name(rows, cluster_figures.RECOVERY),
    }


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


def _page(rows: Rows) -> Blanks:
    case = rows[-1].case
    lines = [(each, _number(_median(rows, each, names.OWN, case))) for each in dict.fromkeys(it.action for it in rows)]
    return {
        "seconds": table((f"{case} backups", "s"), lines),
        "cpu": _number(_median(rows, names.ALL_READ, names.OWN, case, "mover_cpu_seconds")),
        "peak_mib": _number(_median(rows, names.ALL_READ, names.OWN, case, "peak_mib"), 0),
    }


OF_PART: dict[str, Callable[[Rows], Blanks]] = {
    "headline": _headline,
    "nights": _nights,
    "locks": _locks,
    "files": _files,
    "peers": _peers,
    "ceph": _ceph,
    "standby": _standby,
    "delta": _delta,
    "restored": _restored,
    "text": _text,
    "commands": _commands,
    "far": _far,
    "wide": _wide,
    "path": _path,
    "import": _import,
    "growth": lambda _: {},
    "memory": _memory,
    "policies": _policies,
    "backups": _backups,
    "jobs": _jobs,
    "cluster": _cluster,
    "recovery": _recovery,
    "search": _search,
    "page": _page,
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
        # `peers` lacks the Ceph transport, so our own figures stay.
        in_peers = _compared(results.get("peers"))
        rows = [row for row in rows if row.tool != names.ZSTD or (row.case, row.action) not in in_peers]
    return rows


def _compared(result: PartResult | None) -> set[tuple[str, str]]:
    """Return each case and action for which the part has a time of cinder-backup."""
    if result is None:
        return set()
    return {(row.case, row.action) for row in result.measurements if row.tool == names.ZSTD and not row.error}
