"""Completes the commands that a message suggests, so that they can be pasted into a shell. Messages write commands in
backticks and without the options for bank, cloud and cluster, which the CLI adds to everything that it prints."""

from __future__ import annotations

import argparse
import os
import re
import shlex
from collections.abc import Iterable, Mapping

from cinderbank.cli import registry
from cinderbank.cli.bank_config.location import CLUSTER_OPTIONS, FILE_VARIABLE, ClusterBank, is_path_or_url
from cinderbank.cli.command import flatten_options
from cinderbank.cli.help_cache import cached_help
from cinderbank.logs import redact

COMMAND = re.compile(r"`(cinderbank|kubectl|ceph) ([^`]+)`")
_CLOUD_ARGS = ("clouds", "cloud")
_FLAG_ALIASES = {
    "-n": "--namespace",
    "-A": "--namespace",
    "--all-namespaces": "--namespace",
    "--clouds": "--clouds-file",
    "--cloud": "--os-cloud",
}


def shell_line(words: Iterable[str]) -> str:
    r"""Join the words like `shlex.join`, but escape control characters and backticks, as in $'\x1b'."""
    return " ".join(map(_quote, words))


def _quote(word: str) -> str:
    if word.isprintable() and "`" not in word:
        return shlex.quote(word)
    escaped = (
        c if c.isprintable() and c not in "`'\\" else "".join(f"\\x{byte:02x}" for byte in _bytes_of(c)) for c in word
    )
    return f"$'{''.join(escaped)}'"


def _bytes_of(character: str) -> bytes:
    return character.encode(errors="surrogateescape" if "\udc80" <= character <= "\udcff" else "replace")


def complete_commands(advice: str, arguments: argparse.Namespace) -> str:
    """Add the current bank, cloud and cluster options to each command in `advice` that accepts and lacks them."""

    def add_flags(found: re.Match[str]) -> str:
        words = found[2].split()
        if "--help" in words or found[1] == "ceph":
            return found[0]
        wanted = _kubectl_flags(words, arguments) if found[1] == "kubectl" else _cinderbank_flags(words, arguments)
        present = {_canonical_flag(word.lstrip("$'").partition("=")[0]) for word in words}
        flags = {_canonical_flag(f"--{name}"): value for name, value in wanted.items()}
        extra = [f"{flag}={value}" for flag, value in flags.items() if value and flag not in present]
        head, dashes, rest = found[0][:-1].partition(" -- ") if "exec" in words else (found[0][:-1], "", "")
        return f"{head} {shell_line(extra)}{dashes}{rest}`" if extra else found[0]

    return COMMAND.sub(add_flags, advice)


def _canonical_flag(flag: str) -> str:
    return _FLAG_ALIASES.get(flag, flag)


def _pick(arguments: argparse.Namespace, names: Iterable[str]) -> dict[str, object]:
    return {name: vars(arguments).get(name) for name in names}


def _kubectl_flags(words: list[str], arguments: argparse.Namespace) -> Mapping[str, object]:
    return _pick(arguments, CLUSTER_OPTIONS) if len(words) > 1 else {}  # a bare verb is not meant to be run


def _cinderbank_flags(words: list[str], arguments: argparse.Namespace) -> Mapping[str, object]:
    name = registry.split(words).name
    if name in registry.GROUPS or name in registry.SERVICES:
        return {}
    offered = {each.attribute: each for each in flatten_options(cached_help(name).options) if each.is_offered}
    place = vars(arguments).get("bank")
    bank = (place.name if isinstance(place, ClusterBank) else place) or ""
    is_file = not isinstance(place, str | ClusterBank | None) or is_path_or_url(str(bank))
    # The metavar says whether --bank takes a bank file, the name of a BackupBank, or both.
    takes = offered["bank"].how["metavar"] if "bank" in offered else ""
    if name == "bank key generate" or (name == "get" and words[1:2] != ["volumes"]):
        takes = ""
    if takes and "target" in vars(arguments):  # a copy has two banks, and the advice can be about either
        return {}
    if is_file and takes in ("BANK", "FILE"):
        omits_bank = str(bank) == os.environ.get(FILE_VARIABLE) or redact(str(bank)) != str(bank)
        wanted = {"bank": None if omits_bank else bank, **_pick(arguments, _CLOUD_ARGS)}
    else:
        wanted = {
            "bank": bank if takes in ("BANK", "NAME") and not is_file else None,
            **_pick(arguments, CLUSTER_OPTIONS),
        }
    if "--cluster" in words:  # `init` finds the operator's namespace
        wanted.pop("namespace", None)
    return {option: value for option, value in wanted.items() if option in offered}
