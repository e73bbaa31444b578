"""Frees the space of backups right after their deletion, if that is little work (rule D4 in docs/adr/bank-format.md).

A deletion may run in the operator's own process, so the limits below bound what it reads. They grow with the number of
backups that are deleted together. Garbage collection frees whatever is left.
"""

import logging
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import accumulate, compress, islice

from cinderbank.bank import layout
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.maintenance.references import ChunkReferences, ReferenceScanner
from cinderbank.bank.maintenance.site_comparison import compare_with_site
from cinderbank.bank.maintenance.sweep import PARALLEL_LISTINGS, PARALLEL_MARKERS, Sweeper, SweepPlan, SweepPlanner
from cinderbank.bank.metadata import inventory, state
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_DELETE_KEYS, ObjectStore, is_empty, map_parallel

log = logging.getLogger(__name__)

BATCHES_PER_CALL = 32
MAX_BACKUPS_TO_READ = 512
MAX_SESSIONS_TO_LIST = 32
MAX_PARTS_TO_READ = 64
"""Limits the deletion of one backup to reading 256 MiB of index."""
MAX_OTHER_BACKUPS = 128
"""Limits the manifests of other families that the deletion of one backup reads (`bank.maintenance.site_comparison`)."""
PARALLEL_SCANS = 16
PARALLEL_SWEEPS = 6
"""Fewer, because each may hold 32 MiB of index."""


def free_space(
    store: ObjectStore,
    deleted: Sequence[CommitKey],
    keys: Keyring | None,
    already_read: Sequence[Manifest] = (),
    *,
    is_store_full: bool = False,
) -> bool:
    """Delete the unneeded chunks of these deleted backups of one site, and then their metadata. Return False if another
    call can delete more. What the store refuses to delete (Object Lock) is left to garbage collection."""
    if store.has_stale_listings():
        # The deletion record may omit a new backup that reuses chunks of these (S1).
        return True
    known = inventory.list_for_deletion(store, deleted)
    known.committed_manifests = {manifest.key: manifest for manifest in already_read}
    without_tombstone = {key for key in deleted if key.session not in known.tombstones}
    known.tombstones |= dict.fromkeys((key.session for key in without_tombstone), None)
    by_family: dict[Volume, list[CommitKey]] = {}
    for key in sorted(deleted):
        by_family.setdefault(known.family_of(key), []).append(key)
    site = deleted[0].site
    # A full store cannot wait for garbage collection, which would find no tombstone or no deletion record there.
    can_wait = not (is_store_full or without_tombstone)
    if can_wait and _has_many_other_backups(store, known, by_family, MAX_OTHER_BACKUPS * len(deleted)):
        return True
    remaining: dict[Volume, list[CommitKey]] = {volume: [] for volume in by_family}
    for key in sorted(known.parts):
        if key.session not in known.tombstones:
            remaining[known.family_of(key)].append(key)
    sweeper = Sweeper(store)
    sweeps = [
        _FamilySweep(store, keys, known, sweeper, volume, own, remaining[volume], without_tombstone)
        for volume, own in by_family.items()
    ]
    scans = zip(sweeps, map_parallel(_FamilySweep.scan, sweeps, PARALLEL_SCANS), strict=True)
    scanned = [(sweep, needs) for sweep, needs in scans if needs is not None]
    tombstones = {session.backup_id for session in known.tombstones}
    compare_with_site(store, keys, known, site, [needs for _, needs in scanned], tombstones)
    finished = map_parallel(lambda each: each[0].run(each[1]), scanned, PARALLEL_SWEEPS)
    if sweeper.refused:
        log.warning(
            "the store refused to delete %d objects (%s), such as %s; maintenance tries again",
            sum(sweeper.refused.values()),
            ", ".join(sorted(sweeper.refused)),
            sweeper.example,
        )
    return all(finished)


def _has_many_other_backups(
    store: ObjectStore, known: BankInventory, families: Collection[Volume], maximum: int
) -> bool:
    """Return True if the site of these families has more than `maximum` backups outside of them."""
    site, _ = next(iter(families))
    # Only a committed backup has the second copy.
    rows = store.list_keys(layout.second_copy(layout.folder(site, "seals")))
    keys = filter(None, (layout.parse_commit_key(layout.first_copy(row.key)) for row in rows))
    others = (key for key in keys if known.family_of(key) not in families)
    return next(islice(others, maximum, None), None) is not None


@dataclass(eq=False, repr=False)
class _FamilySweep:
    """Frees the space of the backups that were deleted from one family. Both lists are sorted."""

    _store: ObjectStore
    _keys: Keyring | None
    _known: BankInventory
    _sweeper: Sweeper
    _volume: Volume
    _deleted: list[CommitKey]
    _remaining: list[CommitKey]
    _without_tombstone: set[CommitKey]
    """The deleted backups for whose tombstones a full store had no space."""

    def scan(self) -> ChunkReferences | None:
        """Return what the remaining backups need. Return None if nothing can be freed with little work."""
        pinned = self._known.pinned(self._volume)
        self._deleted = [key for key in self._deleted if key.backup_id not in pinned]
        if not self._deleted or len(self._remaining) >= self._scaled(MAX_BACKUPS_TO_READ) or self._is_widely_reused():
            return None
        ids = frozenset(key.backup_id for key in self._deleted)
        scanner = ReferenceScanner(self._store, self._known, self._keys, lambda moment: False, ids)
        # An older deletion record does not list the backups that have been undeleted since.
        needs = scanner.needs(self._volume, ids.union(key.backup_id for key in self._remaining))
        if needs.kept:
            log.info("the space of backup %s is not freed yet: %s", self._deleted[0].backup_id, needs.kept)
            return None
        sessions = {key.session for key in self._deleted}
        dependents = [each for each in needs.live.values() if not sessions.isdisjoint(each.sessions)]
        if sum(len(backup.parts) for backup in dependents) > self._scaled(MAX_PARTS_TO_READ):
            return None
        return needs

    def _scaled(self, limit: int) -> int:
        return limit + len(self._deleted) - 1

    def _is_widely_reused(self) -> bool:
        """Return True if a backup that is too many index parts later reuses chunks of the oldest deleted one. Each
        backup reuses chunks through its predecessor, so all in between do too, and reading one manifest is enough."""
        oldest = self._deleted[0]
        later = [each for each in self._remaining if each > oldest]
        for other, parts in zip(later, accumulate(len(self._known.parts[each]) for each in later), strict=True):
            if parts > self._scaled(MAX_PARTS_TO_READ):
                with suppress(*redundancy.DAMAGE_ERRORS):
                    read = state.read_manifest(self._store, *other, self._keys)
                    return read is not None and oldest.session in read[0].sessions
                break
        return False

    def run(self, needs: ChunkReferences) -> bool:
        """Delete what is not needed. Return False if the plan was full, so that chunks remain."""
        max_chunks = BATCHES_PER_CALL * MAX_DELETE_KEYS * min(len(self._deleted), BATCHES_PER_CALL)
        planner = SweepPlanner(self._store, self._known, self._keys, max_chunks, counts_all=False)
        planner.add(self._volume, [key.backup_id for key in self._deleted], needs)
        if needs.kept or not self._still_have_tombstones():
            return True
        plan = planner.plan
        refused = self._sweeper.delete_planned(plan.deletable.values())
        postponed = {session for session, garbage in plan.deletable.items() if garbage.postponed}
        if postponed and not refused:
            return False
        unfinished = refused | postponed
        swept = [key for key in self._deleted if key.session not in unfinished]
        if self._delete_metadata(swept) and not unfinished:
            self._delete_spent_records(needs, plan)
        return True

    def _still_have_tombstones(self) -> bool:
        """If a tombstone is gone (see `bank.maintenance.gc`), a new backup may have reused the chunks just listed."""
        expected = [key for key in self._deleted if key not in self._without_tombstone]
        return all(map_parallel(lambda key: state.has_tombstone(self._store, *key.session), expected, PARALLEL_MARKERS))

    def _delete_metadata(self, swept: Sequence[CommitKey]) -> bool:
        """Do for these backups what `Sweeper.delete_metadata` does for one. Return False if the store refuses any part."""
        renewed = list(compress(swept, map_parallel(self._sweeper.renew_tombstone, swept, PARALLEL_MARKERS)))
        if not renewed or not self._sweeper.delete_commit_records(renewed):
            return False
        return self._sweeper.delete(inventory.list_descriptions(self._store, renewed)) and len(renewed) == len(swept)

    def _delete_spent_records(self, needs: ChunkReferences, plan: SweepPlan) -> None:
        """Delete the deletion records if no backup in their `over` has objects. Garbage collection checks long lists."""
        site = self._volume[0]
        records = self._known.deletion_records.get(self._volume, {})
        others = needs.over - {key.backup_id for key in self._deleted}
        # Another deleted backup that is pinned may have a manifest and no chunks.
        if not records or plan.reused or any(self._known.key(self._volume, it) in self._known.parts for it in others):
            return
        prefixes = [layout.session_chunks_prefix(site, each) for each in sorted(needs.over | needs.undeleted)]
        if len(prefixes) > self._scaled(MAX_SESSIONS_TO_LIST):
            return
        if all(map_parallel(lambda prefix: is_empty(self._store, prefix), prefixes, PARALLEL_LISTINGS)):
            redundancy.delete(self._store, records)
