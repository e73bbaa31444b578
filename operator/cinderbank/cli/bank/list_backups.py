"""The command `cinderbank bank list`."""

import sys
from collections.abc import Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import chain, islice
from typing import TYPE_CHECKING

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.listing import CatalogEntry
from cinderbank.bank.metadata import damage_reports
from cinderbank.bank.metadata.damage_reports import Damage
from cinderbank.bank.store.interface import run_parallel
from cinderbank.cli.bank.arguments import ALL_NAMESPACES, FILTER, FilterOptions, build_filters, run_in_banks
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, int_arg, options
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import Result
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.client.catalog.from_bank import read_backup
from cinderbank.client.catalog.restored_volumes import describe_restore_origin, with_json_origin
from cinderbank.lineage import SERVER_ID_TAG, SERVER_NAME_TAG

if TYPE_CHECKING:
    from cinderbank.cli.bank.all_banks import AllResults

DEFAULT_LIMIT = 100
_COLUMNS = "backupID begun site volumeID sizeBytes storedBytes state name claim"


@dataclass(frozen=True, kw_only=True)
class ListOptions(FilterOptions):
    limit: int
    bucket_time: datetime | None


@options(
    ListOptions,
    *FILTER,
    Option(
        "--limit",
        type=int_arg(1, 1_000_000),
        default=DEFAULT_LIMIT,
        metavar="N",
        help=f"maximum number of backups of each bank, newest first (default: {DEFAULT_LIMIT})",
    ),
    BUCKET_TIME,
    ALL_NAMESPACES,
    *BANK_AND_OUTPUT,
)
def list_backups(arguments: ListOptions) -> int:
    """List the backups of all sites, newest first.

    STATE is Degraded if a check has found damage. The volume, PVC and server
    names of encrypted backups are shown only if you have the encryption key.

    Examples:
      cinderbank bank list --bank ./backups
      cinderbank bank list --volume db --since "7 days ago" -o json
      cinderbank bank list -A --bank cluster
    """
    return run_in_banks(arguments, _list_bank, partial(_print_all, arguments))


def _list_bank(arguments: ListOptions) -> Result:
    with open_bank(arguments.bank, at=arguments.bucket_time) as bank:
        damage = damage_reports.known_damage(bank.store, here=bank.site, skips_unreadable=True)
        filters = build_filters(arguments, bank)
        now = bank.now()
        pages = [listing.list_newest_first(bank.store, arguments.limit, each, now) for each in filters]
        newest = [entry for page, _ in pages for entry in page]
        newest.sort(key=lambda each: listing.start_rank(each.backup_id, each.committed_at, now), reverse=True)
        found = newest[: arguments.limit]
        more = len(newest) > arguments.limit or any(it for _, it in pages)
        rows = _read_rows(bank, found, damage)
        if not arguments.prints_own_table:
            listed = map(with_json_origin, rows) if arguments.output == "json" else rows
            return Result({"backups": list(listed), "more": more})
        locks = " lockedUntil" if bank.lock or any(it.locked_until for it in found) else ""
        first = list(islice(rows, formats.ROWS_PER_BLOCK))
        columns = _COLUMNS + locks
        for optional in ("origin", "server"):
            if any(row[optional] for row in first):
                columns += f" {optional}"
        if not formats.print_table(columns, chain(first, rows)):
            print("no backups", file=sys.stderr)
        if more:
            print(f"only the newest {arguments.limit} are shown; use --limit N for more", file=sys.stderr)
    return Result({})


def _print_all(arguments: ListOptions, results: AllResults) -> Result:
    if arguments.output == "json":
        return Result({})
    rows = results.rows("backups")
    columns = f"namespace {_COLUMNS}"
    for optional in ("lockedUntil", "origin", "server"):
        if any(row[optional] for row in rows):
            columns += f" {optional}"
    if not formats.print_table(columns, rows) and results.finished:
        print("no backups", file=sys.stderr)
    if cut := [each.namespace for each in results.finished if each.document["more"]]:
        print(
            f"only the newest {arguments.limit} of {', '.join(cut)} are shown; use --limit N for more", file=sys.stderr
        )
    return Result({})


def _read_rows(bank: StoredBank, entries: Iterable[CatalogEntry], damage: Damage) -> Iterator[formats.Row]:
    def table_row(entry: CatalogEntry) -> formats.Row:
        listed = read_backup(bank, entry.commit.key, commit=entry.commit) if entry.commit else None
        point = listed if listed and not listed.unreadable else None
        server_name, server_id = _server_of(point) if point else (None, None)
        return {
            "backupID": entry.backup_id,
            "begun": entry.begun,
            "site": entry.site,
            "volumeID": entry.volume_id,
            "sizeBytes": entry.size_bytes,
            "storedBytes": entry.stored_bytes,
            "state": entry.health(damage),
            "problem": entry.problem,
            "name": point and point.name,
            "claim": point and point.pvc and "/".join(point.pvc),
            "lockedUntil": entry.locked_until,
            "origin": point and describe_restore_origin(point.metadata),
            "server": server_name,
            "serverID": server_id,
        }

    with closing(run_parallel((partial(table_row, each) for each in entries), listing.READERS)) as futures:
        yield from (each.result() for each in futures)


def _server_of(backup: Backup) -> tuple[str | None, str | None]:
    """Return the name and the ID of the backup's server, if it has one."""
    if backup.server:
        from cinderbank.backup.server_metadata import ServerDescription  # most banks do not need its models

        if server := ServerDescription.from_text(backup.server):
            return server.name, server.id
    return backup.tags.get(SERVER_NAME_TAG), backup.tags.get(SERVER_ID_TAG)
