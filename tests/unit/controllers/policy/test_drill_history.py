"""Tests spec.drill.every, and the history limits of drills."""

import pytest

from tests.unit.controllers.policy.test_reconciler import API, PolicyOperator
from tests.unit.policy.children import volume

DRILLS = f"{API}/volumerestores"


def with_one_volume(**spec):
    house = PolicyOperator(**spec)
    house.clouds.found = [volume(1)]
    return house


def end_drills(house, holds="True"):
    condition = {
        "type": "Verified",
        "status": holds,
        "reason": "X",
        "message": "",
        "lastTransitionTime": "2026-11-22T12:00:00Z",
    }
    for raw in house.kube.list_all(DRILLS):
        if "status" not in raw:
            status = {"phase": "Completed", "outcome": {"final": True}, "conditions": [condition]}
            house.kube.put(f"{DRILLS}/{raw['metadata']['name']}", {**raw, "status": status})
    house.settle()


@pytest.mark.parametrize("retention", [{}, {"keepLast": 1}])
def test_every_third_backup_is_drilled_whatever_retention_keeps(retention):
    house = with_one_volume(drill={"every": 3, "successfulHistoryLimit": 2}, retention=retention)
    for _ in range(7):
        house.days(1)
        end_drills(house)
    assert [name[-14:-12] for name in house.kube.names(DRILLS)] == ["26", "29"]


def test_triggered_backups_count_for_drills():
    house = with_one_volume(drill={"every": 1, "failedHistoryLimit": 2})
    for trigger in "abc":
        house.clock.advance(60)
        house.change(trigger=trigger)
        house.settle()
        house.end()
        house.settle()
        end_drills(house, "Unknown")
    assert [name[-10:-8] for name in house.kube.names(DRILLS)] == ["02", "03"]
