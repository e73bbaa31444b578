"""The order in which waiting runs get quota. It uses no clock, and `Reservations` calls it under its lock.

1. Runs that have begun come first, because they free quota. Restores are next, and then all others.
2. Within each of these groups, a run that was overtaken `MAX_OVERTAKES` times comes first.
3. Then comes the team that holds the smallest share of the quota. Teams with equal shares alternate.
4. Within a team, the oldest run comes first.

Without a ClusterBackupBank all runs belong to one team, so only the first and the last rule apply.
"""

import itertools
import math
from collections.abc import Collection, Hashable, Mapping, Sequence
from dataclasses import dataclass

from cinderbank.facts import FreeQuota
from cinderbank.runs.quota import Amounts, QuotaNeed, free_amounts, held_amounts

MAX_OVERTAKES = 8
"""Without a limit, a team with one long transfer would wait for as long as other teams start short ones."""


@dataclass(frozen=True, slots=True)
class Candidate[K: Hashable]:
    """A run that waits for quota, or requests it now."""

    key: K
    team: str
    group: tuple[bool, bool]
    """Sorts the runs by rule 1."""
    age: tuple[str, int]


@dataclass(slots=True)
class _Ticket:
    """A run gets its ticket when it becomes the first of its team. So a backlog does not give a team earlier tickets."""

    number: int
    overtakes: int = 0


class QuotaOrder[K: Hashable]:
    """Sorts the waiting runs of one project, and remembers their tickets."""

    def __init__(self) -> None:
        self._tickets: dict[K, _Ticket] = {}
        self._numbers = itertools.count()

    def sort(self, candidates: Sequence[Candidate[K]], shares: Mapping[str, float]) -> list[K]:
        """Return the candidates in order. `shares` has the share of each team that holds something."""
        by_age = sorted(candidates, key=lambda each: each.age)
        tickets = self._current_tickets(by_age)

        def rank(candidate: Candidate[K]) -> tuple[tuple[bool, bool], float, float]:
            ticket = tickets.get(candidate.key)
            share = shares.get(candidate.team, 0.0)
            if ticket is None:
                return candidate.group, share, math.inf
            if ticket.overtakes >= MAX_OVERTAKES:
                return candidate.group, -math.inf, ticket.number
            return candidate.group, share, ticket.number

        return [each.key for each in sorted(by_age, key=rank)]

    def record_grant(self, key: K, rivals: Collection[K]) -> None:
        """Take back the ticket of a run that got its quota. It has overtaken those of its `rivals` whose ticket is earlier."""
        own = self._tickets.pop(key, None)
        for rival, ticket in self._tickets.items():
            if rival in rivals and (own is None or ticket.number < own.number):
                ticket.overtakes += 1

    def _current_tickets(self, by_age: Sequence[Candidate[K]]) -> dict[K, _Ticket]:
        """Return the ticket of the first run of each team in each group. Forget the runs that wait no more."""
        self._tickets = {each.key: self._tickets[each.key] for each in by_age if each.key in self._tickets}
        firsts: dict[tuple[str, tuple[bool, bool]], K] = {}
        for each in by_age:
            firsts.setdefault((each.team, each.group), each.key)
        for key in firsts.values():
            if key not in self._tickets:
                self._tickets[key] = _Ticket(next(self._numbers))
        return {key: self._tickets[key] for key in firsts.values()}


def team_shares(needs: Mapping[str, Sequence[QuotaNeed]], quota: FreeQuota) -> dict[str, float]:
    """Return the share that each team's runs hold of what is available to all runs. The quota of which a team has the
    largest share counts, so that gigabytes decide where they are scarce, and the number of volumes elsewhere."""
    held = {team: held_amounts(each, quota) for team, each in needs.items()}
    total = sum(held.values(), Amounts())
    available = {name: max(0, free) + total[name] for name, free in free_amounts(quota).items() if total[name]}
    return {team: _largest_share(amounts, available) for team, amounts in held.items()}


def _largest_share(held: Amounts, available: Mapping[str, int]) -> float:
    return max((held[name] / amount for name, amount in available.items()), default=0.0)
