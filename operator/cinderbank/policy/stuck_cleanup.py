"""Keeps volumes whose clean-up hangs from using up the quota of the healthy ones. Pure functions.

Each new backup of such a volume is likely to leave another snapshot or temporary volume. So it gets one only while all
that is left, including what this backup may leave, takes no more of the quota than stays free.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence

from cinderbank.facts import QuotaLeft, VolumeFacts, VolumeId
from cinderbank.policy.volume_selection import Child
from cinderbank.runs.quota import Need, Part, shortage


def leftovers_of(volumes: Iterable[VolumeFacts], children: Iterable[Child]) -> dict[VolumeId, list[Need]]:
    """Returns what the backups of these volumes have failed to delete, oldest first."""
    by_id, found = {each.id: each for each in volumes}, dict[VolumeId, list[Need]]()
    for child in sorted((each for each in children if each.left_kinds), key=lambda each: each.run_at):
        if (volume := by_id.get(child.volume_id)) is not None:
            found.setdefault(volume.id, []).append(need_of(volume, child.left_kinds))
    return found


def need_of(volume: VolumeFacts, left_kinds: Container[str]) -> Need:
    """Returns the quota that one backup of this volume holds."""
    snapshot, clone = (Part.WANTED if kind in left_kinds else Part.NONE for kind in ("snapshot", "volume"))
    return Need(volume.size_gib, volume.volume_type, snapshot, clone)


def without_room(leftovers: Mapping[VolumeId, Sequence[Need]], quota: QuotaLeft | None) -> frozenset[VolumeId]:
    """Returns the volumes that a run skips. Those with the fewest leftovers are served first."""
    needed, skipped = [need for needs in leftovers.values() for need in needs], set()
    for volume_id in sorted(leftovers, key=lambda each: (len(leftovers[each]), each)):
        # Once for what it takes, and once for what must stay free.
        more = [*needed, leftovers[volume_id][-1], leftovers[volume_id][-1]]
        if shortage(quota, more) is None:
            needed = more
        else:
            skipped.add(volume_id)
    return frozenset(skipped)
