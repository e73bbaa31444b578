"""Tests that the rules use no clock, no random numbers, no files and no network."""

from __future__ import annotations

import ast
import sys
from pathlib import Path

import pytest

import cinderbank

ROOT = Path(cinderbank.__file__).parent
RULES = [
    "errors",
    "facts",
    "lineage",
    "ports/bank",
    "ports/clock",
    "ports/cloud",
    "ports/jobs",
    "bank/choice",
    "bank/pace",
    "bank/succession",
    "bank/divergence",
    "runs/claim",
    "runs/clean_up",
    "runs/conditions",
    "runs/delay",
    "runs/disk_size",
    "runs/properties",
    "restore/handover",
    "runs/intents",
    "runs/record",
    "runs/rules",
    "runs/retired",
    "runs/former_shortcut",
    "backup/former_shortcut",
    "restore/former_shortcut",
    "runs/transport",
    "runs/upload",
    "runs/device",
    "restore/device",
    "backup/encryption",
    "backup/rules",
    "backup/freeze",
    "backup/set_rules",
    "backup/sets",
    "backup/size",
    "restore/claim",
    "restore/drill",
    "restore/encryption",
    "restore/fidelity",
    "restore/flattening",
    "restore/placement",
    "restore/reservation",
    "restore/rules",
    "restore/swap",
    "restore/swap_facts",
    "restore/swap_checks",
    "restore/swap_claim",
    "restore/put_back",
    "restore/swap_set",
    "restore/usable",
    "restore/without_backup",
    "runs/storage_class",
    "runs/claim_creator",
    "runs/claim_metadata",
    "runs/quota",
    "policy/coverage",
    "policy/earlier",
    "policy/gone",
    "policy/health",
    "policy/repeats",
    "policy/together",
    "policy/retention",
    "policy/schedule",
    "policy/selection",
]
HANDED = [
    "runs/failure",
    "runs/steps",
    "runs/tick",
    "backup/adoption",
    "backup/steps",
    "restore/steps",
    "restore/swap_steps",
    "runs/room",
    "backup/room",
    "restore/room",
    "backup/subject",
]
"""What carries effects, by the ports that it is handed: as pure in all else."""
IMPURE = {"logging", "os", "random", "secrets", "socket", "subprocess", "threading", "time", "uuid"}


def imported(path: Path) -> set[str]:
    names: set[str] = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            module = node.module or ""
            names |= {f"{module}.{a.name}" if f"{module}.{a.name}" in OURS else module for a in node.names}
    return names


OURS = {"cinderbank." + name.replace("/", ".") for name in RULES + HANDED}


@pytest.mark.parametrize("name", RULES + HANDED)
def test_imports(name: str) -> None:
    for module in imported(ROOT / f"{name}.py"):
        top = module.split(".")[0]
        # cronsim reads expressions: no clock, input or output
        assert top in sys.stdlib_module_names or module in OURS or top == "cronsim", module
        assert top not in IMPURE, module


@pytest.mark.parametrize("name", RULES + HANDED)
def test_no_clock(name: str) -> None:
    """The only clock is the port `ports.Clock` that a tick is given."""
    called = {
        node.func.attr
        for node in ast.walk(ast.parse((ROOT / f"{name}.py").read_text()))
        if isinstance(node, ast.Call)
        and isinstance(node.func, ast.Attribute)
        and not ast.unparse(node.func.value).endswith(".clock")
    }
    assert not called & {"now", "utcnow", "today"}
