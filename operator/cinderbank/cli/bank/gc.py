"""The command `cinderbank bank gc`."""

import sys
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import timedelta
from typing import Any

from cinderbank.bank.layout import SessionRef
from cinderbank.bank.maintenance.gc import GcReport, GcRules, collect
from cinderbank.bank.metadata.inventory import find_gc_blockers
from cinderbank.bank.store.consistency import SETTLING_TIME
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.bank.verify.store_check import require_consistent_store
from cinderbank.cli.bank.arguments import LISTINGS_ARE_CURRENT, RUN_OR_NOT, MaintenanceOptions, open_for_maintenance
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, int_arg, options
from cinderbank.cli.exit_codes import DAMAGED, OK, REFUSED
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import camel_case
from cinderbank.errors import CinderbankError
from cinderbank.text.size_format import format_binary_size

MAX_REPORTED_SESSIONS = 1000
HOUR = timedelta(hours=1)
REFUSED_DELETES_ADVICE = (
    "some space was not freed, because the store refused deletes; correct the owner and the permissions of the"
    " directory, or use S3 credentials that may delete the objects of every site, and run it again"
)
DEFERRED_SPACE_HINT = (
    "listings of this store can be stale, so `cinderbank bank gc --run` frees the space only after"
    f" {SETTLING_TIME.days} days"
)

_DEFAULTS = GcRules()
_JSON_NAMES = {"uncommitted_backups": "unsealed_backups", "removed_tombstones": "removed_tombs"}
"""The fields of GcReport that have another name in `-o json`."""
_COUNTER_LABELS = {
    "mended_copies": "lost copies of metadata objects restored",
    "broken_sessions": "dead sessions ended",
    "broken_readers": "dead readers ended",
    "kept_dead_sessions": "dead sessions kept, as the store ignores If-None-Match or denies access",
    "uncommitted_backups": "dead sessions have a manifest: `cinderbank bank repair --run` makes backups of them",
    "unknown_sessions": "unknown sessions are kept: `cinderbank bank repair` lists them",
    "removed_tombstones": "old tombstones deleted",
    "deferred_backups": f"deleted backups keep their space for up to {SETTLING_TIME.days} days, as listings can be stale",
}


@dataclass(frozen=True, kw_only=True)
class GcOptions(MaintenanceOptions):
    dry_run: bool
    run: bool
    max_delete_percent: int


@options(
    GcOptions,
    RUN_OR_NOT,
    Option(
        "--max-delete-percent",
        type=int_arg(0, 100),
        default=_DEFAULTS.max_delete_percent,
        metavar="N",
        help=f"refuse to delete a larger share of all chunks (default: {_DEFAULTS.max_delete_percent})",
    ),
    LISTINGS_ARE_CURRENT,
    *BANK_AND_OUTPUT,
)
def gc(arguments: GcOptions) -> int:
    """Run garbage collection, which deletes unused chunks and dead sessions.

    Without --run, the command only shows what would be deleted, and why. It is safe
    to run during backups, restores, deletions and other garbage collections at any
    site. It skips volumes with damaged metadata. It stops if an encryption key is
    missing, or if an object has a newer format version.

    Examples:
      cinderbank bank gc --bank bank.yaml
      cinderbank bank gc --bank bank.yaml --run
    """
    rules = GcRules(dry_run=not arguments.run, max_delete_percent=arguments.max_delete_percent)
    with formats.ProgressBar() as bar, open_for_maintenance(arguments, writes=arguments.run) as bank:
        if arguments.run:
            bank.require_writable()
            require_consistent_store(bank)
        report = collect(bank.store, bank.site, bank.keys, rules, lambda text: bar.tell(0, text))
        hint = held_space_hint(bank.store)
    if arguments.output == "json":
        formats.print_json(_with_camel_keys({_JSON_NAMES.get(name, name): it for name, it in asdict(report).items()}))
    else:
        _print_report(report)
    if hint:
        print(hint, file=sys.stderr)
    if report.refused_deletes:
        print(REFUSED_DELETES_ADVICE, file=sys.stderr)
    if report.refusal is None:
        return DAMAGED if report.kept or report.refused_deletes else OK
    print(f"cinderbank bank gc: {report.refusal.reason}: {report.refusal.message}", file=sys.stderr)
    return REFUSED


def held_space_hint(store: ObjectStore) -> str:
    """Return a sentence about the pins and unfinished backups that keep space in use, or "" if none is known."""
    unfinished, pins = list[SessionRef](), 0
    with suppress(CinderbankError):  # a hint must not fail work that is done
        unfinished, pins = find_gc_blockers(store)
    counts = {"pin": pins, "unfinished backup": len(unfinished)}
    held = " and ".join(f"{count} {noun}{'s' if count > 1 else ''}" for noun, count in counts.items() if count)
    if not held:
        return ""
    if store.has_stale_listings():
        return (
            f"space is still held by {held}; if a command was killed, its pin ends after {SETTLING_TIME.days} days, and"
            " `cinderbank bank repair` shows after a day how to delete its unfinished backup"
        )
    hint = (
        f"space is still held by {held}; if a command was killed, `cinderbank bank gc --run` ends its work"
        f" {_DEFAULTS.dead_after // HOUR} hours after its last write"
    )
    if unfinished:
        first = min(unfinished, key=lambda each: each.backup_id)
        hint += f", and `cinderbank bank delete {first.backup_id} --yes` frees the oldest unfinished backup now"
    return hint


def _with_camel_keys(value: Any) -> Any:
    if isinstance(value, list):
        return [_with_camel_keys(item) for item in value]
    if isinstance(value, dict):
        return {camel_case(name) if name.islower() else name: _with_camel_keys(v) for name, v in value.items()}
    return value


def _print_report(report: GcReport) -> None:
    sessions = _with_camel_keys([asdict(each) for each in report.sessions[:MAX_REPORTED_SESSIONS]])
    if formats.print_table("backupID site why objects bytes", sessions):
        print()
    print(
        f"{report.freed_objects} objects, {format_binary_size(report.freed_bytes)}"
        f" {'would be deleted' if report.dry_run or report.refusal else 'deleted'} "
        f"({report.delete_percent:.1f} % of {report.chunks_seen} chunks); "
        f"{report.live_backups} backups are kept"
    )
    for name, label in _COUNTER_LABELS.items():
        if count := getattr(report, name):
            print(f"{count} {label}")
    for code, count in report.refused_deletes.items():
        print(f"{count} deletes refused by the store ({code}), e.g. {report.refused_example}")
    for volume in report.kept[:MAX_REPORTED_SESSIONS]:
        print(volume.describe(), file=sys.stderr)
    if report.dry_run:
        print("nothing was deleted; add --run to do it", file=sys.stderr)
    elif not report.complete:
        print("there is more to delete; run it again", file=sys.stderr)
