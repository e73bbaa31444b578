"""Decides the next step of a restore, from what was observed in this reconciliation. A pure function.

    Pending ──► Transferring ──► CreatingVolume ──► CleaningUp ──► Completed
       │             │                 │
       └─────── failed or canceled ────┴──────────► CleaningUp ──► Failed | Canceled

The rules are evaluated from top to bottom. The first one that returns a step wins:

| rule | applies when | step |
|---|---|---|
| next_step_when_final | the outcome is final | add or remove the finalizer; DeleteVolume if deleted with onDelete Delete; Idle |
| ignore_unstarted | the object was deleted before it got our finalizer | Idle |
| back_off_offline_undo | an undo has begun, and its cloud cannot be opened | BackOff |
| flattening | version 0.1.0 has begun to flatten the volume | see restore.compat.flattening |
| return_lease | a restore that has failed or was canceled uses a standby volume | see restore.standby.rules |
| clean_up_after_success | the volume is ready and its PVC bound | DeleteImage until it is gone, DeleteSecret, UnpinReader, Finish |
| clean_up_everything | it has failed, was canceled, or is an ended drill | clean-up: transfer, device, PVC, volume, image, secret; UnpinReader, Finish |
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
| leaving_glance | version 0.3.0 chose Glance although a device was possible | see restore.compat.glance_shortcut |
| without_quota | the quota is insufficient for the new volume | Wait, BackOff; see runs.quota_steps |
| choose_next_transport | a transport was given up | DeleteVolume (after a Ceph job), ChooseTransport, Conclude(Failed) |
| standby_stage | a standby volume is used, and not taken yet | see restore.standby.rules |
| clean_up_old_transport | the abandoned transport has leftovers | its clean-up, DeleteVolume |
| next_step_for_drill | a drill has an image of its scratch volume | see restore.transport.glance |
| next_step_for_volume | otherwise | the steps of the chosen transport; then see restore.image_properties, restore.pvc.binding |

The transport, and type and zone of the new volume, are chosen when the backup is pinned: see restore.transport and
restore.placement. A dry run ends there.

Once the outcome is Completed the new volume belongs to the user. Before that the clean-up deletes it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from cinderbank.errors import DataCorrupt, InvalidSpec, ResourceFailed, SourceGone, Unavailable
from cinderbank.facts import ENCRYPTION_TAG, GIB, Chosen, JobAbsent, NoneChosen, VolumeFacts, Warned, size_gib
from cinderbank.lineage import IMPORTER_TAG, run_of
from cinderbank.ports.bank import BackupDescription, source_of
from cinderbank.restore.compat.flattening import flattening
from cinderbank.restore.compat.glance_shortcut import leaving_glance
from cinderbank.restore.drill import report
from cinderbank.restore.encryption import encryption_lost, is_encrypted, placed, refuse_volume, secret_cleanup
from cinderbank.restore.handover import give_image_back, keeps_volume, restored_outcome
from cinderbank.restore.image_properties import put_back
from cinderbank.restore.new_volume import wanted_volume
from cinderbank.restore.placement import Offered, damage_of, make_plan, place, size_warnings, summary
from cinderbank.restore.pvc.binding import (
    claim_cleanup,
    claim_kept,
    claim_listed,
    claim_stage,
    claim_warnings,
    planned_claim,
)
from cinderbank.restore.pvc.checks import for_claim
from cinderbank.restore.pvc.reservation import refuse_changed, refuse_taken, reserve_stage, swap_warnings
from cinderbank.restore.pvc.swap import leaves_volume, swap_cleanup, swapping
from cinderbank.restore.pvc.swap_checks import refuse_blocked
from cinderbank.restore.pvc.swap_set import set_failed
from cinderbank.restore.pvc.without_backup import empty, if_none, undo, unseen_undo
from cinderbank.restore.pvc_state import ClaimMode
from cinderbank.restore.standby.plan import bytes_to_move, choose_offer, initial_memory, transport_for
from cinderbank.restore.standby.rules import return_lease, standby_stage
from cinderbank.restore.standby_state import UNDESCRIBED_TAG
from cinderbank.restore.steps import (
    BEING_MADE,
    OnDelete,
    PinBackup,
    PinReader,
    Resolve,
    RestoreObserved,
    UnpinReader,
    target_gib,
)
from cinderbank.restore.transport.glance import (
    RECEIVING,
    delete_uploaded_images,
    drill_stage,
    failed_conversion,
    with_refusal_message,
)
from cinderbank.restore.transport.registry import TRANSPORTS, choose_transport
from cinderbank.restore.unfinished import unfinished
from cinderbank.runs import intents
from cinderbank.runs.cleanup import each_of
from cinderbank.runs.image_format import with_way_out
from cinderbank.runs.quota_steps import without_quota
from cinderbank.runs.retry import COPY_FROM_IMAGE, SCHEDULE, cinder_failure, has_message_about, poll_seconds
from cinderbank.runs.rules import (
    DELETABLE_VOLUME,
    USELESS_VOLUME,
    age_seconds,
    delete_images,
    delete_volumes,
    end_transfer,
    first_answer,
    first_usable,
    guarded,
    held_back,
    late,
    queued,
    released,
    remove_failed,
    still_there,
    timed_out,
    untouched,
    wait_until_settled,
)
from cinderbank.runs.state import Outcome, Phase, Transport, known
from cinderbank.runs.steps import (
    IMAGE_IN_USE,
    AddFinalizer,
    BackOff,
    ChooseTransport,
    Conclude,
    DeleteImage,
    DeleteVolume,
    Finish,
    RemoveFinalizer,
    Step,
    Wait,
)
from cinderbank.runs.transport.device import device_kept
from cinderbank.runs.transport.interface import chosen, clean_up_abandoned
from cinderbank.runs.volume_properties import NOT_BACKED_UP, not_backed_up


def next_step(o: RestoreObserved) -> Step:
    """Return the step of the first rule that applies. A step with an effect waits while a back-off runs."""
    return held_back(o, first_answer(RULES, o))


def with_updated_memory(o: RestoreObserved) -> RestoreObserved:
    """Return the observation with the observed resources recorded in its persisted state (`memory`)."""
    memory = o.memory
    memory = intents.listed(memory, intents.VOLUME, [v.id for v in o.volumes])
    memory = intents.listed(memory, intents.IMAGE, [i.id for i in o.images])
    memory = intents.listed(memory, intents.SECRET, o.secrets)
    memory = claim_listed(o, memory)
    memory = intents.listed(memory, intents.DRILL_IMAGE, [i.id for i in o.drill_images])
    # A late request may create a second volume at any moment. The first one that was listed stays the restored one.
    o = replace(o, volumes=sorted(o.volumes, key=lambda volume: volume.id != memory.created_volume_id))
    usable = [volume for volume in o.volumes if volume.status not in USELESS_VOLUME]
    if usable and memory.outcome is None and not o.request.drill:
        memory = replace(memory, created_volume_id=usable[0].id)
    # Track since when an image has been waiting for data that no transfer sends.
    is_waiting = any(image.status in RECEIVING for image in o.images) and isinstance(o.transfer, JobAbsent)
    return replace(o, memory=intents.track_since(memory, intents.BUSY, o.now, holds=is_waiting))


def ended(o: RestoreObserved) -> Step | None:
    """Once the outcome is final, return the step that deletes resources that appeared late, or applies `onDelete`."""
    outcome, request = o.memory.outcome, o.request
    if outcome is None or not outcome.final:
        return None
    has_volume = outcome.phase is Phase.COMPLETED and not (request.dry_run or request.drill)
    may_be_bound = has_volume or o.memory.swap is not None or keeps_volume(o)
    if step := late(
        o,
        lambda: (
            delete_volumes(o, _second_volumes(o) if may_be_bound else o.volumes)
            or delete_images(o, [*o.images, *o.drill_images])
        ),
    ):
        return step
    return released(
        o,
        keeps_end_product=has_volume and request.on_delete is OnDelete.DELETE,
        delete_end_product=lambda: _delete_end_product(o),
    )


def _delete_end_product(o: RestoreObserved) -> Step | None:
    if o.is_offline:
        return BackOff(Unavailable("it is not known whether the restored volume exists"))
    return claim_kept(o) or claim_cleanup(o) or delete_volumes(o, _restored_volume(o))


def _restored_volume(o: RestoreObserved) -> list[VolumeFacts]:
    """Return the restored volume without its copies, to which Cinder's backups and many scripts also give our tag."""
    return [volume for volume in o.volumes if volume.id == o.memory.created_volume_id]


def _second_volumes(o: RestoreObserved) -> list[VolumeFacts]:
    """Return the extra volumes created by requests whose response was lost. They are unfinished or have our image's
    metadata; other volumes with our tag are users' copies. A copy can have that metadata too, so nothing is returned
    unless a response was lost."""
    if not intents.has_lost(o.memory):
        return []
    proven = o.memory.image_proven
    return [
        volume
        for volume in o.volumes
        if volume.id != o.memory.created_volume_id
        and (volume in unfinished(o) or (proven and volume.image_metadata.get("image_id") == proven))
    ]


def restored(o: RestoreObserved) -> Step | None:
    outcome = o.memory.outcome
    if outcome is None or outcome.phase is not Phase.COMPLETED or o.request.drill:
        return None
    image = _delete_image(o)
    image_stays = isinstance(image, (Wait, RemoveFinalizer))
    unpin = _unpin(o) if image_stays else None  # the image may exist for years
    return (
        each_of(o, end_transfer(o), delete_volumes(o, _second_volumes(o)), unpin, image)
        or secret_cleanup(o)
        or wait_until_settled(o, intents.IMAGE, intents.SECRET)
        or _unpin(o)
        or device_kept(o)
        or Finish(replace(outcome, final=True))
    )


def _delete_image(o: RestoreObserved) -> Step | None:
    """Delete the temporary image, for as long as the VolumeRestore exists.

    Glance refuses while the new volume is a clone of the image (docs/adr/0014-images-in-ceph.md). If the VolumeRestore
    is deleted in the meantime, onDelete Delete deletes the volume first. With onDelete Detach, Glance is asked once
    more, and then the image stays; the Event of that refusal says how to delete it later.
    """
    step = delete_uploaded_images(o)
    refusal = o.memory.last_error
    if step is None or refusal is None or refusal.reason != IMAGE_IN_USE:
        return step
    if not o.identity.deleting:
        return replace(step, message=refusal.message) if isinstance(step, Wait) else step
    if o.request.on_delete is OnDelete.DELETE and (first := _delete_end_product(o)):
        return first
    if o.memory.failures and _restored_volume(o):
        return RemoveFinalizer()  # refused in the last reconciliation; the status still names the image
    return with_refusal_message(o, DeleteImage(still_there(o.images)[0].id))


def ending(o: RestoreObserved) -> Step | None:
    """Clean up after a failed or canceled restore, and after every drill.

    Volumes come first: a volume may be a clone of the image, which cannot be deleted before it. A volume that still
    copies from the image cannot be deleted, but fails at once when the image is deleted. For a drill, the image that
    reads the scratch volume back comes before everything else, because the volume is `uploading` until then.
    """
    if o.memory.outcome is None:
        return None
    pvc_step = swap_cleanup(o) or (None if leaves_volume(o) else claim_cleanup(o))
    volumes = () if pvc_step or leaves_volume(o) or keeps_volume(o) else o.volumes
    outcome = o.memory.outcome
    if keeps_volume(o):
        note = f". Volume {o.memory.created_volume_id} is kept, because it may be the only copy of the data"
        outcome = replace(outcome, message=outcome.message.removesuffix("; nothing is kept") + note)
    steps = (
        end_transfer(o),
        *(each.clean_up(o) for each in TRANSPORTS),
        pvc_step,
        delete_volumes(o, [each for each in volumes if each.status in DELETABLE_VOLUME]),
        delete_uploaded_images(o),
        delete_volumes(o, [each for each in volumes if each.status not in DELETABLE_VOLUME]),
    )
    return (
        each_of(o, *steps, report(o) if any(steps) else None)  # a difference is reported even if these are stuck
        or secret_cleanup(o)
        or wait_until_settled(o, *CREATES)
        or report(o)
        or _unpin(o)
        or device_kept(o)
        or Finish(replace(outcome, final=True))
    )


CREATES = (intents.SECRET, intents.IMAGE, intents.VOLUME, intents.DRILL_IMAGE, intents.PERSISTENT_VOLUME, intents.CLAIM)


def _unpin(o: RestoreObserved) -> UnpinReader | None:
    if intents.find(o.memory, intents.PIN) is None or intents.is_done(o.memory, intents.UNPIN):
        return None
    is_given_up = o.memory.outcome is not None and o.memory.outcome.phase is not Phase.COMPLETED
    if o.is_offline and is_given_up:
        return None
    return UnpinReader(is_optional=is_given_up or o.identity.deleting)


def canceled(o: RestoreObserved) -> Step | None:
    if not o.is_canceled:
        return None
    cause = "by spec.cancel" if o.request.cancel else "because the object was deleted"
    message = f"canceled {cause} before the volume was ready; nothing is kept"
    return Conclude(Outcome(Phase.CANCELED, "Canceled", message, o.now))


def resolving(o: RestoreObserved) -> Step | None:
    if o.request.selector is None or o.memory.resolved is not None or o.memory.source is not None:
        return None
    match o.selected:
        case Chosen() as selected:
            return Resolve(selected)
        case NoneChosen() as no_match:
            return if_none(o, no_match)
        case None:
            return Wait(poll_seconds(0), "Pending", "searching for a matching backup")


def backup(o: RestoreObserved) -> Step | None:
    """Check the request, and return the step that records the backup, transport, placement and PVC. None once done."""
    if o.memory.source is not None:
        return None
    found, request = _found(o), o.request
    min_gib = size_gib(found.size_bytes)
    gib = request.size_gib or min_gib
    if gib < min_gib:
        raise InvalidSpec(
            f"spec.target.sizeGiB is {gib}, but the backed-up volume has {min_gib} GiB; "
            f"remove the field or set it to at least {min_gib}",
            reason="TargetTooSmall",
        )
    if step := request.claim and refuse_taken(o):
        return step
    if request.mode is not ClaimMode.CREATE:
        refuse_changed(o)
    # Kubernetes would give an empty volume to a PVC that requests more than the restored volume has.
    grows = request.mode is not ClaimMode.CREATE and not request.size_gib and o.claim is not None
    pvc_gib = size_gib(o.claim.requested_bytes) if grows and o.claim and o.claim.requested_bytes > gib * GIB else None
    gib = pvc_gib or gib
    choice = choose_transport(o, found, gib)
    pvc = planned_claim(o, gib)
    if isinstance(pvc, BackOff):
        return pvc
    if not o.identity.has_finalizer and not request.dry_run:
        return AddFinalizer()
    placement = place(request.wanted, source_of(found), o.offered or Offered((), None))
    if found.encryption is not None or ENCRYPTION_TAG in found.tags:
        placement = placed(placement, found, gib)
    if not request.drill:
        placement = replace(placement, warnings=(*placement.warnings, *_warnings_of(found, gib)))
    if pvc is not None:
        refuse_blocked(o, pvc, gib)
        placement = for_claim(o, placement, pvc)
        placement = replace(placement, warnings=(*placement.warnings, *claim_warnings(o, pvc), *swap_warnings(o)))
    return _planned(o, PinBackup(found, choice, placement, pvc, target_gib=pvc_gib), gib)


def _planned(o: RestoreObserved, step: PinBackup, gib: int) -> PinBackup:
    """Add the standby volume, if any, and a dry run's plan to the step. A real restore raises if chunks are damaged."""
    found, survey = step.found, o.survey
    offer, placement = choose_offer(o, step.choice, step.placement)
    step = replace(step, placement=placement)
    if offer is not None:
        step = replace(step, choice=transport_for(o, offer, step.choice), standby=initial_memory(o, offer))
    if survey is None or not o.request.dry_run:
        if survey is not None and (damage := damage_of(survey.chunks, salvage=False)):
            raise DataCorrupt(damage[0].message, reason=damage[0].reason)
        return step
    only_data = step.choice.transport is not Transport.RAW and found.data_bytes is not None
    all_bytes = (found.data_bytes or 0) if only_data else found.size_bytes
    plan = make_plan(
        size_gib=max(gib, offer.size_gib) if offer else gib,
        bytes_to_move=bytes_to_move(o, offer, all_bytes) if offer else all_bytes,
        placement=placement,
        survey=replace(survey, quota_left=None) if offer else survey,
        of_choice=o.warnings,
        run=run_of(found.tags, found.backup_name),
        salvage=o.request.salvage,
    )
    return replace(step, plan=plan)


def _warnings_of(found: BackupDescription, gib: int) -> Iterator[Warned]:
    """Yield warnings about how any volume from this backup differs from the backed-up one."""
    # `encrypted_placement` warns about an encrypted volume's size, and an imported disk had no size in Cinder.
    if found.encryption is None and not found.tags.keys() & {ENCRYPTION_TAG, IMPORTER_TAG}:
        yield from size_warnings(found.size_bytes, gib)
    if message := not_backed_up(found.tags):
        yield Warned(NOT_BACKED_UP, message)
    if UNDESCRIBED_TAG in found.tags:
        message = "metadata, image properties, and the labels and annotations of a PVC are not restored"
        yield Warned(NOT_BACKED_UP, f"{message}, because the VolumeRestore of the standby's last update is gone")


def transport(o: RestoreObserved) -> Step | None:
    if o.memory.transport or not (o.memory.no_device or o.memory.no_ceph):
        return None
    choice = choose_transport(o, _found(o), target_gib(o.request, o.memory))
    # A delayed Ceph job may resume the image that it has begun, so no other transport finishes that volume.
    had_ceph_job = o.memory.transfer_attempt and not o.memory.no_device
    return delete_volumes(o, unfinished(o) if had_ceph_job else ()) or ChooseTransport(choice)


def _found(o: RestoreObserved) -> BackupDescription:
    if o.found is None:
        raise SourceGone(
            f"the bank has no backup {o.backup_id}{_of(o)}: it was never committed, or it was "
            "deleted. Check the id, and the location of the bank",
            reason="BackupNotFound",
        )
    return o.found


def _of(o: RestoreObserved) -> str:
    site = o.memory.resolved.site if o.memory.resolved else o.request.site
    text = f" of site {site}" if site else ""
    return f"{text}, volume {o.request.volume_id}" if o.request.volume_id else text


def dry(o: RestoreObserved) -> Step | None:
    """Return the step that completes a dry run, so that it never reaches later rules, whatever its status contains."""
    if not o.request.dry_run:
        return None
    use = o.memory.standby
    message = summary(known(o.memory.plan)) + (f"; it would take the volume of VolumeStandby {use.name}" if use else "")
    return Conclude(Outcome(Phase.COMPLETED, "DryRun", message, o.now))


def pinned(o: RestoreObserved) -> Step | None:
    """Return the step that pins the backup, if needed. A restore that requires a standby must work without the bank."""
    return None if o.request.needs_standby or intents.is_done(o.memory, intents.PIN) else PinReader()


def given_up(o: RestoreObserved) -> Step | None:
    """Delete what an abandoned transport has left. Only a direct transport can use an empty volume."""
    return clean_up_abandoned(TRANSPORTS, o) or (None if o.memory.is_direct else delete_volumes(o, unfinished(o)))


def volume_stage(o: RestoreObserved) -> Step:
    volume = first_usable(o.volumes, USELESS_VOLUME)
    if volume is None and o.request.needs_standby:
        raise ResourceFailed("the volume that was taken from the standby has disappeared", reason="VolumeFailed")
    if volume is None:
        return chosen(TRANSPORTS, o.memory).prepare(o)
    if volume.status == "deleting":
        seconds = poll_seconds(age_seconds(o, DeleteVolume.intent) or age_seconds(o, intents.VOLUME))
        return Wait(seconds, "CreatingVolume", f"volume {volume.id} is being deleted", lacks_timeout=True)
    if volume.status in USELESS_VOLUME:
        if step := failed_conversion(o, volume):
            return step
        error = _volume_failed(o, volume)
        return remove_failed(o, intents.VOLUME, DeleteVolume(volume.id, because=error), error)
    if volume.status in BEING_MADE:
        age = age_seconds(o, intents.VOLUME)
        # Cinder copies the whole image, which may take as long as an upload.
        limit = o.request.timeouts.image
        if age > limit.total_seconds():
            raise timed_out("VolumeTimeout", f"volume {volume.id} is still {volume.status}", limit)
        return Wait(poll_seconds(age), "CreatingVolume", f"volume {volume.id} is {volume.status}")
    return _hand_over(o, volume)


def _hand_over(o: RestoreObserved, volume: VolumeFacts) -> Step:
    """Let the transport finish the volume, correct its properties, and bind its PVC. That completes the restore."""
    refuse_volume(o, volume)
    wanted = wanted_volume(o, None)
    if step := chosen(TRANSPORTS, o.memory).open_volume(o, volume, wanted):
        return step
    pvc_step = claim_stage if o.request.mode is ClaimMode.CREATE else reserve_stage
    if step := put_back(o, volume, wanted.metadata) or pvc_step(o, volume):
        return give_image_back(o) or step
    return Conclude(restored_outcome(o, "Restored", f"volume {volume.id} ({volume.name}) is restored"))


def _volume_failed(o: RestoreObserved, volume: VolumeFacts) -> ResourceFailed:
    what = f"the new volume {volume.id} went into status {volume.status}"
    error = cinder_failure(o, what, "VolumeFailed", volume.id, COPY_FROM_IMAGE, SCHEDULE)
    if has_message_about(o, volume.id, COPY_FROM_IMAGE):
        error.message = with_way_out(error.message, o.request.transport)
    if is_encrypted(o):
        error.message += (
            ". The backup is of an encrypted volume: the new volume needs a type with the same encryption, on a "
            "back end with block devices. Set it in spec.target.volumeType of a new VolumeRestore"
        )
    return error


RULES = (
    ended,
    untouched,
    unseen_undo,
    flattening,
    return_lease,
    restored,
    ending,
    swapping,
    canceled,
    set_failed,
    undo,
    empty,
    resolving,
    backup,
    dry,
    encryption_lost,
    guarded,
    pinned,
    queued,
    leaving_glance,
    without_quota,
    transport,
    standby_stage,
    given_up,
    drill_stage,
    volume_stage,
)
"""The last rule always returns a step."""
