"""The command `cinderbank bank gc`."""

from __future__ import annotations

import argparse
import sys
from dataclasses import asdict
from datetime import timedelta
from typing import Any

from cinderbank.api.run_status import shown_bytes
from cinderbank.bank.collect import CollectReport, CollectRules, collect
from cinderbank.bank.health import require_fit
from cinderbank.cli import answers
from cinderbank.cli.answers import camel
from cinderbank.cli.bank.arguments import RUN_OR_NOT
from cinderbank.cli.bank.as_job import kept_message
from cinderbank.cli.bank_file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, number, options
from cinderbank.cli.exit_codes import DAMAGED, OK, REFUSED

MAX_TOLD_SESSIONS = 1000
HOUR = timedelta(hours=1)

_DEFAULTS = CollectRules()
_ALSO_TOLD = {
    "mended_copies": "lost copies of small objects restored",
    "broken_sessions": "dead sessions ended",
    "broken_readers": "dead readers ended",
    "kept_dead_sessions": "dead sessions kept, as the store ignores If-None-Match or denies the right",
    "unsealed_backups": "dead sessions have a manifest: `cinderbank bank repair --run` makes backups of them",
    "unknown_sessions": "unknown sessions are kept: `cinderbank bank repair` lists them",
    "removed_tombs": "old tombstones deleted",
}


@options(
    RUN_OR_NOT,
    Option(
        "--max-delete-percent",
        type=number(0, 100),
        default=_DEFAULTS.max_delete_percent,
        metavar="N",
        help=f"refuse to delete a larger share of all chunks (default {_DEFAULTS.max_delete_percent})",
    ),
    Option("--force", action="store_true", help="delete any share", successor="use --max-delete-percent 100"),
    Option(
        "--dead-after-hours",
        type=number(1, 1_000_000),
        metavar="N",
        help="end backups and readers that have not written to the bank for so long; they fail if they still run",
        successor=f"leave it out: the limit is {_DEFAULTS.dead_after // HOUR} hours",
    ),
    *BANK_AND_OUTPUT,
)
def gc(arguments: argparse.Namespace) -> int:
    """Delete what no backup needs: chunks of deleted backups, and dead sessions.

    Without --run it only shows what would be deleted, and why. Safe while backups, restores, deletions and other
    collections run at any site. A volume with damaged metadata is skipped; a missing key, or an object of a newer
    version, stops the collection.
    """
    rules = CollectRules(
        dry_run=not arguments.run,
        max_delete_percent=100 if arguments.force else arguments.max_delete_percent,
        dead_after=arguments.dead_after_hours * HOUR if arguments.dead_after_hours else _DEFAULTS.dead_after,
    )
    with answers.Bar() as bar, open_bank(arguments.bank, writes=arguments.run) as bank:
        if arguments.run:
            bank.require_writable()
            require_fit(bank)
        report = collect(bank.store, bank.site, bank.keys, rules, lambda text: bar.tell(0, text))
    if arguments.output == "json":
        # A key of JSON never goes away. A collection does not list foreign objects, so their number is not known.
        answers.print_json({**_renamed(asdict(report)), "foreignKeys": None})
    else:
        _print_report(report, arguments)
    if report.refusal is None:
        return DAMAGED if report.kept else OK
    print(f"cinderbank bank gc: {report.refusal.reason}: {report.refusal.message}", file=sys.stderr)
    return REFUSED


def _renamed(value: Any) -> Any:
    """Return the document with all field names in camel case."""
    if isinstance(value, list):
        return [_renamed(item) for item in value]
    if isinstance(value, dict):
        return {camel(name) if name.islower() else name: _renamed(v) for name, v in value.items()}
    return value


def _print_report(report: CollectReport, arguments: argparse.Namespace) -> None:
    sessions = _renamed([asdict(each) for each in report.sessions[:MAX_TOLD_SESSIONS]])
    if answers.print_table("backupID site why objects bytes", sessions):
        print()
    print(
        f"{report.freed_objects} objects, {shown_bytes(report.freed_bytes)}"
        f" {'would be deleted' if report.dry_run else 'deleted'} "
        f"({report.delete_percent:.1f} % of {report.chunks_seen} chunks); "
        f"{report.live_backups} backups are kept"
    )
    for name, what in _ALSO_TOLD.items():
        if count := getattr(report, name):
            print(f"{count} {what}")
    for code, count in report.refused_deletes.items():
        print(f"{count} deletes refused by the store ({code}), e.g. {report.refused_example}")
    for volume in report.kept[:MAX_TOLD_SESSIONS]:
        print(kept_message(volume), file=sys.stderr)
    if report.dry_run:
        print("nothing was deleted; add --run to do it", file=sys.stderr)
    elif not report.complete:
        print("there is more to delete; run it again", file=sys.stderr)
