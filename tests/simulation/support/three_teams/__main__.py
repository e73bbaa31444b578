"""Runs one simulation and prints its events: `python -m tests.simulation.support.three_teams SEED COUNT|tour|EVENT...`.

COUNT is a number of random events. `tour` is a fixed sequence, and so are the names of functions of team_events.py,
other_events.py and driver.py.
The last line counts how often each invariant was evaluated.
"""

import gc
import json
import sys
import tempfile
from pathlib import Path

from tests.simulation.support.assertion_counts import COUNTS, count_assertions
from tests.simulation.support.clock import ProcessClock

seed = int(sys.argv[1])
words = sys.argv[2:]
gc.set_threshold(200_000)  # by default, the collector takes a tenth of the time
clock = ProcessClock(seed)
count_assertions()

from tests.simulation.support.cached_functions import remember_results  # noqa: E402
from tests.simulation.support.three_teams.driver import EVENTS, TOUR, ThreeTeamsSimulation  # noqa: E402

remember_results()
with tempfile.TemporaryDirectory() as folder:
    life = ThreeTeamsSimulation(clock, seed, Path(folder))
    if words == ["tour"]:
        events = TOUR
    elif words[0].isdecimal():
        events = life.draw(int(words[0]))
    else:
        events = [EVENTS[name] for name in words]
    try:
        life.play(events)
    except AssertionError:
        print(life.site.command("get", "-A").text)
        raise
    print(json.dumps({"ticks": life.site.reconciliations, "watches": life.site.staleness.seen, "invariants": COUNTS}))
