"""Observes the leased volume, and distinguishes our own changes of its record in Cinder from those of others.

Cinder's `updated_at` changes with every attachment, but does not say whose it was. A change counts as ours only if this
restore has caused one, was watching at that time, and has seen no second attachment.
"""

from dataclasses import replace

from cinderbank.facts import TransferSucceeded, VolumeFacts
from cinderbank.restore.standby.steps import may_have_job
from cinderbank.restore.standby_state import (
    LEASE_TAG,
    MAX_GAP_SECONDS,
    StandbyMode,
    Standbys,
    StandbyStage,
    StandbyUseState,
)
from cinderbank.restore.steps import RestoreContext, RestoreObserved, RestoreState
from cinderbank.runs import intents
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext
from cinderbank.runs.transport.device import with_device
from cinderbank.runs.transport.traits import traits_of


def _standbys(context: ReconcileContext) -> Standbys | None:
    return context.standbys if isinstance(context, RestoreContext) else None


def with_offers(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the offers of all standbys that have the backup's source, so that the plan can choose one."""
    request, standbys = seen.request, _standbys(context)
    if standbys is None or request.standby is StandbyMode.NEVER or request.drill or request.salvage:
        return seen
    return replace(seen, offers=standbys.offers(required(seen.found)))


def with_offer(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the chosen standby's offer. Read the volume only afterwards: it is tagged before the lease is granted."""
    offer = required(_standbys(context)).offer(required(seen.state.standby))
    return replace(seen, offers=[offer] if offer else [])


def with_leased_volume(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the leased volume as `leased_volume`. It is kept out of `volumes`, which the cleanup deletes."""
    tag, state = (LEASE_TAG, seen.identity.uid), seen.state
    found = with_device(replace(seen, volumes=context.cinder.volumes_tagged(*tag)), context, *tag)
    offered = {(each.volume_id, each.uid) for each in seen.offers if each.lease}
    volumes = [
        each
        for each in found.volumes
        if ((each.id, each.metadata.get(intents.STANDBY_OWNER_TAG)) in offered and intents.STANDBY_TAG in each.metadata)
        or (not offered and intents.is_for(state, intents.VOLUME, each.id))
    ]
    seen, use = replace(found, volumes=seen.volumes, leased_volume=next(iter(volumes), None)), required(state.standby)
    if (volume := seen.leased_volume) is None:
        return seen
    gap_seconds = required(_standbys(context)).seconds_since_seen(use.updated_at, volume.updated_at)
    if use.stage is not StandbyStage.LEASED:
        return seen
    if state.required_encryption and not seen.is_ending:
        seen = replace(seen, encryptions={volume.id: context.cinder.volume_encryption(volume.id)})
    if use.has_started and isinstance(seen.transfer, TransferSucceeded):
        use = replace(use, result=seen.transfer.update)
    return replace(seen, state=replace(seen.state, standby=_track_changes(use, state, volume, gap_seconds)))


def _track_changes(
    use: StandbyUseState, state: RestoreState, volume: VolumeFacts, gap_seconds: float
) -> StandbyUseState:
    """Record the volume's `updated_at`, and discard the proof of its content if somebody else may have attached it."""
    attaches = may_have_job(state) and traits_of(state.transport).attaches_volume
    if attaches and not use.attachment_id:
        use = replace(use, attachment_id=next(iter(volume.attachment_ids), ""))
    is_ours = gap_seconds <= MAX_GAP_SECONDS and (attaches or intents.find(state, intents.MOVE))
    if set(volume.attachment_ids) - {use.attachment_id} or (volume.updated_at != use.updated_at and not is_ours):
        use = replace(use, has_base=False, is_untouched=False)
    return replace(use, updated_at=volume.updated_at)
