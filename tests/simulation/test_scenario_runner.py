"""No scene, module of scenes or invariant can be left out unnoticed."""

import ast
from importlib import import_module
from types import ModuleType

import pytest

from tests.simulation.support import assertion_counts
from tests.life.discovery import FOLDER, functions_in, scenes_of


def parametrized_scenes():
    modules = [import_module(f"tests.life.{path.stem}") for path in FOLDER.glob("test_*.py")]
    tests = [test for module in modules for name, test in vars(module).items() if name.startswith("test_")]
    marks = [mark for test in tests for mark in getattr(test, "pytestmark", ()) if mark.name == "parametrize"]
    return [case.values[0] for mark in marks if mark.args[0] == "scene" for case in mark.args[1]]


def unused_functions(folder):
    """Returns the functions that neither their own module nor another one refers to."""
    defined, used = set(), set()
    for path in folder.rglob("*.py"):
        tree = ast.parse(path.read_text())
        if path.stem != "conftest" and not path.stem.startswith("test_"):
            defined |= {f"{path.stem}.{name}" for name in functions_in(tree) if name != "prepare"}
        for node in ast.walk(tree):
            match node:
                case ast.Name(id=name):
                    used.add(f"{path.stem}.{name}")
                case ast.Attribute(value=ast.Name(id=module), attr=name):
                    used.add(f"{module}.{name}")
                case ast.ImportFrom(module=str(module), names=names):
                    used |= {f"{module.rpartition('.')[2]}.{each.name}" for each in names}
    return defined - used


def test_every_function_is_used_or_runs_as_one_scene():
    scenes = parametrized_scenes()
    assert len(scenes) == len(set(scenes))
    assert not unused_functions(FOLDER) - set(scenes)


def test_a_forgotten_module_and_a_private_scene_are_noticed(tmp_path):
    (tmp_path / "new.py").write_text("def _helper(): ...\ndef one(shop): _helper()\ndef _two(shop): ...")
    assert unused_functions(tmp_path) == {"new.one", "new._two"}


@pytest.mark.parametrize(
    "source",
    [
        "def one(site): ...",
        "def one(): ...",
        "def one(\n    shop: Shop, text='a b'\n) -> None: ...",
        "@decorated\nasync def one(shop, site): ...",
        "if True:\n    def one(shop): ...",
    ],
)
def test_a_scene_is_found_with_any_signature(source, tmp_path):
    (tmp_path / "new.py").write_text(f"{source}\ndef _helper(shop): ...\ndef two(shop): ...")
    found = {it.values[0]: [mark.name for mark in it.marks] for it in scenes_of("new", tmp_path, sweep=["o*"])}
    assert found == {"new.one": ["sweep"], "new.two": []}


@pytest.mark.parametrize(("count", "patterns", "named"), [(0, [], "new"), (2, [], "one"), (1, ["one", "two"], "two")])
def test_no_scene_a_repeated_name_and_an_unused_pattern_are_errors(count, patterns, named, tmp_path):
    (tmp_path / "new.py").write_text("def one(shop): ...\n" * count)
    with pytest.raises(ValueError, match=named):
        scenes_of("new", tmp_path, sweep=patterns)


def test_an_invariant_counts_only_when_it_is_evaluated(tmp_path):
    (path := tmp_path / "new.py").write_text("def check(cases):\n    for case in cases:\n        assert case > 0")
    assertion_counts.CountingLoader("new", str(path)).exec_module(module := ModuleType("new"))
    module.check([])
    assert assertion_counts.COUNTS["new.py:3: case > 0"] == 0
    with pytest.raises(AssertionError):
        module.check([1, 0])
    assert assertion_counts.COUNTS["new.py:3: case > 0"] == 2
