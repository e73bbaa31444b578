"""Writes into the status of an object that its reconciliation fails, so that it does not appear healthy.

A reconciler reports the errors that it expects. This is for those that escape it: a spec or status that cannot be read,
or a bug. Only the conditions Ready, Reconciling and Stalled change, and the next success rewrites them.
"""

import logging
from dataclasses import replace
from datetime import datetime, timedelta

from cinderbank.controllers.context.clients import Context
from cinderbank.errors import BrokenInvariant, CinderbankError, Conflict, Forbidden, Retryable, SourceGone
from cinderbank.kube.client import find_object
from cinderbank.kube.objects import BACKUP_BANK, Key, Raw
from cinderbank.kube.summaries import summarize
from cinderbank.kube.work_queue import Work
from cinderbank.logs import redact
from cinderbank.model import merge_conditions
from cinderbank.runs.conditions import error_conditions
from cinderbank.runs.retry import as_cinderbank_error

log = logging.getLogger(__name__)

NOT_RECONCILED = "the operator cannot reconcile this object, so its status may be outdated"
TRANSIENT_ERROR_GRACE = timedelta(seconds=20)
"""A transient error is shown only when it has lasted this long."""


class ErrorReporter:
    """Shows unexpected errors in the status. Needs no lock, as no two threads work on the same key at once."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._failing_since: dict[Key, datetime] = {}

    def forget(self, key: Key) -> None:
        self._failing_since.pop(key, None)

    def run(self, work: Work, key: Key, raw: Raw) -> float | None:
        """Call `work`, and return the seconds until the next call. Re-raise its error unless the status shows it."""
        try:
            seconds = work(key, raw)
        except Conflict, SourceGone:
            raise
        except Exception as raised:
            error, now = as_cinderbank_error(raised), self._context.clock.now()
            is_new = now - self._failing_since.setdefault(key, now) < TRANSIENT_ERROR_GRACE
            if (is_new and isinstance(error, Retryable | Forbidden)) or not self._write_error(key, error):
                raise
            self._context.metrics.error(error.reason)
            log.warning("%s: %s: %s", key, error.reason, error.message, exc_info=isinstance(error, BrokenInvariant))
            # Bypass the queue's back-off: a bank's successful validation before each failure would reset it.
            return self._context.retry_seconds
        self.forget(key)
        return seconds

    def _write_error(self, key: Key, error: CinderbankError) -> bool:
        context = self._context
        message = redact(f"{NOT_RECONCILED}: {error.message}")
        ready, *others = (replace(each, message=each.message and message) for each in error_conditions(error))
        try:
            raw = find_object(context.api, key)  # the reconciliation may have changed it
            if raw is None or summarize(raw).finished:  # a final result stays true
                return False
            status = raw.get("status") or {}
            before, generation = status.get("conditions") or [], raw["metadata"].get("generation", 0)
            was_not_ready = any((each.get("type"), each.get("status")) == ("Ready", "False") for each in before)
            if key.kind == BACKUP_BANK and not was_not_ready:  # False would stop its backups, which may well work
                ready = replace(ready, status="Unknown")
            new = [each.dump() for each in merge_conditions((ready, *others), before, generation, context.clock.now())]
            conditions = {each.get("type"): each for each in (*before, *new)}
            context.events.say(raw, error.reason, message, warning=True)
            context.writer.write_if_worth_it(raw, {**status, "conditions": [*conditions.values()]})
        except CinderbankError:
            return False
        return True
