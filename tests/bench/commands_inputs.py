"""Makes the disks of part `commands`, and their changes, from a seed."""

import os
import random
from collections.abc import Iterable
from pathlib import Path

from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES
from tests.bench import names
from tests.bench.commands_names import REWRITTEN, SCATTERED
from tests.bench.path import pieces

MIB = 1 << 20
BLOCK_BYTES = 4096
CLONE_OWN_MIB = 4


def write_disk(disk: Path, size_mib: int, seed: int) -> None:
    """Half of the data is random and half is text. No piece comes twice."""
    disk.parent.mkdir(exist_ok=True)
    with open(disk, "wb") as file:
        file.writelines(pieces(names.HALF_COMPRESSIBLE, size_mib, seed))


def change(disk: Path, day: str, seed: int) -> None:
    """Write the changes of this day, if it has any."""
    chance = random.Random(f"{seed} {day}")
    chunks = range(0, disk.stat().st_size, DEFAULT_CHUNK_BYTES)
    if day == REWRITTEN:
        _overwrite(disk, chance.sample(chunks, max(1, len(chunks) // 100)), DEFAULT_CHUNK_BYTES, chance)
    elif day == SCATTERED:
        chosen = chance.sample(chunks, len(chunks) // 2)
        offsets = [chunk + chance.randrange(0, DEFAULT_CHUNK_BYTES, BLOCK_BYTES) for chunk in chosen]
        _overwrite(disk, offsets, BLOCK_BYTES, chance)


def personalize(clone: Path, number: int, seed: int) -> None:
    """Give a clone data of its own, in scattered pieces of 1 MiB."""
    chance = random.Random(f"{seed} clone {number}")
    _overwrite(clone, chance.sample(range(0, clone.stat().st_size, MIB), CLONE_OWN_MIB), MIB, chance)


def _overwrite(disk: Path, offsets: Iterable[int], length_bytes: int, chance: random.Random) -> None:
    with open(disk, "r+b") as file:
        for offset in offsets:
            os.pwrite(file.fileno(), chance.randbytes(length_bytes), offset)
