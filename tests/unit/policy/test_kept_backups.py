"""Retention keeps at least what version 0.6.0 keeps, on generated histories with triggers, groups and clock jumps."""

import json
import os
import subprocess
import sys
from collections import Counter

import pytest

from cinderbank.policy.volume_selection import PolicyBackupState
from tests.fixtures.releases import ROOT, unpack
from tests.golden.eventful_histories import EventfulHistory, letters, policy_verdicts, prune_verdicts
from tests.sweeps import sample_and_all

RELEASE = "eb1d62bc"
GENERATOR = "5a83b751"
"""A commit in which eventful_histories.py has the names of that release's code."""
RECORDED = ROOT / "tests/golden" / RELEASE / "kept_backups.jsonl"
SEED_WITH_REPEATED_IDS = 955
"""The release's prune takes two backups with one ID for one, and so misses a complete run in this history."""


def compare(lines):
    changes = Counter()
    for seed, line in enumerate(lines):
        history = EventfulHistory(seed)
        for kind, decide in (("policy", policy_verdicts), ("prune", prune_verdicts)):
            if (seed, kind) == (SEED_WITH_REPEATED_IDS, "prune"):
                assert has_an_id_twice(history)
                continue
            verdicts = decide(history)
            for (name, today), released in zip(letters(verdicts).items(), json.loads(line)[kind], strict=True):
                changes[kind, released, today] += 1
                if today == "D" and released != "D":
                    assert released == "F", f"seed {seed}, {kind}: {name}"
                    assert is_after_misdated_failure(history, verdicts, name), f"seed {seed}, {kind}: {name}"
    for kind in ("policy", "prune"):
        assert changes[kind, "D", "D"], "the histories must have backups that expire"
        assert changes[kind, "D", "K"], "the histories must have backups that only today's rules keep"


def has_an_id_twice(history):
    """The generator makes an ID from the time alone, so a clock jump can repeat one. No bank accepts that."""
    ids = [each.about.backup_id for each in history.backups]
    return len(set(ids)) < len(ids)


def is_after_misdated_failure(history, verdicts, name):
    """The release took a failure with a false date for the newest backup, and paused retention until that date. None of
    its rules keeps these backups, and a later backup has succeeded."""

    def lineage(child):
        return history.lineages.get(child.volume_id, child.volume_id)

    own = [each.child for each in verdicts.values() if lineage(each.child) == lineage(verdicts[name].child)]
    return any(
        each.state in (PolicyBackupState.FAILED, PolicyBackupState.LOST) and each.name in history.misdated
        for each in own
    )


@pytest.mark.parametrize("count", sample_and_all(60, 200))
def test_all_that_the_release_has_kept(count):
    compare(RECORDED.read_text().splitlines()[:count])


@pytest.mark.nightly
def test_more_histories_with_the_code_of_the_release(tmp_path):
    command = [sys.executable, "-m", "tests.golden.eventful_histories", "2000"]
    environment = os.environ | {"PYTHONPATH": str(unpack(RELEASE, tmp_path) / "operator")}
    tests = unpack(GENERATOR, tmp_path / "generator")
    printed = subprocess.check_output(command, cwd=tests, env=environment, text=True)
    assert printed.startswith(RECORDED.read_text())
    compare(printed.splitlines())


@pytest.mark.parametrize("count", sample_and_all(40, 200))
def test_an_unscheduled_run_displaces_no_scheduled_backup(count):
    for seed in range(count):
        history = EventfulHistory(seed)
        with_them = letters(policy_verdicts(history)) | letters(prune_verdicts(history))
        history.backups = [each for each in history.backups if each.about.backup_id not in history.unscheduled]
        without_them = letters(policy_verdicts(history)) | letters(prune_verdicts(history))
        displaced = [name for name, letter in without_them.items() if (letter, with_them[name]) == ("K", "D")]
        assert not displaced, f"seed {seed}"
