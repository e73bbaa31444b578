"""Decides what a backup stores of a changed chunk: a patch or all of it, and which older patches it merges. Pure functions.

The patches that one session has stored in a group of chunks are a *layer*. A restore fetches each layer's packs in
full, so the number of layers limits its requests, and the share of patches its bytes. Merged blocks come from the
volume: old data is never downloaded. None of this is part of the format. See docs/adr/0034-patches.md.
"""

from collections import Counter
from collections.abc import Iterable, Sequence, Set
from dataclasses import replace

from cinderbank.bank.format.block_hashes import BLOCK_HASH_BYTES, BlockHashes, hash_blocks
from cinderbank.bank.format.chunk import HASH_BYTES, Envelope
from cinderbank.bank.format.index import MAX_PATCHES, MAX_WIDE_PART_ENTRIES, Geometry, StoredObject
from cinderbank.bank.format.patch import Patch, make_patch
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.lazy_numpy import np
from cinderbank.bank.store.interface import Buffer

BLOCK_BYTES = 8 << 10
"""PostgreSQL's page size. Smaller blocks double the hashes; larger ones store three times as much of a database."""
MIN_PATCHED_CHUNK_BYTES = 1 << 20
"""The smallest chunk size that a BackupBank offers."""
MAX_PACK_BYTES = 8 << 20
MAX_MERGED_SHARE = 0.3
"""A layer is merged if it has at most this share of the size of all newer ones."""


def geometry_for(geometry: Geometry, *, has_patches: bool, block_bytes: int = 0) -> Geometry:
    """Return the geometry of a new backup. For a copy, `block_bytes` is the block size of the original."""
    by_default = BLOCK_BYTES if geometry.chunk_bytes >= MIN_PATCHED_CHUNK_BYTES else 0
    block_bytes = (block_bytes or geometry.block_bytes or by_default) if has_patches else 0
    entries = min(geometry.part_entries, MAX_WIDE_PART_ENTRIES) if block_bytes else geometry.part_entries
    return replace(geometry, block_bytes=block_bytes, part_entries=entries)


def max_pack_bytes(chunk_bytes: int) -> int:
    """Return how many bytes of patches fit into a pack. A single patch may be larger, up to half a chunk."""
    return min(chunk_bytes, MAX_PACK_BYTES) - HASH_BYTES


def layers_to_merge(packs: Iterable[StoredObject]) -> set[SessionRef]:
    """Return the layers that a new backup merges into its own, given the packs of one group of its base.

    A full group merges at least two, so that it has a free layer again and an unchanged volume merges only once.
    """
    sizes: Counter[SessionRef] = Counter()
    for each in set(packs):
        sizes[each.ref.session] += each.stored_bytes
    if len(sizes) < MAX_PATCHES:
        return set()
    layers, last = sorted(sizes), MAX_PATCHES - 2
    small = (
        at
        for at in range(last)
        if sizes[layers[at]] <= MAX_MERGED_SHARE * sum(map(sizes.__getitem__, layers[at + 1 :]))
    )
    return set(layers[next(small, last) :])


def count_kept_patches(packs: Sequence[StoredObject], merged: Set[SessionRef]) -> int:
    """Return the number of a chunk's patches that come before the first merged one."""
    return next((at for at, each in enumerate(packs) if each.ref.session in merged), len(packs))


def patch_for(
    envelope: Envelope, index: int, digest: bytes, padded: Buffer, old: BlockHashes, below: Sequence[StoredObject]
) -> tuple[Patch, BlockHashes] | None:
    """Return a patch for the changed chunk `padded` and its new block hashes, or None to store the chunk in full. `old`
    has the block hashes of the base's chunk. `below` is its full object, then the packs of its kept patches."""
    kept, count = len(below) - 1, len(old.layers)
    if kept >= MAX_PATCHES:
        return None
    hashes = hash_blocks(old.key, padded, len(padded) // count)
    before, now = (np.frombuffer(each, np.uint8).reshape(count, BLOCK_HASH_BYTES) for each in (old.hashes, hashes))
    layers = np.frombuffer(old.layers, np.uint8)
    mask = (before != now).any(axis=1) | (layers > kept)
    # Zeros compress to nothing, so the sizes alone would keep the old data of a trimmed chunk.
    if not 0 < mask.sum() <= count // 2:
        return None
    patch = make_patch(envelope, index, digest, padded, mask, below)
    sizes = (*old.patch_bytes[:kept], patch.stored_bytes)
    if 2 * sum(sizes) > below[0].stored_bytes:
        return None
    return patch, BlockHashes(old.key, hashes, np.where(mask, np.uint8(kept + 1), layers).tobytes(), sizes)
