"""Runs scenarios: `PYTHONHASHSEED=0 python -m tests.simulation.support.scenario_runner MODULE.TEST ...`.

Without arguments it reads these names from standard input. It answers each with a line of JSON; what scenarios print goes to
standard error. Each scenario runs in a fork of the site that its module's `prepare(clock, folder)` returns, so the imports
and that site are paid for once.
"""

import gc
import json
import os
import sys
import tempfile
from functools import partial
from importlib import import_module
from pathlib import Path

from tests.simulation.support.clock import ProcessClock
from tests.simulation.support.forks import in_fork

gc.disable()  # each fork is short-lived
clock = ProcessClock(1)

from tests.simulation.support.cached_functions import remember_results  # noqa: E402
from tests.simulation.support.one_team import driver  # noqa: E402, F401  (all forks share its imports)


def next_name():
    """Reads no further than its line: the next one may be for another fork."""
    return input_lines.readline().decode().strip()


def run_module(names):
    """Runs scenarios as long as they are of one module. Returns the names that are left."""
    module_name = names[0].partition(".")[0]
    module = import_module(f"tests.simulation.scenarios.{module_name}")
    remember_results()
    with tempfile.TemporaryDirectory() as folder:
        prepared = module.prepare(clock, Path(folder))
        while names[0].startswith(f"{module_name}."):
            try:
                in_fork(partial(getattr(module, names[0].partition(".")[2]), prepared))
                failure = None
            except AssertionError as error:
                failure = str(error)
            print(json.dumps({"scenario": names[0], "failure": failure}), file=answers, flush=True)
            names = names[1:] or [next_name()]
    return names


with open(os.dup(1), "w") as answers, open(0, "rb", buffering=0) as input_lines:
    os.dup2(2, 1)
    waiting = [*sys.argv[1:], ""] if sys.argv[1:] else [next_name()]
    while waiting[0]:
        waiting = in_fork(partial(run_module, waiting))
