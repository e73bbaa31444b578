"""Deletes what a standby no longer needs, and applies spec.deletionPolicy to the volumes that it no longer selects."""

from collections.abc import Iterator, Sequence
from datetime import timedelta

from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.facts import SnapshotFacts, VolumeFacts
from cinderbank.model import kubernetes_time
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_RETAINED_TAG, STANDBY_TAG
from cinderbank.runs.rules import DELETABLE_VOLUME
from cinderbank.runs.steps import DeleteSnapshot, DeleteVolume
from cinderbank.standby.delta_snapshot import unneeded_delta_snapshots
from cinderbank.standby.observed import NAME_PREFIX, TOKEN_TAG, StandbyObserved
from cinderbank.standby.state import BEING_WRITTEN, EntryState, copy_with, named_volume_id, state_of, without_volume
from cinderbank.standby.steps import DeleteUpdate, StandbyStep, TagVolume
from cinderbank.text.time_format import parse_time_or_none

HEARTBEAT_TAG = f"{STANDBY_TAG}-heartbeat"
"""When the owner was last alive. The bank cannot record that, because it may be read-only."""
_HEARTBEAT_INTERVAL = timedelta(minutes=2)


def drop_deselected(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[StandbyVolume]:
    """Yield the entries that stay. A deselected one stays until its volume is deleted or has lost its owner tag."""
    for entry in entries:
        if not o.is_deselected(entry) or _is_needed_by_restore(entry):
            yield entry
        elif entry.volume_id and o.spec.deletion_policy == "Delete":
            # The user has asked for this. An entry has no `volume_id` after a handover, so that volume is safe.
            yield without_volume(entry, deletes=True)
        elif o.is_at_recovery_point(entry):
            # The retained volume has the same data as its snapshot.
            yield copy_with(entry, snapshot_id=None)
        elif entry.volume_id or entry.obsolete_volume_ids:
            yield _spare_volume_of_snapshot(entry, o)


def _is_needed_by_restore(entry: StandbyVolume) -> bool:
    """True if a restore has the lease, or has taken the volume and waits for the deletion of its snapshot."""
    return entry.lease is not None or (entry.handover is not None and entry.handover.release_by is not None)


def _spare_volume_of_snapshot(entry: StandbyVolume, o: StandbyObserved) -> StandbyVolume:
    """In the middle of an update only the snapshot has a consistent state, so even a replaced volume stays with it."""
    spared_ids = {each.volume_id for each in o.snapshots if each.id == entry.snapshot_id}
    obsolete_ids = tuple(each for each in entry.obsolete_volume_ids if each not in spared_ids)
    return copy_with(entry, obsolete_volume_ids=obsolete_ids)


def find_garbage(entries: Sequence[StandbyVolume], o: StandbyObserved) -> tuple[list[VolumeFacts], list[SnapshotFacts]]:
    """Find the volumes and snapshots to delete."""
    entry_by_volume = {named_volume_id(each): each for each in entries}
    recorded_snapshot_ids = {each.snapshot_id for each in entries}
    awaited_names = {o.cloud_name(each) for each in entries if _may_have_requested(each, o)}
    obsolete_ids: set[str] = set()
    for entry in entries:
        obsolete_ids.update(entry.obsolete_volume_ids)

    def is_garbage_volume(volume: VolumeFacts) -> bool:
        if volume.id in entry_by_volume or volume.name in awaited_names:
            return False
        if volume.id in obsolete_ids:
            return True  # its entry has replaced or discarded it
        # A failed, repeated or late request has left it. One with a token may be a user's copy, or have lost its entry.
        return TOKEN_TAG not in volume.metadata and volume.name.startswith(NAME_PREFIX)

    def is_garbage_snapshot(snapshot: SnapshotFacts) -> bool:
        if snapshot.id in recorded_snapshot_ids:
            return False  # it has the recovery point, even if its volume is obsolete
        if snapshot.volume_id in obsolete_ids:
            return True  # Cinder deletes no volume that has a snapshot
        owner = entry_by_volume.get(snapshot.volume_id)
        if owner is None:
            return False  # it stays with a volume that is retained, or that belongs to another VolumeStandby
        # It is a test, a duplicate or a former recovery point. It goes once no restore is writing to the volume.
        return snapshot.name not in awaited_names and state_of(owner) not in BEING_WRITTEN

    volumes = [each for each in o.owned_volumes.values() if is_garbage_volume(each)]
    snapshots = [each for each in o.snapshots if is_garbage_snapshot(each)]
    # A volume goes before the snapshot that it was created from, so that Cinder does not flatten it in vain.
    parent_ids = {each.snapshot_id for each in volumes}
    snapshots += [each for each in unneeded_delta_snapshots(entries, o) if each.id not in parent_ids]
    return volumes, snapshots


def _may_have_requested(entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True if the entry may be waiting for a volume or snapshot that it knows only by name."""
    if o.is_deselected(entry) or entry.handover:
        return False
    if state_of(entry) in (EntryState.MISSING, EntryState.UNTESTED):
        return True
    return bool(entry.update or o.failover(entry))


def cleanup_steps(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[StandbyStep]:
    """Yield the steps that renew the heartbeat, delete garbage and unneeded updates, and give up retained volumes."""
    volumes, snapshots = find_garbage(entries, o)
    yield from _renew_heartbeat(entries, o)
    for snapshot in snapshots:
        if snapshot.status in ("available", "error"):
            yield DeleteSnapshot(snapshot.id)
    for volume in volumes:
        if volume.status in DELETABLE_VOLUME and not o.snapshots_of(volume.id):
            yield DeleteVolume(volume.id)
    needed = set(_needed_updates(entries))
    for name, update in o.updates.items():
        if name not in needed and not update.is_deleting:
            yield DeleteUpdate(update.key)  # it is canceled, failed or superseded; the volume stays
    yield from _give_up_retained(entries, snapshots, o)


def _needed_updates(entries: Sequence[StandbyVolume]) -> Iterator[str]:
    """Yield the names of the current updates, and of those whose status describes a backup that AsIs may ask for."""
    for entry in entries:
        if entry.update:
            yield entry.update
        if not entry.handover:
            yield from (each.restore for each in (entry.content, entry.recovery_point) if each)


def _give_up_retained(
    entries: Sequence[StandbyVolume], garbage: Sequence[SnapshotFacts], o: StandbyObserved
) -> Iterator[TagVolume]:
    """Remove the owner tag of each deselected volume. This comes last, because nothing is cleaned up afterwards."""
    for entry in entries:
        volume = o.volume(entry)
        if volume is None or entry.lease or not o.is_deselected(entry):
            continue
        if not any(each.volume_id == volume.id for each in garbage):
            yield TagVolume(volume.id, {STANDBY_OWNER_TAG: "", STANDBY_RETAINED_TAG: volume.updated_at})


def _renew_heartbeat(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[TagVolume]:
    """Keep a recent heartbeat on one volume. A released volume is skipped, because the user may have it by now."""
    unreleased = [each for each in entries if state_of(each) is not EntryState.RELEASED]
    volumes = [each for each in map(o.volume, unreleased) if each is not None]
    if volumes and not any(_has_recent_heartbeat(each, o) for each in volumes):
        volume = next((each for each in volumes if each.status == "available"), volumes[0])
        yield TagVolume(volume.id, {HEARTBEAT_TAG: kubernetes_time(o.now.replace(second=0))})


def _has_recent_heartbeat(volume: VolumeFacts, o: StandbyObserved) -> bool:
    at = parse_time_or_none(volume.metadata.get(HEARTBEAT_TAG))
    return at is not None and abs(o.now - at) < _HEARTBEAT_INTERVAL
