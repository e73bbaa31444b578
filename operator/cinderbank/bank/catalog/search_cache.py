"""Caches what searches have read of a large bank, so that a thousand of them in a row cost little more than one.

A site with at most `volume_listing.SMALL_SITE_BACKUPS` is listed for each search. If it also has at most
`SMALL_SITE_VOLUMES`, only dry runs cache its backups, because a command starts one for each volume. The cache holds:
- the listing, for `MAX_LISTING_AGE`. A search still lists the commit records with later IDs, those of sessions that
  have ended, and the folder of each candidate volume.
- the name, PVC and time of each backup, for `MAX_POINT_AGE`. A search still reads the tombstone, commit record and
  manifest of each backup that it may choose.

Running sessions are recognized by their intents. A search that has to find the volume first uses a cached listing only
if the intents were listed within `MAX_POLL_GAP`. It can still miss the new backup of a volume that had neither the name
nor the PVC before, if its ID is not the latest and its session was shorter than that gap.
"""

import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import islice

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing, volume_listing
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.volume_listing import SiteListing, SiteTooLargeError, VolumeListing
from cinderbank.bank.metadata import state
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ListingRow, ObjectStore
from cinderbank.facts import BackupId, PointKey, VolumeId

MAX_LISTING_AGE = timedelta(minutes=5)
MAX_POLL_GAP = timedelta(seconds=10)
MAX_POINT_AGE = timedelta(minutes=10)
SMALL_SITE_VOLUMES = 100
MAX_CACHED_POINTS = 20_000
MAX_POINT_CHARS = 1000
"""Limit for the total text of a cached backup. The text comes from its manifest, and can have any length."""
MAX_NEW_BACKUPS = 200


@dataclass(frozen=True, slots=True)
class _CachedSite:
    found: SiteListing
    listed_at: datetime
    latest_id: str
    """The greatest backup ID whose time is not in the future."""
    running: frozenset[BackupId]
    polled_at: datetime
    """When `running` was listed."""


@dataclass(eq=False, repr=False)
class SearchCache:
    """The cached listings and manifests of one bank, opened with one set of keys. Thread-safe."""

    now: Callable[[], datetime]
    turn: threading.Lock = field(default_factory=threading.Lock)
    """Held during bulk reads, so that other searches wait for the result instead of reading the same objects."""
    _sites: dict[str, _CachedSite] = field(default_factory=dict)
    _large: set[str] = field(default_factory=set)
    """The sites whose backups are cached."""
    _points: dict[PointKey, Backup] = field(default_factory=dict)
    _points_since: datetime | None = None
    run_members: dict[PointKey, Backup] = field(default_factory=dict)
    """Cached for `MAX_POINT_AGE` at a site of any size, because the dry runs of a command all read the same runs."""

    def listings(
        self, store: ObjectStore, site: str, volume_id: VolumeId | None
    ) -> tuple[SiteListing, datetime | None]:
        """Return the listing of a site, with at least the backups of `volume_id`, and its time if it is from the cache.
        A cached listing may have backups that were deleted since, and the caller must use `refresh_volume` on the
        volumes that it needs. Raises `SiteTooLargeError`, and what the store raises."""
        if site not in self._sites and (small := volume_listing.list_small_site(store, site)) is not None:
            if len(small.volumes) > SMALL_SITE_VOLUMES:
                self._large.add(site)
            return small, None
        self._large.add(site)
        with self.turn:
            cached = self._sites.get(site)
            if cached is not None and self._is_within(MAX_LISTING_AGE, cached.listed_at):
                if volume_id is not None:
                    return cached.found, cached.listed_at
                if self._is_within(MAX_POLL_GAP, cached.polled_at) and (
                    cached := self._with_new_backups(store, cached)
                ):
                    self._sites[site] = cached
                    return cached.found, cached.listed_at
            self._sites.pop(site, None)
            try:
                cached = self._sites[site] = self._list_site(store, site)
            except SiteTooLargeError:
                if volume_id is None:
                    raise
                return volume_listing.list_site(store, site, self.now(), volume_id), None
            return cached.found, None

    def _list_site(self, store: ObjectStore, site: str) -> _CachedSite:
        began, running = self.now(), volume_listing.running_sessions(store, site)
        found, present = volume_listing.list_site(store, site, began), listing.first_id(began)
        heads = (next(each.newest_first(present), None) for each in found.volumes.values())
        latest = max((key.backup_id for key in heads if key), default="")
        return _CachedSite(found, began, latest, running | volume_listing.running_sessions(store, site), self.now())

    def _with_new_backups(self, store: ObjectStore, cached: _CachedSite) -> _CachedSite | None:
        """Return the cached site plus the backups committed since, or None if they exceed `MAX_NEW_BACKUPS`."""
        site, began = cached.found.site, self.now()
        running, prefix = volume_listing.running_sessions(store, site), layout.folder(site, "seals")
        rows = list(islice(store.list_keys(prefix, start_after=f"{prefix}{cached.latest_id}/"), MAX_NEW_BACKUPS + 1))
        if len(rows) + len(ended := cached.running - running) > MAX_NEW_BACKUPS:
            return None
        volumes = dict(cached.found.volumes)
        for row in [*rows, *_list_commits(store, site, ended)]:
            if (
                key := layout.parse_commit_key(layout.first_copy(row.key))
            ) and key.backup_id not in cached.found.deleted:
                volume = volumes.get(key.volume_id) or VolumeListing(site, key.volume_id)
                volumes[key.volume_id] = volume.with_backup(key.backup_id, row.last_modified)
        return replace(cached, found=replace(cached.found, volumes=volumes), running=running, polled_at=began)

    def point(self, key: PointKey) -> Backup | None:
        """Return the cached summary of a manifest, if any. It has only the tags of the PVC."""
        return self._points.get(key)

    def keep(self, point: Backup, *, is_dry_run: bool = False) -> bool:
        """Cache a backup's summary. Return False if that is not worth it, the cache is full or its text too long."""
        if (is_dry_run or point.key.site in self._large) and len(self._points) < MAX_CACHED_POINTS:
            point = point.trimmed()
            texts = (point.name, point.backup_name, *point.tags.values(), *point.metadata.values())
            if sum(map(len, (*texts, *point.run.server_volumes))) <= MAX_POINT_CHARS:
                self._points[point.key] = point
                return True
        return False

    def drop_old(self) -> None:
        """Drop expired manifests before a search. A manifest never changes, but it can be damaged or lost."""
        if self._points_since is None or not self._is_within(MAX_POINT_AGE, self._points_since):
            self._points, self.run_members, self._points_since = {}, {}, self.now()

    def _is_within(self, age: timedelta, moment: datetime) -> bool:
        return moment <= self.now() <= moment + age


def refresh_volume(store: ObjectStore, found: SiteListing, volume_id: VolumeId) -> VolumeListing:
    """Return the backups of a volume, including those that were committed since `found` was listed."""
    volume = found.listing_of(volume_id)
    sessions = state.sessions_of_volume(store, found.site, volume_id).difference(volume.ids)
    for row in _list_commits(store, found.site, (each for each in sessions if each not in found.deleted)):
        if (key := layout.parse_commit_key(layout.first_copy(row.key))) and key.volume_id == volume_id:
            volume = volume.with_backup(key.backup_id, row.last_modified)
    return volume


def _list_commits(store: ObjectStore, site: str, sessions: Iterable[BackupId]) -> Iterable[ListingRow]:
    for prefix in redundancy.both_keys(*(layout.commit_record_prefix(site, each) for each in sorted(sessions))):
        yield from state.list_bounded(store, prefix, state.MAX_COMMIT_KEYS)
