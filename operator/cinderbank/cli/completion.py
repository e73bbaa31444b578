"""The command `cinderbank completion`, and the completions that its script requests."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from cinderbank.cli import registry
from cinderbank.cli.command import Option, flatten_options, options, parse_cluster_options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.help_cache import cached_help
from cinderbank.cli.option_types import CommandOptions
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.errors import CinderbankError

SCRIPTS = {
    "bash": """\
_cinderbank() { COMPREPLY=($(cinderbank __complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)); }
complete -o default -F _cinderbank cinderbank""",
    "zsh": """\
_cinderbank() { compadd -- ${(f)"$(cinderbank __complete "${(@)words[2,CURRENT]}" 2>/dev/null)"} || _files; }
(( $+functions[compdef] )) || { autoload -U compinit && compinit; }
compdef _cinderbank cinderbank""",
    "fish": "complete -c cinderbank -a '(cinderbank __complete (commandline -opc)[2..] (commandline -ct) 2>/dev/null)'",
}
_CLUSTER_OPTIONS = ("objects", "volumes", "--bank", "--site")
_SAFE_CHARACTERS = frozenset("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._/-")
"""Names with other characters are not offered: they may come from a bank, and Bash inserts them without quotes."""


@dataclass(frozen=True, kw_only=True)
class CompletionOptions(CommandOptions):
    shell: str


@options(CompletionOptions, Option("shell", choices=tuple(SCRIPTS), help="the shell"))
def completion(arguments: CompletionOptions) -> int:
    """Print a script that completes commands, options and names in a shell.

    Examples:
      source <(cinderbank completion bash)
    """
    print(Verbatim(SCRIPTS[arguments.shell]))
    return OK


def complete(words: Sequence[str]) -> int:
    *before, last = _undo_word_breaks(words) or [""]
    kept_prefix = ""
    if last.startswith("--") and "=" in last:
        option, _, last = last.partition("=")
        before.append(option)
        # Bash replaces only what follows the "=", and the other shells the whole word.
        kept_prefix = f"{option}=" if words[-1].startswith(option) else ""
    with suppress(CinderbankError):
        for each in sorted(set(_list_candidates(before, last))):
            if each and each.startswith(last) and _SAFE_CHARACTERS.issuperset(each):
                print(kept_prefix + each)
    return OK


def _undo_word_breaks(words: Sequence[str]) -> list[str]:
    """Join what Bash splits at "=" and ":", such as `--context=arn:aws:eks`."""
    joined: list[str] = []
    follows_break = False
    for word in words:
        is_break = bool(word) and not word.strip("=:")
        if joined and (is_break or follows_break):
            joined[-1] += word
        else:
            joined.append(word)
        follows_break = is_break
    return joined


def _list_candidates(before: list[str], last: str) -> Iterable[str]:
    line = registry.split(before)
    if line.name in registry.GROUPS:
        if registry.split([*before, "-"]).rest != ["-"]:  # after an unknown word, or in the place of an option's value
            return ()
        names = (name.rpartition(" ") for name in registry.COMMANDS)
        return [word for group, _, word in names if group == line.name]
    declared = [each for each in flatten_options(cached_help(line.name).options) if not each.is_hidden]
    by_name = {word: option for option in declared for word in option.names}
    if last.startswith("-"):
        return by_name
    option = by_name.get(before[-1]) if before[-1].startswith("-") else None
    if option is None or option.how.get("action") == "store_true":
        option = next((each for word, each in by_name.items() if not word.startswith("-")), Option(""))
    if words := option.how.get("choices") or option.words:
        return list(words)
    if option.names[-1] not in _CLUSTER_OPTIONS or "--context" not in by_name or line.name.startswith("bank "):
        return ()
    return _names_in_cluster(option.names[-1], line.arguments)


def _names_in_cluster(option: str, words: list[str]) -> Iterable[str]:
    # These are slow to import, and most completions do not need them.
    from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackup
    from cinderbank.cli.cluster import cluster_of
    from cinderbank.client.cluster import KIND_WORDS, KINDS, title

    cluster = cluster_of(parse_cluster_options(words))
    if option == "objects":
        return [title(raw) for kind in KIND_WORDS if kind != KINDS["point"] for raw in cluster.all_if_served(kind)]
    if option == "--bank":
        return [BackupBank(raw).metadata.name for raw in cluster.all(KINDS["bank"])]
    points = map(RecoveryPoint, cluster.all(KINDS["point"]))
    if option == "--site":
        return [each.spec.site for each in points]
    sources = (VolumeBackup(raw).status.source for raw in cluster.all(KINDS["backup"]))
    return [*(each.status.volume_name or "" for each in points), *(each.name or "" for each in sources if each)]
