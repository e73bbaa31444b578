"""Chooses the backups to restore together, or for a standby, by the rules in docs/reference/runs.md. Pure functions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import Enum, auto

from cinderbank.errors import format_names
from cinderbank.facts import RunBackup

RUNS_DIFFER = "BackupsOfDifferentRuns"
MAX_RUNS_BACK = 2
GROUP_LIFETIME = timedelta(hours=36)
"""A volume leaves its group if only another policy has backed it up for this long, so that an old set holds nothing back."""

Histories = Mapping[str, Sequence[RunBackup]]
"""The usable backups of each requested volume, newest first. The key is the name that messages use."""


class RunChoiceMode(Enum):
    GROUPS = auto()
    """Each consistency group gets its newest complete run, and every other volume its newest backup."""
    SAME_RUN = auto()
    """The other volumes also go back to a complete run, if it is recent."""
    ONE_RUN = auto()
    """All volumes get the newest run that has a backup of each."""
    MIXED = auto()
    """Every volume gets its newest backup."""


@dataclass(frozen=True, slots=True)
class HeldBackVolumes:
    """Volumes that do not get the newest run. They have no backup in the choice if no run is complete."""

    names: Sequence[str]
    message: str
    needs_consent: bool


@dataclass(slots=True)
class RunChoice:
    backups: dict[str, RunBackup]
    groups: list[Sequence[str]] = field(default_factory=list)
    """The volumes that were chosen together because they need each other."""
    held_back: list[HeldBackVolumes] = field(default_factory=list)
    related: list[Sequence[str]] = field(default_factory=list)
    """The volumes that share a policy, a run or a group. A plan mixes runs if their backups are of different ones."""


def choose_backups(histories: Histories, mode: RunChoiceMode = RunChoiceMode.GROUPS) -> RunChoice:
    """Choose a backup for each volume according to `mode`. Every history must have at least one backup."""
    choice = RunChoice({name: history[0] for name, history in histories.items()})
    groups = _current_groups(histories)
    if mode is RunChoiceMode.ONE_RUN:
        _fall_back_to_run(choice, histories, _common_run(histories, lambda _: True), is_limited=False)
    elif mode is not RunChoiceMode.MIXED:
        for names in _connected_names(groups):
            _choose_for_group(choice, {name: histories[name] for name in names})
    if mode is RunChoiceMode.SAME_RUN:
        _choose_same_run(choice, {name: history for name, history in histories.items() if not groups[name]})
    runs = {each.run_key for each in choice.backups.values()}
    links: dict[str, set[Hashable]] = {
        name: {*groups[name], backup.policy or backup.run_key, *runs.intersection(it.run_key for it in histories[name])}
        for name, backup in choice.backups.items()
    }
    choice.related = [*_connected_names(links)]
    return choice


def _current_groups(histories: Histories) -> dict[str, set[Hashable]]:
    last_complete = {(each.site, each.group): each for each in _complete_backups(histories)}
    found: dict[str, set[Hashable]] = {name: set() for name in histories}
    for name, history in histories.items():
        for position, backup in enumerate(history):
            last = last_complete.get((backup.site, backup.group), backup)
            is_removed = last.snapshot_at > backup.snapshot_at and backup.volume_id not in last.members
            if backup.group and not is_removed and not any(_ends_group(each, backup) for each in history[:position]):
                found[name].add((backup.site, backup.group))
    return found


def _ends_group(newer: RunBackup, older: RunBackup) -> bool:
    """Return True if the newer backup of a volume shows that the group of the older one no longer applies."""
    if newer.group and not newer.is_complete:
        return False
    if not newer.policy:
        return bool(newer.group) and not older.policy
    is_outdated = newer.snapshot_at - older.snapshot_at > GROUP_LIFETIME or newer.volume_id != older.volume_id
    return is_outdated or newer.policy == older.policy


def _choose_for_group(choice: RunChoice, group: Histories) -> None:
    complete = {(each.run_key, each.group): each for each in _complete_backups(group) if each.group}
    formed_at = min(each.snapshot_at for history in group.values() for each in history if each.group)

    def is_usable(backup: RunBackup) -> bool:
        if backup.group:
            return (backup.run_key, backup.group) in complete
        if backup.snapshot_at > formed_at:
            return not backup.missing
        # If the group's first run is incomplete, some members are unknown. Only a complete run can have them all.
        return backup.is_complete and backup.run != backup.backup_id

    if complete and not _common_run(group, is_usable):
        # A volume that has joined since the last complete run does not take that run from the others. A restored one may
        # instead have replaced a member, as after a failback, and the run is then outdated.
        last = max(complete.values(), key=lambda each: each.snapshot_at)
        has_all = {each.volume_id for history in group.values() for each in history}.issuperset(last.members)
        joined = {
            name: history
            for name, history in group.items()
            if has_all or not history[0].is_restored
            if not any(each.group and (is_usable(each) or each.volume_id in last.members) for each in history)
        }
        _fall_back_to_run(choice, joined, {}, group=group)
        group = {name: history for name, history in group.items() if name not in joined}
    _fall_back_to_run(choice, group, _common_run(group, is_usable))
    choice.groups.append([*group])


def _choose_same_run(choice: RunChoice, histories: Histories) -> None:
    last_complete = {(each.site, each.policy): each for each in _complete_backups(histories) if each.policy}
    runs: dict[Hashable, dict[str, RunBackup]] = defaultdict(dict)
    for name, history in histories.items():
        backup = next((each for each in history if each.is_complete), None)
        # If the policy has a later complete run, it no longer selects this volume.
        if backup and last_complete.get((backup.site, backup.policy), backup).original_run == backup.original_run:
            runs[backup.site, backup.policy, backup.original_run][name] = backup
    for run in runs.values():
        if _count_runs_back(histories, run) <= MAX_RUNS_BACK:
            _fall_back_to_run(choice, {name: histories[name] for name in run}, run)


def _common_run(histories: Histories, is_usable: Callable[[RunBackup], bool]) -> dict[str, RunBackup]:
    runs: dict[Hashable, dict[str, RunBackup]] = defaultdict(dict)
    for name, history in histories.items():
        for backup in filter(is_usable, history):
            runs[backup.run_key].setdefault(name, backup)
    return next((run for run in runs.values() if len(run) == len(histories)), {})


def _fall_back_to_run(
    choice: RunChoice,
    histories: Histories,
    run: Mapping[str, RunBackup],
    *,
    is_limited: bool = True,
    group: Histories | None = None,
) -> None:
    """Assign the backups of `run` to these volumes in `choice`, or none if `run` is empty, and record why."""
    if not (skipped := [history[0] for name, history in histories.items() if history[0] != run.get(name)]):
        return
    newest, names = max(skipped, key=lambda each: each.snapshot_at), [*histories]
    absent = [name for name, own in (group or histories).items() if all(it.run_key != newest.run_key for it in own)]
    missing = newest.missing if newest.missing and not absent else format_names(absent) or "at least one volume"
    cause = f"the newest, of {format_time(newest.snapshot_at)}, is skipped because it has no usable backup of {missing}"
    if not run:
        choice.backups = {name: each for name, each in choice.backups.items() if name not in histories}
        choice.held_back.append(
            HeldBackVolumes(names, f"no complete run of {format_names(names)} was found; {cause}", True)
        )
        return
    count, distance = len(_newer_runs(histories, run)), _count_runs_back(histories, run)
    message = (
        f"the last complete run of {format_names(names)} is of {format_time(last_snapshot_at(run.values()))}"
        f"{f', {distance} runs back' * (distance > count)}. The bank has {count} newer run{'s' * (count > 1)}; {cause}"
    )
    choice.backups |= run
    choice.held_back.append(HeldBackVolumes(names, message, is_limited and distance > MAX_RUNS_BACK))


def _newer_runs(histories: Histories, run: Mapping[str, RunBackup]) -> dict[Hashable, RunBackup]:
    newer = (each for name, backup in run.items() for each in histories[name][: histories[name].index(backup)])
    return {(each.site, each.policy, each.original_run): each for each in newer}


def _count_runs_back(histories: Histories, run: Mapping[str, RunBackup]) -> int:
    """Count the runs that are newer than `run`. Run numbers also reveal those that retention has deleted."""
    newer, own = _newer_runs(histories, run).values(), next(iter(run.values()))
    numbers = (each.number - own.number for each in newer if (each.site, each.policy) == (own.site, own.policy))
    return max([len(newer), *numbers])


def _complete_backups(histories: Histories) -> list[RunBackup]:
    return sorted((it for each in histories.values() for it in each if it.is_complete), key=lambda it: it.snapshot_at)


def _connected_names(links: Mapping[str, set[Hashable]]) -> Iterator[list[str]]:
    """Yield the names that share a link, directly or through others. Names without links are left out."""
    names_of: dict[Hashable, list[str]] = defaultdict(list)
    for name, own in links.items():
        for link in own:
            names_of[link].append(name)
    while names_of:
        found = names_of.pop(next(iter(names_of)))
        for name in found:
            found += (other for link in links[name] for other in names_of.pop(link, ()))
        yield sorted(set(found))


def describe_mixed_runs(backups: Mapping[str, RunBackup]) -> str:
    runs: dict[Hashable, list[str]] = defaultdict(list)
    for name in sorted(backups, key=lambda name: backups[name].snapshot_at):
        runs[backups[name].run_key].append(name)
    listed = [f"{format_names(names)} of {format_time(backups[names[0]].snapshot_at)}" for names in runs.values()]
    text = (
        f"the backups are from different runs, and may not be consistent with each other: {format_names(listed, '; ')}"
    )
    return text if len(runs) > 1 else ""


def last_snapshot_at(backups: Iterable[RunBackup]) -> datetime:
    return max(each.snapshot_at for each in backups)


def format_time(moment: datetime) -> str:
    return f"{moment:%Y-%m-%dT%H:%M:%S}Z"
