"""Every test belongs to `make test`, `make test-real` or `make nightly`."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.conftest import tier_problem
from tests.suites import SUITES
from tests.tiers import EXTENDED_FILES, REQUIRED_CORE_FILES, SELECTIONS, TIERS, suites_of

ROOT = Path(__file__).parents[2]


def test_a_suite_collects_every_file():
    """conftest.py then checks each test that is collected, with its marks."""
    files = [path.relative_to(ROOT) for path in (ROOT / "tests").rglob("test_*.py")]
    assert files
    assert [path for path in files if not suites_of(path, set())] == []


def test_each_suite_is_in_one_tier_and_runs_its_selection():
    assert sorted(name for names in TIERS.values() for name in names) == sorted(
        SUITES.keys() - {"unit", "crash", "life"}
    )
    for name, selection in SELECTIONS.items():
        [command] = SUITES[name].commands
        assert " ".join(selection.arguments()) in " ".join(command)


def test_the_measured_files_exist_and_the_required_ones_are_in_core():
    missing = [name for name in (*EXTENDED_FILES, *REQUIRED_CORE_FILES) if not (ROOT / name).exists()]
    assert missing == [], "rename or remove their rows in tests/measure/files.csv"
    assert {suite for name in REQUIRED_CORE_FILES for suite in suites_of(Path(name), set())} == {"core"}
    assert suites_of(Path("tests/unit/test_new.py"), set()) == ["core"]


def test_make_takes_the_suites_from_a_variable():
    command = ["make", "--dry-run", "test", "SUITES=unit e2e", f"PYTHON={sys.executable}"]
    printed = subprocess.check_output(command, cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True)
    assert "tests.suites unit e2e" in printed


def test_the_quick_tier_needs_no_test_env():
    assert [name for name in TIERS["quick"] if SUITES[name].after] == []


@pytest.mark.parametrize(
    ("path", "marks", "said"),
    [
        ("unit/test_new.py", [], ""),
        ("unit/test_new.py", ["sweep"], ""),
        ("simulation/test_new.py", ["nightly"], ""),
        ("unit/test_new.py", ["nightly"], "no part"),
        ("e2e/test_new.py", ["pods"], "belongs to ['e2e', 'pods']"),
        ("e2e/test_new.py", ["nightly"], ""),
        ("e2e/test_new.py", ["nightly", "alone", "pods"], "no part"),
        ("fakes/test_new.py", [], "belongs to []"),
    ],
)
def test_a_test_needs_exactly_one_tier(path, marks, said):
    problem = tier_problem(ROOT / "tests" / path, frozenset(marks))
    assert said in problem if said else not problem


def test_pytest_refuses_a_test_without_a_tier(tmp_path):
    (tmp_path / "tests/elsewhere").mkdir(parents=True)
    shutil.copy(ROOT / "tests/conftest.py", tmp_path / "tests")
    (tmp_path / "tests/elsewhere/test_new.py").write_text("def test_new(): pass\n")
    variables = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=variables, capture_output=True, text=True)
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert "test_new.py::test_new must belong to one suite" in done.stderr
