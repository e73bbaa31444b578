"""A restore into Ceph: the job writes the RBD image of an empty volume.

    empty volume, marked as unfinished ─► write, flush ─► name it

A drill compares its volume in a second job.
"""

from __future__ import annotations

from cinderbank.facts import ENCRYPTION_TAG, GIB, JobAbsent, VolumeFacts, Warned
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.ceph import CEPH_UNUSABLE, RbdVolume
from cinderbank.restore.new_volume import create_volume, wanted_volume
from cinderbank.restore.steps import CreateVolume, RestoreObserved
from cinderbank.restore.transport.direct import finish_volume, job_step
from cinderbank.restore.unfinished import as_unfinished, unfinished
from cinderbank.runs import intents
from cinderbank.runs.rules import USELESS_VOLUME, first_usable, settling
from cinderbank.runs.state import Transport, TransportChoice
from cinderbank.runs.steps import Step, TickContext
from cinderbank.runs.transport.ceph import ENCRYPTED, GiveUpCeph, after_job, ceph_choice, with_keys, without_keys

NAME = Transport.CEPH


def observe(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    found = seen.found
    is_encrypted = found is not None and (found.encryption is not None or ENCRYPTION_TAG in found.tags)
    return with_keys(seen, context, ENCRYPTED if is_encrypted else "", writes=True)


def observe_for_job(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Add the Ceph keys if a job has yet to start. The job that compares gets read-only keys."""
    volume = first_usable(seen.volumes, USELESS_VOLUME)
    is_written = volume is not None and intents.is_for(seen.memory, intents.WRITTEN, volume.id)
    if not isinstance(seen.transfer, JobAbsent) or (is_written and not seen.request.drill):
        return seen
    return with_keys(seen, context, "", writes=not is_written)


def choose(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice | None:
    return ceph_choice(o)


def prepare(o: RestoreObserved) -> Step:
    return settling(o, intents.VOLUME) or create_volume(o, as_unfinished(o, wanted_volume(o, None)))


def open_volume(o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
    is_written = intents.is_for(o.memory, intents.WRITTEN, volume.id)
    if is_written and not o.request.drill:
        return finish_volume(volume, wanted) if volume in unfinished(o) else None
    step = intents.COMPARE if is_written else intents.TRANSFER
    return job_step(o, volume, step, _image_of, after_job)


def clean_up(o: RestoreObserved) -> Step | None:
    return None


def _image_of(o: RestoreObserved, volume: VolumeFacts) -> RbdVolume | Step:
    if volume.id in o.moved:  # the cloud of nodesCloudName has listed it, and the keys were not granted for that cloud
        return GiveUpCeph(Warned(CEPH_UNUSABLE, f"volume {volume.id} is not in the project of the cloud credentials"))
    if volume.encrypted:
        return GiveUpCeph(Warned(CEPH_UNUSABLE, ENCRYPTED))
    if volume.status != "available":
        return GiveUpCeph(Warned(CEPH_UNUSABLE, f"the new volume {volume.id} is {volume.status}, so it is not written"))
    return without_keys(o) or RbdVolume(volume.id, volume.size_gib * GIB, o.ceph)
