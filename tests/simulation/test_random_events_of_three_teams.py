"""Runs the simulation of three_teams/, and shows that it notices when a safeguard is taken out of the code."""

import json
import subprocess
import sys
from datetime import date

import pytest

from tests.simulation.support.mutants import mutated, source_with
from tests.simulation.support.processes import ROOT, environment


def simulate(seed, words, source=ROOT / "operator"):
    command = [sys.executable, "-m", "tests.simulation.support.three_teams", str(seed), *words.split()]
    return subprocess.run(command, cwd=ROOT, env=environment(source), capture_output=True, text=True)


def run_to_the_end(seed, words):
    """Returns what the simulation has counted."""
    done = simulate(seed, words)
    command = f"PYTHONHASHSEED=0 python -m tests.simulation.support.three_teams {seed} {words}"
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return json.loads(done.stdout.splitlines()[-1])


def test_the_tour_applies_every_invariant_with_stale_views():
    result = run_to_the_end(1, "tour")
    assert {"lag of clusterbackupbanks", "lag of volumebackups", "repeat", "relist"} <= result["watches"].keys()
    counts = result["invariants"]
    assert counts
    assert not [name for name, count in counts.items() if not count], (
        "add an event to TOUR in support/three_teams/driver.py"
    )


@pytest.mark.sweep
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_dozen_random_events_keep_every_invariant(seed):
    run_to_the_end(seed, "12")


@pytest.mark.nightly
@pytest.mark.parametrize("number", range(2))
@pytest.mark.parametrize("day", ["20270102", "today"])
def test_all_events_in_any_order_keep_every_invariant(day, number):
    prefix = f"{date.today():%Y%m%d}" if day == "today" else day
    run_to_the_end(f"{prefix}{number}", "40")


MUTANTS = {
    "a label proves the volume": ("kube/summaries.py", "_is_backup_of", "True", "protected", "passes_off_another_pvc"),
    "a label proves the time": (
        "controllers/cluster_bank/protection.py",
        "protecting_point",
        "(newest := self.newest_good.get(volume_id)) and RestorablePoint(newest.run_at)",
        "protected",
        "passes_off_an_early_backup",
    ),
    "the default policy is no floor": (
        "controllers/policy/floor.py",
        "read_floor",
        "Floor()",
        "floor",
        "backs_up_once_a_year the_team_rests",
    ),
    "teams do not share the quota": ("app.py", "_has_teams", "False", "others", "floods_the_queue"),
    "a hook keeps the quota": (
        "backup/set_yield.py",
        "has_delayed_others",
        "False",
        "others",
        "reserves_the_quota_with_sets",
    ),
    "a run that vanishes keeps the quota": (
        "controllers/runs/vanished.py",
        "_settle",
        "None",
        "others",
        "removes_our_finalizers the_team_rests",
    ),
    "a backup without its bank keeps the quota": (
        "controllers/runs/taken_bank.py",
        "is_bank_taken",
        "False",
        "others",
        "takes_the_bank_from_running_backups",
    ),
    "a team owns its copies": ("controllers/ownership.py", "_is_cluster_copy", "False", "copy", "deletes_copies"),
    "a deselected team deletes": (
        "controllers/context/selection.py",
        "why_deletion_is_dropped",
        "''",
        "deselected",
        "the_administrator_deselects_the_team",
    ),
    "a requested backup displaces a scheduled one": (
        "policy/histories.py",
        "only_scheduled",
        "list(backups)",
        "requests",
        "backups_are_requested_at_random_times",
    ),
    "a requested backup is deleted at once": (
        "policy/retention.py",
        "_is_recent_unscheduled",
        "False",
        "requests",
        "backups_are_requested_at_random_times backups_are_requested_at_random_times",
    ),
    "a drill reports no damage": (
        "bank/data/reporting_reader.py",
        "record",
        "error",
        "protected",
        "a_drill_meets_a_flipped_bit_that_all_backups_need",
    ),
    "an incomplete run protects a member of a group": (
        "controllers/cluster_bank/protection.py",
        "protecting_point",
        "(newest := self.newest_good.get(volume_id)) and RestorablePoint(newest.point_at)",
        "runbook",
        "one_pvc_of_a_pod_fails",
    ),
    "a recovery refuses a recreated PVC": (
        "client/pvc/recreated_pvcs.py",
        "find_recreated_pvc",
        "None",
        "runbook",
        "a_pvc_is_created_again_without_its_data",
    ),
    "a recovery drops Retain": ("restore/pvc/recorded.py", "recorded_policy", "None", "runbook", "time_passes"),
    "a recovery rounds the request": ("restore/pvc/recorded.py", "recorded_request", "''", "runbook", "time_passes"),
    "a PVC grows without a backup": ("policy/growth.py", "_is_owed_a_run", "False", "growth", "a_pvc_is_enlarged"),
    "a name gives the backups": (
        "bank/visible_bank.py",
        "is_hidden",
        "False",
        "owner",
        "another_team_gets_the_name_of_a_namespace",
    ),
}
"""File, function, what it returns instead, the invariant that must break, and the events that show it."""

BEHIND_THE_BANK = {"a label proves the volume"}
"""The bank must confirm what a VolumeBackup PVCs. These mutants show only once that second safeguard is gone too."""


@pytest.mark.nightly
@pytest.mark.parametrize("name", MUTANTS)
def test_the_simulation_notices_that(name, tmp_path):
    file, function, result, invariant, events = MUTANTS[name]
    run_to_the_end(1, events)
    source = source_with(file, function, result, tmp_path)
    if name in BEHIND_THE_BANK:
        second = MUTANTS["an incomplete run protects a member of a group"][:3]
        (source / "cinderbank" / second[0]).write_text(mutated(*second))
    done = simulate(1, events, source)
    assert f"AssertionError: {invariant}:" in done.stderr, done.stderr
