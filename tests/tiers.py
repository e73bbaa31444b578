"""Says which tests each suite runs, and which suites each make target runs."""

import csv
from collections.abc import Set
from dataclasses import dataclass
from pathlib import Path, PurePath

SERVICES = ("rig", "integration", "contract", "e2e", "e2e-alone", "pods", "rights")
TIERS = {"quick": ("style", "layers", "types", "core"), "real": (*SERVICES, "extended", "sweeps")}
"""`make test` and `make test-real`. Together they run each test once, except those with the mark `nightly`."""
GROUPS = TIERS | {"services": SERVICES}
"""What SUITES= accepts besides single suites."""

_CLONE = Path(__file__).parents[1]
MEASUREMENTS = Path(__file__).parent / "measure/files.csv"
"""Written by `make measure-tests`. A file that it does not list belongs to `core`, except for the slow tests of simulation/."""
_SUITE_OF_FILE = {
    str(it.relative_to(_CLONE)): "extended" for it in sorted(_CLONE.glob("tests/simulation/**/test_*.py"))
} | {row["file"]: row["suite"] for row in csv.DictReader(MEASUREMENTS.read_text().splitlines())}
EXTENDED_FILES = tuple(name for name, suite in _SUITE_OF_FILE.items() if suite == "extended")
_RULE_TABLES = (
    "tests/unit/backup/test_root_disk.py",
    "tests/unit/bank/catalog/test_retirement.py",
    "tests/unit/restore/test_delta.py",
    *(f"tests/unit/client/server/test_{it}.py" for it in ("project_state", "selection")),
    *(f"tests/unit/controllers/cluster_bank/test_{it}.py" for it in ("children", "overview", "protection", "rules")),
    *(f"tests/unit/standby/test_{it}.py" for it in ("cleanup", "holds", "progress", "rules", "status", "timing")),
)
"""Scenarios reach the same lines, but only these tables notice each wrong decision."""
REQUIRED_CORE_FILES = (
    "tests/simulation/scenarios/test_smoke.py",
    "tests/unit/test_suites.py",
    "tests/unit/test_docs.py",
    "tests/unit/test_readme_figures.py",
    "tests/unit/test_purity.py",
    "tests/unit/test_python_interface.py",
    *_RULE_TABLES,
)
"""In `core` whatever they cost. The first has a whole backup and restore, a policy run and a failover.
The others check rules of the project, whose value does not show in coverage."""


@dataclass(frozen=True)
class Selection:
    """The tests below `folders` but not below `without`, which have all of `marks` and none of `not_marks`."""

    folders: tuple[str, ...]
    without: tuple[str, ...] = ()
    marks: tuple[str, ...] = ()
    not_marks: tuple[str, ...] = ()

    def has(self, path: PurePath, marks: Set[str]) -> bool:
        names = {str(each) for each in (path, *path.parents)}
        is_below = not names.isdisjoint(self.folders) and names.isdisjoint(self.without)
        return is_below and marks.issuperset(self.marks) and marks.isdisjoint(self.not_marks)

    def arguments(self) -> list[str]:
        """For pytest."""
        expression = " and ".join([*self.marks, *(f"not {each}" for each in self.not_marks)])
        return [*self.folders, *(f"--ignore={each}" for each in self.without), "-m", expression]


ON_FAKES = ("tests/simulation", "tests/crash", "tests/unit")
IN_A_CLUSTER = ("tests/contract/jobs", "tests/contract/kube")
"""Contracts with Kubernetes. They run with the suite `integration`, which installs and uninstalls the operator."""

SELECTIONS = {
    "core": Selection(ON_FAKES, without=EXTENDED_FILES, not_marks=("sweep",)),
    "extended": Selection(EXTENDED_FILES, not_marks=("sweep",)),
    "unit": Selection(("tests/unit",), not_marks=("sweep",)),
    "crash": Selection(("tests/crash",), not_marks=("sweep",)),
    "life": Selection(("tests/simulation",), not_marks=("sweep",)),
    "sweeps": Selection(ON_FAKES, marks=("sweep",)),
    "integration": Selection(("tests/integration", *IN_A_CLUSTER)),
    "contract": Selection(("tests/contract",), without=IN_A_CLUSTER),
    "e2e": Selection(("tests/e2e",), not_marks=("alone",)),
    "e2e-alone": Selection(("tests/e2e",), marks=("alone",), not_marks=("pods",)),
    "pods": Selection(("tests/e2e",), marks=("pods",)),
}


def suites_of(path: PurePath, marks: Set[str]) -> list[str]:
    """The suites of TIERS that run a test with these marks. `path` is relative to the clone."""
    in_tiers = [name for names in TIERS.values() for name in names if name in SELECTIONS]
    return [name for name in in_tiers if SELECTIONS[name].has(path, marks)]
