"""Wrote the banks in tests/golden/families: `python -m tests.golden.make_families DIRECTORY`. Never run it for that again.

Each has three volumes, of which each is a clone of the one before, and a volume without relatives. The first backup of
the first volume is deleted, and all three still need its chunks.
"""

import sys
from pathlib import Path

from tests.fakes.locked_site import KEK
from tests.fakes.relatives import Relatives
from tests.golden.make_banks import Story


def make(*, is_encrypted, has_patches=True):
    bank = Relatives(options={"keks": [KEK] * is_encrypted, "patches": has_patches})
    first = bank.back_up(0, "abcd")
    bank.back_up(0, "abce")
    bank.back_up(1, "aBcx", like=0)
    bank.back_up(2, "aByx", like=1)
    bank.back_up(3, "z")
    bank.delete(first)
    return bank


if __name__ == "__main__":
    for name in ("plain", "encrypted"):
        story = Story(*[bytes(range(32))] * (name == "encrypted"))
        made = make(is_encrypted=name == "encrypted")
        story.store = made.store
        story.backups = {key.session: content for key, content in made.contents.items()}
        story.save(Path(sys.argv[1]) / name)
