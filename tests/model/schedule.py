"""Chooses at random who continues, pauses or dies, which request arrives late, and what is copied or lost."""

import random
from dataclasses import dataclass

from tests.model.actors import Actor, reader, writer
from tests.model.copying import copier, repairer
from tests.model.deletion import delete, delete_all, discard
from tests.model.place import ModelLocation, Violation
from tests.model.protocol import PROTOCOL, Protocol
from tests.model.replicas import MAX_LAG_DAYS, REPLICAS, ReplicatedStore
from tests.model.settling import SETTLING_DAYS, gc_at
from tests.model.store import THIRD_VOLUME, Key, ModelStore, volume_of

STEPS = 600
MAX_ACTORS = 7
PACES = (1.0, 1.0, 0.3, 0.05)
"""How often an actor is called; the slowest is frozen for about a run."""
LONGEST_COPY_DAYS = 25
KINDS = (*["writer"] * 3, "again", "delete", "discard", "collect", "collect", "reader", "repair")
LOST_KINDS = ("intent", "tomb", "chunk")
"""What lies once. Manifests, commit records and deletion records lie twice."""


@dataclass
class Process:
    actor: Actor
    speed: float
    kind: str
    session: int | None = None
    """Of a writer."""


class Schedule:
    """One run of the model, the same for the same seed and rules. One in four has patches."""

    final_collections = 2
    kinds = KINDS

    def __init__(self, seed: int, protocol: Protocol = PROTOCOL, *, longest_copy_days: int = LONGEST_COPY_DAYS) -> None:
        self._chance = random.Random(seed)
        self.story = self._chance.choice(("one place", "one place", "a loss", "a copy", "brought back"))
        self.places = [ModelLocation(ModelStore(self._chance), protocol)]
        if self.story in ("a copy", "brought back"):
            self.places.append(ModelLocation(ModelStore(self._chance), protocol))
        for place in self.places:
            place.has_patches, place.patching = seed % 4 == 2, random.Random(seed)
        self._processes: list[Process] = []
        self._copying_days = 0
        self._attempts = 1
        self._longest_copy_days = longest_copy_days
        self._copy_from = self._chance.randrange(STEPS // 8, STEPS // 2)

    @property
    def home(self) -> ModelLocation:
        return self.places[0]

    def run(self, steps: int = STEPS) -> int:
        """How many backups were Completed; raises Violation."""
        for step in range(steps):
            if step == self._copy_from:
                self._happen()
            dice = self._chance.random() if self._processes else 0
            if dice < 0.12:
                self._surprise(dice / 0.12)
            self._step()
            self.check()
        self._come_to_rest()
        return sum(len(place.completed) for place in self.places)

    def check(self) -> None:
        for place in self.places:
            if place.store.changed:
                for each in self.places:
                    each.store.changed = False
                    each.check()
                return

    def _surprise(self, dice: float) -> None:
        if dice < 0.6:
            if len(self._processes) < MAX_ACTORS:
                self._begin(self._chance.choice(self.places))
        elif dice < 0.75:
            if self._processes:
                self._chance.choice(self._processes).speed = self._chance.choice((1.0, 0.3, 0.02))
        elif dice < 0.9:
            late = self._chance.choice(self.places).store.late
            if late:
                late.pop(self._chance.randrange(len(late)))()
        else:
            self._pass_days(31 if dice > 0.98 else 1)

    def _pass_days(self, days: int) -> None:
        if self._is_copying():
            if self._copying_days + days > self._longest_copy_days:
                return
            self._copying_days += days
        for place in self.places:
            place.store.day += days
            while days > 1 and place.store.late:
                # No request is under way for a month.
                place.store.late.pop()()

    def _happen(self) -> None:
        if self.story == "a copy":
            self._copy(self.home, self.places[1])
        elif self.story == "brought back":
            self._bring_back()
        elif self.story == "a loss":
            self._lose()

    def _copy(self, source: ModelLocation, target: ModelLocation) -> None:
        target.original = source
        passes = self._chance.choice((1, 1, 2, 3))
        actor = copier(source, target, passes, overwrites=self._chance.random() < 0.5)
        self._processes.append(Process(actor, self._chance.choice((0.5, 1.0, 4.0)), "copy"))

    def _is_copying(self) -> bool:
        return any(process.kind == "copy" for process in self._processes)

    def _bring_back(self) -> None:
        """A copy was taken while nothing happened; the bank is lost, and copied back."""
        home, copy = self.places
        for key, value in home.store.objects.items():
            copy.store.put(key, value)
        for key in list(home.store.objects):
            home.store.delete(key)
        home.own, home.completed, home.freed = set(), set(), set()
        home.bank += 1
        # Deletions end with the bank; new ones wait until all is there (docs/copies.md).
        self._processes = [p for p in self._processes if p.kind not in ("delete", "discard")]
        working = {process.session for process in self._processes}
        home.cut_off = {s for s in home.started if s in working or s not in home.known}
        self._copy(copy, home)

    def _lose(self) -> None:
        store = self.home.store
        keys = [key for key in store.objects if key.kind in LOST_KINDS]
        if keys:
            kind = self._chance.choice(sorted({key.kind for key in keys}))
            lost = self._chance.choice(sorted(key for key in keys if key.kind == kind))
            self.home.lost.add(lost)
            store.delete(lost)

    def _begin(self, place: ModelLocation) -> None:
        if place is self.home:
            kind = self._chance.choice(self.kinds)
        elif self.story == "brought back" or not (place.original or place.copied):
            return  # A copy that is kept is left alone.
        elif place.original is not None:
            kind = "collect"  # Nothing else happens there yet.
        else:
            kind = self._chance.choice((*KINDS, *KINDS, "copy again"))
        session = self._session(place, kind)
        if session is not None:
            actor = self._actor(place, kind, session)
            is_writer = kind in ("writer", "again")
            speed = self._chance.choice(PACES)
            self._processes.append(Process(actor, speed, kind, session if is_writer else None))

    def _session(self, place: ModelLocation, kind: str) -> int | None:
        """Which session it is about, if any; None when there is none to do this with."""
        if kind in ("delete", "discard") and place.original is not None:
            return None
        if kind in ("delete", "reader"):
            sessions = place.backups()
        elif kind in ("again", "discard"):
            sessions = [s for s in place.started if s not in place.known | place.deleted]
        elif kind == "copy again":
            sessions = [] if self._is_copying() else [0]
        else:
            return self._chance.getrandbits(40)
        return self._chance.choice(sessions) if sessions else None

    def _actor(self, place: ModelLocation, kind: str, session: int) -> Actor:
        rows = self._chance.choice((2, 4, 8))
        if kind == "writer":
            place.started.append(session)
            place.own.add(session)
            return writer(place, session, self._bases(place, session))
        if kind == "again":
            # The operator was started again; its old transfer may still be sleeping somewhere.
            self._attempts += 1
            return writer(place, session, self._bases(place, session), self._attempts)
        if kind == "delete":
            return delete(place, session, rows)
        if kind == "discard":
            return discard(place, session, rows)
        if kind == "reader":
            return reader(place, self._chance.getrandbits(40), session)
        if kind == "repair":
            return repairer(place)
        if kind == "copy again":
            return copier(self.home, place, 1, overwrites=self._chance.random() < 0.5)
        return gc_at(place, page_rows=rows).run()

    def _bases(self, place: ModelLocation, session: int) -> tuple[int, ...]:
        same = [s for s in place.backups() if volume_of(s) == volume_of(session) and s != session]
        return tuple(self._chance.sample(same, min(len(same), self._chance.randint(0, 2))))

    def _step(self) -> None:
        if not self._processes:
            return
        total = 0.0
        for process in self._processes:
            total += process.speed
        dice, index = self._chance.random() * total, -1
        while dice >= 0 and index < len(self._processes) - 1:
            index += 1
            dice -= self._processes[index].speed
        # kill -9: rarely, and anywhere.
        if self._chance.random() < 0.005 and self._processes[index].kind != "copy":
            del self._processes[index]
            return
        try:
            next(self._processes[index].actor)
        except StopIteration:
            del self._processes[index]

    def _finish(self, actor: Actor) -> None:
        for _ in actor:
            self.check()
        self.check()

    def _come_to_rest(self) -> None:
        """All end; operators clean up; then no chunk is left that no backup needs."""
        copies = [process.actor for process in self._processes if process.kind == "copy"]
        for actor in copies:
            self._finish(actor)
        place = self.home
        if self.story != "one place":
            return
        self._processes.clear()
        while place.store.late:
            place.store.late.pop()()
        place.store._loses_answers = False
        store = place.store
        members = {m for k in store.objects if k.kind.startswith("roll") for m in store.objects[k].live}
        for session in sorted(members | set(place.started)):
            # Operators end what they began; people delete what a garbage collection says is lost.
            is_backup = session in place.completed and session not in place.deleted
            if not is_backup and (session in members or store.chunks_of(session) or store.manifest(session)):
                self._finish(delete(place, session))
        for _ in range(self.final_collections):
            self._finish(gc_at(place, breaks_percent=100).run())
            place.store.day += 31
        needed: set[Key] = set()
        for session in place.backups():
            manifest = place.store.manifest(session)
            needed |= manifest.names | manifest.hints if manifest else set()
        left = set(place.store.all("chunk")) - needed
        if left:
            raise Violation(f"nobody needs {left}, and it is still there")


class StaleSchedule(Schedule):
    """A schedule at one place, whose listings come from three replicas. Each misses none, some or all updates."""

    final_collections = 3
    kinds = (*KINDS, "delete", "delete", "collect")

    def __init__(self, seed: int, protocol: Protocol = PROTOCOL) -> None:
        super().__init__(seed, protocol)
        self.story = self._chance.choice(("one place", "one place", "a loss"))
        self.places = [self.home]
        self.home.store = ReplicatedStore(self._chance)

    def _begin(self, place: ModelLocation) -> None:
        """The state of the replicas changes often. Most actors end at once, so that a week has space for several."""
        levels = self._chance.choice(((0,), (100,), (0, 50, 100, 100)))
        place.store.late_percents = tuple(self._chance.choice(levels) for _ in range(REPLICAS))
        running = len(self._processes)
        super()._begin(place)
        if len(self._processes) > running and self._chance.random() < 0.7:
            self._finish(self._processes.pop().actor)

    def _session(self, place: ModelLocation, kind: str) -> int | None:
        """Retention deletes the backups that new ones are based on."""
        session = super()._session(place, kind)
        if kind == "delete" and session is not None:
            return self._chance.choice(self._newest(place, session, 2))
        return session

    def _bases(self, place: ModelLocation, session: int) -> tuple[int, ...]:
        return tuple(each for each in self._newest(place, session, 1) if each != session)

    def _newest(self, place: ModelLocation, session: int, count: int) -> list[int]:
        """The newest backups of the session's volume."""
        backups = set(place.backups())
        return [each for each in place.started if each in backups and volume_of(each) == volume_of(session)][-count:]

    def _pass_days(self, days: int) -> None:
        """Often by about a week, which is where the rules have their limits."""
        super()._pass_days(self._chance.choice((days, days, 3, MAX_LAG_DAYS, SETTLING_DAYS)))

    def _come_to_rest(self) -> None:
        self.home.store.late_percents = (0,) * REPLICAS
        self.home.store.day += MAX_LAG_DAYS
        super()._come_to_rest()


class FamilySchedule(Schedule):
    """Adds a third volume, bases of other volumes, and batches. In the story "lost links", links are lost again and
    again. That story has no other loss, because a backup is safe only with its link or with its manifest."""

    def __init__(self, seed: int, protocol: Protocol = PROTOCOL) -> None:
        super().__init__(seed, protocol)
        if seed % 3 == 0:
            self.story = "lost links"
            self.places = [self.home]
        for place in self.places:
            place.has_families = True

    def _surprise(self, dice: float) -> None:
        super()._surprise(dice)
        if self.story == "lost links" and self._chance.random() < 0.2:
            store = self.home.store
            share = self._chance.choice((0.5, 1.0))
            for key in [key for key in store.objects if key.kind.startswith("link")]:
                if self._chance.random() < share:
                    store.delete(key)

    def _begin(self, place: ModelLocation) -> None:
        """Half of the actors end at once: with more requests each, few would end otherwise."""
        running = len(self._processes)
        super()._begin(place)
        if len(self._processes) > running and self._processes[-1].kind != "copy again" and self._chance.random() < 0.5:
            self._finish(self._processes.pop().actor)

    def _session(self, place: ModelLocation, kind: str) -> int | None:
        session = super()._session(place, kind)
        if kind == "writer" and self._chance.random() < 1 / 3:
            return session + THIRD_VOLUME
        return session

    def _bases(self, place: ModelLocation, session: int) -> tuple[int, ...]:
        own = super()._bases(place, session)
        others = [each for each in place.backups() if volume_of(each) != volume_of(session)]
        if others and (not own or self._chance.random() < 0.2):
            return (self._chance.choice(others),)
        return own

    def _actor(self, place: ModelLocation, kind: str, session: int) -> Actor:
        if kind != "delete":
            return super()._actor(place, kind, session)
        others = [each for each in place.backups() if each != session]
        more = self._chance.sample(others, min(len(others), self._chance.choice((0, 0, 1, 2))))
        return delete_all(place, [session, *more], self._chance.choice((2, 4, 8)))


class StaleFamilySchedule(FamilySchedule, StaleSchedule):
    """A `StaleSchedule` in a bank with families."""


def violation(seed: int, protocol: Protocol = PROTOCOL) -> str | None:
    """What a schedule lost; None when nothing."""
    try:
        Schedule(seed, protocol).run()
    except Violation as lost:
        return str(lost)
    return None
