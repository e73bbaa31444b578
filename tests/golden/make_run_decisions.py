"""Prints what a release restores and deletes in the histories of run_histories.py, one line for each seed.

    python -m tests.golden.make_run_decisions 300 > tests/golden/RELEASE/run_decisions.jsonl

Run it in the tree of the release. tests/unit/policy/test_run_decisions.py compares today's code with the result.
"""

import hashlib
import json
import re
import sys
from dataclasses import asdict, replace
from datetime import timedelta
from zoneinfo import ZoneInfo

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import RunChoiceMode, choose_backups, describe_mixed_runs
from cinderbank.bank.catalog.run_history import HistoryReader
from cinderbank.bank.catalog.volume_listing import SiteListing
from cinderbank.client.pruning import retention_verdicts
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupSelector
from cinderbank.policy.consistency_groups import newest_group_members, recovery_points
from cinderbank.policy.retention import backups_in_kept_groups, evaluate_retention
from tests.fakes.server_sets import choose_server_set
from tests.golden.run_histories import History, PolicyBackupState

ZONE = ZoneInfo("UTC")


def read_histories(backups):
    """The history of each volume name, as a restore and a standby read it from the bank."""
    members = [Backup.of(each.about) for each in backups if each.state is PolicyBackupState.GOOD]
    by_key = {each.key: each for each in members}
    sites = {key.site: SiteListing(key.site) for key in by_key}
    for site, backup_id, volume_id in by_key:
        sites[site].volumes[volume_id] = sites[site].listing_of(volume_id).with_backup(backup_id, None)
    reader = HistoryReader(sites.get, lambda keys: map(by_key.get, keys))
    names = sorted({each.source_name for each in members})
    return {name: reader.history(each.key for each in reversed(members) if each.source_name == name) for name in names}


def rows_of(backups):
    faults = {PolicyBackupState.GOOD: "", PolicyBackupState.LOST: "damaged"}
    return [Backup.of(it.about, faults[it.state]) for it in backups if it.state in faults]


def restores(history):
    everything = read_histories(history.backups)
    for name, backups in everything.items():
        yield name, [(it.backup_id, it.run_key, it.run.original_id, it.run.group, it.run.number) for it in backups]
        yield name, [(it.run.is_complete, it.run.members, it.run.missing, it.is_restored) for it in backups]
    for names in (history.names, history.requested):
        for mode in RunChoiceMode:
            choice = choose_backups({name: everything[name] for name in names if name in everything}, mode)
            yield [(name, each.backup_id) for name, each in choice.backups.items()]
            yield choice.groups, choice.related, [*map(asdict, choice.held_back)], describe_mixed_runs(choice.backups)


def server_restores(history):
    rows = rows_of(history.backups)
    during_a_run = history.now - timedelta(days=1) + timedelta(seconds=90)
    for name in history.servers:
        for as_of, incomplete in ((None, False), (None, True), (during_a_run, False)):
            wanted = BackupSelector(as_of=as_of)
            try:
                found, warnings = choose_server_set(rows, name, wanted, incomplete=incomplete, among=rows)
                yield [each.backup_id for each in found.members], warnings
            except CinderbankError as error:
                yield error.reason, error.message


def policy_verdicts(history, children):
    needed = backups_in_kept_groups(history.rules, children, ZONE, history.lineages)
    covered = [each for each in children if each.volume_id in {*history.lineages, *history.rules.expired}]
    return evaluate_retention(history.rules, covered, ZONE, 0, needed, history.lineages)


def retention(history):
    for policy in ("nightly", "extra"):
        children = [each.child for each in history.backups if each.policy == policy]
        yield [(each.child.name, each.kept, each.why) for each in policy_verdicts(history, children)]
        yield sorted(backups_in_kept_groups(history.rules, children, ZONE, history.lineages).items())
        yield sorted(each.name for each in recovery_points(children, history.lineages).values())
        yield sorted(each.name for each in newest_group_members(children, history.lineages, [history.volume_id("a")]))


def at_last_site(history):
    return [each for each in history.backups if each.about.site == history.site]


def prune(history):
    """The reasons for which `bank prune` keeps or deletes each backup, by its ID and oldest first."""
    rules = replace(history.rules, max_deletes_per_run=1000, expired=frozenset())
    verdicts = retention_verdicts(rows_of(at_last_site(history)), rules, ZONE, history.now + timedelta(days=1))
    return dict(sorted((each.child.name, "+".join(each.why)) for each in verdicts))


def with_released_times(text: str) -> str:
    """Write the times of backups and runs as version 0.5.0 did, because its hashes cover the messages."""
    time = r"(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)Z"
    text = re.sub(rf"'\), of {time}", r"'), of \1T\2+00:00", text)
    return re.sub(rf"(?<!set )of {time}", r"of \1T\2Z", text)


def decisions(history):
    found = {"prune": " ".join(prune(history).values())}
    for decide in (restores, server_restores, retention):
        text = with_released_times(json.dumps([*decide(history)]))
        found[decide.__name__] = hashlib.sha256(text.encode()).hexdigest()[:12]
    return found


if __name__ == "__main__":
    for seed in range(int(sys.argv[1])):
        print(json.dumps(decisions(History(seed))))
