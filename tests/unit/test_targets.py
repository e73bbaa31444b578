"""Every test belongs to `make test` or to `make nightly`, which name what failed."""

import sys
from pathlib import Path

from tests.nightly import PARTS
from tests.rings import RINGS, report, run

ROOT = Path(__file__).parents[2]
FILES = [path.relative_to(ROOT) for path in (ROOT / "tests").rglob("test_*.py")]


def left_out(files, commands):
    places = [word for command in commands for word in command if word.startswith("tests/")]
    return [str(path) for path in files if not any(map(path.is_relative_to, places))]


def test_a_ring_collects_every_file():
    assert left_out(FILES, [command for ring in RINGS.values() for command in ring.commands]) == []


def test_a_part_runs_every_file_with_nightly_tests():
    nightly = [path for path in FILES if f"mark.{'nightly'}" in (ROOT / path).read_text()]
    assert nightly
    assert left_out(nightly, PARTS.values()) == []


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
