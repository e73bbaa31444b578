"""The memory and the cores that the transfers of this process may use."""

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from math import ceil, inf
from pathlib import Path

from cinderbank.bank.store.concurrency import MAX_POOL_CHUNKS, MAX_REQUESTS

DEFAULT_BUDGET_BYTES = 400 << 20
"""The peak memory of a command, of a child process, and of a Job that requests no more."""
MAX_BUFFER_BYTES = 192 << 20
"""The part of the default budget that is for chunks and packs, in all their forms."""
_MIN_BUFFER_BYTES = 96 << 20
"""Holds the chunks with which every transfer starts."""
_FRAGMENTATION_FACTOR = 1.5
_MAX_THREADS = 256
_MAX_CONNECTIONS = 384
"""For each store, with any budget. A copy then stays below the common limit of 1024 open files."""
STACK_BYTES = 512 << 10
"""With the default of 8 MiB, the threads for many chunks in flight would use up a limit such as `ulimit -d`."""

_budget_bytes = DEFAULT_BUDGET_BYTES


@contextmanager
def small_thread_stacks() -> Iterator[None]:
    """The threads that start during the block get stacks of `STACK_BYTES`."""
    previous = threading.stack_size(STACK_BYTES)
    try:
        yield
    finally:
        threading.stack_size(previous)


def set_budget(size_bytes: int) -> None:
    """Set the peak memory of this process. Call it before a store is opened."""
    global _budget_bytes
    _budget_bytes = size_bytes


def budget_bytes() -> int:
    return _budget_bytes


def extra_budget_bytes() -> int:
    """Return by how much the budget exceeds the default."""
    return max(0, _budget_bytes - DEFAULT_BUDGET_BYTES)


def buffer_bytes() -> int:
    """Return the part of the budget that is for chunks and packs."""
    difference_bytes = int((_budget_bytes - DEFAULT_BUDGET_BYTES) / _FRAGMENTATION_FACTOR)
    return max(_MIN_BUFFER_BYTES, MAX_BUFFER_BYTES + difference_bytes)


def scale_to_budget(amount: int) -> int:
    """Return an amount that suits the default budget, raised in proportion if there is more memory for chunks."""
    return max(amount, amount * buffer_bytes() // MAX_BUFFER_BYTES)


def max_pool_chunks() -> int:
    return min(_MAX_THREADS, scale_to_budget(MAX_POOL_CHUNKS))


def max_requests() -> int:
    return min(_MAX_CONNECTIONS, scale_to_budget(MAX_REQUESTS))


def max_chunks_in_memory(chunk_bytes: int, reserved_bytes: int) -> int:
    """Return how many chunks fit into a job's memory, in addition to `reserved_bytes` for packs and for computing."""
    return max(1, min(max_pool_chunks(), (buffer_bytes() - reserved_bytes) // chunk_bytes))


def compute_slots(chunk_bytes: int, default_bytes: int, cores: int | None = None) -> int:
    """Return how many threads may compute at once: one for each core, as far as the memory allows. With the default
    budget, their chunks may have `default_bytes` in all."""
    return max(1, min(cores or usable_cores(), scale_to_budget(default_bytes) // chunk_bytes))


@cache
def usable_cores(cgroup: Path = Path("/sys/fs/cgroup")) -> int:
    """Return the number of cores that the CPU affinity and the container's CPU limit allow."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return ceil(min(cores, _quota_cores(cgroup)))


def _quota_cores(cgroup: Path) -> float:
    """Return the CPU quota of cgroup v2 or v1. A container sees its own cgroup as the root."""
    try:
        if (cgroup / "cpu.max").exists():
            quota, period = (cgroup / "cpu.max").read_text().split()
        else:
            quota = (cgroup / "cpu/cpu.cfs_quota_us").read_text()
            period = (cgroup / "cpu/cpu.cfs_period_us").read_text()
        cores = int(quota) / int(period)
    except OSError, ValueError:  # without a limit, v2 has "max"
        return inf
    return cores if cores > 0 else inf  # and v1 has -1
