"""Finds what a standby has created and no longer needs, and lets go of the volumes that it no longer selects. Pure
functions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta

from cinderbank.api.view import time_of
from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.controllers.standby.actions import Action, DeleteSnapshot, DeleteUpdate, DeleteVolume, Tag
from cinderbank.controllers.standby.state import (
    HEARTBEAT_TAG,
    NAME_PREFIX,
    RETAINED_TAG,
    TOKEN_TAG,
    Seen,
    changed,
    without_volume,
)
from cinderbank.facts import SnapshotFacts, VolumeFacts
from cinderbank.model import kubernetes_time
from cinderbank.restore.standby_state import OWNER_TAG
from cinderbank.runs.rules import DELETABLE_VOLUME

_HEARTBEAT = timedelta(minutes=2)


def without_leavers(entries: Sequence[StandbyVolume], seen: Seen) -> Iterator[StandbyVolume]:
    """An entry stays until its volume is deleted, or has no owner any more."""
    for each in entries:
        if each.lease or (each.handover and each.handover.release_by) or not seen.is_leaving(each):
            yield each
        elif each.volume_id and seen.spec.deletion_policy == "Delete":
            yield without_volume(each, deletes=True)
        elif seen.is_at_recovery_point(each):
            yield changed(each, snapshot_id=None)
        elif each.volume_id or each.obsolete_volume_ids:
            # In the middle of an update only the snapshot has a consistent state, so it stays with its volume.
            kept = {it.volume_id for it in seen.snapshots if it.id == each.snapshot_id}
            yield changed(each, obsolete_volume_ids=tuple(it for it in each.obsolete_volume_ids if it not in kept))


def garbage(entries: Sequence[StandbyVolume], seen: Seen) -> tuple[list[VolumeFacts], list[SnapshotFacts]]:
    """A volume with a token is deleted only if an entry says so: it may be a user's copy, or have lost its entry."""
    used = {each.handover.volume_id if each.handover else each.volume_id: each for each in entries}
    obsolete = {volume_id for each in entries for volume_id in each.obsolete_volume_ids}
    preserved = {each.snapshot_id for each in entries}
    awaited = {seen.cloud_name(each) for each in entries if not seen.is_leaving(each) and _may_create(each, seen)}
    volumes = [
        each
        for each in seen.owned.values()
        if each.id not in used and each.name not in awaited
        if each.id in obsolete or (TOKEN_TAG not in each.metadata and each.name.startswith(NAME_PREFIX))
    ]
    snapshots = [
        each
        for each in seen.snapshots
        if each.id not in preserved
        if each.volume_id in obsolete
        or (
            (entry := used.get(each.volume_id))
            and each.name not in awaited
            and not (entry.lease and entry.lease.stage == "Writing")
        )
    ]
    return volumes, snapshots


def _may_create(entry: StandbyVolume, seen: Seen) -> bool:
    return not entry.handover and bool(not entry.has_snapshots or entry.update or seen.taker(entry))


def chores(entries: Sequence[StandbyVolume], seen: Seen) -> Iterator[Action]:
    volumes, snapshots = garbage(entries, seen)
    yield from _heartbeat(entries, seen)
    yield from (DeleteSnapshot(each.id) for each in snapshots if each.status in ("available", "error"))
    yield from (DeleteVolume(it.id) for it in volumes if it.status in DELETABLE_VOLUME and not seen.snapshots_of(it.id))
    needed = {each.update for each in entries}
    needed |= {it.restore for each in entries for it in (each.content, each.recovery_point) if it and not each.handover}
    yield from (DeleteUpdate(it.key) for name, it in seen.updates.items() if name not in needed and not it.is_deleting)
    for each in entries:
        volume = seen.volume(each)
        if volume and seen.is_leaving(each) and not each.lease and all(it.volume_id != volume.id for it in snapshots):
            yield Tag(volume.id, {OWNER_TAG: "", RETAINED_TAG: volume.updated_at})


def _heartbeat(entries: Sequence[StandbyVolume], seen: Seen) -> Iterator[Tag]:
    """One volume carries it for all. Not a released one, which may be the user's by now."""
    kept = [it for each in entries if (it := seen.volume(each)) and not (each.lease and each.lease.stage == "Released")]
    beats = (time_of(each.metadata.get(HEARTBEAT_TAG)) for each in kept)
    if kept and not any(at and abs(seen.now - at) < _HEARTBEAT for at in beats):
        volume = min(kept, key=lambda each: each.status != "available")
        yield Tag(volume.id, {HEARTBEAT_TAG: kubernetes_time(seen.now.replace(second=0))})
