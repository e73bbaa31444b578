"""Shows a whole recovery in one line: its PVCs, bytes, rate and remaining time."""

import math
import shutil
import sys
from collections import defaultdict, deque
from collections.abc import Mapping

from cinderbank.api.run_status import ProgressStatus, format_short_duration
from cinderbank.api.view import VolumeRestore, or_empty
from cinderbank.cli.output.formats import say
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.client.advice import find_problems, has_succeeded, is_stalled
from cinderbank.kube.objects import Raw
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.text.size_format import format_binary_size

_RATE_WINDOW_SECONDS = 300.0
"""Long enough to even out the pauses between Jobs, and short enough to show that nothing moves any more."""
_MIN_RATE_SECONDS = 10.0
_LOG_SECONDS = 30.0
_MAX_LINES_PER_REASON = 10


class RecoveryProgress:
    """On a terminal the line is redrawn, and otherwise repeated. The first PVCs with each problem get a line, once.
    Bytes are the data to transfer, as in the plan, because holes take no time. A label is NAMESPACE/PVC."""

    def __init__(self) -> None:
        self._planned: set[str] = set()
        self._data_bytes: dict[str, int] = {}
        """The lowest known limit. An earlier command's restore has no plan, so it begins with the size of its volume."""
        self._done_bytes: dict[str, int] = {}
        self._succeeded: set[str] = set()
        self._stalled: set[str] = set()
        self._moved_bytes = 0
        """Without what an earlier command has restored, which would inflate the rate."""
        self._rate = _Rate()
        self._transfers: dict[str, _Rate] = {}
        """The PVCs whose Jobs have begun, and have not reached the end of the volume."""
        self._labels_by_reason: dict[str, set[str]] = defaultdict(set)
        self._logged_at = -math.inf
        self._is_drawn = False

    def expect(self, transfer_bytes: Mapping[str, int]) -> None:
        """Count the PVCs of a plan, before they have restores."""
        self._planned.update(transfer_bytes)
        for label, count in transfer_bytes.items():
            self._limit_data(label, count)

    def _limit_data(self, label: str, max_bytes: int) -> None:
        self._data_bytes[label] = min(self._data_bytes.get(label, max_bytes), max_bytes)

    def give_up(self, label: str) -> None:
        """Record that a PVC has no restore. It stays in the total, but takes no time."""
        self._succeeded.discard(label)
        self._stalled.add(label)
        self._transfers.pop(label, None)

    def count(self, label: str, raw: Raw) -> None:
        status = VolumeRestore(raw).status
        progress = or_empty(status.progress, ProgressStatus)
        skipped_bytes = progress.bytes_zero + progress.bytes_reused
        if size_bytes := max(status.size_bytes or 0, progress.bytes_total):
            self._limit_data(label, max(size_bytes - skipped_bytes, 0))
        data_bytes = self._data_bytes.get(label, 0)
        self._succeeded.discard(label)
        self._stalled.discard(label)
        done_bytes = self._done_bytes.get(label, 0)
        if has_succeeded(raw):
            self._succeeded.add(label)
            done_bytes = data_bytes
        elif is_stalled(raw):
            self._stalled.add(label)
        elif status.progress:
            # A Job counts whole chunks, while the plan also omits the zeros within them.
            done_bytes = min(max(progress.bytes_processed - skipped_bytes, 0), data_bytes)
        # A new attempt starts at zero again.
        self._moved_bytes += max(done_bytes - self._done_bytes.get(label, done_bytes), 0)
        has_restarted = done_bytes < self._done_bytes.get(label, 0)
        self._done_bytes[label] = done_bytes
        has_ended = label in self._succeeded or label in self._stalled
        if has_restarted or has_ended or not 0 < progress.bytes_processed < size_bytes:
            self._transfers.pop(label, None)
        else:
            self._transfers.setdefault(label, _Rate())

    def report_problems(self, label: str, raw: Raw) -> None:
        for problem in find_problems(raw):
            labels = self._labels_by_reason[problem.reason]
            if problem.reason == NO_TRANSFER_SLOT or label in labels:
                continue
            labels.add(label)
            if len(labels) <= _MAX_LINES_PER_REASON:
                self.clear()
                say(f"{label}: {problem.reason}: {problem.message}")
            elif len(labels) == _MAX_LINES_PER_REASON + 1:
                self.clear()
                say(f"More PVCs report {problem.reason}. If it lasts, the result names them.")

    def show(self, now: float) -> None:
        line = self.line(now)
        if sys.stderr.isatty():
            columns = shutil.get_terminal_size().columns  # the cursor cannot return to the start of a wrapped line
            print(Verbatim(f"\r{line[: columns - 1]}\x1b[K"), end="", file=sys.stderr, flush=True)
            self._is_drawn = True
        elif now - self._logged_at >= _LOG_SECONDS:
            self._logged_at = now
            say(line)

    def clear(self) -> None:
        """Remove the line from a terminal. Call it before anything else is printed."""
        if self._is_drawn:
            print(Verbatim("\r\x1b[K"), end="", file=sys.stderr, flush=True)
            self._is_drawn = False

    def line(self, now: float) -> str:
        """Return the line for the monotonic time `now`, which also becomes a sample of the rate."""
        labels = self._planned.union(self._done_bytes, self._stalled)
        parts = [f"{len(self._succeeded)} of {len(labels)} PVCs"]
        if self._stalled:
            parts.append(f"{len(self._stalled)} with problems")
        done = format_binary_size(sum(self._done_bytes.values()))
        parts.append(f"{done} of {format_binary_size(sum(self._data_bytes.values()))}")
        rate = self._rate.sample(now, self._moved_bytes)
        if rate is not None:
            parts.append(f"{format_binary_size(int(rate))}/s")
        if running := labels - self._succeeded - self._stalled:
            parts.append(self._remaining_time(now, running, rate))
        return ", ".join(parts)

    def _remaining_time(self, now: float, running: set[str], bytes_per_second: float | None) -> str:
        slowest_seconds = self._slowest_transfer_seconds(now)
        left_bytes = sum(map(self._left_bytes, running))
        if left_bytes <= 0 and self._transfers:
            return "still transferring"  # its chunks are partly empty, so the Job has counted more than the plan
        if left_bytes <= 0:
            return "waiting for the volumes"  # Cinder may copy an image for as long as its upload has taken
        if not bytes_per_second or slowest_seconds == math.inf:
            return "remaining time unknown"
        duration = format_short_duration(math.ceil(max(left_bytes / bytes_per_second, slowest_seconds)))
        may_include_holes = not running <= self._planned
        return f"up to {duration} left" if may_include_holes else f"about {duration} left"

    def _slowest_transfer_seconds(self, now: float) -> float:
        """Return how long the Job needs that ends last. A large volume has one Job, however many slots become free."""
        seconds = 0.0
        for label, rate in self._transfers.items():
            bytes_per_second = rate.sample(now, self._done_bytes[label])
            if bytes_per_second:
                seconds = max(seconds, self._left_bytes(label) / bytes_per_second)
            elif rate.is_at_standstill() and self._left_bytes(label) > 0:
                seconds = math.inf
        return seconds

    def _left_bytes(self, label: str) -> int:
        return self._data_bytes.get(label, 0) - self._done_bytes.get(label, 0)


class _Rate:
    """The recent growth of a count of bytes."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, int]] = deque()

    def is_at_standstill(self) -> bool:
        """Return True if nothing has moved for a whole window. A shorter pause may only be that between two statuses."""
        first_at, first_bytes = self._samples[0]
        last_at, last_bytes = self._samples[-1]
        return first_bytes == last_bytes and last_at - first_at >= _RATE_WINDOW_SECONDS

    def sample(self, now: float, moved_bytes: int) -> float | None:
        """Record the count, and return the bytes per second. None while the samples span too little time."""
        samples = self._samples
        if not moved_bytes:
            samples.clear()  # the wait for the first Job says nothing about the rate
        samples.append((now, moved_bytes))
        while len(samples) > 1 and now - samples[1][0] >= _RATE_WINDOW_SECONDS:
            samples.popleft()
        since, moved_before = samples[0]
        if now - since < _MIN_RATE_SECONDS:
            return None
        return (moved_bytes - moved_before) / (now - since)
