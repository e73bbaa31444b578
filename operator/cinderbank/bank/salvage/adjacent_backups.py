"""Opens the backups before and after a damaged one: they share most of its chunks."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Entry, Geometry
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.salvage.lookup import FoundSession
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.facts import BackupId


@dataclass(slots=True)
class AdjacentBackup:
    """A backup of the same volume. Request its chunks in ascending order. Memory: one index part."""

    reader: BackupReader
    _entries: Iterator[Entry | None] = field(init=False)
    _index: int = -1
    _at: Entry | None = None

    def __post_init__(self) -> None:
        self._entries = self.reader.entries_left()

    def fits(self, geometry: Geometry, index: int) -> bool:
        """Return True if chunk `index` covers the same bytes of the volume in this backup as in `geometry`."""
        return self.reader.geometry.byte_range(index) == geometry.byte_range(index)

    def at(self, index: int) -> Entry | None:
        """Return the entry of chunk `index`; None beyond the backup's end, and where its index is lost."""
        while self._index < index:
            self._at = next(self._entries, None)
            self._index += 1
        return self._at


class AdjacentBackups:
    def __init__(self, store: ObjectStore, left: FoundSession, keys: Keyring | None, base_id: BackupId | None) -> None:
        """Open the neighbours of the damaged backup `left`. `base_id` is its base, if known."""
        self._before: AdjacentBackup | None = None
        self._after: AdjacentBackup | None = None
        self.all: list[AdjacentBackup] = []
        self.stored: set[BackupId] = set()
        """All sessions of the volume that have a manifest or an index, readable or not."""
        if left.volume_id is None:
            return
        self.stored = state.sessions_of_volume(store, left.site, left.volume_id)
        ids = sorted(self.stored - {left.backup_id})
        older = [each for each in ids if each < left.backup_id]
        wanted = [base_id] if base_id in ids else []
        for backup_id in (*wanted, *reversed(older)):
            self._before = _open_adjacent(store, left, keys, backup_id)
            if self._before is not None:
                break
        for backup_id in (each for each in ids if each > left.backup_id):
            found = _open_adjacent(store, left, keys, backup_id)
            if found is not None and found.reader.manifest.description.base_id == left.backup_id:
                self._after = found
                break
        self.all = [each for each in (self._after, self._before) if each is not None]

    @property
    def size_bytes(self) -> int:
        return max((each.reader.geometry.size_bytes for each in self.all), default=0)

    @property
    def chunk_bytes(self) -> int:
        return max((each.reader.geometry.chunk_bytes for each in self.all), default=0)

    @property
    def sessions(self) -> list[BackupId]:
        named = (session for each in self.all for session in each.reader.manifest.sessions)
        return sorted({session.backup_id for session in named}, reverse=True)

    def lent_by_us(self, index: int) -> tuple[AdjacentBackup, Entry] | None:
        """Return the next backup and its entry, if it reused this chunk unchanged from the damaged backup."""
        after = self._after
        entry = None if after is None else after.at(index)
        if after is None or entry is None or entry.is_hole:
            return None
        is_changed = entry.session == 0 or any(pack.session == 0 for pack in entry.packs)
        return None if is_changed else (after, entry)

    def before(self, index: int) -> tuple[AdjacentBackup | None, Entry | None]:
        return self._before, None if self._before is None else self._before.at(index)

    def at(self, index: int) -> Iterator[tuple[AdjacentBackup, Entry]]:
        for each in self.all:
            entry = each.at(index)
            if entry is not None and not entry.is_hole:
                yield each, entry


def _open_adjacent(
    store: ObjectStore, lost: FoundSession, keys: Keyring | None, backup_id: BackupId
) -> AdjacentBackup | None:
    """Open another backup of the volume; None if it is unreadable. A deleted one shows the content just as well."""
    assert lost.volume_id is not None
    try:
        read = state.read_manifest(store, lost.site, backup_id, lost.volume_id, keys)
        if read is None:
            return None
        state.refuse_plain(read[0], keys)
        return AdjacentBackup(BackupReader(store, lost.site, read[0], keys))
    except redundancy.DAMAGE_ERRORS:
        return None
