"""Lets a full check verify several states of a patched chunk from one download.

A check goes through a volume's backups from the oldest on. It assembles a chunk in the first backup that has its full
object, and again in the newest. `PatchedChunks.read` runs before that: it downloads the objects of each patched chunk
once, and records what they decode to. The check then skips each read whose result is recorded. No failure is recorded,
so the check finds and attributes all damage itself, and a state that was not foreseen only costs a download.
"""

import os
from array import array
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from hashlib import blake2b
from itertools import takewhile, zip_longest

from cinderbank.bank.data.pack_cache import Pack
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.index import Entry, StoredObject, allocation_map
from cinderbank.bank.format.patch import Patch, PatchBase, apply_patches
from cinderbank.bank.lazy_numpy import np
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.parallel import ChunkPool
from cinderbank.facts import BackupId

MAX_FACTS = 2 << 20
"""Each takes 8 bytes. A chunk has two for its states, and two for each patch. Later chunks are downloaded twice."""
MAX_BACKUPS_AT_ONCE = 8
"""For `read`, which holds an index part of each."""

Objects = tuple[StoredObject, ...]
"""One state of a chunk: its full object, then the packs of its patches."""


class PatchedChunks:
    """What the objects of the patched chunks among `backup_ids` decode to. A fact is kept as a keyed 64-bit digest."""

    def __init__(self, backup_ids: Sequence[BackupId]) -> None:
        self._backup_ids = sorted(backup_ids)
        self._salt = os.urandom(16)
        self._facts = array("Q")
        """Sorted, except during `read`."""

    def read(self, readers: Sequence[BackupReader], pool: ChunkPool, on_read: Callable[[int], None]) -> None:
        """Read the chunks that have patches in one of these backups, which must have the same hash key and chunk size.
        Call `on_read` with the stored bytes of each. Raises only on an outage."""
        recorded_packs: set[StoredObject] = set()
        reads = (
            (states[0][0].stored_bytes, partial(self._read_states, readers[0], length, states, recorded_packs))
            for length, states in self._patched_chunks(readers)
        )
        with closing(pool.ahead(reads)) as results:
            for stored_bytes, read in results:
                assert read is not None
                self._facts.extend(read.result())
                on_read(stored_bytes)
                if len(self._facts) >= MAX_FACTS:
                    break
        np.frombuffer(self._facts, np.uint64).sort()

    def has_chunk(self, reader: BackupReader, entry: Entry) -> bool:
        """Return True if `reader.read_chunk(entry)` would succeed."""
        length = reader.geometry.chunk_length(entry.index)
        return self._has(reader, reader.manifest.objects(entry), length, entry.hash, entry.allocation)

    def has_patch(self, reader: BackupReader, entry: Entry, pack: StoredObject) -> bool:
        """Return True if `reader.read_patches(entry, [pack])` would succeed."""
        objects = reader.manifest.objects(entry)
        below = _bases(objects[: objects.index(pack, 1)])
        return self._has(reader, pack, entry.index, below, entry.hash if pack == objects[-1] else None)

    def _has(self, reader: BackupReader, *fact: object) -> bool:
        if not self._facts:
            return False
        digest = self._digest(reader, *fact)
        at = bisect_left(self._facts, digest)
        return at < len(self._facts) and self._facts[at] == digest

    def _digest(self, reader: BackupReader, *fact: object) -> int:
        text = repr((reader.manifest.hash_key, reader.geometry.chunk_bytes, fact))
        return int.from_bytes(blake2b(text.encode(), digest_size=8, key=self._salt).digest())

    def _patched_chunks(self, readers: Sequence[BackupReader]) -> Iterator[tuple[int, list[Objects]]]:
        """Yield the length and the states to assemble for each full object that a backup has patched."""
        for entries in zip_longest(*map(_readable_entries, readers)):
            states: defaultdict[tuple[StoredObject, int], list[Objects]] = defaultdict(list)
            for reader, entry in zip(readers, entries, strict=True):
                if entry is not None and not entry.is_hole:
                    objects = reader.manifest.objects(entry)
                    states[objects[0], reader.geometry.chunk_length(entry.index)].append(objects)
            for (_, length), of_object in states.items():
                longest = max(of_object, key=len)
                if len(longest) > 1:
                    yield length, list(dict.fromkeys([*of_object, self._first_state(longest)]))

    def _first_state(self, objects: Objects) -> Objects:
        """Guess the chunk's state in the first backup with its full object, whose own backup may be deleted."""
        at = bisect_left(self._backup_ids, objects[0].ref.backup_id)
        first_id = self._backup_ids[min(at, len(self._backup_ids) - 1)]
        return objects[0], *takewhile(lambda pack: pack.ref.backup_id <= first_id, objects[1:])

    def _read_states(
        self, reader: BackupReader, length: int, states: Sequence[Objects], recorded_packs: set[StoredObject]
    ) -> list[int]:
        """Download the objects of one chunk, and return the digests of the facts that they prove."""
        facts: list[int] = []
        stored_packs = list(dict.fromkeys(pack for state in states for pack in state[1:]))
        with (
            suppress(*redundancy.DAMAGE_ERRORS),
            reader.decoded_objects(states[0][0], length, stored_packs) as (envelope, full, packs),
        ):
            for stored in packs.keys() - recorded_packs:
                recorded_packs.add(stored)
                facts += self._facts_of_pack(reader, stored, packs[stored])
            for state in states:
                if found := _assemble(envelope, full, state, packs, reader.geometry.chunk_bytes):
                    facts.append(self._digest(reader, state, length, *found))
        return facts

    def _facts_of_pack(self, reader: BackupReader, stored: StoredObject, pack: Pack) -> Iterator[int]:
        for index, patch in pack.items():
            # An index entry states the hash only for its last patch.
            yield self._digest(reader, stored, index, patch.below, patch.hash)
            yield self._digest(reader, stored, index, patch.below, None)


def _readable_entries(reader: BackupReader) -> Iterator[Entry]:
    with suppress(*redundancy.DAMAGE_ERRORS):
        yield from reader.entries()


def _bases(objects: Objects) -> tuple[PatchBase, ...]:
    return tuple(map(PatchBase.of, objects))


def _assemble(
    envelope: Envelope, full: Buffer, state: Objects, packs: dict[StoredObject, Pack], chunk_bytes: int
) -> tuple[bytes, int] | None:
    """Return the hash and the allocation map of a chunk in this state; None if its patches do not belong together."""
    patches: list[Patch] = []
    for at, stored in enumerate(state[1:], 1):
        patch = packs[stored].get(state[0].number)
        if patch is None or patch.below != _bases(state[:at]):
            return None
        patches.append(patch)
    plain = apply_patches(envelope, full, patches, state[0].key) if patches else full
    digest = envelope.digest(plain)
    if patches and patches[-1].hash != digest:
        return None
    missing = chunk_bytes - len(plain)
    return digest, allocation_map(b"".join((plain, bytes(missing))) if missing else plain)
