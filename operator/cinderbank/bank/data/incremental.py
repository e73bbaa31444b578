"""Chooses the base (the parent) of an incremental backup, and finds the chunks that can be reused.

The existence of an object is no reason to reuse it: the manifest of a pinned backup must say which bytes it holds. A
chunk that is known to be damaged, is missing, has another size than the index says, is in an archive or is under a data
key that we lack is stored again (`bank.metadata.chunk_presence`). So is one that fails its read-back
(`bank.data.read_back`).
"""

import logging
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import groupby, takewhile

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.data.patching import count_kept_patches, layers_to_merge
from cinderbank.bank.data.read_back import ReadBack
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.data.writer import StoredChunk
from cinderbank.bank.format.index import GROUP_CHUNKS, Entry, Geometry
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import BaseRef, Link
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.chunk_presence import ChunkListing
from cinderbank.bank.metadata.damage_reports import Damage, known_damage
from cinderbank.bank.metadata.families import has_link, read_family
from cinderbank.bank.metadata.keyring import BackupKeys, Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupId, VolumeId
from cinderbank.ports.bank import BackupDescription

log = logging.getLogger(__name__)


MAX_BASE_CANDIDATES = 16
"""The maximum number of backups of a volume to try as a base, newest first, before a full backup is made."""
UNREADABLE_ERRORS = redundancy.DAMAGE_ERRORS
"""Errors that make a base unusable, so that its chunks are stored again. Outages are not among them."""


def choose_base(
    store: ObjectStore, site: str, volume_id: VolumeId, new_id: BackupId | None = None, *, is_copy: bool = False
) -> tuple[BaseRef, ...]:
    """Return a tuple with the newest committed backup of this volume at this site that is not deleted, if any. Sends
    one LIST of the volume's backups, then three small reads for each candidate.

    Backups with a later ID than the new backup's come last. One that was made while the clock was ahead would otherwise
    be the base of all backups until its date: they would store the same changes again, and read back the same chunks.
    Copies are made in any order, so the base of a copy is the backup that is nearest in time, earlier or later.
    """
    candidates = sorted(state.sessions_below(store, layout.backups_prefix(site, volume_id)), reverse=True)
    if new_id is not None:
        candidates.sort(key=lambda backup_id: backup_id > new_id)
    if new_id is not None and is_copy:
        candidates.sort(key=lambda backup_id: abs(begun_at(backup_id) - begun_at(new_id)))
    for backup_id in candidates[:MAX_BASE_CANDIDATES]:
        key = CommitKey(site, backup_id, volume_id)
        with suppress(*UNREADABLE_ERRORS):
            if state.read_live_commit(store, *key) and state.has_manifest(store, key):
                return (BaseRef(*key),)
    return ()


def previous_backup(
    store: ObjectStore, site: str, volume_id: VolumeId, keys: Keyring | None
) -> BackupDescription | None:
    """Describe the backup that `choose_base` would choose now. Return None if there is none, or it is unreadable."""
    for ref in choose_base(store, site, volume_id):
        with suppress(*UNREADABLE_ERRORS):
            manifest = state.open_manifest(store, CommitKey(site, ref.backup_id, volume_id), keys)
            return None if manifest is None else manifest.description
    return None


def open_base(
    store: ObjectStore, ref: BaseRef, volume_id: VolumeId, geometry: Geometry, keys: BackupKeys | None = None
) -> BaseBackup | None:
    """Open the base of an incremental backup. The caller must have pinned it first, so that garbage collection cannot
    delete its chunks while we check them (rule W2 in docs/adr/bank-format.md).

    Return None if it is deleted, damaged, incompatible or of another family, or a damage report is unreadable. The
    tombstone is read last, so if a deletion writes a tombstone and then finds no commit record, no session reuses
    chunks afterwards. A deletion record stands in for a tombstone that is lost or not copied yet. Raises only errors
    that are unrelated to the base, such as an outage or a missing permission.
    """
    key = CommitKey(ref.site, ref.backup_id, ref.volume_id or volume_id)
    try:
        family = read_family(store, ref.site, volume_id)
        if key.volume_id not in family.volumes:
            # The link was written before the intent, so a stale listing may still omit it.
            if not has_link(store, Link(ref.site, volume_id, key.volume_id)):
                return None
            family = read_family(store, ref.site, key.volume_id)
        if any(ref.backup_id in record.over for record in family.records.values()):
            return None
        manifest = state.open_manifest(store, key, None if keys is None else keys.key_ring)
        if manifest is None or state.has_tombstone(store, *key.session):
            return None
        # Hashes under different keys cannot be compared, and an encrypted backup must not reuse unencrypted chunks.
        required = geometry.chunk_bytes, None if keys is None else keys.hash_key_id
        if (manifest.geometry.chunk_bytes, manifest.hash_key) != required:
            return None
        reader = BackupReader(store, ref.site, manifest, None if keys is None else keys.key_ring)
        listing = ChunkListing(store, reads_all_headers=store.has_stale_listings())
        listing.prefetch(manifest.sessions, keys)
        return BaseBackup(reader, geometry, known_damage(store, frozenset(manifest.sessions)), listing)
    except UNREADABLE_ERRORS as error:
        log.warning("backup %s cannot be the base of an incremental backup: %s", ref.backup_id, error.message)
        return None


@dataclass(eq=False, repr=False)
class BaseBackup:
    """A backup whose chunks a new one may reuse. Memory: one index part and a ChunkListing. Not thread-safe."""

    _reader: BackupReader
    _geometry: Geometry
    _damage: Damage
    _listing: ChunkListing
    unreadable: CinderbankError | None = None
    """The error that ended `reusable` early: an index part is lost or damaged."""

    @property
    def backup_id(self) -> BackupId:
        return self._reader.manifest.description.backup_id

    @property
    def manifest(self) -> Manifest:
        return self._reader.manifest

    @property
    def reader(self) -> BackupReader:
        return self._reader

    def reusable(self, read_back: ReadBack | None = None) -> Iterator[StoredChunk | None]:
        """Yield, for chunk 0, 1, ..., the stored chunk that can be reused if its bytes are the same; None for holes,
        for lost chunks, and where the length of the chunk has changed."""
        try:
            for _, group in groupby(self._entries(), key=lambda entry: entry.index // GROUP_CHUNKS):
                yield from self._reusable_in_group(list(group), read_back)
        except UNREADABLE_ERRORS as error:
            self.unreadable = error

    def _entries(self) -> Iterator[Entry]:
        """Yield the entries within the new size. A lost index part only ends them, so that a begun group is used."""
        try:
            yield from takewhile(lambda entry: entry.index < self._geometry.chunk_count, self._reader.entries())
        except UNREADABLE_ERRORS as error:
            self.unreadable = error

    def _reusable_in_group(self, entries: Sequence[Entry], read_back: ReadBack | None) -> Iterator[StoredChunk | None]:
        chunks = [None if entry.is_hole else self._reusable_chunk(entry) for entry in entries]
        if read_back is not None:
            chunks = read_back.screen(entries, chunks, self._listing)
        merged = layers_to_merge(pack for it in chunks if it for pack in it.packs)
        for it in chunks:
            yield replace(it, merges=len(it.packs) - count_kept_patches(it.packs, merged)) if it and merged else it

    def _reusable_chunk(self, entry: Entry) -> StoredChunk | None:
        if self._geometry.chunk_length(entry.index) != self._reader.geometry.chunk_length(entry.index):
            return None
        same_block_size = self._geometry.block_bytes == self._reader.geometry.block_bytes
        if entry.packs and not same_block_size:
            return None
        objects = self.manifest.objects(entry)
        for each in objects:
            if self._damage.has_chunk(each.ref, each.number):
                return None
            if not self._listing.may_reuse_object(*each, self._reader.keys):
                return None
        has_hashes = entry.hashes is not None and same_block_size and entry.hashes.number < self._geometry.object_count
        hashes = self.manifest.resolved(entry.hashes) if entry.hashes and has_hashes else None
        return StoredChunk(objects[0].ref.session, entry, objects[1:], hashes)
