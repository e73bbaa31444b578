"""The steps with which a rollback retains the old volume of a PVC and replaces it with the new one."""

from abc import abstractmethod
from contextlib import suppress
from dataclasses import dataclass, replace

from cinderbank.errors import Conflict, Permanent, SourceGone, Unavailable
from cinderbank.restore.pvc_state import ROLLBACK_BLOCKED, RollbackStage, RollbackState
from cinderbank.restore.steps import RestoreObserved, RestoreState
from cinderbank.runs.pvc.interface import (
    REPLACE_FORBIDDEN,
    NewPersistentVolume,
    NewPvc,
    PersistentVolumeFacts,
    PodFacts,
    PvcFacts,
    Pvcs,
    PvcVolume,
)
from cinderbank.runs.steps import Effect, ReconcileContext, Step


@dataclass(frozen=True, slots=True)
class Advance(Step):
    """Record the rollback's stage, which the other members of the set then see, and the PVC to create."""

    rollback: RollbackState
    pvc: PvcVolume | None = None

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        # The back-off of an earlier stage must not keep an application down.
        rollback = replace(self.rollback, changed_at=o.now)
        return replace(state, rollback=rollback, pvc=self.pvc or state.pvc, failures=0, next_try_at=None)


class Change(Effect):
    """A change to an observed object, so it needs no intent. Every refusal is retried: a begun rollback must go on."""

    __slots__ = ()

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            self.change(context.pvcs)
        except SourceGone as error:
            raise Conflict(error.message) from error
        except Permanent as error:
            if state.rollback is None or state.rollback.stage is RollbackStage.RESERVED:
                raise Unavailable(error.message, reason=REPLACE_FORBIDDEN) from error
            # The application may be down, and a quota counts a deleted PVC for a moment longer: try again soon.
            raise Conflict(error.message, reason=ROLLBACK_BLOCKED) from error
        return replace(state, rollback=replace(state.rollback, changed_at=o.now)) if state.rollback else state

    @abstractmethod
    def change(self, pvcs: Pvcs) -> None: ...


@dataclass(frozen=True, slots=True)
class KeepVolume(Change):
    volume: PersistentVolumeFacts
    restore_uid: str

    def change(self, pvcs: Pvcs) -> None:
        pvcs.keep_volume(self.volume, self.restore_uid)


@dataclass(frozen=True, slots=True)
class UnkeepVolume(Change):
    volume: PersistentVolumeFacts

    def change(self, pvcs: Pvcs) -> None:
        pvcs.unkeep_volume(self.volume)


@dataclass(frozen=True, slots=True)
class ReopenVolume(Change):
    volume: PersistentVolumeFacts

    def change(self, pvcs: Pvcs) -> None:
        pvcs.reopen_volume(self.volume)


@dataclass(frozen=True, slots=True)
class CloseVolume(Change):
    volume: PersistentVolumeFacts
    restore_uid: str

    def change(self, pvcs: Pvcs) -> None:
        pvcs.close_volume(self.volume, self.restore_uid)


@dataclass(frozen=True, slots=True)
class ReserveAgain(Change):
    wanted: NewPersistentVolume

    def change(self, pvcs: Pvcs) -> None:
        pvcs.create_persistent_volume(self.wanted)


@dataclass(frozen=True, slots=True)
class HoldPvc(Change):
    logged_as = "HoldClaim"
    pvc: PvcFacts

    def change(self, pvcs: Pvcs) -> None:
        pvcs.hold_pvc(self.pvc, is_held=True)


@dataclass(frozen=True, slots=True)
class ReleasePvc(Change):
    logged_as = "ReleaseClaim"
    pvc: PvcFacts

    def change(self, pvcs: Pvcs) -> None:
        pvcs.hold_pvc(self.pvc, is_held=False)


@dataclass(frozen=True, slots=True)
class DisownPvc(Change):
    logged_as = "DisownClaim"
    pvc: PvcFacts

    def change(self, pvcs: Pvcs) -> None:
        pvcs.disown_pvc(self.pvc)


@dataclass(frozen=True, slots=True)
class ClosePvc(Change):
    """Delete the PVC, unless it changed since it was checked. No new Pod can use it, even if our finalizer keeps it."""

    logged_as = "CloseClaim"
    pvc: PvcFacts

    def change(self, pvcs: Pvcs) -> None:
        pvcs.delete_pvc(self.pvc.name, self.pvc.uid, self.pvc.version)


@dataclass(frozen=True, slots=True)
class StopPods(Change):
    pods: tuple[PodFacts, ...]

    def change(self, pvcs: Pvcs) -> None:
        for pod in self.pods:
            pvcs.delete_pod(pod)


@dataclass(frozen=True, slots=True)
class RecreatePvc(Change):
    logged_as = "RecreateClaim"
    wanted: NewPvc

    def change(self, pvcs: Pvcs) -> None:
        with suppress(Conflict):  # the next reconciliation checks the existing PVC
            pvcs.create_pvc(self.wanted)


@dataclass(frozen=True, slots=True)
class WakeStatefulSet(Effect):
    """Prompt the StatefulSet to recreate its Pods. A refusal only delays them, so the rollback continues."""

    rollback: RollbackState

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        name = self.rollback.stateful_set
        try:
            context.pvcs.wake_stateful_set(name, f"VolumeRestore {o.identity.name} has bound a PVC to its volume")
        except SourceGone:
            pass
        except Permanent as error:
            message = f"StatefulSet {name} may take 17 minutes to create its Pods again: {error.message}"
            context.records.event(REPLACE_FORBIDDEN, message, warning=True)
        return replace(state, rollback=replace(self.rollback, stateful_set=""))
