"""Restores and retention decide as version 0.5.0 did, on generated histories. Only the rules for keeping have grown."""

import json
import os
import subprocess
import sys
from contextlib import contextmanager
from itertools import chain

import pytest

from cinderbank.bank.catalog import run_choice
from cinderbank.bank.catalog.backup import Backup
from cinderbank.policy import consistency_groups
from cinderbank.policy.consistency_groups import GroupKind
from tests.fixtures.releases import ROOT, unpack
from tests.golden.make_run_decisions import at_last_site, decisions, policy_verdicts, prune, read_histories
from tests.golden.run_histories import History
from tests.sweeps import sample_and_all

RELEASE = "3eb6abe2"


def compare(lines):
    assert lines
    for seed, line in enumerate(lines):
        history = History(seed)
        kept = kept_backups(history)
        with without_later_rules():
            assert kept >= kept_backups(history), f"seed {seed}"
            compare_history(history, json.loads(line), seed)


@contextmanager
def without_later_rules():
    """The release has recorded only hashes, which cannot show that one later rule merely adds to what is kept, and
    that another only takes the unseen members of a group along."""
    applicable = consistency_groups._applicable_kinds
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(consistency_groups, "_applicable_kinds", lambda it: applicable(it) - {GroupKind.TOGETHER})
        patch.setattr(run_choice, "_unseen_members", lambda *_: {})
        yield


def kept_backups(history):
    kept = {backup_id for backup_id, reason in prune(history).items() if reason != "NoRuleKeepsIt"}
    for policy in ("nightly", "extra"):
        children = [each.child for each in history.backups if each.policy == policy]
        kept.update(each.child.name for each in policy_verdicts(history, children) if not each.is_due_for_deletion)
    return kept


def compare_history(history, released, seed):
    today = decisions(history)
    released_reasons = released.pop("prune")
    if today.pop("prune") != released_reasons:
        assert_that_prune_only_keeps_more(history, released_reasons.split(), seed)
    assert today == released, f"seed {seed}"


def assert_that_prune_only_keeps_more(history, released_reasons, seed):
    """The release's `bank prune` deleted from some runs that its restores took for complete."""
    backups = at_last_site(history)
    run_of = {each.about.backup_id: Backup.of(each.about).run.original_id for each in backups}
    for (backup_id, reason), released in zip(prune(history).items(), released_reasons, strict=True):
        if reason != released:
            assert (released, reason) == ("NoRuleKeepsIt", "WholeSet"), f"seed {seed}"
            run = [each for each in backups if run_of[each.about.backup_id] == run_of[backup_id]]
            assert any(each.run.is_complete for each in chain(*read_histories(run).values())), f"seed {seed}"


@pytest.mark.parametrize("count", sample_and_all(160, 300))
def test_the_recorded_decisions_of_the_release(count):
    compare((ROOT / "tests/golden" / RELEASE / "run_decisions.jsonl").read_text().splitlines()[:count])


@pytest.mark.nightly
def test_more_histories_with_the_code_of_the_release(tmp_path):
    command = [sys.executable, "-m", "tests.golden.make_run_decisions", "3000"]
    environment = os.environ | {"PYTHONPATH": str(unpack(RELEASE, tmp_path) / "operator")}
    tests = unpack("eb1d62bc", tmp_path / "tests")  # its generator has the names of that code
    compare(subprocess.check_output(command, cwd=tests, env=environment, text=True).splitlines())
