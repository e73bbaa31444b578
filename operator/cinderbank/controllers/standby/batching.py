"""Decides how long the progress of a large standby may wait for a status write. Pure functions.

etcd stores the whole object for each write, so a write for each step of each volume would grow with the square of their
number. A change that is not written is not acted on, and the next reconciliation derives it again.
"""

from __future__ import annotations

from collections.abc import Sequence

from cinderbank.api.volume_standby import MOST_VOLUMES, StandbyVolume
from cinderbank.controllers.standby.state import Seen, is_same

_BATCHES = 8
"""A write is due when one in so many volumes has changed."""
_NEXT_STEP_SECONDS = 30.0
"""The longest delay of an update's next step. Both limits are for the largest standby, and shrink with its size."""
_ROUND_SECONDS = 900.0
"""The longest delay of an update's result while others are to come, and the shortest time between two rounds of updates."""


def round_seconds(entries: Sequence[StandbyVolume]) -> float:
    """Backups that arrive one by one are collected for so long, and then their updates share the status writes."""
    return _ROUND_SECONDS * len(entries) / MOST_VOLUMES if len(entries) // _BATCHES > 1 else 0.0


def write_delay_seconds(stored: Sequence[StandbyVolume], decided: Sequence[StandbyVolume], seen: Seen) -> float:
    """Returns 0 during a handover, and for a change of a target, a hold or an extension."""
    if (
        seen.is_deleting
        or [it.source for it in stored] != [it.source for it in decided]
        or any(map(seen.taker, stored))
    ):
        return 0.0
    changes = [(old, new) for old, new in zip(stored, decided, strict=True) if old != new]
    if not 0 < len(changes) < len(decided) // _BATCHES or not all(_is_routine(*each) for each in changes):
        return 0.0
    is_working = any(((it := seen.holder(each)) and not it.problem) or seen.has_next_target(each) for each in decided)
    are_results = all(seen.is_verified(new) and is_same(new.content, new.target) for _, new in changes)
    return (_ROUND_SECONDS if is_working and are_results else _NEXT_STEP_SECONDS) * len(decided) / MOST_VOLUMES


def _is_routine(old: StandbyVolume, new: StandbyVolume) -> bool:
    return (old.target, old.hold, old.extension) == (new.target, new.hold, new.extension)
