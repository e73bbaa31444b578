"""Writes docs/benchmarks.md and docs/benchmarks.json from the stored results."""

import json
import os
from pathlib import Path
from typing import Any

from tests.bench import captions, prose, tables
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
        "raw": {name: result.to_json() for name, result in results.items()},
    }


def markdown(results: Results) -> str:
    """The whole page. A part that was not run says so, and a measurement that failed says why."""
    blocks = [prose.HEAD]
    for part, text in prose.PARTS.items():
        if part in results:
            blocks += [text.format(**tables.blanks(part, results)), _failures(results[part])]
        else:
            blocks += [text.strip().split("\n\n")[0], f"This part has not been run: `make bench PARTS={part}`."]
    blocks.append(prose.HOW.format(machines=_machines(results)))
    for part in prose.ONLY_IN_JSON:
        if part in results:
            blocks.append(_failures(results[part]))
        else:
            blocks.append(f"The part `{part}` has not been run: `make bench PARTS={part}`.")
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


def _machines(results: Results) -> str:
    """Return a list item for each machine that has made a measurement."""
    lines = set()
    for result in results.values():
        for run in result.by_run():
            lines.add(f"- {captions.processor(run.machine)}, with {run.machine['memory']} of memory")
    return "\n".join(sorted(lines))
