"""Proves that a bank has no backup of a claim, or says why that is in doubt.

Only a manifest names a claim. These are read, at every site:

- those of sessions that have neither a seal nor a tombstone: the seal may be lost;
- the oldest and the newest of each volume;
- all of a volume whose oldest and newest name different claims;
- all others, if they are at most MOST_BETWEEN.

So in a larger bank a volume that has the same claim, or none, in its oldest and its newest backup counts as having had
no other in between. To know better, every manifest of the bank would have to be read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.catalog import volume_listing
from cinderbank.bank.catalog.selector import Point
from cinderbank.bank.catalog.volume_listing import Ids, TooManyError, VolumeListing
from cinderbank.bank.format.records import SEAL_VOID
from cinderbank.bank.layout import SealKey
from cinderbank.bank.metadata import state
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, OutOfTime, for_each, run_parallel
from cinderbank.errors import CinderbankError
from cinderbank.facts import VolumeId

MOST_BETWEEN = 2_000
MOST_OF_MOVED = 20_000
"""The maximum number of manifests that are read of volumes that have changed their claim."""
READERS = 16

Claim = tuple[str, str]


class _DoubtError(Exception):
    """Ends the proof. Its text is the reason."""


@dataclass(frozen=True)
class Absence:
    """One attempt at the proof. `read` returns what a manifest says, and raises if it cannot be read."""

    store: ObjectStore
    claim: Claim
    read: Callable[[SealKey], Point]
    now: datetime

    def doubt(self) -> str:
        """Empty if the bank has no backup of the claim. Raises what the store raises when the store itself fails."""
        try:
            self._prove([shelf for site in state.sites(self.store) for shelf in self._sealed(site)])
        except _DoubtError as doubt:
            return str(doubt)
        except TooManyError as error:
            return f"the bank cannot be searched completely: {error.message}"
        except OutOfTime as error:
            return f"the bank was not searched completely: {error.message}"
        return ""

    def _sealed(self, site: str) -> Iterable[VolumeListing]:
        """The backups of a site, after a look at what it has without a seal."""
        # In the order in which a session writes: one that ends meanwhile is seen as running, or as sealed or deleted.
        stored = list(_stored(self.store, site))
        running = volume_listing.running(self.store, site)
        found = volume_listing.of_site(self.store, site, self.now)

        def unsealed() -> Iterator[SealKey]:
            for volume_id, ids in stored:
                for backup_id in sorted(set(ids).difference(found.shelf(volume_id).ids)):
                    key = SealKey(site, backup_id, volume_id)
                    if backup_id not in found.deleted and (
                        backup_id not in running or state.has_manifest(self.store, key)
                    ):
                        yield key

        self._look_at(dict.fromkeys(unsealed()))
        return found.volumes.values()

    def _prove(self, volumes: list[VolumeListing]) -> None:
        several = [each for each in volumes if len(each.ids) > 1]
        self._look_at(each.key(0) for each in volumes if len(each.ids) == 1)
        newest = self._look_at(each.key(len(each.ids) - 1) for each in several)
        oldest = self._look_at(each.key(0) for each in several)
        moved, steady = list[VolumeListing](), list[VolumeListing]()
        for shelf, first, last in zip(several, oldest, newest, strict=True):
            (steady if first is not None and first == last else moved).append(shelf)
        if (count := _count_between(moved)) > MOST_OF_MOVED:
            raise _DoubtError(
                f"volumes such as {moved[0].volume_id} (site {moved[0].site}) have moved between PVCs, and have"
                f" {count} more backups; at most {MOST_OF_MOVED} are read"
            )
        rest = moved + steady if _count_between(steady) <= MOST_BETWEEN else moved
        self._look_at(each.key(place) for each in rest for place in range(1, len(each.ids) - 1))

    def _look_at(self, keys: Iterable[SealKey]) -> list[tuple[Claim | None, ...] | None]:
        return for_each(self._claims, keys, READERS)

    def _claims(self, key: SealKey) -> tuple[Claim | None, ...] | None:
        """The claim of a backup, and the one that its volume was created for. None if it is no backup."""
        try:
            point = self.read(key)
            if self.claim not in point.claims:
                return point.claims
            verb = "belongs" if point.claim == self.claim else "is of a volume that once belonged"
            why = f"{point}, {verb} to PVC {'/'.join(self.claim)}"
        except CinderbankError as error:
            if state.is_of_store(error):
                raise
            why = (
                f"backup {key.backup_id} of volume {key.volume_id} (site {key.site}) may belong to this PVC, and"
                f" cannot be read ({error.reason}): {error.message[:500]}"
            )
        seal = state.seal_state(self.store, key)
        if seal == SEAL_VOID or state.has_tomb(self.store, *key.session):
            return None
        raise _DoubtError(
            why if seal else f"{why}. It has no commit record: it is still being written, or the record is lost"
        )


def _count_between(volumes: Iterable[VolumeListing]) -> int:
    return sum(len(each.ids) - 2 for each in volumes)


def _stored(store: ObjectStore, site: str) -> Iterator[tuple[VolumeId, Ids]]:
    """The sessions that have a manifest or an index part, by volume. A volume comes once for each of the two copies."""
    prefixes = [place + digit for place in redundancy.both(layout.backups_prefix(site)) for digit in "0123456789abcdef"]
    with closing(run_parallel((partial(_stored_below, store, each) for each in prefixes), READERS)) as listing:
        for found in map(Future.result, listing):
            yield from found.items()


def _stored_below(store: ObjectStore, prefix: str) -> dict[VolumeId, Ids]:
    found: dict[VolumeId, Ids] = {}
    last = None
    for row in store.list_keys(prefix):
        if (part := layout.parse_backup_object(layout.first(row.key))) and part.backup != last:
            last = part.backup
            found.setdefault(last.volume_id, Ids()).append(last.backup_id)
    return found
