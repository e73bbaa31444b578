"""Finds the last drill of each volume. Pure functions."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from cinderbank.kube.drill_records import DrillResult, drill_result, drilled_volume_id, drills_among
from cinderbank.kube.objects import Raw


@dataclass(frozen=True, slots=True, kw_only=True)
class Drill:
    namespace: str
    name: str
    ended_at: datetime | None
    result: DrillResult
    reason: str
    backup_id: str


def last_drills(restores: Iterable[Raw]) -> dict[str, Drill]:
    """Return the last drill by volume ID. One that could not run says nothing, so it does not hide one that did."""
    found: dict[str, Drill] = {}
    for drill in drills_among(restores):
        result = drill_result(drill)
        volume_id = drilled_volume_id(drill)
        earlier = found.get(volume_id)
        has_tested = earlier is not None and earlier.result is not DrillResult.NOT_TESTED
        if not volume_id or result is DrillResult.RUNNING or (result is DrillResult.NOT_TESTED and has_tested):
            continue
        outcome = drill.status.outcome
        found[volume_id] = Drill(
            namespace=drill.metadata.namespace,
            name=drill.metadata.name,
            ended_at=drill.status.completed_at or (outcome.at if outcome else drill.metadata.creation_timestamp),
            result=result,
            reason=outcome.reason if outcome else drill.condition("Verified").reason,
            backup_id=drill.status.resolved.backup_id if drill.status.resolved else "",
        )
    return found
