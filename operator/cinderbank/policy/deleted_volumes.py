"""Decides whose backups expire because their volume is gone (retention.expireGoneAfter). Pure functions.

Backups exist to recover lost volumes. So they never expire while the volume has a replacement that may lack its data: a
new volume under its PVC or name, or a restored one without a good backup.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.schedule import CronSchedule
from cinderbank.policy.volume_selection import (
    PolicyBackup,
    VolumeIdentity,
    identity_of,
    newest_good_backups,
    protectable_ids,
)

MAX_OBSERVATION_GAP = timedelta(days=1)


def has_observation_gap(timetable: CronSchedule, judged_until: datetime | None, now: datetime) -> bool:
    """Return True if the schedule was not evaluated for too long, because the operator was down or the clock has
    jumped. Such time must not count towards an expiry."""
    return judged_until is not None and now - timetable.next_after(judged_until) > MAX_OBSERVATION_GAP


def expired_volumes(
    gone_since: Mapping[VolumeId, datetime], expiry: timedelta | None, now: datetime
) -> frozenset[VolumeId]:
    if expiry is None:
        return frozenset()
    return frozenset(volume_id for volume_id, since in gone_since.items() if now - since >= expiry)


def expiry_candidates(
    volumes: Sequence[VolumeFacts], children: Sequence[PolicyBackup], coverage: Coverage, project: str
) -> list[VolumeId]:
    """Return the deleted volumes whose backups may expire. `volumes` must be all volumes of the project. The caller
    must still confirm each deletion with Cinder."""
    present = {each.id for each in volumes}
    missing: dict[VolumeId, list[PolicyBackup]] = defaultdict(list)
    for child in sorted(children, key=lambda each: each.run_order):
        if child.volume_id not in present and child.volume_id not in coverage.lineages:
            missing[child.volume_id].append(child)
    if not missing:
        return []
    by_name, protected = _index_by_name(volumes, coverage.pvcs), newest_good_backups(children)
    return [
        volume_id
        for volume_id, backups in missing.items()
        # After a change of the credentials, the volumes of the previous project only appear to be deleted.
        if all(each.project in ("", project) for each in backups)
        and not _are_backups_needed(backups, by_name, protected)
    ]


VolumesByName = Mapping[tuple[str, str], Sequence[tuple[VolumeFacts, VolumeIdentity]]]


def _name_key(identity: VolumeIdentity) -> tuple[str, str]:
    return ("claim", identity.pvc) if identity.pvc else ("name", identity.name)


def _index_by_name(volumes: Sequence[VolumeFacts], pvcs: Mapping[VolumeId, str]) -> VolumesByName:
    """Group the volumes by PVC, or else by name. A bound PVC has only its current volume, not the retained ones."""
    usable, bound = protectable_ids(volumes), set(pvcs.values())
    found: dict[tuple[str, str], list[tuple[VolumeFacts, VolumeIdentity]]] = defaultdict(list)
    for volume in (each for each in volumes if each.id in usable):
        identity = identity_of(volume.id, volume.name, volume.metadata, pvcs.get(volume.id, ""))
        if volume.id in pvcs or identity.pvc not in bound:
            found[_name_key(identity)].append((volume, identity))
    return found


def _are_backups_needed(
    backups: Iterable[PolicyBackup], by_name: VolumesByName, protected: Collection[VolumeId]
) -> bool:
    """Return True if a deleted volume's identity is unknown, or if a volume with its PVC or name has another origin or
    no good backup. `backups` are those of the deleted volume, oldest first."""
    recorded = [(each.identity, each.began_at) for each in backups if each.identity is not None]
    if not recorded:
        return True
    last_identity, last_at = recorded[-1]
    for key in {_name_key(identity) for identity, _ in recorded}:
        for volume, identity in by_name.get(key, ()):
            # Among volumes without a name, like those that Nova creates, only a later one may be a successor.
            is_unrelated = not key[1] and volume.created_at is not None and volume.created_at < last_at
            if not is_unrelated and (identity.origin != last_identity.origin or volume.id not in protected):
                return True
    return False
