"""Protects a backup that reads a temporary volume from the flattening of its source.

On Ceph, a volume from a snapshot shares the data of its parent: that snapshot or, once it is deleted, the snapshot's
volume. Cinder flattens the volume to delete its parent. An open clone of the volume then reads zeros without an error
(ADR 58). A job of the Ceph transport detects that itself. A hypervisor or cinder-volume does not.

So a backup creates its temporary volume after such a deletion, and is not committed if one has begun or ended since.
Cinder can also refuse the deletion after the flattening, which only the parent's `updated_at` shows afterwards.
Cinder does not show whether a backend is Ceph, so this applies to all.
"""

from dataclasses import replace
from datetime import timedelta

from cinderbank.backup.steps import BackupObserved, BackupState, SourceParent
from cinderbank.errors import ResourceFailed
from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.ports.cloud import Cinder
from cinderbank.runs import intents
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext, Wait
from cinderbank.runs.transport.traits import traits_of
from cinderbank.runs.wait_limits import BASE_LIMIT_SECONDS

_AS_OF = " as of "
"""An earlier build of 0.7.0 stored the parent's `updated_at` after these words in `source_parent`."""


def with_source_parent(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the source's parent before the first temporary volume, when it is also recorded, and before the commit."""
    source = o.state.source
    if source is None or o.state.transport is None or traits_of(o.state.transport).opens_storage:
        return o
    # A later attempt may reuse what the first one has read, so the record never changes after the first request.
    if intents.find(o.state, intents.VOLUME) is None:
        parent = _find_parent(source, context.cinder)
        return replace(o, source_parent=parent, state=_with_record_of(parent, o.state))
    if o.state.source_parent and o.bank is not None and o.bank.manifest:
        return replace(o, source_parent=_find_parent(source, context.cinder))
    return o


def _find_parent(source: VolumeFacts, cinder: Cinder) -> SourceParent | None:
    if source.snapshot_id is None:
        return None
    if snapshot := cinder.find_parent_snapshot(source):
        is_temporary = intents.is_delta_snapshot_name(snapshot.name)
        return SourceParent("snapshot", snapshot.id, snapshot.status, snapshot.updated_at, is_temporary)
    volume_id = source.metadata.get(intents.PARENT_TAG)
    if volume_id and (volume := cinder.find_parent_volume(VolumeId(volume_id))):
        return SourceParent("volume", volume_id, volume.status, volume.updated_at)
    return None


def _with_record_of(parent: SourceParent | None, state: BackupState) -> BackupState:
    updated_at = parent.updated_at if parent else ""
    return replace(state, source_parent=_describe(parent), source_parent_updated_at=updated_at or None)


def _read_record(state: BackupState) -> tuple[str, str]:
    """Return the recorded description of the parent, and its `updated_at`."""
    description, _, appended_updated_at = required(state.source_parent).partition(_AS_OF)
    return description, state.source_parent_updated_at or appended_updated_at


def _describe(parent: SourceParent | None) -> str | None:
    """Return a text that changes with each stage of the parent's deletion, and with nothing else."""
    if parent is None:
        return None
    if parent.status in ("deleting", "error_deleting"):
        return f"{parent.kind} {parent.id} ({parent.status})"
    return f"{parent.kind} {parent.id}"


def wait_for_flattening(o: BackupObserved) -> Wait | None:
    """Return a wait while the parent is being deleted, or is about to be. Raise if that takes too long."""
    parent = o.source_parent
    if parent is None:
        return None
    age = age_seconds(o, intents.SESSION)
    message = f"waiting until {parent.kind} {parent.id} is deleted, which may flatten the volume"
    wait = Wait(poll_seconds(age), "VolumeBusy", message, lacks_timeout=True)
    is_of_restore = parent.is_temporary or parent.kind == "volume"
    if parent.status == "deleting" and is_of_restore:
        # Reading now would be in vain or unsafe: a volume is still `deleting` while Ceph removes its data.
        if age < BASE_LIMIT_SECONDS:
            return wait
        raise ResourceFailed(
            f"{parent.kind} {parent.id}, from which the volume was created, is still deleting after"
            f" {timedelta(seconds=BASE_LIMIT_SECONDS)}. If cinder-volume is not working on it, an administrator must"
            " reset its status to error. Then create a new VolumeBackup",
            reason="VolumeBusy",
        )
    # A restore requests the deletion within seconds, and a user's snapshot may have been `deleting` for months. Neither
    # must stop all backups. If the snapshot does go later, `require_same_parent` notices.
    may_go_soon = parent.status == "deleting" or (parent.is_temporary and parent.status == "available")
    return wait if may_go_soon and age < o.request.timeouts.snapshot.total_seconds() else None


def require_same_parent(o: BackupObserved) -> None:
    """Raise if Cinder may have flattened the source since the backup requested its temporary volume."""
    if o.state.source_parent is None:
        return
    before, updated_at = _read_record(o.state)
    if before != _describe(o.source_parent):
        event = "whose deletion began or ended"
    elif _may_have_survived_deletion(required(o.source_parent), updated_at):
        event = "which has changed, as by a deletion that Cinder refused"
    else:
        return
    raise ResourceFailed(
        f"volume {required(o.state.source).id} was created from {before}, {event} during this backup. On Ceph, the"
        " temporary volume can then read zeros, so the backup is not committed. The volume itself is not affected;"
        " create a new VolumeBackup",
        reason="VolumeFailed",
    )


def _may_have_survived_deletion(parent: SourceParent, recorded_updated_at: str) -> bool:
    """A refused deletion leaves the parent `available`. Any other status explains the change, such as the attachment of
    an old volume. Version 0.6.0 recorded no time."""
    return bool(recorded_updated_at) and parent.status == "available" and parent.updated_at != recorded_updated_at
