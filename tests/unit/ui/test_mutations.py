"""Tests what the page can change. The scenes of tests/ui/mutation_scenarios.py need a process of their own, whose time is simulated."""

import json
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from cinderbank.ui.plans import Plans
from tests.environment.paths import CLONE
from tests.simulation.support.processes import environment


def test_each_mutation_has_its_guards_and_its_effect() -> None:
    command = [sys.executable, "-m", "tests.ui.mutation_scenarios"]
    done = subprocess.run(command, cwd=CLONE, env=environment(), capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout.splitlines()[-1])
    assert set(results.values()) == {"ok"}, "\n".join(f"{name}: {result}" for name, result in results.items())


def test_clicks_at_the_same_time_start_a_plan_once() -> None:
    plans, starts, clicked = Plans(), [], threading.Semaphore(0)

    def start() -> dict[str, int]:
        starts.append(None)
        if len(starts) == 1:
            for _ in range(8):
                clicked.acquire()
        return {"starts": len(starts)}

    def click(plan_id: str) -> object:
        clicked.release()
        return plans.start(plan_id)

    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(click, [plans.keep(start)] * 8)) == [{"starts": 1}] * 8
