"""Lists the backups of a site by volume, in 34 bytes for each. A LIST returns only 1000 commit records, so a long
listing is split into ranges of IDs, which are listed in parallel."""

import math
from array import array
from bisect import bisect_left
from collections import deque
from collections.abc import Generator, Iterable, Iterator
from concurrent.futures import Future
from contextlib import closing
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from itertools import pairwise, takewhile

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import ObjectStore, run_parallel
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupId, PointKey, VolumeId

MAX_SITE_BACKUPS = 1_000_000
MAX_SITE_VOLUMES = 20_000
"""A search needs about 2 kB for each volume."""
SMALL_SITE_BACKUPS = 2_000
PARALLEL_RANGES = 8
MAX_RANGE_BACKUPS = 25_000
"""After this many backups, the rest of a range is split again."""
ID_BYTES, UUID_BYTES = 26, 36
END_ID = "8"
"""Sorts after every id."""


class SiteTooLargeError(InvalidSpec):
    default_reason = "SelectorTooWide"


@dataclass(slots=True)
class PackedIds:
    """Backup ids in ascending order."""

    packed: bytearray = field(default_factory=bytearray)

    def __len__(self) -> int:
        return len(self.packed) // ID_BYTES

    def __getitem__(self, place: int) -> BackupId:
        return BackupId(self.packed[place * ID_BYTES : (place + 1) * ID_BYTES].decode())

    def __iter__(self) -> Iterator[BackupId]:
        return map(self.__getitem__, range(len(self)))

    def __contains__(self, backup_id: str) -> bool:
        return self[self.before(backup_id)] == backup_id

    def before(self, text: str) -> int:
        """Return the number of IDs that sort before `text`."""
        count = len(self)
        return count if not count or self[count - 1] < text else bisect_left(self, text)

    def append(self, backup_id: str) -> None:
        self.packed += backup_id.encode()


@dataclass(slots=True)
class VolumeListing:
    """The backups of one volume, including void commit records. A `place` is an index into `ids`."""

    site: str
    volume_id: VolumeId
    ids: PackedIds = field(default_factory=PackedIds)
    seconds: array[float] = field(default_factory=lambda: array("d"))
    """The Unix time at which the store received each commit record, or NaN if the store does not report it."""
    misdated: dict[BackupId, datetime] = field(default_factory=dict)
    """The `listing.corrected_start` of the backups that have one."""

    def key(self, place: int) -> CommitKey:
        return CommitKey(self.site, self.ids[place], self.volume_id)

    def newest_first(self, before: str = END_ID) -> Iterator[CommitKey]:
        keys = map(self.key, reversed(range(self.ids.before(before))))
        if not self.misdated:
            return keys
        return iter(sorted(keys, key=lambda key: self.order_id(key.backup_id), reverse=True))

    def order_id(self, backup_id: BackupId) -> str:
        """Return a text that sorts among IDs as this one would if the clock had been right."""
        if not self.misdated:
            return backup_id
        _, started_at, _ = listing.start_rank(backup_id, self.committed_at(self.ids.before(backup_id)), None)
        return listing.first_id(started_at)[:10] + backup_id

    def _note_start(self, backup_id: BackupId, committed_at: datetime | None) -> None:
        if started_at := listing.corrected_start(backup_id, committed_at):
            self.misdated[backup_id] = started_at

    def append(self, backup_id: BackupId, seconds: float) -> None:
        self.ids.append(backup_id)
        self.seconds.append(seconds)
        self._note_start(backup_id, _to_time(seconds))

    def committed_at(self, place: int) -> datetime | None:
        return _to_time(self.seconds[place])

    def with_backup(self, backup_id: BackupId, committed_at: datetime | None) -> VolumeListing:
        """Return a copy with this backup, committed at `committed_at`. Other threads may still read the original."""
        if backup_id in self.ids:
            return self
        index, packed, seconds = self.ids.before(backup_id), self.ids.packed[:], self.seconds[:]
        packed[index * ID_BYTES : index * ID_BYTES] = backup_id.encode()
        seconds.insert(index, _to_timestamp(committed_at))
        copy = VolumeListing(self.site, self.volume_id, PackedIds(packed), seconds, dict(self.misdated))
        copy._note_start(backup_id, committed_at)
        return copy


@dataclass(slots=True)
class SiteListing:
    site: str
    volumes: dict[VolumeId, VolumeListing] = field(default_factory=dict)
    deleted: PackedIds = field(default_factory=PackedIds)
    """The sessions that have a tombstone."""

    def listing_of(self, volume_id: VolumeId) -> VolumeListing:
        """Return the listing of one volume, which is empty if it has no backups."""
        return self.volumes.get(volume_id) or VolumeListing(self.site, volume_id)

    def newest_first(self, keys: Iterable[PointKey]) -> list[PointKey]:
        """Sort listed backups of any volumes by their start."""
        return sorted(keys, key=lambda key: self.volumes[key.volume_id].order_id(key.backup_id), reverse=True)


@dataclass(slots=True)
class _Range:
    """The commit records with IDs after `after`, up to and including `last`."""

    after: str
    last: str
    names: bytearray = field(default_factory=bytearray)
    """The backup ID and volume ID of each record, concatenated."""
    seconds: array[float] = field(default_factory=lambda: array("d"))
    deleted: PackedIds = field(default_factory=PackedIds)
    stopped_at: str = ""
    """The last id that was listed, if more follow."""

    def backups(self) -> Iterator[tuple[BackupId, VolumeId, float]]:
        """Yield the ID, volume ID and commit time of each backup without a tombstone."""
        size, deleted = ID_BYTES + UUID_BYTES, iter(self.deleted)
        tombstone: str = ""
        for index, seconds in enumerate(self.seconds):
            name = self.names[index * size : (index + 1) * size].decode()
            backup_id = BackupId(name[:ID_BYTES])
            while tombstone < backup_id:
                tombstone = next(deleted, END_ID)
            if tombstone != backup_id:
                yield backup_id, VolumeId(name[ID_BYTES:]), seconds


def list_site_keys(store: ObjectStore, site: str, now: datetime, since: datetime | None = None) -> Iterator[CommitKey]:
    """Yield the keys of the commit records without a tombstone, in no order, at constant memory."""
    return (key for key, _ in list_dated_site_keys(store, site, now, since))


def list_dated_site_keys(
    store: ObjectStore, site: str, now: datetime, since: datetime | None = None
) -> Iterator[tuple[CommitKey, datetime | None]]:
    """Like `list_site_keys`, with the time when the store received each commit record."""
    # "/" sorts before every digit, so this text sorts just before the first id of that time.
    after = "" if since is None else listing.first_id(since)[:-1] + "/"
    for part in _list_ranges(store, site, now, None, after):
        for backup_id, volume_id, seconds in part.backups():
            yield CommitKey(site, backup_id, volume_id), _to_time(seconds)


def list_site(store: ObjectStore, site: str, now: datetime, volume_id: VolumeId | None = None) -> SiteListing:
    """List a site's backups, of all volumes or of one. Raises `SiteTooLargeError`, and what the store raises."""
    done, count = [], 0
    with closing(_list_ranges(store, site, now, volume_id)) as ranges:
        for part in ranges:
            done.append(part)
            if (count := count + len(part.seconds)) > MAX_SITE_BACKUPS:
                raise SiteTooLargeError(f"site {site} has more than {MAX_SITE_BACKUPS} backups")
    return _group_by_volume(site, done)


def list_small_site(store: ObjectStore, site: str) -> SiteListing | None:
    """List a site's backups, or return None if it has more than `SMALL_SITE_BACKUPS`."""
    part = _fill_range(store, site, None, _Range("", END_ID), SMALL_SITE_BACKUPS)
    return None if part.stopped_at else _group_by_volume(site, [part])


def _list_ranges(
    store: ObjectStore, site: str, now: datetime, volume_id: VolumeId | None, after: str = ""
) -> Generator[_Range]:
    yield (first := _fill_range(store, site, volume_id, _Range(after, END_ID), SMALL_SITE_BACKUPS))
    waiting = deque(_split_remainder(first, now))
    while waiting:
        calls = (
            partial(_fill_range, store, site, volume_id, waiting.popleft(), MAX_RANGE_BACKUPS)
            for _ in range(len(waiting))
        )
        with closing(run_parallel(calls, PARALLEL_RANGES)) as filling:
            for filled in map(Future.result, filling):
                waiting += _split_remainder(filled, now)
                yield filled


def _fill_range(store: ObjectStore, site: str, volume_id: VolumeId | None, part: _Range, limit: int) -> _Range:
    count, last = 0, ""
    for key, committed_at in listing.list_commit_records(store, site, part.after):
        if key is None:
            continue
        if key.backup_id > part.last:
            break
        if count >= limit and key.backup_id != last:
            part.stopped_at = last
            break
        count, last = count + 1, key.backup_id
        if volume_id in (None, key.volume_id):
            part.names += (key.backup_id + key.volume_id).encode()
            part.seconds.append(_to_timestamp(committed_at))
    end = part.stopped_at or part.last
    for deleted, _ in takewhile(lambda tombstone: tombstone[0] <= end, state.list_tombstones(store, site, part.after)):
        part.deleted.append(deleted)
    return part


def _split_remainder(part: _Range, now: datetime) -> list[_Range]:
    """Split the unlisted remainder of a range into ranges of equal duration."""
    if not part.stopped_at:
        return []
    low = listing.begun_at(part.stopped_at)
    high = now if part.last == END_ID else listing.begun_at(part.last)
    cuts = {listing.first_id(low + (high - low) / PARALLEL_RANGES * number) for number in range(1, PARALLEL_RANGES)}
    inside = sorted(each for each in cuts if part.stopped_at < each < part.last)
    return [_Range(*ends) for ends in pairwise([part.stopped_at, *inside, part.last])]


def _group_by_volume(site: str, parts: list[_Range]) -> SiteListing:
    """Merge the ranges into one listing by volume. Empties `parts`, to free their memory early."""
    found = SiteListing(site)
    parts.sort(key=lambda each: each.after, reverse=True)
    while parts:
        part = parts.pop()
        found.deleted.packed += part.deleted.packed
        for backup_id, volume_id, seconds in part.backups():
            if (volume := found.volumes.get(volume_id)) is None:
                if len(found.volumes) >= MAX_SITE_VOLUMES:
                    raise SiteTooLargeError(f"site {site} has backups of more than {MAX_SITE_VOLUMES} volumes")
                volume = found.volumes[volume_id] = VolumeListing(site, volume_id)
            volume.append(backup_id, seconds)
    return found


def _to_timestamp(moment: datetime | None) -> float:
    return math.nan if moment is None else moment.timestamp()


def _to_time(seconds: float) -> datetime | None:
    return None if math.isnan(seconds) else datetime.fromtimestamp(seconds, UTC)


def running_sessions(store: ObjectStore, site: str) -> frozenset[BackupId]:
    return frozenset(BackupId(name) for name in state.list_unfinished(store, site) if layout.is_backup_id(name))
