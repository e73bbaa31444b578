"""The command `cinderbank bank stats`."""

from __future__ import annotations

import argparse
from dataclasses import asdict, dataclass
from datetime import datetime

from cinderbank.api.run_status import format_binary_size
from cinderbank.bank import layout
from cinderbank.bank.maintenance.size import measure_current_bytes
from cinderbank.bank.metadata import damage_reports
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.cli.bank.arguments import FILTER, build_filters
from cinderbank.cli.bank.ls import backup_state, list_oldest_first
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import camel_case
from cinderbank.cli.time_options import BUCKET_TIME

SITE_FOLDERS = (
    "backups", "beats", "chunks", "intents", "journal", "names", "probes", "rolls", "seals", "second", "tombs", "writers",
)  # fmt: skip
FOREIGN = "(foreign)"


@dataclass(slots=True)
class _SiteTotals:
    backups: int = 0
    degraded: int = 0
    unreadable: int = 0
    size_bytes: int = 0
    stored_bytes: int = 0
    first: datetime | None = None
    last: datetime | None = None


@options(
    *FILTER,
    Option(
        "--objects",
        action="store_true",
        help="also count the objects of each site by kind, with one LIST request per 1000 objects",
        successor="`cinderbank bank gc` counts the chunks, and what can be freed",
    ),
    BUCKET_TIME,
    *BANK_AND_OUTPUT,
)
def stats(arguments: argparse.Namespace) -> int:
    """Show the number and size of the backups of each site, and the size of the bank.

    ADDED (storedBytes in JSON) is what these backups added when they were made. It
    omits the data of deleted backups that they still use. The size of the bank
    includes that, but not the old versions in a versioned bucket. It takes one LIST
    request per 1000 objects, and is left out if you filter the backups.

    Examples:
      cinderbank bank stats --bank bank.yaml
    """
    sites: dict[str, _SiteTotals] = {}
    with open_bank(arguments.bank, at=vars(arguments).get("at")) as bank:
        damage = damage_reports.known_damage(bank.store, here=bank.site, skips_unreadable=True)
        for entry in list_oldest_first(bank, build_filters(arguments, bank)):
            count, state = sites.setdefault(entry.site, _SiteTotals()), backup_state(entry, damage)
            count.backups += 1
            count.degraded += state == "Degraded"
            count.unreadable += state == "Unreadable"
            count.size_bytes += entry.size_bytes or 0
            count.stored_bytes += entry.stored_bytes or 0
            count.first, count.last = count.first or entry.begun, entry.begun
        objects = _count_objects(bank.store, arguments.site) if arguments.objects else {}
        current_bytes = None if _is_filtered(arguments) else measure_current_bytes(bank.store)
        bank_id = bank.open().bank_id
    sites = {site: _SiteTotals() for site in objects} | sites
    rows = {
        site: {camel_case(name): value for name, value in asdict(count).items()}
        for site, count in sorted(sites.items())
    }
    if arguments.output == "json":
        if arguments.objects:
            rows = {site: row | {"objects": objects.get(site, {})} for site, row in rows.items()}
        formats.print_json({"bankID": bank_id, "sites": rows, "currentBytes": current_bytes})
        return OK
    formats.print_table(
        "site backups degraded sizeBytes storedBytes first last",
        ({**row, "site": site, "degraded": row["degraded"] + row["unreadable"]} for site, row in rows.items()),
    )
    if arguments.objects:
        print()
        formats.print_table(
            "site kind objects bytes",
            (
                {"site": site, "kind": kind, "objects": each["count"], "bytes": each["bytes"]}
                for site, kinds in objects.items()
                for kind, each in kinds.items()
            ),
        )
    if current_bytes is not None:
        print(f"\nSize of the bank: {format_binary_size(current_bytes)}. Old object versions are not counted.")
    return OK


def _is_filtered(arguments: argparse.Namespace) -> bool:
    return any(each is not None for each in (arguments.site, arguments.volume, arguments.since, arguments.until))


def _count_objects(store: ObjectStore, site: str | None) -> dict[str, dict[str, dict[str, int]]]:
    found: dict[str, dict[str, dict[str, int]]] = {}
    for row in store.list_keys(layout.SITES if site is None else layout.site_prefix(site)):
        owner, kind = row.key.split("/")[1:3] if row.key.count("/") >= 3 else (FOREIGN, FOREIGN)
        owner, kind = owner if layout.is_site(owner) else FOREIGN, kind if kind in SITE_FOLDERS else FOREIGN
        total = found.setdefault(owner, {}).setdefault(kind, {"count": 0, "bytes": 0})
        total["count"] += 1
        total["bytes"] += row.size_bytes
    return found
