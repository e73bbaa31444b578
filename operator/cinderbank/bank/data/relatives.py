"""Chooses a related volume's backup as the base of a volume's first backup (F1 and F2 in docs/adr/bank-format.md).

Chunks are reused only if their hashes are equal, so a wrong guess costs nothing but bytes. Only committed backups count:
no backup waits for a relative.
"""

import logging
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property
from itertools import islice

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import begun_at, first_id
from cinderbank.bank.data.incremental import choose_base
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import BaseRef, Link
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.families import read_family, write_link
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.errors import Forbidden
from cinderbank.facts import VolumeId
from cinderbank.lineage import Kinship

log = logging.getLogger(__name__)

MAX_FAMILY_VOLUMES = 64
"""Each backup and deletion lists every volume of its family, and one lost manifest keeps the space of all."""
MAX_ANCESTORS = 8
MAX_OTHER_SITES = 8
MAX_RECENT_VOLUMES = 64
MAX_RECENT_BACKUPS = 10_000
RECENT = timedelta(days=35)
PARALLEL_MANIFESTS = 16


def link_with_relative(
    store: ObjectStore, new: CommitKey, kinship: Kinship, keys: BackupKeys | None
) -> tuple[BaseRef, ...]:
    """Return a tuple with the best backup of a relative at the same site, if any, after linking the two volumes. Call
    this before writing the intent of `new`. Raises only outages of the store."""
    try:
        return _Search(store, new, kinship, keys).link()
    except (*redundancy.DAMAGE_ERRORS, Forbidden) as error:
        log.warning("backup %s does not build on a related volume: %s", new.backup_id, error.message)
        return ()


def kinship_of(manifest: Manifest) -> Kinship:
    backup = manifest.description
    return Kinship.of(backup.volume_id, backup.tags, backup.volume_metadata, backup.image_metadata)


@dataclass(eq=False, repr=False)
class _Search:
    _store: ObjectStore
    _new: CommitKey
    _kinship: Kinship
    _keys: BackupKeys | None

    def link(self) -> tuple[BaseRef, ...]:
        store, site = self._store, self._new.site
        excluded = {self._new.volume_id}
        for key in self._candidates():
            if key.volume_id in excluded or not self._is_usable(key):
                continue
            theirs = read_family(store, site, key.volume_id).volumes
            if self._new.volume_id in theirs:
                return (BaseRef(*key),)
            if len(theirs | read_family(store, site, self._new.volume_id).volumes) <= MAX_FAMILY_VOLUMES:
                write_link(store, Link(site, self._new.volume_id, key.volume_id))
                return (BaseRef(*key),)
            # That family is full. Without another relative, a full backup starts a new one.
            excluded |= theirs
        return ()

    def _is_usable(self, key: CommitKey) -> bool:
        """Return True for a backup of the same owner whose chunks the new one could reuse."""
        manifest = self._read_manifest(key)
        if manifest is None or kinship_of(manifest).owner != self._kinship.owner:
            return False
        if manifest.hash_key != (None if self._keys is None else self._keys.hash_key_id):
            return False
        with suppress(*redundancy.DAMAGE_ERRORS):
            return state.read_live_commit(self._store, *key) is not None
        return False

    def _candidates(self) -> Iterator[CommitKey]:
        """Yield backups of our site, the most similar first. Each kind is looked up only if no earlier one is usable."""
        kinship = self._kinship
        if layout.is_backup_id(kinship.backup_id):
            # After a rollback, the newest backup of the old volume has the very changes that were undone.
            with suppress(*redundancy.DAMAGE_ERRORS):
                if key := state.find_commit_key(self._store, self._new.site, kinship.backup_id):
                    yield key
        yield from self._newest(self._new.site, kinship.restored_from)
        yield from self._newest(self._new.site, kinship.cloned_from)
        yield from self._ancestors()
        if kinship.origin or kinship.pvc:
            yield from (key for key, other in self._recent if kinship.has_same_lineage(other))
        yield from self._newest(self._new.site, kinship.origin)
        if kinship.image_id:
            yield from (key for key, other in self._recent if other.image_id == kinship.image_id)

    def _newest(self, site: str, volume_id: str) -> list[CommitKey]:
        if not layout.is_uuid(volume_id):
            return []
        bases = choose_base(self._store, site, VolumeId(volume_id), self._new.backup_id)
        return [CommitKey(site, base.backup_id, VolumeId(volume_id)) for base in bases]

    def _ancestors(self) -> Iterator[CommitKey]:
        """Follow the restores backwards through other sites. A volume that is moved back was last here two restores ago."""
        volume_id = self._kinship.restored_from
        if not layout.is_uuid(volume_id):
            return
        sites = list(islice((it for it in state.list_sites(self._store) if it != self._new.site), MAX_OTHER_SITES))
        for _ in range(MAX_ANCESTORS):
            volume_id = self._restored_from(volume_id, sites)
            if not volume_id:
                return
            yield from self._newest(self._new.site, volume_id)

    def _restored_from(self, volume_id: str, sites: list[str]) -> str:
        """Return the volume from whose backup this one was restored; empty if no backup at these sites tells."""
        for site in sites:
            for key in self._newest(site, volume_id):
                if (manifest := self._read_manifest(key)) is not None:
                    return kinship_of(manifest).restored_from
        return ""

    @cached_property
    def _recent(self) -> list[tuple[CommitKey, Kinship]]:
        """The newest backups of the volumes that our site has backed up last, the newest first."""
        # Only a committed backup has the second copy.
        prefix = layout.second_copy(layout.folder(self._new.site, "seals"))
        rows = self._store.list_keys(prefix, start_after=prefix + first_id(begun_at(self._new.backup_id) - RECENT))
        listed = (layout.parse_commit_key(layout.first_copy(row.key)) for row in islice(rows, MAX_RECENT_BACKUPS))
        newest = {key.volume_id: key for key in listed if key is not None}
        keys = sorted(newest.values(), reverse=True)[:MAX_RECENT_VOLUMES]
        manifests = map_parallel(self._read_manifest, keys, PARALLEL_MANIFESTS)
        return [(manifest.key, kinship_of(manifest)) for manifest in manifests if manifest is not None]

    def _read_manifest(self, key: CommitKey) -> Manifest | None:
        keyring = None if self._keys is None else self._keys.key_ring
        with suppress(*redundancy.DAMAGE_ERRORS):
            read = state.read_manifest(self._store, *key, keyring, state.MAX_CATALOG_MANIFEST_BYTES)
            return None if read is None else read[0]
        return None
