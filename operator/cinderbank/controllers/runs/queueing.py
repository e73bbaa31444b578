"""Tells the run queue and the quota reservations what a backup or restore holds, and what it waits for."""

from datetime import timedelta
from typing import Any

from cinderbank.backup.quota import backup_quota_states
from cinderbank.backup.reconcile import has_left_queue, is_committed
from cinderbank.backup.sets import SetStage
from cinderbank.backup.steps import BackupState
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError, Conflict
from cinderbank.kube.objects import VOLUME_BACKUP, Key, Raw
from cinderbank.restore.quota import restore_quota_states
from cinderbank.restore.steps import RestoreState
from cinderbank.runs import intents
from cinderbank.runs.retry import NO_TRANSFER_SLOT
from cinderbank.runs.state import RunState
from cinderbank.runs.transport.traits import traits_of

CLEANUP_SLOT_TIME = timedelta(minutes=5)
"""A backup whose clean-up takes longer loses its slot, so that it does not delay the next backup."""


def dequeue(context: Context, key: Key) -> None:
    context.run_queue.quota.forget(key, context.clock.now())
    context.run_queue.leave(key)


def reserve_quota(context: Context, key: Key, raw: Raw, request: Any, state: Any, project: str = "") -> None:
    """Record for the other runs of the project how much quota this run holds, and how much it still needs."""
    quota = context.run_queue.quota
    now = context.clock.now()
    if intents.has_cleaned_up(state):
        quota.forget(key, now)
        return
    needs_of = backup_quota_states if key.kind == VOLUME_BACKUP else restore_quota_states
    needs = needs_of(request, state, now, project or state.project or "")
    quota.see(key, needs, now, raw["metadata"].get("creationTimestamp", ""))


def update_queue(context: Context, key: Key, raw: Raw, state: RunState, raised: CinderbankError | None = None) -> None:
    """Add a run to the queue or remove it. A backup keeps its slot while it has cloud resources, a restore until it
    has read its data. Otherwise a run with an error lets the next pass; a status Conflict does not count."""
    outcome = state.outcome
    has_begun = has_left_queue(state) if isinstance(state, BackupState) else intents.has_created(state)
    recorded = state.last_error if state.failures else None
    error = recorded if raised is None or isinstance(raised, Conflict) else raised
    stays = error is None or error.reason == NO_TRANSFER_SLOT
    if not isinstance(state, BackupState):
        last = intents.WRITTEN if state.is_direct else intents.VOLUME
        reads_nothing = state.source is None and state.pvc is not None
        if isinstance(state, RestoreState) and state.standby and state.standby.is_active:
            reads_nothing = not has_begun and error is None  # it may wait for an update queued behind it
        stays = stays and outcome is None and not (reads_nothing or intents.made_something(state, last))
    elif outcome is not None:
        stays = has_begun and not outcome.final and abs(context.clock.now() - outcome.at) < CLEANUP_SLOT_TIME
    elif is_in_set(raw) and (state.set is None or state.set.stage is not SetStage.DONE):
        stays = False  # it may wait for quota that runs queued behind it hold
    else:
        stays = stays or has_begun
    if stays:
        context.run_queue.enter(key, raw, has_turn=has_begun)
        if is_committed(state) and traits_of(state.transport).attaches_volume:
            context.run_queue.detaches(key)
    else:
        context.run_queue.leave(key)


def is_in_set(raw: Raw) -> bool:
    spec = raw.get("spec") or {}
    return bool(spec.get("set") or spec.get("hooks"))
