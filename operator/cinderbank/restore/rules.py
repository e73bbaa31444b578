"""Decides the next step of a restore, from what was observed in this tick. A pure function.

    Pending ──► Transferring ──► CreatingVolume ──► CleaningUp ──► Completed
       │             │                 │
       └─────── failed or canceled ────┴──────────► CleaningUp ──► Failed | Canceled

The rules are evaluated from top to bottom. The first one that returns a step wins:

| rule | applies when | step |
|---|---|---|
| ended | the outcome is final | add or remove the finalizer; DeleteVolume if deleted with onDelete Delete; Idle |
| untouched | the object was deleted before it got our finalizer | Idle |
| unseen_undo | an undo has begun, and its cloud cannot be opened | BackOff |
| flattening | version 0.1.0 has begun to flatten the volume | see restore.flattening |
| restored | the volume is ready and its claim bound | DeleteImage until it is gone, DeleteSecret, UnpinReader, Finish |
| ending | the restore has failed or was canceled | clean-up: transfer, device, claim, volume, image, secret; UnpinReader, Finish |
| swapping | the volume is reserved for a claim, and may not be canceled now | see restore.swap |
| canceled | spec.cancel is set, or the object is being deleted | Conclude(Canceled) |
| set_failed | another restore of its set has failed | Conclude(Failed) |
| undo, empty | no backup is read | see restore.without_backup |
| resolving | a selector names the backup and was not evaluated yet | Conclude(Failed), Resolve |
| backup | no backup is pinned yet | Conclude(Failed), BackOff, AddFinalizer, PinBackup |
| dry | spec.dryRun is set | Conclude(Completed) |
| encryption_lost | the volume was encrypted, and memory does not say how | Conclude(Failed) |
| guarded | someone removed our finalizer | AddFinalizer |
| pinned | the backup is not protected in the bank yet | PinReader |
| queued | nothing is created yet, and other restores come first | BackOff |
| leaving_glance | version 0.3.0 chose Glance although a device was possible | see restore.former_shortcut |
| without_quota | the quota has no room for the new volume | Wait, BackOff; see runs.room |
| transport | a device was given up | ChooseTransport, Conclude(Failed) |
| given_up | something of that device is left | see restore.device |
| drill_stage | spec.drill is set, and the scratch volume is read back or compared | see restore.drill |
| volume_stage | otherwise | the stages volume, transfer and image, from the last one back; see also restore.device, restore.fidelity, restore.claim |

The transport, and type and zone of the new volume, are chosen when the backup is pinned: see runs.transport and
restore.placement. A dry run ends there.

Once the outcome is Completed the new volume belongs to the user. Before that the clean-up deletes it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from cinderbank.errors import (
    CinderbankError,
    DataCorrupt,
    InvalidSpec,
    ResourceFailed,
    Retryable,
    SourceGone,
    Unavailable,
)
from cinderbank.facts import (
    GIB,
    Chosen,
    ImageFacts,
    ImageId,
    JobAbsent,
    JobFailed,
    NoneChosen,
    TransferSucceeded,
    VolumeFacts,
    Warned,
    size_gib,
)
from cinderbank.lineage import IMPORTER_TAG, run_of
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.compat.flattening import flattening
from cinderbank.restore.compat.glance_shortcut import leaving_glance
from cinderbank.restore.device import as_unfinished, given_up, unfinished, write_stage
from cinderbank.restore.drill import drill_stage, read_back, report, scratch
from cinderbank.restore.encryption import (
    encrypted_transport,
    encryption_lost,
    is_encrypted,
    placed,
    plain_text_transport,
    refuse_volume,
    secret_cleanup,
    secret_stage,
    wrong_image,
)
from cinderbank.restore.handover import give_image_back, restored_outcome
from cinderbank.restore.image_properties import put_back
from cinderbank.restore.placement import Offered, damage_of, make_plan, place, size_warnings, summary
from cinderbank.restore.pvc.binding import (
    claim_cleanup,
    claim_kept,
    claim_listed,
    claim_stage,
    claim_warnings,
    planned_claim,
    source_metadata,
    volume_name,
)
from cinderbank.restore.pvc.checks import for_claim
from cinderbank.restore.pvc.reservation import refuse_changed, refuse_taken, reserve_stage, swap_warnings
from cinderbank.restore.pvc.swap import leaves_volume, swap_cleanup, swapping
from cinderbank.restore.pvc.swap_checks import refuse_blocked
from cinderbank.restore.pvc.swap_set import set_failed
from cinderbank.restore.pvc.without_backup import empty, if_none, undo, unseen_undo
from cinderbank.restore.pvc_state import ClaimMode
from cinderbank.restore.steps import (
    BEING_MADE,
    CreateImage,
    CreateVolume,
    OnDelete,
    PinBackup,
    PinReader,
    ProveImage,
    Resolve,
    RestoreObserved,
    StartTransfer,
    UnpinReader,
    require_backup,
    source_of,
    target_gib,
)
from cinderbank.runs import intents
from cinderbank.runs.cleanup import each_of
from cinderbank.runs.image_format import fallback, for_restore, with_way_out
from cinderbank.runs.intents import RESTORE_TAG, without_tags
from cinderbank.runs.properties import NOT_BACKED_UP, not_backed_up
from cinderbank.runs.quota_steps import without_quota
from cinderbank.runs.retry import COPY_FROM_IMAGE, SCHEDULE, cinder_failure, has_message_about, poll_seconds
from cinderbank.runs.rules import (
    DELETABLE_VOLUME,
    OUTAGES,
    USELESS_IMAGE,
    USELESS_VOLUME,
    age_seconds,
    before_fresh_try,
    counted,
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
    settling,
    still_there,
    transfer_step,
    untouched,
    unwanted_image,
    wait_until_settled,
)
from cinderbank.runs.state import Outcome, Phase, Transport, TransportChoice, known
from cinderbank.runs.steps import (
    IMAGE_IN_USE,
    AddFinalizer,
    BackOff,
    CancelTransfer,
    ChooseTransport,
    Conclude,
    DeleteImage,
    DeleteVolume,
    FallBack,
    Finish,
    RemoveFinalizer,
    Step,
    Wait,
)
from cinderbank.runs.transport.device import clean_device, device_choice, device_kept
from cinderbank.runs.transport.glance import timed_out

NO_QCOW2 = frozenset({"ImageContentRefused", "SizeNotInSectors", "TooManyChunks"})
"""Reasons of a transfer: Glance answered 415, or the backup cannot be converted to qcow2."""

RECEIVING = frozenset({"saving", "uploading", "importing"})


def next_step(o: RestoreObserved) -> Step:
    """The next step. It always returns one. A step with an effect waits while a back-off runs."""
    return held_back(o, first_answer(RULES, o))


def with_updated_memory(o: RestoreObserved) -> RestoreObserved:
    """The same observation, with memory updated from it."""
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
    # When an image began to wait for data that no transfer sends.
    receiving = any(image.status in RECEIVING for image in o.images)
    if not receiving or not isinstance(o.transfer, JobAbsent):
        memory = intents.drop(memory, intents.BUSY)
    elif intents.find(memory, intents.BUSY) is None:
        memory = intents.begun(memory, intents.BUSY, o.now, creates=False)
    return replace(o, memory=memory)


def ended(o: RestoreObserved) -> Step | None:
    outcome, request = o.memory.outcome, o.request
    if outcome is None or not outcome.final:
        return None
    made = outcome.phase is Phase.COMPLETED and not (request.dry_run or request.drill)
    may_be_bound = made or o.memory.swap is not None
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
        keeps_end_product=made and request.on_delete is OnDelete.DELETE,
        delete_end_product=lambda: _delete_end_product(o),
    )


def _delete_end_product(o: RestoreObserved) -> Step | None:
    if o.is_offline:
        return BackOff(Unavailable("it is not known whether the restored volume exists"))
    return claim_kept(o) or claim_cleanup(o) or delete_volumes(o, _restored_volume(o))


def _restored_volume(o: RestoreObserved) -> list[VolumeFacts]:
    """Only the restored volume itself. The user may have copied it, and Cinder's backups, like many scripts, give a
    copy the metadata of its source, including our tag."""
    return [volume for volume in o.volumes if volume.id == o.memory.created_volume_id]


def _second_volumes(o: RestoreObserved) -> list[VolumeFacts]:
    """Volumes that an unanswered request created beside the restored one. They still have the metadata of our
    image, or are unfinished; any other volume with our tag is a copy that somebody made. A copy can have
    that metadata, too, so none is taken for ours unless a create was left without an answer."""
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
    step = _delete_images(o)
    refusal = o.memory.last_error
    if step is None or refusal is None or refusal.reason != IMAGE_IN_USE:
        return step
    if not o.identity.deleting:
        return replace(step, message=refusal.message) if isinstance(step, Wait) else step
    if o.request.on_delete is OnDelete.DELETE and (first := _delete_end_product(o)):
        return first
    if o.memory.failures and _restored_volume(o):
        return RemoveFinalizer()  # refused in the last tick; the status still names the image
    return _with_refusal_message(o, DeleteImage(still_there(o.images)[0].id))


def _delete_images(o: RestoreObserved) -> Step | None:
    step = delete_images(o, o.images)
    return _with_refusal_message(o, step) if isinstance(step, DeleteImage) else step


def _with_refusal_message(o: RestoreObserved, step: DeleteImage) -> DeleteImage:
    """The step, with a message in case Glance refuses it. Cinder clones only raw images, and never into an encrypted
    volume."""
    memory, image_id = o.memory, step.resource_id
    if memory.transport is not Transport.RAW or is_encrypted(o):
        return step
    message = (
        f"Glance keeps the temporary image {image_id} while volume {memory.created_volume_id} is a clone of "
        "it in Ceph. cinderbank deletes the image once the volume is deleted, or once an administrator of "
        "Ceph has flattened it (rbd flatten). If you delete this VolumeRestore earlier, delete the image "
        f"afterwards: openstack image delete {image_id}"
    )
    return replace(step, in_use=message)


def ending(o: RestoreObserved) -> Step | None:
    """Clean up after a failed or canceled restore, and after every drill.

    Volumes come first: a volume may be a clone of the image, which cannot be deleted before it. A volume that still
    copies from the image cannot be deleted, but fails at once when the image is deleted. For a drill, the image that
    reads the scratch volume back comes before everything else, because the volume is `uploading` until then.
    """
    if o.memory.outcome is None:
        return None
    claim = swap_cleanup(o) or (None if leaves_volume(o) else claim_cleanup(o))
    volumes = () if claim or leaves_volume(o) else o.volumes
    in_cloud = (
        end_transfer(o),
        clean_device(o, unfinished(o)),
        claim,
        delete_images(o, o.drill_images),
        delete_volumes(o, [each for each in volumes if each.status in DELETABLE_VOLUME]),
        _delete_images(o),
        delete_volumes(o, [each for each in volumes if each.status not in DELETABLE_VOLUME]),
    )
    return (
        each_of(o, *in_cloud, report(o) if any(in_cloud) else None)  # a difference is reported even if these are stuck
        or secret_cleanup(o)
        or wait_until_settled(o, *CREATES)
        or report(o)
        or _unpin(o)
        or device_kept(o)
        or Finish(replace(o.memory.outcome, final=True))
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
    if not (o.request.cancel or o.identity.deleting):
        return None
    why = "by spec.cancel" if o.request.cancel else "because the object was deleted"
    message = f"canceled {why} before the volume was ready; nothing of it is kept"
    return Conclude(Outcome(Phase.CANCELED, "Canceled", message, o.now))


def resolving(o: RestoreObserved) -> Step | None:
    if o.request.selector is None or o.memory.resolved is not None or o.memory.source is not None:
        return None
    match o.selected:
        case Chosen() as chosen:
            return Resolve(chosen)
        case NoneChosen() as none:
            return if_none(o, none)
        case None:
            return Wait(poll_seconds(0), "Pending", "searching for a matching backup")


def backup(o: RestoreObserved) -> Step | None:
    if o.memory.source is not None:
        return None
    found, request = _found(o), o.request
    needed = size_gib(found.size_bytes)
    asked = request.size_gib or needed
    if asked < needed:
        raise InvalidSpec(
            f"spec.target.sizeGiB is {asked}, but the backed-up volume has {needed} GiB; "
            f"remove the field or set it to at least {needed}",
            reason="TargetTooSmall",
        )
    if step := request.claim and refuse_taken(o):
        return step
    if request.mode is not ClaimMode.CREATE:
        refuse_changed(o)
    # Kubernetes would give a claim that asks for more an empty volume.
    grows = request.mode is not ClaimMode.CREATE and not request.size_gib and o.claim is not None
    larger = size_gib(o.claim.requested_bytes) if grows and o.claim and o.claim.requested_bytes > asked * GIB else None
    asked = larger or asked
    choice = _choice(o, found, asked)
    claim = planned_claim(o, asked)
    if isinstance(claim, BackOff):
        return claim
    if not o.identity.has_finalizer and not request.dry_run:
        return AddFinalizer()
    placement = place(request.wanted, source_of(found), o.offered or Offered((), None))
    if found.encryption is not None or intents.ENCRYPTION_TAG in found.tags:
        placement = placed(placement, found, asked)
    if not request.drill:
        placement = replace(placement, warnings=(*placement.warnings, *_warnings_of(found, asked)))
    if claim is not None:
        refuse_blocked(o, claim, asked)
        placement = for_claim(o, placement, claim)
        placement = replace(placement, warnings=(*placement.warnings, *claim_warnings(o, claim), *swap_warnings(o)))
    if o.survey is None or not request.dry_run:
        if o.survey is not None and (damage := damage_of(o.survey.chunks, salvage=False)):
            raise DataCorrupt(damage[0].message, reason=damage[0].reason)
        return PinBackup(found, choice, placement, claim, target_gib=larger)
    only_data = choice.transport is not Transport.RAW and found.data_bytes is not None
    plan = make_plan(
        size_gib=asked,
        bytes_to_move=(found.data_bytes or 0) if only_data else found.size_bytes,
        placement=placement,
        survey=o.survey,
        of_choice=o.warnings,
        run=run_of(found.tags, found.backup_name),
        salvage=request.salvage,
    )
    return PinBackup(found, choice, placement, claim, plan, larger)


def _warnings_of(found: BackupDescription, gib: int) -> Iterator[Warned]:
    """How any volume from this backup differs from the backed-up one."""
    # `placed` says it for an encrypted volume, and an imported disk has had no size in Cinder.
    if found.encryption is None and not found.tags.keys() & {intents.ENCRYPTION_TAG, IMPORTER_TAG}:
        yield from size_warnings(found.size_bytes, gib)
    if lacks := not_backed_up(found.tags):
        yield Warned(NOT_BACKED_UP, lacks)


def transport(o: RestoreObserved) -> Step | None:
    if o.memory.transport or not o.memory.no_device:
        return None
    return ChooseTransport(_choice(o, _found(o), target_gib(o.request, o.memory)))


def _choice(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice:
    if found.encryption is not None:
        return encrypted_transport(o.request)
    return device_choice(o) or _through_glance(o, found, gib)


def _through_glance(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice:
    through_glance = for_restore(
        o.request.transport,
        size_bytes=found.size_bytes,
        data_bytes=found.data_bytes,
        content_format=found.content_format,
        target_gib=gib,
    )
    return plain_text_transport(o, gib, found.size_bytes) if intents.ENCRYPTION_TAG in found.tags else through_glance


def _found(o: RestoreObserved) -> BackupDescription:
    if o.found is None:
        raise SourceGone(
            f"the bank has no backup {o.backup_id}{_of(o)}: it was never committed, or it was "
            "deleted. Check the id, and the location of the bank",
            reason="BackupNotFound",
        )
    return o.found


def _of(o: RestoreObserved) -> str:
    """Site and volume, as far as they were requested."""
    site = o.memory.resolved.site if o.memory.resolved else o.request.site
    said = f" of site {site}" if site else ""
    return f"{said}, volume {o.request.volume_id}" if o.request.volume_id else said


def dry(o: RestoreObserved) -> Step | None:
    """A dry run never reaches the rules below, whatever its memory contains."""
    if not o.request.dry_run:
        return None
    return Conclude(Outcome(Phase.COMPLETED, "DryRun", summary(known(o.memory.plan)), o.now))


def pinned(o: RestoreObserved) -> Step | None:
    return None if intents.is_done(o.memory, intents.PIN) else PinReader()


# The stages that create resources in the cloud, from the last one back. Is there a new volume? If not, an image
# that was verified to contain the backup's data? If not, transfer the data into one.


def volume_stage(o: RestoreObserved) -> Step:
    volume = first_usable(o.volumes, USELESS_VOLUME)
    if volume is None and o.memory.transport is Transport.DEVICE:
        blank = as_unfinished(o, _wanted(o, None))
        return clean_device(o, []) or settling(o, intents.VOLUME) or _create_volume(o, blank)
    if volume is None:
        return settling(o, intents.VOLUME) or _transfer_stage(o)
    if volume.status == "deleting":
        seconds = poll_seconds(age_seconds(o, DeleteVolume.intent) or age_seconds(o, intents.VOLUME))
        return Wait(seconds, "CreatingVolume", f"volume {volume.id} is being deleted", lacks_timeout=True)
    if volume.status in USELESS_VOLUME:
        if step := _no_conversion(o, volume):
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
    """Write the new volume if it is a device, correct its properties, and bind its claim. That completes the restore."""
    refuse_volume(o, volume)
    wanted = _wanted(o, None)
    if o.memory.transport is Transport.DEVICE and (step := write_stage(o, volume, wanted)):
        return step
    if o.request.drill:
        return read_back(o, volume)
    to_claim = claim_stage if o.request.mode is ClaimMode.CREATE else reserve_stage
    if step := put_back(o, volume, wanted.metadata) or to_claim(o, volume):
        return give_image_back(o) or step
    return Conclude(restored_outcome(o, "Restored", f"volume {volume.id} ({volume.name}) is restored"))


def _no_conversion(o: RestoreObserved, volume: VolumeFacts) -> FallBack | None:
    """Use a raw image next if Cinder reports that it could not create the volume from a qcow2 image."""
    if not has_message_about(o, volume.id, COPY_FROM_IMAGE):
        return None
    what = "Cinder could not create the volume from a qcow2 image"
    choice = fallback(o.request.transport, o.memory.transport, "ConversionFailed", what)
    return None if choice is None else FallBack(choice)


def _transfer_stage(o: RestoreObserved) -> Step:
    if o.memory.transport is Transport.RAW and (
        step := unwanted_image(o, still_there(o.images), intents.IMAGE, "ImageFailed")
    ):
        return step
    if step := wrong_image(o):
        return step
    image = _first_image(o)
    if isinstance(o.transfer, JobFailed) and o.transfer.reason in NO_QCOW2:
        return _content_refused(o, o.transfer)
    if image is not None and image.status == "active" and image.id == o.memory.image_proven:
        return _active(o, image)  # whatever a later transfer reports
    if (
        isinstance(o.transfer, JobFailed)
        and o.transfer.retryable
        and o.transfer.reason not in OUTAGES
        and image is not None
        and image.status == "active"
    ):
        # For Glance the image is complete, for the transfer it is not. No more data can be sent to it.
        error = ResourceFailed(o.transfer.message, reason=o.transfer.reason)
        return _remake_image(o, image, error)
    return transfer_step(o) or _image_stage(o, image)


def _content_refused(o: RestoreObserved, failed: JobFailed) -> Step:
    """The backup cannot be converted to qcow2, or Glance refuses its content: use a raw image next, or fail."""
    what = "Glance refuses the qcow2 image, or this backup cannot be converted to one"
    if choice := fallback(o.request.transport, o.memory.transport, "ImageFormatRefused", what):
        return FallBack(choice)
    message = with_way_out(failed.message, o.request.transport)
    raise ResourceFailed(message, reason=failed.reason)


def _image_stage(o: RestoreObserved, image: ImageFacts | None) -> Step:
    if image is None:
        return _create_image(o)
    if image.status == "active":
        return _active(o, image)
    if isinstance(o.transfer, TransferSucceeded):
        error = Retryable(f"image {image.id} is {image.status}", reason="ImageNotActive")
        return counted(o, error)
    if image.status == "queued":
        return StartTransfer(image.id, o.request.salvage)
    if image.status in RECEIVING:
        age = age_seconds(o, intents.BUSY)
        if age <= o.request.timeouts.no_progress.total_seconds():
            message = f"waiting for Glance to end the interrupted upload to image {image.id}"
            return Wait(poll_seconds(age), "Transferring", message)
    error_ = ResourceFailed(f"image {image.id} is {image.status}", reason="ImageFailed")
    return _remake_image(o, image, error_)


def _active(o: RestoreObserved, image: ImageFacts) -> Step:
    memory = o.memory
    found = image.size_bytes
    if image.disk_format != "raw" and found:
        # The transfer checks the size of the image itself. The size of the disk in it is known if Glance determined it.
        found = image.virtual_size_bytes or memory.size_bytes
    if found != memory.size_bytes:
        # This happened with a request body that could not be sent twice: the image was active with 0 bytes.
        error = ResourceFailed(
            f"image {image.id} is active with {found} of {memory.size_bytes} bytes", reason="ImageSizeMismatch"
        )
        return _remake_image(o, image, error)
    if memory.image_proven == image.id:
        return _create_volume(o, _wanted(o, image.id))
    if not isinstance(o.transfer, TransferSucceeded):
        return StartTransfer(image.id, o.request.salvage)
    started = intents.find(memory, intents.TRANSFER)
    if started is None or started.resource_id != image.id:
        return CancelTransfer()  # it belongs to another image
    require_backup(o, o.transfer)
    return ProveImage(image.id, o.transfer.lost)


def _create_image(o: RestoreObserved) -> Step:
    error = ResourceFailed("the temporary image failed or disappeared", reason="ImageFailed")
    return (
        settling(o, intents.IMAGE)
        or secret_stage(o)
        or before_fresh_try(o, intents.IMAGE, error)
        or CreateImage(known(o.memory.transport).disk_format, o.secrets[0] if is_encrypted(o) else None)
    )


def _create_volume(o: RestoreObserved, create: CreateVolume) -> Step:
    error = ResourceFailed("the new volume failed or disappeared", reason="VolumeFailed")
    return before_fresh_try(o, intents.VOLUME, error) or create


def _wanted(o: RestoreObserved, image_id: ImageId | None) -> CreateVolume:
    source, placement = known(o.memory.source), known(o.memory.placement)
    asked = o.request.description
    made = CreateVolume(
        image_id=image_id,
        name=volume_name(o, source),
        description=source.description if asked is None else asked,
        size_gib=o.memory.target_gib or o.request.size_gib or size_gib(known(o.memory.size_bytes)),
        volume_type=placement.volume_type,
        availability_zone=placement.availability_zone,
        metadata={**source_metadata(o, source), **without_tags(o.request.metadata), RESTORE_TAG: o.identity.uid},
    )
    return scratch(o, made) if o.request.drill else made


def _remake_image(o: RestoreObserved, image: ImageFacts, error: CinderbankError) -> Step:
    return remove_failed(o, intents.IMAGE, DeleteImage(image.id, because=error), error)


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


def _first_image(o: RestoreObserved) -> ImageFacts | None:
    images = still_there(o.images)
    proven = [image for image in images if image.id == o.memory.image_proven]
    return first_usable(proven or images, USELESS_IMAGE)


RULES = (
    ended,
    untouched,
    unseen_undo,
    flattening,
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
    given_up,
    drill_stage,
    volume_stage,
)
"""The last rule always returns a step."""
