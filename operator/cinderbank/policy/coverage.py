"""Decides what has become of the volumes that a policy selected once and does not select now. Pure functions.

| the volume | is |
|---|---|
| was deleted | no loss |
| matches `exclude`, or was dropped by an edit of the selector | released |
| was replaced: its PVC has a selected volume now, or a selected one was restored in its place | released |
| was restored into a PVC, which has its earlier volume again | released |
| still exists | lost |

A volume that has taken the place of one of the policy's, and is not selected, is lost too.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.lineage import ORIGIN, RESTORE_UID, RESTORED_FROM
from cinderbank.policy.consistency_groups import Lineages
from cinderbank.policy.volume_selection import PolicyBackup, Selection, VolumeIdentity, identity_of, protectable_ids


@dataclass(frozen=True, slots=True)
class Coverage:
    lineages: Lineages = field(default_factory=dict)
    """The lineages of the volumes to which retention applies."""
    lost: tuple[VolumeFacts, ...] = ()
    released: frozenset[VolumeId] = frozenset()
    """Volumes that were deselected or replaced. Must be persisted: nothing else distinguishes them from lost ones."""
    pvcs: Mapping[VolumeId, str] = field(default_factory=dict)
    """The PVC of each bound volume, as namespace/name."""

    @property
    def watched(self) -> Lineages:
        """Return the lineages including the lost volumes, whose last groups must stay complete."""
        return {**self.lineages, **{each.id: each.id for each in self.lost}}


def evaluate_coverage(
    volumes: Sequence[VolumeFacts],
    selection: Selection,
    children: Sequence[PolicyBackup],
    pvcs: Mapping[VolumeId, str],
    listed: Collection[VolumeId],
    released: Collection[VolumeId],
    *,
    include_replaced: bool = False,
) -> Coverage:
    """Classify the volumes that the policy no longer selects as lost (they still need backups) or released. `listed`
    are the volumes that the status names as selected or lost; they may have no backup."""
    usable, selected = protectable_ids(volumes), {it.id for it in selection.volumes}
    present = {it.id: it for it in volumes if it.id in usable}
    identities, last_run = _identities_and_last_runs(children, listed, present, pvcs)
    first_run = {it.volume_id: it.began_at for it in sorted(children, key=lambda c: c.run_order, reverse=True)}
    bound = {pvc: volume_id for volume_id, pvc in pvcs.items()}
    restored: dict[str, list[VolumeFacts]] = defaultdict(list)
    for volume in present.values():
        for source in {volume.metadata[mark] for mark in (ORIGIN, RESTORED_FROM) if mark in volume.metadata}:
            restored[source].append(volume)
    # An earlier release did not record the source of a restore, so only the name connects these.
    restored_by_name: dict[str, list[VolumeFacts]] = defaultdict(list)
    for volume in present.values():
        if RESTORE_UID in volume.metadata and RESTORED_FROM not in volume.metadata and volume.name:
            restored_by_name[volume.name].append(volume)

    lineages, wanted = {it: it for it in selected}, set[VolumeId]()
    for volume_id, identity in identities.items():
        in_pvc = bound.get(identity.pvc)
        if in_pvc is not None and volume_id not in released:
            wanted.add(in_pvc)
        if volume_id in selected:
            continue
        related = {it.id: it for source in (identity.origin, volume_id) for it in restored.get(source, ())}
        # A volume that is still bound to a PVC is in use, even if it has restored copies.
        copies = [] if volume_id in pvcs else [it for it in related.values() if it.id != volume_id]
        new_ids = [it.id for it in copies if it.id in selected and identity.is_called(_current_identity(it, pvcs))]
        is_idle = volume_id not in present or present[volume_id].status == "available"
        at, new_id = (
            last_run.get(volume_id),
            new_ids[0] if len(new_ids) == 1 and (is_idle or in_pvc in new_ids) else None,
        )
        # If both were backed up side by side, a backup of the old volume could displace one of the new.
        if include_replaced and new_id and at is not None and (new_id not in first_run or first_run[new_id] > at):
            lineages[volume_id] = new_id
        later = {it.id for it in copies if at is None or it.created_at is None or it.created_at >= at}
        is_replaced = new_id is not None or in_pvc not in (None, volume_id) or (is_idle and bool(later & selected))
        # An undo has rebound the PVC to the source of this restored volume, before this volume had a backup.
        parent = present[volume_id].metadata.get(RESTORED_FROM) if volume_id in present else None
        is_undone = at is None and is_idle and volume_id not in pvcs and parent in selected and parent in pvcs
        if is_replaced or is_undone or volume_id in released:
            continue
        if volume_id in present:
            wanted.add(volume_id)
            continue
        # A PVC has one volume at a time, so an earlier copy is no successor. Two volumes can share a name for days.
        candidates = (*copies, *restored_by_name.get(identity.name, ()))
        same_name = {
            it.id
            for it in candidates
            if _has_same_name(identity, _current_identity(it, pvcs)) and (it.id in later or not identity.pvc)
        }
        if not same_name & selected:
            wanted |= same_name

    unselected = (wanted | identities.keys()) - selected
    lost = (wanted & unselected & usable).difference(released, selection.excluded)
    now_released = frozenset(it for it in unselected - lost if it in present or it in released)
    return Coverage(lineages, tuple(present[it] for it in sorted(lost)), now_released, pvcs)


def _has_same_name(one: VolumeIdentity, other: VolumeIdentity) -> bool:
    """Return True if both have the same PVC or name, or both have neither, like the volumes that Nova creates."""
    return one.is_called(other) or not any((one.name, one.pvc, other.name, other.pvc))


def _identities_and_last_runs(
    children: Iterable[PolicyBackup],
    listed: Collection[VolumeId],
    present: Mapping[VolumeId, VolumeFacts],
    pvcs: Mapping[VolumeId, str],
) -> tuple[dict[VolumeId, VolumeIdentity], dict[VolumeId, datetime]]:
    oldest_first = sorted(children, key=lambda each: each.run_order)
    last_run = {each.volume_id: each.began_at for each in oldest_first}
    recorded = {each.volume_id: each.identity for each in oldest_first if each.identity is not None}
    identities = {}
    for each in (*last_run, *listed):
        current = _current_identity(present[each], pvcs) if each in present else VolumeIdentity(each)
        identities[each] = current if each in pvcs else recorded.get(each, current)
    return identities, last_run


def _current_identity(volume: VolumeFacts, pvcs: Mapping[VolumeId, str]) -> VolumeIdentity:
    return identity_of(volume.id, volume.name, volume.metadata, pvcs.get(volume.id, ""))
