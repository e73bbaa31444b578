"""Backups that are restored together are kept together, and count together."""

from dataclasses import replace
from zoneinfo import ZoneInfo

import pytest

from cinderbank.policy.retention import RetentionReason, RetentionRules, backups_in_kept_groups
from cinderbank.policy.volume_selection import PolicyBackupState, RetryAttempt
from tests.unit.controllers.policy.test_reconciler import HOUR, TEMPLATE, PolicyOperator
from tests.unit.controllers.policy.test_servers import DB, OF_DB, with_servers
from tests.unit.policy.children import child, volume, volume_id
from tests.unit.policy.failing_runs import HOOKED, finish, kept, later, run_daily, running


@pytest.mark.parametrize(("template", "expected"), [(HOOKED, [1, 2, 3, 4, 5, 6]), (TEMPLATE, [3, 4, 5, 6])])
def test_complete_runs_outlast_a_volume_that_keeps_failing(template, expected):
    house = PolicyOperator(template=template, retention={"keepLast": 3, "failedLast": 0})
    run_daily(house, 3)
    run_daily(house, 3, {2})
    assert (kept(house), kept(house, 2)) == (expected, [1, 2, 3])


def test_the_last_consistent_backup_outlasts_a_hook_that_keeps_failing():
    house = PolicyOperator(template=HOOKED, retention={"keepLast": 3}, selector={"volumeIDs": [volume_id(1)]})
    run_daily(house, 4)
    assert house.condition("Consistent") == ("True", "HooksHeld")
    run_daily(house, 4, held=False)
    assert kept(house) == [4, 6, 7, 8]
    assert house.condition("Consistent") == ("False", "HooksFailed")
    assert house.condition("Ready")[1] == "HooksFailed"


@pytest.mark.parametrize("hooks", [HOOKED["spec"]["hooks"], None])
def test_complete_and_consistent_and_both_are_kept_until_they_are_replaced(hooks):
    house = PolicyOperator(template=HOOKED, retention={"keepLast": 1})
    run_daily(house, 2)
    run_daily(house, 1, {2})
    run_daily(house, 1, held=False)
    run_daily(house, 2, {2}, held=False)
    assert kept(house) == [2, 3, 4, 6]
    house.change(template={"spec": {"hooks": hooks}})
    run_daily(house, 1)
    assert kept(house) == [7]


def test_a_run_replaces_another_only_if_the_bank_has_all_of_it():
    house = PolicyOperator(template=HOOKED, retention={"keepLast": 1, "dryRun": True})
    run_daily(house, 1)
    run_daily(house, 1, lost={2})
    run_daily(house, 1, {3})
    house.change(retention={"dryRun": False})
    house.settle()
    assert kept(house) == [1, 3]


def test_a_run_of_the_old_selection_stays_until_one_of_the_new_is_complete():
    house = PolicyOperator(template=HOOKED, retention={"keepLast": 1}, selector={"volumeNames": ["v[12]"]})
    run_daily(house, 1)
    house.change(selector={"volumeNames": ["v[13]"]})
    run_daily(house, 2, {3})
    assert kept(house) == [1, 3]
    run_daily(house, 1)
    assert (kept(house), kept(house, 2)) == ([4], [1])
    assert house.condition("RetentionApplied") == ("False", "VolumesNotSelected")


def test_a_deleted_server_keeps_its_last_sets():
    house = with_servers(selector=OF_DB | {"volumeNames": ["v1"]}, retention={"keepLast": 2})
    run_daily(house, 2)
    del house.clouds.nova.cloud.servers[DB.id], house.clouds.found[1]
    run_daily(house, 3)
    assert kept(house) == [1, 2, 4, 5]


def test_a_run_that_skips_a_volume_is_partial_and_replaces_no_complete_one():
    house = PolicyOperator(template=HOOKED, retention={"keepLast": 1}, selector={"volumeNames": ["v[12]"]})
    run_daily(house, 1)
    later(house, 24 * HOUR)
    running(house)[2]["status"] = {"phase": "Transferring", "outcome": {}}
    finish(house)
    later(house, 24 * HOUR)
    assert running(house)[1]["spec"]["set"].items() >= {"size": 1, "partial": True}.items()
    finish(house)
    assert kept(house) == [1, 3]
    assert house.condition("Consistent") == ("False", "SetPartial")


@pytest.mark.parametrize(("count", "maximum", "partial"), [(3, 3, None), (3, 2, True), (65, 100, True)])
def test_a_set_that_is_not_the_whole_selection_is_partial(count, maximum, partial):
    house = PolicyOperator(template=HOOKED, maxVolumes=maximum, trigger="now")
    house.clouds.found = [volume(n) for n in range(count)]
    house.settle()
    assert {each["spec"]["set"].get("partial") for each in house.children()} == {partial}
    finish(house)
    assert (house.condition("Consistent")[0] == "True") is not bool(partial)


def test_young_backups_of_different_runs_do_not_meet_the_rpo_of_a_server():
    house = with_servers(selector=OF_DB, rpo="26h")
    for failing in ((), {1}, {2}):
        run_daily(house, 1, failing)
    assert house.condition("RPOMet") == ("False", "TooOld")


@pytest.mark.parametrize("numbers", [(4, 2), (4, 1, 2)])
def test_a_new_server_with_the_old_volumes_does_not_displace_the_sets_of_the_old_one(numbers):
    house = with_servers(selector={"servers": {"names": [DB.name]}}, retention={"keepLast": 3})
    run_daily(house, 3)
    new = replace(DB, id=volume_id(99), volume_ids=tuple(map(volume_id, numbers)))
    house.clouds.nova.cloud.servers, house.clouds.found = {new.id: new}, list(map(volume, numbers))
    run_daily(house, 4)
    assert (kept(house, 1)[:3], kept(house, 2)) == ([1, 2, 3], [1, 2, 3, 5, 6, 7])


def test_a_repeat_whose_hook_failed_does_not_displace_the_consistent_attempt():
    house = PolicyOperator(template=HOOKED, retention={"keepLast": 7})
    run_daily(house, 1, {2})
    later(house)
    finish(house, {2}, held=False)
    later(house, 23 * HOUR)
    finish(house)
    assert kept(house) == [1, 1, 2]


def test_consistent_does_not_speak_of_older_backups_than_the_newest():
    house = PolicyOperator(template=HOOKED)
    run_daily(house, 1)
    house.change(template={"spec": {"hooks": None}})
    run_daily(house, 1)
    house.change(template=HOOKED)
    house.settle()
    assert house.condition("Consistent") == ("Unknown", "NoBackupYet")


def test_a_run_that_a_repeat_has_completed_is_kept_for_same_run():
    repeat = replace(child(2.1, of=2), attempt=RetryAttempt(child(2).run_at, 1))
    made = [child(1), child(1, of=2), child(2), child(2, PolicyBackupState.FAILED, of=2), repeat, child(3)]
    lines = {volume_id(each): volume_id(each) for each in (1, 2)}
    needed = backups_in_kept_groups(
        RetentionRules(keep={RetentionReason.LAST: 1}), [replace(it, run_size=2) for it in made], ZoneInfo("UTC"), lines
    )
    assert needed.keys() == {each.name for each in (child(1), child(1, of=2), child(2), repeat)}
