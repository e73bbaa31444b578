"""Decides whose backups expire because their volume is gone (retention.expireGoneAfter). Pure functions.

A volume that was lost is what backups are for. So they never expire while something stands in its place that does not
have its data: a new volume under its claim or name, or a restored one without a good backup.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.schedule import CronSchedule
from cinderbank.policy.volume_selection import Child, Identity, identity_of, newest_good, protectable

LONGEST_GAP = timedelta(days=1)


def has_gap(timetable: CronSchedule, judged_until: datetime | None, now: datetime) -> bool:
    """True if the policy has not seen the time pass: the operator was away, or the clock has jumped. Such time must not
    count for an expiry."""
    return judged_until is not None and now - timetable.next_after(judged_until) > LONGEST_GAP


def may_expire(
    volumes: Sequence[VolumeFacts], children: Sequence[Child], coverage: Coverage, project: str
) -> list[VolumeId]:
    """Returns the volumes with backups that `volumes`, all of the project, lack. Cinder must still confirm each."""
    present = {each.id for each in volumes}
    missing: dict[VolumeId, list[Child]] = defaultdict(list)
    for child in sorted(children, key=lambda each: each.run_at):
        if child.volume_id not in present and child.volume_id not in coverage.lines:
            missing[child.volume_id].append(child)
    if not missing:
        return []
    holders, protected = _holders(volumes, coverage.claims), newest_good(children)
    return [
        volume_id
        for volume_id, own in missing.items()
        # Other credentials see none of the volumes of the earlier ones.
        if all(each.project in ("", project) for each in own) and not _is_needed(own, holders, protected)
    ]


Holders = Mapping[tuple[str, str], Sequence[tuple[VolumeFacts, Identity]]]


def _place(identity: Identity) -> tuple[str, str]:
    return ("claim", identity.claim) if identity.claim else ("name", identity.name)


def _holders(volumes: Sequence[VolumeFacts], claims: Mapping[VolumeId, str]) -> Holders:
    """The volumes under each claim and name. A claim that is bound has one: not those that a rollback has kept."""
    usable, bound = protectable(volumes), set(claims.values())
    found: dict[tuple[str, str], list[tuple[VolumeFacts, Identity]]] = defaultdict(list)
    for volume in (each for each in volumes if each.id in usable):
        identity = identity_of(volume.id, volume.name, volume.metadata, claims.get(volume.id, ""))
        if volume.id in claims or identity.claim not in bound:
            found[_place(identity)].append((volume, identity))
    return found


def _is_needed(own: Iterable[Child], holders: Holders, protected: Collection[VolumeId]) -> bool:
    """`own` are the backups of one volume, oldest first."""
    known = [(each.identity, each.run_at) for each in own if each.identity is not None]
    if not known:
        return True
    was, last_at = known[-1]
    for place in {_place(identity) for identity, _ in known}:
        for volume, identity in holders.get(place, ()):
            # Among volumes without a name, like those that Nova creates, only a later one may be a successor.
            is_bystander = not place[1] and volume.created_at is not None and volume.created_at < last_at
            if not is_bystander and (identity.origin != was.origin or volume.id not in protected):
                return True
    return False
