"""Limits how long a command waits for backups and restores that report an outage."""

import math
import secrets
import time
from contextlib import suppress
from dataclasses import dataclass, field

from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.api.view import AnyKind
from cinderbank.client.cluster import Cluster
from cinderbank.errors import Forbidden, SourceGone, Unavailable
from cinderbank.kube.objects import Raw
from cinderbank.text.mappings import value_at

_ASK_AGAIN_SECONDS = 60.0
_BETWEEN_REQUESTS_SECONDS = 5.0


@dataclass(slots=True)
class _Held:
    raw: Raw
    asked_at: float
    since: dict[str, float] = field(default_factory=dict)
    """By reason, because the outage of one service may follow that of another."""


class ReportedOutages:
    """The objects of one cluster that an outage holds up."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._held: dict[str, _Held] = {}
        self._asked_at = -math.inf

    def note(self, raw: Raw) -> bool:
        """Take the current state of an object. Return True if an outage holds it up, even if it is Stalled by now."""
        found = AnyKind(raw)
        ready = found.condition("Ready")
        has_result = ready.status == "True" or bool(value_at(raw, "status.outcome"))
        if has_result or not self._cluster.outages.is_outage(ready.reason):
            if self._held.pop(found.metadata.uid, None) and not self._held:
                self._cluster.outages.ended += 1
            return False
        now = time.monotonic()
        held = self._held.setdefault(found.metadata.uid, _Held(raw, now))
        held.raw = raw
        held.since.setdefault(ready.reason, now)
        return True

    def forget(self, raw: Raw) -> None:
        """Call it for an object that is no longer read."""
        self._held.pop(AnyKind(raw).metadata.uid, None)

    def endure(self) -> None:
        """Call it after each poll. Raises Unavailable if an object has been held up for too long."""
        for each in self._held.values():
            ready = AnyKind(each.raw).condition("Ready")
            if not self._cluster.outages.endure(ready.reason, ready.message, each.since[ready.reason]):
                raise Unavailable(ready.message, reason=ready.reason)
        self._ask_for_one()

    def _ask_for_one(self) -> None:
        """A status can be minutes old, because the operator backs off. Only one request at a time keeps the rate low."""
        now = time.monotonic()
        oldest = min(self._held.values(), key=lambda each: each.asked_at, default=None)
        if oldest is None or now - oldest.asked_at < _ASK_AGAIN_SECONDS:
            return
        if now - self._asked_at >= _BETWEEN_REQUESTS_SECONDS:
            oldest.asked_at = now
            self._asked_at = now
            patch = {"metadata": {"annotations": {SYNC_ANNOTATION: secrets.token_hex(8)}}}
            with suppress(Forbidden, SourceGone):  # the operator then only retries later
                self._cluster.api.merge_patch(self._cluster.path(oldest.raw), patch)
