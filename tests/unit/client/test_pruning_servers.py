"""`bank prune` keeps the disks of a server's set together."""

import random
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from cinderbank.backup.server_metadata import AttachedVolume, ServerDescription
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.pruning import retention_verdicts
from cinderbank.client.server.sets import matching_sets
from cinderbank.facts import BackupSelector, PointKey
from cinderbank.lineage import SET_SIZE_TAG, SET_TAG
from cinderbank.policy.retention import RetentionReason, RetentionRules
from tests.unit.client.server.test_selection import ROOT, WITH_ROOT, at, backup, only_volume, single

MIDNIGHT = datetime(2026, 12, 1, tzinfo=UTC)
DISKS = (AttachedVolume(volume_id="data"), AttachedVolume(volume_id="root"))


def backups_of(name, hours):
    server = ServerDescription(id="web", name="web", set_id=name, volumes=DISKS)
    for disk, hour in zip(DISKS, hours, strict=False):
        key, tags = PointKey("a", f"{name}-{disk.volume_id}", disk.volume_id), {SET_TAG: name, SET_SIZE_TAG: "2"}
        yield Backup(key=key, at=MIDNIGHT + timedelta(hours=hour), tags=tags, server=server and server.to_text())


@pytest.mark.parametrize(
    "sets",
    [
        pytest.param({"a": (-1, 2), "b": (23, 26), "c": (47, 50)}, id="root disks after midnight"),
        pytest.param({"a": (1, 2), "b": (3, 4), "c": (23, 26), "d": (36, 37)}, id="one set across midnight"),
        pytest.param({"a": (1, 2), "b": (25, 26), "c": (49, 50), "d": (73,), "e": (97,)}, id="newer incomplete sets"),
    ],
)
def test_only_whole_sets_are_deleted(sets):
    backups = [each for name, hours in sets.items() for each in backups_of(name, hours)]
    rules = RetentionRules(keep={RetentionReason.DAILY: 2})
    verdicts = retention_verdicts(backups, rules, ZoneInfo("UTC"), MIDNIGHT + timedelta(days=9))
    assert {each.child.name for each in verdicts if not each.kept} == {"a-data", "a-root"}


@pytest.mark.parametrize(
    ("may_be_stale", "days", "deleted"), [(True, 7, []), (True, 9, ["b-data"]), (False, 7, ["b-data"])]
)
def test_a_recent_set_stays_while_its_other_disk_may_be_unlisted(may_be_stale, days, deleted):
    backups = [*backups_of("a", (1, 2)), *backups_of("b", (3,)), *backups_of("c", (5,))]
    rules, now = RetentionRules(keep={RetentionReason.LAST: 1}), MIDNIGHT + timedelta(days=days)
    verdicts = retention_verdicts(backups, rules, ZoneInfo("UTC"), now, may_be_stale=may_be_stale)
    assert [each.child.name for each in verdicts if not each.kept] == deleted


def kept_of(rows, last=1):
    rules = RetentionRules(keep={RetentionReason.LAST: last}, max_deletes_per_run=1000)
    return {each.child.name for each in retention_verdicts(rows, rules, ZoneInfo("UTC"), at(500)) if each.kept}


def server_set(name, hour, lacks=""):
    tags = {SET_TAG: f"h{hour}", SET_SIZE_TAG: "2"}
    return backup(name, hour, volumes=f"{name}1 {name}2", lacks=lacks, tags=tags)


@pytest.mark.parametrize(
    "day",
    [
        pytest.param(lambda hour: server_set("a", hour) + server_set("b", hour + 1), id="two servers"),
        pytest.param(lambda hour: server_set("a", hour) + single("v", hour + 1), id="a server and a volume"),
        pytest.param(lambda hour: single("u", hour) + single("v", hour) + single("w", hour + 1), id="one second"),
    ],
)
def test_the_first_backups_of_a_bank_do_not_stay_forever(day):
    assert kept_of(day(0) + day(24) + day(48)) == {each.key.backup_id for each in day(48)}


def test_single_backups_do_not_replace_the_last_set_with_the_root_disk():
    rows = WITH_ROOT + only_volume("db", 24) + single(ROOT, 25, "db")
    assert len(kept_of(rows)) == 4


def test_each_server_keeps_its_newest_complete_sets_whatever_fails():
    for seed in range(100):
        pick = random.Random(seed).choice
        rows = []
        for hour in range(12):
            name = pick("ab")
            disk = name + pick("12")
            rows += pick([server_set(name, hour), server_set(name, hour, disk), single(disk, hour, name)])
        last = pick((1, 2))
        kept = kept_of(rows, last)
        complete = [each for each in matching_sets(rows, BackupSelector()) if each.is_complete]
        for name in "ab":
            own = [each for each in complete if each.server.id == name]
            for each in own[-last:]:
                assert kept.issuperset(member.backup_id for member in each.members), seed
