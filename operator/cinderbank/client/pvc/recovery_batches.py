"""Decides when a recovery sets up further namespaces.

The operator serves all namespaces in turn. Hundreds of new banks at once would delay the first restore, and leave dry
runs unanswered for so long that they are abandoned.
"""

import math
from collections.abc import Iterable

_FIRST_BATCH_NAMESPACES = 8
_BATCH_NAMESPACES = 32
_MAX_SLOW_SHARE = 0.25
"""The next batch does not wait for this share of the last one."""
_MAX_BATCH_SECONDS = 90.0
"""After this time it waits for none."""


class NamespaceBatches:
    """Hands out each namespace once, and none after the `deadline`. All times are monotonic."""

    def __init__(self, names: Iterable[str], deadline: float | None) -> None:
        self.remaining = list(names)
        self._deadline = deadline or math.inf
        self._last: list[str] = []
        self._unfinished: set[str] = set()
        """Only of the last batch, so that a slow namespace delays at most one."""
        self._due_at = -math.inf

    def has_more(self, now: float) -> bool:
        return bool(self.remaining) and now <= self._deadline

    def take(self, now: float) -> list[str]:
        """Return the namespaces to set up now, which are often none."""
        is_nearly_done = len(self._unfinished) <= len(self._last) * _MAX_SLOW_SHARE
        is_due = is_nearly_done or now > self._due_at
        if not (is_due and self.has_more(now)):
            return []
        count = _BATCH_NAMESPACES if self._last else _FIRST_BATCH_NAMESPACES
        self._last = self.remaining[:count]
        del self.remaining[:count]
        self._unfinished = set(self._last)
        self._due_at = now + _MAX_BATCH_SECONDS
        return self._last

    def finish(self, names: Iterable[str]) -> None:
        """Record that these namespaces are checked or refused."""
        self._unfinished.difference_update(names)
