"""The data of sets and hooks: what a backup requests, what it persists, and what it sees of the other members.

A set is several backups that take their snapshots together. A backup with hooks and without spec.set is a set of one.
`set_rules.py` decides on the steps.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Protocol

from cinderbank.lineage import CONSISTENT_TAG, SET_TAG, TOGETHER_TAG

MAX_SET_MEMBERS = 64
"""Each member needs three requests or more to Cinder while the application is frozen."""
MAX_HOOKS = 8
MAX_PODS_PER_HOOK = 16
MEMBER_TIMEOUT = timedelta(minutes=2)
"""How long a set waits for a member that does not exist, that cannot begin, or that is in back-off."""

YIELDING = "quota-yield"
"""An intent of a leader that thaws in order to queue again; see set_yield.py."""
REQUEUED = "quota-requeue"
"""An intent whose `tries` counts how often this member has stopped leading, in order to queue again."""
WRITES_NOT_HELD = "WritesNotHeld"
"""The reason of a set whose hooks succeed, but let a Pod write between the snapshots of its volumes."""


class OnError(StrEnum):
    FAIL = "Fail"
    CONTINUE = "Continue"


@dataclass(frozen=True, slots=True)
class FreezeHook:
    name: str
    labels: Mapping[str, str]
    container: str
    """Empty for the first container that the Pod allows."""
    before: str
    after: str
    ready_line: str
    timeout: timedelta
    max_freeze: timedelta
    on_error: OnError

    @property
    def holds_writes(self) -> bool:
        """False for a hook that has ended before the snapshots, such as a checkpoint."""
        return bool(self.after or self.ready_line)


@dataclass(frozen=True, slots=True)
class SetRequest:
    name: str
    """Empty without spec.set."""
    size: int
    hooks: tuple[FreezeHook, ...]
    partial: bool = False
    """True if volumes that belong with the members are not in the set."""


class SetStage(StrEnum):
    WAITING_FOR_QUOTA = "WaitingForQuota"
    FREEZING = "Freezing"
    SNAPSHOTTING = "Snapshotting"
    THAWING = "Thawing"
    WAITING_FOR_RUN = "WaitingForRun"
    FOLLOWING = "Following"
    DONE = "Done"


@dataclass(frozen=True, slots=True)
class HookContainer:
    hook: str
    pod: str
    container: str


@dataclass(frozen=True, slots=True)
class SnapshotProblem:
    reason: str
    message: str
    fatal: bool = False


@dataclass(frozen=True, slots=True)
class SetState:
    """status.set. `SetStatus` in api/volume_backup.py describes the fields."""

    stage: SetStage
    deadline: datetime
    leader: str = ""
    members: tuple[str, ...] = ()
    taken: tuple[str, ...] = ()
    targets: tuple[HookContainer, ...] = ()
    hooks_done: int = 0
    together: bool = False
    problem: SnapshotProblem | None = None
    waiting_for: str = ""
    silent_since: datetime | None = None

    @property
    def is_checking(self) -> bool:
        """True while the leader checks the Pods, and nothing is frozen yet."""
        return self.stage is SetStage.FREEZING and not self.targets and not self.hooks_done


def member_tags(request: SetRequest, state: SetState, backup_id: str) -> dict[str, str]:
    """Return the tags that record a member's set, and whether its snapshot was taken together and is consistent."""
    is_complete = not request.partial
    tags = {SET_TAG: request.name, TOGETHER_TAG: str(is_complete and state.together).lower()} if request.name else {}
    if request.hooks:
        tags[CONSISTENT_TAG] = str(is_complete and backup_id in state.taken and state.problem is None).lower()
    return tags


@dataclass(frozen=True, slots=True, kw_only=True)
class SetMember:
    """A backup of a set, as its status shows it. It may be out of date."""

    name: str
    backup_id: str = ""
    """Empty until its volume is found."""
    size_gib: int = 0
    has_snapshot: bool = False
    """True once its snapshot was seen `available`."""
    is_ending: bool = False
    is_finished: bool = False
    is_stuck: bool = False
    """True if it has an error that is unlikely to clear soon."""
    set: SetState | None = None
    volume_type: str = ""
    needs_volume: bool = True
    """False if its transport reads the snapshot without a temporary volume."""
    is_root_disk: bool = False
    pvc: str = ""
    """The name of its PVC, if that is in the set's namespace."""

    @property
    def needs_snapshot(self) -> bool:
        return not (self.has_snapshot or self.is_ending or self.is_root_disk)

    @property
    def is_active(self) -> bool:
        """True if the set should wait for this member."""
        return not self.is_ending and not self.is_stuck

    @property
    def stage(self) -> SetStage | None:
        return None if self.set is None else self.set.stage

    @property
    def leader(self) -> str:
        return "" if self.set is None else self.set.leader

    @property
    def leads(self) -> bool:
        return bool(self.backup_id) and self.leader == self.backup_id


@dataclass(frozen=True, slots=True)
class SetFacts:
    """What a member observes of its set. Only the leader observes more than `members`, and only when it needs it."""

    members: Sequence[SetMember]
    """Sorted by name."""
    run_is_snapshotting: bool = False
    is_quota_wanted: bool = False
    """True if another team waits for quota that the set holds."""


class Sets(Protocol):
    """The set of one backup, and the other sets of its namespace and credentials. No method sends a request."""

    def members(self) -> Sequence[SetMember]:
        """Return the members of this set, including this backup, sorted by name."""

    def run_is_snapshotting(self) -> bool:
        """Return True if another set of the same run of a policy is about to take snapshots."""


@dataclass(frozen=True, slots=True)
class HookState:
    is_over: bool
    """False if the request must be repeated. `problem` is then the obstacle, if any, such as a missing response."""
    problem: SnapshotProblem | None = None
    has_thawed: bool = field(default=False, compare=False)
    """True if nothing can be frozen there any more, despite the `problem`."""


class Hooks(Protocol):
    """Runs hooks in the Pods of one namespace. `token` identifies one freeze. A command runs once for each token,
    however often it is requested."""

    def targets(self, hook: FreezeHook) -> Sequence[HookContainer]:
        """Return a container for each Pod of the hook that may write. Raise Permanent if the hook cannot run or is not
        allowed to, and Retryable for a temporary error."""

    def pending_pod(self, hook: FreezeHook) -> str:
        """Return the name of a matching Pod in which nothing runs yet, or an empty string. Raise like `targets`."""

    def mounts(self) -> Mapping[str, frozenset[str]]:
        """Return the names of the PVCs of each Pod in the namespace that may write. Raise like `targets`."""

    def check(self, token: str, hook: FreezeHook, targets: Sequence[HookContainer]) -> Sequence[HookState]:
        """Check whether `freeze` could begin, but run no hook. A temporary obstacle leaves `is_over` false."""

    def freeze(self, token: str, hook: FreezeHook, targets: Sequence[HookContainer]) -> Sequence[HookState]:
        """Start `before`. From then on the container must run `after` by itself, at the latest after `max_freeze`."""

    def thaw(self, token: str, hook: FreezeHook, targets: Sequence[HookContainer]) -> Sequence[HookState]:
        """Start `after`. A finished state must have a problem unless the freeze lasted until this request."""
