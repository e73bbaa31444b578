"""`cinderbank bank` copy, delete, gc and repair: the commands that change a bank.

The operator also runs collections as jobs (`run_collection`).
"""

from __future__ import annotations

import argparse
import sys
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from cinderbank.api.run_status import shown_bytes
from cinderbank.bank.bank import StoredBank, rebuild_header
from cinderbank.bank.collect import CollectReport, CollectRules, KeptVolume, collect
from cinderbank.bank.health import require_fit
from cinderbank.bank.remains import Traces, begin_deletion, find_traces_anywhere
from cinderbank.bank.repair import Flaw, Kind, Repair
from cinderbank.bank.store import ask_clock
from cinderbank.cli import answers
from cinderbank.cli.answers import camel, clean
from cinderbank.cli.bank import BACKUPS, DAMAGED, OK, REFUSED, RUN, SITE, UNCHECKED, USAGE, Option, number, options
from cinderbank.cli.bank_file import find_seal, open_backup, open_bank, open_store
from cinderbank.cli.bank_read import flaw_document
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId, JobFailed, TransferProgress
from cinderbank.jobs.job import MAX_MESSAGE_CHARACTERS
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.jobs import CollectionEnded, CollectionRequest, CopyTransfer
from cinderbank.process import SystemClock, UlidMint
from cinderbank.transfer.copy import refuse_wrong_pair, run_copy
from cinderbank.transfer.pipeline import ProgressMeter


@options(
    BACKUPS,
    SITE,
    Option("--from", dest="bank", type=Path, metavar="FILE", help="bank file of the source bank; the same as --bank"),
    Option("--to", dest="target", type=Path, required=True, metavar="FILE", help="bank file of the target bank"),
    Option("--create", action="store_true", help="create a bank if there is none at --to"),
    Option(
        "--allow-plain",
        action="store_true",
        help="allow to copy encrypted backups into a bank without keys, where they are readable for everybody",
    ),
    Option(
        "--new-id",
        action="store_true",
        help="give each copy a new id: needed when the backup was deleted or interrupted in the target bank",
    ),
)
def copy(arguments: argparse.Namespace) -> int:
    """Copy complete backups from one bank into another, encrypted with the keys of the target bank.

    Both banks are given as bank files. In the file of --to, `site:` must be the site that wrote the backup, because a
    copy belongs to the same site. Existing copies are compared and not copied again; interrupted ones are resumed. The
    exit code is 0 when all backups are copied.
    """
    with (
        open_bank(arguments.bank, writes=True) as source,
        open_bank(arguments.target, writes=True, creates=arguments.create) as target,
    ):
        # All ids are checked first, so that nothing is copied when one is wrong.
        found = [open_backup(source, each, arguments.site).manifest.description for each in arguments.backup]
        for about in found:
            refuse_wrong_pair(about.site, source, target)
        require_fit(target)
        copied = [_copy(about, source, target, arguments) for about in found]
    if arguments.output == "json":
        answers.print_json({"backups": copied})
        return OK
    answers.print_table("backupID site volumeID sizeBytes storedBytes sharedBytes copyID", copied)
    return OK


def _copy(
    about: BackupDescription, source: StoredBank, target: StoredBank, arguments: argparse.Namespace
) -> dict[str, Any]:
    def tell(progress: TransferProgress) -> None:
        share = 100 * progress.bytes_processed / progress.bytes_total
        rate = shown_bytes(int(progress.rate_bytes_per_second))
        bar.tell(share, f"{about.backup_id}  {rate}/s")

    copy_id = UlidMint(SystemClock()).mint_backup_id() if arguments.new_id else about.backup_id
    transfer = CopyTransfer(about.site, about.backup_id, BackupId(copy_id), about.size_bytes, arguments.allow_plain)
    with answers.Bar() as bar:
        made = run_copy(transfer, source, target, ProgressMeter(about.size_bytes, tell))
    return {
        "backupID": about.backup_id,
        "copyID": made.description.backup_id,
        "bankID": made.bank_id,
        "site": about.site,
        "volumeID": about.volume_id,
        "sizeBytes": made.description.size_bytes,
        "storedBytes": made.description.stored_bytes,
        "sharedBytes": made.description.reused_bytes,
        "encrypted": made.hash_key is not None,
        "contentHash": made.description.content_hash,
    }


@options(BACKUPS, SITE, Option("--yes", action="store_true", help="do it"))
def delete(arguments: argparse.Namespace) -> int:
    """Delete backups permanently, or what is left of damaged ones. Without --yes it only shows what would be deleted.

    Space that no other backup shares is freed immediately, or by the next `cinderbank bank gc --run`.
    """
    with open_bank(arguments.bank, writes=True) as bank:
        # All ids are checked first, so that nothing is deleted when one is wrong.
        found = [_find(bank, backup_id, arguments.site) for backup_id in arguments.backup]
        if arguments.yes:
            require_fit(bank)
            for row, left in found:
                _delete(bank, row["site"], row["backupID"], left)
    rows = [row for row, _ in found]
    if arguments.output == "json":
        answers.print_json({"deleted": arguments.yes, "backups": rows})
    else:
        answers.print_table("backupID site volumeID storedBytes", rows)
        for row in rows:
            if row["found"] is not None:
                left_over = ", ".join(row["found"])
                print(f"{row['backupID']} is not a complete backup; only this is left of it: {left_over}")
    if not arguments.yes:
        print("nothing was deleted; add --yes to delete these permanently", file=sys.stderr)
        return USAGE
    return OK


def _find(bank: StoredBank, backup_id: BackupId, site: str | None) -> tuple[dict[str, Any], Traces | None]:
    """Find a backup to delete, or what is left of one."""
    row: dict[str, Any] = {"backupID": backup_id}
    try:
        sealed = find_seal(bank, backup_id, site)
    except (SourceGone, DataCorrupt) as error:
        if error.reason == "BackupAmbiguous":
            raise
        left = find_traces_anywhere(bank.store, backup_id, site)
        row |= {"site": left.site, "volumeID": left.volume_id, "sizeBytes": None}
        return {**row, "storedBytes": None, "found": list(left.found)}, left
    about = sealed.seal
    row |= {"site": sealed.key.site, "volumeID": sealed.key.volume_id}
    row |= {"sizeBytes": about.size_bytes, "storedBytes": about.stored_bytes, "found": None}
    return row, None


def _delete(bank: StoredBank, site: str, backup_id: BackupId, left: Traces | None) -> None:
    if left is not None:
        bank.require_own(site)
        if begin_deletion(bank.store, left, bank.keys) is None:
            while not bank.discard(site, backup_id):
                pass
            return
    while not bank.delete(site, backup_id):
        pass


# --- gc ------------------------------------------------------------------------------------------

MAX_TOLD_SESSIONS = 1000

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
    RUN,
    Option(
        "--max-delete-percent",
        type=number(0, 100),
        default=_DEFAULTS.max_delete_percent,
        metavar="N",
        help=f"refuse to delete a larger share of all chunks (default {_DEFAULTS.max_delete_percent})",
    ),
)
def gc(arguments: argparse.Namespace) -> int:
    """Delete what no backup needs: chunks of deleted backups, and dead sessions.

    Without --run it only shows what would be deleted, and why. Safe while backups, restores, deletions and other
    collections run at any site. A volume with damaged metadata is skipped; a missing key, or an object of a newer
    version, stops the collection.
    """
    rules = CollectRules(dry_run=not arguments.run, max_delete_percent=arguments.max_delete_percent)
    with answers.Bar() as bar, open_bank(arguments.bank, writes=arguments.run) as bank:
        if arguments.run:
            bank.require_writable()
            require_fit(bank)
        report = collect(bank.store, bank.site, bank.keys, rules, lambda text: bar.tell(0, text))
    if arguments.output == "json":
        answers.print_json(_renamed(asdict(report)))
    else:
        _print_report(report)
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


def _kept_message(volume: KeptVolume) -> str:
    """Why a volume keeps its space, with the command that helps."""
    return f"no space of volume {volume.volume_id} at site {volume.site} was freed: {volume.message}"


def _print_report(report: CollectReport) -> None:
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
        print(_kept_message(volume), file=sys.stderr)
    if report.dry_run:
        print("nothing was deleted; add --run to do it", file=sys.stderr)
    elif not report.complete:
        print("there is more to delete; run it again", file=sys.stderr)


def run_collection(request: CollectionRequest, bank: StoredBank) -> CollectionEnded | JobFailed:
    """Run a collection as a job (cli/job.py). Raises what `StoredBank.open` raises."""
    bank.require_writable()
    require_fit(bank)
    rules = CollectRules(dry_run=False, max_delete_percent=request.max_delete_percent)
    report = collect(bank.store, bank.site, bank.keys, rules)
    if report.refusal is not None:
        return replace(report.refusal, message=report.refusal.message[:MAX_MESSAGE_CHARACTERS])
    return CollectionEnded(
        report.freed_objects,
        report.freed_bytes,
        sum(report.refused_deletes.values()),
        report.complete,
        len(report.kept),
        _kept_message(report.kept[0])[:MAX_MESSAGE_CHARACTERS] if report.kept else None,
    )


# --- repair --------------------------------------------------------------------------------------


@options(RUN)
def repair(arguments: argparse.Namespace) -> int:
    """Find lost or damaged metadata of a bank, and repair it from what is left. Deletes no backup and no chunk.

    Small objects have two copies: a lost or damaged copy is restored from the other one. A complete backup without a
    seal is sealed. The lost roll of a deletion, and a lost bank.json, are written again. For what cannot be repaired,
    the command that helps is shown. Chunks are checked by `cinderbank bank check`.

    Without --run nothing is written. Use --run only when the bank is complete: while it is being copied, objects are
    missing that will still arrive. Exit code 1 when something cannot be repaired, or, without --run, when there is
    something to repair.
    """
    runs, as_json = arguments.run, arguments.output == "json"
    if (rebuilt := _rebuild_header(arguments.bank, runs=runs)) is False:
        return DAMAGED
    found: list[Flaw] = []
    with answers.Bar() as bar, open_bank(arguments.bank, writes=runs) as bank:
        now = datetime.now(UTC)
        if runs:
            bank.require_writable()
            require_fit(bank)
            now = ask_clock(bank.store, bank.site)[0]
        bar.tell(0, "comparing objects")
        for flaw in Repair(bank.store, bank.keys, now, mends=runs).run():
            found.append(flaw)
            if not as_json:
                bar.clear()
                verb = "not repaired" if not flaw.mendable else "repaired" if runs else "to repair"
                print(clean(f"{verb}: {flaw.problem}"))
    mendable = sum(flaw.mendable for flaw in found) + bool(rebuilt)
    left = len(found) + bool(rebuilt) - mendable
    if as_json:
        flaws = [flaw_document(flaw) for flaw in found]
        answers.print_json({"ran": runs, "headerRebuilt": bool(rebuilt), "flaws": flaws})
    else:
        if mendable or left:
            print()
        print(f"{mendable} {'repaired' if runs else 'to repair'}, {left} cannot be repaired")
    if not runs and mendable:
        print("nothing was written; add --run to do it", file=sys.stderr)
        return DAMAGED
    if any(not flaw.mendable and flaw.kind is not Kind.UNCHECKED for flaw in found):
        return DAMAGED
    return UNCHECKED if left else OK


def _rebuild_header(file: Path, *, runs: bool) -> bool | None:
    """Rebuild bank.json if both copies are lost. Returns None when it exists, else whether it was rebuilt."""
    try:
        with open_bank(file):
            return None
    except InvalidSpec as error:
        if error.reason != "BankHeaderLost":
            raise
        if not runs:
            print(f"to repair: {error.message}")
            print("nothing was written; add --run to do it", file=sys.stderr)
            return False
    with open_store(file) as (bank_file, store):
        rebuild_header(store, datetime.now(UTC), bank_file.bank_id)
    return True
