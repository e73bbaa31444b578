"""No scenario or invariant can be left out or fail unnoticed."""

import ast
import os
import shutil
import subprocess
import sys
from pathlib import Path
from types import ModuleType

import pytest

from tests.simulation.support import assertion_counts
from tests.simulation.support.processes import ROOT

FOLDER = Path(__file__).parent
SCENARIOS = """
import functools
import time

import pytest


def prepare(clock, folder):
    return []


def _twice(scenario):
    @functools.wraps(scenario)
    def run(site):
        scenario(site, 1)
        scenario(site, 2)

    return run


def test_changes_its_site(site):
    site.append(1)
    time.sleep(86400)


def test_gets_a_fresh_site(site):
    assert site == []


@pytest.mark.skip
def test_is_marked(site):
    raise ValueError


@_twice
def test_is_decorated(site, number):
    assert number == 1


def test_fails(site):
    raise ValueError


def test_has_a_wrong_signature():
    pass


def test_is_a_generator(site):
    yield


async def test_is_a_coroutine(site):
    pass
"""
OUTCOMES = {
    "test_changes_its_site": "PASSED",
    "test_gets_a_fresh_site": "PASSED",
    "test_is_marked": "SKIPPED",
    "test_is_decorated": "FAILED",
    "test_fails": "FAILED",
    "test_has_a_wrong_signature": "FAILED",
    "test_is_a_generator": "FAILED",
    "test_is_a_coroutine": "FAILED",
}


def unused_functions(folder):
    """Returns the functions that are no tests, and that neither their own module nor another one refers to."""
    defined, used = set(), set()
    for path in folder.rglob("*.py"):
        tree = ast.parse(path.read_text())
        if path.stem != "conftest":
            names = [each.name for each in tree.body if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)]
            is_collected = path.stem.startswith("test_")
            names = [name for name in names if not (is_collected and name.startswith(("test_", "prepare")))]
            defined |= {f"{path.stem}.{name}" for name in names}
        for node in ast.walk(tree):
            match node:
                case ast.Name(id=name):
                    used.add(f"{path.stem}.{name}")
                case ast.Attribute(value=ast.Name(id=module), attr=name):
                    used.add(f"{module}.{name}")
                case ast.ImportFrom(module=str(module), names=names):
                    used |= {f"{module.rpartition('.')[2]}.{each.name}" for each in names}
    return defined - used


def test_every_function_is_used_or_is_a_test():
    assert not unused_functions(FOLDER)


def test_a_scenario_or_a_module_without_the_prefix_is_noticed(tmp_path):
    (tmp_path / "test_new.py").write_text("def _helper(): ...\ndef test_one(shop): _helper()\ndef two(shop): ...")
    (tmp_path / "other.py").write_text("def test_three(shop): ...")
    assert unused_functions(tmp_path) == {"test_new.two", "other.test_three"}


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    """What pytest prints for SCENARIOS, in a copy of the simulation."""
    clone = tmp_path_factory.mktemp("clone")
    (clone / "operator").symlink_to(ROOT / "operator")
    folder = clone / "tests/simulation/scenarios"
    shutil.copytree(FOLDER, folder.parent, ignore=shutil.ignore_patterns("test_*"))
    for each in {*ROOT.glob("tests/*")} - {FOLDER, ROOT / "tests/conftest.py"}:
        (clone / "tests" / each.name).symlink_to(each)
    (folder / "test_new.py").write_text(SCENARIOS)
    command = [sys.executable, "-m", "pytest", "-v", "--import-mode=importlib", str(folder)]
    variables = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=clone, env=variables, capture_output=True, text=True).stdout


@pytest.mark.parametrize("name", OUTCOMES)
def test_pytest_reports_the_outcome_of_a_scenario(report, name):
    assert f"test_new.py::{name} {OUTCOMES[name]}" in report


def test_an_invariant_counts_only_when_it_is_evaluated(tmp_path):
    (path := tmp_path / "new.py").write_text("def check(cases):\n    for case in cases:\n        assert case > 0")
    assertion_counts.CountingLoader("new", str(path)).exec_module(module := ModuleType("new"))
    module.check([])
    assert assertion_counts.COUNTS["new.py:3: case > 0"] == 0
    with pytest.raises(AssertionError):
        module.check([1, 0])
    assert assertion_counts.COUNTS["new.py:3: case > 0"] == 2
