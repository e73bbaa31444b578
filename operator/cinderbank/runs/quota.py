"""Calculates whether backups and restores fit into the quotas of a Cinder project. Pure functions.

Cinder counts what exists. What the runs that have begun will still create is *reserved*:

| run | reserved |
|---|---|
| a backup | its snapshot and its temporary volume |
| the members of sets | each snapshot, and for all of them one volume of the largest size, at which they take turns |
| a backup from Ceph, also in a set | only its snapshot |
| a restore or a drill | its volume |

A run begins only if it fits beside that. So one run can always end, which makes room for the next.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum, auto

from cinderbank.facts import QuotaLeft

PER_VOLUME = "per_volume_gigabytes"
UNKNOWN = QuotaLeft(None, None)
SHARED_READING = timedelta(seconds=30)
"""For how long one reading of the quota serves all runs that it is too small for."""

Amounts = Counter[str]
"""By Cinder's names of the quotas."""


class Part(Enum):
    """The state of a run's snapshot, or of its volume."""

    NONE = auto()
    """The run will not create it."""
    LATER = auto()
    """A volume that has to wait for its turn."""
    WANTED = auto()
    """It may be created at any moment."""
    HELD = auto()
    """It exists, so Cinder counts it."""
    LEAVING = auto()
    """It may be gone at any moment."""


@dataclass(frozen=True, slots=True)
class Need:
    """What one run takes of the quotas of one project. By default it is a backup that has not begun."""

    size_gib: int
    volume_type: str = ""
    """Name or id. Empty for the default type."""
    snapshot: Part = Part.WANTED
    volume: Part = Part.WANTED
    stays: bool = False
    """True for the volume of a restore, which is not given back."""

    def with_volume(self, state: Part) -> Need:
        """The need with its volume in this state, unless it needs none."""
        return self if self.volume is Part.NONE else replace(self, volume=state)


@dataclass(frozen=True, slots=True)
class Shortage:
    quotas: frozenset[str]
    """The names of the quotas that are too small."""
    message: str
    passes: bool
    """True if it ends when the runs that have begun end. Otherwise a person has to act."""


@dataclass(frozen=True, slots=True)
class Standing:
    """A run in one project, as its memory shows it. A volume that it wants is LATER unless it needs no grant."""

    need: Need
    has_begun: bool = False
    has_error: bool = False
    is_stuck: bool = False
    """True if nobody should count on its end. Nothing is reserved for it meanwhile."""
    is_queued: bool = False
    backup_id: str = ""
    leads: tuple[str, ...] = ()
    """The backup ids of the set that has begun with it."""


@dataclass(frozen=True, slots=True)
class Question:
    """A run asks for what it still needs."""

    project: str
    standing: Standing
    now: datetime
    read: Callable[[], QuotaLeft | None]
    members: Sequence[Need] = ()
    """Set if it asks for the set that it `leads`."""
    may_try: bool = False
    was_too_small: bool = False

    @property
    def asked(self) -> Sequence[Need]:
        return self.members or [self.standing.need.with_volume(Part.WANTED)]


@dataclass(frozen=True, slots=True)
class Behind(Shortage):
    """An earlier run waits for the same quota. This one is woken when it is the first."""


def ask_alone(question: Question) -> Shortage | None:
    """The answer for a run that knows of no other."""
    return shortage(question.read(), question.asked, may_try=question.may_try and not question.standing.has_begun)


def limited(quota: QuotaLeft) -> dict[str, int]:
    """What is left of each quota that has a limit and is used up by creating things."""
    totals = {"volumes": quota.volumes, "snapshots": quota.snapshots, "gigabytes": quota.gib}
    return {**{name: left for name, left in totals.items() if left is not None}, **quota.of_types}


def reserved(needs: Sequence[Need], quota: QuotaLeft = UNKNOWN) -> Amounts:
    """What must be free for all these runs to end."""
    largest = Amounts()
    for need in {each for each in needs if each.volume is Part.LATER}:
        largest |= _total([need], quota, Part.LATER)
    return _total(needs, quota, Part.WANTED) + largest


def shortage(
    quota: QuotaLeft | None,
    asked: Sequence[Need],
    running: Sequence[Need] = (),
    *,
    may_try: bool = False,
    was_too_small: bool = False,
) -> Shortage | None:
    """Why `asked` does not fit beside `running`. None if it fits, or if the quota is unknown.

    `running` MUST be from before the quota was read, so that what is created meanwhile counts at least once.

    With `may_try`, a run that is alone also fits if it would with no_snapshot_gb_quota, as long as it is unknown whether
    the cloud has that option. In doubt a shortage passes, unless it `was_too_small`: so the answer does not alternate.
    """
    if quota is None:
        return None
    largest_gib = max((each.size_gib for each in asked if each.volume is not Part.NONE), default=0)
    if quota.per_volume_gib is not None and largest_gib > quota.per_volume_gib:
        message = f"quota {PER_VOLUME} allows {quota.per_volume_gib} GiB, and a volume of {largest_gib} GiB is needed"
        return Shortage(frozenset({PER_VOLUME}), message, passes=False)
    left, own, of_all = limited(quota), reserved(asked, quota), reserved([*asked, *running], quota)
    short = [name for name in left if own[name] and of_all[name] > left[name]]
    if not short:
        return None
    parts = (Part.HELD,) if was_too_small else (Part.WANTED, Part.HELD, Part.LEAVING)
    change = _total((each for each in running if not each.stays), quota, *parts)
    change.subtract(_total((each for each in running if each.stays), quota, Part.WANTED))
    at_best = {name: max(0, left[name] + change[name]) for name in short}
    is_open = may_try and quota.snapshots_take_gib is None
    least = reserved(asked, replace(quota, snapshots_take_gib=False)) if is_open else own
    if too_small := [name for name in short if least[name] > at_best[name]]:
        return Shortage(frozenset(too_small), _figures(too_small, own, at_best), passes=False)
    if all(each.stays for each in running):
        return None  # only `may_try` leads here
    free = {name: max(0, left[name] - of_all[name] + own[name]) for name in short}
    message = f"waiting for other backups or restores of the project to finish: {_figures(short, own, free)}"
    return Shortage(frozenset(short), message, passes=True)


def _total(needs: Iterable[Need], quota: QuotaLeft, *parts: Part) -> Amounts:
    """What the snapshots and volumes that are in one of these states take together."""
    total = Amounts()
    for need in needs:
        snapshots, volumes = int(need.snapshot in parts), int(need.volume in parts)
        gib = need.size_gib * (volumes if quota.snapshots_take_gib is False else volumes + snapshots)
        volume_type = quota.type_names.get(need.volume_type, need.volume_type)
        for name, amount in (("volumes", volumes), ("snapshots", snapshots), ("gigabytes", gib)):
            if amount:
                total[name] += amount
                total[f"{name}_{volume_type}"] += amount
    return total


def _figures(names: Sequence[str], needed: Amounts, free: Mapping[str, int]) -> str:
    return "; ".join(f"quota {name} has {free[name]} free of the {needed[name]} needed" for name in names)
