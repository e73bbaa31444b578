"""Prepares a standby volume for the restore that rules.py has chosen, and then grants the lease.

The recovery point survives each step: it is in the volume, in a snapshot, or in both.
"""

from cinderbank.api.volume_standby import StandbyLease, StandbyVolume, VolumeExtension
from cinderbank.backup.steps import CreateSnapshot
from cinderbank.backup.steps import CreateVolume as CreateClone
from cinderbank.facts import VolumeFacts
from cinderbank.model import kubernetes_time
from cinderbank.restore.standby_state import LEASE_TAG, StandbyMode
from cinderbank.restore.steps import CreateVolume
from cinderbank.runs.intents import PARENT_TAG
from cinderbank.runs.state import required
from cinderbank.standby.delta_snapshot import must_wait_for_flattening
from cinderbank.standby.observed import StandbyObserved, WatchedRestore
from cinderbank.standby.offers import unverified_message
from cinderbank.standby.progress import with_volume
from cinderbank.standby.provisioning import DATA_ORIGIN_TAG, DATA_TIME_TAG
from cinderbank.standby.requests import (
    EntryAndStep,
    create_volume_step,
    next_labels,
    wait_or_fail,
    with_next_name,
    with_refusal,
)
from cinderbank.standby.state import EntryState, copy_with, has_content, state_of
from cinderbank.standby.steps import ExtendVolume, TagVolume

_NEEDS_SNAPSHOT = (EntryState.CONSISTENT, EntryState.UNKNOWN)
"""Even unverified data is preserved before a write: without the bank, it is better than a half-written volume."""


def must_write(entry: StandbyVolume, restore: WatchedRestore, o: StandbyObserved) -> bool:
    """True unless Cinder proves that the volume already has the backup of this restore."""
    return not (o.is_verified(entry) and has_content(entry, restore.backup_id))


def lease_for_writing(
    entry: StandbyVolume, volume: VolumeFacts, restore: WatchedRestore, o: StandbyObserved
) -> EntryAndStep:
    """Extend and snapshot the volume as far as a restore from the bank needs it, and then lease it."""
    if must_wait_for_flattening(entry, o):
        return entry, None
    if volume.size_gib < restore.size_gib:
        return _extend(entry, volume, restore, o)
    if not must_write(entry, restore, o):
        return _lease(entry, volume, restore, o)
    other_statuses = {each.status for each in o.snapshots_of(volume.id) if each.id != entry.snapshot_id}
    if other_statuses and state_of(entry) is EntryState.EMPTY:
        return entry, None  # the test snapshot has to go first
    if "deleting" in other_statuses:
        return entry, None  # so has that of the last update
    if _would_overwrite_unsaved_data(entry, restore):
        return take_snapshot(entry, volume, o)
    if "creating" in other_statuses:
        return entry, None  # Cinder is still working on an earlier request
    return _lease(entry, volume, restore, o)


def _would_overwrite_unsaved_data(entry: StandbyVolume, restore: WatchedRestore) -> bool:
    if has_content(entry, restore.backup_id):
        return False  # a repair writes only what differs from this same backup
    return state_of(entry) in _NEEDS_SNAPSHOT and entry.snapshot_id is None


def take_snapshot(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> EntryAndStep:
    """Request a snapshot, and record it once it is available."""
    name = o.cloud_name(entry)
    snapshot = next((each for each in o.snapshots_of(volume.id) if each.name == name), None)
    if snapshot is None:
        return entry, CreateSnapshot(volume.id, labels=next_labels(entry, o))
    if snapshot.status != "available":
        return wait_or_fail(entry, snapshot, o)
    if entry.recovery_point and not o.is_at_recovery_point(entry):
        # Somebody may have written before the snapshot. Without `updated_at`, AsIs takes it only if the user insists.
        entry = copy_with(entry, recovery_point=copy_with(entry.recovery_point, updated_at=""))
    # The snapshot of a blank volume was only a test. It is not recorded, so the cleanup deletes it.
    snapshot_id = snapshot.id if state_of(entry) in _NEEDS_SNAPSHOT else None
    return copy_with(with_next_name(entry), has_snapshots=True, snapshot_id=snapshot_id), None


def _extend(entry: StandbyVolume, volume: VolumeFacts, restore: WatchedRestore, o: StandbyObserved) -> EntryAndStep:
    """Extend the volume after its snapshots are deleted, because several drivers otherwise leave it in error_extending."""
    snapshots = o.snapshots_of(volume.id)
    if not snapshots:
        if o.is_verified(entry) and not entry.extension:
            # This explains the coming change of Cinder's record, so that the volume stays verified.
            extension = VolumeExtension(size_gib=restore.size_gib, lastSeenTime=o.now.replace(microsecond=0))
            entry = copy_with(entry, extension=extension)
        return entry, ExtendVolume(volume.id, restore.size_gib)
    if any(each.id == entry.snapshot_id for each in snapshots):
        if o.is_at_recovery_point(entry):
            # Nothing was written after the snapshot. The volume has the same data, so the cleanup may delete it.
            return copy_with(entry, snapshot_id=None), None
        # Only the snapshot has the recovery point. It stays, and a larger volume is filled instead.
        return _replace_volume(entry, create_volume_step(entry, restore.size_gib, volume, o), o)
    for each in snapshots:
        if each.status == "error_deleting":
            return wait_or_fail(entry, each, o)
    if any(each.name == o.cloud_name(entry) for each in snapshots):
        # It was requested for an earlier restore, which never got the lease and so has written nothing.
        return with_next_name(entry), None
    return entry, None  # the cleanup is deleting them


def lease_as_is(
    entry: StandbyVolume, volume: VolumeFacts, failover: WatchedRestore, o: StandbyObserved
) -> EntryAndStep:
    """Lease the recovery point without the bank: the volume if it has that data, or else a clone of the snapshot."""
    point = entry.recovery_point
    if point is None or point.backup_id != failover.backup_id:
        # The run has advanced since the failover chose its backup. It must not get other data than it reports.
        why = f"its recovery point is no longer backup {failover.backup_id}; try again"
        return with_refusal(entry, failover, why), None
    if o.is_at_recovery_point(entry) or _skips_verification(entry, failover, o):
        return _lease(entry, volume, failover, o)
    # An update or somebody else may have written to the volume, so only its snapshot can have the recovery point.
    snapshot = next((each for each in o.snapshots if each.id == entry.snapshot_id), None)
    if snapshot is None:
        why = unverified_message(entry) if o.is_idle(entry) else f"volume {volume.id} is {volume.status}"
        return with_refusal(entry, failover, why), None
    if not o.has_verified_snapshot(entry) and not failover.allows_unverified:
        return with_refusal(entry, failover, unverified_message(entry)), None
    # Not every backend can revert a volume to a snapshot.
    labels = next_labels(entry, o)
    labels["metadata"][PARENT_TAG] = snapshot.volume_id
    return _replace_volume(entry, CreateClone(snapshot, labels=labels), o)


def _skips_verification(entry: StandbyVolume, restore: WatchedRestore, o: StandbyObserved) -> bool:
    """True if AsIs takes the volume even if Cinder's record has changed since the last write."""
    if restore.mode is not StandbyMode.AS_IS:
        return False
    if not o.is_idle(entry) or state_of(entry) is not EntryState.CONSISTENT:
        return False  # it is in use, or is known to have other data
    if entry.cloned_for == restore.key.uid:
        return True  # Cinder saves the record of a new clone again after it has become available
    # The user accepts a foreign write. A snapshot is still preferred, because it may be older than that write.
    return restore.allows_unverified and not entry.snapshot_id


def _replace_volume(entry: StandbyVolume, create: CreateClone | CreateVolume, o: StandbyObserved) -> EntryAndStep:
    """Give the entry another volume. The old one stays for as long as its snapshot has the recovery point."""
    new = o.new_volume(entry)
    if new is None:
        return entry, create
    if new.status != "available":
        return wait_or_fail(entry, new, o)
    obsolete = (*entry.obsolete_volume_ids, entry.volume_id)
    entry = with_volume(with_next_name(entry), new, content=None, obsolete_volume_ids=obsolete)
    # The name proves nothing: an earlier restore may have requested an empty volume under it.
    if isinstance(create, CreateClone) and new.snapshot_id == create.snapshot.id:
        return _with_cloned_content(entry, new, o), None
    return entry, None


def _with_cloned_content(entry: StandbyVolume, clone: VolumeFacts, o: StandbyObserved) -> StandbyVolume:
    """Record that the clone has the recovery point. It is verified only if the snapshot was."""
    point = required(entry.recovery_point)
    updated_at = clone.updated_at if point.updated_at else ""
    content = copy_with(point, updated_at=updated_at, stamp="")
    return copy_with(entry, content=content, cloned_for=required(o.failover(entry)).key.uid)


def _lease(entry: StandbyVolume, volume: VolumeFacts, restore: WatchedRestore, o: StandbyObserved) -> EntryAndStep:
    """Tag the volume with the restore's UID, and grant the lease once Cinder shows that tag."""
    uid = restore.key.uid
    if volume.metadata.get(LEASE_TAG) != uid:
        data_time = kubernetes_time(required(restore.snapshot_at).replace(microsecond=0))
        tags = {LEASE_TAG: uid, DATA_TIME_TAG: data_time, DATA_ORIGIN_TAG: entry.origin_id or ""}
        return entry, TagVolume(volume.id, tags)
    fields = {"restore": restore.key.name, "uid": uid, "mode": restore.mode.value, "backupID": restore.backup_id}
    lease = StandbyLease.read({**fields, "skipsVerification": _skips_verification(entry, restore, o)}, "lease")
    return copy_with(entry, lease=lease, sequence=entry.sequence + 1, failure=None, cloned_for=None), None
