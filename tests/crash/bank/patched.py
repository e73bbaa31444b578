"""Writes the chunks of a backup with patches in one thread, so that a test decides the order of all requests."""

import random
from collections.abc import Iterator, Sequence
from dataclasses import replace

from cinderbank.bank.data.pack_writer import PackWriter, PendingPatch
from cinderbank.bank.data.patching import patch_for
from cinderbank.bank.data.writer import BackupWriter, StoredChunk, encode_chunk
from cinderbank.bank.format.block_hashes import hash_full_chunk
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.index import allocation_map
from tests.fakes.backups import CHUNK

BLOCK = 64


def after_days(days: int, chunks: int) -> bytes:
    """Noise, of which each day has changed a block of one chunk; every third day of two."""
    content = bytearray(random.Random(0).randbytes(chunks * CHUNK))
    for day in range(1, days + 1):
        for index in {day % chunks, (day + (day % 3 == 1)) % chunks}:
            content[index * CHUNK + day * BLOCK] ^= 1
    return bytes(content)


def store_with_patches(writer: BackupWriter, content: bytes, reusable: Sequence[Iterator[StoredChunk | None]]) -> None:
    """W3 for a volume of one group, with the bank's own parts."""
    envelope, group = Envelope(writer.keys), PackWriter(0, writer, writer.put_object, lambda _: None)
    for index in range(writer.geometry.chunk_count):
        plain = content[index * CHUNK : (index + 1) * CHUNK]
        allocation, digest = allocation_map(plain), envelope.digest(plain)
        base = next(filter(None, [next(each, None) for each in reusable]), None)
        if not allocation:
            writer.put_holes(index)
            continue
        if base and base.entry.hash == digest and not base.merges and writer.try_add_sessions_of(base):
            group.add_stored(base, plain)
            continue
        if base and (old := group.old_row(base)):
            base = replace(base, packs=base.packs[: len(base.packs) - base.merges])
            if (made := patch_for(envelope, index, digest, plain, old, base.objects)) and writer.try_add_sessions_of(
                base
            ):
                group.add_patch(PendingPatch(*made, base, allocation), ())
                continue
        stored = writer.store_chunk(encode_chunk(envelope, index, plain, allocation, writer.chunk_key(index)))
        group.add_with_row(stored, hash_full_chunk(plain, BLOCK))
    group.leave()
