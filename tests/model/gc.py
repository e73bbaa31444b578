"""The garbage collection of the model, with the rules of bank/maintenance/references.py."""

from collections.abc import Generator
from dataclasses import dataclass, field

from tests.model import deletion_records, families
from tests.model.actors import Actor
from tests.model.deletion import delete
from tests.model.place import ModelLocation
from tests.model.store import (
    VOID,
    VOLUMES,
    Commit,
    DeletionRecord,
    Intent,
    Key,
    Manifest,
    Request,
    Tombstone,
    is_ok,
    manifest_key,
    volume_of,
)

MONTH_DAYS = 30


@dataclass
class Found:
    """What is known of a family. Links and deletion records are read first, then manifests and tombstones are listed,
    then intents."""

    deletion_records: dict[Key, DeletionRecord]
    family: set[int] = field(default_factory=set)
    stored: set[int] = field(default_factory=set)
    tombstones: dict[int, Tombstone] = field(default_factory=dict)
    tombstone_days: dict[int, int] = field(default_factory=dict)
    intents: dict[int, Intent] = field(default_factory=dict)
    live: dict[int, frozenset[Key]] = field(default_factory=dict)
    """What those need that say it."""
    has_undeleted: bool = False
    closed: dict[int, Intent] = field(default_factory=dict)

    def is_ours(self, session: int) -> bool:
        return volume_of(session) in self.family

    @property
    def pinned(self) -> set[int]:
        return {base for intent in self.intents.values() for base in intent.bases}

    @property
    def names(self) -> set[Key]:
        return {chunk for names in self.live.values() for chunk in names}


class Gc:
    """One run. `breaks_percent`: which share of the open sessions is taken for dead (any moment may
    be the wrong one); `page_rows`: how many keys a page of a LIST holds."""

    def __init__(self, place: ModelLocation, breaks_percent: int = 20, page_rows: int = 3) -> None:
        self.place = place
        self.store = place.store
        self.rules = place.protocol
        self._breaks_percent = breaks_percent
        self._rows = page_rows
        self._began = 0

    def run(self) -> Actor:
        self._began = self.store.day
        yield from self._break()
        known: list[Found] = []
        for volume in range(VOLUMES + 1 if self.place.has_families else VOLUMES):
            known.append((yield from self.free(volume)))
        for found in known:
            yield from self._remove_tombstones(found)

    # Dead writers and readers.

    def _break(self) -> Actor:
        for key in (yield from self.store.listed("intent", self._rows)):
            if self.store.chance.randrange(100) >= self._breaks_percent:
                continue
            yield Request("GET", "intent", key.session)
            intent: Intent | None = self.store.objects.get(key)
            if intent is None:
                continue
            if intent.reads_only or (yield from self._void(key.session)):
                yield Request("DELETE", "intent", key.session)
                self.store.answered(lambda key=key: self.store.delete(key))  # type: ignore[misc]

    def _void(self, session: int) -> Generator[Request, None, bool]:
        """True when the session is over: by a VOID commit record, or because it was committed or deleted."""
        commit_record = Key("seal", session)
        yield Request("GET", "tomb", session)
        if self.store.get("tomb", session):
            return True
        if self.rules.manifest_forbids_void:
            yield Request("GET", "manifest", session)
            if self.store.manifest(session):
                yield Request("GET", "seal", session)
                return commit_record in self.store.objects
        yield Request("PUT", "seal", session)
        if self.rules.void_is_create_only:
            self.store.answered(lambda: self.store.create(commit_record, VOID))
        elif commit_record not in self.store.objects:
            yield Request("PUT", "seal", session)
            self.store.put(commit_record, VOID)
        yield Request("GET", "seal", session)
        return commit_record in self.store.objects

    # What is needed.

    def _list_stored(self, volume: int) -> Generator[Request, None, Found]:
        store = self.store
        family = yield from families.family_of(self.place, volume)
        found = Found((yield from deletion_records.read_at(self.place, family)), family)
        yield Request("LIST", "chunk")
        found.stored = {key.session for key in store.listing("chunk") if found.is_ours(key.session)}
        for member in sorted(family):
            found.stored |= {key.session for key in (yield from store.listed(f"manifest/{member}", self._rows))}
        return found

    def _notes_tombstone(self, key: Key, found: Found) -> bool:
        """The comparison needs those of the whole site."""
        return self.place.has_families or found.is_ours(key.session)

    def _compared(self, found: Found, over: set[int], deleted: set[int]) -> Generator[Request, None, set[Key]]:
        """F5: returns the chunks to keep. Empties `over` if they cannot be found."""
        if not (over and self.place.has_families and self.rules.sweep_is_compared_with_the_site):
            return found.names
        named = yield from families.named_at_site(self.place, found.intents | found.closed, deleted, self._rows)
        if named is None:
            over.clear()
        return found.names | (named or set())

    def look(self, volume: int) -> Generator[Request, None, Found]:
        store, rules = self.store, self.rules
        found = yield from self._list_stored(volume)
        for key in (yield from store.listed("tomb", self._rows)):
            if key in store.objects and self._notes_tombstone(key, found):
                found.tombstones[key.session] = store.objects[key]
                found.tombstone_days[key.session] = store.age_days(key)
        for key in (yield from store.listed("intent", self._rows)):
            yield Request("GET", "intent", key.session)
            if store.open_intent(key.session):
                found.intents[key.session] = store.objects[key]
        called = {
            each for deletion_record in found.deletion_records.values() for each in deletion_record.over
        } - found.tombstones.keys()
        for session in sorted(called) if rules.existing_backups_are_live else ():
            yield Request("GET", "seal", session)
            if is_ok(store.get("seal", session)):
                yield Request("GET", "tomb", session)
                if not store.get("tomb", session):
                    found.has_undeleted = True
                    found.deletion_records = {
                        key: DeletionRecord(deletion_record.live | {session}, deletion_record.over)
                        for key, deletion_record in found.deletion_records.items()
                    }
        named = {member for deletion_record in found.deletion_records.values() for member in deletion_record.live}
        over = {
            each
            for deletion_record in found.deletion_records.values()
            for each in deletion_record.over - deletion_record.live
        } | found.tombstones.keys()
        pinned = {b for b in found.pinned if found.is_ours(b)}
        if not rules.pins_keep_deleted_backups:
            pinned = set()
        others = found.stored if rules.other_manifests_are_live else set()
        for session in sorted((others | named | pinned) - (over - pinned)):
            yield Request("GET", "manifest", session)
            manifest = store.manifest(session)
            if manifest is not None and (rules.uncommitted_manifests_are_live or is_ok(store.get("seal", session))):
                packs = {each for chain in manifest.places for each in chain[1:] if not rules.packs_are_live}
                found.live[session] = manifest.names - packs | (manifest.hints if rules.hints_are_live else set())
        return found

    def _accounted(self, deletion_record: DeletionRecord, found: Found) -> Generator[Request, None, bool]:
        """Whether every member of the deletion record says what it needs."""
        rules, store = self.rules, self.store
        for member in sorted(deletion_record.live - found.live.keys()) if rules.members_are_asked else ():
            tombstone = found.tombstones.get(member)
            if tombstone is not None:
                never_reused = tombstone is Tombstone.NEVER_REUSED and rules.unlent_member_needs_nothing
                if never_reused or not rules.deleted_member_keeps:
                    continue
                return False
            if member in found.intents:
                bases = found.intents[member].bases
                if rules.open_members_need_what_their_bases_name and set(bases) - found.live.keys():
                    return False
                continue
            yield Request("GET", "seal", member)
            commit_record = Key("seal", member)
            yield Request("GET", "manifest", member)
            is_ended = store.objects.get(commit_record) == VOID and store.manifest(member) is None
            if is_ended and (store.age_days(commit_record) >= MONTH_DAYS or not rules.void_waits):
                continue
            if rules.missing_member_keeps:
                return False
        return True

    def free(self, volume: int) -> Generator[Request, None, Found]:
        yield from self._repeat_deletions(volume)
        found = yield from self.look(volume)
        over: set[int] = set()
        for deletion_record in found.deletion_records.values():
            if (yield from self._accounted(deletion_record, found)):
                over |= deletion_record.over - deletion_record.live
        called = {
            each
            for deletion_record in found.deletion_records.values()
            for each in deletion_record.over - deletion_record.live
        }
        waiting = found.stored & (called | found.tombstones.keys())
        discarded = {each for each in waiting if self._was_discarded(each, found)}
        names = yield from self._compared(found, over, set(found.tombstones))
        over |= discarded
        for session in sorted(over):
            yield from self._sweep(session, names)
            if session not in found.pinned:
                yield from self._bury(session)
        yield from self._sweep_others(found.stored - over - waiting, names, found)
        yield from self._shorten(found, over)
        return found

    def _was_discarded(self, session: int, found: Found) -> bool:
        if self.store.manifest(session) and self.rules.discarded_session_has_no_manifest:
            return False
        return found.tombstones.get(session) is Tombstone.NEVER_REUSED

    def _repeat_deletions(self, volume: int) -> Actor:
        """Those that ended before their deletion record was there."""
        store = self.store
        for key in (yield from store.listed("tomb", self._rows)):
            if volume_of(key.session) != volume or store.objects.get(key) is not Tombstone.BEGUN:
                continue
            if store.age_days(key) >= MONTH_DAYS or not self.rules.interrupted_deletion_waits:
                yield from delete(self.place, key.session, self._rows)

    # What goes.

    def _sweep(self, session: int, names: set[Key]) -> Actor:
        yield Request("LIST", "chunk", session)
        chunks = self.store.chunks_of(session)
        if self.rules.old_gc_ends and self.store.day - self._began > MONTH_DAYS / 2:
            return
        for chunk in chunks:
            if chunk not in names:
                yield Request("DELETE", "chunk", session)
                self.store.answered(lambda chunk=chunk: self.place.free(chunk))  # type: ignore[misc]

    def _bury(self, session: int, *, renews_tombstone: bool = True) -> Actor:
        """The tombstone again, so that it is as young as the end of the data."""
        if not self.store.manifest(session) and not is_ok(self.store.get("seal", session)):
            return
        if renews_tombstone:
            yield Request("PUT", "tomb", session)
            self.place.deleted.add(session)
            self.store.put(Key("tomb", session), Tombstone.ROLLED)
        yield Request("GET", "seal", session)
        if is_ok(self.store.get("seal", session)):
            yield Request("DELETE", "seal", session)
            self.store.delete(Key("seal", session))
        yield Request("DELETE", "manifest", session)
        self.store.delete(manifest_key(session))

    def _sweep_others(self, sessions: set[int], names: set[Key], found: Found) -> Actor:
        """Attempts that a backup of a month ago does not name, and all of what was voided a month ago."""
        store = self.store
        for session in sorted(sessions - found.intents.keys()):
            yield Request("GET", "seal", session)
            commit_record = store.get("seal", session)
            days = store.age_days(Key("seal", session)) if commit_record else 0
            yield Request("GET", "manifest", session)
            manifest = store.manifest(session)
            is_ended = commit_record == VOID and manifest is None
            is_backup = session in found.live and manifest is not None and commit_record == Commit(manifest)
            if (is_ended and (days >= MONTH_DAYS or not self.rules.void_waits)) or (
                is_backup and (days >= MONTH_DAYS or not self.rules.unused_attempts_wait)
            ):
                yield from self._sweep(session, names)

    def _shorten(self, found: Found, over: set[int]) -> Actor:
        """Deletion records that call nobody over any more who has chunks."""
        for key, deletion_record in found.deletion_records.items():
            left = frozenset(each for each in deletion_record.over if self.store.chunks_of(each))
            if not left:
                yield Request("DELETE", "roll", key.session)
                self.store.answered(lambda key=key: self.store.delete(key))  # type: ignore[misc]
            elif left != deletion_record.over or found.has_undeleted:
                yield Request("GET", "roll", key.session)
                if key in self.store.objects:
                    yield Request("PUT", "roll", key.session)
                    self.store.put(key, DeletionRecord(deletion_record.live, left))

    def _remove_tombstones(self, found: Found) -> Actor:
        """Those of sessions of which this run has found nothing else."""
        waited_for = {member for deletion_record in found.deletion_records.values() for member in deletion_record.live}
        for session, days in found.tombstone_days.items():
            if days < MONTH_DAYS or not found.is_ours(session) or session in found.stored | found.intents.keys():
                continue
            if session in waited_for and self.rules.tombstones_stay_while_deletion_records_name_them:
                continue
            yield Request("GET", "seal", session)
            if is_ok(self.store.get("seal", session)):
                yield from self._bury(session)  # It came late.
                continue
            yield Request("DELETE", "tomb", session)
            self.store.delete(Key("tomb", session))

    # What `repair` asks.

    def keeps(self, session: int, manifest: Manifest) -> Generator[Request, None, bool]:
        """Whether no run, also none that is under way, frees a chunk of this session."""
        commit_record, name = Key("seal", session), manifest_key(session)
        is_void = self.store.objects.get(commit_record) == VOID and name in self.store.objects
        if is_void and self.store.put_on[name] - self.store.put_on[commit_record] >= MONTH_DAYS:
            return False  # Somebody may have found it ended, and be freeing it.
        found = yield from self.look(volume_of(session))
        called = {each for deletion_record in found.deletion_records.values() for each in deletion_record.over}
        reused = {chunk for chunk in manifest.names if chunk.session != session}
        if any(c.session in found.tombstones and c.session not in called for c in reused):
            return False  # Its deletion record is being made, and may have missed this session.
        for deletion_record in found.deletion_records.values():
            asked = {chunk for chunk in reused if chunk.session in deletion_record.over}
            if asked:
                proven = {c for m in deletion_record.live for c in found.live.get(m, ())}
                if not (yield from self._accounted(deletion_record, found)) or not asked <= proven:
                    return False
        return True
