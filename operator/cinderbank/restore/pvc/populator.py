"""Decides what happens to a PersistentVolumeClaim whose dataSourceRef names a policy. Pure functions.

The claim gets one VolumeRestore, and that alone gives it a volume. So no error here can leave it with an empty one.

| the claim | its restore | then |
|---|---|---|
| has a volume, or is being deleted | is of no use any more | it is deleted, with the volume that nobody has used |
| | any other | nothing is left to do once it has ended |
| waits | none | it is created, if policy, class and node are there and no other restore has the claim |
| | runs or waits | it goes on; if the policy asks for another one, it is deleted, unless it has begun to bind |
| | Failed | it is deleted after a growing delay, or at once if the policy asks for another one |
| | Canceled | it stays, until the policy asks for another one |
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.facts import Warned
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.runs.retry import BackoffCurve
from cinderbank.runs.state import Phase

RETRY = BackoffCurve(30, 3600)
WATCHED_SECONDS = 300.0
"""A change wakes the claim earlier. This repeats its Events, which expire."""
UNWATCHED_SECONDS = 30.0
DELETING_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class Claim:
    """A claim that names a policy."""

    name: str
    policy: str
    other_namespace: str = ""
    """dataSourceRef.namespace, unless that is the claim's."""
    volume_name: str = ""
    is_deleting: bool = False
    storage_class: str = ""
    has_node: bool = False

    @property
    def waits(self) -> bool:
        return not self.volume_name and not self.is_deleting


@dataclass(frozen=True, slots=True)
class Provisioning:
    """Who is to give the claims of a StorageClass their volumes, and when."""

    provisioner: str
    """Empty if that is not known yet."""
    needs_node: bool = False


@dataclass(frozen=True, slots=True)
class Filler:
    """The VolumeRestore that has the uid of the claim as its name."""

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
    """Only once it is cleaned up, too."""
    problem: Warned | None = None
    """Why it has failed, or what holds it up."""
    warnings: tuple[Warned, ...] = ()
    content: str = ""
    """What its volume has, for people."""


@dataclass(frozen=True, slots=True)
class Observed:
    now: datetime
    claim: Claim
    filler: Filler | None = None
    asked: str | None = None
    """Digest of the spec that the policy asks for; None if there is no policy."""
    provisioning: Provisioning | None = None
    """None if the StorageClass does not exist."""
    others: tuple[str, ...] = ()
    """The other unfinished restores into the claim."""


@dataclass(frozen=True, slots=True)
class Note:
    """An Event on the claim."""

    reason: str
    message: str
    is_warning: bool = True


@dataclass(frozen=True, slots=True)
class Decision:
    seconds: float | None
    """Until the next look. None: the claim is settled."""
    notes: tuple[Note, ...] = ()
    creates: bool = False
    deletes: bool = False
    next_attempt: int = 1
    """With `deletes`: the number of the restore that follows."""


def decide(o: Observed) -> Decision:
    filler = o.filler
    if not o.claim.waits:
        return _settled(o.claim, filler) if filler is not None and filler.is_ours else Decision(None)
    if filler is None:
        return _obstacle(o) or Decision(WATCHED_SECONDS, creates=True)
    if not filler.is_ours:
        message = f"VolumeRestore {filler.name} has the name that the restore of this PVC needs; delete it"
        return Decision(UNWATCHED_SECONDS, (Note("ChildNameTaken", message),))
    if filler.is_deleting:
        return Decision(UNWATCHED_SECONDS if filler.problem else DELETING_SECONDS, _trouble(filler))
    is_outdated = o.asked not in (None, filler.asked)
    if filler.ended_at is not None and filler.outcome != Phase.COMPLETED:
        return _after_failure(o, filler, filler.ended_at, is_outdated=is_outdated)
    if is_outdated and not filler.is_binding:
        return Decision(DELETING_SECONDS, deletes=True)
    return Decision(WATCHED_SECONDS, (*_warnings(filler), *_trouble(filler)))


def _settled(claim: Claim, filler: Filler) -> Decision:
    if claim.volume_name == filler.persistent_volume:
        if filler.outcome != Phase.COMPLETED:
            return Decision(None if filler.ended_at else WATCHED_SECONDS, _trouble(filler))
        message = f"VolumeRestore {filler.name} has populated the PVC with {filler.content}"
        return Decision(None, (*_warnings(filler), Note("Filled", message, is_warning=False)))
    if filler.outcome == Phase.COMPLETED or filler.is_deleting:
        return Decision(None)
    return Decision(DELETING_SECONDS, deletes=True)


def _obstacle(o: Observed) -> Decision | None:
    claim, provisioning = o.claim, o.provisioning
    if claim.other_namespace:
        message = (
            f'spec.dataSourceRef.namespace is "{claim.other_namespace}", but only a policy in the same namespace can'
            " populate a PVC. Create the PVC again without that field"
        )
        return Decision(WATCHED_SECONDS, (Note("PolicyOfOtherNamespace", message),))
    if o.others:
        message = f"VolumeRestore {o.others[0]} restores into this PVC, so the policy does not"
        return Decision(UNWATCHED_SECONDS, (Note("WaitingForRestore", message, is_warning=False),))
    if provisioning is None:
        message = f'StorageClass "{claim.storage_class}" does not exist; the PVC is populated once it does'
        return Decision(UNWATCHED_SECONDS, (Note("WaitingForStorageClass", message),))
    if provisioning.provisioner not in ("", CSI_DRIVER):
        message = (
            f'StorageClass "{claim.storage_class}" has the provisioner {provisioning.provisioner}, so the PVC is not'
            f" populated. Create it again with a class of {CSI_DRIVER}"
        )
        return Decision(WATCHED_SECONDS, (Note("ClaimNotCinder", message),))
    if o.asked is None:
        return Decision(WATCHED_SECONDS, (_no_policy(claim),))
    # Kubernetes has an Event of its own for this wait.
    is_early = not provisioning.provisioner or (provisioning.needs_node and not claim.has_node)
    return Decision(WATCHED_SECONDS) if is_early else None


def _after_failure(o: Observed, filler: Filler, ended_at: datetime, *, is_outdated: bool) -> Decision:
    if is_outdated:
        return Decision(DELETING_SECONDS, deletes=True)
    at_once = f"when spec.restore of the policy changes, or you delete VolumeRestore {filler.name}"
    if filler.outcome == Phase.CANCELED:
        return Decision(WATCHED_SECONDS, _trouble(filler, f"The restore is retried {at_once}"))
    if o.asked is None:
        return Decision(WATCHED_SECONDS, (*_trouble(filler), _no_policy(o.claim)))
    next_at = ended_at + timedelta(seconds=RETRY.seconds(filler.attempt))
    notes = _trouble(filler, f"The restore is retried at {next_at:%Y-%m-%dT%H:%M:%SZ}, or {at_once}")
    if o.now < next_at:
        return Decision(min((next_at - o.now).total_seconds(), WATCHED_SECONDS), notes)
    return Decision(DELETING_SECONDS, notes, deletes=True, next_attempt=filler.attempt + 1)


def _no_policy(claim: Claim) -> Note:
    message = f'this namespace has no VolumeBackupPolicy "{claim.policy}"; the PVC is populated once the policy exists'
    return Note("WaitingForPolicy", message)


def _trouble(filler: Filler, way_out: str = "") -> tuple[Note, ...]:
    if filler.problem is None:
        return ()
    message = f"VolumeRestore {filler.name}: {filler.problem.message}"
    return (Note(filler.problem.reason, f"{message.rstrip('.')}. {way_out}" if way_out else message),)


def _warnings(filler: Filler) -> tuple[Note, ...]:
    return tuple(Note(each.reason, each.message) for each in filler.warnings)
