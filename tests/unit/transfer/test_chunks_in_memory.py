"""Tests how many chunks of 4 MiB the default budget leaves in flight, beside a job's other buffers."""

import os
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.bank.store.resources import usable_cores
from cinderbank.facts import GIB, MIB
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.transport.disk import map_chunks
from tests.fakes.backups import SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import BACKUPS
from tests.unit.transfer.test_high_latency import device, meter

CHUNK = 4 * MIB
FULL, INCREMENTAL = BACKUPS[:2]


@pytest.fixture
def cores(request, monkeypatch):
    """A machine with this many cores and no cgroup, whatever CPU limit the tests run under."""
    usable_cores.cache_clear()
    request.addfinalizer(usable_cores.cache_clear)
    with monkeypatch.context() as machine:
        machine.setattr(os, "sched_getaffinity", lambda pid: range(request.param))
        machine.setattr(Path, "read_text", Mock(side_effect=FileNotFoundError))
        assert usable_cores() == request.param  # the cache keeps it for the test


@pytest.fixture
def store(tmp_path):
    """The next pool starts at its maximum, and leaves that in `line.proven_bytes`."""
    store = MemoryStore()
    bank = bank_on(store)
    for backup_id, byte in ((FULL, b"a"), (INCREMENTAL, b"b")):
        disk = device(tmp_path, b"x" * CHUNK + byte * CHUNK)
        transfer = replace(backup_transfer(b""), backup_id=backup_id, image=disk, size_bytes=2 * CHUNK)
        bank.open_session(SITE, backup_id, VOLUME)
        run_backup(transfer, bank, None, meter(), Geometry(2 * CHUNK, CHUNK))
        bank.commit(SITE, backup_id, VOLUME)
    store.limiter = RequestLimiter()
    store.limiter.proven_bytes = GIB
    return store


@pytest.mark.parametrize(("cores", "chunks"), [(2, 20), (4, 17), (64, 17)], indirect=["cores"])
def test_many_cores_do_not_take_the_memory_of_a_copy(store, cores, chunks):
    run_copy(CopyTransfer(SITE, INCREMENTAL, INCREMENTAL, 2 * CHUNK), bank_on(store), bank_on(MemoryStore()), meter())
    assert store.limiter.proven_bytes == chunks * CHUNK


@pytest.mark.parametrize("cores", [2], indirect=True)
@pytest.mark.parametrize(
    ("backup_id", "is_scan", "chunks"),
    [(FULL, False, 38), (FULL, True, 28), (INCREMENTAL, False, 20), (INCREMENTAL, True, 16)],
)
def test_each_access_to_the_disk_has_memory_for_a_second_buffer(store, cores, backup_id, is_scan, chunks):
    reader = BackupReader.open(store, SITE, backup_id)
    list(map_chunks(lambda index, entry: False, enumerate(reader.entries()), reader, is_scan=is_scan))
    assert store.limiter.proven_bytes == chunks * CHUNK
