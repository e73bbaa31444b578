"""The steps of a restore that holds, or waits for, the lease of a standby volume."""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from cinderbank.facts import Device, RunWarning, VolumeFacts
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.jobs import UpdateTransfer
from cinderbank.restore.placement import with_warning
from cinderbank.restore.standby_state import StandbyMemory, StandbyMode, StandbyOffer, StandbyStage
from cinderbank.restore.steps import RestoreMemory, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.state import StepIntent, required
from cinderbank.runs.steps import Effect, ReconcileContext, Step


def _with_standby(memory: RestoreMemory, **changes: Any) -> RestoreMemory:
    return replace(memory, standby=replace(required(memory.standby), **changes))


def may_have_job(memory: RestoreMemory) -> bool:
    """True if a job may have started under this lease. A start that found no free job slot does not count."""
    error = memory.current_error
    return required(memory.standby).has_started and not (error and error.reason == NO_TRANSFER_SLOT)


def _drop_intents(memory: RestoreMemory) -> RestoreMemory:
    for step in (intents.VOLUME, intents.WRITTEN, intents.TRANSFER, intents.MOVE):
        memory = intents.drop(memory, step)
    return memory


@dataclass(frozen=True, slots=True)
class BeginLease(Step):
    offer: StandbyOffer
    volume: VolumeFacts

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        old, base, updated_at = required(memory.standby), self.offer.base, self.volume.updated_at
        is_untouched = base is not None and bool(updated_at) and base.updated_at == updated_at
        use = StandbyMemory(
            old.name, old.source, StandbyStage.LEASED, old.tags, old.backup_name, self.offer.lease, updated_at
        )
        # This intent keeps the restore's place in the queue, reserves no quota, and times out without progress.
        memory = intents.put(_drop_intents(memory), StepIntent(intents.VOLUME, o.now, 1, self.volume.id, seen=True))
        return replace(memory, standby=replace(use, has_base=is_untouched, is_untouched=is_untouched))


@dataclass(frozen=True, slots=True)
class StartUpdate(Effect):
    intent = intents.TRANSFER
    durable = True

    target: Device | RbdVolume
    offer: StandbyOffer

    def begun(self, memory: Any, now: datetime) -> Any:
        # An interrupted job may have repaired the chunks that showed a foreign write, and not the others.
        has_base = memory.standby.has_base and not may_have_job(memory)
        memory = _with_standby(memory, has_started=True, has_base=has_base, is_untouched=True, attachment_id="")
        memory = Effect.begun(self, memory, now)
        return intents.record_id(memory, self.intent, self.target.volume_id)

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        base = self.offer.base
        context.transfers.start(
            UpdateTransfer(
                site=required(memory.site),
                backup_id=required(memory.backup_id),
                target=self.target,
                sequence=int(o.now.timestamp() * 1000),
                base_id=base.backup_id if base else None,
                base_hash=base.content_hash if base else "",
                stamp=base.stamp if base else "",
                is_untouched=required(memory.standby).has_base,
                sample=self.offer.lease if o.request.standby is StandbyMode.UPDATE else None,
                no_progress_seconds=o.request.timeouts.no_progress.total_seconds(),
            )
        )
        return memory


@dataclass(frozen=True, slots=True)
class ReportWritten(Step):
    """Report to the VolumeStandby that the volume has the backup, and that no job or attachment is left."""

    volume: VolumeFacts

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        memory = intents.put(memory, StepIntent(intents.WRITTEN, o.now, 1, self.volume.id, seen=True))
        return replace(_with_standby(memory, stage=StandbyStage.WRITTEN), target_gib=self.volume.size_gib)


@dataclass(frozen=True, slots=True)
class CompleteHandover(Effect):
    """Continue as if the restore had created the volume."""

    volume: VolumeFacts
    description: str

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        context.cinder.set_description(self.volume.id, self.description)
        if snapshot_id := self.volume.snapshot_id:
            # If that is the temporary snapshot of an old volume, the restore is not CleanedUp while it exists.
            memory = intents.put(memory, StepIntent(intents.DELTA_SNAPSHOT, o.now, resource_id=snapshot_id, seen=True))
        return _with_standby(memory, stage=StandbyStage.TAKEN)


@dataclass(frozen=True, slots=True)
class ReturnLease(Step):
    """Report to the VolumeStandby that this restore will not touch its volume again."""

    warning: RunWarning | None = None

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        placement = required(memory.placement)
        if self.warning is not None:
            context.records.event(self.warning.reason, self.warning.message, warning=True)
            placement = with_warning(placement, self.warning)
        return replace(_with_standby(_drop_intents(memory), stage=StandbyStage.RETURNED), placement=placement)
