"""Decides which chunks may be deleted where listings can be stale (rules S1 to S7 in docs/adr/bank-format.md).

There, a deletion record may omit a backup, and so may every listing of a garbage collection. But an unlisted backup
reuses only chunks that its base names, and it began before that base was deleted. So a deleted backup is kept whole
until its tombstone is *settled*. By then, each backup that is based on it is listed: by its manifest, or by its intent,
which stays until the manifest is settled too. docs/adr/0057 has the proof.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from cinderbank.bank import layout
from cinderbank.bank.format.records import DeletionRecord
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.maintenance.references import ChunkReferences, ReferenceScanner
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.store.consistency import SETTLING_TIME, confirm_row, is_settled_or_absent
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, ListingRow, ObjectStore, is_older, map_parallel
from cinderbank.errors import DataCorrupt
from cinderbank.facts import BackupId


def may_be_unlisted(store: ObjectStore, key: CommitKey, now: datetime) -> bool:
    """Return True if a listing may omit the session's manifest or commit record. Its intent must then stay (S2)."""
    names = (layout.manifest(*key), layout.commit_record(*key))
    return not all(is_settled_or_absent(store, name, now) for name in names)


def confirm_tombstones(store: ObjectStore, known: BankInventory, now: datetime) -> None:
    """Correct those tombstones in `known` that seem to be settled, by reading them (S4)."""

    def confirm(session: SessionRef) -> ListingRow | None:
        row = ListingRow(layout.tombstone(*session), MAX_CONTROL_BYTES, last_modified=known.tombstones[session])
        try:
            return confirm_row(store, row)
        except DataCorrupt:
            return ListingRow(row.key)  # it exists, but its age is unknown

    sessions = sorted(settled_tombstones(known, now))
    for session, row in zip(sessions, map_parallel(confirm, sessions), strict=True):
        if row is None:
            # The deletion was undone, so this may be a backup again.
            del known.tombstones[session]
        else:
            known.tombstones[session] = row.last_modified


def add_unlisted_sessions(known: BankInventory, volumes: dict[Volume, set[BackupId]]) -> None:
    """Add to `volumes` what only an intent or a deletion record shows, so that it is read and kept (S2)."""
    for key in known.writers():
        volumes.setdefault(known.family_of(key), set()).add(key.backup_id)
    for volume in known.deletion_records:
        volumes.setdefault(volume, set())


def find_lost_tombstones(
    store: ObjectStore, known: BankInventory, volume: Volume, needs: ChunkReferences
) -> list[CommitKey]:
    """Return the deleted backups that have no tombstone. Without a new one, their deletion would never be settled."""
    keys = [known.key(volume, each) for each in sorted(needs.deferred)]
    unlisted = [key for key in keys if key.session not in known.tombstones]
    return [key for key in unlisted if not state.has_tombstone(store, *key.session)]


def settled_tombstones(known: BankInventory, now: datetime) -> set[SessionRef]:
    return {session for session, put_at in known.tombstones.items() if is_older(put_at, SETTLING_TIME, now)}


@dataclass(eq=False, repr=False, kw_only=True)
class SettlingScanner(ReferenceScanner):
    """A scanner that keeps each deleted backup whole until its tombstone is settled. `now` is the store's time before
    the inventory was listed."""

    now: datetime

    def needs(self, volume: Volume, sessions: Iterable[BackupId]) -> ChunkReferences:
        stored = set(sessions)
        record = self._merge_records(volume)
        recent = self._recent_deletions(volume, stored, record)
        # The deletion record of a recent deletion may be unlisted, which is no fault.
        assumed = DeletionRecord(record.live - recent, record.over | recent)
        refs = self._scan(volume, stored, [assumed], also_needed=recent & stored)

        running_reason = self._unaccounted_reason(volume, self._running_backups(volume), refs, {})
        if running_reason and refs.over:
            # No deletion record needs to name a running backup here, so it is checked as if one did.
            refs.kept = refs.kept or running_reason
            refs.over = set()

        if recent & stored <= refs.live.keys():
            refs.deferred = recent
        else:
            # A backup was deleted whose manifest cannot be read, and an unlisted one may reuse any chunk through it.
            refs.deferred = recent | refs.over
        refs.over -= refs.deferred

        backups = {backup_id for backup_id, each in refs.live.items() if each.is_committed}
        refs.remaining = (record.live | self._without_deleted(volume, backups) | refs.undeleted) - recent
        return refs

    def _merge_records(self, volume: Volume) -> DeletionRecord:
        """Return one record for all of the volume. A deletion cannot replace a record that it did not see.

        A member that was deleted since need not be accounted for. If that is recent, its manifest is read anyway.
        Otherwise the backups that are based on it are listed.
        """
        live: set[BackupId] = set()
        over: set[BackupId] = set()
        for record in self._inventory.deletion_records.get(volume, {}).values():
            live |= record.live
            over |= record.over
        return DeletionRecord(frozenset(self._without_deleted(volume, live)), frozenset(over))

    def _recent_deletions(self, volume: Volume, stored: set[BackupId], record: DeletionRecord) -> set[BackupId]:
        """Return the deleted backups on which an unlisted backup may be based (S3)."""
        with_tombstone = stored - self._without_deleted(volume, stored)
        recent: set[BackupId] = set()
        # The record counts too, because it may be listed while the tombstone is not.
        for backup_id in sorted(with_tombstone | record.over):
            key = self._inventory.key(volume, backup_id)
            if is_older(self._inventory.tombstones.get(key.session), SETTLING_TIME, self.now):
                continue
            # A discarded session never was a backup, so it never was a base.
            if not self._was_discarded(key):
                recent.add(backup_id)
        return recent - self._existing_backups(volume, recent)

    def _running_backups(self, volume: Volume) -> set[BackupId]:
        running: set[BackupId] = set()
        for (site, session), intent in self._inventory.intents.items():
            if intent and intent.volume_id and self._inventory.family(site, intent.volume_id) == volume:
                running.add(BackupId(session))
        return self._without_deleted(volume, running)

    def _without_deleted(self, volume: Volume, sessions: set[BackupId]) -> set[BackupId]:
        return {each for each in sessions if not self._inventory.is_deleted(self._inventory.key(volume, each))}
