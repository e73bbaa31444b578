"""A site that backs up one volume into a bank with locks, with the real transfer, and the thief of its keys."""

import random
from dataclasses import replace
from datetime import timedelta

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.history.losses import BankHistory
from cinderbank.bank.history.point_in_time import FirstVersionView
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import map_parallel
from cinderbank.bank.store.versions import LockMode, LockRetention
from cinderbank.errors import Forbidden
from cinderbank.facts import ImageFacts
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.pipeline import TransferLimits
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, IMAGE, SITE, VOLUME, backup_transfer
from tests.fakes.glance_images import FakeGlance
from tests.fakes.volumes import read_backup

DAY = timedelta(days=1)
LOCK = LockSetting(LockMode.COMPLIANCE, 30)
KEK = KeyEncryptionKey(bytes(range(32)))
BLOCK = 64


class LockedSite:
    """`options` are those of StoredBank. By default the site's clock is that of a store in memory."""

    def __init__(
        self, store, chunks=6, *, is_encrypted=False, volume_id=VOLUME, part_entries=4, in_flight=1, **options
    ):
        self.store, self.volume_id, self.part_entries, self.in_flight = store, volume_id, part_entries, in_flight
        self.options = {"now": lambda: store.now, "lock": LOCK, "keks": [KEK] * is_encrypted, **options}
        self.rng = random.Random(volume_id)
        self.content = self.rng.randbytes(chunks * CHUNK)
        self.contents = {}
        """Of each backup, oldest first."""

    def bank(self, **options):
        return StoredBank(self.store, SITE, **{**self.options, **options})

    def change(self):
        """One block of a chunk, which becomes a patch, and another chunk as a whole. The first chunk never changes."""
        content, chunks = bytearray(self.content), range(1, len(self.content) // CHUNK)
        patched, replaced = (CHUNK * each for each in self.rng.sample(chunks, 2))
        content[patched + self.rng.randrange(CHUNK)] ^= 1
        content[replaced : replaced + CHUNK] = self.rng.randbytes(CHUNK)
        self.content = bytes(content)

    def new_id(self):
        return layout.ulid(int(self.options["now"]().timestamp() * 1000) << 80 | self.rng.getrandbits(80))

    def transfer(self, backup_id, attempt=1):
        bank, glance, size = self.bank(), FakeGlance(), len(self.content)
        bank.open_session(SITE, backup_id, self.volume_id)
        glance.add(IMAGE, self.content)
        asked = backup_transfer(self.content, attempt)
        source, image = (
            replace(asked.source, id=self.volume_id, name="aged"),
            ImageFacts(id=IMAGE, name="image", status="active"),
        )
        asked = replace(asked, backup_id=backup_id, source=source, image=image, snapshot_at=bank.now())
        geometry, limits = Geometry(size, CHUNK, self.part_entries, BLOCK), TransferLimits(1, self.in_flight, 2)
        run_backup(asked, bank, glance.api(), ProgressMeter(size, lambda _: None), geometry, limits=limits)

    def commit(self, backup_id):
        self.bank().commit(SITE, backup_id, self.volume_id)
        self.contents[backup_id] = self.content
        return backup_id

    def back_up(self):
        self.change()
        self.transfer(backup_id := self.new_id())
        return self.commit(backup_id)

    def days(self, count):
        """For a store in memory. Returns the ids."""
        made = []
        for _ in range(count):
            self.store.now += DAY
            made.append(self.back_up())
        return made

    def read(self, backup_id, **options):
        bank = self.bank(**options)
        return read_backup(bank.store, backup_id, bank.keys)

    def pvc(self, backup_id):
        return BackupReader.open(self.store, SITE, backup_id, self.bank().keys).lock

    def needs(self, backup_id):
        """The keys of all that a backup needs and that exists, found without the code that locks them."""
        reader = BackupReader.open(self.store, SITE, backup_id, self.bank().keys)
        place = SITE, backup_id, self.volume_id
        parts = (layout.index_part(*place, part.attempt, n) for n, part in enumerate(reader.manifest.parts))
        keys = filter(layout.parse_wrapped_key, redundancy.list_names(self.store, "keys/"))
        small = redundancy.both_keys("bank.json", *keys, layout.commit_record(*place), layout.manifest(*place), *parts)
        chunks = (
            each.key for entry in reader.entries() if not entry.is_hole for each in reader.manifest.objects(entry)
        )
        return {*(key for key in small if self.store.head(key) is not None), *chunks}


def lives_of(site):
    history = BankHistory(FirstVersionView(site.store), site.options["keks"])
    return list(history.lives(history.backups()))


def ravage(store, destroy, now):
    """Do all the harm that the keys of this store allow. `destroy` deletes a version, if it can.

    The thief deletes every version, extends what is left, which changes its time in some stores, overwrites each object
    with as many other bytes, and deletes every second one.
    """
    keys = sorted({each.key for each in store.list_versions("")})
    map_parallel(destroy, list(store.list_versions("")))
    left = {each.key: each for each in reversed(list(store.list_versions(""))) if not each.is_marker}

    def hit(number):
        key = keys[number]
        try:
            if (version := left.get(key)) and (lock := store.retention(key, version.id)) and lock.until > now + DAY:
                store.retain(version, LockRetention(lock.mode, lock.until + timedelta(seconds=1)))
            store.put(key, b"?" * (version.size_bytes if version else 9))
            if number % 2:
                store.delete_many([key])
        except Forbidden:
            assert not key.startswith(layout.site_prefix(SITE))

    map_parallel(hit, range(len(keys)))
