"""The steps of a restore that holds, or waits for, the lease of a standby volume."""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from cinderbank.facts import Device, RunWarning, VolumeFacts
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.jobs import UpdateTransfer
from cinderbank.restore.placement import with_warning
from cinderbank.restore.standby_state import StandbyMode, StandbyOffer, StandbyStage, StandbyUseState
from cinderbank.restore.steps import RestoreObserved, RestoreState
from cinderbank.runs import intents
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.state import StepIntent, required
from cinderbank.runs.steps import Effect, ReconcileContext, Step


def _with_standby(state: RestoreState, **changes: Any) -> RestoreState:
    return replace(state, standby=replace(required(state.standby), **changes))


def may_have_job(state: RestoreState) -> bool:
    """True if a job may have started under this lease. A start that found no free job slot does not count."""
    error = state.current_error
    return required(state.standby).has_started and not (error and error.reason == NO_TRANSFER_SLOT)


def _drop_intents(state: RestoreState) -> RestoreState:
    for step in (intents.VOLUME, intents.WRITTEN, intents.TRANSFER, intents.MOVE):
        state = intents.drop(state, step)
    return state


@dataclass(frozen=True, slots=True)
class BeginLease(Step):
    offer: StandbyOffer
    volume: VolumeFacts

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        old, base, updated_at = required(state.standby), self.offer.base, self.volume.updated_at
        is_untouched = base is not None and bool(updated_at) and base.updated_at == updated_at
        use = StandbyUseState(
            old.name, old.source, StandbyStage.LEASED, old.tags, old.backup_name, self.offer.lease, updated_at
        )
        # This intent keeps the restore's place in the queue, reserves no quota, and times out without progress.
        state = intents.put(_drop_intents(state), StepIntent(intents.VOLUME, o.now, 1, self.volume.id, seen=True))
        return replace(state, standby=replace(use, has_base=is_untouched, is_untouched=is_untouched))


@dataclass(frozen=True, slots=True)
class StartUpdate(Effect):
    intent = intents.TRANSFER
    durable = True

    target: Device | RbdVolume
    offer: StandbyOffer

    def begun(self, state: Any, now: datetime) -> Any:
        # An interrupted job may have repaired the chunks that showed a foreign write, and not the others.
        has_base = state.standby.has_base and not may_have_job(state)
        state = _with_standby(state, has_started=True, has_base=has_base, is_untouched=True, attachment_id="")
        state = Effect.begun(self, state, now)
        return intents.record_id(state, self.intent, self.target.volume_id)

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        base = self.offer.base
        context.transfers.start(
            UpdateTransfer(
                site=required(state.site),
                backup_id=required(state.backup_id),
                target=self.target,
                sequence=int(o.now.timestamp() * 1000),
                base_id=base.backup_id if base else None,
                base_hash=base.content_hash if base else "",
                stamp=base.stamp if base else "",
                is_untouched=required(state.standby).has_base,
                sample=self.offer.lease if o.request.standby is StandbyMode.UPDATE else None,
                no_progress_seconds=o.request.timeouts.no_progress.total_seconds(),
            )
        )
        return state


@dataclass(frozen=True, slots=True)
class ReportWritten(Step):
    """Report to the VolumeStandby that the volume has the backup, and that no job or attachment is left."""

    volume: VolumeFacts

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        state = intents.put(state, StepIntent(intents.WRITTEN, o.now, 1, self.volume.id, seen=True))
        return replace(_with_standby(state, stage=StandbyStage.WRITTEN), target_gib=self.volume.size_gib)


@dataclass(frozen=True, slots=True)
class CompleteHandover(Effect):
    """Continue as if the restore had created the volume."""

    volume: VolumeFacts
    description: str

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        context.cinder.set_description(self.volume.id, self.description)
        if snapshot_id := self.volume.snapshot_id:
            # If that is the temporary snapshot of an old volume, the restore is not CleanedUp while it exists.
            state = intents.put(state, StepIntent(intents.DELTA_SNAPSHOT, o.now, resource_id=snapshot_id, seen=True))
        return _with_standby(state, stage=StandbyStage.TAKEN)


@dataclass(frozen=True, slots=True)
class ReturnLease(Step):
    """Report to the VolumeStandby that this restore will not touch its volume again."""

    warning: RunWarning | None = None

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        placement = required(state.placement)
        if self.warning is not None:
            context.records.event(self.warning.reason, self.warning.message, warning=True)
            placement = with_warning(placement, self.warning)
        return replace(_with_standby(_drop_intents(state), stage=StandbyStage.RETURNED), placement=placement)
