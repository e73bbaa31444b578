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
