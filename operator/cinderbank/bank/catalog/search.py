"""Reads as much of a bank as `bank.catalog.selector` needs to decide on a selector, with a limited number of requests.

The volume's ID is in the key of a commit record. Names, tags and times are in manifests, and each costs a GET. So keys
are listed (`volume_listing`; `search_cache` keeps them for the next search), and these manifests are read:

1. The newest of each volume, in parallel. It has the volume's name and PVC.
2. Those of the volumes with the wanted name or PVC, until one matches. A selector with neither wants every volume.
   Of a volume that was still backed up after a restore of it, also those just before and after that restore.
3. Those that may still be newer than the match; without a match, all that may match. And of a volume whose newest
   backups cannot be read, the newest that can. If no backup has the PVC and the unread ones are too many, a volume
   with the same PVC in its oldest and its newest backup counts as having had no other.

A limit that is reached in the first two steps leaves open which volume is meant, so no backup is selected. In the third
it is a warning. But if the time ends in the first step, and what was read is cached, OutOfTime is raised: the next try
goes on from there.
"""

import heapq
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import cache
from itertools import chain, islice

from cinderbank import lineage
from cinderbank.bank.catalog import divergence, listing, selector, volume_listing
from cinderbank.bank.catalog.backup import DAMAGED, Backup, VolumeKey
from cinderbank.bank.catalog.name_resolution import SAME_RUN_WINDOW, build_namesake, is_younger
from cinderbank.bank.catalog.run_history import HistoryReader
from cinderbank.bank.catalog.search_cache import SearchCache, refresh_volume
from cinderbank.bank.catalog.selector import SelectorDecision
from cinderbank.bank.catalog.volume_listing import SiteListing, SiteTooLargeError, VolumeListing
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store.interface import ObjectStore, OutOfTime, map_parallel
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec
from cinderbank.facts import (
    BackupId,
    BackupSelector,
    ChunkPresence,
    PointKey,
    RunWarning,
    SelectedBackup,
    Selection,
    SelectionFailure,
)
from cinderbank.ports.bank import UnreadableBackup
from cinderbank.text.time_format import format_time

MAX_KEYS = 40_000
"""The maximum number of backups that are read in all. Each takes some 1 kB of memory."""
MAX_MANIFESTS = 2_000
"""The maximum number of backups that are read in addition to the newest and the oldest of each volume."""
READERS = 16
MAX_SERIAL_READS = 32
"""Up to this many reads, threads are not worth their cost. Most searches need no more."""
MAX_VERIFIED = 20
"""The maximum number of backups whose chunks are checked when only verified ones are wanted."""
MAX_UNREADABLE = 3
"""After so many unreadable backups a volume is left to the third step, so that it does not use up MAX_MANIFESTS."""
MAX_RIVALS_SHOWN = 5
MAX_RESTORES_COMPARED = 8
"""Backups are read around this many of the latest restores of a lineage."""
CLOCK_SKEW = timedelta(hours=1)
"""Tolerance for `asOf`: the id of a backup has the time of our clock, its snapshot that of the cloud's clock."""


class _LimitReachedError(Exception): ...


@dataclass(frozen=True, slots=True)
class VolumeHistory:
    """What a selector means, and what `choose_backups` needs to go further back."""

    selected: SelectedBackup
    newest: Backup
    backups: tuple[Backup, ...]
    """The newest and those before it, each with the state of its run."""
    possible_members: tuple[Backup, ...]
    """Backups of the other volumes that may be in its consistency group."""

    def to_selection(self) -> SelectedBackup:
        return replace(self.selected, history=tuple(each.to_history_entry() for each in self.backups))


def read_point(store: ObjectStore, keyring: Keyring | None, key: CommitKey) -> tuple[Backup, str]:
    """Read a manifest, or raise. Return its summary and its digest, which is not compared with the commit record."""
    read = state.read_manifest(store, *key, keyring, state.MAX_CATALOG_MANIFEST_BYTES)
    if read is None:
        raise DataCorrupt(f"backup {key.backup_id} of site {key.site} has no manifest")
    # Checked before its names are used: a forged manifest could state any volume name.
    state.refuse_plain(read[0], keyring)
    return Backup.of(read[0].description, fingerprint=read[0].fingerprint), read[1]


def keys_around_restores(points: Iterable[Backup], listed: Mapping[VolumeKey, VolumeListing]) -> set[CommitKey]:
    """Return the backups that show whether a volume has changed since a younger one of its lineage was restored."""
    keys: set[CommitKey] = set()
    for namesakes in selector.group_by_lineage(points):
        for younger in namesakes[1:][-MAX_RESTORES_COMPARED:]:
            for older in (each for each in namesakes if is_younger(younger, each) and younger.born_at < each.last_at):
                stored = listed[older.site, older.id]
                after = stored.ids.before(listing.first_id(younger.born_at))
                # The last one that was begun before the restore may have taken its snapshot after it.
                keys.update(map(stored.key, range(max(after - 2, 0), min(after + 1, len(stored.ids)))))
    return keys


@dataclass
class BackupSearch:
    """One search for a backup; call `select` once. `here` is our own site, and `cached` the cache between searches."""

    store: ObjectStore
    here: str
    selector: BackupSelector
    keyring: Keyring | None
    find_chunks: Callable[[CommitKey], ChunkPresence]
    now: datetime
    cached: SearchCache | None = None
    _damaged: set[tuple[str, BackupId]] = field(default_factory=set)
    _volumes: dict[VolumeKey, VolumeListing] = field(default_factory=dict)
    _kept: dict[str, tuple[SiteListing, datetime]] = field(default_factory=dict)
    """The sites that an earlier search has listed, and when."""
    _sites: dict[str, SiteListing] = field(default_factory=dict)
    _steady: set[VolumeKey] = field(default_factory=set)
    """Volumes that count as never having had the PVC."""
    _fetched: int = 0
    """Roughly how many manifests were requested from the store."""
    _is_first_step: bool = False
    _has_gained: bool = False
    """True during the first step once it has cached manifests with which the next search can continue."""
    _allowed: int = 0
    """How many backups may be in `_read`."""
    _read: dict[PointKey, Backup | None] = field(default_factory=dict)
    """The backups read so far. None if the commit record is void or the backup was deleted."""
    _unconfirmed: dict[PointKey, str] = field(default_factory=dict)
    """The manifest digests that are not yet compared with their commit records. Empty for a cached manifest."""
    _verified: set[PointKey] = field(default_factory=set)
    _is_cut: bool = False
    """True when a limit was reached: other backups may match too."""
    _late: str = ""
    """A sentence about the limit of time or size that was reached."""
    _key_problem: InvalidSpec | None = None

    def __post_init__(self) -> None:
        wanted = self.selector
        self._pvc = selector.wanted_pvc(wanted)
        is_narrow = wanted.volume_id or wanted.volume_name or self._pvc
        # Every volume is a candidate for a wide selector, so the cache would save no request.
        self._cache = self.cached if self.cached and is_narrow else SearchCache(lambda: self.now)
        self._needs_tags = not wanted.tags.keys() <= {lineage.PVC_NAMESPACE_TAG, lineage.PVC_NAME_TAG}
        self._future_id = listing.first_id(self.now + listing.MAX_ID_CLOCK_SKEW)
        self._end_id = volume_listing.END_ID if (until := self._latest_start()) is None else listing.first_id(until)

    def select(self) -> Selection:
        """Search the bank. Raises what the store raises when the store itself fails, and InvalidSpec (BankKeyMissing,
        BankKeyWrong, ...) when a backup that may be the newest match cannot be read for lack of a key."""
        with self._until_limit():
            self._list_volumes()
            self._read_volumes()
        is_undecided = self._is_cut and None in (self.selector.volume_id, self.selector.site)
        with self._until_limit():
            self._find_steady()
            self._read_doubtful()
            if self._read_behind_unreadable():
                self._read_doubtful()
        decision = selector.choose(self._points(), self.selector)
        if decision.rivals:
            return _ambiguous_selection(decision)
        chosen = decision.chosen
        if chosen is None or not self._is_proven(chosen):
            return self._no_match_result()
        site, backup_id, volume_id = chosen.key
        if decision.locked:
            older = f"name backup {backup_id}, or give --as-of {chosen.at.isoformat()} (backupID or asOf in a VolumeRestore)"
            raise selector.key_needed_error(decision.locked, older)
        if is_undecided:
            return self._too_wide_result(
                f"backup {backup_id} of volume {volume_id} (site {site}) matches, but one of another volume"
                f" may match too: add volumeID: {volume_id} and site: {site} if that is the volume"
            )
        warnings = decision.warnings
        if self._is_cut:
            limit = f"the search has reached its limit, so a newer backup may match: {self._describe_reads()}"
            warnings = (RunWarning(selector.NOT_ALL_SEARCHED, limit), *warnings)
        usable = " and can be used" if any(each.reason == selector.NEWER_SKIPPED for each in warnings) else ""
        message = f"{chosen}, is the newest that matches{usable}; {self._describe_reads()}"
        return SelectedBackup(backup_id, site, chosen.at, message, warnings)

    @contextmanager
    def _until_limit(self) -> Iterator[None]:
        try:
            yield
        except _LimitReachedError:
            self._is_cut = True
        except OutOfTime as error:
            if self._has_gained:
                raise
            self._is_cut, self._late = True, f"The time limit was reached: {error.message}. "
        except SiteTooLargeError as error:
            self._is_cut, self._late = True, f"The bank is too large: {error.message}. "

    # Which backups are read

    def _list_volumes(self) -> None:
        volume_id, listed = self.selector.volume_id, dict[VolumeKey, VolumeListing]()
        self._cache.drop_old()
        for site in [self.selector.site] if self.selector.site else list(state.list_sites(self.store)):
            found, listed_at = self._cache.listings(self.store, site, volume_id)
            self._sites[site] = found
            if listed_at is not None:
                self._kept[site] = found, listed_at
            if volume_id is None:
                listed |= {(site, each): own for each, own in found.volumes.items()}
            else:
                listed[site, volume_id] = (
                    refresh_volume(self.store, found, volume_id) if listed_at else found.listing_of(volume_id)
                )
        for site, backup_id, damaged_id in damage_reports.damaged_keys(self.store, self.here):
            if site in self._sites and (
                site in self._kept or backup_id in self._sites[site].listing_of(damaged_id).ids
            ):
                self._damaged.add((site, backup_id))
        self._volumes = {key: own for key, own in listed.items() if own.ids[0] and self._has_any_in_time(own)}

    def _has_any_in_time(self, stored: VolumeListing) -> bool:
        return any(self._is_in_time(stored, each) for each in (stored.ids[0], *stored.misdated))

    def _is_in_time(self, stored: VolumeListing, backup_id: BackupId) -> bool:
        """Return True if a backup was begun early enough for asOf. An ID from the future cannot tell that."""
        return (stored.order_id(backup_id) if backup_id >= self._future_id else backup_id) < self._end_id

    def _positions(self, stored: VolumeListing) -> Iterator[int]:
        """Return the positions of the backups up to asOf, the last begun first. IDs from the future come last."""
        if stored.misdated:
            order = [stored.order_id(each) for each in stored.ids]
            places = [place for place, each in enumerate(stored.ids) if self._is_in_time(stored, each)]
            return iter(sorted(places, key=lambda it: (order[it] < self._future_id, order[it]), reverse=True))
        end = stored.ids.before(self._end_id)
        present = end if stored.ids[end - 1] < self._future_id else stored.ids.before(self._future_id)
        return chain(reversed(range(present)), reversed(range(present, end)))

    def _read_oldest(self, volume: VolumeKey) -> Backup | None:
        own = self._volumes[volume]
        if own.misdated:
            *_, oldest = self._positions(own)
            return self._load_point(own.key(oldest))
        end = own.ids.before(self._end_id)
        return self._load_point(own.key(own.ids.before(self._future_id) if own.ids[end - 1] >= self._future_id else 0))

    def _count_backups(self) -> int:
        """Count the backups of the searched volumes that began early enough for the selector's time limit."""
        return sum(each.ids.before(self._end_id) for each in self._volumes.values())

    def _latest_start(self) -> datetime | None:
        if self.selector.as_of is None:
            return None
        latest = datetime.max.replace(tzinfo=UTC) - 2 * CLOCK_SKEW
        return min(self.selector.as_of.astimezone(UTC), latest) + CLOCK_SKEW

    def _read_volumes(self) -> None:
        """Read the newest backup of each volume (step 1), then read the candidate volumes up to a match (step 2)."""
        self._is_first_step = self.selector.volume_id is None
        heads = self._candidates(self._read_ends(self._read_newest, list(self._volumes)))
        self._is_first_step = self._has_gained = False
        if self._kept and self.selector.volume_id is None:
            volumes = [each.volume for each in heads]
            _map_reads(self._refresh, volumes)
            heads = self._candidates(self._read_ends(self._read_newest, volumes))
        # Volumes that have left the wanted PVC have long runs of backups that do not match: the third step reads them.
        _map_reads(self._read_to_match, [each.volume for each in heads if self._pvc in (None, each.pvc)])
        if len(heads) > 1:  # the oldest backup shows since when a volume exists, and whether it ever had the PVC
            self._read_ends(self._read_oldest, [each.volume for each in heads])
        origins = {each.origin for each in heads}
        related = [each for each in self._points() if each.origin in origins]
        _map_reads(self._load_point, sorted(keys_around_restores(related, self._volumes)))

    def _candidates(self, newest: Iterable[Backup | None]) -> list[Backup]:
        heads = list(filter(None, newest))
        matching = {each.volume: each.last_pvc for each in heads if selector.matches_volume(each, self.selector)}
        pvcs = set(matching.values()) - {None}
        return [each for each in heads if each.volume in matching or each.last_pvc in pvcs]

    def _refresh(self, volume: VolumeKey) -> None:
        if cached := self._kept.get(volume[0]):
            self._volumes[volume] = refresh_volume(self.store, cached[0], self._volumes[volume].volume_id)

    def _read_ends(
        self, read: Callable[[VolumeKey], Backup | None], volumes: Sequence[VolumeKey]
    ) -> list[Backup | None]:
        """Use `read` to get the newest or oldest backup of each volume. This does not count for `MAX_MANIFESTS`."""
        budget = self._allowed - len(self._read) if self._read else MAX_MANIFESTS
        self._allowed, found = MAX_KEYS, list[Backup | None]()
        try:
            with self._cache.turn if len(volumes) > MAX_SERIAL_READS else nullcontext():
                # An earlier search may have read nearly all. Threads would then cost more than they save.
                waiting, limit = iter(volumes), self._fetched + MAX_SERIAL_READS
                for volume in waiting:
                    found.append(read(volume))
                    if self._fetched >= limit:
                        break
                return found + _map_reads(read, list(waiting))
        finally:
            self._allowed = min(len(self._read) + budget, MAX_KEYS)

    def _points_as_of(self, volume: VolumeKey) -> Iterator[Backup]:
        stored = self._volumes[volume]
        for index in self._positions(stored):
            if (point := self._load_point(stored.key(index))) and selector.is_in_time(point, self.selector):
                yield point

    def _read_newest(self, volume: VolumeKey) -> Backup | None:
        batch = zip(range(MAX_UNREADABLE), self._points_as_of(volume), strict=False)
        return next((point for _, point in batch if not point.unreadable), None)

    def _read_to_match(self, volume: VolumeKey) -> None:
        """Read up to the first good match, and one more: two backups need not take their snapshots in order."""
        points = self._points_as_of(volume)
        for point in points:
            confirmed = self._confirm(point) if selector.has_tags(point, self.selector) else None
            if confirmed and not confirmed.problem:
                next(points, None)
                return

    def _find_steady(self) -> None:
        """Mark the volumes whose oldest and newest backups have the same other PVC, or none. Skipping them keeps a
        search for a PVC without backups from ending at `MAX_MANIFESTS`."""
        if self._pvc is None or (decision := self._decide()).chosen or decision.rivals:
            return
        if self._count_backups() > self._allowed:
            oldest = list(filter(None, self._read_ends(self._read_oldest, list(self._volumes))))
            volumes = selector.group_by_volume(self._points())
            self._steady = {
                each.volume
                for each in oldest
                if not each.unreadable and self._pvc not in each.pvcs
                if all(other.pvcs == each.pvcs for other in volumes[each.volume])
                if self._read_newest(each.volume) is not None
            }

    def _read_doubtful(self) -> None:
        """Read the backups that may match and be newer than the choice (step 3). Start again after a better match."""
        while not (decision := self._decide()).rivals:
            for key in self._read_ahead(self._doubtful_keys(decision.chosen)):
                point = self._load_point(key)
                if (
                    not point
                    or not selector.is_in_time(point, self.selector)
                    or not selector.has_tags(point, self.selector)
                ):
                    continue
                if decision.chosen is None or point.rank > decision.chosen.rank:
                    break
            else:
                self._decide()
                return

    def _read_ahead(self, keys: Iterator[CommitKey]) -> Iterator[CommitKey]:
        """Yield the keys. After the first few, prefetch their manifests in parallel batches."""
        yield from islice(keys, MAX_SERIAL_READS)
        while batch := list(islice(keys, max(1, min(8 * READERS, self._allowed - len(self._read))))):
            _map_reads(self._load_point, [key for key in batch if self._cached_point(key) is None])
            yield from batch

    def _read_behind_unreadable(self) -> bool:
        """Look for a readable backup, and so the name and PVC, of each volume that has shown only unreadable ones.
        Return True if any is found. A volume whose oldest backup is unreadable too costs one request."""
        unknown = sorted(self._volumes.keys() - {each.volume for each in self._points() if not each.unreadable})
        readable = [each.volume for each in self._read_ends(self._read_oldest, unknown) if each and not each.unreadable]
        return any(_map_reads(lambda volume: any(not each.unreadable for each in self._points_as_of(volume)), readable))

    def _doubtful_keys(self, chosen: Backup | None) -> Iterator[CommitKey]:
        """Yield the unread backups that may match and be newer than `chosen`, the last begun first. Volumes that have
        another PVC now come last: they may have had the wanted one."""
        volumes = selector.group_by_volume(each for each in self._points() if selector.is_in_time(each, self.selector))
        pvc, likely, unlikely = self._pvc, [], []
        for volume, stored in self._volumes.items():
            own, is_chosen = volumes.get(volume), chosen is not None and chosen.volume == volume
            if chosen is None and volume in self._steady:
                continue
            if own is None or (pvc and own[0].last_pvc is None and not is_chosen):
                likely.append(self._unread_keys(stored, chosen))
            elif is_chosen or selector.matches_volume(own[0], self.selector):
                likely.append(self._unread_keys(stored, chosen, by_commit=True))
            elif pvc and (chosen is None or own[0].origin == chosen.origin):
                unlikely.append(self._unread_keys(stored, chosen))
        for each in (likely, unlikely):
            yield from heapq.merge(
                *each, key=lambda key: (key.backup_id < self._future_id, key.backup_id), reverse=True
            )

    def _unread_keys(
        self, stored: VolumeListing, chosen: Backup | None, *, by_commit: bool = False
    ) -> Iterator[CommitKey]:
        """Yield the unread backups that were begun after `chosen`, and with `by_commit` those committed after its
        snapshot: a snapshot precedes its commit record, however long the backup has waited."""
        chosen_id = "" if chosen is None else self._volumes[chosen.volume].order_id(chosen.key.backup_id)
        newer = stored.ids.before(chosen_id + "~") if chosen_id else 0
        for index in self._positions(stored):
            is_late = by_commit and chosen and (stored_at := stored.committed_at(index)) and stored_at > chosen.at
            is_newer = stored.order_id(stored.ids[index]) > chosen_id if stored.misdated else index >= newer
            if (is_newer or is_late) and (key := stored.key(index)) not in self._read:
                yield key

    def _decide(self) -> SelectorDecision:
        """Decide on what was read, until the chosen backup passes its checks."""
        while (chosen := (decision := selector.choose(self._points(), self.selector)).chosen) and not self._is_proven(
            chosen
        ):
            if chosen.key in self._unconfirmed:
                self._confirm(chosen)
            else:
                self._verify(chosen)
            if self._read[chosen.key] != chosen:
                self._read_to_match(chosen.volume)
        return decision

    # Reading one backup

    def _points(self) -> list[Backup]:
        return list(filter(None, self._read.values()))

    def _load_point(self, key: CommitKey) -> Backup | None:
        if key not in self._read:
            if len(self._read) >= self._allowed:
                raise _LimitReachedError
            try:
                point, digest = self._cached_point(key), ""
                if point is None:
                    self._fetched += 1
                    point, digest = read_point(self.store, self.keyring, key)
                    is_kept = self._cache.keep(point, is_dry_run=self.selector.with_history)
                    if is_kept and self._is_first_step and not self._needs_tags:
                        self._has_gained = True
                    point = point.trimmed(self.selector.tags)
                self._read[key], self._unconfirmed[key] = self._with_faults(point), digest
            except CinderbankError as error:
                self._read[key] = self._unreadable_point(key, error)
        return self._read[key]

    def _cached_point(self, key: CommitKey) -> Backup | None:
        return None if self._needs_tags else self._cache.point(key)

    def _with_faults(self, point: Backup) -> Backup:
        site, backup_id, _ = point.key
        fault = DAMAGED if (site, backup_id) in self._damaged else ""
        stored = self._volumes[point.volume]
        # A false date in the ID does no harm once the store's clock has corrected it: snapshots have the cloud's time.
        is_future = stored.order_id(backup_id) >= self._future_id or point.at >= self.now + listing.MAX_ID_CLOCK_SKEW
        if is_future:
            committed_at = stored.committed_at(stored.ids.before(backup_id))
            return replace(point, fault=fault, is_future=True, committed_at=committed_at)
        return replace(point, fault=fault) if fault else point

    def _was_deleted(self, key: CommitKey) -> bool:
        """Check for a tombstone if the site's listing is cached. A fresh listing has no deleted backups."""
        return key.site in self._kept and state.has_tombstone(self.store, *key.session)

    def _unreadable_point(self, key: CommitKey, error: CinderbankError) -> Backup | None:
        """Describe an unreadable backup, or return None if it is void or deleted. Re-raise a failure of the store."""
        if state.is_store_failure(error):
            raise error
        if listing.read_entry(self.store, key) is None or self._was_deleted(key):
            return None
        if isinstance(error, InvalidSpec):
            self._key_problem = self._key_problem or error
        corrected = self._volumes[key.site, key.volume_id].misdated.get(key.backup_id)
        unreadable = UnreadableBackup(error.reason, error.message)
        return Backup(
            key=key, at=corrected or listing.begun_at(key.backup_id), unreadable=unreadable, committed_at=corrected
        )

    def _confirm(self, point: Backup) -> Backup | None:
        """Compare a manifest with its commit record. Return the corrected backup, or None if it is void or deleted."""
        key = CommitKey(*point.key)
        if key in self._unconfirmed:
            try:
                commit = state.read_ok_commit(self.store, *key)
                if commit is None or self._was_deleted(key):
                    self._read[key] = None
                elif commit.commit_record.manifest_digest != self._unconfirmed[key]:
                    manifest = state.read_committed_manifest(
                        self.store, commit, self.keyring, state.MAX_CATALOG_MANIFEST_BYTES
                    )
                    point = Backup.of(manifest.description, fingerprint=manifest.fingerprint)
                    self._read[key] = self._with_faults(point.trimmed(self.selector.tags))
            except CinderbankError as error:
                self._read[key] = self._unreadable_point(key, error)
            del self._unconfirmed[key]
        return self._read[key]

    def _verify(self, point: Backup) -> None:
        if len(self._verified) >= MAX_VERIFIED:
            raise _LimitReachedError
        key = CommitKey(*point.key)
        try:
            if not (check := self.find_chunks(key)).is_intact:
                lost = f"{check.looked} of {check.total} chunks were checked, and {check.missing} are lost"
                self._read[key] = replace(point, fault=check.problem or lost)
        except CinderbankError as error:
            self._read[key] = self._unreadable_point(key, error)
        self._verified.add(key)

    def _is_proven(self, point: Backup) -> bool:
        is_verified = point.key in self._verified or not self.selector.require_verified
        return is_verified and point.key not in self._unconfirmed

    # The runs of the chosen volume

    def read_history(self, chosen: SelectedBackup, store: ObjectStore) -> VolumeHistory:
        """Return the recent backups of the chosen volume, with their runs. Call it after `select`, with a store that
        has a new time limit. After `OutOfTime`, the next search continues."""
        self.store, self._allowed = store, sys.maxsize
        cached = self._cache.run_members

        def list_site(site: str) -> SiteListing:
            if site in self._kept and self.selector.volume_id:  # only the backups of that volume are up to date
                return self._cache.listings(store, site, None)[0]
            return self._sites[site]

        def read_usable(keys: Sequence[PointKey]) -> Iterator[Backup]:
            found = {key: cached.get(key) for key in keys if (key.site, key.backup_id) not in self._damaged}
            new = [key for key, each in found.items() if each is None]
            found.update(zip(new, map_parallel(self._read_member, new, READERS), strict=True))
            return (it for it in found.values() if it and selector.is_in_time(it, self.selector))

        point = next(each for each in self._points() if each.key[:2] == (chosen.site, chosen.backup_id))
        older = (each.key for each in self._backups_before(point))
        wanted_at = min(self.now, self.selector.as_of or self.now)
        reader = HistoryReader(cache(list_site), read_usable, wanted_at)
        backups = reader.history(chain([point.key], older))
        return VolumeHistory(chosen, point, backups, tuple(reader.possible_members(backups)))

    def _backups_before(self, chosen: Backup) -> Iterator[Backup]:
        """Yield the earlier matches of the chosen volume, then those that the selector found before its restore."""

        def matches(volume: VolumeKey, until: datetime) -> Iterator[Backup]:
            recent = islice(self._points_as_of(volume), MAX_MANIFESTS // 4)
            found = (it for it in recent if it.at <= until and it.key != chosen.key and not it.problem)
            return (each for each in found if selector.has_tags(each, self.selector))

        yield from matches(chosen.volume, chosen.at)
        # Only the site that the data came from counts. After a failback, this site's old volumes are outdated.
        parents = {each for each in self._volumes if each[1] == chosen.metadata.get(lineage.RESTORED_FROM)}
        sites = {site for site, _ in parents}
        if self._pvc:
            parents |= {it.volume for it in self._points() if it.origin == chosen.origin and it.key.site in sites}
        born_at = build_namesake(*chosen.volume, [chosen.at], {chosen.key.volume_id: chosen.metadata}).born_at
        earlier = (matches(each, born_at + SAME_RUN_WINDOW) for each in sorted(parents - {chosen.volume}))
        yield from heapq.merge(*earlier, key=lambda each: each.rank, reverse=True)

    def _read_member(self, key: PointKey) -> Backup | None:
        try:
            if (commit := state.read_ok_commit(self.store, *key)) is None:
                return None
            manifest = state.read_committed_manifest(self.store, commit, self.keyring, state.MAX_CATALOG_MANIFEST_BYTES)
        except CinderbankError as error:
            if state.is_store_failure(error):
                raise
            return None
        member = Backup.of(manifest.description).trimmed()
        if len(self._cache.run_members) < MAX_KEYS:
            self._cache.run_members[key] = member
        return member

    # Messages

    def _describe_reads(self) -> str:
        text = f"{len(self._read)} of {self._count_backups()} backups were read"
        if self._steady:
            text += ", for volumes with one other PVC or none, only the oldest and the newest"
        if self._kept and self.selector.volume_id is None:
            text += f", other volumes as listed at {format_time(min(at for _, at in self._kept.values()))}"
        if skipped := [each.unreadable for each in self._points() if each.unreadable]:
            text += f", {len(skipped)} could not be read (the first: {skipped[0].message[:500]})"
        return text

    def _too_wide_result(self, detail: str) -> SelectionFailure:
        return SelectionFailure(
            "SelectorTooWide",
            f"spec.source.bank.selector is too broad for this bank: {self._describe_reads()}, which is not all, and {detail}."
            f" {self._late}Add volumeID or site, or name the backup by backupID",
        )

    def _no_match_result(self) -> SelectionFailure:
        if self._key_problem is not None:
            raise self._key_problem
        if self._is_cut:
            return self._too_wide_result(f"none of them matches; {self._describe_closest()}")
        return SelectionFailure(
            "NoBackupFits",
            f"no backup matches spec.source.bank.selector: {self._describe_reads()}; {self._describe_closest()}. Check the bank's"
            " location and the selector, and make a new VolumeRestore",
        )

    def _describe_closest(self) -> str:
        wanted = self.selector
        for point in sorted(self._points(), key=lambda each: each.rank, reverse=True):
            if selector.matches_volume(point, wanted) and selector.has_tags(point, wanted, selector.wanted_pvc(wanted)):
                if not selector.is_in_time(point, wanted):
                    return f"the closest is {point}: its snapshot is later than asOf"
                if not selector.has_tags(point, wanted):
                    return f"the closest is {point}: its volume no longer belonged to the PVC"
                return f"the closest is {point}" + (point.problem and f": {point.problem}")
        return "none is similar" + (" among those up to asOf, so try a later time" if wanted.as_of else "")


def _map_reads[A, B](call: Callable[[A], B], items: Sequence[A]) -> list[B]:
    return list(map(call, items)) if len(items) <= MAX_SERIAL_READS else map_parallel(call, items, READERS)


def _ambiguous_selection(decision: SelectorDecision) -> SelectionFailure:
    if rivals := decision.diverged:
        advice = "Select one with volumeID in a new VolumeRestore"
        if options := divergence.format_choice_options(rivals):
            fields = "selector.site, or restore.site of a policy" if "--site" in options else "selector.tags"
            advice = f"Choose with {options} (in a manifest: {fields}); see docs/failback.md"
        return SelectionFailure(
            "SelectorAmbiguous",
            f"spec.source.bank.selector matches different volumes. {divergence.describe_divergence(rivals, 'volume')}. {advice}",
        )
    shown = " and ".join(
        f"backup {each.key.backup_id} of volume {each.key.volume_id} (site {each.key.site}), of {format_time(each.at)}"
        + (", a restored volume" if lineage.RESTORE_UID in each.metadata else "")
        for each in decision.rivals[:MAX_RIVALS_SHOWN]
    )
    sites, volumes = zip(*(each.volume for each in decision.rivals), strict=True)
    selectors = [name for name, values in (("volumeID", volumes), ("site", sites)) if len(set(values)) > 1]
    return SelectionFailure(
        "SelectorAmbiguous",
        f"spec.source.bank.selector matches different volumes: {shown}. Select one with {' or '.join(selectors)} in"
        " a new VolumeRestore",
    )
