"""The options of `cinderbank restore` that swap or reserve the volumes of claims, and which of them go together."""

from __future__ import annotations

import argparse

from cinderbank.cli.command import Option, pair
from cinderbank.client.cluster import kind_and_name
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_RESTORE


def _old_and_new(given: str) -> tuple[str, str]:
    if not all(given.partition("=")):
        raise argparse.ArgumentTypeError(f"{given!r} is not OLD=NEW")
    return pair(given)


def _mapping(name: str, what: str) -> Option:
    text = f"use another name for {what}; can be repeated"
    return Option(f"--map-{name}", type=_old_and_new, action="append", default=[], metavar="OLD=NEW", help=text)


def _flag(*names: str, text: str) -> Option:
    return Option(*names, action="store_true", help=text)


OF_CLAIMS = (
    [
        _flag(
            "--replace", text="swap the volumes of live claims, which restarts their Pods, and wait (docs/rollback.md)"
        ),
        _flag(
            "--undo", text="go back to the volumes that --replace has kept; for the same claims, or for restore/NAME"
        ),
        _flag("--claims", text="with --all: restore the volume of each PVC in the bank (docs/disaster-recovery.md)"),
        _flag("--reserve", text="with --claim: reserve the volume for the claim, but do not create the claim"),
    ],
    Option("--statefulset", metavar="NAME", help="with --replace or --undo: all claims of this StatefulSet"),
    Option("-l", "--selector", metavar="LABELS", help="with --replace or --undo: the claims with these labels"),
    _flag("--mixed-runs", text="with --replace: take the newest backup of each claim, even from different runs"),
    _flag("-A", "--all-namespaces", text="with --claims: every namespace, each with its own BackupBank"),
    _mapping("namespace", "the namespace of the backed-up claims"),
    _mapping("class", "a StorageClass"),
    _mapping("type", "a volume type"),
    _mapping("zone", "an availability zone"),
)

_MAPPINGS = ("--map-namespace", "--map-class", "--map-type", "--map-zone")
_ACTIONS = ("--replace", "--undo", "--claims", "--reserve")
NEED_CLUSTER = (*_ACTIONS, "--map-namespace", "--map-class")

_NEEDS = {
    "--statefulset": ("--replace", "--undo"),
    "--selector": ("--replace", "--undo"),
    "--mixed-runs": ("--replace",),
    "--claims": ("--all",),
    "--reserve": ("--claim",),
    "--all-namespaces": ("--claims",),
    "--map-namespace": ("--claim", "--claims", "--replace"),
}
"""An option needs one of these."""
_OF_BACKUP = ("--as-of", "--site", "--tag", "--name", "--to-claim", "--type", "--zone", "--size-gib", *_MAPPINGS)
_EXCLUDES = {
    "--replace": ("--all", "--server"),
    "--undo": ("--all", "--server", *_OF_BACKUP),
    "--claims": ("--claim", "--server", "--name", "--to-claim", "--size-gib"),
    "--reserve": ("--all", "--server"),
    "--all-namespaces": ("--namespace",),
    "--statefulset": ("--claim", "--selector", "--to-claim"),
    "--selector": ("--claim", "--to-claim"),
}


def given(arguments: argparse.Namespace, *options: str) -> list[str]:
    """Returns those of these options that the command line has."""
    return [each for each in options if vars(arguments)[each[2:].replace("-", "_")]]


def check_claim_options(arguments: argparse.Namespace) -> None:
    """Raises InvalidSpec for options that do not go together."""
    for option in given(arguments, *_NEEDS):
        if not given(arguments, *_NEEDS[option]):
            raise InvalidSpec(f"{option} needs {' or '.join(_NEEDS[option])}")
    for option in given(arguments, *_EXCLUDES):
        if others := given(arguments, *_EXCLUDES[option]):
            raise InvalidSpec(f"{option} cannot be combined with {others[0]}")
    for option in _MAPPINGS:
        pairs = vars(arguments)[option[2:].replace("-", "_")]
        if twice := [old for old, new in pairs if dict(pairs)[old] != new]:
            raise InvalidSpec(f"{option} gives {twice[0]!r} two new names; give one")
    for action in given(arguments, *_ACTIONS):
        _check_subject(arguments, action)


def _check_subject(arguments: argparse.Namespace, action: str) -> None:
    has_claims, words = bool(given(arguments, "--claim", "--statefulset", "--selector")), arguments.volumes
    ways = "--claim NAME, --statefulset NAME or --selector LABELS"
    if arguments.undo:
        is_restore = len(words) == 1 and kind_and_name(words[0])[0] in (None, VOLUME_RESTORE)
        if has_claims == bool(words) or (words and not is_restore):
            raise InvalidSpec(f"--undo needs either one restore/NAME, or {ways}")
    elif words:
        raise InvalidSpec(f"{action} is for claims, not for {words[0]!r}; choose the backups with --as-of or --tag")
    elif arguments.replace and not has_claims:
        raise InvalidSpec(f"--replace needs {ways}")
    if fields := [
        name for name, _ in arguments.set if name.removeprefix("spec.").startswith(("source", "drill", "dry"))
    ]:
        raise InvalidSpec(f"--set {fields[0]} cannot be combined with {action}")
