"""Deletes what version 0.1.0 has created to flatten a restored volume, if it was replaced at that moment.

It took a snapshot of the volume, made a copy from that, deleted the snapshot, and handed over the copy. Both volumes
have the restored data. The one that is handed over stays; until then that is the first one.
"""

from dataclasses import replace

from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import age_seconds, delete_volumes, throttle_delete
from cinderbank.runs.steps import DeleteSnapshot, ReconcileContext, Step, Wait


def with_snapshots(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the flattening snapshot to the observation. It must have our name, because users may copy our tag."""
    if intents.find(seen.state, intents.SNAPSHOT) is None:
        return seen
    uid = seen.identity.uid
    tagged = context.cinder.snapshots_tagged(intents.RESTORE_TAG, uid)
    return replace(seen, snapshots=[each for each in tagged if each.name == f"cinderbank-restore-{uid}-snapshot"])


def flattening(o: RestoreObserved) -> Step | None:
    """Delete the copy before its snapshot, and the snapshot before its volume, as Cinder requires."""
    snapshot, first = (intents.find(o.state, step) for step in (intents.SNAPSHOT, intents.VOLUME))
    if snapshot is None or first is None:
        return None
    ours = {snapshot.resource_id, *(each.id for each in o.snapshots)}
    spare = [each for each in o.volumes if each.id != o.state.created_volume_id and not each.server_ids]
    if step := delete_volumes(o, [each for each in spare if each.snapshot_id in ours]):
        return step
    for each in o.snapshots:
        if each.status in ("available", "error"):
            return throttle_delete(o, DeleteSnapshot(each.id))
        message = f"waiting until snapshot {each.id}, which is {each.status}, is deleted"
        return Wait(poll_seconds(age_seconds(o, DeleteSnapshot.intent)), "CleaningUp", message)
    is_replaced = any(each.id == o.state.created_volume_id and each.snapshot_id in ours for each in o.volumes)
    return delete_volumes(o, [each for each in spare if is_replaced and each.id == first.resource_id])
