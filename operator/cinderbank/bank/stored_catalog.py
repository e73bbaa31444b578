"""Describes backups by their manifests, and finds the newest ones for the catalog of a BackupBank. Writes nothing."""

import heapq
from collections.abc import Callable, Set
from datetime import datetime
from functools import cached_property

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing, volume_listing
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import CinderbankError
from cinderbank.facts import PointKey, VolumeId
from cinderbank.ports.bank import CatalogFilter, NewestBackups, ReadableBackup, UnreadableBackup

LIST_SECONDS = 30.0
"""The time limit for listing the bank and reading its damage reports."""
MAX_TRIES_PER_VOLUME = 3
"""How far a catalog goes back in the backups of a volume to find one that can be read."""

_RankedKey = tuple[bool, listing.StartRank, PointKey]
"""Greater is newer. It begins with False for an id in the future, so that a forged id displaces no other backup."""


class StoredCatalog:
    """Lists and describes the backups of a bank. Others write to it, so manifest size and time are limited: a listing
    that exceeds `LIST_SECONDS` raises `Unavailable` (BankTooSlow). `on_manifest` gets each manifest that `look` reads."""

    def __init__(self, bank: StoredBank, on_manifest: Callable[[Manifest], None] | None = None) -> None:
        self._bank = bank
        self._on_manifest = on_manifest

    @cached_property
    def _timed_store(self) -> ObjectStore:
        return self._bank.within(LIST_SECONDS)

    def newest(self, choice: CatalogFilter, passed: Set[PointKey], now: datetime) -> NewestBackups:
        """List the newest backups that `choice` selects, overall and for each volume. Skip the keys in `passed`."""
        self._bank.open()
        heap: list[_RankedKey] = []
        skipped: set[PointKey] = set()
        by_volume: dict[tuple[str, VolumeId], list[_RankedKey]] = {}
        count, future = 0, listing.first_id(now + listing.MAX_ID_CLOCK_SKEW)
        for site in sorted(choice.sites) or state.list_sites(self._timed_store):
            for key, committed_at in volume_listing.list_dated_site_keys(self._timed_store, site, now, choice.since):
                if choice.volume_ids and key.volume_id not in choice.volume_ids:
                    continue
                if key in passed:
                    skipped.add(key)
                    continue
                count += 1
                rank = listing.start_rank(key.backup_id, committed_at, now)
                entry, volume = (key.backup_id < future, rank, key), (site, key.volume_id)
                if volume in by_volume or len(by_volume) < volume_listing.MAX_SITE_VOLUMES:
                    by_volume[volume] = sorted([entry, *by_volume.get(volume, ())], reverse=True)[:MAX_TRIES_PER_VOLUME]
                heapq.heappush(heap, entry)
                if len(heap) > choice.limit:
                    heapq.heappop(heap)
        volumes = tuple(tuple(key for *_, key in own) for own in sorted(by_volume.values(), reverse=True))
        return NewestBackups(tuple(key for *_, key in sorted(heap, reverse=True)), count, frozenset(skipped), volumes)

    def look(
        self, key: PointKey, store: ObjectStore | None = None, commit: state.StoredCommit | None = None
    ) -> ReadableBackup | UnreadableBackup | None:
        """Describe a backup, or return None if it is void or was deleted. Pass a `store` to limit the time, and the
        backup's `commit` record to save a request."""
        self._bank.open()
        store = self._bank.store if store is None else store
        try:
            keys = self._bank.keys
            if (committed := commit or state.read_ok_commit(store, *key)) is None:
                return None
            manifest = state.read_committed_manifest(store, committed, keys, state.MAX_CATALOG_MANIFEST_BYTES)
        except CinderbankError as error:
            if state.is_store_failure(error):
                raise
            return UnreadableBackup(error.reason, error.message)
        if self._on_manifest is not None:
            self._on_manifest(manifest)
        is_encrypted = manifest.hash_key is not None
        return ReadableBackup(
            manifest.description, is_encrypted, committed.commit_record.locked_until, manifest.fingerprint
        )

    def damaged(self, among: Set[PointKey]) -> frozenset[PointKey]:
        return frozenset(key for key in damage_reports.damaged_keys(self._timed_store, self._bank.site) if key in among)
