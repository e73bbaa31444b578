"""Proves that a bank has no backup of a PVC, or reports why that is in doubt.

Only a manifest names a PVC. These manifests are read, at every site:

- those of sessions that have neither a commit record nor a tombstone: the commit record may be lost;
- the oldest and the newest of each volume;
- all of a volume whose oldest and newest name different PVCs;
- all others, if they are at most `MAX_MIDDLE_MANIFESTS`.

So in a larger bank a volume that has the same PVC, or none, in its oldest and its newest backup counts as having had
no other in between. To be certain, every manifest of the bank would have to be read.
"""

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.catalog import volume_listing
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.volume_listing import PackedIds, SiteTooLargeError, VolumeListing
from cinderbank.bank.format.records import COMMIT_VOID
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, OutOfTime, map_parallel, run_parallel
from cinderbank.errors import CinderbankError
from cinderbank.facts import VolumeId

MAX_MIDDLE_MANIFESTS = 2_000
MAX_MOVED_MANIFESTS = 20_000
"""The limit for volumes that have moved between PVCs. Above it, the absence remains in doubt."""
READERS = 16

PvcKey = tuple[str, str]


class _DoubtError(Exception):
    """Ends the proof. Its text is the reason."""


@dataclass(frozen=True)
class AbsenceProof:
    """One attempt to prove that the PVC `pvc` has no backup. `read` reads a manifest, and raises if it cannot."""

    store: ObjectStore
    pvc: PvcKey
    read: Callable[[CommitKey], Backup]
    now: datetime

    def doubt(self) -> str:
        """Return why the PVC may have a backup, or "" if it has none. Failures of the store itself are raised."""
        try:
            self._check_volumes([volume for site in state.list_sites(self.store) for volume in self._check_site(site)])
        except _DoubtError as doubt:
            return str(doubt)
        except SiteTooLargeError as error:
            return f"the bank cannot be searched completely: {error.message}"
        except OutOfTime as error:
            return f"the bank was not searched completely: {error.message}"
        return ""

    def _check_site(self, site: str) -> Iterable[VolumeListing]:
        """Return the committed backups of a site by volume, after checking that no uncommitted one names the PVC."""
        # List in the order of a session's writes, so one that ends meanwhile is seen as running, committed or deleted.
        stored = list(_list_stored_sessions(self.store, site))
        running = volume_listing.running_sessions(self.store, site)
        found = volume_listing.list_site(self.store, site, self.now)

        def uncommitted_keys() -> Iterator[CommitKey]:
            for volume_id, ids in stored:
                for backup_id in sorted(set(ids).difference(found.listing_of(volume_id).ids)):
                    key = CommitKey(site, backup_id, volume_id)
                    if backup_id not in found.deleted and (
                        backup_id not in running or state.has_manifest(self.store, key)
                    ):
                        yield key

        self._check_backups(dict.fromkeys(uncommitted_keys()))
        if self.store.has_stale_listings():
            newest = dict.fromkeys(CommitKey(site, max(ids), volume_id) for volume_id, ids in stored)
            map_parallel(self._check_deleted_backup, newest, READERS)
        return found.volumes.values()

    def _check_deleted_backup(self, key: CommitKey) -> None:
        """Raise `_DoubtError` if this is a deleted backup of the PVC that is still stored. Retention may have deleted
        it in favor of a backup that is not listed yet."""
        if not state.has_tombstone(self.store, *key.session):
            return
        with suppress(*redundancy.DAMAGE_ERRORS):  # garbage collection has deleted it, or it was deleted as damaged
            if self.pvc in self.read(key).pvcs:
                raise _DoubtError(
                    f"backup {key.backup_id} (site {key.site}) of this PVC was deleted recently, and a newer one may"
                    " exist, because listings of this store can be stale"
                )

    def _check_volumes(self, volumes: list[VolumeListing]) -> None:
        several = [each for each in volumes if len(each.ids) > 1]
        self._check_backups(each.key(0) for each in volumes if len(each.ids) == 1)
        newest = self._check_backups(each.key(len(each.ids) - 1) for each in several)
        oldest = self._check_backups(each.key(0) for each in several)
        moved, steady = list[VolumeListing](), list[VolumeListing]()
        for volume, first, last in zip(several, oldest, newest, strict=True):
            (steady if first is not None and first == last else moved).append(volume)
        if (count := _count_middle_backups(moved)) > MAX_MOVED_MANIFESTS:
            raise _DoubtError(
                f"volumes such as {moved[0].volume_id} (site {moved[0].site}) have moved between PVCs, and have"
                f" {count} more backups; at most {MAX_MOVED_MANIFESTS} are read"
            )
        rest = moved + steady if _count_middle_backups(steady) <= MAX_MIDDLE_MANIFESTS else moved
        self._check_backups(each.key(index) for each in rest for index in range(1, len(each.ids) - 1))

    def _check_backups(self, keys: Iterable[CommitKey]) -> list[tuple[PvcKey | None, ...] | None]:
        return map_parallel(self._check_backup, keys, READERS)

    def _check_backup(self, key: CommitKey) -> tuple[PvcKey | None, ...] | None:
        """Return the PVC of a backup and the one its volume was created for. Raise `_DoubtError` if either may be the
        wanted PVC, unless the backup is void or deleted: then return None."""
        try:
            point = self.read(key)
            if self.pvc not in point.pvcs:
                return point.pvcs
            verb = "belongs" if point.pvc == self.pvc else "is of a volume that once belonged"
            doubt = f"{point}, {verb} to PVC {'/'.join(self.pvc)}"
        except CinderbankError as error:
            if state.is_store_failure(error):
                raise
            doubt = (
                f"backup {key.backup_id} of volume {key.volume_id} (site {key.site}) may belong to this PVC, and"
                f" cannot be read ({error.reason}): {error.message[:500]}"
            )
        commit = state.commit_state(self.store, key)
        if commit == COMMIT_VOID or state.has_tombstone(self.store, *key.session):
            return None
        raise _DoubtError(
            doubt if commit else f"{doubt}. It has no commit record: it is still being written, or the record is lost"
        )


def _count_middle_backups(volumes: Iterable[VolumeListing]) -> int:
    return sum(len(each.ids) - 2 for each in volumes)


def _list_stored_sessions(store: ObjectStore, site: str) -> Iterator[tuple[VolumeId, PackedIds]]:
    """Yield the sessions that have a manifest or an index part, by volume, once for each of the two copies."""
    prefixes = [
        folder + digit for folder in redundancy.both_keys(layout.backups_prefix(site)) for digit in "0123456789abcdef"
    ]
    with closing(run_parallel((partial(_list_sessions_below, store, each) for each in prefixes), READERS)) as listing:
        for found in map(Future.result, listing):
            yield from found.items()


def _list_sessions_below(store: ObjectStore, prefix: str) -> dict[VolumeId, PackedIds]:
    found: dict[VolumeId, PackedIds] = {}
    last = None
    for row in store.list_keys(prefix):
        if (part := layout.parse_backup_object(layout.first_copy(row.key))) and part.backup != last:
            last = part.backup
            found.setdefault(last.volume_id, PackedIds()).append(last.backup_id)
    return found
