"""Wrote the bank tests/golden/stamps/encrypted: `python -m tests.golden.make_stamps DIRECTORY`. Never run it for that again.

It has three backups of a volume with holes, each with two parts of stamps.
"""

import sys
from pathlib import Path

from tests.fakes.backups import CHUNK
from tests.fakes.locked_site import KEK
from tests.fakes.stamped_volume import stamped
from tests.golden.make_patches import story_of


def make(*, is_encrypted, has_patches):
    volume = stamped("xx..x", block_bytes=64, options={"keks": [KEK] * is_encrypted, "patches": has_patches})
    for number in range(3):
        volume.write(CHUNK + 100 * number, b"changed")
        volume.back_up(number)
    return volume


if __name__ == "__main__":
    story_of(make(is_encrypted=True, has_patches=True), is_encrypted=True).save(Path(sys.argv[1]))
