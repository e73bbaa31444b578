"""Deletes backups, and sessions that never became one (rules D1 to D4 in docs/adr/bank-format.md).

    PUT the tombstone              from now on it is not a backup, and not a base of a new one
    DELETE commit record, intent   so that it is not a backup even when the tombstone is lost
    PUT the deletion record        lists the remaining backups, which may need its chunks (bank.metadata.deletion_records)
    DELETE chunks                  those that no other backup needs, if that is little work (bank.maintenance.freeing)

Garbage collection deletes the rest: what is much work, what is pinned, and what cannot be decided now. A full store
accepts no tombstone: there the commit record is deleted first, which ends the backup as well.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice

from cinderbank.bank import layout
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import Tombstone, TombstoneCause
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.maintenance.freeing import BATCHES_PER_CALL, free_space
from cinderbank.bank.maintenance.sweep import PARALLEL_MARKERS, Sweeper
from cinderbank.bank.metadata import inventory, state
from cinderbank.bank.metadata.deletion_records import read_deletion_records, write_deletion_records
from cinderbank.bank.metadata.families import read_families
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.consistency import describe_refusal, require_current_listings
from cinderbank.bank.store.interface import MAX_DELETE_KEYS, ObjectStore, delete_or_raise, is_empty, map_parallel
from cinderbank.errors import BrokenInvariant, Conflict, DataCorrupt, InvalidSpec, StoreFull, Unsupported
from cinderbank.facts import BackupId, VolumeId

log = logging.getLogger(__name__)

_LEFT_TO_MAINTENANCE = (Conflict, DataCorrupt, Unsupported, InvalidSpec)
"""After the tombstone, these errors only keep a deletion from freeing the space."""


def delete(store: ObjectStore, site: str, backup_id: BackupId, keys: Keyring | None = None) -> bool:
    """Delete a backup, and free its space if that is little work; see `ports.Bank.delete`. Raises StoreFull when the
    store is full and other backups still need something of this one: call again when there is free space."""
    volume_id = _find_volume(store, site, backup_id)
    if volume_id is None:
        return True
    key = CommitKey(site, backup_id, volume_id)
    try:
        cause = _ensure_tombstone(store, key)
    except StoreFull as error:
        if store.has_stale_listings():
            # Only the age of a tombstone could show that all backups that are based on this one are listed (S1).
            raise _full_and_stale_error(store, backup_id) from error
        # A full store accepts no new pin either, and without a commit record this is neither a backup nor a base.
        _end_backups(store, [key])
        return _delete_in_full_store(store, key, keys)
    _end_backups(store, [key])
    try:
        try:
            _record(store, {key: cause})
        except StoreFull:
            return _delete_in_full_store(store, key, keys)  # the tombstone took the last space
        return free_space(store, [key], keys)
    except StoreFull:
        return True
    except _LEFT_TO_MAINTENANCE as error:
        log.info("backup %s is deleted; maintenance will free its space: %s", backup_id, error)
        return True


def _end_backups(store: ObjectStore, deleted: Sequence[CommitKey]) -> None:
    Sweeper(store).delete_commit_records(deleted)
    # The intent of a committed session is no longer needed, and would protect its chunks.
    state.end_intents(store, deleted)


def _record(store: ObjectStore, causes: Mapping[CommitKey, TombstoneCause]) -> None:
    """Write the deletion records for those backups that have none yet, or whose record was lost."""
    recorded = _with_deletion_record(store, [key for key, cause in causes.items() if cause is TombstoneCause.DELETED])
    if unrecorded := sorted(causes.keys() - recorded):
        write_deletion_records(store, unrecorded)


def _with_deletion_record(store: ObjectStore, deleted: Sequence[CommitKey]) -> set[CommitKey]:
    recorded: set[BackupId] = set()
    for family in read_families(store, deleted[0].site, {key.volume_id for key in deleted}) if deleted else ():
        recorded.update(*(record.deleted for record in family.records.values()))
    return {key for key in deleted if key.backup_id in recorded}


def _full_and_stale_error(store: ObjectStore, backup_id: BackupId) -> StoreFull:
    risk = "freeing its space at once could damage newer backups. Add space, or run `cinderbank bank gc --run`"
    return StoreFull(f"backup {backup_id} was not deleted: the store is full, and {describe_refusal(store, risk)}")


def _delete_in_full_store(store: ObjectStore, key: CommitKey, keys: Keyring | None) -> bool:
    """Free space first, then write the tombstone and the deletion record. Return False if more remains to be freed."""
    finished = free_space(store, [key], keys, is_store_full=True)
    try:
        _record(store, {key: _ensure_tombstone(store, key)})
    except StoreFull:
        chunks = layout.session_chunks_prefix(*key.session)
        if not finished or not is_empty(store, chunks, *redundancy.both_keys(layout.backup_prefix(*key))):
            raise
    return finished


def delete_all(
    store: ObjectStore,
    backups: Sequence[CommitKey],
    keys: Keyring | None,
    on_deleted: Callable[[BackupId], None],
    already_read: Sequence[Manifest] = (),
) -> None:
    """Delete these backups of one site together. Each step is that of `delete`, and ends for all of them before the next
    begins. Calls `on_deleted` as soon as one is no backup any more. Idempotent. Raises what `delete` raises.

    `already_read` are manifests that the caller has just read and compared with their commit records.
    """
    causes: dict[CommitKey, TombstoneCause] = {}
    refused: list[CommitKey] = []
    written = map_parallel(partial(_try_tombstone, store), backups, PARALLEL_MARKERS)
    for key, cause in zip(backups, written, strict=True):
        if cause is None:
            refused.append(key)
        else:
            causes[key] = cause
            on_deleted(key.backup_id)
    if causes and refused:
        with suppress(StoreFull):  # the deletions below may free the space that these need
            _complete_all(store, causes, keys)
            causes.clear()
    # The store is full. Each of these deletions may free the space for the tombstone of the next.
    for key in refused:
        while not delete(store, *key.session, keys):
            pass
        on_deleted(key.backup_id)
    if causes:
        _complete_all(store, causes, keys, already_read)


def _try_tombstone(store: ObjectStore, key: CommitKey) -> TombstoneCause | None:
    """Like `_ensure_tombstone`, but return None if the store is full."""
    try:
        return _ensure_tombstone(store, key)
    except StoreFull:
        return None


def _complete_all(
    store: ObjectStore,
    causes: Mapping[CommitKey, TombstoneCause],
    keys: Keyring | None,
    already_read: Sequence[Manifest] = (),
) -> None:
    """Take all steps that follow the tombstones, which have these causes."""
    deleted = sorted(causes)
    _end_backups(store, deleted)
    try:
        try:
            _record(store, causes)
        except StoreFull:
            # The tombstones took the last space. Their backups are gone, so only their chunks can free any.
            _free_all(store, deleted, keys, is_store_full=True)
            _record(store, causes)
        else:
            _free_all(store, deleted, keys, already_read)
    except _LEFT_TO_MAINTENANCE as error:
        log.info("%d backups are deleted; maintenance will free their space: %s", len(deleted), error)


def _free_all(
    store: ObjectStore,
    deleted: Sequence[CommitKey],
    keys: Keyring | None,
    already_read: Sequence[Manifest] = (),
    *,
    is_store_full: bool = False,
) -> None:
    while not free_space(store, deleted, keys, already_read, is_store_full=is_store_full):
        pass


def find_unfinished(store: ObjectStore, site: str) -> list[CommitKey]:
    """Return the deleted backups of a site that still have a manifest or an index, and that `delete_all` can complete."""
    tombstones = {backup_id for backup_id, _ in state.list_tombstones(store, site)}
    if not tombstones:
        return []
    left = sorted(key for key in inventory.list_described(store, site) if key.backup_id in tombstones)
    found = map_parallel(lambda key: _read_tombstone(store, *key.session), left, PARALLEL_MARKERS)
    causes = {key: tombstone.cause for key, tombstone in zip(left, found, strict=True) if tombstone is not None}
    interrupted = [key for key, cause in causes.items() if cause is TombstoneCause.DELETING]
    if store.has_stale_listings():
        return interrupted  # the others wait for garbage collection
    # A missing deletion record may only not be copied yet. Writing it again is left to a repair.
    unswept = [key for key, cause in causes.items() if cause is TombstoneCause.DELETED]
    return [*interrupted, *sorted(_with_deletion_record(store, unswept))]


def discard(store: ObjectStore, site: str, backup_id: BackupId, keys: Keyring | None = None) -> bool:
    """Delete a session that never became a backup; see `ports.Bank.discard`. Delete only what was listed before the
    tombstone is read. The tombstone stays as long as one of these objects exists, so the session cannot be committed
    meanwhile, however long this process is suspended."""
    volume_id = _find_volume(store, site, backup_id)
    key = None if volume_id is None else CommitKey(site, backup_id, volume_id)
    prefixes = [layout.journal_prefix(site, backup_id), layout.session_chunks_prefix(site, backup_id)]
    prefixes += [] if key is None else redundancy.both_keys(layout.backup_prefix(*key))
    rows = (row.key for each in prefixes for row in store.list_keys(each) if layout.is_session_object(each, row.key))
    batches = [list(islice(rows, MAX_DELETE_KEYS)) for _ in range(BATCHES_PER_CALL)]
    tombstone = _read_tombstone(store, site, backup_id)
    if tombstone is None and key is not None and state.has_ok_commit(store, key):
        raise BrokenInvariant(f"backup {backup_id} is committed; it can be deleted, not discarded")
    if key is None and not batches[0]:
        return True
    if key is None:
        # Only listings say that nothing but these chunks is left, and that no backup reuses them (S7).
        require_current_listings(store, f"the chunks of {backup_id} were not deleted: an unlisted backup may need them")
    name = layout.tombstone(site, backup_id)
    # A backup that was deleted before has no commit record or manifest, but others may have reused its chunks.
    was_deleted = tombstone is not None and tombstone.cause is not TombstoneCause.DISCARDED
    try:
        if tombstone is None:
            store.put(name, Tombstone(volume_id, TombstoneCause.DELETING).dump())
        if key is not None and (was_deleted or _may_be_reused(store, key)):
            return delete(store, site, backup_id, keys)
        store.put(name, Tombstone(volume_id, TombstoneCause.DISCARDED).dump())
    except StoreFull:
        if key is not None and (was_deleted or _may_be_reused(store, key)):
            return delete(store, site, backup_id, keys)
        log.info("session %s is discarded without a tombstone: the store is full", backup_id)
    state.delete_intent(store, site, backup_id)
    for batch in batches:
        delete_or_raise(store, batch)
    return len(batches[-1]) < MAX_DELETE_KEYS


def _find_volume(store: ObjectStore, site: str, backup_id: BackupId) -> VolumeId | None:
    """Return the volume of a session, from any object that is left of it; None when nothing is."""
    tombstone = _read_tombstone(store, site, backup_id)
    if tombstone is not None and tombstone.volume_id is not None:
        return tombstone.volume_id
    with suppress(DataCorrupt):
        commit = state.read_commit(store, site, backup_id)
        if commit is not None:
            return commit.key.volume_id
    with suppress(DataCorrupt):
        intent = state.read_intent(store, site, backup_id)
        if intent is not None and intent.volume_id is not None:
            return intent.volume_id
    return state.find_volume(store, site, backup_id)


def _read_tombstone(store: ObjectStore, site: str, backup_id: BackupId) -> Tombstone | None:
    """Read a tombstone. An unreadable one counts as that of a backup that is being deleted."""
    try:
        return state.read_tombstone(store, site, backup_id)
    except DataCorrupt:
        return Tombstone(None, TombstoneCause.DELETING)


def _may_be_reused(store: ObjectStore, key: CommitKey) -> bool:
    """Return True if other backups may have reused chunks of this session, which has a tombstone. A writer reads its
    base's commit record before the tombstone, so without that record nothing was reused, unless a deletion removed it.
    A deletion record then names the session as long as it has a chunk."""
    return state.may_be_committed(store, key) or state.has_manifest(store, key) or _is_recorded_as_deleted(store, key)


def _is_recorded_as_deleted(store: ObjectStore, key: CommitKey) -> bool:
    # The record may be at any volume of the family, whose link may be lost. Only chunks are worth reading all records.
    has_chunks = not is_empty(store, layout.session_chunks_prefix(*key.session))
    records = read_deletion_records(store, key.site, None if has_chunks else key.volume_id)
    return any(key.backup_id in record.over for _, record in records)


def _ensure_tombstone(store: ObjectStore, key: CommitKey) -> TombstoneCause:
    """Write the tombstone unless one with volume and cause exists. Return its cause."""
    tombstone = _read_tombstone(store, *key.session)
    if tombstone is None or tombstone.volume_id is None or tombstone.cause is None:
        store.put(layout.tombstone(*key.session), Tombstone(key.volume_id, TombstoneCause.DELETING).dump())
        return TombstoneCause.DELETING
    return tombstone.cause
