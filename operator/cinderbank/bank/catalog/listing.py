"""Lists and counts the backups of a bank.

A backup has a commit record and no tombstone. The store lists both by ID, which is the order of time, so joining the
lists takes one page of each in memory. Only the newest N need memory for N entries: S3 lists from the oldest on.
An ID that was drawn while a clock was ahead is out of that order; `start_rank` puts it back.
"""

import heapq
from collections.abc import Iterable, Iterator
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import groupby, islice
from operator import attrgetter, itemgetter

from cinderbank.bank import layout
from cinderbank.bank.catalog.backup import MAX_CLOCK_SKEW
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.damage_reports import Damage
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store.interface import ListingRow, ObjectStore, OutOfTime, run_parallel
from cinderbank.errors import CinderbankError, DataCorrupt, Permanent, Unsupported
from cinderbank.facts import BackupCount, BackupId, VolumeId

MAX_ID_CLOCK_SKEW = MAX_CLOCK_SKEW
"""The same limit applies to the time in an ID."""
MAX_LEAD_OVER_COMMIT = timedelta(minutes=15)
"""A backup begins before it is committed, and S3 refuses a client whose clock differs by more than this."""
READERS = 32
"""The number of commit records or manifests that are read at once."""
_BY_ID = attrgetter("backup_id")
_TO_BASE_32 = str.maketrans(layout.CROCKFORD, "0123456789abcdefghijklmnopqrstuv")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_LAST_MILLISECOND = int((datetime.max.replace(tzinfo=UTC) - _EPOCH).total_seconds() * 1000) - 1


@dataclass(frozen=True, slots=True)
class BackupFilter:
    """Selects backups; None means any. Times are those when the backup was started, `until` excluded."""

    site: str | None = None
    volume_id: VolumeId | None = None
    since: datetime | None = None
    until: datetime | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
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
    committed_at: datetime | None = field(default=None, compare=False)
    """When the store received the commit record. Only `list_newest_first` sets it."""
    commit: state.StoredCommit | None = field(default=None, compare=False, repr=False)
    """The record, which names the manifest. None if it is unreadable."""

    def health(self, damage: Damage) -> str:
        """Return OK, Degraded or Unreadable."""
        if self.problem is not None:
            return "Unreadable"
        return "Degraded" if damage.has_backup(self.site, self.backup_id) else "OK"


def begun_at(backup_id: str) -> datetime:
    """Return the time when this id was created, in milliseconds: it is in the first ten characters of a ULID."""
    milliseconds = int(backup_id[:10].translate(_TO_BASE_32) or "0", 32)
    # A ULID can encode times up to the year 10889, Python up to 9999.
    return _EPOCH + timedelta(milliseconds=min(milliseconds, _LAST_MILLISECOND))


def first_id(moment: datetime) -> str:
    """Return the least ULID of this millisecond."""
    return layout.ulid(max(0, int((moment - _EPOCH) / timedelta(milliseconds=1))) << 80)


def corrected_start(backup_id: str, committed_at: datetime | None) -> datetime | None:
    """Return the time that counts instead of `begun_at`, if the store's clock proves that the writer's was ahead.
    `committed_at` is when the store received the commit record."""
    if committed_at is not None and begun_at(backup_id) - committed_at > MAX_LEAD_OVER_COMMIT:
        return committed_at
    return None


StartRank = tuple[bool, datetime, str]


def start_rank(backup_id: str, committed_at: datetime | None, now: datetime | None) -> StartRank:
    """Return the key that sorts backups by their start, the oldest first. A start that is in the future by the store's
    clock too counts as the oldest, so that it displaces no other backup."""
    # Without a tolerance, so that the order stays intact if it is the store's clock that is behind.
    started_at = begun_at(backup_id) if committed_at is None else min(begun_at(backup_id), committed_at)
    is_plausible = now is None or started_at - now < MAX_ID_CLOCK_SKEW
    return is_plausible, started_at, backup_id


def list_backup_keys(store: ObjectStore, wanted: BackupFilter = BackupFilter()) -> Iterator[CommitKey]:
    """Yield the keys of commit records without a tombstone, oldest first over all sites. Sends LISTs only. Void records
    are included, because only the body shows the state (`read_entry`)."""
    streams = (map(itemgetter(0), list_dated_keys(store, site, wanted)) for site in _sites(store, wanted))
    return heapq.merge(*streams, key=_BY_ID)


def _sites(store: ObjectStore, wanted: BackupFilter) -> list[str]:
    return [wanted.site] if wanted.site is not None else list(state.list_sites(store))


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
        return CatalogEntry(
            site=key.site, backup_id=key.backup_id, volume_id=key.volume_id, begun=begun, problem=error.message
        )
    if committed is None:
        return None
    record = committed.commit_record
    return CatalogEntry(
        site=key.site,
        backup_id=key.backup_id,
        volume_id=key.volume_id,
        begun=begun,
        size_bytes=record.size_bytes,
        stored_bytes=record.stored_bytes,
        locked_until=record.locked_until,
        commit=committed,
    )


def _read_entries(store: ObjectStore, keys: Iterable[CommitKey]) -> Iterator[CatalogEntry | None]:
    """Yield `read_entry` of each key, in order. Reads at most `READERS` keys ahead."""
    if store.is_local():
        yield from (read_entry(store, key) for key in keys)
        return
    with closing(run_parallel((partial(read_entry, store, key) for key in keys), READERS)) as reading:
        yield from map(Future.result, reading)


def list_oldest_first(store: ObjectStore, wanted: BackupFilter = BackupFilter()) -> Iterator[CatalogEntry]:
    yield from filter(None, _read_entries(store, list_backup_keys(store, wanted)))


def list_newest_first(
    store: ObjectStore, limit: int, wanted: BackupFilter = BackupFilter(), now: datetime | None = None
) -> tuple[list[CatalogEntry], bool]:
    """Return the newest `limit` backups, and whether there may be more. Lists all keys, but reads only `limit`."""
    dated = _list_by_corrected_start(store, wanted)
    newest = heapq.nlargest(limit + 1, dated, key=lambda each: start_rank(each[0].backup_id, each[1], now))
    found = []
    entries = _read_entries(store, (key for key, _ in newest[:limit]))
    for (key, committed_at), entry in zip(newest[:limit], entries, strict=True):
        if entry is not None:
            begun = corrected_start(key.backup_id, committed_at) or entry.begun
            found.append(replace(entry, begun=begun, committed_at=committed_at))
    return found, len(newest) > limit


def _list_by_corrected_start(store: ObjectStore, wanted: BackupFilter) -> Iterator[tuple[CommitKey, datetime | None]]:
    """Like `list_dated_keys`, for all wanted sites. A false date puts no backup into the period, and takes none out."""
    for site in _sites(store, wanted):
        for key, committed_at in list_dated_keys(store, site, replace(wanted, until=None)):
            corrected = corrected_start(key.backup_id, committed_at)
            if corrected and wanted.since and corrected < wanted.since:
                continue
            if wanted.until is None or (corrected or begun_at(key.backup_id)) < wanted.until:
                yield key, committed_at


MAX_COUNTED_BACKUPS = 100_000
"""Limit for the commit records that `count_backups` lists, with 200 requests. For a larger bank it reports this number
and no newest backup, because S3 lists from the oldest on."""
MAX_READS_PER_COUNT = 1000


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
    store: ObjectStore,
    site: str,
    sizes: BackupSizeCache,
    keys: Keyring | None = None,
    commit_records: ObjectStore | None = None,
    now: datetime | None = None,
) -> BankCounts:
    """Count the backups of all sites and of our `site`. Raises what the store raises. Commit records never change, so
    `sizes` caches them between calls. They are read through the store `commit_records`, if given: a `TimedStore` limits the
    time, and the next call continues there."""
    listed, is_complete = _list_keys_to_count(store, now)
    sizes.known = {key: sizes.known[key] for key in listed if key in sizes.known}
    unknown = [key for key in listed if key not in sizes.known]
    batch = unknown[:MAX_READS_PER_COUNT]
    calls = (partial(read_entry, commit_records or store, key) for key in batch)
    with closing(run_parallel(calls, READERS)) as reading, suppress(OutOfTime):
        for key, found in zip(batch, map(Future.result, reading), strict=True):
            # A commit record that cannot be read counts as a backup without stored bytes; a check reports it.
            sizes.known[key] = None if found is None else found.stored_bytes or 0
    backups = [key for key in listed if sizes.known.get(key, 0) is not None]
    ours = [key for key in backups if key.site == site]
    newest = {each[0] for each in (backups, ours) if each and is_complete}
    sizes.snapshots = {key: sizes.snapshots[key] for key in newest if key in sizes.snapshots}
    for key in newest - sizes.snapshots.keys():
        with suppress(Permanent):  # retried next time: a key or a permission may be added later
            sizes.snapshots[key] = _read_snapshot_time(store, key, keys)
    return BankCounts(_sum_backups(backups, sizes, is_complete), _sum_backups(ours, sizes, is_complete))


def _sum_backups(backups: list[CommitKey], sizes: BackupSizeCache, is_complete: bool) -> BackupCount:
    """`backups` must be sorted newest first."""
    newest = backups[0] if backups and is_complete else None
    all_known = is_complete and all(key in sizes.known for key in backups)
    return BackupCount(
        backups=len(backups),
        stored_bytes=sum(sizes.known[key] or 0 for key in backups) if all_known else None,
        newest=None if newest is None else newest.backup_id,
        newest_snapshot_at=None if newest is None else sizes.snapshots.get(newest),
    )


def _list_keys_to_count(store: ObjectStore, now: datetime | None) -> tuple[list[CommitKey], bool]:
    """Return the keys of commit records without a tombstone, newest first, and False if `MAX_COUNTED_BACKUPS` cut the
    list short."""
    ranks: dict[CommitKey, StartRank] = {}
    scanned = 0
    for site in state.list_sites(store):
        tombstones = TombstoneCursor(store, site)
        for key, committed_at in islice(list_commit_records(store, site), MAX_COUNTED_BACKUPS - scanned):
            scanned += 1
            if key is not None and not tombstones.has(key.backup_id):
                ranks[key] = start_rank(key.backup_id, committed_at, now)
        if scanned >= MAX_COUNTED_BACKUPS:
            break
    return sorted(ranks, key=ranks.__getitem__, reverse=True), scanned < MAX_COUNTED_BACKUPS


def _read_snapshot_time(store: ObjectStore, key: CommitKey, keys: Keyring | None) -> datetime | None:
    try:
        manifest = state.open_manifest(store, key, keys, state.MAX_CATALOG_MANIFEST_BYTES)
    except DataCorrupt, Unsupported:
        return None
    return None if manifest is None else manifest.description.snapshot_at
