"""Shares the scan for the owners of a bank's backups among all policies and VolumeBackups, and limits its rate."""

import threading
from collections.abc import Hashable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.owners import OwnerScan
from cinderbank.bank.visible_bank import visibility_of
from cinderbank.kube.inventory import ResourceInventory
from cinderbank.policy.adoption import name_prefix_of

SCAN_INTERVAL = timedelta(hours=1)
"""After the first scan, each costs three LISTs per 1000 backups."""
SCAN_SLICE_DELAY = timedelta(seconds=2)
EVICT_AFTER = timedelta(hours=24)


@dataclass(slots=True)
class _SharedScan:
    used_at: datetime
    read_at: datetime | None = None
    scan: OwnerScan = field(default_factory=lambda: OwnerScan(name_prefix_of))
    lock: threading.Lock = field(default_factory=threading.Lock)


@dataclass(frozen=True, slots=True)
class ScanResult:
    survey: OwnerScan
    is_recent: bool
    """True if the scan is complete, and as recent as requested."""
    has_read: bool
    """True if this caller has read a slice and more remain. Only it needs to call again, after `SCAN_SLICE_DELAY`."""


class OwnerCache:
    """Holds one `OwnerScan` for each bank. Thread-safe."""

    def __init__(self) -> None:
        self._scans: dict[Hashable, _SharedScan] = {}
        self._lock = threading.Lock()

    def of(self, bank: StoredBank, inventory: ResourceInventory, now: datetime, since: datetime) -> ScanResult:
        """Return the owner scan of a bank, after reading one slice if one is due. The scan is recent if it began at
        `since` or later. Raises what the store raises."""
        # BackupBanks share a scan only if they can read the same backups.
        access = visibility_of(bank), bank.accepts_plain, *(each.id for each in bank.keks)
        place = bank.store.where(), bank.open().bank_id, bank.site, access
        with self._lock:
            self._scans = {key: each for key, each in self._scans.items() if now - each.used_at < EVICT_AFTER}
            item = self._scans.setdefault(place, _SharedScan(now))
            item.used_at = now
        scan, since, has_read = item.scan, min(since, now), False
        due = scan.is_reading or scan.as_of is None or not max(since, now - SCAN_INTERVAL) <= scan.as_of <= now
        if due and (item.read_at is None or abs(now - item.read_at) >= SCAN_SLICE_DELAY) and item.lock.acquire(False):
            try:
                item.read_at = now
                committed = inventory.committed(bank.site)
                scan.advance(bank, committed.__contains__, now)
                has_read = True
            finally:
                item.lock.release()
        is_recent = scan.as_of is not None and scan.as_of >= since
        return ScanResult(scan, is_recent, has_read and (scan.is_reading or not is_recent))
