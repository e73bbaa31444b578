"""Gives a MISSING entry its volume: an adopted one, a clone for spec.delta, or an empty one."""

from datetime import timedelta

from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.errors import CinderbankError
from cinderbank.facts import VolumeFacts, size_gib
from cinderbank.model import kubernetes_time
from cinderbank.restore.standby_state import LEASE_TAG
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_TAG, is_standby
from cinderbank.runs.state import required
from cinderbank.standby.cleanup import HEARTBEAT_TAG
from cinderbank.standby.delta_snapshot import clone_old_volume, without_delta_snapshot
from cinderbank.standby.observed import NAME_PREFIX, TOKEN_TAG, StandbyObserved
from cinderbank.standby.progress import with_volume, without_delta
from cinderbank.standby.requests import RECHECK_SECONDS, EntryAndStep, create_volume_step, wait_or_fail, with_next_name
from cinderbank.standby.state import copy_with, with_failure
from cinderbank.standby.steps import TagVolume
from cinderbank.text.time_format import parse_time_or_none

DATA_TIME_TAG = f"{STANDBY_TAG}-data-time"
"""Snapshot time of the last backup that a restore was allowed to write. It outlives the VolumeStandby."""
DATA_ORIGIN_TAG = f"{STANDBY_TAG}-data-origin"
"""ID of the first volume in the lineage of that backup."""
HEARTBEAT_TIMEOUT = timedelta(minutes=10)
"""After this time without a heartbeat, another VolumeStandby of the same name may adopt the volumes."""


def provide_volume(entry: StandbyVolume, o: StandbyObserved) -> EntryAndStep:
    if requested := o.new_volume(entry):
        return _record_new_volume(entry, requested, o)
    placement = o.placements.get(entry.source)
    if placement is None:
        return entry, None  # no volume is due, for example during a back-off
    if isinstance(placement, CinderbankError):
        return with_failure(entry, placement.reason, placement.message, o.now, RECHECK_SECONDS), None
    entry = copy_with(entry, requested_type=placement.volume_type, requested_zone=placement.availability_zone)
    if found := adoptable_volume(entry, o):
        return _adopt(entry, found, o)
    backup = required(o.scan).newest[entry.source]
    create = create_volume_step(entry, size_gib(backup.size_bytes), placement, o)
    if entry.no_delta:
        return entry, create  # a clone has been ruled out before
    match o.delta_sources.get(entry.source):
        case VolumeFacts() as source:
            return clone_old_volume(entry, source, create, o)
        case why_not:
            return copy_with(entry, no_delta=why_not), create


def _record_new_volume(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> EntryAndStep:
    if volume.source_volume_id and volume.status == "error":
        # The cleanup deletes the failed clone, and never its source. The next volume starts empty.
        return without_delta(entry, f"the clone of volume {volume.source_volume_id} went into status error"), None
    if volume.snapshot_id and volume.status == "error":
        return without_delta_snapshot(entry, f"volume {volume.id} went into status error"), None
    if volume.status != "available":
        return wait_or_fail(entry, volume, o)
    if volume.snapshot_id:
        # That snapshot proves that the backend has snapshots, and takes the quota that a test would need.
        entry = copy_with(entry, has_snapshots=True, may_be_flattened=True)
    return with_volume(with_next_name(entry), volume, is_blank=True), None


def adoptable_volume(entry: StandbyVolume, o: StandbyObserved) -> VolumeFacts | None:
    """Find the volume that another VolumeStandby of this name has kept for the source, if it may be overwritten."""
    for volume in o.volumes.values():
        if volume.id in entry.obsolete_volume_ids:
            continue  # it is being deleted
        if _was_made_for(volume, entry, o) and _is_unused(volume) and _is_covered_by_bank(volume, entry):
            return volume
    return None


def _was_made_for(volume: VolumeFacts, entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True if it is the standby volume of this source and bank, and not a user's copy with the same metadata."""
    return volume.metadata.get(TOKEN_TAG, "") == o.token(entry, volume.id)


def _is_unused(volume: VolumeFacts) -> bool:
    """False if somebody may have begun to use it: it was renamed or untagged, or has changed since it was retained."""
    return volume.name.startswith(NAME_PREFIX) and is_standby(volume)


def _is_covered_by_bank(volume: VolumeFacts, entry: StandbyVolume) -> bool:
    """False if its data is newer than the target or unrelated to it, and so may be the only copy. A volume without
    these tags has never been leased."""
    data_at = parse_time_or_none(volume.metadata.get(DATA_TIME_TAG))
    if data_at is not None and data_at > required(entry.target).snapshot_at:
        return False
    return volume.metadata.get(DATA_ORIGIN_TAG, "") in ("", entry.origin_id)


def _adopt(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> EntryAndStep:
    """Tag the volume as ours once its owner has gone, and record it once Cinder shows that tag."""
    if volume.id in o.owned_volumes:
        return _with_adopted_volume(entry, volume, o), None
    owner_uid = volume.metadata.get(STANDBY_OWNER_TAG)
    if owner_uid and _is_alive(owner_uid, o):
        message = (
            f"volume {volume.id} belongs to a VolumeStandby of the same name in another cluster. It is adopted once that"
            f" has been silent for {HEARTBEAT_TIMEOUT.seconds // 60} minutes; to keep separate volumes, use another name"
        )
        return with_failure(entry, "StandbyOwnedElsewhere", message, o.now, RECHECK_SECONDS), None
    return entry, TagVolume(
        volume.id, {STANDBY_OWNER_TAG: o.key.uid, LEASE_TAG: "", HEARTBEAT_TAG: kubernetes_time(o.now)}
    )


def _is_alive(owner_uid: str, o: StandbyObserved) -> bool:
    """True if that VolumeStandby has a recent heartbeat. It renews the heartbeat on only one of its volumes."""
    volumes = [each for each in o.volumes.values() if each.metadata.get(STANDBY_OWNER_TAG) == owner_uid]
    heartbeats = [parse_time_or_none(each.metadata.get(HEARTBEAT_TAG)) for each in volumes]
    return any(o.now - at < HEARTBEAT_TIMEOUT for at in heartbeats if at is not None)


def _with_adopted_volume(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> StandbyVolume:
    """Record the volume without a content, so that the first update compares all of it."""
    # Only the actual type and zone count, unless the cloud's default was requested.
    if entry.requested_type:
        entry = copy_with(entry, requested_type=volume.volume_type)
    if entry.requested_zone:
        entry = copy_with(entry, requested_zone=volume.availability_zone)
    # If the previous owner stopped during an update, its snapshot has the only consistent data.
    snapshot_id = next((each.id for each in o.snapshots_of(volume.id) if each.status == "available"), None)
    return with_volume(entry, volume, has_snapshots=True, failure=None, snapshot_id=snapshot_id)
