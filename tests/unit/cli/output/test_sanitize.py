"""No text from outside controls the terminal, and a suggested command can be pasted into a shell."""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.cli import registry
from cinderbank.cli.cluster import print_labeled
from cinderbank.cli.command import flatten_options, parse
from cinderbank.cli.help_cache import cached_help
from cinderbank.cli.suggestions import complete_commands, shell_line
from tests.fakes import kube_server
from tests.fakes.backups import BACKUP, VOLUME, back_up, sample

NAME = "db\x1b[2J\nforged\r\x07\x9b\u202e\t\udc9bend"
COMMANDS = [name for name in registry.COMMANDS if name not in registry.GROUPS]


@pytest.fixture
def printed(s3, capsys):
    """Runs a command line and checks its output. Returns the exit code and that output."""
    back_up(s3.store, sample("tz"))

    def printed(*words):
        try:
            code = cli.main(words)
        except SystemExit as end:
            code = end.code
        text = "".join(capsys.readouterr())
        assert text.replace("\n", "").isprintable() and "\nforged" not in text, words
        return code, text

    return printed


@pytest.fixture
def kube(s3, monkeypatch):
    with kube_server.serving(kube_server.WatchedKube()) as config:
        Path("kube").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", "kube")
        monkeypatch.delenv("CINDERBANK_BANK_FILE")
        yield


def lines_of(command):
    """NAME as each positional argument, as arguments too many, as an unknown option, and as the value of each option."""
    options = flatten_options(cached_help(command).options)
    names = [NAME for each in options if not each.names[0].startswith("-")]
    yield [f"--{NAME}"]
    if command in (*registry.SERVICES, "crds"):  # these would run for long
        return
    if names:
        yield [*names, NAME, NAME]
        yield names
    for each in options:
        if each.names[0].startswith("-") and each.how.get("action") in (None, "append"):
            yield [*names, f"{each.names[-1]}={NAME}"]


@pytest.mark.parametrize("command", COMMANDS)
def test_no_argument_controls_the_terminal(printed, command):
    for words in lines_of(command):
        printed(*command.split(), *words)


@pytest.mark.parametrize("command", ["backup", "restore", "get", "describe", "logs", "wait", "retry", "delete"])
def test_no_name_of_an_object_controls_the_terminal(printed, kube, command):
    name = NAME.replace("\udc9b", "")
    for words in ([name], ["db", "-n", name], ["db", "--context", name]):
        assert printed(command, *words)[0] != 0


@pytest.mark.parametrize("group", registry.GROUPS)
def test_an_unknown_command_is_escaped(printed, group):
    assert printed(*group.split(), NAME)[0] == 64


@pytest.mark.parametrize("variable", ["CINDERBANK_BANK_FILE", "KUBECONFIG", "OS_CLOUD", "OS_CLIENT_CONFIG_FILE"])
def test_no_variable_controls_the_terminal(printed, monkeypatch, variable):
    monkeypatch.setenv(variable, NAME)
    assert printed("backup", "db")[0] != 0


def test_the_name_of_a_written_file_is_escaped(printed):
    code, text = printed("bank", "export", BACKUP, f"{NAME}.raw")
    assert code == 0 and "db?[2J?forged" in text
    assert Path(f"{NAME}.raw").stat().st_size


@pytest.mark.parametrize("field", ["keyFiles", "caFile", "accessKeyIDFile", "\x1b[2J\nforged"])
def test_no_field_of_a_file_controls_the_terminal(printed, s3, bank_file, field):
    bank_file.write_text(s3.bank_file + json.dumps(field) + ": " + json.dumps("db\x1b[2J\nforged"))
    printed("bank", "list")


def test_json_keeps_its_lines(printed):
    _, text = printed("bank", "list", "-o", "json")
    assert json.loads(text)["backups"][0]["backupID"] == BACKUP and text.count("\n") > 10


@pytest.mark.parametrize("word", ["a b", "it's", "$(id)`id`", "a\\b'\n", "ü\u202e", NAME])
def test_a_shell_reads_a_suggested_word_as_it_was_given(word):
    line = shell_line(["printf", "%s", word])
    assert line.isprintable() and "`" not in line
    assert subprocess.run(["bash", "-c", line], capture_output=True).stdout == word.encode(errors="surrogateescape")


@pytest.mark.parametrize(
    ("line", "advice", "added"),
    [
        ("bank list --bank far -n shop", "cinderbank bank check", "--bank=far --namespace=shop"),
        ("bank list --bank far --context a", "cinderbank describe backup/db", "--context=a"),
        ("bank list --bank 'a b.yaml'", "cinderbank files list", "'--bank=a b.yaml'"),
        ("bank list --bank b.yaml", "cinderbank bank key generate FILE", ""),
        ("bank list --bank b.yaml", "cinderbank init", ""),
        ("bank list --bank b.yaml", "cinderbank bank delete ID --bank FILE", ""),
        ("bank list --bank s3://user:hunter2@bucket", "cinderbank bank check", ""),
        ("bank list", "cinderbank bank check", ""),
        ("bank copy 01ARZ3NDEKTSV4RRFFQ69G5FAV --from a.yaml --to b.yaml", "cinderbank bank repair", ""),
        ("backup db --bank b.yaml --os-cloud here", "cinderbank wait db", "--bank=b.yaml --os-cloud=here"),
        ("backup db --bank b.yaml --os-cloud here", "cinderbank wait db --os-cloud=there", "--bank=b.yaml"),
        ("backup db --bank b.yaml --clouds-file c", "cinderbank wait db", "--bank=b.yaml --clouds-file=c"),
        ("rollback --pvc a --bank far -n shop", "cinderbank rollback --undo a", "--bank=far --namespace=shop"),
        ("backup db --bank b.yaml --os-cloud here", "cinderbank bank list", "--bank=b.yaml"),
        ("backup db --bank far -n shop", "cinderbank wait backup/db", "--namespace=shop"),
        ("backup db --bank far -n shop", "cinderbank get points", "--namespace=shop"),
        ("backup db -n shop --context a", "cinderbank get points -A", "--context=a"),
        ("backup db -n shop --context a", "cinderbank init -n other", "--context=a"),
        ("backup db -n shop", "cinderbank backup --help", ""),
        ("backup db -n shop --kubeconfig k", "kubectl get pvc", "--namespace=shop --kubeconfig=k"),
        ("init --bank far --os-cloud here", "cinderbank backup VOLUME", "--bank=far"),
    ],
)
def test_advice_gets_the_options_of_the_command(bank_file, line, advice, added):
    given = registry.split(shlex.split(line))
    arguments = parse(given.name, registry.load(given.name), given.arguments)
    completed = complete_commands(f"Run `{advice}`.", arguments)
    assert completed == f"Run `{f'{advice} {added}'.strip()}`."
    assert complete_commands(completed, arguments) == completed


def test_advice_names_a_command_once_and_it_works(cloud, s3, bank_file, capsys):
    back_up(s3.store, sample("tz"))
    bank_file.rename("my bank.yaml")
    assert cli.main(["restore", VOLUME, "--as-of", "2020-01-01", "--dry-run", "--bank", "my bank.yaml"]) == 1
    [suggested] = re.findall("`cinderbank ([^`]*)`", capsys.readouterr().out.partition("What to do:")[2])
    assert cli.main(shlex.split(suggested)) == 0
    assert BACKUP in capsys.readouterr().out


def test_a_terminal_does_not_break_a_command(capsys, monkeypatch):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "60")
    command = "`cinderbank bank gc --run --max-delete-percent 100`"
    print_labeled([("What to do:", f"If all of these are to go, run {command} once.")])
    assert capsys.readouterr().out.split("\n")[1].strip() == command


@pytest.mark.parametrize(
    "line", ["backup db", "restore db", "get", "get volumes", "wait db", "delete db", "schedule db", "bank list"]
)
def test_without_a_kubeconfig_the_bank_file_is_offered(printed, monkeypatch, line):
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    code, text = printed(*line.split())
    assert code == 64 and "--bank FILE" in text and "KUBECONFIG" in text


def test_a_word_that_zsh_would_take_for_a_program_is_quoted():
    assert shell_line(["=ls", "--bank=a", "=a b"]) == "'=ls' --bank=a '=a b'"


@pytest.mark.parametrize(
    "name", ["`cinderbank bank list`", "it's `cinderbank bank list`", "'\"\\ `cinderbank bank list`"]
)
def test_only_the_advice_beside_a_quoted_name_is_completed(name):
    arguments = parse("bank list", registry.load("bank list"), ["--bank", "b.yaml"])
    text = f"the bank's volume {name!r} is the teams' own; run `cinderbank bank check` for 'db'"
    assert complete_commands(text, arguments) == text.replace("bank check`", "bank check --bank=b.yaml`")
