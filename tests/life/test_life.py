"""Runs lives, each in a process of its own, and shows that they notice when a safeguard is taken out of the code."""

import ast
import json
import re
import shutil
import subprocess
import sys
from datetime import date

import pytest

from tests.life.processes import ROOT, environment

APPLIED = {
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
"""What every life must have seen; see `Promises.seen`."""


def live(seed, days, source=ROOT / "operator", events=()):
    command = [sys.executable, "-m", "tests.life", str(seed), str(days), *events]
    return subprocess.run(command, cwd=ROOT, env=environment(source), capture_output=True, text=True)


def keeps_promises(seed, days, applied=APPLIED):
    done = live(seed, days)
    assert done.returncode == 0, f"PYTHONHASHSEED=0 python -m tests.life {seed} {days}\n{done.stdout}{done.stderr}"
    assert not applied - json.loads(done.stdout.splitlines()[-1]).keys(), done.stdout


def test_a_few_days_keep_every_promise():
    keeps_promises(3, 1, applied={"green", "well", "copied", "cluster copied", "one run", "as planned", "sync"})


@pytest.mark.sweep
@pytest.mark.parametrize("seed", [3, 4])
def test_three_weeks_keep_every_promise(seed):
    """A life ends some days after its last day."""
    keeps_promises(seed, 17)


@pytest.mark.nightly
@pytest.mark.parametrize("number", range(4))
def test_four_months_keep_every_promise(number):
    keeps_promises(int(f"{date.today():%Y%m%d}{number}"), 120)


DIES = "the_site_dies_during_a_run"
WEEKS = "a_volume_fails_for_weeks"
REHEARSAL = "a_rehearsal_is_left_behind"
FAILBACK = "fail_over_and_back"
LOSS = "the_bank_loses_its_newest_run"
MUTANTS = {
    "a backup does not look for its claim": ("backup/source.py", "of_volume", "Subject()", "green|identity|recovery"),
    "a name is not followed across restores": ("bank/catalog/name_resolution.py", "replaces", "False", "green"),
    "two sites count as one": ("bank/catalog/name_resolution.py", "are_apart", "False", "failback"),
    "newer backups are not named": ("bank/catalog/selector.py", "passed_over", "[]", "older in silence"),
    "a missing key does not stop a restore": ("bank/catalog/selector.py", "is_locked", "False", "older in silence"),
    "retention judges each volume alone": ("policy/retention.py", "needed_together", "{}", "retention"),
    "an old volume is not kept": ("restore/pvc/reservation.py", "keep_old", "None", "kept|swap"),
    "a set does not wait for its members": ("restore/pvc/swap_set.py", "wait_for_set", "None", "swap"),
    "a backup's owner is not asked for": ("controllers/ownership.py", "refusal", "''", "owner"),
    "quota is not reserved": ("runs/quota_reservations.py", "ask", "None", "quota"),
    "every run counts as complete": ("bank/catalog/membership.py", "is_complete", "True", "one run", DIES),
    "a group gets its newest backups": ("bank/catalog/run_choice.py", "_choose_for_group", "None", "one run", DIES),
    "a group goes back without a limit": ("bank/catalog/run_choice.py", "_runs_back", "0", "as planned", WEEKS),
    "a skipped run is not announced": ("client/restore/choice.py", "_warnings", "()", "as planned", DIES),
    "a rehearsal's volume is accepted": ("client/pvc/existing_data.py", "conflict_of", "None", "as planned", REHEARSAL),
    "an earlier failover is accepted": ("client/pvc/existing_data.py", "conflict_of", "None", "as planned", FAILBACK),
    # The plan and the standby each protect the run. For both, an empty message means that there is no objection.
    "the only copy is overwritten": (
        "controllers/runs/standby_protection.py",
        "only_copy_message",
        "''",
        "only copy",
        LOSS,
    ),
}
"""File, function, what it returns instead, the promises of which one must break, and optionally the event that shows it."""


@pytest.mark.nightly
@pytest.mark.parametrize("name", MUTANTS)
def test_a_life_notices_that(name, tmp_path):
    file, function, result, promises, *events = MUTANTS[name]
    path = shutil.copytree(ROOT / "operator/cinderbank", tmp_path / "cinderbank") / file
    tree = ast.parse(path.read_text())
    [found] = [each for each in ast.walk(tree) if isinstance(each, ast.FunctionDef) and each.name == function]
    found.body = ast.parse(f"return {result}").body
    path.write_text(ast.unparse(tree))
    lives = [live(1, 1, tmp_path, events)] if events else (live(seed, 21, tmp_path) for seed in range(1, 9))
    failed = next((each for each in lives if each.returncode), None)
    assert failed, "no life has noticed it"
    print(name, failed.args[3:], re.findall(r"^AssertionError: .{0,120}", failed.stderr, re.MULTILINE))
    assert any(f"AssertionError: {each}:" in failed.stderr for each in promises.split("|")), failed.stderr
