"""Tests which run each volume gets from a bank, in a restore and in a standby (docs/reference/runs.md)."""

import json
import random
from datetime import timedelta

import pytest

from cinderbank import lineage
from cinderbank.api.volume_standby import VolumeStandbySpec
from cinderbank.bank import layout
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import RunChoiceMode, choose_backups
from cinderbank.bank.catalog.search import VolumeHistory
from cinderbank.controllers.standby.bank_scan import BankScanner
from cinderbank.facts import BackupSelector
from cinderbank.policy.restorable import BankedBackup, restorable_points
from tests.fakes.backups import NOW, bank_on
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.catalog.test_search import add, backup_id, minute

LATER = NOW + timedelta(days=100)
HOOKS = {lineage.CONSISTENT_TAG: "true"}


def volume_id(name):
    return f"{ord(name):08x}-2222-4333-8444-555555555555"


def backups(day, volumes, tags=(), **about):
    """One for each letter."""
    return [(day, each, {"tags": dict(tags), **about}) for each in volumes]


def label(day):
    return f"{NOW + timedelta(days=day):%Y%m%d%H%M%S}"


def old_run(day, volumes, size=2, tags=(), policy="nightly", repeats=None, **about):
    """As version 0.4.0 records it."""
    name = f"{policy}-11111111-2222-{label(day)}"
    own = {lineage.SET_TAG: name, lineage.SET_SIZE_TAG: str(size), lineage.TOGETHER_TAG: "true"}
    own |= {lineage.OBJECT_TAG: f"team/{name}", lineage.RUN_TAG: f"{label(repeats)}-1" if repeats else label(day)}
    return backups(day, volumes, own | dict(tags), **about)


def run(day, volumes, size=2, tags=(), **more):
    recorded = {lineage.RUN_SIZE_TAG: str(size), lineage.RUN_NUMBER_TAG: str(int(day))}
    return old_run(day, volumes, size, recorded | dict(tags), **more)


def hooks(day, volumes, size=2, **more):
    return run(day, volumes, size, HOOKS, **more)


def server(day, volumes, attached, size=2):
    described = {"id": attached[0], "setID": label(day), "volumes": [{"volumeID": volume_id(it)} for it in attached]}
    return run(day, volumes, size, server=json.dumps(described))


def manual_set(day, volumes, size="2"):
    return backups(day, volumes, {lineage.SET_TAG: label(day), lineage.SET_SIZE_TAG: size})


def command(day, volumes, size=2):
    return backups(day, volumes, {lineage.BATCH_TAG: label(day), lineage.RUN_SIZE_TAG: str(size)})


def days(make, first, last, volumes):
    return [each for day in range(first, last + 1) for each in make(day, volumes)]


class BankWithRuns:
    def __init__(self, made):
        self.store, self.days, self.minutes = MemoryStore(), {}, {}
        self.bank = bank_on(self.store, now=lambda: LATER)
        self.bank.open()
        for day, name, about in made:
            number = self.minutes[name, day] = round(day * 1440) + ord(name) % 32
            self.days[add(self.store, number, volume_id(name), **{"volume_name": name, **about})] = day

    def choose(self, names, mode=RunChoiceMode.GROUPS, **wanted):
        return choose_backups(self.histories(names, **wanted), mode)

    def histories(self, names, **wanted):
        found = {it: self.bank.history(BackupSelector(volume_name=it, **wanted)) for it in names}
        return {name: each.backups for name, each in found.items() if isinstance(each, VolumeHistory)}

    def shown(self, choice):
        """The day of each volume's backup, and a question mark if the user has to choose."""
        asks = {name for each in choice.held_back if each.needs_consent for name in each.names}
        chosen = {name: self.days[each.backup_id] for name, each in choice.backups.items()}
        return " ".join(f"{it}{chosen.get(it, '')}{'?' * (it in asks)}" for it in sorted(asks | chosen.keys()))

    def scan(self, names):
        spec = {"bankRef": {"name": "b"}, "site": "site-a", "selector": {"volumes": names}}
        spec["cloudCredentialsRef"] = {"secretName": "s", "cloudName": "c"}
        return BankScanner().scan(self.bank, VolumeStandbySpec.read(spec, "spec"), "team", LATER)


PARTIAL = {lineage.CONSISTENT_TAG: "false", lineage.TOGETHER_TAG: "false", lineage.SET_SIZE_TAG: "1"}
CINDER_GROUP = {lineage.GROUP_TAG: "g"}
# The bank, what the requested volumes get, and what they get with --same-run if that differs.
CASES = {
    "a member has failed since the hooks were added": (run(1, "ab") + run(2, "b") + hooks(3, "a"), "a1 b1"),
    "a complete run": (days(hooks, 1, 2, "ab"), "a2 b2"),
    "half a run": (hooks(1, "ab") + hooks(2, "a"), "a1 b1"),
    "two runs back": (hooks(1, "ab") + days(hooks, 2, 3, "a"), "a1 b1"),
    "three runs back": (hooks(1, "ab") + days(hooks, 2, 4, "a"), "a1? b1?"),
    "weeks back": (hooks(1, "ab") + days(hooks, 2, 30, "a"), "a1? b1?"),
    "the runs in between have expired": (hooks(1, "ab") + hooks(30, "a"), "a1? b1?"),
    "members fail in turn": (hooks(1, "ab") + hooks(2, "a") + hooks(3, "b"), "a1 b1"),
    "no complete run": (hooks(1, "a") + hooks(2, "b") + backups(2, "c"), "a? b? c2"),
    "the missing member is not requested": (hooks(1, "abc", 3) + hooks(2, "ab", 3), "a1 b1"),
    "a removed member": (hooks(1, "abc", 3) + hooks(2, "ab"), "a2 b2 c1"),
    "the rest of its last run has expired": (hooks(1, "c", 3) + hooks(8, "ab") + hooks(9, "a"), "a8 b8 c1"),
    "a new member in half a run": (hooks(1, "ab") + hooks(2, "ac", 3), "a1 b1 c?"),
    "a skipped member": (hooks(1, "ab") + run(2, "a", tags=PARTIAL), "a1 b1"),
    "two half attempts": (hooks(1, "ab") + hooks(2, "a") + hooks(2.1, "b", repeats=2), "a1 b1"),
    "a complete repeat": (hooks(1, "ab") + hooks(2, "a") + hooks(2.1, "ab", repeats=2), "a2.1 b2.1"),
    "spec.group": (run(1, "ab", tags=CINDER_GROUP) + run(2, "a", tags=CINDER_GROUP), "a1 b1"),
    "two servers": (
        server(1, "ab", "ab", 4) + server(1, "cd", "cd", 4) + server(2, "a", "ab", 4) + server(2, "cd", "cd", 4),
        "a1 b1 c2 d2",
    ),
    "a detached volume": (server(1, "ab", "ab") + server(2, "a", "a", 1), "a2 b1"),
    "a server and another volume": (
        server(1, "ab", "ab", 3) + run(1, "c", 3) + server(2, "a", "ab", 3) + run(2, "c", 3),
        "a1 b1 c2",
        "a1 b1 c1",
    ),
    "half a manual set": (manual_set(1, "ab") + manual_set(2, "a"), "a1 b1"),
    "a smaller manual set": (manual_set(1, "abc", "3") + manual_set(2, "ab"), "a2 b2 c1"),
    "half a manual set after a policy": (run(1, "ab") + manual_set(2, "a"), "a1 b1"),
    "an old manual set": (manual_set(1, "ab") + run(4, "a", 1), "a4 b1"),
    "a manual backup of one member": (hooks(1, "ab") + backups(3, "a"), "a1 b1"),
    "separate manual backups": (hooks(1, "ab") + backups(2, "ab"), "a1 b1"),
    "one command for the group": (hooks(1, "ab") + command(2, "ab"), "a2 b2"),
    "one command for the requested members": (hooks(1, "abc", 3) + command(2, "ab"), "a2 b2"),
    "an incomplete command for them": (hooks(1, "abc", 3) + command(2, "ab", 3), "a1 b1"),
    "a second policy for one member": (hooks(1, "ab") + run(1.5, "a", 1, policy="hourly"), "a1 b1"),
    "the hooks are removed": (hooks(1, "ab") + run(2, "ab") + run(3, "a"), "a3 b2", "a2 b2"),
    "hooks are added": (run(1, "ab") + hooks(2, "a"), "a1 b1"),
    "half the first run after single backups": (backups(1, "ab") + hooks(2, "a"), "a? b1"),
    "an automatic set": (run(1, "ab") + days(run, 2, 3, "a"), "a3 b1", "a1 b1"),
    "one of its volumes fails for longer": (run(1, "ab") + days(run, 2, 4, "a"), "a4 b1"),
    "and its runs have expired": (run(1, "ab") + run(30, "a"), "a30 b1"),
    "a repeat completes it": (run(1, "ab") + run(2, "a") + run(2.1, "b", repeats=2), "a2 b2.1"),
    "a volume has left it": (run(1, "abc", 3) + run(2, "c", 3) + run(3, "ab"), "a3 b3 c2"),
    "half a command": (command(1, "ab") + command(2, "a"), "a2 b1", "a1 b1"),
    "unrelated volumes": (backups(1, "ab") + backups(2, "a"), "a2 b1"),
    "0.4.0: half a run": (old_run(1, "ab", 2, HOOKS) + old_run(2, "a", 2, HOOKS), "a1 b1"),
    "0.4.0: a removed member": (old_run(1, "abc", 3, HOOKS) + old_run(2, "ab", 2, HOOKS), "a2 b2 c1"),
    "0.4.0: a skipped member": (
        old_run(1, "ab", 2, HOOKS) + old_run(2, "a", 1, PARTIAL) + old_run(3, "a", 1, PARTIAL),
        "a1 b1",
    ),
    "0.4.0: an automatic set": (old_run(1, "ab") + old_run(2, "a"), "a2 b1", "a1 b1"),
    "0.4.0: half a manual set": (manual_set(1, "ab", "") + manual_set(2, "a", ""), "a1 b1"),
    "invalid records": (backups(1, "ab", {lineage.RUN_SIZE_TAG: "9" * 99}, server='{"volumes": [1]}'), "a1 b1"),
}


@pytest.mark.parametrize("case", CASES)
def test_restores_and_standbys_choose_alike(case):
    made, *expected = CASES[case]
    bank, names = BankWithRuns(made), [each[0] for each in expected[0].split()]
    for order in (names, names[::-1]):
        assert bank.shown(bank.choose(order)) == expected[0]
        assert bank.shown(bank.choose(order, RunChoiceMode.SAME_RUN)) == expected[-1]
    newest = " ".join(f"{it}{max(day for day, name, _ in made if name == it)}" for it in names)
    assert bank.shown(bank.choose(names, RunChoiceMode.MIXED)) == newest
    targets = {each.volume_name: each.backup_id for each in bank.scan(names).targets.values()}
    assert targets == {name: each.backup_id for name, each in bank.choose(names).backups.items()}


IN_CLUSTER_BANK = lineage.home_bank_tags("cluster", "id")


def cluster_run(day, volumes, objective_days, tags=()):
    deadline = lineage.protects_until_tags(NOW + timedelta(day + objective_days))
    return run(day, volumes, tags=IN_CLUSTER_BANK | deadline | dict(tags))


# The bank, and what --same-run gives on day 100.
OBJECTIVE_CASES = {
    "within the objective": (cluster_run(98, "ab", 3) + cluster_run(99, "a", 3), "a98 b98"),
    "beyond it": (cluster_run(98, "ab", 1.5) + cluster_run(99, "a", 1.5), "a99 b98"),
    "it was shortened": (cluster_run(98, "ab", 3) + cluster_run(99, "a", 1.5), "a99 b98"),
    "there is nothing newer": (cluster_run(90, "ab", 1), "a90 b90"),
    "0.6.0 does not record it": (run(98, "ab", tags=IN_CLUSTER_BANK) + run(99, "a", tags=IN_CLUSTER_BANK), "a99 b98"),
    "an invalid record": (
        run(98, "ab", tags=IN_CLUSTER_BANK | {lineage.PROTECTS_UNTIL_TAG: "soon"}) + cluster_run(99, "a", 3),
        "a99 b98",
    ),
}


@pytest.mark.parametrize("case", OBJECTIVE_CASES)
def test_same_run_does_not_go_back_beyond_the_objective(case):
    made, expected = OBJECTIVE_CASES[case]
    bank = BankWithRuns(made)
    assert bank.shown(bank.choose("ab", RunChoiceMode.SAME_RUN)) == expected


@pytest.mark.parametrize(("objective_days", "expected"), [(5, "a96 b96"), (3.5, "a96? b96?")])
def test_a_group_needs_no_consent_within_the_objective(objective_days, expected):
    made = cluster_run(96, "ab", objective_days, HOOKS)
    for day in (97, 98, 99):
        made += cluster_run(day, "a", objective_days, HOOKS)
    bank = BankWithRuns(made)
    assert bank.shown(bank.choose("ab")) == expected


@pytest.mark.parametrize("case", CASES)
def test_the_operator_predicts_the_choice_without_the_bank(case):
    bank = BankWithRuns(CASES[case][0])
    members = [Backup.of(bank.bank.find(each, "site-a")) for each in bank.days]
    points = restorable_points(BankedBackup(each, each.at) for each in members)
    choice = bank.choose({each.name for each in members})
    asks = {name for each in choice.held_back if each.needs_consent for name in each.names}
    assert {volume: (each.at, each.refused_after is not None) for volume, each in points.items()} == {
        each.volume_id: (each.at, name in asks) for name, each in choice.backups.items()
    }


def test_the_objective_counts_back_from_as_of():
    bank = BankWithRuns(cluster_run(1, "ab", 1.5) + cluster_run(2, "a", 1.5))
    assert bank.shown(bank.choose("ab", RunChoiceMode.SAME_RUN, as_of=NOW + timedelta(days=2.4))) == "a1 b1"
    assert bank.shown(bank.choose("ab", RunChoiceMode.SAME_RUN, as_of=NOW + timedelta(days=2.6))) == "a2 b1"


def test_a_standby_names_the_missing_volume_and_advances_only_groups_together():
    made = hooks(1, "abc", 3) + hooks(2, "ab", 3) + hooks(3, "ab", 3) + run(3, "de", policy="plain")
    scan = BankWithRuns(made).scan([*"abde"])
    assert scan.held_back.keys() == {*map(volume_id, "ab")}
    assert all("has 2 newer runs" in each and each.endswith("backup of c") for each in scan.held_back.values())
    assert scan.runs[volume_id("a")] == scan.runs[volume_id("b")] and len({*scan.runs.values()}) == 3


def test_a_member_that_is_unreadable_or_later_than_as_of_is_missing():
    bank = BankWithRuns(days(hooks, 1, 2, "ab"))
    assert bank.shown(bank.choose("a", as_of=minute(bank.minutes["a", 2]))) == "a1"
    bank = BankWithRuns(days(hooks, 1, 2, "ab"))
    bank.store.put(layout.manifest("site-a", backup_id(bank.minutes["b", 2]), volume_id("b")), b"garbage")
    assert bank.shown(bank.choose("a")) == "a1"


def test_a_run_that_completes_between_two_dry_runs_does_not_split_a_group():
    before, after = BankWithRuns(hooks(1, "ab") + hooks(2, "a")), BankWithRuns(days(hooks, 1, 2, "ab"))
    assert after.shown(choose_backups(before.histories("b") | after.histories("a"))) == "a1 b1"
    assert after.shown(choose_backups(before.histories("a") | after.histories("b"))) == "a2 b2"


def test_half_a_run_after_a_failover_goes_back_to_the_site_that_the_data_came_from():
    marks = lineage.restored_volume_metadata(volume_id("a"), {}, NOW + timedelta(days=2))
    bank = BankWithRuns(hooks(1, "ab") + hooks(3, "x", site="site-b", volume_name="a", volume_metadata=marks))
    assert bank.shown(bank.choose("ab")) == "a1 b1"
    assert bank.shown(bank.choose("ab", site="site-b")) == "a?"


@pytest.mark.parametrize("seed", range(20))
def test_a_group_gets_its_newest_complete_run_whichever_members_fail(seed):
    rng = random.Random(seed)
    runs = {1: "abcd"} | {day: [it for it in "abcd" if rng.random() < 0.75] for day in range(2, 9)}
    bank, names = BankWithRuns([it for day, good in runs.items() for it in hooks(day, good, 4)]), rng.sample("abcd", 3)
    complete = max(day for day, good in runs.items() if len(good) == 4)
    is_far = max(day for day, good in runs.items() if {*good} & {*names}) - complete > 2
    assert bank.shown(bank.choose(names)) == " ".join(f"{it}{complete}{'?' * is_far}" for it in sorted(names))


def test_a_run_with_snapshots_in_the_future_comes_last_for_restores_and_standbys():
    bank = BankWithRuns(hooks(1, "ab") + hooks(2, "ab", snapshot_at=LATER + timedelta(days=30)) + hooks(3, "ab"))
    assert bank.shown(bank.choose("ab", RunChoiceMode.SAME_RUN)) == "a3 b3"
    assert [bank.days[each.backup_id] for each in bank.scan(["a", "b"]).targets.values()] == [3, 3]
