"""Every test belongs to `make test` or to `make nightly`."""

from pathlib import Path

from tests.nightly import PARTS
from tests.rings import RINGS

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
