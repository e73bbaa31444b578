"""What a restore costs after a year of days, beside that of a first backup of the same content.

The product's own backup and restore run on one group of chunks, with the store in memory. Groups share
nothing but the index. After the recorded days their changes come again, each month moved to other blocks of the
same chunks: in their old places they would change nothing.
"""

import filecmp
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import numpy as np

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES
from cinderbank.facts import BackupId
from cinderbank.jobs.processes import TUNING_ENV
from cinderbank.system.process import SystemClock, UlidGenerator
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from tests.bench import names, recording
from tests.bench.bench import Bench
from tests.bench.disk_tools import backup_of, restore_into
from tests.bench.measurement import Measurement
from tests.bench.own_transfer import SITE, VOLUME
from tests.bench.recording import BLOCK_BYTES, Changes
from tests.environment.paths import CLONE
from tests.fakes.object_store import MemoryStore

QUICK_DAYS = 12
RESTORE_EACH_DAYS = 28
GROUP_BYTES = 64 * DEFAULT_CHUNK_BYTES
CHUNK_BLOCKS, GROUP_BLOCKS = DEFAULT_CHUNK_BYTES // BLOCK_BYTES, GROUP_BYTES // BLOCK_BYTES
MOVED_BLOCKS = 202
"""Each month by so many more: whole pages of 8 KiB, and no place twice."""


def run(bench: Bench, workload: str, folder: Path, recorded_days: int) -> None:
    """In a process with the allocator's settings of a Job, which halve its CPU."""
    days = QUICK_DAYS if bench.options.quick else names.YEAR_DAYS
    words = [sys.executable, "-m", __name__, *map(str, (folder, recorded_days, days))]
    with subprocess.Popen(words, cwd=CLONE, env={**os.environ, **TUNING_ENV}, stdout=subprocess.PIPE) as living:
        assert living.stdout is not None
        for action, day, counts in map(json.loads, living.stdout):
            bench.note(Measurement(action, names.OWN, workload, day, counts=counts))
    if living.returncode:
        raise subprocess.SubprocessError(f"the year of {workload}: exit {living.returncode}")


def _live(folder: Path, recorded_days: int, days: int) -> None:
    first, *month = _busiest_group(folder, recorded_days)
    with tempfile.TemporaryDirectory(dir="/var/tmp", prefix="cinderbank-bench-") as work:
        disk = Path(work, "disk")
        with open(disk, "wb") as file:
            file.truncate(GROUP_BYTES)
        first.write(disk)
        aged = _Bank(disk)
        aged.back_up()
        for day_number in range(1, days + 1):
            months, day = divmod(day_number - 1, len(month))
            moved(month[day], months * MOVED_BLOCKS).write(disk)
            aged.back_up()
            if (days - day_number) % RESTORE_EACH_DAYS == 0:
                fresh = _Bank(disk)
                fresh.back_up()
                for action, bank in ((names.YEAR, aged), (names.YEAR_FIRST, fresh)):
                    print(json.dumps([action, day_number, bank.restore()]), flush=True)


def moved(changes: Changes, blocks: int) -> Changes:
    """Each block so much later in its chunk, with wraparound."""
    chunks, places = np.divmod(changes.numbers, CHUNK_BLOCKS)
    return Changes(chunks * CHUNK_BLOCKS + (places + blocks) % CHUNK_BLOCKS, changes.blocks)


def _busiest_group(folder: Path, days: int) -> Iterator[Changes]:
    """The changes of the group in which chunks change most often, as those of a disk of its own."""
    chunks = [np.unique(np.load(folder / f"{day}.npy") // CHUNK_BLOCKS) for day in range(1, days + 1)]
    group = np.bincount(np.concatenate(chunks) * CHUNK_BLOCKS // GROUP_BLOCKS).argmax()
    for day in range(days + 1):
        numbers, blocks = recording.changes(folder, day)
        inside = numbers // GROUP_BLOCKS == group
        yield Changes(numbers[inside] % GROUP_BLOCKS, blocks[inside])


class _Bank:
    """A new bank that keeps only the last backup of a disk."""

    def __init__(self, disk: Path) -> None:
        self._disk = disk
        self._store = MemoryStore()
        self._bank = StoredBank(self._store, SITE)
        self._mint = UlidGenerator(SystemClock())
        self._last: BackupId | None = None

    def back_up(self) -> None:
        backup_id = self._mint.mint_backup_id()
        self._bank.open_session(SITE, backup_id, VOLUME)
        run_backup(backup_of(self._disk, backup_id), self._bank, None, ProgressMeter(GROUP_BYTES, lambda _: None))
        self._bank.commit(SITE, backup_id, VOLUME)
        if self._last is not None:
            self._bank.delete(SITE, self._last)
        self._last = backup_id

    def restore(self) -> dict[str, int]:
        """What it took, with a bank that is newly opened. Raises ValueError if the bytes differ."""
        assert self._last is not None
        target, store = self._disk.with_name("restored"), self._store
        store.requests.clear()
        transfer = restore_into(target, GROUP_BYTES, self._last)
        run_restore(transfer, StoredBank(store, SITE), None, ProgressMeter(GROUP_BYTES, lambda _: None))
        filecmp.clear_cache()
        if not filecmp.cmp(self._disk, target, shallow=False):
            raise ValueError("other bytes were restored")
        fetched_bytes = sum(len(store.objects.get(key, b"")) for verb, key in store.requests if verb == "GET")
        return {names.REQUESTS: len(store.requests), names.FETCHED_BYTES: fetched_bytes}


if __name__ == "__main__":
    _live(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
