"""Reads as much of a bank as `bank.choice` needs to decide on a selector, with a limited number of requests.

The volume's id is in the key of a seal. Names, tags and times are in manifests, and each costs a GET. So keys are
listed (one LIST per 1000), the newest MAX_KEYS of them are kept, and at most MAX_MANIFESTS manifests are read:

1. The newest of each volume. It has the volume's name and claim.
2. Of the volumes with the wanted name or claim, until one matches. A selector with neither wants every volume.
3. Those that may still be newer than the match; without a match, all that may match. And of a volume whose newest
   backups cannot be read, the newest that can.

A limit that is reached in the first two steps leaves open which volume is meant, so no backup is selected. In the third
it is a warning.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

from cinderbank import lineage
from cinderbank.bank import catalog, choice, scrub, state
from cinderbank.bank.choice import Decision, Point, Volume
from cinderbank.bank.keyring import Keyring
from cinderbank.bank.layout import SealKey
from cinderbank.bank.scrub import Damage
from cinderbank.bank.store import ObjectStore, OutOfTime
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec
from cinderbank.facts import BackupSelector, Chosen, ChunksFound, NoneChosen, PointKey, Selection, Warned
from cinderbank.ports.bank import BackupDescription, Unreadable

MAX_KEYS = 20_000
"""Some 300 bytes each."""
MAX_MANIFESTS = 2_000
"""One GET each: some 5 ms with a nearby store."""
MAX_VERIFIED = 20
"""The maximum number of backups whose chunks are checked when only verified ones are wanted."""
MAX_UNREADABLE = 3
"""After so many unreadable backups a volume is left to the third step, so that it does not use up MAX_MANIFESTS."""
MAX_RIVALS_SHOWN = 5
CLOCK_SKEW = timedelta(hours=1)
"""Tolerance for `asOf`: the id of a backup has the time of our clock, its snapshot that of the cloud's clock."""


class _LimitReachedError(Exception):
    """MAX_MANIFESTS or MAX_VERIFIED."""


def read_point(store: ObjectStore, keyring: Keyring | None, key: SealKey) -> tuple[Point, str]:
    """What a manifest says, and its digest, which is not compared with the seal. Raises if it cannot be read."""
    read = state.read_manifest(store, *key, keyring, state.MAX_CATALOG_MANIFEST_BYTES)
    if read is None:
        raise DataCorrupt(f"backup {key.backup_id} of site {key.site} has no manifest")
    # Checked before its names are used: a forged manifest could claim any volume name.
    state.refuse_plain(read[0], keyring)
    return Point.of(read[0].description), read[1]


@dataclass
class Search:
    """One search for a backup; call `select` once."""

    store: ObjectStore
    here: str
    """Our own site."""
    selector: BackupSelector
    keyring: Keyring | None
    find_chunks: Callable[[SealKey], ChunksFound]
    now: datetime
    _damage: Damage = field(default_factory=Damage)
    _sealed_at: dict[SealKey, datetime | None] = field(default_factory=dict)
    """The listed backups, the last begun first."""
    _volumes: dict[Volume, list[SealKey]] = field(default_factory=dict)
    _read: dict[PointKey, Point | None] = field(default_factory=dict)
    """None for what turned out to be no backup."""
    _unconfirmed: dict[PointKey, str] = field(default_factory=dict)
    """The digests of the manifests that were not compared with their seals yet."""
    _verified: set[PointKey] = field(default_factory=set)
    _is_cut: bool = False
    """True when a limit was reached: other backups may match too."""
    _late: str = ""
    """The error message when the time limit was reached."""
    _key_problem: InvalidSpec | None = None

    def select(self) -> Selection:
        """Search the bank. Raises what the store raises when the store itself fails, and InvalidSpec (BankKeyMissing,
        BankKeyWrong, ...) when a backup that may be the newest match cannot be read for lack of a key."""
        with self._until_limit():
            self._list()
            self._read_volumes()
        is_open = self._is_cut and None in (self.selector.volume_id, self.selector.site)
        with self._until_limit():
            self._read_doubtful()
            if self._read_behind_unreadable():
                self._read_doubtful()
        decision = choice.choose(self._points(), self.selector)
        if decision.rivals:
            return _ambiguous(decision)
        chosen = decision.chosen
        if chosen is None or not self._is_proven(chosen):
            return self._none()
        site, backup_id, volume_id = chosen.key
        if decision.locked:
            older = f"name backup {backup_id}, or give --as-of {chosen.at.isoformat()} (backupID or asOf in a VolumeRestore)"
            raise choice.needs_key(decision.locked, older)
        if is_open:
            return self._too_wide(
                f"backup {backup_id} of volume {volume_id} (site {site}) matches, but one of another volume"
                f" may match too: add volumeID: {volume_id} and site: {site} if that is the volume"
            )
        warnings = decision.warnings
        if self._is_cut:
            limit = f"the search has reached its limit, so a newer backup may match: {self._looked()}"
            warnings = (Warned(choice.NOT_ALL_SEARCHED, limit), *warnings)
        usable = " and can be used" if any(each.reason == choice.PASSED_OVER for each in warnings) else ""
        message = f"{chosen}, is the newest that matches{usable}; {self._looked()}"
        return Chosen(backup_id, site, chosen.at, message, warnings)

    @contextmanager
    def _until_limit(self) -> Iterator[None]:
        try:
            yield
        except _LimitReachedError:
            self._is_cut = True
        except OutOfTime as error:
            self._is_cut, self._late = True, error.message

    # Which backups are read

    def _list(self) -> None:
        wanted = catalog.Filter(self.selector.site, self.selector.volume_id, until=self._until())
        sites = [wanted.site] if wanted.site else list(state.sites(self.store))
        rows = (row for site in sites for row in catalog.dated_of_site(self.store, site, wanted))
        limit = self.now + catalog.FUTURE
        newest = heapq.nlargest(MAX_KEYS + 1, rows, key=lambda row: catalog.rank(row[0], limit))
        listed = {key.session for key, _ in newest}
        self._damage = scrub.known_damage(self.store, listed, self.here, skips_unreadable=True)
        self._is_cut, self._sealed_at = len(newest) > MAX_KEYS, dict(newest[:MAX_KEYS])
        for key in self._sealed_at:
            self._volumes.setdefault((key.site, key.volume_id), []).append(key)

    def _until(self) -> datetime | None:
        if self.selector.as_of is None:
            return None
        latest = datetime.max.replace(tzinfo=UTC) - 2 * CLOCK_SKEW
        return min(self.selector.as_of.astimezone(UTC), latest) + CLOCK_SKEW

    def _read_volumes(self) -> None:
        """The first two steps."""
        heads = list(filter(None, map(self._newest, self._volumes)))
        called = [each for each in heads if choice.is_called(each, self.selector)]
        claims = {each.last_claim for each in called} - {None}
        heads = [each for each in heads if choice.is_called(each, self.selector) or each.last_claim in claims]
        # Volumes that have left the wanted claim have long runs of backups that do not match: the third step reads them.
        claim = choice.claim_wanted(self.selector)
        for head in (each for each in heads if claim in (None, each.claim)):
            self._read_to_match(head.volume)
        if len(heads) > 1:
            for head in heads:  # the oldest backup tells since when a volume exists, and whether it ever had the claim
                self._point(self._volumes[head.volume][-1])

    def _in_time(self, volume: Volume) -> Iterator[Point]:
        for key in self._volumes[volume]:
            if (point := self._point(key)) and choice.is_in_time(point, self.selector):
                yield point

    def _newest(self, volume: Volume) -> Point | None:
        some = zip(range(MAX_UNREADABLE), self._in_time(volume), strict=False)
        return next((point for _, point in some if not point.unreadable), None)

    def _read_to_match(self, volume: Volume) -> None:
        """Read up to the first good match, and one more: two backups need not take their snapshots in order."""
        points = self._in_time(volume)
        for point in points:
            sealed = self._confirmed(point) if choice.has_tags(point, self.selector) else None
            if sealed and not sealed.problem:
                next(points, None)
                return

    def _read_doubtful(self) -> None:
        """The third step. A new match changes what is in doubt."""
        while not (decision := self._decide()).rivals:
            for key in self._doubtful(decision.chosen):
                point = self._point(key)
                if (
                    not point
                    or not choice.is_in_time(point, self.selector)
                    or not choice.has_tags(point, self.selector)
                ):
                    continue
                if decision.chosen is None or point.rank > decision.chosen.rank:
                    break
            else:
                self._decide()
                return

    def _read_behind_unreadable(self) -> bool:
        """Find out name and claim of the volumes of which only unreadable backups were read. Returns True if it has for
        any. A volume whose oldest backup is unreadable too costs one request."""
        unknown, is_found = self._volumes.keys() - choice.by_volume(self._points()).keys(), False
        for volume in sorted(unknown):
            if (oldest := self._point(self._volumes[volume][-1])) and not oldest.unreadable:
                is_found |= any(not each.unreadable for each in self._in_time(volume))
        return is_found

    def _doubtful(self, chosen: Point | None) -> Iterator[SealKey]:
        """The unread backups that may match and be newer than `chosen`."""
        volumes = choice.by_volume(each for each in self._points() if choice.is_in_time(each, self.selector))
        claim, unlikely = choice.claim_wanted(self.selector), []
        for key, sealed_at in self._sealed_at.items():
            if key in self._read:
                continue
            own = volumes.get((key.site, key.volume_id))
            is_newer = chosen is None or key.backup_id > chosen.key.backup_id
            if own is None or (claim and own[0].last_claim is None and not (chosen and chosen.volume == own[0].volume)):
                if is_newer:
                    yield key
            elif choice.is_called(own[0], self.selector) or (chosen and chosen.volume == own[0].volume):
                # A snapshot is earlier than its seal, however long its backup has waited.
                if is_newer or (chosen and sealed_at and sealed_at > chosen.at):
                    yield key
            elif claim and (chosen is None or (is_newer and own[0].origin == chosen.origin)):
                unlikely.append(key)  # its volume has another claim now, and may have had this one
        yield from unlikely

    def _decide(self) -> Decision:
        """Decide on what was read, until the chosen backup passes its checks."""
        while (chosen := (decision := choice.choose(self._points(), self.selector)).chosen) and not self._is_proven(
            chosen
        ):
            if chosen.key in self._unconfirmed:
                self._confirmed(chosen)
            else:
                self._verify(chosen)
            if self._read[chosen.key] != chosen:
                self._read_to_match(chosen.volume)
        return decision

    # Reading one backup

    def _points(self) -> list[Point]:
        return list(filter(None, self._read.values()))

    def _point(self, key: SealKey) -> Point | None:
        if key not in self._read:
            if len(self._read) >= MAX_MANIFESTS:
                raise _LimitReachedError
            try:
                read = state.read_manifest(self.store, *key, self.keyring, state.MAX_CATALOG_MANIFEST_BYTES)
                if read is None:
                    raise DataCorrupt(f"backup {key.backup_id} of site {key.site} has no manifest")
                # Checked before its names are used: a forged manifest could claim any volume name.
                state.refuse_plain(read[0], self.keyring)
                self._read[key], self._unconfirmed[key] = self._described(read[0].description), read[1]
            except CinderbankError as error:
                self._read[key] = self._unreadable(key, error)
        return self._read[key]

    def _described(self, about: BackupDescription) -> Point:
        point = Point.of(about, choice.DAMAGED if self._damage.has_backup(about.site, about.backup_id) else "")
        is_future = max(point.at, catalog.begun_at(about.backup_id)) >= self.now + catalog.FUTURE
        return replace(choice.lean(point, self.selector.tags), is_future=is_future)

    def _unreadable(self, key: SealKey, error: CinderbankError) -> Point | None:
        """None if its seal is void or gone. Raises the error again when the store itself fails."""
        if state.is_of_store(error):
            raise error
        if catalog.entry(self.store, key) is None:
            return None
        if isinstance(error, InvalidSpec):
            self._key_problem = self._key_problem or error
        return Point(key, catalog.begun_at(key.backup_id), unreadable=Unreadable(error.reason, error.message))

    def _confirmed(self, point: Point) -> Point | None:
        """Compare a manifest with its seal, and return what the backup turns out to be."""
        key = SealKey(*point.key)
        if key in self._unconfirmed:
            try:
                sealed = state.read_seal(self.store, *key)
                if sealed is None or not sealed.is_ok:
                    self._read[key] = None
                elif sealed.seal.manifest_digest != self._unconfirmed[key]:
                    manifest = state.sealed_manifest(self.store, sealed, self.keyring, state.MAX_CATALOG_MANIFEST_BYTES)
                    self._read[key] = self._described(manifest.description)
            except CinderbankError as error:
                self._read[key] = self._unreadable(key, error)
            del self._unconfirmed[key]
        return self._read[key]

    def _verify(self, point: Point) -> None:
        if len(self._verified) >= MAX_VERIFIED:
            raise _LimitReachedError
        key = SealKey(*point.key)
        try:
            if not (look := self.find_chunks(key)).is_whole:
                lost = f"{look.looked} of {look.total} chunks were checked, and {look.missing} are lost"
                self._read[key] = replace(point, fault=look.problem or lost)
        except CinderbankError as error:
            self._read[key] = self._unreadable(key, error)
        self._verified.add(key)

    def _is_proven(self, point: Point) -> bool:
        is_verified = point.key in self._verified or not self.selector.require_verified
        return is_verified and point.key not in self._unconfirmed

    # Messages

    def _looked(self) -> str:
        said = f"{len(self._read)} of {len(self._sealed_at)} backups were read"
        if skipped := [each.unreadable for each in self._points() if each.unreadable]:
            said += f", {len(skipped)} could not be read (the first: {skipped[0].message[:500]})"
        return said

    def _too_wide(self, what: str) -> NoneChosen:
        late = f"The time limit was reached: {self._late}. " if self._late else ""
        return NoneChosen(
            "SelectorTooWide",
            f"spec.source.bank.selector is too wide for this bank: {self._looked()}, which is not all, and"
            f" {what}. {late}Add volumeID or site, or name the backup by backupID",
        )

    def _none(self) -> NoneChosen:
        if self._key_problem is not None:
            raise self._key_problem
        if self._is_cut:
            return self._too_wide(f"none of them matches; {self._closest()}")
        return NoneChosen(
            "NoBackupFits",
            f"no backup matches spec.source.bank.selector: {self._looked()}; {self._closest()}. Check the bank's bucket"
            " and prefix and the selector, and make a new VolumeRestore",
        )

    def _closest(self) -> str:
        """The newest backup that nearly matches, and why it does not."""
        wanted = self.selector
        for point in sorted(self._points(), key=lambda each: each.rank, reverse=True):
            if choice.is_called(point, wanted) and choice.has_tags(point, wanted, choice.claim_wanted(wanted)):
                if not choice.is_in_time(point, wanted):
                    return f"the closest is {point}: its snapshot is later than asOf"
                if not choice.has_tags(point, wanted):
                    return f"the closest is {point}: its volume had left the claim"
                return f"the closest is {point}" + (point.problem and f": {point.problem}")
        return "none is similar" + (" among those up to asOf, so try a later time" if wanted.as_of else "")


def _ambiguous(decision: Decision) -> NoneChosen:
    shown = " and ".join(
        f"backup {each.key.backup_id} of volume {each.key.volume_id} (site {each.key.site}), of {each.at.isoformat()}"
        + (", a restored volume" if lineage.RESTORE_UID in each.metadata else "")
        for each in decision.rivals[:MAX_RIVALS_SHOWN]
    )
    sites, volumes = zip(*(each.volume for each in decision.rivals), strict=True)
    tell = [name for name, of in (("volumeID", volumes), ("site", sites)) if len(set(of)) > 1]
    why = " They were backed up side by side, so one is a copy." if decision.are_copies else ""
    return NoneChosen(
        "SelectorAmbiguous",
        f"spec.source.bank.selector matches different volumes: {shown}.{why} Select one with {' or '.join(tell)} in"
        " a new VolumeRestore",
    )
