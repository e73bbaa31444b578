"""Wrote the banks of tests/golden/patches: `python -m tests.golden.make_patches DIRECTORY NAME`. Never run it for them again.

`base` has two backups, on whose block hashes a next one can build. Those of `plain` and `encrypted` were made by another
function than that of the format, so they match no block.

In these two, backup 0 is from before the bank had patches. The volume has two groups and a short last chunk.
Backup 10 merges layers, and backups 1, 3 to 8 are deleted.
"""

import random
import sys
from pathlib import Path

from cinderbank.bank.maintenance.gc import GcRules, collect
from tests.fakes.backups import CHUNK, SITE
from tests.fakes.volumes import BACKUPS, database
from tests.golden.make_banks import Story


def make(*, is_encrypted):
    rng = random.Random(1)
    volume = database(rng, 66, is_encrypted=is_encrypted, part_entries=64)
    volume.write(4 * CHUNK, bytes(61 * CHUNK))
    for number in range(12):
        volume.options["patches"] = number > 0
        for index in {number % 4, (number + (number % 3 == 2)) % 4, 65 if number % 4 == 2 else number % 4}:
            volume.write(index * CHUNK + rng.randrange(2800), b"a night " * (16 if number == 2 else 1))
        volume.back_up(number)
    before, after = ({each.ref for objects in volume.objects(number) for each in objects[1:]} for number in (9, 10))
    assert len(before) == 8 > len(after)
    for number in (1, *range(3, 9)):
        volume.bank().delete(SITE, BACKUPS[number])
        del volume.contents[number]
    collect(volume.store, SITE, volume.bank().keys, GcRules(max_delete_percent=100))
    return story_of(volume, is_encrypted=is_encrypted)


def base():
    rng = random.Random(1)
    volume = database(rng, 2)
    for number in range(2):
        volume.scatter(rng, 2)
        volume.back_up(number)
    return story_of(volume, is_encrypted=False)


def story_of(volume, *, is_encrypted):
    story = Story(*[bytes(range(32))] * is_encrypted)
    story.store = volume.store
    story.backups = {(SITE, BACKUPS[number]): content for number, content in volume.contents.items()}
    return story


if __name__ == "__main__":
    folder, name = sys.argv[1:]
    (base() if name == "base" else make(is_encrypted=name == "encrypted")).save(Path(folder) / name)
