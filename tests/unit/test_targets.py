"""Every test belongs to `make test`, `make test-real` or `make nightly`, which name what failed."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.conftest import tier_problem
from tests.rings import RINGS, report, run
from tests.tiers import SELECTIONS, TIERS, rings_of

ROOT = Path(__file__).parents[2]


def test_a_ring_collects_every_file():
    """conftest.py then checks each test that is collected, with its marks."""
    files = [path.relative_to(ROOT) for path in (ROOT / "tests").rglob("test_*.py")]
    assert files
    assert [path for path in files if not rings_of(path, set())] == []


def test_each_ring_is_in_one_tier_and_runs_its_selection():
    assert sorted(name for names in TIERS.values() for name in names) == sorted(RINGS)
    for name, selection in SELECTIONS.items():
        [command] = RINGS[name].commands
        assert " ".join(selection.arguments()) in " ".join(command)


def test_the_quick_tier_needs_no_rig():
    assert [name for name in TIERS["quick"] if RINGS[name].after] == []


@pytest.mark.parametrize(
    ("path", "marks", "said"),
    [
        ("unit/test_new.py", [], ""),
        ("unit/test_new.py", ["sweep"], ""),
        ("life/test_new.py", ["nightly"], ""),
        ("unit/test_new.py", ["nightly"], "no part"),
        ("e2e/test_new.py", ["pods"], "belongs to ['e2e', 'pods']"),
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
    assert "test_new.py::test_new must belong to one ring" in done.stderr


def test_the_end_of_the_output_names_what_failed(tmp_path, capsys):
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/test_two.py").write_text("def test_good(): pass\ndef test_bad(): assert 1 + 1 == 3\n")
    failures = []

    has_passed = run("unit", ["env", "-C", str(tmp_path), sys.executable, "-m", "pytest", "-q"], failures)
    capsys.readouterr()

    assert report([("unit", has_passed, 1.0)], failures, 1.0) == 1
    assert capsys.readouterr().out.splitlines()[-4:] == [
        "unit        | E   assert (1 + 1) == 3",
        "unit        | tests/test_two.py:2: AssertionError",
        "unit        | FAILED tests/test_two.py::test_bad - assert (1 + 1) == 3",
        "rings: 0 passed, 1 failed",
    ]
