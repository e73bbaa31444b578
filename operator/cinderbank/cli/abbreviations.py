"""Keeps abbreviated options working after a newer option has made them ambiguous for argparse."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import takewhile

_STATEFULSET = {"--st": "--statefulset", "--sta": "--statefulset"}
_DRY_RUN = {"--d": "--dry-run"}
RELEASED = {
    "init": {
        "--a": "--access-key-id-file",
        "--no": "--nodes-cloud",
        **{"--namespace"[:end]: "--namespace" for end in range(4, 11)},
    },
    "backup": {"--d": "--description"},
    "restore": {
        "--cla": "--claim",
        "--clai": "--claim",
        "--all-": "--all-namespaces",
        "--map-n": "--map-namespace",
        **_STATEFULSET,
        **_DRY_RUN,
    },
    "rollback": _STATEFULSET | _DRY_RUN,
    "standby": _DRY_RUN,
    "schedule": {"--r": "--rpo", "--no": "--now"},
    "get": {"--c": "--context"},
    "bank ls": {"--a": "--all"},
    "bank stats": {"--o": "--output"},
    "bank check": {"--o": "--ok"},
    "bank export": {"--o": "--overwrite"},
    "bank copy": {"--a": "--allow-plain", "--c": "--create", "--n": "--new-id"},
    "bank prune": {"--c": "--context"},
    "bank gc": {"--d": "--dead-after-hours"},
}
"""Abbreviations that were unique in a release, until an option was added. A renamed option needs no entry."""


def expand(command: str, original_names: Collection[str], words: Sequence[str]) -> list[str]:
    """Expand each abbreviation that is in `RELEASED`, or unique among the original names of the command's options. This
    cannot change a value: before `--`, argparse reads every word that abbreviates an option as that option."""

    def expand_word(word: str) -> str:
        prefix, equals, value = word.partition("=")
        if not prefix.startswith("--") or prefix == "--":
            return word
        matches = [name for name in (*original_names, "--help") if name.startswith(prefix)]
        name = matches[0] if len(matches) == 1 else RELEASED.get(command, {}).get(prefix, prefix)
        return f"{name}{equals}{value}"

    head = [expand_word(word) for word in takewhile("--".__ne__, words)]
    return [*head, *words[len(head) :]]
