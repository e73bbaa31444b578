"""Reads the recent backups of a volume, and checks whether their runs are complete. A bank has no index of runs, but a
run's members begin at about the same time, so they are searched among the backups with the nearest IDs."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import islice

from cinderbank import lineage
from cinderbank.bank.catalog.listing import begun_at, first_id
from cinderbank.bank.catalog.membership import Membership, membership_of
from cinderbank.bank.catalog.run_choice import GROUP_LIFETIME, MAX_RUNS_BACK
from cinderbank.bank.catalog.volume_listing import SiteListing
from cinderbank.errors import format_names
from cinderbank.facts import MAX_HISTORY, MAX_LISTED_MEMBERS, PointKey, RunBackup
from cinderbank.ports.bank import BackupDescription

_MIN_HISTORY = 5
_MAX_RUN_DURATION = timedelta(days=1)
_LATEST = datetime.max.replace(tzinfo=UTC) - _MAX_RUN_DURATION
_MAX_NEIGHBORS = 2_000
"""Backups of other runs that are read in the search for the members of one run."""
_MAX_READS = 10_000
"""After this many manifests, the search for a complete run goes no further back."""


@dataclass(frozen=True, slots=True)
class RunMember:
    """The part of a manifest that is cached."""

    key: PointKey
    snapshot_at: datetime
    name: str
    membership: Membership
    is_restored: bool

    @classmethod
    def of(cls, about: BackupDescription) -> RunMember:
        name = "/".join(lineage.source_pvc(about.tags, about.volume_metadata) or [about.volume_name or about.volume_id])
        key = PointKey(about.site, about.backup_id, about.volume_id)
        return cls(
            key, about.snapshot_at, name[:100], membership_of(about), lineage.RESTORED_FROM in about.volume_metadata
        )


@dataclass(slots=True)
class HistoryReader:
    """Reads volume histories, and caches runs, so use it for one state of a bank. Raises what its callbacks raise."""

    list_site: Callable[[str], SiteListing]
    read_usable: Callable[[Sequence[PointKey]], Iterable[RunMember]]
    """Leaves out backups that are deleted, damaged, unreadable or too new."""
    _runs: dict[object, list[RunMember]] = field(default_factory=dict)
    _reads: int = 0

    def history(self, keys: Iterable[PointKey]) -> tuple[RunBackup, ...]:
        """Return a volume's recent backups with the completeness of their runs. `keys` are the backups of the volume
        and its predecessors, newest first. They are consumed only as needed."""
        rest, own = islice((each for key in keys for each in self.read_usable([key])), MAX_HISTORY), list[RunMember]()
        for each in rest:
            own.append(each)
            if len(own) >= _MIN_HISTORY and own[0].snapshot_at - each.snapshot_at > GROUP_LIFETIME:
                break
        own.sort(key=lambda each: each.snapshot_at, reverse=True)
        self._reads = 0
        found = self._check_runs(own)
        if {each.is_complete for each in found if each.group} == {False}:
            found = self._check_runs([*own, *rest])
        return found

    def _check_runs(self, own: Sequence[RunMember]) -> tuple[RunBackup, ...]:
        found, runs, complete = list[RunBackup](), set[str](), dict[str, list[RunMember]]()
        incomplete: dict[int, list[RunMember]] = {}
        for position, each in enumerate(own):
            it = each.membership
            runs.add(it.original_run)
            backup = RunBackup(*each.key, each.snapshot_at, it.run, it.original_run, it.policy, it.group, it.number)
            if it.group not in complete and (len(runs) <= MAX_RUNS_BACK + 1 or (it.group and self._reads < _MAX_READS)):
                members = self._find_members(each)
                if it.is_complete((one.membership for one in members), self._assumed_size(it, own[position + 1 :])):
                    complete[it.group] = members
                    volumes = sorted(one.key.volume_id for one in members if it.group)[:MAX_LISTED_MEMBERS]
                    backup = replace(backup, is_complete=True, members=tuple(volumes))
                else:
                    incomplete[position] = members
            found.append(replace(backup, is_restored=each.is_restored))
        for position, members in incomplete.items():
            expected = complete.get(found[position].group) or next(iter(complete.values()), [])
            names = sorted({each.name for each in expected} - {each.name for each in members})
            found[position] = replace(found[position], missing=format_names(names, most=5) or "at least one volume")
        return tuple(found)

    def _assumed_size(self, own: Membership, older: Sequence[RunMember]) -> int:
        """Estimate a run's size from earlier runs, since 0.4.0 and older may not record it. Return 0 if recorded."""
        if own.size or own.server_volumes:
            return 0
        kind = own.policy, bool(own.group)
        similar = [each for each in older if (each.membership.policy, bool(each.membership.group)) == kind]
        recorded = next((each.membership.size for each in similar if each.membership.size and own.set_size), 0)
        return recorded or len({one.key.volume_id for each in similar[:1] for one in self._find_members(each)})

    def _find_members(self, backup: RunMember) -> list[RunMember]:
        own = backup.membership
        if (run := (own.unit, own.server_volumes)) not in self._runs:
            found, keys, count = [backup], self._nearest_keys(backup), 2
            while not ((own.size or own.server_volumes) and own.is_complete(each.membership for each in found)):
                if not (batch := [*islice(keys, count := min(2 * count, 128))]):
                    break
                self._reads += len(batch)
                found += (each for each in self.read_usable(batch) if own.is_completed_by(each.membership))
            self._runs[run] = found
        return self._runs[run]

    def _nearest_keys(self, backup: RunMember) -> Iterator[PointKey]:
        own, began = backup.membership, min(begun_at(backup.key.backup_id), _LATEST)
        first, last = first_id(began - _MAX_RUN_DURATION), first_id(began + _MAX_RUN_DURATION)
        keys = [
            PointKey(*volume.key(position))
            for volume_id, volume in self.list_site(backup.key.site).volumes.items()
            if volume_id != own.volume_id and (not own.server_volumes or volume_id in own.server_volumes)
            for position in range(volume.ids.before(first), volume.ids.before(last))
        ]
        yield from sorted(keys, key=lambda key: abs(begun_at(key.backup_id) - began))[: _MAX_NEIGHBORS + own.size]
