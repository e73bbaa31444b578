"""The quota that a restore or drill needs. It is reserved from before the transfer until the volume exists."""

from datetime import datetime

from cinderbank.restore.delta_snapshot import needs_snapshot
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.steps import RestoreObserved, RestoreRequest, RestoreState, target_gib
from cinderbank.runs import intents
from cinderbank.runs.quota import Allocation, QuotaNeed, QuotaState
from cinderbank.runs.quota_steps import (
    allocation_of,
    quota_state_of,
    reserve_nodes_quota,
    reserve_quota,
    states_by_project,
)
from cinderbank.runs.steps import ReconcileContext, Step


def restore_quota_state(request: RestoreRequest, state: RestoreState, now: datetime) -> QuotaState:
    need = QuotaNeed(
        size_gib=target_gib(request, state),
        volume_type="" if state.placement is None else state.placement.volume_type or "",
        snapshot=_snapshot_allocation(state),
        volume=allocation_of(
            state, intents.VOLUME, Allocation.WANTED if intents.has_created(state) else Allocation.LATER
        ),
        stays=not request.drill,
    )
    return quota_state_of(need, state, now)


def _snapshot_allocation(state: RestoreState) -> Allocation:
    if intents.made_something(state, intents.DELTA_SNAPSHOT):
        return Allocation.HELD if state.outcome is None else Allocation.LEAVING
    return Allocation.WANTED if needs_snapshot(state) else Allocation.NONE


def restore_quota_states(
    request: RestoreRequest, state: RestoreState, now: datetime, project: str
) -> dict[str, QuotaState]:
    """Return the restore's quota demand by project. It is empty before the backup is found, and after the clean-up."""
    if state.source is None or request.dry_run or intents.has_cleaned_up(state):
        return {}
    if _only_waits_for_pvc(request, state):
        return {}  # Cinder counts its volume, and each later restore would have to add up thousands of these
    return states_by_project(restore_quota_state(request, state, now), state, project)


def _only_waits_for_pvc(request: RestoreRequest, state: RestoreState) -> bool:
    is_reserved = request.mode is PvcMode.RESERVE and state.rollback is not None and state.outcome is None
    return is_reserved and _snapshot_allocation(state) is Allocation.NONE


def with_quota_to_begin(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    return reserve_quota(seen, context, restore_quota_state(seen.request, seen.state, seen.now))


def with_quota_for(step: Step, seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Request the quota that this step would use in the project of the nodes, and add the result to the observation."""
    return reserve_nodes_quota(seen, context, restore_quota_state(seen.request, seen.state, seen.now), step)
