"""Tests that today's tree offers every public name of every release (tests/releases).

If one of these tests fails, bring the name back. Never take a line out of a list.
"""

import inspect
import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path
from pkgutil import resolve_name

import pytest

from cinderbank.api.kinds import RESOURCES
from cinderbank.cli import registry
from cinderbank.cli.command import expand_abbreviations, flatten_options
from cinderbank.cli.help_cache import cached_help
from tests.stage.releases import RELEASES

ROOT = Path(__file__).parents[3]
FOLDER = ROOT / "tests/releases"
LISTS = [path for path in sorted(FOLDER.glob("*.txt")) if path.stem != "gone"]
GONE = [line for line in (FOLDER / "gone.txt").read_text().splitlines() if not line.startswith("#")]
RELEASED = sorted({line for path in LISTS for line in path.read_text().splitlines()})


@pytest.fixture(scope="module")
def offered():
    command = [sys.executable, FOLDER / "names.py", ROOT, "--no-python"]
    return set(subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True).splitlines())


def is_gone(name):
    return any(re.match(rf"{re.escape(each)}($|[ .=\[])", name) for each in GONE)


def test_every_field_command_setting_metric_value_path_and_route_is_offered(offered):
    wanted = [name for name in RELEASED if not name.startswith("python ") and not is_gone(name)]
    assert wanted
    missing = [name for name in wanted if name not in offered]
    assert not missing, "\n".join(missing)


def test_only_released_names_that_are_not_offered_count_as_gone(offered):
    assert set(GONE).isdisjoint(offered)
    assert [each for each in GONE if not any(name.startswith(each) for name in RELEASED)] == []


def abbreviations(meanings):
    """Map each word that argparse accepts to the meaning of its option."""
    starts = [(flag[:end], flag) for flag in meanings for end in range(3, len(flag))]
    counts = Counter(start for start, _ in starts)
    return {start: meanings[flag] for start, flag in starts if counts[start] == 1} | meanings


@pytest.mark.parametrize("release", RELEASES[2:5])
def test_every_abbreviation_of_a_release_means_the_same_option(release):
    """If a new option takes one away, add the abbreviation to cli/abbreviations.py."""
    released = re.findall(r"^option cinderbank (.+) (--[\w-]+)$", (FOLDER / f"{release}.txt").read_text(), re.M)
    for command in {command for command, _ in released} - set(registry.GROUPS):
        meanings = {
            flag: each.attribute for each in flatten_options(cached_help(command).options) for flag in each.names
        }
        was = abbreviations({flag: meanings[flag] for of, flag in released if of == command} | {"--help": "help"})
        accepted = abbreviations(meanings | {"--help": "help"})
        expanded = expand_abbreviations(command, cached_help(command).options, list(was))
        assert dict(zip(was, map(accepted.get, expanded), strict=True)) == was, command


def by_place(signature):
    return [name for name, each in signature.parameters.items() if each.kind <= each.POSITIONAL_OR_KEYWORD]


def misfit(released, value):
    """Return why a call with the `released` parameters, such as `(a, b=0)`, does not fit `value`; None if all do."""
    was, now = inspect.signature(eval(f"lambda {released[1:-1]}: None")), inspect.signature(value)
    if by_place(now)[: len(by_place(was))] != by_place(was):
        return f"the positional parameters are {by_place(now)}"
    named = [each for each in was.parameters.values() if each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)]
    try:
        for given in (named, [each for each in named if each.default is each.empty]):
            words = {each.name: None for each in given if each.kind is not each.POSITIONAL_ONLY}
            now.bind(*[None] * (len(given) - len(words)), **words)
    except TypeError as error:
        return str(error)
    return None


@pytest.mark.parametrize(
    ("value", "fits"),
    [
        (lambda a, b=1, c=2: None, True),
        (lambda a=1, b=1: None, True),
        (lambda a, b: None, False),
        (lambda a, other=1: None, False),
        (lambda a, new=1, b=1: None, False),
        (lambda a, *, b=1: None, False),
        (lambda a, b=1, *, new: None, False),
        (lambda a, /, b=1: None, False),
    ],
)
def test_a_signature_fits_only_if_every_old_call_means_the_same(value, fits):
    assert (misfit("(a, b=0)", value) is None) == fits


@pytest.mark.filterwarnings("error")
def test_every_function_class_and_constant_is_found_and_takes_the_same_calls():
    wanted = [re.fullmatch(r"python ([^(]+)(.*)", name) for name in RELEASED if name.startswith("python ")]
    assert wanted
    problems = []
    for name, parameters in (each.groups() for each in wanted):
        try:
            value = resolve_name(name)
        except (ImportError, AttributeError) as error:
            problems.append(f"{name}: {error}")
            continue
        if parameters and (why := misfit(parameters, value)):
            problems.append(f"{name}{parameters}: {why}")
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize(
    ("version", "public"), [("0.1.0", ["Listed", "Listed.get", "other"]), ("0.4.0", ["Listed", "Listed.get"])]
)
def test_a_new_python_name_is_public_only_if_all_lists_it(tmp_path, version, public):
    (tmp_path / "pyproject.toml").write_text(f'project.version = "{version}"')
    (tmp_path / "operator/cinderbank").mkdir(parents=True)
    (tmp_path / "operator/cinderbank/__init__.py").write_text(
        '__all__ = ["Listed"]\nclass Listed:\n  def get(self): ...\ndef other(): ...'
    )
    code = "import names, pathlib; print(*names.python_names(pathlib.Path()))"
    path = {"PYTHONPATH": f"{tmp_path / 'operator'}:{FOLDER}"}
    printed = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, env=os.environ | path, text=True)
    assert re.findall(r"cinderbank:([\w.]+)", printed) == public


def test_the_reference_recommends_only_public_names_and_its_script_works(capsys):
    page = (ROOT / "docs/reference/python.md").read_text()
    rows = re.findall(r"^\| `(\S+)` \| (.+?) \|", page, re.M)
    recommended = {f"python {module}:{name}" for module, names in rows for name in re.findall(r"\w+", names)}
    listed = {f"python {module}:{name}" for module, _ in rows for name in vars(resolve_name(module)).get("__all__", ())}
    assert all(f"`{each.kind}Spec`" in page and f"`{each.kind}Status`" in page for each in RESOURCES)
    assert recommended
    assert recommended - listed - {each.partition("(")[0] for each in RELEASED} == set()
    exec(re.search(r"```python\n(.+?)```", page, re.S)[1], {})
    assert "spec.source.volumeID" in capsys.readouterr().out


def test_members_that_released_classes_inherit_or_must_implement():
    from cinderbank.transfer.image_writer import ImageBody
    from cinderbank.ui import objects, protection

    assert all(callable(each.found) for each in (objects.Cancel, objects.Delete, objects.Retry))
    assert all(callable(each.known) and callable(each.doubts) for each in (protection.BackUp, protection.Protect))
    assert "_image" in ImageBody.__abstractmethods__
