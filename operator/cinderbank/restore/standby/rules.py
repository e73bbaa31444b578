"""The rules of a restore that uses a standby volume. Pure functions.

    Waiting ─► Leased ─► (attach, job, detach) ─► Written ─► Taken, once the VolumeStandby releases the volume
       └──────────┴──────────────────────────────────┴─────► Returned

An update ends at Written. Any other restore continues with restore/rules.py: after Taken with this volume, and after
Returned with a new one. Until Taken the volume lacks the tag of the restore, so no clean-up can delete it.
"""

from __future__ import annotations

from dataclasses import replace

from cinderbank.errors import ResourceFailed
from cinderbank.facts import JobAbsent, VolumeFacts, Warned
from cinderbank.restore.encryption import refuse_volume
from cinderbank.restore.new_volume import wanted_volume
from cinderbank.restore.standby.plan import NOT_USED, has_backup, not_used
from cinderbank.restore.standby.steps import BeginLease, CompleteHandover, ReportWritten, ReturnLease, StartUpdate
from cinderbank.restore.standby_state import NEEDS_TRANSPORT, UNAVAILABLE, Offer, StandbyMode, StandbyStage
from cinderbank.restore.steps import RestoreObserved, StartTransfer, target_gib
from cinderbank.restore.transport.direct import finish_volume
from cinderbank.restore.transport.registry import TRANSPORTS
from cinderbank.runs import intents
from cinderbank.runs.rules import POLL_SECONDS, end_transfer
from cinderbank.runs.state import Outcome, Phase, known
from cinderbank.runs.steps import BackOff, Conclude, Step, Wait
from cinderbank.runs.transport.device import ATTACHED, OFFERED, MoveVolume, detach
from cinderbank.runs.transport.interface import chosen

_WAIT_SECONDS = 30.0
"""The VolumeStandby wakes the restore earlier."""


def returning(o: RestoreObserved) -> Step | None:
    """The first part of the clean-up after a failure or a cancellation. It needs no bank."""
    outcome = o.memory.outcome
    if not o.uses_standby or outcome is None or outcome.phase is Phase.COMPLETED or o.volumes:
        return None
    return _let_go(o) or (BackOff(o.unread) if o.unread else ReturnLease())


def standby_stage(o: RestoreObserved) -> Step | None:
    if not o.uses_standby:
        return None
    use, offer, volume = known(o.memory.standby), next(iter(o.offers), None), o.leased
    if use.stage is StandbyStage.WRITTEN and o.request.standby is StandbyMode.UPDATE:
        message = f"the volume of VolumeStandby {use.name} for {use.source} has backup {o.backup_id}"
        return Conclude(Outcome(Phase.COMPLETED, "StandbyUpdated", message, o.now))
    if o.volumes and offer and offer.busy_until and o.now < offer.busy_until:
        # Some backends rewrite a volume while they delete its snapshot, so it should not be attached yet.
        return Wait(1.0, "WaitingForStandby", f"waiting for VolumeStandby {offer.name} to delete its snapshot")
    if o.volumes:
        return CompleteHandover(o.volumes[0], wanted_volume(o, None).description)
    if offer is None or offer.refusal:
        return _give_up(o, offer.refusal if offer else "it was deleted, or does not select this volume any more")
    if is_waiting(o):
        return _wait(o, offer)
    if volume is None:
        return _give_up(o, f"Cinder does not show volume {offer.volume_id} as its standby volume")
    if use.lease != offer.lease:
        return BeginLease(offer, volume)
    return _write(o, offer, volume) if use.stage is StandbyStage.LEASED else _take(o, offer, volume)


def is_waiting(o: RestoreObserved) -> bool:
    """True if the next step is up to the VolumeStandby, so that the cloud need not be read."""
    use = known(o.memory.standby)
    return any(
        not each.lease or (use.stage is StandbyStage.WRITTEN and use.lease == each.lease and not each.is_released)
        for each in o.offers
        if not each.refusal
    )


def may_need_no_job(o: RestoreObserved, offer: Offer) -> bool:
    """True if Cinder's record is the only proof, and the volume has the backup. A stamp is checked by a job."""
    if o.request.standby is StandbyMode.AS_IS:
        return True
    base, size_gib = offer.base, max(offer.size_gib, target_gib(o.request, o.memory))
    return base is not None and has_backup(o, offer) and not base.stamp and base.size_gib == size_gib


def _wait(o: RestoreObserved, offer: Offer) -> Wait:
    """AsIs cannot fall back to a new volume, so the VolumeStandby does not limit its wait."""
    message = f"waiting for VolumeStandby {offer.name}: {offer.message}"
    return Wait(_WAIT_SECONDS, "WaitingForStandby", message, lacks_timeout=o.request.standby is StandbyMode.AS_IS)


def _write(o: RestoreObserved, offer: Offer, volume: VolumeFacts) -> Step:
    memory, use = o.memory, known(o.memory.standby)
    if intents.find(memory, intents.WRITTEN):
        return _let_go(o) or ReportWritten(volume)
    if not memory.is_direct:
        why = "; ".join(each.message for each in (memory.no_ceph, memory.no_device) if each)
        return _give_up(o, f"writing it needs the Ceph or the Device transport: {why}", NEEDS_TRANSPORT)
    refuse_volume(o, volume)
    if isinstance(o.transfer, JobAbsent) and (step := _prepare(o, volume)):
        return step
    is_settled = use.has_base or o.request.standby is StandbyMode.AS_IS  # the VolumeStandby checks the proof
    if is_settled and not use.has_started and may_need_no_job(o, offer):
        return ReportWritten(volume)
    step = known(chosen(TRANSPORTS, memory).open_volume(o, volume, wanted_volume(o, None)))
    return (
        StartUpdate(step.target, offer)
        if isinstance(step, StartTransfer) and not isinstance(step.target, str)
        else step
    )


def _prepare(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """None if the volume is large enough and not in use."""
    message, size_gib = f"volume {volume.id} is {volume.status}", target_gib(o.request, o.memory)
    if volume.status in ATTACHED and o.device is not None:
        return detach(o, []) or Wait(POLL_SECONDS, "Detaching", message)  # from the node of the last attempt
    if volume.status not in ("available", OFFERED) or volume.attachment_ids:
        return _give_up(o, message)
    return _give_up(o, f"volume {volume.id} has less than {size_gib} GiB") if volume.size_gib < size_gib else None


def _take(o: RestoreObserved, offer: Offer, volume: VolumeFacts) -> Step:
    is_unchanged = offer.skips_verification or volume.updated_at == known(o.memory.standby).updated_at
    if volume.status != "available" or not is_unchanged:
        return _wait(o, offer)  # it has the volume compared again
    kept = {key: value for key, value in volume.metadata.items() if not key.startswith(intents.STANDBY_TAG)}
    return finish_volume(replace(volume, metadata=kept), wanted_volume(o, None))


def _let_go(o: RestoreObserved) -> Step | None:
    """None once the job has ended, and the volume is detached and in its own project."""
    volume = o.leased
    if volume is None:
        return end_transfer(o) or detach(o, [])
    # An attachment of somebody else must not hold up the restore.
    is_ours = volume.status != "in-use" or known(o.memory.standby).attachment_id in volume.attachment_ids
    is_moved, was_attached = volume.id in o.moved, intents.find(o.memory, intents.DEVICE) is not None
    awaited = [volume] if is_moved or volume.status == OFFERED or (is_ours and was_attached) else []
    return end_transfer(o) or detach(o, awaited) or (MoveVolume(volume) if is_moved else None)


def _give_up(o: RestoreObserved, why: str, reason: str = UNAVAILABLE) -> Step:
    message = not_used(known(o.memory.standby).name, why)
    if o.request.needs_standby:
        raise ResourceFailed(why if o.request.standby is StandbyMode.UPDATE else message, reason=reason)
    return _let_go(o) or ReturnLease(Warned(NOT_USED, message))
