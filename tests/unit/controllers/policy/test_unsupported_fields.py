"""A policy with template.spec.copies or spec.verify makes its backups, and says what replaces the field."""

import pytest

from cinderbank.api.view import VolumeBackupPolicy
from tests.unit.controllers.policy.test_drill_history import DRILLS, end_drills, with_one_volume
from tests.unit.controllers.policy.test_reconciler import API, TEMPLATE, PolicyOperator
from tests.unit.policy.failing_runs import run_daily

COPIED = {"spec": TEMPLATE["spec"] | {"copies": [{"bankRef": {"name": "far"}}]}}
VERIFY = {"schedule": "0 5 * * *", "level": "Full"}


def ready_message(house):
    return VolumeBackupPolicy(house.policy()).condition("Ready").message


def remaining(house):
    return [each for each in house.children() if "deletionTimestamp" not in each["metadata"]]


def remove_copies(house):
    house.change(template={"spec": {"copies": None}})
    house.settle()


@pytest.mark.parametrize("first_phase", ["Completed", "Failed"])
def test_with_copies_retention_deletes_nothing_until_the_field_is_removed(first_phase):
    house = with_one_volume(template=COPIED, retention={"keepLast": 1, "failedLast": 0}, repeat={"limit": 0})
    house.days(2, first_phase)
    house.days(1)
    assert (len(remaining(house)), house.status["retention"]["toDelete"]) == (3, 2)
    assert house.condition("Ready") == house.condition("RetentionApplied") == ("False", "CopiesNotSupported")
    assert "spec.copyTo" in ready_message(house)
    remove_copies(house)
    assert (len(remaining(house)), house.condition("Ready")[0]) == (1, "True")


def test_with_copies_the_backups_of_a_deleted_volume_do_not_expire():
    house = PolicyOperator(template=COPIED, retention={"expireGoneAfter": "1d"})
    run_daily(house, 1)
    house.clouds.found.pop()
    run_daily(house, 3)
    count = len(house.children())
    assert (len(remaining(house)), house.status["retention"]["preview"][0]["why"]) == (count, ["VolumeGone"])
    remove_copies(house)
    assert len(remaining(house)) == count - 1


def test_with_copies_old_drills_stay():
    house = with_one_volume(template=COPIED, drill={"every": 1})
    for _ in range(3):
        house.days(1)
        end_drills(house)
    assert len(house.kube.names(DRILLS)) == 3
    remove_copies(house)
    assert len(house.kube.names(DRILLS)) == 1


def test_with_verify_only_the_checks_stop():
    house = with_one_volume(verify=VERIFY, retention={"keepLast": 1})
    house.days(2)
    assert (len(remaining(house)), house.kube.names(f"{API}/bankchecks")) == (1, [])
    assert "RetentionDeleted" in house.said
    assert house.condition("Ready") == ("False", "VerifyNotSupported")
    assert "spec.maintenance.check" in ready_message(house)
    house.change(verify=None)
    house.settle()
    assert house.condition("Ready")[0] == "True"


def test_both_fields_are_named_at_once():
    house = with_one_volume(template=COPIED, verify=VERIFY)
    house.settle()
    assert "spec.copyTo" in ready_message(house) and "spec.maintenance.check" in ready_message(house)


def test_an_empty_list_of_copies_asks_for_nothing():
    house = with_one_volume(template={"spec": TEMPLATE["spec"] | {"copies": []}}, retention={"keepLast": 1})
    house.days(2)
    assert (len(remaining(house)), house.condition("Ready")[0]) == (1, "True")
