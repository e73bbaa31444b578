"""Recovers what is left of a backup that has lost its seal, its manifest or its index.

| lost | how its chunks are found |
|---|---|
| the seal | manifest and index list them |
| the manifest | the index lists them, but not which session stored a borrowed chunk: that one is found by its hash |
| the index | its own chunks have their place in the volume in their keys; the others are guessed |

Without an index, a place without a chunk of this session was either borrowed or all zeros. A later backup that is based
on this one shows which. Without such a backup the place is read from the backup before this one, and reported as not
proven. A plain chunk of the session itself is not proven either, when no index has its hash. If there is a manifest and
its content hash matches in the end, everything is proven.

Finding a session by its id alone costs some LISTs for each volume of the site, and a GET for each of its rolls: this is
for commands, not for the operator.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from cinderbank.bank import chunk, index, layout, state, twice
from cinderbank.bank.chunk import HEADER_BYTES, Envelope, Header, max_object_bytes
from cinderbank.bank.index import DEFAULT_PART_ENTRIES, ENTRY_BYTES, MAX_PART_ENTRIES, Entry, Geometry
from cinderbank.bank.inventory import read_rolls
from cinderbank.bank.keyring import Keyring
from cinderbank.bank.layout import AttemptRef, SealKey, SessionRef
from cinderbank.bank.listing import ChunkListing
from cinderbank.bank.manifest import MAX_SESSIONS, Manifest
from cinderbank.bank.marks import Cause, Seal, Tomb
from cinderbank.bank.reader import BackupReader
from cinderbank.bank.store import Buffer, ObjectStore, is_empty
from cinderbank.errors import Conflict, DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import BackupId, VolumeId


@dataclass(frozen=True, slots=True)
class Traces:
    site: str
    backup_id: BackupId
    volume_id: VolumeId | None
    """None when only chunks are left, and no other backup names them."""
    found: tuple[str, ...]
    """The kinds of objects that were found, for messages."""


def find_traces(store: ObjectStore, site: str, backup_id: BackupId) -> Traces | None:
    """Return what one site has of a session; None when it has nothing. Damaged objects count too. Reads only."""
    volumes: list[VolumeId] = []
    found: list[str] = []
    for word, volume_id in _told(store, site, backup_id):
        found += [] if word in found else [word]
        volumes += [] if volume_id is None else [volume_id]
    if not found:
        return None
    return Traces(site, backup_id, volumes[0] if volumes else None, tuple(found))


def _told(store: ObjectStore, site: str, backup_id: BackupId) -> Iterator[tuple[str, VolumeId | None]]:
    for place in twice.both(layout.seal_prefix(site, backup_id)):
        for row in store.list_keys(place):
            if (key := layout.parse_seal(layout.first(row.key))) is not None:
                yield "a seal", key.volume_id
    for name, volume_id in state.backup_objects(store, site, backup_id):
        yield "a manifest" if name.endswith("/manifest") else "an index", volume_id
    for word, read in (("tomb", state.read_tomb), ("intent", state.read_intent)):
        try:
            mark = read(store, site, backup_id)
            if mark is not None:
                yield f"the {word}", mark.volume_id
        except DataCorrupt:
            yield f"a damaged {word}", None
    for name, roll in read_rolls(store, site):
        key = layout.parse_roll(name)
        if key is not None and backup_id in roll.over | roll.live:
            yield "a line in a roll", key.volume_id
    for word, prefix in (
        ("chunks", layout.session_chunks_prefix(site, backup_id)),
        ("a journal", layout.journal_prefix(site, backup_id)),
    ):
        if not is_empty(store, prefix):
            yield word, None


def find_traces_anywhere(store: ObjectStore, backup_id: BackupId, site: str | None) -> Traces:
    """As `find_traces`, for the only site that has something of the session. Raises SourceGone: BackupNotFound,
    BackupAmbiguous."""
    sites = [site] if site is not None else list(state.sites(store))
    found = [each for of in sites if (each := find_traces(store, of, backup_id)) is not None]
    if not found:
        raise SourceGone(
            f"the bank at {store.where()} holds nothing of a backup {backup_id}"
            f"{'' if site is None else f' of site {site}'};"
            " `cinderbank bank ls` lists its backups",
            reason="BackupNotFound",
        )
    if len(found) > 1:
        raise SourceGone(
            f"{len(found)} sites have something of a backup {backup_id}: {', '.join(each.site for each in found)}."
            " Select one with --site",
            reason="BackupAmbiguous",
        )
    return found[0]


def begin_deletion(store: ObjectStore, left: Traces, keys: Keyring | None) -> VolumeId | None:
    """Write a tombstone that names the volume, so that the session can be deleted like any backup. Returns the volume.

    Returns None when no backup of this site uses its chunks: then the session can be discarded. Idempotent. Raises
    Conflict (NeededPerhaps), with the way out, while a backup that may need them cannot be read.
    """
    volume_id = left.volume_id or volume_by_borrowers(store, left, keys)
    if volume_id is None:
        return None
    tomb = None
    with suppress(DataCorrupt):
        tomb = state.read_tomb(store, left.site, left.backup_id)
    if tomb is None or tomb.volume_id is None:
        store.put(layout.tomb(left.site, left.backup_id), Tomb(volume_id, Cause.DELETING).dump())
    return volume_id


def volume_by_borrowers(store: ObjectStore, left: Traces, keys: Keyring | None) -> VolumeId | None:
    """Return the volume of a backup that names this session's chunks; None when there is no such backup. Raises
    Conflict (NeededPerhaps) when there is none, but some backups cannot be read."""
    wanted = SessionRef(left.site, left.backup_id)
    seen: set[SealKey] = set()
    unsure: tuple[BackupId, str] | None = None
    for place in twice.both(layout.backups_prefix(left.site)):
        for row in store.list_keys(place):
            known = layout.parse_backup_object(layout.first(row.key))
            if known is None or known.backup in seen:
                continue
            key = known.backup
            seen.add(key)
            if key.backup_id == left.backup_id:
                continue
            why = "its manifest is lost"
            try:
                read = state.read_manifest(store, *key, keys)
                if read is not None and wanted in read[0].sessions:
                    return key.volume_id
            except (DataCorrupt, InvalidSpec, Unsupported) as error:
                read, why = None, error.message
            if read is None:
                unsure = unsure or (key.backup_id, why)
    for row in store.list_keys(layout.folder(left.site, "seals")) if unsure is None else ():
        seal = layout.parse_seal(row.key)
        if (
            seal is not None
            and seal not in seen
            and not state.has_tomb(store, *seal.session)
            and state.is_sealed_ok(store, seal)
        ):
            unsure = seal.backup_id, "its manifest is lost"
            break
    if unsure is None:
        return None
    backup_id, why = unsure
    raise Conflict(
        f"the volume of session {left.backup_id} is not known, so any backup of site {left.site} may need its"
        f" chunks, and backup {backup_id} cannot be read: {why}. `cinderbank bank repair --run` repairs it, or"
        f" `cinderbank bank delete {backup_id} --site {left.site} --yes` deletes it; then delete {left.backup_id} again",
        reason="NeededPerhaps",
    )


MAX_PART_BYTES = MAX_PART_ENTRIES * ENTRY_BYTES


def _envelope_of(header: Header, keys: Keyring | None) -> Envelope:
    """Return a decoder that fits the header of an object. In an encrypted bank plain objects are accepted only where
    that is allowed."""
    if header.encryption == chunk.ENCRYPTION_NONE and (keys is None or keys.accepts_plain):
        return Envelope()
    return Envelope(None if keys is None else keys.reading())


class IndexRemains:
    """Reads the index of a backup whose manifest is lost, so without the hashes of its parts.

    The encryption authenticates an encrypted part; in a plain one each entry is checked by itself, and each chunk by
    its entry. Memory: one part.
    """

    def __init__(self, store: ObjectStore, left: Traces, keys: Keyring | None) -> None:
        self._store = store
        self._keys = keys
        self._parts: dict[int, list[str]] = {}
        """The keys of each part, newest attempt first."""
        if left.volume_id is None:
            return
        prefix = layout.index_prefix(left.site, left.backup_id, left.volume_id)
        found = {
            (attempt_and_number, name)
            for place in twice.both(prefix)
            for row in store.list_keys(place)
            if (name := layout.first(row.key))
            and (attempt_and_number := layout.parse_session_object(prefix, name)) is not None
        }
        for (_, number), name in sorted(found, reverse=True):
            self._parts.setdefault(number, []).append(name)

    def lengths(self) -> dict[int, int]:
        """Return the number of entries of each part, from its header."""
        found = {}
        for number, names in self._parts.items():
            for place in twice.both(*names):
                with suppress(DataCorrupt, Unsupported):
                    body = self._store.get(place, max_object_bytes(MAX_PART_BYTES))
                    found[number] = Header.parse(body or b"", place).plain_bytes // ENTRY_BYTES
                    break
        return found

    def entries(self, geometry: Geometry) -> Iterator[Entry | None]:
        """Yield all entries in order; None for each entry of a part that cannot be read. For a borrowed chunk only the
        manifest said which session stored it: its `session` is not 0, and means nothing else."""
        for number in range(geometry.part_count):
            yield from self._part(geometry, number) or [None] * geometry.part_length(number)

    def _part(self, geometry: Geometry, number: int) -> list[Entry | None]:
        """Return the entries of one part; empty when all of its objects are damaged."""
        for name in self._parts.get(number, ()):
            for place in twice.both(name):
                try:
                    body = self._store.get(place, max_object_bytes(MAX_PART_BYTES))
                    if body is not None:
                        envelope = _envelope_of(Header.parse(body, name), self._keys)
                        plain = envelope.decode(body, MAX_PART_BYTES, name, may_be_less=True)
                        return _entries(plain, geometry, number, name)
                except (DataCorrupt, Unsupported):
                    continue
        return []


def _entries(plain: Buffer, geometry: Geometry, number: int, name: str) -> list[Entry | None]:
    """Parse the entries of a part; a damaged entry is None and does not affect the others."""
    first = number * geometry.part_entries
    found: list[Entry | None] = [None] * geometry.part_length(number)
    for position in range(min(len(found), len(plain) // ENTRY_BYTES)):
        with suppress(DataCorrupt, Unsupported):
            offset = position * ENTRY_BYTES
            entry = index.unpack_entry(plain, offset, geometry, MAX_SESSIONS, name)
            found[position] = entry if entry.index == first + position else None
    return found


@dataclass(slots=True)
class Neighbour:
    """A backup of the same volume. Ask for chunks in ascending order. Memory: one index part."""

    reader: BackupReader
    _entries: Iterator[Entry | None] = field(init=False)
    _index: int = -1
    _at: Entry | None = None

    def __post_init__(self) -> None:
        self._entries = self.reader.entries_left()

    def at(self, index: int) -> Entry | None:
        """Return an entry of this backup; None beyond its end, and where its own index is lost."""
        while self._index < index:
            self._at = next(self._entries, None)
            self._index += 1
        return self._at


class Neighbours:
    """The backups of the same volume before and after this one, which show what it contained."""

    def __init__(self, store: ObjectStore, left: Traces, keys: Keyring | None, base_id: BackupId | None) -> None:
        """Open the neighbours. `base_id` is the backup that this one has borrowed from, if known."""
        self._before: Neighbour | None = None
        self._after: Neighbour | None = None
        self.all: list[Neighbour] = []
        if left.volume_id is None:
            return
        stored = state.sessions_of_volume(store, left.site, left.volume_id)
        ids = sorted(stored - {left.backup_id})
        older = [each for each in ids if each < left.backup_id]
        wanted = [base_id] if base_id in ids else []
        for backup_id in (*wanted, *reversed(older)):
            self._before = _open(store, left, keys, backup_id)
            if self._before is not None:
                break
        for backup_id in (each for each in ids if each > left.backup_id):
            found = _open(store, left, keys, backup_id)
            if found is not None and found.reader.manifest.description.base_id == left.backup_id:
                self._after = found
                break
        self.all = [each for each in (self._after, self._before) if each is not None]

    @property
    def size_bytes(self) -> int:
        """The size of the volume in these backups; 0 when there are none."""
        return max((each.reader.geometry.size_bytes for each in self.all), default=0)

    @property
    def chunk_bytes(self) -> int:
        return max((each.reader.geometry.chunk_bytes for each in self.all), default=0)

    @property
    def sessions(self) -> list[BackupId]:
        """The sessions whose chunks they use, newest first."""
        named = (session for each in self.all for session in each.reader.manifest.sessions)
        return sorted({session.backup_id for session in named}, reverse=True)

    def lent_by_us(self, index: int) -> tuple[Neighbour, Entry] | None:
        """Return the entry of the next backup, if it must have borrowed that chunk from this one."""
        after = self._after
        entry = None if after is None else after.at(index)
        if after is None or entry is None or entry.is_hole:
            return None
        return None if entry.session == 0 else (after, entry)

    def before(self, index: int) -> tuple[Neighbour | None, Entry | None]:
        return self._before, None if self._before is None else self._before.at(index)

    def at(self, index: int) -> Iterator[tuple[Neighbour, Entry]]:
        """Yield the entry of each neighbour; holes are skipped."""
        for each in self.all:
            entry = each.at(index)
            if entry is not None and not entry.is_hole:
                yield each, entry


def _open(store: ObjectStore, left: Traces, keys: Keyring | None, backup_id: BackupId) -> Neighbour | None:
    """Open a neighbour. Deleted ones serve as well: their content was the same."""
    assert left.volume_id is not None
    try:
        read = state.read_manifest(store, left.site, backup_id, left.volume_id, keys)
        if read is None:
            return None
        state.refuse_plain(read[0], keys)
        return Neighbour(BackupReader(store, left.site, read[0], keys))
    except (DataCorrupt, InvalidSpec, Unsupported):
        return None


LOOKED_AT_CHUNKS = 16
"""The number of own chunks that are read to find the chunk size: only the last chunk of a volume may be short."""


@dataclass(frozen=True, slots=True)
class Piece:
    """One chunk of the recovered volume."""

    index: int
    read: Callable[[], Buffer] | None = None
    """Returns its bytes after comparing every known hash; raises DataCorrupt. None for zeros."""
    is_unproven: bool = False
    """True when the original content may have been different."""
    is_lost: bool = False
    """True when the content cannot be found."""


class Remains:
    """Recovers the content of one backup. Reads only. Memory: an index part, one of each neighbour, and pages of
    listings. Its pieces may be read by many threads."""

    def __init__(self, store: ObjectStore, left: Traces, keys: Keyring | None) -> None:
        """Find what is left. Raises DataCorrupt when the chunk size cannot be found, InvalidSpec (BankKeyMissing,
        BankKeyWrong), and what the store raises."""
        self._store = store
        self._left = left
        self._keys = keys
        self.problems: list[str] = []
        """Messages about lost objects other than chunks."""
        self.doubted: set[int] = set()
        """Chunks that were read, but do not match the hash in an index that may itself be damaged."""
        self._seal, self.manifest = self._read_root()
        self._listing = ChunkListing(store)
        self._attempts = self._own_attempts()
        root = self._seal if self.manifest is None else self.manifest.description
        base_id = None if root is None else root.base_id
        self._neighbours = Neighbours(store, left, keys, base_id)
        self.geometry = self._geometry()
        self._lent = ChunkListing(store)
        self._lenders = self._neighbours.sessions
        if left.volume_id is not None and self.manifest is None:
            of_volume = read_rolls(store, left.site, left.volume_id)
            deleted = {session for _, roll in of_volume for session in roll.over}
            self._lenders += sorted(deleted - set(self._lenders), reverse=True)

    def _read_root(self) -> tuple[Seal | None, Manifest | None]:
        left, seal = self._left, None
        if left.volume_id is None:
            self.problems.append(f"backup {left.backup_id} has no manifest")
            return None, None
        key = SealKey(left.site, left.backup_id, left.volume_id)
        try:
            found = state.read_seal(self._store, *key)
            if found is None or not found.is_ok:
                raise DataCorrupt(f"backup {key.backup_id} has no seal")
            seal = found.seal
        except (DataCorrupt, Unsupported) as error:
            self.problems.append(error.message)
        digest = None if seal is None else seal.manifest_digest
        try:
            read = state.read_manifest(self._store, *key, self._keys, sealed_digest=digest)
            if read is None:
                raise DataCorrupt(f"backup {key.backup_id} has no manifest")
        except (DataCorrupt, Unsupported) as error:
            self.problems.append(error.message)
            return seal, None
        state.refuse_plain(read[0], self._keys)
        return seal, read[0]

    def _own_attempts(self) -> list[AttemptRef]:
        """Return the attempts of this session that have chunks, newest first."""
        site, backup_id = self._left.site, self._left.backup_id
        found = state.attempts(self._store, layout.session_chunks_prefix(site, backup_id))
        return [AttemptRef(site, backup_id, attempt) for attempt in sorted(found, reverse=True)]

    def _geometry(self) -> Geometry:
        if self.manifest is not None:
            return self.manifest.geometry
        chunk_bytes = self._chunk_bytes()
        entries, part_entries = self._index_length()
        if self._seal is not None:
            size_bytes = self._seal.size_bytes
        elif entries:
            size_bytes = entries * chunk_bytes
        else:
            prefix = layout.session_chunks_prefix(self._left.site, self._left.backup_id)
            keys = (row.key for row in self._store.list_keys(prefix))
            places = filter(None, (layout.parse_session_object(prefix, key) for key in keys))
            own_bytes = chunk_bytes * max((place + 1 for _, place in places), default=1)
            size_bytes = max(self._neighbours.size_bytes, own_bytes)
            self.problems.append(f"its size is not known; {size_bytes} bytes are a guess")
        return Geometry(size_bytes, chunk_bytes, part_entries)

    def _chunk_bytes(self) -> int:
        longest = 0
        prefix = layout.session_chunks_prefix(self._left.site, self._left.backup_id)
        rows = (row for row in self._store.list_keys(prefix) if row.size_bytes > HEADER_BYTES)
        for _, row in zip(range(LOOKED_AT_CHUNKS), rows, strict=False):
            with suppress(DataCorrupt, Unsupported):
                body = self._store.get(row.key, max_object_bytes(chunk.MAX_CHUNK_BYTES))
                longest = max(longest, Header.parse(body or b"", row.key).plain_bytes)
        longest = longest or self._neighbours.chunk_bytes
        if not longest:
            raise DataCorrupt(
                f"nothing is left of backup {self._left.backup_id} of site {self._left.site} that can be read"
            )
        return max(chunk.MIN_CHUNK_BYTES, 1 << (longest - 1).bit_length())

    def _index_length(self) -> tuple[int, int]:
        """Return the number of entries of the whole index (0 when it is not known), and of each part."""
        lengths = IndexRemains(self._store, self._left, None).lengths()
        if not lengths:
            return 0, DEFAULT_PART_ENTRIES
        part_entries = lengths.get(0, DEFAULT_PART_ENTRIES)
        if len(lengths) == 1 and 0 in lengths:
            return part_entries, DEFAULT_PART_ENTRIES
        last = max(lengths)
        return last * part_entries + lengths[last], part_entries

    def envelope_of_hashes(self) -> Envelope | None:
        """Return an envelope that hashes chunks as the manifest's content hash requires; None without a manifest."""
        if self.manifest is None:
            return None
        return BackupReader(self._store, self._left.site, self.manifest, self._keys).envelope()

    def pieces(self) -> Iterator[Piece]:
        """Yield all chunks of the volume, in order."""
        if self.manifest is not None:
            reader = BackupReader(self._store, self._left.site, self.manifest, self._keys)
            for index, entry in enumerate(reader.entries_left()):
                if entry is None:
                    yield self._without_entry(index)
                elif entry.is_hole:
                    yield Piece(index)
                else:
                    yield Piece(index, partial(reader.read_chunk, entry))
            return
        remains = IndexRemains(self._store, self._left, self._keys)
        for index, found in enumerate(remains.entries(self.geometry)):
            if found is None:
                yield self._without_entry(index)
            elif found.is_hole:
                yield Piece(index)
            elif found.session == 0:
                yield Piece(index, partial(self._read_own, self._attempts, index, found.hash))
            else:
                yield self._borrowed(found)

    def _without_entry(self, index: int) -> Piece:
        """Find a chunk without an index entry."""
        found = self._neighbours.lent_by_us(index)
        if found is not None:
            return Piece(index, partial(found[0].reader.read_chunk, found[1]))
        own = [ref for ref in self._attempts if self._listing.size_of(ref, index) is not None]
        if own:
            is_plain = self._keys is None or self._keys.accepts_plain
            return Piece(index, partial(self._read_own, own, index), is_unproven=is_plain)
        neighbour, entry = self._neighbours.before(index)
        if neighbour is None or entry is None:
            return Piece(index, is_unproven=True)
        if entry.is_hole or (
            self.manifest is not None and neighbour.reader.manifest.owner(entry).session not in self.manifest.sessions
        ):
            return Piece(index, is_unproven=True)
        return Piece(index, partial(neighbour.reader.read_chunk, entry), is_unproven=True)

    def _borrowed(self, wanted: Entry) -> Piece:
        """Find a borrowed chunk. The lost manifest said which session stored it; another backup that has the same bytes
        there says it, too."""
        index, site = wanted.index, self._left.site
        for neighbour, entry in self._neighbours.at(index):
            if entry.hash == wanted.hash:
                return Piece(index, partial(neighbour.reader.read_chunk, entry))
        refs = [AttemptRef(site, each, wanted.attempt) for each in self._lenders]
        refs = [ref for ref in refs if self._lent.size_of(ref, index) == wanted.stored_bytes]
        if not refs:
            return Piece(index, is_lost=True)
        read = partial(self._read_own, refs, index, wanted.hash)
        return Piece(index, read, is_unproven=self._keys is not None)

    def _read_own(self, refs: list[AttemptRef], index: int, wanted: bytes = b"") -> Buffer:
        """Return the first of these chunks that is intact, and matches the `wanted` hash if there is one: all attempts
        have read the same snapshot. The hash of an encrypted chunk cannot be compared: its key was named in the
        manifest."""
        length, problem = self.geometry.chunk_length(index), ""
        doubted: Buffer | None = None
        for ref in refs:
            key = layout.chunk(*ref, index)
            try:
                body = self._store.get(key, chunk.max_object_bytes(length))
                if body is None:
                    raise DataCorrupt(f"{key} is missing")
                header = Header.parse(body, key)
                plain = _envelope_of(header, self._keys).decode(body, length, key)
                is_encrypted = header.encryption != chunk.ENCRYPTION_NONE
                if not wanted or is_encrypted or chunk.digest(plain) == wanted:
                    return plain
                doubted = doubted or plain
            except (DataCorrupt, Unsupported) as error:
                problem = problem or error.message
        if doubted is not None:
            self.doubted.add(index)
            return doubted
        raise DataCorrupt(
            f"backup {self._left.backup_id}: chunk {index} (bytes {self.geometry.byte_range(index)}) cannot be"
            f" restored: {problem}"
        )
