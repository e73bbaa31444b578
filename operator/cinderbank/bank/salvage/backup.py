"""Recovers what is left of a backup that has lost its commit record, its manifest or its index.

| lost | how its chunks are found |
|---|---|
| the commit record | manifest and index list them |
| the manifest | the index lists them, but not which session stored a reused object: that one is found by its hash |
| the index | its own chunks and patches state their position (`bank.salvage.orphan_chunks`); the others are guessed |

Without an index, a position without a chunk or patch of this session was either reused or all zeros. A later backup
that is based on this one shows which, unless it has changed that chunk. Otherwise the position is read as it was before
this backup, and reported as not proven. A plain full chunk of the session itself is not proven either, when no index
has its hash. If there is a manifest and its content hash matches in the end, everything is proven.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format import chunk
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.index import Entry, Geometry
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import CommitRecord
from cinderbank.bank.layout import AttemptRef, CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.families import read_family
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.salvage.adjacent_backups import AdjacentBackups
from cinderbank.bank.salvage.index import IndexSalvage
from cinderbank.bank.salvage.lookup import FoundSession
from cinderbank.bank.salvage.orphan_chunks import DECODE_ERRORS, ChunkObject, OrphanChunks
from cinderbank.bank.store.interface import Buffer, ObjectStore
from cinderbank.errors import DataCorrupt, Unsupported
from cinderbank.facts import BackupId


@dataclass(frozen=True, slots=True)
class SalvagedChunk:
    index: int
    read: Callable[[], Buffer] | None = None
    """Returns its bytes after comparing every known hash; raises DataCorrupt. None for zeros."""
    is_unproven: bool = False
    """True when the original content may have been different."""
    is_lost: bool = False


class BackupSalvage:
    """Recovers the content of one backup. Reads only. Memory: an index part, one of each neighbour, some packs, and
    pages of listings. Its pieces may be read by many threads."""

    def __init__(self, store: ObjectStore, left: FoundSession, keys: Keyring | None) -> None:
        """Find what remains of the session `left`. Raises DataCorrupt when the chunk size cannot be found, InvalidSpec
        (BankKeyMissing, BankKeyWrong), and what the store raises."""
        self._store = store
        self._session = left
        self._keys = keys
        self.problems: list[str] = []
        """Messages about lost objects other than chunks."""
        self.doubted: set[int] = set()
        """Chunks that were read but not verified: their hash is unknown, or differs in an index that may be damaged."""
        self._commit, self.manifest = self._read_commit_and_manifest()
        self.reader = None if self.manifest is None else BackupReader(store, left.site, self.manifest, keys)
        """Reads the chunks that the manifest names; None without one."""
        self._orphans = OrphanChunks(store, left.site, keys)
        root = self._commit if self.manifest is None else self.manifest.description
        self._base_id = None if root is None else root.base_id
        self._neighbours = AdjacentBackups(store, left, keys, self._base_id)
        self._index = IndexSalvage(store, left, keys)
        self.geometry = self._find_geometry()
        self._sources = sorted(self._possible_source_sessions() - {left.backup_id}, reverse=True)

    def _read_commit_and_manifest(self) -> tuple[CommitRecord | None, Manifest | None]:
        session, commit = self._session, None
        if session.volume_id is None:
            self.problems.append(f"backup {session.backup_id} has no manifest")
            return None, None
        key = CommitKey(session.site, session.backup_id, session.volume_id)
        try:
            if (found := state.read_ok_commit(self._store, *key)) is None:
                raise DataCorrupt(f"backup {key.backup_id} has no commit record")
            commit = found.commit_record
        except (DataCorrupt, Unsupported) as error:
            self.problems.append(error.message)
        digest = None if commit is None else commit.manifest_digest
        try:
            read = state.read_manifest(self._store, *key, self._keys, committed_digest=digest)
            if read is None:
                raise DataCorrupt(f"backup {key.backup_id} has no manifest")
        except (DataCorrupt, Unsupported) as error:
            self.problems.append(error.message)
            return commit, None
        state.refuse_plain(read[0], self._keys)
        return commit, read[0]

    def _possible_source_sessions(self) -> set[BackupId]:
        if self.manifest is not None:
            return {each.backup_id for each in self.manifest.sessions}
        base = {self._base_id} if self._base_id else set()
        return self._neighbours.stored.union(self._neighbours.sessions, self._deleted_predecessors(), base)

    def _deleted_predecessors(self) -> set[BackupId]:
        """Return the deleted backups of this volume. Those of its relatives have other data at the same positions."""
        site, volume_id = self._session.site, self._session.volume_id
        if volume_id is None:
            return set()
        family = read_family(self._store, site, volume_id)
        deleted = set[BackupId]().union(*(record.over for record in family.records.values()))
        return deleted if len(family.volumes) == 1 else set(filter(self._is_of_own_volume, deleted))

    def _is_of_own_volume(self, deleted: BackupId) -> bool:
        try:
            tombstone = state.read_tombstone(self._store, self._session.site, deleted)
        except DataCorrupt:
            return False
        return tombstone is not None and tombstone.volume_id == self._session.volume_id

    def _find_geometry(self) -> Geometry:
        if self.manifest is not None:
            return self.manifest.geometry
        backup_id = self._session.backup_id
        chunk_bytes = self._orphans.chunk_bytes(backup_id, self._neighbours.chunk_bytes)
        if not chunk_bytes:
            raise DataCorrupt(f"nothing is left of backup {backup_id} of site {self._session.site} that can be read")
        entries, part_entries = self._index.shape()
        if self._commit is not None:
            return Geometry(self._commit.size_bytes, chunk_bytes, part_entries)
        # Only a part that is not full shows that the index ends there.
        of_neighbours = 0 if entries % part_entries else -(-self._neighbours.size_bytes // chunk_bytes)
        count = max(entries, of_neighbours, self._orphans.chunk_count(backup_id), 1)
        before_last = (count - 1) * chunk_bytes
        lengths = [each.reader.geometry.size_bytes - before_last for each in self._neighbours.all]
        lengths.insert(0, self._orphans.chunk_length(backup_id, count - 1) or 0)
        size_bytes = before_last + next((each for each in lengths if 0 < each <= chunk_bytes), chunk_bytes)
        if count != entries:
            self.problems.append(f"its size is not known; {size_bytes} bytes is an estimate")
        return Geometry(size_bytes, chunk_bytes, part_entries)

    def envelope_of_hashes(self) -> Envelope | None:
        """Return an envelope that hashes chunks as the manifest's content hash requires; None without a manifest."""
        return None if self.reader is None else self.reader.envelope()

    def pieces(self) -> Iterator[SalvagedChunk]:
        """Yield all chunks of the volume, in order."""
        reader = self.reader
        for index, entry in enumerate(reader.entries_left() if reader else self._index.entries(self.geometry)):
            if entry is None:
                yield self._guess_chunk(index)
            elif entry.is_hole:
                yield SalvagedChunk(index)
            else:
                yield (SalvagedChunk(index, partial(reader.read_chunk, entry)) if reader else self._locate_chunk(entry))

    def _locate_chunk(self, wanted: Entry) -> SalvagedChunk:
        """Find the chunk of an index entry without the manifest, which named the session of each reused object. Use an
        adjacent backup with the same hash there, or look for the entry's last object in all possible sessions."""
        index, site, is_pack = wanted.index, self._session.site, bool(wanted.packs)
        session, attempt, number, stored_bytes = (
            wanted.packs[-1] if is_pack else (wanted.session, wanted.attempt, index, wanted.stored_bytes)
        )
        if session == 0:
            own = [ChunkObject(ref, number, is_pack) for ref in self._orphans.attempts(self._session.backup_id)]
            own.sort(key=lambda each: each.ref.attempt != attempt)
            # The session's own patch carries its hash, whereas the entry may be damaged.
            return SalvagedChunk(index, partial(self._read_first_intact, own, index, b"" if is_pack else wanted.hash))
        for neighbour, entry in self._neighbours.at(index):
            if entry.hash == wanted.hash and neighbour.fits(self.geometry, index):
                return SalvagedChunk(index, partial(neighbour.reader.read_chunk, entry))
        candidates = (ChunkObject(AttemptRef(site, each, attempt), number, is_pack) for each in self._sources)
        found = [each for each in candidates if self._orphans.size_of(each) == stored_bytes]
        if not found:
            return SalvagedChunk(index, is_lost=True)
        read = partial(self._read_first_intact, found, index, wanted.hash)
        return SalvagedChunk(index, read, is_unproven=self._keys is not None and not is_pack)

    def _guess_chunk(self, index: int) -> SalvagedChunk:
        """Recover a chunk whose index entry is lost: from the next backup, own objects, or else an earlier backup."""
        reused = self._neighbours.reused_from_us(index)
        if reused is not None and reused[0].fits(self.geometry, index):
            return SalvagedChunk(index, partial(reused[0].reader.read_chunk, reused[1]))
        own = self._orphans.at(self._session.backup_id, index)
        if not own:
            return SalvagedChunk(index, self._earlier_chunk_reader(index), is_unproven=True)
        is_plain = self._keys is None or self._keys.accepts_plain
        return SalvagedChunk(
            index, partial(self._read_first_intact, own, index), is_unproven=is_plain and not own[0].is_pack
        )

    def _earlier_chunk_reader(self, index: int) -> Callable[[], Buffer] | None:
        """Return a function that reads the chunk as it was before this backup; None for zeros. Backups between the
        previous readable one and this one are deleted or damaged, but their objects are newer, so they come first."""
        neighbour, entry = self._neighbours.before(index)
        since = "" if neighbour is None else neighbour.reader.manifest.description.backup_id
        for session in () if since == self._base_id else self._sources:
            is_between = since < session < self._session.backup_id or session == self._base_id
            if is_between and (found := self._orphans.at(session, index)):
                return partial(self._read_first_intact, found, index)
        if neighbour is None or entry is None or entry.is_hole or not neighbour.fits(self.geometry, index):
            return None
        needed = (each.ref.session for each in neighbour.reader.manifest.objects(entry))
        if self.manifest is not None and not all(each in self.manifest.sessions for each in needed):
            return None
        return partial(neighbour.reader.read_chunk, entry)

    def _read_first_intact(self, candidates: Sequence[ChunkObject], index: int, wanted: bytes = b"") -> Buffer:
        """Read the first candidate that encryption or a hash verifies; all attempts have read the same snapshot.
        Failing that, return unverified bytes and add the chunk to `doubted`, or raise DataCorrupt. The hash of an
        encrypted full chunk cannot be compared with `wanted`, because only the manifest named its hash key."""
        problem = ""
        unverified: Buffer | None = None
        for found in candidates:
            try:
                if found.is_pack:
                    return self._orphans.read_patched(found, index, self.geometry, wanted)
                plain, is_authentic = self._orphans.read_full(found, self.geometry.chunk_length(index))
                if is_authentic or chunk.digest(plain) == wanted:
                    return plain
                unverified = unverified or plain
            except DECODE_ERRORS as error:
                problem = problem or error.message
        if unverified is not None:
            self.doubted.add(index)
            return unverified
        raise DataCorrupt(
            f"backup {self._session.backup_id}: chunk {index} (bytes {self.geometry.byte_range(index)}) cannot be"
            f" restored: {problem or 'its objects are missing'}"
        )
