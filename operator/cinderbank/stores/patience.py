"""Decides how long a command or a job waits for a store whose requests fail for a passing reason.

situation                                           a request is tried
the store has never answered                        five times, so that a wrong endpoint shows at once
it has answered                                     for `Patience.seconds`
a wait was in vain, or the user has interrupted it  twice, so that the clean-up does not wait again
"""

import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from cinderbank.errors import CinderbankError

PATIENCE_SECONDS = 600.0
NOTICEABLE_SECONDS = 3.0
"""A request that succeeds sooner is not worth a message."""
SAME_OUTAGE_SECONDS = 120.0
"""Failures that are closer together belong to one outage. It exceeds a request's time-out plus the longest pause."""
GRACE_SECONDS = 2.0
"""When the waits end, the requests in flight get this long before they are broken off."""


class Outage(NamedTuple):
    """The latest failure of a request for a passing reason."""

    summary: str
    """The bank and the cause, without advice."""
    error: CinderbankError
    """What is raised if the wait ends now."""


class Patience:
    """The waits of one command or job, for all stores that it opens. Thread-safe.

    `tell` gets one line for each outage. With 0 `seconds` nothing waits, and a request has its five tries."""

    def __init__(
        self,
        seconds: float,
        tell: Callable[[str], None] = lambda line: None,
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], object] | None = None,
    ) -> None:
        self.seconds = seconds
        self.clock = clock
        self.outage: Outage | None = None
        """Set by the stores. None if a request has succeeded since."""
        self.waited_seconds = 0.0
        """The time in which at least one request was held up."""
        self.aborts: list[Callable[[], None]] = []
        """Each open store adds a function that breaks off its requests in flight."""
        self._tell = tell
        self._answering_endpoints: set[str] = set()
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._sleep = sleep or self._over.wait
        self._returns_at = -math.inf
        self._waited_at = -math.inf
        self._counted_until = -math.inf

    @property
    def is_over(self) -> bool:
        """True after an interruption, and from the end of a wait in vain until the store works again."""
        return self._over.is_set()

    @property
    def has_waited(self) -> bool:
        """True if a request has ever been held up noticeably."""
        return self._waited_at > -math.inf

    def has_given_up(self) -> bool:
        """Return True if the waits are over, and the latest request has failed."""
        return self.is_over and self.outage is not None

    def applies_to(self, endpoint: str) -> bool:
        return self.seconds > 0 and not self.is_over and endpoint in self._answering_endpoints

    def record_answer(self, endpoint: str) -> None:
        """Record that the store itself has answered, even if with an error. So the endpoint is right."""
        self._answering_endpoints.add(endpoint)

    def record_success(self, endpoint: str) -> None:
        self.record_answer(endpoint)
        with self._lock:
            self.outage = None
            # Not at once: a store that only refuses writes would make the clean-up wait as long again.
            if self.is_over and self.clock() >= self._returns_at:
                self._over.clear()

    def wait(self, outage: Outage, failing_since: float, pause_seconds: float) -> bool:
        """Pause before the next try of a request. Return False if there is none; all other waits then end too."""
        now = self.clock()
        left_seconds = failing_since + self.seconds - now
        if left_seconds <= 0:
            self._end(returns_at=now + SAME_OUTAGE_SECONDS)
            return False
        if now - failing_since >= NOTICEABLE_SECONDS and self._begins_outage(now):
            self._tell(f"Waiting up to {_format_rounded(left_seconds)} for {outage.summary}.")
        self._sleep(min(pause_seconds, left_seconds))
        self._count_wait(failing_since)
        return not self.is_over

    def _count_wait(self, failing_since: float) -> None:
        with self._lock:
            now = self.clock()
            self.waited_seconds += now - max(failing_since, self._counted_until)
            self._counted_until = now

    def _begins_outage(self, now: float) -> bool:
        with self._lock:
            is_new = now - self._waited_at > SAME_OUTAGE_SECONDS
            self._waited_at = max(self._waited_at, now)
        return is_new

    def interrupt(self) -> None:
        """End all waits at once, and begin no more. Any thread may call it."""
        self._end(returns_at=math.inf)

    def _end(self, returns_at: float) -> None:
        with self._lock:
            self._returns_at = max(self._returns_at, returns_at)
            was_over = self.is_over
            self._over.set()
        if not was_over:
            # A store that has fallen silent would hold each request for its whole time-out.
            timer = threading.Timer(GRACE_SECONDS, self._abort_requests)
            timer.daemon = True
            timer.start()

    def _abort_requests(self) -> None:
        for abort in tuple(self.aborts):
            abort()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Within the block nothing waits, in any thread. It is for a loop that repeats its steps itself."""
        seconds = self.seconds
        self.seconds = 0
        try:
            yield
        finally:
            self.seconds = seconds


def _format_rounded(seconds: float) -> str:
    return f"{round(seconds / 60)} minutes" if seconds >= 90 else f"{math.ceil(seconds)} s"
