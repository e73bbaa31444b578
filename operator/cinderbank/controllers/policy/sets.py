"""Divides the backups of a run into sets, whose members take their snapshots together (backup/set_rules.py).

All sets of a run begin at once. If the quota is too small for that, they begin one after the other. So each server is a
set of its own, unless there are hooks: they run once for each set, so there are as few sets as possible.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime

from cinderbank.api.volume_backup import BackupSet
from cinderbank.backup.sets import MAX_SET_MEMBERS
from cinderbank.facts import ServerFacts, VolumeId
from cinderbank.policy.volume_selection import child_name


def divide_into_sets(
    volumes: Sequence[VolumeId], servers: Iterable[ServerFacts], *, has_hooks: bool
) -> list[list[VolumeId]]:
    """Return the volumes of each set. Only a server with more than `MAX_SET_MEMBERS` volumes is split."""
    server_of = {volume_id: each.id for each in reversed([*servers]) for volume_id in each.volume_ids}
    groups: dict[str, list[VolumeId]] = {}
    for volume_id in volumes:
        groups.setdefault(server_of.get(volume_id, volume_id), []).append(volume_id)
    dedicated: list[list[VolumeId]] = []
    shared: list[list[VolumeId]] = []
    for group in groups.values():
        if len(group) > (MAX_SET_MEMBERS if has_hooks else 1):
            dedicated += [group[first : first + MAX_SET_MEMBERS] for first in range(0, len(group), MAX_SET_MEMBERS)]
        elif shared and len(shared[-1]) + len(group) <= MAX_SET_MEMBERS:
            shared[-1] += group
        else:
            shared.append(group)
    return dedicated + shared


def group_dependent_volumes(
    volumes: Sequence[VolumeId], servers: Iterable[ServerFacts], *, has_hooks: bool
) -> list[list[VolumeId]]:
    """Group the volumes that need each other: all if there are hooks, else those of servers that share a volume."""
    if has_hooks:
        return [list(volumes)]
    unit_of = {each: [each] for each in volumes}
    for server in servers:
        joined = sorted({member for each in server.volume_ids for member in unit_of.get(each, ())})
        unit_of |= dict.fromkeys(joined, joined)
    return [unit for each, unit in unit_of.items() if each == unit[0]]


def build_set_specs(
    policy: str,
    run_at: datetime,
    divided: Sequence[Sequence[VolumeId]],
    left_out: Collection[VolumeId],
    units: Sequence[Sequence[VolumeId]] = (),
) -> dict[VolumeId, BackupSet | None]:
    """Return spec.set for each volume, ordered by set. `units` are the consistency groups of the whole selection. A set
    is partial unless it has all volumes of its group; all independent volumes count as one group here. The only volume
    of a run gets no set, unless it needs others."""
    sizes = {each: len(unit) for unit in units if len(unit) > 1 for each in unit}
    singles = sum(len(unit) == 1 for unit in units)
    specs: dict[VolumeId, BackupSet | None] = {}
    for volumes in divided:
        if members := [each for each in volumes if each not in left_out]:
            partial = len(members) < max(len(volumes), *(sizes.get(each, singles) for each in members))
            name = child_name(policy, volumes[0], run_at)
            specs |= dict.fromkeys(members, BackupSet(name=name, size=len(members), partial=partial or None))
    return specs if len(specs) > 1 or specs.keys() & sizes else dict.fromkeys(specs)
