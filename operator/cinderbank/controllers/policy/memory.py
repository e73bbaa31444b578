"""Records the intent of a policy: the run that it begins, or the number of backups that it will delete."""

from dataclasses import replace

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.policy.schedule import RunMemory


def persist_memory(context: Context, state: ValidPolicy, memory: RunMemory) -> ValidPolicy:
    """Write `memory` to the status before the next change, and return the updated state."""
    status = state.before.remembering(memory)
    raw = context.writer.write_now(state.raw, status.dump())
    return replace(state, raw=raw, before=status)
