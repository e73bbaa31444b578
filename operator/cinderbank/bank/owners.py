"""Finds out from manifests which VolumeBackups made our site's backups, for a cluster that has lost these objects."""

import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from itertools import islice

from cinderbank import lineage
from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.format.records import to_json
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, ObjectStore, OutOfTime, run_parallel
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.facts import BackupId, VolumeId
from cinderbank.ports.bank import BackupProvenance, UnreadableBackup

MAX_SLICE_KEYS = 20_000
MAX_SLICE_READS = 500
SLICE_SECONDS = 20.0
MAX_BACKUPS_SINCE = 50
"""At most this many backups of a volume are read to find the one that belongs to a run."""
TAKEN_NAME = "cinderbank-name"


@dataclass(slots=True)
class _ScanRound:
    begun_at: datetime
    cursor: str = ""
    """All backups up to this id are in `found`."""
    found: dict[BackupId, BackupProvenance] = field(default_factory=dict)
    retries: int = 0
    """How many unreadable backups were read again. It is limited, because without the key all are unreadable."""


class OwnerScan:
    """Finds the backups of one site that have no VolumeBackup, and keeps about 500 bytes for each. Call `advance` from
    one thread at a time; the other methods are thread-safe."""

    def __init__(self, group_of: Callable[[str], str]) -> None:
        self._group_of = group_of
        self._round: _ScanRound | None = None
        self._found: dict[BackupId, BackupProvenance] = {}
        self._groups: Mapping[str, list[BackupProvenance]] = {}
        self.as_of: datetime | None = None
        """When the last complete round began."""

    @property
    def is_reading(self) -> bool:
        return self._round is not None

    def group(self, name: str) -> list[BackupProvenance]:
        """Return the backups whose object name `group_of` maps to `name`. For "", return the unreadable ones."""
        return [each for each in self._groups.get(name, ()) if each.backup_id in self._found]

    def forget(self, backup_ids: Iterable[BackupId]) -> None:
        """Drop backups that were deleted or have an object now. A later round finds them if that was wrong."""
        under_way = self._round
        for each in backup_ids:
            self._found.pop(each, None)
            if under_way is not None:
                under_way.found.pop(each, None)

    def advance(self, bank: StoredBank, has_object: Callable[[BackupId], bool], now: datetime) -> None:
        """Read the next slice, starting a round if necessary. Raises what the store raises; the next call continues."""
        bank.open()
        scan = self._round = self._round or _ScanRound(now)
        unread, cursor, is_last = self._list_slice(bank.within(SLICE_SECONDS), bank.site, scan, has_object)
        store = bank.within(SLICE_SECONDS)
        with (
            closing(run_parallel(partial(_read_owner, bank, store, key) for key in unread)) as reading,
            suppress(OutOfTime),
        ):
            for future in reading:
                if (backup := future.result()) is not None:
                    scan.found[backup.backup_id] = backup
            scan.cursor = cursor
            if is_last:
                self._finish_round(scan)

    def _list_slice(
        self, store: ObjectStore, site: str, scan: _ScanRound, has_object: Callable[[BackupId], bool]
    ) -> tuple[list[CommitKey], str, bool]:
        """Return the backups of the next slice that must be read, its last id, and whether it is the last slice."""
        unread, cursor = list[CommitKey](), scan.cursor
        since = listing.BackupFilter(site, since=listing.begun_at(cursor) if cursor else None)
        keys = (key for key in listing.list_backup_keys(store, since) if key.backup_id > scan.cursor)
        try:
            for number, key in enumerate(keys, 1):
                cursor = key.backup_id
                if not has_object(key.backup_id) and key.backup_id not in scan.found:
                    cached = self._found.get(key.backup_id)
                    if cached is not None and (cached.name or scan.retries == MAX_SLICE_READS):
                        scan.found[key.backup_id] = cached
                    else:
                        scan.retries += cached is not None
                        unread.append(key)
                if number == MAX_SLICE_KEYS or len(unread) == MAX_SLICE_READS:
                    return unread, cursor, False
        except OutOfTime:
            if cursor == scan.cursor:
                raise
            return unread, cursor, False  # a slow store gets smaller slices
        return unread, cursor, True

    def _finish_round(self, scan: _ScanRound) -> None:
        groups: dict[str, list[BackupProvenance]] = {}
        for backup in list(scan.found.values()):
            groups.setdefault(self._group_of(backup.name), []).append(backup)
        self._found, self._groups, self.as_of, self._round = scan.found, groups, scan.begun_at, None


def _read_owner(bank: StoredBank, store: ObjectStore, key: CommitKey) -> BackupProvenance | None:
    """Read from a backup's manifest which object created it. Return None if the backup is void or gone."""
    begun_at, volume_id = listing.begun_at(key.backup_id), VolumeId(sys.intern(key.volume_id))
    if (described := StoredCatalog(bank).look(key, store)) is None:
        return None
    if isinstance(described, UnreadableBackup):
        return BackupProvenance(key.backup_id, volume_id, begun_at, begun_at)
    description, tags = described.about, described.about.tags
    namespace, _, name = tags.get(lineage.OBJECT_TAG, "").partition("/")
    # A backup records the labels of a PVC only if the PVC is in the backup's own namespace.
    if not name and any(each.startswith(lineage.PVC_METADATA_TAG) for each in tags):
        namespace = tags.get(lineage.PVC_NAMESPACE_TAG, "")
    run_time = tags.get(lineage.RUN_TAG, "").partition("-")[0]

    def shorten(text: str) -> str:
        return sys.intern(text[:320])

    return BackupProvenance(
        key.backup_id,
        volume_id,
        begun_at,
        description.snapshot_at,
        name=(name or description.backup_name)[:255],
        is_tagged=bool(name),
        namespace=shorten(namespace),
        namespace_uid=shorten(tags.get(lineage.NAMESPACE_UID_TAG, "")),
        run=shorten(tags.get(lineage.RUN_TAG, "")),
        volume_name=shorten(description.volume_name),
        pvc=shorten("/".join(lineage.source_pvc(tags, description.volume_metadata) or ())),
        is_unscheduled=bool(run_time) and lineage.is_unscheduled_run(tags, run_time),
    )


def has_any_before(bank: StoredBank, moment: datetime) -> bool:
    """Return True if our site has a backup that was begun before `moment`. Sends LISTs only."""
    bank.open()
    return any(listing.list_backup_keys(bank.within(SLICE_SECONDS), listing.BackupFilter(bank.site, until=moment)))


def list_backups_since(bank: StoredBank, volume_id: VolumeId, since: datetime) -> Iterable[BackupProvenance]:
    """Yield the first backups of a volume that our site began at `since` or later. One LIST if there is none."""
    bank.open()
    store, prefix = bank.within(SLICE_SECONDS), layout.backups_prefix(bank.site, volume_id)
    first = listing.first_id(since - timedelta(minutes=1))
    for backup_id in islice(state.sessions_below(store, prefix, first), MAX_BACKUPS_SINCE):
        backup = _read_owner(bank, store, CommitKey(bank.site, backup_id, volume_id))
        if backup is not None and not state.has_tombstone(store, bank.site, backup_id):
            yield backup


def take_name(bank: StoredBank, namespace_uid: str, name: str, object_uid: str) -> bool:
    """Record in the bank that this object has used its name. Return False if another object in the namespace with this
    UID did so first. Idempotent. Always True on a ReadOnly bank, where no object could make a backup."""
    if bank.read_only:
        return True
    key, body = layout.name_marker(bank.site, namespace_uid, name), to_json({"uid": object_uid}, TAKEN_NAME)
    existing = bank.store.get(key, MAX_CONTROL_BYTES)
    if existing is None:
        bank.store.put(key, body)  # a namespace has one object of a name at a time, so nobody races
    return existing in (None, body)
