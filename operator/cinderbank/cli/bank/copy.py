"""The command `cinderbank bank copy`."""

import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.listing import BackupFilter
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import map_parallel
from cinderbank.bank.verify.store_check import require_consistent_store
from cinderbank.cli.bank.arguments import ALL_NAMESPACES, BACKUP_ID, ResultOptions, run_in_banks
from cinderbank.cli.bank_config.file import BankFile, open_backup, open_bank, open_bank_in, open_store
from cinderbank.cli.bank_config.location import BankPlace, resolve_bank_place
from cinderbank.cli.bank_config.namespace_banks import find_target_banks
from cinderbank.cli.command import BANK_AND_OUTPUT, CONFIRMATION, SITE_NAME, Option, options
from cinderbank.cli.exit_codes import DATA, OK, exit_code
from cinderbank.cli.option_types import ConfirmOptions
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import Result
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId, TransferProgress
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.opening import Store
from cinderbank.system.process import SystemClock, UlidGenerator
from cinderbank.text.size_format import format_binary_size
from cinderbank.transfer.copy import require_copyable, require_plain_allowed, require_same_site, run_copy
from cinderbank.transfer.progress import ProgressMeter

if TYPE_CHECKING:
    from cinderbank.cli.bank.all_banks import AllResults

_COLUMNS = "backupID site volumeID sizeBytes storedBytes sharedBytes copyID"
_PLAN_COLUMNS = "backupID site volumeID sizeBytes"
_NOTHING_COPIED = "nothing was copied, and the target bank was not opened"
_REFUSALS_OF_A_BACKUP = ("CopySiteMismatch", "CopyWouldBePlain", "BankPlainBackup")
"""Unlike the other errors of a bank, these need not apply to its next backup."""


@dataclass(frozen=True, kw_only=True)
class CopyOptions(ResultOptions, ConfirmOptions):
    backup: list[BackupId]
    site: str | None
    to: BankPlace
    create: bool
    allow_plain: bool
    new_id: bool
    bucket_time: datetime | None
    has_two_banks: ClassVar[bool] = True


@options(
    CopyOptions,
    Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", nargs="*", help="ID of a backup; needed without -A"),
    Option(
        "--site",
        type=SITE_NAME,
        help="site that wrote the backup; needed when several sites have this ID. With -A, copy only its backups",
    ),
    Option("--from", dest="bank", metavar="BANK", help="the source bank; the same as --bank"),
    Option("--to", resolve=resolve_bank_place, required=True, metavar="BANK", help="the target bank"),
    Option(
        "--create",
        action="store_true",
        help="create a bank if there is none at --to; an empty directory needs no such option",
    ),
    Option(
        "--allow-plain",
        action="store_true",
        help="allow copying encrypted backups into an unencrypted bank, where they can be read without a key",
    ),
    Option(
        "--new-id",
        action="store_true",
        help="give each copy a new ID: needed when the backup was deleted or interrupted in the target bank",
    ),
    CONFIRMATION,
    BUCKET_TIME,
    ALL_NAMESPACES,
    *BANK_AND_OUTPUT,
)
def copy(arguments: CopyOptions) -> int:
    """Copy complete backups into another bank.

    The copies are encrypted with the keys of the target bank. A copy belongs to the
    site that wrote the backup, so the target must be configured with that site. A
    directory does not need a site.

    Existing copies are compared instead of being copied again, and interrupted
    copies are resumed. The exit code is 0 if all backups are copied.

    With --all-namespaces, it copies all backups of each namespace. --to is then a
    ClusterBackupBank, or a location that gets a folder for each namespace.

    Examples:
      cinderbank bank copy 01JD8X4V7Q2M5N9R3T6W0YZABC --from bank.yaml --to offsite.yaml
      cinderbank bank copy -A --from cluster --to offsite
    """
    if arguments.all_namespaces:
        return _copy_all_banks(arguments)
    if not arguments.backup:
        raise InvalidSpec("name the backups to copy; `cinderbank bank list` shows their IDs")
    return run_in_banks(arguments, _plan_copies if arguments.dry_run else _copy_named)


def _copy_named(arguments: CopyOptions) -> Result:
    with (
        open_bank(arguments.bank, writes=True, at=arguments.bucket_time) as source,
        open_store(arguments.to) as (file, store),
    ):
        # Everything is checked first, so that nothing is created or copied when one backup is refused.
        originals = _read_manifests(source, arguments)
        sites = dict.fromkeys(it.description.site for it in originals)
        targets = {site: _open_target(file, store, site, originals, arguments) for site in sites}
        for site, target in targets.items():
            require_copyable(site, source, target)
        for target in targets.values():
            require_consistent_store(target)
        copied = [_copy_backup(it.description, source, targets[it.description.site], arguments) for it in originals]
    if arguments.prints_own_table:
        formats.print_table(_COLUMNS, copied)
    return Result({"backups": copied})


def _copy_all_banks(arguments: CopyOptions) -> int:
    if arguments.backup or arguments.new_id:
        raise InvalidSpec(
            "--all-namespaces copies all backups, and keeps their IDs; to choose backups or use --new-id, name their"
            " bank with --namespace"
        )
    if arguments.dry_run:
        return run_in_banks(arguments, _plan_copies, partial(_print_all, arguments))
    targets = find_target_banks(arguments.to, creates=arguments.create)

    def copy_bank(own: CopyOptions) -> Result:
        assert own.namespace is not None
        return _copy_bank(replace(own, to=targets.place_of(own.namespace), create=own.create or targets.is_prepared))

    return run_in_banks(arguments, copy_bank, partial(_print_all, arguments))


def _copy_bank(arguments: CopyOptions) -> Result:
    """Copy all backups of one bank, oldest first. One that can never be copied does not hold up the newer ones."""
    copied = []
    failed = []
    code = OK
    targets: dict[str, StoredBank] = {}
    with (
        open_bank(arguments.bank, writes=True, at=arguments.bucket_time) as source,
        open_store(arguments.to) as (file, store),
    ):
        for site, backup_id, volume_id in list(listing.list_backup_keys(source.store, BackupFilter(arguments.site))):
            try:
                if state.read_live_commit(source.store, site, backup_id, volume_id) is None:
                    continue  # it has failed, or retention has deleted it since the listing
                original = open_backup(source, backup_id, site).manifest
                if site not in targets:
                    target = _open_target(file, store, site, [original], arguments)
                    require_copyable(site, source, target)
                    require_consistent_store(target)
                    targets[site] = target
                copied.append(_copy_backup(original.description, source, targets[site], arguments))
            except CinderbankError as error:
                if not isinstance(error, DataCorrupt | SourceGone) and error.reason not in _REFUSALS_OF_A_BACKUP:
                    raise
                formats.say(f"backup {backup_id} was not copied: {error.reason}: {error.message}")
                failed.append({"backupID": backup_id, "site": site, "reason": error.reason, "message": error.message})
                code = code or exit_code(error)
    return Result({"backups": copied, "failed": failed}, code)


def _print_all(arguments: CopyOptions, results: AllResults) -> Result:
    columns, key = (_PLAN_COLUMNS, "plan") if arguments.dry_run else (_COLUMNS, "backups")
    if arguments.output != "json":
        formats.print_table(f"namespace {columns}", results.rows(key))
    if arguments.dry_run:
        print(_NOTHING_COPIED, file=sys.stderr)
    if arguments.site and not results.rows(key):
        print(f"no backup of site {arguments.site} was found", file=sys.stderr)
        return Result({}, DATA)
    return Result({})


def _read_manifests(source: StoredBank, arguments: CopyOptions) -> list[Manifest]:
    return map_parallel(lambda backup_id: open_backup(source, backup_id, arguments.site).manifest, arguments.backup)


def _with_default_site(file: BankFile, site: str) -> BankFile:
    """Set `site` for a directory bank that has none configured. File permissions do not distinguish sites."""
    has_no_site = file.directory is not None and "site" not in file.model_fields_set
    return file.model_copy(update={"site": site}) if has_no_site else file


def _open_target(
    file: BankFile, store: Store, site: str, originals: Sequence[Manifest], arguments: CopyOptions
) -> StoredBank:
    """Open the target bank for the backups of `site`. A new bank is created only if it would accept all `originals`."""
    try:
        return open_bank_in(_with_default_site(file, site), store, writes=True, creates=False)
    except InvalidSpec as error:
        creates = arguments.create or (isinstance(store, FilesystemStore) and os.path.isdir(store.path))
        if error.reason != "BankNotFound" or not creates:
            raise
    for original in originals:
        planned = _with_default_site(file, original.description.site).bank(store, writes=True)
        require_same_site(original.description.site, planned)
        if not planned.keks:
            require_plain_allowed(original, planned, allow_plain=arguments.allow_plain)
    return open_bank_in(_with_default_site(file, site), store, writes=True, creates=True)


def _plan_copies(arguments: CopyOptions) -> Result:
    with open_bank(arguments.bank, at=arguments.bucket_time) as source:
        found: Sequence[listing.CatalogEntry | BackupDescription]
        if arguments.all_namespaces:
            found = list(listing.list_oldest_first(source.store, BackupFilter(arguments.site)))
        else:
            found = [each.description for each in _read_manifests(source, arguments)]
    rows = [
        {"backupID": it.backup_id, "site": it.site, "volumeID": it.volume_id, "sizeBytes": it.size_bytes}
        for it in found
    ]
    if arguments.prints_own_table:
        formats.print_table(_PLAN_COLUMNS, rows)
    if not arguments.all_namespaces:
        print(_NOTHING_COPIED, file=sys.stderr)
    return Result({"backups": [], "plan": rows})


def _copy_backup(
    backup: BackupDescription, source: StoredBank, target: StoredBank, arguments: CopyOptions
) -> dict[str, Any]:
    def show_progress(progress: TransferProgress) -> None:
        percent = 100 * progress.bytes_processed / progress.bytes_total
        rate = format_binary_size(int(progress.rate_bytes_per_second))
        bar.tell(percent, f"{backup.backup_id}  {rate}/s" if progress.rate_bytes_per_second else backup.backup_id)

    copy_id = UlidGenerator(SystemClock()).mint_backup_id() if arguments.new_id else backup.backup_id
    transfer = CopyTransfer(backup.site, backup.backup_id, BackupId(copy_id), backup.size_bytes, arguments.allow_plain)
    with formats.ProgressBar() as bar:
        manifest = run_copy(transfer, source, target, ProgressMeter(backup.size_bytes, show_progress))
    return {
        "backupID": backup.backup_id,
        "copyID": manifest.description.backup_id,
        "bankID": manifest.bank_id,
        "site": backup.site,
        "volumeID": backup.volume_id,
        "sizeBytes": manifest.description.size_bytes,
        "storedBytes": manifest.description.stored_bytes,
        "sharedBytes": manifest.description.reused_bytes,
        "encrypted": manifest.hash_key is not None,
        "contentHash": manifest.description.content_hash,
    }
