"""Records the intent of a policy: the run that it begins, or the number of backups that it will delete."""

from dataclasses import replace

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.policy.schedule import ScheduleState


def persist_state(context: Context, state: ValidPolicy, schedule_state: ScheduleState) -> ValidPolicy:
    """Write `schedule_state` to the status before the next change, and return the updated state."""
    status = state.before.remembering(schedule_state)
    raw = context.writer.write_now(state.raw, status.dump())
    return replace(state, raw=raw, before=status)
