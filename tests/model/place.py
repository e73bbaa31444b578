"""The folder in which the model's bank is stored, and the backups that users were promised."""

import random
from dataclasses import dataclass, field

from tests.model.protocol import Protocol
from tests.model.store import VOID, Key, ModelStore, is_ok


class Violation(AssertionError):
    """The protocol lost something."""


@dataclass
class ModelLocation:
    """What all actors at one place share."""

    store: ModelStore
    protocol: Protocol
    started: list[int] = field(default_factory=list)
    """Sessions that somebody may go on with, also while the first process is not quite dead."""
    own: set[int] = field(default_factory=set)
    """Sessions that began here since the place was last emptied."""
    completed: set[int] = field(default_factory=set)
    deleted: set[int] = field(default_factory=set)
    """By their user, or given up by their operator."""
    copied: set[int] = field(default_factory=set)
    """Backups of another place that a copy brought here as a whole."""
    lost: set[Key] = field(default_factory=set)
    """Objects that the store lost; who needs one of them is damaged."""
    known: set[int] = field(default_factory=set)
    """What the operator here has in its status as Completed; it outlives the bank."""
    bank: int = 0
    """Counts how often this place was emptied."""
    cut_off: set[int] = field(default_factory=set)
    """Sessions that were open when the place was emptied: they may end in any way."""
    original: ModelLocation | None = None
    """While a copy is under way: the place that has everything."""
    freed: set[Key] = field(default_factory=set)
    """Chunks that somebody deleted here."""
    has_families: bool = False
    has_patches: bool = False
    patching: random.Random = field(default_factory=lambda: random.Random(1))
    """Decides about patches, so that a schedule without them draws the same numbers from the store's chance."""

    @property
    def closes_intents(self) -> bool:
        return self.store.has_stale_listings and self.protocol.intents_are_closed

    def free(self, chunk: Key) -> None:
        self.freed.add(chunk)
        self.store.delete(chunk)

    def backups(self) -> list[int]:
        """What `ls` shows."""
        objects = self.store.objects
        return [
            key.session
            for key in self.store.all("seal")
            if objects[key] is not VOID and ("tomb", key.session, 0) not in objects
        ]

    def whole(self, session: int) -> bool:
        manifest = self.store.manifest(session)
        return manifest is not None and all(c in self.store.objects for c in manifest.names)

    def check(self) -> None:
        """Backups that were made or brought here have every chunk; what was Completed stays a backup."""
        objects = self.store.objects
        committed = {session for session in self.backups() if session in self.own}
        spared = self.deleted | self.cut_off
        if self.original is not None:
            spared |= set(self.original.backups())  # What comes may be half there.
        for session in (committed | self.copied | self.completed) - spared:
            self._check_whole(session)
        for session in self.completed - spared:
            commit_record = Key("seal", session)
            if commit_record in self.lost:
                continue
            if not is_ok(objects.get(commit_record)) or Key("tomb", session) in objects:
                raise Violation(f"backup {session} was Completed, and is none any more")
        if self.original is not None and self.freed:
            self._check_freed(self.original)

    def _check_whole(self, session: int) -> None:
        manifest = self.store.manifest(session)
        if manifest is None:
            if manifest_lost(self, session):
                return
            raise Violation(f"backup {session} has lost its manifest")
        missing = [c for c in manifest.names if c not in self.store.objects and c not in self.lost]
        if missing:
            raise Violation(f"backup {session} has lost {missing}")

    def _check_freed(self, original: ModelLocation) -> None:
        for session in original.backups():
            manifest = original.store.manifest(session)
            if manifest is not None and session not in self.deleted | self.cut_off:
                gone = manifest.names & self.freed
                if gone:
                    raise Violation(f"the copy freed {gone}, which backup {session} needs")


def manifest_lost(place: ModelLocation, session: int) -> bool:
    return any(k.session == session and k.kind.startswith("manifest") for k in place.lost)
