"""Runs the model: `python -m tests.model --schedules N`. `--mutants N` finds seeds that detect each missing rule."""

import argparse
import sys
import time
from collections import Counter

from tests.model.place import Violation
from tests.model.protocol import MUTANTS, PROTOCOL, Protocol
from tests.model.schedule import FamilySchedule, Schedule, StaleFamilySchedule, StaleSchedule


def explore(
    protocol: Protocol, first: int, count: int, maximum: int | None = None, kind: type[Schedule] = Schedule
) -> tuple[Counter[str], list[tuple[int, str]]]:
    """Completed backups by story, and the seeds that lost something; ends after `maximum` of them."""
    completed: Counter[str] = Counter()
    lost: list[tuple[int, str]] = []
    for seed in range(first, first + count):
        schedule = kind(seed, protocol)
        try:
            completed[schedule.story] += schedule.run()
        except Violation as violation:
            lost.append((seed, f"{schedule.story}: {violation}"))
            print("lost", *lost[-1], flush=True)
            if len(lost) == maximum:
                break
    return completed, lost


def main() -> int:
    """Exit code 1 when the protocol itself lost something."""
    parser = argparse.ArgumentParser(prog="python -m tests.model", description=__doc__)
    parser.add_argument("--schedules", type=int, default=2000, help="of the protocol itself")
    parser.add_argument("--stale-schedules", type=int, default=2000, help="with stale listings")
    parser.add_argument("--family-schedules", type=int, default=2000, help="with families and batches")
    parser.add_argument("--stale-family-schedules", type=int, default=2000, help="with these and stale listings")
    parser.add_argument("--mutants", type=int, default=0, help="schedules of each mutant")
    parser.add_argument("--first-seed", type=int, default=0)
    arguments = parser.parse_args()
    lost = []
    counts = {
        Schedule: arguments.schedules,
        StaleSchedule: arguments.stale_schedules,
        FamilySchedule: arguments.family_schedules,
        StaleFamilySchedule: arguments.stale_family_schedules,
    }
    for kind, count in counts.items():
        started = time.process_time()
        completed, found = explore(PROTOCOL, arguments.first_seed, count, kind=kind)
        lost += found
        print(
            f"{kind.__name__}: {count} schedules, {completed.total()} completed backups"
            f" {dict(completed)}, {len(found)} violations, {time.process_time() - started:.0f} CPU s",
            flush=True,
        )
    for mutant in MUTANTS if arguments.mutants else ():
        done, found = explore(mutant.protocol, arguments.first_seed, arguments.mutants, 3)
        print(f"without {mutant.name}: {done.total()} completed backups, lost {found}", flush=True)
    return 1 if lost else 0


if __name__ == "__main__":
    sys.exit(main())
