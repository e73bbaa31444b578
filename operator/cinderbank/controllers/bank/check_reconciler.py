"""Reconciles BankChecks: runs one job, and writes its results to the status. A check that has ended never runs again.

There is no finalizer: a deleted check leaves only its reports in the bank, which stay true.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from hashlib import blake2b
from operator import itemgetter
from typing import Any

from cinderbank import facts
from cinderbank.api.bank_check import (
    BankCheckSpec,
    BankCheckStatus,
    check_progress_status,
    completed_check_conditions,
    damaged_backup_statuses,
    last_error_from_job,
)
from cinderbank.bank.visible_bank import visibility_of
from cinderbank.controllers.bank.reconciler import NOT_STARTED, POLL_SECONDS, format_start_obstacle
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.errors import CinderbankError, Retryable
from cinderbank.facts import BackupId, JobAbsent, JobFailed, JobRunning
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from cinderbank.model import seconds_until
from cinderbank.ports.jobs import CheckEnded, CheckProgress, Checks
from cinderbank.ports.visibility import Visibility
from cinderbank.runs.conditions import error_conditions, reconciling_conditions, stalled_conditions

CHECKING_CONDITIONS = reconciling_conditions("Checking", "The check is running")
FIRST_RETRY_SECONDS = 15.0
MAX_RETRY_DELAY = timedelta(minutes=15)
MAX_EXPECTED_BACKUPS = 5000
"""The job file names them, and must fit into a Secret."""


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
            return self._report_blocked(raw, before, error)
        start = partial(self._start, raw, before, spec, checks, visibility_of(bank.bank))
        match checks.observe():
            case JobAbsent():
                return start()
            case JobRunning() as running:
                self._write(
                    raw,
                    before,
                    "Running",
                    _running_conditions(before, bool(running.waiting), format_start_obstacle(running)),
                    running.progress,
                )
                return POLL_SECONDS
            case CheckEnded() as ended:
                self._complete(raw, before, ended)
                checks.forget()
                return None
            case JobFailed() as failed:
                return self._fail_or_retry(raw, before, checks, failed, start)

    def _start(
        self, raw: Raw, before: BankCheckStatus, spec: BankCheckSpec, checks: Checks, visibility: Visibility | None
    ) -> float:
        now = self._now()
        if before.next_try_time and (seconds := seconds_until(before.next_try_time, now, MAX_RETRY_DELAY)):
            return seconds
        seeds = (before.seed, spec.seed, seed_from_uid(raw["metadata"]["uid"]))
        seed = next(each for each in seeds if each is not None)
        # The operator schedules checks also for banks that have no backup yet, and those must cause no alert.
        is_scheduled = bool(raw["metadata"].get("ownerReferences"))
        request = replace(
            spec.to_request(seed),
            visibility=visibility,
            expected=self._expected_backups(raw["metadata"]["namespace"], spec.bank_ref.name),
            requires_backups=not is_scheduled,
        )
        try:
            checks.start(request)
        except CinderbankError as error:
            self._write(raw, before, "Pending", error_conditions(error))
            return self._context.retry_seconds
        self._write(
            raw, before, "Running", _running_conditions(before, is_waiting=True),
            seed=seed, attempts=(before.attempts or 0) + 1, started_time=before.started_time or now, next_try_time=None,
        )  # fmt: skip
        return POLL_SECONDS

    def _expected_backups(self, namespace: str, bank_name: str) -> tuple[tuple[str, BackupId], ...]:
        """Return site and ID of the newest backups that the VolumeBackups of this bank describe."""
        committed = self._context.inventory.committed_to(Key(BACKUP_BANK, namespace, bank_name, uid=""))
        backups = {(site, backup_id) for site, backup_id, _ in committed.values()}
        return tuple(sorted(backups, key=itemgetter(1))[-MAX_EXPECTED_BACKUPS:])

    def _complete(self, raw: Raw, before: BankCheckStatus, ended: CheckEnded) -> None:
        conditions = completed_check_conditions(ended)
        self._write(raw, before, "Completed", conditions, ended.progress, completed_time=self._now())
        intact = conditions[1]
        self._context.events.say(raw, intact.reason, intact.message, warning=intact.status != "True")

    def _fail_or_retry(
        self, raw: Raw, before: BankCheckStatus, checks: Checks, job: JobFailed, start: Callable[[], float]
    ) -> float | None:
        now = self._now()
        self._context.metrics.error(job.reason)
        if not job.retryable:
            conditions = stalled_conditions(job.reason, job.message)
            self._write(raw, before, "Failed", conditions, completed_time=now, last_error=last_error_from_job(job, now))
            checks.forget()
            self._context.events.say(raw, job.reason, job.message, warning=True)
            return None
        due_at = before.next_try_time
        if due_at is not None and not seconds_until(due_at, now, MAX_RETRY_DELAY):
            return start()
        if due_at is None:
            pause = timedelta(seconds=FIRST_RETRY_SECONDS * 2 ** min(before.attempts or 1, 8))
            due_at = now + min(MAX_RETRY_DELAY, pause)
        conditions = error_conditions(Retryable(job.message, reason=job.reason))
        if job.reason == NOT_STARTED:
            conditions = stalled_conditions(job.reason, job.message)
        self._write(raw, before, "Pending", conditions, next_try_time=due_at, last_error=last_error_from_job(job, now))
        return (due_at - now).total_seconds()

    def _report_blocked(self, raw: Raw, before: BankCheckStatus, error: CinderbankError) -> float:
        """Report that the bank cannot be opened, and return the retry delay: its Secret or spec may yet be fixed."""
        self._context.metrics.error(error.reason)
        phase = "Running" if before.phase == "Running" else "Pending"
        self._write(raw, before, phase, error_conditions(error))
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
        """Write the status with these changes. Without `progress`, the last progress and list of damage stay."""
        update = {
            "observed_generation": raw["metadata"].get("generation", 0),
            "phase": phase,
            "conditions": status_conditions(raw, conditions, self._context.clock.now()),
            "progress": check_progress_status(progress) or before.progress,
            "damaged": damaged_backup_statuses(progress) or before.damaged,
        }
        self._context.writer.write_if_worth_it(raw, before.model_copy(update={**update, **changes}).dump())


def _running_conditions(before: BankCheckStatus, is_waiting: bool, obstacle: str = "") -> Sequence[facts.Condition]:
    """Return the conditions of a check that has a job. If a Pod did not start in time, it is Stalled until one does."""
    last_error = before.last_error
    if (is_waiting or obstacle) and last_error is not None and last_error.reason == NOT_STARTED:
        return stalled_conditions(NOT_STARTED, obstacle or last_error.message)
    return reconciling_conditions(NOT_STARTED, obstacle) if obstacle else CHECKING_CONDITIONS


def seed_from_uid(uid: str) -> int:
    """Derive a seed that stays the same after a restart and differs between objects."""
    return int.from_bytes(blake2b(uid.encode(), digest_size=4).digest(), "little")
