"""Encodes and decodes patches, and the packs that hold them. Pure functions.

A patch has some blocks of one chunk. It also names the objects that it is applied to, and the hash of the result, so a
chunk can be recovered without index and manifest. A pack ends with a hash, so it can be checked alone.
docs/adr/bank-format.md lists the fields. Decoding trusts no input.
"""

import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import HEADER_BYTES, Envelope, EnvelopeKind
from cinderbank.bank.format.index import GROUP_CHUNKS, MAX_PATCHES, Geometry, StoredObject
from cinderbank.bank.lazy_numpy import np, npt
from cinderbank.bank.store.interface import Body, Buffer
from cinderbank.errors import DataCorrupt
from cinderbank.facts import BackupId

type BlockMask = npt.NDArray[np.bool_]
"""One value for each block of a chunk."""

_HEAD = struct.Struct("<I32sBBB")
_BASE = struct.Struct("<26sHI")
_LENGTH = struct.Struct("<I")


class PatchBase(NamedTuple):
    """An object of the same site to which a patch is applied."""

    backup_id: BackupId
    attempt: int
    number: int

    @classmethod
    def of(cls, stored: StoredObject) -> PatchBase:
        return cls(stored.ref.backup_id, stored.ref.attempt, stored.number)


@dataclass(frozen=True, slots=True)
class Patch:
    index: int
    """The number of its chunk."""
    hash: bytes
    """The hash of the chunk after this patch."""
    chunk_bytes: int
    block_bytes: int
    below: tuple[PatchBase, ...]
    """The objects that the patch is applied to: the full chunk, then the packs of the earlier patches."""
    bitmap: bytes
    blocks: bytes
    """An unencrypted envelope with the blocks whose bit is set."""

    @property
    def head(self) -> bytes:
        """The encoded header: everything except the blocks. Patches with equal headers have the same effect."""
        shifts = self.chunk_bytes.bit_length() - 1, self.block_bytes.bit_length() - 1
        below = (_BASE.pack(each.backup_id.encode("ascii"), each.attempt, each.number) for each in self.below)
        return b"".join((_HEAD.pack(self.index, self.hash, *shifts, len(self.below)), *below, self.bitmap))

    @property
    def stored_bytes(self) -> int:
        return _HEAD.size + _BASE.size * len(self.below) + len(self.bitmap) + _LENGTH.size + len(self.blocks)

    @property
    def plain_bytes(self) -> int:
        return int.from_bytes(self.bitmap).bit_count() * self.block_bytes

    def apply(self, envelope: Envelope, padded: npt.NDArray[np.uint8], key: str) -> None:
        """Write the blocks into a chunk that is padded with zeros to the full size. Raises DataCorrupt, Unsupported."""
        if len(padded) != self.chunk_bytes:
            raise DataCorrupt(f"{key}: the patch of chunk {self.index} is for chunks of {self.chunk_bytes} bytes")
        mask = np.unpackbits(np.frombuffer(self.bitmap, np.uint8), bitorder="little") != 0
        plain = envelope.expand(self.blocks, self.plain_bytes, key)
        padded.reshape(-1, self.block_bytes)[mask] = np.frombuffer(plain, np.uint8).reshape(-1, self.block_bytes)


def make_patch(
    envelope: Envelope, index: int, digest: bytes, padded: Buffer, mask: BlockMask, below: Sequence[StoredObject]
) -> Patch:
    """Return a patch with the blocks of `padded` that `mask` selects. `digest` is the hash of the chunk."""
    blocks = np.frombuffer(padded, np.uint8).reshape(len(mask), -1)
    bitmap = np.packbits(mask, bitorder="little").tobytes()
    inner = envelope.compress(blocks[mask].reshape(-1).data)
    return Patch(index, digest, len(padded), blocks.shape[1], tuple(map(PatchBase.of, below)), bitmap, inner)


def encode_pack(envelope: Envelope, patches: Sequence[Patch], key: str) -> Body:
    parts = ((each.head, _LENGTH.pack(len(each.blocks)), each.blocks) for each in patches)
    return envelope.with_hash(b"".join(piece for each in parts for piece in each), key, EnvelopeKind.PATCHES)


def decode_pack(envelope: Envelope, body: bytes, max_bytes: int, key: str) -> dict[int, Patch]:
    """Return the patches by the number of their chunk. `max_bytes` is the chunk size. Raises as `Envelope.decode`."""
    rest = memoryview(envelope.hashed(body, max_bytes, key, EnvelopeKind.PATCHES))
    patches: dict[int, Patch] = {}

    def take(length: int) -> bytes:
        nonlocal rest
        if length > len(rest):
            raise DataCorrupt(f"{key}: a patch ends beyond the end of the pack")
        taken, rest = bytes(rest[:length]), rest[length:]
        return taken

    while rest:
        index, digest, chunk_shift, block_shift, count = _HEAD.unpack(take(_HEAD.size))
        if index in patches or len(patches) == GROUP_CHUNKS or not 1 <= count <= MAX_PATCHES:
            raise DataCorrupt(f"{key}: the patch of chunk {index} is one too many, or is based on {count} objects")
        try:
            sizes = Geometry(1, 1 << chunk_shift, 1, 1 << block_shift)
        except DataCorrupt as error:
            raise DataCorrupt(f"{key}: {error.message}") from error
        below = tuple(_parse_base(take(_BASE.size), key) for _ in range(count))
        bitmap = take(sizes.chunk_blocks // 8)
        blocks = take(_LENGTH.unpack(take(_LENGTH.size))[0])
        if not any(bitmap) or len(blocks) <= HEADER_BYTES:
            raise DataCorrupt(f"{key}: the patch of chunk {index} has no blocks")
        patches[index] = Patch(index, digest, sizes.chunk_bytes, sizes.block_bytes, below, bitmap, blocks)
    return patches


def _parse_base(packed: bytes, key: str) -> PatchBase:
    name, attempt, number = _BASE.unpack(packed)
    backup_id = name.decode("ascii", "replace")
    if not layout.is_backup_id(backup_id) or not attempt:
        raise DataCorrupt(f"{key}: a patch is based on an object that cannot exist")
    return PatchBase(BackupId(backup_id), attempt, number)


OnPrevious = Callable[[Buffer], None]
"""Called with a chunk as it is before its newest patch, padded with zeros. The bytes are unverified, and change later."""


def apply_patches(
    envelope: Envelope, full: Buffer, patches: Sequence[Patch], key: str, on_previous: OnPrevious | None = None
) -> Buffer:
    """Return the chunk `full` with these patches applied, oldest first. The caller verifies its hash."""
    padded = np.zeros(max(patches[0].chunk_bytes, len(full)), np.uint8)
    padded[: len(full)] = np.frombuffer(full, np.uint8)
    for each in patches[:-1]:
        each.apply(envelope, padded, key)
    if on_previous is not None:
        on_previous(padded.data)
    patches[-1].apply(envelope, padded, key)
    return padded[: len(full)].data
