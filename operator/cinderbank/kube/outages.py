"""Lets a move or a recovery wait out an outage of an API server, Cinder, Keystone or the bank.

who notices the outage                    what the command does
the command, in a request of its own      `repeat` sends the request again
the operator, in a dry run or a bank      the command asks again after each `pause`
the operator, in a backup or a restore    the operator retries, and client/reported_outages.py limits the wait
"""

import math
import time
from collections.abc import Callable

from cinderbank.errors import CinderbankError

MAX_OUTAGE_SECONDS = 900.0
CATCH_UP_SECONDS = 420.0
"""After an outage, the operator may be in its longest back-off, or its Pod in that of the kubelet."""
_SHORTEST_PAUSE_SECONDS = 1.0
_LONGEST_PAUSE_SECONDS = 15.0
_SAME_OUTAGE_SECONDS = 120.0
_OUTAGE_REASONS = frozenset(
    {"Unavailable", "UnexpectedAnswer", "OutcomeUnknown", "KubernetesUnavailable", "BankUnavailable", "CephUnavailable"}
)


def is_outage_reason(reason: str) -> bool:
    """Return True if the reason of an error or a status says that a service does not work at the moment."""
    return reason in _OUTAGE_REASONS


class Outages:
    """The waits of one command, for all services and threads. Without `limit_seconds`, nothing waits.

    `tell` gets one line for each outage. `is_interrupted` ends all waits, for a signal or --timeout."""

    def __init__(
        self,
        limit_seconds: float = 0,
        tell: Callable[[str], None] = lambda line: None,
        is_interrupted: Callable[[], bool] = lambda: False,
    ) -> None:
        self.ended = 0
        """How many waits have ended because the service was back."""
        self._limit_seconds = limit_seconds
        self._tell = tell
        self._is_interrupted = is_interrupted
        self._seen_at: dict[str, float] = {}
        self._given_up: set[str] = set()

    @property
    def are_waited_out(self) -> bool:
        return self._limit_seconds > 0

    @property
    def has_given_up(self) -> bool:
        """True if a wait has ended while its service was still down."""
        return bool(self._given_up)

    def is_outage(self, reason: str) -> bool:
        """Return True if this command waits when an error or a status has this reason."""
        if reason == "NotSeen":
            return self._is_catching_up()  # the operator ends when it cannot renew its lease
        return self.are_waited_out and is_outage_reason(reason)

    def is_past(self, deadline: float) -> bool:
        """Return True if this monotonic time has passed, and no outage explains that the awaited work is late."""
        return time.monotonic() > deadline and not self._is_catching_up()

    def _is_catching_up(self) -> bool:
        last_at = max(tuple(self._seen_at.values()), default=-math.inf)
        return time.monotonic() - last_at < CATCH_UP_SECONDS and not (self._is_interrupted() or self._given_up)

    def endure(self, kind: str, message: str, since: float) -> bool:
        """Record that an outage has lasted from the monotonic time `since`. Return False if the wait is over. No
        further one of that `kind` begins then, or each namespace would wait as long again."""
        if not self.are_waited_out:
            return False
        now = time.monotonic()
        if kind in self._given_up or now - since >= self._limit_seconds or self._is_interrupted():
            self._given_up.add(kind)
            return False
        if now - self._seen_at.get(kind, -math.inf) > _SAME_OUTAGE_SECONDS:
            self._tell(f"Waiting up to {self._limit_seconds / 60:.0f} minutes for the end of an outage: {message}")
        self._seen_at[kind] = now
        return True

    def pause(self, kind: str, message: str, since: float) -> bool:
        """Like `endure`, and sleep until the next try is due."""
        if not self.endure(kind, message, since):
            return False
        now = time.monotonic()
        due_at = now + min(max(now - since, _SHORTEST_PAUSE_SECONDS), _LONGEST_PAUSE_SECONDS)
        while time.monotonic() < due_at and not self._is_interrupted():
            time.sleep(_SHORTEST_PAUSE_SECONDS)
        return True

    def repeat[T](self, step: Callable[[], T], kind: str = "") -> T:
        """Call an idempotent step until no outage fails it. Raises its last error if the wait is over first."""
        since = None
        while True:
            try:
                result = step()
            except CinderbankError as error:
                since = time.monotonic() if since is None else since
                if self.is_outage(error.reason) and self.pause(kind or error.reason, error.message, since):
                    continue
                if self.is_outage(error.reason):
                    self._given_up.add(error.reason)  # a step around this one must not wait again
                raise
            if since is not None:
                self.ended += 1
            return result
