"""Simulates one team and prints the events: `python -m tests.simulation.support.one_team SEED DAYS [EVENT ...]`.

With the names of events, only those happen, after DAYS days without events.
`python -m tests.simulation.support.one_team SEED tour` runs the events of fixed_sequence.py. The last line counts the situations and the invariants.
With `--current-views` at the end, the watches never lag, which shows whether a failure needs a stale view.
"""

import gc
import json
import sys
import tempfile
from pathlib import Path

from tests.simulation.support.assertion_counts import COUNTS, count_assertions
from tests.simulation.support.clock import ProcessClock

seed = int(sys.argv[1])
days = sys.argv[2]
events = [word for word in sys.argv[3:] if word != "--current-views"]
has_current_views = "--current-views" in sys.argv
gc.set_threshold(200_000)  # by default, the collector takes a tenth of the time
clock = ProcessClock(seed)
count_assertions()

from tests.simulation.support.cached_functions import remember_results  # noqa: E402
from tests.simulation.support.one_team.driver import OneTeamSimulation  # noqa: E402
from tests.simulation.support.one_team.fixed_sequence import STEPS, tour  # noqa: E402
from tests.simulation.support.watches import Staleness  # noqa: E402

remember_results()
with tempfile.TemporaryDirectory() as folder:
    life = OneTeamSimulation(clock, seed, Path(folder), None if has_current_views else Staleness(seed))
    try:
        if days == "tour":
            tour(life)
        elif events:
            life.play(int(days), events, STEPS)
        else:
            life.live(int(days))
    except AssertionError:
        print(life.site.command("get", "--problems").text)
        raise
    print(
        json.dumps(
            {
                **life.promises.seen,
                "ticks": life.site.reconciliations,
                "watches": life.site.staleness.seen,
                "invariants": COUNTS,
            }
        )
    )
