"""The switch that suspends the policies of a namespace at one site, and what a policy reports about it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from cinderbank.api.view import AnyKind, VolumeBackupPolicy
from cinderbank.model import GROUP

SUSPEND_ANNOTATION = f"{GROUP}/suspended-site"
"""On a Namespace. It names the site, because Git and Velero bring a Namespace's annotations to other sites too."""

SUSPENDED = "Suspended"
"""The condition of a policy that obeys the annotation. spec.suspend does not set it."""
NAMESPACE_SUSPENDED = "NamespaceSuspended"
SUSPENDED_IN_USE = "SuspendedInUse"


def annotated_site(namespace: Mapping[str, Any] | None) -> str | None:
    """Return the site that the annotation of this Namespace names, which may be another one than this."""
    return AnyKind(namespace).metadata.annotations.get(SUSPEND_ANNOTATION) or None


def reports_suspension(policy: VolumeBackupPolicy) -> bool:
    """Return True if the operator has confirmed that the policy creates no backups while the annotation stays."""
    return policy.holds(SUSPENDED) is True
