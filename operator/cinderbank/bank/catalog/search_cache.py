"""Keeps what searches have read of a large bank, so that a thousand of them in a row cost little more than one.

A site with at most `volume_listing.FEW_BACKUPS` is listed for each search. If it also has at most FEW_VOLUMES, nothing is
kept of it. Else:

| kept | for | what a search reads again |
|---|---|---|
| the listing | LISTING_AGE | the seals with later ids, those of sessions that have ended, and the folder of each volume in question |
| name, claim and time of a backup | POINT_AGE | tombstone, seal and manifest of each backup that it may choose |

Sessions are seen by their intents. A search that has to find the volume first takes a kept listing only if the intents
were listed within LOOK_GAP. What can still be missed is the new backup of a volume that had neither the name nor the
claim before, if its id is not the latest and its session was shorter than that.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import islice

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing, selector, volume_listing
from cinderbank.bank.catalog.run_history import RunMember
from cinderbank.bank.catalog.selector import Point
from cinderbank.bank.catalog.volume_listing import SiteListing, TooManyError, VolumeListing
from cinderbank.bank.metadata import state
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import Listed, ObjectStore
from cinderbank.facts import BackupId, PointKey, VolumeId

LISTING_AGE = timedelta(minutes=5)
LOOK_GAP = timedelta(seconds=10)
POINT_AGE = timedelta(minutes=10)
FEW_VOLUMES = 100
MOST_POINTS = 20_000
MOST_CHARACTERS = 1000
"""Of the texts of a kept backup. They come from its manifest, and can have any length."""
MOST_NEWS = 200
"""After more new backups the site is listed anew."""


@dataclass(frozen=True, slots=True)
class _Kept:
    found: SiteListing
    listed_at: datetime
    latest: str
    """The greatest id that is not of the future."""
    running: frozenset[BackupId]
    looked_at: datetime
    """When `running` was listed."""


@dataclass(eq=False, repr=False)
class SearchCache:
    """Of one bank, opened with one set of keys. Thread-safe."""

    now: Callable[[], datetime]
    turn: threading.Lock = field(default_factory=threading.Lock)
    """Held while much is read, so that other searches wait for that and do not read the same."""
    _sites: dict[str, _Kept] = field(default_factory=dict)
    _large: set[str] = field(default_factory=set)
    """The sites of whose backups something is kept."""
    _points: dict[PointKey, Point] = field(default_factory=dict)
    _points_since: datetime | None = None
    run_members: dict[PointKey, RunMember] = field(default_factory=dict)
    """Kept for POINT_AGE at a site of any size, because the dry runs of a command all read the same runs."""

    def shelves(self, store: ObjectStore, site: str, volume_id: VolumeId | None) -> tuple[SiteListing, datetime | None]:
        """The backups of a site, at least those of `volume_id`. With them the time of the listing, if it is a kept one:
        it may have backups that were deleted since, and the volumes in question must be `refreshed`.

        Raises TooManyError, and what the store raises.
        """
        if site not in self._sites and (few := volume_listing.of_small_site(store, site)) is not None:
            if len(few.volumes) > FEW_VOLUMES:
                self._large.add(site)
            return few, None
        self._large.add(site)
        with self.turn:
            kept = self._sites.get(site)
            if kept is not None and self._is_within(LISTING_AGE, kept.listed_at):
                if volume_id is not None:
                    return kept.found, kept.listed_at
                if self._is_within(LOOK_GAP, kept.looked_at) and (kept := self._with_news(store, kept)):
                    self._sites[site] = kept
                    return kept.found, kept.listed_at
            self._sites.pop(site, None)
            try:
                kept = self._sites[site] = self._listed(store, site)
            except TooManyError:
                if volume_id is None:
                    raise
                return volume_listing.of_site(store, site, self.now(), volume_id), None
            return kept.found, None

    def _listed(self, store: ObjectStore, site: str) -> _Kept:
        began, running = self.now(), volume_listing.running(store, site)
        found, present = volume_listing.of_site(store, site, began), listing.first_id(began)
        heads = (next(each.newest_first(present), None) for each in found.volumes.values())
        latest = max((key.backup_id for key in heads if key), default="")
        return _Kept(found, began, latest, running | volume_listing.running(store, site), self.now())

    def _with_news(self, store: ObjectStore, kept: _Kept) -> _Kept | None:
        """None if there are too many."""
        site, began = kept.found.site, self.now()
        running, prefix = volume_listing.running(store, site), layout.folder(site, "seals")
        rows = list(islice(store.list_keys(prefix, start_after=f"{prefix}{kept.latest}/"), MOST_NEWS + 1))
        if len(rows) + len(ended := kept.running - running) > MOST_NEWS:
            return None
        volumes = dict(kept.found.volumes)
        for row in [*rows, *_seals(store, site, ended)]:
            if (key := layout.parse_seal(layout.first(row.key))) and key.backup_id not in kept.found.deleted:
                shelf = volumes.get(key.volume_id) or VolumeListing(site, key.volume_id)
                volumes[key.volume_id] = shelf.with_backup(key.backup_id, row.last_modified)
        return replace(kept, found=replace(kept.found, volumes=volumes), running=running, looked_at=began)

    def point(self, key: PointKey) -> Point | None:
        """What the manifest said, with no tags but those of the claim."""
        return self._points.get(key)

    def keep(self, point: Point) -> bool:
        """Returns False if it is not kept."""
        if point.key.site in self._large and len(self._points) < MOST_POINTS:
            point = selector.lean(point)
            texts = (point.name, point.backup_name, *point.tags.values(), *point.metadata.values())
            if sum(map(len, texts)) <= MOST_CHARACTERS:
                self._points[point.key] = point
                return True
        return False

    def drop_old(self) -> None:
        """Called before each search. A manifest never changes, but it can be damaged or lost."""
        if self._points_since is None or not self._is_within(POINT_AGE, self._points_since):
            self._points, self.run_members, self._points_since = {}, {}, self.now()

    def _is_within(self, age: timedelta, moment: datetime) -> bool:
        return moment <= self.now() <= moment + age


def refreshed(store: ObjectStore, found: SiteListing, volume_id: VolumeId) -> VolumeListing:
    """The backups of a volume, with those that were sealed since `found` was listed."""
    shelf = found.shelf(volume_id)
    sessions = state.sessions_of_volume(store, found.site, volume_id).difference(shelf.ids)
    for row in _seals(store, found.site, (each for each in sessions if each not in found.deleted)):
        if (key := layout.parse_seal(layout.first(row.key))) and key.volume_id == volume_id:
            shelf = shelf.with_backup(key.backup_id, row.last_modified)
    return shelf


def _seals(store: ObjectStore, site: str, sessions: Iterable[BackupId]) -> Iterable[Listed]:
    for place in redundancy.both(*(layout.seal_prefix(site, each) for each in sorted(sessions))):
        yield from state.bounded(store, place, state.MAX_SEAL_KEYS)
