"""Decides whether a restore uses a standby volume, when its backup is pinned."""

from dataclasses import replace

from cinderbank.errors import ResourceFailed
from cinderbank.facts import RunWarning
from cinderbank.restore.placement import VolumePlacement
from cinderbank.restore.standby_state import UNAVAILABLE, StandbyMode, StandbyOffer, StandbyUseState
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.state import Transport, TransportChoice, required
from cinderbank.runs.transport.traits import traits_of

NOT_USED = "StandbyNotUsed"


def choose_offer(
    o: RestoreObserved, choice: TransportChoice, placement: VolumePlacement
) -> tuple[StandbyOffer | None, VolumePlacement]:
    """Choose a standby volume, and add its warnings to the placement. Raise if one is required and none fits."""
    objections = [(each, each.refusal or _find_mismatch(o, each, choice, placement)) for each in o.offers]
    offer = next((each for each, why in objections if not why), None)
    why_not = "; ".join(not_used_message(each.name, why) for each, why in objections[:3])
    if offer is None and o.request.needs_standby:
        none = f"spec.standby is {o.request.standby}, but no VolumeStandby of this project has the volume"
        raise ResourceFailed(why_not or none, reason=UNAVAILABLE)
    warnings = offer.warnings if offer else (RunWarning(NOT_USED, why_not),) if why_not else ()
    return offer, replace(placement, warnings=(*placement.warnings, *warnings))


def not_used_message(name: str, why: str) -> str:
    return f"the volume of VolumeStandby {name} is not used: {why}"


def _find_mismatch(o: RestoreObserved, offer: StandbyOffer, choice: TransportChoice, placement: VolumePlacement) -> str:
    if o.request.standby is StandbyMode.UPDATE:
        return ""
    for what, wanted, has in (
        ("volume type", placement.volume_type, offer.volume_types),
        ("availability zone", placement.availability_zone, offer.availability_zones),
    ):
        if wanted not in has:
            return f"its {what} is {has[0]}, and this restore needs {wanted or 'the default one'}"
    if (o.request.size_gib or offer.size_gib) < offer.size_gib:
        return f"it has {offer.size_gib} GiB, which is more than spec.target.sizeGiB"
    if not traits_of(transport_for(o, offer, choice).transport).writes_in_place:
        return "this restore goes through Glance, which cannot write to an existing volume"
    return ""


def transport_for(o: RestoreObserved, offer: StandbyOffer, choice: TransportChoice) -> TransportChoice:
    """Choose the transport. A volume that was written as a device stays with that, because it may not be in Ceph."""
    last = offer.base.transport if offer.base else None
    keeps_device = traits_of(last).attaches_volume and o.request.transport is Transport.AUTO
    if last and (keeps_device or o.request.standby is StandbyMode.AS_IS):
        return TransportChoice(last, "Standby", f"the standby volume was written with the {last} transport")
    return choice


def has_backup(o: RestoreObserved, offer: StandbyOffer) -> bool:
    """True if no data has to be fetched, unless the volume is found to be modified."""
    return o.request.standby is StandbyMode.AS_IS or (offer.base is not None and offer.base.backup_id == o.backup_id)


def bytes_to_move(o: RestoreObserved, offer: StandbyOffer, all_bytes: int) -> int:
    """Return the bytes to fetch if the volume is unmodified, or `all_bytes` if there is nothing to compare with."""
    if has_backup(o, offer):
        return 0
    return all_bytes if offer.fetch_bytes is None else offer.fetch_bytes


def initial_state(o: RestoreObserved, offer: StandbyOffer) -> StandbyUseState:
    use, found = StandbyUseState(offer.name, offer.source), required(o.found)
    is_update = o.request.standby is StandbyMode.UPDATE
    return replace(use, tags=found.tags, backup_name=found.backup_name) if is_update else use
