"""What a backup observes in each reconciliation, and how its phase, conditions and progress are derived."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cinderbank.backup.adoption import recorded_conditions, with_backup_to_adopt
from cinderbank.backup.flattening import with_source_parent
from cinderbank.backup.freeze_hooks import holds_freeze, max_wait_seconds
from cinderbank.backup.image_proof import ExtendVolume
from cinderbank.backup.quota import reserve_initial_quota, reserve_step_quota
from cinderbank.backup.root_disk import RootImage, with_root_disk, with_root_images
from cinderbank.backup.rules import next_step, with_updated_state
from cinderbank.backup.set_rules import MoveOn, is_snapshotting, observe_set, set_conditions
from cinderbank.backup.source import describe_pvc, describe_source
from cinderbank.backup.steps import (
    BackupObserved,
    BackupRequest,
    BackupState,
    Commit,
    CreateSnapshot,
    CreateVolume,
    EncryptedVolumes,
    OpenSession,
    PinSource,
)
from cinderbank.backup.transport import ceph
from cinderbank.backup.transport.registry import TRANSPORTS
from cinderbank.errors import CinderbankError
from cinderbank.facts import (
    BackupId,
    BankFacts,
    Condition,
    JobRunning,
    SnapshotFacts,
    TransferProgress,
    TransferSucceeded,
    VolumeFacts,
    VolumeId,
)
from cinderbank.lineage import is_root_disk_id
from cinderbank.runs import intents
from cinderbank.runs.cleanup import ORDERED_CLEANUP_SECONDS, cleaning_seconds, try_observe
from cinderbank.runs.conditions import (
    ConditionInputs,
    accepted_condition,
    cleaned_up_condition,
    kstatus_conditions,
    stalled_conditions,
)
from cinderbank.runs.pvc.interface import source_pvc_error
from cinderbank.runs.quota_steps import request_admission
from cinderbank.runs.reconcile import RunKind
from cinderbank.runs.retry import fetch_messages
from cinderbank.runs.rules import UNUSABLE_SNAPSHOT, existing_images, first_usable
from cinderbank.runs.state import Phase, RunState, TempResource, required
from cinderbank.runs.steps import Conclude, ReconcileContext, Step, can_status_wait, is_bookkeeping, job_slot_error
from cinderbank.runs.transport.device import device_temporaries, with_attach_check, with_device
from cinderbank.runs.transport.glance import UploadToImage, failed_uploads, may_have_image


def observe(seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Return the observation with all that the rules need now. Read volumes before images (see `RunObserved`). Errors
    propagate, except that a clean-up tolerates an unreadable bank, so that the cloud can still be cleaned."""
    identity, request, state = seen.identity, seen.request, seen.state
    has_ended = state.is_final and not intents.has_lost(state)
    if has_ended or (identity.deleting and not identity.has_finalizer):
        return seen
    cleaning = seen.is_ending
    seen = replace(seen, is_bank_read_only=context.is_bank_read_only)
    if state.backup_id is None:
        return seen if cleaning else (with_backup_to_adopt if request.earlier else _with_source)(seen, context)
    backup_id = state.backup_id
    state = replace(state, site=state.site or context.site)
    seen = replace(seen, state=state)
    if request.set is not None:
        seen = observe_set(seen, context)
    if cleaning and holds_freeze(state):
        return seen  # the thaw comes before the clean-up
    if seen.set is not None and not cleaning:
        return _with_member_snapshot(seen, context, backup_id)
    return _with_resources(seen, context, backup_id, cleaning=cleaning)


def has_left_queue(state: BackupState) -> bool:
    """Return True if the backup has left the run queue for good. A set member queues after it has its snapshot."""
    return intents.has_created(state) and (state.set is None or intents.find(state, intents.SESSION) is not None)


def _with_member_snapshot(o: BackupObserved, context: ReconcileContext, backup_id: BackupId) -> BackupObserved:
    """Add what a member needs for its snapshot. Read nothing in other stages, so that no outage delays a thaw."""
    if o.state.snapshot_taken_at is not None or not is_snapshotting(o):
        return o
    if intents.find(o.state, intents.SNAPSHOT):
        o = replace(o, snapshots=context.cinder.snapshots_tagged(intents.BACKUP_TAG, backup_id))
    if not o.snapshots:
        o = _with_source(o, context)
    o = _with_source_for_deletion(o, context)
    return replace(o, messages=fetch_messages(_suspect_resources(o), o.state, context.cinder))


def _with_resources(
    o: BackupObserved, context: ReconcileContext, backup_id: BackupId, *, cleaning: bool
) -> BackupObserved:
    """Add the queue position, job, cloud resources and bank state, and reserve the quota for the next step."""
    state = o.state
    if not cleaning and not has_left_queue(state):
        o = request_admission(o, context, reserve_initial_quota)
    if (o.queue_error or o.shortage) and state.source is not None and not intents.find(state, intents.SESSION):
        return o  # thousands of backups may wait, so waiting must cost no request
    if cleaning or state.transfer_attempt:  # an attempt is recorded before its job starts
        o = try_observe(o, lambda it: replace(it, transfer=context.transfers.observe()))
    tag = (intents.BACKUP_TAG, backup_id)
    # A resource cannot exist before its intent. Skipping these listings saves a sixth of all cloud requests.
    if cleaning or intents.find(state, intents.VOLUME):
        o = try_observe(o, lambda it: replace(it, volumes=context.cinder.volumes_tagged(*tag)), "volume")
        o = try_observe(o, lambda it: with_device(it, context, *tag), "volume")
    needs_snapshot = intents.find(state, intents.SNAPSHOT) and not ceph.job_has_snapshot(o)
    if (cleaning or needs_snapshot) and not _is_snapshot_idle(o):
        o = try_observe(o, lambda it: _with_snapshots(it, context, backup_id), "snapshot")
    if intents.find(state, intents.IMAGE) or (cleaning and may_have_image(state)):
        name = intents.image_name(backup_id)
        o = try_observe(o, lambda it: replace(it, images=context.glance.images_named(name)), "image")
    if is_committed(state):
        return o  # the rest of the clean-up does not depend on the bank
    if cleaning:
        return _with_bank(o, context, backup_id, cleaning=True)
    return _with_work(o, context, backup_id)


def _with_work(o: BackupObserved, context: ReconcileContext, backup_id: BackupId) -> BackupObserved:
    """Add what a backup needs that is not ending. Before its first job, only a harmless step assumes its session."""
    state = o.state
    assumes_session = _has_unused_session(o)
    if assumes_session:
        o = _with_open_session(o, context, backup_id)
    else:
        o = _with_bank(o, context, backup_id, cleaning=False)
    o = _with_transports(o, context)
    if _needs_source(o):
        o = _with_source(o, context)
    if o.given is None and not o.volumes:
        o = _with_user_snapshot(o, context)
    o = with_source_parent(o, context)
    o = with_updated_state(replace(o, messages=fetch_messages(_suspect_resources(o), state, context.cinder)))
    step = next_step(o)
    if assumes_session and not is_harmless(step) and job_slot_error(step, context) is None:
        o = _with_bank(o, context, backup_id, cleaning=False)
        o = with_updated_state(with_source_parent(o, context))
        step = next_step(o)
    return reserve_step_quota(step, o, context)


def is_harmless(step: Step) -> bool:
    """Return True if the step may be decided on facts that are some seconds old. At worst, it creates a temporary
    resource in vain. Subclasses do not count, because one of them also deletes."""
    if isinstance(step, Conclude):
        return step.outcome.phase is Phase.COMPLETED  # the commit record has just been read
    if isinstance(step, ExtendVolume):
        return not step.old_images  # it deletes them
    return is_bookkeeping(step) or type(step) in (PinSource, MoveOn, CreateSnapshot, CreateVolume, UploadToImage)


def _can_status_wait(step: Step, before: BackupState) -> bool:
    if type(step) is MoveOn:
        # A follower only copies what its leader has stored. The stages of a leader direct the others, and the hooks.
        return step.state.leader not in ("", before.backup_id)
    if type(step) in (OpenSession, CreateSnapshot, CreateVolume, UploadToImage, Commit):
        return True  # the intent is stored, and leads to the result in the cloud or in the bank
    return can_status_wait(step, before)


def _has_unused_session(o: BackupObserved) -> bool:
    """Return True if the session was opened, and no job has written to it. After an error, nothing is assumed."""
    state = o.state
    return intents.is_done(state, intents.SESSION) and not state.transfer_attempt and not state.failures


def _needs_source(o: BackupObserved) -> bool:
    state = o.state
    if state.source is None:
        return True
    if state.transport is None and not o.request.root_disk_of:
        return False  # the snapshot comes after the session and the choice of the transport
    return state.snapshot_taken_at is None and first_usable(o.snapshots, UNUSABLE_SNAPSHOT) is None


def _with_snapshots(o: BackupObserved, context: ReconcileContext, backup_id: BackupId) -> BackupObserved:
    if o.request.root_disk_of:
        return (
            with_root_images(o, context)
            if intents.has_created(o.state) or intents.find(o.state, intents.SNAPSHOT)
            else o
        )
    snapshots = context.cinder.snapshots_tagged(intents.BACKUP_TAG, backup_id)
    return _with_source_for_deletion(replace(o, snapshots=snapshots), context)


def _with_source_for_deletion(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the source volume if a snapshot is about to be deleted; see `wait_before_deletion`."""
    for snapshot in o.snapshots:
        if snapshot.status == "error" or (o.is_ending and snapshot.status == "available"):
            with suppress(CinderbankError):  # a cleanup does not depend on the source
                return replace(o, source=context.cinder.find_volume(snapshot.volume_id))
    return o


def _with_transports(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    state = o.state
    if state.transport is None and state.source is not None and o.bank is not None and o.bank.intent:
        for transport in TRANSPORTS:
            o = transport.observe(o, context)
    if state.transport is ceph.NAME and state.source is not None:
        o = ceph.observe_for_job(o, context)
    return o


def _is_snapshot_idle(o: BackupObserved) -> bool:
    """Return True while no rule needs to see the snapshot, because its clone exists and must be deleted first."""
    return bool(o.volumes) and o.state.snapshot_taken_at is not None and cleaning_seconds(o) < ORDERED_CLEANUP_SECONDS


def is_committed(state: RunState) -> bool:
    return state.outcome is not None and state.outcome.phase is Phase.COMPLETED


def _with_user_snapshot(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    if o.request.snapshot_id is None:
        return o
    return replace(o, given=context.cinder.find_snapshot(o.request.snapshot_id))


def _with_source(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the source volume. Until it is pinned, also add its PVC or server, Ceph access and encryption."""
    o = _with_source_details(_with_source_volume(o, context), context)
    source = o.source
    if source is None or o.state.source is not None:
        return o
    o = ceph.observe(o, context)
    if not source.encrypted or o.request.encrypted_volumes is EncryptedVolumes.REFUSE:
        return o
    o = replace(o, keeps_secrets=context.bank.keeps_secrets())
    encryption = context.cinder.volume_encryption(source.id)
    if o.request.encrypted_volumes is EncryptedVolumes.REENCRYPT:
        o = with_attach_check(o, context, source.availability_zone, is_needed=True, is_encrypted=True)
    elif encryption is not None and o.keeps_secrets:
        # Check that the key can be read before anything is created.
        context.key_manager.read_secret(encryption.key_id)
    return replace(o, source=replace(source, encryption=encryption))


def _with_source_details(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Add the PVC or server of the source volume, but only in the reconciliation that pins the source."""
    if o.source is None or o.state.source is not None or not o.identity.has_finalizer:
        return o
    if o.pvc is not None and o.pvc_volume is not None:
        return replace(o, subject=describe_pvc(o.pvc, o.pvc_volume))
    return replace(o, subject=describe_source(o.source, o.identity, context, with_server=not o.request.server))


def _with_source_volume(o: BackupObserved, context: ReconcileContext) -> BackupObserved:
    if o.request.root_disk_of:
        return with_root_disk(o, context)
    volume_id = o.state.source.id if o.state.source is not None else o.request.volume_id
    if volume_id is None and o.request.snapshot_id is not None:
        o = _with_user_snapshot(o, context)
        volume_id = None if o.given is None else o.given.volume_id
        return o if volume_id is None else replace(o, source=context.cinder.find_volume(volume_id))
    if volume_id is not None:
        return replace(o, source=context.cinder.find_volume(volume_id))
    if o.request.pvc_name is not None:
        return _with_pvc(o, context, o.request.pvc_name)
    volumes = context.cinder.volumes_named(o.request.volume_name or "")
    return replace(o, source=volumes[0] if len(volumes) == 1 else None, source_ids=tuple(each.id for each in volumes))


def _with_pvc(o: BackupObserved, context: ReconcileContext, name: str) -> BackupObserved:
    """Add the PVC and its PersistentVolume, and the Cinder volume if those two are bound to each other."""
    pvc = context.pvcs.find_pvc(name)
    volume = None
    if pvc is not None and pvc.volume_name:
        volume = context.pvcs.find_persistent_volume(pvc.volume_name)
    o = replace(o, pvc=pvc, pvc_volume=volume)
    if volume is None or source_pvc_error(name, pvc, volume) is not None:
        return o
    return replace(o, source=context.cinder.find_volume(VolumeId(volume.volume_handle)))


def _with_bank(o: BackupObserved, context: ReconcileContext, backup_id: BackupId, *, cleaning: bool) -> BackupObserved:
    """Add the backup's state in the bank, and send the heartbeat. A clean-up sends none, and tolerates errors."""
    if isinstance(o.transfer, JobRunning) and not cleaning:
        # While our own job writes, the bank's state is known. This saves four requests per reconciliation.
        return _with_open_session(o, context, backup_id)
    try:
        facts = context.bank.observe(required(o.state.site), backup_id)
        if facts.intent and not facts.committed and not cleaning:
            context.bank.heartbeat(backup_id, required(o.state.site))
        return replace(o, bank=facts)
    except CinderbankError as error:
        if not cleaning:
            raise
        return replace(o, bank=None, bank_error=error)


def _with_open_session(o: BackupObserved, context: ReconcileContext, backup_id: BackupId) -> BackupObserved:
    context.bank.heartbeat(backup_id, required(o.state.site))
    return replace(o, bank=BankFacts(intent=True))


def _suspect_resources(o: BackupObserved) -> Sequence[tuple[SnapshotFacts | VolumeFacts, str]]:
    snapshots = [(s, intents.SNAPSHOT) for s in o.snapshots if "error" in s.status]
    volumes = [(v, intents.VOLUME) for v in o.volumes if "error" in v.status]
    return [*snapshots, *volumes, *failed_uploads(o, intents.IMAGE, o.images)]


def list_temporaries(o: BackupObserved) -> tuple[TempResource, ...]:
    intent = intents.find(o.state, intents.SNAPSHOT)
    is_unread = (
        holds_freeze(o.state) or ceph.job_has_snapshot(o) or (o.state.outcome is None and (o.set or o.queue_error))
    )
    snapshots = [
        TempResource("image" if isinstance(each, RootImage) else "snapshot", each.id, each.name) for each in o.snapshots
    ]
    if intent and intent.resource_id and (is_unread or _is_snapshot_idle(o)) and not snapshots:
        # Snapshots were not listed (a waiting set member sends no request at all), so use the recorded ID.
        kind, name_of = (
            ("image", intents.root_image_name) if o.request.root_disk_of else ("snapshot", intents.snapshot_name)
        )
        snapshots = [TempResource(kind, intent.resource_id, name_of(required(o.state.backup_id)))]
    return (
        *snapshots,
        *(TempResource("volume", each.id, each.name) for each in o.volumes),
        *(TempResource("image", each.id, each.name) for each in existing_images(o.images)),
        *device_temporaries(o),
    )


def backup_progress(o: BackupObserved, state: BackupState) -> TransferProgress | None:
    if not is_committed(state):
        return o.transfer.progress if isinstance(o.transfer, JobRunning | TransferSucceeded) else None
    bank = o.bank
    if state.size_bytes is None or bank is None or not bank.committed:
        return None  # the status keeps the figures that it has
    return TransferProgress(
        bytes_total=state.size_bytes,
        bytes_processed=state.size_bytes,
        bytes_stored=bank.stored_bytes or 0,
        bytes_zero=bank.zero_bytes or 0,
        bytes_reused=bank.reused_bytes or 0,
    )


def backup_conditions(s: ConditionInputs, request: BackupRequest) -> tuple[Condition, ...]:
    for_set = () if request.set is None else set_conditions(request, s.state)
    if s.state.adopted:
        for_set = () if s.state.source and is_root_disk_id(s.state.source.id) else recorded_conditions(s.state)
    *health, banked = readiness_conditions(s)
    return (*health, accepted_condition(s), banked, cleaned_up_condition(s), *for_set)


def readiness_conditions(s: ConditionInputs) -> tuple[Condition, ...]:
    """Return Ready, Reconciling, Stalled and Banked. A blocked deletion takes precedence over a lost backup."""
    loss, health = s.state.outcome and s.state.loss, kstatus_conditions(s)
    if loss is None:
        return (*health, _banked_condition(s))
    if not s.deleting or health[0].status == "True":
        health = stalled_conditions(loss.reason, loss.message)
    return (*health, Condition("Banked", "False", loss.reason, loss.message))


def _banked_condition(s: ConditionInputs) -> Condition:
    outcome = s.state.outcome
    if outcome is None:
        return Condition("Banked", "False", "NotCommitted", "the backup is not committed to the bank yet")
    status = "True" if outcome.phase is Phase.COMPLETED else "False"
    return Condition("Banked", status, outcome.reason, outcome.message)


BACKUP = RunKind(
    observation=BackupObserved,
    observe=observe,
    with_updated_state=with_updated_state,
    next_step=next_step,
    phases=(
        (intents.COMMIT, Phase.COMMITTING),
        (intents.TRANSFER, Phase.TRANSFERRING),
        (intents.IMAGE, Phase.IMAGING),
        (intents.EXTENSION, Phase.IMAGING),
        (intents.VOLUME, Phase.CLONING),
        (intents.SESSION, Phase.SNAPSHOTTING),
        (intents.SNAPSHOT, Phase.SNAPSHOTTING),
    ),
    conditions=backup_conditions,
    temporaries=list_temporaries,
    progress=backup_progress,
    longest_wait_seconds=max_wait_seconds,
    is_harmless=is_harmless,
    can_status_wait=_can_status_wait,
)
