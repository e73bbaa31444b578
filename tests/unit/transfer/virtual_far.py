"""Runs each kind of job against a distant bank in its own process, and prints the peak memory as JSON.

    python virtual_far.py FOLDER CHUNK_MIB BUDGET_MIB

This is the worst case: the bank encrypts, the data hardly compresses, every chunk gets eight patches of nearly half its size
in all, there are many cores, the search starts at its maximum, and
the bank answers only when no more requests come, and then all at once.
"""

import json
import os
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import numpy as np

import cinderbank.cli.job
import cinderbank.openstack.glance  # noqa: F401  so that everything is loaded that a Job loads
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.patching import BLOCK_BYTES
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.store import resources
from cinderbank.bank.store.interface import Body, ListingRow, body_bytes
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.facts import MIB, Device
from cinderbank.jobs import heap_trimming
from cinderbank.ports.jobs import CopyTransfer, RestoreTransfer
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.image_writer import RawBody
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from cinderbank.transfer.transport.device import device_limits
from tests.fakes.backups import SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import BACKUPS
from tests.unit.transfer.virtual_backup import peak_rss_mib

BUDGET_BYTES = int(sys.argv[3]) * MIB
SIZE_BYTES = BUDGET_BYTES - BUDGET_BYTES % (64 * MIB)
LAYERS, CHANGED_EVERY = 8, 18
QUIET_SECONDS = 0.3


class FarFiles(MemoryStore):
    """Keeps chunks in files."""

    def __init__(self, folder: str) -> None:
        super().__init__()
        self._folder = Path(folder)
        self._folder.mkdir()
        self.limiter, self.is_far, self.max_requests, self._asked_at = RequestLimiter(), False, 0, 0.0

    @contextmanager
    def _travelling(self, sent_bytes: int) -> Iterator[list[int]]:
        with self.limiter.request(sent_bytes) as outcome:
            self.max_requests, self._asked_at = max(self.max_requests, self.limiter.state.running), time.monotonic()
            yield (received := [0])
            while self.is_far and (rest := self._asked_at + QUIET_SECONDS - time.monotonic()) > 0:
                time.sleep(rest)
            outcome.received_bytes = received[0]

    def _file(self, key: str) -> Path:
        return self._folder / key.replace("/", "-")

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        if "/chunks/" not in key:
            return super().put(key, body, if_absent)
        with self._travelling(body_bytes(body)), open(self._file(key), "wb") as file:
            file.writelines(body if isinstance(body, tuple) else [body])
        return super().put(key, b"")

    def get(self, key: str, max_bytes: int) -> bytes | None:
        if "/chunks/" not in key:
            return super().get(key, max_bytes)
        with self._travelling(0) as received:
            body = self._file(key).read_bytes()
            received[0] = len(body)
        return body

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        for row in super().list_keys(prefix, delimiter, start_after):
            is_file = "/chunks/" in row.key and not row.is_prefix
            yield replace(row, size_bytes=self._file(row.key).stat().st_size) if is_file else row


def noise(size_bytes: int) -> bytes:
    return (np.frombuffer(os.urandom(size_bytes), np.uint8) >> 1).tobytes()


def main() -> None:
    resources.set_budget(BUDGET_BYTES)
    heap_trimming.start_trimming()
    os.chdir(sys.argv[1])
    geometry, device = Geometry(SIZE_BYTES, int(sys.argv[2]) * MIB), Device(VOLUME, "", SIZE_BYTES, path="device")
    stores, meter = (FarFiles("one"), FarFiles("other")), ProgressMeter(SIZE_BYTES, lambda progress: None)
    bank, other = (bank_on(each, keks=[KeyEncryptionKey(os.urandom(32))]) for each in stores)
    found: dict[str, float] = {}

    def far(name: str, work: Callable[[], object]) -> None:
        for each in stores:
            each.limiter, each.is_far = RequestLimiter(), True
            each.limiter.proven_bytes = BUDGET_BYTES
        work()
        stores[0].is_far, found[f"rss_mib after {name}"] = False, round(peak_rss_mib())

    def back_up(day: int) -> None:
        bank.open_session(SITE, BACKUPS[day], VOLUME)
        transfer = replace(backup_transfer(b""), backup_id=BACKUPS[day], image=device, size_bytes=SIZE_BYTES)
        run_backup(transfer, bank, None, meter, geometry, limits=device_limits(geometry.chunk_bytes, cores=64))
        bank.commit(SITE, BACKUPS[day], VOLUME)

    def change(day: int) -> None:
        with open(device.path, "r+b") as file:
            for offset in range(day * BLOCK_BYTES, SIZE_BYTES, CHANGED_EVERY * BLOCK_BYTES):
                os.pwrite(file.fileno(), noise(16), offset)

    def restore(name: str, day: int) -> None:
        transfer = RestoreTransfer(SITE, BACKUPS[day], 1, device, SIZE_BYTES)
        far(f"{name} to a device", lambda: run_restore(transfer, bank, None, meter))
        far(f"{name} to an image", lambda: deque(RawBody(reader(bank, day), meter), maxlen=0))

    with open(device.path, "wb") as file:
        file.writelines(noise(MIB) for _ in range(SIZE_BYTES // MIB))
    far("a first backup", lambda: back_up(0))
    restore("its restore", 0)
    for day in range(1, LAYERS):
        change(day)
        back_up(day)
    change(LAYERS)
    far("a night", lambda: back_up(LAYERS))
    restore("all layers", LAYERS)
    last = BACKUPS[LAYERS]
    far("a check", Checker(bank, CheckPlan(Level.FULL, backup_id=last, workers=None), lambda verdict: None).run)
    far("a copy", lambda: run_copy(CopyTransfer(SITE, last, last, SIZE_BYTES), bank, other, meter))
    layers = min(len(each.packs) for each in reader(bank, LAYERS).entries())
    print(json.dumps({**found, "rss_mib": peak_rss_mib(), "layers": layers, "max_requests": stores[0].max_requests}))


def reader(bank: StoredBank, day: int) -> BackupReader:
    return BackupReader.open(bank.store, SITE, BACKUPS[day], bank.keys)


if __name__ == "__main__":
    with patch("os.sched_getaffinity", return_value=range(64)):
        resources.usable_cores.cache_clear()
        main()
