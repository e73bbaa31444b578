"""Decides whether and when a failed request to S3 is sent again."""

import copy
import random
import time
from collections.abc import Callable
from dataclasses import dataclass

from cinderbank.stores.patience import Outage, Patience

SHORT_TRIES = 2
_MAX_DOUBLINGS = 20


@dataclass(frozen=True, slots=True)
class Retries:
    """The pauses between the tries of a request: exponential backoff with jitter."""

    tries: int = 5
    """Unless a `Patience` applies."""
    base_seconds: float = 0.2
    cap_seconds: float = 20.0
    sleep: Callable[[float], None] = time.sleep
    jitter: Callable[[float, float], float] = random.uniform

    def pause_seconds(self, attempt: int) -> float:
        """Return the pause after this attempt: 1, 2, ..."""
        highest = min(self.cap_seconds, self.base_seconds * 2.0 ** min(attempt + 1, _MAX_DOUBLINGS))
        return self.jitter(self.base_seconds, highest)


class Tries:
    """The tries of one request."""

    def __init__(self, retries: Retries, patience: Patience, endpoint: str) -> None:
        self._retries = retries
        self._patience = patience
        self._endpoint = endpoint
        self.is_clean_up = patience.is_over
        """True if the request began after the waits had ended."""
        self._failures = 0
        self._failing_since: float | None = None

    @property
    def has_failed(self) -> bool:
        return self._failures > 0

    @property
    def _is_abandoned(self) -> bool:
        """True if the request is part of the work that has ended, during an outage, since the request began."""
        return not self.is_clean_up and self._patience.has_given_up()

    def raise_if_abandoned(self) -> None:
        """Call it before each try: dozens of requests may be queued for one slot, and each could wait for a time-out."""
        outage = self._patience.outage
        if outage is not None and self._is_abandoned:
            raise copy.copy(outage.error)  # each thread needs its own traceback

    def record_success(self) -> None:
        self._patience.record_success(self._endpoint)

    def wait_out(self, outage: Outage, *, is_from_store: bool) -> bool:
        """Pause after a failure for a passing reason. Return False if the request must not be tried again."""
        patience = self._patience
        patience.outage = outage
        if is_from_store:
            patience.record_answer(self._endpoint)
        if not patience.applies_to(self._endpoint):
            return self.pause()
        if self._failing_since is None:
            self._failing_since = patience.clock()
        self._failures += 1
        return patience.wait(outage, self._failing_since, self._retries.pause_seconds(self._failures))

    def pause(self) -> bool:
        """Pause after a failure, if the request has one of its few tries left. Return False if it has none."""
        self._failures += 1
        tries = min(self._retries.tries, SHORT_TRIES) if self.is_clean_up else self._retries.tries
        if self._failures >= tries or self._is_abandoned:
            return False
        self._retries.sleep(self._retries.pause_seconds(self._failures))
        return True
