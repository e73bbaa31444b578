"""The two restores that read no backup: an undo, and the empty volume of a claim that has none."""

from __future__ import annotations

from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.errors import InvalidSpec, ResourceFailed, SourceGone, Unavailable
from cinderbank.facts import NoneChosen, VolumeFacts, VolumeId, size_gib
from cinderbank.restore.placement import Offered, Placement, place
from cinderbank.restore.pvc.binding import claim_names, planned_claim, with_claim, with_claim_to_bind, with_pods
from cinderbank.restore.pvc.checks import for_claim, with_class, with_nodes
from cinderbank.restore.pvc.reservation import refuse_changed, refuse_taken, reserve_stage, swap_warnings
from cinderbank.restore.pvc.swap_checks import refuse_blocked, with_checks, with_metadata_of
from cinderbank.restore.pvc_state import ClaimMode
from cinderbank.restore.steps import BEING_MADE, CreateVolume, RestoreMemory, RestoreObserved, SwapContext
from cinderbank.runs import intents
from cinderbank.runs.pvc.interface import CSI_DRIVER, ClaimedVolume, PersistentVolumeFacts, VolumeMode
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import USELESS_VOLUME, age_seconds, before_fresh_try, first_usable, guarded, settling
from cinderbank.runs.state import Outcome, Phase, known
from cinderbank.runs.steps import BackOff, Conclude, Step, TickContext, Wait


@dataclass(frozen=True, slots=True)
class ChooseEmpty(Step):
    """Remember that the bank has no backup of the claim."""

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        context.records.event("NoBackupOfClaim", "the bank has no backup of the PVC, so it gets an empty volume")
        return replace(memory, is_empty=True)


@dataclass(frozen=True, slots=True)
class PlanClaim(Step):
    """Remember the claim, and for an empty volume its type, zone and size."""

    claim: ClaimedVolume
    placement: Placement | None = None
    size_gib: int | None = None

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        for warned in (*(self.placement.warnings if self.placement else ()), *swap_warnings(o)):
            context.records.event(warned.reason, warned.message, warning=True)
        return replace(memory, claim=self.claim, placement=self.placement, target_gib=self.size_gib, started_at=o.now)


def _dry_run(o: RestoreObserved, what: str) -> Conclude:
    message = "; ".join([f"dry run: {what}", *(each.message for each in swap_warnings(o))])
    return Conclude(Outcome(Phase.COMPLETED, "DryRun", message, o.now))


# An undo.


def with_kept(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Adds the Cinder volume of the kept PersistentVolume, if that is of this claim."""
    kept, asked = seen.persistent_volume, known(seen.request.claim)
    if kept is None or kept.driver != CSI_DRIVER or not kept.names_claim(seen.identity.namespace, asked.name):
        return seen
    return replace(seen, kept_volume=context.cinder.find_volume(VolumeId(kept.volume_handle)))


def observe_undo(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """For an undo that has not reached its first stage."""
    context.claims.check_allowed()
    if isinstance(context, SwapContext):
        seen = replace(seen, undone=context.find_undone(known(seen.request.undoes).name))
    seen = with_kept(with_claim(with_pods(seen, context), context), context)
    context.claims.check_replacing(seen.claim, seen.old_volume)
    kept = seen.persistent_volume
    if kept is None or seen.kept_volume is None or seen.memory.claim is not None:
        return seen
    return with_checks(seen, context, _claim_of(kept), kept.size_gib)


def _claim_of(kept: PersistentVolumeFacts) -> ClaimedVolume:
    return ClaimedVolume(kept.claim_name, kept.name, kept.storage_class, kept.access_modes, kept.volume_mode)


def unseen_undo(o: RestoreObserved) -> Step | None:
    """A rule. An undo has no intents, so a tick without a cloud would take it for one that has never begun."""
    if o.is_offline and o.request.undoes is not None and o.memory.claim is not None:
        return BackOff(Unavailable("the progress of the restore is not known"))
    return None


def undo(o: RestoreObserved) -> Step | None:
    """A rule."""
    if o.request.undoes is None:
        return None
    asked, kept = known(o.request.claim), o.persistent_volume
    what = f"VolumeRestore {o.request.undoes.name} of spec.source.undoRef"
    if o.request.mode is not ClaimMode.REPLACE:
        raise InvalidSpec("spec.source.undoRef needs spec.target.persistentVolumeClaim with the mode Replace")
    if o.undone is None or not o.undone.old_volume:
        raise SourceGone(f"{what} does not exist, has not finished, or has retained no volume", reason="NothingToUndo")
    # Only the operator writes that annotation, so a namespace reaches no volume that its own restore has not kept.
    if kept is None or kept.kept_by != o.undone.uid or not kept.names_claim(o.identity.namespace, asked.name):
        raise SourceGone(
            f'{what} retains no volume of the PVC "{asked.name}": the rollback was already undone, or the volume was'
            " deleted",
            reason="NothingToUndo",
        )
    if kept.deleting or o.kept_volume is None or o.kept_volume.status in USELESS_VOLUME:
        raise SourceGone(
            f"PersistentVolume {kept.name} is being deleted, or the project of spec.cloudCredentialsRef does not have"
            f" its volume {kept.volume_handle}. Restore a backup instead",
            reason="NothingToUndo",
        )
    if step := refuse_taken(o):
        return step
    refuse_changed(o)
    if o.claim is not None and o.claim.volume_name == kept.name:
        raise SourceGone(f'the PVC "{asked.name}" already has the volume {kept.name}', reason="NothingToUndo")
    if o.claim is not None and size_gib(o.claim.requested_bytes) > kept.size_gib:
        raise InvalidSpec(
            f'the PVC "{asked.name}" has grown beyond the {kept.size_gib} GiB of PersistentVolume {kept.name}, and'
            " would not be bound to it. Back that volume up, and restore it with `cinderbank rollback`",
            reason="ClaimIncompatible",
        )
    refuse_blocked(o, _claim_of(kept), kept.size_gib)
    if o.request.dry_run:
        return _dry_run(o, f"the PVC would get its volume {kept.volume_handle} ({kept.name}) back")
    if o.memory.claim is not None:
        return guarded(o) or reserve_stage(o, None)
    return guarded(o) or PlanClaim(with_metadata_of(o.claim, _claim_of(kept)))


# An empty volume.


def with_doubt(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """If no backup matches and an empty volume is allowed: adds why the bank may have one all the same."""
    request, none = seen.request, seen.selected
    if request.empty_in_bank is None or not isinstance(none, NoneChosen) or none.reason != "NoBackupFits":
        return seen
    claim = seen.identity.namespace, known(request.claim).name
    return replace(seen, doubt=context.bank.doubt_about(claim, request.empty_in_bank))


def if_none(o: RestoreObserved, none: NoneChosen) -> Step:
    """What follows when no backup matches. Raises SourceGone unless the claim may get an empty volume."""
    if o.doubt is None:
        raise SourceGone(none.message, reason=none.reason)
    if o.doubt:
        raise SourceGone(
            f"the PVC does not get an empty volume: {o.doubt}. Also, {none.message}", reason="EmptyNotProven"
        )
    return ChooseEmpty()


def observe_empty(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """For an empty volume that is not reserved yet."""
    if seen.memory.claim is not None:
        return with_claim_to_bind(replace(seen, volumes=context.cinder.volumes_tagged(*seen.tag)), context)
    seen = with_claim(seen, context)
    seen = replace(seen, offered=Offered(context.cinder.volume_types(), context.cinder.availability_zones()))
    return with_nodes(with_class(seen, context, seen.claim.storage_class if seen.claim else ""), context)


def empty(o: RestoreObserved) -> Step | None:
    """A rule."""
    if not o.memory.is_empty:
        return None
    if o.memory.claim is None:
        return _plan_empty(o)
    volume = first_usable(o.volumes, USELESS_VOLUME)
    if volume is None:
        gone = ResourceFailed("the new volume disappeared", reason="VolumeFailed")
        return guarded(o) or settling(o, intents.VOLUME) or before_fresh_try(o, intents.VOLUME, gone) or _create(o)
    age = age_seconds(o, intents.VOLUME)
    if volume.status in USELESS_VOLUME or (
        volume.status in BEING_MADE and age > o.request.timeouts.clone.total_seconds()
    ):
        raise ResourceFailed(f"the new volume {volume.id} is {volume.status}", reason="VolumeFailed")
    if volume.status in BEING_MADE:
        return Wait(poll_seconds(age), "CreatingVolume", f"volume {volume.id} is {volume.status}")
    return reserve_stage(o, volume)


def _plan_empty(o: RestoreObserved) -> Step:
    if o.request.mode is not ClaimMode.RESERVE or o.claim is None or o.claim.volume_name:
        raise InvalidSpec(
            "the bank has no backup of the PVC. spec.source.bank.emptyIfNone gives an empty volume only with the mode"
            " Reserve, and only to a PVC that exists and has no volume",
            reason="ClaimIncompatible",
        )
    gib = max(o.request.size_gib or 1, size_gib(o.claim.requested_bytes))
    if waiting := refuse_taken(o):
        return waiting
    claim = planned_claim(o, gib)
    assert claim is not None  # the mode is Reserve
    if isinstance(claim, BackOff):
        return claim
    if o.request.dry_run:
        return _dry_run(o, f"the bank has no backup of the PVC, which would get an empty volume of {gib} GiB")
    if not claim.fs_type and o.around.storage_class and claim.volume_mode is VolumeMode.FILESYSTEM:
        claim = replace(claim, fs_type=o.around.storage_class.fs_type)
    placement = place(o.request.wanted, VolumeFacts(VolumeId(""), "", "", gib), known(o.offered))
    return guarded(o) or PlanClaim(claim, for_claim(o, placement, claim), gib)


def _create(o: RestoreObserved) -> CreateVolume:
    placement, claim = known(o.memory.placement), known(o.memory.claim)
    return CreateVolume(
        image_id=None,
        name=o.request.volume_name or claim.persistent_volume,
        description=o.request.description or "",
        size_gib=known(o.memory.target_gib),
        volume_type=placement.volume_type,
        availability_zone=placement.availability_zone,
        metadata={**intents.without_tags(o.request.metadata), **claim_names(o), lineage.CREATED_EMPTY: o.identity.uid},
    )
