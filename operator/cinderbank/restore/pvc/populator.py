"""Decides what happens to a PersistentVolumeClaim whose dataSourceRef names a policy. Pure functions.

The PVC gets one VolumeRestore, and that alone gives it a volume. So no error here can leave it with an empty one.

| the PVC | its restore | then |
|---|---|---|
| has a volume, or is being deleted | is of no use any more | it is deleted, with the volume that nobody has used |
| | any other | nothing is left to do once it has ended |
| waits | none | it is created, if policy, class and node are there and no other restore has the PVC |
| | runs or waits | it goes on; if the policy requests another one, it is deleted, unless it has begun to bind |
| | Failed | it is deleted after a growing delay, or at once if the policy requests another one |
| | Canceled | it stays, until the policy requests another one |
"""

from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.facts import RunWarning
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.runs.retry import BackoffCurve
from cinderbank.runs.state import Phase
from cinderbank.text.time_format import format_time

RETRY_BACKOFF = BackoffCurve(30, 3600)
WATCHED_SECONDS = 300.0
"""The poll interval while a watch reports changes. Polling repeats the PVC's Events, which expire."""
UNWATCHED_SECONDS = 30.0
DELETING_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class PopulatorPvc:
    name: str
    policy: str
    other_namespace: str = ""
    """dataSourceRef.namespace, unless that is the PVC's."""
    volume_name: str = ""
    is_deleting: bool = False
    storage_class: str = ""
    has_node: bool = False

    @property
    def waits(self) -> bool:
        return not self.volume_name and not self.is_deleting


@dataclass(frozen=True, slots=True)
class Provisioning:
    provisioner: str
    """Empty if that is not known yet."""
    needs_node: bool = False


@dataclass(frozen=True, slots=True)
class PopulatorRestore:
    """The VolumeRestore that populates a PVC. Its name is the UID of the PVC."""

    name: str
    is_ours: bool = True
    asked: str = ""
    """Digest of its spec."""
    attempt: int = 1
    persistent_volume: str = ""
    is_binding: bool = False
    """True once its PersistentVolume may exist."""
    is_deleting: bool = False
    outcome: str = ""
    """Completed, Failed or Canceled, once that is decided."""
    ended_at: datetime | None = None
    """Set only once the clean-up has finished too."""
    problem: RunWarning | None = None
    """Why it has failed, or what holds it up."""
    warnings: tuple[RunWarning, ...] = ()
    content: str = ""
    """Describes the content of its volume, for messages."""


@dataclass(frozen=True, slots=True)
class PopulatorObserved:
    now: datetime
    pvc: PopulatorPvc
    filler: PopulatorRestore | None = None
    asked: str | None = None
    """Digest of the restore spec that the policy requests; None if there is no policy."""
    provisioning: Provisioning | None = None
    """None if the StorageClass does not exist."""
    others: tuple[str, ...] = ()
    """The other unfinished restores into the PVC."""


@dataclass(frozen=True, slots=True)
class PvcEvent:
    reason: str
    message: str
    is_warning: bool = True


@dataclass(frozen=True, slots=True)
class PopulatorDecision:
    seconds: float | None
    """The time until the next check. None if the PVC needs no more checks."""
    notes: tuple[PvcEvent, ...] = ()
    creates: bool = False
    deletes: bool = False
    next_attempt: int = 1
    """With `deletes`: the number of the restore that follows."""


def decide(o: PopulatorObserved) -> PopulatorDecision:
    restore = o.filler
    if not o.pvc.waits:
        return (
            _decide_bound_or_deleted(o.pvc, restore)
            if restore is not None and restore.is_ours
            else PopulatorDecision(None)
        )
    if restore is None:
        return _wait_for_prerequisites(o) or PopulatorDecision(WATCHED_SECONDS, creates=True)
    if not restore.is_ours:
        message = f"VolumeRestore {restore.name} has the name that the restore of this PVC needs; delete it"
        return PopulatorDecision(UNWATCHED_SECONDS, (PvcEvent("ChildNameTaken", message),))
    if restore.is_deleting:
        return PopulatorDecision(UNWATCHED_SECONDS if restore.problem else DELETING_SECONDS, _problem_events(restore))
    is_outdated = o.asked not in (None, restore.asked)
    if restore.ended_at is not None and restore.outcome != Phase.COMPLETED:
        return _decide_after_failure(o, restore, restore.ended_at, is_outdated=is_outdated)
    if is_outdated and not restore.is_binding:
        return PopulatorDecision(DELETING_SECONDS, deletes=True)
    return PopulatorDecision(WATCHED_SECONDS, (*_warning_events(restore), *_problem_events(restore)))


def _decide_bound_or_deleted(pvc: PopulatorPvc, restore: PopulatorRestore) -> PopulatorDecision:
    if pvc.volume_name == restore.persistent_volume:
        if restore.outcome != Phase.COMPLETED:
            return PopulatorDecision(None if restore.ended_at else WATCHED_SECONDS, _problem_events(restore))
        message = f"VolumeRestore {restore.name} has populated the PVC with {restore.content}"
        return PopulatorDecision(None, (*_warning_events(restore), PvcEvent("Filled", message, is_warning=False)))
    if restore.outcome == Phase.COMPLETED or restore.is_deleting:
        return PopulatorDecision(None)
    return PopulatorDecision(DELETING_SECONDS, deletes=True)


def _wait_for_prerequisites(o: PopulatorObserved) -> PopulatorDecision | None:
    pvc, provisioning = o.pvc, o.provisioning
    if pvc.other_namespace:
        message = (
            f'spec.dataSourceRef.namespace is "{pvc.other_namespace}", but only a policy in the same namespace can'
            " populate a PVC. Create the PVC again without that field"
        )
        return PopulatorDecision(WATCHED_SECONDS, (PvcEvent("PolicyOfOtherNamespace", message),))
    if o.others:
        message = f"VolumeRestore {o.others[0]} restores into this PVC, so the policy does not"
        return PopulatorDecision(UNWATCHED_SECONDS, (PvcEvent("WaitingForRestore", message, is_warning=False),))
    if provisioning is None:
        message = f'StorageClass "{pvc.storage_class}" does not exist; the PVC is populated once it does'
        return PopulatorDecision(UNWATCHED_SECONDS, (PvcEvent("WaitingForStorageClass", message),))
    if provisioning.provisioner not in ("", CSI_DRIVER):
        message = (
            f'StorageClass "{pvc.storage_class}" has the provisioner {provisioning.provisioner}, so the PVC is not'
            f" populated. Create it again with a class of {CSI_DRIVER}"
        )
        return PopulatorDecision(WATCHED_SECONDS, (PvcEvent("ClaimNotCinder", message),))
    if o.asked is None:
        return PopulatorDecision(WATCHED_SECONDS, (_no_policy_event(pvc),))
    # Kubernetes has an Event of its own for this wait.
    is_early = not provisioning.provisioner or (provisioning.needs_node and not pvc.has_node)
    return PopulatorDecision(WATCHED_SECONDS) if is_early else None


def _decide_after_failure(
    o: PopulatorObserved, restore: PopulatorRestore, ended_at: datetime, *, is_outdated: bool
) -> PopulatorDecision:
    if is_outdated:
        return PopulatorDecision(DELETING_SECONDS, deletes=True)
    retry_when = f"when spec.restore of the policy changes, or you delete VolumeRestore {restore.name}"
    if restore.outcome == Phase.CANCELED:
        return PopulatorDecision(WATCHED_SECONDS, _problem_events(restore, f"The restore is retried {retry_when}"))
    if o.asked is None:
        return PopulatorDecision(WATCHED_SECONDS, (*_problem_events(restore), _no_policy_event(o.pvc)))
    next_at = ended_at + timedelta(seconds=RETRY_BACKOFF.seconds(restore.attempt))
    events = _problem_events(restore, f"The restore is retried at {format_time(next_at)}, or {retry_when}")
    if o.now < next_at:
        return PopulatorDecision(min((next_at - o.now).total_seconds(), WATCHED_SECONDS), events)
    return PopulatorDecision(DELETING_SECONDS, events, deletes=True, next_attempt=restore.attempt + 1)


def _no_policy_event(pvc: PopulatorPvc) -> PvcEvent:
    message = f'this namespace has no VolumeBackupPolicy "{pvc.policy}"; the PVC is populated once the policy exists'
    return PvcEvent("WaitingForPolicy", message)


def _problem_events(restore: PopulatorRestore, advice: str = "") -> tuple[PvcEvent, ...]:
    if restore.problem is None:
        return ()
    message = f"VolumeRestore {restore.name}: {restore.problem.message}"
    return (PvcEvent(restore.problem.reason, f"{message.rstrip('.')}. {advice}" if advice else message),)


def _warning_events(restore: PopulatorRestore) -> tuple[PvcEvent, ...]:
    return tuple(PvcEvent(each.reason, each.message) for each in restore.warnings)
