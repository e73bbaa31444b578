"""Deletes what a standby no longer needs, and applies spec.deletionPolicy to the volumes that it no longer selects."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta

from cinderbank.api.view import parse_time_or_none
from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.facts import SnapshotFacts, VolumeFacts
from cinderbank.model import kubernetes_time
from cinderbank.restore.standby_state import OWNER_TAG
from cinderbank.runs.intents import STANDBY_TAG
from cinderbank.runs.rules import DELETABLE_VOLUME
from cinderbank.runs.steps import DeleteSnapshot, DeleteVolume
from cinderbank.standby.observed import NAME_PREFIX, TOKEN_TAG, StandbyObserved
from cinderbank.standby.state import BEING_WRITTEN, EntryState, copy_with, state_of, without_volume
from cinderbank.standby.steps import DeleteUpdate, StandbyStep, TagVolume

HEARTBEAT_TAG = f"{STANDBY_TAG}-heartbeat"
"""When the owner was last alive. The bank cannot record that, because it may be read-only."""
RETAINED_TAG = f"{STANDBY_TAG}-retained"
"""Cinder's `updated_at` when the owner gave up the volume. If it has changed since, the volume may be in use."""
_HEARTBEAT_INTERVAL = timedelta(minutes=2)


def drop_deselected(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[StandbyVolume]:
    """Yield the entries that stay. A deselected one stays until its volume is deleted or has lost its owner tag."""
    for each in entries:
        if each.lease or (each.handover and each.handover.release_by) or not o.is_deselected(each):
            yield each
        elif each.volume_id and o.spec.deletion_policy == "Delete":
            yield without_volume(each, deletes=True)
        elif o.is_at_recovery_point(each):
            yield copy_with(each, snapshot_id=None)
        elif each.volume_id or each.obsolete_volume_ids:
            # In the middle of an update only the snapshot has a consistent state, so it stays with its volume.
            kept = {it.volume_id for it in o.snapshots if it.id == each.snapshot_id}
            yield copy_with(each, obsolete_volume_ids=tuple(it for it in each.obsolete_volume_ids if it not in kept))


def find_garbage(entries: Sequence[StandbyVolume], o: StandbyObserved) -> tuple[list[VolumeFacts], list[SnapshotFacts]]:
    """Find the volumes and snapshots to delete. A volume with a token counts only if an entry lists it as obsolete,
    because it may be a user's copy or have lost its entry."""
    used = {each.handover.volume_id if each.handover else each.volume_id: each for each in entries}
    obsolete = {volume_id for each in entries for volume_id in each.obsolete_volume_ids}
    preserved = {each.snapshot_id for each in entries}
    awaited = {o.cloud_name(each) for each in entries if not o.is_deselected(each) and _may_create(each, o)}
    volumes = [
        each
        for each in o.owned_volumes.values()
        if each.id not in used and each.name not in awaited
        if each.id in obsolete or (TOKEN_TAG not in each.metadata and each.name.startswith(NAME_PREFIX))
    ]
    idle = {volume_id for volume_id, each in used.items() if state_of(each) not in BEING_WRITTEN}
    spare = (each for each in o.snapshots if each.id not in preserved)
    snapshots = [it for it in spare if it.volume_id in obsolete or (it.volume_id in idle and it.name not in awaited)]
    return volumes, snapshots


def _may_create(entry: StandbyVolume, o: StandbyObserved) -> bool:
    is_requested = not entry.handover and bool(entry.update or o.failover(entry))
    return is_requested or state_of(entry) in (EntryState.MISSING, EntryState.UNTESTED)


def cleanup_steps(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[StandbyStep]:
    """Yield the steps that renew the heartbeat, delete garbage and unneeded updates, and give up retained volumes."""
    volumes, snapshots = find_garbage(entries, o)
    yield from _renew_heartbeat(entries, o)
    yield from (DeleteSnapshot(each.id) for each in snapshots if each.status in ("available", "error"))
    yield from (DeleteVolume(it.id) for it in volumes if it.status in DELETABLE_VOLUME and not o.snapshots_of(it.id))
    needed = {each.update for each in entries}
    needed |= {it.restore for each in entries for it in (each.content, each.recovery_point) if it and not each.handover}
    yield from (DeleteUpdate(it.key) for name, it in o.updates.items() if name not in needed and not it.is_deleting)
    for each in entries:
        volume = o.volume(each)
        if volume and o.is_deselected(each) and not each.lease and all(it.volume_id != volume.id for it in snapshots):
            yield TagVolume(volume.id, {OWNER_TAG: "", RETAINED_TAG: volume.updated_at})


def _renew_heartbeat(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[TagVolume]:
    """Keep a recent heartbeat on one volume. A released volume is skipped, because the user may have it by now."""
    kept = [it for each in entries if (it := o.volume(each)) and state_of(each) is not EntryState.RELEASED]
    heartbeats = (parse_time_or_none(each.metadata.get(HEARTBEAT_TAG)) for each in kept)
    if kept and not any(at and abs(o.now - at) < _HEARTBEAT_INTERVAL for at in heartbeats):
        volume = min(kept, key=lambda each: each.status != "available")
        yield TagVolume(volume.id, {HEARTBEAT_TAG: kubernetes_time(o.now.replace(second=0))})
