"""`bank prune` keeps the disks of a server's set together."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from cinderbank.backup.server_metadata import AttachedVolume, ServerDescription
from cinderbank.bank.catalog.selector import Point
from cinderbank.client.catalog.from_bank import BackupRow
from cinderbank.client.pruning import retention_verdicts
from cinderbank.facts import PointKey
from cinderbank.lineage import SET_SIZE_TAG, SET_TAG
from cinderbank.policy.retention import RetentionReason, RetentionRules

MIDNIGHT = datetime(2026, 12, 1, tzinfo=UTC)
DISKS = (AttachedVolume(volume_id="data"), AttachedVolume(volume_id="root"))


def backups_of(name, hours):
    server = ServerDescription(id="web", name="web", set_id=name, volumes=DISKS)
    for disk, hour in zip(DISKS, hours, strict=False):
        key, tags = PointKey("a", f"{name}-{disk.volume_id}", disk.volume_id), {SET_TAG: name, SET_SIZE_TAG: "2"}
        yield BackupRow(Point(key, MIDNIGHT + timedelta(hours=hour), tags=tags), server)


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
    rules = RetentionRules({RetentionReason.DAILY: 2})
    verdicts = retention_verdicts(backups, rules, ZoneInfo("UTC"), MIDNIGHT + timedelta(days=9))
    assert {each.child.name for each in verdicts if not each.kept} == {"a-data", "a-root"}


@pytest.mark.parametrize(
    ("may_be_stale", "days", "deleted"), [(True, 7, []), (True, 9, ["b-data"]), (False, 7, ["b-data"])]
)
def test_a_recent_set_stays_while_its_other_disk_may_be_unlisted(may_be_stale, days, deleted):
    backups = [*backups_of("a", (1, 2)), *backups_of("b", (3,)), *backups_of("c", (5,))]
    rules, now = RetentionRules({RetentionReason.LAST: 1}), MIDNIGHT + timedelta(days=days)
    verdicts = retention_verdicts(backups, rules, ZoneInfo("UTC"), now, may_be_stale=may_be_stale)
    assert [each.child.name for each in verdicts if not each.kept] == deleted
