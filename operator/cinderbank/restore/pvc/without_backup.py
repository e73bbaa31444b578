"""The two restores that read no backup: an undo, and the empty volume of a PVC that has none."""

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
    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        context.records.event("NoBackupOfClaim", "the bank has no backup of the PVC, so it gets an empty volume")
        return replace(memory, is_empty=True)


@dataclass(frozen=True, slots=True)
class PlanClaim(Step):
    """Record the PVC, and for an empty volume its type, zone and size."""

    claim: ClaimedVolume
    placement: Placement | None = None
    size_gib: int | None = None

    def perform(self, o: RestoreObserved, context: TickContext, memory: RestoreMemory) -> RestoreMemory:
        for warning in (*(self.placement.warnings if self.placement else ()), *swap_warnings(o)):
            context.records.event(warning.reason, warning.message, warning=True)
        return replace(memory, claim=self.claim, placement=self.placement, target_gib=self.size_gib, started_at=o.now)


def _dry_run(o: RestoreObserved, what: str) -> Conclude:
    message = "; ".join([f"dry run: {what}", *(each.message for each in swap_warnings(o))])
    return Conclude(Outcome(Phase.COMPLETED, "DryRun", message, o.now))


def with_kept(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Add the Cinder volume of the retained PersistentVolume, if that belongs to this PVC."""
    pv, target = seen.persistent_volume, known(seen.request.claim)
    if pv is None or pv.driver != CSI_DRIVER or not pv.names_claim(seen.identity.namespace, target.name):
        return seen
    return replace(seen, kept_volume=context.cinder.find_volume(VolumeId(pv.volume_handle)))


def observe_undo(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Observe what an undo needs before it reaches the stage Reserved."""
    context.claims.check_allowed()
    if isinstance(context, SwapContext):
        seen = replace(seen, undone=context.find_undone(known(seen.request.undoes).name))
    seen = with_kept(with_claim(with_pods(seen, context), context), context)
    context.claims.check_replacing(seen.claim, seen.old_volume)
    pv = seen.persistent_volume
    if pv is None or seen.kept_volume is None or seen.memory.claim is not None:
        return seen
    return with_checks(seen, context, _claim_of(pv), pv.size_gib)


def _claim_of(pv: PersistentVolumeFacts) -> ClaimedVolume:
    return ClaimedVolume(pv.claim_name, pv.name, pv.storage_class, pv.access_modes, pv.volume_mode)


def unseen_undo(o: RestoreObserved) -> Step | None:
    """Back off if a begun undo cannot open its cloud. It has no intents, so it would appear never to have begun."""
    if o.is_offline and o.request.undoes is not None and o.memory.claim is not None:
        return BackOff(Unavailable("the progress of the restore is not known"))
    return None


def undo(o: RestoreObserved) -> Step | None:
    """Return the next step to reserve the volume that an earlier rollback retained. None unless this is an undo."""
    if o.request.undoes is None:
        return None
    target, pv = known(o.request.claim), o.persistent_volume
    what = f"VolumeRestore {o.request.undoes.name} of spec.source.undoRef"
    if o.request.mode is not ClaimMode.REPLACE:
        raise InvalidSpec("spec.source.undoRef needs spec.target.persistentVolumeClaim with the mode Replace")
    if o.undone is None or not o.undone.old_volume:
        raise SourceGone(f"{what} does not exist, has not finished, or has retained no volume", reason="NothingToUndo")
    # Only the operator writes the annotation behind `kept_by`, so a namespace gets only volumes that it has retained.
    if pv is None or pv.kept_by != o.undone.uid or not pv.names_claim(o.identity.namespace, target.name):
        raise SourceGone(
            f'{what} retains no volume of the PVC "{target.name}": the rollback was already undone, or the volume was'
            " deleted",
            reason="NothingToUndo",
        )
    if pv.deleting or o.kept_volume is None or o.kept_volume.status in USELESS_VOLUME:
        raise SourceGone(
            f"PersistentVolume {pv.name} is being deleted, or the project of spec.cloudCredentialsRef does not have"
            f" its volume {pv.volume_handle}. Restore a backup instead",
            reason="NothingToUndo",
        )
    if step := refuse_taken(o):
        return step
    refuse_changed(o)
    if o.claim is not None and o.claim.volume_name == pv.name:
        raise SourceGone(f'the PVC "{target.name}" already has the volume {pv.name}', reason="NothingToUndo")
    if o.claim is not None and size_gib(o.claim.requested_bytes) > pv.size_gib:
        raise InvalidSpec(
            f'the PVC "{target.name}" has grown beyond the {pv.size_gib} GiB of PersistentVolume {pv.name}, and'
            " would not be bound to it. Back that volume up, and restore it with `cinderbank rollback`",
            reason="ClaimIncompatible",
        )
    refuse_blocked(o, _claim_of(pv), pv.size_gib)
    if o.request.dry_run:
        return _dry_run(o, f"the PVC would get its volume {pv.volume_handle} ({pv.name}) back")
    if o.memory.claim is not None:
        return guarded(o) or reserve_stage(o, None)
    return guarded(o) or PlanClaim(with_metadata_of(o.claim, _claim_of(pv)))


def with_doubt(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """If no backup matches and an empty volume is allowed, add why the bank may nevertheless have one (`doubt`)."""
    request, selected = seen.request, seen.selected
    if request.empty_in_bank is None or not isinstance(selected, NoneChosen) or selected.reason != "NoBackupFits":
        return seen
    pvc = seen.identity.namespace, known(request.claim).name
    return replace(seen, doubt=context.bank.doubt_about(pvc, request.empty_in_bank))


def if_none(o: RestoreObserved, none: NoneChosen) -> Step:
    """Choose an empty volume if that is allowed and the bank provably has no backup. Otherwise raise SourceGone."""
    if o.doubt is None:
        raise SourceGone(none.message, reason=none.reason)
    if o.doubt:
        raise SourceGone(
            f"the PVC does not get an empty volume: {o.doubt}. Also, {none.message}", reason="EmptyNotProven"
        )
    return ChooseEmpty()


def observe_empty(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Observe what a restore needs to create an empty volume, until that is reserved."""
    if seen.memory.claim is not None:
        return with_claim_to_bind(replace(seen, volumes=context.cinder.volumes_tagged(*seen.tag)), context)
    seen = with_claim(seen, context)
    seen = replace(seen, offered=Offered(context.cinder.volume_types(), context.cinder.availability_zones()))
    return with_nodes(with_class(seen, context, seen.claim.storage_class if seen.claim else ""), context)


def empty(o: RestoreObserved) -> Step | None:
    """Return the next step to plan, create and reserve an empty volume. None unless the PVC is to get one."""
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
    pvc = planned_claim(o, gib)
    assert pvc is not None  # the mode is Reserve
    if isinstance(pvc, BackOff):
        return pvc
    if o.request.dry_run:
        return _dry_run(o, f"the bank has no backup of the PVC, which would get an empty volume of {gib} GiB")
    if not pvc.fs_type and o.around.storage_class and pvc.volume_mode is VolumeMode.FILESYSTEM:
        pvc = replace(pvc, fs_type=o.around.storage_class.fs_type)
    placement = place(o.request.wanted, VolumeFacts(VolumeId(""), "", "", gib), known(o.offered))
    return guarded(o) or PlanClaim(pvc, for_claim(o, placement, pvc), gib)


def _create(o: RestoreObserved) -> CreateVolume:
    placement, pvc = known(o.memory.placement), known(o.memory.claim)
    return CreateVolume(
        image_id=None,
        name=o.request.volume_name or pvc.persistent_volume,
        description=o.request.description or "",
        size_gib=known(o.memory.target_gib),
        volume_type=placement.volume_type,
        availability_zone=placement.availability_zone,
        metadata={**intents.without_tags(o.request.metadata), **claim_names(o), lineage.CREATED_EMPTY: o.identity.uid},
    )
