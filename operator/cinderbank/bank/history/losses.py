"""Finds out from the versions in a bucket which backups were deleted or damaged, and until when each was intact.

It reads each manifest and index as it was first written, and lists the versions of the chunks that these name. It reads
chunks only to compare two versions of the same size. Memory: 12 bytes for each stored chunk of one volume, and a row for
each backup.
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from functools import cached_property, partial
from itertools import groupby
from typing import NamedTuple

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import list_seals
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey, unwrap_body
from cinderbank.bank.format.index import StoredObject
from cinderbank.bank.format.records import SEAL_OK, Seal
from cinderbank.bank.history.point_in_time import SETTLED, Originals, PointInTimeStore
from cinderbank.bank.layout import AttemptRef, SealKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.object_lock.key_versions import data_key_of
from cinderbank.bank.object_lock.locks import index_parts
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES
from cinderbank.bank.store.versions import Version, by_key, has_same_bytes, of_key, oldest
from cinderbank.errors import DataCorrupt, InvalidSpec, Unsupported

NEVER, ALWAYS = math.inf, -math.inf
"""The loss times of an object that was not lost, and of one that has no version at all."""


class Fate(StrEnum):
    WHOLE = "Whole"
    DELETED = "Deleted"
    """It got a tombstone, or lost its commit record, before any other damage. Retention does that too."""
    DAMAGED = "Damaged"
    """An object that it needs was deleted or overwritten, which cinderbank never does."""
    LOST = "Lost"
    """An object that it needs has no version any more."""
    UNREADABLE = "Unreadable"
    """It needs a key that we lack, or a newer cinderbank."""


class Loss(NamedTuple):
    seconds: float
    """When the object was deleted or overwritten, in seconds since 1970."""
    key: str = ""


WHOLE = Loss(NEVER)


@dataclass(frozen=True, slots=True)
class Life:
    """When a backup was committed (`sealed_at`), and when it was first damaged or deleted (`hit_at`)."""

    key: SealKey
    sealed_at: datetime
    locked_until: datetime | None
    fate: Fate
    hit_at: datetime | None = None
    object_key: str = ""
    """The first object that was affected."""
    until: datetime | None = None
    """A view of the bank can restore it from `sealed_at` until before this time. None: without an end."""
    problem: str = ""
    """Why it is unreadable."""

    @property
    def whole_at(self) -> datetime | None:
        """A time at which the backup can be restored; None if it is still intact, or if there is no such time."""
        if self.hit_at is None:
            return None
        # If `until` is None, the damage happened before the commit.
        end = min(self.until, self.sealed_at + SETTLED) if self.until else self.sealed_at + timedelta(seconds=1)
        return just_before(end, self.sealed_at)

    def is_whole_at(self, moment: datetime) -> bool:
        return not self.problem and self.sealed_at <= moment and (self.until is None or moment < self.until)


def just_before(end: datetime, start: datetime) -> datetime | None:
    """Return the last time from `start` on that is before `end`: a whole second, if there is one."""
    last = end - timedelta(milliseconds=1)
    return next((each for each in (last.replace(microsecond=0), last) if each >= start), None)


def first_damage(lives: Iterable[Life]) -> Life | None:
    damaged = ((backup.hit_at, backup) for backup in lives if backup.fate is Fate.DAMAGED and backup.hit_at)
    return min(damaged, key=lambda each: each[0], default=(None, None))[1]


def best_time(lives: Sequence[Life], before: datetime | None = None) -> datetime | None:
    """Return the time at which to open the bank: soon after the newest backup, or the newest one `before` a time, and
    before the next loss, which may be an attacker's deletion. None if the bank as it is now is as good."""
    usable = [it for it in lives if it.is_whole_at(it.sealed_at) and not (before and it.sealed_at >= before)]
    if not usable:
        return None
    newest = max(usable, key=lambda it: it.sealed_at)
    ends = [it.until for it in lives if it.until and it.until > newest.sealed_at]
    return just_before(min(*ends, newest.sealed_at + SETTLED), newest.sealed_at) if ends else newest.whole_at


def _time(seconds: float) -> datetime | None:
    return datetime.fromtimestamp(seconds, UTC) if math.isfinite(seconds) else None


def _since(newest_first: Iterable[Version], is_good: Callable[[Version], bool]) -> float:
    """Return the timestamp since which an object has been deleted or not `is_good`; `NEVER` if it is good now."""
    since = NEVER
    for each in newest_first:
        if not each.is_marker and is_good(each):
            break
        since = min(since, each.last_modified.timestamp())
    return since


def _loss_of(versions: Iterator[Version], is_same: Callable[[Version, Version], bool]) -> float:
    """Return the timestamp since which an object has differed from its first version, or `NEVER` or `ALWAYS`."""
    newest_first = list(_changes(versions))
    if (first := oldest(iter(newest_first))) is None:
        return ALWAYS
    return _since(newest_first, lambda each: each.looks_like(first) or is_same(each, first))


KEPT_CHANGES = 64


def _changes(versions: Iterator[Version]) -> Iterator[Version]:
    """Yield the versions of a key. Of very many, which only an attacker writes, omit those in the middle."""
    last: list[Version] = []
    for number, each in enumerate(versions):
        if number < KEPT_CHANGES:
            yield each
        else:
            last = [*last[-KEPT_CHANGES:], each]
    yield from last


class History:
    """Reconstructs the history of each backup from the object versions. Not thread-safe."""

    def __init__(self, originals: Originals, keks: Sequence[KeyEncryptionKey]) -> None:
        self._originals, self._store, self._keks = originals, originals.inner, keks
        self._is_same = partial(has_same_bytes, self._store)
        self._headers = [list(_changes(of_key(self._store, each))) for each in redundancy.both(layout.BANK)]
        headers = {it: originals.header_of(it) for copy in self._headers for it in copy if not it.is_marker}
        self._ids = {version: header.bank_id for version, header in headers.items() if header}
        self.bank_ids = list(dict.fromkeys(reversed(self._ids.values())))
        """The IDs of all banks that have existed at this location."""
        # Unencrypted backups are reported too, even if they may not be restored.
        self._rings = [Keyring(originals, each, keks, accepts_plain=True) for each in self.bank_ids if keks]
        self._chunks: dict[AttemptRef, tuple[array[int], array[float]]] = {}
        """When each object of an attempt seems to have been lost."""
        self._exact: set[StoredObject] = set()
        """The objects whose loss time was confirmed by comparing their versions."""
        self._keys_of_attempts: dict[AttemptRef, Loss] = {}

    def backups(self) -> list[SealKey]:
        """Return all backups that have any version of a commit record, sorted by site and volume."""
        sites = state.sites(self._originals)
        keys = {key for site in sites for key, _ in list_seals(self._originals, site) if key}
        return sorted(keys, key=lambda key: (key.site, key.volume_id, key.backup_id))

    def lives(self, backups: Iterable[SealKey]) -> Iterator[Life]:
        """Yield the history of each backup that was ever committed. Errors of the store propagate."""
        for _, of_volume in groupby(backups, key=lambda key: (key.site, key.volume_id)):
            self._chunks.clear()
            self._exact.clear()
            self._keys_of_attempts.clear()
            for key in of_volume:
                if (found := self._seal(key)) is not None:
                    yield self._life(key, *found)

    def left_out(self, lives: Iterable[Life], at: datetime | None) -> list[Life]:
        """Return the newest backup of each volume, if it can be restored only at another time than `at`. None means now."""
        usable = sorted((it for it in lives if it.fate is Fate.WHOLE or it.whole_at), key=lambda it: it.key.backup_id)
        newest = {(backup.key.site, backup.key.volume_id): backup for backup in usable}.values()
        if at is None:
            return [backup for backup in newest if backup.whole_at]
        view = PointInTimeStore(self._store, at, at)

        def is_shown(key: SealKey) -> bool:
            """Check the view itself, because a `BackupHistory` does not record a loss that was repaired."""
            with suppress(*redundancy.DAMAGE):
                return state.committed(view, *key) is not None and state.has_manifest(view, key)
            return False

        return [backup for backup in newest if not (backup.is_whole_at(at) and is_shown(backup.key))]

    def _seal(self, key: SealKey) -> tuple[datetime, Seal] | None:
        """Return the time and the content of the original commit record; None if no copy is readable and OK."""
        for version in filter(None, map(self._originals.version, redundancy.both(layout.seal(*key)))):
            if (commit := self._originals.seal_of(version)) is not None and commit.state == SEAL_OK:
                return self._originals.sealed_at(version, commit), commit
        return None

    def _life(self, key: SealKey, committed_at: datetime, commit: Seal) -> Life:
        """Determine whether and when a backup was damaged or deleted, and until when it can be restored."""
        history, manifest = partial(Life, key, committed_at, commit.locked_until), layout.manifest(*key)
        try:
            reader = self._reader(key, commit)
            of_manifest, of_bank = self._of_copies(manifest), self._of_header(reader.manifest.bank_id)
            if hash_key := reader.manifest.hash_key:
                of_bank = min(of_bank, self._lost_keys.get(hash_key, WHOLE), self._of_key_of(manifest))
            of_data = min(of_bank, self._of_data(reader, min(of_bank, of_manifest).seconds))
        except DataCorrupt:
            of_manifest = of_data = Loss(ALWAYS)
        except (InvalidSpec, Unsupported) as error:
            return history(Fate.UNREADABLE, problem=error.message)
        of_commit = self._of_copies(layout.seal(*key), self._name_one_manifest)
        current = (next(of_key(self._store, each), None) for each in redundancy.both(of_commit.key))
        has_delete_markers = of_commit.seconds != NEVER and all(each is None or each.is_marker for each in current)
        damage = min(of_manifest, of_data, WHOLE if has_delete_markers else of_commit)
        tombstones = list(_changes(of_key(self._store, name := layout.tomb(*key.session))))
        was_undone = min(damage, of_commit).seconds == NEVER and (not tombstones or tombstones[0].is_marker)
        written = (each.last_modified.timestamp() for each in tombstones if not (each.is_marker or was_undone))
        deletion = min(Loss(min(written, default=NEVER), name), of_commit if has_delete_markers else WHOLE)
        first = min(damage, deletion)
        if first.seconds == NEVER:
            return history(Fate.WHOLE)
        if first.seconds == ALWAYS:  # a lifecycle rule does that to a deleted backup
            return history(Fate.LOST if deletion.seconds == NEVER else Fate.DELETED, until=committed_at)
        # For damage before the commit, a view shows the first versions, or the other copy of the manifest.
        if of_manifest.seconds <= committed_at.timestamp():
            of_manifest = self._of_copies(manifest, which=max)
        end = min(of_manifest, of_commit, deletion, of_data if of_data.seconds > committed_at.timestamp() else WHOLE)
        integrity = Fate.DELETED if deletion.seconds <= damage.seconds else Fate.DAMAGED
        return history(integrity, _time(first.seconds), first.key, _time(end.seconds))

    def _reader(self, key: SealKey, commit: Seal) -> BackupReader:
        open_with = partial(BackupReader.of_seal, self._originals, *key.session, state.Sealed(key, commit))
        for keyring in self._rings[:-1]:
            with suppress(DataCorrupt, InvalidSpec):
                return open_with(keyring)
        return open_with(self._rings[-1] if self._rings else None)

    def _of_data(self, reader: BackupReader, before_seconds: float) -> Loss:
        """Return the first loss among index, chunks and their data keys. It is exact only before `before_seconds`."""
        first = min(map(self._of_copies, index_parts(reader.manifest)))
        for entry in reader.entries():
            for each in () if entry.is_hole else reader.manifest.objects(entry):
                if (seconds := self._of_chunk(each, min(first.seconds, before_seconds))) < first.seconds:
                    first = Loss(seconds, each.key)
                if each.ref not in self._keys_of_attempts:  # an attempt encrypts with one key
                    self._keys_of_attempts[each.ref] = self._of_key_of(each.key)
                first = min(first, self._keys_of_attempts[each.ref])
        return first

    def _name_one_manifest(self, *versions: Version) -> bool:
        """Compare two versions of a commit record by their manifest, since a repaired one may declare another lock."""
        one, other = map(self._originals.seal_of, versions)
        return one is not None and other is not None and one.manifest_digest == other.manifest_digest

    def _wrap_one_key(self, data_key_id: str, kek: KeyEncryptionKey, *versions: Version) -> bool:
        """Compare versions of a wrapped key by their data key, since wrapping it again yields different bytes."""
        with suppress(*redundancy.DAMAGE):
            bodies = (self._store.get_version(each, MAX_CONTROL_BYTES) or b"" for each in versions)
            return len({unwrap_body(body, None, data_key_id, kek).commitment() for body in bodies}) == 1
        return False

    def _of_copies(
        self, key: str, is_same: Callable[[Version, Version], bool] | None = None, pick: Callable[..., float] = min
    ) -> Loss:
        """Return the loss of an object with two copies. It is lost if both are; `pick` chooses between their times."""
        both = [_loss_of(of_key(self._store, each), is_same or self._is_same) for each in redundancy.both(key)]
        return Loss(NEVER if NEVER in both else pick((it for it in both if it != ALWAYS), default=ALWAYS), key)

    def _of_header(self, bank_id: str) -> Loss:
        """Return since when bank.json has not had this ID. Bytes are not compared, as a rebuilt bank.json differs."""
        if bank_id not in self.bank_ids:  # the backup was merged into this bank
            bank_id = next(iter(self.bank_ids), "")
        # Readers take the first copy that can be read.
        if next((self._ids[copy[0]] for copy in self._headers if copy and copy[0] in self._ids), None) == bank_id:
            return WHOLE
        since = (_since(copy, lambda each: self._ids.get(each) == bank_id) for copy in self._headers if copy)
        return Loss(min(since, default=ALWAYS), layout.BANK)

    def _of_key_of(self, key: str) -> Loss:
        if self._lost_keys and (name := data_key_of(self._store, key)):
            return self._lost_keys.get(name, WHOLE)
        return WHOLE

    @cached_property
    def _lost_keys(self) -> dict[str, Loss]:
        """The data keys that no KEK of ours opens any more, by their ids."""
        found: dict[str, Loss] = {}
        keks = {kek.id: kek for kek in self._keks}
        for name in redundancy.names(self._originals, layout.KEYS):
            if (wrapped := layout.parse_wrapped_key(name)) and (kek := keks.get(wrapped[1])):
                of_copies = self._of_copies(name, partial(self._wrap_one_key, wrapped[0], kek))
                markers = map(self._originals.version, redundancy.both(layout.retired_key(wrapped[1])))
                loss = min([of_copies, *(Loss(it.last_modified.timestamp(), it.key) for it in markers if it)])
                found[wrapped[0]] = max(found.get(wrapped[0], Loss(ALWAYS)), loss)
        return {data_key: loss for data_key, loss in found.items() if loss.seconds != NEVER}

    def _of_chunk(self, stored: StoredObject, before_seconds: float) -> float:
        """Return the timestamp at which a chunk or pack was lost. It is exact only before `before_seconds`."""
        if stored.ref not in self._chunks:
            numbers, times = self._chunks[stored.ref] = array("I"), array("d")
            prefix = layout.session_chunks_prefix(*stored.ref.session)
            for key, versions in by_key(self._store, f"{prefix}{stored.ref.attempt:04x}/"):
                if (parsed := layout.parse_session_object(prefix, key)) is not None:
                    numbers.append(parsed[1])
                    times.append(_loss_of(versions, lambda *_: False))
        numbers, times = self._chunks[stored.ref]
        position = bisect_left(numbers, stored.number)
        if position == len(numbers) or numbers[position] != stored.number:
            return ALWAYS
        if ALWAYS < times[position] < before_seconds and stored not in self._exact:
            self._exact.add(stored)
            times[position] = _loss_of(of_key(self._store, stored.key), self._is_same)
        return times[position]
