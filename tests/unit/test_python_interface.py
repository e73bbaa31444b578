"""The table in docs/reference/python.md is the whole Python interface."""

import re
from importlib import import_module
from pathlib import Path

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/python.md"


def test_every_name_in_the_table_can_be_imported():
    rows = re.findall(r"(?m)^\| `(cinderbank[\w.]*)` \| (.*?) \|", PAGE.read_text())
    assert len(rows) >= 10
    for module, cell in rows:
        names = re.findall(r"`(\w+)`", cell)
        assert names, module
        assert [name for name in names if not hasattr(import_module(module), name)] == [], module
