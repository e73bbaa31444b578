"""Finds the backups of a policy that are restored together, and which of these groups are complete. Pure functions.

`runs.is_complete` decides about every group: each expected volume must have a good backup in it. The kinds differ
only in the part of a run that they cover, because each serves another restore. An *attempt* is the backups with one
`run_at`: a scheduled run, or one repeat of its failed backups.

| kind | covers | expected volumes | any other good backup |
|---|---|---|---|
| `SERVER` | one server in one attempt | `server_volumes` | is a group alone if it has no server |
| `POD` | the PVCs that share a Pod, in one attempt | `pod_group.size` | is a group alone if it has no such group |
| `SET` | one spec.set | `set_size` | is a group alone if it has no set |
| `RESTORE` | a run or a stand-in group as a restore sees it | `run_size`, `stand_in.size` | |
| `STAND_IN` | a team's group in one attempt of a default policy | `stand_in.size` | is a group alone if it is no stand-in |
| `RUN` | one attempt, as the policy's objects show it | see `_is_complete_attempt` | |
| `HOOKS` | a `RUN` with hooks | the same | is a group alone if it has no hooks |
| `FROZEN` | a `RUN` whose hooks held for all backups at once | the same | is a group alone if it has no hooks |
| `CONSISTENT` | one backup whose hooks held | its own | is a group alone if it has no hooks |
| `TOGETHER` | volumes that need each other, if their snapshots were taken together | as in their other group | is a group alone if it needs no other |

The last column lets a volume's new backups replace its old groups after it has left its server or Pod, or the hooks were
removed. Groups are ranked for each volume, not by their members. So a group is replaced as soon as each of its volumes has a
newer one, also after the selection, the server or the hooks have changed.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import IntEnum, auto
from functools import lru_cache
from itertools import groupby

from cinderbank.bank.catalog.runs import ExpectedVolumes, Run, is_complete
from cinderbank.facts import VolumeId
from cinderbank.lineage import SET_TAG, is_root_disk_id, run_from_tags
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, newest_good_backups

Lineages = Mapping[VolumeId, VolumeId]
"""Maps a volume to the volume whose history includes its backups: itself, or the restored volume that replaced it.
Other volumes can complete a group, but no group is kept for their sake."""


class GroupKind(IntEnum):
    SERVER = auto()
    HOOKS = auto()
    FROZEN = auto()
    CONSISTENT = auto()
    SET = auto()
    RUN = auto()
    RESTORE = auto()
    STAND_IN = auto()
    POD = auto()
    TOGETHER = auto()


INTERDEPENDENT_KINDS = (GroupKind.SERVER, GroupKind.POD, GroupKind.HOOKS)
"""The members of these groups are of little use without each other."""


@dataclass(frozen=True, slots=True, eq=False)
class ConsistencyGroup:
    """Good backups of one run, of which none is missing."""

    kind: GroupKind
    members: Sequence[PolicyBackup]
    head: PolicyBackup
    """The representative for retention: a member with a hold if there is one, else the one with the last snapshot."""


def complete_groups(children: Iterable[PolicyBackup], lineages: Lineages) -> list[ConsistencyGroup]:
    """Return the complete groups of every kind that occurs, the newest run first."""
    backups = sorted(children, key=lambda each: each.run_at)
    kinds = _applicable_kinds(backups)
    groups: list[ConsistencyGroup] = []
    lineages_so_far: set[VolumeId] = set()
    for _, with_same_time in groupby(backups, key=lambda each: each.run_at):
        attempt = list(with_same_time)
        lineages_so_far |= _lineages_of(attempt, lineages)
        good = {each.volume_id: each for each in attempt if each.state is PolicyBackupState.GOOD}
        sets = _complete_sets(good.values())
        groups += _groups_of_one_backup(good.values(), kinds)
        groups += _complete_servers(good)
        groups += _complete_pods(good.values())
        groups += sets
        if _is_complete_attempt(attempt, sets, lineages_so_far, lineages):
            groups += _groups_of_complete_attempt(attempt, kinds)
    groups += _restorable_runs(backups)
    if GroupKind.TOGETHER in kinds:
        groups += [replace(each, kind=GroupKind.TOGETHER) for each in groups if _is_taken_together(each)]
    groups.sort(key=lambda each: each.head.run_at)
    groups.reverse()
    return groups


def _applicable_kinds(children: Sequence[PolicyBackup]) -> set[GroupKind]:
    """Leave out the kinds in which every backup would be a group alone."""
    found = {GroupKind.SET, GroupKind.RUN}
    if any(each.server_volumes for each in children):
        found.add(GroupKind.SERVER)
    if any(each.has_hooks for each in children):
        found |= {GroupKind.HOOKS, GroupKind.FROZEN, GroupKind.CONSISTENT}
    if any(each.stand_in for each in children):
        found.add(GroupKind.STAND_IN)
    if any(each.pod_group for each in children):
        found.add(GroupKind.POD)
    if any(_kinds_that_bind(each) for each in children):
        found.add(GroupKind.TOGETHER)
    return found


def _kinds_that_bind(child: PolicyBackup) -> list[GroupKind]:
    """Return the kinds of the groups whose other volumes this backup needs."""
    applies = {
        GroupKind.SERVER: bool(child.server_volumes),
        GroupKind.POD: child.pod_group is not None,
        GroupKind.HOOKS: child.has_hooks,
        GroupKind.STAND_IN: child.stand_in is not None,
        GroupKind.RUN: child.has_volume_group,
        GroupKind.SET: _is_manual_set(child.set_name),
    }
    return [kind for kind, is_bound in applies.items() if is_bound]


@lru_cache(maxsize=4096)
def _is_manual_set(name: str) -> bool:
    run = run_from_tags({SET_TAG: name})
    return run is not None and not run.is_of_policy


def _is_taken_together(group: ConsistencyGroup) -> bool:
    """Return True if the members need each other, and their snapshots are only moments apart. A root disk is always
    copied later, so it says nothing about the others."""
    snapshots = [each for each in group.members if not is_root_disk_id(each.volume_id)]
    if len(snapshots) > 1 and any(each.is_apart for each in snapshots):
        return False
    return group.kind in _kinds_that_bind(group.head)


def _groups_of_one_backup(
    good: Iterable[PolicyBackup], applicable: Collection[GroupKind]
) -> Iterator[ConsistencyGroup]:
    for child in good:
        kinds = []
        if not child.server_volumes:
            kinds.append(GroupKind.SERVER)
        if not child.pod_group:
            kinds.append(GroupKind.POD)
        if not _kinds_that_bind(child):
            kinds.append(GroupKind.TOGETHER)
        if not child.stand_in:
            kinds.append(GroupKind.STAND_IN)
        if not child.has_hooks:
            kinds += [GroupKind.HOOKS, GroupKind.FROZEN]
        if child.is_consistent or not child.has_hooks:
            kinds.append(GroupKind.CONSISTENT)
        yield from (_make_group(kind, (child,)) for kind in kinds if kind in applicable)


def _complete_servers(good: Mapping[VolumeId, PolicyBackup]) -> Iterator[ConsistencyGroup]:
    servers = dict.fromkeys(each.server_volumes for each in good.values() if each.server_volumes)
    for volumes in servers:
        members = [good[each] for each in volumes if each in good]
        if is_complete(ExpectedVolumes(ids=volumes), _volumes_of(members)):
            yield _make_group(GroupKind.SERVER, members)


def _complete_pods(good: Iterable[PolicyBackup]) -> Iterator[ConsistencyGroup]:
    pods: dict[tuple[str, int], list[PolicyBackup]] = defaultdict(list)
    for child in good:
        if child.pod_group is not None:
            pods[child.pod_group.name, child.pod_group.size].append(child)
    for (_, size), members in pods.items():
        if is_complete(ExpectedVolumes(count=size), _volumes_of(members)):
            yield _make_group(GroupKind.POD, members)


def _complete_sets(good: Iterable[PolicyBackup]) -> list[ConsistencyGroup]:
    sets: dict[str, list[PolicyBackup]] = defaultdict(list)
    for child in good:
        sets[child.set_name or child.name].append(child)
    complete = []
    for members in sets.values():
        expected = ExpectedVolumes(count=max(each.set_size for each in members))
        if is_complete(expected, _volumes_of(members)):
            complete.append(_make_group(GroupKind.SET, members))
    return complete


def _is_complete_attempt(
    attempt: Sequence[PolicyBackup],
    sets: Iterable[ConsistencyGroup],
    lineages_so_far: Collection[VolumeId],
    lineages: Lineages,
) -> bool:
    """Return True if each backup of the attempt is in a complete set, and so is good, and no volume was skipped.
    This does not use `run_size`, so it also covers the backups of version 0.4.0 and earlier."""
    usable: list[PolicyBackup] = []
    for each in sets:
        usable += each.members
    has_all_it_began = is_complete(ExpectedVolumes(count=len(attempt)), _volumes_of(usable))
    # A skipped volume has no object. Only its backup in an earlier attempt, in any state, shows that it is missing.
    has_skipped_none = is_complete(ExpectedVolumes(ids=lineages_so_far), _lineages_of(usable, lineages))
    return has_all_it_began and has_skipped_none


def _groups_of_complete_attempt(
    attempt: Sequence[PolicyBackup], applicable: Collection[GroupKind]
) -> list[ConsistencyGroup]:
    kinds = [GroupKind.RUN]
    if any(each.has_hooks for each in attempt):
        kinds.append(GroupKind.HOOKS)
    if all(each.is_consistent and not each.is_apart for each in attempt):
        kinds.append(GroupKind.FROZEN)
    return [_make_group(kind, attempt) for kind in kinds if kind in applicable]


def _restorable_runs(oldest_first: Iterable[PolicyBackup]) -> Iterator[ConsistencyGroup]:
    """Yield the runs that have good backups of `run_size` volumes. Repeats count towards their run, unless the policy
    has hooks or spec.group: then one attempt must have all. Without a recorded size, only the other kinds apply."""
    units: dict[Hashable, dict[tuple[str, Run], PolicyBackup]] = defaultdict(dict)
    for child in oldest_first:
        if child.state is PolicyBackupState.GOOD and child.run_size:
            for run in _runs_of(child):
                units[run.unit][child.volume_id, run] = child
    for unit in units.values():
        _, first = next(iter(unit))  # the members of a unit complete each other, so any of them can be asked
        if first.is_complete_with(unit):
            newest_of_volume = {each.volume_id: each for each in unit.values()}
            members = list(newest_of_volume.values())
            yield _make_group(GroupKind.RESTORE, members)
            if first.group_size:
                # A later run that only its repeats have completed is of no use to the team, and must not replace this.
                yield _make_group(GroupKind.STAND_IN, members)


def _runs_of(child: PolicyBackup) -> Iterator[Run]:
    group = "policy" if child.has_hooks or child.has_volume_group else ""
    in_run = Run(str(child.run_at), str(child.first_run_at), group=group, size=child.run_size)
    yield in_run
    if child.stand_in is not None:
        # It is also in the group of the team's policy, which needs `stand_in.size` such backups in one attempt.
        yield replace(in_run, group=f"policy/{child.stand_in.policy}", group_size=child.stand_in.size)


def _make_group(kind: GroupKind, members: Sequence[PolicyBackup]) -> ConsistencyGroup:
    head = max(members, key=lambda each: (each.hold, each.point_at, each.name))
    return ConsistencyGroup(kind, members, head)


def _volumes_of(backups: Iterable[PolicyBackup]) -> list[VolumeId]:
    return [each.volume_id for each in backups]


def _lineages_of(backups: Iterable[PolicyBackup], lineages: Lineages) -> set[VolumeId]:
    return {lineages[each.volume_id] for each in backups if each.volume_id in lineages}


def group_histories(
    groups: Iterable[ConsistencyGroup], lineages: Lineages
) -> dict[tuple[GroupKind, VolumeId], list[ConsistencyGroup]]:
    """Return the groups of each kind and lineage (`lineages`): one per attempt, in the given order."""
    found: dict[tuple[GroupKind, VolumeId], list[ConsistencyGroup]] = defaultdict(list)
    for group in groups:
        for member in group.members:
            if member.volume_id not in lineages:
                continue
            history = found[group.kind, lineages[member.volume_id]]
            # A multi-attach volume is in two groups of one run, which must count once for the keep rules.
            has_this_run = bool(history) and history[-1].head.run_at == member.run_at
            if not has_this_run:
                history.append(group)
    return found


def server_histories(groups: Iterable[ConsistencyGroup], lineages: Lineages) -> list[list[ConsistencyGroup]]:
    """Return the groups of each server, one per attempt, in the given order. A group is omitted only when restored volumes
    have replaced all its volumes in their lineages (`lineages`), not when another server has the volumes."""
    replaced = {volume_id for volume_id, lineage in lineages.items() if lineage != volume_id}
    found: dict[str, dict[datetime, ConsistencyGroup]] = defaultdict(dict)
    for group in groups:
        if group.kind is not GroupKind.SERVER or replaced.issuperset(_volumes_of(group.members)):
            continue
        for member in group.members:
            if member.server_id:
                found[member.server_id].setdefault(group.head.run_at, group)
    return [list(runs.values()) for runs in found.values()]


def newest_group_members(
    children: Iterable[PolicyBackup], lineages: Lineages, volumes: Collection[VolumeId]
) -> list[PolicyBackup]:
    """Return the backups in the newest complete groups of `volumes`. Retention relies on them to delete older ones."""
    wanted = {lineages.get(each) for each in volumes}
    histories = group_histories(complete_groups(children, lineages), lineages)
    newest = dict.fromkeys(history[0] for (_, lineage), history in histories.items() if lineage in wanted)
    members: dict[str, PolicyBackup] = {}
    for group in newest:
        members.update((each.name, each) for each in group.members)
    return list(members.values())


def recovery_points(children: Iterable[PolicyBackup], lineages: Lineages) -> dict[VolumeId, PolicyBackup]:
    """Return each volume's newest good backup whose groups of a server, of a Pod and of hooks are complete."""
    backups = list(children)
    kinds = _applicable_kinds(backups).intersection(INTERDEPENDENT_KINDS)
    groups = complete_groups(backups, lineages) if kinds else []
    for kind in kinds:
        in_complete_group = names_in_groups(groups, kind)
        backups = [each for each in backups if each.name in in_complete_group]
    return newest_good_backups(backups)


def names_in_groups(groups: Iterable[ConsistencyGroup], kind: GroupKind) -> set[str]:
    """Return the names of the backups that are in a group of this kind."""
    names: set[str] = set()
    for group in groups:
        if group.kind is kind:
            names.update(each.name for each in group.members)
    return names
