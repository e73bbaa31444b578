"""Divides the backups of a run into sets, whose members take their snapshots together (backup/set_rules.py).

All sets of a run begin at once. If the quota is too small for that, they begin one after the other. So each server, and
each group of PVCs that share a Pod, is a set of its own, and no other volume can tear it. Hooks run once for each set,
so with them there are as few sets as possible.
"""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime

from cinderbank.api.volume_backup import BackupSet
from cinderbank.api.volume_backup_policy import VolumeSelector
from cinderbank.backup.server_metadata import ServerRun
from cinderbank.backup.sets import MAX_SET_MEMBERS
from cinderbank.facts import ServerFacts, VolumeId
from cinderbank.kube.objects import Key
from cinderbank.policy.pod_groups import PodGroups, join_overlapping, volumes_by_group
from cinderbank.policy.volume_selection import Selection, child_name, run_label, selection_digest, trigger_digest


def divide_into_sets(
    volumes: Sequence[VolumeId], servers: Iterable[ServerFacts], *, has_hooks: bool, pod_groups: PodGroups | None = None
) -> list[list[VolumeId]]:
    """Return the volumes of each set. Only a group with more than `MAX_SET_MEMBERS` volumes is split."""
    group_of = {volume_id: each.name for volume_id, each in (pod_groups or {}).items()}
    group_of |= {volume_id: each.id for each in reversed([*servers]) for volume_id in each.volume_ids}
    groups: dict[str, list[VolumeId]] = {}
    for volume_id in volumes:
        groups.setdefault(group_of.get(volume_id, volume_id), []).append(volume_id)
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
    volumes: Sequence[VolumeId], servers: Iterable[ServerFacts], *, has_hooks: bool, pod_groups: PodGroups | None = None
) -> list[Sequence[VolumeId]]:
    """Group the volumes that need each other: all if there are hooks, else those that share a server or a Pod."""
    if has_hooks:
        return [list(volumes)]
    of_servers = [each.volume_ids for each in servers]
    return join_overlapping(volumes, [*of_servers, *volumes_by_group(pod_groups or {})])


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


def describe_server_run(policy: Key, selector: VolumeSelector, selection: Selection, run_at: datetime) -> ServerRun:
    """Describe the run for the set of one of its servers. A server counts unless the user has left it without a disk."""
    count = len(selection.unreachable_servers)
    for server in selection.servers:
        has_selected_disk = not selection.excluded.issuperset(server.volume_ids)
        if has_selected_disk or (server.name or server.id) in selection.root_disks_left_out:
            count += 1
    criteria = selector.model_dump(mode="json", by_alias=True, exclude_defaults=True, include={"servers", "exclude"})
    owner = trigger_digest(f"{policy.namespace}/{policy.name}")[:8]
    return ServerRun(
        selection=selection_digest(selection.servers[0].project_id, criteria),
        id=f"{run_label(run_at)}-{owner}",
        server_count=count,
    )
