"""Decides which chunks of a volume may be deleted. Collections, deletions and repairs all use it.

    A chunk is deleted only when existing objects prove that no backup needs it.

For the chunks of deleted backups the proof is a roll (`bank.metadata.inventory`): all of its `live` sessions must be found, each
with a manifest that lists what it needs, or still open with bases that do. Besides these may be deleted:

    a backup's own chunks that its manifest does not name, a month after   an attempt that was given up
    all chunks of a session with an old VOID seal and without a manifest   it cannot become a backup any more
    all chunks of a discarded session without seal and manifest            it never was a backup

When a backup is missing or cannot be read, all chunks that it might need are kept. These are in its own volume only.
A backup that exists (`state.exists`) keeps what it needs, whatever a roll says: its deletion may have been undone.

Version 0.1.0 wrote no rolls. Its deletions count as interrupted ones, and get their rolls after the same time.
Its tombstone beside a VOID seal and a manifest is no deletion: that session counts as pinned (`Inventory.voided`).

A bitmap marks the chunks that live backups name. A chunk has the same number (its place in the volume) in every backup
that uses it; packs and block hashes count as chunks. So all backups of a volume are processed together, one *window* of numbers after the other. Memory holds
one window of one volume: a bit for each number and each attempt that is used there (128 KiB for 4 TiB of volume).
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterable, Set
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime, timedelta

import numpy as np
import numpy.typing as npt

from cinderbank.bank import compat as bank_compat
from cinderbank.bank import layout
from cinderbank.bank.format.crypto import OTHER_BANK
from cinderbank.bank.format.index import FLAG_HOLE, GROUP_CHUNKS, Geometry, Numbers, columns, named_objects
from cinderbank.bank.format.index_parts import read_part_body
from cinderbank.bank.format.manifest import PartRef
from cinderbank.bank.format.records import SEAL_VOID, Cause, DeletionRecord, Tombstone
from cinderbank.bank.layout import SealKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.inventory import Inventory, Volume, make_roll, write_roll
from cinderbank.bank.metadata.keyring import Keyring, keys_of_backup
from cinderbank.bank.metadata.state import REPAIR, ways_out, with_ways_out
from cinderbank.bank.store.interface import Buffer, ObjectStore, for_each
from cinderbank.errors import Conflict, DataCorrupt, Forbidden, InvalidSpec, StoreFull, Unsupported
from cinderbank.facts import BackupId

log = logging.getLogger(__name__)

WINDOW_PLACES = 1 << 20
PARTS_AT_ONCE = 16
PARTS_AT_ONCE_BYTES = 32 << 20
"""The limits for the index parts that are read side by side."""


@dataclass(frozen=True, slots=True)
class LiveBackup:
    """What is needed of the manifest of a live backup."""

    key: SealKey
    geometry: Geometry
    parts: tuple[PartRef, ...]
    sessions: tuple[SessionRef, ...]
    hash_key: str | None
    is_sealed: bool
    """False while it is being written, and when its seal is lost or damaged."""


def mark(store: ObjectStore, keys: Keyring | None, backups: Iterable[LiveBackup], window: range) -> LiveChunks:
    """Return the chunks of one window that these backups name. Raises DataCorrupt for an index part that is lost in
    both copies, Unsupported for one of a newer version."""
    live, parts, largest_bytes = LiveChunks(window), list[tuple[LiveBackup, int]](), 1
    for backup in backups:
        entries = backup.geometry.part_entries
        first, end = window.start, window.stop
        if backup.geometry.block_bytes:
            # Any earlier entry may name block hashes in this window, and any entry of a group its packs.
            first, end = 0, end + -end % GROUP_CHUNKS
        parts += [(backup, number) for number in range(first // entries, min(-(-end // entries), len(backup.parts)))]
        largest_bytes = max(largest_bytes, min(entries, backup.geometry.chunk_count) * backup.geometry.entry_bytes)

    def mark_part(part: tuple[LiveBackup, int]) -> None:
        try:
            _mark_part(store, keys, live, *part)
        except DataCorrupt as error:
            raise DataCorrupt(with_ways_out(error, *part[0].key.session)) from error

    for_each(mark_part, parts, min(PARTS_AT_ONCE, PARTS_AT_ONCE_BYTES // largest_bytes))
    return live


def _mark_part(store: ObjectStore, keys: Keyring | None, live: LiveChunks, backup: LiveBackup, number: int) -> None:
    part = backup.parts[number]
    key = layout.index_part(*backup.key, part.attempt, number)
    opened = keys_of_backup(keys, backup.hash_key)
    body = read_part_body(store, key, backup.geometry.part_length(number), part, opened, backup.geometry.entry_bytes)
    places, attempts = _entries(body, number * backup.geometry.part_entries, backup, key)
    for owner in np.unique(attempts):
        session = backup.sessions[int(owner) >> 16]
        live.add(session, int(owner) & 0xFFFF, places[attempts == owner])


def _entries(body: Buffer, first: int, backup: LiveBackup, key: str) -> tuple[Numbers, Numbers]:
    """Return the numbers of the objects that a part names, and `session << 16 | attempt` of each. Raises DataCorrupt,
    Unsupported."""
    rows = columns(body, backup.geometry.entry_bytes)
    if not np.array_equal(rows["index"], np.arange(first, first + len(rows), dtype=np.uint32)):
        raise DataCorrupt(f"{key}: an entry is at the wrong position")
    has_unknown = not backup.geometry.block_bytes and np.any(rows["pack"] | rows["reserved"])
    if has_unknown or np.any(rows["flags"] > FLAG_HOLE):
        raise Unsupported(f"{key}: an entry uses a feature that is not known; use a newer cinderbank")
    numbers, owners = named_objects(rows, with_hashes=True)
    if np.any(owners >> 16 >= len(backup.sessions)) or not np.all(owners & 0xFFFF):
        raise DataCorrupt(f"{key}: an entry names no attempt, or no such session")
    return numbers, owners


class LiveChunks:
    """The chunks of one window that live backups name: a bitmap for each session and attempt."""

    def __init__(self, window: range) -> None:
        self.window = window
        self._bits: dict[tuple[SessionRef, int], npt.NDArray[np.uint8]] = {}
        self._lock = threading.Lock()

    def add(self, session: SessionRef, attempt: int, places: Numbers) -> None:
        """Mark chunks; numbers outside of the window are ignored. Thread-safe."""
        inside = self._inside(places)
        if not len(inside):
            return
        with self._lock:
            bits = self._bits.get((session, attempt))
            if bits is None:
                bits = self._bits[(session, attempt)] = np.zeros(len(self.window) // 8 + 1, np.uint8)
            np.bitwise_or.at(bits, inside >> 3, np.uint8(1) << (inside & 7).astype(np.uint8))

    def holds(self, session: SessionRef, attempt: int, places: Numbers) -> npt.NDArray[np.bool_]:
        """Return for each number whether it is marked; outside of the window none is."""
        answer = np.zeros(len(places), np.bool_)
        bits = self._bits.get((session, attempt))
        if bits is not None:
            known = (places >= self.window.start) & (places < self.window.stop)
            inside = self._inside(places)
            answer[known] = bits[inside >> 3] >> (inside & 7).astype(np.uint8) & 1
        return answer

    def _inside(self, places: Numbers) -> Numbers:
        kept = places[(places >= self.window.start) & (places < self.window.stop)]
        return kept - np.uint32(self.window.start)


DEAD_AFTER = timedelta(hours=24)
"""A session without a heartbeat for this time is ended."""

ENDED_KEPT = timedelta(days=30)
"""The chunks of an ended session, and those of a backup that its manifest does not name, are kept for this time: a bank
that is being copied may lack a seal, and `repair` may have sealed the manifest of another attempt."""

ROLL_NOT_DUE = (
    "cinderbank 0.1.0 has deleted backups of this volume. Their chunks are freed 30 days after its last"
    " deletion at this site, or by `cinderbank bank delete` for each of them"
)
"""The only reason to keep chunks that is no fault, and needs nobody."""


@dataclass(slots=True)
class ChunkReferences:
    """Which chunks of one volume's backups are needed, and which may be deleted."""

    live: dict[BackupId, LiveBackup] = field(default_factory=dict)
    """Backups that are pinned or not deleted, and whose manifests can be read."""
    over: set[BackupId] = field(default_factory=set)
    """Deleted backups: their chunks may be deleted unless a live backup names them."""
    ended: set[BackupId] = field(default_factory=set)
    """Sessions that a collection ended long ago, or that were discarded: all their chunks may be deleted."""
    committed: set[BackupId] = field(default_factory=set)
    """Live backups whose seals are old: the chunks of their unused attempts may be deleted."""
    kept: str = ""
    """Why the chunks of deleted backups must be kept; empty when they may be deleted."""
    undeleted: set[BackupId] = field(default_factory=set)
    """Backups that a roll calls over, but that exist: their objects were brought back, without the tombstone."""
    unrolled: set[BackupId] = field(default_factory=set)
    """Sessions that version 0.1.0 has deleted or discarded, and that no roll calls over."""

    @property
    def freeable(self) -> set[BackupId]:
        return self.over | self.ended | self.committed


@dataclass(eq=False, repr=False)
class ReferenceScanner:
    """Decides what the backups of a volume need. `is_old` returns True when a VOID seal, or a tombstone, of that time
    is old enough to act on. `deleting` are backups that the caller is deleting, with or without a tombstone. With
    `finishes` the missing roll of an interrupted deletion is written. Several volumes may be judged at the same
    time."""

    _store: ObjectStore
    _inventory: Inventory
    _keys: Keyring | None
    _is_old: Callable[[datetime | None], bool]
    _deleting: frozenset[BackupId] = frozenset()
    _: KW_ONLY
    finishes: bool = False
    _waiting_sites: dict[str, bool] = field(default_factory=dict, init=False)

    def needs(self, volume: Volume, sessions: Iterable[BackupId]) -> ChunkReferences:
        """Classify the sessions of a volume. `sessions` are those that have stored objects. Raises Unsupported for an
        object of a newer version, InvalidSpec for one whose key is missing here."""
        site, volume_id = volume
        known, stored, found = self._inventory, set(sessions), ChunkReferences()
        rolls = list(known.rolls.get(volume, {}).values())
        found.undeleted = self._existing(volume, {each for roll in rolls for each in roll.over})
        of_volume = [DeletionRecord(roll.live | found.undeleted, roll.over) for roll in rolls]
        noted = {each for roll in of_volume for each in roll.deleted}
        reasons: list[str] = []
        voided = {key.backup_id for key in known.voided if (key.site, key.volume_id) == volume}
        unnoted = (stored - noted).union(*(roll.live for roll in rolls)) - self._deleting - voided
        found.unrolled = {each for each in unnoted if self._is_of_first_release(SessionRef(site, each))}
        waiting = stored & (noted | found.unrolled)
        if found.unrolled and (first := self._first_roll(volume, found.unrolled, reasons)) is not None:
            of_volume.append(first)
        for session in sorted(stored - waiting - voided):
            key = SealKey(site, session, volume_id)
            if SessionRef(site, session) not in known.tombs and session not in self._deleting:
                continue
            if self._never_lent(key):
                found.ended.add(session)
                continue
            waiting.add(session)
            roll = self._roll_of(key, reasons)
            if roll is not None:
                of_volume.append(roll)
        pinned = known.pinned(volume)
        members = {each for roll in of_volume for each in roll.live}
        gone = {each for each in members if SessionRef(site, each) in known.tombs}
        asked = stored | members | pinned
        unread = self._read_all(volume, asked - ((waiting | found.ended | gone) - pinned), found)
        for session in sorted(stored - waiting - found.ended):
            self._sort(SealKey(site, session, volume_id), found)
        pins = "; ".join(unread[each] for each in sorted(pinned & unread.keys())) or self._unread_pin()
        if pins:
            reasons.append(pins)
        else:
            # A backup that was brought back may be on no roll at all.
            unknown = self._existing(volume, asked - members - found.live.keys())
            for roll in of_volume:
                why = self._unaccounted(volume, roll.live | unknown, found, unread)
                if why:
                    reasons.append(why)
                else:
                    found.over |= roll.deleted - found.undeleted
        if not waiting <= found.over:
            reasons.sort(key=lambda why: why == ROLL_NOT_DUE)
            found.kept = reasons[0] if reasons else _no_roll(volume, min(waiting - found.over))
        return found

    def _existing(self, volume: Volume, sessions: set[BackupId]) -> set[BackupId]:
        """Return those that are backups now. Sends no request for one whose tombstone was listed."""
        keys = (SealKey(volume[0], each, volume[1]) for each in sorted(sessions - self._deleting))
        tombs = self._inventory.tombs
        return {key.backup_id for key in keys if key.session not in tombs and state.exists(self._store, key)}

    def _read_all(self, volume: Volume, sessions: Iterable[BackupId], found: ChunkReferences) -> dict[BackupId, str]:
        """Fill `found.live` from the manifests. Returns why the others cannot be read."""
        unread: dict[BackupId, str] = {}
        keys = [SealKey(volume[0], each, volume[1]) for each in sorted(sessions)]
        for key, read in zip(keys, for_each(self._read, keys), strict=True):
            if isinstance(read, str):
                unread[key.backup_id] = read
            elif read is not None:
                found.live[key.backup_id] = read
        return unread

    def _read(self, key: SealKey) -> LiveBackup | str | None:
        """Return what the manifest of a session says, or why it cannot be read; None when there is none."""
        digest = None
        with suppress(DataCorrupt):  # the manifest lists what it needs, even without a valid seal
            sealed = state.read_seal(self._store, *key)
            if sealed is not None and sealed.is_ok:
                digest = sealed.seal.manifest_digest
        try:
            read = state.read_manifest(self._store, *key, self._keys, sealed_digest=digest)
        except DataCorrupt as error:
            return with_ways_out(error, *key.session)
        except InvalidSpec as error:
            if error.reason != OTHER_BANK:
                raise
            # No key can ever decrypt it in this bank. It needs chunks of its own volume only.
            return error.message
        if read is None:
            return None
        of = read[0]
        return LiveBackup(key, of.geometry, of.parts, of.sessions, of.hash_key, is_sealed=digest is not None)

    def _never_lent(self, key: SealKey) -> bool:
        """Return True for a session with a tombstone that was discarded and never was a backup."""
        tomb = self._tomb(key)
        return (
            tomb is not None
            and tomb.cause is Cause.DISCARDED
            and key.backup_id not in self._deleting
            and not state.has_manifest(self._store, key)
            and not state.may_be_sealed(self._store, key)
        )

    def _tomb(self, key: SealKey) -> Tombstone | None:
        """Read a tombstone; None also when it cannot be read."""
        with suppress(DataCorrupt):
            return state.read_tomb(self._store, *key.session)
        return None

    def _roll_of(self, key: SealKey, reasons: list[str]) -> DeletionRecord | None:
        """Return the roll for an interrupted deletion that wrote none. None, with the reason in `reasons`, when that
        deletion may still be running, or has written a roll that is missing here."""
        volume = key.site, key.volume_id
        try:
            if key.backup_id in self._deleting:
                return make_roll(self._store, *volume, {key.backup_id})[0]
            tomb = self._tomb(key)
            put_at = self._inventory.tombs.get(key.session)
            if tomb is None or tomb.cause in (None, Cause.DELETED):
                reasons.append(_no_roll(volume, key.backup_id))
                return None
            # In a bank that is being copied, the other objects of the deletion may arrive later.
            if tomb.cause is Cause.DELETING and not self._is_old(put_at):
                reasons.append(
                    f"backup {key.backup_id} of site {key.site} is being deleted; if that was interrupted, complete it"
                    f" with `cinderbank bank delete {key.backup_id} --site {key.site} --yes`"
                )
                return None
            return self._finish(volume, {key.backup_id})
        except Conflict as error:
            reasons.append(error.message)
            return None

    def _finish(self, volume: Volume, deleted: Set[BackupId]) -> DeletionRecord:
        """Return one roll for these deletions, and write it with `finishes`. Raises Conflict."""
        if self.finishes:
            try:
                roll = write_roll(self._store, *volume, min(deleted), deleted)
                self._inventory.rolls.setdefault(volume, {})[layout.roll(volume[0], min(deleted), volume[1])] = roll
                return roll
            except (StoreFull, Forbidden) as error:
                log.info("a deletion record could not be written: %s", error.message)
        return make_roll(self._store, *volume, deleted)[0]

    def _is_of_first_release(self, session: SessionRef) -> bool:
        return bank_compat.has_its_tomb(self._store, self._inventory, session)

    def _first_roll(self, volume: Volume, deleted: Set[BackupId], reasons: list[str]) -> DeletionRecord | None:
        """Return the roll for deletions of version 0.1.0; None, with the reason in `reasons`, while it might lack
        a backup."""
        site = volume[0]
        is_young = not all(self._is_old(self._inventory.tombs[SessionRef(site, each)]) for each in deleted)
        if is_young or self._site_waits(site):
            reasons.append(ROLL_NOT_DUE)
        elif (stray := self._stray(volume)) is not None:
            reasons.append(_not_known(volume, stray))
        else:
            try:
                return self._finish(volume, deleted)
            except Conflict as error:
                reasons.append(error.message)
        return None

    def _site_waits(self, site: str) -> bool:
        """Return True when version 0.1.0 may still run at this site. It frees its own chunks, and would make a roll
        wrong: it deletes members of `live`, and later their tombstones."""
        if site not in self._waiting_sites:
            young = (each for each, at in self._inventory.tombs.items() if each.site == site and not self._is_old(at))
            self._waiting_sites[site] = any(map(self._is_of_first_release, young))
        return self._waiting_sites[site]

    def _stray(self, volume: Volume) -> BackupId | None:
        """Return a session that may be a backup of this volume, but would be on no roll that is made now: only its seal
        or its chunks are left."""
        known = self._inventory
        placed = {key.session for key in (*known.parts, *known.seals)} | known.tombs.keys() | known.intents.keys()
        nameless = {each.backup_id for each in known.sessions - placed if each.site == volume[0]}
        bare = {key.backup_id for key in known.seals.keys() - known.parts.keys() if (key.site, key.volume_id) == volume}
        return min(nameless | self._existing(volume, bare), default=None)

    def _sort(self, key: SealKey, found: ChunkReferences) -> None:
        """Classify a session that was not deleted."""
        known, session = self._inventory, key.backup_id
        if known.is_open(key.session) or key not in known.seals:
            return
        if session in found.live:
            if found.live[session].is_sealed and self._is_old(known.seals[key]):
                found.committed.add(session)
        elif self._is_old(known.seals[key]) and self._is_void(key):
            found.ended.add(session)

    def _is_void(self, key: SealKey) -> bool:
        """Return True when a collection has ended this session and it has no manifest, not even a damaged one."""
        is_void = state.seal_state(self._store, key) == SEAL_VOID
        return is_void and not state.has_manifest(self._store, key)

    def _unread_pin(self) -> str:
        """Return why not all pins of readers are known; empty when they are. A reader may pin any backup of any
        site."""
        for site, reader in sorted(self._inventory.intents):
            if self._inventory.intents[(site, reader)] is None and layout.is_uuid(reader):
                return (
                    f"the pin of reader {reader} of site {site} cannot be read; it expires a day after its reader stops"
                )
        return ""

    def _unaccounted(
        self, volume: Volume, live: Iterable[BackupId], found: ChunkReferences, unread: dict[BackupId, str]
    ) -> str:
        """Return why it is not known what all of these sessions need; empty when it is known."""
        for session in sorted(live):
            key = SealKey(volume[0], session, volume[1])
            if key.session in self._inventory.tombs and key not in self._inventory.voided:
                if self._never_lent(key):
                    continue
                # A later roll replaces this one.
                return ROLL_NOT_DUE if session in found.unrolled else _no_roll(volume, session)
            if session in found.live:
                continue
            why = unread.get(session) or self._open_or_why_not(key, found)
            if why:
                return why
        return ""

    def _open_or_why_not(self, key: SealKey, found: ChunkReferences) -> str:
        site, session = key.site, key.backup_id
        if (site, session) in self._inventory.intents:
            intent = self._inventory.intents[(site, session)]
            if intent is None:
                return (
                    f"the intent of session {session} of site {site} cannot be read. If its backup is no longer"
                    f" running, `cinderbank bank delete {session} --site {site} --yes` deletes the session"
                )
            lost = [base.backup_id for base in intent.bases if base.backup_id not in found.live]
            return (
                f"session {session} reuses chunks of backup {lost[0]}, which cannot be read. " + ways_out(site, lost[0])
                if lost
                else ""
            )
        if self._is_void(key):
            # In an incomplete copy of a bank it may have been ended by mistake.
            old = self._is_old(self._inventory.seals.get(key))
            return "" if old else f"session {session} was ended a short while ago"
        return _not_known((site, key.volume_id), session)


def _not_known(volume: Volume, session: BackupId) -> str:
    return (
        f"it is not known which chunks backup {session} of volume {volume[1]} at site {volume[0]} needs: it was lost,"
        f" or is not copied yet. If the bank is not being copied: {ways_out(volume[0], session)}"
    )


def _no_roll(volume: Volume, session: BackupId) -> str:
    return (
        f"backup {session} of volume {volume[1]} at site {volume[0]} was deleted, and its deletion record, the list of"
        " backups that may need its chunks, is missing: it was lost, or is not copied yet. If the bank is not being"
        f" copied, {REPAIR} writes it again"
    )
