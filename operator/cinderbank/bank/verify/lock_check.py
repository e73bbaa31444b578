"""Checks that the objects of a backup have the lock that its seal claims.

A listing does not show locks, so each object costs a request. Levels below `full` therefore take a sample of the chunks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import made_seconds
from cinderbank.bank.format.index import ObjectSet
from cinderbank.bank.format.records import LockClaim
from cinderbank.bank.history.point_in_time import View, shown
from cinderbank.bank.layout import AttemptRef, SealKey
from cinderbank.bank.maintenance.repair import Defect, Kind
from cinderbank.bank.object_lock.locks import AT_ONCE, index_parts
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, run_parallel
from cinderbank.bank.store.versions import Retention, has_locked_twin, of_key, oldest, versioned
from cinderbank.errors import DataCorrupt, Forbidden, Unsupported

ALWAYS_CHECKED = 1000
"""So many chunks of each volume and generation are checked, whatever the sample."""


class LockCheck:
    """Checks the backups of one bank, those of a volume one after the other. NOT thread-safe.

    `is_sampled` selects the chunks beyond ALWAYS_CHECKED; with None no chunk is checked.
    """

    def __init__(self, store: ObjectStore, now: datetime, is_sampled: Callable[[AttemptRef, int], bool] | None) -> None:
        self._store, self._now, self._is_sampled = store, now, is_sampled
        self._is_blind = False
        self._of_bank: dict[str, Retention] = {}
        """What each of the objects that all backups need was seen to have."""
        self._keys: list[tuple[str, str]] | None = None
        self._generation: tuple[str, Retention] | None = None
        self._seen, self._count, self._lacking = ObjectSet(), 0, ObjectSet()

    def of_backup(self, key: SealKey, reader: BackupReader) -> Defect | None:
        """Return None if it claims no lock any more, or has it. Objects that are missing are not reported here."""
        claim = reader.lock
        if claim is None or claim.retention.until <= self._now or self._is_blind:
            return None
        try:
            lacking = next(self._lacking_objects(key, reader, claim), None)
        except DataCorrupt:
            return None
        except (Forbidden, Unsupported) as error:
            self._is_blind = True
            return Defect(Kind.UNCHECKED, "", f"locks could not be checked: {error.message}", mendable=False)
        if lacking is None:
            return None
        problem = (
            f"backup {key.backup_id} of site {key.site} should be locked until {shown(claim.retention.until)}, but"
            f" {lacking} has a shorter lock or none: the bank was copied without its locks, somebody has removed this"
            " lock, or has overwritten the object (`cinderbank bank history` shows this). `cinderbank bank lock"
            " --run` locks it again"
        )
        return Defect(Kind.LOCK, lacking, problem, key, mendable=False)

    def _wrapped_keys(self, hash_key: str | None, claim: LockClaim) -> Iterator[str]:
        """Yield those that a claim covers. No backup uses a data key that is older than its hash key, and one that was made
        later has the lock of later backups, which may be shorter."""
        if hash_key is None:
            return
        if self._keys is None:
            names = redundancy.names(self._store, layout.KEYS)
            removed = set(map(layout.parse_retired_key, names))
            wrapped = sorted(filter(None, map(layout.parse_wrapped_key, names)))
            self._keys = [(name, kek_id) for name, kek_id in wrapped if kek_id not in removed] or wrapped
        for name, kek_id in self._keys:
            if hash_key <= name and made_seconds(name) <= claim.since.timestamp():
                yield layout.wrapped_key(name, kek_id)

    def _lacking_objects(self, key: SealKey, reader: BackupReader, claim: LockClaim) -> Iterator[str]:
        wanted = claim.retention
        for name in (layout.BANK, *self._wrapped_keys(reader.manifest.hash_key, claim)):
            if name not in self._of_bank or not self._of_bank[name].covers(wanted):
                if self._both_lack(name, wanted):
                    yield name
                self._of_bank[name] = wanted
        for name in (layout.seal(*key), layout.manifest(*key), *index_parts(reader.manifest)):
            if self._both_lack(name, wanted):
                yield name
        if self._is_sampled is not None:
            yield from self._lacking_chunks(key, reader, wanted, self._is_sampled)

    def _lacking_chunks(
        self, key: SealKey, reader: BackupReader, wanted: Retention, is_sampled: Callable[[AttemptRef, int], bool]
    ) -> Iterator[str]:
        if self._generation != (key.volume_id, wanted):
            self._generation, self._seen, self._count, self._lacking = (
                (key.volume_id, wanted),
                ObjectSet(),
                0,
                ObjectSet(),
            )
        lacking: list[str] = []

        def look(ref: AttemptRef, number: int) -> tuple[AttemptRef, int, bool]:
            return ref, number, self._is_locked(layout.chunk(*ref, number), wanted) is False

        def calls() -> Iterator[Callable[[], tuple[AttemptRef, int, bool]]]:
            for entry in reader.entries():
                for ref, number, _ in () if entry.is_hole else reader.manifest.objects(entry):
                    if lacking:
                        return
                    if self._lacking.has(ref, number):
                        lacking.append(layout.chunk(*ref, number))
                    elif self._seen.add(ref, number) and (self._count < ALWAYS_CHECKED or is_sampled(ref, number)):
                        self._count += 1
                        yield partial(look, ref, number)

        with closing(run_parallel(calls(), AT_ONCE)) as looked:
            for ref, number, lacks in (each.result() for each in looked):
                if lacks:
                    self._lacking.add(ref, number)
                    lacking.append(layout.chunk(*ref, number))
        yield from lacking[:1]

    def _both_lack(self, key: str, wanted: Retention) -> bool:
        """One copy is enough: a repair writes the other one without a lock."""
        found = []
        for each in redundancy.both(key):
            if is_locked := self._is_locked(each, wanted):
                return False
            found.append(is_locked)
        return False in found

    def _is_locked(self, key: str, wanted: Retention) -> bool | None:
        """True if a version with the bytes of the present one has the lock. None if the object is absent."""
        view = self._store if isinstance(self._store, View) else None
        store = view.inner if view else versioned(self._store)
        present = view.version(key) if view else None
        if view and present is None:
            return None
        if (found := store.retention(key, present.id if present else "")) is not None and found.covers(wanted):
            return True
        present = present or next(of_key(store, key), None)
        if present is None or present.is_marker:
            return None
        first = oldest(of_key(store, key)) if view else None  # which a view reads if the present one is wrong
        return any(has_locked_twin(store, each, wanted) for each in (present, first) if each)
