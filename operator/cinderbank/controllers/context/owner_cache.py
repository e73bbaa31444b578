"""Shares the survey of a bank among all policies and VolumeBackups that use it, and limits how often it is read."""

from __future__ import annotations

import threading
from collections.abc import Hashable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.owners import OwnerScan
from cinderbank.kube.inventory import Inventory
from cinderbank.policy.adoption import group_of

INTERVAL = timedelta(hours=1)
"""Between two rounds. After the first, a round costs three LISTs for 1000 backups."""
GAP = timedelta(seconds=2)
"""Between two slices."""
UNUSED = timedelta(hours=24)


@dataclass(slots=True)
class _Shared:
    wanted_at: datetime
    read_at: datetime | None = None
    survey: OwnerScan = field(default_factory=lambda: OwnerScan(group_of))
    lock: threading.Lock = field(default_factory=threading.Lock)


@dataclass(frozen=True, slots=True)
class ScanResult:
    survey: OwnerScan
    is_recent: bool
    """True if the survey is complete, and as new as was asked for."""
    has_read: bool
    """True if this caller has read a slice and more are left. It should come back after GAP; the others need not."""


class OwnerCache:
    """Thread-safe."""

    def __init__(self) -> None:
        self._shared: dict[Hashable, _Shared] = {}
        self._lock = threading.Lock()

    def of(self, bank: StoredBank, inventory: Inventory, now: datetime, since: datetime) -> ScanResult:
        """Returns the survey of a bank, after reading one slice if one is due. It is recent if it was begun at `since` or
        later. Raises what the store raises."""
        # BackupBanks share it only if they can read the same.
        place = bank.store.where(), bank.open().bank_id, bank.site, bank.accepts_plain, *(each.id for each in bank.keks)
        with self._lock:
            self._shared = {key: each for key, each in self._shared.items() if now - each.wanted_at < UNUSED}
            shared = self._shared.setdefault(place, _Shared(now))
            shared.wanted_at = now
        survey, since, has_read = shared.survey, min(since, now), False
        is_due = survey.is_reading or survey.as_of is None or not max(since, now - INTERVAL) <= survey.as_of <= now
        if is_due and (shared.read_at is None or abs(now - shared.read_at) >= GAP) and shared.lock.acquire(False):
            try:
                shared.read_at = now
                stored = inventory.committed(bank.site)
                survey.advance(bank, stored.__contains__, now)
                has_read = True
            finally:
                shared.lock.release()
        is_recent = survey.as_of is not None and survey.as_of >= since
        return ScanResult(survey, is_recent, has_read and (survey.is_reading or not is_recent))
