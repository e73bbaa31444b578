"""Checks and collections as the operator runs them, in `cinderbank job`."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from itertools import islice

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.maintenance.gc import CollectRules, KeptVolume, collect
from cinderbank.bank.maintenance.repair import Defect
from cinderbank.bank.verify.check import Checker, Level, Outcome, Plan, Verdict
from cinderbank.bank.verify.store_check import require_fit
from cinderbank.facts import JobFailed
from cinderbank.jobs.job import MAX_MESSAGE_CHARACTERS
from cinderbank.ports.jobs import (
    CheckEnded,
    CheckProgress,
    CheckRequest,
    CollectionEnded,
    CollectionRequest,
    DamagedBackup,
)

# Limits of the result for the operator, which must fit into one event and into a status.
MAX_EXAMPLES = 20
MAX_EXAMPLE_RANGES = 10
MAX_PROBLEMS = 10
MAX_PROBLEM_CHARACTERS = 500
PROGRESS_SECONDS = 0.5


def run_check(request: CheckRequest, bank: StoredBank, tell: Callable[[CheckProgress], None]) -> CheckEnded:
    """Run a check. `tell` is called at most twice a second. Raises what a check raises."""
    plan = Plan(
        Level(request.level),
        backup_id=request.backup_id,
        sample_percent=request.sample_percent,
        seed=request.seed,
        workers=None,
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

    def on_flaw(flaw: Defect) -> None:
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


def run_collection(request: CollectionRequest, bank: StoredBank) -> CollectionEnded | JobFailed:
    """Run a collection. Raises what `StoredBank.open` raises."""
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
        kept_message(report.kept[0])[:MAX_MESSAGE_CHARACTERS] if report.kept else None,
    )


def kept_message(volume: KeptVolume) -> str:
    """Why a volume keeps its space, with the command that helps."""
    return f"no space of volume {volume.volume_id} at site {volume.site} was freed: {volume.message}"
