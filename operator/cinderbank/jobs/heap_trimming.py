"""Limits the memory that a job loses to heap fragmentation. The plain, compressed and encrypted forms of a chunk differ
in size, so glibc often cannot reuse their space, and with many chunks in flight the heap keeps growing."""

import ctypes
import mmap
import sys
import threading
import time
from pathlib import Path

from cinderbank.bank.store.resources import budget_bytes, extra_budget_bytes

TRIM_THRESHOLD_BYTES = 290 << 20
"""With the default budget. Only many chunks or packs use this much. Below it, reusing the heap saves CPU."""
MMAP_THRESHOLD_BYTES = 1 << 20
POLL_SECONDS = 0.25
_M_MMAP_THRESHOLD = -3


def start_trimming() -> None:
    """Start a thread that calls `shrink_if_large` until the process ends. Do nothing without glibc."""
    if sys.platform == "linux" and hasattr(libc := ctypes.CDLL(None), "gnu_get_libc_version"):
        threading.Thread(target=_trim_forever, args=(libc,), name="heap", daemon=True).start()


def _trim_forever(libc: ctypes.CDLL) -> None:
    while True:
        time.sleep(POLL_SECONDS)
        shrink_if_large(libc)


def shrink_if_large(libc: ctypes.CDLL) -> None:
    """Above the threshold, release free heap pages, and from then on mmap large blocks, so that `free` unmaps them."""
    if resident_bytes() > _threshold_bytes():
        libc.malloc_trim(0)
        libc.mallopt(_M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES)


def _threshold_bytes() -> float:
    """Return a size above what the buffers need, and enough below the budget for the growth between two polls."""
    return min(TRIM_THRESHOLD_BYTES + 0.75 * extra_budget_bytes(), 0.9 * budget_bytes())


def resident_bytes() -> int:
    return int(Path("/proc/self/statm").read_text().split()[1]) * mmap.PAGESIZE
