"""The two restores that read no backup: an undo, and the empty volume of a PVC that has none."""

from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.errors import InvalidSpec, ResourceFailed, SourceGone, Unavailable
from cinderbank.facts import SelectionFailure, VolumeFacts, VolumeId, size_gib
from cinderbank.restore.placement import PlacementOptions, VolumePlacement, choose_placement
from cinderbank.restore.pvc.binding import csi_metadata, plan_pvc, with_pods, with_pvc, with_pvc_to_bind
from cinderbank.restore.pvc.checks import placement_for_pvc, with_node_zones, with_storage_class
from cinderbank.restore.pvc.reservation import (
    check_no_rival,
    check_old_volume,
    next_step_for_reservation,
    rollback_warnings,
)
from cinderbank.restore.pvc.rollback_checks import require_no_obstacle, with_metadata_of, with_rollback_checks
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.steps import CREATING_STATUSES, CreateVolume, RestoreObserved, RestoreState, RollbackContext
from cinderbank.runs import intents
from cinderbank.runs.pvc.interface import CSI_DRIVER, PersistentVolumeFacts, PvcVolume, VolumeMode
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import (
    UNUSABLE_VOLUME,
    age_seconds,
    ensure_finalizer,
    first_usable,
    wait_before_retry,
    wait_for_create,
)
from cinderbank.runs.state import Phase, RunOutcome, required
from cinderbank.runs.steps import BackOff, Conclude, ReconcileContext, Step, Wait


@dataclass(frozen=True, slots=True)
class ChooseEmpty(Step):
    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        context.records.event("NoBackupOfClaim", "the bank has no backup of the PVC, so it gets an empty volume")
        return replace(state, is_empty=True)


@dataclass(frozen=True, slots=True)
class PlanPvc(Step):
    """Record the PVC, and for an empty volume its type, zone and size."""

    logged_as = "PlanClaim"
    pvc: PvcVolume
    placement: VolumePlacement | None = None
    size_gib: int | None = None

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        for warning in (*(self.placement.warnings if self.placement else ()), *rollback_warnings(o)):
            context.records.event(warning.reason, warning.message, warning=True)
        return replace(state, pvc=self.pvc, placement=self.placement, target_gib=self.size_gib, started_at=o.now)


def _conclude_dry_run(o: RestoreObserved, what: str) -> Conclude:
    message = "; ".join([f"dry run: {what}", *(each.message for each in rollback_warnings(o))])
    return Conclude(RunOutcome(Phase.COMPLETED, "DryRun", message, o.now))


def with_retained_volume(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    pv, target = seen.persistent_volume, required(seen.request.pvc)
    if pv is None or pv.driver != CSI_DRIVER or not pv.names_pvc(seen.identity.namespace, target.name):
        return seen
    return replace(seen, kept_volume=context.cinder.find_volume(VolumeId(pv.volume_handle)))


def observe_undo(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Observe what an undo needs before it reaches the stage Reserved."""
    context.pvcs.check_allowed()
    if isinstance(context, RollbackContext):
        seen = replace(seen, undone=context.find_undone(required(seen.request.undoes).name))
    seen = with_retained_volume(with_pvc(with_pods(seen, context), context), context)
    context.pvcs.check_replacing(seen.pvc, seen.old_volume)
    pv = seen.persistent_volume
    if pv is None or seen.kept_volume is None or seen.state.pvc is not None:
        return seen
    return with_rollback_checks(seen, context, _pvc_of(seen, pv), pv.size_gib)


def _pvc_of(o: RestoreObserved, pv: PersistentVolumeFacts) -> PvcVolume:
    # With a larger request, the PVC would not be bound to its earlier volume. Its manifest can enlarge it again.
    has_grown = o.pvc is not None and size_gib(o.pvc.requested_bytes) > pv.size_gib
    request = f"{pv.size_gib}Gi" if has_grown else ""
    return PvcVolume(pv.pvc_name, pv.name, pv.storage_class, pv.access_modes, pv.volume_mode, request=request)


def back_off_offline_undo(o: RestoreObserved) -> Step | None:
    """Back off if a begun undo cannot open its cloud. It has no intents, so it would appear never to have begun."""
    if o.is_offline and o.request.undoes is not None and o.state.pvc is not None:
        return BackOff(Unavailable("the progress of the restore is not known"))
    return None


def next_step_for_undo(o: RestoreObserved) -> Step | None:
    """Return the next step to reserve the volume that an earlier rollback retained. None unless this is an undo."""
    if o.request.undoes is None:
        return None
    target, pv = required(o.request.pvc), o.persistent_volume
    what = f"VolumeRestore {o.request.undoes.name} of spec.source.undoRef"
    if o.request.mode is not PvcMode.REPLACE:
        raise InvalidSpec("spec.source.undoRef needs spec.target.persistentVolumeClaim with the mode Replace")
    if o.undone is None or not o.undone.old_volume:
        raise SourceGone(f"{what} does not exist, has not finished, or has retained no volume", reason="NothingToUndo")
    # Only the operator writes the annotation behind `kept_by`, so a namespace gets only volumes that it has retained.
    if pv is None or pv.kept_by != o.undone.uid or not pv.names_pvc(o.identity.namespace, target.name):
        raise SourceGone(
            f'{what} retains no volume of the PVC "{target.name}": the rollback was already undone, or the volume was'
            " deleted",
            reason="NothingToUndo",
        )
    if pv.deleting or o.kept_volume is None or o.kept_volume.status in UNUSABLE_VOLUME:
        raise SourceGone(
            f"PersistentVolume {pv.name} is being deleted, or the project of spec.cloudCredentialsRef does not have"
            f" its volume {pv.volume_handle}. Restore a backup instead",
            reason="NothingToUndo",
        )
    if step := check_no_rival(o):
        return step
    check_old_volume(o)
    if o.pvc is not None and o.pvc.volume_name == pv.name:
        raise SourceGone(f'the PVC "{target.name}" already has the volume {pv.name}', reason="NothingToUndo")
    require_no_obstacle(o, _pvc_of(o, pv), pv.size_gib)
    if o.request.dry_run:
        return _conclude_dry_run(o, f"the PVC would get its volume {pv.volume_handle} ({pv.name}) back")
    if o.state.pvc is not None:
        return ensure_finalizer(o) or next_step_for_reservation(o, None)
    return ensure_finalizer(o) or PlanPvc(with_metadata_of(o.pvc, _pvc_of(o, pv)))


def with_absence_check(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """If no backup matches and an empty volume is allowed, add why the bank may nevertheless have one (`doubt`)."""
    request, selected = seen.request, seen.selected
    if request.empty_in_bank is None or not isinstance(selected, SelectionFailure) or selected.reason != "NoBackupFits":
        return seen
    pvc = seen.identity.namespace, required(request.pvc).name
    return replace(seen, doubt=context.bank.doubt_about(pvc, request.empty_in_bank))


def step_without_backup(o: RestoreObserved, none: SelectionFailure) -> Step:
    """Choose an empty volume if that is allowed and the bank provably has no backup. Otherwise raise SourceGone."""
    if o.doubt is None:
        raise SourceGone(none.message, reason=none.reason)
    if o.doubt:
        raise SourceGone(
            f"the PVC does not get an empty volume: {o.doubt}. Also, {none.message}", reason="EmptyNotProven"
        )
    return ChooseEmpty()


def observe_empty(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    if seen.state.pvc is not None:
        return with_pvc_to_bind(replace(seen, volumes=context.cinder.volumes_tagged(*seen.tag)), context)
    seen = with_pvc(seen, context)
    seen = replace(seen, offered=PlacementOptions(context.cinder.volume_types(), context.cinder.availability_zones()))
    return with_node_zones(with_storage_class(seen, context, seen.pvc.storage_class if seen.pvc else ""), context)


def next_step_for_empty(o: RestoreObserved) -> Step | None:
    """Return the next step to plan, create and reserve an empty volume. None unless the PVC is to get one."""
    if not o.state.is_empty:
        return None
    if o.state.pvc is None:
        return _plan_empty(o)
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    if volume is None:
        gone = ResourceFailed("the new volume disappeared", reason="VolumeFailed")
        return (
            ensure_finalizer(o)
            or wait_for_create(o, intents.VOLUME)
            or wait_before_retry(o, intents.VOLUME, gone)
            or _create_empty_volume(o)
        )
    age = age_seconds(o, intents.VOLUME)
    if volume.status in UNUSABLE_VOLUME or (
        volume.status in CREATING_STATUSES and age > o.request.timeouts.clone.total_seconds()
    ):
        raise ResourceFailed(f"the new volume {volume.id} is {volume.status}", reason="VolumeFailed")
    if volume.status in CREATING_STATUSES:
        return Wait(poll_seconds(age), "CreatingVolume", f"volume {volume.id} is {volume.status}")
    return next_step_for_reservation(o, volume)


def _plan_empty(o: RestoreObserved) -> Step:
    if o.request.mode is not PvcMode.RESERVE or o.pvc is None or o.pvc.volume_name:
        raise InvalidSpec(
            "the bank has no backup of the PVC. spec.source.bank.emptyIfNone gives an empty volume only with the mode"
            " Reserve, and only to a PVC that exists and has no volume",
            reason="ClaimIncompatible",
        )
    gib = max(o.request.size_gib or 1, size_gib(o.pvc.requested_bytes))
    if waiting := check_no_rival(o):
        return waiting
    pvc = plan_pvc(o, gib)
    assert pvc is not None  # the mode is Reserve
    if isinstance(pvc, BackOff):
        return pvc
    if o.request.dry_run:
        return _conclude_dry_run(o, f"the bank has no backup of the PVC, which would get an empty volume of {gib} GiB")
    if not pvc.fs_type and o.around.storage_class and pvc.volume_mode is VolumeMode.FILESYSTEM:
        pvc = replace(pvc, fs_type=o.around.storage_class.fs_type)
    placement = choose_placement(
        o.request.wanted, VolumeFacts(id=VolumeId(""), name="", status="", size_gib=gib), required(o.offered)
    )
    return ensure_finalizer(o) or PlanPvc(pvc, placement_for_pvc(o, placement, pvc), gib)


def _create_empty_volume(o: RestoreObserved) -> CreateVolume:
    placement, pvc = required(o.state.placement), required(o.state.pvc)
    return CreateVolume(
        image_id=None,
        name=o.request.volume_name or pvc.persistent_volume,
        description=o.request.description or "",
        size_gib=required(o.state.target_gib),
        volume_type=placement.volume_type,
        availability_zone=placement.availability_zone,
        metadata={**intents.without_tags(o.request.metadata), **csi_metadata(o), lineage.CREATED_EMPTY: o.identity.uid},
    )
