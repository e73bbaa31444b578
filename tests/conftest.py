"""Marks each test with its folder, and refuses a test that no suite runs. In CI a skipped test is a failure."""

import gc
import os
import sys
from functools import cache
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from tests import nightly, tiers

TESTS = Path(__file__).parent
ON_THE_TEST_ENV = ("contract", "integration", "e2e")
NIGHTLY = os.environ.get("CINDERBANK_NIGHTLY") == "1"
FORBIDS_SKIPS = "1" in map(os.environ.get, ("CINDERBANK_NO_SKIPS", "CINDERBANK_RING_REQUIRED"))
"""The second name is that of version 0.4.0."""

# Tests start hundreds of processes of ours. Without bytecode on disk a transfer compiles openstacksdk and
# numpy anew, which takes 3.5 s of CPU, not 0.8; containers often set this variable for everybody.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

# No clock decides, and the same examples each time: new examples are tried by `make nightly`.
settings.register_profile(
    "suites", deadline=None, derandomize=not NIGHTLY, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("suites")


@cache
def tier_problem(path: Path, marks: frozenset[str]) -> str:
    """Empty if a nightly part or exactly one suite runs such a test."""
    path = path.relative_to(TESTS.parent)
    if "nightly" in marks:
        return (
            ""
            if nightly.has_part(path, marks)
            else "has the mark nightly, but no part in tests/nightly.py runs its file"
        )
    suites = tiers.suites_of(path, marks)
    return "" if len(suites) == 1 else f"must belong to one suite of tests/tiers.py, but belongs to {suites}"


@pytest.hookimpl(tryfirst=True)  # before -m deselects
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    marks = {item: frozenset(mark.name for mark in item.iter_markers()) for item in items}
    for item in items:
        if problem := tier_problem(item.path, marks[item]):
            raise pytest.UsageError(f"{item.nodeid} {problem}")
    if not NIGHTLY:
        config.hook.pytest_deselected(items=[item for item in items if "nightly" in marks[item]])
        items[:] = [item for item in items if "nightly" not in marks[item]]
    for item in items:
        folder = item.path.parts[len(TESTS.parts)]
        item.add_marker(getattr(pytest.mark, folder))
        if shares_a_fixture(item):
            item.add_marker(pytest.mark.xdist_group(str(item.path.relative_to(TESTS))))
        if folder in ON_THE_TEST_ENV and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(1200))


def pytest_collection_finish() -> None:
    """Without this, each full garbage collection walks through all modules and thousands of collected tests."""
    gc.freeze()
    gc.set_threshold(10_000)


def shares_a_fixture(item: pytest.Item) -> bool:
    """Whether other tests of its module use what it uses: with `--dist loadgroup` they stay together."""
    fixtures = getattr(item, "_fixtureinfo", None)
    found = fixtures.name2fixturedefs.values() if fixtures else ()
    return any(each[-1].scope in ("module", "class") for each in found if each)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    skipped = terminalreporter.stats.get("skipped", [])
    if FORBIDS_SKIPS and skipped:
        terminalreporter.write_line(f"{len(skipped)} skipped: with CINDERBANK_NO_SKIPS=1 that is a failure", red=True)


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if FORBIDS_SKIPS and reporter and reporter.stats.get("skipped") and session.exitstatus == 0:
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
