"""Keeps a recovery from going back behind a move. Pure functions.

Until the target of a move has backed a PVC up, its newest data is the source's final backup. The target's own backups
are then from before the failover, or it has none.
"""

from __future__ import annotations

from collections.abc import Sequence

from cinderbank.bank.catalog.selector import Point, has_tags, is_in_time
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.facts import BackupSelector, RunBackup
from cinderbank.lineage import MOVED_TO_TAG


def belongs_to_site(point: Point, site: str | None) -> bool:
    """Return True for a backup that the site has made, or that was made to move its PVC there."""
    return site in (None, point.key.site, point.tags.get(MOVED_TO_TAG))


def newer_final_backup(catalog: Sequence[Point], chosen: RunBackup | None, request: UserRestoreRequest) -> Point | None:
    """Return the final backup that a PVC gets instead of `chosen`, if any. `catalog` has the PVC's backups."""
    if request.standby == "as-is":
        return None  # the bank cannot be read
    wanted = BackupSelector(tags=dict(request.tag), as_of=request.as_of)
    allowed = [each for each in catalog if not each.problem and is_in_time(each, wanted) and has_tags(each, wanted)]
    final = max((each for each in allowed if MOVED_TO_TAG in each.tags), key=lambda each: each.rank, default=None)
    if final is None:
        return None
    if chosen is None:
        # The target has no backup, or its stale one makes the name ambiguous. Later backups need the user's decision.
        return final if all(each.rank <= final.rank for each in allowed) else None
    if chosen.site == final.key.site:
        return None  # the search has seen the final run, and has passed it over only if it is incomplete
    return final if chosen.snapshot_at < final.at else None
