"""Finds out from the versions in a bucket which backups were deleted or damaged, and until when each was intact.

It reads the first version of each manifest and index, and lists the versions of their chunks. It reads chunks only to
compare versions of equal size. Memory: 12 bytes for each stored chunk of one volume, and a row for each backup.
"""

import math
from array import array
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from functools import cached_property, partial
from itertools import groupby
from typing import NamedTuple

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import list_commit_records
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey, unwrap_body
from cinderbank.bank.format.index import StoredObject
from cinderbank.bank.format.records import COMMIT_OK, CommitRecord
from cinderbank.bank.history.point_in_time import COMMIT_SETTLE_TIME, FirstVersionView, PointInTimeStore
from cinderbank.bank.layout import AttemptRef, CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.object_lock.key_versions import data_key_of
from cinderbank.bank.object_lock.locks import index_parts
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, map_parallel
from cinderbank.bank.store.versions import Version, has_same_bytes, oldest_version, versions_by_key, versions_of_key
from cinderbank.errors import DataCorrupt, InvalidSpec, Unsupported

NEVER, ALWAYS = math.inf, -math.inf
"""The loss times of an object that was not lost, and of one that has no version at all."""


class BackupIntegrity(StrEnum):
    WHOLE = "Whole"
    DELETED = "Deleted"
    """It got a tombstone, or lost its commit record, before any other damage. Retention does that too."""
    DAMAGED = "Damaged"
    """An object that it needs was deleted or overwritten, which cinderbank never does."""
    LOST = "Lost"
    """An object that it needs has no version any more."""
    UNREADABLE = "Unreadable"
    """It needs a key that we lack, or a newer cinderbank."""


class ObjectLoss(NamedTuple):
    seconds: float
    """When the object was deleted or overwritten, in seconds since 1970."""
    key: str = ""


NO_LOSS = ObjectLoss(NEVER)


@dataclass(frozen=True, slots=True)
class BackupHistory:
    """When a backup was committed (`committed_at`), and when it was first damaged or deleted (`hit_at`)."""

    key: CommitKey
    committed_at: datetime
    locked_until: datetime | None
    fate: BackupIntegrity
    hit_at: datetime | None = None
    object_key: str = ""
    """The first object that was affected."""
    until: datetime | None = None
    """A view of the bank can restore it from `committed_at` until before this time. None: without an end."""
    problem: str = ""
    """Why it is unreadable."""

    @property
    def whole_at(self) -> datetime | None:
        """A time at which the backup can be restored; None if it is still intact, or if there is no such time."""
        if self.hit_at is None:
            return None
        # If `until` is None, the damage happened before the commit.
        end = (
            min(self.until, self.committed_at + COMMIT_SETTLE_TIME)
            if self.until
            else self.committed_at + timedelta(seconds=1)
        )
        return last_time_before(end, self.committed_at)

    def is_intact_at(self, moment: datetime) -> bool:
        return not self.problem and self.committed_at <= moment and (self.until is None or moment < self.until)


def last_time_before(end: datetime, start: datetime) -> datetime | None:
    """Return the last time from `start` on that is before `end`: a whole second, if there is one."""
    last = end - timedelta(milliseconds=1)
    return next((each for each in (last.replace(microsecond=0), last) if each >= start), None)


def first_damaged_backup(lives: Iterable[BackupHistory]) -> BackupHistory | None:
    damaged = ((backup.hit_at, backup) for backup in lives if backup.fate is BackupIntegrity.DAMAGED and backup.hit_at)
    return min(damaged, key=lambda each: each[0], default=(None, None))[1]


def best_recovery_time(lives: Sequence[BackupHistory], before: datetime | None = None) -> datetime | None:
    """Return the time at which to open the bank: soon after the newest backup, or the newest one `before` a time, and
    before the next loss, which may be an attacker's deletion. None if the bank as it is now is as good."""
    usable = [it for it in lives if it.is_intact_at(it.committed_at) and not (before and it.committed_at >= before)]
    if not usable:
        return None
    newest = max(usable, key=lambda it: it.committed_at)
    ends = [it.until for it in lives if it.until and it.until > newest.committed_at]
    return (
        last_time_before(min(*ends, newest.committed_at + COMMIT_SETTLE_TIME), newest.committed_at)
        if ends
        else newest.whole_at
    )


def newest_missing_from(view: PointInTimeStore, site: str | None) -> list[CommitKey]:
    """Return each volume's newest backup until the time of the view, if the view lacks it. It was deleted or destroyed
    earlier, so only an earlier view can have it. Unlike `BankHistory`, this reads no index and lists no chunks."""
    by_volume: dict[tuple[str, str], list[CommitKey]] = defaultdict(list)
    for name in [site] if site else state.list_sites(view.originals):
        for key, _ in list_commit_records(view.originals, name):
            if key is not None:
                by_volume[key.site, key.volume_id].append(key)

    def newest_if_missing(oldest_first: Sequence[CommitKey]) -> CommitKey | None:
        for key in reversed(oldest_first):
            if _is_shown(view, key):
                return None
            commit = _read_original_commit(view.originals, key)
            # A backup that failed, or that was made after the time of the view, is not expected in it.
            if commit is not None and commit[0] <= view.at:
                return key
        return None

    return [key for key in map_parallel(newest_if_missing, by_volume.values()) if key is not None]


def _is_shown(view: PointInTimeStore, key: CommitKey) -> bool:
    with suppress(*redundancy.DAMAGE_ERRORS):
        return state.read_live_commit(view, *key) is not None and state.has_manifest(view, key)
    return False


def _read_original_commit(originals: FirstVersionView, key: CommitKey) -> tuple[datetime, CommitRecord] | None:
    """Return the time and the content of the original commit record; None if no copy is readable and OK."""
    for version in filter(None, map(originals.version, redundancy.both_keys(layout.commit_record(*key)))):
        if (commit := originals.commit_record_of(version)) is not None and commit.state == COMMIT_OK:
            return originals.committed_at(version, commit), commit
    return None


def _to_datetime(seconds: float) -> datetime | None:
    return datetime.fromtimestamp(seconds, UTC) if math.isfinite(seconds) else None


def _bad_since(newest_first: Iterable[Version], is_good: Callable[[Version], bool]) -> float:
    """Return the timestamp since which an object has been deleted or not `is_good`; `NEVER` if it is good now."""
    since = NEVER
    for each in newest_first:
        if not each.is_marker and is_good(each):
            break
        since = min(since, each.last_modified.timestamp())
    return since


def _changed_since(versions: Iterator[Version], is_same: Callable[[Version, Version], bool]) -> float:
    """Return the timestamp since which an object has differed from its first version, or `NEVER` or `ALWAYS`."""
    newest_first = list(_limit_versions(versions))
    if (first := oldest_version(iter(newest_first))) is None:
        return ALWAYS
    return _bad_since(newest_first, lambda each: each.looks_like(first) or is_same(each, first))


VERSIONS_PER_END = 64


def _limit_versions(versions: Iterator[Version]) -> Iterator[Version]:
    """Yield the versions of a key. Of very many, which only an attacker writes, omit those in the middle."""
    last: list[Version] = []
    for number, each in enumerate(versions):
        if number < VERSIONS_PER_END:
            yield each
        else:
            last = [*last[-VERSIONS_PER_END:], each]
    yield from last


class BankHistory:
    """Reconstructs the history of each backup from the object versions. Not thread-safe."""

    def __init__(self, originals: FirstVersionView, keks: Sequence[KeyEncryptionKey]) -> None:
        self._originals, self._store, self._keks = originals, originals.inner, keks
        self._is_same = partial(has_same_bytes, self._store)
        self._headers = [
            list(_limit_versions(versions_of_key(self._store, each))) for each in redundancy.both_keys(layout.BANK)
        ]
        headers = {it: originals.header_of(it) for copy in self._headers for it in copy if not it.is_marker}
        self._bank_id_of = {version: header.bank_id for version, header in headers.items() if header}
        self.bank_ids = list(dict.fromkeys(reversed(self._bank_id_of.values())))
        """The IDs of all banks that have existed at this location."""
        # Unencrypted backups are reported too, even if they may not be restored.
        self._keyrings = [Keyring(originals, each, keks, accepts_plain=True) for each in self.bank_ids if keks]
        self._chunk_losses: dict[AttemptRef, tuple[array[int], array[float]]] = {}
        """When each object of an attempt seems to have been lost."""
        self._confirmed: set[StoredObject] = set()
        """The objects whose loss time was confirmed by comparing their versions."""
        self._key_loss_by_attempt: dict[AttemptRef, ObjectLoss] = {}

    def backups(self) -> list[CommitKey]:
        """Return all backups that have any version of a commit record, sorted by site and volume."""
        sites = state.list_sites(self._originals)
        keys = {key for site in sites for key, _ in list_commit_records(self._originals, site) if key}
        return sorted(keys, key=lambda key: (key.site, key.volume_id, key.backup_id))

    def lives(self, backups: Iterable[CommitKey]) -> Iterator[BackupHistory]:
        """Yield the history of each backup that was ever committed. Errors of the store propagate."""
        for _, of_volume in groupby(backups, key=lambda key: (key.site, key.volume_id)):
            self._chunk_losses.clear()
            self._confirmed.clear()
            self._key_loss_by_attempt.clear()
            for key in of_volume:
                if (found := _read_original_commit(self._originals, key)) is not None:
                    yield self._trace_backup(key, *found)

    def left_out(self, lives: Iterable[BackupHistory], at: datetime | None) -> list[BackupHistory]:
        """Return the newest backup of each volume, if it can be restored only at another time than `at`. None means now."""
        usable = sorted(
            (it for it in lives if it.fate is BackupIntegrity.WHOLE or it.whole_at), key=lambda it: it.key.backup_id
        )
        newest = {(backup.key.site, backup.key.volume_id): backup for backup in usable}.values()
        if at is None:
            return [backup for backup in newest if backup.whole_at]
        view = PointInTimeStore(self._store, at, at)
        # The view itself is asked too, because a `BackupHistory` does not record a loss that was repaired.
        return [backup for backup in newest if not (backup.is_intact_at(at) and _is_shown(view, backup.key))]

    def _trace_backup(self, key: CommitKey, committed_at: datetime, commit: CommitRecord) -> BackupHistory:
        history, manifest = partial(BackupHistory, key, committed_at, commit.locked_until), layout.manifest(*key)
        try:
            reader = self._open_reader(key, commit)
            of_manifest, of_bank = self._copies_loss(manifest), self._header_loss(reader.manifest.bank_id)
            if hash_key := reader.manifest.hash_key:
                of_bank = min(of_bank, self._lost_keys.get(hash_key, NO_LOSS), self._data_key_loss(manifest))
            of_data = min(of_bank, self._data_loss(reader, min(of_bank, of_manifest).seconds))
        except DataCorrupt:
            of_manifest = of_data = ObjectLoss(ALWAYS)
        except (InvalidSpec, Unsupported) as error:
            return history(BackupIntegrity.UNREADABLE, problem=error.message)
        of_commit = self._copies_loss(layout.commit_record(*key), self._name_same_manifest)
        current = (next(versions_of_key(self._store, each), None) for each in redundancy.both_keys(of_commit.key))
        has_delete_markers = of_commit.seconds != NEVER and all(each is None or each.is_marker for each in current)
        damage = min(of_manifest, of_data, NO_LOSS if has_delete_markers else of_commit)
        tombstones = list(_limit_versions(versions_of_key(self._store, name := layout.tombstone(*key.session))))
        was_undone = min(damage, of_commit).seconds == NEVER and (not tombstones or tombstones[0].is_marker)
        written = (each.last_modified.timestamp() for each in tombstones if not (each.is_marker or was_undone))
        deletion = min(ObjectLoss(min(written, default=NEVER), name), of_commit if has_delete_markers else NO_LOSS)
        first = min(damage, deletion)
        if first.seconds == NEVER:
            return history(BackupIntegrity.WHOLE)
        if first.seconds == ALWAYS:  # a lifecycle rule does that to a deleted backup
            return history(
                BackupIntegrity.LOST if deletion.seconds == NEVER else BackupIntegrity.DELETED, until=committed_at
            )
        # For damage before the commit, a view shows the first versions, or the other copy of the manifest.
        if of_manifest.seconds <= committed_at.timestamp():
            of_manifest = self._copies_loss(manifest, pick=max)
        end = min(of_manifest, of_commit, deletion, of_data if of_data.seconds > committed_at.timestamp() else NO_LOSS)
        integrity = BackupIntegrity.DELETED if deletion.seconds <= damage.seconds else BackupIntegrity.DAMAGED
        return history(integrity, _to_datetime(first.seconds), first.key, _to_datetime(end.seconds))

    def _open_reader(self, key: CommitKey, commit: CommitRecord) -> BackupReader:
        open_with = partial(BackupReader.of_commit, self._originals, *key.session, state.StoredCommit(key, commit))
        for keyring in self._keyrings[:-1]:
            with suppress(DataCorrupt, InvalidSpec):
                return open_with(keyring)
        return open_with(self._keyrings[-1] if self._keyrings else None)

    def _data_loss(self, reader: BackupReader, before_seconds: float) -> ObjectLoss:
        """Return the first loss among index, chunks and their data keys. It is exact only before `before_seconds`."""
        first = min(map(self._copies_loss, index_parts(reader.manifest)))
        for entry in reader.entries():
            for each in () if entry.is_hole else reader.manifest.objects(entry):
                if (seconds := self._chunk_lost_at(each, min(first.seconds, before_seconds))) < first.seconds:
                    first = ObjectLoss(seconds, each.key)
                if each.ref not in self._key_loss_by_attempt:  # an attempt encrypts with one key
                    self._key_loss_by_attempt[each.ref] = self._data_key_loss(each.key)
                first = min(first, self._key_loss_by_attempt[each.ref])
        return first

    def _name_same_manifest(self, *versions: Version) -> bool:
        """Compare two versions of a commit record by their manifest, since a repaired one may declare another lock."""
        one, other = map(self._originals.commit_record_of, versions)
        return one is not None and other is not None and one.manifest_digest == other.manifest_digest

    def _wrap_same_key(self, data_key_id: str, kek: KeyEncryptionKey, *versions: Version) -> bool:
        """Compare versions of a wrapped key by their data key, since wrapping it again yields different bytes."""
        with suppress(*redundancy.DAMAGE_ERRORS):
            bodies = (self._store.get_version(each, MAX_CONTROL_BYTES) or b"" for each in versions)
            return len({unwrap_body(body, None, data_key_id, kek).commitment() for body in bodies}) == 1
        return False

    def _copies_loss(
        self, key: str, is_same: Callable[[Version, Version], bool] | None = None, pick: Callable[..., float] = min
    ) -> ObjectLoss:
        """Return the loss of an object with two copies. It is lost if both are; `pick` chooses between their times."""
        both = [
            _changed_since(versions_of_key(self._store, each), is_same or self._is_same)
            for each in redundancy.both_keys(key)
        ]
        return ObjectLoss(NEVER if NEVER in both else pick((it for it in both if it != ALWAYS), default=ALWAYS), key)

    def _header_loss(self, bank_id: str) -> ObjectLoss:
        """Return since when bank.json has not had this ID. Bytes are not compared, as a rebuilt bank.json differs."""
        if bank_id not in self.bank_ids:  # the backup was merged into this bank
            bank_id = next(iter(self.bank_ids), "")
        # Readers take the first copy that can be read.
        if (
            next((self._bank_id_of[copy[0]] for copy in self._headers if copy and copy[0] in self._bank_id_of), None)
            == bank_id
        ):
            return NO_LOSS
        since = (_bad_since(copy, lambda each: self._bank_id_of.get(each) == bank_id) for copy in self._headers if copy)
        return ObjectLoss(min(since, default=ALWAYS), layout.BANK)

    def _data_key_loss(self, key: str) -> ObjectLoss:
        if self._lost_keys and (name := data_key_of(self._store, key)):
            return self._lost_keys.get(name, NO_LOSS)
        return NO_LOSS

    @cached_property
    def _lost_keys(self) -> dict[str, ObjectLoss]:
        """The data keys that no KEK of ours opens any more, by their ids."""
        found: dict[str, ObjectLoss] = {}
        keks = {kek.id: kek for kek in self._keks}
        for name in redundancy.list_names(self._originals, layout.KEYS):
            if (wrapped := layout.parse_wrapped_key(name)) and (kek := keks.get(wrapped[1])):
                of_copies = self._copies_loss(name, partial(self._wrap_same_key, wrapped[0], kek))
                markers = map(self._originals.version, redundancy.both_keys(layout.retired_key(wrapped[1])))
                loss = min([of_copies, *(ObjectLoss(it.last_modified.timestamp(), it.key) for it in markers if it)])
                found[wrapped[0]] = max(found.get(wrapped[0], ObjectLoss(ALWAYS)), loss)
        return {data_key: loss for data_key, loss in found.items() if loss.seconds != NEVER}

    def _chunk_lost_at(self, stored: StoredObject, before_seconds: float) -> float:
        """Return the timestamp at which a chunk or pack was lost. It is exact only before `before_seconds`."""
        if stored.ref not in self._chunk_losses:
            numbers, times = self._chunk_losses[stored.ref] = array("I"), array("d")
            prefix = layout.session_chunks_prefix(*stored.ref.session)
            for key, versions in versions_by_key(self._store, f"{prefix}{stored.ref.attempt:04x}/"):
                if (parsed := layout.parse_session_object(prefix, key)) is not None:
                    numbers.append(parsed[1])
                    times.append(_changed_since(versions, lambda *_: False))
        numbers, times = self._chunk_losses[stored.ref]
        position = bisect_left(numbers, stored.number)
        if position == len(numbers) or numbers[position] != stored.number:
            return ALWAYS
        if ALWAYS < times[position] < before_seconds and stored not in self._confirmed:
            self._confirmed.add(stored)
            times[position] = _changed_since(versions_of_key(self._store, stored.key), self._is_same)
        return times[position]
