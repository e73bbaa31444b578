"""Says which tests each ring runs, and which rings each tier has."""

from __future__ import annotations

from collections.abc import Set
from dataclasses import dataclass
from pathlib import PurePath

TIERS = {
    "quick": ("style", "layers", "types", "unit", "crash", "life"),
    "real": ("rig", "integration", "contract", "e2e", "e2e-alone", "pods", "sweeps", "rights"),
}
"""`make test` and `make test-real`. The third tier is `make nightly`, for the tests with the mark `nightly`."""
GROUPS = TIERS | {"services": tuple(name for name in TIERS["real"] if name != "sweeps")}
"""What RINGS= accepts besides single rings. CI runs `services`, and leaves the sweeps to `make nightly`."""


@dataclass(frozen=True)
class Selection:
    """The tests below `folders` but not below `without`, which have all of `marks` and none of `not_marks`."""

    folders: tuple[str, ...]
    without: tuple[str, ...] = ()
    marks: tuple[str, ...] = ()
    not_marks: tuple[str, ...] = ()

    def has(self, path: PurePath, marks: Set[str]) -> bool:
        is_below = any(map(path.is_relative_to, self.folders)) and not any(map(path.is_relative_to, self.without))
        return is_below and marks.issuperset(self.marks) and marks.isdisjoint(self.not_marks)

    def arguments(self) -> list[str]:
        """For pytest."""
        expression = " and ".join([*self.marks, *(f"not {each}" for each in self.not_marks)])
        return [*self.folders, *(f"--ignore={each}" for each in self.without), "-m", expression]


ON_FAKES = ("tests/unit", "tests/crash", "tests/life")
IN_A_CLUSTER = ("tests/contract/jobs", "tests/contract/kube")
"""Contracts with Kubernetes. They run with the ring `integration`, which installs and uninstalls the operator."""

SELECTIONS = {
    "unit": Selection(("tests/unit",), not_marks=("sweep",)),
    "crash": Selection(("tests/crash",), not_marks=("sweep",)),
    "life": Selection(("tests/life",), not_marks=("sweep",)),
    "sweeps": Selection(ON_FAKES, marks=("sweep",)),
    "integration": Selection(("tests/integration", *IN_A_CLUSTER)),
    "contract": Selection(("tests/contract",), without=IN_A_CLUSTER),
    "e2e": Selection(("tests/e2e",), not_marks=("alone",)),
    "e2e-alone": Selection(("tests/e2e",), marks=("alone",), not_marks=("pods",)),
    "pods": Selection(("tests/e2e",), marks=("pods",)),
}


def rings_of(path: PurePath, marks: Set[str]) -> list[str]:
    """The rings that run a test with these marks. `path` is relative to the clone."""
    return [name for name, selection in SELECTIONS.items() if selection.has(path, marks)]
