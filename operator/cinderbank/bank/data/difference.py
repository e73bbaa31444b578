"""Compares two backups by their indexes, without reading their data."""

from itertools import chain, repeat

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import hole_entry


def are_comparable(one: BackupReader, other: BackupReader) -> bool:
    """True if equal chunks have equal hashes in both backups."""
    return one.manifest.fingerprint.partition(":")[0] == other.manifest.fingerprint.partition(":")[0]


def bytes_to_fetch(reader: BackupReader, base: BackupReader) -> int | None:
    """Return the stored size of what an update from `base` fetches, or None if the hashes cannot be compared."""
    if not are_comparable(reader, base):
        return None
    chunk_bytes = 0
    packs = set()
    for new, old in zip(reader.entries(), chain(base.entries(), repeat(hole_entry(0))), strict=False):
        if new.is_hole or new.hash == old.hash:
            continue
        full, *patches = reader.manifest.objects(new)
        applied = () if old.is_hole else base.manifest.objects(old)
        if full in applied and (missing := {*patches} - {*applied}):
            packs.update(missing)
        else:
            chunk_bytes += full.stored_bytes
            packs.update(patches)
    return chunk_bytes + sum(each.stored_bytes for each in packs)
