"""Backs up a disk image with the real writer. The holes of its file are not read, so it may be very large."""

import os
import secrets
from dataclasses import replace
from datetime import UTC, datetime

from cinderbank.bank import layout
from cinderbank.bank.data.writer import BackupWriter, encode_chunk
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.index import Geometry, allocation_map
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.store.interface import map_parallel
from tests.fakes.backups import VOLUME, describe, put_chunk


def back_up_image(bank, image, **about):
    """`about` replaces what the manifest says, such as volume_id, volume_name, snapshot_at and tags. Returns the id."""
    size_bytes = os.path.getsize(image)
    about = {
        "volume_id": VOLUME,
        "snapshot_at": datetime.now(UTC),
        "site": bank.site,
        "size_bytes": size_bytes,
        **about,
    }
    backup_id = layout.ulid(int(about["snapshot_at"].timestamp() * 1000) << 80 | secrets.randbits(80))
    bank.open_session(bank.site, backup_id, about["volume_id"], incremental=False)
    geometry, keys = Geometry(size_bytes), bank.writing_keys()
    writer = BackupWriter(bank.store, SessionRef(bank.site, backup_id), about["volume_id"], 1, geometry, keys)

    with open(image, "rb", buffering=0) as file:

        def chunks_with_data():
            index = 0
            while index < geometry.chunk_count:
                try:
                    found = os.lseek(file.fileno(), index * geometry.chunk_bytes, os.SEEK_DATA) // geometry.chunk_bytes
                except OSError:  # only a hole follows
                    found = geometry.chunk_count
                writer.put_holes(index, found - index)
                if found < geometry.chunk_count:
                    yield found
                index = found + 1

        def store(index):
            plain = os.pread(file.fileno(), geometry.chunk_length(index), index * geometry.chunk_bytes)
            if allocation := allocation_map(plain.ljust(geometry.chunk_bytes, b"\0")):
                return put_chunk(
                    writer, encode_chunk(Envelope(keys), index, plain, allocation, writer.chunk_key(index))
                )
            writer.put_holes(index)
            return 0

        stored_bytes = sum(map_parallel(store, chunks_with_data(), 3))
    writer.finish(replace(describe(b"", stored_bytes, backup_id), **about), bank.open().bank_id, 0, SourceHash())
    bank.seal(bank.site, backup_id, about["volume_id"])
    return backup_id
