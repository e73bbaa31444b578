"""Plays the acts of the unruly team and a few other events, and checks the invariants while time passes."""

import logging
import random

from tests.simulation.invariants.three_teams import Invariants
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.three_teams import other_events, team_events
from tests.simulation.support.three_teams.records import Records
from tests.simulation.support.three_teams.site import (
    BACKUP,
    BANK,
    OBJECTIVE_SECONDS,
    PARENT,
    PERIOD_SECONDS,
    POLICY,
    RESTORE,
    UNRULY,
    ThreeTeams,
)
from tests.simulation.support.three_teams.unruly_team import FINALIZER, USUAL_REFERENCES, UnrulyTeam, name_of

CHECK_INTERVAL_SECONDS = HOUR


def time_passes(life):
    life.wait(life.rng.choice((1, MINUTE, 20 * MINUTE, 2 * HOUR)))


def the_operator_restarts(life):
    life.site.restart()


def the_watches_stall(life):
    """For the first minutes of the next event. Some then catch up, and the others start from a list."""
    watches = life.site.watches
    for plural in watches.connections:
        watches.stall(life.rng.uniform(0, 5 * MINUTE), plural, expires=life.rng.random() < 0.5)


def the_operator_is_away_for_a_week(life):
    """Not quite a week: the copies of the backups that were deleted last must stay, and the others may go."""
    life.stop_the_operator_for(7 * DAY - 2 * HOUR)


def the_administrator_deselects_the_team(life):
    """The team has a restore that never ends, so that its BackupBank stays."""
    team = life.team
    for backup in team.completed_backups()[-1:]:
        target = {"persistentVolumeClaim": {"name": team.new_name("never"), "mode": "Reserve"}}
        spec = {"source": {"backupRef": {"name": name_of(backup)}}, "target": target}
        spec["cloudCredentialsRef"] = USUAL_REFERENCES["cloudCredentialsRef"]
        team.create(RESTORE, "waiting", spec | {"onDelete": "Delete"})
    life.wait(2 * MINUTE)
    others = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [UNRULY]}
    life.site.edit(PARENT, "", namespaceSelector={"matchExpressions": [others]})
    life.site.run(MINUTE)
    since = life.site.clock.seconds
    team.delete_with_data(team.completed_backups())
    life.wait(10 * MINUTE)
    life.invariants.check_nothing_is_deleted(since)
    life.site.edit(PARENT, "", namespaceSelector={"matchExpressions": None})
    for restore in team.named(RESTORE, ["waiting"]):
        team.delete(restore)


def _takes_a_childs_name(raw):
    if raw["kind"] == BANK:
        parent = raw["spec"].get("clusterBank")
    else:
        parent = raw["metadata"].get("labels", {}).get("cinderbank.io/cluster-bank")
    return name_of(raw) in ("cluster", "offsite") and parent != name_of(raw)


def the_team_rests(life):
    """It withdraws what blocks the default policy, which the status reports. Its own policies stay as they are."""
    team = life.team
    for raw in [*team.objects(BACKUP, RESTORE, POLICY, BANK), *team.pvcs()]:
        if FINALIZER in (finalizers := raw["metadata"].get("finalizers", ())):
            team.patch(raw, metadata={"finalizers": [each for each in finalizers if each != FINALIZER]})
    for raw in team.objects(BANK, POLICY):
        if _takes_a_childs_name(raw):
            team.delete(raw)
    for raw in team.imitations_of_later_runs():
        team.delete(raw)
    life.wait(team_events.TOO_LONG_SECONDS)
    life.invariants.check_floor()


OTHER_EVENTS = (
    time_passes,
    the_operator_restarts,
    the_watches_stall,
    the_operator_is_away_for_a_week,
    the_administrator_deselects_the_team,
    the_team_rests,
)
EVENTS = {each.__name__: each for each in (*team_events.ACTS, *other_events.MISHAPS, *OTHER_EVENTS)}
TOUR = (
    team_events.deletes_copies,
    team_events.passes_off_another_pvc,
    the_watches_stall,
    the_administrator_deselects_the_team,
    other_events.backups_are_requested_at_random_times,
    other_events.a_pvc_is_enlarged,
    the_operator_is_away_for_a_week,
    other_events.a_drill_meets_a_flipped_bit_that_all_backups_need,
    other_events.another_team_gets_the_name_of_a_namespace,
    the_team_rests,
)
"""It must evaluate every invariant."""


class ThreeTeamsSimulation(logging.Handler):
    def __init__(self, clock, seed, folder):
        super().__init__(logging.ERROR)
        logging.getLogger().addHandler(self)
        self.bugs = []
        self.rng = random.Random(seed)
        self.site = ThreeTeams(clock, folder, seed)
        self.records = Records(self.site)
        self.invariants = Invariants(self.site, self.records)
        self.team = UnrulyTeam(self.site, random.Random(f"team {seed}"))
        self.site.populate()

    def emit(self, record):
        self.bugs.append(self.format(record))

    def draw(self, count):
        """As from a deck of cards. The acts that have the most variants are in it several times."""
        deck = [
            *EVENTS.values(),
            *[team_events.imitates_children, team_events.writes_a_policy, the_operator_restarts] * 2,
        ]
        events = []
        while len(events) < count:
            events += self.rng.sample(deck, len(deck))
        with_pauses = []
        for event in events[:count]:
            with_pauses += [event, time_passes]
        return [*with_pauses, the_team_rests]

    def play(self, events):
        for event in events:
            self._ensure_a_bound_pvc()
            print(f"{self.site.clock.now():%F %R} {event.__name__.replace('_', ' ')}", flush=True)
            if event in team_events.ACTS:
                event(self.team, self.wait)
            else:
                event(self)
            self.wait(1)

    def wait(self, seconds):
        """Checks at intervals, and also at the moment when another team would miss the objective."""
        clock = self.site.clock
        end = clock.seconds + seconds
        while clock.seconds < end:
            self.site.adjust_quota()
            check_at = min(end, clock.seconds + CHECK_INTERVAL_SECONDS, self.invariants.next_deadline() + 1)
            self.site.run(check_at - clock.seconds - 1, may_doze=True)
            self.site.run(1)  # the polls that were thinned out catch up
            assert not self.bugs, f"bug: {self.bugs[0]}"
            self.invariants.check()

    def stop_the_operator_for(self, seconds):
        self.site.clock.advance(seconds)
        self.site.restart()
        self.site.run(OBJECTIVE_SECONDS - PERIOD_SECONDS, may_doze=True)  # the delay that the objective allows a run

    def _ensure_a_bound_pvc(self):
        if not self.team.volumes():
            self.site.add_pvc(UNRULY, self.team.new_name("pvc"), "empty")
