"""Spaces polls by their cost, because a list of thousands of objects also keeps the API server busy."""

import math
import time
from collections.abc import Iterator
from contextlib import contextmanager

_MAX_BUSY_SHARE = 0.1
_MAX_INTERVAL_SECONDS = 10.0


class PollTimer:
    def __init__(self) -> None:
        self._due_at = -math.inf

    def is_due(self) -> bool:
        return time.monotonic() >= self._due_at

    @contextmanager
    def polling(self) -> Iterator[None]:
        began = time.monotonic()
        yield
        self._due_at = began + min((time.monotonic() - began) / _MAX_BUSY_SHARE, _MAX_INTERVAL_SECONDS)
