"""Simulated time and seeded randomness for a whole process."""

import os
import random
import secrets
import time
from datetime import UTC, datetime

import time_machine

START = datetime(2027, 1, 4, 12, tzinfo=UTC)
MINUTE, HOUR, DAY = 60, 3600, 86400


class ProcessClock:
    """Create it before cinderbank is imported, whose functions have `time.monotonic` as a default argument."""

    def __init__(self, seed):
        self.seconds = 0.0
        self.on_sleep = self.advance
        self._travel = time_machine.travel(START, tick=False).start()
        time.monotonic = lambda: self.seconds
        time.sleep = self.sleep
        random.seed(seed)
        # Apart, because threads draw nonces in any order.
        os.urandom, secrets.randbits = random.Random(seed).randbytes, random.Random(seed).getrandbits

    def sleep(self, seconds):
        self.on_sleep(seconds)

    def now(self):
        return datetime.now(UTC)

    def advance(self, seconds):
        self.seconds += seconds
        self._travel.move_to(START.timestamp() + self.seconds)
