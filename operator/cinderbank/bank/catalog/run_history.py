"""Reads the recent backups of a volume from a bank, with the completeness of their runs. A bank has no index of runs, but
a run's members begin at about the same time, so they are searched among the backups with the nearest IDs."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.listing import begun_at, first_id
from cinderbank.bank.catalog.run_members import ReadUsable, RunChecker
from cinderbank.bank.catalog.volume_listing import SiteListing
from cinderbank.facts import PointKey

_MAX_RUN_DURATION = timedelta(days=1)
_LATEST = datetime.max.replace(tzinfo=UTC) - _MAX_RUN_DURATION
_MAX_NEIGHBORS = 2_000
"""Backups of other runs that are read in the search for the members of one run."""


class HistoryReader(RunChecker):
    def __init__(
        self, list_site: Callable[[str], SiteListing], read_usable: ReadUsable, wanted_at: datetime | None = None
    ) -> None:
        super().__init__(read_usable, wanted_at)
        self.list_site = list_site

    def _nearest_keys(self, backup: Backup) -> Iterator[PointKey]:
        own = backup.run
        began = min(begun_at(backup.key.backup_id), _LATEST)
        first = first_id(began - _MAX_RUN_DURATION)
        last = first_id(began + _MAX_RUN_DURATION)
        keys: list[PointKey] = []
        for volume_id, volume in self.list_site(backup.key.site).volumes.items():
            may_be_member = not own.server_volumes or volume_id in own.server_volumes
            if may_be_member and volume_id != backup.volume_id:
                positions = range(volume.ids.before(first), volume.ids.before(last))
                keys += [PointKey(*volume.key(position)) for position in positions]
        keys.sort(key=lambda key: abs(begun_at(key.backup_id) - began))
        yield from keys[: _MAX_NEIGHBORS + own.size]
