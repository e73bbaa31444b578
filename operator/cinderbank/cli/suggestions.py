"""Completes the commands that a message suggests, so that they can be pasted into a shell. Messages write commands in
backticks and without the options for bank, cloud and cluster, which the CLI adds to everything that it prints."""

import os
import re
import shlex
from collections.abc import Iterable, Mapping

from cinderbank.cli import registry
from cinderbank.cli.bank_config.location import FILE_VARIABLE, BankOptions, ClusterBank, is_path_or_url
from cinderbank.cli.command import flatten_options
from cinderbank.cli.help_cache import cached_help
from cinderbank.cli.option_types import BankNameOptions, CloudOptions, ClusterOptions, CommandOptions
from cinderbank.logs import redact

COMMAND = re.compile(r"`(cinderbank|kubectl|ceph) ([^`]+)`")
_QUOTED_NAME = r"""(?<!\w)(?P<quote>['"])(?:\\.|(?!(?P=quote))[^\\]){0,1024}(?P=quote)(?!\w)"""
"""A user's text as `repr` quotes it. An apostrophe follows a letter, and so begins none."""
_COMMAND_OR_NAME = re.compile(f"{COMMAND.pattern}|{_QUOTED_NAME}")
_NAMESPACE_FLAGS = frozenset({"-n", "-A", "--all-namespaces"})
"""A command with one of these gets no --namespace."""


def shell_line(words: Iterable[str]) -> str:
    r"""Join the words like `shlex.join`, but escape control characters and backticks, as in $'\x1b'."""
    return " ".join(map(_quote, words))


def _quote(word: str) -> str:
    if word.isprintable() and "`" not in word:
        quoted = shlex.quote(word)
        return f"'{word}'" if quoted.startswith("=") else quoted  # zsh replaces =NAME by the path of that program
    escaped = (
        c if c.isprintable() and c not in "`'\\" else "".join(f"\\x{byte:02x}" for byte in _bytes_of(c)) for c in word
    )
    return f"$'{''.join(escaped)}'"


def _bytes_of(character: str) -> bytes:
    return character.encode(errors="surrogateescape" if "\udc80" <= character <= "\udcff" else "replace")


def complete_commands(advice: str, arguments: CommandOptions) -> str:
    """Add the current bank, cloud and cluster options to each command in `advice` that accepts and lacks them.
    What looks like a command within a quoted name stays as it is."""

    def add_flags(found: re.Match[str]) -> str:
        if found["quote"]:
            return found[0]
        words = found[2].split()
        if "--help" in words or found[1] == "ceph":
            return found[0]
        wanted = _kubectl_flags(words, arguments) if found[1] == "kubectl" else _cinderbank_flags(words, arguments)
        present = {word.lstrip("$'").partition("=")[0] for word in words}
        if present & _NAMESPACE_FLAGS:
            present.add("--namespace")
        extra = [f"{flag}={value}" for flag, value in wanted.items() if value and flag not in present]
        head, dashes, rest = found[0][:-1].partition(" -- ") if "exec" in words else (found[0][:-1], "", "")
        return f"{head} {shell_line(extra)}{dashes}{rest}`" if extra else found[0]

    return _COMMAND_OR_NAME.sub(add_flags, advice)


def _cluster_flags(arguments: CommandOptions) -> Mapping[str, object]:
    return arguments.cluster_flags if isinstance(arguments, ClusterOptions) else {}


def _kubectl_flags(words: list[str], arguments: CommandOptions) -> Mapping[str, object]:
    return _cluster_flags(arguments) if len(words) > 1 else {}  # a bare verb is not meant to be run


def _cinderbank_flags(words: list[str], arguments: CommandOptions) -> Mapping[str, object]:
    name = registry.split(words).name
    if name in registry.GROUPS or name in registry.SERVICES:
        return {}
    declared = flatten_options(cached_help(name).options)
    offered = {flag: each for each in declared if not each.is_hidden for flag in each.names}
    place = arguments.bank if isinstance(arguments, BankOptions | BankNameOptions) else None
    bank = (place.name if isinstance(place, ClusterBank) else place) or ""
    is_file = not isinstance(place, str | ClusterBank | None) or is_path_or_url(str(bank))
    # The metavar says whether --bank takes a bank file, the name of a BackupBank, or both.
    takes = offered["--bank"].how["metavar"] if "--bank" in offered else ""
    if name == "bank key generate" or (name == "get" and words[1:2] != ["volumes"]):
        takes = ""
    if takes and isinstance(arguments, BankOptions) and arguments.has_two_banks:  # the advice can be about either
        return {}
    wanted: dict[str, object]
    if is_file and takes in ("BANK", "FILE"):
        omits_bank = str(bank) == os.environ.get(FILE_VARIABLE) or redact(str(bank)) != str(bank)
        wanted = {"--bank": None if omits_bank else bank}
        if isinstance(arguments, CloudOptions):
            wanted |= arguments.cloud_flags
    else:
        wanted = {"--bank": bank if takes in ("BANK", "NAME") and not is_file else None, **_cluster_flags(arguments)}
    if "--cluster" in words:  # `init` finds the operator's namespace
        wanted.pop("--namespace", None)
    return {flag: value for flag, value in wanted.items() if flag in offered}
