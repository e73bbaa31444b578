"""A bank without the backups that a namespace may not see.

Only their commit records are left out. Every reader takes a session without one for no backup, so none needs to know.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import batched, compress

from cinderbank import lineage
from cinderbank.bank import layout
from cinderbank.bank.bank import MAX_SCAN_SECONDS, StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.search import BackupSearch
from cinderbank.bank.data.damage_scope import DamageWriter
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import BankHeader
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import interface
from cinderbank.bank.store.interface import Body, DeleteFailure, ListingRow, ObjectStore, PeekResult
from cinderbank.errors import CinderbankError, Forbidden
from cinderbank.facts import BackupId, Selection, SelectionFailure, VolumeId
from cinderbank.ports.visibility import NOT_GRANTED, Visibility

_ROWS_AT_ONCE = 64
"""The manifests of so many listed backups are read in parallel."""


class VisibleBank(StoredBank):
    """The part of the bank `whole` that `visibility` shows. It reads the manifest of a backup once, to learn its maker.

    It commits, deletes and reports damage through `whole`, because hidden backups can share chunks with visible ones. For the same
    reason, garbage collection and repair must never get this bank.
    """

    def __init__(self, whole: StoredBank, visibility: Visibility) -> None:
        self.whole = whole
        self.visibility = visibility
        self._is_hidden: dict[CommitKey, bool] = {}
        self._first_id_to_read = listing.first_id(visibility.earliest - listing.MAX_ID_CLOCK_SKEW)
        store = _WithoutHidden(whole.store, self)
        super().__init__(store, whole.site, whole.read_only, whole.expected_bank_id, whole.now, keks=whole.keks)
        self.accepts_plain = whole.accepts_plain
        self.patches = whole.patches
        self.families = whole.families
        self.lock = whole.lock
        self.at = whole.at

    def is_hidden(self, key: CommitKey) -> bool:
        """Raises what the store raises."""
        if self.needs_manifest(key) and (maker := self._read_maker(key)):
            self._is_hidden[key] = self.visibility.hides(key.site, *maker)
        if key in self._is_hidden:
            return self._is_hidden[key]
        return self.visibility.hides(key.site, "", listing.begun_at(key.backup_id))

    def needs_manifest(self, key: CommitKey) -> bool:
        """Return False for a backup that has been read, or that is so old that its maker does not matter."""
        return key not in self._is_hidden and key.backup_id >= self._first_id_to_read

    def _read_maker(self, key: CommitKey) -> tuple[str, datetime] | None:
        """Return the UID of the Namespace that has made a backup, and when. None if the manifest cannot be read."""
        try:
            found = state.read_manifest(self.whole.store, *key, self.keys, state.MAX_CATALOG_MANIFEST_BYTES)
        except CinderbankError as error:
            if state.is_store_failure(error):
                raise
            return None
        if found is None:
            return None
        description = found[0].description
        # The ID has the time of the operator and the snapshot that of the cloud. One of the clocks may have been ahead.
        made_at = min(listing.begun_at(key.backup_id), description.snapshot_at)
        return description.tags.get(lineage.NAMESPACE_UID_TAG, ""), made_at

    def hides_any(self) -> bool:
        """Return True if the bank has a hidden backup."""
        store = self.whole.within(MAX_SCAN_SECONDS)
        return any(
            self.is_hidden(key) and state.may_be_committed(store, key) for key in listing.list_backup_keys(store)
        )

    def open(self) -> BankHeader:
        return self.whole.open()

    @property
    def keys(self) -> Keyring | None:
        return self.whole.keys

    @property
    def damage_writer(self) -> DamageWriter | None:
        return self.whole.damage_writer

    def _prepare_for_backups(self) -> None:
        self.whole._prepare_for_backups()

    def commit(self, site: str, backup_id: BackupId, volume_id: VolumeId) -> str:
        return self.whole.commit(site, backup_id, volume_id)

    def discard(self, site: str, backup_id: BackupId) -> bool:
        self._require_visible(site, backup_id)
        return self.whole.discard(site, backup_id)

    def delete(self, site: str, backup_id: BackupId) -> bool:
        self._require_visible(site, backup_id)
        return self.whole.delete(site, backup_id)

    def delete_all(
        self,
        backups: Sequence[CommitKey],
        on_deleted: Callable[[BackupId], None],
        already_read: Sequence[Manifest] = (),
    ) -> None:
        for key in backups:
            self._require_visible(*key.session)
        self.whole.delete_all(backups, on_deleted, already_read)

    def _require_visible(self, site: str, backup_id: BackupId) -> None:
        key = state.find_backup(self.whole.store, site, backup_id)
        if key is not None and self.is_hidden(key):
            raise Forbidden(f"backup {backup_id} is not deleted: {self.visibility.describe()}", reason=NOT_GRANTED)

    def _run_search(self, search: BackupSearch) -> Selection:
        found = search.select()
        if isinstance(found, SelectionFailure) and found.reason == "NoBackupFits" and self.hides_any():
            return replace(found, message=f"{self.visibility.describe()}. Among the others, {found.message}")
        return found

    def doubt_about(self, pvc: tuple[str, str], bank_id: str) -> str:
        """A hidden backup of the PVC counts too, or the PVC would get an empty volume while its data waits for a grant."""
        doubt = self.whole.doubt_about(pvc, bank_id)
        if doubt and self.hides_any():
            return "a hidden backup may belong to it"  # the full text would describe that backup
        return doubt


def restrict(bank: StoredBank, visibility: Visibility | None) -> StoredBank:
    return bank if visibility is None else VisibleBank(bank, visibility)


def visibility_of(bank: StoredBank) -> Visibility | None:
    return bank.visibility if isinstance(bank, VisibleBank) else None


class _WithoutHidden(ObjectStore):
    """An `ObjectStore` that lacks the commit records of the backups that `bank` hides."""

    def __init__(self, store: ObjectStore, bank: VisibleBank) -> None:
        self._store = store
        self._bank = bank
        self.originals = store.originals

    def _shows(self, name: str) -> bool:
        key = _commit_key(name)
        return key is None or not self._bank.is_hidden(key)

    def where(self) -> str:
        return self._store.where()

    def has_stale_listings(self) -> bool:
        return self._store.has_stale_listings()

    def read_server_time(self) -> datetime | None:
        return self._store.read_server_time()

    def get(self, key: str, max_bytes: int) -> bytes | None:
        body = self._store.get(key, max_bytes)
        return body if body is not None and self._shows(key) else None

    def head(self, key: str) -> int | None:
        size_bytes = self._store.head(key)
        return size_bytes if size_bytes is not None and self._shows(key) else None

    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        return interface.peek(self._store, row, count_bytes) if self._shows(row.key) else None

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        return self._store.put(key, body, if_absent)

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        return self._store.delete_many(keys)

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        for rows in batched(self._store.list_keys(prefix, delimiter, start_after), _ROWS_AT_ONCE, strict=False):
            names = [row.key for row in rows]
            if any(self._bank.needs_manifest(key) for key in map(_commit_key, names) if key):
                yield from compress(rows, interface.map_parallel(self._shows, names))
            else:
                yield from compress(rows, map(self._shows, names))


def _commit_key(name: str) -> CommitKey | None:
    return layout.parse_commit_key(layout.first_copy(name))
