"""Runs one command of a suite, condenses its output, and prints the summary of all suites."""

import re
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from tests.environment.paths import CLONE

PROGRESS = re.compile(r"(?P<outcomes>[.sFExX]+) *\[ *(?P<percent>\d+)%\]")
"""A line of `pytest -q`."""
PROGRESS_STEP_PERCENT = 10
COUNTS = re.compile(r"\d+ (passed|failed|errors?|skipped|deselected)\b.* in [\d.]+s")
FAILURE = re.compile(r"(FAILED|ERROR) tests/|SKIPPED \[|E  +\w*(Error|Failed|assert )|tests/\S+:\d+: \w+$")
"""Lines of pytest: which test failed, why, and where."""
FAILURE_LINES, FAILURE_CHARACTERS = 12, 640


@dataclass
class Result:
    name: str
    has_passed: bool = True
    seconds: float = 0
    remark: str = ""
    """pytest's counts, or why the suite did not run."""
    failures: list[str] = field(default_factory=list)


def say(name: str, text: str) -> None:
    print(f"{name:<11} | {text}\n", end="", flush=True)  # one write, because suites run in parallel


def run(result: Result, command: Sequence[str], variables: Mapping[str, str], *, is_quiet: bool = False) -> None:
    """Run the command, and record its outcome in `result`. With `is_quiet`, a command that passes prints only progress."""
    started, lines, outcomes, shown_step = time.monotonic(), [], "", 0
    with subprocess.Popen(command, cwd=CLONE, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as child:
        assert child.stdout is not None
        for line in child.stdout:
            text = line.decode(errors="replace").rstrip()
            if progress := PROGRESS.fullmatch(text):
                outcomes += progress["outcomes"]
                if (step := int(progress["percent"]) // PROGRESS_STEP_PERCENT) > shown_step:
                    shown_step = step
                    say(result.name, _progress_line(progress["percent"], outcomes, time.monotonic() - started))
                continue
            lines.append(text)
            if not is_quiet:
                say(result.name, text)
    result.seconds += time.monotonic() - started
    result.remark = next((found[0] for found in map(COUNTS.search, reversed(lines)) if found), "")
    if child.returncode:
        result.has_passed = False
        for text in lines if is_quiet else ():
            say(result.name, text)
        causes = [text for text in lines if FAILURE.match(text)][-FAILURE_LINES:]
        causes = causes or [*filter(None, lines), f"exit code {child.returncode}"][-FAILURE_LINES:]
        result.failures += [text[:FAILURE_CHARACTERS] for text in causes]


def _progress_line(percent: str, outcomes: str, seconds: float) -> str:
    failed = outcomes.count("F") + outcomes.count("E")
    return f"{percent:>3} %, {len(outcomes)} tests, {seconds:.0f} s" + (f", {failed} FAILED" if failed else "")


def report(heading: str, results: Sequence[Result], total_seconds: float) -> int:
    """Print the summary, and return the exit code."""
    print(f"\n{heading:<19} result  seconds")
    for each in results:
        verdict = "passed" if each.has_passed else "FAILED"
        print(f"{each.name:<19} {verdict} {each.seconds:8.0f}  {each.remark}".rstrip())
    print(f"{'total':<26} {total_seconds:8.0f}\n")
    for each in results:
        for text in each.failures:
            say(each.name, text)
    failed = sum(not each.has_passed for each in results)
    print(f"{heading}s: {len(results) - failed} passed, {failed} failed")
    return 1 if failed else 0
