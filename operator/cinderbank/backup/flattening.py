"""Delays the temporary volume of a backup while Cinder flattens its source after a delta restore.

librbd does not notice that the parent of an open clone was flattened, and then reads zeros without an error (ADR 58).
A job of the Ceph transport detects that itself. A hypervisor or cinder-volume does not.
"""

from __future__ import annotations

from dataclasses import replace

from cinderbank.backup.steps import BackupObserved
from cinderbank.runs import intents
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.steps import ReconcileContext, Wait
from cinderbank.runs.transport.traits import traits_of


def with_parent_snapshot(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the snapshot that the source was created from, if the backup has yet to create a temporary volume."""
    parent_id = o.memory.source.snapshot_id if o.memory.source else None
    if parent_id is None or o.volumes or traits_of(o.memory.transport).opens_storage:
        return o
    return replace(o, parent_snapshot=context.cinder.find_snapshot(parent_id))


def wait_for_flattening(o: BackupObserved) -> Wait | None:
    parent = o.parent_snapshot
    if parent is None or not intents.is_delta_snapshot_name(parent.name):
        return None
    age = age_seconds(o, intents.SESSION)
    # The restore requests the deletion within seconds. A snapshot that it cannot delete must not stop all backups.
    is_imminent = parent.status == "available" and age < o.request.timeouts.snapshot.total_seconds()
    if parent.status != "deleting" and not is_imminent:
        return None
    message = f"waiting until snapshot {parent.id} of a delta restore is deleted, which may flatten the volume"
    return Wait(poll_seconds(age), "VolumeBusy", message, lacks_timeout=True)
