"""A restore into Ceph: a job writes and flushes the RBD image of an empty volume that is marked as unfinished. Then the
volume gets its name, or for a drill, a second job compares it."""

from cinderbank.facts import ENCRYPTION_TAG, GIB, JobAbsent, RunWarning, VolumeFacts
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.ceph import CEPH_UNUSABLE, RbdVolume
from cinderbank.restore.new_volume import build_volume_request, create_volume
from cinderbank.restore.steps import CreateVolume, RestoreObserved
from cinderbank.restore.transport.direct import finish_volume, next_step_for_job
from cinderbank.restore.unfinished import as_unfinished, unfinished_volumes
from cinderbank.runs import intents
from cinderbank.runs.rules import UNUSABLE_VOLUME, first_usable, wait_for_create
from cinderbank.runs.state import Transport, TransportChoice
from cinderbank.runs.steps import ReconcileContext, Step
from cinderbank.runs.transport.ceph import (
    ENCRYPTED_OBSTACLE,
    GiveUpCeph,
    ceph_choice,
    ceph_transfer_step,
    give_up_without_keys,
    with_ceph_keys,
)

NAME = Transport.CEPH


def observe(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    found = seen.found
    is_encrypted = found is not None and (found.encryption is not None or ENCRYPTION_TAG in found.tags)
    return with_ceph_keys(seen, context, ENCRYPTED_OBSTACLE if is_encrypted else "", writes=True)


def observe_for_job(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the Ceph keys if a job has yet to start. The job that compares gets read-only keys."""
    volume = first_usable(seen.volumes, UNUSABLE_VOLUME)
    is_written = volume is not None and intents.is_for(seen.state, intents.WRITTEN, volume.id)
    if not isinstance(seen.transfer, JobAbsent) or (is_written and not seen.request.drill):
        return seen
    return with_ceph_keys(seen, context, "", writes=not is_written)


def choose(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice | None:
    return ceph_choice(o)


def prepare(o: RestoreObserved) -> Step:
    return wait_for_create(o, intents.VOLUME) or create_volume(o, as_unfinished(o, build_volume_request(o, None)))


def open_volume(o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
    is_written = intents.is_for(o.state, intents.WRITTEN, volume.id)
    if is_written and not o.request.drill:
        return finish_volume(volume, wanted) if volume in unfinished_volumes(o) else None
    step = intents.COMPARE if is_written else intents.TRANSFER
    return next_step_for_job(o, volume, step, _rbd_target, ceph_transfer_step)


def clean_up(o: RestoreObserved) -> Step | None:
    return None


def _rbd_target(o: RestoreObserved, volume: VolumeFacts) -> RbdVolume | Step:
    if volume.id in o.moved:  # the cloud of nodesCloudName has listed it, and the keys were not granted for that cloud
        return GiveUpCeph(
            RunWarning(CEPH_UNUSABLE, f"volume {volume.id} is not in the project of the cloud credentials")
        )
    if volume.encrypted:
        return GiveUpCeph(RunWarning(CEPH_UNUSABLE, ENCRYPTED_OBSTACLE))
    if volume.status != "available":
        return GiveUpCeph(
            RunWarning(CEPH_UNUSABLE, f"the new volume {volume.id} is {volume.status}, so it is not written")
        )
    return give_up_without_keys(o) or RbdVolume(
        volume_id=volume.id,
        size_bytes=volume.size_gib * GIB,
        clusters=o.ceph,
        clone_of=volume.source_volume_id,
        clone_of_snapshot=volume.snapshot_id,
    )
