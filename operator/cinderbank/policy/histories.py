"""The histories in which retention looks at the backups of a policy. Pure functions.

The rules are applied to each history, and a backup stays if they keep it in any. So no history takes a backup away.

| history | without it |
|---|---|
| all backups, with the times that their objects record | a wrong guess about which clock was right could delete the newest backup |
| all backups, with the times that `policy.clock_jumps` finds plausible | a backup with a false date would displace later ones |
| of each of these, the scheduled backups alone | a triggered run would displace the scheduled backup of its day |
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from datetime import datetime

from cinderbank.facts import VolumeId
from cinderbank.policy.clock_jumps import is_in_future
from cinderbank.policy.consistency_groups import Lineages, newest_group_members
from cinderbank.policy.volume_selection import PolicyBackup


def histories_of(children: Iterable[PolicyBackup]) -> list[Sequence[PolicyBackup]]:
    """Return the histories that differ from each other. A backup has the same name in all of them."""
    backups = list(children)
    complete = [[each.as_recorded for each in backups]]
    if any(map(_is_misdated, backups)):
        complete.append(_with_runs_in_order(backups))
    histories: list[Sequence[PolicyBackup]] = [*complete]
    for history in complete:
        if any(each.is_unscheduled for each in history):
            histories.append(only_scheduled(history))
    return histories


def _is_misdated(child: PolicyBackup) -> bool:
    return is_in_future(child.run_at, child.point_at) or child.point_at != child.as_recorded.point_at


def _with_runs_in_order(backups: Sequence[PolicyBackup]) -> list[PolicyBackup]:
    """Give each misdated run the time of its first backup, because groups are ranked by the time of their run. Such a
    run came outside the schedule, whatever its date says."""
    misdated = {each.run_at for each in backups if _is_misdated(each)}
    times: dict[datetime, list[datetime]] = defaultdict(list)
    for child in backups:
        times[child.run_at].append(child.began_at)
    real_time = {run_at: min(times[run_at]) for run_at in misdated}

    def moved(child: PolicyBackup) -> PolicyBackup:
        if misdated.isdisjoint((child.run_at, child.first_run_at)):
            return child
        attempt = child.attempt and replace(child.attempt, run_at=real_time.get(child.first_run_at, child.first_run_at))
        return replace(child, run_at=real_time.get(child.run_at, child.run_at), attempt=attempt, is_unscheduled=True)

    return [moved(each) for each in backups]


def only_scheduled(backups: Sequence[PolicyBackup]) -> list[PolicyBackup]:
    # Version 0.6.0 and earlier labeled only the first attempt of a triggered run.
    unscheduled_runs = {each.run_at for each in backups if each.is_unscheduled}
    return [each for each in backups if not each.is_unscheduled and each.first_run_at not in unscheduled_runs]


def newest_in_groups(
    children: Iterable[PolicyBackup], lineages: Lineages, volumes: Collection[VolumeId]
) -> list[PolicyBackup]:
    """Return the backups in the newest complete groups of `volumes`, in any history. Older groups are deleted on the
    strength of these."""
    by_name = {each.name: each for each in children}
    names: set[str] = set()
    for history in histories_of(by_name.values()):
        names.update(each.name for each in newest_group_members(history, lineages, volumes))
    return [by_name[name] for name in sorted(names)]
