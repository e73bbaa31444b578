"""Backs up related volumes with the real pipeline and change tracking, into a store in memory."""

import random
from dataclasses import dataclass, field, replace
from itertools import count
from uuid import UUID

from cinderbank.bank import layout
from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.stamps import stamp_of
from cinderbank.bank.data.writer import delete_journal
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.metadata import state
from cinderbank.lineage import Kinship
from cinderbank.transfer.change_tracking import ChangeTracker
from cinderbank.transfer.pipeline import BackupAttempt, TransferLimits
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, SITE, bank_on, describe
from tests.fakes.object_store import MemoryStore


def volume(number):
    return str(UUID(int=number + 1 << 96 | number, version=4))


def content_of(letters):
    """A chunk of noise for each letter. A capital letter differs from the small one in one byte, which gives a patch."""
    return b"".join(each.encode() + random.Random(each.lower()).randbytes(CHUNK - 1) for each in letters)


def link_keys(store):
    return sorted(key for key, body in store.objects.items() if "/rolls/" in key and b'"linked"' in body)


@dataclass
class Relatives:
    """`options` are those of StoredBank."""

    store: MemoryStore = field(default_factory=MemoryStore)
    options: dict = field(default_factory=dict)
    contents: dict = field(default_factory=dict)
    """Of each backup that exists, by its key."""
    _numbers: count = field(default_factory=count)

    def bank(self, site=SITE):
        return bank_on(self.store, site, **{"now": lambda: self.store.now, "families": True, **self.options})

    def back_up(self, number, letters, *, like=None, site=SITE, stamps=None, **about):
        """Back up the volume of this number, which is a clone of the volume `like`. `about` is for its description."""
        bank, content = self.bank(site), content_of(letters)
        backup_id = layout.ulid(int(self.store.now.timestamp() * 1000) << 80 | next(self._numbers))
        key = CommitKey(site, backup_id, volume(number))
        backup = describe(content, 0, backup_id)
        backup = replace(backup, site=site, volume_id=key.volume_id, snapshot_at=self.store.now, **about)
        kinship = Kinship.of(key.volume_id, backup.tags, backup.volume_metadata, backup.image_metadata)
        cloned_from = "" if like is None else volume(like)
        bank.open_session(*key, find_kinship=lambda: replace(kinship, cloned_from=cloned_from))

        intent, keys = state.read_intent(self.store, *key.session), bank.writing_keys()
        geometry = geometry_for(Geometry(len(content), CHUNK, 3, 64), has_patches=bank.has_patches)
        meter = ProgressMeter(len(content), lambda _: None)
        source = backup_id, None, None
        attempt = BackupAttempt(bank, backup, source, 1, intent, geometry, keys, meter, TransferLimits(1, 1, 4))
        tracker = ChangeTracker(
            attempt, geometry, keys, lambda index: content_of(letters[index]), reads_everything=False
        )
        attempt.finish(SourceHash(), None, None, None, tracker.store(map(stamp_of, stamps or letters)))
        delete_journal(self.store, key.session)
        bank.commit(*key)
        self.contents[key] = content
        return key

    def reader(self, key):
        return BackupReader.open(self.store, *key.session, self.bank().keys, key.volume_id)

    def base_of(self, key):
        return self.reader(key).manifest.description.base_id

    def delete(self, *keys):
        for key in keys:
            while not self.bank(key.site).delete(*key.session):
                pass
            del self.contents[key]

    def collect(self):
        """Returns why chunks were kept."""
        report = collect(self.store, SITE, self.bank().keys, GcRules(max_delete_percent=100))
        assert report.refusal is None
        return [each.message for each in report.kept]

    def defects(self, *, mends=False):
        return [each.kind for each in Repair(self.store, self.bank().keys, self.store.now, mends=mends).run()]

    def lose_links(self):
        assert self.store.delete_many(link_keys(self.store)) == []

    def assert_intact(self):
        for key, content in self.contents.items():
            reader = self.reader(key)
            assert b"".join(bytes(reader.read_chunk(entry)) for entry in reader.entries()) == content, key

    def unneeded_chunks(self):
        stored = {key for key in self.store.objects if "/chunks/" in key}
        for reader in map(self.reader, self.contents):
            for entry in reader.entries():
                stored -= {each.key for each in reader.manifest.objects(entry)}
                if entry.hashes:
                    stored.discard(reader.manifest.resolved(entry.hashes).key)
        return stored
