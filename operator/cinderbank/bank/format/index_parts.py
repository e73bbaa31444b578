"""Reads a stored part of an index, and compares it with the hash that the manifest states."""

from cinderbank.bank.format import chunk
from cinderbank.bank.format.chunk import Envelope, EnvelopeKeys
from cinderbank.bank.format.index import ENTRY_BYTES, index_part_kind
from cinderbank.bank.format.manifest import PartRef
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import Buffer, ObjectStore
from cinderbank.errors import DataCorrupt


def read_part_body(
    store: ObjectStore,
    key: str,
    entries: int,
    ref: PartRef,
    keys: EnvelopeKeys | None = None,
    entry_bytes: int = ENTRY_BYTES,
) -> Buffer:
    """Return the plain bytes of an index part after comparing its hash. Raises DataCorrupt."""
    max_bytes = chunk.max_object_bytes(entries * entry_bytes)
    found = redundancy.read(store, key, max_bytes, lambda body: decode_part(body, key, entries, ref, keys, entry_bytes))
    if found is None:
        raise DataCorrupt(f"{key}: index part is missing")
    return found


def decode_part(
    body: bytes, key: str, entries: int, ref: PartRef, keys: EnvelopeKeys | None, entry_bytes: int = ENTRY_BYTES
) -> Buffer:
    envelope = Envelope(keys)
    plain = envelope.decode(body, entries * entry_bytes, key, holds=index_part_kind(entry_bytes))
    if envelope.digest(plain).hex() != ref.hash:
        raise DataCorrupt(f"{key}: the index part does not have the hash that the manifest states")
    return plain
