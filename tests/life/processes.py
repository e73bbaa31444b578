"""What the tests need to start lives and scenes. They cannot import them, because those replace the clock of a process."""

import os
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def environment(source=ROOT / "operator"):
    inherited = {name: os.environ[name] for name in ("PATH", "COVERAGE_PROCESS_START") if name in os.environ}
    return {**inherited, "PYTHONPATH": str(source), "PYTHONHASHSEED": "0"}


def scenes_of(module, **marks):
    """For `parametrize`: the public functions of a module that need no argument but the prepared `shop` or `scene`.

    Each keyword is a mark, for the scenes whose names match its regular expression.
    """
    text = Path(__file__).with_name(f"{module}.py").read_text()
    names = re.findall(r"^def ([a-z]\w+)\((?:shop|scene)(?:, (?:\*\*\w+|\w+=\w+))*\):", text, re.MULTILINE)
    assert names
    return [
        pytest.param(
            f"{module}.{name}", id=name, marks=[getattr(pytest.mark, it) for it in marks if re.search(marks[it], name)]
        )
        for name in names
    ]
