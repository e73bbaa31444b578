"""The command `cinderbank bank stats`."""

import heapq
from collections.abc import Collection
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any

from cinderbank.bank.catalog import listing
from cinderbank.bank.maintenance.size import measure_current_bytes
from cinderbank.bank.metadata import damage_reports
from cinderbank.cli.bank.arguments import ALL_NAMESPACES, FILTER, FilterOptions, build_filters, run_in_banks
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import Result, Row, camel_case
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.text.size_format import format_binary_size

if TYPE_CHECKING:
    from cinderbank.cli.bank.all_banks import AllResults, NamespaceResult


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


@options(StatsOptions, *FILTER, BUCKET_TIME, ALL_NAMESPACES, *BANK_AND_OUTPUT)
def stats(arguments: StatsOptions) -> int:
    """Show the number and size of the backups of each site, and the size of the bank.

    ADDED (storedBytes in JSON) is what these backups added when they were made. It
    omits the data of deleted backups that they still use. The size of the bank
    includes that, but not the old versions in a versioned bucket. It takes one LIST
    request per 1000 objects, and is left out if you filter the backups.

    With --all-namespaces, it shows one row for each namespace, the largest bank
    first, and their total.

    Examples:
      cinderbank bank stats --bank bank.yaml
      cinderbank bank stats -A
    """
    return run_in_banks(arguments, _measure_bank, partial(_sum_up, arguments))


def _measure_bank(arguments: StatsOptions) -> Result:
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
    if not arguments.prints_own_table:
        return Result({"bankID": bank_id, "sites": rows, "currentBytes": current_bytes})
    formats.print_table(
        "site backups degraded sizeBytes storedBytes first last",
        ({**row, "site": site, "degraded": row["degraded"] + row["unreadable"]} for site, row in rows.items()),
    )
    if current_bytes is not None:
        print(f"\nSize of the bank: {format_binary_size(current_bytes)}. Old object versions are not counted.")
    return Result({})


def _sum_up(arguments: StatsOptions, results: AllResults) -> Result:
    rows = [_namespace_row(each) for each in results.finished]
    total = _add_counts(rows)
    total["currentBytes"] = None if _is_filtered(arguments) else sum(row["currentBytes"] for row in rows)
    total["complete"] = len(rows) == len(results.banks)
    if arguments.output != "json" and rows:
        _print_ranking(rows, total)
    return Result({"total": total})


def _namespace_row(bank: NamespaceResult) -> Row:
    counts = _add_counts(bank.document["sites"].values())
    return {
        "namespace": bank.namespace,
        "served": bank.is_served,
        **counts,
        "currentBytes": bank.document["currentBytes"],
    }


def _add_counts(rows: Collection[Row]) -> dict[str, Any]:
    total: dict[str, Any] = {}
    for name in ("backups", "degraded", "unreadable", "sizeBytes", "storedBytes"):
        total[name] = sum(row[name] for row in rows)
    total["last"] = max((row["last"] for row in rows if row["last"]), default=None)
    return total


def _print_ranking(rows: list[Row], total: Row) -> None:
    """Rank by the size of the banks. A filter leaves only what the selected backups have added."""
    is_measured = total["currentBytes"] is not None
    size = "currentBytes" if is_measured else "storedBytes"
    columns = ["namespace"]
    if any(row["served"] is not None for row in rows):
        columns.append("served")
    columns += ["backups", "degraded", "storedBytes"]
    if is_measured:
        columns.append("currentBytes")
    columns += ["share", "last"]
    ranked = sorted(rows, key=lambda row: row[size], reverse=True)
    ranked.append({**total, "namespace": "TOTAL" if total["complete"] else "TOTAL (incomplete)", "served": None})
    shown = []
    for row in ranked:
        share = f"{row[size] / total[size]:5.0%}" if total[size] else None
        shown.append({**row, "degraded": row["degraded"] + row["unreadable"], "share": share})
    formats.print_table(" ".join(columns), shown)
    if is_measured:
        print("\nOld object versions are not counted.")


def _is_filtered(arguments: StatsOptions) -> bool:
    return any(each is not None for each in (arguments.site, arguments.volume, arguments.since, arguments.until))
