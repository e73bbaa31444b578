"""Opens the backups before and after a damaged one: they share most of its chunks."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Entry, Geometry
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.families import read_family
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.salvage.lookup import FoundSession
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.facts import BackupId


@dataclass(slots=True)
class AdjacentBackup:
    """A backup of the same family. Request its chunks in ascending order. Memory: one index part."""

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
        own = [CommitKey(left.site, each, left.volume_id) for each in sorted(self.stored - {left.backup_id})]
        related: list[CommitKey] = []
        for volume_id in sorted(read_family(store, left.site, left.volume_id).volumes - {left.volume_id}):
            sessions = sorted(state.sessions_of_volume(store, left.site, volume_id))
            related += [CommitKey(left.site, each, volume_id) for each in sessions]
        # Of the backups of a relative, only the base says anything about the earlier content of this volume.
        base = [key for key in (*own, *related) if key.backup_id == base_id]
        older = [key for key in own if key.backup_id < left.backup_id]
        for key in (*base, *reversed(older)):
            self._before = _open_adjacent(store, key, keys)
            if self._before is not None:
                break
        for key in (each for each in (*own, *related) if each.backup_id > left.backup_id):
            found = _open_adjacent(store, key, keys)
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

    def reused_from_us(self, index: int) -> tuple[AdjacentBackup, Entry] | None:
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


def _open_adjacent(store: ObjectStore, key: CommitKey, keys: Keyring | None) -> AdjacentBackup | None:
    """Open another backup of the family; None if it is unreadable. A deleted one shows the content just as well."""
    try:
        read = state.read_manifest(store, *key, keys)
        if read is None:
            return None
        state.refuse_plain(read[0], keys)
        return AdjacentBackup(BackupReader(store, key.site, read[0], keys))
    except redundancy.DAMAGE_ERRORS:
        return None
