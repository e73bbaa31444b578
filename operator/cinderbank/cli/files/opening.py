"""Opens the backup that `cinderbank files` reads: directly from the bank if possible, or else through a Pod."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from cinderbank.cli.backup_lookup import PVC_PREFIXES, open_named_backup
from cinderbank.cli.bank_config.file import open_store
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.files.options import SourceOptions
from cinderbank.cli.option_types import first_given
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.file_restore.filesystems import GuestVolume, open_guest_volume
from cinderbank.file_restore.guestfish import has_guestfish, require_guestfish
from cinderbank.file_restore.tree import FileTree


class OpenFiles(NamedTuple):
    tree: FileTree
    backup_id: str
    file_system: str | None = None
    """None for the volume of a Pod."""


@contextmanager
def open_files(source: str, arguments: SourceOptions) -> Iterator[OpenFiles]:
    """Yield the selected file system of a backup. Raises CinderbankError."""
    bank = arguments.bank
    if isinstance(bank, ClusterBank) and _needs_pod(source, bank, arguments):
        from cinderbank.cli.files.in_pod import open_in_pod  # the Kubernetes client takes a second to load

        with open_in_pod(source, bank, arguments) as (files, backup_id):
            yield OpenFiles(files, backup_id)
    else:
        with open_volume(source, arguments) as (volume, backup_id):
            yield OpenFiles(volume, backup_id, _mount(volume, arguments))


def _needs_pod(source: str, bank: ClusterBank, arguments: SourceOptions) -> bool:
    if first_given(arguments.pod_flags):
        return True
    if first_given(arguments.direct_flags):
        return False
    # Only a PVC is sure to be mountable. A volume may have partitions, so its owner is told to install guestfish.
    is_pvc = source.startswith(PVC_PREFIXES)
    if is_pvc and not has_guestfish():
        return True
    try:
        with open_store(bank):
            return False
    except Forbidden:  # the user may not read the bank's Secrets
        return True
    except InvalidSpec as error:
        # A bank with a web identity has no S3 keys to read. Opening the bank reports any other error.
        return is_pvc and error.reason == "CredentialsMissing"


@contextmanager
def open_volume(source: str, arguments: SourceOptions) -> Iterator[tuple[GuestVolume, str]]:
    """Open a backup in libguestfs, and yield it with its ID. Raises as `open_named_backup` and `open_guest_volume`."""
    require_guestfish()
    with open_named_backup(source, arguments) as (bank, reader):
        if sys.stderr.isatty():
            print("Starting libguestfs, which takes up to a minute without KVM.", file=sys.stderr)
        with open_guest_volume(bank, reader) as volume:
            yield volume, reader.manifest.description.backup_id


def _mount(volume: GuestVolume, arguments: SourceOptions) -> str:
    """Mount the selected file system, and return its name. Without --file-system, also print the others, which may have
    the wanted file."""
    chosen = volume.mount(arguments.file_system)
    if chosen.caveat:
        print(chosen.caveat, file=sys.stderr)
    others = [each for each in volume.file_systems if each != chosen and each.type not in ("", "swap", "LVM2_member")]
    if others and arguments.file_system is None:
        print(f"Reading {chosen}. --file-system chooses another: {', '.join(map(str, others))}.", file=sys.stderr)
    return chosen.name
