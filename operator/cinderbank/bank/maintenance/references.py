"""Decides which chunks of a family may be deleted. Garbage collection, deletion and repair all use it.

A chunk is deleted only when existing objects prove that no backup needs it: see "Garbage collection" in
docs/adr/bank-format.md. When a backup is missing or unreadable, all chunks of its family that it might need are kept.

A bitmap marks the chunks that live backups name. A chunk has the same number (its position in the volume) in every
backup that uses it; packs and block hashes count as chunks. So all backups of a family are processed together, one
*window* of numbers at a time. Memory holds one window: a bit for each number and attempt (128 KiB for 4 TiB of volume).
"""

import logging
import threading
from collections.abc import Callable, Iterable, Set
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime, timedelta

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import OTHER_BANK_REASON
from cinderbank.bank.format.index import FLAG_HOLE, GROUP_CHUNKS, Geometry, Numbers, entry_columns, referenced_objects
from cinderbank.bank.format.index_parts import read_part_body
from cinderbank.bank.format.manifest import Manifest, PartRef
from cinderbank.bank.format.records import COMMIT_VOID, DeletionRecord, Tombstone, TombstoneCause
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.lazy_numpy import np, npt
from cinderbank.bank.maintenance.first_format import RECORD_NOT_DUE, LegacyDeletions
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.deletion_records import draft_deletion_records, write_deletion_records
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.metadata.keyring import Keyring, keys_of_backup
from cinderbank.bank.metadata.state import REPAIR, recovery_hint, with_recovery_hint
from cinderbank.bank.store.interface import Buffer, ObjectStore, map_parallel
from cinderbank.errors import Conflict, DataCorrupt, Forbidden, InvalidSpec, StoreFull, Unsupported
from cinderbank.facts import BackupId

log = logging.getLogger(__name__)

WINDOW_CHUNKS = 1 << 20
MAX_PARALLEL_PARTS = 16
MAX_PARALLEL_BYTES = 32 << 20


@dataclass(frozen=True, slots=True)
class LiveBackup:
    """The fields of a live backup's manifest that are needed to find its chunks."""

    key: CommitKey
    geometry: Geometry
    parts: tuple[PartRef, ...]
    sessions: tuple[SessionRef, ...]
    hash_key: str | None
    is_committed: bool
    """False while it is being written, and when its commit record is lost, damaged or was not read."""

    @classmethod
    def of(cls, manifest: Manifest, *, is_committed: bool = False) -> LiveBackup:
        return cls(manifest.key, manifest.geometry, manifest.parts, manifest.sessions, manifest.hash_key, is_committed)


def mark_live_chunks(
    store: ObjectStore, keys: Keyring | None, backups: Iterable[LiveBackup], window: range
) -> LiveChunks:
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
            raise DataCorrupt(with_recovery_hint(error, *part[0].key.session)) from error

    map_parallel(mark_part, parts, min(MAX_PARALLEL_PARTS, MAX_PARALLEL_BYTES // largest_bytes))
    return live


def _mark_part(store: ObjectStore, keys: Keyring | None, live: LiveChunks, backup: LiveBackup, number: int) -> None:
    part = backup.parts[number]
    key = layout.index_part(*backup.key, part.attempt, number)
    data_keys = keys_of_backup(keys, backup.hash_key)
    body = read_part_body(store, key, backup.geometry.part_length(number), part, data_keys, backup.geometry.entry_bytes)
    numbers, attempts = _parse_references(body, number * backup.geometry.part_entries, backup, key)
    for owner in np.unique(attempts):
        session = backup.sessions[int(owner) >> 16]
        live.add(session, int(owner) & 0xFFFF, numbers[attempts == owner])


def _parse_references(body: Buffer, first: int, backup: LiveBackup, key: str) -> tuple[Numbers, Numbers]:
    """Return number and `session << 16 | attempt` of each object that a part names. Raises DataCorrupt, Unsupported."""
    rows = entry_columns(body, backup.geometry.entry_bytes)
    if not np.array_equal(rows["index"], np.arange(first, first + len(rows), dtype=np.uint32)):
        raise DataCorrupt(f"{key}: an entry is at the wrong position")
    has_unknown = not backup.geometry.block_bytes and np.any(rows["pack"] | rows["reserved"])
    if has_unknown or np.any(rows["flags"] > FLAG_HOLE):
        raise Unsupported(f"{key}: an entry uses a feature that is not known; use a newer cinderbank")
    numbers, owners = referenced_objects(rows, with_hashes=True)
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
        inside = self._window_offsets(places)
        if not len(inside):
            return
        with self._lock:
            bits = self._bits.get((session, attempt))
            if bits is None:
                bits = self._bits[(session, attempt)] = np.zeros(len(self.window) // 8 + 1, np.uint8)
            np.bitwise_or.at(bits, inside >> 3, np.uint8(1) << (inside & 7).astype(np.uint8))

    def holds(self, session: SessionRef, attempt: int, places: Numbers) -> npt.NDArray[np.bool_]:
        """Return for each number whether it is marked; outside of the window none is."""
        is_marked = np.zeros(len(places), np.bool_)
        bits = self._bits.get((session, attempt))
        if bits is not None:
            in_window = (places >= self.window.start) & (places < self.window.stop)
            inside = self._window_offsets(places)
            is_marked[in_window] = bits[inside >> 3] >> (inside & 7).astype(np.uint8) & 1
        return is_marked

    def _window_offsets(self, numbers: Numbers) -> Numbers:
        kept = numbers[(numbers >= self.window.start) & (numbers < self.window.stop)]
        return kept - np.uint32(self.window.start)


DEAD_AFTER = timedelta(hours=24)
"""A session without a heartbeat for this time is ended."""

ENDED_SESSION_RETENTION = timedelta(days=30)
"""How long the chunks of an ended session, and a backup's chunks that its manifest does not name, are kept. A bank that
is being copied may lack a commit record, and `repair` may have committed the manifest of another attempt."""


@dataclass(slots=True)
class ChunkReferences:
    live: dict[BackupId, LiveBackup] = field(default_factory=dict)
    """Backups that are pinned or not deleted, and whose manifests can be read."""
    others: list[LiveBackup] = field(default_factory=list)
    """Further backups of the site that name a session in `over` (`bank.maintenance.site_comparison`)."""
    over: set[BackupId] = field(default_factory=set)
    """Deleted backups: their chunks may be deleted unless a live backup names them."""
    ended: set[BackupId] = field(default_factory=set)
    """Sessions that a garbage collection ended long ago, or that were discarded: all their chunks may be deleted."""
    committed: set[BackupId] = field(default_factory=set)
    """Live backups whose commit records are old: the chunks of their unused attempts may be deleted."""
    kept: str = ""
    """Why the chunks of deleted backups must be kept; empty when they may be deleted."""
    undeleted: set[BackupId] = field(default_factory=set)
    """Backups that exist despite a deletion record: their objects were brought back without the tombstone."""
    unrecorded: set[BackupId] = field(default_factory=set)
    """Sessions that version 0.1.0 has deleted or discarded, and that no deletion record lists as deleted."""
    deferred: set[BackupId] = field(default_factory=set)
    """Deleted backups that are kept for now, because listings can be stale (`bank.maintenance.stale_listings`)."""
    remaining: frozenset[BackupId] | None = None
    """If listings can be stale: the corrected `live` for the volume's deletion records."""

    @property
    def freeable(self) -> set[BackupId]:
        return self.over | self.ended | self.committed


@dataclass(eq=False, repr=False)
class ReferenceScanner:
    """Decides which chunks the backups of a family need. Several families may be scanned at once. `_is_old` decides
    whether a commit record or tombstone is old enough to act on. `_deleting` are backups that the caller is deleting,
    with or without a tombstone. With `finishes`, the missing record of an interrupted deletion is written."""

    _store: ObjectStore
    _inventory: BankInventory
    _keys: Keyring | None
    _is_old: Callable[[datetime | None], bool]
    _deleting: frozenset[BackupId] = frozenset()
    _: KW_ONLY
    finishes: bool = False

    def __post_init__(self) -> None:
        self._legacy = LegacyDeletions(self._store, self._inventory, self._is_old)

    def needs(self, volume: Volume, sessions: Iterable[BackupId]) -> ChunkReferences:
        """Classify the sessions of a family. `sessions` are those that have stored objects. Raises Unsupported for an
        object of a newer version, InvalidSpec for one whose key is missing here."""
        return self._scan(volume, set(sessions), list(self._inventory.deletion_records.get(volume, {}).values()))

    def _scan(
        self,
        volume: Volume,
        stored: set[BackupId],
        stored_records: list[DeletionRecord],
        also_needed: Set[BackupId] = frozenset(),
    ) -> ChunkReferences:
        """Do the work of `needs`. The manifests of `also_needed` count even if these backups are deleted."""
        refs = ChunkReferences()
        reasons: list[str] = []
        records, waiting = self._find_deletions(volume, stored, stored_records, refs, reasons)

        pinned = self._inventory.pinned(volume)
        members = _union(record.live for record in records)
        deleted_members = {each for each in members if SessionRef(volume[0], each) in self._inventory.tombstones}
        relevant = stored | members | pinned
        # A deleted backup needs nothing, unless a running backup or restore has pinned it.
        unneeded = (waiting | refs.ended | deleted_members) - pinned - also_needed
        errors = self._read_manifests(volume, relevant - unneeded, refs)
        for session in sorted(stored - waiting - refs.ended):
            self._classify_session(self._inventory.key(volume, session), refs)

        pin_error = "; ".join(errors[each] for each in sorted(pinned & errors.keys())) or self._unreadable_pin_reason()
        if pin_error:
            # Somebody reads or reuses chunks, and it is unknown which.
            reasons.append(pin_error)
        else:
            # An undeleted backup may be in no deletion record at all.
            unknown = self._existing_backups(volume, relevant - members - refs.live.keys())
            for record in records:
                if reason := self._unaccounted_reason(volume, record.live | unknown, refs, errors):
                    reasons.append(reason)
                else:
                    # Every backup that may reuse chunks of these has said which ones it needs.
                    refs.over |= record.deleted - refs.undeleted

        if not waiting <= refs.over:
            reasons.sort(key=lambda reason: reason == RECORD_NOT_DUE)
            refs.kept = reasons[0] if reasons else _lost_record_message(volume, min(waiting - refs.over))
        return refs

    def _find_deletions(
        self,
        volume: Volume,
        stored: set[BackupId],
        stored_records: list[DeletionRecord],
        refs: ChunkReferences,
        reasons: list[str],
    ) -> tuple[list[DeletionRecord], set[BackupId]]:
        """Return the deletion records that apply, and the deleted backups that still have objects. Notes in `refs`
        which sessions were undeleted or discarded, and in `reasons` why a deletion has no record."""
        refs.undeleted = self._existing_backups(volume, _union(record.over for record in stored_records))
        records = [DeletionRecord(record.live | refs.undeleted, record.over) for record in stored_records]
        recorded = _union(record.deleted for record in records)

        members = _union(record.live for record in stored_records)
        refs.unrecorded = self._legacy.among(volume, ((stored - recorded) | members) - self._deleting)
        if refs.unrecorded:
            records += self._make_legacy_records(volume, refs.unrecorded, reasons)

        waiting = stored & (recorded | refs.unrecorded)
        if unrecorded := {each for each in stored & self._deleting if each not in waiting}:
            # A full store had no space for their record.
            waiting |= unrecorded
            try:
                records += self._make_records(volume, unrecorded)
            except Conflict as error:
                reasons.append(error.message)
        for session in sorted(stored - waiting):
            key = self._inventory.key(volume, session)
            if not self._inventory.is_deleted(key):
                continue
            if self._was_discarded(key):
                # It never was a backup, so nobody has reused its chunks, and it needs no record.
                refs.ended.add(session)
                continue
            # Its deletion is running or was interrupted, or its record is lost.
            waiting.add(session)
            records += self._records_for_deletion(volume, key, reasons)
        return records, waiting

    def _existing_backups(self, volume: Volume, sessions: set[BackupId]) -> set[BackupId]:
        """Return the sessions that are backups now. Sends no request for one whose tombstone was listed."""
        keys = (self._inventory.key(volume, each) for each in sorted(sessions - self._deleting))
        tombstones = self._inventory.tombstones
        return {key.backup_id for key in keys if key.session not in tombstones and state.exists(self._store, key)}

    def _read_manifests(self, volume: Volume, ids: Iterable[BackupId], refs: ChunkReferences) -> dict[BackupId, str]:
        """Fill `refs.live` from the manifests. Return the error message of each unreadable manifest."""
        errors: dict[BackupId, str] = {}
        keys = [self._inventory.key(volume, each) for each in sorted(ids)]
        for key, read in zip(keys, map_parallel(self._read_manifest, keys), strict=True):
            if isinstance(read, str):
                errors[key.backup_id] = read
            elif read is not None:
                refs.live[key.backup_id] = read
        return errors

    def _read_manifest(self, key: CommitKey) -> LiveBackup | str | None:
        """Read a session's manifest. Return an error message if it is unreadable, and None if there is none."""
        if (manifest := self._inventory.committed_manifests.get(key)) is not None:
            return LiveBackup.of(manifest, is_committed=True)
        digest = None
        with suppress(DataCorrupt):  # the manifest lists what it needs, even without a valid commit record
            commit = state.read_commit(self._store, *key)
            if commit is not None and commit.is_ok:
                digest = commit.commit_record.manifest_digest
        try:
            read = state.read_manifest(self._store, *key, self._keys, committed_digest=digest)
        except DataCorrupt as error:
            return with_recovery_hint(error, *key.session)
        except InvalidSpec as error:
            if error.reason != OTHER_BANK_REASON:
                raise
            # No key can ever decrypt it in this bank. It needs chunks of its own family only.
            return error.message
        return None if read is None else LiveBackup.of(read[0], is_committed=digest is not None)

    def _was_discarded(self, key: CommitKey) -> bool:
        tombstone = self._read_tombstone(key)
        return (
            tombstone is not None
            and tombstone.cause is TombstoneCause.DISCARDED
            and key.backup_id not in self._deleting
            and not state.has_manifest(self._store, key)
            and not state.may_be_committed(self._store, key)
        )

    def _read_tombstone(self, key: CommitKey) -> Tombstone | None:
        """Read a tombstone; None also when it cannot be read."""
        with suppress(DataCorrupt):
            return state.read_tombstone(self._store, *key.session)
        return None

    def _records_for_deletion(self, volume: Volume, key: CommitKey, reasons: list[str]) -> list[DeletionRecord]:
        """Return a deletion record for a deletion that has written none. Return none, and append to `reasons`, if
        another process may still be running that deletion, or has written a record that is missing here."""
        tombstone = self._read_tombstone(key)
        put_at = self._inventory.tombstones.get(key.session)
        if tombstone is None or tombstone.cause in (None, TombstoneCause.DELETED):
            reasons.append(_lost_record_message((key.site, key.volume_id), key.backup_id))
            return []
        # In a bank that is being copied, the other objects of the deletion may arrive later.
        if tombstone.cause is TombstoneCause.DELETING and not self._is_old(put_at):
            reasons.append(
                f"backup {key.backup_id} of site {key.site} is being deleted; if that was interrupted, complete it"
                f" with `cinderbank bank delete {key.backup_id} --site {key.site} --yes`"
            )
            return []
        try:
            return self._make_records(volume, {key.backup_id})
        except Conflict as error:
            reasons.append(error.message)
            return []

    def _make_records(self, volume: Volume, deleted: Set[BackupId]) -> list[DeletionRecord]:
        """Build the deletion record for these backups, and try to store it if `finishes` is set. There are several if a
        link was lost since the bank was listed. Raises Conflict."""
        keys = [self._inventory.key(volume, each) for each in sorted(deleted)]
        if self.finishes:
            try:
                written = write_deletion_records(self._store, keys, marked=keys[:1])
                self._inventory.deletion_records.setdefault(volume, {}).update(
                    (each.name, each.record) for each in written
                )
                return [each.record for each in written]
            except (StoreFull, Forbidden) as error:
                log.info("a deletion record could not be written: %s", error.message)
        return [each.record for each in draft_deletion_records(self._store, keys)]

    def _make_legacy_records(self, volume: Volume, deleted: Set[BackupId], reasons: list[str]) -> list[DeletionRecord]:
        """Return a record for `LegacyDeletions`. While it might omit a backup, append to `reasons` instead."""
        if not self._legacy.is_record_due(volume[0], deleted):
            reasons.append(RECORD_NOT_DUE)
        elif (stray := self._legacy.find_stray(volume, self._existing_backups)) is not None:
            reasons.append(_lost_backup_message(volume, stray))
        else:
            try:
                return self._make_records(volume, deleted)
            except Conflict as error:
                reasons.append(error.message)
        return []

    def _classify_session(self, key: CommitKey, refs: ChunkReferences) -> None:
        """Add a session that was not deleted to `refs.committed` or `refs.ended` if its commit record is old."""
        known, session = self._inventory, key.backup_id
        if known.is_open(key.session) or key not in known.commit_records:
            return
        if session in refs.live:
            if refs.live[session].is_committed and self._is_old(known.commit_records[key]):
                refs.committed.add(session)
        elif self._is_old(known.commit_records[key]) and self._is_void(key):
            refs.ended.add(session)

    def _is_void(self, key: CommitKey) -> bool:
        """Return True if the commit record is VOID and the session has no manifest, not even a damaged one."""
        is_void = state.commit_state(self._store, key) == COMMIT_VOID
        return is_void and not state.has_manifest(self._store, key)

    def _unreadable_pin_reason(self) -> str:
        """Return a message if a reader's intent is unreadable, else "". A reader may pin any backup of any site."""
        for site, reader in sorted(self._inventory.intents):
            if self._inventory.intents[(site, reader)] is None and layout.is_uuid(reader):
                return (
                    f"the pin of reader {reader} of site {site} cannot be read; it expires a day after its reader stops"
                )
        return ""

    def _unaccounted_reason(
        self, volume: Volume, live: Iterable[BackupId], refs: ChunkReferences, errors: dict[BackupId, str]
    ) -> str:
        """Return why it is not known what all of these sessions need; empty when it is known."""
        for session in sorted(live):
            key = self._inventory.key(volume, session)
            if self._inventory.is_deleted(key):
                if self._was_discarded(key):
                    continue
                # A later deletion record replaces this one.
                return RECORD_NOT_DUE if session in refs.unrecorded else _lost_record_message(volume, session)
            if session in refs.live:
                continue
            reason = errors.get(session) or self._no_manifest_reason(key, refs)
            if reason:
                return reason
        return ""

    def _no_manifest_reason(self, key: CommitKey, refs: ChunkReferences) -> str:
        """Return why it is unknown which chunks a session without a manifest needs; empty if it is known."""
        site, session = key.site, key.backup_id
        if (site, session) in self._inventory.intents:
            intent = self._inventory.intents[(site, session)]
            if intent is None:
                return (
                    f"the intent of session {session} of site {site} cannot be read. If its backup is no longer"
                    f" running, `cinderbank bank delete {session} --site {site} --yes` deletes the session"
                )
            lost = [base.backup_id for base in intent.bases if base.backup_id not in refs.live]
            return (
                f"session {session} reuses chunks of backup {lost[0]}, which cannot be read. "
                + recovery_hint(site, lost[0])
                if lost
                else ""
            )
        if self._is_void(key):
            # In an incomplete copy of a bank it may have been ended by mistake.
            old = self._is_old(self._inventory.commit_records.get(key))
            return "" if old else f"session {session} was ended a short while ago"
        return _lost_backup_message((site, key.volume_id), session)


def _union(groups: Iterable[Set[BackupId]]) -> set[BackupId]:
    return set[BackupId]().union(*groups)


def _lost_backup_message(volume: Volume, session: BackupId) -> str:
    return (
        f"it is not known which chunks backup {session} of volume {volume[1]} at site {volume[0]} needs: it was lost,"
        f" or is not copied yet. If the bank is not being copied: {recovery_hint(volume[0], session)}"
    )


def _lost_record_message(volume: Volume, session: BackupId) -> str:
    return (
        f"backup {session} of volume {volume[1]} at site {volume[0]} was deleted, and its deletion record, the list of"
        " backups that may need its chunks, is missing: it was lost, or is not copied yet. If the bank is not being"
        f" copied, {REPAIR} writes it again"
    )
