"""Reads the recent backups of a standby's site from the bank. Each manifest is read once."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from itertools import islice

from cinderbank import lineage
from cinderbank.api.volume_standby import MAX_STANDBY_VOLUMES, VolumeStandbySpec
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing, volume_listing
from cinderbank.bank.catalog.backup import Backup, lineage_metadata
from cinderbank.bank.catalog.retirement import activity_of_pvcs
from cinderbank.bank.catalog.run_choice import choose_backups
from cinderbank.bank.catalog.run_history import HistoryReader
from cinderbank.bank.stored_catalog import LIST_SECONDS, StoredCatalog
from cinderbank.errors import InvalidSpec
from cinderbank.facts import MAX_HISTORY, PointKey
from cinderbank.ports.bank import BackupDescription, ReadableBackup, UnreadableBackup
from cinderbank.restore.standby_state import source_name
from cinderbank.runs.pvc.creator import is_owned_by_pod
from cinderbank.standby.observed import BankScan, is_named, selects
from cinderbank.standby.run_names import name_runs

_MAX_UNREADABLE = 8
"""How many backups of a volume are tried in order to find its name."""


class BankScanner:
    """Caches the manifests for one VolumeStandby and one version of its BackupBank."""

    def __init__(self) -> None:
        self._read: dict[PointKey, tuple[BackupDescription, Backup] | UnreadableBackup | None] = {}

    def scan(
        self,
        bank: StoredBank,
        spec: VolumeStandbySpec,
        namespace: str,
        now: datetime,
        provisioned: Collection[str] = (),
    ) -> BankScan:
        """Choose the target of each selected source. After BankTooSlow, the next call reads the remaining manifests.
        `provisioned` are the sources that have a standby volume."""
        bank_id, catalog, store = bank.open().bank_id, StoredCatalog(bank), bank.within(LIST_SECONDS)
        damaged, future = bank.damaged_backups(), listing.first_id(now + listing.MAX_ID_CLOCK_SKEW)
        site = volume_listing.list_site(store, spec.site, now)
        used, by_id = set[PointKey](), dict[str, BackupDescription]()

        def read_backups(keys: Iterable[PointKey]) -> Iterator[tuple[BackupDescription, Backup]]:
            for key in keys:
                used.add(key)
                if key not in self._read:
                    it = catalog.look(key, store)
                    self._read[key] = (
                        (_trim(it.about), Backup.of(it.about).trimmed()) if isinstance(it, ReadableBackup) else it
                    )
                if isinstance(found := self._read[key], tuple):
                    by_id[key.backup_id] = found[0]
                    yield found

        def undamaged_backups(keys: Iterable[PointKey]) -> Iterator[Backup]:
            undamaged = (it for it in keys if (it.site, it.backup_id) not in damaged)
            return (backup.seen_at(now) for _, backup in read_backups(undamaged))

        def matching_keys(source: str, keys: Iterable[PointKey]) -> Iterator[PointKey]:
            for each in undamaged_backups(keys):
                backup = by_id[each.key.backup_id]
                if source_name(backup) == source and spec.selector.tags.items() <= backup.tags.items():
                    yield each.key

        selected, unreadable = defaultdict[str, list[PointKey]](list), None
        for volume in site.volumes.values():
            keys = [PointKey(*each) for each in islice(volume.newest_first(future), MAX_HISTORY)]
            last = next((backup for backup, _ in read_backups(keys[:_MAX_UNREADABLE])), None)
            source, name = (source_name(last), last.volume_name) if last else ("", "")
            is_left_out = last and source not in provisioned and _is_unwanted_ephemeral(last, spec, namespace)
            if keys and not is_left_out and selects(spec.selector, namespace, source, volume.volume_id, name):
                selected[source] += keys if last else []
                if isinstance(first := self._read[keys[0]], UnreadableBackup):
                    unreadable = replace(first, message=f"backup {keys[0].backup_id}: {first.message}")
        sources = {it: site.newest_first(keys) for it, keys in selected.items() if any(matching_keys(it, keys))}
        check_volume_limit(len(sources))
        reader = HistoryReader(lambda _: site, undamaged_backups)
        histories = {source: reader.history(matching_keys(source, keys)) for source, keys in sources.items()}
        self._read, choice = {key: self._read[key] for key in used}, choose_backups(histories)
        activity = activity_of_pvcs(map(Backup.of, by_id.values()))
        retired = frozenset("/".join(pvc) for pvc, each in activity.items() if each.is_retired)
        return BankScan(
            bank_id,
            newest={source: by_id[history[0].backup_id] for source, history in histories.items()},
            targets={source: by_id[each.backup_id] for source, each in choice.backups.items()},
            unreadable=unreadable,
            runs=name_runs(choice),
            held_back={source: each.message for each in choice.held_back for source in each.names},
            retired=retired,
        )


def _is_unwanted_ephemeral(backup: BackupDescription, spec: VolumeStandbySpec, namespace: str) -> bool:
    """Return True for a Pod's own PVC that the selector does not name. A standby deletes no volume by itself, so those
    of short-lived Pods would fill the quota."""
    names = source_name(backup), backup.volume_id, backup.volume_name
    return is_owned_by_pod(backup.tags) and not is_named(spec.selector, namespace, *names)


def check_volume_limit(count: int) -> None:
    if count > MAX_STANDBY_VOLUMES:
        message = (
            f"spec.selector selects {count} volumes, and the limit is {MAX_STANDBY_VOLUMES}; use several VolumeStandbys"
        )
        raise InvalidSpec(message, reason="SelectorTooWide")


def _trim(backup: BackupDescription) -> BackupDescription:
    """Drop the metadata that a standby does not need, because thousands of descriptions are cached."""
    tags = {name: value for name, value in backup.tags.items() if not name.startswith(lineage.PVC_METADATA_TAG)}
    return replace(
        backup, tags=tags, volume_metadata=lineage_metadata(backup.volume_metadata), image_metadata={}, server=None
    )
