"""Measures the test files on fakes, and writes files.csv: `python -m tests.measure [FOLDER]`.

With a FOLDER, the measurements are kept there, and only the files that it lacks are measured.
"""

import csv
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import coverage

from tests.environment.paths import CLONE
from tests.measure.choice import Measurement, choose_files
from tests.suites import environment
from tests.tiers import MEASUREMENTS, ON_FAKES, REQUIRED_CORE_FILES

BUDGET_SHARE = 0.1
"""Of the CPU time of all files. With the installation and the linters, it fills less than four minutes on a 2 GHz Xeon."""
CHEAP_SHARE = 0.0003
"""A file that takes less stays even if it reaches no new line, because its assertions cost almost nothing."""
MIN_LINE_SHARE = 0.9


def measure(files: list[str], folder: Path) -> None:
    for name in files:
        shutil.rmtree(folder / name, ignore_errors=True)
    options = ["-q", "-p", "tests.measure.plugin", "-m", "not sweep", "-n", "auto", "--dist", "loadfile"]
    variables = environment() | {"CINDERBANK_MEASUREMENTS": str(folder)}
    code = subprocess.run([sys.executable, "-m", "pytest", *options, *files], cwd=CLONE, env=variables).returncode
    if code not in (0, 5):  # 5: these files have only sweeps and nightly tests
        sys.exit(f"The tests failed, so {MEASUREMENTS} is unchanged.")


def read_measurement(folder: Path) -> Measurement:
    lines: set[tuple[str, int]] = set()
    for path in folder.glob("lines.*"):
        data = coverage.CoverageData(path)
        data.read()
        lines.update((source, number) for source in data.measured_files() for number in data.lines(source) or ())
    return Measurement(json.loads((folder / "time.json").read_text())["cpu"], frozenset(lines))


def main(folder: Path) -> None:
    names = sorted(str(path.relative_to(CLONE)) for each in ON_FAKES for path in (CLONE / each).rglob("test_*.py"))
    if missing := [name for name in names if not (folder / name / "time.json").exists()]:
        measure(missing, folder)
    files = {name: read_measurement(folder / name) for name in names if (folder / name / "time.json").exists()}

    total_seconds = sum(each.cpu_seconds for each in files.values())
    cheap = [name for name, each in files.items() if each.cpu_seconds <= CHEAP_SHARE * total_seconds]
    core = choose_files(files, [*REQUIRED_CORE_FILES, *cheap], BUDGET_SHARE * total_seconds)
    core_lines, all_lines = (len(set().union(*(files[name].lines for name in each))) for each in (core, files))
    print(
        f"core: {len(core)} of {len(files)} files,"
        f" {sum(files[name].cpu_seconds for name in core):.0f} of {total_seconds:.0f} CPU seconds,"
        f" {core_lines} of {all_lines} lines ({core_lines / all_lines:.1%})"
    )
    if core_lines < MIN_LINE_SHARE * all_lines:
        sys.exit(
            f"That is less than {MIN_LINE_SHARE:.0%}, so {MEASUREMENTS} is unchanged. Split or speed up slow files."
        )
    with MEASUREMENTS.open("w") as table:
        writer = csv.writer(table, lineterminator="\n")
        writer.writerow(("file", "suite", "cpu_seconds", "lines"))
        for name, each in files.items():
            writer.writerow((name, "core" if name in core else "extended", f"{each.cpu_seconds:.1f}", len(each.lines)))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(Path(sys.argv[1] if sys.argv[1:] else temporary).resolve())
