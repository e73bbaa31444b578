"""Runs the real bank code of two sites in random order, one request at a time."""

import random
from contextlib import suppress
from datetime import timedelta
from itertools import count

from cinderbank.bank import layout
from cinderbank.bank.format.records import BaseRef
from cinderbank.bank.metadata import state
from cinderbank.errors import BrokenInvariant, DataCorrupt, SourceGone, Unavailable
from cinderbank.facts import BackupId, VolumeId
from tests.crash.bank.actors import (
    SITES,
    Invariant,
    changed_a_little,
    committed_backups,
    content_of,
    eight_layers,
    new_id,
    restore,
    run_gc,
    write,
)
from tests.crash.bank.patched import BLOCK
from tests.crash.bank.scheduler import Actor, Scheduler, SteppedStore
from tests.fakes.backups import VOLUME, bank_on
from tests.fakes.object_store import MemoryStore
from tests.fakes.relatives import link_keys, volume

STEPS = 3000
MAX_ACTORS = 7


class Interleaving:
    """One schedule, the same for the same seed."""

    def __init__(
        self, seed: int, sites: tuple[str, ...] = SITES, *, has_faults: bool = True, has_patches: bool = False
    ) -> None:
        """Without faults nobody is killed, no request is late, and no time passes. With patches the bank begins with
        eight layers, and one writer in eight has patches turned off."""
        self.has_patches = has_patches
        self.has_faults = has_faults
        self.kept: list[str] = []
        self.sites = sites
        self.store = MemoryStore()
        self.scheduler = Scheduler(self.store, seed, page_rows=random.Random(seed).choice((2, 5, 9)))
        self.scheduler.late_percent = 2 * has_faults
        self.invariant = Invariant(self.store)
        self.chance = self.scheduler.chance
        self.collected = 0
        self._sessions: list[tuple[str, BackupId, bytes]] = []
        self._attempts = count(2)
        for key, body in eight_layers(sites[0]).items() if has_patches else ():
            self.store.put(key, body)
        bank_on(self.store).open()

    def run(self, steps: int = STEPS, backups: int = 0) -> None:
        """Takes up to three times as many steps while fewer than `backups` are completed."""
        try:
            for step in range(3 * steps):
                if step >= steps and len(self.invariant.completed) >= backups:
                    break
                self._step()
                self.invariant.check()
        finally:
            self.scheduler.close()

    def _volume_of(self, backup_id: BackupId) -> VolumeId:
        return VOLUME

    def _step(self) -> None:
        chance, living = self.chance, self.scheduler.living()
        if len(living) < MAX_ACTORS and chance.random() < 0.02:
            self._start()
            return
        if chance.random() < 0.003 and self.has_faults:
            self._let_time_pass()
        if self.scheduler.late and chance.random() < 0.02:
            self.scheduler.late.pop(chance.randrange(len(self.scheduler.late)))()
        if not living:
            return
        if chance.random() < 0.01:
            chance.choice(living).speed = chance.choice((1.0, 0.3, 0.02))
        actor = chance.choices(living, [a.speed for a in living])[0]
        if chance.random() < 0.002 and self.has_faults:
            self.scheduler.kill(actor)
        else:
            self.scheduler.step(actor)
            self._ended(actor)

    def _let_time_pass(self) -> None:
        """After a day whoever did not beat is taken for dead; after a month what he left is freed."""
        hours = self.chance.choice((1, 30, 30, 31 * 24))
        if hours > 30:
            # No request is under way for so long.
            while self.scheduler.late:
                self.scheduler.late.pop()()
            # And nobody tries a session again whose tombstone may be gone.
            self._sessions.clear()
        self.store.now += timedelta(hours=hours)

    def _ended(self, actor: Actor) -> None:
        if actor.done and actor.error is not None:
            assert isinstance(actor.error, SourceGone | Unavailable), repr(actor.error)

    def _start(self) -> None:
        chance, site = self.chance, self.chance.choice(self.sites)
        backups = committed_backups(self.store)
        kinds = ("again", "deleter", "discarder", "gc", "gc", "gc", "reader")
        kind = chance.choice(("writer",) * 4 + kinds)
        speed = chance.choice((1.0, 1.0, 0.3, 0.05))
        if kind == "writer":
            refs = [BaseRef(*key) for key in backups if key.site == site]
            bases = tuple(chance.sample(refs, min(len(refs), chance.randint(0, 2))))
            content_for = changed_a_little if self.has_patches else content_of
            self._write(site, new_id(chance), content_for(chance), bases, 1, speed)
        elif kind == "again" and self._sessions:
            # Each run has a new number (W3). Two runs can store different objects, as when a base is deleted between them.
            self._write(*chance.choice(self._sessions), (), next(self._attempts), speed)
        elif kind == "discarder" and self._sessions and self.has_faults:
            owner, backup_id, _ = chance.choice(self._sessions)
            self.scheduler.start(kind, lambda store: self._discard(store, owner, backup_id), speed)
        elif kind == "gc":
            self.scheduler.start("gc", lambda store: self._collect(store, site), speed)
        elif kind in ("deleter", "reader") and backups:
            key = chance.choice(backups)
            if kind == "deleter":
                self.scheduler.start(kind, lambda store: self._delete(store, key), speed)
            else:
                self.scheduler.start(kind, lambda store: self._restore(store, site, key), speed)

    def _write(
        self, site: str, backup_id: BackupId, content: bytes, bases: tuple[BaseRef, ...], attempt: int, speed: float
    ) -> None:
        self._sessions.append((site, backup_id, content))
        block_bytes = BLOCK if self.has_patches and self.chance.randrange(8) else 0

        def work(store: SteppedStore) -> None:
            try:
                write(store, site, backup_id, content, bases, attempt, block_bytes, self._volume_of(backup_id))
            except DataCorrupt:
                # What it wrote went under its hands: only a session that is over may say so. A late writer can
                # bring the intent back, but not take the tombstone away.
                has_intent = layout.intent(site, backup_id) in self.store.objects
                assert not has_intent or state.has_tombstone(self.store, site, backup_id)
                return
            self.invariant.completed.add(layout.CommitKey(site, backup_id, self._volume_of(backup_id)))

        self.scheduler.start("writer", work, speed)

    def _delete(self, store: SteppedStore, key: layout.CommitKey) -> None:
        self.invariant.deleted.add(key)
        bank = bank_on(store, key.site)
        while not bank.delete(*key.session):
            pass

    def _discard(self, store: SteppedStore, site: str, backup_id: BackupId) -> None:
        """Of a session whose process is taken for dead, and may commit it all the same."""
        bank = bank_on(store, site)
        with suppress(BrokenInvariant):
            if not bank.observe(site, backup_id).committed:
                self.invariant.deleted.add(layout.CommitKey(site, backup_id, self._volume_of(backup_id)))
                while not bank.discard(site, backup_id):
                    pass

    def _restore(self, store: SteppedStore, site: str, key: layout.CommitKey) -> None:
        restore(store, self.store, site, key)

    def _collect(self, store: SteppedStore, site: str) -> None:
        report = run_gc(store, site)
        assert report.refusal is None or report.refusal.retryable, report.refusal
        self.collected += report.freed_objects
        self.kept += [each.message for each in report.kept]


class FamilyInterleaving(Interleaving):
    """One site with three volumes, whose backups take any base. Some are deleted in batches."""

    def __init__(self, seed: int, *, loses_links: bool) -> None:
        super().__init__(seed, SITES[:1])
        self._loses_links = loses_links

    def _volume_of(self, backup_id: BackupId) -> VolumeId:
        return volume(layout.CROCKFORD.index(backup_id[-1]) % 3)

    def _step(self) -> None:
        if self._loses_links and self.chance.random() < 0.005:
            self.store.delete_many(link_keys(self.store))
        super()._step()

    def _delete(self, store: SteppedStore, key: layout.CommitKey) -> None:
        batch = sorted({key, *committed_backups(self.store)[:1]})
        self.invariant.deleted.update(batch)
        bank_on(store, key.site).delete_all(batch, lambda backup_id: None)
