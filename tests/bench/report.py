"""Writes docs/benchmarks.md and docs/benchmarks.json from the stored results."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict
from itertools import pairwise, product
from pathlib import Path
from typing import Any

from tests.bench import names
from tests.bench.figures import HEADLINES, PEAK_RSS, RATIOS, Results, figures, noise
from tests.bench.measurement import Measurement, PartResult, Summary, summary
from tests.bench.options import PARTS
from tests.bench.prose import AGAINST, HEAD, HOW, PARTS_PROSE, TOOLS_PROSE, WHERE

NONE = "–"
REASON_CHARS = 160
ACTIONS = (names.FULL, names.INCREMENTAL, names.RESTORE)


def read(folder: Path) -> dict[str, PartResult]:
    """The latest result of each part, from benchmarks.json."""
    path = folder / "benchmarks.json"
    raw = json.loads(path.read_text())["raw"] if path.exists() else {}
    return {name: PartResult.from_json(body) for name, body in raw.items()}


def write(folder: Path, new: Results) -> None:
    """Writes benchmarks.json and benchmarks.md. Parts that are not in `new` keep their results."""
    every = {**read(folder), **new}
    results = {part: every[part] for part in PARTS if part in every}
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in (
        ("benchmarks.json", json.dumps(as_json(results), indent=1) + "\n"),
        ("benchmarks.md", markdown(results)),
    ):
        aside = folder / f"{name}.new"
        aside.write_text(text)
        os.replace(aside, folder / name)


def as_json(results: Results) -> dict[str, Any]:
    values, missing = figures(results)
    return {
        "date": _ended(results),
        "ratios": values,
        "missing": missing,
        "noise": noise(results),
        "raw": {name: asdict(result) for name, result in results.items()},
    }


def markdown(results: Results) -> str:
    """The whole report. A part that was not run says so, and a measurement that failed says why."""
    blocks = [HEAD, _against_cinder_backup(results), _summary(results), _machine(results)]
    for part, render in _PARTS.items():
        heading, text = PARTS_PROSE[part].strip().split("\n\n", 1)
        if part in results:
            blocks += [heading, _origin(results[part]), text, render(results[part])]
        else:
            blocks += [heading, text, "This part has not been run."]
    blocks.append(HOW)
    return "\n\n".join(block.strip() for block in blocks if block) + "\n"


def _origin(result: PartResult) -> str:
    return f"Measured at commit `{result.commit}` on {result.began[:10]}, by `make bench PARTS={result.part}`."


def _ended(results: Results) -> str:
    return max((result.ended for result in results.values()), default="never")


def _summary(results: Results) -> str:
    values = figures(results)[0]
    rows = []
    for name in HEADLINES:
        if (value := values[name]) is None:
            continue
        if name == PEAK_RSS:
            rows.append((f"`{name}`", f"{value:.0f} MiB", "a backup of [a pattern](#memory); less is better"))
        else:
            ratio = RATIOS[name]
            rows.append(
                (f"`{name}`", f"{value:.2f}", f"{ratio.action}, {ratio.case}: {ratio.own} against {ratio.peer}")
            )
    return f"## Other figures\n\n{table(('figure', 'value', 'what'), rows, right=(1,))}" if rows else ""


def _machine(results: Results) -> str:
    runs = table(
        ("part", "began", "ended", "commit", "rounds", "calibration, median s", "spread", "load average", "machine"),
        [_run_row(name, result, noise(results)) for name, result in results.items()],
        right=(4, 5, 6, 7),
    )
    return f"{WHERE.strip()}\n\n{runs}"


def _run_row(name: str, result: PartResult, every: Mapping[str, Any]) -> Sequence[str]:
    seen = every.get(name)
    rounds = f"{result.rounds}{', quick' if result.quick else ''}"
    shown = (NONE, NONE)
    if seen:
        shown = (f"{seen['median_seconds']:.3f}", f"{seen['spread_percent']:.0f} %")
    machine = dict(result.machine)
    load = machine.pop("load_average", NONE)
    about = ", ".join(f"{what} {value}" for what, value in machine.items())
    return (name, result.began, result.ended, f"`{result.commit}`", rounds, *shown, load, about)


def _peers(result: PartResult) -> str:
    rows = result.measurements
    tools = (
        names.OWN,
        names.OWN_GLANCE,
        names.OWN_ON_CEPH,
        names.ZLIB,
        names.ZSTD,
        names.BY_HAND,
        names.BY_HAND_ON_CEPH,
    )
    blocks = [text.strip() for tool, text in TOOLS_PROSE.items() if any(row.tool == tool for row in rows)]
    blocks.append(_device_seconds(rows))
    for case, volume in names.VOLUMES.items():
        if first := next((row for row in rows if row.case == case), None):
            backend = "NFS" if case in names.ON_NFS else "Ceph"
            blocks.append(f"### `{case}`: {first.size_gib} GiB on {backend}, {volume.used_percent} % used")
            blocks.append(_costs(rows, case, ACTIONS, tools))
    return "\n\n".join(filter(None, [*blocks, _stages(rows)]))


def _against_cinder_backup(results: Results) -> str:
    """The ratios of both transports, for each volume and action that cinder-backup was measured with."""
    rows = results["peers"].measurements if "peers" in results else ()
    lines = []
    for case, action in product(names.VOLUMES, ACTIONS):
        ratios = []
        for tools in product((names.OWN, names.OWN_GLANCE), (names.ZLIB, names.ZSTD)):
            own, peer = (summary(rows, action, tool, case) for tool in tools)
            ratios.append(peer.median / own.median if own and peer else None)
        if any(ratios):
            lines.append((case, action, *(_number(each, 2) for each in ratios)))
    head = ("volume", "action", "Device against zlib", "against zstd", "Glance against zlib", "against zstd")
    return f"{AGAINST.strip()}\n\n{table(head, lines, right=range(2, 6))}" if lines else ""


def _device_seconds(rows: Sequence[Measurement]) -> str:
    """The first round, in four intervals that add up to the whole."""
    lines = []
    for row in rows:
        if (row.tool, row.round) == (names.OWN, 0) and names.PROCESS_BEGAN in row.stages:
            began, ended, total = (row.stages[each] for each in (names.PROCESS_BEGAN, names.PROCESS_ENDED, "Completed"))
            prepared = min(began, *(row.stages.get(each, began) for each in ("Queued", "Transferring")))
            seconds = [later - earlier for earlier, later in pairwise((0, prepared, began, ended, total))]
            lines.append((row.case, row.action, *map(_number, (*seconds, total))))
    head = (
        "volume",
        "action",
        "snapshot, new volume",
        "attach, start the Pod",
        "the Job's process",
        "detach, clean up",
        "total",
    )
    return f"### Where the seconds of Device go\n\n{table(head, lines, right=range(2, 7))}" if lines else ""


def _path(result: PartResult) -> str:
    tools = (
        names.OWN, names.OWN_ENCRYPTED, names.CURL, names.RCLONE, names.RESTIC, names.BORG,
    )  # fmt: skip
    blocks = []
    for case in (names.RANDOM, names.HALF_COMPRESSIBLE):
        blocks.append(f"### {case.capitalize()}")
        blocks.append(_costs(result.measurements, case, (names.STORE, names.READ_BACK), tools))
    told = ", ".join(f"{name}: {version}" for name, version in result.versions.items())
    return "\n\n".join([*blocks, f"Versions: {told}."])


def _growth(result: PartResult) -> str:
    rows = []
    for row in result.measurements:
        rows.append(
            (row.case, row.action, _number(row.seconds), _number(row.mover_cpu_seconds),
             _reason(row.error))
        )  # fmt: skip
    head = ("volume", "action", "s", "CPU s of the transfer", "")
    pictures = "\n\n".join(
        f"![seconds {curve}](benchmarks/{curve.replace(' ', '-')}.svg)" for curve in (names.BY_SIZE, names.BY_USE)
    )
    return f"{table(head, rows, right=(2, 3))}\n\n{pictures}"


def _memory(result: PartResult) -> str:
    rows = [
        (row.case, _number(row.peak_mib, 0), _number(row.seconds), _number(row.mover_cpu_seconds),
         _reason(row.error))
        for row in result.measurements
    ]  # fmt: skip
    return table(("volume", "peak MiB", "s", "CPU s", ""), rows, right=(1, 2, 3))


def _policies(result: PartResult) -> str:
    lines = [
        (row.case, row.action, _number(row.seconds), _number(row.mover_cpu_seconds, 2),
         _number(row.peak_mib, 0), str(sum(row.api_writes.values())), _writes(row))
        for row in result.measurements
    ]  # fmt: skip
    head = ("how many", "what", "s", "CPU s", "peak MiB", "writes", "which, or why it failed")
    rests = [
        f"At rest, {row.case}: {3600 * row.mover_cpu_seconds / row.seconds:.0f} s of CPU an hour,"
        f" {60 * sum(row.api_writes.values()) / row.seconds:.1f} writes a minute."
        for row in result.measurements
        if row.action == names.AT_REST and row.seconds and row.mover_cpu_seconds is not None
    ]
    return "\n\n".join([table(head, lines, right=(2, 3, 4, 5)), *rests])


def _backups(result: PartResult) -> str:
    return "\n\n".join([_counted(result), *_compared(result, names.BESIDE_BROKEN, names.ALONE)])


def _jobs(result: PartResult) -> str:
    return "\n\n".join([_counted(result), *_compared(result, names.AS_PROCESSES, names.AS_JOBS)])


def _compared(result: PartResult, action: str, base: str) -> Iterable[str]:
    """A sentence for each case that has both actions."""
    for case in dict.fromkeys(row.case for row in result.measurements):
        found, other = (summary(result.measurements, each, names.OWN, case) for each in (action, base))
        if found and other:
            worst = f" (medians; the slowest: {found.most / other.median:.1f} times)" if found.count > 1 else ""
            yield f"`{action}` takes {found.median / other.median:.1f} times as long as `{base}`{worst}."


def _counted(result: PartResult) -> str:
    lines = [
        (row.case, row.action, _number(row.seconds), _number(row.mover_cpu_seconds, 2), _number(row.peak_mib, 0),
         _reason(row.error) or ", ".join(f"{count} {what}" for what, count in sorted(row.counts.items())))
        for row in result.measurements
    ]  # fmt: skip
    return table(("how many", "what", "s", "CPU s", "peak MiB", "counted, or why it failed"), lines, right=(2, 3, 4))


def _search(result: PartResult) -> str:
    lines = [
        (row.case, row.action, *(str(row.counts.get(verb, NONE)) for verb in ("LIST", "GET")),
         _number(row.peak_mib), _number(row.seconds), _reason(row.error))
        for row in result.measurements
    ]  # fmt: skip
    return table(("backups", "what", "LIST", "GET", "peak MiB", "s", ""), lines, right=(2, 3, 4, 5))


def _writes(row: Measurement) -> str:
    told = ", ".join(f"{what} {count}" for what, count in sorted(row.api_writes.items()) if count)
    return _reason(row.error) if row.error else told


_PARTS: dict[str, Callable[[PartResult], str]] = {
    "peers": _peers,
    "path": _path,
    "growth": _growth,
    "memory": _memory,
    "policies": _policies,
    "backups": _backups,
    "jobs": _jobs,
    "search": _search,
}


def _costs(rows: Iterable[Measurement], case: str, actions: Sequence[str], tools: Sequence[str]) -> str:
    """Medians of one case: time with its range, CPU, memory, and the errors."""
    every = list(rows)
    head = ("action", "tool", "s", "MB/s", "CPU s", "machine's CPU s", "peak MiB")
    lines = []
    for action in actions:
        for tool in tools:
            found = summary(every, action, tool, case)
            if found is None:
                continue
            more = [
                summary(every, action, tool, case, what)
                for what in ("mover_cpu_seconds", "machine_cpu_seconds", "peak_mib")
            ]
            seconds = _median(found) + (f" ({found.least:.1f}..{found.most:.1f})" if found.count > 1 else "")
            lines.append((action, tool, seconds, _rate(every, case, found), *(_median(each) for each in more)))
    failed = [
        f"- {row.tool}, {row.action}, round {row.round + 1}: {_reason(row.error)}"
        for row in every
        if row.case == case and row.error
    ]
    shown = table(head, lines, right=range(2, len(head)))
    return "\n\n".join([shown, *(["Failed:\n\n" + "\n".join(failed)] if failed else [])])


def _rate(rows: Iterable[Measurement], case: str, found: Summary) -> str:
    """Provisioned bytes by time."""
    size_gib = next((row.size_gib for row in rows if row.case == case and row.size_gib), None)
    return NONE if size_gib is None else f"{size_gib * (1 << 30) / 1e6 / found.median:.0f}"


def _stages(rows: Iterable[Measurement]) -> str:
    """When our phases were first seen, in the first round."""
    every = list(rows)
    lines = [
        (row.case, row.action, row.tool,
         ", ".join(f"{name} {at:.1f}" for name, at in row.stages.items()))
        for tool in (names.OWN_GLANCE, names.OWN_ON_CEPH)
        for row in every
        if row.tool == tool and row.round == 0 and row.stages
    ]  # fmt: skip
    head = ("volume", "action", "tool", "seconds until a phase was seen")
    return f"### Where the seconds of Glance go\n\n{table(head, lines)}" if lines else ""


def _median(found: Summary | None) -> str:
    return NONE if found is None else f"{found.median:.1f}"


def _number(value: float | None, digits: int = 1) -> str:
    return NONE if value is None else f"{value:.{digits}f}"


def _reason(text: str | None) -> str:
    """The beginning of an error; all of it is in the JSON."""
    one = " ".join((text or "").split())
    return one if len(one) <= REASON_CHARS else f"{one[:REASON_CHARS]}..."


def table(head: Sequence[str], rows: Iterable[Sequence[str]], right: Iterable[int] = ()) -> str:
    """A table in Markdown; the columns in `right` are numbers."""
    to_the_right = set(right)
    rule = ["---:" if number in to_the_right else "---" for number in range(len(head))]
    lines = [head, rule, *rows]
    return "\n".join("| " + " | ".join(_cell(cell) for cell in line) + " |" for line in lines)


def _cell(text: str) -> str:
    return " ".join(text.split()).replace("|", "\\|")
