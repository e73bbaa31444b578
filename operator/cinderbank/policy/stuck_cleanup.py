"""Keeps volumes whose clean-up hangs from using up the quota of the healthy ones. Pure functions.

Each new backup of such a volume is likely to leave another snapshot or temporary volume. So it is backed up only while
all leftovers, including those of the new backup, use no more quota than stays free.
"""

from collections.abc import Container, Iterable, Mapping, Sequence

from cinderbank.facts import FreeQuota, VolumeFacts, VolumeId
from cinderbank.policy.volume_selection import PolicyBackup
from cinderbank.runs.quota import Allocation, QuotaNeed, find_shortage


def leftovers_by_volume(
    volumes: Iterable[VolumeFacts], children: Iterable[PolicyBackup]
) -> dict[VolumeId, list[QuotaNeed]]:
    """Return the quota of the resources that each volume's backups have failed to delete, oldest backup first."""
    by_id, found = {each.id: each for each in volumes}, dict[VolumeId, list[QuotaNeed]]()
    for child in sorted((each for each in children if each.leftover_kinds), key=lambda each: each.run_order):
        if (volume := by_id.get(child.volume_id)) is not None:
            found.setdefault(volume.id, []).append(quota_held_by(volume, child.leftover_kinds))
    return found


def quota_held_by(volume: VolumeFacts, left_kinds: Container[str]) -> QuotaNeed:
    """Return the quota that one backup of this volume holds with its leftover resources (`left_kinds`)."""
    snapshot, clone = (Allocation.WANTED if kind in left_kinds else Allocation.NONE for kind in ("snapshot", "volume"))
    return QuotaNeed(volume.size_gib, volume.volume_type, snapshot, clone)


def volumes_lacking_quota(
    leftovers: Mapping[VolumeId, Sequence[QuotaNeed]], quota: FreeQuota | None
) -> frozenset[VolumeId]:
    """Return the volumes whose leftovers make a run skip them. Volumes with the fewest leftovers get quota first."""
    needed, skipped = [need for needs in leftovers.values() for need in needs], set()
    for volume_id in sorted(leftovers, key=lambda each: (len(leftovers[each]), each)):
        # The new backup counts twice: for the quota that it takes, and for the quota that must stay free.
        total = [*needed, leftovers[volume_id][-1], leftovers[volume_id][-1]]
        if find_shortage(quota, total) is None:
            needed = total
        else:
            skipped.add(volume_id)
    return frozenset(skipped)
