"""Evaluates our CEL health checks for Flux as Flux does.

If status.observedGeneration differs from metadata.generation, the result is InProgress. Otherwise the first expression
that is true decides, in the order inProgress, failed, current; if none is, the result is InProgress. Each top-level
field of the object is a variable.
"""

import sys
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any

import yaml

from tests.gitops.kstatus import CURRENT, FAILED, IN_PROGRESS

sys.modules.setdefault("re2", ModuleType("re2"))  # pyproject.toml leaves it out; matches() would raise
import celpy  # noqa: E402

FILE = Path(__file__).resolve().parents[2] / "deploy/gitops/flux/health-checks/health-checks.yaml"
ORDER = (("inProgress", IN_PROGRESS), ("failed", FAILED), ("current", CURRENT))


@cache
def expressions() -> dict[tuple[str, str], dict[str, str]]:
    """(apiVersion, kind) -> inProgress, failed and current."""
    listed = yaml.safe_load(FILE.read_text())["spec"]["healthCheckExprs"]
    return {(each.pop("apiVersion"), each.pop("kind")): each for each in listed}


@cache
def _program(expression: str) -> celpy.Runner:
    environment = celpy.Environment()
    return environment.program(environment.compile(expression))


def holds(expression: str, variables: Mapping[str, Any]) -> bool:
    """Evaluate a CEL expression on JSON values."""
    return bool(_program(expression).evaluate({name: celpy.json_to_cel(part) for name, part in variables.items()}))


def verdict(found: Mapping[str, Any]) -> str:
    """CURRENT, IN_PROGRESS or FAILED; what is being deleted is judged like any other."""
    generation = found["metadata"].get("generation")
    observed = found.get("status", {}).get("observedGeneration")
    if None not in (generation, observed) and generation != observed:
        return IN_PROGRESS
    asked = expressions()[found["apiVersion"], found["kind"]]
    for field, told in ORDER:
        if holds(asked[field], found):
            return told
    return IN_PROGRESS
