"""Checks whether backups are complete and undamaged, and which bytes are lost.

Backups are checked family by family: only backups of one family share chunks, so each shared chunk is checked once, and
the results are dropped with the family. Memory: some 300 bytes for each backup of the bank, one bit for each chunk of
one family's backups, one index part, the manifests of a few backups, the chunks in flight, and up to 16 MiB each for
`metadata_cache`, `patched_chunks` and the indexes that are read ahead.

Damage means that the store lost or changed data. When the store cannot be reached, the check fails instead. Missing
objects that can be repaired (`bank.maintenance.repair`) are reported as defects, with the command that repairs them.
"""

import logging
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from enum import StrEnum
from functools import partial
from hashlib import blake2b
from itertools import batched, chain, groupby
from math import ceil
from queue import SimpleQueue
from typing import NamedTuple

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.listing import BackupFilter
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.chunk import may_be_chunk
from cinderbank.bank.format.index import GROUP_CHUNKS, Entry, ObjectSet, StoredObject
from cinderbank.bank.layout import AttemptRef
from cinderbank.bank.maintenance.defects import Defect, DefectKind
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.maintenance.second_copies import CopyComparer
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.chunk_presence import ChunkListing, SessionStart, list_start
from cinderbank.bank.metadata.damage_reports import Damage, DamageLog, RangeSet
from cinderbank.bank.metadata.families import read_all_families
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ARCHIVED_REASON, DataWithheld, map_parallel, run_parallel
from cinderbank.bank.store.parallel import ChunkPool, run_in_background
from cinderbank.bank.store.resources import max_pool_chunks
from cinderbank.bank.verify.lock_check import LockCheck
from cinderbank.bank.verify.metadata_cache import MetadataCache
from cinderbank.bank.verify.patched_chunks import MAX_BACKUPS_AT_ONCE, PatchedChunks
from cinderbank.bank.verify.vanished import find_unexplained_emptiness, find_vanished
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.facts import BackupId, VolumeId
from cinderbank.ports.jobs import CheckProgress

log = logging.getLogger(__name__)

LOCK_SAMPLE_PERCENT = 1.0


class Level(StrEnum):
    """How thorough the check is; each level includes the one before it."""

    MANIFEST = "manifest"
    """Reads commit record, manifest and every index part, and compares hashes."""
    EXISTENCE = "existence"
    """Also checks that every chunk exists, has a possible size and can be read (`bank.metadata.chunk_presence`)."""
    SAMPLE = "sample"
    """Also reads some of the chunks and compares their hashes."""
    FULL = "full"
    """Reads all chunks and packs once. Also assembles the patched chunks of each volume's newest backup."""


class CheckOutcome(StrEnum):
    OK = "ok"
    DAMAGED = "damaged"
    UNCHECKED = "unchecked"
    """No damage was found, but the backup was not shown to be intact: it is of a newer version, in an archive, or
    encrypted with a key that is missing here."""


@dataclass(frozen=True, slots=True)
class CheckPlan:
    """What to check. `sample_percent` and `seed` are for level `sample`; the same seed selects the same chunks."""

    level: Level
    wanted: BackupFilter = field(default_factory=BackupFilter)
    backup_id: BackupId | None = None
    sample_percent: float = 100.0
    seed: int = 0
    workers: int | None = 2
    """The number of chunks that are read at once. With None it adapts to the latency of the store."""
    expected: frozenset[layout.SessionRef] = frozenset()
    """Backups that are known from outside the bank. In a check of all backups, each must exist or have a tombstone."""
    requires_backups: bool = False
    """Whether a bank without a trace of any backup counts as not checked."""

    @property
    def covers_all(self) -> bool:
        return self.backup_id is None and self.wanted == BackupFilter()

    def is_sampled(self, ref: AttemptRef, index: int) -> bool:
        if self.level is not Level.SAMPLE:
            return self.level is Level.FULL
        return self._is_in_sample(ref, index, self.sample_percent)

    def has_lock_checked(self, ref: AttemptRef, index: int) -> bool:
        return self.is_sampled(ref, index) or self._is_in_sample(ref, index, LOCK_SAMPLE_PERCENT)

    def _is_in_sample(self, ref: AttemptRef, index: int, percent: float) -> bool:
        # Chunks are hashed onto a circle. Each seed selects an arc of it, and the next seed the following arc.
        name = f"{ref.site}/{ref.backup_id}/{ref.attempt}/{index}"
        position = int.from_bytes(blake2b(name.encode(), digest_size=8).digest(), "little")
        arc = ceil(percent / 100.0 * 2**64)
        return (position - self.seed * arc) % 2**64 < arc


@dataclass(frozen=True, slots=True)
class CheckVerdict:
    """The result for one backup. Ranges are in chunks; `chunk_bytes` and `size_bytes` (None when the manifest cannot
    be read) convert them to bytes."""

    site: str
    backup_id: BackupId
    volume_id: VolumeId
    outcome: CheckOutcome
    problem: str = ""
    missing: RangeSet = field(default_factory=RangeSet)
    bad: RangeSet = field(default_factory=RangeSet)
    chunk_bytes: int = 0
    size_bytes: int | None = None

    def lost(self) -> Iterator[tuple[int, int]]:
        """Yield first and last byte of each range of the volume that cannot be restored, in order."""
        both = RangeSet([*self.missing, *self.bad])
        for first, last in both:
            end = (last + 1) * self.chunk_bytes
            yield first * self.chunk_bytes, min(end, self.size_bytes or end) - 1

    def lost_bytes(self) -> int:
        return sum(last - first + 1 for first, last in self.lost())


PROGRESS_CHUNKS = 256
MISSING, BAD = "missing", "bad"
DRILL_MISMATCH = (
    "a restore drill returned data that differs from this backup; only a check at level full shows whether the bank"
    " is at fault"
)
MISSED_CHANGE = "a later backup found a change that Ceph had not reported, so this one may contain outdated data"
DOUBTS = {damage_reports.DRILL: DRILL_MISMATCH, damage_reports.OUTDATED: MISSED_CHANGE}
MIN_CHUNKS_FOR_LOST_KEY = 2
"""When at least this many chunks name a missing data key, the key was lost. A single chunk may be damaged instead: one
changed bit in its header names another key, which may never have existed."""

FIRST_PARALLEL_READS = 8
"""The chunks in flight with which the search for the best number starts. A check waits for no disk."""
READ_AHEAD_BACKUPS = 32
"""Backups that are opened while another is checked, so that the check does not wait for each small object."""
INDEX_AHEAD_BYTES = 512 << 10
"""The index of a backup that is opened early is read ahead too, up to this size."""
MAX_METADATA_RESERVE_BYTES = 32 << 20
"""Taken from the memory for chunks, in a bank whose indexes fill the caches."""


class SharedChunks:
    """The results for the objects of one volume's backups, so that each is checked once."""

    def __init__(self, listing: ChunkListing, patched: PatchedChunks) -> None:
        self.listing = listing
        self.patched = patched
        self.lost: dict[str, Damage] = {}
        """Lost chunks by MISSING, BAD, or the message that names their missing data key."""
        self.withheld = Damage()
        """Chunks that are in an archive, or whose data key none of our keys opens."""
        self.why_withheld: dict[AttemptRef, str] = {}
        self.chosen = ObjectSet()
        """Full objects that this check must read."""
        self.intact = ObjectSet()
        """Verified chunks, by the attempt of their last object. Blocks that later patches keep are verified too."""
        self.put_together = ObjectSet()
        """Chunks that were assembled from all their objects, by the attempt of the last one."""
        self._seen = ObjectSet()

    def is_new(self, ref: AttemptRef, index: int) -> bool:
        """Return True the first time for each object."""
        return self._seen.add(ref, index)


ReadErrors = dict[StoredObject, CinderbankError]


def _read_error(read: Callable[[], object]) -> CinderbankError | None:
    try:
        read()
    except (DataCorrupt, InvalidSpec) as error:
        found = error.__cause__ if isinstance(error.__cause__, DataWithheld) else error
        # Return a copy, because the traceback of the original keeps the chunk in memory.
        return type(found)(found.message, reason=found.reason)
    return None


@dataclass(slots=True)
class _LostChunks:
    """Lost chunks, both by their position in the volume and by the attempt that stored them."""

    positions: RangeSet = field(default_factory=RangeSet)
    chunks: Damage = field(default_factory=Damage)


@dataclass(eq=False, repr=False)
class BackupCheck:
    """Checks one backup. Afterwards `damage` holds its lost chunks, by the attempt that stored them."""

    _checker: Checker
    _pool: Executor
    _shared: SharedChunks
    _reader: BackupReader
    _is_newest: bool = True

    def __post_init__(self) -> None:
        self._pending: deque[tuple[Entry, Sequence[StoredObject], Mapping[StoredObject, int], Future[ReadErrors]]]
        self._pending = deque()
        """For each chunk being read: its entry, the objects to read, the sizes of the new ones, and the result."""
        self._group = self._last_unreadable = -1
        """The current group, and the last chunk that is known to be unreadable."""
        self._new_packs: set[StoredObject] = set()
        """The packs of this group that are read: each of their chunks needs the result."""
        self._lost: defaultdict[str, _LostChunks] = defaultdict(_LostChunks)
        """Lost chunks of this backup, as in `SharedChunks.lost`."""
        self._withheld_reason = ""
        self.damage = Damage()

    def check(self, key: layout.CommitKey) -> CheckVerdict:
        """Check the backup and return its verdict. Continues after unreadable chunks, because later backups rely on the
        result for each chunk that was seen. Outages of the store propagate."""
        geometry, problem, number, unknown = self._reader.geometry, "", -1, RangeSet()
        try:
            for number, entry in enumerate(self._reader.entries()):
                if number % PROGRESS_CHUNKS == 0:
                    self._checker.progress(number / geometry.chunk_count)
                if not entry.is_hole:
                    self._check_chunk(entry)
        except (DataWithheld, Unsupported, InvalidSpec) as error:
            self._withheld_reason = error.message
        except DataCorrupt as error:
            problem, self._checker.ledger.is_blind = error.message, True
            # Without the index the remaining chunks cannot be found.
            if number + 1 < geometry.chunk_count:
                unknown.add(number + 1, geometry.chunk_count - 1)
        while self._pending:
            self._record_read(*self._pending.popleft())
        missing, bad = self._classify_lost()
        if self._withheld_reason:
            self._checker.ledger.is_blind = True
        if not problem and (missing or bad):
            problem = f"{missing.count()} chunks are missing, {bad.count()} are damaged"
        return CheckVerdict(
            *key,
            CheckOutcome.DAMAGED if problem else CheckOutcome.UNCHECKED if self._withheld_reason else CheckOutcome.OK,
            "; ".join(filter(None, (problem, self._withheld_reason))),
            RangeSet([*missing, *unknown]),
            bad,
            geometry.chunk_bytes,
            geometry.size_bytes,
        )

    def _classify_lost(self) -> tuple[RangeSet, RangeSet]:
        """Fill `damage`, and return the missing and the bad chunks. Those whose data key is lost are neither."""
        missing, bad = RangeSet(), RangeSet()
        for reason, lost in self._lost.items():
            if (
                reason not in (MISSING, BAD)
                and sum(each.count() for each in lost.chunks.chunks.values()) >= MIN_CHUNKS_FOR_LOST_KEY
            ):
                self._withheld_reason = reason
                continue
            self.damage.add_all(lost.chunks)
            for first, last in lost.positions:
                (missing if reason == MISSING else bad).add(first, last)
        return missing, bad

    def _check_chunk(self, entry: Entry) -> None:
        """Check a chunk's objects and queue the reads, each object once. A chunk is assembled when its full object is
        read, and in a volume's newest backup. Otherwise only new packs are read, which have their own hash."""
        full, *packs = objects = self._reader.manifest.objects(entry)
        shared, index, last = self._shared, entry.index, objects[-1].ref
        if index // GROUP_CHUNKS != self._group:
            self._group, self._new_packs = index // GROUP_CHUNKS, set()
        sizes = {
            each: size
            for at, each in enumerate(objects)
            if (size := self._check_without_reading(each, index, is_pack=at > 0))
        }
        self._new_packs.update(sizes.keys() - {full})
        if full in sizes:
            shared.chosen.add(full.ref, index)
        is_due = shared.chosen.has(full.ref, index) and not any(shared.intact.has(each.ref, index) for each in objects)
        if packs and self._is_newest:
            # Use only objects that were read for the older backups too, whose verdicts are already final.
            is_due |= all(self._checker.plan.is_sampled(each.ref, each.number) for each in objects)
        assembles = is_due and index != self._last_unreadable and shared.put_together.add(last, index)
        if wanted := [each for each in packs if assembles or each in self._new_packs] + [full] * assembles:
            while self._pending and (self._pending[0][-1].done() or len(self._pending) >= 2 * max_pool_chunks()):
                self._record_read(*self._pending.popleft())
            self._pending.append((entry, wanted, sizes, self._start_read(entry, wanted, assembles=assembles)))

    def _start_read(self, entry: Entry, objects: Sequence[StoredObject], *, assembles: bool) -> Future[ReadErrors]:
        """Read those of the objects that `PatchedChunks` has not verified yet."""
        patched = self._shared.patched
        if assembles:
            unread = [] if patched.has_chunk(self._reader, entry) else objects
        else:
            unread = [pack for pack in objects if not patched.has_patch(self._reader, entry, pack)]
        if unread:
            return self._pool.submit(self._read_objects, entry, unread)
        verified: Future[ReadErrors] = Future()
        verified.set_result({})
        return verified

    def _check_without_reading(self, stored: StoredObject, index: int, *, is_pack: bool) -> int | None:
        """Record what is known of an object of chunk `index`. Return its size if it is new and must be read."""
        plan, (ref, number, stated_bytes) = self._checker.plan, stored
        suspect = self._checker.ledger.known.has_chunk(ref, number)
        if plan.level is Level.MANIFEST:
            if suspect:
                self._record_lost(stored, index, BAD)
            return None
        if not self._shared.is_new(ref, number):
            for reason, chunks in self._shared.lost.items():
                if chunks.has_chunk(ref, number):
                    self._record_lost(stored, index, reason)
            if self._shared.withheld.has_chunk(ref, number):
                self._withheld_reason, self._last_unreadable = self._shared.why_withheld[ref], index
            return None
        self._checker.tally.chunks += 1
        size_bytes = self._shared.listing.size_of(ref, number)
        if not may_be_chunk(size_bytes, self._reader.geometry.max_plain_bytes(index, is_pack=is_pack)):
            if self._has_first_version(stored) or self._exists_unlisted(stored):
                return stated_bytes
            self._record_lost(stored, index, MISSING if size_bytes is None else BAD)
        # A size that differs from the index is no proof of damage, but a reason to read the chunk.
        elif suspect or size_bytes != stated_bytes or plan.is_sampled(ref, number):
            return size_bytes
        elif error := self._shared.listing.access(ref, number, self._reader.keys).refusal:
            if self._has_first_version(stored):
                return stated_bytes
            self._record_error(stored, index, error)
        return None

    def _exists_unlisted(self, stored: StoredObject) -> bool:
        """Return True if only a stale listing lacks the object. Restores skip a backup that is reported as damaged."""
        store = self._checker.bank.store
        return store.has_stale_listings() and store.head(stored.key) is not None

    def _has_first_version(self, stored: StoredObject) -> bool:
        """Return True if a point-in-time view has the object's first version. Then only a read can prove a loss."""
        originals = self._checker.bank.store.originals
        return originals is not None and originals.head(stored.key) is not None

    def _read_objects(self, entry: Entry, objects: Sequence[StoredObject]) -> ReadErrors:
        """Read these packs of a chunk, or the entire chunk if `objects` includes its full object. Return the errors by
        object, but no bytes, which would stay in memory while the result is queued."""
        full = self._reader.manifest.objects(entry)[0]
        packs = [each for each in objects if each != full]
        read_all = partial(self._reader.read_patches, packs=packs) if full not in objects else self._reader.read_chunk
        if not (error := _read_error(partial(read_all, entry))):
            return {}
        # The reader remembers lost packs, so finding the culprit seldom costs a request.
        of_packs = ((each, _read_error(partial(self._reader.read_patches, entry, (each,)))) for each in packs)
        return {each: pack_error for each, pack_error in of_packs if pack_error} or {objects[-1]: error}

    def _record_read(
        self, entry: Entry, objects: Sequence[StoredObject], sizes: Mapping[StoredObject, int], read: Future[ReadErrors]
    ) -> None:
        """Wait for the read of one chunk, and record which of its objects are intact and which are not."""
        checker, shared, errors = self._checker, self._shared, read.result()
        full = self._reader.manifest.objects(entry)[0]
        for each in objects:
            checker.tally.chunks_read += each in sizes
            if each in errors:
                self._record_error(each, entry.index, errors[each])
            elif each != full or not errors:
                checker.tally.bytes_read += sizes.get(each, 0)
                # A backup that is not checked now may need the blocks that patches hide.
                if each != full or not entry.packs or checker.plan.covers_all:
                    checker.ledger.is_good(each.ref, each.number)
        if full in objects and not errors:
            shared.intact.add(self._reader.manifest.objects(entry)[-1].ref, entry.index)

    def _record_error(self, stored: StoredObject, index: int, error: CinderbankError) -> None:
        if error.reason == ARCHIVED_REASON or isinstance(error, InvalidSpec):
            self._shared.withheld.add_chunk(stored.ref, stored.number)
            self._withheld_reason = self._shared.why_withheld.setdefault(stored.ref, error.message)
            self._last_unreadable = max(self._last_unreadable, index)
            if self._checker.ledger.known.has_chunk(stored.ref, stored.number):
                self._record_lost(stored, index, BAD)
        elif isinstance(error, DataWithheld):
            self._record_lost(stored, index, error.message)
        else:
            is_there = self._checker.bank.store.head(stored.key) is not None
            self._record_lost(stored, index, BAD if is_there else MISSING)

    def _record_lost(self, stored: StoredObject, index: int, reason: str) -> None:
        self._last_unreadable = max(self._last_unreadable, index)
        self._lost[reason].positions.add(index)
        self._lost[reason].chunks.add_chunk(stored.ref, stored.number)
        self._shared.lost.setdefault(reason, Damage()).add_chunk(stored.ref, stored.number)


class PreparedBackup(NamedTuple):
    reader: BackupReader
    start: SessionStart | None
    """Of the backup's own chunks; None at level manifest."""


REPORT_INTERVAL = timedelta(minutes=10)
"""How often found damage is written to the bank; also when a report is full. A check of a large bank takes days."""


@dataclass(eq=False, repr=False)
class Checker:
    """Runs one check, and calls back on the caller's thread: `on_verdict` for every backup, `on_flaw` for each other
    defect, and `on_progress` periodically. `ledger` collects the damage, and `tally` the counts."""

    bank: StoredBank
    plan: CheckPlan
    on_verdict: Callable[[CheckVerdict], None]
    on_flaw: Callable[[Defect], None] = lambda flaw: None
    on_progress: Callable[[CheckProgress], None] = lambda tally: None

    def __post_init__(self) -> None:
        self._store = self.bank.store
        self._defects: SimpleQueue[Defect] = SimpleQueue()
        """What the comparison of the metadata has found in its thread, until it is reported."""
        self._legacy_objects = 0
        self._shown_bytes = 0
        """The progress includes the patched chunks that are read early, which `tally` counts at their backups."""
        self._reported_at = self.bank.now()
        self._backups_total = 0
        self._doubts: list[str] = []
        self._damaged_volumes: list[tuple[Damage, list[layout.CommitKey]]] = []
        """For each volume with lost chunks: its damage, and its backups that were checked."""
        of_chunks = None if self.plan.level is Level.MANIFEST else self.plan.has_lock_checked
        self._locks = LockCheck(self._store, self.bank.now(), of_chunks)
        self.ledger = DamageLog()
        self.tally = CheckProgress()
        self.reports_kept: list[str] = []
        """Damage reports that are out of date, but which the store refused to delete."""

    @property
    def problems(self) -> list[str]:
        """Messages about damage reports: those that cannot be read or deleted, and those that this level cannot judge."""
        kept = "reports damage that was repaired, but the store refused to delete it"
        return [*self.ledger.unreadable.values(), *self._doubts, *(f"{key} {kept}" for key in self.reports_kept)]

    def run(self) -> CheckProgress:
        """Check what the plan selects, and write damage reports unless the bank is ReadOnly. Idempotent. Raises
        SourceGone (BackupNotFound), and what the store raises: an incomplete check has no result."""
        self.bank.open()
        self._metadata = MetadataCache(self._store)
        self.ledger = DamageLog.read(self._store)
        keys = self._select_backups()
        self._backups_total = len(keys)
        group_of = self._group_by_family(keys)
        # Oldest first: bases come before the backups that reuse their chunks.
        keys.sort(key=lambda key: (group_of[key], key.backup_id))
        newest = set({(key.site, key.volume_id): key for key in keys}.values())
        readers = run_parallel((partial(self._prepare, key) for key in keys), READ_AHEAD_BACKUPS)
        # The metadata takes dozens of requests that wait for each other, so it is compared while chunks are read.
        with (
            run_in_background(partial(self._find_defects, keys)) as comparison,
            closing(self._metadata),
            closing(readers),
        ):
            for _, of_family in groupby(keys, key=group_of.__getitem__):
                self._check_volume(list(of_family), readers, newest)
                self._write_damage_if_due(comparison)
            self._report_found_defects(comparison, waits=True)
        if self._legacy_objects:
            log.warning(
                "%d objects of cinderbank 0.1.0 have no second copy yet; maintenance writes them", self._legacy_objects
            )
        self._check_for_vanished(keys)
        if (writer := self.bank.damage_writer) is not None:
            covers_all = self.plan.covers_all and self.plan.level is not Level.MANIFEST
            reads_all = self.plan.level is Level.FULL
            self.reports_kept = self.ledger.settle(
                self._store, covers_all=covers_all, reads_all=reads_all, put=self._put_report
            )
            # Backups that the plan leaves out, or that were begun since, may use the lost chunks too.
            for damage, checked in self._damaged_volumes:
                writer.report(damage, checked)
        self.tally.percent = 100.0
        self.on_progress(self.tally)
        return self.tally

    def _group_by_family(self, keys: Sequence[layout.CommitKey]) -> dict[layout.CommitKey, VolumeId]:
        """Return for each backup the least volume ID of its family, so that shared chunks are checked once."""
        first_of: dict[tuple[str, VolumeId], VolumeId] = {}
        volumes = Counter(site for site, _ in {(key.site, key.volume_id) for key in keys})
        for site in sorted(site for site, count in volumes.items() if count > 1):
            with suppress(Unsupported):  # the comparison of the metadata reports it
                for family in read_all_families(self._metadata, site):
                    first_of |= {(site, each): min(family.volumes) for each in family.volumes}
        return {key: first_of.get((key.site, key.volume_id), key.volume_id) for key in keys}

    def _open(self, key: layout.CommitKey) -> BackupReader:
        """Open a backup like `BackupReader.open`, through the cache."""
        commit = state.read_live_commit(self._metadata, *key)
        if commit is None:
            raise SourceGone(f"backup {key.backup_id} was deleted", reason="BackupNotFound")
        manifest = state.read_committed_manifest(self._metadata, commit, self.bank.keys)
        reader = BackupReader(self._store, key.site, manifest, self.bank.keys, index_store=self._metadata)
        reader.lock = commit.commit_record.lock
        return reader

    def _prepare(self, key: layout.CommitKey) -> PreparedBackup:
        """Send the requests for a backup that do not depend on the check of the earlier ones."""
        reader = self._open(key)
        reader.read_ahead(INDEX_AHEAD_BYTES)
        if self.plan.level is Level.MANIFEST:
            return PreparedBackup(reader, None)
        return PreparedBackup(reader, list_start(self._store, key.session, reads_header=self._needs_headers(reader)))

    def _prefetch(self, chunks: ChunkListing, reader: BackupReader, start: SessionStart | None) -> None:
        if start is not None:
            chunks.add_start(start)
            chunks.prefetch(reader.manifest.sessions, reader.keys if self._needs_headers(reader) else None)

    def _needs_headers(self, reader: BackupReader) -> bool:
        """Return True if one header of each attempt must show its data key, because the chunks may not be read."""
        reads_all_headers = self._store.has_stale_listings()
        return reader.keys is not None and self.plan.level is not Level.FULL and not reads_all_headers

    def _new_pool(self, reader: BackupReader) -> ChunkPool:
        if self.plan.workers:
            return ChunkPool.of_workers(self.plan.workers)
        index_bytes = self._backups_total * reader.geometry.chunk_count * reader.geometry.entry_bytes
        return reader.pool(FIRST_PARALLEL_READS, min(index_bytes, MAX_METADATA_RESERVE_BYTES))

    def _read_patched_chunks(
        self, keys: Sequence[layout.CommitKey], newest: Container[layout.CommitKey]
    ) -> PatchedChunks:
        """Verify early what a full check assembles in more than one of these backups, which share chunks."""
        patched = PatchedChunks([key.backup_id for key in keys])
        if self.plan.level is not Level.FULL or len(keys) < 2:
            return patched

        def on_read(size_bytes: int) -> None:
            self._shown_bytes += size_bytes
            self.progress(0.0)

        oldest = min(keys, key=lambda key: key.backup_id)
        ends = [key for key in keys if key in newest or key == oldest]
        for batch in batched(ends, MAX_BACKUPS_AT_ONCE, strict=False):
            for readers in self._open_comparable(batch):
                if any(each.geometry.block_bytes for each in readers):
                    with self._new_pool(readers[-1]) as pool:
                        patched.read(readers, pool, on_read)
        return patched

    def _open_comparable(self, keys: Sequence[layout.CommitKey]) -> Iterable[list[BackupReader]]:
        """Open these backups, in groups with the same hash key and chunk size."""

        def open_if_readable(key: layout.CommitKey) -> BackupReader | None:
            with suppress(SourceGone, *redundancy.DAMAGE_ERRORS):  # the check of that backup reports it
                reader = self._open(key)
                reader.read_ahead(INDEX_AHEAD_BYTES)
                return reader
            return None

        groups: defaultdict[object, list[BackupReader]] = defaultdict(list)
        for reader in filter(None, map_parallel(open_if_readable, keys)):
            groups[reader.manifest.hash_key, reader.geometry.chunk_bytes].append(reader)
        return groups.values()

    def _select_backups(self) -> list[layout.CommitKey]:
        wanted = self.plan.backup_id
        if wanted is None:
            return list(listing.list_backup_keys(self._store, self.plan.wanted))
        found = [
            key
            for site in state.list_sites(self._store)
            if self.plan.wanted.site in (None, site)
            and (key := state.find_backup(self._store, site, wanted)) is not None
        ]
        if not found:
            msg = f"{self._store.where()} holds no backup {wanted}; `cinderbank bank repair` finds lost commit records"
            raise SourceGone(msg, reason="BackupNotFound")
        return found

    def _find_defects(self, keys: Sequence[layout.CommitKey]) -> None:
        """Compare the copies of the metadata, and queue the defects. Runs in a thread of its own."""
        if self.plan.covers_all:
            defects = Repair(self._metadata, self.bank.keys, self.bank.now(), mends=False).run()
        else:
            comparer = CopyComparer(self._metadata, self.bank.keys, reads_all=True)
            defects = chain.from_iterable(map_parallel(lambda key: list(comparer.of_backup(key)), keys))
        for defect in defects:
            if defect.kind is not DefectKind.MANIFEST:  # the check of that backup reports it
                self._defects.put(defect)

    def _report_found_defects(self, comparison: Future[None], *, waits: bool) -> None:
        """Report what `_find_defects` has found so far, or with `waits` all. Raises the error that has ended it."""
        if waits or (comparison.done() and comparison.exception()):
            comparison.result()
        while not self._defects.empty():
            defect = self._defects.get()
            if defect.is_loss:
                self.ledger.is_blind = self.ledger.is_blind or defect.kind is not DefectKind.COPY
                self._report_defect(defect)
            else:
                self._legacy_objects += 1

    def _write_damage_if_due(self, comparison: Future[None]) -> None:
        is_due = self.ledger.is_full or self.bank.now() - self._reported_at > REPORT_INTERVAL
        writes = is_due and not self.bank.read_only
        # The comparison would find a report of which only one copy is written yet, so it has to end first.
        self._report_found_defects(comparison, waits=writes)
        if writes:
            self.ledger.write(self._put_report)
            self._reported_at = self.bank.now()

    def _check_for_vanished(self, keys: Sequence[layout.CommitKey]) -> None:
        if self.plan.covers_all:
            unlisted = self.plan.expected - {key.session for key in keys}
            if defect := find_vanished(self._store, unlisted):
                self._report_defect(defect)
        would_pass_unseen = not keys and not self.tally.flaws and self.plan.requires_backups
        if would_pass_unseen and (defect := find_unexplained_emptiness(self._store, self.plan.wanted)):
            self._report_defect(defect)

    def _check_volume(
        self,
        keys: Sequence[layout.CommitKey],
        readers: Iterator[Future[PreparedBackup]],
        newest: Container[layout.CommitKey],
    ) -> None:
        chunks = ChunkListing(self._store, reads_all_headers=self._store.has_stale_listings())
        shared = SharedChunks(chunks, self._read_patched_chunks(keys, newest))
        broken, checked = Damage(), []
        for key, reader in zip(keys, readers, strict=False):
            damage = Damage()
            try:
                opened, start = reader.result()
                self._prefetch(chunks, opened, start)
                with self._new_pool(opened) as pool:
                    backup = BackupCheck(self, pool, shared, opened, key in newest)
                    verdict, damage = backup.check(key), backup.damage
                if verdict.outcome is CheckOutcome.OK and (defect := self._locks.of_backup(key, opened)):
                    self._report_defect(defect)
            except SourceGone:
                continue
            except (DataWithheld, Unsupported, InvalidSpec) as error:
                self.ledger.is_blind = True
                verdict = CheckVerdict(*key, CheckOutcome.UNCHECKED, error.message)
            except DataCorrupt as error:
                self.ledger.is_blind = True
                verdict = CheckVerdict(*key, CheckOutcome.DAMAGED, error.message)
            if verdict.outcome is CheckOutcome.DAMAGED:
                if state.has_tombstone(self._store, *key.session) or not redundancy.exists(
                    self._store, layout.commit_record(*key)
                ):
                    continue  # deleted in the meantime, so its objects may be missing
                broken.backups[key.session] = key.volume_id
                broken.add_all(damage)
            elif verdict.outcome is CheckOutcome.OK:
                self.ledger.is_intact(key, was_read=self.plan.level is Level.FULL)
                if level := self.ledger.doubt_about(key, self.bank.site):
                    self._doubts.append(f"backup {key.backup_id}: {DOUBTS[level]}")
            checked.append(key)
            self._report_verdict(verdict)
        if broken.chunks:
            self._damaged_volumes.append((broken, checked))
        self.ledger.found(broken)

    def _report_defect(self, defect: Defect) -> None:
        self.tally.flaws += defect.kind is not DefectKind.UNCHECKED
        self.tally.flaws_unchecked += defect.kind is DefectKind.UNCHECKED
        self.on_flaw(defect)

    def _report_verdict(self, verdict: CheckVerdict) -> None:
        self.tally.backups += 1
        self.tally.ok += verdict.outcome is CheckOutcome.OK
        self.tally.damaged += verdict.outcome is CheckOutcome.DAMAGED
        self.tally.unchecked += verdict.outcome is CheckOutcome.UNCHECKED
        self.on_verdict(verdict)
        self.progress(0.0)

    def progress(self, part_of_backup: float) -> None:
        """Report the progress; `part_of_backup` is the checked share of the current backup, 0 to 1."""
        done = self.tally.backups + part_of_backup
        self.tally.percent = 100.0 * done / self._backups_total if self._backups_total else 100.0
        self._shown_bytes = max(self._shown_bytes, self.tally.bytes_read)
        self.on_progress(replace(self.tally, bytes_read=self._shown_bytes))

    def _put_report(self, damage: Damage) -> str:
        """Write one report and return its key; `damage` must fit into one."""
        report = damage_reports.DamageReport(self.bank.now(), self.plan.level, damage)
        return damage_reports.put_new_report(self._store, self.bank.site, report)
