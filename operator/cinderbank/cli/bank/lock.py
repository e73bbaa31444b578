"""The command `cinderbank bank lock`."""

import sys
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from cinderbank.bank.catalog import listing
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.metadata import state
from cinderbank.bank.object_lock.locks import lock_entire_backup, require_enabled
from cinderbank.bank.store.versions import as_versioned
from cinderbank.cli.bank.arguments import ALL_NAMESPACES, RUN_OR_NOT, ResultOptions, run_in_banks
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import DAMAGED, OK
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import Result
from cinderbank.errors import DataCorrupt, Forbidden

if TYPE_CHECKING:
    from cinderbank.cli.bank.all_banks import AllResults

_COLUMNS = "backupID volumeID lockedUntil problem"


@dataclass(frozen=True, kw_only=True)
class LockOptions(ResultOptions):
    dry_run: bool
    run: bool


@options(LockOptions, RUN_OR_NOT, ALL_NAMESPACES, *BANK_AND_OUTPUT)
def lock(arguments: LockOptions) -> int:
    """Reapply S3 Object Lock to this site's backups, as their commit records specify.

    Use this command after you have copied a bucket with a tool such as rclone. It
    locks the objects as they are, so run `cinderbank bank check --level full`
    first. It sends one request for each object of each backup. Without --run, it
    only shows what would be locked.

    The exit code is 1 if a backup could not be locked because it is damaged.

    Examples:
      cinderbank bank lock --bank bank.yaml --run
    """
    return run_in_banks(arguments, _lock_bank, partial(_print_all, arguments))


def _lock_bank(arguments: LockOptions) -> Result:
    rows = []
    with formats.ProgressBar() as bar, open_bank(arguments.bank, writes=arguments.run) as bank:
        store = as_versioned(bank.store)
        if arguments.run:
            bank.require_writable()
        keys = sorted(
            listing.list_backup_keys(bank.store, listing.BackupFilter(bank.site)), key=lambda key: key.backup_id
        )
        for number, key in enumerate(keys):
            bar.tell(100 * number / len(keys), key.backup_id)
            until = damage = None
            try:
                commit = state.read_live_commit(bank.store, *key)
                if (
                    commit is None
                    or commit.commit_record.lock is None
                    or commit.commit_record.lock.retention.until <= bank.now()
                ):
                    continue
                until = commit.commit_record.locked_until
                if arguments.run:
                    with suppress(Forbidden):  # credentials may set locks without reading the lock configuration
                        require_enabled(bank.store)
                    reader = BackupReader.of_commit(bank.store, *key.session, commit, bank.keys)
                    retention = commit.commit_record.lock.retention
                    lock_entire_backup(store, reader.manifest, reader.entries(), retention, bank.keys)
            except DataCorrupt as error:
                damage = error.message
            rows.append({"backupID": key.backup_id, "volumeID": key.volume_id, "lockedUntil": until, "problem": damage})
    if arguments.prints_own_table:
        formats.print_table(_COLUMNS, rows)
    if not rows and arguments.output != "json":
        print(f"no backup of site {bank.site} has a lock in its commit record", file=sys.stderr)
    if rows and not arguments.run:
        print("nothing was locked; add --run to do it", file=sys.stderr)
    return Result({"ran": arguments.run, "backups": rows}, DAMAGED if any(row["problem"] for row in rows) else OK)


def _print_all(arguments: LockOptions, results: AllResults) -> Result:
    if arguments.output != "json":
        formats.print_table(f"namespace {_COLUMNS}", results.rows("backups"))
    return Result({})
