"""Runs the operator's checks and garbage collections in `cinderbank job`."""

import logging
import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from itertools import islice

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.listing import BackupFilter
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.maintenance.defects import Defect
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.maintenance.size import measure_current_bytes
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from cinderbank.bank.verify.store_check import require_consistent_store
from cinderbank.bank.visible_bank import VisibleBank
from cinderbank.errors import CinderbankError
from cinderbank.facts import JobFailed
from cinderbank.jobs.job import MAX_MESSAGE_CHARACTERS
from cinderbank.ports.jobs import CheckEnded, CheckProgress, CheckRequest, DamagedBackup, GcEnded, GcRequest

log = logging.getLogger(__name__)

# Limits of the result for the operator, which must fit into one event and into a status.
MAX_EXAMPLES = 20
MAX_EXAMPLE_RANGES = 10
MAX_PROBLEMS = 10
MAX_PROBLEM_CHARACTERS = 500
PROGRESS_SECONDS = 0.5


def run_check(request: CheckRequest, bank: StoredBank, tell: Callable[[CheckProgress], None]) -> CheckEnded:
    """Check the bank, passing the progress to `tell` at most twice a second. Raises what `Checker.run` raises."""
    plan = CheckPlan(
        Level(request.level),
        backup_id=request.backup_id,
        sample_percent=request.sample_percent,
        seed=request.seed,
        workers=None,
        expected=frozenset(SessionRef(*each) for each in request.expected),
        requires_backups=request.requires_backups,
    )
    if request.visibility is not None and (visible := VisibleBank(bank, request.visibility)).hides_any():
        # A check of the whole bank would report the hidden backups as lost, and drop their damage reports.
        bank = visible
        plan = replace(plan, wanted=BackupFilter(since=datetime.fromtimestamp(0, UTC)), requires_backups=False)
    examples: list[DamagedBackup] = []
    defects: list[str] = []
    reported_at = -PROGRESS_SECONDS

    def on_verdict(verdict: CheckVerdict) -> None:
        if verdict.outcome is not CheckOutcome.OK and len(examples) < MAX_EXAMPLES:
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

    def on_defect(defect: Defect) -> None:
        if len(defects) < MAX_PROBLEMS // 2:
            defects.append(defect.problem)

    def on_progress(progress: CheckProgress) -> None:
        nonlocal reported_at
        progress.examples = tuple(examples)
        now = time.monotonic()
        if now - reported_at >= PROGRESS_SECONDS:
            reported_at = now
            tell(progress)

    bank.open()
    checker = Checker(bank, plan, on_verdict, on_defect, on_progress)
    totals = checker.run()
    totals.flaws_unchecked += len(checker.ledger.unreadable)  # they may report damage that this level misses
    problems = [each[:MAX_PROBLEM_CHARACTERS] for each in (*defects, *checker.problems)]
    return CheckEnded(totals, tuple(problems[:MAX_PROBLEMS]))


def run_gc(request: GcRequest, bank: StoredBank) -> GcEnded | JobFailed:
    """Run garbage collection, and return its totals or why it was refused. Raises what `StoredBank.open` raises."""
    bank.require_writable()
    require_consistent_store(bank)
    rules = GcRules(dry_run=False, max_delete_percent=request.max_delete_percent)
    report = collect(bank.store, bank.site, bank.keys, rules)
    if report.refusal is not None:
        return replace(report.refusal, message=report.refusal.message[:MAX_MESSAGE_CHARACTERS])
    return GcEnded(
        report.freed_objects,
        report.freed_bytes,
        sum(report.refused_deletes.values()),
        report.complete,
        len(report.kept),
        report.kept[0].describe()[:MAX_MESSAGE_CHARACTERS] if report.kept else None,
        current_bytes=_measure_size(bank),
        live_backups=report.live_backups,
        deferred_backups=report.deferred_backups,
    )


def _measure_size(bank: StoredBank) -> int | None:
    """Return the size of the bank, or None if it cannot be listed. That must not hide what was deleted."""
    try:
        return measure_current_bytes(bank.store)
    except CinderbankError as error:
        log.warning("the size of the bank was not measured: %s", error.message)
        return None
