"""Finds what would stop a rollback half-way, in the plan, before the commit and before each deletion. A PVC's deletion
is final, and a finalizer, quota or webhook that stops the new PVC would also stop the revert. So only these checks keep
the application running."""

from dataclasses import replace
from datetime import datetime

from cinderbank import facts
from cinderbank.errors import InvalidSpec
from cinderbank.restore.pvc.binding import pvc_mismatches
from cinderbank.restore.pvc_state import ROLLBACK_BLOCKED
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import (
    REPLACE_FORBIDDEN,
    ROLLBACK_FINALIZER,
    ROLLBACK_GUARD,
    NewPvc,
    PodFacts,
    PvcFacts,
    PvcVolume,
)
from cinderbank.runs.pvc.metadata import portable_metadata
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext

MAX_BLOCKED_SECONDS = 300
"""How long a rollback waits for an obstacle to go away. A Pod's termination grace period is added."""

_HARMLESS_FINALIZERS = (ROLLBACK_FINALIZER, "kubernetes.io/pvc-protection", "batch.kubernetes.io/job-tracking")


def with_metadata_of(pvc: PvcFacts | None, plan: PvcVolume) -> PvcVolume:
    return replace(plan, metadata=portable_metadata(pvc.labels, pvc.annotations, in_place=True)) if pvc else plan


def with_rollback_checks(o: RestoreObserved, context: ReconcileContext, plan: PvcVolume, gib: int) -> RestoreObserved:
    """Add whether Kubernetes would let us delete and recreate the PVC. The PVC and its Pods must have been observed."""
    old = o.pvc
    wanted = NewPvc(with_metadata_of(old, plan), gib, o.identity.uid, old.fields if old else "")
    return replace(o, checks=context.pvcs.check_rollback(wanted, old, o.pods))


def require_no_obstacle(o: RestoreObserved, plan: PvcVolume, size_gib: int) -> None:
    if o.checks is None:
        return
    # Ignore a refusal by another restore's admission guard: `check_no_rival` handles that case.
    refusal = "" if ROLLBACK_GUARD in o.checks.refusal else o.checks.refusal
    if found := find_obstacle(replace(o, checks=replace(o.checks, refusal=refusal)), plan, size_gib):
        raise found


def find_obstacle(o: RestoreObserved, plan: PvcVolume, size_gib: int) -> InvalidSpec | None:
    """Return why the PVC must not be deleted now, or None. `with_rollback_checks` must have been called."""
    checks, what = required(o.checks), f'the PVC "{plan.name}"'
    if foreign := [each for each in (o.pvc.finalizers if o.pvc else ()) if each not in _HARMLESS_FINALIZERS]:
        return InvalidSpec(
            f"{what} has the finalizer {', '.join(foreign)}, so it could stay Terminating while the application is down."
            " Restore again when the controller that owns the finalizer has removed it",
            reason=ROLLBACK_BLOCKED,
        )
    for pod in o.pods:
        if cause := _stuck_reason(pod, o.now):
            message = f"Pod {pod.name} {cause}, so it could keep {what} Terminating. Stop that Pod, and restore again"
            return InvalidSpec(message, reason=ROLLBACK_BLOCKED)
    if checks.refusal:
        return InvalidSpec(
            f"Kubernetes would not let the operator delete and recreate {what}: {checks.refusal.rstrip('.')}. Raise the"
            " quota or satisfy the admission rule, and restore again",
            reason=ROLLBACK_BLOCKED,
        )
    for owner, template in checks.templates.items():
        if problems := pvc_mismatches(template, plan, size_gib):
            return InvalidSpec(
                f"the volumeClaimTemplate of StatefulSet {owner} does not match the new volume of {what}:"
                f" {'; '.join(problems)}. {_template_remedy(o, template, size_gib)}",
                reason="ClaimIncompatible",
            )
    return None


def missing_guard_error(o: RestoreObserved) -> InvalidSpec | None:
    """Return an error if no admission policy guards the PVC. Check this only before the commit: afterwards an unguarded
    rollback is safer than an unguarded revert."""
    if required(o.checks).is_guarded:
        return None
    return InvalidSpec(
        f"the ValidatingAdmissionPolicy {ROLLBACK_GUARD} does not keep other controllers from creating the PVC"
        f' "{required(o.state.pvc).name}". Unless you have disabled it on purpose, upgrade the chart with'
        " replaceClaims=true, or without Helm apply deploy/replace-claims.yaml of this release",
        reason=REPLACE_FORBIDDEN,
    )


def _stuck_reason(pod: PodFacts, now: datetime) -> str:
    if foreign := [each for each in pod.finalizers if each not in _HARMLESS_FINALIZERS]:
        return f"has the finalizer {', '.join(foreign)}"
    is_overdue = pod.ends_at is not None and (now - pod.ends_at).total_seconds() > MAX_BLOCKED_SECONDS
    return "is stuck Terminating" if is_overdue else ""


def _template_remedy(o: RestoreObserved, template: PvcFacts, size_gib: int) -> str:
    needed_gib = facts.size_gib(template.requested_bytes)
    if needed_gib > size_gib and o.request.undoes is None:
        return f"Add --size-gib {needed_gib}, or expand the PVC first"
    return "Delete the StatefulSet with --cascade=orphan, and create it again with a matching template"
