"""Writes docs/benchmarks.md and docs/benchmarks.json from the stored results."""

from __future__ import annotations

import json
import os
from dataclasses import asdict
from pathlib import Path
from typing import Any

from tests.bench import prose, tables
from tests.bench.figures import Results, figures, noise
from tests.bench.measurement import PartResult
from tests.bench.options import PARTS

REASON_CHARS = 160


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
        "date": max((result.ended for result in results.values()), default="never"),
        "ratios": values,
        "missing": missing,
        "noise": noise(results),
        "raw": {name: asdict(result) for name, result in results.items()},
    }


def markdown(results: Results) -> str:
    """The whole page. A part that was not run says so, and a measurement that failed says why."""
    blocks = [prose.HEAD]
    for part, text in prose.PARTS.items():
        if part in results:
            blocks += [text.format(**tables.blanks(part, results)), _failures(results[part])]
        else:
            blocks += [text.strip().split("\n\n")[0], f"This part has not been run: `make bench PARTS={part}`."]
    blocks.append(prose.HOW.format(runs=_runs(results)))
    paragraphs = (each.strip() for block in blocks for each in block.split("\n\n"))
    return "\n\n".join(filter(None, paragraphs)) + "\n"


def _failures(result: PartResult) -> str:
    """The beginning of each error; all of it is in the JSON."""
    lines = [
        f"- {row.tool}, {row.case}, {row.action}: {' '.join(row.error.split())[:REASON_CHARS]}"
        for row in result.measurements
        if row.error
    ]
    return "\n".join(["Failed:\n", *lines]) if lines else ""


def _runs(results: Results) -> str:
    """One line for each day and machine."""
    parts: dict[tuple[str, str], list[str]] = {}
    for name, result in results.items():
        about = result.machine
        machine = f"{about.get('cores')} cores of {about.get('processor')}, {about.get('memory')}"
        remarks = ["quick"] if result.quick else []
        remarks += [f"load {about['load_average']}"] if "load_average" in about else []
        told = f"`{name}` ({', '.join(remarks)})" if remarks else f"`{name}`"
        parts.setdefault((result.began[:10], machine), []).append(told)
    rows = [(*when, ", ".join(told)) for when, told in sorted(parts.items(), reverse=True)]
    return tables.table(("day", "machine", "parts"), rows, texts=3)
