"""Runs suites, and prints one summary: `python -m tests.suites [GROUP | SUITE ...]`.

`make test` and `make test-real` call it. Suites run in parallel, so each line of output begins with its suite. If one
fails, the others still run. The test environment is stopped at the end unless it was already running.
"""

import os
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

from tests.environment.paths import CLONE
from tests.suite_output import Result, report, run, say
from tests.tiers import GROUPS, SELECTIONS, TIERS

BIN = Path(sys.executable).parent

ON_ALL_CORES = ["-n", "auto", "--maxprocesses", "8", "--dist", "worksteal"]
SIDE_BY_SIDE = ["-n", "3", "--dist", "loadgroup"]
"""Most of a test on real services is waiting for Cinder, so two cores keep three of them going."""
SLOWEST = "--durations=10"
ENVIRONMENT_COMMAND = [sys.executable, "-m", "tests.environment"]


def pytest(suite: str, *options: str) -> list[str]:
    return [sys.executable, "-m", "pytest", "-q", *SELECTIONS[suite].arguments(), *options]


@dataclass(frozen=True)
class Suite:
    commands: list[list[str]]
    after: tuple[str, ...] = ()
    """It starts when those of these that were chosen have ended. With "test environment" it needs the test environment."""


SUITES = {
    "style": Suite(
        [
            [str(BIN / "ruff"), "check", "."],
            [str(BIN / "ruff"), "format", "--check", "."],
            [sys.executable, "-m", "tests.vocabulary"],
        ]
    ),
    "layers": Suite([[str(BIN / "lint-imports"), "--no-logo"]]),
    "types": Suite([[str(BIN / "mypy")]]),
    "core": Suite([pytest("core", *ON_ALL_CORES)]),
    "unit": Suite([pytest("unit", *ON_ALL_CORES)]),
    "crash": Suite([pytest("crash")]),
    "life": Suite([pytest("life")]),
    "rig": Suite([[*ENVIRONMENT_COMMAND, "up"]]),
    "integration": Suite([pytest("integration", SLOWEST)], ("rig",)),
    "contract": Suite([pytest("contract", SLOWEST, *SIDE_BY_SIDE)], ("rig", "core", "unit")),
    "e2e": Suite([pytest("e2e", SLOWEST, *SIDE_BY_SIDE)], ("rig", "integration", "contract")),
    "e2e-alone": Suite([pytest("e2e-alone", SLOWEST)], ("rig", "integration", "contract", "e2e")),
    # In a process of its own: the operators of the other tests would hold the Lease.
    "pods": Suite([pytest("pods", SLOWEST)], ("rig", "integration", "contract", "e2e", "e2e-alone")),
    # Beside the two suites above, which mostly wait.
    "extended": Suite([pytest("extended", *ON_ALL_CORES)], ("core", "e2e")),
    "sweeps": Suite([pytest("sweeps", *ON_ALL_CORES)], ("core", "unit", "e2e", "extended")),
    "rights": Suite([[sys.executable, "-m", "tests.permissions"]], ("rig", "integration", "e2e", "e2e-alone", "pods")),
}
"""Each is listed after those that it waits for."""


def environment() -> dict[str, str]:
    variables = {**os.environ, "PYTHONPATH": f"{CLONE / 'operator'}{os.pathsep}{CLONE}"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)  # else each process compiles pytest and its plugins again
    return variables


@contextmanager
def built_meanwhile() -> Iterator[None]:
    """Build the CSI driver for `e2e-alone` and `pods` while the processors have nothing else to do. Once per machine."""
    command = ["nice", "-n", "19", sys.executable, "-m", "tests.environment.gobuild"]
    # With its compilers, which a signal to the process alone would not reach.
    builds = subprocess.Popen(command, cwd=CLONE, env=environment(), stdout=subprocess.DEVNULL, start_new_session=True)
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
    unknown = [name for name in names if name not in SUITES]
    if unknown:
        print(f"no such suite: {', '.join(unknown)}; there are {', '.join([*SUITES, *GROUPS])}", file=sys.stderr)
        return 2
    began = time.monotonic()
    if any("rig" in SUITES[name].after for name in names):
        names = [*names, "rig"]
    if (
        "rig" in names
        and subprocess.run([*ENVIRONMENT_COMMAND, "preflight", "test-real"], cwd=CLONE, check=False).returncode
    ):
        print("`make test` needs no test environment.", file=sys.stderr)
        return 2
    starts_test_env = (
        "rig" in names
        and subprocess.run([*ENVIRONMENT_COMMAND, "status", "--quiet"], cwd=CLONE, check=False).returncode != 0
    )
    futures: dict[str, Future[Result]] = {}
    ended = threading.Event()

    def run_suite(name: str) -> Result:
        suite, result = SUITES[name], Result(name)
        earlier = {each: futures[each].result().has_passed for each in suite.after if each in names}
        if ended.is_set() or not earlier.get("rig", True):
            return Result(name, has_passed=False, remark="not run, because the test environment did not start")
        for command in suite.commands:
            run(result, command, environment(), is_quiet="rig" not in (name, *suite.after))
        say(name, "passed" if result.has_passed else "FAILED")
        return result

    print(f"Running {', '.join(filter(names.__contains__, SUITES))}", flush=True)
    with (
        built_meanwhile() if {"e2e-alone", "pods"} & {*names} else nullcontext(),
        ThreadPoolExecutor(len(SUITES)) as pool,
    ):
        try:
            for name in filter(names.__contains__, SUITES):
                futures[name] = pool.submit(run_suite, name)
            results = [each.result() for each in futures.values()]
        finally:
            ended.set()  # after Ctrl-C no further suite starts
    if starts_test_env and futures["rig"].result().has_passed:
        results.append(Result("rig down"))
        run(results[-1], [*ENVIRONMENT_COMMAND, "down"], environment())
    return report("suite", results, time.monotonic() - began)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
