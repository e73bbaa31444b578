"""The command `cinderbank bank check`."""

import argparse
import secrets
import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.maintenance.defects import Defect
from cinderbank.bank.store.versions import HISTORY_ADVICE
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from cinderbank.cli.bank.arguments import (
    ALL_NAMESPACES,
    BACKUP_ID,
    FILTER,
    WORKERS,
    FilterOptions,
    build_filter,
    run_in_banks,
)
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.bank_config.location import BankPlace, ClusterBank
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, options
from cinderbank.cli.exit_codes import DAMAGED, OK, UNCHECKED
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import Result, camel_case
from cinderbank.cli.output.sanitize import to_printable
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupId
from cinderbank.ports.jobs import CheckProgress
from cinderbank.system.process import keep_freed_memory
from cinderbank.text.size_format import format_binary_size

if TYPE_CHECKING:
    from cinderbank.cli.bank.all_banks import AllResults

MAX_REPORTED_RANGES = 100
MAX_REPORTED_DEFECTS = 1000
DAMAGE_ADVICE = (
    "damaged: `cinderbank bank repair --run` repairs commit records and manifests, and the next backup of the volume"
    " stores lost chunks again. `cinderbank bank export BACKUP_ID FILE --salvage` writes what is left;"
    f" `cinderbank bank delete BACKUP_ID --yes` deletes the backup. {HISTORY_ADVICE}"
)
POINT_IN_TIME_ADVICE = (
    "This is a point-in-time view, so do not repair anything. Intact backups can be restored. For the others,"
    " `cinderbank bank history` may suggest another time."
)


def _parse_level(text: str) -> tuple[Level, float]:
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


@dataclass(frozen=True, kw_only=True)
class CheckOptions(FilterOptions):
    backup: BackupId | None
    level: tuple[Level, float]
    seed: int | None
    workers: int | None
    ok: bool
    bucket_time: datetime | None


@options(
    CheckOptions,
    *FILTER,
    Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", nargs="?", help="check only this backup"),
    Option(
        "--level",
        type=_parse_level,
        default=(Level.EXISTENCE, 100.0),
        help="how thoroughly to check (default: existence)",
    ),
    Option("--seed", type=int, help="for a sample: the same seed selects the same chunks (default: random)"),
    WORKERS,
    Option("--ok", action="store_true", help="also list the backups without damage"),
    BUCKET_TIME,
    ALL_NAMESPACES,
    *BANK_AND_OUTPUT,
)
def check(arguments: CheckOptions) -> int:
    """Verify that backups are complete and undamaged.

    Each LEVEL includes the checks of the previous one:

      manifest   Verifies the commit record, manifest and index of each backup.
      existence  Checks that every chunk exists, is not archived and has its key.
                 This usually takes one LIST request per 1000 chunks.
      sample=N%  Verifies the content of N percent of the chunks.
      full       Verifies all chunks, which reads every stored byte once.

    Every level also compares the two copies of each metadata object, and finds lost
    commit records and deletion records, which `cinderbank bank repair` can repair.
    S3 Object Lock is checked for all chunks at level full, and for a sample at the
    other levels.

    Damage is recorded in the bank, unless the bank is read-only. The backup is then
    shown as Degraded, and the next backup of the volume stores the damaged chunks
    again. A later check that finds no damage removes the record. If a drill
    reported the damage, that check must have level full.

    The exit code is 1 if damage was found, and 2 if something could not be checked,
    or if there is no backup and no record that one was deleted.

    Examples:
      cinderbank bank check --bank bank.yaml
      cinderbank bank check --level sample=5%
      cinderbank bank check 01JD8X4V7Q2M5N9R3T6W0YZABC --level full
      cinderbank bank check -A --level full
    """
    if arguments.backup and arguments.all_namespaces:
        raise InvalidSpec("a backup is in one bank; name that with --namespace instead of --all-namespaces")
    keep_freed_memory()
    return run_in_banks(arguments, _check_bank, partial(_sum_up, arguments))


def _check_bank(arguments: CheckOptions) -> Result:
    level, percent = arguments.level
    seed = secrets.randbelow(2**32) if arguments.seed is None else arguments.seed
    rows: list[dict[str, Any]] = []
    defects: list[Defect] = []

    def on_verdict(verdict: CheckVerdict) -> None:
        if verdict.outcome is not CheckOutcome.OK or arguments.ok:
            rows.append(_verdict_document(verdict))

    def on_defect(defect: Defect) -> None:
        if len(defects) < MAX_REPORTED_DEFECTS:
            defects.append(defect)

    def on_progress(tally: CheckProgress) -> None:
        done = f"{tally.backups} backups, {tally.damaged} damaged"
        bar.tell(tally.percent, f"{done}, {format_binary_size(tally.bytes_read)} read")

    with formats.ProgressBar() as bar, open_bank(arguments.bank, writes=True, at=arguments.bucket_time) as bank:
        plan = CheckPlan(level, build_filter(arguments, bank), arguments.backup, percent, seed, arguments.workers)
        expected = _expected_backups(arguments.bank, bank)
        plan = replace(plan, expected=expected, requires_backups=not _may_be_empty(arguments))
        checker = Checker(bank, plan, on_verdict, on_defect, on_progress)
        tally = checker.run()
    if arguments.output != "json":
        _print_verdicts(rows, arguments)
        _print_summary(checker, defects)
    document = {"backups": rows, "flaws": list(map(defect_document, defects)), "summary": _summary_document(checker)}
    if tally.damaged or tally.flaws:
        return Result(document, DAMAGED)
    return Result(document, UNCHECKED if tally.unchecked or tally.flaws_unchecked or checker.ledger.unreadable else OK)


def _may_be_empty(arguments: CheckOptions) -> bool:
    """Return True if one bank of many needs no backups. A served namespace may have only new or excluded PVCs, and its
    VolumeBackups show if backups have vanished. A site or a volume need not be in every bank."""
    if not arguments.all_namespaces:
        return False
    membership = arguments.bank.membership if isinstance(arguments.bank, ClusterBank) else None
    return bool(arguments.site or arguments.volume or (membership and membership.is_served))


def _sum_up(arguments: CheckOptions, results: AllResults) -> Result:
    summaries = [each.document["summary"] for each in results.finished]
    total = {}
    for name in ("backups", "ok", "damaged", "unchecked"):
        total[name] = sum(each[name] for each in summaries)
    if arguments.output != "json":
        print(
            f"Total: {total['ok']} ok, {total['damaged']} damaged, {total['unchecked']} could not be checked, in"
            f" {len(summaries)} of {len(results.banks)} banks"
        )
    if not total["backups"]:
        print("no backup was checked", file=sys.stderr)
    return Result({"total": total}, OK if total["backups"] else UNCHECKED)


def _print_verdicts(rows: Sequence[formats.Row], arguments: CheckOptions) -> None:
    columns = "backupID site volumeID outcome problem lostBytes"
    if arguments.all_namespaces:
        columns = f"namespace {columns}"
    if formats.print_table(columns, ({"namespace": arguments.namespace, **row} for row in rows)):
        print()


def _expected_backups(place: BankPlace, bank: StoredBank) -> frozenset[SessionRef]:
    """Return the backups that the VolumeBackups of a BackupBank describe. An earlier state need not have them."""
    if not isinstance(place, ClusterBank) or bank.at is not None:
        return frozenset()
    from cinderbank.cli.bank_config.from_cluster import committed_backups  # Kubernetes is slow to import

    return committed_backups(place)


def _verdict_document(verdict: CheckVerdict) -> dict[str, Any]:
    return {
        "backupID": verdict.backup_id,
        "site": verdict.site,
        "volumeID": verdict.volume_id,
        "outcome": verdict.outcome.value,
        "problem": verdict.problem,
        "missingChunks": verdict.missing.count(),
        "badChunks": verdict.bad.count(),
        "lostBytes": verdict.lost_bytes(),
        "lost": [{"first": first, "last": last} for first, last in islice(verdict.lost(), MAX_REPORTED_RANGES)],
    }


def _summary_document(checker: Checker) -> dict[str, Any]:
    plan, is_sample = checker.plan, checker.plan.level is Level.SAMPLE
    counts = {
        camel_case(name): count for name, count in asdict(checker.tally).items() if name not in ("percent", "examples")
    }
    return {
        "level": plan.level.value,
        "samplePercent": plan.sample_percent if is_sample else None,
        "seed": plan.seed if is_sample else None,
        **counts,
        "problems": checker.problems,
    }


def defect_document(flaw: Defect) -> dict[str, Any]:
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


def _print_summary(checker: Checker, defects: Sequence[Defect]) -> None:
    tally, plan = checker.tally, checker.plan
    for defect in defects:
        print(to_printable(defect.problem))
    if tally.flaws + tally.flaws_unchecked > len(defects):
        print("and more; `cinderbank bank repair` lists them all")
    if defects:
        print()
    level = plan.level.value
    if plan.level is Level.SAMPLE:
        level = f"sample={plan.sample_percent:g}% --seed {plan.seed}"
    print(
        f"{tally.ok} ok, {tally.damaged} damaged, {tally.unchecked} could not be checked "
        f"(level {level}; {tally.chunks} chunks checked, {tally.chunks_read} read, "
        f"{format_binary_size(tally.bytes_read)})"
    )
    if checker.bank.at is not None and (tally.damaged or tally.flaws):
        print(POINT_IN_TIME_ADVICE, file=sys.stderr)
    elif tally.damaged:
        print(DAMAGE_ADVICE, file=sys.stderr)
    for problem in checker.problems:
        print(problem, file=sys.stderr)
