"""Counts how often each invariant is applied.

Every `assert` in a module that the simulation imports from tests/simulation is an invariant, so there is no list to maintain.
Write it so that it is reached only when there is a case to judge: `if case: assert holds`, not `assert not case or holds`.
"""

import ast
import sys
from importlib.machinery import PathFinder, SourceFileLoader
from pathlib import Path

COUNTS = {}
"""By file, line and condition."""


class _AddCounters(ast.NodeTransformer):
    def __init__(self, file):
        self.file = file

    def visit_Assert(self, node):
        name = f"{self.file}:{node.lineno}: {ast.unparse(node.test)}"
        COUNTS[name] = 0
        [counter] = ast.parse(f"__assertions__[{name!r}] += 1").body
        return [ast.increment_lineno(counter, node.lineno - 1), node]


class CountingLoader(SourceFileLoader):
    def exec_module(self, module):
        tree = _AddCounters(Path(self.path).name).visit(ast.parse(self.get_source(self.name)))
        module.__assertions__ = COUNTS
        exec(compile(tree, self.path, "exec", optimize=0), vars(module))


class _Finder(PathFinder):
    @classmethod
    def find_spec(cls, name, path=None, target=None):
        spec = super().find_spec(name, path, target) if name.startswith("tests.simulation.") else None
        if spec and spec.origin:  # a folder without __init__.py has none
            spec.loader = CountingLoader(name, spec.origin)
        return spec


def count_assertions():
    """Affects the modules that are imported from now on."""
    sys.meta_path.insert(0, _Finder)
