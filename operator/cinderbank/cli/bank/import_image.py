"""The command `cinderbank bank import`."""

import argparse
import re
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.verify.store_check import require_consistent_store
from cinderbank.cli.backup_lookup import OBJECT_PREFIXES, PVC_PREFIXES
from cinderbank.cli.bank.import_owner import OWNER, OWNER_VARIABLE, default_owner
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.command import BANK_AND_OUTPUT, CONFIRMATION, Option, options, pair_option
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.option_types import ConfirmOptions, OutputOptions, Pairs
from cinderbank.cli.output import formats
from cinderbank.errors import InvalidSpec
from cinderbank.facts import TransferProgress
from cinderbank.ports.bank import UnreadableBackup
from cinderbank.runs.image_format import REFUSED_AS_RAW
from cinderbank.runs.volume_properties import is_restored_property
from cinderbank.system.process import SystemClock, UlidGenerator, keep_freed_memory
from cinderbank.transfer.disk_import.backup import ImportSpec, run_import
from cinderbank.transfer.disk_import.boot_settings import boot_warnings, inherit_boot_settings, last_import
from cinderbank.transfer.disk_import.image_formats import FORMATS
from cinderbank.transfer.disk_import.inspection import MAX_DISK_BYTES
from cinderbank.transfer.disk_import.local_disk import LocalDisk, open_disk
from cinderbank.transfer.progress import ProgressMeter

MAX_TEXT_LENGTH = 255
"""Cinder's limit for a name, a description or a metadata value, in characters."""
MAX_PAIRS = 32


def _parse_text(given: str) -> str:
    if len(given) > MAX_TEXT_LENGTH or not given.isprintable():
        raise argparse.ArgumentTypeError(
            f"{given[:300]!r} is not printable text of at most {MAX_TEXT_LENGTH} characters"
        )
    return given


def _parse_name(given: str) -> str:
    if not _parse_text(given) or given != given.strip():
        raise argparse.ArgumentTypeError(f"{given!r} is empty, or begins or ends with a space")
    if layout.is_uuid(given.lower()) or layout.is_backup_id(given):
        raise argparse.ArgumentTypeError(f"other commands would mistake {given!r} for an ID; add a word to it")
    if given.startswith(PVC_PREFIXES + OBJECT_PREFIXES):
        kind = given.partition("/")[0]
        raise argparse.ArgumentTypeError(
            f"{given!r} begins with {kind}/, so other commands would take it for a Kubernetes object; write {kind}- instead"
        )
    return given


def _parse_size_bytes(given: str) -> int:
    found = re.fullmatch("([0-9]{1,19})(?:([KMGT])(?:I|IB)?)?", given.upper())
    size_bytes = int(found[1]) << 10 * " KMGT".index(found[2] or " ") if found else 0
    if not 0 < size_bytes <= MAX_DISK_BYTES:
        raise argparse.ArgumentTypeError(
            f"{given!r} is not a size from 1 byte to 1024TiB; give bytes, or a whole number with KiB, MiB, GiB or TiB"
        )
    return size_bytes


@dataclass(frozen=True, kw_only=True)
class ImportOptions(BankOptions, ConfirmOptions, OutputOptions):
    file: str
    name: str
    format: str | None
    size: int | None
    allow_incomplete: bool
    bootable: bool
    image_property: Pairs
    reset_boot_settings: bool
    tag: Pairs
    description: str
    owner: str | None
    full: bool
    related_to: str | None


@options(
    ImportOptions,
    Option("file", metavar="FILE", help="a disk image or a block device, or - for stdin"),
    Option("--name", type=_parse_name, required=True, help="the name of the volume, by which it is restored"),
    Option("--format", choices=FORMATS, help="format of FILE; required if it looks like anything but a raw disk"),
    Option("--size", type=_parse_size_bytes, help="the exact length of stdin or a pipe, in bytes or such as 20GiB"),
    Option("--allow-incomplete", action="store_true", help="accept a file that may be only part of the current disk"),
    Option("--bootable", action="store_true", help="restore it as a bootable volume"),
    pair_option(
        "--image-property", "NAME=VALUE", "give the restored volume this property, such as hw_firmware_type=uefi"
    ),
    Option(
        "--reset-boot-settings",
        action="store_true",
        help="do not keep --bootable and the image properties of the last import",
    ),
    pair_option("--tag", "NAME=VALUE", "store this tag with the backup"),
    Option("--description", type=_parse_text, default="", metavar="TEXT", help="store this text with the backup"),
    Option(
        "--owner",
        type=OWNER,
        help=f"continue the imports of this owner, as shown by `bank show` (default: {OWNER_VARIABLE}, or this host)",
    ),
    Option("--full", action="store_true", help="create a full backup instead of an incremental one"),
    Option(
        "--related-to",
        type=_parse_name,
        metavar="NAME",
        help="let the first import of this disk reuse the data of the import NAME, such as a clone of the same image",
    ),
    CONFIRMATION,
    *BANK_AND_OUTPUT,
)
def import_image(arguments: ImportOptions) -> int:
    """Store a disk image, a block device or stdin as a backup.

    Any site can restore the backup as a Cinder volume. Repeated imports with the
    same name on the same host are incremental, and keep the boot settings. Holes in
    sparse files are not read. The format is never guessed, and all formats except
    raw need qemu-img and qemu-nbd. See docs/import.md.

    The exit code is 1 if the disk was stored, but may be incomplete: a partition ends
    beyond it, it is one part of a split disk, it has a snapshot, or it is mounted.

    Examples:
      cinderbank bank import disk.img --name web --bank ./backups
      cinderbank bank import web.vmdk --format vmdk --name web --bootable --image-property hw_firmware_type=uefi
      ssh old-host cat /dev/sdb | cinderbank bank import - --size 500GiB --name data
    """
    spec = _build_spec(arguments)
    keep_freed_memory()
    # The disk is opened first, so that invalid input does not create a bank.
    with (
        _interrupt_on_sigterm(),
        open_disk(
            arguments.file, arguments.format, arguments.size, allows_incomplete=arguments.allow_incomplete
        ) as disk,
    ):
        if disk.is_in_use:
            formats.say(
                f"Warning: {arguments.file} is mounted or in use. If anything writes to it during the import, the backup"
                " is not consistent; unmount it, or import a snapshot."
            )
        _warn(*disk.warnings)
        row: dict[str, Any] = {"name": spec.name, "owner": spec.owner, "volumeID": spec.volume_id}
        row |= {"sizeBytes": disk.size_bytes, "bootable": spec.bootable}
        if arguments.dry_run:
            _warn(*boot_warnings(spec, disk))
            formats.print_result(
                arguments.output, {"backups": [], "plan": [row]}, "name owner volumeID sizeBytes", [row]
            )
            formats.say("nothing was imported, and the bank was not opened, so the plan omits earlier boot settings")
            return _exit_code(disk)
        stored = _import_disk(spec, disk, arguments)
    backup = stored.description
    row = {"backupID": backup.backup_id, "bankID": stored.bank_id, "site": backup.site, **row, "baseID": backup.base_id}
    row |= {"storedBytes": backup.stored_bytes, "sharedBytes": backup.reused_bytes, "zeroBytes": stored.zero_bytes}
    row |= {"encrypted": stored.hash_key is not None, "contentHash": backup.content_hash, "bootable": backup.bootable}
    columns = "backupID name owner sizeBytes storedBytes sharedBytes zeroBytes"
    formats.print_result(arguments.output, {"backups": [row]}, columns, [row])
    if backup.content_format in REFUSED_AS_RAW:
        formats.say(
            f"Warning: the stored bytes look like a {backup.content_format} image. A restored volume holds that file, not"
            " the disk in it, and Cinder accepts it only with some transports (docs/transport.md)."
        )
    return _exit_code(disk)


def _exit_code(disk: LocalDisk) -> int:
    if not disk.is_incomplete:
        return OK
    formats.say(
        "This may not be the whole, current disk, so its backup may lack data. If the warning does not apply, or you"
        " accept that, add --allow-incomplete."
    )
    return FAILED


def _build_spec(arguments: ImportOptions) -> ImportSpec:
    tags, properties = (_read_pairs("--tag", arguments.tag), _read_pairs("--image-property", arguments.image_property))
    if reserved := [name for name in tags if name.startswith("cinderbank.io/")]:
        raise InvalidSpec(f"--tag {reserved[0]}: the prefix cinderbank.io/ is reserved; choose another name")
    if bad := [name for name in properties if not is_restored_property(name)]:
        raise InvalidSpec(
            f"--image-property {bad[0]!r} cannot be set on a restored volume: it refers to a key or a signature, or has"
            " other characters than letters, digits, spaces and _:./-"
        )
    owner, incremental = arguments.owner or default_owner(), not arguments.full
    if arguments.related_to and arguments.full:
        raise InvalidSpec(f"--full reuses no data, also none of --related-to {arguments.related_to}; omit one of them")
    spec = ImportSpec(owner, arguments.name, arguments.description, arguments.bootable, properties, tags, incremental)
    return replace(spec, related_to=arguments.related_to or "")


def _read_pairs(option: str, given: Pairs) -> dict[str, str]:
    if len(given) > MAX_PAIRS:
        raise InvalidSpec(f"{option} is given {len(given)} times; at most {MAX_PAIRS} are stored")
    try:
        return {_parse_text(name): _parse_text(value) for name, value in given}
    except argparse.ArgumentTypeError as error:
        raise InvalidSpec(f"{option}: {error}") from None


def _import_disk(spec: ImportSpec, disk: LocalDisk, arguments: ImportOptions) -> Manifest:
    def show_progress(progress: TransferProgress) -> None:
        bar.show_bytes(progress.bytes_processed, progress.bytes_total)

    with open_bank(arguments.bank, writes=True, creates=True) as bank, formats.ProgressBar() as bar:
        bank.require_writable()
        if spec.related_to:
            _require_relative(spec, bank)
        if not arguments.reset_boot_settings:
            spec = _with_last_boot_settings(spec, bank)
        _warn(*boot_warnings(spec, disk))
        require_consistent_store(bank)
        backup_id = UlidGenerator(SystemClock()).mint_backup_id()
        return run_import(spec, disk, bank, backup_id, ProgressMeter(disk.size_bytes, show_progress))


def _require_relative(spec: ImportSpec, bank: StoredBank) -> None:
    """Refuse a --related-to that can have no effect, unless the disk has its own imports to build on."""
    if last_import(bank, spec.volume_id) is not None:
        return
    if not bank.has_families:
        raise InvalidSpec(
            f"--related-to {spec.related_to}: this bank has no families; set `families: true` in the bank configuration"
            " file (docs/banks.md#enable-families-in-an-older-bank)"
        )
    if last_import(bank, spec.volume_id_of(spec.related_to)) is None:
        raise InvalidSpec(
            f"--related-to {spec.related_to}: site {bank.site} has no import of that name by {spec.owner}; import that"
            " disk first, or omit the option"
        )


def _with_last_boot_settings(spec: ImportSpec, bank: StoredBank) -> ImportSpec:
    last = last_import(bank, spec.volume_id)
    if last is None:
        return spec
    if isinstance(last, UnreadableBackup):
        _warn(f"the last import cannot be read ({last.reason}), so only the boot settings that you give now apply")
        return spec
    merged = inherit_boot_settings(spec, last.about)
    if len(merged.image_properties) > MAX_PAIRS:
        raise InvalidSpec(
            f"--image-property: with those of the last import there are {len(merged.image_properties)} properties, and at"
            f" most {MAX_PAIRS} are stored; add --reset-boot-settings"
        )
    kept = ["bootable"] if merged.bootable and not spec.bootable else []
    kept += [f"{name}={value}" for name, value in merged.image_properties.items() if name not in spec.image_properties]
    if kept:
        formats.say(
            f"Keeping the boot settings of the last import: {', '.join(kept)}. --reset-boot-settings drops them."
        )
    return merged


def _warn(*warnings: str) -> None:
    for warning in warnings:
        formats.say(f"Warning: {warning}.")


@contextmanager
def _interrupt_on_sigterm() -> Iterator[None]:
    """Within the block SIGTERM acts like Ctrl-C, so that the session is discarded."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    previous_handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, previous_handler)
