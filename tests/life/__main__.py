"""Lives one life and prints its events: `python -m tests.life SEED DAYS [EVENT ...]`.

With the names of acts or disasters, only those happen, after DAYS days without events. The last line counts the promises.
"""

import gc
import json
import sys
import tempfile
from pathlib import Path

from tests.life.clock import ProcessClock

seed, days = map(int, sys.argv[1:3])
gc.set_threshold(200_000)  # by default, the collector takes a tenth of the time
clock = ProcessClock(seed)

from tests.life.life import Life  # noqa: E402
from tests.life.memo import remember_results  # noqa: E402

remember_results()
with tempfile.TemporaryDirectory() as folder:
    life = Life(clock, seed, Path(folder))
    try:
        if events := sys.argv[3:]:
            life.play(days, events)
        else:
            life.live(days)
    except AssertionError:
        print(life.site.command("get", "--problems").text)
        raise
    print(json.dumps({**life.promises.seen, "ticks": life.site.ticks}))
