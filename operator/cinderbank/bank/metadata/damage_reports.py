"""Reads and writes the damage reports of a bank: what checks, readers and restore drills found damaged.

The damage is the union of all reports, so their order, the clocks of the sites and an interrupted check do not matter.
Memory holds one report, and the requested part of the damage.

A drill's report names no chunks: the bank may have every byte, and the cloud may have changed them. So only a full
check removes it, and it counts at other sites only if its site also wrote the backup (docs/adr/bank-format.md).
"""

import logging
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Container, Iterable, Iterator
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from uuid import UUID, uuid4

from cinderbank.bank import layout
from cinderbank.bank.format.records import Fields, to_json
from cinderbank.bank.layout import AttemptRef, CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.recent_reports import add_recent, read_recent
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, is_empty
from cinderbank.errors import CinderbankError, DataCorrupt
from cinderbank.facts import BackupId, VolumeId

log = logging.getLogger(__name__)

InclusiveRange = tuple[int, int]


class RangeSet:
    """A growing set of non-negative integers; not thread-safe. Memory grows with the number of gaps."""

    __slots__ = ("_firsts", "_lasts")

    def __init__(self, pairs: Iterable[InclusiveRange] = ()) -> None:
        self._firsts: list[int] = []
        self._lasts: list[int] = []
        for first, last in pairs:
            self.add(first, last)

    def add(self, first: int, last: int | None = None) -> None:
        last = first if last is None else last
        # Ranges that overlap or touch are merged.
        left = bisect_left(self._lasts, first - 1)
        right = bisect_right(self._firsts, last + 1)
        if left < right:
            first = min(first, self._firsts[left])
            last = max(last, self._lasts[right - 1])
        self._firsts[left:right] = [first]
        self._lasts[left:right] = [last]

    def __contains__(self, number: int) -> bool:
        at = bisect_right(self._firsts, number) - 1
        return at >= 0 and number <= self._lasts[at]

    def __iter__(self) -> Iterator[InclusiveRange]:
        return zip(self._firsts, self._lasts, strict=True)

    def __bool__(self) -> bool:
        return bool(self._firsts)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, RangeSet) and list(self) == list(other)

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"Ranges({list(self)})"

    def count(self) -> int:
        return sum(last - first + 1 for first, last in self)

    def gaps(self) -> int:
        """Return the number of ranges."""
        return len(self._firsts)

    def minus(self, other: RangeSet) -> RangeSet:
        remaining = RangeSet()
        for first, last in self:
            at = first
            for number in range(bisect_left(other._lasts, first), len(other._firsts)):
                cut_first, cut_last = other._firsts[number], other._lasts[number]
                if cut_first > last:
                    break
                if cut_first > at:
                    remaining.add(at, cut_first - 1)
                at = cut_last + 1
            if at <= last:
                remaining.add(at, last)
        return remaining


NAME = "cinderbank-scrub"
DRILL = "drill"
"""The level in the report of a restore drill."""
READ = "read"
"""The level in the report of a reader that has met damage, such as a restore. It counts like that of a check."""
OUTDATED = "outdated"
"""The level in the report of backups that may lack a change of their volume. No check can disprove it."""
MAX_REPORT_BYTES = 1024 * 1024
MAX_SESSIONS = 1000
MAX_BACKUPS = 2000
MAX_RANGES = 10_000
"""The limits of one report, which together keep it below `MAX_REPORT_BYTES`."""


@dataclass(slots=True)
class Damage:
    """Lost chunks, by the attempt that stored them, and damaged backups."""

    chunks: dict[AttemptRef, RangeSet] = field(default_factory=dict)
    backups: dict[SessionRef, VolumeId] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return any(self.chunks.values()) or bool(self.backups)

    def add_chunk(self, ref: AttemptRef, first: int, last: int | None = None) -> None:
        """Add lost chunks of an attempt. Beyond MAX_RANGES ranges everything from the first to the last chunk counts as
        lost. That is safe: good chunks are then not reused until a check has read them."""
        ranges = self.chunks.setdefault(ref, RangeSet())
        ranges.add(first, last)
        if ranges.gaps() > MAX_RANGES:
            self.chunks[ref] = _limit_ranges(ranges)

    def has_chunk(self, ref: AttemptRef, index: int) -> bool:
        """Return True when this chunk is known to be lost: no other backup may reuse it."""
        found = self.chunks.get(ref)
        return found is not None and index in found

    def has_backup(self, site: str, backup_id: BackupId) -> bool:
        return SessionRef(site, backup_id) in self.backups

    def add_all(self, other: Damage) -> None:
        for ref, ranges in other.chunks.items():
            for first, last in ranges:
                self.add_chunk(ref, first, last)
        self.backups.update(other.backups)

    def of(self, is_meant: Callable[[SessionRef], bool]) -> Damage:
        """Return the damage of the selected sessions."""
        return Damage(
            {ref: ranges for ref, ranges in self.chunks.items() if is_meant(ref.session)},
            {ref: volume for ref, volume in self.backups.items() if is_meant(ref)},
        )

    def minus(self, other: Damage) -> Damage:
        chunks = {ref: ranges.minus(other.chunks.get(ref, RangeSet())) for ref, ranges in self.chunks.items()}
        backups = {ref: volume for ref, volume in self.backups.items() if ref not in other.backups}
        return Damage({ref: ranges for ref, ranges in chunks.items() if ranges}, backups)


@dataclass(frozen=True, slots=True)
class DamageReport:
    """One damage report: the object `scrub/<site>/<run>`. A check writes one or more."""

    checked: datetime
    level: str
    damage: Damage

    def dump(self) -> bytes:
        chunks = [
            {
                "site": ref.site,
                "id": ref.backup_id,
                "attempt": ref.attempt,
                "ranges": [{"first": first, "last": last} for first, last in ranges],
            }
            for ref, ranges in self.damage.chunks.items()
        ]
        backups = [
            {"site": ref.site, "id": ref.backup_id, "volume_id": volume} for ref, volume in self.damage.backups.items()
        ]
        checked = self.checked.astimezone(UTC).isoformat(timespec="seconds")
        return to_json({"checked": checked, "level": self.level, "chunks": chunks, "backups": backups}, NAME)

    @classmethod
    def parse(cls, body: bytes, where: str) -> DamageReport:
        document = Fields.parse(body, where, NAME)
        damage = Damage()
        ranges_left = MAX_RANGES
        for row in document.objects("chunks", MAX_SESSIONS):
            ref = AttemptRef(row.site("site"), row.backup_id("id"), row.integer("attempt", 1, layout.MAX_ATTEMPT))
            pairs = row.objects("ranges", ranges_left)
            ranges_left -= len(pairs)
            for pair in pairs:
                first = pair.integer("first", 0, layout.MAX_CHUNK_INDEX)
                damage.add_chunk(ref, first, pair.integer("last", first, layout.MAX_CHUNK_INDEX))
        for row in document.objects("backups", MAX_BACKUPS):
            damage.backups[SessionRef(row.site("site"), row.backup_id("id"))] = row.volume_id("volume_id")
        return cls(document.moment("checked"), document.text("level", 16), damage)


def read_reports(store: ObjectStore, here: str | None = None) -> Iterator[tuple[str, DamageReport | CinderbankError]]:
    """Yield key and content of each damage report, one at a time, or its error if neither copy can be read. With the
    site name `here`, drill reports are reduced to what counts there. To limit the time, pass a `TimedStore`."""
    listed = {layout.first_copy(row.key) for row in store.list_keys(layout.SCRUBS)}
    for name in sorted(listed.union(read_recent(store))):
        if (parsed := layout.parse_scrub(name)) is None:
            continue
        try:
            report = redundancy.read(store, name, MAX_REPORT_BYTES, partial(DamageReport.parse, where=name))
            if report is None:
                continue  # deleted since the LIST
            # No check disproves that a backup is outdated, so a site may say that only of its own.
            if report.level == OUTDATED or (report.level == DRILL and here not in (None, parsed[0])):
                report = replace(report, damage=report.damage.of(lambda each: each.site == parsed[0]))
            yield name, report
        except DataCorrupt as error:
            yield name, error
        except CinderbankError as error:
            if error.reason != "BankFormatUnknown":
                raise
            yield name, error


def damaged_keys(store: ObjectStore, here: str) -> Iterator[layout.CommitKey]:
    """Yield the backups that count as damaged at this site. Skips unreadable reports, which a BankCheck reports."""
    for _, report in read_reports(store, here):
        if not isinstance(report, CinderbankError):
            yield from (layout.CommitKey(*session, volume_id) for session, volume_id in report.damage.backups.items())


def known_damage(
    store: ObjectStore,
    among: Container[SessionRef] | None = None,
    here: str | None = None,
    *,
    skips_unreadable: bool = False,
) -> Damage:
    """Return the known damage of the sessions `among`, or of all; with `here`, only what counts at that site. Raise the
    error of an unreadable report, because nothing may be reused unless the damage is fully known. `skips_unreadable`
    ignores such reports, which is good enough to select a backup."""
    damage = Damage()
    for _, report in read_reports(store, here):
        if not isinstance(report, CinderbankError):
            damage.add_all(report.damage if among is None else report.damage.of(among.__contains__))
        elif not skips_unreadable:
            raise report
        else:
            log.warning("a damage report cannot be read: %s", report.message)
    return damage


def report_drill(store: ObjectStore, here: str, drill: str, backup: layout.CommitKey, now: datetime) -> None:
    """Report that the restore drill `drill` (a UUID) restored data that differs from this backup. Idempotent."""
    key = layout.scrub(here, layout.ulid(UUID(drill).int))
    damage = Damage(backups={backup.session: backup.volume_id})
    put_report(store, key, DamageReport(now, DRILL, damage))


def report_outdated(
    store: ObjectStore, here: str, volume_id: VolumeId, backup_ids: Iterable[BackupId], now: datetime
) -> None:
    """Report that these backups of the site `here` may lack a change of their volume."""
    damage = Damage(backups={SessionRef(here, each): volume_id for each in backup_ids})
    put_new_report(store, here, DamageReport(now, OUTDATED, damage))


def report_outdated_copies(
    source: ObjectStore,
    target: ObjectStore,
    here: str,
    copies_of: Callable[[BackupId], Iterable[BackupId]],
    now: datetime,
) -> None:
    """Report in `target` the copies of those backups of the site `here` that are outdated in `source`. `copies_of`
    gives the IDs of a backup's committed copies. Idempotent."""
    originals = _outdated_backups(source, here)
    if not originals:
        return
    copies = Damage()
    for original, volume_id in originals.backups.items():
        for copy_id in copies_of(original.backup_id):
            copies.backups[SessionRef(here, copy_id)] = volume_id
    for piece in split_damage(copies.minus(_outdated_backups(target, here))):
        put_new_report(target, here, DamageReport(now, OUTDATED, piece))


def _outdated_backups(store: ObjectStore, site: str) -> Damage:
    """Skips unreadable reports, which a BankCheck reports."""
    outdated = Damage()
    for _, report in read_reports(store):
        if not isinstance(report, CinderbankError) and report.level == OUTDATED:
            outdated.add_all(report.damage.of(lambda each: each.site == site))
    return outdated


def put_new_report(store: ObjectStore, here: str, report: DamageReport) -> str:
    """Write a report under a new key of the site `here`, and return that key."""
    key = layout.scrub(here, layout.ulid(uuid4().int))
    put_report(store, key, report)
    return key


def put_report(store: ObjectStore, key: str, report: DamageReport) -> None:
    redundancy.put(store, key, report.dump())
    add_recent(store, key)


def split_damage(damage: Damage) -> Iterator[Damage]:
    """Split the damage into pieces that fit into one report each. Too many ranges merge as in `Damage.add_chunk`."""
    chunks = [(ref, _limit_ranges(ranges)) for ref, ranges in damage.chunks.items() if ranges]
    backups = list(damage.backups.items())
    while chunks or backups:
        piece, free_ranges = Damage(), MAX_RANGES
        while chunks and len(piece.chunks) < MAX_SESSIONS and chunks[-1][1].gaps() <= free_ranges:
            ref, ranges = chunks.pop()
            free_ranges -= ranges.gaps()
            piece.chunks[ref] = ranges
        piece.backups.update(backups[:MAX_BACKUPS])
        backups = backups[MAX_BACKUPS:]
        yield piece


def _limit_ranges(ranges: RangeSet) -> RangeSet:
    pairs = list(ranges)
    return ranges if len(pairs) <= MAX_RANGES else RangeSet([(pairs[0][0], pairs[-1][1])])


def _may_be_backup(store: ObjectStore, session: SessionRef) -> bool:
    try:
        return state.find_backup(store, *session) is not None
    except DataCorrupt:
        return True


MAX_UNMERGED_REPORTS = 10


@dataclass(slots=True)
class DamageLog:
    """Collects the old and new damage during a check, and updates the reports at its end. Not thread-safe. Memory: some
    400 bytes for each damaged backup, and 100 for each range of chunks."""

    keys: list[str] = field(default_factory=list)
    """Keys of the reports that could be read, and of those that this check has written."""
    unreadable: dict[str, str] = field(default_factory=dict)
    """Error messages of the other reports, by key."""
    damaged: list[str] = field(default_factory=list)
    """Keys of the reports in `unreadable` that are damaged, and not of a newer version."""
    drills: dict[str, Damage] = field(default_factory=dict)
    """The damage that restore drills reported, by key of the report. These reports are never merged."""
    outdated: dict[str, Damage] = field(default_factory=dict)
    """The same for reports of the level `OUTDATED`, which stay until their backups are deleted."""
    known: Damage = field(default_factory=Damage)
    """The union of all other readable reports."""
    fresh: Damage = field(default_factory=Damage)
    """New damage that no report contains yet."""
    is_blind: bool = False
    """True when an object could not be read: then it is not known which chunks are needed."""
    _found: Damage = field(default_factory=Damage)
    _mended: Damage = field(default_factory=Damage)

    @classmethod
    def read(cls, store: ObjectStore) -> DamageLog:
        """Load all damage reports of the bank. Raises what `read_reports` raises."""
        result = cls()
        for key, report in read_reports(store):
            if isinstance(report, DataCorrupt):
                result.unreadable[key] = (
                    f"{report.message}. Until it is deleted, new backups reuse no chunks; `cinderbank bank check --level"
                    " full` finds the damage that it listed again, and deletes it"
                )
                result.damaged.append(key)
            elif isinstance(report, CinderbankError):
                result.unreadable[key] = report.message
            elif report.level == DRILL:
                result.drills[key] = report.damage
            elif report.level == OUTDATED:
                result.outdated[key] = report.damage
            else:
                result.keys.append(key)
                result.known.add_all(report.damage)
        return result

    def found(self, damage: Damage) -> None:
        """Add damage that this check has found."""
        self._found.add_all(damage)
        self.fresh.add_all(damage.minus(self.known))

    @property
    def is_full(self) -> bool:
        return len(self.fresh.backups) >= MAX_BACKUPS or len(self.fresh.chunks) >= MAX_SESSIONS

    def is_good(self, ref: AttemptRef, index: int) -> None:
        """Record that this chunk was read and is intact."""
        if self.known.has_chunk(ref, index):
            self._mended.add_chunk(ref, index)

    def is_intact(self, key: CommitKey, *, was_read: bool) -> None:
        """Record that this backup is intact. `was_read`: every chunk of it was read."""
        session = key.session
        if session in self.known.backups:
            self._mended.backups[session] = key.volume_id
        if was_read:
            for damage in self.drills.values():
                damage.backups.pop(session, None)

    def doubt_about(self, key: CommitKey, here: str) -> str:
        """Return the level of a report without chunks that names this backup and counts at the site `here`, or ""."""
        if any(key.session in each.backups for each in self.outdated.values()):
            return OUTDATED
        counting = layout.scrubs_prefix(here), layout.scrubs_prefix(key.site)
        drills = (each for name, each in self.drills.items() if name.startswith(counting))
        return DRILL if any(key.session in each.backups for each in drills) else ""

    def write(self, put: Callable[[Damage], str]) -> None:
        """Write the new damage; `put` writes one report and returns its key."""
        for piece in split_damage(self.fresh):
            self.keys.append(put(piece))
        self.known.add_all(self.fresh)
        self.fresh = Damage()

    def settle(
        self, store: ObjectStore, *, covers_all: bool, reads_all: bool = False, put: Callable[[Damage], str]
    ) -> list[str]:
        """Drop damage that no longer exists, and merge reports: first write the rest, then delete the old reports.
        Return those that the store refused to delete, which remain in force. `covers_all`: every backup was checked.
        `reads_all`: all their chunks were read, so the damage in an unreadable report is known again."""
        self.write(put)
        sees_all = covers_all and not self.is_blind
        refused = redundancy.delete(store, self._obsolete_unmerged_reports(store, sees_all=sees_all))
        if sees_all and reads_all:
            for key in set(self.damaged) - set(redundancy.delete(store, self.damaged)):
                del self.unreadable[key]
        # Patches can hide the damage of a chunk from one backup, and not from another.
        remaining = self.known.minus(self._mended.minus(self._found))
        if sees_all:
            remaining = remaining.minus(self._deleted_damage(store, remaining.minus(self._found)))
        pieces = list(split_damage(remaining))
        has_shrunk = bool(self.known.minus(remaining))
        if not has_shrunk and len(self.keys) <= max(MAX_UNMERGED_REPORTS, 2 * len(pieces)):
            return refused
        for piece in pieces:
            put(piece)
        return refused + redundancy.delete(store, self.keys)

    def _obsolete_unmerged_reports(self, store: ObjectStore, *, sees_all: bool) -> list[str]:
        """Return the reports in `drills` and `outdated` whose backups are all cleared (`is_intact`) or deleted."""
        reports = self.drills | self.outdated
        if sees_all:
            for damage in reports.values():
                for session in self._deleted_damage(store, Damage(backups=damage.backups)).backups:
                    del damage.backups[session]
        return [key for key, damage in reports.items() if not damage.backups]

    def _deleted_damage(self, store: ObjectStore, unseen: Damage) -> Damage:
        """Return the part of `unseen` (damage that no backup needs any more) whose objects have been deleted."""
        if store.has_stale_listings():
            # A session that the check has not seen may only be unlisted.
            unseen = unseen.of(lambda session: not _may_be_backup(store, session))
        gone = Damage()
        for ref, ranges in unseen.chunks.items():
            stored = RangeSet((number, number) for number, _ in state.stored_chunks(store, ref))
            if absent := ranges.minus(stored):
                gone.chunks[ref] = absent
        for session, volume_id in unseen.backups.items():
            prefix = layout.backup_prefix(*session, volume_id)
            if state.has_tombstone(store, *session) or is_empty(store, prefix, layout.second_copy(prefix)):
                gone.backups[session] = volume_id
        return gone
