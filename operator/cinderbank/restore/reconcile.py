"""What a restore observes in each reconciliation, and how its phase, conditions and progress are derived."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from cinderbank.errors import BAD_DATA_REASONS, CinderbankError, Unavailable
from cinderbank.facts import (
    ChunkPresence,
    Condition,
    JobRunning,
    SelectedBackup,
    TransferProgress,
    TransferSucceeded,
    size_gib,
)
from cinderbank.restore.delta import with_delta_candidates
from cinderbank.restore.delta_snapshot import with_delta_snapshots
from cinderbank.restore.drill import with_drill_images
from cinderbank.restore.encryption import secret_mark, with_secrets
from cinderbank.restore.handover import is_data_transferred, keeps_volume, may_be_in_use
from cinderbank.restore.placement import PlacementOptions, PreflightFacts
from cinderbank.restore.pvc.binding import (
    CreatePersistentVolume,
    proposed_pvc,
    pvc_temporaries,
    with_planned_class,
    with_pods,
    with_pvc,
    with_pvc_refusal,
    with_pvc_to_bind,
)
from cinderbank.restore.pvc.checks import with_node_zones
from cinderbank.restore.pvc.extension import needs_extension
from cinderbank.restore.pvc.file_system import with_file_system
from cinderbank.restore.pvc.rollback import must_leave_volume, needs_checks
from cinderbank.restore.pvc.rollback_binding import was_volume_bound
from cinderbank.restore.pvc.rollback_checks import with_rollback_checks
from cinderbank.restore.pvc.rollback_revert import MIN_FAILURES_TO_REVERT, should_revert
from cinderbank.restore.pvc.rollback_set import with_peers
from cinderbank.restore.pvc.rollback_steps import Advance
from cinderbank.restore.pvc.without_backup import observe_empty, observe_undo, with_absence_check, with_retained_volume
from cinderbank.restore.pvc_state import PvcMode, RollbackStage
from cinderbank.restore.quota import with_quota_for, with_quota_to_begin
from cinderbank.restore.rules import next_step, with_updated_state
from cinderbank.restore.standby.observe import with_leased_volume, with_offer, with_offers
from cinderbank.restore.standby.plan import has_backup
from cinderbank.restore.standby.rules import is_waiting, may_need_no_job
from cinderbank.restore.steps import (
    CreateImage,
    CreateVolume,
    OnDelete,
    PinBackup,
    PinReader,
    ProveImage,
    RestoreContext,
    RestoreObserved,
    RestoreRequest,
    RestoreState,
    UnpinReader,
    read_shared,
)
from cinderbank.restore.transport import ceph
from cinderbank.restore.transport.direct import ProveVolume
from cinderbank.restore.transport.registry import TRANSPORTS
from cinderbank.restore.unfinished import unfinished_volumes, with_own_volumes
from cinderbank.restore.unfinished_flattening import with_snapshots
from cinderbank.runs import intents
from cinderbank.runs.cleanup import try_observe
from cinderbank.runs.conditions import ConditionInputs, accepted_condition, cleaned_up_condition, kstatus_conditions
from cinderbank.runs.pvc.interface import REPLACE_FORBIDDEN, RollbackChecks
from cinderbank.runs.quota_steps import request_admission
from cinderbank.runs.reconcile import RunKind
from cinderbank.runs.retry import PERMANENT_FAILURES, fetch_messages
from cinderbank.runs.rules import existing_images
from cinderbank.runs.state import Phase, TempResource, required
from cinderbank.runs.steps import (
    CancelTransfer,
    Conclude,
    DeleteImage,
    ReconcileContext,
    Step,
    can_status_wait,
    is_bookkeeping,
)
from cinderbank.runs.transport.device import device_temporaries, with_device
from cinderbank.runs.transport.glance import failed_uploads, may_have_image

_UNCHECKED = ChunkPresence(0, 0, 0)


def observe(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add everything that the restore's current state needs to the observation. Errors of the ports propagate."""
    identity, request, state = seen.identity, seen.request, seen.state
    if identity.deleting and not identity.has_finalizer:
        return seen
    if state.is_final:
        return _observe_ended(seen, context)
    if request.dry_run and state.plan is not None and not state.intents:
        return seen  # it has its plan, and has created nothing that it would have to clean up
    cleaning = seen.is_ending
    seen = with_peers(seen, context)
    if state.rollback is not None and state.outcome is None:
        with _retry_permanent_errors():
            return _observe_rollback(seen, context, state.rollback.stage)
    if cleaning and state.source is None:
        return seen if state.pvc is None else with_pvc(_with_new_volume(seen, context), context)
    if request.undoes is not None:
        return observe_undo(seen, context)
    if state.is_empty:
        return observe_empty(seen, context)
    if state.source is None:
        return _observe_plan(seen, context)
    if seen.uses_standby:
        return _observe_standby(seen, context, cleaning=cleaning)
    if not cleaning and intents.is_done(state, intents.PIN) and not intents.has_created(state):
        seen = request_admission(seen, context, with_quota_to_begin)
        if seen.queue_error or seen.shortage:
            context.bank.heartbeat(identity.uid)
            return seen
    return _observe_work(seen, context, cleaning=cleaning)


def _observe_ended(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    identity, request, state, uid = seen.identity, seen.request, seen.state, seen.identity.uid
    deletes = identity.deleting and request.on_delete is OnDelete.DELETE
    seen = with_delta_snapshots(seen, context)
    if deletes or intents.has_lost(state):
        seen = replace(seen, volumes=context.cinder.volumes_tagged(*seen.tag))
    if intents.has_lost(state):
        seen = replace(seen, images=context.glance.images_named(intents.restore_image_name(uid)))
        seen = with_drill_images(seen, context) if request.drill else seen
    return with_pvc(seen, context) if deletes else seen


def _observe_standby(seen: RestoreObserved, context: ReconcileContext, *, cleaning: bool) -> RestoreObserved:
    if not cleaning:
        seen = with_offer(seen, context)
        needs_job = any(each.lease and not may_need_no_job(seen, each) for each in seen.offers)
        if needs_job and not intents.has_created(seen.state):
            seen = replace(seen, queue_error=context.take_turn())
        if seen.queue_error or (is_waiting(seen) and seen.state.transport):
            if intents.is_done(seen.state, intents.PIN):
                with suppress(CinderbankError):
                    context.bank.heartbeat(seen.identity.uid)
            return seen
    return _observe_work(seen, context, cleaning=cleaning)


@contextmanager
def _retry_permanent_errors() -> Iterator[None]:
    """Make permanent errors retryable: a begun rollback must continue, even after a 404 from a proxy."""
    try:
        yield
    except PERMANENT_FAILURES as error:
        raise Unavailable(error.message, reason=error.reason, request_id=error.request_id) from error


def _with_new_volume(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    if seen.request.undoes is not None:
        return seen
    return with_own_volumes(replace(seen, volumes=context.cinder.volumes_tagged(*seen.tag)))


def _observe_rollback(seen: RestoreObserved, context: ReconcileContext, stage: RollbackStage) -> RestoreObserved:
    """Observe a restore whose volume is reserved. Read little: an application may be down, or the wait may be long."""
    state = seen.state
    if stage is RollbackStage.RESERVED and intents.may_hold_pin(state):
        seen = replace(seen, transfer=context.transfers.observe())
        if not state.is_direct:
            seen = replace(seen, images=context.glance.images_named(intents.restore_image_name(seen.identity.uid)))
    if stage is RollbackStage.RESERVED:
        with suppress(CinderbankError):  # the PVC must not wait for the snapshot, which the clean-up deletes otherwise
            seen = with_delta_snapshots(seen, context)
    if seen.request.mode is PvcMode.RESERVE:
        is_watched = isinstance(context, RestoreContext) and context.are_pvcs_watched
        seen = with_pvc(replace(seen, are_pvcs_watched=is_watched), context)
        if was_volume_bound(seen):
            return _with_new_volume(seen, context)
        return with_pvc_to_bind(_with_new_volume(seen, context), context) if needs_extension(seen) else seen
    needs_pods = stage.has_reached(RollbackStage.COMMITTED) or needs_checks(seen)
    seen = _read_unless_reverting(_with_new_volume, with_pods(seen, context) if needs_pods else seen, context)
    seen = with_pvc_to_bind(seen, context) if seen.volumes else with_pvc(seen, context)
    seen = seen if seen.request.undoes is None else _read_unless_reverting(with_retained_volume, seen, context)
    if seen.persistent_volume is None or not needs_checks(seen):
        return seen
    try:
        return with_rollback_checks(seen, context, required(state.pvc), seen.persistent_volume.size_gib)
    except CinderbankError as error:  # a webhook that is down must not prevent a cancel or a revert
        # An earlier release's RBAC also means that the admission guard is not installed.
        return replace(seen, checks=RollbackChecks(refusal="" if error.reason == REPLACE_FORBIDDEN else error.message))


def _read_unless_reverting(
    read: Callable[[RestoreObserved, ReconcileContext], RestoreObserved], o: RestoreObserved, context: ReconcileContext
) -> RestoreObserved:
    """Call `read` unless the rollback is being reverted, and record repeated failures as a cause to revert. A revert
    needs no cloud access: the CSI driver attaches the old volumes with its own credentials."""
    if should_revert(o):
        return o
    try:
        return read(o, context)
    except CinderbankError as error:
        failed = replace(o, cloud_failure=f"the new volume cannot be read: {error.message}")
        if o.state.failures < MIN_FAILURES_TO_REVERT or not should_revert(failed):
            raise
        return failed


def _observe_plan(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    seen = _observe_backup(seen, context)
    if isinstance(seen.selected, SelectedBackup):
        return seen  # the choice is recorded first, whatever the PVC is
    seen = _with_pvc_plan(with_pvc(seen, context), context)
    seen = with_delta_candidates(seen, context)
    if seen.found is None or seen.survey is None or seen.survey.chunks is not _UNCHECKED:
        return seen
    step, ready = next_step(seen), {each.name for each in seen.offers if has_backup(seen, each)}
    if seen.request.needs_standby or not isinstance(step, PinBackup) or (step.standby and step.standby.name in ready):
        return seen  # the time to list the chunks grows with the volume
    return replace(seen, survey=replace(seen.survey, chunks=context.bank.find_chunks(seen.found.site, seen.backup_id)))


def _with_pvc_plan(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    if seen.request.pvc is None or seen.offered is None:
        return seen
    seen = with_file_system(seen, context, proposed_pvc(seen))
    gib = seen.request.size_gib or size_gib(required(seen.found).size_bytes)
    if seen.request.mode is PvcMode.REPLACE:
        context.pvcs.check_replacing(seen.pvc, seen.old_volume)
        seen = with_rollback_checks(with_pods(seen, context), context, proposed_pvc(seen), gib)
    else:
        seen = with_pvc_refusal(seen, context, gib)
    return with_node_zones(with_planned_class(seen, context), context)


def _observe_work(seen: RestoreObserved, context: ReconcileContext, *, cleaning: bool) -> RestoreObserved:
    request, state, uid = seen.request, seen.state, seen.identity.uid
    seen = try_observe(seen, lambda o: replace(o, transfer=context.transfers.observe()))
    # A resource cannot exist before its intent is recorded, so it is not listed until then.
    if cleaning or intents.find(state, intents.VOLUME) or state.is_direct:
        tag = (intents.RESTORE_TAG, uid)
        seen = try_observe(seen, lambda o: replace(o, volumes=context.cinder.volumes_tagged(*tag)), "volume")
        seen = with_own_volumes(try_observe(seen, lambda o: with_device(o, context, *tag), "volume"))
    if not state.is_direct or intents.find(state, intents.IMAGE) or (cleaning and may_have_image(state)):
        name = intents.restore_image_name(uid)
        seen = try_observe(seen, lambda o: replace(o, images=context.glance.images_named(name)), "image")
    if request.drill:
        seen = with_drill_images(seen, context)
    seen = try_observe(seen, lambda o: with_snapshots(o, context))
    seen = try_observe(seen, lambda o: with_delta_snapshots(o, context), "snapshot")
    seen = with_secrets(seen, context, cleaning=cleaning)
    if seen.uses_standby:
        seen = try_observe(seen, lambda o: with_leased_volume(o, context))
    if cleaning:
        has_begun = intents.find(state, intents.PERSISTENT_VOLUME) or request.mode is PvcMode.REPLACE
        return with_pvc(seen, context) if has_begun else seen
    if state.transport is None:
        seen = replace(seen, found=context.bank.find(seen.backup_id, state.site))
        for transport in TRANSPORTS if seen.found and state.no_ceph else ():
            seen = transport.observe(seen, context)
    if state.transport is ceph.NAME:
        seen = ceph.observe_for_job(seen, context)
    seen = _with_pvc_once_written(seen, context)
    try:
        if intents.is_done(state, intents.PIN):
            context.bank.heartbeat(uid)
    except CinderbankError:
        if not is_data_transferred(state):
            raise
    failed = [(volume, intents.VOLUME) for volume in seen.volumes if "error" in volume.status]
    failed += failed_uploads(seen, intents.DRILL_IMAGE, seen.drill_images)
    seen = replace(seen, messages=fetch_messages(failed, state, context.cinder))
    return with_quota_for(next_step(with_updated_state(seen)), seen, context) if seen.state.nodes_project else seen


def _with_pvc_once_written(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """An unfinished volume is never handed over, so its PVC does not matter while a Job writes it."""
    has_finished_volume = len(unfinished_volumes(seen)) < len(seen.volumes)
    if has_finished_volume or intents.find(seen.state, intents.PERSISTENT_VOLUME):
        return with_pvc_to_bind(seen, context)
    return seen


def _observe_backup(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the backup and the facts for planning its restore. A selector runs only once: its result is persisted."""
    request, resolved = seen.request, seen.state.resolved
    if request.pvc is not None:
        context.pvcs.check_allowed()  # before anything is created
    if request.selector is not None and resolved is None:
        return with_absence_check(replace(seen, selected=context.bank.select(request.selector)), context)
    site = request.site if resolved is None else resolved.site
    description = context.bank.find(seen.backup_id, site, request.volume_id)
    if description is None:
        return seen
    seen = replace(seen, found=description)
    for transport in TRANSPORTS:
        seen = transport.observe(seen, context)
    if not (seen.identity.has_finalizer or request.dry_run):
        return seen  # the finalizer comes first
    cinder = context.cinder
    if description.encryption is not None:
        # Check that there is a usable key manager before anything is created.
        context.key_manager.marked_secrets(secret_mark(seen.identity.uid))
    offered = read_shared(
        context, "placement", lambda: PlacementOptions(cinder.volume_types(), cinder.availability_zones())
    )
    seen = with_offers(replace(seen, offered=offered), context)
    if request.needs_standby:
        return replace(seen, survey=PreflightFacts(None, _UNCHECKED))
    if (request.salvage or request.drill) and not request.dry_run:
        return seen  # they read the backup even if it is known to be damaged
    chunks = _UNCHECKED if seen.offers else context.bank.find_chunks(description.site, description.backup_id)
    if not chunks.is_intact and context.bank.find(seen.backup_id, site, request.volume_id) is None:
        return replace(seen, found=None)  # it is not damaged: it was deleted in the meantime
    if not request.dry_run:
        return replace(seen, survey=PreflightFacts(None, chunks))
    name = request.volume_name or ("" if request.pvc else description.volume_name)
    quota = read_shared(context, "quota", cinder.quota_left)  # only for a warning: a reservation reads its own
    return replace(seen, survey=PreflightFacts(quota, chunks, cinder.volumes_named(name) if name else ()))


def temporaries(o: RestoreObserved) -> tuple[TempResource, ...]:
    outcome = o.state.outcome
    handed_over = outcome is not None and outcome.phase is Phase.COMPLETED and not o.request.drill
    handed_over = handed_over or (outcome is not None and (must_leave_volume(o) or keeps_volume(o)))
    volumes = () if handed_over else o.volumes
    return (
        *(TempResource("volume", each.id, each.name) for each in volumes),
        *(TempResource("snapshot", each.id, each.name) for each in o.delta_snapshots),
        *(TempResource("image", each.id, each.name) for each in existing_images([*o.images, *o.drill_images])),
        *(TempResource("secret", each, "") for each in o.secrets),
        *device_temporaries(o),
        *(() if handed_over else pvc_temporaries(o)),
    )


def progress(o: RestoreObserved, state: RestoreState) -> TransferProgress | None:
    if isinstance(o.transfer, JobRunning | TransferSucceeded):
        return o.transfer.progress
    is_proven = any(image.id == state.image_proven for image in o.images)
    if not is_proven or state.size_bytes is None:
        return None
    return TransferProgress(bytes_total=state.size_bytes, bytes_processed=state.size_bytes)


def restore_conditions(s: ConditionInputs, request: RestoreRequest) -> tuple[Condition, ...]:
    shared = (*kstatus_conditions(s), accepted_condition(s), cleaned_up_condition(s))
    return (*shared, _verified_condition(s.state)) if request.drill else shared


def _verified_condition(state: RestoreState) -> Condition:
    """Return the Verified condition of a drill. A drill that could not run says nothing about the backup."""
    outcome = state.outcome
    if outcome is not None and state.different is not None:
        return Condition("Verified", "False", "DrillFoundDifference", outcome.message)
    if outcome is not None and outcome.reason == "Verified":
        return Condition("Verified", "True", "RestoreDrill", outcome.message)
    if outcome is not None and outcome.reason in BAD_DATA_REASONS:
        return Condition("Verified", "False", outcome.reason, outcome.message)
    reason = "NotCompared" if outcome is None else outcome.reason
    return Condition("Verified", "Unknown", reason, "this drill has not compared the backup")


def _is_harmless(step: Step) -> bool:
    """Return True if the step may be decided on a spec and clients that are some seconds old. It only writes the
    status, which fails if the object has changed, or at worst creates an empty image in vain."""
    if isinstance(step, Conclude):
        return step.outcome.reason == "DryRun"
    if type(step) is Advance:
        return (
            step.rollback.stage is RollbackStage.RESERVED
        )  # a later stage lets the others of its set delete their PVCs
    if isinstance(step, PinBackup):
        return step.standby is None  # otherwise the status asks a standby for its volume
    return is_bookkeeping(step) or type(step) in (CreateImage, ProveImage, ProveVolume)


def _can_status_wait(step: Step, before: RestoreState) -> bool:
    if before.standby is not None:
        return False  # its VolumeStandby follows the status
    if isinstance(step, PinBackup):
        return step.standby is None  # a plan that is lost is made again, and nothing depends on it before the pin
    if isinstance(step, Conclude):
        return step.outcome.reason == "DryRun"  # it follows from the plan, and the next step makes it final
    if type(step) in (PinReader, CreateImage, CreateVolume, CreatePersistentVolume):
        return True  # the intent is stored, and leads to the result
    if type(step) is ProveImage:
        return True  # the Job keeps its result until the intent of the volume has stored the proof
    if type(step) in (CancelTransfer, DeleteImage, UnpinReader) and before.rollback is not None:
        return True  # the volume is reserved, and the restore releases whatever it still finds
    return can_status_wait(step, before)


RESTORE = RunKind(
    observation=RestoreObserved,
    observe=observe,
    with_updated_state=with_updated_state,
    next_step=next_step,
    phases=(
        (intents.COMPARE, Phase.COMPARING),
        (intents.DRILL_IMAGE, Phase.IMAGING),
        (intents.DEVICE, Phase.TRANSFERRING),
        (intents.VOLUME, Phase.CREATING_VOLUME),
        (intents.IMAGE, Phase.TRANSFERRING),
        (intents.DELTA_SNAPSHOT, Phase.CREATING_VOLUME),
    ),
    conditions=restore_conditions,
    temporaries=temporaries,
    progress=progress,
    may_be_in_use=may_be_in_use,
    is_harmless=_is_harmless,
    can_status_wait=_can_status_wait,
)
