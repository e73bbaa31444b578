"""Lists the backups of a bank from the bank itself, for commands that choose among many volumes."""

from collections.abc import Callable, Collection, Sequence
from datetime import datetime, timedelta
from itertools import compress, islice

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import volume_listing
from cinderbank.bank.catalog.backup import DAMAGED, Backup
from cinderbank.bank.catalog.listing import READERS, begun_at, first_id, read_entry
from cinderbank.bank.catalog.search import keys_around_restores
from cinderbank.bank.catalog.selector import NOT_ALL_SEARCHED
from cinderbank.bank.catalog.volume_listing import VolumeListing
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import map_parallel
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import PointKey, RunWarning, VolumeId
from cinderbank.ports.bank import CatalogFilter, ReadableBackup

SAMPLES_PER_VOLUME = 3
"""The newest backup of a volume may be damaged, or be part of an incomplete set."""


def sample_bank(bank: StoredBank, maximum: int, until: datetime | None) -> tuple[list[Backup], list[RunWarning]]:
    """Read the newest `maximum` backups, and each volume's last few that began before `until`, so that no volume is
    missed. Also return a warning if others are left out."""
    newest = StoredCatalog(bank).newest(CatalogFilter(maximum), frozenset(), bank.now())
    keys = dict.fromkeys(newest.keys)
    if len(keys) < maximum:
        return read_backups(bank, newest.keys), []
    end = volume_listing.END_ID if until is None else first_id(until)
    for site in state.list_sites(bank.store):
        for volume in volume_listing.list_site(bank.store, site, bank.now()).volumes.values():
            keys |= dict.fromkeys(islice(volume.newest_first(end), SAMPLES_PER_VOLUME))
    message = (
        f"only the newest {maximum:,} backups and the last {SAMPLES_PER_VOLUME} of each volume were searched; --as-of"
        " finds earlier ones"
    )
    return read_backups(bank, list(keys)), [RunWarning(NOT_ALL_SEARCHED, message)] if newest.backups > len(keys) else []


def volumes_in_bank(bank: StoredBank, site: str | None) -> list[tuple[str, str]]:
    """Return the site and ID of each backed-up volume of one site. Raises InvalidSpec if the site is not clear."""

    def has_backup(volume: VolumeListing) -> bool:
        return any(read_entry(bank.store, key) for key in volume.newest_first())

    def volumes(name: str) -> list[tuple[str, str]]:
        listed = volume_listing.list_site(bank.store, name, bank.now()).volumes
        return sorted((name, each) for each in compress(listed, map_parallel(has_backup, listed.values(), READERS)))

    sites = list(state.list_sites(bank.store))
    if site in sites and (own := volumes(site)):
        return own
    found = {each: own for each in sites if (own := volumes(each))}
    if site or len(found) != 1:
        problem = f"site {site} has no backups" if site else "choose a site with --site"
        raise InvalidSpec(f"{problem}; the bank has backups of: {', '.join(found) or 'none'}")
    return found.popitem()[1]


def history_in_bank(bank: StoredBank, until: datetime | None) -> list[Backup]:
    """Read a sample of the backups begun before `until`: each volume's oldest, its two newest (one may be unreadable or
    too late), and those that show whether it has changed since a restore."""
    end, keys = volume_listing.END_ID if until is None else first_id(until), list[PointKey]()
    listed: dict[tuple[str, str], VolumeListing] = {}
    for site in state.list_sites(bank.store):
        for volume in volume_listing.list_site(bank.store, site, bank.now()).volumes.values():
            listed[site, volume.volume_id] = volume
            count = volume.ids.before(end)
            keys += (volume.key(index) for index in sorted({0, count - 2, count - 1}) if 0 <= index < count)
    found = read_backups(bank, keys)
    return found + read_backups(bank, sorted(keys_around_restores(found, listed).difference(keys)))


def recent_in_bank(bank: StoredBank, volume_ids: Collection[str], max_age: timedelta) -> list[Backup]:
    """Read the backups of these volumes up to this age, at all sites. An ID shows only when a backup began, which may
    be hours before its snapshot, so one more day is read."""
    now = bank.now()
    keys: list[PointKey] = []
    for site in state.list_sites(bank.store):
        for key in volume_listing.list_site_keys(bank.store, site, now):
            if key.volume_id in volume_ids and now - begun_at(key.backup_id) - timedelta(days=1) <= max_age:
                keys.append(key)
    return read_backups(bank, keys)


def read_backups(
    bank: StoredBank, keys: Sequence[PointKey], on_manifest: Callable[[Manifest], None] | None = None
) -> list[Backup]:
    catalog = StoredCatalog(bank, on_manifest)
    damaged = catalog.damaged(set(keys))
    backups = map_parallel(lambda key: _read_backup(catalog, key, DAMAGED if key in damaged else ""), keys, READERS)
    return list(filter(None, backups))


def read_backup(
    bank: StoredBank, key: PointKey, fault: str = "", commit: state.StoredCommit | None = None
) -> Backup | None:
    """Read a backup's manifest. Return None if the backup was never committed, or was deleted in the meantime."""
    return _read_backup(StoredCatalog(bank), key, fault, commit)


def _read_backup(
    catalog: StoredCatalog, key: PointKey, fault: str, commit: state.StoredCommit | None = None
) -> Backup | None:
    described = catalog.look(key, commit=commit)
    if not isinstance(described, ReadableBackup):
        return None if described is None else Backup(key=key, at=begun_at(key.backup_id), unreadable=described)
    return Backup.of(described.about, fault, described.fingerprint)


class NoSuchVolume(SourceGone):
    """All names in the bank could be read, and none is the wanted one."""


def find_volumes_named(bank: StoredBank, name: str, site: str | None) -> list[VolumeId]:
    """Return the volumes that have this name or PVC in their first or last backups, or raise SourceGone."""
    points = [each for each in history_in_bank(bank, None) if site in (None, each.key.site)]
    names = ((each, (each.name, "/".join(each.pvc or ()), (each.pvc or ("", ""))[1])) for each in points)
    if found := sorted({each.key.volume_id for each, aliases in names if name in aliases}):
        return found
    message = f"there is no backup of a volume or PVC named {name!r}; `cinderbank bank list` shows the names."
    if any(each.is_locked for each in points):
        message += " Without an encryption key, names in encrypted backups cannot be read."
        raise SourceGone(message, reason="BackupNotFound")
    raise NoSuchVolume(message, reason="BackupNotFound")
