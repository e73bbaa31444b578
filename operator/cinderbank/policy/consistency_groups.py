"""Finds the backups of a policy that are restored together, and which of these groups are complete. Pure functions.

| kind | group | a backup that is in no such group |
|---|---|---|
| `SERVER` | the volumes of one server in one run | is complete alone |
| `HOOKS` | a run with hooks, even if it is split into several sets | is complete alone |
| `SET` | the backups with one spec.set | is complete alone |
| `RUN` | all backups of a run | |
| `CONSISTENT` | one backup whose hooks held | counts if it has no hooks |
| `FROZEN` | a run whose hooks held for all its backups at once | counts if it has no hooks |
| `RESTORE` | the backups that a restore treats as a complete run (`bank.catalog.membership`) | |

Groups are ranked for each volume, not by their members. So a group is replaced as soon as each of its volumes has a newer
one, also after the selection, the server or the hooks have changed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import IntEnum, auto

from cinderbank.bank.catalog.membership import Membership
from cinderbank.facts import VolumeId
from cinderbank.policy.volume_selection import Child, ChildState, newest_good_backups

Lineages = Mapping[VolumeId, VolumeId]
"""Maps a volume to the volume whose history includes its backups: itself, or the restored volume that replaced it.
Only the volumes in the mapping count."""


class GroupKind(IntEnum):
    SERVER = auto()
    HOOKS = auto()
    FROZEN = auto()
    CONSISTENT = auto()
    SET = auto()
    RUN = auto()
    RESTORE = auto()


INTERDEPENDENT_KINDS = (GroupKind.SERVER, GroupKind.HOOKS)
"""The members of these groups are of little use without each other."""


@dataclass(frozen=True, slots=True, eq=False)
class ConsistencyGroup:
    """Good backups of one run, of which none is missing."""

    kind: GroupKind
    members: Sequence[Child]
    head: Child
    """The representative for retention: a member with a hold if there is one, else the one with the last snapshot."""


def complete_groups(children: Iterable[Child], lines: Lineages) -> list[ConsistencyGroup]:
    """Return the complete groups of every kind that occurs, the newest run first."""
    runs: dict[datetime, list[Child]] = defaultdict(list)
    for child in children:
        runs[child.run_at].append(child)
    groups: list[ConsistencyGroup] = []
    kinds = _applicable_kinds([child for run in runs.values() for child in run])
    expected: set[VolumeId] = set()  # only an earlier run shows that a run has skipped a volume
    for _, run in sorted(runs.items()):
        present = {lines[each.volume_id] for each in run if each.volume_id in lines}
        expected |= present
        for kind, members in _groups_of_run(run, has_skipped=len(present) < len(expected)):
            if kind in kinds:
                groups.append(_make_group(kind, members))
    groups += _restorable_runs(child for _, run in sorted(runs.items()) for child in run)
    return sorted(groups, key=lambda each: each.head.run_at)[::-1]


def _make_group(kind: GroupKind, members: Sequence[Child]) -> ConsistencyGroup:
    return ConsistencyGroup(kind, members, max(members, key=lambda each: (each.hold, each.point_at, each.name)))


def _restorable_runs(children: Iterable[Child]) -> Iterator[ConsistencyGroup]:
    """Yield the runs that a restore treats as complete. Other kinds cover servers and runs without a recorded size."""
    units: dict[object, dict[Membership, Child]] = defaultdict(dict)
    for each in children:
        if each.state is ChildState.GOOD and each.run_size:
            group = "policy" if each.has_hooks or each.has_volume_group else ""
            member = Membership(each.volume_id, str(each.run_at), str(each.first_run_at), group, each.run_size)
            units[member.unit][member] = each
            if each.stand_in is not None:  # it belongs to the whole run, and also to the group of the team's policy
                member = replace(member, group=f"policy/{each.stand_in.policy}", group_size=each.stand_in.size)
                units[member.unit][member] = each
    for unit in units.values():
        if next(iter(unit)).is_complete(unit):
            yield _make_group(GroupKind.RESTORE, [*{each.volume_id: each for each in unit.values()}.values()])


def _applicable_kinds(children: Sequence[Child]) -> set[GroupKind]:
    found = {GroupKind.SET, GroupKind.RUN}
    if any(each.server_volumes for each in children):
        found.add(GroupKind.SERVER)
    if any(each.has_hooks for each in children):
        found |= {GroupKind.HOOKS, GroupKind.FROZEN, GroupKind.CONSISTENT}
    return found


def _groups_of_run(run: Sequence[Child], *, has_skipped: bool) -> Iterator[tuple[GroupKind, Sequence[Child]]]:
    good = {each.volume_id: each for each in run if each.state is ChildState.GOOD}
    sets: dict[str, list[Child]] = defaultdict(list)
    for child in good.values():
        sets[child.set_name or child.name].append(child)
        if not child.server_volumes:
            yield GroupKind.SERVER, (child,)
        if not child.has_hooks:
            yield from ((kind, (child,)) for kind in (GroupKind.HOOKS, GroupKind.FROZEN))
        if child.is_consistent or not child.has_hooks:
            yield GroupKind.CONSISTENT, (child,)
    for volumes in dict.fromkeys(each.server_volumes for each in good.values()):
        if volumes and all(each in good for each in volumes):
            yield GroupKind.SERVER, [good[each] for each in volumes]
    full_sets = [members for members in sets.values() if len(members) >= max(each.set_size for each in members)]
    yield from ((GroupKind.SET, members) for members in full_sets)
    if not has_skipped and sum(map(len, full_sets)) == len(run):
        yield GroupKind.RUN, run
        if any(each.has_hooks for each in run):
            yield GroupKind.HOOKS, run
        if all(each.is_consistent and not each.is_apart for each in run):
            yield GroupKind.FROZEN, run


def group_histories(
    groups: Iterable[ConsistencyGroup], lines: Lineages
) -> dict[tuple[GroupKind, VolumeId], list[ConsistencyGroup]]:
    """Return the groups of each kind and lineage (`lines`): one per run, in the given order."""
    found: dict[tuple[GroupKind, VolumeId], list[ConsistencyGroup]] = defaultdict(list)
    for group in groups:
        for member in group.members:
            if member.volume_id in lines:
                history = found[group.kind, lines[member.volume_id]]
                if not history or history[-1].head.run_at != member.run_at:
                    history.append(group)
    return found


def server_histories(groups: Iterable[ConsistencyGroup], lines: Lineages) -> list[list[ConsistencyGroup]]:
    """Return the groups of each server, one per run, in the given order. A group is omitted only when restored volumes
    have replaced all its volumes in their lineages (`lines`), not when another server has the volumes."""
    found: dict[str, dict[datetime, ConsistencyGroup]] = defaultdict(dict)
    for group in groups:
        is_replaced = all(lines.get(each.volume_id, each.volume_id) != each.volume_id for each in group.members)
        if group.kind is GroupKind.SERVER and not is_replaced:
            for server_id in {each.server_id for each in group.members} - {""}:
                found[server_id].setdefault(group.head.run_at, group)
    return [list(runs.values()) for runs in found.values()]


def newest_group_members(children: Iterable[Child], lines: Lineages, volumes: Collection[VolumeId]) -> list[Child]:
    """Return the backups in the newest complete groups of `volumes`. Retention relies on them to delete older ones."""
    wanted = {lines.get(each) for each in volumes}
    found = group_histories(complete_groups(children, lines), lines)
    newest = dict.fromkeys(history[0] for (_, lineage), history in found.items() if lineage in wanted)
    return list({each.name: each for group in newest for each in group.members}.values())


def recovery_points(children: Iterable[Child], lines: Lineages) -> dict[VolumeId, Child]:
    """Return each volume's newest good backup whose server group and hook group are complete."""
    backups = list(children)
    complete: dict[GroupKind, set[str]] = {
        kind: set() for kind in _applicable_kinds(backups) if kind in INTERDEPENDENT_KINDS
    }
    for group in complete_groups(backups, lines) if complete else ():
        if group.kind in complete:
            complete[group.kind].update(each.name for each in group.members)
    return newest_good_backups(each for each in backups if all(each.name in names for names in complete.values()))
