"""The rules that backups and restores share: waits, retries, the transfer, clean-up and the finalizer.

Each rule is a pure function. It returns a step, or None if it does not apply, or raises the error that fails the run.

The clean-up of a backup deletes the image, then the volume, then the snapshot; for a restore, see restore/rules.py.
Ceph requires this order, because a snapshot with a clone is busy. Cinder accepts its delete with 202, and the snapshot
becomes `available` again with only a user message. So a delete is repeated, with growing waits and without limit, until
a listing no longer shows the resource. A stuck clean-up ignores the order (runs/cleanup.py).

The finalizer is added before the first effect. A run that is deleted while in progress is canceled and cleaned up;
`finalizer_step` handles a finished one. The source volume need not exist for that, but the cloud and the bank must be
reachable while the object may have resources there. Until then the finalizer stays, and a condition names what cannot
be reached. Only an object whose namespace is being deleted is released earlier (controllers/context/orphans.py).
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from cinderbank.errors import CinderbankError, Forbidden, ResourceFailed, Retryable, Unavailable
from cinderbank.facts import (
    ImageFacts,
    JobAbsent,
    JobFailed,
    JobRunning,
    SnapshotFacts,
    TransferProgress,
    TransferSucceeded,
    VolumeFacts,
)
from cinderbank.runs import intents
from cinderbank.runs.retry import NO_TRANSFER_SLOT, poll_seconds, repeat_delay_seconds
from cinderbank.runs.state import Phase, RunObserved, RunOutcome, RunState
from cinderbank.runs.steps import (
    AddFinalizer,
    BackOff,
    CancelTransfer,
    Conclude,
    Delete,
    DeleteImage,
    DeleteVolume,
    Effect,
    Finish,
    ForgetTransfer,
    Idle,
    RemoveFinalizer,
    Step,
    Wait,
)
from cinderbank.text.time_format import format_time


def apply_rules[L: RunObserved](rules: Iterable[Callable[[L], Step | None]], o: L) -> Step:
    """Return the step of the first rule that applies. If a rule raises, return a step that ends the run as Failed."""
    try:
        return next(step for rule in rules if (step := rule(o)) is not None)
    except CinderbankError as error:
        return Conclude(RunOutcome(Phase.FAILED, error.reason, error.message, o.now))


def apply_backoff(o: RunObserved, step: Step) -> Step:
    """Return the step, or a wait until the end of the back-off if this step has to respect it."""
    state = o.state
    if not isinstance(step, Effect | BackOff) or isinstance(step, ForgetTransfer):
        return step
    if state.next_try_at is None:
        return step
    error = state.last_error
    if error is not None and error.reason == NO_TRANSFER_SLOT:
        return step  # the run was woken because a slot is free, and requesting one costs nothing
    seconds = (state.next_try_at - o.now).total_seconds()
    if seconds <= 0:
        return step
    reason, text = (error.reason, error.message) if error else ("BackingOff", "")
    return Wait(seconds, reason, f"trying again in {seconds:.0f} s: {text}")


# Waiting, and repeated tries.

UNUSABLE_VOLUME = frozenset({"error", "error_deleting", "deleting"})
UNUSABLE_SNAPSHOT = frozenset({"error", "error_deleting", "deleting"})
UNUSABLE_IMAGE = frozenset({"killed", "deactivated"})


def first_usable[R: (SnapshotFacts, VolumeFacts, ImageFacts)](
    resources: Sequence[R], useless: frozenset[str]
) -> R | None:
    """Return the first (oldest) resource whose status is not in `useless`, or else the first of all, or None."""
    usable = [resource for resource in resources if resource.status not in useless]
    return next(iter(usable or resources), None)


def wait_in_queue(o: RunObserved) -> Step | None:
    return None if o.queue_error is None else BackOff(o.queue_error)


def age_seconds(o: RunObserved, step: str) -> float:
    intent = intents.find(o.state, step)
    return 0.0 if intent is None else intents.age_seconds(intent, o.now)


def wait_for_create(o: RunObserved, step: str) -> Wait | None:
    """Return a wait while the resource that `step` requested may still appear, else None."""
    seconds = intents.unsettled_seconds(o.state, step, o.now)
    if seconds <= 0:
        return None
    return Wait(min(seconds, 5.0), "Settling", f"waiting for the requested {step} to appear")


def remove_failed(o: RunObserved, step: str, delete: Delete, error: CinderbankError) -> Step:
    """Return the throttled `delete` of a failed resource, so that `step` repeats. Raise `error` past `retry_limit`."""
    if intents.count_tries(o.state, step) > o.request.retry_limit:
        raise error
    return throttle_delete(o, delete)


def wait_before_retry(o: RunObserved, step: str, error: CinderbankError) -> Wait | None:
    """Return the wait before `step` recreates its lost resource, or None. Raise `error` past `retry_limit`."""
    if not intents.made_something(o.state, step):
        return None
    tries = intents.count_tries(o.state, step)
    if tries > o.request.retry_limit:
        raise error
    seconds = repeat_delay_seconds(tries, o.identity.uid) - age_seconds(o, step)
    if seconds <= 0:
        return None
    return Wait(seconds, error.reason, f"trying again in {seconds:.0f} s: {error.message}")


def timeout_error(reason: str, what: str, limit: timedelta, volume: VolumeFacts | None = None) -> ResourceFailed:
    message = f"{what} after {limit}"
    if volume is not None and volume.status == "uploading":
        message += f"; {explain_undeletable(volume)}"
    return ResourceFailed(message, reason=reason)


# The transfer.

OUTAGE_REASONS = frozenset(
    {
        "AuthenticationFailed",
        "BankCredentialsRefused",
        "BankFull",
        "BankUnavailable",
        "BucketNotFound",
        "Conflict",
        "ImageBusy",
        "OutcomeUnknown",
        "PodLost",
        "PodNotStarted",
        "QuotaExceeded",
        "TLSNotTrusted",
        "Unavailable",
    }
)
"""Reasons that are about a system and not about this backup. They never count as a try."""

CORRECTABLE_REASONS = frozenset(
    {
        "BankAccessDenied",
        "BankIdMismatch",
        "BankObjectArchived",
        "BankReadOnly",
        "BankServedElsewhere",
        "EncryptionKeyForbidden",
        "Forbidden",
        "InvalidJob",
        "KeyManagerNotFound",
    }
)
"""The transfer reports these as not retryable. But a permission, a BackupBank or the service catalog may be corrected
in the meantime, and during an upgrade a job may have another version than the operator (InvalidJob)."""

POLL_SECONDS = 5.0
SILENT_SECONDS = 25.0
"""After this time without progress, the status no longer says that data moves."""


def transfer_step(o: RunObserved) -> Step | None:
    """Return the step for a running or failed job: wait, or discard it for a retry. Raise if the run must fail.

    Return None if the job is absent or has succeeded: other rules start it or check its result. Outages and correctable
    errors do not count towards `retry_limit`; runs/wait_limits.py limits their retries.
    """
    match o.transfer:
        case JobRunning(waiting=waiting) as job if waiting:
            reason = "JobSuspended" if job.is_suspended else "Starting" if job.is_starting else "PodNotStarted"
            return Wait(POLL_SECONDS, reason, f"the Job has not started yet: {waiting}")
        case JobRunning(moved_at=moved_at):  # the runner wakes the run when the job ends
            if moved_at is not None and o.now - moved_at > o.request.timeouts.no_progress:
                message = (
                    f"the transfer made no progress since {format_time(moved_at)}, longer than "
                    "spec.timeouts.noProgress; it was stopped"
                )
                return retry_transfer(o, Retryable(message, reason="NoProgress"))
            return Wait(POLL_SECONDS, "Transferring", _progress_text(moved_at, o.now))
        case JobFailed(reason=reason, message=message, retryable=retryable):
            if reason in CORRECTABLE_REASONS:
                return ForgetTransfer(Forbidden(message, reason=reason), counts=False)
            if not retryable:
                raise ResourceFailed(message, reason=reason)
            if reason in OUTAGE_REASONS:
                return ForgetTransfer(Unavailable(message, reason=reason), counts=False)
            return retry_transfer(o, Retryable(message, reason=reason))
        case _:
            return None


def _progress_text(moved_at: datetime | None, now: datetime) -> str:
    if moved_at is None:
        return "the Job is running, but its progress is not known: the log of its Pod cannot be read"
    if is_silent(moved_at, now):
        return f"the transfer waits for the cloud or the bank: no data has moved since {format_time(moved_at)}"
    return "data is being transferred"


def progress_for_status(progress: TransferProgress, o: RunObserved) -> TransferProgress:
    """Return the progress without a misleading rate or ETA. A stalled job stops updating both, and a job that repeats
    the work of an earlier attempt may be much faster now than later."""
    job = o.transfer
    if not isinstance(job, JobRunning) or job.moved_at is None or is_silent(job.moved_at, o.now):
        return replace(progress, rate_bytes_per_second=0.0, eta_seconds=None)
    is_repeating = progress.bytes_processed < (o.state.furthest_bytes or 0)
    return replace(progress, eta_seconds=None) if is_repeating else progress


def is_silent(moved_at: datetime, now: datetime) -> bool:
    return (now - moved_at).total_seconds() > SILENT_SECONDS


def retry_missing_manifest(o: RunObserved) -> Step | None:
    """Retry a backup job that has succeeded. It wrote no manifest, or the rule `commit_if_ready` would have applied."""
    if not isinstance(o.transfer, TransferSucceeded):
        return None
    return retry_transfer(
        o, Retryable("the transfer succeeded, but its manifest does not exist", reason="ManifestMissing")
    )


def retry_transfer(o: RunObserved, error: CinderbankError) -> ForgetTransfer:
    """Return the step that discards the failed transfer and counts a retry. Raise once `retry_limit` is used up."""
    failures, limit = intents.count_tries(o.state, intents.TRANSFER_ERRORS), o.request.retry_limit
    if failures < limit:
        return ForgetTransfer(error, counts=True)
    message = f"{error.message} (attempt {failures + 1} of {limit + 1}, the last one)"
    raise ResourceFailed(message, reason=error.reason)


# Clean-up.

DELETABLE_VOLUME = frozenset(
    {"available", "error", "error_deleting", "error_restoring", "error_extending", "error_managing"}
)
"""Cinder's volume API refuses a delete in other statuses with 400. It also refuses error_deleting, but we still try."""

GONE_IMAGE = frozenset({"deleted", "pending_delete"})
LATE_POLL_SECONDS = 300.0
FAILING_CLEANUP_TRIES = 3
"""After this many deletes of a resource without effect, the problem is reported."""


def existing_images(images: Iterable[ImageFacts]) -> list[ImageFacts]:
    return [image for image in images if image.status not in GONE_IMAGE]


def end_transfer(o: RunObserved) -> CancelTransfer | None:
    return None if isinstance(o.transfer, JobAbsent) else CancelTransfer()


def delete_images(o: RunObserved, images: Iterable[ImageFacts]) -> DeleteImage | Wait | None:
    remaining = existing_images(images)
    return throttle_delete(o, DeleteImage(remaining[0].id)) if remaining else None


def delete_volumes(o: RunObserved, volumes: Sequence[VolumeFacts]) -> DeleteVolume | Wait | None:
    """Return the step that deletes the first deletable volume, or else a wait. Return None if there are no volumes."""
    for volume in volumes:
        if volume.status in DELETABLE_VOLUME:
            return throttle_delete(o, DeleteVolume(volume.id))
    for volume in volumes:
        age = deleting_seconds(o, DeleteVolume.intent)
        return Wait(poll_seconds(age), "CleaningUp", explain_undeletable(volume))
    return None


def deleting_seconds(o: RunObserved, step: str) -> float:
    """Return the seconds since the delete `step` was requested or, until then, since the clean-up began."""
    outcome = o.state.outcome
    if outcome is None or intents.find(o.state, step) is not None:
        return age_seconds(o, step)
    return max(0.0, (o.now - outcome.at).total_seconds())


def wait_until_settled(o: RunObserved, *steps: str) -> Wait | None:
    """Return a wait while an unconfirmed request of any of `steps` may still take effect, else None."""
    seconds = max(intents.unsettled_seconds(o.state, step, o.now) for step in steps)
    if seconds <= 0:
        return None
    message = "waiting in case an unanswered request still takes effect"
    return Wait(seconds, "Settling", message)


def clean_up_late(o: RunObserved, clean: Callable[[], Step | None]) -> Step | None:
    """Return the next step of a finished run with unanswered requests, else None. Poll until they can no longer take
    effect, and use `clean` to delete whatever they create."""
    outcome, pending = o.state.outcome, intents.lost_requests(o.state, o.now)
    if outcome is None or not intents.has_lost(o.state):
        return None
    if o.is_offline and (pending or not o.identity.deleting):
        return BackOff(Unavailable("it is not known whether an unanswered request has taken effect"))
    if not o.is_offline and (step := clean()):
        return step
    if not pending:
        return Finish(outcome)
    seconds = max(intents.LATE_SECONDS - intents.age_seconds(each, o.now) for each in pending)
    return Wait(min(seconds, LATE_POLL_SECONDS), "Settling", "waiting in case an unanswered request still takes effect")


def is_cleanup_failing(state: RunState) -> bool:
    repeats = [each.tries for each in state.intents if each.step.startswith("delete-")]
    return max(state.failures, *repeats, 0) >= FAILING_CLEANUP_TRIES


def throttle_delete[D: Delete](o: RunObserved, delete: D) -> D | Wait:
    """Return `delete`, or a growing wait if the deletion of the same resource was requested recently."""
    last = intents.find(o.state, delete.intent)
    if last is None or last.resource_id != delete.resource_id:
        return delete
    seconds = repeat_delay_seconds(last.tries, o.identity.uid) - intents.age_seconds(last, o.now)
    if seconds <= 0:
        return delete
    message = f"{delete.kind} {delete.resource_id} was deleted {last.tries} time(s) and still exists"
    if isinstance(delete, DeleteVolume):
        message += "; some backends keep a volume until its clones are deleted (docs/delta.md)"
    return Wait(seconds, "CleaningUp", message)


def explain_undeletable(volume: VolumeFacts) -> str:
    if volume.status == "uploading":
        # A cinder-volume that died during the upload leaves this status for ever: cinder 29 has no worker row
        # for it, and a project member may neither delete nor reset it.
        return (
            f"volume {volume.id} is still uploading, so Cinder refuses to delete it. If this lasts, "
            "its cinder-volume has died, and only an administrator can reset it: "
            f"openstack volume set --state available {volume.id}"
        )
    if volume.status == "deleting":
        return f"Cinder is still deleting volume {volume.id}"
    return f"volume {volume.id} is {volume.status}; Cinder deletes it only when it is available"


# The finalizer.

HELD = "Held"
HELD_POLL_SECONDS = 300.0


def ignore_unstarted(o: RunObserved) -> Step | None:
    """Return Idle for an object that was deleted before it got our finalizer, because it needs no clean-up."""
    return Idle() if o.identity.deleting and not o.identity.has_finalizer else None


def ensure_finalizer(o: RunObserved) -> Step | None:
    return None if o.identity.has_finalizer else AddFinalizer()


def finalizer_step(o: RunObserved, *, keeps_end_product: bool, delete_end_product: Callable[[], Step | None]) -> Step:
    """Return the next step of a finished object. It keeps the finalizer only with `keeps_end_product`, which means that
    deleting the object also deletes its backup or restored volume (deletionPolicy or onDelete Delete).
    `delete_end_product` is called only while such an object is being deleted, until it returns None."""
    identity = o.identity
    if identity.deleting:
        if not identity.has_finalizer:
            return Idle()
        if keeps_end_product and (step := delete_end_product()) is not None:
            return step
        return RemoveFinalizer()
    if keeps_end_product != identity.has_finalizer:
        return AddFinalizer() if keeps_end_product else RemoveFinalizer()
    return Idle()
