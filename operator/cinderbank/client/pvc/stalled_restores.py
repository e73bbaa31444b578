"""Asks the operator to look at stalled restores now, instead of at the end of their back-off.

The request only starts a reconciliation, which reads the quota, the Job and the Secrets again. A step that has failed
still waits for its back-off, because an extra try would count toward the limits that end a restore. The operator does
not confirm the request, and version 0.5.0 ignores it, so a caller waits for a fixed time.
"""

import secrets
from collections.abc import Iterable
from datetime import datetime

from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.api.view import VolumeRestore
from cinderbank.client.advice import is_stalled
from cinderbank.client.cluster import Cluster
from cinderbank.errors import CinderbankError, Unavailable
from cinderbank.kube.objects import Raw
from cinderbank.runs.quota_steps import QUOTA_TOO_SMALL


def may_recover(raw: Raw) -> bool:
    """Return True for a stalled restore that continues once its cause is corrected. A failed one is Stalled too."""
    return is_stalled(raw) and VolumeRestore(raw).status.outcome is None


def lacks_quota(raw: Raw) -> bool:
    return VolumeRestore(raw).condition("Stalled").reason == QUOTA_TOO_SMALL


def request_reconciliation(cluster: Cluster, restores: Iterable[Raw]) -> bool:
    """Return True if any request was made. The oldest restore is first, as it was meant to get the quota first."""
    patch = {"metadata": {"annotations": {SYNC_ANNOTATION: secrets.token_hex(8)}}}
    has_requested = False
    for raw in sorted(restores, key=lambda each: each["metadata"].get("creationTimestamp", "")):
        try:
            cluster.api.merge_patch(cluster.path(raw), patch)
        except Unavailable:
            break  # each further request would wait for the API server too
        except CinderbankError:
            continue  # the restore is gone, or the user may not patch in this namespace
        has_requested = True
    return has_requested


def last_retry_at(restores: Iterable[Raw], now: datetime) -> datetime | None:
    """Return when the operator will have retried all stalled restores by itself, or None if none is in a back-off."""
    times = [VolumeRestore(raw).status.next_try_at for raw in restores if may_recover(raw)]
    return max((each for each in times if each and each > now), default=None)
