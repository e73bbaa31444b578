"""Finds the scenes of a module without importing it, which only a process with simulated time may do."""

import ast
from fnmatch import fnmatchcase
from pathlib import Path

import pytest

FOLDER = Path(__file__).parent


def functions_in(node):
    """Yields the names of a module's functions, including those that are defined conditionally."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef):
            yield child.name
        elif not isinstance(child, ast.ClassDef):
            yield from functions_in(child)


def scenes_of(module, folder=FOLDER, **marks):
    """For `parametrize`. Every public function but `prepare` is a scene, so one with a wrong signature fails.

    Each keyword is a mark, with the shell patterns of the scenes that get it.
    """
    functions = functions_in(ast.parse((folder / f"{module}.py").read_text()))
    names = [name for name in functions if not name.startswith("_") and name != "prepare"]
    found = {name: [] for name in names}
    if not names or len(found) < len(names):
        raise ValueError(f"{module} needs scenes with distinct names, but has {names}")
    for mark, patterns in marks.items():
        for pattern in patterns:
            if not (matching := [name for name in names if fnmatchcase(name, pattern)]):
                raise ValueError(f"the pattern {pattern!r} of the mark {mark} matches no scene of {module}")
            for name in matching:
                found[name].append(getattr(pytest.mark, mark))
    return [pytest.param(f"{module}.{name}", id=name, marks=own) for name, own in found.items()]
