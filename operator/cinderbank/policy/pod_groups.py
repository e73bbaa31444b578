"""Decides which PVCs of a policy form a consistency group because they share a Pod. Pure functions.

The Pods decide while they mount every PVC of a group. Otherwise the tag of the last backups does:

| since the last run | the group |
|---|---|
| a Pod mounts the PVCs, whatever its name | stays |
| no Pod mounts any of them | is inherited |
| all are mounted, but by different Pods | ends |
| some are mounted, and the others are idle | is inherited for one more complete run, and then ends |
| a PVC was deleted or deselected | continues without it, under a new name |

A PVC is known by NAMESPACE/NAME here, so a rollback or a restore, which gives it a new volume, changes nothing.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence

from cinderbank.facts import VolumeId
from cinderbank.lineage import POD_GROUP_TAG, PodGroup
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, last_by_volume

PodGroups = Mapping[VolumeId, PodGroup]
"""The group of each volume that has one."""


def decide_pod_groups(
    pvcs: Mapping[VolumeId, str],
    mounts: Collection[Collection[str]],
    own: Iterable[PolicyBackup],
    others: Iterable[PolicyBackup],
) -> PodGroups:
    """Return the groups of a new run. `pvcs` are those that may join one, and `mounts` has the PVCs of each Pod.
    `own` are the policy's earlier backups, and `others` those of the namespace's other policies."""
    mounted = set[str]().union(*mounts)
    own_last = _last_by_pvc(own, pvcs)
    inherited = []
    for last_backups in (own_last, _newer_in_groups(others, own_last, pvcs)):
        inherited += [group.keys() for group in _recorded_groups(last_backups) if not _has_ended(group, mounted)]
    shown_by_pods = join_overlapping(pvcs.values(), mounts)
    group_of: dict[str, PodGroup] = {}
    for members in join_overlapping(pvcs.values(), [*mounts, *inherited]):
        if len(members) > 1:
            group_of |= dict.fromkeys(members, PodGroup.of(members, is_inherited=members not in shown_by_pods))
    return {volume_id: group_of[pvc] for volume_id, pvc in pvcs.items() if pvc in group_of}


def _has_ended(last_backups: Mapping[str, PolicyBackup], mounted: Collection[str]) -> bool:
    """Return True if only the Pods count from now on. `last_backups` has the last backup of each PVC of the group."""
    in_use = [each for each in last_backups if each in mounted]
    if len(in_use) == len(last_backups):
        return True  # if they still share a Pod, that forms the same group again
    if not in_use:
        return False  # the application is stopped, and will need them all when it starts
    # The application has dropped a volume, or it is stopped while another Pod looks at one. Once a complete run has
    # the last state of the idle PVCs, each of their later backups is the same, and fits the others.
    is_one_run = len({each.run_at for each in last_backups.values()}) == 1
    return is_one_run and all(_is_good_and_inherited(each) for each in last_backups.values())


def _is_good_and_inherited(backup: PolicyBackup) -> bool:
    return backup.state is PolicyBackupState.GOOD and backup.pod_group is not None and backup.pod_group.is_inherited


def _last_by_pvc(backups: Iterable[PolicyBackup], pvcs: Mapping[VolumeId, str]) -> dict[str, PolicyBackup]:
    """Return the last backup of each of `pvcs`, in any state, and also if it is of an earlier volume."""
    wanted = set(pvcs.values())
    last = {}
    for backup in sorted(backups, key=lambda each: each.run_order):
        pvc = pvcs.get(backup.volume_id) or (backup.identity.pvc if backup.identity else "")
        if pvc in wanted:
            last[pvc] = backup
    return last


def _newer_in_groups(
    others: Iterable[PolicyBackup], own_last: Mapping[str, PolicyBackup], pvcs: Mapping[VolumeId, str]
) -> dict[str, PolicyBackup]:
    """Return what other policies have recorded since this one last backed up each PVC. So a policy that stands in or
    takes over continues a group whose Pod is absent."""
    last = _last_by_pvc((each for each in others if each.pod_group), pvcs)
    return {pvc: each for pvc, each in last.items() if pvc not in own_last or each.began_at > own_last[pvc].began_at}


def _recorded_groups(last_backups: Mapping[str, PolicyBackup]) -> list[dict[str, PolicyBackup]]:
    groups: dict[str, dict[str, PolicyBackup]] = defaultdict(dict)
    for pvc, backup in last_backups.items():
        if backup.pod_group is not None:
            groups[backup.pod_group.name][pvc] = backup
    return list(groups.values())


def last_pod_groups(backups: Iterable[PolicyBackup]) -> PodGroups:
    """Return the group that each volume's last backup records. A repeat keeps it, so it needs no Pods."""
    return {volume_id: last.pod_group for volume_id, last in last_by_volume(backups).items() if last.pod_group}


def pod_group_tags(groups: PodGroups, volume_id: VolumeId) -> dict[str, str]:
    return {POD_GROUP_TAG: groups[volume_id].to_tag()} if volume_id in groups else {}


def volumes_by_group(groups: PodGroups) -> list[list[VolumeId]]:
    members: dict[str, list[VolumeId]] = defaultdict(list)
    for volume_id, group in groups.items():
        members[group.name].append(volume_id)
    return list(members.values())


def join_overlapping[Name: str](names: Iterable[Name], groups: Iterable[Iterable[Name]]) -> list[Sequence[Name]]:
    """Divide `names` into sorted lists, so that those of one group are in the same list. Other names join nothing."""
    list_of: dict[Name, Sequence[Name]] = {each: [each] for each in names}
    for group in groups:
        joined: set[Name] = set()
        for name in group:
            if name not in joined:
                joined.update(list_of.get(name, ()))
        list_of |= dict.fromkeys(joined, sorted(joined))
    return [members for name, members in list_of.items() if name == members[0]]
