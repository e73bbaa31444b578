"""The rules of a restore that uses a standby volume. standby/state.py has the table of its stages.

An update ends at Written. Any other restore continues with restore/rules.py: after Taken with this volume, and after
Returned with a new one. Until it is released, the volume lacks the restore's tag, so no cleanup can delete it.
"""

from dataclasses import replace

from cinderbank.errors import ResourceFailed
from cinderbank.facts import JobAbsent, RunWarning, VolumeFacts
from cinderbank.restore.encryption import check_volume_encryption
from cinderbank.restore.new_volume import build_volume_request
from cinderbank.restore.standby.plan import NOT_USED, has_backup, not_used_message
from cinderbank.restore.standby.steps import BeginLease, CompleteHandover, ReportWritten, ReturnLease, StartUpdate
from cinderbank.restore.standby_state import NEEDS_TRANSPORT, UNAVAILABLE, StandbyMode, StandbyOffer, StandbyStage
from cinderbank.restore.steps import RestoreObserved, StartTransfer, target_gib
from cinderbank.restore.transport.direct import finish_volume
from cinderbank.restore.transport.registry import TRANSPORTS
from cinderbank.runs import intents
from cinderbank.runs.rules import POLL_SECONDS, end_transfer
from cinderbank.runs.state import Phase, RunOutcome, required
from cinderbank.runs.steps import BackOff, Conclude, Step, Wait
from cinderbank.runs.transport.device import ATTACHED, OFFERED, MoveVolume, detach
from cinderbank.runs.transport.interface import chosen_transport

_WAIT_SECONDS = 30.0
"""The VolumeStandby wakes the restore earlier."""


def return_lease(o: RestoreObserved) -> Step | None:
    """Stop the job of a failed or canceled restore, and return the volume to the standby. This needs no bank."""
    outcome = o.state.outcome
    if not o.uses_standby or outcome is None or outcome.phase is Phase.COMPLETED or o.volumes:
        return None
    return _stop_and_detach(o) or (BackOff(o.unread) if o.unread else ReturnLease())


def standby_stage(o: RestoreObserved) -> Step | None:
    if not o.uses_standby:
        return None
    use, offer, volume = required(o.state.standby), next(iter(o.offers), None), o.leased_volume
    if use.stage is StandbyStage.WRITTEN and o.request.standby is StandbyMode.UPDATE:
        message = f"the volume of VolumeStandby {use.name} for {use.source} has backup {o.backup_id}"
        return Conclude(RunOutcome(Phase.COMPLETED, "StandbyUpdated", message, o.now))
    if o.volumes and offer and offer.busy_until and o.now < offer.busy_until:
        # Some backends rewrite a volume while they delete its snapshot, so it should not be attached yet.
        return Wait(1.0, "WaitingForStandby", f"waiting for VolumeStandby {offer.name} to delete its snapshot")
    if o.volumes:
        return CompleteHandover(o.volumes[0], build_volume_request(o, None).description)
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
    use = required(o.state.standby)
    return any(
        not each.lease or (use.stage is StandbyStage.WRITTEN and use.lease == each.lease and not each.is_released)
        for each in o.offers
        if not each.refusal
    )


def may_need_no_job(o: RestoreObserved, offer: StandbyOffer) -> bool:
    """True if Cinder's record is the only proof, and the volume has the backup. A stamp is checked by a job."""
    if o.request.standby is StandbyMode.AS_IS:
        return True
    base, size_gib = offer.base, max(offer.size_gib, target_gib(o.request, o.state))
    return base is not None and has_backup(o, offer) and not base.stamp and base.size_gib == size_gib


def _wait(o: RestoreObserved, offer: StandbyOffer) -> Wait:
    """Wait for the standby. With AsIs the wait has no limit, because the restore cannot fall back to a new volume."""
    message = f"waiting for VolumeStandby {offer.name}: {offer.message}"
    return Wait(_WAIT_SECONDS, "WaitingForStandby", message, lacks_timeout=o.request.standby is StandbyMode.AS_IS)


def _write(o: RestoreObserved, offer: StandbyOffer, volume: VolumeFacts) -> Step:
    state, use = o.state, required(o.state.standby)
    if intents.find(state, intents.WRITTEN):
        return _stop_and_detach(o) or ReportWritten(volume)
    if not state.is_direct:
        why = "; ".join(each.message for each in (state.no_ceph, state.no_device) if each)
        return _give_up(o, f"writing it needs the Ceph or the Device transport: {why}", NEEDS_TRANSPORT)
    check_volume_encryption(o, volume)
    if isinstance(o.transfer, JobAbsent) and (step := _prepare(o, volume)):
        return step
    is_settled = use.has_base or o.request.standby is StandbyMode.AS_IS  # the VolumeStandby checks the proof
    if is_settled and not use.has_started and may_need_no_job(o, offer):
        return ReportWritten(volume)
    step = required(chosen_transport(TRANSPORTS, state).open_volume(o, volume, build_volume_request(o, None)))
    if isinstance(step, StartTransfer) and not isinstance(step.target, str):
        return StartUpdate(step.target, offer)
    return step


def _prepare(o: RestoreObserved, volume: VolumeFacts) -> Step | None:
    """Detach the volume from an earlier attempt, or give up if it is in use or too small. Return None if it is ready."""
    message, size_gib = f"volume {volume.id} is {volume.status}", target_gib(o.request, o.state)
    if volume.status in ATTACHED and o.device is not None:
        return detach(o, []) or Wait(POLL_SECONDS, "Detaching", message)  # from the node of the last attempt
    if volume.status not in ("available", OFFERED) or volume.attachment_ids:
        return _give_up(o, message)
    return _give_up(o, f"volume {volume.id} has less than {size_gib} GiB") if volume.size_gib < size_gib else None


def _take(o: RestoreObserved, offer: StandbyOffer, volume: VolumeFacts) -> Step:
    """Take a released volume by replacing the standby's name and tags with those of the restore."""
    is_unchanged = offer.skips_verification or volume.updated_at == required(o.state.standby).updated_at
    if volume.status != "available" or not is_unchanged:
        return _wait(o, offer)  # the standby ends the lease, so that the volume is compared again
    kept = {key: value for key, value in volume.metadata.items() if not key.startswith(intents.STANDBY_TAG)}
    return finish_volume(replace(volume, metadata=kept), build_volume_request(o, None))


def _stop_and_detach(o: RestoreObserved) -> Step | None:
    """Return the next step to end the job, detach the volume and move it back to its project; None when done."""
    volume = o.leased_volume
    if volume is None:
        return end_transfer(o) or detach(o, [])
    # An attachment of somebody else must not hold up the restore.
    is_ours = volume.status != "in-use" or required(o.state.standby).attachment_id in volume.attachment_ids
    is_moved, was_attached = volume.id in o.moved, intents.find(o.state, intents.DEVICE) is not None
    awaited = [volume] if is_moved or volume.status == OFFERED or (is_ours and was_attached) else []
    return end_transfer(o) or detach(o, awaited) or (MoveVolume(volume) if is_moved else None)


def _give_up(o: RestoreObserved, why: str, reason: str = UNAVAILABLE) -> Step:
    """Return the lease and continue with a new volume. An update or a restore with AsIs fails instead."""
    message = not_used_message(required(o.state.standby).name, why)
    if o.request.needs_standby:
        raise ResourceFailed(why if o.request.standby is StandbyMode.UPDATE else message, reason=reason)
    return _stop_and_detach(o) or ReturnLease(RunWarning(NOT_USED, message))
