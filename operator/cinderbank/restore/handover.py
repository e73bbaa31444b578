"""The last part of a restore, in which the volume has its data and may be used before the restore has ended."""

from cinderbank.facts import DELTA_NOT_USED, SNAPSHOT_NOT_USED
from cinderbank.restore.delta_snapshot import release_delta_snapshot
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.restore.steps import RestoreObserved, RestoreState, UnpinReader
from cinderbank.restore.unfinished import unfinished_volumes
from cinderbank.runs import intents
from cinderbank.runs.rules import UNUSABLE_VOLUME, delete_images, end_transfer
from cinderbank.runs.state import Phase, RunOutcome
from cinderbank.runs.steps import DeleteImage, Step
from cinderbank.runs.transport.device import ATTACHED
from cinderbank.runs.volume_properties import NOT_BACKED_UP, NOT_RESTORED, UNKNOWN
from cinderbank.runs.wait_limits import BASE_LIMIT_SECONDS


def is_data_transferred(state: RestoreState) -> bool:
    """Return True once the new volume has its data, or gets it from a verified image. Never for a drill."""
    if state.standby is not None and state.standby.is_active:
        return intents.find(state, intents.WRITTEN) is not None
    if state.image_proven is not None:
        return intents.made_something(state, intents.VOLUME) and state.created_volume_id is not None
    return intents.is_for(state, intents.WRITTEN, state.created_volume_id)


def keeps_volume(o: RestoreObserved) -> bool:
    """Return True if a standby volume was taken without the bank. It may be the only copy, so it survives a failure."""
    return o.request.standby is StandbyMode.AS_IS and o.state.created_volume_id is not None


def may_be_in_use(o: RestoreObserved) -> bool:
    """Return True if abandoning the restore might delete a volume that has its data, and so may have been used."""
    state = o.state
    if o.request.drill:
        return False
    if state.rollback is not None:
        return True
    if o.is_offline:
        from_image = state.image_proven is not None and intents.find(state, intents.VOLUME) is not None
        return from_image or intents.is_done(state, intents.WRITTEN)
    if is_data_transferred(state) and any(each.status not in UNUSABLE_VOLUME for each in o.volumes):
        return True
    is_bound = o.pvc is not None and o.pvc.phase == "Bound" and not o.pvc.deleting
    return is_bound or any(each.status in ATTACHED and each not in unfinished_volumes(o) for each in o.volumes)


def delete_overdue_image(o: RestoreObserved) -> Step | None:
    """Return the step that deletes the image of a finished volume whose handover takes hours. The volume stays."""
    delay = o.state.delay
    return None if delay is None or delay.held_seconds < BASE_LIMIT_SECONDS else _delete_image(o)


def release_transfer_resources(o: RestoreObserved) -> Step | None:
    """Return the next step to end the transfer, delete the snapshot and the image, and unpin the backup. A reservation
    may last days, and the other restores of a set may be waiting for the snapshot's quota."""
    if not o.state.failures and (step := release_delta_snapshot(o)):
        return step
    if o.state.failures or intents.is_done(o.state, intents.UNPIN):
        return None  # the clean-up does the rest
    return end_transfer(o) or _delete_image(o) or (UnpinReader() if intents.find(o.state, intents.PIN) else None)


def restored_outcome(o: RestoreObserved, reason: str, message: str) -> RunOutcome:
    """Return the outcome Completed, and add to its message what the volume lacks and the warnings about its backup."""
    lost, warnings = o.state.lost, "".join(f"; {each.message}" for each in o.warnings)
    recorded = () if o.state.placement is None else o.state.placement.warnings
    omissions = [each for each in recorded if each.reason in (NOT_BACKED_UP, NOT_RESTORED, UNKNOWN)]
    message += "".join(f", but {each.message}" for each in omissions)
    message += "".join(f"; {each.message}" for each in recorded if each.reason in (DELTA_NOT_USED, SNAPSHOT_NOT_USED))
    source_id = o.state.delta_from
    if o.state.delta_uses_snapshot:
        message += (
            f"; the new volume is a clone of {source_id}, which can be deleted once its temporary snapshot is gone"
        )
    elif source_id:
        message += f"; the new volume is a clone of {source_id}, which some backends do not delete while it has clones"
    if lost is None:
        return RunOutcome(Phase.COMPLETED, reason, message + warnings, o.now)
    message += (
        f", but {lost.lost_bytes} bytes in {lost.count} ranges are missing in the bank and were replaced by "
        "zeros; status.lost lists them"
    )
    return RunOutcome(Phase.COMPLETED, "Salvaged", message + warnings, o.now)


def _delete_image(o: RestoreObserved) -> Step | None:
    step = delete_images(o, o.images)
    # A few tries only, and no wait: Glance keeps an image that has a clone, which must not hold up the hand-over.
    is_allowed = intents.count_tries(o.state, DeleteImage.intent) <= o.request.retry_limit
    return step if isinstance(step, DeleteImage) and is_allowed else None
