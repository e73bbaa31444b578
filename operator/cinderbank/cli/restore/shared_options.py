"""The options that `restore` and `rollback` share, and the rules from which their checks are built."""

import argparse
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.command import SITE_NAME, Option, int_arg, keeping_text, pair_option, parse_pair
from cinderbank.cli.option_types import CommandOptions, Pairs, first_given
from cinderbank.cli.time_options import AS_OF_HELP, read_as_of
from cinderbank.client.run_specs import STANDBY_MODES
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector


def _parse_mapping(given: str) -> tuple[str, str]:
    if not all(given.partition("=")):
        raise argparse.ArgumentTypeError(f"{given!r} is not OLD=NEW")
    return parse_pair(given)


def mapping_option(name: str, subject: str) -> Option:
    text = f"use another name for {subject}; can be repeated"
    return Option(f"--map-{name}", type=_parse_mapping, action="append", default=[], metavar="OLD=NEW", help=text)


MAPPING_OPTIONS = (
    mapping_option("namespace", "the namespace of the backed-up PVCs"),
    mapping_option("class", "a StorageClass"),
    mapping_option("type", "a volume type"),
    mapping_option("zone", "an availability zone"),
)
BACKUP_OPTIONS = (
    Option("--as-of", action=keeping_text(read_as_of), metavar="TIME", help=AS_OF_HELP),
    Option("--site", type=SITE_NAME, help="use only backups that this site wrote"),
    pair_option("--tag", "NAME=VALUE", "use only backups with this tag"),
)
VOLUME_OPTIONS = (
    Option("--name", help="name of the new volume (default: the original name)"),
    Option("--volume-type", metavar="TYPE", help="volume type of the new volumes"),
    Option("--availability-zone", metavar="ZONE", help="availability zone of the new volumes"),
    Option("--size-gib", type=int_arg(1, 1 << 24), metavar="GIB", help="size of the new volumes"),
    Option(
        "--standby",
        choices=tuple(STANDBY_MODES),
        help="auto takes standby volumes (default), never leaves them alone, as-is takes them without the bank",
    ),
    Option("--delta", action="store_true", help="clone the old volume, and download only what differs (docs/delta.md)"),
    Option("--delta-from", metavar="VOLUME", help="like --delta, but clone the volume with this name or ID"),
)


@dataclass(frozen=True, kw_only=True)
class MappingOptions(CommandOptions):
    map_namespace: Pairs = ()
    map_class: Pairs
    map_type: Pairs
    map_zone: Pairs

    @property
    def mapping_flags(self) -> dict[str, Pairs]:
        return {
            "--map-namespace": self.map_namespace,
            "--map-class": self.map_class,
            "--map-type": self.map_type,
            "--map-zone": self.map_zone,
        }


@dataclass(frozen=True, kw_only=True)
class NewVolumeOptions(BackendOptions, MappingOptions):
    """Selects backups, and describes the volumes that are made from them."""

    pvc: list[str]
    as_of: datetime | None
    as_of_text: str | None = None
    """--as-of as the user typed it."""
    site: str | None
    tag: Pairs
    mixed_runs: bool
    to_pvc: str | None
    name: str | None
    volume_type: str | None
    availability_zone: str | None
    size_gib: int | None
    standby: str | None
    delta: bool
    delta_from: str | None
    set: Pairs

    @property
    def kubernetes_flags(self) -> dict[str, object]:
        return {"--pvc": self.pvc, "--to-pvc": self.to_pvc, **super().kubernetes_flags}

    @property
    def wanted_backups(self) -> BackupSelector:
        return BackupSelector(site=self.site, tags=dict(self.tag), as_of=self.as_of)

    @property
    def is_without_bank(self) -> bool:
        return self.standby == "as-is"


def refuse_combination(option: str, others: Mapping[str, object]) -> None:
    if other := first_given(others):
        raise InvalidSpec(f"{option} cannot be combined with {other}")


def refuse_two_new_names(mappings: Mapping[str, Pairs]) -> None:
    for option, pairs in mappings.items():
        if conflicts := [old for old, new in pairs if dict(pairs)[old] != new]:
            raise InvalidSpec(f"{option} gives {conflicts[0]!r} two new names; give one")


def refuse_volume_names(action: str, names: Sequence[str]) -> None:
    if names:
        raise InvalidSpec(f"{action} is for PVCs, not for {names[0]!r}; select the backups with --as-of or --tag")


def refuse_planned_fields(action: str, overrides: Pairs) -> None:
    """Refuse --set for the source, a drill and a dry run, because the plan for the PVCs decides those."""
    for field, _ in overrides:
        if field.removeprefix("spec.").startswith(("source", "drill", "dry")):
            raise InvalidSpec(f"--set {field} cannot be combined with {action}")
