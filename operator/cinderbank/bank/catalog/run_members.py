"""Checks whether the runs of a volume's recent backups are complete. Pure, apart from what its caller hands it."""

from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import islice

from cinderbank.bank.catalog.backup import Backup, newest_first
from cinderbank.bank.catalog.run_choice import GROUP_LIFETIME, MAX_RUNS_BACK, Histories
from cinderbank.bank.catalog.runs import Run
from cinderbank.errors import format_names
from cinderbank.facts import MAX_HISTORY, MAX_LISTED_MEMBERS, PointKey

_MIN_HISTORY = 5
_MAX_READS = 10_000
"""After this many manifests, the search for a complete run goes no further back."""
_FIRST_BATCH_SIZE = 4
_MAX_BATCH_SIZE = 128


ReadUsable = Callable[[Sequence[PointKey]], Iterable[Backup]]
"""Leaves out backups that are deleted, damaged, unreadable or too new."""


def objective_ends_at(backup: Backup, newest: Backup) -> datetime | None:
    """Return until when a backup is known to meet the objective, if its bank has one. What the volume's `newest` backup
    records applies too, because an administrator may have shortened it."""
    if backup.objective is None:
        return None
    return backup.at + min(backup.objective, newest.objective or backup.objective)


class RunChecker(ABC):
    """Gives volume histories, and caches runs, so use it for one state of a bank. Raises what its callbacks raise."""

    def __init__(self, read_usable: ReadUsable, wanted_at: datetime | None = None) -> None:
        """`wanted_at` is the time of which the restore wants the data. Without it, nothing is compared with the objective."""
        self.read_usable = read_usable
        self.wanted_at = wanted_at
        self._runs: dict[object, list[Backup]] = {}
        self._reads = 0

    def history(self, keys: Iterable[PointKey]) -> tuple[Backup, ...]:
        """Return a volume's recent backups with the completeness of their runs. `keys` are the backups of the volume
        and its predecessors, newest first. They are consumed only as needed."""
        unread = islice(self._read_one_by_one(keys), MAX_HISTORY)
        recent = _take_recent(unread)
        self._reads = 0
        history = self._check_runs(recent)
        grouped = [each for each in history if each.run.group]
        if grouped and not any(each.run.is_complete for each in grouped):
            # Another member has been failing for a while. A group needs a complete run, however old.
            return self._check_runs([*recent, *unread])
        return history

    def possible_members(self, history: Sequence[Backup]) -> Iterator[Backup]:
        """Yield the backups that `history` has found in the runs of the volume's groups, back to the last complete one.
        If there is none, a member may be known only from an earlier run. Reads nothing more."""
        last_complete = next((each for each in history if each.run.group and each.run.is_complete), None)
        for backup in history:
            if backup.run.group or last_complete is None:
                yield from self._runs.get((backup.run.unit, backup.run.server_volumes), ())
            if backup is last_complete:
                return

    def _read_one_by_one(self, keys: Iterable[PointKey]) -> Iterator[Backup]:
        for key in keys:
            yield from self.read_usable([key])

    def _check_runs(self, backups: Sequence[Backup]) -> tuple[Backup, ...]:
        """Check the runs of one volume, newest first, until each of its groups has a complete one. The backups without
        a group count as one more group here."""
        history = [replace(each, meets_objective=self._meets_objective(each, newest=backups[0])) for each in backups]
        runs_seen: set[str] = set()
        complete_by_group: dict[str, list[Backup]] = {}
        incomplete_by_position: dict[int, list[Backup]] = {}
        for position, backup in enumerate(backups):
            own = backup.run
            runs_seen.add(own.original_id)
            if own.group in complete_by_group or not self._is_within_reach(own, runs_back=len(runs_seen) - 1):
                continue
            members = self._find_members(backup)
            assumed_size = self._assumed_size(own, older=backups[position + 1 :])
            if backup.is_run_complete_with(members, assumed_size):
                complete_by_group[own.group] = members
                history[position] = _as_complete(history[position], members)
            else:
                incomplete_by_position[position] = members
        # A run records only how many volumes it has. The names of the missing ones come from a complete run.
        newest_complete = next(iter(complete_by_group.values()), [])
        for position, members in incomplete_by_position.items():
            expected = complete_by_group.get(history[position].run.group, newest_complete)
            history[position] = _as_incomplete(history[position], members, expected)
        return tuple(history)

    def _meets_objective(self, backup: Backup, newest: Backup) -> bool | None:
        ends_at = objective_ends_at(backup, newest)
        return None if self.wanted_at is None or ends_at is None else self.wanted_at <= ends_at

    def _is_within_reach(self, own: Run, runs_back: int) -> bool:
        """Return True if this run is worth the reads. Only a consistency group ever goes further back."""
        return runs_back <= MAX_RUNS_BACK or (bool(own.group) and self._reads < _MAX_READS)

    def _assumed_size(self, own: Run, older: Sequence[Backup]) -> int:
        """Estimate a run's size from earlier runs, since 0.4.0 and older may not record it. Return 0 if recorded."""
        if own.knows_its_size:
            return 0
        of_same_policy = [each for each in older if each.run.policy == own.policy]
        similar = [each for each in of_same_policy if bool(each.run.group) == bool(own.group)]
        if not similar:
            return 0
        recorded_sizes = [each.run.size for each in similar if each.run.size]
        if own.set_size and recorded_sizes:
            return recorded_sizes[0]  # this set may be partial, and that one was the last to have the whole run
        return len({each.key.volume_id for each in self._find_members(similar[0])})

    def _find_members(self, backup: Backup) -> list[Backup]:
        run = backup.run.unit, backup.run.server_volumes
        if run not in self._runs:
            self._runs[run] = self._search_members(backup)
        return self._runs[run]

    def _search_members(self, backup: Backup) -> list[Backup]:
        """Read growing batches of neighbors, until the run is known to be complete or none is left."""
        own = backup.run
        members = [backup]
        neighbors = self._nearest_keys(backup)
        batch_size = _FIRST_BATCH_SIZE
        while not (own.knows_its_size and backup.is_run_complete_with(members)):
            batch = list(islice(neighbors, batch_size))
            if not batch:
                break
            self._reads += len(batch)
            members += [each for each in self.read_usable(batch) if own.is_completed_by(each.volume_id, each.run)]
            batch_size = min(2 * batch_size, _MAX_BATCH_SIZE)
        return members

    @abstractmethod
    def _nearest_keys(self, backup: Backup) -> Iterator[PointKey]:
        """Yield the backups of other volumes that may be of the same run, the likeliest first."""


class _KnownBackupsChecker(RunChecker):
    """Has all backups in memory, so it needs no listing to find the members of a run."""

    def __init__(self, backups: Sequence[Backup]) -> None:
        by_key = {each.key: each for each in backups}
        super().__init__(lambda keys: [by_key[each] for each in keys])
        self._by_run: dict[Hashable, list[PointKey]] = defaultdict(list)
        for each in backups:
            self._by_run[each.run.original_id].append(each.key)
            self._by_run[each.run.unit].append(each.key)

    def _nearest_keys(self, backup: Backup) -> Iterator[PointKey]:
        own = backup.run
        is_closed_group = own.group and not own.server_volumes
        return (key for key in self._by_run[own.unit if is_closed_group else own.original_id] if key != backup.key)


def histories_among(wanted: Mapping[str, Sequence[Backup]], backups: Sequence[Backup]) -> Histories:
    """Return the histories that a bank with only these `backups` would give. Each of `wanted` is newest first."""
    checker = _KnownBackupsChecker(backups)
    return {name: checker.history(each.key for each in own) for name, own in wanted.items()}


def _take_recent(backups: Iterator[Backup]) -> list[Backup]:
    """Consume enough backups to see every group that the volume may still be in. Return the newest first."""
    recent = []
    for each in backups:
        recent.append(each)
        if len(recent) >= _MIN_HISTORY and recent[0].at - each.at > GROUP_LIFETIME:
            break
    return newest_first(recent)


def _as_complete(backup: Backup, members: Iterable[Backup]) -> Backup:
    volumes = sorted(each.key.volume_id for each in members) if backup.run.group else []
    return replace(backup, run=replace(backup.run, is_complete=True, members=tuple(volumes[:MAX_LISTED_MEMBERS])))


def _as_incomplete(backup: Backup, members: Iterable[Backup], expected: Iterable[Backup]) -> Backup:
    names = {each.source_name for each in expected} - {each.source_name for each in members}
    missing = format_names(sorted(names), maximum=5) or "at least one volume"
    return replace(backup, run=replace(backup.run, missing=missing))
