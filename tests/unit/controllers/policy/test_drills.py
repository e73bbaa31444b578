"""Tests how a policy creates and deletes the VolumeRestores of its drills."""

from typing import Any

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.errors import Forbidden, Unavailable
from tests.unit.controllers.policy.test_reconciler import API, HOUR, PolicyOperator
from tests.unit.policy.children import volume, volume_id

DRILLED: dict[str, Any] = {"drill": {"interval": "48h", "volumeType": "hdd", "maxConcurrent": 2}}


def end_drills(house: PolicyOperator, *, different: bool = False, unable: bool = False) -> None:
    """Every drill that is at work comes to this end."""
    for raw in house.drills():
        if "outcome" in (raw.get("status") or {}):
            continue
        verified = "False" if different else "Unknown" if unable else "True"
        good = verified == "True"
        raw["status"] = {
            "phase": "Completed" if good else "Failed",
            "outcome": {"final": True},
            "conditions": [
                {"type": "Ready", "status": str(good), "reason": "VolumeTimeout"},
                {"type": "Verified", "status": verified, "reason": "x"},
            ],
        }
        house.kube.put(f"{API}/volumerestores/{raw['metadata']['name']}", raw)
    house.settle()


def one_volume(**spec: Any) -> PolicyOperator:
    house = PolicyOperator(**spec)
    house.clouds.found = [volume(1)]
    return house


def test_a_backup_is_drilled_every_two_days() -> None:
    house = one_volume(**DRILLED)
    house.days(1)
    assert house.condition("Drilled") == ("Unknown", "NoDrillYet")
    [made] = house.drills()
    [backup] = [raw["metadata"]["name"] for raw in house.children()]
    spec = VolumeRestoreSpec.read(made["spec"], "spec")
    assert spec.drill and spec.source.backup_ref is not None
    assert (spec.source.backup_ref.name, spec.target.volume_type) == (backup, "hdd")
    assert spec.target.availability_zone is None
    assert spec.cloud_credentials_ref.secret_name == "openstack"
    assert made["metadata"]["name"] == f"{backup}-drill"
    assert "ownerReferences" not in made["metadata"]
    assert not any("argoproj" in name for name in made["metadata"]["labels"])
    end_drills(house)
    assert house.condition("Drilled") == ("True", "DrillsPassed")
    house.days(1)
    assert len(house.drills()) == 1
    house.days(1)
    assert len(house.drills()) == 2


def test_not_more_at_once_than_asked_for() -> None:
    house = PolicyOperator(**DRILLED)
    house.days(2)
    assert len(house.drills()) == 2
    end_drills(house)
    assert len(house.drills()) == 3


def test_nothing_is_made_twice_when_the_status_is_lost() -> None:
    house = PolicyOperator(**DRILLED)
    house.days(2)
    end_drills(house)
    before = {raw["metadata"]["uid"] for raw in house.drills()}
    raw = house.policy()
    del raw["status"]
    house.kube.put(f"{API}/volumebackuppolicies/nightly", raw)
    house.settle()
    end_drills(house)
    after = {raw["metadata"]["uid"] for raw in house.drills()}
    assert after >= before and len(after) == 3


def test_a_difference_is_told_and_stays() -> None:
    house = one_volume(**DRILLED)
    house.days(2)
    end_drills(house, different=True)
    assert house.condition("Drilled") == ("False", "DrillFoundDifference")
    house.days(8)
    end_drills(house)
    house.days(2)
    assert house.condition("Drilled") == ("False", "DrillFoundDifference")
    assert house.condition("Ready")[0] == "True", "backups go on"


def test_a_drill_that_could_not_be_run() -> None:
    house = one_volume(**DRILLED)
    house.days(2)
    end_drills(house, unable=True)
    assert house.condition("Drilled") == ("False", "DrillFailed")
    house.days(2)
    end_drills(house)
    assert house.condition("Drilled") == ("True", "DrillsPassed")


def test_old_drills_go() -> None:
    house = one_volume(drill={"interval": "24h"})
    for _ in range(5):
        house.days(1)
        end_drills(house)
    assert len(house.drills()) == 1 and len(house.children()) == 5


def test_suspended_policies_begin_nothing() -> None:
    house = one_volume()
    house.days(1)
    house.change(suspend=True, **DRILLED)
    house.settle()
    assert house.drills() == []
    house.change(suspend=False)
    house.settle()
    assert len(house.drills()) == 1


def test_what_was_found_stays_told_while_the_cloud_is_away() -> None:
    house = one_volume(**DRILLED)
    house.days(2)
    end_drills(house, different=True)
    house.clouds.error = Unavailable("the cloud does not answer")
    house.clock.advance(HOUR)
    house.settle()
    assert house.condition("Ready")[0] == "False"
    assert house.condition("Drilled") == ("False", "DrillFoundDifference")


def test_what_can_not_be_made_stops_no_backup() -> None:
    house = one_volume(**DRILLED)
    house.kube.refused["volumerestores"] = Forbidden("no rights to make VolumeRestores")
    house.days(2)
    assert house.condition("Drilled") == ("False", "Forbidden")
    assert house.condition("Ready")[0] == "True" and len(house.children()) == 2


def test_a_name_that_somebody_else_has() -> None:
    house = one_volume(**DRILLED)
    house.clock.advance(24 * HOUR)
    house.settle()
    [name] = [raw["metadata"]["name"] + "-drill" for raw in house.children()]
    house.kube.put(
        f"{API}/volumerestores/{name}",
        {"kind": "VolumeRestore", "metadata": {"name": name, "namespace": "team", "uid": "x"}, "spec": {}},
    )
    house.end()
    house.settle()
    assert house.condition("Drilled") == ("False", "ChildNameTaken")
    assert volume_id(1) not in house.drills()[0]["spec"]


def test_a_drill_whose_field_is_pruned_is_deleted_and_says_which_crd_is_old(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would be a real restore, and each one would leave a volume."""
    house = one_volume(**DRILLED)
    made: list[dict[str, Any]] = []
    create = house.kube.create

    def pruning(path: str, body: dict[str, Any]) -> dict[str, Any]:
        if body["kind"] == "VolumeRestore":
            body = {**body, "spec": {k: v for k, v in body["spec"].items() if k != "drill"}}
            made.append(body)
        return create(path, body)

    monkeypatch.setattr(house.kube, "create", pruning)
    house.days(2)
    assert made and house.drills() == []
    assert house.condition("Drilled") == ("False", "CRDOutdated")
    left = made[-1]
    house.kube.put(f"{API}/volumerestores/{left['metadata']['name']}", left)
    house.reconcile()
    assert house.drills() == [], "what an interruption has left is deleted, too"
    assert house.condition("Drilled") == ("False", "CRDOutdated")
    monkeypatch.undo()
    house.days(1)
    assert len(house.drills()) == 1
    assert house.condition("Drilled")[1] != "CRDOutdated"
