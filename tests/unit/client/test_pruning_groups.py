"""`bank prune` keeps the last complete run of a group, whoever else backs up its volumes."""

from datetime import UTC, datetime, timedelta

import pytest

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.pruning import retention_verdicts
from cinderbank.facts import PointKey
from cinderbank.policy.retention import RetentionReason, RetentionRules
from cinderbank.policy.volume_selection import child_name, run_label
from tests.unit.policy.children import volume_id

START = datetime(2026, 12, 1, tzinfo=UTC)
HOOKS = {lineage.CONSISTENT_TAG: "true"}


def backup(day, volume, tags, name=""):
    key = PointKey("site", f"{volume}{day}", volume)
    return Backup(key=key, at=START + timedelta(days=day), backup_name=name, tags=tags)


def policy_run(day, policy="nightly", tags=HOOKS, volumes="ab"):
    at = START + timedelta(days=day)
    of_run = {lineage.RUN_TAG: run_label(at), lineage.RUN_NUMBER_TAG: str(day), lineage.RUN_SIZE_TAG: "2"}
    return [backup(day, each, of_run | tags, child_name(policy, volume_id(1), at)) for each in volumes]


def manual_set(day):
    return [backup(day, each, {lineage.SET_TAG: f"set-{day}", lineage.SET_SIZE_TAG: "2"}) for each in "ab"]


def singles(day):
    return [backup(day, each, {}) for each in "ab"]


def second_policy(day):
    return policy_run(day, "hourly", tags={})


def kept_of(backups):
    rules = RetentionRules(keep={RetentionReason.LAST: 1}, max_deletes_per_run=1000)
    verdicts = retention_verdicts(backups, rules, UTC, START + timedelta(days=30))
    return {each.child.name for each in verdicts if each.kept}


@pytest.mark.parametrize(
    ("group", "newer"),
    [
        (policy_run, singles),
        (policy_run, manual_set),
        (policy_run, second_policy),
        (manual_set, singles),
        (manual_set, second_policy),
    ],
)
def test_other_backups_do_not_replace_the_last_complete_run(group, newer):
    assert kept_of(group(1) + group(2) + newer(3) + newer(4)) == {"a2", "b2", "a4", "b4"}


def test_an_incomplete_run_of_the_policy_does_not_replace_it_either():
    assert kept_of(policy_run(1) + policy_run(2, volumes="a") + singles(3)) == {"a1", "b1", "a3", "b3"}


def test_a_run_of_the_policy_without_its_hooks_replaces_it():
    assert kept_of(policy_run(1) + policy_run(2, tags={})) == {"a2", "b2"}
