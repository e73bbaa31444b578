"""Decides which of several volumes, or servers, a name means now. Pure functions.

A restore makes a new volume. It either takes the place of the old one, or is a copy beside it. A bank shows the
difference only by what was backed up afterwards:

| two holders of a name | the name means |
|---|---|
| had one claim at one site | the one that had it last |
| the older has no backup since the younger was restored | the younger |
| both were backed up since, and the backups of one have ended | the other |
| both are still backed up | neither |
| no restore connects them | neither, unless one was restored into the claim of the other |
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from cinderbank import lineage

SAME_RUN = timedelta(seconds=59)
"""Snapshots that are this close say nothing about which volume came first."""
COPY_ENDED = timedelta(hours=12)
"""A restored volume counts as gone once its backups are this far behind: it has missed a nightly run."""
ORIGINAL_ENDED = timedelta(hours=36)
"""The same for the older volume. It must miss two runs, so that one failed backup does not hand its name to a copy."""
NEVER = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Holder:
    """A volume or a server, as its backups show it."""

    site: str
    id: str
    first_at: datetime
    """Time of its oldest known backup."""
    last_at: datetime
    origins: frozenset[str]
    """The first volumes of its lines."""
    is_restored: bool
    restored_at: datetime | None
    """None also if an earlier version restored it, which recorded neither the time nor the source."""
    claim: tuple[str, str] | None = None
    bound_at: datetime | None = None
    """The last time that a backup saw it bound to the claim."""

    @property
    def born_at(self) -> datetime:
        """It was created at this time or earlier."""
        return min(self.restored_at or self.first_at, self.first_at)

    @property
    def has_unknown_source(self) -> bool:
        return self.is_restored and self.restored_at is None


def holder_of(site: str, own_id: str, times: Sequence[datetime], volumes: Mapping[str, Mapping[str, str]]) -> Holder:
    """`times` are those of its backups. `volumes` has the metadata of each of its volumes, by id."""
    origins = frozenset(lineage.origin_of(*each) for each in volumes.items())
    is_restored = any(each.keys() & {lineage.RESTORE_UID, lineage.RESTORED_FROM} for each in volumes.values())
    restored_at = max(filter(None, map(_restored_at, volumes.values())), default=None)
    return Holder(site, own_id, min(times), max(times), origins, is_restored, restored_at)


def _restored_at(metadata: Mapping[str, str]) -> datetime | None:
    with suppress(ValueError):
        found = datetime.fromisoformat(metadata.get(lineage.RESTORED_AT, ""))
        return found if found.tzinfo else None
    return None


def joined(namesakes: Iterable[Holder]) -> list[Holder]:
    """Returns these holders of one name. One with an unknown source, and what was restored from it, joins the line
    that had the name before, if there is exactly one."""
    found = sorted(namesakes, key=_age)
    for orphan in [each for each in found if each.has_unknown_source]:
        before = [it.origins for it in found if is_younger(orphan, it) and it.born_at - orphan.born_at <= SAME_RUN]
        if before and (line := frozenset.intersection(*before)):
            found = [replace(it, origins=it.origins | line) if it.origins & orphan.origins else it for it in found]
    return found


def current(namesakes: Sequence[Holder]) -> Holder | None:
    """The one that has replaced all others. None if a person must choose."""
    return next((one for one in namesakes if all(one is other or replaces(one, other) for other in namesakes)), None)


def not_replaced(namesakes: Sequence[Holder]) -> list[Holder]:
    """Those that no other has replaced. Only one of the same line or claim can have, so thousands are no problem."""
    groups: dict[object, list[Holder]] = {}
    for each in namesakes:
        for shared in filter(None, (*each.origins, each.claim)):
            groups.setdefault(shared, []).append(each)

    def is_replaced(one: Holder) -> bool:
        near = (other for shared in (*one.origins, one.claim) for other in groups.get(shared, ()))
        return any(other is not one and replaces(other, one) for other in near)

    return [each for each in namesakes if not is_replaced(each)]


def are_related(one: Holder, other: Holder) -> bool:
    """True if restores connect the two. The same id at two sites proves nothing: any site can write any id."""
    return one.id != other.id and bool(one.origins & other.origins) and (one.is_restored or other.is_restored)


def share_claim(one: Holder, other: Holder) -> bool:
    """True if both had the same claim, which has one volume at a time."""
    return one.claim is not None and (one.site, one.claim) == (other.site, other.claim)


def is_younger(one: Holder, other: Holder) -> bool:
    return _age(one) > _age(other)


def replaces(one: Holder, other: Holder) -> bool:
    """True if a name of both means `one`; see the table above."""
    if not are_related(one, other):
        return share_claim(one, other) and one.is_restored and _claimed_at(one) > (other.bound_at or other.last_at)
    is_order_unknown = all(it.has_unknown_source and not it.bound_at for it in (one, other))
    if share_claim(one, other) and not is_order_unknown:
        return (_claimed_at(one), _age(one)) > (_claimed_at(other), _age(other))
    ahead = one.last_at - other.last_at
    if is_younger(one, other):
        return not _lived_on(other, one) or ahead > ORIGINAL_ENDED
    return _lived_on(one, other) and ahead > COPY_ENDED


def succeeds(one: Holder, other: Holder) -> bool:
    """True if `one` came after `other`, and has taken its place."""
    return is_younger(one, other) and replaces(one, other)


def _lived_on(older: Holder, younger: Holder) -> bool:
    """True if the older one was backed up while the younger one existed."""
    if younger.restored_at is None:
        return younger.born_at - older.last_at <= SAME_RUN
    return older.last_at.replace(microsecond=0) > younger.born_at


def _claimed_at(holder: Holder) -> datetime:
    """The last time at which it is known to have had its claim. The metadata of the CSI driver outlasts the binding,
    so it proves that only for the moment of a restore."""
    return holder.bound_at or (holder.born_at if holder.is_restored else NEVER)


def _age(holder: Holder) -> tuple[bool, datetime, datetime]:
    return holder.is_restored, holder.born_at, holder.first_at
