"""The table of client/move/direction.py. Times are hours, and the move goes from the volume `source` to `target`."""

from datetime import UTC, datetime, timedelta

import pytest

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.move.direction import Ancestry, why_not_replaceable
from cinderbank.facts import PointKey


def at(hour):
    return datetime(2027, 1, 1, tzinfo=UTC) + timedelta(hours=hour)


FAILOVER = {"source": ("target", "target", 5)}
"""For each restored volume: its parent, its origin, and when it was restored."""
CASES = {
    "no later backup": (FAILOVER, 2, {1: "m:old", 2: "m:same"}, ""),
    "all backups have expired": (FAILOVER, 2, {}, ""),
    "equal later backups": (FAILOVER, 2, {2: "m:same", 7: "m:same"}, ""),
    "one stale backup": (FAILOVER, 2, {2: "m:same", 7: "m:other", 8: "m:other"}, "after a crash"),
    "the target goes on": (FAILOVER, 2, {2: "m:same", 7: "m:other", 8: "m:third"}, "kept running"),
    "an older backup was restored": (FAILOVER, 1, {1: "m:old", 2: "m:newer"}, "differs"),
    "the restored backup has expired": (FAILOVER, 2, {1: "m:same", 7: "m:same"}, "cannot be compared"),
    "another key or chunk size": (FAILOVER, 2, {2: "m:same", 7: "n:same"}, "cannot be compared"),
    "not in the catalog yet": (FAILOVER, 2, {2: "m:same", 7: ""}, "cannot be compared"),
    "only the time of the restore is known": (FAILOVER, None, {1: "m:old", 2: "m:same", 7: "m:same"}, ""),
    "a rollback at the source": ({"source": ("b", "first", 9), "b": ("target", "first", 5)}, 8, {2: "m:same"}, ""),
    "a change before that rollback": (
        {"source": ("b", "first", 9), "b": ("target", "first", 5)},
        8,
        {2: "m:same", 6: "m:other"},
        "differs",
    ),
    "a gap, and the target is the origin": ({"source": ("gone", "target", 9)}, 8, {2: "m:same"}, ""),
    "a gap": ({"source": ("gone", "first", 9), "target": ("first", "first", 1)}, 8, {}, "same origin"),
    "siblings": ({"source": ("first", "first", 5), "target": ("first", "first", 6)}, 2, {}, "same origin"),
    "the wrong direction": ({"target": ("b", "source", 9), "b": ("source", "source", 5)}, None, {}, "may be wrong"),
    "unrelated": ({}, None, {}, "no restore connects"),
    "a cycle": ({"source": ("b", "b", 5), "b": ("source", "b", 5)}, None, {}, "no restore connects"),
}


@pytest.mark.parametrize(("restores", "snapshot_hour", "backups", "expected"), CASES.values(), ids=CASES)
def test_whether_the_target_may_be_replaced(restores, snapshot_hour, backups, expected):
    ancestry = Ancestry(
        Backup(key=PointKey("a", str(hour), "target"), at=at(hour + 0.0001), fingerprint=it)
        for hour, it in backups.items()
    )
    for volume, (parent, origin, hour) in restores.items():
        ancestry.add_metadata(volume, lineage.restored_volume_metadata(parent, {lineage.ORIGIN: origin}, at(hour)))
    if snapshot_hour:
        ancestry.add_restore("source", None, at(snapshot_hour))
    doubt = why_not_replaceable(ancestry, "source", "target")
    assert expected in doubt and bool(doubt) == bool(expected)
