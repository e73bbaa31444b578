"""What happens after an error: a retry with back-off, or the end of the run as Failed.

| error | consequence |
|---|---|
| Retryable, and every unknown one | retried; `retry_limit` counts failed resources, not outages |
| Forbidden | retried every 5 minutes and shown as Stalled: a role can be granted in the meantime; for an hour while temporaries are held |
| OverQuota | retried; for about two hours while temporaries are held, because they use quota that others wait for |
| InvalidSpec while observing | retried and shown as Stalled: a BackupBank or a Secret can be corrected in place |
| InvalidSpec while performing, SourceGone, Unsupported, ResourceFailed, DataCorrupt | the run ends as Failed |
| any error once the outcome is decided | retried without limit: a failed clean-up never spoils a backup |

runs/wait_limits.py limits all retries of a run that holds resources in the cloud.

The wait grows with each failure up to a limit. Its random part is computed from the object's uid and the number of
failures, so that a thousand objects do not retry in the same second, and a test can predict it.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from cinderbank.errors import (
    AuthRefused,
    BrokenInvariant,
    CinderbankError,
    Conflict,
    DataCorrupt,
    Forbidden,
    InvalidSpec,
    OverQuota,
    Permanent,
    ResourceFailed,
    Retryable,
    SourceGone,
    Unsupported,
)
from cinderbank.facts import SnapshotFacts, UserMessage, VolumeFacts
from cinderbank.ports.cloud import Cinder
from cinderbank.runs import intents
from cinderbank.runs.state import Phase, RecordedError, RunObserved, RunOutcome, RunState

PERMANENT_FAILURES = (SourceGone, Unsupported, ResourceFailed, DataCorrupt)
NO_TRANSFER_SLOT = "NoTransferSlot"
"""Reason of an object that waits because enough transfers are running. This is not a fault."""

LONG_RUN_SECONDS = 600.0
"""If a transfer ran this long before an outage ended it, the back-off starts again from its shortest wait."""


def to_recorded_error(error: CinderbankError, now: datetime, *, retryable: bool) -> RecordedError:
    return RecordedError(error.reason, error.message, now, retryable, error.request_id or "")


def as_cinderbank_error(error: Exception) -> CinderbankError:
    if isinstance(error, CinderbankError):
        return error
    return BrokenInvariant(
        f"unexpected {type(error).__name__}: {error}. This is a bug in cinderbank and has changed nothing; "
        "please report it with the operator's log of this time"
    ).with_traceback(error.__traceback__)


def with_error[M: RunState](
    state: M, error: CinderbankError, *, now: datetime, seed: str, performing: bool, may_end: bool = True
) -> M:
    """Return the state after this error: with a back-off, whose jitter depends on `seed` (the UID), or as Failed.

    Pass `may_end=False` for an error in the environment, which must not end the run. Nothing changes if the same error
    recurs during its back-off, as when a watch event starts a reconciliation.
    """
    last = state.last_error
    is_same = last is not None and last.reason == error.reason
    if last is not None and error.reason == NO_TRANSFER_SLOT:
        is_same = last.message == error.message  # the message contains the queue position
    if is_same and state.next_try_at is not None and state.next_try_at > now:
        return state
    recorded = to_recorded_error(error, now, retryable=not isinstance(error, Permanent))
    is_fatal = isinstance(error, PERMANENT_FAILURES) or (performing and isinstance(error, InvalidSpec))
    if may_end and is_fatal and state.outcome is None:
        outcome = RunOutcome(phase=Phase.FAILED, reason=error.reason, message=error.message, at=now)
        return with_outcome(replace(state, last_error=recorded), outcome)
    is_first_refusal = isinstance(error, Forbidden | OverQuota) and not is_same  # counted anew: too many end the run
    failures = 1 if is_first_refusal or error.reason == NO_TRANSFER_SLOT else state.failures + 1
    wait = timedelta(seconds=delay_seconds(error, failures, seed))
    return replace(state, failures=failures, last_error=recorded, next_try_at=now + wait)


def with_failed_transfer[M: RunState](state: M, error: CinderbankError, *, counts: bool, now: datetime, seed: str) -> M:
    """Return the state after a failed transfer, with a growing back-off. `counts` charges it to `retry_limit`."""
    step = intents.TRANSFER_ERRORS if counts else intents.TRANSFER_OUTAGES
    started = intents.find(state, intents.TRANSFER)
    ran_seconds = 0.0 if started is None else intents.age_seconds(started, now)
    if not counts and ran_seconds > LONG_RUN_SECONDS:
        state = intents.drop(state, step)  # the system had recovered: this is a new outage
    state = intents.mark_begun(state, step, now, creates=False)
    state = replace(state, failures=intents.count_tries(state, step) - 1, next_try_at=None)
    return with_error(state, error, now=now, seed=seed, performing=False, may_end=False)


def with_outcome[M: RunState](state: M, outcome: RunOutcome) -> M:
    """Return the state with the run's outcome decided. The clean-up that follows starts with no failures."""
    return replace(state, outcome=outcome, failures=0, next_try_at=None)


def reset_backoff[M: RunState](state: M, now: datetime) -> M:
    """Clear the failures after a reconciliation without an error. Keep a back-off that is still running, unless it was
    for a transfer slot: the object was then woken because it has one."""
    has_waited = state.last_error is not None and state.last_error.reason == NO_TRANSFER_SLOT
    if state.next_try_at is not None and state.next_try_at > now and not has_waited:
        return state
    return replace(state, failures=0, next_try_at=None)


@dataclass(frozen=True, slots=True)
class BackoffCurve:
    first_seconds: float
    cap_seconds: float

    def seconds(self, failures: int) -> float:
        doublings = min(max(failures - 1, 0), 20)  # 2**20: far above every limit, far below an overflow
        return min(self.first_seconds * 2.0**doublings, self.cap_seconds)


BACKOFF_CURVES: tuple[tuple[type[BaseException], BackoffCurve], ...] = (
    (Conflict, BackoffCurve(2, 60)),
    (OverQuota, BackoffCurve(60, 600)),  # people or retention free quota, which takes longer than seconds
    (AuthRefused, BackoffCurve(30, 300)),  # too many attempts lock the account in Keystone
    (Retryable, BackoffCurve(5, 300)),
    (InvalidSpec, BackoffCurve(60, 1800)),  # a Secret or a BackupBank, whose change wakes the object
    (Permanent, BackoffCurve(300, 300)),  # retried only because a Secret, a role or a bank may be corrected
    (BrokenInvariant, BackoffCurve(600, 600)),
)
"""The first match applies. Any other exception counts as Retryable."""

REPEAT_BACKOFF = BackoffCurve(5, 600)
"""The wait before a failed resource is created again, and between repeated deletes."""

JITTER = 0.2
"""Up to this fraction is added to each wait."""


def with_jitter(seconds: float, seed: str) -> float:
    """Return `seconds` plus up to `JITTER` of it. The same seed gives the same result."""
    share = int.from_bytes(hashlib.sha256(seed.encode()).digest()[:4], "big") / 2**32
    return seconds * (1 + JITTER * share)


def delay_seconds(error: BaseException, failures: int, seed: str) -> float:
    """Return the back-off after this many failures in a row. A Retry-After header counts up to 10 minutes."""
    curve = next((curve for kind, curve in BACKOFF_CURVES if isinstance(error, kind)), BackoffCurve(5, 300))
    seconds = curve.seconds(failures)
    retry_after = error.retry_after_seconds if isinstance(error, CinderbankError) else None
    if retry_after:
        seconds = max(seconds, min(float(retry_after), 600.0))
    return with_jitter(seconds, f"{seed}:{failures}")


def repeat_delay_seconds(tries: int, seed: str) -> float:
    return with_jitter(REPEAT_BACKOFF.seconds(tries), f"{seed}:{tries}")


def poll_seconds(age_seconds: float) -> float:
    """Return the poll interval for an operation that began `age_seconds` ago. It grows with the age, so a short step is
    noticed soon, and a step of an hour costs only 220 reads."""
    return min(max(age_seconds / 20, 0.25), 30.0)


# Cinder's user messages. Only they say why an operation failed in the background. An event id ends in
# `<action>_<detail>`, three digits each (cinder/message/message_field.py).

SCHEDULE = "001"
UPLOAD_TO_IMAGE = "003"
COPY_FROM_IMAGE = "005"
SNAPSHOT_CREATE = "009"

QUOTA_EXCEEDED = "006"
FORMAT_UNACCEPTABLE = "029"

IMAGE_TOO_LARGE = (
    "If the volume is larger than Glance's image_size_cap (by default 1 TiB), only the cloud's "
    "administrator can raise it; otherwise free some of the project's image quota."
)

ADVICE_BY_CODE = {
    "003": "No back end matched or had enough space; ask the cloud's administrator about capacity.",
    "004": (
        f"{IMAGE_TOO_LARGE} Glance also refuses a volume whose content looks like a disk image that it considers"
        " dangerous (qed, qcow2 with a backing file), and a raw image with an unusual partition table, unless"
        " gpt_safety_checks_nonfatal allows it."
    ),
    QUOTA_EXCEEDED: "Free some quota or ask for more.",
    "007": "Cinder's conversion directory is too small for this volume; only the administrator can help.",
    FORMAT_UNACCEPTABLE: "Cinder found another image format in the data than it expected.",
}
"""By detail code: what the user can do, in addition to Cinder's own text."""

UPLOAD_ADVICE_BY_CODE = {**ADVICE_BY_CODE, QUOTA_EXCEEDED: IMAGE_TOO_LARGE}
"""Cinder 29 reports Glance's 413 for an image above its size limit as a quota message (measured)."""


def cinder_failure(o: RunObserved, what: str, reason: str, resource_id: str, *actions: str) -> ResourceFailed:
    """Return the error for a failed resource: `what`, plus Cinder's user message, preferably about one of `actions`."""
    ours = [message for message in o.messages if message.resource_id == resource_id]
    matching = [message for message in ours if _action_and_detail(message)[0] in actions]
    message = next(iter(matching or ours), None)
    if message is None:
        return ResourceFailed(f"{what}; Cinder gave no reason", reason=reason)
    action, detail = _action_and_detail(message)
    advice_by_code = UPLOAD_ADVICE_BY_CODE if action == UPLOAD_TO_IMAGE else ADVICE_BY_CODE
    advice = advice_by_code.get(detail, "")
    text = f'{what}; Cinder says: "{message.text}". {advice}'.rstrip()
    return ResourceFailed(text, reason=reason, request_id=message.request_id or None)


def has_message_about(o: RunObserved, resource_id: str, action: str, detail: str | None = None) -> bool:
    codes = (_action_and_detail(each) for each in o.messages if each.resource_id == resource_id)
    return any(its_action == action and detail in (None, its_detail) for its_action, its_detail in codes)


def _action_and_detail(message: UserMessage) -> tuple[str, str]:
    parts = message.event_id.split("_")
    return (parts[-2], parts[-1]) if len(parts) >= 2 else ("", "")


CLOCK_SKEW = timedelta(minutes=1)
"""Cinder's clock may differ from ours by this much."""


def fetch_messages(
    suspects: Iterable[tuple[SnapshotFacts | VolumeFacts, str]], state: RunState, cinder: Cinder
) -> tuple[UserMessage, ...]:
    """Return Cinder's user messages about each resource since its step began. Skip those that cannot be read."""
    found: list[UserMessage] = []
    for resource, step in suspects:
        intent = intents.find(state, step)
        if intent is None:
            continue
        try:
            found += cinder.messages(resource.id, since=intent.at - CLOCK_SKEW)
        except CinderbankError:
            continue  # they only explain the failure, which is noticed without them
    return tuple(found)
