"""Runs the checks and the rings (test groups), and prints how long each took.

`python -m tests.rings [TIER | RING ...]`; `make test` and `make test-real` call it. Rings run concurrently, so each line
of output begins with its ring. If a ring fails, the others still run, and a table at the end shows all results, followed
by the tests that failed. The rig is stopped at the end if it was not up before.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path

if not __package__:  # started as a script
    sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.tiers import GROUPS, SELECTIONS, TIERS

ROOT = Path(__file__).resolve().parent.parent
BIN = Path(sys.executable).parent

ON_ALL_CORES = ["-n", "auto", "--maxprocesses", "8", "--dist", "worksteal"]
SIDE_BY_SIDE = ["-n", "3", "--dist", "loadgroup"]
"""On the rig. Most of a test is waiting for Cinder, so two cores keep three of them going."""


def pytest(ring: str, *options: str) -> list[str]:
    return [sys.executable, "-m", "pytest", "-q", "--durations=10", *SELECTIONS[ring].arguments(), *options]


RIG = [sys.executable, "-m", "tests.rig"]
LOW_PRIORITY = ["nice", "-n", "16"]
"""For CPU-bound rings, so that they use the time in which the workers of `unit` wait."""


@dataclass(frozen=True)
class Ring:
    commands: list[list[str]]
    after: tuple[str, ...] = ()
    """It starts when those of these that were chosen have ended. With "rig" it needs the rig."""


RINGS = {
    "style": Ring([[str(BIN / "ruff"), "check", "."], [str(BIN / "ruff"), "format", "--check", "."]]),
    "layers": Ring([[str(BIN / "lint-imports"), "--no-logo"]]),
    "types": Ring([[str(BIN / "mypy")]]),
    # Barbican comes now, because adding it restarts a Cinder.
    "rig": Ring([[*RIG, "up"], [*RIG, "up", "--only", "barbican"]]),
    "unit": Ring([pytest("unit", *ON_ALL_CORES)]),
    "crash": Ring([[*LOW_PRIORITY, *pytest("crash")]]),
    "life": Ring([[*LOW_PRIORITY, *pytest("life")]]),
    "integration": Ring([pytest("integration")], ("rig",)),
    "contract": Ring([pytest("contract", *SIDE_BY_SIDE)], ("rig", "unit")),
    "e2e": Ring([pytest("e2e", *SIDE_BY_SIDE)], ("rig", "integration", "contract")),
    "e2e-alone": Ring([pytest("e2e-alone")], ("rig", "integration", "contract", "e2e")),
    # In a process of its own: the operators of the other tests would hold the Lease.
    "pods": Ring([pytest("pods")], ("rig", "integration", "contract", "e2e", "e2e-alone")),
    # Beside the two rings above, which mostly wait.
    "sweeps": Ring([pytest("sweeps", *ON_ALL_CORES)], ("unit", "e2e")),
    "rights": Ring([[sys.executable, "-m", "tests.rights"]], ("rig", "integration", "e2e", "e2e-alone", "pods")),
}
"""Each is listed behind those that it waits for."""


def environment() -> dict[str, str]:
    variables = {**os.environ, "PYTHONPATH": f"{ROOT / 'operator'}{os.pathsep}{ROOT}"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)  # else each process compiles pytest and its plugins again
    return variables


FAILURE = re.compile(r"(FAILED|ERROR) tests/|E  +\w*(Error|Failed|assert )|tests/\S+:\d+: \w+$")
"""Lines of pytest: which test failed, why, and where."""
FAILURE_LINES, FAILURE_CHARACTERS = 12, 640


def run(name: str, command: list[str], failures: list[str], variables: dict[str, str] | None = None) -> bool:
    """Returns true if it passed. Otherwise it adds what names the cause to `failures`."""
    found = []
    print(f"{name:<11} $ {' '.join(command)}\n", end="", flush=True)
    with subprocess.Popen(
        command, cwd=ROOT, env=variables or environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as child:
        assert child.stdout is not None
        for line in child.stdout:
            text = line.decode(errors="replace").rstrip()
            print(f"{name:<11} | {text}\n", end="", flush=True)
            if FAILURE.match(text):
                found.append(f"{name:<11} | {text[:FAILURE_CHARACTERS]}")
    if child.returncode:
        failures += found[-FAILURE_LINES:]
    return child.returncode == 0


@contextmanager
def built_meanwhile() -> Iterator[None]:
    """Build the CSI driver for `e2e-alone` and `pods` while the processors have nothing else to do. Once per machine."""
    command = ["nice", "-n", "19", sys.executable, "-m", "tests.rig.gobuild"]
    # With its compilers, which a signal to the process alone would not reach.
    builds = subprocess.Popen(command, cwd=ROOT, env=environment(), stdout=subprocess.DEVNULL, start_new_session=True)
    with suppress(OSError):
        # Linux shares the processors between sessions first, and `nice` counts only within one.
        Path(f"/proc/{builds.pid}/autogroup").write_text("19")
    try:
        yield
    finally:
        with suppress(ProcessLookupError):
            os.killpg(builds.pid, signal.SIGTERM)
        builds.wait()


def main(chosen: list[str]) -> int:
    """Exit code 0 when everything that was chosen passed, 1 when not, 2 when it cannot run."""
    names = [name for each in chosen or TIERS for name in GROUPS.get(each, (each,))]
    unknown = [name for name in names if name not in RINGS]
    if unknown:
        print(f"no such ring: {', '.join(unknown)}; there are {', '.join(RINGS)}", file=sys.stderr)
        return 2
    began = time.monotonic()
    if any("rig" in RINGS[name].after for name in names):
        names = [*names, "rig"]
    if "rig" in names and subprocess.run([*RIG, "preflight", "test-real"], cwd=ROOT, check=False).returncode:
        print("`make test` needs no rig.", file=sys.stderr)
        return 2
    starts_rig = "rig" in names and subprocess.run([*RIG, "status", "--quiet"], cwd=ROOT, check=False).returncode != 0
    results: dict[str, Future[tuple[bool, float]]] = {}
    failures: list[str] = []
    ended = threading.Event()

    def run_ring(name: str) -> tuple[bool, float]:
        earlier = {each: results[each].result()[0] for each in RINGS[name].after if each in names}
        started = time.monotonic()
        passed = earlier.get("rig", True) and all(
            not ended.is_set() and run(name, each, failures) for each in RINGS[name].commands
        )
        return passed, time.monotonic() - started

    with (
        built_meanwhile() if {"e2e-alone", "pods"} & {*names} else nullcontext(),
        ThreadPoolExecutor(len(RINGS)) as pool,
    ):
        try:
            for name in filter(names.__contains__, RINGS):
                results[name] = pool.submit(run_ring, name)
            rows = [(name, *each.result()) for name, each in results.items()]
        finally:
            ended.set()  # after Ctrl-C no further ring starts
    if starts_rig and results["rig"].result()[0]:
        started = time.monotonic()
        rows.append(("rig down", run("rig", [*RIG, "down"], failures), time.monotonic() - started))
    return report(rows, failures, time.monotonic() - began)


def report(rows: list[tuple[str, bool, float]], failures: list[str], seconds_in_all: float) -> int:
    print("\nring            result    seconds")
    for name, passed, seconds in rows:
        print(f"{name:<15} {'passed' if passed else 'FAILED':<8} {seconds:8.1f}")
    failed = sum(not passed for _, passed, _ in rows)
    print(f"{'in all':<24} {seconds_in_all:8.1f}", "", *failures, sep="\n")
    print(f"rings: {len(rows) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
