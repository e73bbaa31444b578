"""Draws the events of one life, and checks the promises after each."""

import logging
import random

from tests.life.clock import DAY, HOUR, MINUTE
from tests.life.events import ACTS, TROUBLES, the_cluster_is_copied
from tests.life.promises import Promises
from tests.life.site import Site
from tests.life.team import Team

NOTICE_SECONDS = 16 * MINUTE
"""How long a status may lag: the interval of the catalogue, and that of the validation of a bank."""


class Life(logging.Handler):
    def __init__(self, clock, seed, folder):
        super().__init__(logging.ERROR)
        logging.getLogger().addHandler(self)
        self.bugs = []
        self.rng = random.Random(seed)
        # With their own numbers, so that a change of the operator seldom changes the events of a seed.
        self.site = Site(clock, random.Random(f"ids {seed}"), folder)
        self.team = Team(self.site, random.Random(f"team {seed}"))
        self.promises = Promises(self.team)
        self.kube, self.cloud = self.site.kube, self.site.cloud
        self.troubles = {}
        self.decks = {ACTS: [], TROUBLES: []}

    def emit(self, record):
        self.bugs.append(self.format(record))

    def any_disk(self):
        return self.rng.choice([*self.team.disks.values()])

    def is_calm(self):
        return not self.troubles and not self.promises.unfinished()

    def live(self, days):
        while self.site.clock.seconds < days * DAY:
            self._some_days(days, acts=3)
            if not self.promises.copies:  # also a short life has a second cluster
                self._begin(the_cluster_is_copied)
                self.check("the cluster is copied")
            for _ in range(self.rng.choice((1, 1, 2))):
                self._draw(TROUBLES, self._begin)
            self._some_days(days, acts=1)
            self._tell("all troubles end")
            while self.troubles:
                next(self.troubles.popitem()[1], None)
            self.day(acts=0)
            self.promises.all_is_well()
            self.team.forget_other_clusters()

    def _some_days(self, last, acts):
        for _ in range(self.rng.randint(1, 3)):
            self.day(acts)
            if self.site.clock.seconds >= last * DAY:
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
        self.check(event.__name__.replace("_", " "))

    def _begin(self, trouble):
        return trouble not in self.troubles and next(self.troubles.setdefault(trouble, trouble(self)))

    def check(self, event):
        self._tell(event)
        self.site.run(NOTICE_SECONDS)
        assert not self.bugs, f"bug: {self.bugs[0]}"
        self.promises.check()

    def _tell(self, event):
        print(f"{self.site.clock.now():%F %R} {event}", flush=True)
