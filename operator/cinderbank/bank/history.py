"""Finds out from the versions in a bucket which backups were deleted or damaged, and until when each was whole.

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
from itertools import groupby
from typing import NamedTuple

from cinderbank.bank import layout, state, twice
from cinderbank.bank.catalog import both_copies
from cinderbank.bank.index import StoredObject
from cinderbank.bank.keyring import Keyring
from cinderbank.bank.layout import AttemptRef, SealKey
from cinderbank.bank.locks import index_parts
from cinderbank.bank.marks import SEAL_OK, BankHeader, Seal
from cinderbank.bank.past import Originals, oldest
from cinderbank.bank.reader import BackupReader
from cinderbank.bank.store import MAX_CONTROL_BYTES
from cinderbank.bank.versions import Version, by_key, of_key
from cinderbank.errors import DataCorrupt

NEVER, ALWAYS = math.inf, -math.inf
"""The times of an object that was not lost, and of one that has no version at all."""


class Fate(StrEnum):
    WHOLE = "Whole"
    DELETED = "Deleted"
    """It got a tombstone, or lost its seal, before anything else. Retention does that too."""
    DAMAGED = "Damaged"
    """An object that it needs was deleted or overwritten, which cinderbank never does."""
    LOST = "Lost"
    """An object that it needs has no version any more."""


class Loss(NamedTuple):
    seconds: float
    """Since 1970."""
    key: str = ""


@dataclass(frozen=True, slots=True)
class Life:
    """What happened to one backup."""

    key: SealKey
    sealed_at: datetime
    locked_until: datetime | None
    fate: Fate
    ended_at: datetime | None = None
    object_key: str = ""
    """The first object that was hit."""
    is_complete: bool = True
    """False if one of its objects has no version any more."""

    @property
    def whole_at(self) -> datetime | None:
        """A time at which it is whole, if it is not whole now."""
        return just_before(self.ended_at, self.sealed_at) if self.ended_at and self.is_complete else None

    def is_whole_at(self, moment: datetime) -> bool:
        return self.is_complete and self.sealed_at <= moment and (self.ended_at is None or moment < self.ended_at)


def just_before(end: datetime, start: datetime) -> datetime | None:
    """Return the last time from `start` on that is before `end`: a whole second, if there is one."""
    last = end - timedelta(milliseconds=1)
    return next((each for each in (last.replace(microsecond=0), last) if each >= start), None)


def first_damage(lives: Iterable[Life]) -> Life | None:
    damaged = ((life.ended_at, life) for life in lives if life.fate is Fate.DAMAGED and life.ended_at)
    return min(damaged, key=lambda each: each[0], default=(None, None))[1]


def best_time(lives: Sequence[Life]) -> datetime | None:
    """Return the time at which to open the bank: after the newest backup that is older than any damage, and before the
    next loss, which may be a thief's deletion. None if no backup was lost since."""
    damage = first_damage(lives)
    limit = damage.ended_at if damage else None
    sealed = [life.sealed_at for life in lives if life.is_complete and (limit is None or life.sealed_at < limit)]
    if not sealed:
        return None
    newest = max(sealed)
    ends = [life.ended_at for life in lives if life.ended_at and life.ended_at > newest]
    return just_before(min(ends), newest) if ends else None


def _loss_of(versions: Iterator[Version], is_same: Callable[[Version, Version], bool]) -> float:
    """Return since when an object differs from its first version."""
    newest_first = list(_changes(versions))
    if (first := oldest(iter(newest_first))) is None:
        return ALWAYS
    since = NEVER
    for each in newest_first:
        if not each.is_marker and (each.looks_like(first) or is_same(each, first)):
            break
        since = min(since, each.last_modified.timestamp())
    return since


KEPT_CHANGES = 64


def _changes(versions: Iterator[Version]) -> Iterator[Version]:
    """Yield the versions of a key. Of very many, which only a thief writes, those in the middle are left out."""
    last: list[Version] = []
    for number, each in enumerate(versions):
        if number < KEPT_CHANGES:
            yield each
        else:
            last = [*last[-KEPT_CHANGES:], each]
    yield from last


class History:
    """`keys` must read from `originals`. NOT thread-safe."""

    def __init__(self, originals: Originals, keys: Keyring | None) -> None:
        self._originals, self._store, self._keys = originals, originals.inner, keys
        self._chunks: dict[AttemptRef, tuple[array[int], array[float]]] = {}
        """When each object of an attempt seems to have been lost."""
        self._exact: set[StoredObject] = set()
        """Those for which that was confirmed."""

    def backups(self) -> list[SealKey]:
        """Return all that have a version of a seal, by volume."""
        sites = state.sites(self._originals)
        rows = (row for site in sites for row in both_copies(self._originals, layout.folder(site, "seals"), ""))
        keys = set(filter(None, (layout.parse_seal(layout.first(row.key)) for row in rows)))
        return sorted(keys, key=lambda key: (key.site, key.volume_id, key.backup_id))

    def lives(self, backups: Iterable[SealKey]) -> Iterator[Life]:
        """Raises InvalidSpec without the key of an encrypted backup, and what the store raises."""
        of_header, of_keys = self._of_header(), self._of_data_keys()
        for _, of_volume in groupby(backups, key=lambda key: (key.site, key.volume_id)):
            self._chunks.clear()
            self._exact.clear()
            for key in of_volume:
                if (found := self._seal(key)) is not None:
                    sealed_at, seal = found
                    older = (loss for made, loss in of_keys if seal.encrypted and made <= sealed_at.timestamp())
                    yield self._life(key, sealed_at, seal, min([of_header, *older]))

    def _seal(self, key: SealKey) -> tuple[datetime, Seal] | None:
        for version in filter(None, map(self._originals.version, twice.both(layout.seal(*key)))):
            if (seal := self._originals.seal_of(version)) is not None and seal.state == SEAL_OK:
                return self._originals.sealed_at(version, seal), seal
        return None

    def _life(self, key: SealKey, sealed_at: datetime, seal: Seal, of_bank: Loss) -> Life:
        damage, is_complete = min(of_bank, self._of_copies(layout.manifest(*key))), True
        try:
            reader = BackupReader.of_seal(self._originals, *key.session, state.Sealed(key, seal), self._keys)
            damage = min([damage, *map(self._of_copies, index_parts(reader.manifest))])
            for entry in reader.entries():
                for each in () if entry.is_hole else reader.manifest.objects(entry):
                    if (seconds := self._of_chunk(each, damage.seconds)) == ALWAYS:
                        raise DataCorrupt(each.key)
                    if seconds < damage.seconds:
                        damage = Loss(seconds, each.key)
        except DataCorrupt:
            is_complete = False
        of_seal = self._of_copies(layout.seal(*key))
        current = (next(self._versions(each), None) for each in twice.both(of_seal.key))
        is_marked = of_seal.seconds != NEVER and all(each is None or each.is_marker for each in current)
        deletion = min(self._of_tomb(key), of_seal if is_marked else Loss(NEVER))
        first = min(deletion, damage, of_seal)
        if deletion.seconds == first.seconds != NEVER:
            fate = Fate.DELETED
        elif not is_complete or first.seconds < sealed_at.timestamp():
            return Life(key, sealed_at, seal.locked_until, Fate.LOST, is_complete=False)
        else:
            fate = Fate.WHOLE if first.seconds == NEVER else Fate.DAMAGED
        ended_at = datetime.fromtimestamp(first.seconds, UTC) if math.isfinite(first.seconds) else None
        return Life(key, sealed_at, seal.locked_until, fate, ended_at, first.key if ended_at else "", is_complete)

    def _versions(self, key: str) -> Iterator[Version]:
        return of_key(self._store, key)

    def _is_same(self, one: Version, other: Version) -> bool:
        if one.size_bytes != other.size_bytes:
            return False
        return self._store.get_version(one, one.size_bytes) == self._store.get_version(other, other.size_bytes)

    def _of_copies(self, key: str, is_same: Callable[[Version, Version], bool] | None = None) -> Loss:
        """An object with two copies counts as lost if both are, and then since the first was hit."""
        both = [_loss_of(self._versions(each), is_same or self._is_same) for each in twice.both(key)]
        return Loss(NEVER if NEVER in both else min((it for it in both if it != ALWAYS), default=ALWAYS), key)

    def _of_tomb(self, key: SealKey) -> Loss:
        name, since = layout.tomb(*key.session), NEVER
        for each in self._versions(name):
            if each.is_marker:
                break
            since = each.last_modified.timestamp()
        return Loss(since, name)

    def _of_header(self) -> Loss:
        def bank_id(version: Version) -> str | None:
            with suppress(*twice.DAMAGE):
                return BankHeader.parse(self._store.get_version(version, MAX_CONTROL_BYTES) or b"", layout.BANK).bank_id
            return None

        # One that was rebuilt has other bytes.
        return self._of_copies(layout.BANK, lambda one, other: bank_id(one) == bank_id(other))

    def _of_data_keys(self) -> list[tuple[float, Loss]]:
        """Return when each data key was made, and when the last KEK stopped to open it."""
        found: dict[str, Loss] = {}
        for name in twice.names(self._originals, layout.KEYS):
            if wrapped := layout.parse_wrapped_key(name):
                found[wrapped[0]] = max(found.get(wrapped[0], Loss(ALWAYS)), self._of_copies(name))
        return [(int(data_key[:12], 16) / 1000, loss) for data_key, loss in found.items()]

    def _of_chunk(self, stored: StoredObject, before_seconds: float) -> float:
        """The answer is exact only if it is less than `before_seconds`."""
        if stored.ref not in self._chunks:
            numbers, times = self._chunks[stored.ref] = array("I"), array("d")
            prefix = layout.session_chunks_prefix(*stored.ref.session)
            for key, versions in by_key(self._store, f"{prefix}{stored.ref.attempt:04x}/"):
                if (place := layout.parse_session_object(prefix, key)) is not None:
                    numbers.append(place[1])
                    times.append(_loss_of(versions, lambda *_: False))
        numbers, times = self._chunks[stored.ref]
        at = bisect_left(numbers, stored.number)
        if at == len(numbers) or numbers[at] != stored.number:
            return ALWAYS
        if ALWAYS < times[at] < before_seconds and stored not in self._exact:
            self._exact.add(stored)
            times[at] = _loss_of(self._versions(stored.key), self._is_same)
        return times[at]
