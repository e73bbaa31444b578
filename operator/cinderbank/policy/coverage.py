"""Decides what has become of the volumes that a policy selected once and does not select now. Pure functions.

| the volume | is |
|---|---|
| was deleted | no loss |
| matches `exclude`, or was dropped by an edit of the selector | released |
| was replaced: its claim has a selected volume now, or a selected one was restored in its place | released |
| was restored into a claim, which has its earlier volume again | released |
| still exists | lost |

A volume that has taken the place of one of the policy's, and is not selected, is lost too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.lineage import ORIGIN, RESTORE_UID, RESTORED_FROM
from cinderbank.policy.consistency_groups import Lines
from cinderbank.policy.volume_selection import Child, Identity, Selection, identity_of, protectable


@dataclass(frozen=True, slots=True)
class Coverage:
    lines: Lines = field(default_factory=dict)
    """The volumes whose backups retention judges."""
    lost: tuple[VolumeFacts, ...] = ()
    released: frozenset[VolumeId] = frozenset()
    """Must be remembered: nothing else tells them from lost ones."""
    claims: Mapping[VolumeId, str] = field(default_factory=dict)
    """The claim of each bound volume, as namespace/name."""

    @property
    def watched(self) -> Lines:
        """With the lost volumes, whose last groups stay complete."""
        return {**self.lines, **{each.id: each.id for each in self.lost}}


def judge_coverage(
    volumes: Sequence[VolumeFacts],
    selection: Selection,
    children: Sequence[Child],
    claims: Mapping[VolumeId, str],
    listed: Collection[VolumeId],
    released: Collection[VolumeId],
    *,
    include_replaced: bool = False,
) -> Coverage:
    """`listed` are the volumes that the status names as selected or lost; they may have no backup."""
    usable, selected = protectable(volumes), {each.id for each in selection.volumes}
    present = {each.id: each for each in volumes if each.id in usable}
    known, last_run = _known(children, listed, present, claims)
    first_run = {each.volume_id: each.run_at for each in sorted(children, key=lambda c: c.run_at, reverse=True)}
    bound = {claim: volume_id for volume_id, claim in claims.items()}
    restored: dict[str, list[VolumeFacts]] = defaultdict(list)
    for volume in present.values():
        for source in {volume.metadata[mark] for mark in (ORIGIN, RESTORED_FROM) if mark in volume.metadata}:
            restored[source].append(volume)
    # An earlier release did not record the source of a restore, so only the name connects these.
    orphans: dict[str, list[VolumeFacts]] = defaultdict(list)
    for volume in present.values():
        if RESTORE_UID in volume.metadata and RESTORED_FROM not in volume.metadata and volume.name:
            orphans[volume.name].append(volume)

    lines, wanted = {each: each for each in selected}, set[VolumeId]()
    for volume_id, identity in known.items():
        holder = bound.get(identity.claim)
        if holder is not None and volume_id not in released:
            wanted.add(holder)
        if volume_id in selected:
            continue
        kin = {each.id: each for source in (identity.origin, volume_id) for each in restored.get(source, ())}
        # What a claim still has is in use, whatever was restored from it.
        copies = [] if volume_id in claims else [each for each in kin.values() if each.id != volume_id]
        heirs = [each.id for each in copies if each.id in selected and identity.is_called(_identity(each, claims))]
        is_idle = volume_id not in present or present[volume_id].status == "available"
        at, heir = last_run.get(volume_id), heirs[0] if len(heirs) == 1 and (is_idle or holder in heirs) else None
        # If both were backed up side by side, a backup of the old volume could displace one of the new.
        if include_replaced and heir and at is not None and (heir not in first_run or first_run[heir] > at):
            lines[volume_id] = heir
        later = {each.id for each in copies if at is None or each.created_at is None or each.created_at >= at}
        is_replaced = heir is not None or holder not in (None, volume_id) or (is_idle and bool(later & selected))
        # An undo has given the claim back to the volume that this one was restored from, before it had a backup.
        parent = present[volume_id].metadata.get(RESTORED_FROM) if volume_id in present else None
        is_undone = at is None and is_idle and volume_id not in claims and parent in selected and parent in claims
        if is_replaced or is_undone or volume_id in released:
            continue
        if volume_id in present:
            wanted.add(volume_id)
            continue
        # A claim has one volume at a time, so an earlier copy is not its successor. A name can have two for days.
        candidates = (*copies, *orphans.get(identity.name, ()))
        namesakes = {
            each.id
            for each in candidates
            if _is_namesake(identity, _identity(each, claims)) and (each.id in later or not identity.claim)
        }
        if not namesakes & selected:
            wanted |= namesakes

    outside = (wanted | known.keys()) - selected
    lost = (wanted & outside & usable).difference(released, selection.excluded)
    let_go = frozenset(each for each in outside - lost if each in present or each in released)
    return Coverage(lines, tuple(present[each] for each in sorted(lost)), let_go, claims)


def _is_namesake(one: Identity, other: Identity) -> bool:
    """Also true if neither has a name, like the volumes that Nova creates for a server."""
    return one.is_called(other) or not any((one.name, one.claim, other.name, other.claim))


def _known(
    children: Iterable[Child],
    listed: Collection[VolumeId],
    present: Mapping[VolumeId, VolumeFacts],
    claims: Mapping[VolumeId, str],
) -> tuple[dict[VolumeId, Identity], dict[VolumeId, datetime]]:
    """Returns what each volume of the policy is known as, and its last run."""
    oldest_first = sorted(children, key=lambda each: each.run_at)
    last_run = {each.volume_id: each.run_at for each in oldest_first}
    recorded = {each.volume_id: each.identity for each in oldest_first if each.identity is not None}
    known = {}
    for each in (*last_run, *listed):
        now = _identity(present[each], claims) if each in present else Identity(each)
        known[each] = now if each in claims else recorded.get(each, now)
    return known, last_run


def _identity(volume: VolumeFacts, claims: Mapping[VolumeId, str]) -> Identity:
    return identity_of(volume.id, volume.name, volume.metadata, claims.get(volume.id, ""))
