"""The object store of the model: lists are read page by page, and requests may arrive late."""

import random
from bisect import bisect_left, bisect_right, insort
from collections import defaultdict
from collections.abc import Callable, Generator
from dataclasses import dataclass
from enum import Enum
from typing import Any, NamedTuple

VOLUMES = 2
THIRD_VOLUME = 1 << 40
"""Sessions from this number on belong to a third volume, which only the schedules with families have."""


def volume_of(session: int) -> int:
    return VOLUMES if session >= THIRD_VOLUME else session % VOLUMES


class Key(NamedTuple):
    """`chunk`, `intent`, `tomb`, `commit_record`, `manifest/<volume>` of a session, `roll/<volume>`, or `link/<volume>` with
    the other volume as its session. Sessions are random numbers, so that a new one may lie before or behind the page
    that somebody is reading."""

    kind: str
    session: int
    part: int = 0
    """The number of a chunk; 0 for the others."""


MANIFESTS = tuple(f"manifest/{volume}" for volume in range(VOLUMES + 1))


def manifest_key(session: int) -> Key:
    return Key(MANIFESTS[volume_of(session)], session)


class Request(NamedTuple):
    """What an actor is about to send; a directed schedule stops at it."""

    verb: str
    kind: str
    session: int | None = None


@dataclass(frozen=True)
class Intent:
    """`pin` is the intent's own random id: one that was lost and put again is another one."""

    pin: int
    bases: tuple[int, ...]
    reads_only: bool = False
    is_closed: bool = False


@dataclass(frozen=True)
class Manifest:
    """`pin`: the intent under which the bases were looked at."""

    pin: int
    names: frozenset[Key]
    """All that a restore needs."""
    places: tuple[tuple[Key, ...], ...] = ()
    """For each chunk of the volume: its full object, then its packs. A pack can be in several places."""
    hints: frozenset[Key] = frozenset()
    """Block hashes: a garbage collection keeps them, and nobody needs them."""


@dataclass(frozen=True)
class DeletionRecord:
    """Who may name a chunk of the sessions that are over."""

    live: frozenset[int]
    over: frozenset[int]


@dataclass(frozen=True)
class Commit:
    """OK: it names the digest of its manifest."""

    manifest: Manifest


class Tombstone(Enum):
    """How far a deletion is."""

    BEGUN = "begun"
    ROLLED = "its roll was written"
    NEVER_REUSED = "a session that never was a backup"


VOID = "VOID"


def is_ok(commit_record: object) -> bool:
    return isinstance(commit_record, Commit)


LATE_PERCENT = 8


class ModelStore:
    """`late`: requests whose sender got no answer, and whose effect lands when the schedule says so."""

    has_stale_listings = False

    def __init__(self, chance: random.Random, *, loses_answers: bool = True) -> None:
        self.chance = chance
        self.objects: dict[Key, Any] = {}
        self.put_on: dict[Key, int] = {}
        self.late: list[Callable[[], object]] = []
        self.day = 0
        self.changed = False
        """Whether something happened that can lose a backup, since somebody looked."""
        self._order: defaultdict[str, list[Key]] = defaultdict(list)
        self._loses_answers = loses_answers

    def get(self, kind: str, session: int) -> Any:
        return self.objects.get(Key(kind, session))

    def manifest(self, session: int) -> Manifest | None:
        """It lies twice, once with the attempt in its key: a commit record finds its own."""
        manifest = self.objects.get(manifest_key(session))
        commit_record = self.objects.get(Key("seal", session))
        return commit_record.manifest if manifest is not None and isinstance(commit_record, Commit) else manifest

    def put(self, key: Key, value: Any) -> None:
        if key not in self.objects:
            insort(self._order[key.kind], key)
        self.objects[key] = value
        self.put_on[key] = self.day
        if key.kind in ("seal", "tomb"):
            self.changed = True

    def create(self, key: Key, value: Any) -> bool:
        """If-None-Match: *."""
        if key in self.objects:
            return False
        self.put(key, value)
        return True

    def delete(self, key: Key) -> None:
        if key in self.objects:
            del self.objects[key]
            self._order[key.kind].remove(key)
            if key.kind != "intent":
                self.changed = True

    def age_days(self, key: Key) -> int:
        return self.day - self.put_on[key]

    def open_intent(self, session: int) -> Intent | None:
        intent = self.get("intent", session)
        return None if intent is None or intent.is_closed else intent

    def listing(self, kind: str) -> list[Key]:
        """What one LIST shows. `all` is what exists."""
        return self.all(kind)

    def page(self, kind: str, after: Key | None, rows: int) -> list[Key]:
        keys = self.listing(kind)
        first = 0 if after is None else bisect_right(keys, after)
        return keys[first : first + rows]

    def all(self, kind: str) -> list[Key]:
        return list(self._order[kind])

    def chunks_of(self, session: int) -> list[Key]:
        keys = self.listing("chunk")
        return keys[bisect_left(keys, ("chunk", session)) : bisect_left(keys, ("chunk", session + 1))]

    def listed(self, kind: str, rows: int) -> Generator[Request, None, list[Key]]:
        """A LIST, page by page."""
        found: list[Key] = []
        while True:
            yield Request("LIST", kind.partition("/")[0])
            page = self.page(kind, found[-1] if found else None, rows)
            found += page
            if len(page) < rows:
                return found

    def answered(self, effect: Callable[[], object]) -> bool:
        """Carry out a request; False when its sender hears nothing, and it lands later or never."""
        if self._loses_answers and self.chance.randrange(100) < LATE_PERCENT:
            self.late.append(effect)
            return False
        effect()
        return True
