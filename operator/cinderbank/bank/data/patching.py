"""Decides what a backup stores of a changed chunk: a patch or all of it, and which older patches it merges. Pure functions.

The patches that one session has stored in a group of chunks are a *layer*. A restore fetches each layer's packs whole, so
the number of layers limits its requests, and the share of patches its bytes. Merged blocks come from the volume: old data
is never downloaded. None of this is a part of the format; docs/adr/0034-patches.md has the measurements.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence, Set
from dataclasses import replace

import numpy as np

from cinderbank.bank.format.block_hashes import BLOCK_HASH_BYTES, Row, hash_blocks
from cinderbank.bank.format.chunk import HASH_BYTES, Envelope
from cinderbank.bank.format.index import MOST_PATCHES, MOST_WIDE_PART_ENTRIES, Geometry, StoredObject
from cinderbank.bank.format.patch import Patch, make_patch
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.store.interface import Buffer

BLOCK_BYTES = 8 << 10
"""The page of PostgreSQL. Smaller blocks double the hashes, and larger ones store three times as much of a database."""
PATCHED_FROM_BYTES = 1 << 20
"""The smallest chunk size that a BackupBank offers."""
LARGEST_PACK_BYTES = 8 << 20
MERGED_BELOW = 0.3
"""A layer is merged if it has at most this share of the size of all newer ones."""


def geometry_for(geometry: Geometry, *, has_patches: bool, block_bytes: int = 0) -> Geometry:
    """Return the geometry of a new backup in a bank with or without patches. `block_bytes` are those of an original."""
    by_default = BLOCK_BYTES if geometry.chunk_bytes >= PATCHED_FROM_BYTES else 0
    block_bytes = (block_bytes or geometry.block_bytes or by_default) if has_patches else 0
    entries = min(geometry.part_entries, MOST_WIDE_PART_ENTRIES) if block_bytes else geometry.part_entries
    return replace(geometry, block_bytes=block_bytes, part_entries=entries)


def pack_bytes(chunk_bytes: int) -> int:
    """Return how many bytes of patches a pack takes. A single patch may be larger, but is never more than half a chunk."""
    return min(chunk_bytes, LARGEST_PACK_BYTES) - HASH_BYTES


def merged_layers(packs: Iterable[StoredObject]) -> set[SessionRef]:
    """Return the layers that a new backup merges into its own, given the packs of one group of its base.

    At least two, so that the group has room again, and an unchanged volume comes to rest after one such night.
    """
    sizes: Counter[SessionRef] = Counter()
    for each in set(packs):
        sizes[each.ref.session] += each.stored_bytes
    if len(sizes) < MOST_PATCHES:
        return set()
    layers, last = sorted(sizes), MOST_PATCHES - 2
    small = (
        at for at in range(last) if sizes[layers[at]] <= MERGED_BELOW * sum(map(sizes.__getitem__, layers[at + 1 :]))
    )
    return set(layers[next(small, last) :])


def patches_kept(packs: Sequence[StoredObject], merged: Set[SessionRef]) -> int:
    """Return how many of a chunk's patches stay: those before the first merged one."""
    return next((at for at, each in enumerate(packs) if each.ref.session in merged), len(packs))


def patch_for(
    envelope: Envelope, index: int, digest: bytes, padded: Buffer, old: Row, below: Sequence[StoredObject]
) -> tuple[Patch, Row] | None:
    """Return the patch that makes this chunk of the objects `below`, and its new row; None if it is to be stored in full.

    `old` describes the base's chunk. `below` are its full chunk and the packs of those of its patches that stay.
    """
    kept, count = len(below) - 1, len(old.layers)
    if kept >= MOST_PATCHES:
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
    return patch, Row(old.key, hashes, np.where(mask, np.uint8(kept + 1), layers).tobytes(), sizes)
