"""Writes the banks of tests/golden/<release> with the code of that release.

    git archive RELEASE | tar x -C TREE
    PYTHONPATH=TREE/operator:TREE python TREE/tests/golden/make_banks.py tests/golden/RELEASE

Since version 0.3.0, `patches`, `encrypted-patches` and `locks` are beside them: what TREE's own make_patches.py and
make_locks.py write. Version 0.4.0 adds `stamps` (make_stamps.py) and `directory` (make_directory.py),
and version 0.5.0 adds `cluster` (make_cluster.py).

It is run once for each release. A bank that is written again would prove nothing about the old one.
"""

import base64
import hashlib
import json
import sys
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.maintenance.gc import collect
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.pipeline import ProgressMeter
from tests.fakes.backups import CHUNK, IMAGE, READER, SITE, VOLUME, backup_transfer, bank_on, rotate_kek
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import Crash, MemoryStore

OTHER_SITE = "site-b"
DRILL = "dddddddd-2222-4333-8444-555555555555"
# Public, and of no other bank.
REMOVED_KEY, KEY = (hashlib.sha256(text).digest() for text in (b"a removed key", b"the key of the golden bank"))


def meter(size_bytes):
    return ProgressMeter(size_bytes, lambda progress: None)


def numbered(number):
    return f"01KAPZ5J3VQ6Z0C4M8T2R7W9{number:02}"


def content(letters):
    """One chunk for each letter; `0` is a hole."""
    return b"".join((b"\0" if each == "0" else each.encode()) * CHUNK for each in letters)


class Story:
    def __init__(self, *keys):
        self.store, self.keys, self.backups = MemoryStore(), keys, {}

    def bank(self, site=SITE):
        return bank_on(self.store, site, keks=[KeyEncryptionKey(each) for each in self.keys])

    def write(self, number, letters, site=SITE):
        data, glance, bank = content(letters), FakeGlance(), self.bank(site)
        glance.add(IMAGE, data, "sha512")
        bank.open_session(site, numbered(number), VOLUME)
        transfer = replace(backup_transfer(data), site=site, backup_id=numbered(number))
        geometry = Geometry(len(data), CHUNK, 8)
        run_backup(transfer, bank, glance.api(), meter(len(data)), geometry)

    def back_up(self, number, letters, site=SITE):
        self.write(number, letters, site)
        self.bank(site).commit(site, numbered(number), VOLUME)
        self.backups[site, numbered(number)] = content(letters)

    def copy(self, source, number, site):
        data = self.backups[site, numbered(number)] = source.backups[site, numbered(number)]
        transfer = CopyTransfer(site, numbered(number), numbered(number), len(data))
        run_copy(transfer, source.bank(site), self.bank(site), meter(len(data)))

    def delete(self, number):
        del self.backups[SITE, numbered(number)]
        self.bank().delete(SITE, numbered(number))

    def die_before(self, verb, part, work, *arguments):
        def watch(count, this_verb, key):
            if this_verb == verb and part in key:
                raise Crash

        self.store.before_request = watch
        with suppress(Crash):
            work(*arguments)
        self.store.before_request = lambda count, verb, key: None

    def check(self):
        Checker(self.bank(), CheckPlan(Level.FULL), on_verdict=lambda verdict: None).run()

    def replace_key(self, new):
        rotate_kek(self.bank().keys, KeyEncryptionKey(self.keys[0]).id, KeyEncryptionKey(new))
        self.keys = (new,)

    def drill_differs(self, number):
        self.bank().report_difference(SITE, numbered(number), VOLUME, DRILL)

    def save(self, folder):
        folder.mkdir(parents=True)
        for key, body in self.store.objects.items():
            (folder / "bank" / key).parent.mkdir(parents=True, exist_ok=True)
            (folder / "bank" / key).write_bytes(body)
        rows = [
            {"site": site, "id": backup_id, "size_bytes": len(data), "sha512": hashlib.sha512(data).hexdigest()}
            for (site, backup_id), data in sorted(self.backups.items())
        ]
        (folder / "expected.json").write_text(json.dumps(rows, indent=2) + "\n")
        for key in self.keys:
            (folder / "test-only.key").write_bytes(base64.b64encode(key) + b"\n")


def deletion():
    """Three plain backups. The first is deleted, and the others still need some of its chunks."""
    story = Story()
    for number, letters in enumerate(("ab0c", "ab0d", "ae0d"), 1):
        story.back_up(number, letters)
    story.delete(1)
    return story


def history():
    """An encrypted bank with all that a release can leave behind."""
    story, elsewhere = Story(REMOVED_KEY), Story(KEY)
    story.back_up(1, "ab0c")
    story.back_up(2, "ab0d")
    story.replace_key(KEY)
    story.back_up(3, "ae0d")
    # A session that a garbage collection has ended, and one that its operator has discarded.
    story.die_before("PUT", "/manifest", story.write, 4, "ae0f")
    story.store.now += timedelta(days=2)
    assert collect(story.store, SITE, story.bank().keys).broken_sessions == 1
    story.die_before("PUT", "/manifest", story.write, 5, "ae0g")
    story.bank().discard(SITE, numbered(5))
    story.back_up(6, "ae0h")
    # A copy of a backup of another site.
    elsewhere.back_up(8, "x0y", OTHER_SITE)
    story.copy(elsewhere, 8, OTHER_SITE)
    # Reports of a chunk that is back since, and of a drill.
    chunk = layout.chunk(SITE, numbered(6), 1, 3)
    body = story.store.objects.pop(chunk)
    story.check()
    story.store.objects[chunk] = body
    story.drill_differs(3)
    # A complete deletion, and one that ends after its tombstone.
    story.delete(1)
    story.die_before("DELETE", "", story.delete, 2)
    # A writer that has reused chunks, and a reader, both of which have died.
    story.die_before("PUT", "/manifest", story.write, 7, "ai0h")
    story.bank(OTHER_SITE).pin(SITE, numbered(3), READER)
    return story


if __name__ == "__main__":
    for make in (deletion, history):
        make().save(Path(sys.argv[1]) / make.__name__)
