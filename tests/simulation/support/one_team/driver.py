"""Draws the events of one life, and checks the promises after each."""

import logging
import random
from functools import partial
from itertools import cycle

from tests.simulation.invariants.one_team import Promises
from tests.simulation.invariants.restores import RestoreInvariants
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.one_team.disasters import DISASTERS
from tests.simulation.support.one_team.events import ACTS, TROUBLES, no_pod_starts, the_cluster_is_copied
from tests.simulation.support.one_team.stale_watch_events import STALE_EVENTS
from tests.simulation.support.site import SimulatedSite
from tests.simulation.support.team import Team

NOTICE_SECONDS = 16 * MINUTE
"""How long a status may lag: the interval of the catalogue, and that of the validation of a bank."""
DAYS_PER_DISASTER = 5
LONG_DAYS = 14
REQUIRED_ACTS = ("fail_over_and_back", "fail_over_to_a_standby", "undo_a_rollback", "rebuild_with_reserved_volumes")
"""They need a healthy site, so the draw may never reach them. A simulation of LONG_DAYS or more then ends with them."""


class OneTeamSimulation(logging.Handler):
    def __init__(self, clock, seed, folder, staleness=None):
        super().__init__(logging.ERROR)
        logging.getLogger().addHandler(self)
        self.bugs = []
        self.rng = random.Random(seed)
        # With their own numbers, so that a change of the operator seldom changes the events of a seed.
        self.site = SimulatedSite(clock, random.Random(f"ids {seed}"), folder, staleness=staleness)
        self.team = Team(self.site, random.Random(f"team {seed}"))
        self.troubles = {}
        self.promises = Promises(self.team, self.troubles)
        self.site.invariants = RestoreInvariants(self.team, self.promises.seen)
        self.kube, self.cloud = self.site.kube, self.site.cloud
        self.decks = {ACTS: [], TROUBLES: []}
        self.drawn = set()
        self.disaster_rng = random.Random(f"disasters {seed}")
        self.disasters = cycle(self.disaster_rng.sample(DISASTERS, len(DISASTERS)))
        self.stale_events = cycle(random.Random(f"stale {seed}").sample(STALE_EVENTS, len(STALE_EVENTS)))
        self.next_disaster_day = self.skipped_seconds = 0

    def emit(self, record):
        self.bugs.append(self.format(record))

    def any_disk(self):
        return self.rng.choice([*self.team.disks.values()])

    def succeeds(self, *words):
        done = self.site.command(*words)
        assert done.code == 0, f"command: {done.text}"
        return done

    def is_calm(self):
        return not self.troubles and not self.promises.unfinished()

    def days_lived(self):
        return (self.site.clock.seconds - self.skipped_seconds) / DAY

    def skip(self, seconds):
        """Stops the operator for this time, which does not count towards the length of the simulation."""
        self.site.clock.advance(seconds)
        self.skipped_seconds += seconds
        self.promises.can_clean_since = self.site.clock.now()
        self.site.restart()

    def play(self, days, names, steps=()):
        """Runs only these events or `steps`, after some days without events. A trouble begins, and goes on."""
        events = {each.__name__: each for each in (*ACTS, *DISASTERS, *STALE_EVENTS, *steps)}
        events |= {each.__name__: partial(OneTeamSimulation.begin, trouble=each) for each in TROUBLES}
        for _ in range(days):
            self.day(acts=0)
        for name in names:
            assert events[name](self) is not False, f"{name} is not possible now"
            self.check(name.replace("_", " "))

    def live(self, days):
        while self.days_lived() < days:
            self._some_days(days, acts=3)
            if not self.promises.copies:  # also a short life has a second cluster
                self.begin(the_cluster_is_copied)
                self.check("the cluster is copied")
            for _ in range(self.rng.choice((1, 1, 2))):
                self._draw(TROUBLES, self.begin)
            self._some_days(days, acts=1)
            self.recover()
            while self.next_disaster_day < min(self.days_lived(), days):
                self.next_disaster_day += DAYS_PER_DISASTER
                self.team.reset_quota()
                self.play(0, [next(self.stale_events).__name__, next(self.disasters).__name__])
        if days >= LONG_DAYS:
            self.play(0, [name for name in REQUIRED_ACTS if name not in self.drawn])
            if "waits" not in self.promises.seen:  # few troubles make a run wait, so the draw may miss them all
                self.begin(no_pod_starts)
                self.day(acts=0)
                self.recover()

    def end_troubles(self):
        self._tell("all troubles end")
        while self.troubles:
            next(self.troubles.popitem()[1], None)

    def recover(self):
        self.end_troubles()
        self.day(acts=0)
        self.promises.all_is_well()
        self.team.forget_other_clusters()

    def _some_days(self, last, acts):
        for _ in range(self.rng.randint(1, 3)):
            self.day(acts)
            if self.days_lived() >= last:
                return

    def day(self, acts):
        """Lasts until the next morning."""
        for _ in range(acts):
            self._draw(ACTS, lambda act: act(self))
        for disk in self.team.disks.values():
            if self.rng.random() < 0.8:
                self.team.write(disk)
        morning = 18 * HOUR + self.rng.uniform(0, 3 * HOUR)  # a life begins at noon
        self.site.run((morning - self.site.clock.seconds - 8 * HOUR) % DAY + 8 * HOUR, may_doze=True)
        self.check("a night")

    def _draw(self, events, do):
        """As from a deck of cards, so that even a short life has every event."""
        deck = self.decks[events]
        deck += self.rng.sample(events, len(events)) if len(deck) < len(events) else []
        event = next(each for each in deck if do(each) is not False)
        deck.remove(event)
        self.drawn.add(event.__name__)
        self.check(event.__name__.replace("_", " "))

    def begin(self, trouble):
        return trouble not in self.troubles and next(self.troubles.setdefault(trouble, trouble(self)))

    def check(self, event):
        self._tell(event)
        self.site.run(NOTICE_SECONDS)
        assert not self.bugs, f"bug: {self.bugs[0]}"
        self.promises.check()

    def _tell(self, event):
        print(f"{self.site.clock.now():%F %R} {event}", flush=True)
