"""Keeps the blocks of a disk that changed on each day, so that every tool and every run gets the same bytes."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import numpy as np
import zstandard
from numpy.typing import NDArray

DISK_BYTES = 1 << 30
BLOCK_BYTES = 4096
WORDS = BLOCK_BYTES // 8
BLOCKS_AT_ONCE = 1024


class Changes(NamedTuple):
    """Of one day."""

    numbers: NDArray[np.int64]
    blocks: NDArray[np.uint64]
    """One row for each number."""

    def pieces(self) -> Iterator[tuple[int, bytes]]:
        """The offset and the bytes of each run of adjacent blocks. Long runs are split."""
        begins = np.flatnonzero((np.diff(self.numbers, prepend=-2) != 1) | (self.numbers % BLOCKS_AT_ONCE == 0))
        for begin, end in zip(begins, [*begins[1:], len(self.numbers)], strict=False):
            yield int(self.numbers[begin]) * BLOCK_BYTES, self.blocks[begin:end].tobytes()

    def write(self, disk: Path) -> None:
        with open(disk, "r+b") as file:
            for offset, data in self.pieces():
                file.seek(offset)
                file.write(data)
            file.flush()
            os.fsync(file.fileno())


class Recorder:
    """Compares a disk with what it was at the last `note`; at first with zeros."""

    def __init__(self, disk: Path, folder: Path) -> None:
        self._folder = folder
        self._now = np.asarray(np.memmap(disk, np.uint64, "r")).reshape(-1, WORDS)
        self._before = np.zeros(self._now.shape, np.uint64)

    def note(self, day: int) -> None:
        numbers = []
        with zstandard.open(self._folder / f"{day}.zst", "wb", zstandard.ZstdCompressor(level=1)) as file:
            for first in range(0, len(self._now), BLOCKS_AT_ONCE):
                piece = slice(first, first + BLOCKS_AT_ONCE)
                changed = first + np.flatnonzero((self._now[piece] != self._before[piece]).any(axis=1))
                self._before[changed] = blocks = self._now[changed]
                file.write(blocks.tobytes())
                numbers.append(changed)
        np.save(self._folder / f"{day}.npy", np.concatenate(numbers))


def changes(folder: Path, day: int) -> Changes:
    with zstandard.open(folder / f"{day}.zst", "rb") as file:
        blocks = np.frombuffer(file.read(), np.uint64).reshape(-1, WORDS)
    return Changes(np.load(folder / f"{day}.npy"), blocks)
