"""The options of `cinderbank restore` that replace or reserve the volumes of PVCs, and their valid combinations."""

from __future__ import annotations

import argparse

from cinderbank.cli.command import Option, parse_pair
from cinderbank.client.cluster import split_kind_name
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_RESTORE


def _parse_mapping(given: str) -> tuple[str, str]:
    if not all(given.partition("=")):
        raise argparse.ArgumentTypeError(f"{given!r} is not OLD=NEW")
    return parse_pair(given)


def mapping_option(name: str, subject: str) -> Option:
    text = f"use another name for {subject}; can be repeated"
    return Option(f"--map-{name}", type=_parse_mapping, action="append", default=[], metavar="OLD=NEW", help=text)


def _flag(*names: str, text: str) -> Option:
    return Option(*names, action="store_true", help=text)


def _expand_all_pvcs(is_given: bool, arguments: argparse.Namespace) -> bool:
    if is_given:
        arguments.all = arguments.claims = True
    return is_given


MAPPING_OPTIONS = (
    mapping_option("namespace", "the namespace of the backed-up PVCs"),
    mapping_option("class", "a StorageClass"),
    mapping_option("type", "a volume type"),
    mapping_option("zone", "an availability zone"),
)
PVC_OPTIONS = (
    [
        Option(
            "--all-pvcs",
            action="store_true",
            resolve=_expand_all_pvcs,
            help="restore the volume of every PVC in the bank, and reserve it for that PVC (docs/disaster-recovery.md)",
        ),
        _flag("--claims", text="with --all: same as --all-pvcs"),
        _flag("--reserve", text="with --pvc: reserve the volume for the PVC, but do not create the PVC"),
        _flag("--replace", text="same as the rollback command: replace the volumes of existing PVCs"),
        _flag("--undo", text="same as rollback --undo: bind the PVCs to their retained volumes again"),
    ],
    Option("--statefulset", metavar="NAME", help="with --replace or --undo: select all PVCs of this StatefulSet"),
    Option("-l", "--selector", metavar="LABELS", help="with --replace or --undo: select the PVCs with these labels"),
    _flag(
        "--same-run",
        text="use the newest complete run of each policy, if it is at most two runs back and within the objective",
    ),
    _flag("--mixed-runs", text="use the newest backup of each volume, even from different runs; overrides --same-run"),
    _flag("-A", "--all-namespaces", text="with --all-pvcs: restore every namespace, each from its own BackupBank"),
    _flag("--skip-retired", text="with --all-pvcs: leave out the PVCs that later complete runs of their policy lack"),
    *MAPPING_OPTIONS,
)

_MAPPINGS = ("--map-namespace", "--map-class", "--map-type", "--map-zone")
_ACTIONS = ("--replace", "--undo", "--all-pvcs", "--reserve")
NEED_CLUSTER = (*_ACTIONS, "--map-namespace", "--map-class")

_NEEDS = {
    "--statefulset": ("--replace", "--undo"),
    "--selector": ("--replace", "--undo"),
    "--claims": ("--all",),
    "--reserve": ("--pvc",),
    "--all-namespaces": ("--all-pvcs",),
    "--skip-retired": ("--all-pvcs",),
    "--map-namespace": ("--pvc", "--all-pvcs", "--replace"),
}
"""Each key requires at least one of the listed options."""
_BACKUP_FLAGS = ("--as-of", "--site", "--tag", "--mixed-runs", "--same-run")
_VOLUME_FLAGS = ("--name", "--to-pvc", "--volume-type", "--availability-zone", "--size-gib", "--standby", *_MAPPINGS)
_EXCLUDES = {
    "--replace": ("--all-volumes", "--server"),
    "--undo": ("--all-volumes", "--server", *_BACKUP_FLAGS, *_VOLUME_FLAGS, "--delta", "--delta-from"),
    "--all-pvcs": ("--pvc", "--server", "--name", "--to-pvc", "--size-gib", "--delta-from"),
    "--reserve": ("--all-volumes", "--server"),
    "--mixed-runs": ("--server",),
    "--all-namespaces": ("--namespace",),
    "--statefulset": ("--pvc", "--selector", "--to-pvc"),
    "--selector": ("--pvc", "--to-pvc"),
}
_ATTRIBUTES = {
    "--pvc": "claim",
    "--to-pvc": "to_claim",
    "--all-volumes": "all",
    "--all-pvcs": "claims",
    "--volume-type": "type",
    "--availability-zone": "zone",
}
"""The options that have another name in the parsed arguments."""


def used_flags(arguments: argparse.Namespace, *options: str) -> list[str]:
    return [each for each in options if vars(arguments).get(_ATTRIBUTES.get(each, each[2:].replace("-", "_")))]


def label_of(option: str) -> str:
    """Return an option's name for an error message that must also suit `rollback`, which has no --replace."""
    return "a rollback" if option == "--replace" else option


def check_pvc_options(arguments: argparse.Namespace) -> None:
    for option in used_flags(arguments, *_EXCLUDES):  # first, so that an undo is never told to add --replace
        if others := used_flags(arguments, *_EXCLUDES[option]):
            raise InvalidSpec(f"{option} cannot be combined with {others[0]}")
    for option in used_flags(arguments, *_NEEDS):
        if not used_flags(arguments, *_NEEDS[option]):
            raise InvalidSpec(f"{option} needs {' or '.join(_NEEDS[option])}")
    check_mappings(arguments, *_MAPPINGS)
    for action in used_flags(arguments, *_ACTIONS):
        _check_pvc_selection(arguments, label_of(action))


def check_mappings(arguments: argparse.Namespace, *options: str) -> None:
    for option in used_flags(arguments, *options):
        pairs = vars(arguments)[option[2:].replace("-", "_")]
        if conflicts := [old for old, new in pairs if dict(pairs)[old] != new]:
            raise InvalidSpec(f"{option} gives {conflicts[0]!r} two new names; give one")


def _check_pvc_selection(arguments: argparse.Namespace, action: str) -> None:
    has_pvcs, names = bool(used_flags(arguments, "--pvc", "--statefulset", "--selector")), arguments.volumes
    selectors = "--pvc NAME, --statefulset NAME or --selector LABELS"
    if arguments.undo:
        is_restore = len(names) == 1 and split_kind_name(names[0])[0] in (None, VOLUME_RESTORE)
        if has_pvcs == bool(names) or (names and not is_restore):
            raise InvalidSpec(f"--undo needs either one restore/NAME, or {selectors}")
    elif names:
        raise InvalidSpec(f"{action} is for PVCs, not for {names[0]!r}; select the backups with --as-of or --tag")
    elif arguments.replace and not has_pvcs:
        raise InvalidSpec(f"{action} needs {selectors}")
    if fields := [key for key, _ in arguments.set if key.removeprefix("spec.").startswith(("source", "drill", "dry"))]:
        raise InvalidSpec(f"--set {fields[0]} cannot be combined with {action}")
