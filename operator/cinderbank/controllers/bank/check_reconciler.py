"""Reconciles BankChecks: runs one job, and writes its results to the status. A check that has ended never runs again.

There is no finalizer: a deleted check leaves only its reports in the bank, which stay true.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from hashlib import blake2b
from typing import Any

from cinderbank import facts
from cinderbank.api.bank_check import (
    BankCheckSpec,
    BankCheckStatus,
    damaged_of,
    ended_conditions,
    error_of,
    progress_of,
)
from cinderbank.controllers.bank.reconciler import NOT_STARTED, POLL_SECONDS, not_started
from cinderbank.controllers.context.clients import Context, merged
from cinderbank.errors import CinderbankError, Retryable
from cinderbank.facts import JobAbsent, JobFailed, JobRunning
from cinderbank.kube.objects import Key, Raw
from cinderbank.model import seconds_left
from cinderbank.ports.jobs import CheckEnded, CheckProgress, Checks
from cinderbank.runs.conditions import blocked, reconciling, stalled

WORKING = reconciling("Checking", "The check is running")
FIRST_RETRY_SECONDS = 15.0
LONGEST_RETRY = timedelta(minutes=15)


class CheckReconciler:
    def __init__(self, context: Context) -> None:
        self._context = context

    def reconcile(self, key: Key, raw: Raw) -> float | None:
        """Reconcile once, and return the seconds until the next call. Raises InvalidSpec for an unreadable status."""
        before = BankCheckStatus.read(raw.get("status"), "status")
        if "deletionTimestamp" in raw["metadata"] or before.phase in ("Completed", "Failed"):
            self._context.checks.forget(key)
            return None
        spec = BankCheckSpec.read(raw.get("spec"), "spec")
        try:
            bank = self._context.open_bank(key.namespace, spec.bank_ref.name)
            checks: Checks = self._context.checks.of(key, self._context.job_access(bank))
        except CinderbankError as error:
            return self._blocked(raw, before, error)
        match checks.observe():
            case JobAbsent():
                return self._start(raw, before, spec, checks)
            case JobRunning() as running:
                self._write(
                    raw,
                    before,
                    "Running",
                    _working(before, bool(running.waiting), not_started(running)),
                    running.progress,
                )
                return POLL_SECONDS
            case CheckEnded() as ended:
                self._ended(raw, before, ended)
                checks.forget()
                return None
            case JobFailed() as failed:
                return self._failed(raw, before, spec, checks, failed)

    def _start(self, raw: Raw, before: BankCheckStatus, spec: BankCheckSpec, checks: Checks) -> float:
        now = self._now()
        if before.next_try_time and (seconds := seconds_left(before.next_try_time, now, LONGEST_RETRY)):
            return seconds
        seeds = (before.seed, spec.seed, seed_of(raw["metadata"]["uid"]))
        seed = next(each for each in seeds if each is not None)
        try:
            checks.start(spec.to_request(seed))
        except CinderbankError as error:
            self._write(raw, before, "Pending", blocked(error))
            return self._context.retry_seconds
        self._write(
            raw, before, "Running", _working(before, is_waiting=True),
            seed=seed, attempts=(before.attempts or 0) + 1, started_time=before.started_time or now, next_try_time=None,
        )  # fmt: skip
        return POLL_SECONDS

    def _ended(self, raw: Raw, before: BankCheckStatus, ended: CheckEnded) -> None:
        conditions = ended_conditions(ended)
        self._write(raw, before, "Completed", conditions, ended.progress, completed_time=self._now())
        intact = conditions[1]
        self._context.events.say(raw, intact.reason, intact.message, warning=intact.status != "True")

    def _failed(
        self, raw: Raw, before: BankCheckStatus, spec: BankCheckSpec, checks: Checks, failed: JobFailed
    ) -> float | None:
        now = self._now()
        self._context.metrics.error(failed.reason)
        if not failed.retryable:
            conditions = stalled(failed.reason, failed.message)
            self._write(raw, before, "Failed", conditions, completed_time=now, last_error=error_of(failed, now))
            checks.forget()
            self._context.events.say(raw, failed.reason, failed.message, warning=True)
            return None
        retry_at = before.next_try_time
        if retry_at is not None and not seconds_left(retry_at, now, LONGEST_RETRY):
            return self._start(raw, before, spec, checks)
        if retry_at is None:
            pause = timedelta(seconds=FIRST_RETRY_SECONDS * 2 ** min(before.attempts or 1, 8))
            retry_at = now + min(LONGEST_RETRY, pause)
        conditions = blocked(Retryable(failed.message, reason=failed.reason))
        if failed.reason == NOT_STARTED:
            conditions = stalled(failed.reason, failed.message)
        self._write(raw, before, "Pending", conditions, next_try_time=retry_at, last_error=error_of(failed, now))
        return (retry_at - now).total_seconds()

    def _blocked(self, raw: Raw, before: BankCheckStatus, error: CinderbankError) -> float:
        """Report that the bank cannot be opened, and return the retry delay: its Secret or spec may yet be fixed."""
        self._context.metrics.error(error.reason)
        phase = "Running" if before.phase == "Running" else "Pending"
        self._write(raw, before, phase, blocked(error))
        return self._context.retry_seconds

    def _now(self) -> datetime:
        return self._context.clock.now().replace(microsecond=0)

    def _write(
        self,
        raw: Raw,
        before: BankCheckStatus,
        phase: str,
        conditions: Sequence[facts.Condition],
        progress: CheckProgress | None = None,
        **changes: Any,
    ) -> None:
        """Write the status with these changes. Without `progress`, keep the last progress."""
        update = {
            "observed_generation": raw["metadata"].get("generation", 0),
            "phase": phase,
            "conditions": merged(raw, conditions, self._context.clock.now()),
            "progress": progress_of(progress) or before.progress,
            "damaged": damaged_of(progress) or before.damaged,
        }
        self._context.writer.write_if_worth_it(raw, before.model_copy(update={**update, **changes}).dump())


def _working(before: BankCheckStatus, is_waiting: bool, obstacle: str = "") -> Sequence[facts.Condition]:
    """Return the conditions of a check that has a job. If a Pod did not start in time, it is Stalled until one does."""
    last_error = before.last_error
    if (is_waiting or obstacle) and last_error is not None and last_error.reason == NOT_STARTED:
        return stalled(NOT_STARTED, obstacle or last_error.message)
    return reconciling(NOT_STARTED, obstacle) if obstacle else WORKING


def seed_of(uid: str) -> int:
    """Derive a seed that stays the same after a restart and differs between objects."""
    return int.from_bytes(blake2b(uid.encode(), digest_size=4).digest(), "little")
