"""Takes the snapshot of a backup, and clones it into a temporary volume for the transports that need one.

A resource that failed or disappeared is created again, up to `retry_limit` times. But a snapshot that was once
`available` is taken again only if quota.py deleted it unused. The snapshot of spec.source.snapshotID belongs to the
user, so it is never recreated or deleted: if it fails or disappears, the backup fails.
"""

from cinderbank.backup.encryption import check_clone_encryption
from cinderbank.backup.flattening import wait_for_flattening
from cinderbank.backup.root_disk import ensure_root_image
from cinderbank.backup.root_volume import CreateVolumeFromImage, check_root_volume
from cinderbank.backup.set_rules import busy_reason
from cinderbank.backup.steps import BackupObserved, CreateSnapshot, CreateVolume
from cinderbank.errors import ResourceFailed, SourceGone
from cinderbank.facts import SnapshotFacts, VolumeFacts
from cinderbank.runs import intents
from cinderbank.runs.retry import SCHEDULE, SNAPSHOT_CREATE, cinder_failure, poll_seconds
from cinderbank.runs.rules import (
    UNUSABLE_SNAPSHOT,
    UNUSABLE_VOLUME,
    age_seconds,
    first_usable,
    remove_failed,
    timeout_error,
    wait_before_retry,
    wait_for_create,
)
from cinderbank.runs.state import required
from cinderbank.runs.steps import DeleteSnapshot, DeleteVolume, Step, Wait
from cinderbank.text.time_format import format_time

READY_VOLUME = frozenset({"available", "in-use"})
"""Cinder takes snapshots of volumes with these statuses."""
_MAX_BUSY_WAIT_SECONDS = 300.0
"""A volume can stay busy for ever, such as that of a shelved server, and most drivers delete its snapshots anyway."""


def ensure_clone(o: BackupObserved) -> VolumeFacts | Step:
    """Return the temporary volume once it exists, or else the next step towards cloning it from the snapshot."""
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    if volume is None:
        return clone_snapshot(o)
    age, limit = age_seconds(o, intents.VOLUME), o.request.timeouts.clone
    if o.request.root_disk_of:
        check_root_volume(o, volume)
        limit = o.request.timeouts.image
    if volume.status in ("error", "error_deleting"):
        error = cinder_failure(
            o, f"the temporary volume {volume.id} went into status {volume.status}", "VolumeFailed", volume.id, SCHEDULE
        )
        return remove_failed(o, intents.VOLUME, DeleteVolume(volume.id, because=error), error)
    if volume.status not in ("creating", "downloading", "deleting"):
        check_clone_encryption(o, volume)
        return volume
    if volume.status != "deleting" and age > limit.total_seconds():
        raise timeout_error("VolumeTimeout", f"volume {volume.id} is still {volume.status}", limit)
    detail = f"volume {volume.id} is {volume.status}"
    return Wait(poll_seconds(age), "Cloning", detail, lacks_timeout=volume.status == "deleting")


def clone_snapshot(o: BackupObserved) -> Step:
    if wait := wait_for_create(o, intents.VOLUME):
        return wait
    snapshot = ensure_snapshot(o)
    if isinstance(snapshot, Step):
        return snapshot
    error = ResourceFailed("the temporary volume failed or disappeared", reason="VolumeFailed")
    create = CreateVolume(snapshot)
    if o.request.root_disk_of:
        create = CreateVolumeFromImage(snapshot, volume_type=required(o.state.source).volume_type or None)
    return wait_before_retry(o, intents.VOLUME, error) or wait_for_flattening(o) or create


def ensure_snapshot(o: BackupObserved) -> SnapshotFacts | Step:
    """Return the snapshot once it is `available`, or else the next step towards taking it."""
    if o.request.root_disk_of:
        return ensure_root_image(o)
    is_from_spec = o.request.snapshot_id is not None
    snapshot = o.given if is_from_spec else first_usable(o.snapshots, UNUSABLE_SNAPSHOT)
    if snapshot is None:
        return _snapshot_source(o)
    if snapshot.status == "available":
        return snapshot
    detail, limit = f"snapshot {snapshot.id} is {snapshot.status}", o.request.timeouts.snapshot
    age = age_seconds(o, intents.SESSION if is_from_spec else intents.SNAPSHOT)  # the session begins after the queue
    if snapshot.status in UNUSABLE_SNAPSHOT and is_from_spec:
        message = f"{detail}, so its data is not reliable; use a snapshot that is available"
        raise ResourceFailed(message, reason="SnapshotInError")
    if snapshot.status in ("error", "error_deleting"):
        if o.state.snapshot_taken_at is not None:
            raise _snapshot_lost_error(o)
        error = cinder_failure(o, detail, "SnapshotFailed", snapshot.id, SNAPSHOT_CREATE)
        if snapshot.status == "error_deleting":
            reset = f"openstack volume snapshot set --state error {snapshot.id}"
            raise ResourceFailed(f"{error.message}. Only an administrator can reset it: {reset}", reason=error.reason)
        delete = remove_failed(o, intents.SNAPSHOT, DeleteSnapshot(snapshot.id, because=error), error)
        return wait_before_deletion(o, "VolumeBusy") or delete
    if snapshot.status != "deleting" and age > limit.total_seconds():
        raise timeout_error("SnapshotTimeout", detail, limit)
    return Wait(poll_seconds(age), "Snapshotting", detail, lacks_timeout=snapshot.status == "deleting")


def _snapshot_source(o: BackupObserved) -> Step:
    """Return the step that takes the missing snapshot, or a wait before it. Raise if none can or may be taken."""
    if o.state.snapshot_taken_at is not None or o.request.snapshot_id is not None:
        raise _snapshot_lost_error(o)
    # An application may be frozen while a member waits, so after a refusal it waits only for its back-off.
    if (o.set is None or intents.has_lost(o.state)) and (wait := wait_for_create(o, intents.SNAPSHOT)):
        return wait
    error = ResourceFailed("the snapshot failed or disappeared before it was available", reason="SnapshotFailed")
    if retry_wait := wait_before_retry(o, intents.SNAPSHOT, error):
        return retry_wait
    if o.source is None or o.source.status == "deleting":
        raise source_not_found_error(o)
    if o.source.status in READY_VOLUME:
        return CreateSnapshot(o.source.id)
    if "error" in o.source.status:
        # Someone has to repair the volume. A backup that silently waited for that would look like a good one.
        raise ResourceFailed(
            f"volume {o.source.id} is in status {o.source.status}; Cinder takes no snapshot of "
            "it, and its data may be incomplete. Repair the volume, then create a new VolumeBackup",
            reason="VolumeInError",
        )
    return wait_while_busy(o, o.source)


def is_busy(volume: VolumeFacts) -> bool:
    return volume.status not in (*READY_VOLUME, "deleting") and "error" not in volume.status


def wait_before_deletion(o: BackupObserved, reason: str) -> Wait | None:
    """Return a wait that delays the deletion of a snapshot while its volume is busy, for example detaching, or None.
    The NFS driver would leave the snapshot in error_deleting, which only an administrator can reset."""
    age = age_seconds(o, intents.BUSY)
    if o.source is None or not is_busy(o.source) or age > _MAX_BUSY_WAIT_SECONDS:
        return None
    return Wait(
        poll_seconds(age), reason, f"volume {o.source.id} is {o.source.status}, so its snapshot is deleted later"
    )


def wait_while_busy(o: BackupObserved, volume: VolumeFacts) -> Step:
    age = age_seconds(o, intents.BUSY)
    limit = o.request.timeouts.snapshot
    message = f"volume {volume.id} is {volume.status}; Cinder takes a snapshot only of an available or in-use volume"
    if age > limit.total_seconds():
        # Limit the wait, so that a backup never contains data from hours after it was requested.
        explanation = f"{message}. It was busy for longer than spec.timeouts.snapshot ({limit})"
        raise ResourceFailed(explanation, reason=busy_reason(o.request))
    return Wait(poll_seconds(age), "VolumeBusy", message)


def source_not_found_error(o: BackupObserved) -> SourceGone:
    if (source := o.state.source) is not None:
        return SourceGone(
            f'volume {source.id} ("{source.name}") existed when this backup began, and was deleted or moved to another '
            "project before its snapshot was taken. Its earlier backups can still be restored",
            reason="VolumeNotFound",
        )
    field, value = ("volumeName", o.request.volume_name)
    if o.request.volume_id is not None:
        field, value = ("volumeID", o.request.volume_id)
    if o.given is not None:
        field, value = "snapshotID", f"{o.given.id} (of volume {o.given.volume_id})"
    if o.request.pvc_name is not None and o.pvc_volume is not None:
        return SourceGone(
            f'PersistentVolumeClaim "{o.request.pvc_name}" has the volume '
            f"{o.pvc_volume.volume_handle}, and the project of the cloud credentials has no such "
            "volume; check that the credentials are those of the Cinder CSI driver's project",
            reason="VolumeNotFound",
        )
    return SourceGone(
        f'the project of the cloud credentials has no volume with spec.source.{field} "{value}"; '
        "check the value, and that the credentials are those of the volume's project",
        reason="VolumeNotFound",
    )


def _snapshot_lost_error(o: BackupObserved) -> SourceGone:
    taken_at, snapshot_id = o.state.snapshot_taken_at, o.request.snapshot_id
    subject = (
        f"snapshot {snapshot_id} of spec.source.snapshotID"
        if snapshot_id
        else f"the snapshot of {format_time(required(taken_at))}"
    )
    return SourceGone(
        f"{subject} was deleted while it was still needed. A later one would have different data; create a new"
        " VolumeBackup",
        reason="SnapshotLost",
    )
