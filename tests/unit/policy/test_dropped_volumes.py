"""A policy tells of volumes that have dropped out of its selection, and follows those that were restored."""

from dataclasses import replace

import pytest

from cinderbank.api.volume_backup_policy import MAX_LISTED
from cinderbank.lineage import CSI_PVC_NAME, CSI_PVC_NAMESPACE, RESTORE_UID, restored_volume_metadata
from tests.unit.controllers.policy.test_pvcs import LABELS, pvc
from tests.unit.controllers.policy.test_reconciler import POLICIES, PolicyOperator
from tests.unit.controllers.policy.test_servers import DB, OF_DB, with_servers
from tests.unit.policy.children import volume, volume_id
from tests.unit.policy.failing_runs import kept, later, run_daily

BY_PVC = {"persistentVolumeClaims": {"matchLabels": LABELS}}
DATA = {CSI_PVC_NAMESPACE: "team", CSI_PVC_NAME: "data"}


def lost(house):
    later(house, 120)
    found = [each["volumeID"] for each in house.status.get("lostVolumes", ())]
    assert house.condition("Ready") == (("False", "VolumesLost") if found else ("True", "OnSchedule"))
    assert all(each in house.status["conditions"][0]["message"] for each in found)
    return [int(each[:8], 16) for each in found]


def with_pvcs(selector=BY_PVC):
    house = PolicyOperator(selector=selector, retention={"keepLast": 2})
    house.clouds.found = [volume(1, metadata=DATA), volume(2)]
    pvc(house, "data", volume_id(1), labels=LABELS)
    pvc(house, "log", volume_id(2), labels=LABELS)
    run_daily(house, 2)
    return house


def restore(house, number, name="", metadata=DATA):
    marks = restored_volume_metadata(volume_id(1), {}, house.clock.now())
    house.clouds.found.append(volume(number, name, metadata=metadata | marks, created_at=house.clock.now()))


def test_a_volume_that_an_edit_drops_is_not_lost():
    house = PolicyOperator()
    run_daily(house, 1)
    house.change(selector={"volumeNames": ["v[23]"]})
    assert lost(house) == lost(house) == []


@pytest.mark.parametrize(("name", "expected"), [("v1", [4]), ("audit", [])])
def test_only_a_namesake_takes_the_place_of_a_deleted_volume(name, expected):
    house = PolicyOperator(selector={"volumeIDs": [volume_id(1), volume_id(2)]})
    run_daily(house, 1)
    del house.clouds.found[0]
    restore(house, 4, name, {})
    assert lost(house) == expected


def test_a_renamed_volume_is_lost_until_it_is_excluded():
    house = PolicyOperator(rpo="26h")
    run_daily(house, 1)
    house.clouds.found[0] = volume(1, "other")
    run_daily(house, 2)
    assert (lost(house), house.condition("RPOMet")) == ([1], ("False", "TooOld"))
    house.change(selector={"volumeNames": ["v?"]})
    assert lost(house) == [1]
    house.change(selector={"exclude": {"volumeIDs": [volume_id(1)]}})
    assert lost(house) == []
    house.change(selector={"exclude": None})
    house.clouds.found[1] = volume(2, "other")
    assert lost(house) == [2]


def test_a_loss_outlasts_the_status_and_ends_with_the_volume():
    house = with_servers(selector=OF_DB)
    run_daily(house, 1)
    house.clouds.nova.cloud.servers[DB.id] = replace(DB, volume_ids=(volume_id(1),))
    del house.kube.objects[f"{POLICIES}/nightly"]["status"]
    assert lost(house) == [2]
    del house.clouds.found[1]
    assert lost(house) == []


@pytest.mark.parametrize(("names", "expected"), [("v*", [1]), ("v[23]", [])])
def test_a_loss_outlasts_a_policy_that_is_applied_anew_with_its_selector(names, expected):
    house = PolicyOperator()
    run_daily(house, 1)
    house.clouds.found[0] = volume(1, "other")
    assert lost(house) == [1]
    del house.kube.objects[f"{POLICIES}/nightly"]
    house.put("nightly", selector={"volumeNames": [names]})
    assert lost(house) == lost(house) == expected


def test_a_relabelled_pvc_is_lost_although_a_copy_is_selected():
    house = with_pvcs()
    restore(house, 4, "v1")
    pvc(house, "copy", volume_id(4), labels=LABELS)
    pvc(house, "data", volume_id(1), labels={})
    assert lost(house) == [1]
    pvc(house, "data", volume_id(1), labels=LABELS)
    assert lost(house) == []


@pytest.mark.parametrize("is_retained", [False, True])
@pytest.mark.parametrize("selector", [BY_PVC, {"volumeIDs": [volume_id(1), volume_id(2)]}])
def test_a_restored_pvc_that_the_selector_misses_is_lost(selector, is_retained):
    house = with_pvcs(selector)
    restore(house, 4)
    pvc(house, "data", volume_id(4), labels={})
    if not is_retained:
        del house.clouds.found[0]
    assert lost(house) == lost(house) == [4]


@pytest.mark.parametrize("is_retained", [False, True])
def test_on_request_a_pvc_has_one_history_across_restores(is_retained):
    house = with_pvcs()
    house.change(retention={"includeReplaced": True})
    for number in (4, 5):
        if not is_retained:
            house.clouds.found = [volume(2)]
        restore(house, number)
        pvc(house, "data", volume_id(number), labels=LABELS)
        assert lost(house) == []
        run_daily(house, 1)
    assert [kept(house, each) for each in (1, 4, 5)] == [[], [3], [4]]
    assert house.condition("RetentionApplied") == ("True", "Applied")


def test_a_rollback_costs_no_backup_of_the_old_volume():
    house = with_pvcs()
    house.clouds.found = [volume(2)]
    restore(house, 4)
    pvc(house, "data", volume_id(4), labels=LABELS)
    run_daily(house, 3)
    assert (lost(house), kept(house, 1), kept(house, 4)) == ([], [1, 2], [4, 5])
    assert house.condition("RetentionApplied") == ("False", "VolumesNotSelected")


@pytest.mark.parametrize(("name", "is_restored", "left"), [("v1", True, []), ("v1-b", True, [1]), ("v1", False, [1])])
def test_only_its_restored_namesake_replaces_the_backups_of_a_deleted_volume(name, is_restored, left):
    house = PolicyOperator(retention={"keepLast": 1, "includeReplaced": True})
    run_daily(house, 1)
    house.clouds.found = [] if is_restored else [volume(4, name)]
    if is_restored:
        restore(house, 4, name, {})
    run_daily(house, 2)
    assert kept(house) == left


def test_an_old_volume_that_was_still_backed_up_displaces_nothing_of_the_restored_one():
    house = PolicyOperator(retention={"keepLast": 1, "includeReplaced": True})
    restore(house, 0, "v1", {})
    run_daily(house, 1)
    house.clouds.found = house.clouds.found[-1:]
    assert (lost(house), kept(house, 0), kept(house, 1)) == ([], [1], [1])


def test_a_pvc_whose_volume_the_project_cannot_see_is_named():
    house = with_pvcs()
    pvc(house, "foreign", volume_id(9), labels=LABELS)
    later(house)
    assert house.condition("Stalled") == ("True", "ClaimsNotInProject")
    assert "team/foreign" in house.status["conditions"][0]["message"]
    house.change(selector={"exclude": {"volumeIDs": [volume_id(9)]}})
    assert lost(house) == []


def test_a_pvc_that_is_newer_than_the_list_of_volumes_is_found():
    house = PolicyOperator()
    house.settle()
    house.clouds.found.append(volume(4))
    pvc(house, "new", volume_id(4), labels=LABELS)
    house.change(selector=BY_PVC)
    house.settle()
    assert house.status["volumesSelected"] == 4


def test_a_restored_server_that_the_selector_misses_is_lost_although_its_volume_has_no_name():
    house = with_servers(selector=OF_DB | {"volumeNames": ["v3"]})
    house.clouds.found[0] = replace(volume(1), name="")
    run_daily(house, 1)
    del house.clouds.nova.cloud.servers[DB.id], house.clouds.found[:2]
    restore(house, 4, metadata={})
    house.clouds.found[-1] = replace(house.clouds.found[-1], name="")
    assert lost(house) == [4]


def test_a_namesake_takes_the_place_of_a_volume_that_is_deleted_days_after_the_restore():
    house = PolicyOperator(selector={"volumeIDs": [volume_id(1), volume_id(2)]})
    run_daily(house, 1)
    restore(house, 4, "v1", {})
    run_daily(house, 2)
    assert lost(house) == []
    del house.clouds.found[0]
    assert lost(house) == [4]


@pytest.mark.parametrize(("metadata", "expected"), [({RESTORE_UID: "u"}, [4]), ({}, [])])
def test_a_namesake_that_a_release_has_restored_takes_the_place_of_a_deleted_volume(metadata, expected):
    house = PolicyOperator(selector={"volumeIDs": [volume_id(1), volume_id(2)]})
    run_daily(house, 1)
    house.clouds.found[0] = volume(4, "v1", metadata=metadata, created_at=house.clock.now())
    assert lost(house) == expected


@pytest.mark.parametrize("is_edited", [False, True])
def test_a_pvc_that_a_release_has_restored_without_labels_is_lost_after_the_upgrade(is_edited):
    house = with_pvcs()
    if is_edited:
        house.change(rpo="26h")
        house.settle()
    house.clouds.found[0] = volume(4, metadata=DATA | {RESTORE_UID: "u"}, created_at=house.clock.now())
    pvc(house, "data", volume_id(4), labels={})
    status = house.kube.objects[f"{POLICIES}/nightly"]["status"]
    status["volumes"] = [each for each in status["volumes"] if each["volumeID"] != volume_id(1)]
    del status["observedSelector"]
    assert lost(house) == lost(house) == [4]


def test_an_edit_does_not_release_the_lost_volumes_that_the_status_has_no_space_for():
    house, numbers = PolicyOperator(), range(1, MAX_LISTED + 3)
    house.clouds.found = [volume(each) for each in (0, *numbers)]
    run_daily(house, 1)
    house.clouds.found[1:] = [volume(each, "other") for each in numbers]
    later(house, 120)
    named = [each["volumeID"] for each in house.status["lostVolumes"]]
    house.change(selector={"volumeIDs": named})
    assert lost(house) == [MAX_LISTED + 1, MAX_LISTED + 2]
