"""Reads what is left of the index of a backup whose manifest is lost."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from cinderbank.bank import layout
from cinderbank.bank.format import index
from cinderbank.bank.format.chunk import EnvelopeKind, Header, max_object_bytes
from cinderbank.bank.format.index import (
    DEFAULT_PART_ENTRIES,
    ENTRY_BYTES,
    MAX_PART_ENTRIES,
    MAX_WIDE_PART_ENTRIES,
    MIN_BLOCKS,
    WIDE_ENTRY_BYTES,
    Entry,
    Geometry,
)
from cinderbank.bank.format.manifest import MAX_SESSIONS
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.salvage.lookup import FoundSession
from cinderbank.bank.salvage.orphan_chunks import envelope_of
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import Buffer, ObjectStore
from cinderbank.errors import DataCorrupt, Unsupported

MAX_PART_BYTES = MAX_PART_ENTRIES * ENTRY_BYTES


class IndexSalvage:
    """Reads an index without the hashes of its parts, which were in the lost manifest. Encryption authenticates an
    encrypted part; in a plain one each entry is checked by itself, and each chunk by its entry. Memory: one part."""

    def __init__(self, store: ObjectStore, left: FoundSession, keys: Keyring | None) -> None:
        self._store = store
        self._keys = keys
        self._parts: dict[int, list[str]] = {}
        """The keys of each part, newest attempt first."""
        self._is_wide = False
        if left.volume_id is None:
            return
        prefix = layout.index_prefix(left.site, left.backup_id, left.volume_id)
        found = {
            (attempt_and_number, name)
            for name in redundancy.list_names(store, prefix)
            if (attempt_and_number := layout.parse_session_object(prefix, name)) is not None
        }
        for (_, number), name in sorted(found, reverse=True):
            self._parts.setdefault(number, []).append(name)

    def lengths(self) -> dict[int, int]:
        """Return the number of entries of each part, from its header."""
        found = {}
        for number, names in self._parts.items():
            for copy_key in redundancy.both_keys(*names):
                with suppress(DataCorrupt, Unsupported):
                    body = self._store.get(copy_key, max_object_bytes(MAX_PART_BYTES))
                    header = Header.parse(body or b"", copy_key)
                    self._is_wide = header.holds is EnvelopeKind.WIDE_ENTRIES
                    found[number] = header.plain_bytes // _entry_bytes(header)
                    break
        return found

    def shape(self) -> tuple[int, int]:
        """Return the number of entries up to the last part that is left (0 without one), and of each part."""
        lengths = self.lengths()
        last = max(lengths, default=0)
        usual = MAX_WIDE_PART_ENTRIES if self._is_wide else DEFAULT_PART_ENTRIES
        part_entries = next((length for number, length in lengths.items() if number < last), usual)
        return last * part_entries + lengths.get(last, 0), part_entries

    def entries(self, geometry: Geometry) -> Iterator[Entry | None]:
        """Yield all entries in order; None for an unreadable one. Without the manifest, a `session` other than 0 means
        only that the object was reused, and does not identify who stored it."""
        for number in range(geometry.part_count):
            yield from self._read_part(geometry, number) or [None] * geometry.part_length(number)

    def _read_part(self, geometry: Geometry, number: int) -> list[Entry | None]:
        """Return the entries of one part; empty when all of its objects are damaged."""
        for name in self._parts.get(number, ()):
            for copy_key in redundancy.both_keys(name):
                try:
                    body = self._store.get(copy_key, max_object_bytes(MAX_PART_BYTES))
                    if body is not None:
                        header = Header.parse(body, name)
                        width, envelope = _entry_bytes(header), envelope_of(header, self._keys)
                        holds = index.index_part_kind(width)
                        plain = envelope.decode(body, MAX_PART_BYTES, name, may_be_less=True, holds=holds)
                        return _parse_entries(plain, width, geometry, number, name)
                except DataCorrupt, Unsupported:
                    continue
        return []


def _entry_bytes(header: Header) -> int:
    return WIDE_ENTRY_BYTES if header.holds is EnvelopeKind.WIDE_ENTRIES else ENTRY_BYTES


def _parse_entries(plain: Buffer, width: int, geometry: Geometry, number: int, name: str) -> list[Entry | None]:
    """Parse the entries of a part; a damaged entry is None and does not affect the others."""
    first = number * geometry.part_entries
    found: list[Entry | None] = [None] * geometry.part_length(number)
    # Any nonzero block size selects the wide entry format.
    form = replace(geometry, part_entries=1, block_bytes=geometry.chunk_bytes // MIN_BLOCKS * (width > ENTRY_BYTES))
    body = bytearray(plain[: len(plain) - len(plain) % width])
    if form.block_bytes:
        # The numbers of block hashes depend on the size of the volume, which may be a guess here.
        rows = index.entry_columns(body, width)
        rows["pack"] = rows["reserved"] = 0
    for position in range(min(len(found), len(body) // width)):
        with suppress(DataCorrupt, Unsupported):
            entry = index.unpack_entry(body, position * width, form, MAX_SESSIONS, name)
            found[position] = entry if entry.index == first + position else None
    return found
