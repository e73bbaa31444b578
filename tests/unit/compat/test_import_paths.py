"""Tests that the import paths of earlier releases lead to today's objects."""

import pickle
import subprocess
import sys
from importlib import import_module
from importlib.machinery import PathFinder
from importlib.resources import files
from pathlib import Path
from pkgutil import get_data

import pytest

import cinderbank
from cinderbank.compat.import_paths import MOVED, RENAMED, SPLIT

pytestmark = pytest.mark.filterwarnings("error")


def module(name):
    return import_module(f"cinderbank.{name}")


def in_new_process(code):
    """Nothing of the package is imported there, and every warning is an error."""
    done = subprocess.run([sys.executable, "-W", "error", "-c", code], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.split()


def test_a_module_that_has_moved_is_the_same_object_and_keeps_its_new_name():
    for old, successors in MOVED.items():
        if len(successors) == 1:
            assert module(old) is module(successors[0])
            assert module(old).__name__ == module(old).__spec__.name == f"cinderbank.{successors[0]}"


def test_a_module_that_was_split_has_what_its_successors_define():
    for old, successors in {**MOVED, **SPLIT}.items():
        for successor in map(module, successors):
            for name, value in vars(successor).items():
                if getattr(value, "__module__", None) == successor.__name__:
                    assert hasattr(module(old), name), f"{old}.{name}"


def test_no_old_path_hides_a_module_that_exists():
    package = Path(cinderbank.__file__).parent
    for old in MOVED:
        *folders, name = old.split(".")
        found = PathFinder.find_spec(name, [str(package.joinpath(*folders))])
        assert found is None or found.origin is None, old  # a folder with nothing but caches has no origin


@pytest.mark.parametrize(
    "statement",
    [
        "import cinderbank.banks.bank_check; old = cinderbank.banks.bank_check",
        "import cinderbank.banks.bank_check as old",
        "from cinderbank.banks import bank_check as old",
        "from cinderbank import banks; old = banks.bank_check",
    ],
)
def test_every_form_of_import_works_first(statement):
    assert in_new_process(f"{statement}; print(old.__name__)") == ["cinderbank.api.bank_check"]


def test_a_star_import_of_a_split_module_has_the_names_that_have_left_it():
    for old, name in (("ports", "BackupTransfer"), ("kube.kinds", "object_path")):
        names = {}
        exec(f"from cinderbank.{old} import *", names)
        assert names[name] is getattr(module(old), name)


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [("banks.bank_check", "api.bank_check", "BankCheckSpec"), ("ports", "ports.jobs", "CopyTransfer")],
)
def test_a_pickle_with_an_old_path_is_read(old, new, name):
    assert pickle.loads(f"ccinderbank.{old}\n{name}\n.".encode()) is getattr(module(new), name)


def test_an_unknown_name_is_an_error_that_names_the_old_path():
    with pytest.raises(AttributeError, match=r"'cinderbank.ports' has no attribute 'nothing'"):
        module("ports").nothing  # noqa: B018
    with pytest.raises(ModuleNotFoundError, match=r"cinderbank\.banks\.nothing"):
        module("banks.nothing")


def test_the_table_imports_nothing_before_it_is_asked():
    code = (
        "import sys, cinderbank.ports, cinderbank.banks; print(*sorted(m for m in sys.modules if 'cinderbank.' in m))"
    )
    importer = ["cinderbank.compat", "cinderbank.compat.import_hook", "cinderbank.compat.import_paths"]
    assert in_new_process(code) == ["cinderbank.banks", *importer, "cinderbank.ports"]


def test_a_renamed_name_is_the_same_object_also_in_a_star_import():
    for place, renamed in RENAMED.items():
        names = {}
        exec(f"from cinderbank.{place} import *", names)
        for old, new in renamed.items():
            assert names[old] is getattr(module(place), old) is vars(module(place))[new], f"{place}.{old}"


def test_a_module_that_became_a_package_has_its_renamed_names():
    code = "from cinderbank.bank.store import side_by_side; print(side_by_side.__name__)"
    assert in_new_process(code) == ["run_parallel"]


def test_a_moved_module_is_an_attribute_of_its_old_package():
    code = "import cinderbank.bank; print(cinderbank.bank.pace.__name__)"
    assert in_new_process(code) == ["cinderbank.bank.store.concurrency"]


def test_the_import_of_a_submodule_loads_no_successor_of_its_package():
    code = "import sys; from cinderbank.ports import clock; print('cinderbank.ports.jobs' in sys.modules)"
    assert in_new_process(code) == ["False"]


def test_a_package_that_has_lost_names_keeps_its_files():
    assert (files("cinderbank.ui") / "page/index.html").read_bytes() == get_data("cinderbank.ui", "page/index.html")


def test_a_thread_that_has_waited_for_the_import_of_an_old_path_finds_its_names():
    """It keeps the module that was in sys.modules when it began to wait."""
    code = """
import importlib.util, sys
spec = importlib.util.find_spec("cinderbank.bank.pace")
held = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
spec.loader.exec_module(held)
print(held.Pace.__name__)
"""
    assert in_new_process(code) == ["ConcurrencyState"]
