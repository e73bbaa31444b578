"""Runs the model in an order that a test chooses: an actor continues up to a given request."""

import random
from collections.abc import Callable

from tests.model.actors import Actor, reader, writer
from tests.model.copying import repairer
from tests.model.deletion import delete, delete_all, discard
from tests.model.gc import Gc
from tests.model.place import ModelLocation
from tests.model.protocol import Protocol
from tests.model.settling import gc_at
from tests.model.store import Key, ModelStore, Request, volume_of


class Player:
    """An actor and the request that it is about to send."""

    def __init__(self, actor: Actor, after_step: Callable[[], None]) -> None:
        self._actor = actor
        self._after_step = after_step
        self.next: Request | None = next(actor, None)

    def step(self) -> None:
        self.next = next(self._actor, None)
        self._after_step()

    def until(self, verb: str, kind: str, session: int | None = None) -> Player:
        """Stop in front of the next such request; it MUST come."""
        while True:
            assert self.next is not None, f"it ended without {verb} {kind} {session}"
            if (self.next.verb, self.next.kind) == (verb, kind) and session in (None, self.next.session):
                return self
            self.step()

    def finish(self) -> None:
        while self.next is not None:
            self.step()


class DirectedModel:
    """A store without surprises, and actors on it; every step is checked (Violation)."""

    def __init__(self, protocol: Protocol, kind: type[ModelStore] = ModelStore, *, has_families=False, seed=0) -> None:
        self.place = ModelLocation(kind(random.Random(seed), loses_answers=False), protocol, has_families=has_families)

    def play(self, actor: Actor) -> Player:
        return Player(actor, self.place.check)

    def writer(self, session: int, *bases: int, attempt: int = 1) -> Player:
        """It reuses all that a base offers for reuse when that is little."""
        self.place.own.add(session)
        return self.play(writer(self.place, session, bases, attempt))

    def gc(self, breaks_percent: int = 0) -> Player:
        """Reads one key a page."""
        return self.play(gc_at(self.place, breaks_percent, page_rows=1).run())

    def reader(self, session: int, backup: int) -> Player:
        return self.play(reader(self.place, session, backup))

    def discarding(self, session: int) -> Player:
        return self.play(discard(self.place, session, rows=1))

    def repair(self) -> None:
        self.play(repairer(self.place)).finish()

    def deletion(self, session: int) -> Player:
        return self.play(delete(self.place, session, rows=1))

    def batch(self, *sessions: int) -> Player:
        return self.play(delete_all(self.place, list(sessions), rows=1))

    def lose_links(self) -> None:
        for key in [key for key in self.place.store.objects if key.kind.startswith("link")]:
            self.place.store.delete(key)

    def back_up(self, session: int, *bases: int) -> None:
        self.writer(session, *bases).finish()

    def delete(self, session: int) -> None:
        self.deletion(session).finish()
        if not self.place.protocol.deletion_frees_nothing:
            # D4 follows the rules of a garbage collection that trusts its listings.
            self.play(Gc(self.place).free(volume_of(session))).finish()

    def discard(self, session: int) -> None:
        self.discarding(session).finish()

    def collect(self, breaks_percent: int = 0) -> None:
        self.gc(breaks_percent).finish()

    def half_copy(self, *sessions: int) -> DirectedModel:
        """Another place, to which only the objects of these sessions have been copied, with deletion records and links."""
        copy = DirectedModel(self.place.protocol, has_families=self.place.has_families)
        copy.place.original = self.place
        for key, value in self.place.store.objects.items():
            if key.session in sessions or key.kind.startswith(("roll", "link")):
                copy.place.store.put(key, value)
        return copy

    def lose(self, kind: str, session: int) -> None:
        self.place.lost.add(Key(kind, session))
        self.place.store.delete(Key(kind, session))

    def is_backup(self, session: int) -> bool:
        return session in self.place.backups()
