"""The command `cinderbank bank ls`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable

from cinderbank.bank import catalog, scrub
from cinderbank.bank.catalog import CatalogEntry
from cinderbank.bank.scrub import Damage
from cinderbank.cli import answers
from cinderbank.cli.bank.arguments import FILTER, filter_of
from cinderbank.cli.bank_file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, number, options
from cinderbank.cli.exit_codes import OK

MAX_LISTED = 100


@options(
    *FILTER,
    [
        Option(
            "--limit",
            type=number(1, 1_000_000),
            default=MAX_LISTED,
            metavar="N",
            help=f"maximum number of backups, newest first (default {MAX_LISTED})",
        ),
        Option("--all", action="store_true", help="list all backups, oldest first", successor="use --limit N"),
    ],
    *BANK_AND_OUTPUT,
)
def ls(arguments: argparse.Namespace) -> int:
    """List the backups of all sites, newest first. STATE is Degraded when a check found damage."""
    with open_bank(arguments.bank) as bank:
        damage = scrub.known_damage(bank.store, here=bank.site, skips_unreadable=True)
        found: Iterable[CatalogEntry]
        if arguments.all:
            found, more = catalog.oldest_first(bank.store, filter_of(arguments)), False
        else:
            found, more = catalog.newest_first(bank.store, arguments.limit, filter_of(arguments))
        rows = (
            {
                "backupID": entry.backup_id,
                "begun": entry.begun,
                "site": entry.site,
                "volumeID": entry.volume_id,
                "sizeBytes": entry.size_bytes,
                "storedBytes": entry.stored_bytes,
                "state": state_of(entry, damage),
                "problem": entry.problem,
            }
            for entry in found
        )
        if arguments.output == "json":
            answers.print_json({"backups": list(rows), "more": more})
            return OK
        if answers.print_table("backupID begun site volumeID sizeBytes storedBytes state", rows) == 0:
            print("no backups", file=sys.stderr)
        if more:
            print(f"only the newest {arguments.limit} are shown; use --limit N for more", file=sys.stderr)
    return OK


def state_of(entry: CatalogEntry, damage: Damage) -> str:
    if entry.problem is not None:
        return "Unreadable"
    return "Degraded" if damage.has_backup(entry.site, entry.backup_id) else "OK"
