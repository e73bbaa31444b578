"""The steps that backups and restores share, and the clients that a step gets (`ReconcileContext`).

The rules decide on a step. Its method `perform` then has at most one effect outside of the operator.

`intent` is the name under which `RunState.intents` records that the step was begun. A `durable` intent is written to the
object, with its optimistic lock, before the effect. Creates need that: Cinder and Glance have no idempotency token, so
a resource whose response was lost has to be searched for. Other intents are written afterwards. They limit and count
repeated actions.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, ClassVar, Protocol

from cinderbank.errors import CinderbankError, Conflict, Unsupported
from cinderbank.facts import ImageId, SnapshotId, VolumeId
from cinderbank.ports.bank import Bank
from cinderbank.ports.ceph import CephKeys
from cinderbank.ports.clock import BackupIdSource, Clock
from cinderbank.ports.cloud import Cinder, Devices, Glance, KeyManager, Nova
from cinderbank.ports.jobs import Transfers
from cinderbank.runs import intents
from cinderbank.runs.image_format import (
    IMAGE_FORMAT_REFUSED,
    raw_fallback,
    with_choice,
    with_fallback,
    with_transport_advice,
)
from cinderbank.runs.pvc.interface import Pvcs
from cinderbank.runs.quota import QuotaRequest, Shortage, check_quota_alone
from cinderbank.runs.retry import to_recorded_error, with_failed_transfer, with_outcome
from cinderbank.runs.state import (
    Phase,
    RecordedError,
    RunObserved,
    RunOutcome,
    RunReport,
    RunState,
    Transport,
    TransportChoice,
    required,
)


class Records(Protocol):
    """Reads and writes the stored state of one object, as it was when this reconciliation began."""

    def remember(self, state: RunState, report: RunReport) -> None:
        """Write the status durably before returning. Raise Conflict if the object's resourceVersion has changed since
        this reconciliation began, so that of two operators only one continues with a create. Also raises Unavailable,
        or SourceGone if the object no longer exists."""

    def publish(self, state: RunState, report: RunReport) -> None:
        """Write the status at the end of a reconciliation, if it has changed. Rate-limit writes that change only the
        progress. Raise the same errors as `remember`."""

    def add_finalizer(self) -> None:
        """Add cinderbank's finalizer. Idempotent. Must be called before the first effect."""

    def remove_finalizer(self) -> None:
        """Remove cinderbank's finalizer. Idempotent. The object may not exist any more when this returns."""

    def event(self, reason: str, message: str, *, warning: bool = False) -> None:
        """Create a Kubernetes Event for the object. Best effort; never raises."""


@dataclass(frozen=True, slots=True)
class OfflineContext:
    """The part of a reconciliation's context that is available without the cloud and the bank."""

    records: Records
    clock: Clock


@dataclass(frozen=True, slots=True, kw_only=True)
class ReconcileContext(OfflineContext):
    cinder: Cinder
    glance: Glance
    bank: Bank
    transfers: Transfers
    identities: BackupIdSource
    site: str
    """Name of this site, from spec.site of the BackupBank."""
    pvcs: Pvcs
    key_manager: KeyManager
    project: str = ""
    """Identifies the OpenStack project."""
    location: str = ""
    """Cloud, project and region, for people."""
    take_turn: Callable[[], CinderbankError | None] = lambda: None
    """Requests a slot in the run queue. Returns None once the run has one, or else why it must wait."""
    ask_quota: Callable[[QuotaRequest], Shortage | None] = check_quota_alone
    """Reserves quota for the object, or returns why it cannot."""
    count_runs: Callable[[], int] = lambda: 1
    """Returns how many runs of this kind work at once in the same cloud and bank, this one included."""
    confirm_reads: Callable[[bool], bool] = lambda is_locked: True
    """Reads again what this reconciliation has taken over from the last one, and returns True if nothing has changed.
    Its argument is True if a write with the optimistic lock follows, which confirms the object itself."""
    carry_over: Callable[[RunState], None] | None = None
    """Passes a state to the next reconciliation without writing it. It may get lost. None if each must be written."""
    ask_job_slot: Callable[[], CinderbankError | None] = lambda: None
    """Queues the run and returns why, if its job is known to get no slot now. Constant within a reconciliation."""
    is_bank_read_only: bool = False
    try_bank: Callable[[], None] = lambda: None
    """Raises if the bank would refuse a new backup. Needed when the snapshot is taken before the session opens."""
    ceph: CephKeys | None = None
    """None if no Ceph cluster is configured."""
    devices: Devices | None = None
    """None without a cluster."""
    nova: Callable[[], Nova] | None = None
    """Called only for an attached volume, because a cloud need not have Nova."""


def cinder_for(volume_id: str, o: RunObserved, context: ReconcileContext) -> Cinder:
    """Return the Cinder client of the project that currently owns this volume."""
    return required(context.devices).cinder() if volume_id in o.moved else context.cinder


class Step(ABC):
    __slots__ = ()
    intent: ClassVar[str] = ""
    durable: ClassVar[bool] = False
    logged_as: ClassVar[str] = ""
    """The name of the step in logs and results, if that is not the name of its class."""

    @classmethod
    def log_name(cls) -> str:
        return vars(cls).get("logged_as") or cls.__name__

    def begun[M: RunState](self, state: M, now: datetime) -> M:
        """Return the persisted state with the intent of this step recorded."""
        if not self.intent:
            return state
        if self.intent == intents.TRANSFER:
            # Counted before the start, so that the next job knows that an earlier one may have written.
            state = replace(state, transfer_attempt=state.transfer_attempt + 1)
        return intents.mark_begun(state, self.intent, now, creates=self.durable)

    @abstractmethod
    def perform(self, o: Any, context: Any, state: Any) -> Any:
        """Take the step, with at most one effect, and return `state` with its result. `state` already contains the
        intent, and `o` is the observation that led to the step. Errors of the clients propagate."""


class Effect(Step):
    """A step that needs the cloud or the bank, so it waits until `RunState.next_try_at`."""

    __slots__ = ()
    ends_when_gone: ClassVar[bool] = False
    """True if SourceGone ends the run. Otherwise the next reconciliation decides what the missing resource means."""


@dataclass(frozen=True, slots=True)
class Idle(Step):
    """Do nothing until the object changes."""

    def perform[M: RunState](self, o: RunObserved, context: OfflineContext, state: M) -> M:
        return state


@dataclass(frozen=True, slots=True)
class Wait(Step):
    """Do nothing for `seconds`. `reason` is CamelCase, `message` is for users."""

    seconds: float
    reason: str
    message: str
    lacks_timeout: bool = field(default=False, compare=False)
    """True if the wait counts as a delay, even with a reason that runs/wait_limits.py treats as work or as queueing."""

    def perform[M: RunState](self, o: RunObserved, context: OfflineContext, state: M) -> M:
        return state


@dataclass(frozen=True, slots=True)
class BackOff(Step):
    """Back off, as if an effect had raised this error."""

    error: CinderbankError

    def perform[M: RunState](self, o: RunObserved, context: OfflineContext, state: M) -> M:
        raise self.error


@dataclass(frozen=True, slots=True)
class AddFinalizer(Step):
    """Add the finalizer before the first effect, so that `kubectl delete` cannot leave resources behind."""

    def perform[M: RunState](self, o: RunObserved, context: OfflineContext, state: M) -> M:
        context.records.add_finalizer()
        return state


@dataclass(frozen=True, slots=True)
class RemoveFinalizer(Step):
    def perform[M: RunState](self, o: RunObserved, context: OfflineContext, state: M) -> M:
        context.records.remove_finalizer()
        return state


@dataclass(frozen=True, slots=True)
class Conclude(Step):
    """Record how the run will end once all temporary resources are deleted."""

    outcome: RunOutcome

    def perform[M: RunState](self, o: RunObserved, context: OfflineContext, state: M) -> M:
        outcome = self.outcome
        if outcome.phase is Phase.FAILED:
            error = RecordedError(outcome.reason, outcome.message, o.now, retryable=False)
            state = replace(state, last_error=error)
        return with_outcome(state, outcome)


@dataclass(frozen=True, slots=True)
class Finish(Step):
    """Record the final outcome. Keep only the intents of unanswered requests, for `runs.rules.clean_up_late`, and
    that of a delta restore's snapshot."""

    outcome: RunOutcome

    def perform[M: RunState](self, o: RunObserved, context: OfflineContext, state: M) -> M:
        ended_at = state.completed_at or o.now
        kept = intents.lost_requests(state, o.now)
        if snapshot := intents.find(state, intents.DELTA_SNAPSHOT):
            kept = (*kept, snapshot)
        return replace(with_outcome(state, self.outcome), completed_at=ended_at, intents=kept)


@dataclass(frozen=True, slots=True)
class CancelTransfer(Effect):
    """End a running transfer, or discard the result of one that has ended. This is not a failure."""

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        context.transfers.forget()
        return state


@dataclass(frozen=True, slots=True)
class ForgetTransfer(Effect):
    """Discard a failed transfer and remember its error, so that the next attempt waits for the back-off."""

    error: CinderbankError
    counts: bool
    """True if it counts towards `retry_limit`. An outage never does."""

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        context.transfers.forget()
        seed = o.identity.uid
        return with_failed_transfer(state, self.error, counts=self.counts, now=o.now, seed=seed)


@dataclass(frozen=True, slots=True)
class ChooseTransport(Step):
    """Record the transport, so that a restart of the operator does not change it."""

    choice: TransportChoice

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        context.records.event(self.choice.reason, self.choice.message)
        return with_choice(state, self.choice)


@dataclass(frozen=True, slots=True)
class FallBack(Effect):
    """End the transfer and switch to another transport, without counting a failure. The old image is deleted next."""

    choice: TransportChoice

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        context.transfers.forget()
        context.records.event(self.choice.reason, self.choice.message, warning=True)
        return with_fallback(state, self.choice)


def handle_refused_format(error: Unsupported, asked: Transport, chosen: Transport | None) -> FallBack:
    """Return a fallback to raw if the cloud has refused the image format. Raise `error` if it has another cause, or,
    with advice, if spec.transport (`asked`) requires this format."""
    if error.reason != IMAGE_FORMAT_REFUSED:
        raise error
    return fall_back_to_raw(error, asked, chosen, error.reason, error.message)


def fall_back_to_raw(
    error: CinderbankError, asked: Transport, chosen: Transport | None, reason: str, what: str
) -> FallBack:
    """Return a fallback to a raw image, explained by `what`. If none is allowed, raise `error` with advice."""
    if choice := raw_fallback(asked, chosen, reason, what):
        return FallBack(choice)
    error.message = with_transport_advice(error.message, asked)
    raise error


@dataclass(frozen=True, slots=True)
class Delete(Effect):
    """Delete one resource that cinderbank created. Repeats are counted, for `runs.rules.throttle_delete`."""

    kind: ClassVar[str]
    resource_id: str
    because: CinderbankError | None = None
    """The failure that made the resource useless, to be shown to the user. None if it is simply not needed any more."""

    def begun[M: RunState](self, state: M, now: datetime) -> M:
        return intents.mark_delete_begun(state, self.intent, self.resource_id, now)

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        self.delete(context)
        if self.because is None:
            return state
        return replace(state, last_error=to_recorded_error(self.because, o.now, retryable=True))

    @abstractmethod
    def delete(self, context: ReconcileContext) -> None: ...


@dataclass(frozen=True, slots=True)
class DeleteImage(Delete):
    intent = "delete-image"
    kind = "image"
    in_use: str = ""
    """The message for the user if Glance refuses because a volume is a clone of the image."""

    def delete(self, context: ReconcileContext) -> None:
        try:
            context.glance.delete_image(ImageId(self.resource_id))
        except Conflict as error:
            if not self.in_use:
                raise
            raise Conflict(self.in_use, reason=IMAGE_IN_USE, request_id=error.request_id) from error


@dataclass(frozen=True, slots=True)
class DeleteSecret(Delete):
    """Delete a key in the key manager: that of the temporary image, or the one that a restore created."""

    intent = "delete-secret"
    kind = "secret"

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        self.delete(context)
        return intents.mark_done(state, self.intent)

    def delete(self, context: ReconcileContext) -> None:
        context.key_manager.delete_secret(self.resource_id)


@dataclass(frozen=True, slots=True)
class DeleteVolume(Delete):
    intent = "delete-volume"
    kind = "volume"

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        return Delete.perform(self, o, replace(context, cinder=cinder_for(self.resource_id, o, context)), state)

    def delete(self, context: ReconcileContext) -> None:
        self.send(context.cinder)

    def send(self, cinder: Cinder) -> None:
        cinder.delete_volume(VolumeId(self.resource_id))


@dataclass(frozen=True, slots=True)
class DeleteSnapshot(Delete):
    intent = "delete-snapshot"
    kind = "snapshot"

    def delete(self, context: ReconcileContext) -> None:
        self.send(context.cinder)

    def send(self, cinder: Cinder) -> None:
        cinder.delete_snapshot(SnapshotId(self.resource_id))


def is_bookkeeping(step: Step) -> bool:
    """Return True if the step changes at most its own object, which the optimistic lock protects. Subclasses do not
    count: those of Wait run hooks."""
    return type(step) in (Idle, Wait, BackOff, AddFinalizer, RemoveFinalizer, ChooseTransport, Finish)


def can_status_wait(step: Step, before: RunState) -> bool:
    """Return True if the result of the step may be written together with that of the next step, or with its intent.
    Nobody else may depend on that result, and after a crash the run must find it again, or repeat the step."""
    is_deletion = type(step) in (DeleteImage, DeleteVolume, DeleteSnapshot)
    return is_deletion and before.outcome is not None  # a clean-up deletes whatever it still finds


def job_slot_error(step: Step, context: OfflineContext) -> CinderbankError | None:
    """Return the error that the step would get for lack of a job slot, if that is known without a request."""
    if step.intent == intents.TRANSFER and isinstance(context, ReconcileContext):
        return context.ask_job_slot()
    return None


IMAGE_IN_USE = "ImageInUse"
"""Reason of the error if Glance refuses to delete the temporary image, because the new volume is a clone of it."""
