"""Every error that cinderbank raises, and whether a retry can help.

The modules that call an SDK (openstack/, stores/, kube/) translate each of its errors into one of these.

CinderbankError
├─ Retryable             may succeed unchanged: retried with back-off
│  ├─ Unavailable        no connection, no response, 408, 429, 5xx
│  ├─ Conflict           409, 412, 400 "status must be": read again, then decide
│  ├─ OverQuota          413 of Cinder or Glance: long back-off, shown to the user
│  ├─ StoreFull          the bank's object store is full; reads and deletes still work
│  ├─ AuthRefused        401, also with a new token
│  │  └─ KubeAuthRefused the same from a Kubernetes API server
│  └─ OutcomeUnknown     a create got no response, or a 5xx (except 501 and 503): it may have taken effect
├─ Permanent             a retry does not help: someone has to change something
│  ├─ InvalidSpec        a wrong field of the custom resource, a Secret or a setting
│  ├─ SourceGone         the volume, image, snapshot or backup does not exist (any more)
│  ├─ Forbidden          403
│  ├─ Unsupported        the cloud or cinderbank cannot do this
│  ├─ ResourceFailed     a resource went into an error status, also after retries
│  └─ DataCorrupt        a size or a hash is wrong; never retried silently
└─ BrokenInvariant       a bug in cinderbank: longest back-off, nothing is changed

An unknown exception counts as Retryable. An error is Permanent only when that is proven.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager


class CinderbankError(Exception):
    """An error that users see. `reason` is one stable CamelCase word, which becomes the reason of a condition.
    `message` names the object or field and what to do about it, and never contains a secret."""

    default_reason = "Error"

    def __init__(
        self,
        message: str,
        *,
        reason: str | None = None,
        status_code: int | None = None,
        request_id: str | None = None,
        retry_after_seconds: float | None = None,
    ) -> None:
        super().__init__(message)
        self.message = message
        self.reason = reason or self.default_reason
        self.status_code = status_code
        self.request_id = request_id
        self.retry_after_seconds = retry_after_seconds


class Retryable(CinderbankError):
    default_reason = "TransientError"


class Unavailable(Retryable):
    default_reason = "Unavailable"


class Conflict(Retryable):
    default_reason = "Conflict"


class OverQuota(Retryable):
    default_reason = "QuotaExceeded"


class StoreFull(Retryable):
    """The store has reached a quota, a limit or its capacity. A caller whose write is optional continues without it."""

    default_reason = "BankFull"


class AuthRefused(Retryable):
    default_reason = "AuthenticationFailed"


class KubeAuthRefused(AuthRefused):
    """The request had no effect. It says nothing about the cloud, the bank, or the work that the operator is doing."""

    default_reason = "KubernetesCredentialsRefused"


class OutcomeUnknown(Retryable):
    default_reason = "OutcomeUnknown"


class Permanent(CinderbankError):
    default_reason = "UnrecoverableError"


class InvalidSpec(Permanent):
    """A value in the custom resource, or in an object that it names, is wrong. The message names field and value."""

    default_reason = "InvalidConfiguration"


class SourceGone(Permanent):
    default_reason = "SourceNotFound"


class Forbidden(Permanent):
    default_reason = "Forbidden"


class Unsupported(Permanent):
    default_reason = "Unsupported"


class ResourceFailed(Permanent):
    default_reason = "ResourceFailed"


class DataCorrupt(Permanent):
    default_reason = "DataCorrupt"


class BrokenInvariant(CinderbankError):
    default_reason = "InternalError"


@contextmanager
def prefix_errors(where: str) -> Iterator[None]:
    """Prefix the message of a CinderbankError from the block with its source, such as the Secret that was refused."""
    try:
        yield
    except CinderbankError as error:
        if not error.message.startswith(where):
            error.message = f"{where}: {error.message}"
            error.args = (error.message,)
        raise


BAD_DATA_REASONS = frozenset({"DataCorrupt", "BackupDamaged", "ContentHashMismatch"})
"""Reasons of a run that failed because data was missing or corrupt."""

MANUAL_ACTION_REASONS = frozenset(
    {"AuthenticationFailed", "BankCredentialsRefused", "BucketNotFound", "JobRefused", "QuotaTooSmall", "TLSNotTrusted"}
    | {"ClaimHasOtherVolume", "ClaimIncompatible", "ReplaceForbidden", "SwapBroken", "VolumeNotExtended"}
)
"""Reasons of errors that are retried, but hardly ever go away before someone has corrected something."""


def requires_user(reason: str, *, retryable: bool) -> bool:
    """Return whether this error sets the condition Stalled, so that Flux and Argo CD do not wait for a timeout."""
    return not retryable or reason in MANUAL_ACTION_REASONS or reason == BrokenInvariant.default_reason


def format_names(names: Collection[str], between: str = ", ", maximum: int = 10) -> str:
    return between.join([*names][:maximum]) + (f" and {len(names) - maximum} more" if len(names) > maximum else "")


def format_count(count: int, noun: str) -> str:
    """Return "1 volume" or "2 volumes"."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"
