"""Keeps volumes whose clean-up hangs from using up the quota of the healthy ones. Pure functions.

Each new backup of such a volume is likely to leave another snapshot or temporary volume. So it is backed up only while
all leftovers, including those of the new backup, use no more quota than stays free.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence

from cinderbank.facts import QuotaLeft, VolumeFacts, VolumeId
from cinderbank.policy.volume_selection import Child
from cinderbank.runs.quota import Need, Part, shortage


def leftovers_of(volumes: Iterable[VolumeFacts], children: Iterable[Child]) -> dict[VolumeId, list[Need]]:
    """Return the quota of the resources that each volume's backups have failed to delete, oldest backup first."""
    by_id, found = {each.id: each for each in volumes}, dict[VolumeId, list[Need]]()
    for child in sorted((each for each in children if each.left_kinds), key=lambda each: each.run_at):
        if (volume := by_id.get(child.volume_id)) is not None:
            found.setdefault(volume.id, []).append(need_of(volume, child.left_kinds))
    return found


def need_of(volume: VolumeFacts, left_kinds: Container[str]) -> Need:
    """Return the quota that one backup of this volume holds with its leftover resources (`left_kinds`)."""
    snapshot, clone = (Part.WANTED if kind in left_kinds else Part.NONE for kind in ("snapshot", "volume"))
    return Need(volume.size_gib, volume.volume_type, snapshot, clone)


def without_room(leftovers: Mapping[VolumeId, Sequence[Need]], quota: QuotaLeft | None) -> frozenset[VolumeId]:
    """Return the volumes whose leftovers make a run skip them. Volumes with the fewest leftovers get quota first."""
    needed, skipped = [need for needs in leftovers.values() for need in needs], set()
    for volume_id in sorted(leftovers, key=lambda each: (len(leftovers[each]), each)):
        # The new backup counts twice: for the quota that it takes, and for the quota that must stay free.
        total = [*needed, leftovers[volume_id][-1], leftovers[volume_id][-1]]
        if shortage(quota, total) is None:
            needed = total
        else:
            skipped.add(volume_id)
    return frozenset(skipped)
