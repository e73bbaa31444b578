"""Finds a session by its ID and any object that remains of it, to salvage or delete it. That costs some LISTs for each
volume of the site and a GET for each deletion record, so the operator does not use it."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from cinderbank.bank import layout
from cinderbank.bank.format.records import Tombstone, TombstoneCause
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.deletion_records import read_deletion_records
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, is_empty
from cinderbank.errors import Conflict, DataCorrupt, SourceGone
from cinderbank.facts import BackupId, VolumeId


@dataclass(frozen=True, slots=True)
class FoundSession:
    site: str
    backup_id: BackupId
    volume_id: VolumeId | None
    """None when only chunks are left, and no other backup names them."""
    found: tuple[str, ...]
    """The kinds of objects that were found, for messages."""


def find_traces(store: ObjectStore, site: str, backup_id: BackupId) -> FoundSession | None:
    """Return what one site has of a session; None when it has nothing. Damaged objects count too. Reads only."""
    volumes: list[VolumeId] = []
    found: list[str] = []
    for kind, volume_id in _list_traces(store, site, backup_id):
        found += [] if kind in found else [kind]
        volumes += [] if volume_id is None else [volume_id]
    if not found:
        return None
    return FoundSession(site, backup_id, volumes[0] if volumes else None, tuple(found))


def _list_traces(store: ObjectStore, site: str, backup_id: BackupId) -> Iterator[tuple[str, VolumeId | None]]:
    """Yield a description of each remaining object of a session, with the volume that it names, if any."""
    for row in redundancy.list_both(store, layout.commit_record_prefix(site, backup_id)):
        if (key := layout.parse_commit_key(layout.first_copy(row.key))) is not None:
            yield "a seal", key.volume_id
    for name, volume_id in state.backup_objects(store, site, backup_id):
        kind = "stamps" if layout.parse_stamps(name) else "a manifest" if name.endswith("/manifest") else "an index"
        yield kind, volume_id
    for kind, read in (("tomb", state.read_tombstone), ("intent", state.read_intent)):
        try:
            marker = read(store, site, backup_id)
            if marker is not None:
                yield f"the {kind}", marker.volume_id
        except DataCorrupt:
            yield f"a damaged {kind}", None
    for name, record in read_deletion_records(store, site):
        key = layout.parse_deletion_record(name)
        if key is not None and backup_id in record.over | record.live:
            yield "a line in a roll", key.volume_id
    for kind, prefix in (
        ("chunks", layout.session_chunks_prefix(site, backup_id)),
        ("a journal", layout.journal_prefix(site, backup_id)),
    ):
        if not is_empty(store, prefix):
            yield kind, None


def find_traces_anywhere(store: ObjectStore, backup_id: BackupId, site: str | None) -> FoundSession:
    """Find a session at `site`, or at the only site that has it. Raises SourceGone: BackupNotFound, BackupAmbiguous."""
    sites = [site] if site is not None else list(state.list_sites(store))
    found = [each for name in sites if (each := find_traces(store, name, backup_id)) is not None]
    if not found:
        raise SourceGone(
            f"the bank at {store.where()} holds no objects of backup"
            f" {backup_id}{'' if site is None else f' of site {site}'}; `cinderbank bank list` lists its backups",
            reason="BackupNotFound",
        )
    if len(found) > 1:
        raise SourceGone(
            f"{len(found)} sites have objects of backup {backup_id}: {', '.join(each.site for each in found)}. Select"
            " one with --site",
            reason="BackupAmbiguous",
        )
    return found[0]


def begin_deletion(store: ObjectStore, left: FoundSession, keys: Keyring | None) -> VolumeId | None:
    """Write a tombstone that names the volume, so that the session `left` can be deleted like any backup. Return the
    volume, or None if no backup of this site uses its chunks: it can then be discarded. Idempotent. Raises Conflict
    (NeededPerhaps) while a backup that may need them cannot be read."""
    volume_id = left.volume_id or volume_from_dependents(store, left, keys)
    if volume_id is None:
        return None
    tombstone = None
    with suppress(DataCorrupt):
        tombstone = state.read_tombstone(store, left.site, left.backup_id)
    if tombstone is None or tombstone.volume_id is None:
        store.put(layout.tombstone(left.site, left.backup_id), Tombstone(volume_id, TombstoneCause.DELETING).dump())
    return volume_id


def volume_from_dependents(store: ObjectStore, left: FoundSession, keys: Keyring | None) -> VolumeId | None:
    """Return the volume of a backup that reuses chunks of the session `left`; None if there is none. Raises
    Conflict (NeededPerhaps) if none is found, but some backups cannot be read."""
    wanted = SessionRef(left.site, left.backup_id)
    visited: set[CommitKey] = set()
    unreadable: tuple[BackupId, str] | None = None
    for row in redundancy.list_both(store, layout.backups_prefix(left.site)):
        parsed = layout.parse_backup_object(layout.first_copy(row.key))
        if parsed is None or parsed.backup in visited:
            continue
        key = parsed.backup
        visited.add(key)
        if key.backup_id == left.backup_id:
            continue
        reason = "its manifest is lost"
        try:
            read = state.read_manifest(store, *key, keys)
            if read is not None and wanted in read[0].sessions:
                return key.volume_id
        except redundancy.DAMAGE_ERRORS as error:
            read, reason = None, error.message
        if read is None:
            unreadable = unreadable or (key.backup_id, reason)
    for row in store.list_keys(layout.folder(left.site, "seals")) if unreadable is None else ():
        commit_key = layout.parse_commit_key(row.key)
        if (
            commit_key is not None
            and commit_key not in visited
            and not state.has_tombstone(store, *commit_key.session)
            and state.has_ok_commit(store, commit_key)
        ):
            unreadable = commit_key.backup_id, "its manifest is lost"
            break
    if unreadable is None:
        return None
    backup_id, reason = unreadable
    raise Conflict(
        f"the volume of session {left.backup_id} is not known, so any backup of site {left.site} may need its"
        f" chunks, and backup {backup_id} cannot be read: {reason}. `cinderbank bank repair --run` repairs it, or"
        f" `cinderbank bank delete {backup_id} --site {left.site} --yes` deletes it; then delete {left.backup_id} again",
        reason="NeededPerhaps",
    )
