"""Reads the recent backups of a standby's site from the bank. Each manifest is read once."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import islice

from cinderbank import lineage
from cinderbank.api.volume_standby import MOST_VOLUMES, VolumeStandbySpec
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing, volume_listing
from cinderbank.bank.catalog.selector import lineage_in
from cinderbank.bank.stored_catalog import LIST_SECONDS, StoredCatalog
from cinderbank.controllers.standby.runs import newest_complete, selects
from cinderbank.errors import InvalidSpec
from cinderbank.facts import PointKey
from cinderbank.ports.bank import BackupDescription, Described, Unreadable
from cinderbank.restore.standby_state import source_name

_DEPTH = 8
"""So many backups of each selected volume are searched for a complete run."""
_MOST_READ = 48
"""Of each volume, to find those that have the selector's tags."""


@dataclass(frozen=True, slots=True)
class Survey:
    bank_id: str
    newest: Mapping[str, BackupDescription]
    """The newest backup of each selected source."""
    targets: Mapping[str, BackupDescription]
    """Its backup in the newest complete run."""
    unreadable: Unreadable | None
    """Why the newest backup of a selected volume, or of an unknown one, cannot be read."""


class Surveyor:
    """For one VolumeStandby and one version of its BackupBank."""

    def __init__(self) -> None:
        self._read: dict[PointKey, BackupDescription | Unreadable | None] = {}

    def survey(self, bank: StoredBank, spec: VolumeStandbySpec, namespace: str, now: datetime) -> Survey:
        """Raises what the bank raises. After BankTooSlow, the next call continues with the manifests that are left."""
        bank_id, catalog, store = bank.open().bank_id, StoredCatalog(bank), bank.within(LIST_SECONDS)
        damaged, future = bank.damaged_backups(), listing.first_id(now + listing.FUTURE)
        used: set[PointKey] = set()

        def readable(keys: list[PointKey]) -> Iterator[BackupDescription]:
            for key in keys:
                used.add(key)
                if key not in self._read:
                    found = catalog.look(key, store)
                    self._read[key] = _lean(found.about) if isinstance(found, Described) else found
                if isinstance(about := self._read[key], BackupDescription):
                    yield about

        backups, newest, unreadable = list[BackupDescription](), list[BackupDescription](), None
        for volume in volume_listing.of_site(store, spec.site, now).volumes.values():
            keys = [PointKey(*each) for each in islice(volume.newest_first(future), _MOST_READ)]
            last = next(readable(keys[:_DEPTH]), None)
            names = (source_name(last), last.volume_name) if last else ("", "")
            is_selected = selects(spec.selector, namespace, names[0], volume.volume_id, names[1])
            if is_selected and keys and isinstance(first := self._read[keys[0]], Unreadable):
                unreadable = replace(first, message=f"backup {keys[0].backup_id}: {first.message}")
            if last and (is_selected or lineage.SET_TAG in last.tags):  # all members show whether a set is complete
                intact = readable([each for each in keys if (each.site, each.backup_id) not in damaged])
                own = [*islice((each for each in intact if spec.selector.tags.items() <= each.tags.items()), _DEPTH)]
                backups += own
                newest += own[:1] if is_selected else []
        self._read = {key: self._read[key] for key in used}
        sources = {source_name(each): each for each in sorted(newest, key=lambda each: each.snapshot_at)}
        require_few(len(sources))
        return Survey(bank_id, sources, newest_complete(backups, sources), unreadable)


def require_few(count: int) -> None:
    if count > MOST_VOLUMES:
        message = f"spec.selector selects {count} volumes, and the limit is {MOST_VOLUMES}; use several VolumeStandbys"
        raise InvalidSpec(message, reason="SelectorTooWide")


def _lean(about: BackupDescription) -> BackupDescription:
    """Thousands are kept in memory."""
    tags = {name: value for name, value in about.tags.items() if not name.startswith(lineage.CLAIM_METADATA_TAG)}
    return replace(about, tags=tags, volume_metadata=lineage_in(about.volume_metadata), image_metadata={}, server=None)
