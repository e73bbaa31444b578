"""Part `locks`: the requests that object lock adds to a month of nightly backups. Counts only, and needs no test
environment.

The product's own backup runs against a MinIO bucket with object lock. The writer's clock gains a day each day. That of the
store does not, so every lock is in its future and none ends.
"""

import base64
import multiprocessing
import os
import random
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Set
from contextlib import closing
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.bank.format.index import MAX_WIDE_PART_ENTRIES, Geometry
from cinderbank.bank.metadata import state
from cinderbank.bank.object_lock.locks import LockSetting, index_parts, named_objects, optional_copies, shared_versions
from cinderbank.bank.store.interface import run_parallel
from cinderbank.bank.store.versions import LockMode
from cinderbank.facts import BackupId
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.system.process import SystemClock, UlidGenerator
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.bench import names
from tests.bench.bench import Bench
from tests.bench.disk_tools import backup_of
from tests.bench.local_store import LocalStore, local_store
from tests.bench.measurement import Measurement
from tests.bench.own_transfer import SITE, VOLUME
from tests.bench.wire import Request, Wire, wire
from tests.environment.s3_servers import ROOT_KEYS

BUCKET = "locked"
LOCK = LockSetting(LockMode.COMPLIANCE, 30)
CHUNK_BYTES, BLOCK_BYTES = 16 << 10, 1 << 10
CHUNKS, DAYS = 2_048, 35
QUICK_CHUNKS, QUICK_DAYS = 128, 12
PATCHED_CHUNKS, REWRITTEN_CHUNKS = 8, 2
"""Each day so many chunks get one new block, and so many get only new ones."""


def run(bench: Bench, _stage: object) -> None:
    """Once, whatever `rounds` says: counts do not vary."""
    chunks, days = (QUICK_CHUNKS, QUICK_DAYS) if bench.options.quick else (CHUNKS, DAYS)
    with local_store(in_memory=True) as store, multiprocessing.get_context("spawn").Pool(len(names.LOCK_CASES)) as pool:
        store.bucket.client.make_bucket(BUCKET, object_lock=True)
        for rows in pool.imap(partial(_case, store, chunks, days), names.LOCK_CASES):
            for row in rows:
                bench.note(row)


def _case(store: LocalStore, chunks: int, days: int, case: str) -> list[Measurement]:
    """In a process of its own, so that the cases share no GIL."""
    with wire(store.port) as seen:
        return list(_month(store, seen, case, chunks, days))


class _Clock(SystemClock):
    ahead = timedelta()

    def now(self) -> datetime:
        return datetime.now(UTC) + self.ahead


@dataclass
class Generation:
    """The days whose backups have one end of their lock."""

    days: int = 0
    needed: set[str] = field(default_factory=set)
    requests: list[Request] = field(default_factory=list)

    def counts(self) -> dict[str, int]:
        of_objects = Counter(each.path for each in self.requests if "retention" in each.query)
        return {
            names.DAYS: self.days,
            names.NEEDED: len(self.needed),
            **counted(self.requests),
            names.MAX_OF_ONE: max(of_objects.values(), default=0),
        }


def counted(requests: list[Request]) -> dict[str, int]:
    retention = Counter(each.method for each in requests if "retention" in each.query)
    return {
        names.REQUESTS: len(requests),
        names.RETENTION_PUTS: retention["PUT"],
        names.RETENTION_GETS: retention["GET"],
        names.VERSION_LISTS: sum("versions" in each.query for each in requests),
    }


def _month(store: LocalStore, seen: Wire, case: str, chunks: int, days: int) -> Iterator[Measurement]:
    """Backs up each day into a bank with a lock and into one without. Raises ValueError if the last backup lacks a lock:
    few requests would mean nothing then."""
    clock, disk = _Clock(), store.folder / case
    keks = (parse_kek(base64.b64encode(os.urandom(32)), "the bench's key"),) if case == names.ENCRYPTED else ()
    geometry = Geometry(chunks * CHUNK_BYTES, CHUNK_BYTES, MAX_WIDE_PART_ENTRIES, BLOCK_BYTES)
    generations: dict[datetime, Generation] = {}

    def opened(endpoint: str, lock: LockSetting | None) -> closing[S3Store]:
        location = S3Location(endpoint, BUCKET, f"{case}-{'locked' if lock else 'open'}")
        return closing(S3Store(location, S3Credentials(ROOT_KEYS.access_key, ROOT_KEYS.secret_key)))

    def back_up(backup_id: BackupId, lock: LockSetting | None) -> list[Request]:
        """With a bank that is newly opened, so that nothing is remembered from the day before."""
        with opened(seen.endpoint, lock) as counted_store:
            bank = StoredBank(counted_store, SITE, now=clock.now, keks=keks, patches=True, lock=lock)
            bank.open_session(SITE, backup_id, VOLUME)
            transfer = replace(backup_of(disk, backup_id), snapshot_at=clock.now())
            run_backup(transfer, bank, None, ProgressMeter(geometry.size_bytes, lambda _: None), geometry)
            bank.commit(SITE, backup_id, VOLUME)
        return seen.take()

    with opened(store.endpoint, LOCK) as direct:
        for day in _days(disk, chunks, days):
            clock.ahead = timedelta(days=day)
            backup_id = UlidGenerator(clock).mint_backup_id()
            without, requests = back_up(backup_id, None), back_up(backup_id, LOCK)
            bank = StoredBank(direct, SITE, read_only=True, now=clock.now, keks=keks)
            until, needed, patched = _needs(bank, direct, backup_id)
            generation = generations.setdefault(until, Generation())
            generation.days += 1
            generation.needed |= needed
            generation.requests += requests
            counts: Mapping[str, int] = {
                **counted(requests),
                names.WITHOUT_LOCK: len(without),
                names.NEEDED: len(needed),
                names.CHUNKS: chunks,
                names.PATCHED: patched,
                names.GENERATION: len(generations) - 1,
            }
            yield Measurement(names.DAY, names.OWN, case, day, counts=counts)
        require_locked(direct, needed, until)
    for number, each in enumerate(generations.values()):
        yield Measurement(names.GENERATION, names.OWN, case, number, counts=each.counts())


def _days(disk: Path, chunks: int, days: int) -> Iterable[int]:
    """Makes the disk what it is on each day, the same in each run. Day 0 has the first backup."""
    chance = random.Random(0)
    disk.write_bytes(chance.randbytes(chunks * CHUNK_BYTES))
    yield 0
    for day in range(1, days + 1):
        with open(disk, "r+b") as file:
            for number, chunk in enumerate(chance.sample(range(chunks), PATCHED_CHUNKS + REWRITTEN_CHUNKS)):
                size = BLOCK_BYTES if number < PATCHED_CHUNKS else CHUNK_BYTES
                file.seek(chunk * CHUNK_BYTES + chance.randrange(0, CHUNK_BYTES, size))
                file.write(chance.randbytes(size))
        yield day


def _needs(bank: StoredBank, store: S3Store, backup_id: BackupId) -> tuple[datetime, set[str], int]:
    """Until when the commit record states the lock, the keys of all objects that the backup needs, and its chunks with
    patches."""
    committed = state.read_live_commit(store, SITE, backup_id)
    if committed is None or committed.commit_record.locked_until is None:
        raise ValueError(f"backup {backup_id} claims no lock")
    reader = BackupReader.of_commit(store, SITE, backup_id, committed, bank.keys)
    entries = list(reader.entries())
    needed = {
        *named_objects(entries, reader.manifest.sessions),
        *optional_copies(
            *index_parts(reader.manifest), layout.manifest(*committed.key), layout.commit_record(*committed.key)
        ),
        *(each.key for each in shared_versions(store)),
    }
    return committed.commit_record.locked_until, needed, sum(bool(each.packs) for each in entries)


def require_locked(store: S3Store, keys: Set[str], until: datetime) -> None:
    """Asks the store about each object."""

    def require(key: str) -> None:
        found = store.retention(key)
        if found is None or found.until < until:
            raise ValueError(f"{key} has the lock {found}, but its backup claims one until {until}")

    with closing(run_parallel((partial(require, key) for key in keys), 8)) as asked:
        for each in asked:
            each.result()
