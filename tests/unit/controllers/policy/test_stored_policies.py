"""Policies that a release has stored continue."""

from datetime import datetime

import pytest

from tests.fixtures.releases import RELEASES, stored
from tests.unit.controllers.policy.test_reconciler import API, PolicyOperator
from tests.unit.policy.children import volume

CHECKS = f"{API}/bankchecks"


def taken_over(release, scenario):
    [state] = [each for each in stored(release, "policies") if each["scenario"] == scenario]
    house = PolicyOperator()
    house.kube.objects = state["objects"]
    house.kube._version, house._ids = 10_000, 1000
    house.clock.advance((datetime.fromisoformat(state["time"]) - house.clock.now()).total_seconds())
    return house


@pytest.mark.parametrize("release", RELEASES)
def test_a_stored_policy_finishes_its_run_and_makes_no_backup_twice(release):
    house = taken_over(release, "during-a-run")
    house.clouds.found = [volume(number) for number in range(1, 23)]
    assert "run" in house.status
    house.settle()
    working = [each["spec"]["source"]["volumeID"] for each in house.children() if "status" not in each]
    assert sorted(working) == [each.id for each in house.clouds.found]
    assert ("run" in house.status, house.status["missedRuns"]) == (False, 0)
    has_verify = "verify" in house.policy()["spec"]
    assert house.condition("Ready") == (("False", "VerifyNotSupported") if has_verify else ("True", "OnSchedule"))


@pytest.mark.parametrize("release", RELEASES)
def test_a_stored_policy_keeps_its_counts_and_its_children(release):
    house = taken_over(release, "between-runs")
    checks = house.kube.names(CHECKS)
    house.settle()
    assert (house.status["deletedInRun"], house.kube.names(CHECKS)) == (3, checks)
    assert house.status["retention"].keys() == {"kept", "toDelete", "preview"}
    assert house.status.keys().isdisjoint({"drills", "verify"})
    assert "Checked" not in [each["type"] for each in house.status["conditions"]]
