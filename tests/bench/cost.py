"""Measures CPU time and peak memory of processes, and the CPU time of the whole machine.

ru_maxrss is of no use for memory: that of a child begins at its parent's peak. So VmHWM is read
again and again while the process lives.
"""

import os
import re
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

JIFFIES_PER_SECOND = os.sysconf("SC_CLK_TCK")
LOOK_SECONDS = 0.1


class Look(NamedTuple):
    """One process at one moment."""

    pid: int
    parent: int
    session: int
    start_jiffies: int
    cpu_seconds: float

    @classmethod
    def parse(cls, line: str) -> Look:
        """A line of /proc/PID/stat."""
        # The command in brackets may itself hold blanks and brackets.
        pid = int(line.split(" ", 1)[0])
        columns = line.rsplit(")", 1)[1].split()
        cpu_jiffies = int(columns[11]) + int(columns[12])
        reconciliations = int(columns[19])
        return cls(pid, int(columns[1]), int(columns[3]), reconciliations, cpu_jiffies / JIFFIES_PER_SECOND)


class Watch(threading.Thread):
    """Looks at the processes that `chosen` picks until it is stopped; adds up what it saw last.

    What a process uses between the last look and its end is missed: LOOK_SECONDS at most.
    """

    def __init__(
        self, chosen: Callable[[Look], bool], among: Callable[[], Iterable[str]] = lambda: os.listdir("/proc")
    ) -> None:
        """`among` returns the pids to look at. To look at all of them takes CPU from what is measured."""
        super().__init__(daemon=True)
        self._chosen = chosen
        self._among = among
        self._ended = threading.Event()
        self._first: dict[tuple[int, int], float] = {}
        self._last: dict[tuple[int, int], float] = {}
        self._peak_kib = 0
        self._began_reconciliations = uptime_jiffies()
        self._others: set[str] = set()
        self.seen_at: list[float] = []
        """time.monotonic() of each look that found a process."""

    def __enter__(self) -> Watch:
        self.look()
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self.join()
        self.look()

    @property
    def cpu_seconds(self) -> float:
        """Since the watch began, also of processes that were there before."""
        return sum(last - self._first[key] for key, last in self._last.items())

    @property
    def peak_mib(self) -> float:
        """The most that the processes which were there at once have had, each at its own peak."""
        return self._peak_kib / 1024

    def run(self) -> None:
        while not self._ended.wait(LOOK_SECONDS):
            self.look()

    def look(self) -> None:
        """Look now, beside the looks at intervals."""
        peaks_kib = 0
        for entry in self._among():
            if entry.isdigit() and entry not in self._others:
                try:
                    peaks_kib += self._look_at(Path("/proc", entry))
                except OSError, ValueError, LookupError:
                    continue  # it ended while it was looked at
        self._peak_kib = max(self._peak_kib, peaks_kib)
        if peaks_kib:
            self.seen_at.append(time.monotonic())

    def _look_at(self, process: Path) -> int:
        """The peak of a process that is chosen, in KiB; 0 of any other."""
        found = Look.parse((process / "stat").read_text())
        if not self._chosen(found):
            if found.start_jiffies < self._began_reconciliations - JIFFIES_PER_SECOND:  # a younger one may still exec
                self._others.add(process.name)
            return 0
        key = (found.pid, found.start_jiffies)
        if key not in self._first:
            born_since = found.start_jiffies >= self._began_reconciliations
            self._first[key] = 0.0 if born_since else found.cpu_seconds
            if not born_since:
                (process / "clear_refs").write_text("5")  # its peak begins anew
        self._last[key] = found.cpu_seconds
        peak = re.search(r"VmHWM:\s+(\d+) kB", (process / "status").read_text())
        return 0 if peak is None else int(peak[1])


def uptime_jiffies() -> int:
    return int(float(Path("/proc/uptime").read_text().split()[0]) * JIFFIES_PER_SECOND)


def machine_cpu_seconds() -> float:
    """Of all processes and of the kernel since boot, without what is niced (or idle, or waits)."""
    user, _niced, system, _idle, _waits, irq, soft_irq, *_ = map(
        int, Path("/proc/stat").read_text().split("\n", 1)[0].split()[1:]
    )
    return (user + system + irq + soft_irq) / JIFFIES_PER_SECOND
