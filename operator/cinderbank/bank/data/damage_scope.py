"""Finds the backups that use lost chunks, and names them in a damage report.

A backup that is being written may reuse a chunk that is reported meanwhile. A reporter writes the chunk into a report
and then looks for manifests; a writer writes its manifest and then reads the reports (`find_reported_object`). So at
least one of the two sees the other, and such a backup is either named or never committed.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format import index
from cinderbank.bank.format.index import GROUP_CHUNKS, Geometry, StoredObject
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import damage_reports, state
from cinderbank.bank.metadata.damage_reports import Damage, DamageLog, DamageReport
from cinderbank.bank.metadata.families import read_family
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.facts import BackupId, VolumeId

PARALLEL_BACKUPS = 4
"""The backups that are searched at once. Each holds an index part of up to 4 MiB."""


@dataclass(frozen=True, slots=True)
class DamageWriter:
    """Writes damage reports as the site `here`. They apply at every site, like those of a check."""

    store: ObjectStore
    here: str
    keys: Keyring | None
    now: Callable[[], datetime]

    def report(self, damage: Damage, checked: Iterable[CommitKey] = ()) -> None:
        """Report damaged backups with their lost chunks, and every other backup that uses one of these, except those
        that a check has `checked`. Earlier reports stay, and are not repeated. Raises what the store raises."""
        log = DamageLog.read(self.store)
        log.found(damage)
        searched = {*checked, *(CommitKey(*session, volume_id) for session, volume_id in damage.backups.items())}
        # The second pass finds the manifests that were written while the first one was not in a report yet.
        for _ in range(2):
            volumes = self._related_volumes(damage)
            sessions = set[CommitKey]().union(*map_parallel(lambda volume: self._sessions_of(*volume), volumes))
            others = [key for key in sorted(sessions - searched) if key.session not in log.known.backups]
            uses = map_parallel(partial(self._find_use, damage), others, PARALLEL_BACKUPS)
            for key, is_user in zip(others, uses, strict=True):
                if is_user is not None:
                    searched.add(key)
                if is_user:
                    log.found(Damage(backups={key.session: key.volume_id}))
            log.write(self._put_report)

    def _related_volumes(self, damage: Damage) -> list[tuple[str, VolumeId]]:
        """Return the volumes whose backups may use the lost chunks: only the backups of one family share any."""
        volumes: set[tuple[str, VolumeId]] = set()
        for session, volume_id in damage.backups.items() if damage.chunks else ():
            if (session.site, volume_id) not in volumes:
                family = read_family(self.store, session.site, volume_id)
                volumes.update((session.site, each) for each in family.volumes)
        return sorted(volumes)

    def _sessions_of(self, site: str, volume_id: VolumeId) -> set[CommitKey]:
        """Return the keys at which this volume may have a manifest, committed or not."""
        sessions = state.sessions_of_volume(self.store, site, volume_id)
        if self.store.has_stale_listings():
            # The intent of a new session may be listed before its manifest. It stays until that is listed for sure.
            intents = (session for session, _ in state.list_intents(self.store, site))
            sessions.update(BackupId(each) for each in intents if layout.is_backup_id(each))
        return {CommitKey(site, each, volume_id) for each in sessions}

    def _find_use(self, lost: Damage, key: CommitKey) -> bool | None:
        """Return whether this session uses a lost chunk and is not deleted; None if it has no readable manifest."""
        try:
            found = state.read_manifest(self.store, *key, self.keys)
        except redundancy.DAMAGE_ERRORS:
            return None
        if found is None:
            return None
        uses_lost = _find_lost_object(self.store, found[0], self.keys, lost) is not None
        return uses_lost and not state.has_tombstone(self.store, *key.session)

    def _put_report(self, damage: Damage) -> str:
        report = DamageReport(self.now(), damage_reports.READ, damage)
        return damage_reports.put_new_report(self.store, self.here, report)


def find_reported_object(store: ObjectStore, manifest: Manifest, keys: Keyring | None) -> StoredObject | None:
    """Return an object that this backup reuses and that a damage report names, if there is one."""
    reused = frozenset(manifest.sessions) - {manifest.key.session}
    if not reused:
        return None
    return _find_lost_object(store, manifest, keys, damage_reports.known_damage(store, reused, skips_unreadable=True))


def _find_lost_object(
    store: ObjectStore, manifest: Manifest, keys: Keyring | None, lost: Damage
) -> StoredObject | None:
    """Return one of the `lost` objects that this backup needs, if any. Reads only the index parts that can name one."""
    lost = lost.of(frozenset(manifest.sessions).__contains__)
    if not lost.chunks:
        return None
    reader, geometry = BackupReader(store, manifest.key.site, manifest, keys), manifest.geometry
    for number in sorted(set(_parts_that_may_name(lost, geometry))):
        with suppress(*redundancy.DAMAGE_ERRORS):  # an unreadable part does not show what it names
            body, key = reader.part_body(number)
            for entry in index.read_part(body, geometry, number, len(manifest.sessions), key):
                for each in () if entry.is_hole else manifest.objects(entry):
                    if lost.has_chunk(each.ref, each.number):
                        return each
    return None


def _parts_that_may_name(lost: Damage, geometry: Geometry) -> Iterator[int]:
    for ranges in lost.chunks.values():
        for first, last in ranges:
            # A pack serves any chunk of its group.
            group_start, group_end = first - first % GROUP_CHUNKS, last - last % GROUP_CHUNKS + GROUP_CHUNKS
            end = min(group_end, geometry.chunk_count)
            yield from range(group_start // geometry.part_entries, -(-end // geometry.part_entries))
