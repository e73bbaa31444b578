"""Runs the drills of one command, a few at a time. The operator queues them for Cinder's quota. A namespace's
ResourceQuota fails a drill instead, so that one is repeated alone."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache

from cinderbank.api.view import VolumeRestore
from cinderbank.client.advice import ObjectProblem, explain_for_restore, explain_reason, is_stalled
from cinderbank.client.cancellation import cancel
from cinderbank.client.cluster import Cluster, has_ended
from cinderbank.client.creation import create_once
from cinderbank.client.drill.continuation import UNREPORTED_ANNOTATION
from cinderbank.client.drill.objects import build_drill
from cinderbank.client.drill.targets import DrillTarget, TargetFinder
from cinderbank.errors import CinderbankError, SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.drill_records import DrillResult, drill_result, drilled_volume_id
from cinderbank.kube.objects import VOLUME_RESTORE, Raw

_QUOTA_EXCEEDED = "NamespaceQuotaExceeded"


@dataclass(slots=True)
class Attempt:
    """The progress of one PVC or volume."""

    target: DrillTarget
    drill: Raw | None = None
    is_done: bool = False
    problem: ObjectProblem | None = None
    """Why it has not passed, once it is done."""
    is_continued: bool = False
    """True if an earlier command has created the drill."""
    is_alone: bool = False
    """True if the drill was started while no other one ran in its namespace."""


class DrillRunner:
    """Call `advance` until `is_done`."""

    def __init__(
        self,
        api: KubeApi,
        targets: Sequence[DrillTarget],
        unreported: Sequence[VolumeRestore],
        *,
        mark: str,
        max_running: int,
        finder: TargetFinder,
    ) -> None:
        self._api = api
        self._mark = mark
        self._max_running = max_running
        self._finder = finder
        self._tight_namespaces: set[str] = set()
        """Those whose ResourceQuota has refused a drill."""
        earlier = {(each.metadata.namespace, drilled_volume_id(each)): each for each in unreported}
        self.attempts = [_first_attempt(each, earlier.get((each.drill_namespace, each.volume_id))) for each in targets]

    @property
    def is_done(self) -> bool:
        return all(each.is_done for each in self.attempts)

    @property
    def running(self) -> list[Raw]:
        return [each.drill for each in self.attempts if each.drill and not each.is_done]

    def advance(self) -> None:
        """Read the running drills, and start as many as may run. Raises only errors of the API server that may pass."""
        for attempt in self.attempts:
            if attempt.drill and not attempt.is_done:
                self._observe(attempt, attempt.drill)
        free = self._max_running - len(self.running)
        is_busy = cache(self._has_active_drill)
        for attempt in self.attempts:
            if free <= 0:
                return
            if attempt.drill or attempt.is_done:
                continue
            attempt.is_alone = attempt.target.drill_namespace in self._tight_namespaces
            if attempt.is_alone and is_busy(attempt.target.drill_namespace):
                continue
            self._start(attempt)
            if attempt.drill:
                free -= 1
                is_busy.cache_clear()

    def _has_active_drill(self, namespace: str) -> bool:
        """Return True if any drill of the namespace, also one of a policy, is going to give its quota back."""
        restores = Cluster(self._api, namespace).all(VOLUME_RESTORE)
        return any(VolumeRestore(raw).spec.drill and not _is_over(raw) for raw in restores)

    def _start(self, attempt: Attempt) -> None:
        try:
            target = self._finder.renew(attempt.target)
            attempt.target = target
            if target.problem or target.backup is None:
                _conclude(attempt, target.problem)
                return
            cluster = Cluster(self._api, target.drill_namespace)
            body = build_drill(cluster, self._finder.order(target, target.backup))
            body["metadata"]["annotations"][UNREPORTED_ANNOTATION] = self._mark
            attempt.drill = create_once(cluster, body)
        except CinderbankError as error:
            if self._api.outages.is_outage(error.reason):
                raise
            # One namespace may refuse what the others accept.
            _conclude(attempt, explain_reason(error.reason, error.message))

    def _observe(self, attempt: Attempt, drill: Raw) -> None:
        cluster = Cluster(self._api, attempt.target.drill_namespace)
        try:
            drill = cluster.again(drill)
            attempt.drill = drill
            if not _is_over(drill):
                return
            # A stalled drill would wait for ever, and could begin unattended when its quota is raised.
            cancel(cluster, drill)
        except SourceGone as error:
            _conclude(attempt, explain_reason("NotCompared", f"{error.message} before it had ended"))
            return
        problem = _problem_of(VolumeRestore(drill))
        if problem and problem.reason == _QUOTA_EXCEEDED and not attempt.is_alone:
            # It may fit once the other drills of its namespace have deleted their volumes.
            self._tight_namespaces.add(cluster.namespace)
            _queue_again(attempt)
        elif attempt.is_continued and drill_result(VolumeRestore(drill)) not in _VERDICTS:
            # The user may have corrected the cause before repeating the command.
            _queue_again(attempt)
        else:
            _conclude(attempt, problem)


_VERDICTS = (DrillResult.PASSED, DrillResult.FAILED)


def _first_attempt(target: DrillTarget, earlier: VolumeRestore | None) -> Attempt:
    if earlier is not None and _still_counts(earlier, target):
        return Attempt(target, dict(earlier.raw), is_continued=True)
    return Attempt(target, is_done=target.problem is not None, problem=target.problem)


def _still_counts(earlier: VolumeRestore, target: DrillTarget) -> bool:
    """Return True if the drill of an interrupted command answers for the target."""
    if target.is_excluded:
        return False
    if drill_result(earlier) is DrillResult.FAILED:
        # A new backup is the remedy, and gets its own drill.
        return target.backup is not None and earlier.status.backup_id == target.backup["backupID"]
    # With hourly backups, a long command would never end if each newer backup discarded a result.
    return target.problem is None or drill_result(earlier) is DrillResult.RUNNING


def _is_over(drill: Raw) -> bool:
    """Return True if the drill has ended, or only a person can make it continue. A failing clean-up can last days."""
    return (
        has_ended(drill) or is_stalled(drill) or VolumeRestore(drill).condition("CleanedUp").reason == "CleanUpFailing"
    )


def _problem_of(drill: VolumeRestore) -> ObjectProblem | None:
    if drill_result(drill) is DrillResult.PASSED:
        return None
    cause = drill.status.outcome or drill.condition("Stalled")
    return explain_for_restore(cause.reason, cause.message, drill.raw["spec"], drill.metadata.namespace)


def _conclude(attempt: Attempt, problem: ObjectProblem | None) -> None:
    attempt.is_done = True
    attempt.problem = problem


def _queue_again(attempt: Attempt) -> None:
    attempt.drill = None
    attempt.is_continued = False
