"""What a backup observes in each tick, and how its phase, conditions and progress are derived."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cinderbank.backup.adoption import recorded_conditions, with_earlier
from cinderbank.backup.freeze_hooks import holds_freeze, longest_wait_seconds
from cinderbank.backup.quota import with_quota_for, with_quota_to_begin
from cinderbank.backup.rules import next_step, with_updated_memory
from cinderbank.backup.set_rules import is_snapshotting, observe_set, set_conditions
from cinderbank.backup.source import of_claim, of_volume
from cinderbank.backup.steps import BackupMemory, BackupObserved, BackupRequest, EncryptedVolumes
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
from cinderbank.runs import intents
from cinderbank.runs.cleanup import IN_ORDER_SECONDS, cleaning_seconds, if_readable
from cinderbank.runs.conditions import Situation, accepted, cleaned_up, kstatus, stalled
from cinderbank.runs.pvc.interface import source_problem
from cinderbank.runs.quota_steps import with_turn
from cinderbank.runs.reconcile import Kind
from cinderbank.runs.retry import messages_about
from cinderbank.runs.rules import USELESS_SNAPSHOT, first_usable, still_there
from cinderbank.runs.state import Memory, Phase, Temporary, known
from cinderbank.runs.steps import TickContext
from cinderbank.runs.transport.device import device_temporaries, with_check, with_device
from cinderbank.runs.transport.glance import failed_uploads, may_have_image


def observe(seen: BackupObserved, context: TickContext) -> BackupObserved:
    """Observe everything that the present state needs. Volumes are read before images; see Observed.

    Raises what the ports raise. During clean-up an unreadable bank is tolerated, so that the cloud can still be
    cleaned.
    """
    identity, request, memory = seen.identity, seen.request, seen.memory
    has_ended = memory.is_final and not intents.has_lost(memory)
    if has_ended or (identity.deleting and not identity.has_finalizer):
        return seen
    cleaning = seen.is_ending
    seen = replace(seen, is_bank_read_only=context.is_bank_read_only)
    if memory.backup_id is None:
        return seen if cleaning else (with_earlier if request.earlier else _with_source)(seen, context)
    backup_id = memory.backup_id
    memory = replace(memory, site=memory.site or context.site)
    seen = replace(seen, memory=memory)
    if request.set is not None:
        seen = observe_set(seen, context)
    if cleaning and holds_freeze(memory):
        return seen  # the thaw comes before the clean-up
    if seen.set is not None and not cleaning:
        return _with_own_snapshot(seen, context, backup_id)
    return _with_resources(seen, context, backup_id, cleaning=cleaning)


def has_turn(memory: BackupMemory) -> bool:
    """True if the backup has left the queue for good. The member of a set waits there with its snapshot."""
    return intents.has_created(memory) and (memory.set is None or intents.find(memory, intents.SESSION) is not None)


def _with_own_snapshot(seen: BackupObserved, context: TickContext, backup_id: BackupId) -> BackupObserved:
    """Adds what the member of a set needs to take its snapshot. In other stages nothing is read: a cloud that is down
    must not delay a thaw."""
    if seen.memory.snapshot_taken_at is not None or not is_snapshotting(seen):
        return seen
    if intents.find(seen.memory, intents.SNAPSHOT):
        seen = replace(seen, snapshots=context.cinder.snapshots_tagged(intents.BACKUP_TAG, backup_id))
    if not seen.snapshots:
        seen = _with_source(seen, context)
    seen = _with_source_for_deletion(seen, context)
    return replace(seen, messages=messages_about(_suspects(seen), seen.memory, context.cinder))


def _with_resources(
    seen: BackupObserved, context: TickContext, backup_id: BackupId, *, cleaning: bool
) -> BackupObserved:
    memory = seen.memory
    if not cleaning and not has_turn(memory):
        seen = with_turn(seen, context, with_quota_to_begin)
    if (seen.no_room or seen.shortage) and memory.source is not None and not intents.find(memory, intents.SESSION):
        return seen  # thousands may wait, so that must cost no request
    seen = if_readable(seen, lambda o: replace(o, transfer=context.transfers.observe()))
    tag = (intents.BACKUP_TAG, backup_id)
    # Nothing exists before its intent. Not asking for it saves a sixth of all requests to the cloud.
    if cleaning or intents.find(memory, intents.VOLUME):
        seen = if_readable(seen, lambda o: replace(o, volumes=context.cinder.volumes_tagged(*tag)), "volume")
        seen = if_readable(seen, lambda o: with_device(o, context, *tag), "volume")
    needs_snapshot = intents.find(memory, intents.SNAPSHOT) and not ceph.job_has_snapshot(seen)
    if (cleaning or needs_snapshot) and not _snapshot_rests(seen):
        seen = if_readable(seen, lambda o: replace(o, snapshots=context.cinder.snapshots_tagged(*tag)), "snapshot")
        seen = _with_source_for_deletion(seen, context)
    if intents.find(memory, intents.IMAGE) or (cleaning and may_have_image(memory)):
        name = intents.image_name(backup_id)
        seen = if_readable(seen, lambda o: replace(o, images=context.glance.images_named(name)), "image")
    if is_committed(memory) and seen.device is not None:
        return seen  # it waits until the device is gone, and the bank has nothing new meanwhile
    seen = _with_bank(seen, context, backup_id, tolerant=cleaning)
    if cleaning:
        return seen
    seen = _with_transports(seen, context)
    no_snapshot = first_usable(seen.snapshots, USELESS_SNAPSHOT) is None
    if memory.source is None or (memory.snapshot_taken_at is None and no_snapshot):
        seen = _with_source(seen, context)
    if seen.given is None and not seen.volumes:
        seen = _with_given(seen, context)
    seen = with_updated_memory(replace(seen, messages=messages_about(_suspects(seen), memory, context.cinder)))
    return with_quota_for(next_step(seen), seen, context)


def _with_source_for_deletion(seen: BackupObserved, context: TickContext) -> BackupObserved:
    """Adds the source volume if a snapshot is about to be deleted; see `wait_before_deletion`."""
    for snapshot in seen.snapshots:
        if snapshot.status == "error" or (seen.is_ending and snapshot.status == "available"):
            with suppress(CinderbankError):  # a cleanup does not depend on the source
                return replace(seen, source=context.cinder.find_volume(snapshot.volume_id))
    return seen


def _with_transports(seen: BackupObserved, context: TickContext) -> BackupObserved:
    memory = seen.memory
    if memory.transport is None and memory.source is not None and seen.bank is not None and seen.bank.intent:
        for transport in TRANSPORTS:
            seen = transport.observe(seen, context)
    if memory.transport is ceph.NAME and memory.source is not None:
        seen = ceph.observe_for_job(seen, context)
    return seen


def _snapshot_rests(o: BackupObserved) -> bool:
    """True while no rule needs the snapshot: its volume exists, and is deleted before it."""
    return bool(o.volumes) and o.memory.snapshot_taken_at is not None and cleaning_seconds(o) < IN_ORDER_SECONDS


def is_committed(memory: Memory) -> bool:
    return memory.outcome is not None and memory.outcome.phase is Phase.COMPLETED


def _with_given(seen: BackupObserved, context: TickContext) -> BackupObserved:
    if seen.request.snapshot_id is None:
        return seen
    return replace(seen, given=context.cinder.find_snapshot(seen.request.snapshot_id))


def _with_source(seen: BackupObserved, context: TickContext) -> BackupObserved:
    seen = _with_subject(_found_source(seen, context), context)
    source = seen.source
    if source is None or seen.memory.source is not None:
        return seen
    seen = ceph.observe(seen, context)
    if not source.encrypted or seen.request.encrypted_volumes is EncryptedVolumes.REFUSE:
        return seen
    seen = replace(seen, keeps_secrets=context.bank.keeps_secrets())
    encryption = context.cinder.volume_encryption(source.id)
    if seen.request.encrypted_volumes is EncryptedVolumes.REENCRYPT:
        seen = with_check(seen, context, source.availability_zone, is_needed=True, is_encrypted=True)
    elif encryption is not None and seen.keeps_secrets:
        # Check that the key can be read before anything is created.
        context.key_manager.read_secret(encryption.key_id)
    return replace(seen, source=replace(source, encryption=encryption))


def _with_subject(seen: BackupObserved, context: TickContext) -> BackupObserved:
    """Adds the claim or the server, in the tick that pins the source."""
    if seen.source is None or seen.memory.source is not None or not seen.identity.has_finalizer:
        return seen
    if seen.claim is not None and seen.claim_volume is not None:
        return replace(seen, subject=of_claim(seen.claim, seen.claim_volume))
    return replace(seen, subject=of_volume(seen.source, seen.identity, context, with_server=not seen.request.server))


def _found_source(seen: BackupObserved, context: TickContext) -> BackupObserved:
    pinned = seen.memory.source.id if seen.memory.source is not None else seen.request.volume_id
    if pinned is None and seen.request.snapshot_id is not None:
        seen = _with_given(seen, context)
        pinned = None if seen.given is None else seen.given.volume_id
        return seen if pinned is None else replace(seen, source=context.cinder.find_volume(pinned))
    if pinned is not None:
        return replace(seen, source=context.cinder.find_volume(pinned))
    if seen.request.claim_name is not None:
        return _with_claim(seen, context, seen.request.claim_name)
    volumes = context.cinder.volumes_named(seen.request.volume_name or "")
    return replace(
        seen, source=volumes[0] if len(volumes) == 1 else None, source_ids=tuple(volume.id for volume in volumes)
    )


def _with_claim(seen: BackupObserved, context: TickContext, name: str) -> BackupObserved:
    """Adds the claim, its PersistentVolume, and the Cinder volume if claim and PersistentVolume name each other."""
    found = context.claims.find_claim(name)
    volume = None
    if found is not None and found.volume_name:
        volume = context.claims.find_persistent_volume(found.volume_name)
    seen = replace(seen, claim=found, claim_volume=volume)
    if volume is None or source_problem(name, found, volume) is not None:
        return seen
    return replace(seen, source=context.cinder.find_volume(VolumeId(volume.volume_handle)))


def _with_bank(seen: BackupObserved, context: TickContext, backup_id: BackupId, *, tolerant: bool) -> BackupObserved:
    if isinstance(seen.transfer, JobRunning) and not tolerant:
        # While our own transfer writes, the bank's state is known. This saves four requests in each tick.
        context.bank.heartbeat(backup_id, known(seen.memory.site))
        return replace(seen, bank=BankFacts(intent=True))
    try:
        facts = context.bank.observe(known(seen.memory.site), backup_id)
        if facts.intent and not facts.sealed and not tolerant:
            context.bank.heartbeat(backup_id, known(seen.memory.site))
        return replace(seen, bank=facts)
    except CinderbankError as error:
        if not tolerant:
            raise
        return replace(seen, bank=None, bank_error=error)


def _suspects(seen: BackupObserved) -> Sequence[tuple[SnapshotFacts | VolumeFacts, str]]:
    """Resources that may have failed, each with the step that created it."""
    snapshots = [(s, intents.SNAPSHOT) for s in seen.snapshots if "error" in s.status]
    volumes = [(v, intents.VOLUME) for v in seen.volumes if "error" in v.status]
    return [*snapshots, *volumes, *failed_uploads(seen, intents.IMAGE, seen.images)]


def temporaries(o: BackupObserved) -> tuple[Temporary, ...]:
    taken = intents.find(o.memory, intents.SNAPSHOT)
    is_unread = (
        holds_freeze(o.memory) or ceph.job_has_snapshot(o) or (o.memory.outcome is None and (o.set or o.no_room))
    )
    snapshots = [Temporary("snapshot", each.id, each.name) for each in o.snapshots]
    if taken and taken.resource_id and (is_unread or _snapshot_rests(o)) and not snapshots:
        # It was not listed. The member of a set even waits without any request to the cloud.
        snapshots = [Temporary("snapshot", taken.resource_id, intents.snapshot_name(known(o.memory.backup_id)))]
    return (
        *snapshots,
        *(Temporary("volume", each.id, each.name) for each in o.volumes),
        *(Temporary("image", each.id, each.name) for each in still_there(o.images)),
        *device_temporaries(o),
    )


def progress(o: BackupObserved, memory: BackupMemory) -> TransferProgress | None:
    if isinstance(o.transfer, JobRunning | TransferSucceeded):
        return o.transfer.progress
    bank = o.bank
    if not is_committed(memory) or memory.size_bytes is None:
        return None
    if bank is None or not bank.sealed:
        return None  # it is not known how much was stored
    return TransferProgress(
        bytes_total=memory.size_bytes,
        bytes_processed=memory.size_bytes,
        bytes_stored=bank.stored_bytes or 0,
        bytes_zero=bank.zero_bytes or 0,
        bytes_reused=bank.reused_bytes or 0,
    )


def backup_conditions(s: Situation, request: BackupRequest) -> tuple[Condition, ...]:
    of_set = () if request.set is None else set_conditions(request, s.memory)
    if s.memory.adopted:
        of_set = recorded_conditions(s.memory)
    *health, banked = readiness(s)
    return (*health, accepted(s), banked, cleaned_up(s), *of_set)


def readiness(s: Situation) -> tuple[Condition, ...]:
    """Ready, Reconciling, Stalled and Banked. What holds up a deletion is shown rather than a loss."""
    loss, health = s.memory.outcome and s.memory.loss, kstatus(s)
    if loss is None:
        return (*health, _banked(s))
    if not s.deleting or health[0].status == "True":
        health = stalled(loss.reason, loss.message)
    return (*health, Condition("Banked", "False", loss.reason, loss.message))


def _banked(s: Situation) -> Condition:
    outcome = s.memory.outcome
    if outcome is None:
        return Condition("Banked", "False", "NotCommitted", "the backup is not committed to the bank yet")
    status = "True" if outcome.phase is Phase.COMPLETED else "False"
    return Condition("Banked", status, outcome.reason, outcome.message)


BACKUP = Kind(
    observation=BackupObserved,
    observe=observe,
    with_updated_memory=with_updated_memory,
    next_step=next_step,
    phases=(
        (intents.SEAL, Phase.COMMITTING),
        (intents.TRANSFER, Phase.TRANSFERRING),
        (intents.IMAGE, Phase.IMAGING),
        (intents.VOLUME, Phase.CLONING),
        (intents.SESSION, Phase.SNAPSHOTTING),
        (intents.SNAPSHOT, Phase.SNAPSHOTTING),
    ),
    conditions=backup_conditions,
    temporaries=temporaries,
    progress=progress,
    longest_wait_seconds=longest_wait_seconds,
)
