"""Chooses the Ceph transport, and gives it up.

Only the job connects to Ceph. If it cannot use the image, `RunState.no_ceph` says why, and the transport is chosen again:
Auto continues with Device or Glance, and Ceph fails. The keys are requested again before each job, because others may
have written the status that says Ceph. A job that is running keeps its key.
"""

from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError, ResourceFailed, Retryable, Unsupported
from cinderbank.facts import DELTA_NOT_USED, JobFailed, RunWarning
from cinderbank.ports.ceph import CEPH_NOT_ALLOWED, CEPH_UNAVAILABLE, CEPH_UNUSABLE
from cinderbank.runs import intents
from cinderbank.runs.rules import transfer_step
from cinderbank.runs.state import RunObserved, RunState, Transport, TransportChoice
from cinderbank.runs.steps import Effect, ReconcileContext, Step

ENCRYPTED_OBSTACLE = "the Ceph transport is not used for volumes that Cinder encrypts"
_NOT_CONFIGURED = RunWarning(CEPH_NOT_ALLOWED, "no Ceph cluster is configured (docs/ceph.md)")
_LIBRBD_FAILURES = frozenset({Retryable.default_reason, "InternalError", "NoProgress", "OutOfMemory", "TransferDied"})
"""librbd may cause these failures. If the last attempt ends with one, another transport may still succeed."""


def with_ceph_keys[L: RunObserved](o: L, context: ReconcileContext, obstacle: str, *, writes: bool) -> L:
    """Add the Ceph keys, or record why there are none. `obstacle`, if set, is why Ceph does not suit this run."""
    state = o.state
    is_allowed = o.request.transport in (Transport.AUTO, Transport.CEPH)
    if not is_allowed or state.transport not in (None, Transport.CEPH) or state.no_ceph or context.ceph is None:
        return o
    try:
        clusters = context.ceph(writes)
        if obstacle:
            raise Unsupported(obstacle, reason=CEPH_UNUSABLE)
    except Retryable:
        raise
    except CinderbankError as error:
        return replace(o, state=replace(state, no_ceph=RunWarning(error.reason, error.message)))
    return replace(o, ceph=clusters)


def ceph_choice(o: RunObserved) -> TransportChoice | None:
    is_requested = o.request.transport is Transport.CEPH
    if o.ceph:
        reason = "Requested" if is_requested else "CephConfigured"
        return TransportChoice(Transport.CEPH, reason, "the job accesses the data directly in Ceph")
    if not is_requested:
        return None
    cause = o.state.no_ceph or _NOT_CONFIGURED
    message = f"spec.transport is Ceph: {cause.message}. Or create a new object with transport Auto"
    raise Unsupported(message, reason=cause.reason)


@dataclass(frozen=True, slots=True)
class GiveUpCeph(Effect):
    """End the job, and record why Ceph is not used, so that the transport is chosen again. This is not a failure."""

    cause: RunWarning

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        context.transfers.forget()
        context.records.event(self.cause.reason, self.cause.message, warning=True)
        for step in (intents.TRANSFER, intents.TRANSFER_ERRORS, intents.COMPARE, intents.WRITTEN):
            state = intents.drop(state, step)
        state = intents.reset_tries(state, intents.VOLUME)
        return replace(state, transport=None, transport_reason="", no_ceph=self.cause, furthest_bytes=None)


def give_up_without_keys(o: RunObserved) -> GiveUpCeph | None:
    return None if o.ceph else GiveUpCeph(o.state.no_ceph or _NOT_CONFIGURED)


def ceph_transfer_step(o: RunObserved) -> Step | None:
    """Return `transfer_step`, except that Auto tries the next transport instead of waiting for Ceph or failing."""
    job = o.transfer
    if o.request.transport is Transport.CEPH:
        return transfer_step(o)
    if isinstance(job, JobFailed) and job.reason in (CEPH_UNUSABLE, CEPH_UNAVAILABLE, DELTA_NOT_USED):
        return GiveUpCeph(RunWarning(job.reason, job.message))
    try:
        return transfer_step(o)
    except ResourceFailed as error:
        if error.reason not in _LIBRBD_FAILURES:
            raise
        return GiveUpCeph(RunWarning(error.reason, error.message))
