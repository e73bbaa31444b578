"""Lists the objects of a bank for garbage collection and deletions.

Each listing must end before the next starts, in the order of docs/adr/bank-format.md ("Garbage collection"), because a
concurrent writer deletes its intent only after writing its manifest.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from itertools import compress

from cinderbank.bank import layout
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import BaseRef, DeletionRecord, SessionIntent, Tombstone
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.deletion_records import PARALLEL_REQUESTS
from cinderbank.bank.metadata.families import Family, read_all_families, read_families
from cinderbank.bank.metadata.first_format import is_voided
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ListingRow, ObjectStore, map_parallel
from cinderbank.errors import DataCorrupt
from cinderbank.facts import BackupId, VolumeId

Volume = tuple[str, VolumeId]
"""A volume at one site. Where backups are grouped, the volume with the least ID stands for its whole family."""


@dataclass(slots=True)
class BankInventory:
    """The objects of a bank. Memory: some hundred bytes for each backup, tombstone and index part; none for chunks."""

    deletion_records: dict[Volume, dict[str, DeletionRecord]] = field(default_factory=dict)
    """The deletion records of each family, by object key."""
    sessions: set[SessionRef] = field(default_factory=set)
    """Sessions with chunks, a journal, a manifest, index parts or stamps."""
    parts: dict[CommitKey, list[tuple[int, int]]] = field(default_factory=dict)
    """Sessions with a manifest, index parts or stamps: attempt and number of each index part, of either copy."""
    tombstones: dict[SessionRef, datetime | None] = field(default_factory=dict)
    """Tombstones, with the time when the store received each."""
    commit_records: dict[CommitKey, datetime | None] = field(default_factory=dict)
    """Commit records of which a copy exists, including VOID ones, with the time when the store received them."""
    intents: dict[tuple[str, str], SessionIntent | None] = field(default_factory=dict)
    """By site and session or reader; None for an intent that cannot be read."""
    voided: set[CommitKey] = field(default_factory=set)
    """Sessions with a manifest that version 0.1.0 has ended because it found no commit record. Each is in `tombstones`, but
    that tombstone is not a deletion: the session may be a backup whose commit record was lost."""
    journals: set[SessionRef] | None = None
    """Sessions with a journal; None when journals were not listed."""
    stamps: dict[CommitKey, list[str]] = field(default_factory=dict)
    """The keys of the stamps of each session."""
    closed: set[CommitKey] = field(default_factory=set)
    """Sessions with a closed intent. These are not in `intents`."""
    families: dict[Volume, Volume] = field(default_factory=dict)
    """For each linked volume, the one that stands for its family."""
    volume_ids: dict[SessionRef, VolumeId] = field(default_factory=dict)
    """The volume of each session of which a listed object names it."""
    committed_manifests: dict[CommitKey, Manifest] = field(default_factory=dict)
    """Manifests that need not be read again: the chunks of a committed backup never change. They do not say which
    backups exist; only the listings do."""

    def family(self, site: str, volume_id: VolumeId) -> Volume:
        return self.families.get((site, volume_id), (site, volume_id))

    def family_of(self, key: CommitKey) -> Volume:
        return self.family(key.site, key.volume_id)

    def key(self, family: Volume, backup_id: BackupId) -> CommitKey:
        """Return the key of a session that this family has or names. If its volume is unknown, it gets the family's."""
        site, volume_id = family
        key = CommitKey(site, backup_id, volume_id)
        if key in self.parts:
            return key
        return CommitKey(site, backup_id, self.volume_ids.get(key.session, volume_id))

    def add_family(self, site: str, family: Family) -> None:
        first = site, min(family.volumes)
        if len(family.volumes) > 1:
            self.families |= {(site, each): first for each in family.volumes}
        if family.records:
            self.deletion_records[first] = family.records

    def note_volumes(self, keys: Iterable[CommitKey]) -> None:
        """Add to `volume_ids`. What was noted first stays."""
        for key in keys:
            self.volume_ids.setdefault(key.session, key.volume_id)

    def bases(self) -> Iterator[BaseRef]:
        """Yield what the readable intents pin."""
        for intent in self.intents.values():
            if intent is not None:
                yield from intent.bases

    def pinned_keys(self) -> Iterator[CommitKey]:
        """Yield the pinned backups whose intents name their volume."""
        return (CommitKey(it.site, it.backup_id, it.volume_id) for it in self.bases() if it.volume_id is not None)

    def writers(self) -> set[CommitKey]:
        """Return the sessions with a readable intent, open or closed."""
        found = set(self.closed)
        for (site, session), intent in self.intents.items():
            if intent is not None and intent.volume_id is not None:
                found.add(CommitKey(site, BackupId(session), intent.volume_id))
        return found

    def is_open(self, session: SessionRef) -> bool:
        return session in self.intents

    def is_deleted(self, key: CommitKey) -> bool:
        return key.session in self.tombstones and key not in self.voided

    def pinned(self, volume: Volume) -> set[BackupId]:
        """Return the family's pinned and `voided` backups, whose chunks are kept even if they have a tombstone."""
        found = {key.backup_id for key in self.voided if self.family_of(key) == volume}
        for base in self.bases():
            volume_id = base.volume_id or self.volume_ids.get(SessionRef(base.site, base.backup_id))
            # A backup of an unknown volume may belong to any family.
            if base.site == volume[0] and (volume_id is None or self.family(base.site, volume_id) == volume):
                found.add(base.backup_id)
        return found


def group_by_family(store: ObjectStore, known: BankInventory) -> tuple[dict[Volume, set[BackupId]], set[SessionRef]]:
    """Return the sessions with stored objects by family, and those whose volume is not known. Sends one GET for each
    session of which only chunks or a journal are left, and notes its volume in `known`."""
    volumes: dict[Volume, set[BackupId]] = {}
    unassigned = set(known.sessions)

    def assign(session: SessionRef, volume_id: VolumeId) -> None:
        if session in unassigned:
            unassigned.discard(session)
            volumes.setdefault(known.family(session.site, volume_id), set()).add(session.backup_id)

    for key in (*known.parts, *known.commit_records):
        assign(key.session, key.volume_id)
    for (site, volume_id), records in known.deletion_records.items():
        for record in records.values():
            for backup_id in record.over | record.live:
                assign(SessionRef(site, backup_id), volume_id)
    for session in sorted(unassigned):
        marker: SessionIntent | Tombstone | None = known.intents.get(session)
        if marker is None:
            with suppress(DataCorrupt):
                marker = state.read_tombstone(store, *session)
        if marker is None and store.has_stale_listings():
            with suppress(DataCorrupt):
                marker = state.read_stored_intent(store, *session)
        if marker is not None and marker.volume_id is not None:
            assign(session, marker.volume_id)
            known.note_volumes([CommitKey(*session, marker.volume_id)])
    return volumes, unassigned


def list_bank(store: ObjectStore) -> BankInventory:
    inventory, journals = BankInventory(), set[SessionRef]()
    sites = list(state.list_sites(store))
    for site in sites:
        for family in read_all_families(store, site):
            inventory.add_family(site, family)
    for site in sites:
        inventory.sessions.update(_sessions_below(store, site, layout.folder(site, "chunks")))
        journals.update(_sessions_below(store, site, layout.folder(site, "journal")))
        _add_backup_objects(redundancy.list_both(store, layout.backups_prefix(site)), inventory)
        inventory.tombstones |= {SessionRef(site, each): put_at for each, put_at in state.list_tombstones(store, site)}
        prefix = layout.folder(site, "seals")
        # The first copy comes last: a VOID commit record has no second copy, and its age matters.
        for copy_prefix in (layout.second_copy(prefix), prefix):
            for row in store.list_keys(copy_prefix):
                commit_key = layout.parse_commit_key(layout.first_copy(row.key))
                if commit_key is not None:
                    inventory.commit_records[commit_key] = row.last_modified
    inventory.sessions |= journals
    inventory.journals = journals
    _add_intents(store, sites, inventory)
    inventory.voided = set(_find_voided(store, inventory))
    inventory.note_volumes(
        [*inventory.parts, *inventory.commit_records, *inventory.writers(), *inventory.pinned_keys()]
    )
    return inventory


def list_intents(store: ObjectStore) -> BankInventory:
    """Return an inventory that has only the intents of all sites."""
    inventory = BankInventory()
    _add_intents(store, state.list_sites(store), inventory)
    return inventory


def _sessions_below(store: ObjectStore, site: str, folder: str) -> Iterator[SessionRef]:
    for row in store.list_keys(folder, delimiter="/"):
        if row.is_prefix and (session := layout.parse_session_prefix(row.key)) is not None:
            yield SessionRef(site, session)


def _find_voided(store: ObjectStore, inventory: BankInventory, but: Collection[CommitKey] = ()) -> Iterator[CommitKey]:
    """Yield the sessions for `BankInventory.voided`. Sends a GET for each that has both a tombstone and parts."""
    keys = [key for key in inventory.parts if key.session in inventory.tombstones and key not in but]
    return compress(keys, map_parallel(partial(is_voided, store), keys))


def _add_intents(store: ObjectStore, sites: Iterable[str], inventory: BankInventory) -> None:
    for site in sites:
        sessions = (session for session, _ in state.list_intents(store, site))
        for session, intent in state.read_intents(store, site, sessions):
            if intent is None or not intent.is_closed:
                inventory.intents[site, session] = intent
            elif intent.volume_id is not None:
                inventory.closed.add(CommitKey(site, BackupId(session), intent.volume_id))


def find_gc_blockers(store: ObjectStore) -> tuple[list[SessionRef], int]:
    """Return the unfinished backups, and the number of readers that pin a deleted backup."""
    unfinished: list[SessionRef] = []
    pins = 0
    for site in state.list_sites(store):
        for session, intent in state.read_open_intents(store, site):
            if intent is None:
                continue
            if intent.volume_id is None:
                if any(state.has_tombstone(store, base.site, base.backup_id) for base in intent.bases):
                    pins += 1
            elif not state.has_manifest(store, key := CommitKey(site, BackupId(session), intent.volume_id)):
                unfinished.append(key.session)
    return unfinished, pins


def list_for_deletion(store: ObjectStore, deleted: Sequence[CommitKey]) -> BankInventory:
    """List the objects of the families of these deleted backups of one site. Sessions without index parts appear only
    if a deletion record names them."""
    site = deleted[0].site
    inventory = BankInventory()
    volume_ids: list[VolumeId] = []
    for family in read_families(store, site, {key.volume_id for key in deleted}):
        inventory.add_family(site, family)
        volume_ids += sorted(family.volumes)
        for record in family.records.values():
            inventory.sessions |= {SessionRef(site, session) for session in record.over | record.live}
    _add_backup_objects(_list_volumes(store, site, volume_ids), inventory)
    inventory.journals = set(_sessions_below(store, site, layout.folder(site, "journal")))
    inventory.tombstones |= {SessionRef(site, each): put_at for each, put_at in state.list_tombstones(store, site)}
    _add_intents(store, state.list_sites(store), inventory)
    # A session that is being deleted now counts as deleted, also if a full store has kept its old tombstone.
    inventory.voided = set(_find_voided(store, inventory, but=set(deleted)))
    inventory.note_volumes([*inventory.parts, *deleted, *inventory.writers(), *inventory.pinned_keys()])
    return inventory


def list_described(store: ObjectStore, site: str) -> Collection[CommitKey]:
    """Return the sessions of a site that have a manifest, index parts or stamps."""
    inventory = BankInventory()
    _add_backup_objects(_list_prefixes(store, [layout.backups_prefix(site)]), inventory)
    return inventory.parts.keys()


def list_descriptions(store: ObjectStore, backups: Sequence[CommitKey]) -> Iterator[str]:
    """Yield the keys of the manifests, index parts and stamps of these backups of one site, in both copies."""
    wanted = {layout.backup_prefix(*key) for key in backups}
    prefix_length = len(layout.backup_prefix(*backups[0]))
    for row in _list_volumes(store, backups[0].site, sorted({key.volume_id for key in backups})):
        name = layout.first_copy(row.key)
        prefix = name[:prefix_length]
        if prefix in wanted and layout.is_session_object(prefix, name):
            yield row.key


def _list_volumes(store: ObjectStore, site: str, volume_ids: Iterable[VolumeId]) -> Iterator[ListingRow]:
    return _list_prefixes(store, [layout.backups_prefix(site, each) for each in volume_ids])


def _list_prefixes(store: ObjectStore, prefixes: Sequence[str]) -> Iterator[ListingRow]:
    both = redundancy.both_keys(*prefixes)
    for rows in map_parallel(lambda prefix: list(store.list_keys(prefix)), both, PARALLEL_REQUESTS):
        yield from rows


def _add_backup_objects(rows: Iterable[ListingRow], inventory: BankInventory) -> None:
    for row in rows:
        parsed = layout.parse_backup_object(layout.first_copy(row.key))
        backup = parsed.backup if parsed else layout.parse_stamps(row.key)
        if backup is None:
            continue
        # A session with only stamps counts too: without its tombstone, a deletion record would treat it as lost.
        inventory.sessions.add(backup.session)
        parts = inventory.parts.setdefault(backup, [])
        if parsed is None:
            inventory.stamps.setdefault(backup, []).append(row.key)
        elif parsed.part is not None and parsed.part not in parts:
            parts.append(parsed.part)
