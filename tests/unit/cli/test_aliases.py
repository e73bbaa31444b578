"""New spellings mean the same as the original ones, and no original spelling or abbreviation loses its meaning."""

import re
import shlex
from pathlib import Path

import pytest

from cinderbank.cli import main, registry
from cinderbank.cli.command import build_parser, expand_abbreviations, flatten_options, parse
from cinderbank.cli.help_cache import cached_help

HERE = Path(__file__).parent
ORIGINAL = {
    command: {flag: name or flag[2:].replace("-", "_") for flag, name in re.findall(r"(--[\w-]+)=?(\w*)", flags)}
    for command, flags in re.findall(r"^([a-z -]+): (.+)", (HERE / "original_options.txt").read_text(), re.M)
}
RELEASES = [path.read_text() for path in (HERE.parents[1] / "releases").glob("*.txt") if path.stem != "gone"]
SUPERSEDED = ("bank stats", "--o", "--objects")
"""Version 0.2.0 gave this abbreviation another meaning, --output, which it keeps."""


def accepted_spellings(command):
    """Yields each word that argparse accepted in any version, with the option that it meant."""
    released = (re.findall(rf"^option cinderbank {command} (--[\w-]+)$", text, re.M) for text in RELEASES)
    for flags in (ORIGINAL[command], *released):
        for flag in flags:
            for word in (flag[:end] for end in range(3, len(flag) + 1)):
                is_unique = sum(each.startswith(word) for each in (*flags, "--help")) == 1
                if (word == flag or is_unique) and (command, word, flag) != SUPERSEDED:
                    yield word, flag


@pytest.mark.parametrize("command", ORIGINAL)
def test_every_original_spelling_and_abbreviation_sets_the_same_attribute(command):
    declared = [each for each in flatten_options(cached_help(command).options) if each.names[0].startswith("-")]
    for each in declared:
        each.how.pop("required", None)
    parser = build_parser(command, "", declared)
    for word, flag in set(accepted_spellings(command)):
        attribute = ORIGINAL[command].get(flag) or next(each.attribute for each in declared if flag in each.names)
        how = next(each.how for each in declared if each.attribute == attribute)
        value = how.get("choices", ["a=b c"])[0]
        expected = {"store_true": True, "append": [value]}.get(how.get("action"), value)
        for words in [[word]] if expected is True else [[word, value], [f"{word}={value}"]]:
            found = vars(parser.parse_args(expand_abbreviations(command, declared, words)))
            assert {name: it for name, it in found.items() if it} == {attribute: expected}, words


@pytest.mark.parametrize("command", registry.documented_commands())
def test_no_full_name_is_mistaken_for_an_abbreviation(command):
    declared = cached_help(command).options
    names = [name for each in flatten_options(declared) for name in each.names]
    assert expand_abbreviations(command, declared, names) == names


def parsed(text):
    line = registry.split(shlex.split(text))
    return vars(parse(line.name, registry.load(line.name), line.arguments))


@pytest.mark.parametrize(
    ("new", "old"),
    [
        ("backup --pvc a --claim b --pvc=c", "backup --claim a --cla b --clai=c"),
        ("backup --all-volumes --os-cloud a --clouds-file b -o json", "backup --al --cloud a --clouds b --o json"),
        ("backup a --all-v b", "backup a --a b"),
        ("restore --pvc a --to-pvc b", "restore --cla a --to b"),
        ("restore --all-volumes --volume-type a --availability-zone b", "restore --all --type a --zone b"),
        ("schedule --selector a=b --daily-at 02:00 --dry-run", "schedule --claims a=b --at 02:00 --d"),
        ("schedule --all-volumes", "schedule --all"),
        ("delete db --all-backups", "delete db --all"),
        ("init --bucket a --bucket-time 2026-03-01", "init --buck a --at 2026-03-01"),
        ("init --os-cloud a --clouds-file b", "init --cloud a --clouds b"),
        ("bank prune --os-cloud a --clouds-file b --context c", "bank prune --cloud a --clouds b --c c"),
        ("bank list --bucket-time 2026-03-01 --bank b.yaml", "bank ls --at 2026-03-01 --b b.yaml"),
        ("bank key list", "bank key ls"),
        ("files list --pvc a /etc", "files ls --claim a /etc"),
    ],
)
def test_both_spellings_mean_the_same_without_a_warning(new, old, bank_file, capsys):
    assert parsed(new) == parsed(old)
    assert capsys.readouterr().err == ""


def test_all_pvcs_means_all_and_claims():
    assert parsed("restore --all-pvcs") == parsed("restore --all --claims") | {"all_pvcs": True}


@pytest.mark.parametrize(
    ("words", "attribute", "value"),
    [
        ("-- --al --o=json", "volumes", ["--al", "--o=json"]),
        ("--desc=--al", "description", "--al"),
        ("--desc '--al or not'", "description", "--al or not"),
        ("--desc=", "description", ""),
        ("--ta=--al=--o", "tag", [("--al", "--o")]),
    ],
)
def test_values_and_words_after_two_dashes_are_not_rewritten(words, attribute, value):
    assert parsed(f"backup {words}")[attribute] == value


@pytest.mark.parametrize(("words", "code"), [("backup --al --help", 0), ("backup --cl a", 64), ("restore --al", 64)])
def test_help_accepts_abbreviations_and_ambiguous_ones_are_refused(words, code):
    with pytest.raises(SystemExit) as end:
        main(words.split())
    assert end.value.code == code
