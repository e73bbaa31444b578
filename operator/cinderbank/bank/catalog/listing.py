"""Lists and counts the backups of a bank.

A backup has a commit record and no tombstone. The store lists both by ID, which is the order of time, so joining the
lists takes one page of each in memory. Only the newest N need memory for N entries: S3 lists from the oldest on.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import groupby, islice
from operator import attrgetter, itemgetter

from cinderbank.bank import layout
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store.interface import ListingRow, ObjectStore, OutOfTime, run_parallel
from cinderbank.errors import CinderbankError, DataCorrupt, Permanent, Unsupported
from cinderbank.facts import BackupCount, BackupId, VolumeId

MAX_ID_CLOCK_SKEW = timedelta(days=1)
"""The time in an ID that is further in the future is not trusted: the clocks of sites differ by less."""
_BY_START_TIME = attrgetter("backup_id")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_LAST_MILLISECOND = int((datetime.max.replace(tzinfo=UTC) - _EPOCH).total_seconds() * 1000) - 1


@dataclass(frozen=True, slots=True)
class BackupFilter:
    """Selects backups; None means any. Times are those when the backup was started, `until` excluded."""

    site: str | None = None
    volume_id: VolumeId | None = None
    since: datetime | None = None
    until: datetime | None = None


@dataclass(frozen=True, slots=True)
class CatalogEntry:
    """A backup as its commit record describes it. If that is unreadable, `problem` says why and the sizes are None."""

    site: str
    backup_id: BackupId
    volume_id: VolumeId
    begun: datetime
    size_bytes: int | None = None
    stored_bytes: int | None = None
    problem: str | None = None
    locked_until: datetime | None = None


def begun_at(backup_id: str) -> datetime:
    """Return the time when this id was created, in milliseconds: it is in the first ten characters of a ULID."""
    milliseconds = 0
    for digit in backup_id[:10]:
        milliseconds = milliseconds * 32 + layout.CROCKFORD.index(digit)
    # A ULID can encode times up to the year 10889, Python up to 9999.
    return _EPOCH + timedelta(milliseconds=min(milliseconds, _LAST_MILLISECOND))


def first_id(moment: datetime) -> str:
    """Return the least ULID of this millisecond."""
    return layout.ulid(max(0, int((moment - _EPOCH) / timedelta(milliseconds=1))) << 80)


def list_backup_keys(store: ObjectStore, wanted: BackupFilter = BackupFilter()) -> Iterator[CommitKey]:
    """Yield the keys of commit records without a tombstone, oldest first over all sites. Sends LISTs only. Void records
    are included, because only the body shows the state (`read_entry`)."""
    sites = [wanted.site] if wanted.site is not None else list(state.list_sites(store))
    streams = (map(itemgetter(0), list_dated_keys(store, site, wanted)) for site in sites)
    return heapq.merge(*streams, key=_BY_START_TIME)


def list_dated_keys(store: ObjectStore, site: str, wanted: BackupFilter) -> Iterator[tuple[CommitKey, datetime | None]]:
    """Yield the keys of a site's commit records without a tombstone, with the time when the store received each."""
    first = "" if wanted.since is None else first_id(wanted.since)[:10]
    end = None if wanted.until is None else first_id(wanted.until)
    tombstones = TombstoneCursor(store, site, first)
    for key, committed_at in list_commit_records(store, site, first):
        if key and end and key.backup_id >= end:
            return
        if key and wanted.volume_id in (None, key.volume_id) and not tombstones.has(key.backup_id):
            yield key, committed_at


def list_commit_records(
    store: ObjectStore, site: str, after: str = ""
) -> Iterator[tuple[CommitKey | None, datetime | None]]:
    """Yield the key of each commit record of a site that has at least one copy and whose ID sorts after `after`, with
    the time when the store received it. The key is None for a foreign object."""
    prefix = layout.folder(site, "seals")
    # "/" sorts after the "." that follows a complete id, and before the next digit of an incomplete one.
    rows = list_both_copies(store, prefix, after and f"{prefix}{after}/")
    for name, copies in groupby(rows, lambda row: layout.first_copy(row.key)):
        yield layout.parse_commit_key(name), next(copies).last_modified


def list_both_copies(store: ObjectStore, prefix: str, start: str) -> Iterator[ListingRow]:
    """Yield both copies of the objects below a prefix, in the order of the keys of their first copies."""
    after = layout.second_copy(start) if start else ""
    return heapq.merge(
        store.list_keys(prefix, start_after=start),
        store.list_keys(layout.second_copy(prefix), start_after=after),
        key=lambda row: layout.first_copy(row.key),
    )


class TombstoneCursor:
    """Looks up the tombstones of one site, in ascending order of ids."""

    def __init__(self, store: ObjectStore, site: str, first: str = "") -> None:
        self._ids = (backup_id for backup_id, _ in state.list_tombstones(store, site, first and f"{first}/"))
        self._current_id: str | None = ""

    def has(self, backup_id: str) -> bool:
        while self._current_id is not None and self._current_id < backup_id:
            self._current_id = next(self._ids, None)
        return self._current_id == backup_id


def read_entry(store: ObjectStore, key: CommitKey) -> CatalogEntry | None:
    """Read a commit record with one GET. Return None if it is void or was deleted. An unreadable record becomes an
    entry with a `problem`, so that it does not hide the other backups. Failures of the store itself are raised."""
    begun = begun_at(key.backup_id)
    try:
        committed = state.read_ok_commit(store, *key)
    except CinderbankError as error:
        if state.is_store_failure(error):
            raise
        return CatalogEntry(*key, begun, problem=error.message)
    if committed is None:
        return None
    record = committed.seal
    return CatalogEntry(*key, begun, record.size_bytes, record.stored_bytes, locked_until=record.locked_until)


def list_oldest_first(store: ObjectStore, wanted: BackupFilter = BackupFilter()) -> Iterator[CatalogEntry]:
    yield from filter(None, (read_entry(store, key) for key in list_backup_keys(store, wanted)))


def list_newest_first(
    store: ObjectStore, limit: int, wanted: BackupFilter = BackupFilter()
) -> tuple[list[CatalogEntry], bool]:
    """Return the newest `limit` backups, and whether there may be more. Lists all keys, but reads only `limit`."""
    keys = list_backup_keys(store, wanted)
    newest = heapq.nlargest(limit + 1, keys, key=_BY_START_TIME)
    found = [each for key in newest[:limit] if (each := read_entry(store, key)) is not None]
    return found, len(newest) > limit


MAX_COUNTED_BACKUPS = 100_000
"""Limit for the commit records that `count_backups` lists, with 200 requests. For a larger bank it reports this number
and no newest backup, because S3 lists from the oldest on."""
MAX_READS_PER_COUNT = 1000
READERS = 8


@dataclass(slots=True)
class BackupSizeCache:
    """Caches in `known` the stored bytes from each commit record of a bank, or None if it is void or foreign. An entry
    takes about 200 bytes, and is removed when its record is no longer listed. Use from one thread at a time."""

    known: dict[CommitKey, int | None] = field(default_factory=dict)
    snapshots: dict[CommitKey, datetime | None] = field(default_factory=dict)
    """Snapshot times of the newest backups; None when the manifest is damaged, which no key can change."""


@dataclass(frozen=True, slots=True)
class BankCounts:
    all_sites: BackupCount
    our_site: BackupCount


def count_backups(
    store: ObjectStore, site: str, sizes: BackupSizeCache, keys: Keyring | None = None, seals: ObjectStore | None = None
) -> BankCounts:
    """Count the backups of all sites and of our `site`. Raises what the store raises. Commit records never change, so
    `sizes` caches them between calls. They are read through the store `seals`, if given: a `TimedStore` limits the
    time, and the next call continues there."""
    listed, is_complete = _list_keys_to_count(store)
    sizes.known = {key: sizes.known[key] for key in listed if key in sizes.known}
    unknown = sorted((key for key in listed if key not in sizes.known), key=_BY_START_TIME, reverse=True)
    batch = unknown[:MAX_READS_PER_COUNT]
    calls = (partial(read_entry, seals or store, key) for key in batch)
    with closing(run_parallel(calls, READERS)) as reading, suppress(OutOfTime):
        for key, found in zip(batch, map(Future.result, reading), strict=True):
            # A commit record that cannot be read counts as a backup without stored bytes; a check reports it.
            sizes.known[key] = None if found is None else found.stored_bytes or 0
    backups = [key for key in listed if sizes.known.get(key, 0) is not None]
    ours = [key for key in backups if key.site == site]
    newest = {max(each, key=_BY_START_TIME) for each in (backups, ours) if each and is_complete}
    sizes.snapshots = {key: sizes.snapshots[key] for key in newest if key in sizes.snapshots}
    for key in newest - sizes.snapshots.keys():
        with suppress(Permanent):  # retried next time: a key or a permission may be added later
            sizes.snapshots[key] = _read_snapshot_time(store, key, keys)
    return BankCounts(_sum_backups(backups, sizes, is_complete), _sum_backups(ours, sizes, is_complete))


def _sum_backups(backups: list[CommitKey], sizes: BackupSizeCache, is_complete: bool) -> BackupCount:
    newest = max(backups, key=_BY_START_TIME, default=None) if is_complete else None
    all_known = is_complete and all(key in sizes.known for key in backups)
    return BackupCount(
        backups=len(backups),
        stored_bytes=sum(sizes.known[key] or 0 for key in backups) if all_known else None,
        newest=None if newest is None else newest.backup_id,
        newest_snapshot_at=None if newest is None else sizes.snapshots.get(newest),
    )


def _list_keys_to_count(store: ObjectStore) -> tuple[list[CommitKey], bool]:
    """Return the keys of commit records without a tombstone, and False if `MAX_COUNTED_BACKUPS` cut the list short."""
    listed: list[CommitKey] = []
    scanned = 0
    for site in state.list_sites(store):
        tombstones = TombstoneCursor(store, site)
        for key, _ in islice(list_commit_records(store, site), MAX_COUNTED_BACKUPS - scanned):
            scanned += 1
            if key is not None and not tombstones.has(key.backup_id):
                listed.append(key)
        if scanned >= MAX_COUNTED_BACKUPS:
            break
    return listed, scanned < MAX_COUNTED_BACKUPS


def _read_snapshot_time(store: ObjectStore, key: CommitKey, keys: Keyring | None) -> datetime | None:
    try:
        manifest = state.open_manifest(store, key, keys, state.MAX_CATALOG_MANIFEST_BYTES)
    except (DataCorrupt, Unsupported):
        return None
    return None if manifest is None else manifest.description.snapshot_at
