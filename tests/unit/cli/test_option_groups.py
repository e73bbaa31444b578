"""Tests how the help and the command reference arrange the options."""

import re

import pytest

from cinderbank.cli import main, registry
from cinderbank.cli.command import build_parser, group_options, options_of
from cinderbank.cli.help_cache import cached_help
from cinderbank.cli.option_groups import COMMAND_GROUPS, MAX_UNGROUPED
from cinderbank.cli.reference import commands_reference


def help_of(command: str) -> str:
    return build_parser(f"cinderbank {command}", *cached_help(command)).format_help()


def listed_flags(text: str) -> list[str]:
    heads = re.findall(r"^  (-\S+(?: \S+)*)", text, re.MULTILINE)
    return re.findall(r"(?<!\S)-[\w-]+", " ".join(heads))


@pytest.mark.parametrize("command", registry.documented_commands())
def test_the_help_lists_each_name_once_in_a_short_group(command: str) -> None:
    declared = options_of(registry.load(command))
    assert max(map(len, group_options(command, declared).values())) <= MAX_UNGROUPED
    text = help_of(command).partition("\nExamples:\n")[2]
    expected = ["-h", "--help"]
    for option in declared:
        if not option.is_hidden and not option.is_positional:
            expected += option.names
    assert sorted(listed_flags(text)) == sorted(expected)


@pytest.mark.parametrize("command", COMMAND_GROUPS)
def test_each_option_of_the_table_is_under_its_heading(command: str) -> None:
    for heading, members in COMMAND_GROUPS[command].items():
        section = help_of(command).partition(f"\n{heading.lower()}:\n")[2].partition("\n\n")[0]
        assert set(members.split()) <= set(listed_flags(section))


def test_the_usage_line_has_the_arguments_and_the_required_options() -> None:
    assert help_of("restore").startswith("usage: cinderbank restore [VOLUME ...] [OPTIONS]\n")
    assert help_of("bank import").startswith("usage: cinderbank bank import FILE --name NAME [OPTIONS]\n")


def test_internal_commands_are_the_last_commands(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    *_, internal = capsys.readouterr().out.partition("\n\nExamples:")[0].split("\n\n")
    assert internal.startswith("Internal commands:") and "\n  job " in internal


def test_the_reference_describes_each_option_once_and_leads_each_command_to_it() -> None:
    page = commands_reference()
    rows = re.findall(r"^\| (?:<a .*</a>)?(`-.*)", page, re.MULTILINE)
    assert len(rows) == len(set(rows))
    shared = dict(re.findall(r'<a id="(.+?)"></a>(.*)', page))
    for command in registry.documented_commands():
        section = page.partition(f"## cinderbank {command}\n")[2].partition("\n## ")[0]
        section += "".join(shared[anchor] for anchor in re.findall(r"\(#(option-.+?)\)", section))
        text = re.sub(r"\[\S+\]\(\.\./(\S+?)\)", r"docs/\1", section)
        for option in options_of(registry.load(command)):
            description = option.how["help"].replace("%%", "%")
            assert option.is_hidden or f"`{option.synopsis}` | {description}" in text
