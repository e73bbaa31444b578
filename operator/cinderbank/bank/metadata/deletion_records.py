"""Reads and writes deletion records (rules D2 and D3 in docs/adr/bank-format.md).

A missing backup may be lost, or not copied yet, and still need shared chunks. So a deletion records the family's
remaining backups (`live`) and the deleted ones (`over`). Garbage collection deletes chunks of `over` only if it finds
all of `live` (proof: docs/adr/0015 and 0085). An old or rewritten record is safe: less is then deleted.

Each listing must end before the next starts, because a concurrent writer deletes its intent only after writing its
manifest. The families of one site share the listings of tombstones and intents.
"""

from collections.abc import Collection, Iterator, Sequence, Set
from dataclasses import dataclass
from functools import partial
from itertools import compress

from cinderbank.bank import layout
from cinderbank.bank.format.records import MAX_DELETION_RECORD_IDS, DeletionRecord, Tombstone, TombstoneCause
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.families import Family, read_all_families, read_families, read_family, read_record
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.errors import Conflict, DataCorrupt
from cinderbank.facts import BackupId, VolumeId

MAX_RECORD_ATTEMPTS = 5
"""How often the listings are repeated because another backup of the family was deleted in the meantime."""
PARALLEL_REQUESTS = 32


@dataclass(frozen=True, slots=True)
class Draft:
    """A deletion record that is not stored yet."""

    name: str
    record: DeletionRecord
    replaces: frozenset[str]
    """The keys of the records that it was built from."""


@dataclass(frozen=True, slots=True)
class _Survey:
    """What the listings of one site have shown."""

    site: str
    volumes: frozenset[VolumeId]
    tombstones: frozenset[BackupId]
    drafts: list[Draft]


def draft_deletion_records(store: ObjectStore, deleted: Sequence[CommitKey]) -> list[Draft]:
    """Build one record for each family of these backups of one site. Each must have a tombstone, or no commit record
    any more. Raises Conflict if backups of these families keep being deleted, or if a record would be too long."""
    return _survey(store, deleted).drafts


def write_deletion_records(
    store: ObjectStore, deleted: Sequence[CommitKey], marked: Sequence[CommitKey] | None = None
) -> list[Draft]:
    """Write the records for these backups of one site, which have tombstones. Then mark the tombstones of `marked`, by
    default of all, as Deleted. Idempotent. Raises what `draft_deletion_records` raises."""

    def mark(key: CommitKey) -> None:
        store.put(layout.tombstone(*key.session), Tombstone(key.volume_id, TombstoneCause.DELETED).dump())

    for _ in range(MAX_RECORD_ATTEMPTS):
        survey = _survey(store, deleted)
        map_parallel(lambda it: redundancy.put(store, it.name, it.record.dump()), survey.drafts, PARALLEL_REQUESTS)
        # Delete only the records that they were built from: another deletion may have written its own meanwhile.
        replaced = set[str]().union(*(draft.replaces for draft in survey.drafts))
        redundancy.delete(store, sorted(replaced - {draft.name for draft in survey.drafts}))
        if not _has_new_tombstone(store, survey):
            map_parallel(mark, deleted if marked is None else marked, PARALLEL_REQUESTS)
            return survey.drafts
        # Retry: the other deletion may have read the records before this one was written, so that neither covers both.
    raise _concurrent_deletion_error(deleted[0].volume_id)


def _survey(store: ObjectStore, deleted: Sequence[CommitKey]) -> _Survey:
    for _ in range(MAX_RECORD_ATTEMPTS):
        survey = _survey_once(store, deleted)
        if not _has_new_tombstone(store, survey):
            return survey
    raise _concurrent_deletion_error(deleted[0].volume_id)


def _survey_once(store: ObjectStore, deleted: Sequence[CommitKey]) -> _Survey:
    site = deleted[0].site
    by_volume: dict[VolumeId, list[CommitKey]] = {}
    for key in deleted:
        by_volume.setdefault(key.volume_id, []).append(key)
    listed = (backup_id for backup_id, _ in state.list_tombstones(store, site))
    tombstones = frozenset(listed).union(key.backup_id for key in deleted)
    # After the tombstones: a session whose link is written later takes none of their backups as its base.
    families = read_families(store, site, by_volume)
    running = _running_sessions(store, site)
    volumes = sorted(set[VolumeId]().union(*(family.volumes for family in families)))
    listings = map_parallel(partial(state.sessions_of_volume, store, site), volumes, PARALLEL_REQUESTS)
    stored = dict(zip(volumes, listings, strict=True))

    def draft(family: Family) -> Draft:
        own: list[CommitKey] = []
        sessions = set(running.get(None, ()))
        for volume_id in family.volumes:
            own += by_volume.get(volume_id, ())
            sessions.update(stored[volume_id], running.get(volume_id, ()))
        return _draft(store, sorted(own), family.records, sessions, tombstones)

    return _Survey(site, frozenset(volumes), tombstones, map_parallel(draft, families))


def _draft(
    store: ObjectStore,
    deleted: Sequence[CommitKey],
    older: dict[str, DeletionRecord],
    sessions: Set[BackupId],
    tombstones: Set[BackupId],
) -> Draft:
    if store.has_stale_listings():
        # A repeated deletion overwrites its own record, so it must include that one even if it is not listed.
        older = older | dict(_read_records(store, [layout.deletion_record(*key) for key in deleted]))
    # Sessions without any object stay in the record: they may be lost, or not copied yet.
    members = set(sessions).union(*(each.live for each in older.values()))
    gone = {each for each in members if each in tombstones}
    if store.has_stale_listings():
        gone |= _with_tombstone(store, deleted[0].site, members - gone)
    over = {key.backup_id for key in deleted}.union(sessions & gone, *(each.over for each in older.values()))
    record = DeletionRecord(live=frozenset(members - gone), over=frozenset(over))
    if (count := max(len(record.live), len(record.over))) > MAX_DELETION_RECORD_IDS:
        # Nobody could read it, and it would replace the records that can be read.
        raise Conflict(
            f"volume {deleted[0].volume_id} and its relatives have {count} backups, but a deletion record can list only"
            f" {MAX_DELETION_RECORD_IDS}; no space of them is freed until more of them are deleted"
        )
    return Draft(layout.deletion_record(*deleted[0]), record, frozenset(older))


def _with_tombstone(store: ObjectStore, site: str, sessions: Set[BackupId]) -> set[BackupId]:
    ordered = sorted(sessions)
    return set(compress(ordered, map_parallel(partial(state.has_tombstone, store, site), ordered)))


def _running_sessions(store: ObjectStore, site: str) -> dict[VolumeId | None, list[BackupId]]:
    """Return the open sessions by volume. Those with an unreadable intent are below None: they may belong to any."""
    running: dict[VolumeId | None, list[BackupId]] = {}
    for session, intent in state.read_open_intents(store, site):
        if layout.is_backup_id(session):
            running.setdefault(None if intent is None else intent.volume_id, []).append(BackupId(session))
    return running


def _has_new_tombstone(store: ObjectStore, survey: _Survey) -> bool:
    """Return True when one of the volumes has a new tombstone: objects may have been deleted between two listings."""
    if store.has_stale_listings():
        # Two listings may differ for a week, so no retry would help. Garbage collection corrects the record.
        return False

    def may_be_ours(session: BackupId) -> bool:
        try:
            tombstone = state.read_tombstone(store, survey.site, session)
        except DataCorrupt:
            return True
        return tombstone is None or tombstone.volume_id in survey.volumes

    listed = state.list_tombstones(store, survey.site)
    return any(map_parallel(may_be_ours, (each for each, _ in listed if each not in survey.tombstones)))


def _concurrent_deletion_error(volume_id: VolumeId) -> Conflict:
    return Conflict(f"other backups of volume {volume_id} are being deleted; the space of this one is freed later")


def read_deletion_records(
    store: ObjectStore, site: str, volume_id: VolumeId | None = None
) -> Iterator[tuple[str, DeletionRecord]]:
    """Yield the readable deletion records of a volume's family, or of a site, by key."""
    for family in read_all_families(store, site) if volume_id is None else [read_family(store, site, volume_id)]:
        yield from family.records.items()


def _read_records(store: ObjectStore, names: Collection[str]) -> Iterator[tuple[str, DeletionRecord]]:
    for name, record in zip(names, map_parallel(partial(read_record, store), names), strict=True):
        if record is not None:
            yield name, record
