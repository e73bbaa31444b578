"""Decides whether a move may replace a volume of the target without an override. Pure functions.

| the source's volume | the target's volume since then | result |
|---|---|---|
| descends from a backup of the target's | has no later backup, or only equal ones | replaced |
| descends from a backup of the target's | has a later backup that differs, or cannot be compared | refused |
| is an ancestor of the target's | | refused: the direction is probably wrong |
| is a sibling, or unrelated | | refused |
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.view import EPOCH
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.name_resolution import DataState, data_differs
from cinderbank.text.time_format import format_time, parse_time_or_none


@dataclass(frozen=True, slots=True)
class Parent:
    """A volume whose backup was restored."""

    volume_id: str
    at: datetime
    """The time of that backup's snapshot. If that is not known, a time by which the backup was restored."""
    is_exact: bool = False


class Ancestry:
    """The backups of volumes, and which volume was restored from which."""

    def __init__(self, backups: Iterable[Backup]) -> None:
        self._backups: dict[str, dict[str, Backup]] = {}
        self._parents: dict[str, Parent] = {}
        self._origins: dict[str, str] = {}
        for each in backups:
            by_id = self._backups.setdefault(each.key.volume_id, {})
            known = by_id.get(each.key.backup_id)
            if known is None or not known.fingerprint:  # only a catalog that has read the backup has its fingerprint
                by_id[each.key.backup_id] = each
            self.add_metadata(each.key.volume_id, each.metadata)

    def add_metadata(self, volume_id: str, metadata: Mapping[str, str]) -> None:
        if parent_id := metadata.get(lineage.RESTORED_FROM):
            restored_at = parse_time_or_none(metadata.get(lineage.RESTORED_AT, ""))
            self._parents[volume_id] = Parent(parent_id, restored_at or EPOCH)
            self._origins[volume_id] = lineage.origin_volume_id(volume_id, metadata)

    def add_restore(self, volume_id: str, parent_id: str | None, snapshot_at: datetime) -> None:
        """Record which snapshot a volume was restored from. Without `parent_id`, its metadata must have named that."""
        if parent_id is None and volume_id in self._parents:
            parent_id = self._parents[volume_id].volume_id
        if parent_id:
            self._parents[volume_id] = Parent(parent_id, snapshot_at, is_exact=True)

    def origin(self, volume_id: str) -> str:
        return self._origins.get(volume_id, volume_id)

    def ancestors(self, volume_id: str) -> dict[str, Parent]:
        """Return the known ancestors of a volume by their IDs, the nearest first."""
        found: dict[str, Parent] = {}
        parent = self._parents.get(volume_id)
        while parent and parent.volume_id not in (volume_id, *found):  # a user can write any metadata, also a cycle
            found[parent.volume_id] = parent
            parent = self._parents.get(parent.volume_id)
        origin = self.origin(volume_id)
        if found and origin not in (volume_id, *found):
            # The volumes in between are gone with their backups. The data had left the first one before them.
            found[origin] = Parent(origin, min(each.at for each in found.values()))
        return found

    def backups(self, volume_id: str) -> list[Backup]:
        """Return the backups of a volume, the oldest first."""
        return sorted(self._backups.get(volume_id, {}).values(), key=lambda each: each.at)

    def last_backup_at(self, volume_id: str) -> datetime | None:
        return max((each.at for each in self.backups(volume_id)), default=None)


def why_not_replaceable(ancestry: Ancestry, source_id: str, target_id: str) -> str:
    """Return why the target's volume may have data that the source's lacks, or "" if no backup shows that."""
    if fork := ancestry.ancestors(source_id).get(target_id):
        return _change_since(fork, ancestry.backups(target_id))
    if fork := ancestry.ancestors(target_id).get(source_id):
        # After a failover or a move, somebody has reversed --from and --to. Or the target has a rehearsal's copy.
        return (
            f"the direction may be wrong: the target's volume was restored from the source's, with its data of"
            f" {format_time(fork.at)}"
        )
    if ancestry.origin(source_id) == ancestry.origin(target_id):
        return "both volumes have the same origin, but the source's is not known to descend from the target's"
    return "no restore connects the two volumes, as when the target's PVC was created empty"


def _change_since(fork: Parent, backups: Sequence[Backup]) -> str:
    forked_at = _to_seconds(fork.at)
    later = [each for each in backups if _to_seconds(each.at) > forked_at]
    earlier = [each for each in backups if _to_seconds(each.at) <= forked_at]
    common = earlier[-1] if earlier else None
    if common and fork.is_exact and _to_seconds(common.at) != forked_at:
        common = None  # the restored backup has expired, and an older one says nothing about it
    changed = [each for each in later if common is None or _differs(common, each) is not False]
    if not changed:
        # What a lost site wrote after its last backup is in no backup. The retained volume keeps it.
        return ""
    taken = f"the source continues the target's data of {format_time(common.at if common else fork.at)}"
    verb = "differs from that" if common and _differs(common, changed[0]) else "cannot be compared with that"
    if all(_differs(changed[0], each) is False for each in changed[1:]):
        return (
            f"{taken}, but the target's backup of {format_time(changed[0].at)} {verb}. No later backup shows another"
            " change. That fits a target that has come back after a crash, but also a live one if the source is only a"
            " rehearsal"
        )
    return (
        f"{taken}, but the target's backup of {format_time(changed[0].at)} {verb}, and later backups differ again. So"
        " an application has probably kept running at the target"
    )


def _differs(one: Backup, other: Backup) -> bool | None:
    return data_differs(DataState(one.at, one.fingerprint), DataState(other.at, other.fingerprint))


def _to_seconds(moment: datetime) -> datetime:
    """A status drops the fraction of a second."""
    return moment.replace(microsecond=0)
