"""Decides by the calendar which of its reused chunks a backup reads back. Pure functions.

Each chunk is due once in every period, at a time that follows from its number alone. A backup reads the chunks that
became due since its base, however long ago that is. If they are too many, it reads those that have waited longest, and
its manifest says since when the others are unread. See docs/adr/0071-read-back.md.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from cinderbank.bank.format.index import GROUP_CHUNKS
from cinderbank.bank.lazy_numpy import np, npt

DEFAULT_READ_BACK_DAYS = 30
MAX_READ_BACK_DAYS = 365
QUARTERS = 4
MAX_REORDERING = timedelta(days=1)
"""A snapshot that is older than that of its base by more than this shows that a clock is or was wrong."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)

type ChunkNumbers = npt.NDArray[np.int64]


def max_reads(data_chunks: int) -> int:
    """Return how many chunks one backup may read: a quarter, but one also of a volume that has fewer than four."""
    return max(1, data_chunks // QUARTERS)


def _due_in_period(chunks: ChunkNumbers, period_microseconds: int) -> npt.NDArray[np.int64]:
    """Return how many microseconds after the start of each period these chunks are due."""
    quad = chunks // QUARTERS
    # The four neighbors of a quad are due in different quarters of the period, so a backup reads at most a quarter of
    # any region. Their order varies, because file systems put data at regular distances.
    quarter = (chunks + np.bitwise_count(quad)) % QUARTERS
    # In each quarter, a group's chunks are due together, or frequent backups would fetch its packs for every one. Only
    # the first group is spread by quads, because it is all that a small volume has.
    batch = np.where(chunks < GROUP_CHUNKS, quad, chunks // GROUP_CHUNKS)
    share_of_period = (quarter + _spread(batch)) / QUARTERS
    # A microsecond for each chunk gives them an order, in which a backup can stop after any one.
    return (share_of_period * period_microseconds).astype(np.int64) + chunks


def _spread(numbers: ChunkNumbers) -> npt.NDArray[np.float64]:
    """Map 0, 1, 2, 3, ... to 1/2, 1/4, 3/4, 1/8, 3/8, ..., which are spread over 0 to 1 however many there are."""
    mantissa, _ = np.frexp(2 * numbers + 3)
    spread: npt.NDArray[np.float64] = 2 * mantissa - 1
    return spread


@dataclass(frozen=True, slots=True)
class DueWindow:
    """Selects the chunks that became due from `start` until before `end`."""

    period: timedelta
    start: datetime
    end: datetime

    @property
    def is_empty(self) -> bool:
        return self.end <= self.start

    def select(self, chunks: ChunkNumbers) -> ChunkNumbers:
        return chunks[self._due_after_microseconds(chunks) < self._length_microseconds]

    def limited(self, data_chunks: Iterable[ChunkNumbers]) -> DueWindow:
        """Return the beginning of this window that has at most `max_reads` of these chunks, which come in batches.
        Takes up to 16 bytes of memory for each chunk that is due."""
        total = 0
        batches = [np.empty(0, np.int64)]
        for chunks in data_chunks:
            total += len(chunks)
            batches.append(self._due_after_microseconds(self.select(chunks)))
        due_after, maximum = np.concatenate(batches), max_reads(total)
        if len(due_after) <= maximum:
            return self
        due_after.partition(maximum)
        return replace(self, end=self.start + int(due_after[maximum]) * _MICROSECOND)

    @property
    def _length_microseconds(self) -> int:
        return (self.end - self.start) // _MICROSECOND

    def _due_after_microseconds(self, chunks: ChunkNumbers) -> npt.NDArray[np.int64]:
        """Return how long after `start` each of these chunks is first due."""
        period = self.period // _MICROSECOND
        return (_due_in_period(chunks, period) - (self.start - _EPOCH) // _MICROSECOND) % period


def window_since_base(period: timedelta, base_at: datetime, unread_since: datetime | None, now: datetime) -> DueWindow:
    """Return what is due for a snapshot of the time `now`. `base_at` and `unread_since` are those of its base."""
    backlog = now - (unread_since or base_at)
    if backlog < -MAX_REORDERING:
        # Waiting for the base's time could take years. Continue with the chunk that is next in turn.
        backlog %= period
    elif unread_since is None:
        # After a whole period every chunk is due, and reading it once is enough.
        backlog = min(backlog, period)
    elif backlog >= 2 * period:
        # Backups are too rare to catch up. Only whole periods are dropped, so that the chunks keep their order.
        backlog = period + backlog % period
    return DueWindow(period, now - backlog, now)
