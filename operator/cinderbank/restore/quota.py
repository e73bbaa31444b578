"""The quota that a restore or drill needs. It is reserved from before the transfer until the volume exists."""

from __future__ import annotations

from datetime import datetime

from cinderbank.restore.steps import RestoreMemory, RestoreObserved, RestoreRequest, target_gib
from cinderbank.runs import intents
from cinderbank.runs.quota import Need, Part, Standing
from cinderbank.runs.quota_steps import by_project, part_of, standing_of, with_quota, with_quota_of_nodes
from cinderbank.runs.steps import Step, TickContext


def restore_standing(request: RestoreRequest, memory: RestoreMemory, now: datetime) -> Standing:
    need = Need(
        size_gib=target_gib(request, memory),
        volume_type="" if memory.placement is None else memory.placement.volume_type or "",
        snapshot=Part.NONE,
        volume=part_of(memory, intents.VOLUME, Part.WANTED if intents.has_created(memory) else Part.LATER),
        stays=not request.drill,
    )
    return standing_of(need, memory, now)


def restore_standings(
    request: RestoreRequest, memory: RestoreMemory, now: datetime, project: str
) -> dict[str, Standing]:
    """Return the restore's quota demand by project. It is empty before the backup is found, and after the end."""
    if memory.source is None or request.dry_run or memory.is_final:
        return {}
    return by_project(restore_standing(request, memory, now), memory, project)


def with_quota_to_begin(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    return with_quota(seen, context, restore_standing(seen.request, seen.memory, seen.now))


def with_quota_for(step: Step, seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Request the quota that this step would use in the project of the nodes, and add the result to the observation."""
    return with_quota_of_nodes(seen, context, restore_standing(seen.request, seen.memory, seen.now), step)
