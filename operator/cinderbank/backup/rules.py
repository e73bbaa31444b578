"""Decides the next step of a backup, from what was observed in this reconciliation. A pure function.

    Pending ──► Snapshotting ──► Cloning ──► Imaging ──► Transferring ──► Committing ──► CleaningUp ──► Completed
       │             │              │           │             │               │
       └─────────────┴──────────────┴─── failed or canceled ──┴───────────────┘──────► CleaningUp ──► Failed | Canceled

The rules are evaluated from top to bottom. The first one that returns a step wins:

| rule | applies when | step |
|---|---|---|
| `handle_finished` | the outcome is final | late clean-up; add or remove the finalizer; DeleteFromBank if deleted with policy Delete; Idle |
| `ignore_unstarted` | the object was deleted before it got our finalizer | Idle |
| `adopt_existing` | the bank has, or may have, the backup that this object represents | Adopt, Wait, Conclude(Failed); see adoption.py |
| `refuse_read_only` | the bank is read-only | BackOff; Conclude(Failed) if the backup has resources or its set has begun |
| `coordinate_set` | spec.set or spec.hooks, until the snapshots of the set are taken | see set_rules.py |
| `finish_committed` | the bank has the commit record of this backup | Conclude(Completed), clean-up, Finish; Failed if the manifest is not ours |
| `finish_aborted` | the backup has failed or was canceled | clean-up in the cloud, then in the bank, then Finish |
| `handle_cancel` | spec.cancel is set, or the object is being deleted | Conclude(Canceled) |
| `pin_source` | no source volume is pinned yet | BackOff, Conclude(Failed), AddFinalizer, Wait (hooks and a busy volume), PinSource, which may choose Ceph |
| `ensure_finalizer` | someone removed our finalizer | AddFinalizer |
| `wait_in_queue` | nothing is created yet, and other backups come first (`RunQueue` in kube/work_queue.py) | BackOff |
| `handle_quota` | too little quota is free for the backup, or for its temporary volume | see quota.py |
| `ensure_session` | the bank has no intent of this backup | OpenSession, or Conclude(Failed: SessionBroken) |
| `ensure_transport` | no transport is chosen yet | ChooseTransport |
| `commit_if_ready` | the manifest exists and no transfer runs | `Commit` (the commit), or Conclude(Failed) if the manifest is not ours or may be wrong; see flattening.py |
| `monitor_transfer` | a transfer runs or has ended | Wait, ForgetTransfer, FallBack, DistrustStamps, GiveUpCeph, GiveUpDevice, Conclude(Failed) |
| `prepare_transfer` | otherwise | the steps of the chosen transport, up to StartTransfer; see transport/, snapshot.py, root_disk.py and image_proof.py |

Clean-up deletes the transfer, the device, and the images, volumes and snapshots with our tag. Then it waits until no unanswered request can
take effect any more. If nothing was committed, it also deletes the session in the bank.
"""

from dataclasses import replace

from cinderbank.backup.adoption import adopt_existing
from cinderbank.backup.encryption import check_encrypted_source, delete_key_first, own_image_ids
from cinderbank.backup.flattening import require_same_parent
from cinderbank.backup.image_proof import with_findings
from cinderbank.backup.quota import quota_step
from cinderbank.backup.root_disk import RootImage, delete_root_image
from cinderbank.backup.root_volume import with_root_zone
from cinderbank.backup.set_rules import next_member_step
from cinderbank.backup.size import with_disk_size
from cinderbank.backup.snapshot import (
    READY_VOLUME,
    clone_snapshot,
    is_busy,
    source_not_found_error,
    wait_before_deletion,
    wait_while_busy,
)
from cinderbank.backup.steps import (
    BackupObserved,
    BackupState,
    Commit,
    DeleteFromBank,
    DeletionPolicy,
    DiscardSession,
    Incremental,
    OpenSession,
    PinSource,
)
from cinderbank.backup.transport import ceph
from cinderbank.backup.transport.registry import TRANSPORTS, choose_transport
from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, InvalidSpec, Retryable, SourceGone, format_names
from cinderbank.facts import BANK_GONE, GIB, JobRunning, TransferSucceeded, VolumeFacts
from cinderbank.runs import intents
from cinderbank.runs.cleanup import SNAPSHOT_LAST_SECONDS, cleaning_seconds, pick_cleanup_step, should_give_up
from cinderbank.runs.pvc.interface import source_pvc_error
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import (
    HELD,
    HELD_POLL_SECONDS,
    apply_backoff,
    apply_rules,
    clean_up_late,
    delete_volumes,
    deleting_seconds,
    end_transfer,
    ensure_finalizer,
    finalizer_step,
    first_usable,
    ignore_unstarted,
    throttle_delete,
    transfer_step,
    wait_in_queue,
    wait_until_settled,
)
from cinderbank.runs.state import Phase, RunOutcome
from cinderbank.runs.steps import AddFinalizer, BackOff, ChooseTransport, Conclude, DeleteSnapshot, Finish, Step, Wait
from cinderbank.runs.transport.device import wait_for_pv_deletion
from cinderbank.runs.transport.interface import chosen_transport, clean_up_abandoned
from cinderbank.runs.volume_properties import describe_omissions, trim_properties

DELETABLE_SNAPSHOT = frozenset({"available", "error", "error_deleting"})
MAX_IDS_IN_MESSAGE = 5


def next_step(o: BackupObserved) -> Step:
    return apply_backoff(o, delete_key_first(o, apply_rules(RULES, o)))


def with_updated_state(o: BackupObserved) -> BackupObserved:
    """Return the observation with its findings, such as confirmed intents, copied into the persisted state."""
    state = o.state
    if state.ignores_delete and o.request.deletion_policy is DeletionPolicy.RETAIN:
        state = replace(state, ignores_delete=None)
    state = intents.record_listing(state, intents.SNAPSHOT, [s.id for s in o.snapshots])
    state = intents.record_listing(state, intents.VOLUME, [v.id for v in o.volumes])
    state = intents.record_listing(state, intents.IMAGE, own_image_ids(o.images, state))
    if o.bank is not None and o.bank.intent:
        state = intents.mark_done(state, intents.SESSION)
    if o.bank is not None and o.bank.committed:
        state = replace(
            intents.mark_done(state, intents.COMMIT), manifest_digest=state.manifest_digest or o.bank.manifest_digest
        )
    if o.bank is not None and o.bank.locked_until is not None:
        state = replace(state, locked_until=o.bank.locked_until)
    if o.bank is not None and o.bank.base_id is not None:
        state = replace(state, base_id=o.bank.base_id)
    if o.bank is not None and o.bank.content_format is not None:
        state = replace(state, content_format=o.bank.content_format)
    if isinstance(o.transfer, TransferSucceeded):
        state = replace(state, content_hash=o.transfer.content_hash)
    state = with_findings(o, with_disk_size(o, _with_snapshot_facts(o, state)))
    state = with_root_zone(o, state)
    is_not_ready = o.source is not None and o.source.status not in READY_VOLUME
    return replace(o, state=intents.track_since(state, intents.BUSY, o.now, holds=is_not_ready))


def _with_snapshot_facts(o: BackupObserved, state: BackupState) -> BackupState:
    """Return the state with the time and size of the backup, once its snapshot is `available`. The size comes from the
    snapshot, because the volume may be extended at any time."""
    if state.snapshot_taken_at is not None or state.source is None:
        return state
    snapshot = o.given or first_usable(o.snapshots, frozenset({"error"}))
    intent = intents.find(state, intents.SNAPSHOT)
    if snapshot is None or snapshot.status != "available" or (intent is None and o.given is None):
        return state
    source = replace(state.source, size_gib=snapshot.size_gib)
    if isinstance(snapshot, RootImage):
        source, omitted = trim_properties(replace(source, image_metadata=snapshot.properties))
        state = replace(state, source_tags={**(state.source_tags or {}), **omitted} or None)
    return replace(
        state,
        snapshot_taken_at=snapshot.created_at or (o.now if intent is None else intent.at),
        size_bytes=snapshot.size_gib * GIB,
        source=source,
    )


def handle_finished(o: BackupObserved) -> Step | None:
    """Once the outcome is final, delete resources that appeared late, and apply the deletion policy."""
    outcome = o.state.outcome
    if outcome is None or not outcome.final:
        return None
    if step := clean_up_late(o, lambda: _clean_cloud(o)):
        return step
    deletes = o.request.deletion_policy is DeletionPolicy.DELETE and not o.state.ignores_delete
    return finalizer_step(
        o,
        keeps_end_product=outcome.phase is Phase.COMPLETED and deletes,
        delete_end_product=lambda: _delete_from_bank(o),
    )


def _delete_from_bank(o: BackupObserved) -> Step | None:
    if o.request.hold:
        return Wait(
            HELD_POLL_SECONDS,
            HELD,
            f"spec.hold of {o.identity.name} is true, so neither the backup in the bank nor the object is deleted."
            " Set spec.hold to false to delete both, or spec.deletionPolicy to Retain to delete only the object",
        )
    if o.state.backup_id is None or intents.is_done(o.state, intents.DELETE_BACKUP):
        return None
    if o.state.loss is not None and o.state.loss.reason == BANK_GONE:
        return None  # there is nothing to delete from, and the BackupBank would refuse for ever
    return DeleteFromBank()


def refuse_read_only(o: BackupObserved) -> Step | None:
    state = o.state
    if not o.is_bank_read_only or o.is_ending or (o.bank and o.bank.committed):
        return None
    error = Forbidden("the bank is read-only; back up to a bank with accessMode ReadWrite", reason="BankReadOnly")
    if intents.has_created(state) or (state.set is not None and state.set.leader):
        raise error
    return ensure_finalizer(o) or BackOff(error)


def coordinate_set(o: BackupObserved) -> Step | None:
    return None if o.set is None else next_member_step(o, clone_snapshot)


def finish_committed(o: BackupObserved) -> Step | None:
    outcome = o.state.outcome
    if outcome is not None and outcome.phase is Phase.COMPLETED:
        return _clean_cloud(o) or wait_for_pv_deletion(o) or Finish(replace(outcome, final=True))
    if o.bank is None or not o.bank.committed:
        return None
    if o.bank.not_ours:
        if outcome is not None:
            return None
        raise DataCorrupt(o.bank.not_ours, reason=o.bank.not_ours_reason)
    # A commit record means that the backup exists, even if the run was about to fail or to be canceled.
    message = f"backup {o.state.backup_id} is committed to the bank"
    if omissions := describe_omissions(o.state.source_tags or {}):
        message += f", but {omissions}"
    return Conclude(RunOutcome(Phase.COMPLETED, "Committed", message, o.now))


def finish_aborted(o: BackupObserved) -> Step | None:
    if o.state.outcome is None:
        return None
    return _clean_cloud(o) or _clean_bank(o) or wait_for_pv_deletion(o) or Finish(replace(o.state.outcome, final=True))


def handle_cancel(o: BackupObserved) -> Step | None:
    if not o.is_canceled:
        return None
    if o.bank is None and intents.find(o.state, intents.COMMIT) is not None:
        return _back_off_for_bank(o)  # it may be committed already
    cause = "by spec.cancel" if o.request.cancel else "because the object was deleted"
    message = f"canceled {cause} before the backup was committed; nothing is kept"
    return Conclude(RunOutcome(Phase.CANCELED, "Canceled", message, o.now))


def pin_source(o: BackupObserved) -> Step | None:
    """Return the next step towards recording the source volume in the status, or None once it is recorded."""
    if o.state.source is not None and o.state.backup_id is not None:
        return None
    try:
        found = _require_source(o)
    except Retryable as error:
        return BackOff(error)
    if not o.identity.has_finalizer:
        return AddFinalizer()
    if o.request.set is not None and o.request.set.hooks and is_busy(found):
        return wait_while_busy(o, found)  # the set waits for this member before it freezes the application
    return PinSource(found, o.subject.pvc, ceph.choose(o))


def handle_quota(o: BackupObserved) -> Step | None:
    return quota_step(o, _delete_snapshots)


def ensure_session(o: BackupObserved) -> Step | None:
    if o.bank is None:
        return _back_off_for_bank(o)
    if o.bank.intent:
        return None
    if intents.is_done(o.state, intents.SESSION):
        raise SourceGone(
            "the bank no longer has the session of this backup: maintenance considered it abandoned, or someone "
            "deleted it. The stored data is not used; create a new VolumeBackup",
            reason="SessionBroken",
        )
    return OpenSession(incremental=o.request.incremental is Incremental.AUTO)


def ensure_transport(o: BackupObserved) -> Step | None:
    return None if o.state.transport else ChooseTransport(choose_transport(o))


def commit_if_ready(o: BackupObserved) -> Step | None:
    if o.bank is None or not o.bank.manifest or isinstance(o.transfer, JobRunning):
        return None
    if o.bank.not_ours:
        raise DataCorrupt(o.bank.not_ours, reason=o.bank.not_ours_reason)
    size = o.state.size_bytes
    if o.bank.size_bytes is not None and size is not None and o.bank.size_bytes != size:
        message = f"the manifest in the bank describes {o.bank.size_bytes} bytes, but the volume has {size}; it is not committed"
        raise DataCorrupt(message, reason="ManifestSizeMismatch")
    require_same_parent(o)
    return Commit()


def monitor_transfer(o: BackupObserved) -> Step | None:
    return clean_up_abandoned(TRANSPORTS, o) or chosen_transport(TRANSPORTS, o.state).check_job(o) or transfer_step(o)


def prepare_transfer(o: BackupObserved) -> Step:
    return chosen_transport(TRANSPORTS, o.state).prepare(o)


def _clean_cloud(o: BackupObserved) -> Step | None:
    """Return the next clean-up step, or None once no cloud resource of this backup exists or can still appear."""
    snapshots_wait = (o.volumes or o.unread) and cleaning_seconds(o) < SNAPSHOT_LAST_SECONDS
    return pick_cleanup_step(
        o,
        end_transfer(o),
        *(each.clean_up(o) for each in TRANSPORTS),
        delete_volumes(o, o.volumes),
        None if snapshots_wait else _delete_snapshots(o),
        wait_until_settled(o, intents.SESSION, intents.SNAPSHOT, intents.VOLUME, intents.IMAGE),
    )


def _delete_snapshots(o: BackupObserved) -> Step | None:
    for snapshot in o.snapshots:
        if isinstance(snapshot, RootImage):
            return delete_root_image(o, snapshot)
        if snapshot.status in DELETABLE_SNAPSHOT:
            return wait_before_deletion(o, "CleaningUp") or throttle_delete(o, DeleteSnapshot(snapshot.id))
    for snapshot in o.snapshots:
        message = f"waiting until snapshot {snapshot.id}, which is {snapshot.status}, is deleted"
        return Wait(poll_seconds(deleting_seconds(o, DeleteSnapshot.intent)), "CleaningUp", message)
    return None


def _clean_bank(o: BackupObserved) -> Step | None:
    """Return the step that deletes the session of an uncommitted backup, or None if that is done or can be skipped."""
    state = o.state
    if (
        state.backup_id is None
        or intents.find(state, intents.SESSION) is None
        or intents.is_done(state, intents.DISCARD)
    ):
        return None
    # Before its first transfer a session has no data. Garbage collection deletes what is left of any session.
    is_optional = not state.transfer_attempt or o.is_bank_read_only
    if o.is_offline and is_optional:
        return None
    if o.bank is None:
        leave_to_gc = not state.transfer_attempt and o.bank_error is not None and should_give_up(o.bank_error, state)
        return None if leave_to_gc else _back_off_for_bank(o)
    if o.bank.committed:
        return None  # keep it: the manifest is not ours (see `finish_committed`), but readers see a backup
    # An unanswered commit request could still take effect, and would commit what is deleted here.
    return wait_until_settled(o, intents.COMMIT) or DiscardSession(is_optional)


def _back_off_for_bank(o: BackupObserved) -> BackOff:
    return BackOff(o.bank_error or CinderbankError("the bank could not be read"))


def _require_source(o: BackupObserved) -> VolumeFacts:
    """Return the volume to back up, or raise why there is none. The error is Retryable if there may be one later."""
    request = o.request
    if request.pvc_name is not None and (problem := source_pvc_error(request.pvc_name, o.pvc, o.pvc_volume)):
        raise problem
    if request.snapshot_id is not None and o.given is None:
        raise SourceGone(
            f'the project of the cloud credentials has no snapshot with spec.source.snapshotID "'
            f'{request.snapshot_id}"; `openstack volume snapshot list` shows its snapshots',
            reason="SnapshotNotFound",
        )
    if len(o.source_ids) > 1:
        raise InvalidSpec(
            f'spec.source.volumeName "{o.request.volume_name}" names {len(o.source_ids)} volumes of '
            f"this project: {format_names(o.source_ids, maximum=MAX_IDS_IN_MESSAGE)}; set spec.source.volumeID instead",
            reason="VolumeNameAmbiguous",
        )
    if o.source is None:
        raise source_not_found_error(o)
    if o.source.encrypted:
        check_encrypted_source(o, o.source)
    return o.source


RULES = (
    handle_finished,
    ignore_unstarted,
    adopt_existing,
    refuse_read_only,
    coordinate_set,
    finish_committed,
    finish_aborted,
    handle_cancel,
    pin_source,
    ensure_finalizer,
    wait_in_queue,
    handle_quota,
    ensure_session,
    ensure_transport,
    commit_if_ready,
    monitor_transfer,
    prepare_transfer,
)
"""The last rule always returns a step."""
