"""Collects garbage: deletes what no backup needs any more, while backups, restores and deletions run.

`bank.maintenance.references` decides what may be deleted, by the rules in docs/adr/bank-format.md. No object is deleted
because another one is missing, so collectors need no lock, and may be killed or suspended between any two requests
(docs/adr/0015, docs/concurrency.md, tests/model). Each step ends before the next; within one, work runs in parallel.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cached_property, partial
from itertools import groupby

from cinderbank.bank import first_format, layout
from cinderbank.bank.format.records import VOID_RECORD, DeletionRecord, TombstoneCause
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.maintenance import second_copies, stale_listings
from cinderbank.bank.maintenance.first_format import RECORD_NOT_DUE
from cinderbank.bank.maintenance.freeing import MAX_OTHER_BACKUPS
from cinderbank.bank.maintenance.references import (
    DEAD_AFTER,
    ENDED_SESSION_RETENTION,
    ChunkReferences,
    ReferenceScanner,
)
from cinderbank.bank.maintenance.site_comparison import compare_with_site
from cinderbank.bank.maintenance.stale_listings import SettlingScanner, may_be_unlisted
from cinderbank.bank.maintenance.sweep import GarbageReason, Sweeper, SweepPlan, SweepPlanner
from cinderbank.bank.metadata import inventory, state
from cinderbank.bank.metadata.deletion_records import read_deletion_records
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.consistency import MAX_LISTING_LAG, MAX_PLANNING_TIME, SETTLING_TIME
from cinderbank.bank.store.interface import ObjectStore, is_empty, is_older, map_parallel, probe_clock, run_parallel
from cinderbank.errors import DataCorrupt, Forbidden, InvalidSpec, StoreFull, Unavailable, Unsupported
from cinderbank.facts import BackupId, JobFailed

log = logging.getLogger(__name__)

MAX_DELETION_TIME = timedelta(minutes=10)
"""A deletion that has not written its deletion record after this time counts as interrupted."""

PARALLEL_VOLUME_SCANS = 3
"""The number of volumes whose manifests are read at once. Indexes take more memory, and are read volume by volume."""

_MAY_BE_TEMPORARY = (
    f"this may end without any action within {SETTLING_TIME.days} days, because listings of this store can be stale"
)

Progress = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class GcRules:
    dry_run: bool = False
    """Write and delete nothing; report what would be deleted, and why."""
    max_delete_percent: int = 50
    """A garbage collection that would delete more than this share of all chunks is refused."""
    dead_after: timedelta = DEAD_AFTER
    """A session without a heartbeat for this time is ended. Measured by the store's clock."""
    ended_kept: timedelta = ENDED_SESSION_RETENTION
    tombstones_kept: timedelta = timedelta(days=30)
    """How long a tombstone is kept after the last data was deleted: longer than any request can be delayed."""


@dataclass(frozen=True, slots=True)
class FreedSession:
    """What was deleted of one session, or would be in a dry run."""

    site: str
    backup_id: str
    why: str
    """Deleted, Abandoned or Superseded."""
    objects: int
    bytes: int


@dataclass(frozen=True, slots=True)
class SkippedVolume:
    """A volume of which nothing was deleted, because it is not known what the backups of its family need."""

    site: str
    volume_id: str
    message: str

    def describe(self) -> str:
        return f"no space of volume {self.volume_id} at site {self.site} was freed: {self.message}"


@dataclass(slots=True)
class GcReport:
    """The result of one run. `broken_sessions` and `broken_readers` count the dead ones that it ended."""

    dry_run: bool
    refusal: JobFailed | None = None
    """Why the garbage collection deleted nothing."""
    kept: list[SkippedVolume] = field(default_factory=list)
    """In the order of site and volume."""
    sessions: list[FreedSession] = field(default_factory=list)
    """In the order of site and backup id."""
    freed_objects: int = 0
    """The number of deletions that the store accepted; in a dry run, the number planned."""
    freed_bytes: int = 0
    """The size of deleted chunks and journals, as listed; the store may free the space later."""
    broken_sessions: int = 0
    broken_readers: int = 0
    kept_dead_sessions: int = 0
    """Dead sessions that were not ended because the store ignores If-None-Match, is full, or denies access."""
    mended_copies: int = 0
    """The number of repaired copies of metadata objects."""
    uncommitted_backups: int = 0
    """Dead sessions that have a manifest: `cinderbank bank repair` can make them backups."""
    unknown_sessions: int = 0
    """Sessions with chunks but without any object that describes them; kept."""
    delete_percent: float = 0.0
    chunks_seen: int = 0
    live_backups: int = 0
    removed_tombstones: int = 0
    refused_deletes: dict[str, int] = field(default_factory=dict)
    """The number of deletions that the store refused, by its error code: an object lock, a policy."""
    refused_example: str = ""
    complete: bool = True
    """False when there is more to delete; collect again."""
    deferred_backups: int = 0
    """Deleted backups whose space is freed later, because the store's listings can be stale."""


def collect(
    store: ObjectStore,
    site: str,
    keys: Keyring | None = None,
    rules: GcRules | None = None,
    progress: Progress = lambda text: None,
) -> GcReport:
    """Delete what no backup needs from an opened bank; `site` is our own. Idempotent. Raises what the store raises. A
    volume that cannot be checked is reported in `kept`, and a problem of the whole bank as `refusal`. Memory: some KiB
    for each backup, 8 bytes for each chunk to delete (32 MiB at most), and the chunk bitmaps of one volume."""
    collector = GarbageCollector(store, site, keys, rules or GcRules(), progress)
    try:
        collector.collect()
    except (Unsupported, InvalidSpec) as error:
        unknown = error.reason == Unsupported.default_reason
        collector.report.refusal = JobFailed(
            "BankFormatUnknown" if unknown else error.reason,
            f"nothing was deleted, because it is not known which objects are needed: {error.message}",
            retryable=False,
        )
    return collector.report


@dataclass(eq=False, repr=False)
class GarbageCollector:
    _store: ObjectStore
    _site: str
    _keys: Keyring | None
    _rules: GcRules
    _progress: Progress
    # Both come from the store, except in a dry run, which writes no probe: a wrong local clock then skews the report.
    _now: datetime = field(default_factory=lambda: datetime.now(UTC))
    _conditional_put: bool = True

    def __post_init__(self) -> None:
        self.report = GcReport(self._rules.dry_run)

    @cached_property
    def _has_stale_listings(self) -> bool:
        return self._store.has_stale_listings()

    def collect(self) -> None:
        """Run all steps and fill `report`. Raises Unsupported for a newer format, and InvalidSpec for a missing key."""
        rules, report = self._rules, self.report
        if not rules.dry_run:
            self._read_store_clock()
            self._progress("looking for lost copies")
            report.mended_copies = second_copies.repair_copies(self._store, self._keys)
        self._progress("checking heartbeats")
        ended, stale = self._end_dead_sessions()
        self._progress("listing the bank")
        known = inventory.list_bank(self._store)
        if rules.dry_run:
            for session in ended:
                known.intents.pop(session, None)
        planner = SweepPlanner(self._store, known, self._keys)
        scanned: dict[Volume, ChunkReferences] = {}
        volumes, unknown = inventory.group_by_family(self._store, known)
        report.unknown_sessions = len(unknown)
        if self._has_stale_listings:
            stale_listings.confirm_tombstones(self._store, known, self._now)
            stale_listings.add_unlisted_sessions(known, volumes)
        scanner = self._new_scanner(known)
        ordered = sorted(volumes.items())
        with closing(run_parallel((partial(scanner.needs, *each) for each in ordered), PARALLEL_VOLUME_SCANS)) as scans:
            for (volume, _), found in zip(ordered, scans, strict=True):
                self._progress(f"reading the manifests of volume {volume[1]}")
                scanned[volume] = found.result()
        self._compare_with_sites(known, scanned)
        for volume, sessions in ordered:
            self._progress(f"comparing what the backups of volume {volume[1]} need with what is stored")
            planner.add(volume, sessions, scanned[volume])
            self._report_volume(volume, sessions, scanned[volume], known)
        self._report_plan(planner.plan)
        if not self._refuse_if_over_limit(planner.plan, known) and not rules.dry_run:
            self._require_recent_plan()
            self._sweep(known, planner.plan, scanned, stale)
            self._remove_tombstones(known)

    def _compare_with_sites(self, known: BankInventory, scanned: dict[Volume, ChunkReferences]) -> None:
        tombstones = (
            stale_listings.settled_tombstones(known, self._now) if self._has_stale_listings else known.tombstones
        )
        for site, volumes in groupby(sorted(scanned), key=lambda volume: volume[0]):
            deleted = {session.backup_id for session in tombstones if session.site == site}
            compare_with_site(self._store, self._keys, known, site, [scanned[each] for each in volumes], deleted)

    def _new_scanner(self, known: BankInventory) -> ReferenceScanner:
        def is_old(moment: datetime | None) -> bool:
            return is_older(moment, self._rules.ended_kept, self._now)

        finishes = not self._rules.dry_run
        if self._has_stale_listings:
            return SettlingScanner(self._store, known, self._keys, is_old, finishes=finishes, now=self._now)
        return ReferenceScanner(self._store, known, self._keys, is_old, finishes=finishes)

    def _report_volume(
        self, volume: Volume, sessions: set[BackupId], needs: ChunkReferences, known: BankInventory
    ) -> None:
        """Count a volume's live backups. If its chunks are kept, report why, or only log a temporary reason."""
        report = self.report
        report.live_backups += sum(backup.is_committed for backup in needs.live.values())
        report.deferred_backups += len(needs.deferred & sessions)
        if needs.kept == RECORD_NOT_DUE:
            log.info("volume %s of site %s: %s", volume[1], volume[0], needs.kept)
        elif needs.kept and self._has_concurrent_deletion(volume, sessions, known):
            log.info(
                "volume %s of site %s is left for the next garbage collection: %s", volume[1], volume[0], needs.kept
            )
            report.complete = False
        elif needs.kept and self._has_stale_listings:
            report.kept.append(SkippedVolume(*volume, f"{_MAY_BE_TEMPORARY}; {needs.kept}"))
        elif needs.kept:
            report.kept.append(SkippedVolume(*volume, needs.kept))

    def _has_concurrent_deletion(self, volume: Volume, sessions: set[BackupId], known: BankInventory) -> bool:
        """Return True when a backup of this volume is being deleted, or was since the bank was listed. The listings
        then contradict each other, which looks like a loss. It decides only what is reported, not what is deleted."""
        site, volume_id = volume
        records = known.deletion_records.get(volume, {})
        members = sessions.union(*(record.live for record in records.values()))
        for backup_id, put_at in state.list_tombstones(self._store, site):
            if backup_id not in members:
                continue
            if SessionRef(site, backup_id) not in known.tombstones:
                return True
            if put_at is not None and not is_older(put_at, MAX_DELETION_TIME, self._now):
                with suppress(DataCorrupt):
                    tombstone = state.read_tombstone(self._store, site, backup_id)
                    if tombstone is not None and tombstone.cause is TombstoneCause.DELETING:
                        return True
                # A deletion that has freed everything deletes its deletion record again.
                if is_empty(self._store, layout.session_chunks_prefix(site, backup_id)):
                    return True
        # This comes last, because a deletion writes its record before it marks its tombstone as Deleted.
        return dict(read_deletion_records(self._store, site, volume_id)) != records

    def _read_store_clock(self) -> None:
        try:
            self._now, self._conditional_put = probe_clock(self._store, self._site)
        except StoreFull:
            # A full store needs garbage collection most. Without its clock nothing counts as old.
            self._now = datetime.min.replace(tzinfo=UTC)
            self._conditional_put = False
            if self._has_stale_listings:
                # Here only old deletions free anything, so the store could never recover without a clock.
                self._now = self._store.read_server_time() or self._now

    def _require_recent_plan(self) -> None:
        """Raise Unavailable if the plan is weeks old. Since then a deleted session may have lost its tombstone and been
        reopened by a suspended writer, and new backups may have reused chunks that the plan would delete."""
        began = self._now
        self._read_store_clock()
        if is_older(began, self._rules.tombstones_kept / 2, self._now):
            raise Unavailable("this garbage collection was suspended for weeks; run it again", reason="BankUnavailable")
        if self._has_stale_listings and is_older(began, MAX_PLANNING_TIME, self._now):
            # Another collector may have deleted the only objects that led to a backup which our listings omit (S5).
            raise Unavailable("this garbage collection took over a day to plan; run it again", reason="BankUnavailable")

    def _is_dead(self, moment: datetime | None) -> bool:
        # A stale listing shows the time of an earlier heartbeat.
        lag = MAX_LISTING_LAG if self._has_stale_listings else timedelta()
        return is_older(moment, self._rules.dead_after + lag, self._now)

    def _end_dead_sessions(self) -> tuple[set[SessionRef], list[str]]:
        """End all dead sessions. Return the writers that were (or would be) ended, and the keys of stale heartbeats."""
        ended: set[SessionRef] = set()
        stale: list[str] = []
        for site in state.list_sites(self._store):
            heartbeats = dict(state.list_intents(self._store, site, "beats"))
            for session, row in state.list_intents(self._store, site):
                last = heartbeats.pop(session, row).last_modified
                if not (self._is_dead(row.last_modified) and self._is_dead(last)):
                    continue
                try:
                    if self._end_session(site, session):
                        ended.add(SessionRef(site, BackupId(session)))
                except (Forbidden, StoreFull, DataCorrupt) as error:
                    # Another site must end it, or somebody must grant a permission: continue with the others.
                    log.info("session %s of site %s is kept: %s", session, site, error.message)
                    self.report.kept_dead_sessions += 1
            stale += [row.key for row in heartbeats.values() if self._is_dead(row.last_modified)]
        return ended, stale

    def _end_session(self, site: str, session: str) -> bool:
        """Delete the intent of a dead reader or writer if that is safe. Return True if a writer was voided."""
        is_ended = False
        if not layout.is_backup_id(session):
            self.report.broken_readers += 1
        else:
            intent = state.read_stored_intent(self._store, site, session)
            if intent is None:
                return False
            if intent.volume_id is not None:
                key = CommitKey(site, BackupId(session), intent.volume_id)
                # A deleted backup has a tombstone: its writer was suspended, and then wrote intent and manifest again.
                if not state.has_ok_commit(self._store, key) and not state.has_tombstone(self._store, *key.session):
                    is_ended = self._end_writer(key)
                    # Without its intent the session could be opened again, unless it was committed in the meantime.
                    if not is_ended and not state.has_ok_commit(self._store, key):
                        return False
                if not is_ended and self._has_stale_listings and may_be_unlisted(self._store, key, self._now):
                    return False
        if not self._rules.dry_run:
            state.delete_intent(self._store, site, session)
        if is_ended:
            self.report.broken_sessions += 1
        return is_ended

    def _end_writer(self, key: CommitKey) -> bool:
        """Write a VOID commit record; return False if the session was committed first, or must be kept. The write is
        create-only, so a suspended collector cannot void a backup. A writer that still runs only fails to commit."""
        if self._store.head(layout.manifest(*key)) is not None:
            self.report.uncommitted_backups += 1
            return False
        if not self._conditional_put:
            self.report.kept_dead_sessions += 1
            return False
        if self._rules.dry_run:
            return True
        self._store.put(layout.commit_record(*key), VOID_RECORD.dump(), if_absent=True)
        # Ignore the result of `put`: a VOID record from another collector, or from our first try, serves as well.
        found = state.read_commit(self._store, *key)
        return found is not None and not found.is_ok

    def _report_plan(self, plan: SweepPlan) -> None:
        report = self.report
        report.delete_percent = round(plan.share_percent, 1)
        report.chunks_seen = plan.chunks_seen
        for session, deletable in sorted(plan.deletable.items()):
            report.complete = report.complete and not deletable.postponed
            report.freed_objects += deletable.objects
            report.freed_bytes += deletable.bytes
            report.sessions.append(FreedSession(*session, deletable.why, deletable.objects, deletable.bytes))

    def _refuse_if_over_limit(self, plan: SweepPlan, known: BankInventory) -> bool:
        max_percent = self._rules.max_delete_percent
        limited_chunks = plan.chunks_to_delete - self._count_deferred_chunks(plan, known)
        if 100 * limited_chunks <= max_percent * plan.chunks_seen:
            return False
        self.report.refusal = JobFailed(
            "DeleteShareExceeded",
            f"{plan.chunks_to_delete} of {plan.chunks_seen} chunks ({plan.share_percent:.1f} %) would be"
            f" deleted, more than {max_percent} %. If that is intended (most backups were deleted), raise"
            " spec.maintenance.maxDeletePercent, or run `cinderbank bank gc --run --max-delete-percent 100` once",
            retryable=False,
        )
        return True

    def _count_deferred_chunks(self, plan: SweepPlan, known: BankInventory) -> int:
        """Count the planned chunks that their own backup's deletion would have freed in a smaller site, or with current
        listings. No share limits a deletion."""
        backups = Counter(key.site for key in known.commit_records)
        count = 0
        for garbage in plan.deletable.values():
            is_deferred = self._has_stale_listings or backups[garbage.key.site] > MAX_OTHER_BACKUPS
            if is_deferred and garbage.why is GarbageReason.DELETED and garbage.key in known.parts:
                count += len(garbage.chunks)
        return count

    def _sweep(
        self, known: BankInventory, plan: SweepPlan, scanned: dict[Volume, ChunkReferences], stale: list[str]
    ) -> None:
        """Delete the planned objects, the `stale` heartbeats, and the metadata that is then obsolete."""
        self._progress(f"deleting {self.report.freed_objects} objects")
        sweeper = Sweeper(self._store)
        for session, each in plan.deletable.items():
            log.info(
                "deleting %d objects of session %s of site %s: %s",
                each.objects,
                session.backup_id,
                session.site,
                each.why,
            )
        unfinished = sweeper.delete_planned(plan.deletable.values())
        unfinished |= {session for session, each in plan.deletable.items() if each.postponed}
        freed_bytes = sum(each.bytes for session, each in plan.deletable.items() if session not in unfinished)
        sweeper.delete(stale)
        sweeper.delete(self._stale_probes())
        sweeper.delete(first_format.take_over_proofs(self._store, known, self._now))
        sweeper.delete(first_format.second_copies(self._store, known))
        freed = {volume: needs for volume, needs in scanned.items() if not needs.kept}
        unfinished |= self._delete_metadata(known, plan, freed, unfinished, sweeper)
        kept = plan.reused | unfinished
        for volume, needs in freed.items():
            kept.update(SessionRef(volume[0], each) for each in needs.deferred)
            for key in stale_listings.find_lost_tombstones(self._store, known, volume, needs):
                sweeper.renew_tombstone(key)
        map_parallel(lambda volume: self._update_deletion_records(known, volume, freed[volume], kept), freed)
        # Nothing at all is left of these volumes.
        gone = sorted(known.deletion_records.keys() - scanned.keys())
        map_parallel(lambda volume: redundancy.delete(self._store, known.deletion_records[volume]), gone)
        report = self.report
        report.freed_objects, report.freed_bytes = sweeper.deleted, freed_bytes
        report.refused_deletes = dict(sweeper.refused)
        report.refused_example = sweeper.example

    def _delete_metadata(
        self,
        known: BankInventory,
        plan: SweepPlan,
        freed: dict[Volume, ChunkReferences],
        unfinished: set[SessionRef],
        sweeper: Sweeper,
    ) -> set[SessionRef]:
        """Delete commit record, manifest and index of each deleted backup whose unneeded chunks are gone. Return those
        that are pinned or open, or whose deletion the store refused: their deletion records must be kept."""

        def clear(key: CommitKey) -> bool:
            if key.backup_id in known.pinned(known.family_of(key)) or known.is_open(key.session):
                return False
            is_described = key in known.parts or key in known.commit_records
            if self._has_stale_listings and key.session in plan.reused:
                # A renewed tombstone would not be settled any more. It is renewed when the last chunk is deleted.
                return not is_described or sweeper.delete_description(key)
            return sweeper.delete_metadata(key) if is_described else sweeper.renew_tombstone(self._with_own_volume(key))

        over = (known.key(volume, each) for volume, needs in freed.items() for each in sorted(needs.over))
        keys = [
            key
            for key in over
            if (key in known.parts or key.session in plan.deletable) and key.session not in unfinished
        ]
        return {key.session for key, cleared in zip(keys, map_parallel(clear, keys), strict=True) if not cleared}

    def _with_own_volume(self, key: CommitKey) -> CommitKey:
        """Correct the key of a backup of which only chunks are left. Its deletion record may be at a relative."""
        with suppress(DataCorrupt):
            tombstone = state.read_tombstone(self._store, *key.session)
            if tombstone is not None and tombstone.volume_id is not None:
                return CommitKey(*key.session, tombstone.volume_id)
        return key

    def _update_deletion_records(
        self, known: BankInventory, volume: Volume, needs: ChunkReferences, kept: set[SessionRef]
    ) -> None:
        """Remove fully freed backups (those not in `kept`) from a volume's deletion records, and delete a record
        whose `over` becomes empty. Add undeleted backups to `live`, so that they are also kept by earlier versions, and
        if their commit records get lost."""
        for name, record in known.deletion_records.get(volume, {}).items():
            live = record.live | needs.undeleted if needs.remaining is None else needs.remaining
            still_stored = {each for each in record.over if SessionRef(volume[0], each) in kept}
            updated = DeletionRecord(live, record.over & (still_stored | (live - needs.over)))
            if not updated.over:
                redundancy.delete(self._store, [name])
            elif updated != record and redundancy.exists(self._store, name):  # else a newer one has replaced it
                try:
                    redundancy.put(self._store, name, updated.dump())
                except StoreFull, Forbidden:
                    return  # a longer record is harmless; a site's credentials may be limited to its own objects

    def _stale_probes(self) -> Iterator[str]:
        for site in state.list_sites(self._store):
            prefix = layout.folder(site, "probes")
            for row in self._store.list_keys(prefix):
                if layout.is_uuid(row.key[len(prefix) :]) and self._is_dead(row.last_modified):
                    yield row.key

    def _remove_tombstones(self, known: BankInventory) -> None:
        """Delete old tombstones of sessions without data. A VOID commit record of the same session is kept."""
        # A deletion record that has a deleted backup in `live` could never be used without that backup's tombstone.
        waited_for = {
            SessionRef(site, backup_id)
            for (site, _), records in known.deletion_records.items()
            for record in records.values()
            for backup_id in record.live
        }
        old = {
            session
            for session, put_at in known.tombstones.items()
            if is_older(put_at, self._rules.tombstones_kept, self._now)
            and not (session in known.sessions or session in waited_for or known.is_open(session))
        }
        for key in known.commit_records:
            if key.session in old and state.has_ok_commit(self._store, key):
                # This commit record arrived after all other objects were deleted: keep the tombstone another period.
                Sweeper(self._store).delete_metadata(key)
                old.remove(key.session)
        sweeper = Sweeper(self._store)
        # By site: a store may refuse a whole request for one key of another site.
        for _, sessions in groupby(sorted(old), key=lambda session: session.site):
            sweeper.delete(layout.tombstone(*session) for session in sessions)
        self.report.removed_tombstones = sweeper.deleted
