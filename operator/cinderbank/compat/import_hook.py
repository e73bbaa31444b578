"""Resolves the import paths and names of earlier releases, by the tables in `import_paths`.

A module that has moved as a whole is the same object under both names. A module that has lost names gets a
`__getattr__` that finds them. Nothing is imported before it is asked for.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType
from typing import Any

from cinderbank.compat.import_paths import MOVED, RENAMED, SPLIT

PREFIX = "cinderbank."
_EXTENDED = {*SPLIT, *RENAMED, *(old.rpartition(".")[0] for old in MOVED)}


def _namespaces(key: str) -> Iterator[dict[str, Any]]:
    """Yields the names of a module and then of its successors, under today's and under earlier spellings."""
    keys = [key]
    for each in keys:
        names = vars(import_module(PREFIX + each))
        yield {old: names[new] for old, new in RENAMED.get(each, {}).items() if new in names} | names
        keys += [successor for successor in MOVED.get(each) or SPLIT.get(each, ()) if successor not in keys]


def names_of(module: str) -> Callable[[str], Any]:
    """Returns the `__getattr__` of a module that has lost names."""
    key = module.removeprefix(PREFIX)

    def is_submodule(name: str) -> bool:
        # `from package import submodule` first asks for the attribute, and must not import the successors.
        return hasattr(sys.modules[module], "__path__") and find_spec(f"{module}.{name}") is not None

    def find(name: str) -> Any:
        if name == "__all__":  # for `import *`
            return sorted({each for names in _namespaces(key) for each in names if each[0] != "_"})
        if f"{key}.{name}" in MOVED:
            return import_module(f"{module}.{name}")
        if not name.startswith("__") and not is_submodule(name):
            for names in _namespaces(key):
                if name in names:
                    return names[name]
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    return find


class _ExtendingLoader(Loader):
    """Creates a module with its `__getattr__`, and leaves everything else to the module's own loader."""

    def __init__(self, loader: Loader | None) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        spec.loader = self._loader
        module = ModuleType(spec.name)
        vars(module)["__getattr__"] = names_of(spec.name)
        return module


class Finder(MetaPathFinder, Loader):
    """Loads the modules of MOVED, and extends those that have lost names."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if not name.startswith(PREFIX):
            return None
        key = name.removeprefix(PREFIX)
        if key in MOVED:
            return ModuleSpec(name, self, is_package=not MOVED[key])
        if key in _EXTENDED:
            for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
                if hasattr(finder, "find_spec") and (spec := finder.find_spec(name, path, target)):
                    spec.loader = _ExtendingLoader(spec.loader)
                    return spec
        return None

    def exec_module(self, module: ModuleType) -> None:
        successors = MOVED[module.__name__.removeprefix(PREFIX)]
        # Another thread may hold this module already, so it must work even if it is replaced.
        vars(module)["__getattr__"] = names_of(module.__name__)
        if len(successors) == 1:
            # The import system returns what is in sys.modules afterwards.
            sys.modules[module.__name__] = import_module(PREFIX + successors[0])
