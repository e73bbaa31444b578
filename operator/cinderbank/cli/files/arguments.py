"""The options and helpers with which `cinderbank files` selects a backup, a file system and paths."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from cinderbank.cli.backup_lookup import BACKUP_HELP, LOOKUP_OPTIONS, LookupOptions, open_named_backup
from cinderbank.cli.command import Option
from cinderbank.cli.option_types import OutputOptions
from cinderbank.errors import InvalidSpec
from cinderbank.file_restore.filesystems import GuestVolume, open_guest_volume
from cinderbank.file_restore.guestfish import require_guestfish

SOURCE = (
    Option(
        "words",
        nargs="*",
        metavar="VOLUME PATH",
        help=f"first the {BACKUP_HELP}; then paths from the root of its file system",
    ),
    Option("--pvc", metavar="[NAMESPACE/]NAME", help="read the backup of this PVC instead of VOLUME"),
    Option(
        "--file-system",
        metavar="NAME",
        help="file system to read, such as sda2, vg/root or a label (default: the largest)",
    ),
    *LOOKUP_OPTIONS,
)


@dataclass(frozen=True, kw_only=True)
class SourceOptions(LookupOptions, OutputOptions):
    words: list[str]
    pvc: str | None
    file_system: str | None


def source_and_paths(arguments: SourceOptions) -> tuple[str, list[bytes]]:
    """Split the arguments into the volume, backup or PVC to read, and the paths in it. Raises InvalidSpec."""
    operands = [f"claim/{arguments.pvc}", *arguments.words] if arguments.pvc else arguments.words
    if not operands:
        raise InvalidSpec("name a volume, a backup or a --pvc; `cinderbank bank list` lists the backups")
    return operands[0], list(map(os.fsencode, operands[1:]))


@contextmanager
def open_volume(source: str, arguments: SourceOptions) -> Iterator[tuple[GuestVolume, str]]:
    """Open a backup in libguestfs, and yield it with its ID. Raises as `open_named_backup` and `open_guest_volume`."""
    require_guestfish()
    with open_named_backup(source, arguments) as (bank, reader):
        if sys.stderr.isatty():
            print("Starting libguestfs, which takes up to a minute without KVM.", file=sys.stderr)
        with open_guest_volume(bank, reader) as volume:
            yield volume, reader.manifest.description.backup_id


def mount(volume: GuestVolume, arguments: SourceOptions) -> None:
    """Mount the selected file system. Without --file-system, also print the others, which may have the wanted file."""
    chosen = volume.mount(arguments.file_system)
    if chosen.caveat:
        print(chosen.caveat, file=sys.stderr)
    others = [each for each in volume.file_systems if each != chosen and each.type not in ("", "swap", "LVM2_member")]
    if others and arguments.file_system is None:
        print(f"Reading {chosen}. --file-system chooses another: {', '.join(map(str, others))}.", file=sys.stderr)
