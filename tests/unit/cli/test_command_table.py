"""All commands come from one table, and go through one parser."""

import os
import shlex
import subprocess
import sys
from itertools import takewhile

import pytest

from cinderbank.cli import main, registry
from cinderbank.cli.command import build_parser, options_of, parse
from cinderbank.cli.exit_codes import exit_code
from cinderbank.cli.help_cache import cached_help
from cinderbank.errors import InvalidSpec
from tests.unit.test_structure import reasons_in_code

RUNNABLE = [name for name in registry.COMMANDS if name not in registry.GROUPS]


def ended(*words):
    try:
        return main(words)
    except SystemExit as end:
        return end.code


def test_each_command_is_listed_has_help_and_refuses_a_wrong_option(capsys):
    assert ended("--help") == 0
    listed = capsys.readouterr().out
    for name in registry.COMMANDS:
        assert f"\n  {name}  " in listed
        assert ended(*name.split(), "--help") == 0
        assert capsys.readouterr().out.startswith(f"usage: cinderbank {name} ")
        assert ended(*name.split(), "--no-such-option") == 64
        assert capsys.readouterr().out == ""


@pytest.mark.parametrize("words", ["version", "--version", "-n shop --context=paris version"])
def test_version(words, capsys):
    assert ended(*words.split()) == 0
    assert capsys.readouterr().out.startswith("cinderbank ")


def test_a_file_whose_name_begins_with_a_dash_is_given_with_its_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert ended("bank", "key", "generate", "./-key") == 0
    assert (tmp_path / "-key").exists()


NOT_FOR_A_BANK = "kopf kubernetes openstack rich cinderbank.config cinderbank.api cinderbank.jobs"
ONLY_FOR_ALL_NAMESPACES = "cinderbank.cli.bank.all_banks cinderbank.cli.bank_config.namespace_banks"


@pytest.mark.parametrize(
    ("name", "unneeded"),
    [
        ("job", "kopf kubernetes openstack"),
        ("bank list", f"{NOT_FOR_A_BANK} {ONLY_FOR_ALL_NAMESPACES} cinderbank.model numpy"),
        ("bank stats", f"{NOT_FOR_A_BANK} {ONLY_FOR_ALL_NAMESPACES} cinderbank.model numpy"),
        ("bank check", f"{NOT_FOR_A_BANK} cinderbank.model"),
        ("bank export", NOT_FOR_A_BANK),
        ("bank import", NOT_FOR_A_BANK),
        ("bank verify-store", NOT_FOR_A_BANK),
        ("restore", "kopf openstack"),
    ],
)
def test_a_command_imports_only_what_it_needs(name, unneeded):
    code = f"import sys; from cinderbank.cli import registry; registry.load({name!r}); print(*sys.modules)"
    path = os.pathsep.join(filter(None, sys.path))
    loaded = subprocess.check_output([sys.executable, "-c", code], env={"PYTHONPATH": path}, text=True).split()
    others = {
        f"cinderbank.cli.{registry.COMMANDS[each].module}" for each in registry.documented_commands() if each != name
    }
    assert {*unneeded.split(), *others}.isdisjoint(loaded)


def test_prune_loads_no_cluster_client_and_builds_no_model_before_it_uses_one():
    code = (
        "import sys; from cinderbank.cli import registry; registry.load('bank prune'); from cinderbank.model import ApiModel;"
        "print('kubernetes' in sys.modules, [it.__name__ for it in ApiModel.__subclasses__() if it.__pydantic_complete__])"
    )
    path = os.pathsep.join(filter(None, sys.path))
    loads_client, built = subprocess.check_output(
        [sys.executable, "-c", code], env={"PYTHONPATH": path}, text=True
    ).split(" ", 1)
    assert loads_client == "False"
    assert "VolumeBackupPolicySpec" not in built


@pytest.mark.sweep
def test_every_fault_of_a_key_is_a_refusal_of_the_bank():
    reasons = {each for each in reasons_in_code() if each.startswith("BankKey")}
    assert {exit_code(InvalidSpec("", reason=each)) for each in reasons} == {66}


@pytest.mark.parametrize(
    "words", ["--help", "restore --help", "bank prune -h", "__complete restore --", "__complete get "]
)
def test_help_and_the_completion_of_words_import_no_library(words):
    code = f"import atexit, sys; from cinderbank.cli import main; atexit.register(lambda: print(*sys.modules)); main({words.split(' ')})"
    path = os.pathsep.join(filter(None, sys.path))
    *answer, loaded = subprocess.check_output(
        [sys.executable, "-c", code], env={"PYTHONPATH": path}, text=True
    ).splitlines()
    assert answer
    assert {"pydantic", "kubernetes", "openstack", "yaml", "urllib3", "numpy", "cryptography"}.isdisjoint(
        loaded.split()
    )


@pytest.mark.parametrize("name", RUNNABLE)
def test_the_stored_help_is_that_of_the_command(name):
    """If not, run `make crds`."""
    function = registry.load(name)
    real = build_parser(name, function.description, function.declared)
    assert build_parser(name, *cached_help(name)).format_help() == real.format_help()


def test_what_changes_something_has_a_dry_run_and_takes_yes():
    verbs = ["init", "backup", "restore", "rollback", "schedule", "delete", "retry", "cancel"]
    for name in (
        *verbs,
        *(f"bank {each}" for each in ("delete", "prune", "gc", "repair", "copy", "key add", "key remove")),
    ):
        assert {"--dry-run", "--yes", "-y"} <= {
            flag for each in options_of(registry.load(name)) for flag in each.names
        }, name


def test_the_help_begins_with_the_everyday_commands(capsys):
    assert ended("--help") == 0
    commands = [line.split()[0] for line in capsys.readouterr().out.splitlines() if line.startswith("  ")]
    assert commands[:4] == ["backup", "restore", "rollback", "schedule"]


@pytest.mark.parametrize("name", [*registry.GROUPS, *registry.documented_commands()])
def test_every_help_has_examples_that_parse(name, bank_file, capsys):
    assert ended(*name.split(), "--help") == 0
    examples = capsys.readouterr().out.partition("\nExamples:\n")[2].partition("\n\n")[0]
    commands = [line.partition("cinderbank ")[2] for line in examples.splitlines() if "cinderbank " in line]
    assert commands
    for command in commands:
        assert command.startswith(name)
        words = shlex.shlex(command, posix=True, punctuation_chars=True)
        words.whitespace_split = True
        line = registry.split(list(takewhile(lambda word: word not in ("|", ">", "&", ")"), words)))
        function = registry.load(line.name)
        parse(line.name, function, line.arguments)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("name", registry.documented_commands())
def test_every_argument_has_a_help_text(name):
    assert [each.names for each in options_of(registry.load(name)) if not each.how.get("help")] == []


@pytest.mark.parametrize(
    ("words", "line"),
    [
        ("bakup db", "cinderbank: there is no command 'bakup'. Did you mean `cinderbank backup`?"),
        ("-n shop Restore", "cinderbank: there is no command 'Restore'. Did you mean `cinderbank restore`?"),
        ("prune", "cinderbank: there is no command 'prune'. Did you mean `cinderbank bank prune`?"),
        ("bank ls", "cinderbank bank: there is no command 'ls'. Did you mean `cinderbank bank list`?"),
        ("bank key ad", "cinderbank bank key: there is no command 'ad'. Did you mean `cinderbank bank key add`?"),
        ("xyz", "cinderbank: there is no command 'xyz'. `cinderbank --help` lists the commands."),
        (
            "bank -o json list",
            "cinderbank bank: there is no command '-o'. `cinderbank bank --help` lists the commands.",
        ),
    ],
)
def test_a_mistyped_command_gets_one_line(words, line, capsys):
    assert ended(*words.split()) == 64
    assert capsys.readouterr() == ("", f"{line}\n")


def test_an_option_cannot_be_abbreviated(capsys):
    assert ended("backup", "db", "--dry") == 64
    assert "unrecognized arguments: --dry" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("bank delete --bank ./bank -- 01KAPZ5J3VQ6Z0C4M8T2R7W901 --yes", "the name '--yes' begins with a dash"),
        ("backup --dry-run -- --all-volumes", "the name '--all-volumes' begins with a dash"),
        ("bank prune --bank ./bank --keep-last 1 --imported-by=--", "--imported-by cannot have the value '--'"),
        ("rollback --pvc data --to-pvc= --yes", "--to-pvc: the value is empty"),
        ("restore --pvc data --to-pvc= --yes", "--to-pvc: the value is empty"),
    ],
)
def test_a_word_that_would_change_the_meaning_of_a_command_is_refused(line, said, capsys):
    with pytest.raises(SystemExit) as exited:
        main(line.split())
    assert exited.value.code == 64 and said in capsys.readouterr().err
