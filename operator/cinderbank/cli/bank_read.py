"""`cinderbank bank` ls, show, stats, check and verify-store: the commands that read a bank.

The operator also runs checks as jobs (`run_check`).
"""

from __future__ import annotations

import argparse
import secrets
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime
from itertools import islice
from typing import Any

from cinderbank.api.run_status import shown_bytes
from cinderbank.bank import catalog, scrub
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import CatalogEntry, Filter
from cinderbank.bank.check import Checker, Level, Outcome, Plan, Verdict
from cinderbank.bank.health import validate
from cinderbank.bank.manifest import Manifest
from cinderbank.bank.repair import Flaw
from cinderbank.bank.scrub import Damage
from cinderbank.cli import answers
from cinderbank.cli.answers import camel, clean
from cinderbank.cli.bank import (
    BACKUP,
    BACKUP_ID,
    DAMAGED,
    DEFAULT_WORKERS,
    FILTER,
    OK,
    SITE,
    UNCHECKED,
    UNFIT,
    WORKERS,
    Option,
    number,
    options,
)
from cinderbank.cli.bank_file import open_backup, open_bank
from cinderbank.ports.jobs import CheckEnded, CheckProgress, CheckRequest, DamagedBackup

MAX_LISTED = 100


def _filter(arguments: argparse.Namespace) -> Filter:
    return Filter(arguments.site, arguments.volume, arguments.since, arguments.until)


def _state(entry: CatalogEntry, damage: Damage) -> str:
    if entry.problem is not None:
        return "Unreadable"
    return "Degraded" if damage.has_backup(entry.site, entry.backup_id) else "OK"


@options(
    *FILTER,
    Option(
        "--limit",
        type=number(1, 1_000_000),
        default=MAX_LISTED,
        metavar="N",
        help=f"maximum number of backups, newest first (default {MAX_LISTED})",
    ),
)
def ls(arguments: argparse.Namespace) -> int:
    """List the backups of all sites, newest first. STATE is Degraded when a check found damage."""
    with open_bank(arguments.bank) as bank:
        damage = scrub.known_damage(bank.store, here=bank.site, skips_unreadable=True)
        found, more = catalog.newest_first(bank.store, arguments.limit, _filter(arguments))
        rows = [
            {
                "backupID": entry.backup_id,
                "begun": entry.begun,
                "site": entry.site,
                "volumeID": entry.volume_id,
                "sizeBytes": entry.size_bytes,
                "storedBytes": entry.stored_bytes,
                "state": _state(entry, damage),
                "problem": entry.problem,
            }
            for entry in found
        ]
        if arguments.output == "json":
            answers.print_json({"backups": rows, "more": more})
            return OK
        if answers.print_table("backupID begun site volumeID sizeBytes storedBytes state", rows) == 0:
            print("no backups", file=sys.stderr)
        if more:
            print(f"only the newest {arguments.limit} are shown; use --limit N for more", file=sys.stderr)
    return OK


@options(BACKUP, SITE)
def show(arguments: argparse.Namespace) -> int:
    """Show everything that the manifest of a backup contains."""
    with open_bank(arguments.bank) as bank:
        manifest = open_backup(bank, arguments.backup, arguments.site).manifest
        about = manifest.description
        degraded = scrub.known_damage(bank.store, here=bank.site, skips_unreadable=True).has_backup(
            about.site, about.backup_id
        )
    (answers.print_json if arguments.output == "json" else answers.print_fields)(_document(manifest, degraded))
    if degraded:
        print("it is degraded: `cinderbank bank check` shows what is lost", file=sys.stderr)
    return OK


def _document(manifest: Manifest, degraded: bool) -> dict[str, Any]:
    about, source = manifest.description, manifest.source_hash
    return {
        "backupID": about.backup_id,
        "backupName": about.backup_name,
        "description": about.description,
        "state": "Degraded" if degraded else "OK",
        "site": about.site,
        "begun": catalog.begun_at(about.backup_id),
        "snapshotTime": about.snapshot_at,
        "tags": about.tags,
        "volume": {
            "id": about.volume_id,
            "name": about.volume_name,
            "description": about.volume_description,
            "type": about.volume_type,
            "availabilityZone": about.availability_zone,
            "bootable": about.bootable,
            "metadata": about.volume_metadata,
            "imageMetadata": about.image_metadata,
        },
        "content": {
            "sizeBytes": about.size_bytes,
            "storedBytes": about.stored_bytes,
            "reusedBytes": about.reused_bytes,
            "zeroBytes": manifest.zero_bytes,
            "dataBytes": about.data_bytes,
            "contentHash": about.content_hash,
            "contentFormat": about.content_format,
            "transport": about.transport,
            "chunkBytes": manifest.geometry.chunk_bytes,
            "chunks": manifest.geometry.chunk_count,
            "sourceHash": None
            if source.value is None
            else {"algo": source.algo, "value": source.value, "verified": source.verified},
        },
        "encrypted": manifest.hash_key is not None,
        "volumeEncryption": None if about.encryption is None else str(about.encryption),
        "borrowsFrom": [ref.backup_id for ref in manifest.sessions[1:]],
    }


@dataclass(slots=True)
class _Site:
    backups: int = 0
    degraded: int = 0
    unreadable: int = 0
    size_bytes: int = 0
    stored_bytes: int = 0
    first: datetime | None = None
    last: datetime | None = None


@options(*FILTER)
def stats(arguments: argparse.Namespace) -> int:
    """Count backups and bytes, by site."""
    sites: dict[str, _Site] = {}
    with open_bank(arguments.bank) as bank:
        damage = scrub.known_damage(bank.store, here=bank.site, skips_unreadable=True)
        for entry in catalog.oldest_first(bank.store, _filter(arguments)):
            count, state = sites.setdefault(entry.site, _Site()), _state(entry, damage)
            count.backups += 1
            count.degraded += state == "Degraded"
            count.unreadable += state == "Unreadable"
            count.size_bytes += entry.size_bytes or 0
            count.stored_bytes += entry.stored_bytes or 0
            count.first, count.last = count.first or entry.begun, entry.begun
        bank_id = bank.open().bank_id
    rows = {
        site: {camel(name): value for name, value in asdict(count).items()} for site, count in sorted(sites.items())
    }
    if arguments.output == "json":
        answers.print_json({"bankID": bank_id, "sites": rows})
        return OK
    answers.print_table(
        "site backups degraded sizeBytes storedBytes first last",
        ({**row, "site": site, "degraded": row["degraded"] + row["unreadable"]} for site, row in rows.items()),
    )
    return OK


@options()
def verify_store(arguments: argparse.Namespace) -> int:
    """Test whether the S3 store is fit for a bank; writes and deletes a few small objects.

    Exit code 69 when the store returns stale reads or listings: a bank is not safe there.
    """
    with open_bank(arguments.bank, writes=True) as bank:
        health = validate(bank)
        document: dict[str, Any] = {
            "bankID": bank.open().bank_id,
            "where": bank.store.where(),
            "writable": not bank.read_only,
        }
    proven = None if health.capabilities is None else asdict(health.capabilities)
    document["capabilities"] = proven and {camel(name): is_so for name, is_so in proven.items()}
    if arguments.output == "json":
        answers.print_json({**document, "problems": list(health.problems)})
    else:
        answers.print_fields(document)
        if proven is None:
            print("the bank is read-only here: nothing was written, so the store was not tested")
        for problem in health.problems:
            print(problem, file=sys.stderr)
    return UNFIT if health.capabilities is not None and not health.capabilities.fit else OK


# --- check ---------------------------------------------------------------------------------------

MAX_TOLD_RANGES = 100
MAX_TOLD_FLAWS = 1000

WAY_OUT = (
    "damaged: `cinderbank bank repair --run` repairs seals and manifests, and the next backup of the volume stores lost"
    " chunks again. `cinderbank bank export BACKUP_ID FILE --salvage` writes what is left; `cinderbank bank delete"
    " BACKUP_ID --yes` deletes the backup"
)


def _level(text: str) -> tuple[Level, float]:
    """Parse a level; returns it, and the percentage of a sample."""
    name, _, percent = text.partition("=")
    try:
        if name == Level.SAMPLE:
            share = float(percent.removesuffix("%"))
            if 0 < share <= 100:
                return Level.SAMPLE, share
        elif not percent:
            return Level(name), 100.0
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(f"{text!r} is not manifest, existence, full or sample=N%")


@options(
    *FILTER,
    Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", nargs="?", help="check only this backup"),
    Option("--level", type=_level, default=(Level.EXISTENCE, 100.0), help="default: existence"),
    Option("--seed", type=int, help="for a sample: the same seed selects the same chunks (default: random)"),
    WORKERS,
    Option("--ok", action="store_true", help="also list the backups without damage"),
)
def check(arguments: argparse.Namespace) -> int:
    """Check whether backups are complete and undamaged.

    LEVEL is one of
      manifest   seal, manifest and index of each backup, hashes compared
      existence  also that every chunk exists, is not archived and has its key (mostly one LIST per 1000 chunks)
      sample=N%  also the content of N percent of the chunks
      full       also the content of all chunks: reads every stored byte once
    Every level also compares both copies of each small object, and finds lost seals and rolls:
    `cinderbank bank repair` repairs these. Exit code 1: damage was found; 2: something could not be checked.
    Damage is recorded in the bank, unless it is read-only: the backup is shown as Degraded, and the next backup of
    the volume stores the damaged chunks again. A later check that finds no damage removes the record; for a backup
    that a restore drill reported, only level full does.
    """
    level, percent = arguments.level
    seed = secrets.randbelow(2**32) if arguments.seed is None else arguments.seed
    plan = Plan(level, _filter(arguments), arguments.backup, percent, seed, arguments.workers)
    found: list[dict[str, Any]] = []
    flaws: list[Flaw] = []

    def on_verdict(verdict: Verdict) -> None:
        if verdict.outcome is not Outcome.OK or arguments.ok:
            found.append(_verdict_document(verdict))

    def on_flaw(flaw: Flaw) -> None:
        if len(flaws) < MAX_TOLD_FLAWS:
            flaws.append(flaw)

    def on_progress(tally: CheckProgress) -> None:
        done = f"{tally.backups} backups, {tally.damaged} damaged"
        bar.tell(tally.percent, f"{done}, {shown_bytes(tally.bytes_read)} read")

    with answers.Bar() as bar, open_bank(arguments.bank, writes=True) as bank:
        checker = Checker(bank, plan, on_verdict, on_flaw, on_progress)
        tally = checker.run()
    if arguments.output == "json":
        told = [flaw_document(flaw) for flaw in flaws]
        answers.print_json({"backups": found, "flaws": told, "summary": _summary(checker)})
    else:
        if answers.print_table("backupID site volumeID outcome problem lostBytes", found):
            print()
        _print_tally(checker, flaws)
    if tally.damaged or tally.flaws:
        return DAMAGED
    return UNCHECKED if tally.unchecked or tally.flaws_unchecked or checker.ledger.unreadable else OK


def _verdict_document(verdict: Verdict) -> dict[str, Any]:
    return {
        "backupID": verdict.backup_id,
        "site": verdict.site,
        "volumeID": verdict.volume_id,
        "outcome": verdict.outcome.value,
        "problem": verdict.problem,
        "missingChunks": verdict.missing.count(),
        "badChunks": verdict.bad.count(),
        "lostBytes": verdict.lost_bytes(),
        "lost": [{"first": first, "last": last} for first, last in islice(verdict.lost(), MAX_TOLD_RANGES)],
    }


def _summary(checker: Checker) -> dict[str, Any]:
    plan, is_sample = checker.plan, checker.plan.level is Level.SAMPLE
    counts = {
        camel(name): count for name, count in asdict(checker.tally).items() if name not in ("percent", "examples")
    }
    return {
        "level": plan.level.value,
        "samplePercent": plan.sample_percent if is_sample else None,
        "seed": plan.seed if is_sample else None,
        **counts,
        "problems": checker.problems,
    }


def flaw_document(flaw: Flaw) -> dict[str, Any]:
    backup = flaw.backup
    return {
        "kind": flaw.kind.value,
        "key": flaw.key,
        "problem": flaw.problem,
        "mendable": flaw.mendable,
        "backupID": None if backup is None else backup.backup_id,
        "site": None if backup is None else backup.site,
        "volumeID": None if backup is None else backup.volume_id,
    }


def _print_tally(checker: Checker, flaws: Sequence[Flaw]) -> None:
    tally, plan = checker.tally, checker.plan
    for flaw in flaws:
        print(clean(flaw.problem))
    if tally.flaws + tally.flaws_unchecked > len(flaws):
        print("and more; `cinderbank bank repair` lists them all")
    if flaws:
        print()
    level = plan.level.value
    if plan.level is Level.SAMPLE:
        level = f"sample={plan.sample_percent:g}% --seed {plan.seed}"
    print(
        f"{tally.ok} ok, {tally.damaged} damaged, {tally.unchecked} could not be checked "
        f"(level {level}; {tally.chunks} chunks checked, {tally.chunks_read} read, "
        f"{shown_bytes(tally.bytes_read)})"
    )
    if tally.damaged:
        print(WAY_OUT, file=sys.stderr)
    for problem in checker.problems:
        print(problem, file=sys.stderr)


# Limits of the result for the operator, which must fit into one event and into a status.
MAX_EXAMPLES = 20
MAX_EXAMPLE_RANGES = 10
MAX_PROBLEMS = 10
MAX_PROBLEM_CHARACTERS = 500
PROGRESS_SECONDS = 0.5


def run_check(request: CheckRequest, bank: StoredBank, tell: Callable[[CheckProgress], None]) -> CheckEnded:
    """Run a check as a job (cli/job.py). `tell` is called at most twice a second. Raises what a check raises."""
    plan = Plan(
        Level(request.level),
        backup_id=request.backup_id,
        sample_percent=request.sample_percent,
        seed=request.seed,
        workers=DEFAULT_WORKERS,
    )
    examples: list[DamagedBackup] = []
    flaws: list[str] = []
    told_at = -PROGRESS_SECONDS

    def on_verdict(verdict: Verdict) -> None:
        if verdict.outcome is not Outcome.OK and len(examples) < MAX_EXAMPLES:
            example = DamagedBackup(
                verdict.backup_id,
                verdict.site,
                verdict.volume_id,
                verdict.outcome.value,
                verdict.problem[:MAX_PROBLEM_CHARACTERS],
                verdict.lost_bytes(),
                tuple(islice(verdict.lost(), MAX_EXAMPLE_RANGES)),
            )
            examples.append(example)

    def on_flaw(flaw: Flaw) -> None:
        if len(flaws) < MAX_PROBLEMS // 2:
            flaws.append(flaw.problem)

    def on_progress(tally: CheckProgress) -> None:
        nonlocal told_at
        tally.examples = tuple(examples)
        now = time.monotonic()
        if now - told_at >= PROGRESS_SECONDS:
            told_at = now
            tell(tally)

    bank.open()
    checker = Checker(bank, plan, on_verdict, on_flaw, on_progress)
    ended = checker.run()
    ended.flaws_unchecked += len(checker.ledger.unreadable)  # they may name damage that this level does not find
    found = [each[:MAX_PROBLEM_CHARACTERS] for each in (*flaws, *checker.problems)]
    return CheckEnded(ended, tuple(found[:MAX_PROBLEMS]))
