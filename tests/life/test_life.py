"""Runs lives, each in a process of its own, and shows that they notice when a safeguard is taken out of the code."""

import json
import re
import subprocess
import sys
from datetime import date

import pytest

from tests.life.mutants import source_with
from tests.life.processes import ROOT, environment

SITUATIONS = {
    "green",
    "not green",
    "well",
    "waits",
    "lost",
    "copied",
    "rolled back",
    "undone",
    "rebuilt",
    "failed back",
    "standby",
    "kept",
    "cluster copied",
    "one run",
    "as planned",
    "skip announced",
    "sync",
    "only copy",
    "failed for weeks",
    "died in a run",
    "rehearsed",
    "second failover",
    "run lost",
}
"""What every long life must have seen; see `Promises.seen`."""


def live(seed, days, source=ROOT / "operator", events=()):
    command = [sys.executable, "-m", "tests.life", str(seed), str(days), *events]
    return subprocess.run(command, cwd=ROOT, env=environment(source), capture_output=True, text=True)


def run_to_the_end(seed, days):
    """Returns what the life has counted."""
    done = live(seed, days)
    assert done.returncode == 0, f"PYTHONHASHSEED=0 python -m tests.life {seed} {days}\n{done.stdout}{done.stderr}"
    return json.loads(done.stdout.splitlines()[-1])


def test_a_short_life_applies_every_invariant():
    counts = run_to_the_end(1, TOUR)["invariants"]
    assert counts
    assert not [name for name, count in counts.items() if not count], "add an event to tests/life/tour.py"


@pytest.mark.sweep
@pytest.mark.parametrize("seed", [1, 2, 3, 4])
def test_three_weeks_keep_every_promise(seed):
    """A life ends some days after its last day."""
    assert not SITUATIONS - run_to_the_end(seed, 17).keys()


@pytest.mark.nightly
@pytest.mark.parametrize("number", range(4))
@pytest.mark.parametrize("day", ["20261229", "today"])
def test_four_months_keep_every_promise(day, number):
    prefix = f"{date.today():%Y%m%d}" if day == "today" else day
    assert not SITUATIONS - run_to_the_end(f"{prefix}{number}", 120).keys()


TOUR = "tour"
DIES = "the_site_dies_during_a_run"
WEEKS = "a_volume_fails_for_weeks"
REHEARSAL = "a_rehearsal_is_left_behind"
FAILBACK = "fail_over_and_back"
LOSS = "the_bank_loses_its_newest_run"
MUTANTS = {
    "a backup does not look for its claim": (
        "backup/source.py",
        "describe_source",
        "SourceDetails()",
        "green|identity|recovery",
    ),
    "a name is not followed across restores": ("bank/catalog/name_resolution.py", "replaces", "False", "green"),
    "two sites count as one": ("bank/catalog/name_resolution.py", "are_apart", "False", "failback"),
    "newer backups are not named": ("bank/catalog/selector.py", "skip_warnings", "[]", "older in silence"),
    "a missing key does not stop a restore": ("bank/catalog/selector.py", "is_locked", "False", "older in silence"),
    "retention judges each volume alone": ("policy/retention.py", "backups_in_kept_groups", "{}", "retention"),
    "an old volume is not kept": ("restore/pvc/reservation.py", "retain_old_volume", "None", "kept|swap"),
    "a set does not wait for its members": ("restore/pvc/rollback_set.py", "wait_for_set", "None", "swap"),
    "a backup's owner is not asked for": ("controllers/ownership.py", "refusal", "''", "owner"),
    "quota is not reserved": ("runs/quota_reservations.py", "ask", "None", "quota"),
    # The policy's status then lists no deleted volume, or gives a reason to keep the backups.
    "a deleted volume is not noticed": ("policy/deleted_volumes.py", "expiry_candidates", "[]", "expiry", TOUR),
    "a concurrent writer is invented": (
        "controllers/bank/reconciler.py",
        "_merge_writers",
        "('other',)",
        "owner",
        TOUR,
    ),
    "an existing volume counts as deleted": (
        "controllers/policy/adoption.py",
        "find_gone_volumes",
        "{volumes[0].id: tick.now}",
        "expiry",
        TOUR,
    ),
    "every run counts as complete": ("bank/catalog/membership.py", "is_complete", "True", "one run", DIES),
    "a group gets its newest backups": ("bank/catalog/run_choice.py", "_choose_for_group", "None", "one run", DIES),
    "a group goes back without a limit": ("bank/catalog/run_choice.py", "_count_runs_back", "0", "as planned", WEEKS),
    "a skipped run is not announced": ("client/restore/choice.py", "_run_warnings", "()", "as planned", DIES),
    "a rehearsal's volume is accepted": (
        "client/pvc/existing_data.py",
        "find_conflict",
        "None",
        "as planned",
        REHEARSAL,
    ),
    "an earlier failover is accepted": ("client/pvc/existing_data.py", "find_conflict", "None", "as planned", FAILBACK),
    # The plan and the standby each protect the run. For both, an empty message means that there is no objection.
    "the only copy is overwritten": ("standby/holds.py", "only_copy_message", "''", "only copy", LOSS),
}
"""File, function, what it returns instead, the promises of which one must break, and optionally the event that shows it."""


@pytest.mark.nightly
@pytest.mark.parametrize("name", MUTANTS)
def test_a_life_notices_that(name, tmp_path):
    file, function, result, promises, *events = MUTANTS[name]
    source = source_with(file, function, result, tmp_path)
    if events == [TOUR]:
        lives = [live(1, TOUR, source)]
    else:
        lives = [live(1, 1, source, events)] if events else (live(seed, 21, source) for seed in range(1, 9))
    failed = next((each for each in lives if each.returncode), None)
    assert failed, "no life has noticed it"
    print(name, failed.args[3:], re.findall(r"^AssertionError: .{0,120}", failed.stderr, re.MULTILINE))
    assert any(f"AssertionError: {each}:" in failed.stderr for each in promises.split("|")), failed.stderr
