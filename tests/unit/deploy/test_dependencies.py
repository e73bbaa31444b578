"""pyproject.toml names every library that is imported: one that only comes with another may leave with it."""

import ast
import re
import sys
import tomllib
from importlib.metadata import packages_distributions
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[3]
TEXT = (ROOT / "pyproject.toml").read_text()
PROJECT = tomllib.loads(TEXT)
REQUIRED = PROJECT["project"]["dependencies"]
DISTRIBUTIONS = packages_distributions()


def names(requirements) -> set[str]:
    return {canonicalize_name(Requirement(each).name) for each in requirements}


def imported(paths) -> set[str]:
    """The distributions that these files import, also inside of functions."""
    modules = set()
    for node in (node for path in paths for node in ast.walk(ast.parse(path.read_text()))):
        if isinstance(node, ast.Import):
            modules |= {each.name for each in node.names}
        elif isinstance(node, ast.ImportFrom) and not node.level:
            modules.add(node.module)
    foreign = {each.partition(".")[0] for each in modules} - {*sys.stdlib_module_names, "cinderbank", "tests"}
    return {canonicalize_name(name) for each in foreign for name in DISTRIBUTIONS.get(each, [each])}


def test_the_package_requires_what_it_imports_and_nothing_else() -> None:
    read_by_zoneinfo = {"tzdata"}
    assert imported((ROOT / "operator").rglob("*.py")) | read_by_zoneinfo == names(REQUIRED)


def test_what_the_tests_import_is_in_a_group() -> None:
    """The test environment installs the environments in which its own modules run."""
    paths = [each for each in (ROOT / "tests").rglob("*.py") if not each.is_relative_to(ROOT / "tests/environment")]
    groups = [each for group in PROJECT["dependency-groups"].values() for each in group]
    assert imported(paths) - names(REQUIRED + groups) == set()


def test_each_upper_bound_has_its_reason() -> None:
    bounded = [each for each in REQUIRED if "<" in each]
    assert bounded
    assert [each for each in bounded if not re.search(rf'"{re.escape(each)}", +# \w', TEXT)] == []
