"""Adds triggered runs, groups of Pods and clock jumps to the histories of run_histories.py, and prints what a release keeps.

    python -m tests.golden.eventful_histories 200 > tests/golden/RELEASE/kept_backups.jsonl

Run it in the tree of the release. A policy's backups are VolumeBackup objects, so each release reads their times
itself. A seed must always give the same history. tests/unit/policy/test_kept_backups.py compares today's code with the file.
"""

import json
import sys
from dataclasses import replace
from datetime import timedelta
from zoneinfo import ZoneInfo

from cinderbank.client.pruning import retention_verdicts
from cinderbank.kube.summaries import child_of
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.retention import RetentionReason, backups_in_kept_groups, evaluate_retention
from cinderbank.policy.volume_selection import child_labels
from tests.golden.make_run_decisions import at_last_site, rows_of
from tests.golden.run_histories import History, PolicyBackupState

ZONE = ZoneInfo("Europe/Paris")
CLOCKS = ("run", "end", "api", "cloud")
"""What can be ahead: the operator when the run begins and when it ends, the API server, and the cloud."""


class EventfulHistory(History):
    def __init__(self, seed):
        self.objects = {}
        self.unscheduled = set()
        """The IDs of the backups that a trigger or the floor has asked for."""
        self.misdated = set()
        super().__init__(seed, has_stand_ins=seed % 5 == 0)
        periods = RetentionReason.HOURLY, RetentionReason.WEEKLY, RetentionReason.MONTHLY
        keep = self.rules.keep | {self.random.choice(periods): self.random.choice((0, 0, 1, 2))}
        self.now += timedelta(hours=self.random.choice((2, 30, 24 * 3, 24 * 40)))
        self.rules = replace(self.rules, keep=keep, now=self.now, prunes_adopted=True, not_owned=frozenset())

    def run_policy(self, policy):
        if self.chance(0.15):
            lead = timedelta(days=self.random.choice((0.25, 2, 30, 400)))
            self.record_run(policy, lead=lead, ahead=CLOCKS[: self.random.randint(1, 4)])
        else:
            self.record_run(policy)
        for _ in range(self.random.choice((0, 0, 1, 2))):
            start = self.now
            self.now += timedelta(hours=2, seconds=self.random.choice((0, 17)))
            self.record_run(policy, is_unscheduled=True)
            self.now = start + timedelta(hours=2)

    def record_run(self, policy, *, is_unscheduled=False, lead=timedelta(), ahead=()):
        first = len(self.backups)
        self.now += lead
        super().run_policy(policy)
        self.now -= lead
        has_trigger = is_unscheduled and self.chance(0.7)
        tags = {}
        if is_unscheduled and (self.records_runs or self.now.second == 0):
            tags["cinderbank.io/scheduled"] = "false"
        in_pod = (
            policy.selected[:2] if self.records_runs and not policy.has_hooks and not policy.selects_servers else []
        )
        for backup in self.backups[first:]:
            own_tags = dict(tags)
            if len(in_pod) == 2 and backup.about.volume_name in in_pod and not policy.stands_in_for:
                own_tags["cinderbank.io/pod-group"] = f"{''.join(in_pod) * 8}/2"
            times = {each: backup.about.snapshot_at - (timedelta() if each in ahead else lead) for each in CLOCKS}
            backup.about = replace(backup.about, snapshot_at=times["cloud"], tags=backup.about.tags | own_tags)
            self.objects[backup.child.name] = object_of(backup, times, has_trigger and not backup.child.attempt)
            if is_unscheduled:
                self.unscheduled.add(backup.about.backup_id)
            if lead:
                self.misdated.add(backup.child.name)


def object_of(backup, times, has_trigger):
    child = backup.child
    labels = child_labels(backup.policy, child.volume_id, child.run_at)
    if has_trigger:
        labels["cinderbank.io/trigger"] = "digest"
    if child.attempt:
        labels["cinderbank.io/repeat"] = child.attempt.to_label()
    metadata = {"name": child.name, "labels": labels, "annotations": backup.about.tags}
    metadata["creationTimestamp"] = f"{times['api'] - timedelta(minutes=1):%FT%TZ}"
    if backup.state is PolicyBackupState.LEAVING:
        metadata["deletionTimestamp"] = metadata["creationTimestamp"]
    spec = {"source": {"volumeID": child.volume_id}, "hold": child.hold, "tags": backup.about.tags}
    if child.set_name:
        spec["set"] = {"name": child.set_name, "size": child.set_size}
    if backup.server:
        spec["server"] = backup.server.dump()
    conditions = {"Together": not child.is_apart, "Banked": backup.state is not PolicyBackupState.LOST}
    if child.has_hooks:
        conditions["Consistent"] = child.is_consistent
    status = {"conditions": [{"type": name, "status": str(holds)} for name, holds in conditions.items()]}
    status["startTime"] = f"{times['end'] - timedelta(minutes=1):%FT%TZ}"
    if backup.state is not PolicyBackupState.FAILED:
        status["snapshotTime"] = f"{times['cloud']:%FT%TZ}"
    if backup.state is not PolicyBackupState.WORKING:
        status["phase"] = "Failed" if backup.state is PolicyBackupState.FAILED else "Completed"
        status["outcome"] = {"final": True}
        status["completionTime"] = f"{times['end'] + timedelta(minutes=1):%FT%TZ}"
    return {"kind": "VolumeBackup", "metadata": metadata, "spec": spec, "status": status}


def policy_verdicts(history):
    """Return the verdicts of both policies, by the names of the VolumeBackups."""
    verdicts = {}
    for policy in ("nightly", "extra"):
        recorded = [child_of(history.objects[each.child.name]) for each in history.backups if each.policy == policy]
        children = with_plausible_times(recorded, history.now)
        needed = backups_in_kept_groups(history.rules, children, ZONE, history.lineages)
        covered = [each for each in children if each.volume_id in {*history.lineages, *history.rules.expired}]
        for verdict in evaluate_retention(history.rules, covered, ZONE, 0, needed, history.lineages):
            verdicts[verdict.child.name] = verdict
    return verdicts


def prune_verdicts(history):
    """Return the verdicts of `bank prune`, by backup ID."""
    rules = replace(history.rules, expired=frozenset())
    rows = rows_of(at_last_site(history))
    return {each.child.name: each for each in retention_verdicts(rows, rules, ZONE, history.now)}


def letters(verdicts):
    """Return for each good backup, in the order of the names: Deleted sooner or later, kept after a Failure, or Kept."""

    def letter(verdict):
        if verdict.is_due_for_deletion:
            return "D"
        return "F" if RetentionReason.NEWEST_FAILED in verdict.why else "K"

    return {name: letter(each) for name, each in sorted(verdicts.items()) if each.child.state is PolicyBackupState.GOOD}


if __name__ == "__main__":
    for seed in range(int(sys.argv[1])):
        history = EventfulHistory(seed)
        found = {"policy": letters(policy_verdicts(history)), "prune": letters(prune_verdicts(history))}
        print(json.dumps({name: "".join(each.values()) for name, each in found.items()}))
