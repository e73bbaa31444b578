"""The command `cinderbank bank stats`."""

from __future__ import annotations

import heapq
from dataclasses import asdict, dataclass
from datetime import datetime
from operator import attrgetter

from cinderbank.bank.catalog import listing
from cinderbank.bank.maintenance.size import measure_current_bytes
from cinderbank.bank.metadata import damage_reports
from cinderbank.cli.bank.arguments import FILTER, FilterOptions, build_filters
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import camel_case
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.size_format import format_binary_size


@dataclass(slots=True)
class _SiteTotals:
    backups: int = 0
    degraded: int = 0
    unreadable: int = 0
    size_bytes: int = 0
    stored_bytes: int = 0
    first: datetime | None = None
    last: datetime | None = None


@dataclass(frozen=True, kw_only=True)
class StatsOptions(FilterOptions):
    bucket_time: datetime | None


@options(StatsOptions, *FILTER, BUCKET_TIME, *BANK_AND_OUTPUT)
def stats(arguments: StatsOptions) -> int:
    """Show the number and size of the backups of each site, and the size of the bank.

    ADDED (storedBytes in JSON) is what these backups added when they were made. It
    omits the data of deleted backups that they still use. The size of the bank
    includes that, but not the old versions in a versioned bucket. It takes one LIST
    request per 1000 objects, and is left out if you filter the backups.

    Examples:
      cinderbank bank stats --bank bank.yaml
    """
    sites: dict[str, _SiteTotals] = {}
    with open_bank(arguments.bank, at=arguments.bucket_time) as bank:
        damage = damage_reports.known_damage(bank.store, here=bank.site, skips_unreadable=True)
        listings = [listing.list_oldest_first(bank.store, each) for each in build_filters(arguments, bank)]
        for entry in heapq.merge(*listings, key=attrgetter("backup_id")):
            count, state = sites.setdefault(entry.site, _SiteTotals()), entry.health(damage)
            count.backups += 1
            count.degraded += state == "Degraded"
            count.unreadable += state == "Unreadable"
            count.size_bytes += entry.size_bytes or 0
            count.stored_bytes += entry.stored_bytes or 0
            count.first, count.last = count.first or entry.begun, entry.begun
        current_bytes = None if _is_filtered(arguments) else measure_current_bytes(bank.store)
        bank_id = bank.open().bank_id
    rows = {
        site: {camel_case(name): value for name, value in asdict(count).items()}
        for site, count in sorted(sites.items())
    }
    if arguments.output == "json":
        formats.print_json({"bankID": bank_id, "sites": rows, "currentBytes": current_bytes})
        return OK
    formats.print_table(
        "site backups degraded sizeBytes storedBytes first last",
        ({**row, "site": site, "degraded": row["degraded"] + row["unreadable"]} for site, row in rows.items()),
    )
    if current_bytes is not None:
        print(f"\nSize of the bank: {format_binary_size(current_bytes)}. Old object versions are not counted.")
    return OK


def _is_filtered(arguments: StatsOptions) -> bool:
    return any(each is not None for each in (arguments.site, arguments.volume, arguments.since, arguments.until))
