"""The retention functions of earlier releases."""

from __future__ import annotations

from collections.abc import Iterable
from zoneinfo import ZoneInfo

from cinderbank.policy.retention import RetentionReason, RetentionRules, backups_in_kept_groups
from cinderbank.policy.volume_selection import Child


def needed_by_servers(retention: RetentionRules, children: Iterable[Child], zone: ZoneInfo) -> set[str]:
    """Returns the part of `backups_in_kept_groups` that servers need, if all volumes are selected."""
    found = list(children)
    needed = backups_in_kept_groups(retention, found, zone, {each.volume_id: each.volume_id for each in found})
    return {name for name, why in needed.items() if why is RetentionReason.WHOLE_SERVER}
