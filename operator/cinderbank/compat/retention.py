"""The retention functions of earlier releases."""

from __future__ import annotations

from collections.abc import Iterable
from zoneinfo import ZoneInfo

from cinderbank.policy.retention import Retention, Why, needed_together
from cinderbank.policy.volume_selection import Child


def needed_by_servers(retention: Retention, children: Iterable[Child], zone: ZoneInfo) -> set[str]:
    """Returns the part of `needed_together` that servers need, if all volumes are selected."""
    found = list(children)
    needed = needed_together(retention, found, zone, {each.volume_id: each.volume_id for each in found})
    return {name for name, why in needed.items() if why is Why.WHOLE_SERVER}
