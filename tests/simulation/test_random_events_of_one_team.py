"""Runs lives, each in a process of its own, and shows that they notice when a safeguard is taken out of the code."""

import json
import re
import subprocess
import sys
from datetime import date
from functools import cache

import pytest

from tests.simulation.support.mutants import Replace, source_with
from tests.simulation.support.processes import ROOT, environment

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
STALE_VIEWS = {
    "repeat",
    "relist",
    "skipped version",
    "missed deletion",
    "missed replacement",
    "overtaken list",
    "lag of backupbanks",
    "lag of bankchecks",
    "lag of persistentvolumeclaims",
    "lag of volumebackuppolicies",
    "lag of volumebackups",
    "lag of volumerestores",
    "lag of volumestandbys",
}
"""What the operator must have got from its watches; see `Staleness.seen`."""


def live(seed, days, source=ROOT / "operator", events=()):
    command = [sys.executable, "-m", "tests.simulation.support.one_team", str(seed), str(days), *events]
    return subprocess.run(command, cwd=ROOT, env=environment(source), capture_output=True, text=True)


@cache
def run_to_the_end(seed, days, *events):
    """Returns what the life has counted."""
    done = live(seed, days, events=events)
    assert done.returncode == 0, f"PYTHONHASHSEED=0 python {' '.join(done.args[1:])}\n{done.stdout}{done.stderr}"
    return json.loads(done.stdout.splitlines()[-1])


def test_a_short_life_applies_every_invariant_with_stale_views():
    result = run_to_the_end(1, "tour")
    assert not STALE_VIEWS - result["watches"].keys()
    counts = result["invariants"]
    assert counts
    assert not [name for name, count in counts.items() if not count], (
        "add an event to support/one_team/fixed_sequence.py"
    )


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


QUIET_DAY = "a_quiet_day"
EXPIRE = "let_deleted_volumes_expire"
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
        "restore_the_pvcs",
    ),
    "a name is not followed across restores": (
        "bank/catalog/name_resolution.py",
        "replaces",
        "False",
        "green",
        "restore_the_server",
        QUIET_DAY,
    ),
    "two sites count as one": ("bank/catalog/name_resolution.py", "are_apart", "False", "failback", FAILBACK),
    "newer backups are not named": (
        "bank/catalog/selector.py",
        "skip_warnings",
        "[]",
        "older in silence",
        QUIET_DAY,
        "damage_the_newest_backup",
    ),
    "a missing key does not stop a restore": (
        "bank/catalog/backup.py",
        "is_locked",
        "False",
        "older in silence",
        "change_the_key",
        QUIET_DAY,
    ),
    "retention judges each volume alone": ("policy/retention.py", "backups_in_kept_groups", "{}", "retention", WEEKS),
    "an old volume is not kept": ("restore/pvc/reservation.py", "retain_old_volume", "None", "kept|swap", "roll_back"),
    "a set does not wait for its members": (
        "restore/pvc/rollback_set.py",
        "wait_for_set",
        "None",
        "swap",
        "fail_a_rollback",
    ),
    "a backup's owner is not asked for": (
        "controllers/ownership.py",
        "refusal",
        "''",
        "owner",
        "the_cluster_is_copied",
    ),
    "quota is not reserved": ("runs/quota_reservations.py", "ask", "None", "quota", "change_the_quota", QUIET_DAY),
    # The policy's status then lists no deleted volume, or gives a reason to keep the backups.
    "a deleted volume is not noticed": (
        "policy/deleted_volumes.py",
        "expiry_candidates",
        "[]",
        "expiry",
        EXPIRE,
        "restore_the_server",
        *[QUIET_DAY] * 4,
    ),
    "a concurrent writer is invented": (
        "controllers/bank/reconciler.py",
        "_merge_writers",
        "('other',)",
        "owner",
        EXPIRE,
    ),
    "an existing volume counts as deleted": (
        "controllers/policy/adoption.py",
        "find_gone_volumes",
        "{volumes[0].id: state.now}",
        "expiry",
        EXPIRE,
    ),
    "every run counts as complete": ("bank/catalog/runs.py", "is_complete", "True", "one run", DIES),
    "a group gets its newest backups": ("bank/catalog/run_choice.py", "_choose_for_group", "[]", "one run", DIES),
    "a group goes back without a limit": ("bank/catalog/run_choice.py", "_count_runs_back", "0", "as planned", WEEKS),
    "a skipped run is not announced": ("client/restore/run_messages.py", "_run_warnings", "()", "as planned", DIES),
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
"""File, function, what it returns instead, the promises of which one must break, and the events that show it."""

CACHED_ACCESS_MODE = (
    "controllers/context/clients.py",
    "open_bank",
    Replace(
        "raw.get('spec')",
        "raw['spec'] | {'accessMode': 'ReadOnly' if self.inventory.is_bank_read_only(namespace, name) else 'ReadWrite'}",
    ),
)
STALE_MUTANTS = {
    "a new Job trusts the watch": (*CACHED_ACCESS_MODE, "fresh", "the_bank_becomes_read_only_before_a_job"),
    "a commit trusts the watch": (*CACHED_ACCESS_MODE, "fresh", "the_bank_becomes_read_only_before_a_commit"),
    "a deletion trusts the watch": (*CACHED_ACCESS_MODE, "fresh", "the_bank_becomes_read_only_before_a_deletion"),
    "retention trusts the watch": (
        "controllers/policy/objects.py",
        "verified_children",
        "tuple(others)",
        "fresh",
        "the_newest_run_is_deleted_unseen",
    ),
}
"""Like MUTANTS, but they do no harm while the operator's view is current."""


@pytest.mark.nightly
@pytest.mark.parametrize("name", MUTANTS | STALE_MUTANTS)
def test_a_life_notices_that(name, tmp_path):
    file, function, result, promises, *events = (MUTANTS | STALE_MUTANTS)[name]
    source = source_with(file, function, result, tmp_path)
    done = live(1, 1, source, events)
    assert re.search(f"^AssertionError: ({promises}):", done.stderr, re.MULTILINE), done.stderr or "it has survived"
    run_to_the_end(1, 1, *events)
    if name in STALE_MUTANTS:
        done = live(1, 1, source, [*events, "--current-views"])
        assert done.returncode == 0, done.stderr
