"""Calculates whether backups and restores fit into the quotas of a Cinder project. Pure functions.

Cinder counts what exists. What the runs that have begun will still create is *reserved*:

| run | reserved |
|---|---|
| a backup | its snapshot and its temporary volume |
| the members of sets | each snapshot, and for all of them one volume of the largest size, whose quota they use one at a time |
| a backup from Ceph, also in a set | only its snapshot |
| a restore or a drill | its volume, and the snapshot that a delta restore starts from |

A run begins only if it fits on top of the reservations. So one run can always end and free quota for the next. The
extension of a backup's temporary volume is optional, and gets only what nobody has reserved.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum, auto

from cinderbank.facts import FreeQuota

PER_VOLUME = "per_volume_gigabytes"
UNKNOWN_QUOTA = FreeQuota(None, None)
QUOTA_CACHE_TTL = timedelta(seconds=30)
"""How long the runs for which the quota is too small share one reading of it."""

Amounts = Counter[str]
"""Amounts by Cinder's quota name."""


class Allocation(Enum):
    """The state of a run's snapshot, or of its volume."""

    NONE = auto()
    """The run will not create it."""
    LATER = auto()
    """A volume that may be created only after its quota is granted."""
    WANTED = auto()
    """It may be created at any moment."""
    HELD = auto()
    """It exists, so Cinder counts it."""
    LEAVING = auto()
    """It may be gone at any moment."""


@dataclass(frozen=True, slots=True)
class QuotaNeed:
    """The quota that one run uses in one project. The defaults describe a backup that has not begun."""

    size_gib: int
    volume_type: str = ""
    """Name or id. Empty for the default type."""
    snapshot: Allocation = Allocation.WANTED
    volume: Allocation = Allocation.WANTED
    stays: bool = False
    """True for the volume of a restore, which keeps using quota after the run. A snapshot never stays."""
    extension_gib: int = 0
    """By how much a backup extends its temporary volume."""
    extension: Allocation = Allocation.NONE

    @property
    def temporary_part(self) -> QuotaNeed:
        """What the run gives back when it has cleaned up."""
        return self.with_volume(Allocation.NONE) if self.stays else self

    def with_volume(self, state: Allocation) -> QuotaNeed:
        return self if self.volume is Allocation.NONE else replace(self, volume=state)


@dataclass(frozen=True, slots=True)
class Shortage:
    quotas: frozenset[str]
    """The names of the quotas that are too small."""
    message: str
    passes: bool
    """True if the shortage is temporary: it ends with the active runs. Otherwise a person has to act."""


@dataclass(frozen=True, slots=True)
class QuotaState:
    """A run's quota use in one project, from its persisted state. A future volume that needs a grant is `LATER`."""

    need: QuotaNeed
    has_begun: bool = False
    has_error: bool = False
    is_stuck: bool = False
    """True if the run cannot be expected to end. Nothing is reserved for it meanwhile."""
    is_queued: bool = False
    backup_id: str = ""
    leads: tuple[str, ...] = ()
    """The backup IDs of the set that this run leads, while its snapshots are reserved."""
    has_yielded: bool = False
    """True if its set has given up a reservation, and has not begun since."""


@dataclass(frozen=True, slots=True)
class QuotaRequest:
    project: str
    quota_state: QuotaState
    now: datetime
    read: Callable[[], FreeQuota | None]
    members: Sequence[QuotaNeed] = ()
    """The needs of all members, if the run requests quota for the set that it leads."""
    may_try: bool = False
    was_too_small: bool = False
    is_optional: bool = False
    """True if the run asks only for what is `WANTED`, and does without it instead of waiting."""

    @property
    def asked(self) -> Sequence[QuotaNeed]:
        if self.is_optional:
            return [self.quota_state.need]
        return self.members or [self.quota_state.need.with_volume(Allocation.WANTED)]


@dataclass(frozen=True, slots=True)
class QueuedShortage(Shortage):
    """An earlier run waits for the same quota. This run is woken when it reaches the head of the queue."""


def check_quota_alone(question: QuotaRequest) -> Shortage | None:
    """Return the shortage for a quota request, or None, without regard to other runs."""
    return find_shortage(
        question.read(), question.asked, may_try=question.may_try and not question.quota_state.has_begun
    )


def free_amounts(quota: FreeQuota) -> dict[str, int]:
    """Return the free amount of each quota that has a limit and that new resources use up."""
    totals = {"volumes": quota.volumes, "snapshots": quota.snapshots, "gigabytes": quota.gib}
    return {**{name: free for name, free in totals.items() if free is not None}, **quota.of_types}


def needed_amounts(needs: Sequence[QuotaNeed], quota: FreeQuota = UNKNOWN_QUOTA) -> Amounts:
    """Return how much of each quota must be free for all these runs to finish."""
    largest = Amounts()
    for need in {each for each in needs if each.volume is Allocation.LATER}:
        largest |= _sum_amounts([need], quota, Allocation.LATER)
    return _sum_amounts(needs, quota, Allocation.WANTED) + largest


def held_amounts(needs: Sequence[QuotaNeed], quota: FreeQuota) -> Amounts:
    """Return how much of each quota these runs use or have reserved."""
    return needed_amounts(needs, quota) + _sum_amounts(needs, quota, Allocation.HELD, Allocation.LEAVING)


def find_shortage(
    quota: FreeQuota | None,
    asked: Sequence[QuotaNeed],
    running: Sequence[QuotaNeed] = (),
    *,
    may_try: bool = False,
    was_too_small: bool = False,
) -> Shortage | None:
    """Return why the requested needs (`asked`) do not fit in addition to `running`, or None. An unknown quota fits.

    `running` must be from before the quota was read, so that what is created meanwhile counts at least once. With
    `may_try`, a sole run also fits if it would with no_snapshot_gb_quota, while it is unknown whether the cloud has
    that option. In doubt a shortage is temporary, unless the quota `was_too_small`, so that the result does not flap.
    """
    if quota is None:
        return None
    largest_gib = max(
        (each.size_gib + each.extension_gib for each in asked if each.volume is not Allocation.NONE), default=0
    )
    if quota.per_volume_gib is not None and largest_gib > quota.per_volume_gib:
        message = f"quota {PER_VOLUME} allows {quota.per_volume_gib} GiB, and a volume of {largest_gib} GiB is needed"
        return Shortage(frozenset({PER_VOLUME}), message, passes=False)
    remaining, own, total = free_amounts(quota), needed_amounts(asked, quota), needed_amounts([*asked, *running], quota)
    short = [name for name in remaining if own[name] and total[name] > remaining[name]]
    if not short:
        return None
    states = (Allocation.HELD,) if was_too_small else (Allocation.WANTED, Allocation.HELD, Allocation.LEAVING)
    temporary = [each.temporary_part for each in running]
    lasting = [replace(each, snapshot=Allocation.NONE) for each in running if each.stays]
    change = _sum_amounts(temporary, quota, *states)
    change.subtract(_sum_amounts(lasting, quota, Allocation.WANTED))
    at_best = {name: max(0, remaining[name] + change[name]) for name in short}
    is_optimistic = may_try and quota.snapshots_take_gib is None
    minimum = needed_amounts(asked, replace(quota, snapshots_take_gib=False)) if is_optimistic else own
    if too_small := [name for name in short if minimum[name] > at_best[name]]:
        return Shortage(frozenset(too_small), _format_shortage(too_small, own, at_best), passes=False)
    if all(each.stays and each.snapshot is Allocation.NONE for each in running):
        return None  # only `may_try` leads here
    free = {name: max(0, remaining[name] - total[name] + own[name]) for name in short}
    message = f"waiting for other backups or restores of the project to finish: {_format_shortage(short, own, free)}"
    return Shortage(frozenset(short), message, passes=True)


def _sum_amounts(needs: Iterable[QuotaNeed], quota: FreeQuota, *states: Allocation) -> Amounts:
    total = Amounts()
    for need in needs:
        snapshots, volumes = int(need.snapshot in states), int(need.volume in states)
        gib = need.size_gib * (volumes if quota.snapshots_take_gib is False else volumes + snapshots)
        if need.extension in states:
            gib += need.extension_gib
        volume_type = quota.type_names.get(need.volume_type, need.volume_type)
        for name, amount in (("volumes", volumes), ("snapshots", snapshots), ("gigabytes", gib)):
            if amount:
                total[name] += amount
                total[f"{name}_{volume_type}"] += amount
    return total


def _format_shortage(names: Sequence[str], needed: Amounts, free: Mapping[str, int]) -> str:
    return "; ".join(f"quota {name} has {free[name]} free of the {needed[name]} needed" for name in names)
