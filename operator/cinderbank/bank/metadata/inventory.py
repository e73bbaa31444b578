"""Lists the objects of a bank for collections and deletions, and writes the rolls of deleted backups.

Backups of one volume at one site share chunks, so a chunk may be deleted only when every backup that may name it is
known. A backup that is missing may be lost, or not copied yet. So each deletion writes, after its tombstone, a roll:
the backups that are left (`live`), and those whose chunks may be deleted (`over`). A collection deletes chunks of
`over` only when it finds every one of `live`. docs/adr/0015 has the proof. An old roll, or one that is written a second
time, is safe: it allows to delete less.

The order matters; each listing must end before the next one starts:

    to write a roll   tombstones, intents, objects below backups/, tombstones again
    to collect        rolls, intents, manifests (`bank.maintenance.references` reads these)

A writer that commits at the same time deletes its intent only after its manifest was written. The objects of one
listing are read side by side.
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
from cinderbank.bank.format.records import MAX_ROLL_BYTES, Cause, DeletionRecord, Intent, Tombstone
from cinderbank.bank.layout import SealKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, for_each
from cinderbank.errors import Conflict, DataCorrupt
from cinderbank.facts import BackupId, VolumeId

log = logging.getLogger(__name__)

ROLL_ATTEMPTS = 5
"""How often the listings are repeated because another backup of the volume was deleted in the meantime."""


def make_roll(
    store: ObjectStore, site: str, volume_id: VolumeId, deleted: Set[BackupId]
) -> tuple[DeletionRecord, tuple[str, ...], frozenset[BackupId]]:
    """Return the roll of a volume for the current state. `deleted` MUST have a tombstone, or no seal any more. Also
    returns the keys of the rolls that this one replaces, and the tombstones that it was made from. Reads only. Raises
    Conflict when backups of this volume keep being deleted."""
    for _ in range(ROLL_ATTEMPTS):
        older = dict(read_rolls(store, site, volume_id))
        tombs = frozenset({*deleted, *(session for session, _ in state.tombs(store, site))})
        known = {*_writers(store, site, volume_id)}
        known |= state.sessions_of_volume(store, site, volume_id)
        if _deleted_meanwhile(store, site, volume_id, tombs):
            continue
        over = frozenset(deleted) | (known & tombs)
        # Sessions without any object stay on the roll: they may be lost, or not copied yet.
        roll = DeletionRecord(
            live=frozenset(known.union(*(each.live for each in older.values())) - tombs),
            over=frozenset(over.union(*(each.over for each in older.values()))),
        )
        return roll, tuple(older), tombs
    raise _others_delete(volume_id)


def write_roll(
    store: ObjectStore, site: str, volume_id: VolumeId, deleted: BackupId, others: Set[BackupId] = frozenset()
) -> DeletionRecord:
    """Write the roll of a deletion whose tombstone exists, and record that in the tombstone. The roll also covers
    `others` of the volume that have a tombstone. Idempotent. Raises what `make_roll` raises."""
    name = layout.roll(site, deleted, volume_id)
    for _ in range(ROLL_ATTEMPTS):
        roll, older, tombs = make_roll(store, site, volume_id, {deleted, *others})
        redundancy.put(store, name, roll.dump())
        # Only the rolls that it was made from: another deletion may have written its own in the meantime.
        redundancy.delete(store, [each for each in older if each != name])
        if not _deleted_meanwhile(store, site, volume_id, tombs):
            store.put(layout.tomb(site, deleted), Tombstone(volume_id, Cause.DELETED).dump())
            return roll
        # The other deletion may have read the rolls before this one was written: then neither roll covers both.
    raise _others_delete(volume_id)


def _others_delete(volume_id: VolumeId) -> Conflict:
    return Conflict(f"other backups of volume {volume_id} are being deleted; the space of this one is freed later")


def read_rolls(
    store: ObjectStore, site: str, volume_id: VolumeId | None = None
) -> Iterator[tuple[str, DeletionRecord]]:
    """Yield key and content of the rolls of a volume, or of all. A roll that cannot be read is skipped: then less is
    deleted."""
    names = sorted(filter(layout.parse_roll, redundancy.names(store, layout.rolls_prefix(site, volume_id))))
    for name, roll in zip(names, for_each(partial(_read_roll, store), names), strict=True):
        if roll is not None:
            yield name, roll


def _read_roll(store: ObjectStore, name: str) -> DeletionRecord | None:
    try:
        return redundancy.read(store, name, MAX_ROLL_BYTES, partial(DeletionRecord.parse, where=name))
    except DataCorrupt as error:
        log.warning("a deletion record cannot be read, so the chunks that it covers are kept: %s", error.message)
        return None


def _deleted_meanwhile(store: ObjectStore, site: str, volume_id: VolumeId, tombs: Set[BackupId]) -> bool:
    """Return True when this volume has a new tombstone: objects may have been deleted between two listings."""

    def may_be_of_volume(session: BackupId) -> bool:
        try:
            tomb = state.read_tomb(store, site, session)
        except DataCorrupt:
            return True
        return tomb is None or tomb.volume_id == volume_id

    return any(for_each(may_be_of_volume, (each for each, _ in state.tombs(store, site) if each not in tombs)))


def _writers(store: ObjectStore, site: str, volume_id: VolumeId) -> Iterator[BackupId]:
    """Yield the open sessions of the volume, and those whose intent cannot be read."""
    for session, intent in _intents(store, site):
        if layout.is_backup_id(session) and (intent is None or intent.volume_id == volume_id):
            yield BackupId(session)


def _intents(store: ObjectStore, site: str) -> Iterator[tuple[str, Intent | None]]:
    """Yield running sessions and readers with their intents; None for an intent that cannot be read."""

    def read(session: str) -> list[tuple[str, Intent | None]]:
        try:
            intent = state.read_intent(store, site, session)
        except DataCorrupt as error:
            log.warning("an intent cannot be read: %s", error.message)
            return [(session, None)]
        return [] if intent is None else [(session, intent)]

    return chain.from_iterable(for_each(read, (session for session, _ in state.intents(store, site))))


Volume = tuple[str, VolumeId]
"""A volume at one site. Only its own backups share chunks."""


@dataclass(slots=True)
class Inventory:
    """The objects of a bank. Memory: some hundred bytes for each backup, tombstone and index part; none for chunks."""

    rolls: dict[Volume, dict[str, DeletionRecord]] = field(default_factory=dict)
    """Rolls by their keys."""
    sessions: set[SessionRef] = field(default_factory=set)
    """Sessions with chunks, a journal, a manifest, index parts or stamps."""
    parts: dict[SealKey, list[tuple[int, int]]] = field(default_factory=dict)
    """Sessions with a manifest, index parts or stamps: attempt and number of each index part, of either copy."""
    tombs: dict[SessionRef, datetime | None] = field(default_factory=dict)
    """Tombstones, with the time when the store received each."""
    seals: dict[SealKey, datetime | None] = field(default_factory=dict)
    """Seals of which a copy exists, including VOID ones, with the time when the store received them."""
    intents: dict[tuple[str, str], Intent | None] = field(default_factory=dict)
    """By site and session or reader; None for an intent that cannot be read."""
    voided: set[SealKey] = field(default_factory=set)
    """Sessions with a manifest that version 0.1.0 has ended, with a tombstone, because it found no seal. Nobody has
    deleted them, and they may be backups whose seals were lost."""
    journals: set[SessionRef] | None = None
    """Sessions with a journal; None when journals were not listed."""
    stamps: dict[SealKey, list[str]] = field(default_factory=dict)
    """The keys of the stamps of each session."""

    def is_open(self, session: SessionRef) -> bool:
        return session in self.intents

    def pinned(self, volume: Volume) -> set[BackupId]:
        """Return the backups of this volume that writers or readers pin, and the `voided` ones: they keep what they
        need although they may have a tombstone."""
        return {key.backup_id for key in self.voided if (key.site, key.volume_id) == volume} | {
            base.backup_id
            for intent in self.intents.values()
            if intent is not None
            for base in intent.bases
            if base.site == volume[0] and base.volume_id in (None, volume[1])
        }


def by_volume(store: ObjectStore, known: Inventory) -> tuple[dict[Volume, set[BackupId]], set[SessionRef]]:
    """Return the sessions with stored objects by volume, and those whose volume is not known. Sends one GET for each
    session of which only chunks or a journal are left."""
    volumes: dict[Volume, set[BackupId]] = {}
    left = set(known.sessions)

    def note(session: SessionRef, volume_id: VolumeId) -> None:
        if session in left:
            left.discard(session)
            volumes.setdefault((session.site, volume_id), set()).add(session.backup_id)

    for key in (*known.parts, *known.seals):
        note(key.session, key.volume_id)
    for (site, volume_id), of_volume in known.rolls.items():
        for roll in of_volume.values():
            for backup_id in roll.over | roll.live:
                note(SessionRef(site, backup_id), volume_id)
    for session in sorted(left):
        mark: Intent | Tombstone | None = known.intents.get(session)
        if mark is None:
            with suppress(DataCorrupt):
                mark = state.read_tomb(store, *session)
        if mark is not None and mark.volume_id is not None:
            note(session, mark.volume_id)
    return volumes, left


def of_bank(store: ObjectStore) -> Inventory:
    """List the objects of all sites."""
    found, journals = Inventory(), set[SessionRef]()
    sites = list(state.sites(store))
    for site in sites:
        for name, roll in read_rolls(store, site):
            if (key := layout.parse_roll(name)) is not None:
                found.rolls.setdefault((site, key.volume_id), {})[name] = roll
    for site in sites:
        found.sessions.update(_sessions_below(store, site, layout.folder(site, "chunks")))
        journals.update(_sessions_below(store, site, layout.folder(site, "journal")))
        _list_backup_objects(store, layout.backups_prefix(site), found)
        found.tombs |= {SessionRef(site, each): put_at for each, put_at in state.tombs(store, site)}
        prefix = layout.folder(site, "seals")
        # The first copy last: a VOID seal has no second one, and its age matters.
        for place in (layout.second(prefix), prefix):
            for row in store.list_keys(place):
                seal = layout.parse_seal(layout.first(row.key))
                if seal is not None:
                    found.seals[seal] = row.last_modified
    found.sessions |= journals
    found.journals = journals
    found.intents = _intents_of(store, sites)
    found.voided = set(_voided(store, found))
    return found


def _sessions_below(store: ObjectStore, site: str, folder: str) -> Iterator[SessionRef]:
    for row in store.list_keys(folder, delimiter="/"):
        if row.is_prefix and (session := layout.parse_session_prefix(row.key)) is not None:
            yield SessionRef(site, session)


def _voided(store: ObjectStore, known: Inventory) -> Iterator[SealKey]:
    """Yield the sessions for `Inventory.voided`. Sends a GET for each one that has both a tombstone and parts."""

    def is_voided(key: SealKey) -> bool:
        with suppress(DataCorrupt):
            tomb = state.read_tomb(store, *key.session)
            if tomb is not None and tomb.cause is None:
                return state.was_voided(store, key) and state.has_manifest(store, key)
        return False

    keys = [key for key in known.parts if key.session in known.tombs]
    return compress(keys, for_each(is_voided, keys))


def _intents_of(store: ObjectStore, sites: Iterable[str]) -> dict[tuple[str, str], Intent | None]:
    return {(site, each): intent for site in sites for each, intent in _intents(store, site)}


def holders(store: ObjectStore) -> tuple[list[SessionRef], int]:
    """Return the unfinished backups, and the number of readers that pin a deleted backup."""
    unfinished, pins = list[SessionRef](), 0
    for (site, session), intent in _intents_of(store, state.sites(store)).items():
        if intent is None:
            continue
        if intent.volume_id is None:
            pins += any(state.has_tomb(store, base.site, base.backup_id) for base in intent.bases)
        elif not state.has_manifest(store, key := SealKey(site, BackupId(session), intent.volume_id)):
            unfinished.append(key.session)
    return unfinished, pins


def of_volume(store: ObjectStore, volume: Volume) -> Inventory:
    """List the objects that concern one volume. Sessions without index parts are included only when a roll names
    them."""
    site, volume_id = volume
    found = Inventory()
    found.rolls[volume] = dict(read_rolls(store, site, volume_id))
    _list_backup_objects(store, layout.backups_prefix(site, volume_id), found)
    for roll in found.rolls[volume].values():
        found.sessions |= {SessionRef(site, session) for session in roll.over | roll.live}
    found.tombs |= {SessionRef(site, each): put_at for each, put_at in state.tombs(store, site)}
    found.intents = _intents_of(store, state.sites(store))
    found.voided = set(_voided(store, found))
    return found


def _list_backup_objects(store: ObjectStore, prefix: str, found: Inventory) -> None:
    for row in redundancy.list_both(store, prefix):
        known = layout.parse_backup_object(layout.first(row.key))
        backup = known.backup if known else layout.parse_stamps(row.key)
        if backup is None:
            continue
        # A session with nothing but stamps counts too: without its tombstone, a roll would take it for a lost backup.
        found.sessions.add(backup.session)
        parts = found.parts.setdefault(backup, [])
        if known is None:
            found.stamps.setdefault(backup, []).append(row.key)
        elif known.part is not None and known.part not in parts:
            parts.append(known.part)
