"""Stores and reads stamps (docs/adr/bank-format.md), by which a backup finds unchanged chunks without reading them. A
stamp hashes what the source reports about a chunk, such as a storage system or the original of a copy, and changes
whenever the chunk does. No restore needs it."""

import logging
from collections.abc import Iterator

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.chunk import Envelope, EnvelopeKeys, digest, max_object_bytes
from cinderbank.bank.format.index import Entry, Geometry
from cinderbank.bank.format.manifest import PartRef
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import DataCorrupt

log = logging.getLogger(__name__)

STAMP_BYTES = 12
HOLE_STAMP = bytes(STAMP_BYTES)
"""The stamp of a chunk for which the storage system has no data."""


def stamp_of(state: str) -> bytes:
    return digest(state.encode())[:STAMP_BYTES]


class StampWriter:
    """Stores the stamps of one attempt. Memory: one part."""

    def __init__(
        self, store: ObjectStore, backup: CommitKey, attempt: int, geometry: Geometry, keys: EnvelopeKeys | None
    ) -> None:
        self._store, self._backup, self._attempt, self._geometry, self._keys = store, backup, attempt, geometry, keys
        self._pending = bytearray()
        self.parts: list[PartRef] = []

    def add(self, stamp: bytes) -> None:
        self._pending += stamp
        if len(self._pending) == self._geometry.part_length(len(self.parts)) * STAMP_BYTES:
            plain, envelope = bytes(self._pending), Envelope(self._keys)
            key = layout.stamps(*self._backup, self._attempt, len(self.parts))
            self._store.put(key, envelope.encode(plain, key))
            self.parts.append(PartRef(self._attempt, envelope.digest(plain).hex()))
            self._pending.clear()


def stamped_entries(store: ObjectStore, reader: BackupReader) -> Iterator[tuple[bytes, Entry]]:
    """Yield the stamp and index entry of each chunk in order, up to the first lost one. Raises on an outage."""
    try:
        yield from zip(_read_stamps(store, reader), reader.entries(), strict=False)
    except redundancy.DAMAGE_ERRORS as error:
        log.warning("unchanged data is read again, because the previous backup lacks stamps: %s", error.message)


def _read_stamps(store: ObjectStore, reader: BackupReader) -> Iterator[bytes]:
    manifest, envelope = reader.manifest, Envelope(reader.keys)
    for number, part in enumerate(manifest.stamps.parts if manifest.stamps else ()):
        key = layout.stamps(*manifest.key, part.attempt, number)
        plain_bytes = manifest.geometry.part_length(number) * STAMP_BYTES
        body = store.get(key, max_object_bytes(plain_bytes))
        plain = b"" if body is None else bytes(envelope.decode(body, plain_bytes, key))
        if envelope.digest(plain).hex() != part.hash:
            raise DataCorrupt(f"{key} is missing, or does not match its hash in the manifest")
        yield from (plain[at : at + STAMP_BYTES] for at in range(0, plain_bytes, STAMP_BYTES))
