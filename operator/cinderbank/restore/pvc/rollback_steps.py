"""The steps with which a rollback retains the old volume of a PVC and replaces it with the new one."""

from abc import abstractmethod
from contextlib import suppress
from dataclasses import dataclass, replace

from cinderbank.errors import Conflict, Permanent, SourceGone, Unavailable
from cinderbank.restore.pvc_state import ROLLBACK_BLOCKED, RollbackStage, RollbackState
from cinderbank.restore.steps import RestoreMemory, RestoreObserved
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

    swap: RollbackState
    claim: PvcVolume | None = None

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        # The back-off of an earlier stage must not keep an application down.
        rollback = replace(self.swap, changed_at=o.now)
        return replace(memory, swap=rollback, claim=self.claim or memory.claim, failures=0, next_try_at=None)


class Change(Effect):
    """A change to an observed object, so it needs no intent. Every refusal is retried: a begun rollback must go on."""

    __slots__ = ()

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        try:
            self.change(context.claims)
        except SourceGone as error:
            raise Conflict(error.message) from error
        except Permanent as error:
            if memory.swap is None or memory.swap.stage is RollbackStage.RESERVED:
                raise Unavailable(error.message, reason=REPLACE_FORBIDDEN) from error
            # The application may be down, and a quota counts a deleted PVC for a moment longer: try again soon.
            raise Conflict(error.message, reason=ROLLBACK_BLOCKED) from error
        return replace(memory, swap=replace(memory.swap, changed_at=o.now)) if memory.swap else memory

    @abstractmethod
    def change(self, claims: Pvcs) -> None: ...


@dataclass(frozen=True, slots=True)
class KeepVolume(Change):
    volume: PersistentVolumeFacts
    restore_uid: str

    def change(self, claims: Pvcs) -> None:
        claims.keep_volume(self.volume, self.restore_uid)


@dataclass(frozen=True, slots=True)
class UnkeepVolume(Change):
    volume: PersistentVolumeFacts

    def change(self, claims: Pvcs) -> None:
        claims.unkeep_volume(self.volume)


@dataclass(frozen=True, slots=True)
class ReopenVolume(Change):
    volume: PersistentVolumeFacts

    def change(self, claims: Pvcs) -> None:
        claims.reopen_volume(self.volume)


@dataclass(frozen=True, slots=True)
class CloseVolume(Change):
    volume: PersistentVolumeFacts
    restore_uid: str

    def change(self, claims: Pvcs) -> None:
        claims.close_volume(self.volume, self.restore_uid)


@dataclass(frozen=True, slots=True)
class ReserveAgain(Change):
    wanted: NewPersistentVolume

    def change(self, claims: Pvcs) -> None:
        claims.create_persistent_volume(self.wanted)


@dataclass(frozen=True, slots=True)
class HoldClaim(Change):
    claim: PvcFacts

    def change(self, claims: Pvcs) -> None:
        claims.hold_claim(self.claim, is_held=True)


@dataclass(frozen=True, slots=True)
class ReleaseClaim(Change):
    claim: PvcFacts

    def change(self, claims: Pvcs) -> None:
        claims.hold_claim(self.claim, is_held=False)


@dataclass(frozen=True, slots=True)
class DisownClaim(Change):
    claim: PvcFacts

    def change(self, claims: Pvcs) -> None:
        claims.disown_claim(self.claim)


@dataclass(frozen=True, slots=True)
class CloseClaim(Change):
    """Delete the PVC, unless it changed since it was checked. No new Pod can use it, even if our finalizer keeps it."""

    claim: PvcFacts

    def change(self, claims: Pvcs) -> None:
        claims.delete_claim(self.claim.name, self.claim.uid, self.claim.version)


@dataclass(frozen=True, slots=True)
class StopPods(Change):
    pods: tuple[PodFacts, ...]

    def change(self, claims: Pvcs) -> None:
        for pod in self.pods:
            claims.delete_pod(pod)


@dataclass(frozen=True, slots=True)
class RecreateClaim(Change):
    wanted: NewPvc

    def change(self, claims: Pvcs) -> None:
        with suppress(Conflict):  # the next reconciliation checks the existing PVC
            claims.create_claim(self.wanted)


@dataclass(frozen=True, slots=True)
class WakeStatefulSet(Effect):
    """Prompt the StatefulSet to recreate its Pods. A refusal only delays them, so the rollback continues."""

    swap: RollbackState

    def perform(self, o: RestoreObserved, context: ReconcileContext, memory: RestoreMemory) -> RestoreMemory:
        name = self.swap.stateful_set
        try:
            context.claims.wake_stateful_set(name, f"VolumeRestore {o.identity.name} has bound a PVC to its volume")
        except SourceGone:
            pass
        except Permanent as error:
            message = f"StatefulSet {name} may take 17 minutes to create its Pods again: {error.message}"
            context.records.event(REPLACE_FORBIDDEN, message, warning=True)
        return replace(memory, swap=replace(self.swap, stateful_set=""))
