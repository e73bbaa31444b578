"""Finds status.divergence of a BackupBank, after each catalog sync that has found a change.

The RecoveryPoints have the newest backup of each volume, which shows whether a PVC may have diverged. Only for such PVCs
is the bank read: the backups around their restores show which side has changed, and may be too old for the catalog.
"""

import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from cinderbank.api.bank_status import MAX_DIVERGED_PVCS, DivergedPvc, DivergenceStatus
from cinderbank.api.recovery_point import BANK_LABEL
from cinderbank.api.view import RecoveryPoint
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.diverged_pvcs import diverged_sides, group_by_pvc
from cinderbank.bank.catalog.divergence import describe_divergence
from cinderbank.bank.catalog.listing import READERS
from cinderbank.bank.catalog.search import keys_around_restores
from cinderbank.bank.catalog.volume_listing import list_site
from cinderbank.bank.store.interface import map_parallel
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError
from cinderbank.facts import PointKey
from cinderbank.kube.backup_records import read_recovery_point
from cinderbank.kube.objects import RECOVERY_POINT, Key
from cinderbank.kube.paths import kind_path
from cinderbank.model import truncate_text
from cinderbank.ports.bank import ReadableBackup

log = logging.getLogger(__name__)

MAX_READS_PER_SYNC = 500
MAX_READ_SECONDS = 10.0
"""A restore may be waiting for this sync. The next one continues."""
MAX_OLDER_BACKUPS = 10_000
"""Limits the memory for one bank to some 10 MB."""


@dataclass(slots=True)
class _KnownBackups:
    older: dict[PointKey, Backup | None] = field(default_factory=dict)
    """The backups that were read from the bank; None for an unreadable one."""
    catalog_version: object = None
    """The catalog for which `result` is final."""
    result: DivergenceStatus | None = None


class DivergenceFinder:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._known: dict[Key, _KnownBackups] = {}

    def forget(self, key: Key) -> None:
        self._known.pop(key, None)

    def find(self, key: Key, bank: StoredBank, catalog_version: object) -> DivergenceStatus | None:
        """Return the diverged PVCs of the bank's namespace and site. Raises only if the API server fails."""
        known = self._known.setdefault(key, _KnownBackups())
        if known.catalog_version == catalog_version:
            return known.result
        by_pvc = group_by_pvc(self._read_catalog(key), key.namespace)
        suspects = {name: own for name, own in sorted(by_pvc.items()) if diverged_sides(own, bank.site)}
        try:
            is_final = _read_older_backups(bank, suspects, known.older)
        except CinderbankError as error:
            log.warning("not all backups of the diverged PVCs were read: %s", error.message)
            is_final = False
        points = chain(*suspects.values(), filter(None, known.older.values()))
        known.result = _to_status(group_by_pvc(points, key.namespace), suspects, bank.site)
        known.catalog_version = catalog_version if is_final else None
        return known.result

    def _read_catalog(self, key: Key) -> list[Backup]:
        listed = self._context.api.list_all(kind_path(RECOVERY_POINT, key.namespace), f"{BANK_LABEL}={key.name}")
        points = (read_recovery_point(each) for each in map(RecoveryPoint, listed) if not each.is_deleting)
        return [each.trimmed() for each in points if each]


def _read_older_backups(
    bank: StoredBank, suspects: Mapping[str, Sequence[Backup]], cache: dict[PointKey, Backup | None]
) -> bool:
    """Fill `cache` with the backups around the restores of these PVCs, within limits. Return True if it has all."""
    store = bank.within(MAX_READ_SECONDS)
    site_names = {each.key.site for each in chain(*suspects.values())}
    sites = {name: list_site(store, name, bank.now()) for name in sorted(site_names)}
    wanted: list[PointKey] = []
    for points in suspects.values():
        listed = {each.volume: sites[each.key.site].listing_of(each.key.volume_id) for each in points}
        # Once the common backup has expired, a volume can only be compared with its own oldest one.
        oldest = {each.key(0) for each in listed.values() if each.ids}
        wanted += sorted((keys_around_restores(points, listed) | oldest).difference(each.key for each in points))
    wanted = wanted[:MAX_OLDER_BACKUPS]
    for unneeded in cache.keys() - set(wanted):
        del cache[unneeded]

    def read(key: PointKey) -> None:
        found = StoredCatalog(bank).look(key, store)
        if isinstance(found, ReadableBackup):
            cache[key] = Backup.of(found.about, fingerprint=found.fingerprint).trimmed()
        else:
            cache[key] = None

    missing = [key for key in wanted if key not in cache]
    map_parallel(read, missing[:MAX_READS_PER_SYNC], READERS)
    return len(missing) <= MAX_READS_PER_SYNC


def _to_status(by_pvc: Mapping[str, Sequence[Backup]], names: Iterable[str], site: str) -> DivergenceStatus | None:
    found = []
    for name in names:
        if sides := diverged_sides(by_pvc.get(name, ()), site):
            message = truncate_text(describe_divergence(sides, "volume"), 1024)
            found.append(DivergedPvc(name=truncate_text(name, 253), message=message))
    return DivergenceStatus(count=len(found), pvcs=tuple(found[:MAX_DIVERGED_PVCS])) if found else None
