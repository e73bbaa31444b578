"""The hashes of the blocks of chunks, by which a backup finds what has changed without reading the old data.

The hashes of one chunk are a *row*. They are only a hint: no restore reads them, and a chunk whose row is lost is
stored in full at its next change. But a wrong row would make a wrong patch. So the object ends with a hash, and each
row names the exact objects that it describes.

A block's hash is the XOR of its pieces of 16 bytes after AES-XTS under a random key of the row. That is the hash inside of
PMAC: each position has a permutation of its own, so to whoever does not know the key, a change gives 128 random bits.
Unlike GMAC or BLAKE3 it takes one call for many blocks.
"""

import os
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from cinderbank.bank.format.chunk import HASH_BYTES, Envelope, EnvelopeKind, digest
from cinderbank.bank.format.index import GROUP_CHUNKS, MAX_PATCHES, Geometry, StoredObject
from cinderbank.bank.lazy_numpy import np
from cinderbank.bank.store.interface import Body, Buffer
from cinderbank.errors import DataCorrupt

BLOCK_HASH_BYTES = 16
_ROW_HEADER = struct.Struct(f"<{HASH_BYTES}s16s{MAX_PATCHES}I")
_UNIT_BYTES = 512 << 10
"""The amount that is encrypted at once. It fits into the cache of one core."""


@dataclass(frozen=True, slots=True)
class BlockHashes:
    """The row of one stored chunk: the hashes of its blocks, after padding it with zeros to the full size."""

    key: bytes
    hashes: bytes
    layers: bytes
    """For each block the last patch that has it, from 1; 0 for the full chunk."""
    patch_bytes: tuple[int, ...] = ()
    """The stored size of each patch."""


def hash_blocks(key: bytes, padded: Buffer, block_bytes: int) -> bytes:
    blocks = np.frombuffer(padded, np.uint8).reshape(-1, block_bytes)
    if block_bytes < BLOCK_HASH_BYTES:
        blocks = np.pad(blocks, ((0, 0), (0, BLOCK_HASH_BYTES - block_bytes)))
    cipher = Cipher(algorithms.AES(digest(key)), modes.XTS(bytes(16)))
    count, width = blocks.shape
    step = min(count, max(1, _UNIT_BYTES // width))
    encrypted, hashes = np.empty(step * width + 16, np.uint8), np.empty((count, 2), np.uint64)
    words = encrypted[:-16].view(np.uint64).reshape(step, -1)
    for at in range(0, count, step):
        cipher.encryptor().update_into(blocks[at : at + step].reshape(-1).data, encrypted.data)
        np.bitwise_xor.reduce(words, axis=1, out=hashes[at : at + step, 1])
        np.bitwise_xor.reduce(words[:, ::2], axis=1, out=hashes[at : at + step, 0])
    # The XOR of the odd words is that of all words and the even ones. numpy is faster over adjacent words.
    hashes[:, 1] ^= hashes[:, 0]
    return hashes.tobytes()


def hash_full_chunk(padded: Buffer, block_bytes: int) -> BlockHashes:
    key = os.urandom(16)
    return BlockHashes(key, hash_blocks(key, padded, block_bytes), bytes(len(padded) // block_bytes))


def row_name(chunk_hash: bytes, objects: Sequence[StoredObject]) -> bytes:
    return digest(chunk_hash + " ".join(each.key for each in objects).encode("ascii"))


def max_rows_bytes(geometry: Geometry) -> int:
    """Return the maximum plain size of an object that holds the block hashes of a group."""
    return GROUP_CHUNKS * _row_bytes(geometry) + HASH_BYTES


def _row_bytes(geometry: Geometry) -> int:
    return _ROW_HEADER.size + geometry.chunk_blocks * (BLOCK_HASH_BYTES + 1)


def encode_rows(envelope: Envelope, rows: Mapping[bytes, BlockHashes], key: str) -> Body:
    """Return the object that stores these block hashes. `rows` is keyed by `row_name`."""
    packed = (
        _ROW_HEADER.pack(name, row.key, *(*row.patch_bytes, *[0] * MAX_PATCHES)[:MAX_PATCHES]) + row.hashes + row.layers
        for name, row in rows.items()
    )
    return envelope.with_hash(b"".join(packed), key, EnvelopeKind.BLOCK_HASHES)


def decode_rows(envelope: Envelope, body: bytes, geometry: Geometry, key: str) -> dict[bytes, BlockHashes]:
    """Return the block hashes in an object, keyed by `row_name`. Raises what `Envelope.decode` raises."""
    plain, step = (
        bytes(envelope.hashed(body, max_rows_bytes(geometry), key, EnvelopeKind.BLOCK_HASHES)),
        _row_bytes(geometry),
    )
    if len(plain) % step:
        raise DataCorrupt(f"{key}: {len(plain)} bytes cannot be divided into rows of {step}")
    rows = {}
    for start in range(0, len(plain), step):
        name, row_key, *sizes = _ROW_HEADER.unpack_from(plain, start)
        layers_at = start + step - geometry.chunk_blocks
        hashes, layers = plain[start + _ROW_HEADER.size : layers_at], plain[layers_at : start + step]
        rows[name] = BlockHashes(row_key, hashes, layers, tuple(filter(None, sizes)))
    return rows
