"""Writes and reads the index of a generated volume, in its own process.

    python virtual_index.py TIB zero|data

Every chunk is a hole (`zero`) or has an entry of its own (`data`). Prints one JSON object.
"""

import json
import sys
from dataclasses import replace

from cinderbank.bank.data.incremental import BaseBackup
from cinderbank.bank.data.reader import BackupReader, ChunkListing
from cinderbank.bank.data.writer import BackupWriter, StoredChunk
from cinderbank.bank.format.index import Entry, Geometry
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.layout import SessionRef, intent
from cinderbank.bank.metadata.damage_reports import Damage
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, VOLUME, describe, reuse_chunk
from tests.fakes.object_store import MemoryStore
from tests.unit.transfer.virtual_backup import peak_rss_mib

TIB = 1 << 40


def main() -> None:
    size, kind = int(float(sys.argv[1]) * TIB), sys.argv[2]
    store, geometry, session = MemoryStore(), Geometry(size), SessionRef(SITE, BACKUP)
    store.put(intent(SITE, BACKUP), b"{}")
    writer = BackupWriter(store, session, VOLUME, 1, geometry)
    other = SessionRef(SITE, OTHER_BACKUP)
    for index in range(geometry.chunk_count):
        if kind == "zero":
            writer.put_holes(index)
        else:
            # One hash for all: the stored parts compress, so that what grows is not the fake's.
            reuse_chunk(writer, StoredChunk(other, Entry(index, bytes(31) + b"1", 1, 9, 0, 1)), 1)
    about = replace(describe(b""), size_bytes=size)
    manifest = writer.finish(about, "bank", 0, SourceHash())
    entries = sum(1 for _ in BackupReader(store, SITE, manifest).entries())
    assert entries == geometry.chunk_count
    reusable = sum(
        1 for _ in BaseBackup(BackupReader(store, SITE, manifest), geometry, Damage(), ChunkListing(store)).reusable()
    )
    assert reusable == geometry.chunk_count
    print(json.dumps({"rss_mib": peak_rss_mib(), "requests": len(store.requests)}))


if __name__ == "__main__":
    main()
