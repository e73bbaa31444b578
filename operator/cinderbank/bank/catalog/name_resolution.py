"""Decides which of several volumes, or servers, a name means now. Pure functions.

A restore makes a new volume. It either takes the place of the old one, or is a copy beside it. A bank shows the
difference only by what was backed up afterwards:

| two namesakes | the name means |
|---|---|
| had one PVC in one place | the one that had it last |
| the older has no backup since the younger was restored | the younger, unless its restore bypassed the older's place |
| the younger is a failback, and the older is unchanged since | the younger |
| both were backed up since, in two places | neither, however old the backups of one are |
| the same in one place, and the backups of one have ended | the other, unless only the ended one has changed |
| both are still backed up | neither |
| no restore connects them | neither, unless one was restored into the PVC of the other |

A place is a site, and within it a namespace or project: a cluster that replaces a lost one may use its site name.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import takewhile
from typing import NamedTuple

from cinderbank import lineage

SAME_RUN_WINDOW = timedelta(seconds=59)
"""Snapshots that are this close say nothing about which volume came first."""
MAX_COPY_LAG = timedelta(hours=12)
"""A restored volume counts as gone once its backups are this far behind: it has missed a daily run."""
MAX_ORIGINAL_LAG = timedelta(hours=36)
"""The same for the older volume. It must miss two runs, so that one failed backup does not hand its name to a copy."""
NEVER = datetime.min.replace(tzinfo=UTC)


class DataState(NamedTuple):
    at: datetime
    fingerprint: str
    """See `Manifest.fingerprint`. Empty if it is not known."""


def data_differs(one: DataState, other: DataState) -> bool | None:
    """Return whether two backups have different data, or None if their fingerprints cannot be compared."""
    method = one.fingerprint.partition(":")[0]
    other_method = other.fingerprint.partition(":")[0]
    return one.fingerprint != other.fingerprint if method and method == other_method else None


def combine_fingerprints(fingerprints: Iterable[str]) -> str:
    """Return the fingerprint of a server from those of its volumes, or "" if one of them is unknown."""
    parts = sorted(each.partition(":") for each in fingerprints)
    methods = {each[0] for each in parts}
    return "" if "" in methods else f"{'+'.join(sorted(methods))}:{'+'.join(each[2] for each in parts)}"


@dataclass(frozen=True, slots=True)
class Namesake:
    """One of the volumes or servers that share a name, as its backups show it. `pvc` is its PVC."""

    site: str
    id: str
    first_at: datetime
    """Time of its oldest known backup."""
    last_at: datetime
    origins: frozenset[str]
    """The ID of the first volume in each of its lineages."""
    is_restored: bool
    restored_at: datetime | None
    """None also if an earlier version restored it, which recorded neither the time nor the source."""
    pvc: tuple[str, str] | None = None
    bound_at: datetime | None = None
    """The last time that a backup saw it bound to the PVC."""
    volumes: frozenset[str] = frozenset()
    sources: frozenset[str] = frozenset()
    """The IDs of the volumes from which `volumes` were restored."""
    owners: tuple[str, ...] = ()
    """The namespaces or projects (`lineage.owner_tag`) of its known backups, the newest first."""
    states: tuple[DataState, ...] = ()
    """The data of its known backups, the newest first."""
    parent: Namesake | None = field(default=None, compare=False, repr=False)
    """The namesake from which it was restored, if `link_lineages` has found one."""

    def ancestors(self) -> Iterator[Namesake]:
        each = self.parent
        while each:
            yield each
            each = each.parent

    def state_at(self, moment: datetime) -> DataState | None:
        return next((each for each in self.states if each.at.replace(microsecond=0) <= moment), None)

    def differs_from(self, state: DataState | None) -> bool | None:
        """Return whether the newest backup has other data than `state`, or None if that is not known."""
        return data_differs(self.states[0], state) if state and self.states else None

    @property
    def born_at(self) -> datetime:
        """The latest time at which the volume or server can have been created."""
        return min(self.restored_at or self.first_at, self.first_at)

    @property
    def has_unknown_source(self) -> bool:
        return self.is_restored and self.restored_at is None


def build_namesake(
    site: str, own_id: str, times: Sequence[datetime], volumes: Mapping[str, Mapping[str, str]]
) -> Namesake:
    """Describe a volume or server from the `times` of its backups and the metadata of its `volumes`, by ID."""
    origins = frozenset(lineage.origin_volume_id(*each) for each in volumes.items())
    is_restored = any(each.keys() & {lineage.RESTORE_UID, lineage.RESTORED_FROM} for each in volumes.values())
    restored_at = max(filter(None, map(_restored_at, volumes.values())), default=None)
    sources = frozenset(filter(None, (each.get(lineage.RESTORED_FROM) for each in volumes.values())))
    own = frozenset(volumes)
    return Namesake(
        site, own_id, min(times), max(times), origins, is_restored, restored_at, volumes=own, sources=sources
    )


def _restored_at(metadata: Mapping[str, str]) -> datetime | None:
    with suppress(ValueError, OverflowError):
        found = datetime.fromisoformat(metadata.get(lineage.RESTORED_AT, ""))
        return found.astimezone(UTC) if found.tzinfo else None
    return None


def link_lineages(namesakes: Iterable[Namesake]) -> list[Namesake]:
    """Return the namesakes, oldest first, with `parent` set. One with an unknown source, and what was restored from it,
    joins the lineage that had the name before, if there is exactly one."""
    found = sorted(namesakes, key=_creation_order)
    for orphan in [each for each in found if each.has_unknown_source]:
        prior = [
            it.origins for it in found if is_younger(orphan, it) and it.born_at - orphan.born_at <= SAME_RUN_WINDOW
        ]
        if prior and (origins := frozenset.intersection(*prior)):
            found = [replace(it, origins=it.origins | origins) if it.origins & orphan.origins else it for it in found]
    older: dict[str, Namesake] = {}
    for index, each in enumerate(found):
        if parents := [older[source] for source in sorted(each.sources) if source in older]:
            found[index] = replace(each, parent=parents[0])
        older |= dict.fromkeys(each.volumes, found[index])
    return found


def current_namesake(namesakes: Sequence[Namesake]) -> Namesake | None:
    """Return the namesake that has replaced all others, directly or through others. None if a person must choose."""
    for one in namesakes:
        if all(one is other or replaces(one, other) for other in namesakes):
            return one
    candidates = without_replaced(namesakes)
    if len(candidates) == 1 and _replaces_all_in_steps(candidates[0], namesakes):
        return candidates[0]
    return None


def _replaces_all_in_steps(current: Namesake, namesakes: Sequence[Namesake]) -> bool:
    """Return True if the name has passed from each other namesake to `current`, as in a series of restores."""
    remaining = [each for each in namesakes if each is not current]
    holders = [current]
    while holders:
        holder = holders.pop(0)
        replaced = [each for each in remaining if replaces(holder, each)]
        remaining = [each for each in remaining if each not in replaced]
        for each in replaced:
            # A copy whose backups have ended never had the name, so it passes nothing on.
            if are_related(holder, each) and (is_younger(holder, each) or share_pvc(holder, each)):
                holders.append(each)
    return not remaining


def without_replaced(namesakes: Sequence[Namesake]) -> list[Namesake]:
    """Return the namesakes that no other has replaced. To scale, compare only those of the same lineage or PVC."""
    groups: dict[object, list[Namesake]] = {}
    for each in namesakes:
        for shared in filter(None, (*each.origins, each.pvc)):
            groups.setdefault(shared, []).append(each)

    def is_replaced(one: Namesake) -> bool:
        for shared in (*one.origins, one.pvc):
            if any(other is not one and replaces(other, one) for other in groups.get(shared, ())):
                return True
        return False

    return [each for each in namesakes if not is_replaced(each)]


def are_related(one: Namesake, other: Namesake) -> bool:
    """Return True if restores connect the two. The same ID at two sites proves nothing: any site can write any ID."""
    return one.id != other.id and bool(one.origins & other.origins) and (one.is_restored or other.is_restored)


def share_pvc(one: Namesake, other: Namesake) -> bool:
    """Return True if both had the same PVC, which has one volume at a time."""
    return one.pvc is not None and (one.site, one.pvc) == (other.site, other.pvc)


def is_younger(one: Namesake, other: Namesake) -> bool:
    return _creation_order(one) > _creation_order(other)


def replaces(one: Namesake, other: Namesake) -> bool:
    """Return True if the name that both have means `one`. The module's docstring has the rules."""
    if not are_related(one, other):
        # Only a restore into the PVC shows that a user wants other data there. A new, empty volume never takes the name.
        return share_pvc(one, other) and one.is_restored and _had_pvc_at(one) > (other.bound_at or other.last_at)
    is_order_unknown = all(it.has_unknown_source and not it.bound_at for it in (one, other))
    if share_pvc(one, other) and not are_apart(one, other) and not is_order_unknown:
        # A rollback or its undo. The application writes to the volume that had the PVC last.
        return (_had_pvc_at(one), _creation_order(one)) > (_had_pvc_at(other), _creation_order(other))
    older, younger = sorted((one, other), key=_creation_order)
    first_copy = _first_copy_elsewhere(younger, older)
    common_state = older.state_at(first_copy.born_at)
    is_idle_since_failback = _is_failback(first_copy) and older.differs_from(common_state) is False
    if not _has_coexisted(older, first_copy) or is_idle_since_failback:
        # The older has no new data since the restore, so following the restore loses nothing.
        return one is younger and not _bypasses(younger, older)
    if are_apart(one, other):
        # Both places went on, as after a rehearsal. The one whose backups have ended may be the lost production site.
        return False
    if _has_changed(one, common_state) is False and _has_changed(other, common_state):
        # An idle copy must not take the name from the volume that was in use, even if that is gone.
        return False
    # A copy beside its original. The name passes only when the backups of the other have ended.
    max_lag = MAX_ORIGINAL_LAG if one is younger else MAX_COPY_LAG
    return one.last_at - other.last_at > max_lag


def _has_changed(namesake: Namesake, common_state: DataState | None) -> bool | None:
    """Compare with the common backup or, once that has expired, with the namesake's own oldest. None if unknown."""
    return namesake.differs_from(common_state or min(namesake.states, default=None))


def have_diverged(one: Namesake, other: Namesake) -> bool:
    """Return True if both descend from one volume, are in two places, and neither has replaced the other."""
    return are_related(one, other) and are_apart(one, other) and not replaces(one, other) and not replaces(other, one)


def are_apart(one: Namesake, other: Namesake) -> bool:
    """Return True if the sites, namespaces or projects are known to differ. A namespace cannot be compared with a
    project."""
    if one.site != other.site:
        return True
    are_comparable = not _owner_kinds(one).isdisjoint(_owner_kinds(other))
    return are_comparable and set(one.owners).isdisjoint(other.owners)


def _owner_kinds(namesake: Namesake) -> set[str]:
    return {owner.partition("=")[0] for owner in namesake.owners}


def _first_copy_elsewhere(younger: Namesake, older: Namesake) -> Namesake:
    """Return the ancestor of `younger`, or itself, whose restore took the data out of the place of `older`. Later
    restores elsewhere, such as a rollback, do not settle which of the two places has the right data."""
    path = takewhile(lambda it: are_apart(it, older) and is_younger(it, older), (younger, *younger.ancestors()))
    first_copy = younger
    for first_copy in path:
        if _is_failback(first_copy) and share_pvc(first_copy, older):
            break  # the user has brought the data back into this PVC, in a namespace that was created again
    return first_copy


def _is_failback(namesake: Namesake) -> bool:
    """Return True if this restore brought the data from another site back to the site of the original."""
    path = list(namesake.ancestors())
    return bool(path) and not path[-1].is_restored and path[-1].site == namesake.site != path[0].site


def _bypasses(younger: Namesake, older: Namesake) -> bool:
    """Return True if both were restored in different places, and the younger's data is not from the older's place.
    Within a site it must have stayed in its own place: a cluster that is rebuilt again may start from any backup."""
    if not older.is_restored or not are_apart(older, younger):
        return False
    if older.site != younger.site:
        return _bypasses_site(younger, older)
    for ancestor in younger.ancestors():
        if not are_apart(ancestor, older):
            return False  # the data has passed through the older's place
        if is_younger(older, ancestor):
            return not are_apart(ancestor, younger)
    return False


def _bypasses_site(younger: Namesake, older: Namesake) -> bool:
    earliest = younger
    for ancestor in younger.ancestors():
        if ancestor.site == older.site:
            return False  # the data has passed through the older's site
        if is_younger(older, ancestor):
            return True  # it comes from a volume that existed before the older
        earliest = ancestor
    # The source has no backups any more, but its ID shows whether it came before the older.
    predecessors = (older.sources | older.origins) - older.volumes
    return not earliest.sources.isdisjoint(predecessors)


def is_successor(one: Namesake, other: Namesake) -> bool:
    return is_younger(one, other) and replaces(one, other)


def _has_coexisted(older: Namesake, younger: Namesake) -> bool:
    if younger.restored_at is None:
        return younger.born_at - older.last_at <= SAME_RUN_WINDOW
    return older.last_at.replace(microsecond=0) > younger.born_at


def _had_pvc_at(namesake: Namesake) -> datetime:
    """Return the last time at which the volume is known to have had its PVC. The metadata of the CSI driver outlasts
    the binding, so it proves the binding only for the moment of a restore."""
    return namesake.bound_at or (namesake.born_at if namesake.is_restored else NEVER)


def _creation_order(namesake: Namesake) -> tuple[bool, datetime, datetime]:
    return namesake.is_restored, namesake.born_at, namesake.first_at
