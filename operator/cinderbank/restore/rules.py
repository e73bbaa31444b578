"""Decides the next step of a restore, from what was observed in this reconciliation. A pure function.

    Pending ──► Transferring ──► CreatingVolume ──► CleaningUp ──► Completed
       │             │                 │
       └─────── failed or canceled ────┴──────────► CleaningUp ──► Failed | Canceled

The rules are evaluated from top to bottom. The first one that returns a step wins:

| rule | applies when | step |
|---|---|---|
| handle_finished | the outcome is final | DeleteSnapshot of a delta restore; add or remove the finalizer; DeleteVolume if deleted with onDelete Delete; Idle |
| ignore_unstarted | the object was deleted before it got our finalizer | Idle |
| back_off_offline_undo | an undo has begun, and its cloud cannot be opened | BackOff |
| flattening | version 0.1.0 has begun to flatten the volume | see restore.unfinished_flattening |
| return_lease | a restore that has failed or was canceled uses a standby volume | see restore.standby.rules |
| clean_up_after_success | the volume is ready and its PVC bound | DeleteImage until it is gone, DeleteSecret, UnpinReader, Finish |
| clean_up_everything | it has failed, was canceled, or is an ended drill | clean-up: transfer, device, PVC, volume, image, snapshot, secret; UnpinReader, Finish |
| next_step_for_rollback | the volume is reserved for a PVC, and may not be canceled now | see restore.pvc.rollback |
| conclude_if_canceled | spec.cancel is set, or the object is being deleted | Conclude(Canceled) |
| fail_with_set | another restore of its set has failed | Conclude(Failed) |
| next_step_for_undo, next_step_for_empty | no backup is read | see restore.pvc.without_backup |
| resolve_selector | a selector names the backup and was not evaluated yet | Conclude(Failed), Resolve |
| plan_and_pin_backup | no backup is pinned yet | Conclude(Failed), BackOff, AddFinalizer, PinBackup |
| conclude_dry_run | spec.dryRun is set | Conclude(Completed) |
| require_encryption_status | the volume was encrypted, and the status does not say how | Conclude(Failed) |
| ensure_finalizer | someone removed our finalizer | AddFinalizer |
| ensure_pinned | the backup is not protected in the bank yet | PinReader |
| wait_in_queue | nothing is created yet, and other restores come first | BackOff |
| clone_without_snapshot_quota | the quota is insufficient for the snapshot of a delta restore | GiveUpSnapshot |
| wait_for_quota | the quota is insufficient for the new volume | Wait, BackOff; see runs.quota_steps |
| choose_next_transport | a transport was given up | DeleteVolume (after a Ceph job), ChooseTransport, Conclude(Failed) |
| standby_stage | a standby volume is used, and not taken yet | see restore.standby.rules |
| fall_back_from_delta | the snapshot or clone of a delta restore cannot be used | GiveUpSnapshot, GiveUpDelta, their deletion; see restore.delta |
| clean_up_old_transport | the abandoned transport has leftovers | its clean-up, DeleteVolume |
| next_step_for_drill | a drill has an image of its scratch volume | see restore.transport.glance |
| next_step_for_volume | otherwise | the steps of the chosen transport; then see restore.image_properties, restore.unwritten, restore.pvc.binding |

The transport, and type and zone of the new volume, are chosen when the backup is pinned: see restore.transport and
restore.placement. A dry run ends there.

Once the outcome is Completed the new volume belongs to the user. Before that the clean-up deletes it.
"""

from collections.abc import Iterator
from dataclasses import replace

from cinderbank.errors import DataCorrupt, InvalidSpec, ResourceFailed, SourceGone, Unavailable
from cinderbank.facts import (
    ENCRYPTION_TAG,
    GIB,
    JobAbsent,
    RunWarning,
    SelectedBackup,
    SelectionFailure,
    VolumeFacts,
    size_gib,
)
from cinderbank.lineage import IMPORTER_TAG, run_id_from_tags
from cinderbank.ports.bank import BackupDescription, source_volume_facts
from cinderbank.restore.delta import fall_back_from_delta, plan_delta
from cinderbank.restore.delta_snapshot import clone_without_snapshot_quota, delete_delta_snapshot
from cinderbank.restore.drill import next_step_for_report
from cinderbank.restore.encryption import (
    check_volume_encryption,
    delete_unused_secret,
    encrypted_placement,
    is_encrypted,
    require_encryption_status,
)
from cinderbank.restore.handover import delete_overdue_image, keeps_volume, restored_outcome
from cinderbank.restore.image_properties import next_step_for_properties
from cinderbank.restore.new_volume import build_volume_request
from cinderbank.restore.placement import (
    PlacementOptions,
    choose_placement,
    damage_warnings,
    dry_run_summary,
    make_plan,
    size_warnings,
)
from cinderbank.restore.pvc.binding import (
    clean_up_pvc,
    next_step_for_pvc,
    plan_pvc,
    pv_taken_error,
    pvc_warnings,
    wait_if_volume_held,
    with_pvc_intents,
)
from cinderbank.restore.pvc.checks import placement_for_pvc
from cinderbank.restore.pvc.file_system import require_no_formatting
from cinderbank.restore.pvc.recorded import recorded_request
from cinderbank.restore.pvc.reservation import (
    check_no_rival,
    check_old_volume,
    next_step_for_reservation,
    rollback_warnings,
)
from cinderbank.restore.pvc.rollback import clean_up_rollback, must_leave_volume, next_step_for_rollback
from cinderbank.restore.pvc.rollback_binding import is_volume_given_away
from cinderbank.restore.pvc.rollback_checks import require_no_obstacle
from cinderbank.restore.pvc.rollback_set import fail_with_set
from cinderbank.restore.pvc.without_backup import (
    back_off_offline_undo,
    next_step_for_empty,
    next_step_for_undo,
    step_without_backup,
)
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.standby.plan import bytes_to_move, choose_offer, initial_state, transport_for
from cinderbank.restore.standby.rules import return_lease, standby_stage
from cinderbank.restore.standby_state import UNDESCRIBED_TAG
from cinderbank.restore.steps import (
    CREATING_STATUSES,
    OnDelete,
    PinBackup,
    PinReader,
    Resolve,
    RestoreObserved,
    UnpinReader,
    target_gib,
)
from cinderbank.restore.transport.glance import (
    RECEIVING_STATUSES,
    conversion_fallback,
    delete_uploaded_images,
    next_step_for_drill,
    with_refusal_message,
)
from cinderbank.restore.transport.registry import TRANSPORTS, choose_transport
from cinderbank.restore.unfinished import unfinished_volumes
from cinderbank.restore.unfinished_flattening import flattening
from cinderbank.restore.unwritten import mark_unwritten, track_availability
from cinderbank.runs import intents
from cinderbank.runs.cleanup import pick_cleanup_step
from cinderbank.runs.image_format import restore_image_bytes, with_transport_advice
from cinderbank.runs.pvc.interface import request_bytes
from cinderbank.runs.quota_steps import wait_for_quota
from cinderbank.runs.retry import COPY_FROM_IMAGE, SCHEDULE, cinder_failure, has_message_about, poll_seconds
from cinderbank.runs.rules import (
    DELETABLE_VOLUME,
    UNUSABLE_VOLUME,
    age_seconds,
    apply_backoff,
    apply_rules,
    clean_up_late,
    delete_images,
    delete_volumes,
    end_transfer,
    ensure_finalizer,
    existing_images,
    finalizer_step,
    first_usable,
    ignore_unstarted,
    remove_failed,
    timeout_error,
    wait_in_queue,
    wait_until_settled,
)
from cinderbank.runs.state import Phase, RunOutcome, Transport, required
from cinderbank.runs.steps import (
    IMAGE_IN_USE,
    AddFinalizer,
    BackOff,
    ChooseTransport,
    Conclude,
    DeleteImage,
    DeleteVolume,
    Effect,
    Finish,
    RemoveFinalizer,
    Step,
    Wait,
)
from cinderbank.runs.transport.device import wait_for_pv_deletion
from cinderbank.runs.transport.interface import chosen_transport, clean_up_abandoned
from cinderbank.runs.volume_properties import NOT_BACKED_UP, UNKNOWN, describe_omissions


def next_step(o: RestoreObserved) -> Step:
    """Return the step of the first rule that applies. A step with an effect waits while a back-off runs."""
    return apply_backoff(o, apply_rules(RULES, o))


def with_updated_state(o: RestoreObserved) -> RestoreObserved:
    """Return the observation with the observed resources recorded in its persisted state (`state`)."""
    state = o.state
    state = intents.record_listing(state, intents.VOLUME, [v.id for v in o.volumes])
    state = intents.record_listing(state, intents.IMAGE, [i.id for i in o.images])
    state = intents.record_listing(state, intents.SECRET, o.secrets)
    state = with_pvc_intents(o, state)
    state = intents.record_listing(state, intents.DRILL_IMAGE, [i.id for i in o.drill_images])
    # A late request may create a second volume at any moment. The first one that was listed stays the restored one.
    o = replace(o, volumes=sorted(o.volumes, key=lambda volume: volume.id != state.created_volume_id))
    usable = [volume for volume in o.volumes if volume.status not in UNUSABLE_VOLUME]
    if usable and state.outcome is None and not o.request.drill:
        state = replace(state, created_volume_id=usable[0].id)
    state = track_availability(o, state)
    # Track since when an image has been waiting for data that no transfer sends.
    is_waiting = any(image.status in RECEIVING_STATUSES for image in o.images) and isinstance(o.transfer, JobAbsent)
    return replace(o, state=intents.track_since(state, intents.BUSY, o.now, holds=is_waiting))


def handle_finished(o: RestoreObserved) -> Step | None:
    """Once the outcome is final, return the step that deletes what remains or appears late, or applies `onDelete`."""
    if not o.state.is_final:
        return None
    deletes_volume = _has_restored_volume(o) and o.request.on_delete is OnDelete.DELETE
    step = clean_up_late(o, lambda: _delete_late_resources(o)) or finalizer_step(
        o, keeps_end_product=deletes_volume, delete_end_product=lambda: _delete_restored_volume(o)
    )
    if isinstance(step, Effect):
        return step  # a volume goes before the snapshot that it was created from, so that it is not flattened
    return ignore_unstarted(o) or delete_delta_snapshot(o) or step


def _has_restored_volume(o: RestoreObserved) -> bool:
    return required(o.state.outcome).phase is Phase.COMPLETED and not (o.request.dry_run or o.request.drill)


def _delete_late_resources(o: RestoreObserved) -> Step | None:
    is_left = bool(_restored_volume(o))  # the clean-up has ended, so it has left that volume on purpose
    may_be_bound = is_left or _has_restored_volume(o) or o.state.rollback is not None or keeps_volume(o)
    volumes = _duplicate_volumes(o) if may_be_bound else o.volumes
    # If the image of that volume still exists, the volume is its clone, and Glance would refuse forever.
    images = [each for each in o.images if not (is_left and each.id == o.state.image_proven)]
    return delete_volumes(o, volumes) or delete_images(o, [*images, *o.drill_images])


def _delete_restored_volume(o: RestoreObserved) -> Step | None:
    if o.is_offline:
        return BackOff(Unavailable("it is not known whether the restored volume exists"))
    return wait_if_volume_held(o) or clean_up_pvc(o) or delete_volumes(o, _restored_volume(o))


def _restored_volume(o: RestoreObserved) -> list[VolumeFacts]:
    """Return the restored volume without its copies, to which Cinder's backups and many scripts also give our tag."""
    return [volume for volume in o.volumes if volume.id == o.state.created_volume_id]


def _duplicate_volumes(o: RestoreObserved) -> list[VolumeFacts]:
    """Return the extra volumes from requests whose response was lost: they are unfinished or have our image's metadata.
    Users' copies can have our tag and that metadata too, so return nothing unless a response was lost."""
    if not intents.has_lost(o.state):
        return []
    proven = o.state.image_proven
    return [
        volume
        for volume in o.volumes
        if volume.id != o.state.created_volume_id
        and (volume in unfinished_volumes(o) or (proven and volume.image_metadata.get("image_id") == proven))
    ]


def clean_up_after_success(o: RestoreObserved) -> Step | None:
    outcome = o.state.outcome
    if outcome is None or outcome.phase is not Phase.COMPLETED or o.request.drill:
        return None
    image = _delete_image(o)
    image_stays = isinstance(image, (Wait, RemoveFinalizer))
    unpin = _unpin(o) if image_stays else None  # the image may exist for years
    return (
        pick_cleanup_step(o, end_transfer(o), delete_volumes(o, _duplicate_volumes(o)), unpin, image)
        or delete_unused_secret(o)
        or wait_until_settled(o, intents.IMAGE, intents.SECRET)
        or _unpin(o)
        or wait_for_pv_deletion(o)
        or Finish(replace(outcome, final=True))
    )


def _delete_image(o: RestoreObserved) -> Step | None:
    """Return the step that deletes the temporary image, which Glance refuses while the new volume is its clone
    (docs/adr/0014-images-in-ceph.md). If the VolumeRestore is deleted meanwhile, onDelete Delete deletes the volume
    first. Detach tries once more, and then leaves the image to controllers/runs/left_images.py."""
    step = delete_uploaded_images(o)
    refusal = o.state.last_error
    if step is None or refusal is None or refusal.reason != IMAGE_IN_USE:
        return step
    if not o.identity.deleting:
        return replace(step, message=refusal.message) if isinstance(step, Wait) else step
    if o.request.on_delete is OnDelete.DELETE and (first := _delete_restored_volume(o)):
        return first
    if o.state.failures and _restored_volume(o):
        return RemoveFinalizer()  # refused in the last reconciliation; the status still names the image
    return with_refusal_message(o, DeleteImage(existing_images(o.images)[0].id))


def clean_up_everything(o: RestoreObserved) -> Step | None:
    """Return the next clean-up step of a failed or canceled restore, or of any drill. A drill's read-back image goes
    first, as its volume is `uploading` until then. Volumes precede the uploaded image, as they may be its clones. But a
    volume that still copies from the image cannot be deleted until the image's deletion has made it fail."""
    if o.state.outcome is None:
        return None
    pvc_step = clean_up_rollback(o) or (None if must_leave_volume(o) else clean_up_pvc(o))
    volumes = () if pvc_step or must_leave_volume(o) or keeps_volume(o) else o.volumes
    outcome = o.state.outcome
    image_step = delete_uploaded_images(o)
    if cause := _why_volume_is_kept(o):
        note = f". Volume {o.state.created_volume_id} is kept, because {cause}"
        if image_step and _has_image_a_clone(o):
            # The wait for the volume's deletion would have no end, and would block the next restore of the PVC.
            image_step = None
            note += f". It is a clone of image {existing_images(o.images)[0].id}; delete that image after the volume"
        outcome = replace(outcome, message=outcome.message.removesuffix("; nothing is kept") + note)
    steps = (
        end_transfer(o),
        *(each.clean_up(o) for each in TRANSPORTS),
        pvc_step,
        delete_volumes(o, [each for each in volumes if each.status in DELETABLE_VOLUME]),
        image_step,
        delete_volumes(o, [each for each in volumes if each.status not in DELETABLE_VOLUME]),
        delete_delta_snapshot(o),  # last, because Cinder would first flatten a volume that still exists
    )
    return (
        pick_cleanup_step(
            o, *steps, next_step_for_report(o) if any(steps) else None
        )  # a difference is reported even if these are stuck
        or delete_unused_secret(o)
        or wait_until_settled(o, *CREATE_INTENTS)
        or next_step_for_report(o)
        or _unpin(o)
        or wait_for_pv_deletion(o)
        or Finish(replace(outcome, final=True))
    )


def _why_volume_is_kept(o: RestoreObserved) -> str | None:
    if keeps_volume(o):
        return "it may be the only copy of the data"
    if is_volume_given_away(o):
        return "another PVC may use it"
    return None


def _has_image_a_clone(o: RestoreObserved) -> bool:
    return o.state.last_error is not None and o.state.last_error.reason == IMAGE_IN_USE


CREATE_INTENTS = (
    intents.SECRET,
    intents.IMAGE,
    intents.VOLUME,
    intents.DRILL_IMAGE,
    intents.PERSISTENT_VOLUME,
    intents.PVC,
)


def _unpin(o: RestoreObserved) -> UnpinReader | None:
    if not intents.may_hold_pin(o.state):
        return None
    is_given_up = o.state.outcome is not None and o.state.outcome.phase is not Phase.COMPLETED
    if o.is_offline and is_given_up:
        return None
    return UnpinReader(is_optional=is_given_up or o.identity.deleting)


def conclude_if_canceled(o: RestoreObserved) -> Step | None:
    if not o.is_canceled:
        return None
    cause = "by spec.cancel" if o.request.cancel else "because the object was deleted"
    message = f"canceled {cause} before the volume was ready"
    if not is_volume_given_away(o):
        message += "; nothing is kept"
    return Conclude(RunOutcome(Phase.CANCELED, "Canceled", message, o.now))


def fail_if_given_away(o: RestoreObserved) -> Step | None:
    """Raise before a second volume or PersistentVolume replaces the one that someone else has taken."""
    if is_volume_given_away(o):
        raise pv_taken_error(o.new_volume_name)
    return None


def resolve_selector(o: RestoreObserved) -> Step | None:
    if o.request.selector is None or o.state.resolved is not None or o.state.source is not None:
        return None
    match o.selected:
        case SelectedBackup() as selected:
            return Resolve(selected)
        case SelectionFailure() as no_match:
            return step_without_backup(o, no_match)
        case None:
            return Wait(poll_seconds(0), "Pending", "searching for a matching backup")


def plan_and_pin_backup(o: RestoreObserved) -> Step | None:
    """Check the request, and return the step that records the backup, transport, placement and PVC. None once done."""
    if o.state.source is not None:
        return None
    found, request = _require_found_backup(o), o.request
    min_gib = size_gib(found.size_bytes)
    gib = request.size_gib or min_gib
    if gib < min_gib:
        raise InvalidSpec(
            f"spec.target.sizeGiB is {gib}, but the backed-up volume has {min_gib} GiB; "
            f"remove the field or set it to at least {min_gib}",
            reason="TargetTooSmall",
        )
    if step := request.pvc and check_no_rival(o):
        return step
    if request.mode is not PvcMode.CREATE:
        check_old_volume(o)
    pvc_gib = _larger_size_for_pvc(o, gib)
    gib = pvc_gib or gib
    choice = choose_transport(o, found, gib)
    pvc = plan_pvc(o, gib)
    if isinstance(pvc, BackOff):
        return pvc
    if not o.identity.has_finalizer and not request.dry_run:
        return AddFinalizer()
    placement = choose_placement(request.wanted, source_volume_facts(found), o.offered or PlacementOptions((), None))
    if found.encryption is not None or ENCRYPTION_TAG in found.tags:
        placement = encrypted_placement(placement, found, gib)
    if not request.drill:
        placement = replace(placement, warnings=(*placement.warnings, *_backup_warnings(found, gib)))
    if pvc is not None:
        require_no_formatting(o, pvc)
        require_no_obstacle(o, pvc, gib)
        placement = placement_for_pvc(o, placement, pvc)
        placement = replace(placement, warnings=(*placement.warnings, *pvc_warnings(o, pvc), *rollback_warnings(o)))
    return _with_standby_and_plan(
        o, PinBackup(found=found, choice=choice, placement=placement, pvc=pvc, target_gib=pvc_gib), gib
    )


def _larger_size_for_pvc(o: RestoreObserved, gib: int) -> int | None:
    """Return the size that the PVC needs to bind, if that is more than `gib` and the spec names no size."""
    if o.request.pvc is None or o.request.size_gib:
        return None
    needed_bytes = request_bytes(recorded_request(o))  # the backup may have been made while an expansion was pending
    if o.pvc is not None and o.request.mode is not PvcMode.CREATE:
        needed_bytes = max(needed_bytes, o.pvc.requested_bytes)
    return size_gib(needed_bytes) if needed_bytes > gib * GIB else None


def _with_standby_and_plan(o: RestoreObserved, step: PinBackup, gib: int) -> PinBackup:
    """Add the standby volume or the volume to clone, and a dry run's plan. A real restore raises if chunks are missing."""
    found, survey = step.found, o.survey
    offer, placement = choose_offer(o, step.choice, step.placement)
    step = replace(step, placement=placement)
    if offer is not None:
        step = replace(step, choice=transport_for(o, offer, step.choice), standby=initial_state(o, offer))
    else:
        step = plan_delta(o, step, gib)
    if survey is None or not o.request.dry_run:
        if survey is not None and (damage := damage_warnings(survey.chunks, salvage=False)):
            raise DataCorrupt(damage[0].message, reason=damage[0].reason)
        return step
    only_data = step.choice.transport is not Transport.RAW and found.data_bytes is not None
    all_bytes = (found.data_bytes or 0) if only_data else found.size_bytes
    image_bytes = restore_image_bytes(step.choice.transport, size_bytes=found.size_bytes, data_bytes=found.data_bytes)
    plan = make_plan(
        size_gib=max(gib, offer.size_gib) if offer else gib,
        bytes_to_move=bytes_to_move(o, offer, all_bytes) if offer else all_bytes,
        placement=step.placement,
        survey=replace(survey, quota_left=None) if offer else survey,
        of_choice=o.warnings,
        run=run_id_from_tags(found.tags, found.backup_name),
        salvage=o.request.salvage,
        image_bytes=0 if offer else image_bytes,
    )
    return replace(step, plan=plan)


def _backup_warnings(found: BackupDescription, gib: int) -> Iterator[RunWarning]:
    # `encrypted_placement` warns about an encrypted volume's size, and an imported disk had no size in Cinder.
    if found.encryption is None and not found.tags.keys() & {ENCRYPTION_TAG, IMPORTER_TAG}:
        yield from size_warnings(found.size_bytes, gib)
    if message := describe_omissions(found.tags):
        yield RunWarning(NOT_BACKED_UP, message)
    if UNDESCRIBED_TAG in found.tags:
        message = "metadata, image properties, and the labels and annotations of a PVC are not restored"
        yield RunWarning(UNKNOWN, f"{message}, because the VolumeRestore of the standby's last update is gone")


def choose_next_transport(o: RestoreObserved) -> Step | None:
    if o.state.transport or not (o.state.no_device or o.state.no_ceph):
        return None
    choice = choose_transport(o, _require_found_backup(o), target_gib(o.request, o.state))
    # A delayed Ceph job may resume the image that it has begun, so no other transport finishes that volume.
    had_ceph_job = o.state.transfer_attempt and not o.state.no_device
    return delete_volumes(o, unfinished_volumes(o) if had_ceph_job else ()) or ChooseTransport(choice)


def _require_found_backup(o: RestoreObserved) -> BackupDescription:
    if o.found is None:
        raise SourceGone(
            f"the bank has no backup {o.backup_id}{_format_source(o)}: it was never committed, or it was "
            "deleted. Check the id, and the location of the bank",
            reason="BackupNotFound",
        )
    return o.found


def _format_source(o: RestoreObserved) -> str:
    site = o.state.resolved.site if o.state.resolved else o.request.site
    text = f" of site {site}" if site else ""
    return f"{text}, volume {o.request.volume_id}" if o.request.volume_id else text


def conclude_dry_run(o: RestoreObserved) -> Step | None:
    """Return the step that completes a dry run, so that it never reaches later rules, whatever its status contains."""
    if not o.request.dry_run:
        return None
    use = o.state.standby
    message = dry_run_summary(required(o.state.plan)) + (
        f"; it would take the volume of VolumeStandby {use.name}" if use else ""
    )
    return Conclude(RunOutcome(Phase.COMPLETED, "DryRun", message, o.now))


def ensure_pinned(o: RestoreObserved) -> Step | None:
    """Return the step that pins the backup, if needed. A restore that requires a standby must work without the bank."""
    return None if o.request.needs_standby or intents.is_done(o.state, intents.PIN) else PinReader()


def clean_up_old_transport(o: RestoreObserved) -> Step | None:
    """Delete what an abandoned transport has left. Only a direct transport can use an empty volume."""
    return clean_up_abandoned(TRANSPORTS, o) or (
        None if o.state.is_direct else delete_volumes(o, unfinished_volumes(o))
    )


def next_step_for_volume(o: RestoreObserved) -> Step:
    volume = first_usable(o.volumes, UNUSABLE_VOLUME)
    if volume is None and o.request.needs_standby:
        raise ResourceFailed("the volume that was taken from the standby has disappeared", reason="VolumeFailed")
    if volume is None:
        return chosen_transport(TRANSPORTS, o.state).prepare(o)
    if volume.status == "deleting":
        seconds = poll_seconds(age_seconds(o, DeleteVolume.intent) or age_seconds(o, intents.VOLUME))
        return Wait(seconds, "CreatingVolume", f"volume {volume.id} is being deleted", lacks_timeout=True)
    if volume.status in UNUSABLE_VOLUME:
        if step := conversion_fallback(o, volume):
            return step
        error = _volume_error(o, volume)
        return remove_failed(o, intents.VOLUME, DeleteVolume(volume.id, because=error), error)
    if volume.status in CREATING_STATUSES:
        age = age_seconds(o, intents.VOLUME)
        # Cinder copies the whole image, which may take as long as an upload.
        limit = o.request.timeouts.image
        if age > limit.total_seconds():
            raise timeout_error("VolumeTimeout", f"volume {volume.id} is still {volume.status}", limit)
        return Wait(poll_seconds(age), "CreatingVolume", f"volume {volume.id} is {volume.status}")
    return _hand_over(o, volume)


def _hand_over(o: RestoreObserved, volume: VolumeFacts) -> Step:
    """Let the transport finish the volume, correct its properties, and bind its PVC. That completes the restore."""
    check_volume_encryption(o, volume)
    wanted = build_volume_request(o, None)
    if step := chosen_transport(TRANSPORTS, o.state).open_volume(o, volume, wanted):
        return step
    pvc_step = next_step_for_pvc if o.request.mode is PvcMode.CREATE else next_step_for_reservation
    if step := next_step_for_properties(o, volume, wanted.metadata) or mark_unwritten(o, volume) or pvc_step(o, volume):
        return delete_overdue_image(o) or step
    return Conclude(restored_outcome(o, "Restored", f"volume {volume.id} ({volume.name}) is restored"))


def _volume_error(o: RestoreObserved, volume: VolumeFacts) -> ResourceFailed:
    what = f"the new volume {volume.id} went into status {volume.status}"
    error = cinder_failure(o, what, "VolumeFailed", volume.id, COPY_FROM_IMAGE, SCHEDULE)
    if has_message_about(o, volume.id, COPY_FROM_IMAGE):
        error.message = with_transport_advice(error.message, o.request.transport)
    if is_encrypted(o):
        error.message += (
            ". The backup is of an encrypted volume: the new volume needs a type with the same encryption, on a "
            "back end with block devices. Set it in spec.target.volumeType of a new VolumeRestore"
        )
    return error


RULES = (
    handle_finished,
    ignore_unstarted,
    back_off_offline_undo,
    flattening,
    return_lease,
    clean_up_after_success,
    clean_up_everything,
    next_step_for_rollback,
    conclude_if_canceled,
    fail_if_given_away,
    fail_with_set,
    next_step_for_undo,
    next_step_for_empty,
    resolve_selector,
    plan_and_pin_backup,
    conclude_dry_run,
    require_encryption_status,
    ensure_finalizer,
    ensure_pinned,
    wait_in_queue,
    clone_without_snapshot_quota,
    wait_for_quota,
    choose_next_transport,
    standby_stage,
    fall_back_from_delta,
    clean_up_old_transport,
    next_step_for_drill,
    next_step_for_volume,
)
"""The last rule always returns a step."""
