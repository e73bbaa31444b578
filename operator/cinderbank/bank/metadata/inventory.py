"""Lists the objects of a bank for garbage collection and deletions, and writes deletion records.

A missing backup may be lost, or not copied yet, and still need shared chunks. So a deletion records the volume's
remaining backups (`live`) and the deleted ones (`over`). Garbage collection deletes chunks of `over` only if it finds
all of `live` (proof: docs/adr/0015). An old or rewritten record is safe: less is then deleted.

Each listing must end before the next starts, in the order of docs/bank-format.md (rule D2, and "Garbage collection"),
because a concurrent writer deletes its intent only after writing its manifest.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Set
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from itertools import chain, compress

from cinderbank.bank import layout
from cinderbank.bank.format.records import (
    MAX_DELETION_RECORD_BYTES,
    DeletionRecord,
    SessionIntent,
    Tombstone,
    TombstoneCause,
)
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.first_format import is_voided
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.errors import Conflict, DataCorrupt
from cinderbank.facts import BackupId, VolumeId

log = logging.getLogger(__name__)

MAX_RECORD_ATTEMPTS = 5
"""How often the listings are repeated because another backup of the volume was deleted in the meantime."""


def make_deletion_record(
    store: ObjectStore, site: str, volume_id: VolumeId, deleted: Set[BackupId]
) -> tuple[DeletionRecord, tuple[str, ...], frozenset[BackupId]]:
    """Build a volume's deletion record without writing it. Return it, the keys of the records that it replaces, and the
    sessions with a tombstone that it is based on. Each of `deleted` must have a tombstone, or no commit record any
    more. Raises Conflict if backups of this volume keep being deleted."""
    for _ in range(MAX_RECORD_ATTEMPTS):
        older = dict(read_deletion_records(store, site, volume_id))
        tombstones = frozenset({*deleted, *(session for session, _ in state.list_tombstones(store, site))})
        sessions = {*_open_sessions(store, site, volume_id)}
        sessions |= state.sessions_of_volume(store, site, volume_id)
        if _has_new_tombstone(store, site, volume_id, tombstones):
            continue
        if store.has_stale_listings():
            # A repeated deletion overwrites its own record, so it must include that one even if it is not listed.
            older |= _read_own_records(store, site, volume_id, deleted)
            members = sessions.union(*(each.live for each in older.values()))
            tombstones |= _with_tombstone(store, site, members - tombstones)
        over = frozenset(deleted) | (sessions & tombstones)
        # Sessions without any object stay in the record: they may be lost, or not copied yet.
        record = DeletionRecord(
            live=frozenset(sessions.union(*(each.live for each in older.values())) - tombstones),
            over=frozenset(over.union(*(each.over for each in older.values()))),
        )
        return record, tuple(older), tombstones
    raise _concurrent_deletion_error(volume_id)


def _read_own_records(
    store: ObjectStore, site: str, volume_id: VolumeId, deleted: Set[BackupId]
) -> dict[str, DeletionRecord]:
    names = [layout.deletion_record(site, each, volume_id) for each in sorted(deleted)]
    return {name: record for name in names if (record := read_record(store, name)) is not None}


def _with_tombstone(store: ObjectStore, site: str, sessions: Set[BackupId]) -> set[BackupId]:
    ordered = sorted(sessions)
    return set(compress(ordered, map_parallel(partial(state.has_tombstone, store, site), ordered)))


def write_deletion_record(
    store: ObjectStore, site: str, volume_id: VolumeId, deleted: BackupId, others: Set[BackupId] = frozenset()
) -> DeletionRecord:
    """Write the deletion record for a backup that has a tombstone, then mark that as Deleted. The record also covers
    `others` of the volume that have a tombstone. Idempotent. Raises what `make_deletion_record` raises."""
    name = layout.deletion_record(site, deleted, volume_id)
    for _ in range(MAX_RECORD_ATTEMPTS):
        record, older, tombstones = make_deletion_record(store, site, volume_id, {deleted, *others})
        redundancy.put(store, name, record.dump())
        # Delete only the records that it was built from: another deletion may have written its own meanwhile.
        redundancy.delete(store, [each for each in older if each != name])
        if not _has_new_tombstone(store, site, volume_id, tombstones):
            store.put(layout.tombstone(site, deleted), Tombstone(volume_id, TombstoneCause.DELETED).dump())
            return record
        # Retry: the other deletion may have read the records before this one was written, so that neither covers both.
    raise _concurrent_deletion_error(volume_id)


def _concurrent_deletion_error(volume_id: VolumeId) -> Conflict:
    return Conflict(f"other backups of volume {volume_id} are being deleted; the space of this one is freed later")


def read_deletion_records(
    store: ObjectStore, site: str, volume_id: VolumeId | None = None
) -> Iterator[tuple[str, DeletionRecord]]:
    """Yield the deletion records of a volume or site by key. Skipping unreadable ones is safe: less is deleted."""
    names = sorted(
        filter(
            layout.parse_deletion_record, redundancy.list_names(store, layout.deletion_records_prefix(site, volume_id))
        )
    )
    for name, record in zip(names, map_parallel(partial(read_record, store), names), strict=True):
        if record is not None:
            yield name, record


def read_record(store: ObjectStore, name: str) -> DeletionRecord | None:
    try:
        return redundancy.read(store, name, MAX_DELETION_RECORD_BYTES, partial(DeletionRecord.parse, where=name))
    except DataCorrupt as error:
        log.warning("a deletion record cannot be read, so the chunks that it covers are kept: %s", error.message)
        return None


def _has_new_tombstone(store: ObjectStore, site: str, volume_id: VolumeId, known: Set[BackupId]) -> bool:
    """Return True when this volume has a new tombstone: objects may have been deleted between two listings."""
    if store.has_stale_listings():
        # Two listings may differ for a week, so no retry would help. Garbage collection corrects the record.
        return False

    def may_be_ours(session: BackupId) -> bool:
        try:
            tombstone = state.read_tombstone(store, site, session)
        except DataCorrupt:
            return True
        return tombstone is None or tombstone.volume_id == volume_id

    return any(map_parallel(may_be_ours, (each for each, _ in state.list_tombstones(store, site) if each not in known)))


def _open_sessions(store: ObjectStore, site: str, volume_id: VolumeId) -> Iterator[BackupId]:
    """Yield the volume's open sessions, and those with an unreadable intent, which may belong to any volume."""
    for session, intent in _read_open_intents(store, site):
        if layout.is_backup_id(session) and (intent is None or intent.volume_id == volume_id):
            yield BackupId(session)


def _read_open_intents(store: ObjectStore, site: str) -> Iterator[tuple[str, SessionIntent | None]]:
    """Yield running sessions and readers with their intents; None for an intent that cannot be read."""
    for session, intent in _read_intents(store, site, state.list_unfinished(store, site)):
        if intent is None or not intent.is_closed:
            yield session, intent


def _read_intents(store: ObjectStore, site: str, sessions: Iterable[str]) -> Iterator[tuple[str, SessionIntent | None]]:
    """Yield those of the sessions that have an intent, open or closed; with None if it cannot be read."""

    def read(session: str) -> list[tuple[str, SessionIntent | None]]:
        try:
            intent = state.read_stored_intent(store, site, session)
        except DataCorrupt as error:
            log.warning("an intent cannot be read: %s", error.message)
            return [(session, None)]
        return [] if intent is None else [(session, intent)]

    return chain.from_iterable(map_parallel(read, sessions))


Volume = tuple[str, VolumeId]
"""A volume at one site. Only its own backups share chunks."""


@dataclass(slots=True)
class BankInventory:
    """The objects of a bank. Memory: some hundred bytes for each backup, tombstone and index part; none for chunks."""

    rolls: dict[Volume, dict[str, DeletionRecord]] = field(default_factory=dict)
    """The deletion records of each volume, by object key."""
    sessions: set[SessionRef] = field(default_factory=set)
    """Sessions with chunks, a journal, a manifest, index parts or stamps."""
    parts: dict[CommitKey, list[tuple[int, int]]] = field(default_factory=dict)
    """Sessions with a manifest, index parts or stamps: attempt and number of each index part, of either copy."""
    tombs: dict[SessionRef, datetime | None] = field(default_factory=dict)
    """Tombstones, with the time when the store received each."""
    seals: dict[CommitKey, datetime | None] = field(default_factory=dict)
    """Commit records of which a copy exists, including VOID ones, with the time when the store received them."""
    intents: dict[tuple[str, str], SessionIntent | None] = field(default_factory=dict)
    """By site and session or reader; None for an intent that cannot be read."""
    voided: set[CommitKey] = field(default_factory=set)
    """Sessions with a manifest that version 0.1.0 has ended because it found no commit record. Each is in `tombs`, but
    that tombstone is not a deletion: the session may be a backup whose commit record was lost."""
    journals: set[SessionRef] | None = None
    """Sessions with a journal; None when journals were not listed."""
    stamps: dict[CommitKey, list[str]] = field(default_factory=dict)
    """The keys of the stamps of each session."""
    closed: set[CommitKey] = field(default_factory=set)
    """Sessions with a closed intent. These are not in `intents`."""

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
        return key.session in self.tombs and key not in self.voided

    def pinned(self, volume: Volume) -> set[BackupId]:
        """Return the volume's pinned and `voided` backups, whose chunks are kept even if they have a tombstone."""
        return {key.backup_id for key in self.voided if (key.site, key.volume_id) == volume} | {
            base.backup_id
            for intent in self.intents.values()
            if intent is not None
            for base in intent.bases
            if base.site == volume[0] and base.volume_id in (None, volume[1])
        }


def group_by_volume(store: ObjectStore, known: BankInventory) -> tuple[dict[Volume, set[BackupId]], set[SessionRef]]:
    """Return the sessions with stored objects by volume, and those whose volume is not known. Sends one GET for each
    session of which only chunks or a journal are left."""
    volumes: dict[Volume, set[BackupId]] = {}
    unassigned = set(known.sessions)

    def assign(session: SessionRef, volume_id: VolumeId) -> None:
        if session in unassigned:
            unassigned.discard(session)
            volumes.setdefault((session.site, volume_id), set()).add(session.backup_id)

    for key in (*known.parts, *known.seals):
        assign(key.session, key.volume_id)
    for (site, volume_id), records in known.rolls.items():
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
    return volumes, unassigned


def list_bank(store: ObjectStore) -> BankInventory:
    inventory, journals = BankInventory(), set[SessionRef]()
    sites = list(state.list_sites(store))
    for site in sites:
        for name, record in read_deletion_records(store, site):
            if (key := layout.parse_deletion_record(name)) is not None:
                inventory.rolls.setdefault((site, key.volume_id), {})[name] = record
    for site in sites:
        inventory.sessions.update(_sessions_below(store, site, layout.folder(site, "chunks")))
        journals.update(_sessions_below(store, site, layout.folder(site, "journal")))
        _list_backup_objects(store, layout.backups_prefix(site), inventory)
        inventory.tombs |= {SessionRef(site, each): put_at for each, put_at in state.list_tombstones(store, site)}
        prefix = layout.folder(site, "seals")
        # The first copy comes last: a VOID commit record has no second copy, and its age matters.
        for copy_prefix in (layout.second_copy(prefix), prefix):
            for row in store.list_keys(copy_prefix):
                commit_key = layout.parse_commit_key(layout.first_copy(row.key))
                if commit_key is not None:
                    inventory.seals[commit_key] = row.last_modified
    inventory.sessions |= journals
    inventory.journals = journals
    _add_intents(store, sites, inventory)
    inventory.voided = set(_find_voided(store, inventory))
    return inventory


def _sessions_below(store: ObjectStore, site: str, folder: str) -> Iterator[SessionRef]:
    for row in store.list_keys(folder, delimiter="/"):
        if row.is_prefix and (session := layout.parse_session_prefix(row.key)) is not None:
            yield SessionRef(site, session)


def _find_voided(store: ObjectStore, inventory: BankInventory) -> Iterator[CommitKey]:
    """Yield the sessions for `BankInventory.voided`. Sends a GET for each that has both a tombstone and parts."""
    keys = [key for key in inventory.parts if key.session in inventory.tombs]
    return compress(keys, map_parallel(partial(is_voided, store), keys))


def _add_intents(store: ObjectStore, sites: Iterable[str], inventory: BankInventory) -> None:
    for site in sites:
        sessions = (session for session, _ in state.list_intents(store, site))
        for session, intent in _read_intents(store, site, sessions):
            if intent is None or not intent.is_closed:
                inventory.intents[site, session] = intent
            elif intent.volume_id is not None:
                inventory.closed.add(CommitKey(site, BackupId(session), intent.volume_id))


def find_gc_blockers(store: ObjectStore) -> tuple[list[SessionRef], int]:
    """Return the unfinished backups, and the number of readers that pin a deleted backup."""
    unfinished: list[SessionRef] = []
    pins = 0
    for site in state.list_sites(store):
        for session, intent in _read_open_intents(store, site):
            if intent is None:
                continue
            if intent.volume_id is None:
                if any(state.has_tombstone(store, base.site, base.backup_id) for base in intent.bases):
                    pins += 1
            elif not state.has_manifest(store, key := CommitKey(site, BackupId(session), intent.volume_id)):
                unfinished.append(key.session)
    return unfinished, pins


def list_volume(store: ObjectStore, volume: Volume) -> BankInventory:
    """List the objects of one volume. Sessions without index parts appear only if a deletion record names them."""
    site, volume_id = volume
    inventory = BankInventory()
    inventory.rolls[volume] = dict(read_deletion_records(store, site, volume_id))
    _list_backup_objects(store, layout.backups_prefix(site, volume_id), inventory)
    for record in inventory.rolls[volume].values():
        inventory.sessions |= {SessionRef(site, session) for session in record.over | record.live}
    inventory.tombs |= {SessionRef(site, each): put_at for each, put_at in state.list_tombstones(store, site)}
    _add_intents(store, state.list_sites(store), inventory)
    inventory.voided = set(_find_voided(store, inventory))
    return inventory


def _list_backup_objects(store: ObjectStore, prefix: str, inventory: BankInventory) -> None:
    for row in redundancy.list_both(store, prefix):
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
