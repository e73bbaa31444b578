"""Wrote the bank of tests/golden/locks: `python -m tests.golden.make_locks DIRECTORY`. Never run it for that again.

Its first backup is from before the bank had `lock`. The next two are in different generations.
"""

import sys
from pathlib import Path

from tests.fakes.backups import SITE
from tests.fakes.locked_site import DAY, LOCK, LockedSite
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.golden.make_banks import Story

if __name__ == "__main__":
    site, story = LockedSite(VersionedMemoryStore(), chunks=3), Story()
    for lock in (None, LOCK, LOCK):
        site.options["lock"] = lock
        site.store.now += 10 * DAY
        site.back_up()
    story.store, story.backups = site.store, {(SITE, each): content for each, content in site.contents.items()}
    story.save(Path(sys.argv[1]) / "claims")
