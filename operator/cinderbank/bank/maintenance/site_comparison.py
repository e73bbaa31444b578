"""Compares a sweep with all manifests of its site, so that a lost link loses no backup (F5 in docs/adr/bank-format.md).

Links say which backups may need the chunks of a deleted one. If a link is lost, a backup of another volume needs them
unannounced, and only its own manifest shows that. So no chunk of a deleted backup is freed before all backups of the
site were asked. This takes no notice of links or deletion records. docs/adr/0085 has the proof.

An unreadable manifest is skipped here. While its links exist, it keeps the chunks of its own family.
"""

from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass

from cinderbank.bank.format.crypto import OTHER_BANK_REASON
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.maintenance.references import ChunkReferences, LiveBackup
from cinderbank.bank.metadata import inventory, state
from cinderbank.bank.metadata.inventory import BankInventory
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.errors import DataCorrupt, InvalidSpec
from cinderbank.facts import BackupId

MAX_PASSES = 5
PARALLEL_MANIFESTS = 16


def compare_with_site(
    store: ObjectStore,
    keys: Keyring | None,
    known: BankInventory,
    site: str,
    scans: Sequence[ChunkReferences],
    deleted: Set[BackupId],
) -> None:
    """Fill `others` in each of these scans of families of one site. If that fails because backups keep being deleted,
    change the scans so that they free no chunk of a deleted backup.

    `deleted` are the sessions whose tombstones `known` had listed before its intents; where listings can be stale, only
    the settled ones. Raises Unsupported for a manifest of a newer version, InvalidSpec for one whose key is missing.
    """
    scans_by_deleted: dict[BackupId, list[int]] = {}
    backups: dict[CommitKey, LiveBackup] = {}
    for number, needs in enumerate(scans):
        backups |= {each.key: each for each in needs.live.values()}
        for backup_id in needs.over:
            scans_by_deleted.setdefault(backup_id, []).append(number)
    if not scans_by_deleted:
        return
    if not _SiteReader(store, keys, site, backups, known.committed_manifests).read_all(known, deleted):
        for needs in scans:
            if needs.over:
                needs.over = set()
                needs.kept = f"other backups of site {site} keep being deleted; the space is freed later"
        return
    for backup in backups.values():
        concerned = set[int]().union(*(scans_by_deleted.get(each.backup_id, ()) for each in backup.sessions))
        for number in concerned:
            if backup.key.backup_id not in scans[number].live:
                scans[number].others.append(backup)


@dataclass(eq=False, repr=False)
class _SiteReader:
    """Adds manifests to `_backups`, and reads none twice."""

    _store: ObjectStore
    _keys: Keyring | None
    _site: str
    _backups: dict[CommitKey, LiveBackup]
    _already_read: Mapping[CommitKey, Manifest]

    def read_all(self, known: BankInventory, deleted: Set[BackupId]) -> bool:
        """Read manifests until these name every chunk of `deleted` that any backup needs, or will ever reuse. Return
        False if that could not be reached."""
        for _ in range(MAX_PASSES):
            # The bases first: a base stays until the session that reuses its chunks has a manifest of its own.
            self._read(key for key in known.pinned_keys() if key.site == self._site)
            # Where listings can be stale, only its intent may show a session (S2).
            sessions = known.writers().union(inventory.list_described(self._store, self._site))
            self._read(key for key in sessions if key.site == self._site and key.backup_id not in deleted)
            if self._store.has_stale_listings():
                return True  # a backup that was deleted meanwhile keeps its manifest for days (S3)
            tombstones = {backup_id for backup_id, _ in state.list_tombstones(self._store, self._site)}
            if tombstones - deleted <= {key.backup_id for key in self._backups}:
                return True
            # A backup was deleted before it was read. It may have passed chunks on to one that began after the listings.
            deleted = tombstones | set(deleted)
            known = inventory.list_intents(self._store)
        return False

    def _read(self, keys: Iterable[CommitKey]) -> None:
        unread = sorted(set(keys) - self._backups.keys())
        for backup in map_parallel(self._read_manifest, unread, PARALLEL_MANIFESTS):
            if backup is not None:
                self._backups[backup.key] = backup

    def _read_manifest(self, key: CommitKey) -> LiveBackup | None:
        if key in self._already_read:
            return LiveBackup.of(self._already_read[key])
        try:
            read = state.read_manifest(self._store, *key, self._keys)
        except DataCorrupt:
            return None
        except InvalidSpec as error:
            if error.reason != OTHER_BANK_REASON:
                raise
            return None  # no key can ever decrypt it in this bank
        return None if read is None else LiveBackup.of(read[0])
