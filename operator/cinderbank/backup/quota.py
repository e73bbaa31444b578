"""Reserves quota for a backup, and decides what happens if waiting for other runs does not help.

A backup requests quota before it begins, and again before it creates its temporary volume. The second request queues
the members of a set for their volumes, and detects quota that others have used up in the meantime.

| the quota is too small, and the backup | it |
|---|---|
| holds nothing | is Stalled, and fails after `QUOTA_TIMEOUT` |
| holds a snapshot that it can take again | deletes it, which may let another backup end, and begins again |
| holds the snapshot of a set, or one from which data may be stored | is Stalled, and fails after `QUOTA_TIMEOUT_WITH_SNAPSHOT` |
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial

from cinderbank.backup.sets import REQUEUED, YIELDING, SetStage
from cinderbank.backup.size import extension_gib
from cinderbank.backup.steps import BackupObserved, BackupRequest, BackupState, CreateVolume
from cinderbank.errors import OverQuota
from cinderbank.runs import intents
from cinderbank.runs.quota import Allocation, QuotaNeed, QuotaRequest, QuotaState
from cinderbank.runs.quota_steps import (
    QUOTA_TOO_SMALL,
    TOO_SMALL_SINCE,
    allocation_of,
    quota_state_of,
    quota_too_small_error,
    reserve_nodes_quota,
    reserve_quota,
    states_by_project,
    try_read_quota,
    wait_for_quota,
)
from cinderbank.runs.reconcile import MAX_REFUSALS
from cinderbank.runs.rules import age_seconds
from cinderbank.runs.state import required
from cinderbank.runs.steps import DeleteSnapshot, ReconcileContext, Step
from cinderbank.runs.transport.traits import traits_of

QUOTA_TIMEOUT = timedelta(hours=1)
QUOTA_TIMEOUT_WITH_SNAPSHOT = timedelta(minutes=15)
"""Shorter, so that the snapshot's quota is freed before the backups that wait for it time out."""
RELEASE_SNAPSHOT = "give-back"
"""An intent whose `tries` counts the snapshots deleted to free quota. It is `seen` once the last one is gone."""


def backup_quota_state(request: BackupRequest, run_state: BackupState, now: datetime) -> QuotaState:
    source = required(run_state.source)
    snapshot = (
        allocation_of(run_state, intents.SNAPSHOT, Allocation.WANTED) if _takes_snapshot(request) else Allocation.NONE
    )
    volume = allocation_of(
        run_state, intents.VOLUME, Allocation.NONE if traits_of(run_state.transport).opens_storage else Allocation.LATER
    )
    need = _with_extension(QuotaNeed(source.size_gib, source.volume_type, snapshot, volume), run_state)
    if _is_releasing_snapshot(run_state):
        need = replace(need, snapshot=Allocation.LEAVING, volume=Allocation.NONE)
    state = quota_state_of(need, run_state, now)
    gave_up_reservation = any(intents.find(run_state, each) for each in (YIELDING, REQUEUED))
    return replace(
        state,
        backup_id=run_state.backup_id or "",
        leads=required(run_state.set).members if has_set_reservation(run_state) else (),
        has_yielded=gave_up_reservation and not state.has_begun,
    )


def _with_extension(need: QuotaNeed, state: BackupState) -> QuotaNeed:
    """Add the GiB by which the present temporary volume is extended, so that other runs count on their release."""
    volume = intents.find(state, intents.VOLUME)
    is_extended = volume is not None and intents.is_for(state, intents.EXTENSION, volume.resource_id)
    if not is_extended or need.volume not in (Allocation.HELD, Allocation.LEAVING):
        return need
    return replace(need, extension=need.volume, extension_gib=extension_gib(state))


def has_set_reservation(run_state: BackupState) -> bool:
    """Return True for a leader whose set has quota for the snapshots of all members. After the stage Snapshotting, a
    member either has its snapshot, or requests quota by itself."""
    state = run_state.set
    if state is None:
        return False
    if state.is_checking:
        return not run_state.failures  # a leader that is blocked, for example without its bank, cannot even yield
    return state.stage in (SetStage.FREEZING, SetStage.SNAPSHOTTING)


def backup_quota_states(
    request: BackupRequest, state: BackupState, now: datetime, project: str
) -> dict[str, QuotaState]:
    if state.source is None or state.is_final:
        return {}
    return states_by_project(backup_quota_state(request, state, now), state, project)


def reserve_initial_quota(seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    request, run_state = seen.request, seen.state
    if run_state.source is None or intents.has_created(run_state):
        return seen
    state = backup_quota_state(request, run_state, seen.now)
    if request.snapshot_id is not None and run_state.snapshot_taken_at is None:
        seen = replace(seen, given=context.cinder.find_snapshot(request.snapshot_id))
    if seen.given is not None:  # the volume may have grown since
        state = replace(state, need=replace(state.need, size_gib=seen.given.size_gib))
    return reserve_quota(seen, context, state, may_try=intents.find(run_state, RELEASE_SNAPSHOT) is None)


def reserve_step_quota(step: Step, seen: BackupObserved, context: ReconcileContext) -> BackupObserved:
    """Reserve the quota that `step` would use. Return the observation, with a `shortage` if that is not possible."""
    if seen.state.source is None:
        return seen
    state = backup_quota_state(seen.request, seen.state, seen.now)
    if not isinstance(step, CreateVolume):
        return reserve_nodes_quota(seen, context, state, step)
    snapshot = Allocation.HELD if _takes_snapshot(seen.request) else Allocation.NONE
    need = replace(state.need, size_gib=step.snapshot.size_gib, snapshot=snapshot, volume=Allocation.LATER)
    return reserve_quota(seen, context, replace(state, need=need))


def reserve_extension_quota(o: BackupObserved, context: ReconcileContext) -> None:
    """Reserve quota for the extension of the temporary volume (image_proof.py), or raise OverQuota."""
    state = backup_quota_state(o.request, o.state, o.now)
    need = replace(state.need, extension=Allocation.WANTED, extension_gib=extension_gib(o.state))
    read = partial(try_read_quota, context.cinder)
    if shortage := context.ask_quota(
        QuotaRequest(context.project, replace(state, need=need), o.now, read, is_optional=True)
    ):
        raise OverQuota(f"quota {', '.join(sorted(shortage.quotas))} is too small or reserved for other runs")


def quota_step(o: BackupObserved, delete_snapshots: Callable[[BackupObserved], Step | None]) -> Step | None:
    """Return the step that handles a quota shortage, or None if there is none. Raise if it has lasted too long."""
    if _is_releasing_snapshot(o.state):
        return delete_snapshots(o) or BeginAgain()
    if o.shortage is None:
        _fail_after_refusals(o.state)
        return None
    if o.shortage.passes:
        return wait_for_quota(o)
    if o.snapshots and _takes_snapshot(o.request) and _can_retake_snapshot(o):
        return GiveBack(o.shortage.message)
    limit_seconds = (QUOTA_TIMEOUT_WITH_SNAPSHOT if o.snapshots else QUOTA_TIMEOUT).total_seconds()
    if age_seconds(o, TOO_SMALL_SINCE) >= limit_seconds:
        raise quota_too_small_error(o.shortage, "then create a new VolumeBackup")
    return wait_for_quota(o, f"the backup fails after about {limit_seconds / 60:.0f} minutes without it")


def _takes_snapshot(request: BackupRequest) -> bool:
    return not (request.snapshot_id or request.root_disk_of)


def _fail_after_refusals(state: BackupState) -> None:
    """Raise if Cinder keeps refusing the first resource, so that a hidden quota cannot block a backup for ever."""
    error = state.last_error
    is_refused = error is not None and error.reason == OverQuota.default_reason and state.failures >= MAX_REFUSALS
    if is_refused and not intents.has_created(state):
        raise OverQuota(f"{required(error).message}. It was refused {state.failures} times")


def _is_releasing_snapshot(state: BackupState) -> bool:
    return intents.find(state, RELEASE_SNAPSHOT) is not None and not intents.is_done(state, RELEASE_SNAPSHOT)


def _can_retake_snapshot(o: BackupObserved) -> bool:
    """Return True if retries remain and nothing was, or may be, made from the snapshot: a new one has other data."""
    state = o.state
    return not (
        (state.set is not None and state.backup_id in state.set.taken)
        or intents.has_lost(state)
        or intents.made_something(state, intents.VOLUME)
        or intents.find(state, intents.IMAGE)
        or (state.transfer_attempt and not state.no_ceph)  # a job checks at its end that its RBD snapshot exists
        or intents.count_tries(state, RELEASE_SNAPSHOT) > o.request.retry_limit
    )


@dataclass(frozen=True, slots=True)
class GiveBack(Step):
    """Mark the snapshot for deletion, to free its quota. `why` describes the shortage."""

    intent = RELEASE_SNAPSHOT
    why: str

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        message = (
            f"not enough quota for the temporary volume: {self.why}. The snapshot is deleted, and taken again later"
        )
        context.records.event(QUOTA_TOO_SMALL, message, warning=True)
        return state


@dataclass(frozen=True, slots=True)
class BeginAgain(Step):
    """Forget the snapshot that was deleted to free quota, so that a new one is taken."""

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        for step in (intents.SNAPSHOT, intents.VOLUME, DeleteSnapshot.intent, TOO_SMALL_SINCE):
            state = intents.drop(state, step)
        return replace(intents.mark_done(state, RELEASE_SNAPSHOT), snapshot_taken_at=None, size_bytes=None)
