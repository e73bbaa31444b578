"""Reports the result of a reconciliation in the metrics and in the log."""

import logging
import time

from cinderbank.controllers.context.clients import Context
from cinderbank.errors import BrokenInvariant, Conflict, Permanent
from cinderbank.kube.objects import VOLUME_BACKUP, Key
from cinderbank.runs.reconcile import ReconcileResult
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.state import RunState

log = logging.getLogger(f"{__package__}.reconciler")  # users may filter their logs by this name

SILENT_STEPS = frozenset({"", "Wait", "Idle"})


class ResultReporter:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._processed_bytes: dict[str, int] = {}

    def forget(self, key: Key) -> None:
        self._processed_bytes.pop(key.uid, None)

    def report(self, key: Key, before: RunState, result: ReconcileResult, started_at: float) -> None:
        seconds = time.monotonic() - started_at
        error = result.error
        outcome = "ok" if error is None else "failed" if isinstance(error, Permanent) else "retryable"
        self._context.metrics.reconciliations.labels(key.kind, outcome).inc()
        self._context.metrics.reconciliation_seconds.labels(key.kind).observe(seconds)
        if error is not None and not isinstance(error, Conflict):
            self._context.metrics.error(error.reason)
        self._count_bytes(key, result)
        after = result.state
        if before.completed_at is None and after.completed_at is not None:
            self._processed_bytes.pop(key.uid, None)
            if after.outcome is not None:
                started = after.started_at or after.completed_at
                duration = (after.completed_at - started).total_seconds()
                self._context.metrics.durations[key.kind].labels(after.outcome.phase.value).observe(duration)
        _log_result(before, result, seconds)

    def _count_bytes(self, key: Key, result: ReconcileResult) -> None:
        progress = result.report.progress
        if progress is None:
            return
        counted = self._processed_bytes.get(key.uid, 0)
        self._processed_bytes[key.uid] = progress.bytes_processed
        # a new attempt starts at 0 again, and its bytes count again
        delta = progress.bytes_processed - (counted if progress.bytes_processed >= counted else 0)
        if delta:
            self._context.metrics.bytes.labels("backup" if key.kind == VOLUME_BACKUP else "restore").inc(delta)


def _log_result(before: RunState, result: ReconcileResult, seconds: float) -> None:
    fields = {
        "backupID": result.state.backup_id or "",
        "step": result.step,
        "phase": result.report.phase.value,
        "seconds": f"{seconds:.3f}",
    }
    extra = {"fields": {name: value for name, value in fields.items() if value}}
    if isinstance(result.error, Conflict):  # somebody else changed the object, so it will be read again
        log.debug("%s: %s", result.step, result.error.message, extra=extra)
    elif result.error is not None:
        extra["fields"]["reason"] = result.error.reason
        # the same error of a thousand objects every minute would hide new ones
        is_repeated = before.last_error is not None and before.last_error.message == result.error.message
        level = logging.DEBUG if is_repeated or result.error.reason == NO_TRANSFER_SLOT else logging.WARNING
        bug = result.error if isinstance(result.error, BrokenInvariant) else None
        log.log(level, "%s: %s", result.step or "blocked", result.error.message, extra=extra, exc_info=bug)
    elif result.step in SILENT_STEPS:
        log.debug("%s", result.step or "nothing to do", extra=extra)
    else:
        log.info("%s", result.step, extra=extra)
