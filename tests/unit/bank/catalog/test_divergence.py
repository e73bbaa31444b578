"""Tests that a name never decides between diverged volumes, and that a failback makes it unambiguous again."""

from dataclasses import replace

import pytest

from cinderbank import lineage
from cinderbank.backup.server_metadata import AttachedVolume, ServerDescription
from cinderbank.bank.catalog import selector
from cinderbank.client.catalog import from_bank
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector
from tests.fakes.backups import back_up, bank_on, sample
from tests.fakes.server_sets import choose_server_set
from tests.unit.bank.catalog.test_search import BY_NAME, KEK, LATER, add, backup_id, chosen, minute, none, volume_of
from tests.unit.bank.catalog.test_selector import BY_PVC, CSI, DAY, TAGS, A, B, C, bank_with, of, restored
from tests.unit.cli.restore.test_newer_backups import site  # noqa: F401  a fixture

D = volume_of(4)


def at(place, volume, contents, marks=(), name="db", tags=TAGS):
    """`contents` has a digit for the data at each minute. The volume is also the only one of a server `db`."""

    def about(number):
        server = ServerDescription(
            id=volume, name=name, set_id=f"s{number}", volumes=(AttachedVolume(volume_id=volume),)
        )
        return {"site": place, "tags": tags, "content_hash": str(contents[number]) * 64, "server": server.to_text()}

    return [each for number in contents for each in of(volume, [number], dict(marks), name, **about(number))]


def server_in(store, **wanted):
    members = from_bank.sample_bank(bank_on(store, now=lambda: LATER), 100, None)[0]
    return choose_server_set(members, "db", BackupSelector(**wanted))[0].members[0].backup_id


def refusals(store):
    with pytest.raises(InvalidSpec) as raised:
        server_in(store)
    found = [none(store, each) for each in (BY_NAME, BY_PVC)]
    assert {each.reason for each in found} == {"SelectorAmbiguous"}
    [warned] = {
        *selector.divergence_warnings(from_bank.history_in_bank(bank_on(store, now=lambda: LATER), None)).values()
    }
    assert all("--site a or --site b" in each.message for each in (raised.value, *found))
    return [each.message for each in (raised.value, warned, *found)]


LOST, AT_B = at("a", A, {1: 0, 5: 0, 10: 1}), at("b", B, {30: 2, 40: 3}, restored(20))
STALE, BACK = at("a", A, {50: 1}), at("a", C, {70: 4}, restored(60, B))
DIVERGED = {
    "A is weeks ahead": ("is unchanged", "has changed", LOST, AT_B, at("a", A, {n * DAY: 1 for n in range(1, 20)})),
    "B is weeks ahead": ("is unchanged", "has changed", LOST, STALE, at("b", B, {20 * DAY: 2}, restored(20))),
    "A wrote before its loss": ("has changed, but not since", "has changed (", LOST, AT_B, at("a", A, {50: 7, DAY: 7})),
    "an exercise at B": ("has changed", "is unchanged", LOST, at("b", B, {30: 1}, restored(20)), at("a", A, {DAY: 2})),
    "the common backup has expired": ("may have changed", "has changed", STALE, AT_B),
    "B was rolled back": ("is unchanged", "has changed", LOST, AT_B, STALE, at("b", C, {48: 5}, restored(45, B))),
    "B was rolled back after A's last backup": ("has changed", "has changed", LOST, AT_B, at("a", A, {50: 7}), at("b", C, {58: 5}, restored(55, B))),
    "B wrote after the failback, and A was rolled back": ("has changed", "has changed", LOST, AT_B, BACK, at("b", B, {80: 9}, restored(20)), at("a", D, {95: 4}, restored(90, C))),
    "A was rebuilt from its own backup": ("is unchanged", "has changed", LOST, AT_B, at("a", C, {70: 1}, restored(60))),
    "B wrote after the failback": ("has changed", "has changed", LOST, AT_B, BACK, at("b", B, {80: 9}, restored(20))),
    "a second disaster": ("is unchanged", "has changed", LOST, AT_B, BACK, at("b", D, {90: 5}, restored(80, C)), at("a", C, {DAY: 4}, restored(60, B))),
}  # fmt: skip
SETTLED = {
    "A stays down": (40, LOST, AT_B),
    "failback": (70, LOST, AT_B, STALE, BACK),
    "B's backups have expired": (70, LOST, STALE, BACK),
    "A's old backups have expired": (70, AT_B, BACK),
    "B is still backed up, unchanged": (70, LOST, AT_B, BACK, at("b", B, {DAY: 3, 2 * DAY: 3, 3 * DAY: 3}, restored(20))),
    "A's old volume is still backed up": (70, LOST, AT_B, BACK, at("a", A, {DAY: 1, 2 * DAY: 1}, tags={})),
    "then a rollback to before the disaster": (90, LOST, AT_B, BACK, at("a", D, {90: 1}, restored(80))),
    "a second failover": (90, LOST, AT_B, STALE, BACK, at("b", D, {90: 5}, restored(80, C))),
    "back by way of a third site": (70, LOST, AT_B, STALE, at("c", C, {58: 5}, restored(55, B)), at("a", D, {70: 5}, restored(65, C))),
    "a rollback was undone before the disaster": (40, LOST, at("a", C, {8: 6}, restored(6)), AT_B),
}  # fmt: skip


@pytest.mark.parametrize("history", DIVERGED)
def test_diverged_volumes_are_refused_with_what_has_changed(history):
    of_a, of_b, *volumes = DIVERGED[history]
    store = bank_with(*volumes)
    for said in refusals(store):
        assert f"at a {of_a}" in said and f"at b {of_b}" in said
    for place in "ab":
        newest = backup_id(max(number for own in volumes for number, _, about in own if about["site"] == place))
        assert chosen(store, replace(BY_NAME, site=place)).backup_id == server_in(store, site=place) == newest


@pytest.mark.parametrize("history", SETTLED)
def test_a_name_is_unambiguous(history):
    number, *volumes = SETTLED[history]
    store = bank_with(*volumes)
    for found in (chosen(store, each) for each in (BY_NAME, BY_PVC)):
        assert found.backup_id == server_in(store) == backup_id(number)
        assert selector.DIVERGED not in [each.reason for each in found.warnings]


def test_a_time_before_the_return_of_a_is_unambiguous():
    assert chosen(bank_with(LOST, AT_B, STALE), replace(BY_NAME, as_of=minute(45))).backup_id == backup_id(40)


def test_another_name_at_b_is_a_rival_with_the_same_pvc_and_a_warning_without():
    assert "diverged" in none(bank_with(LOST, STALE, at("b", B, {30: 2}, CSI | restored(20), "x")), BY_NAME).message
    [warned] = chosen(bank_with(LOST, STALE, at("b", B, {30: 2}, restored(20), "x", {})), BY_NAME).warnings
    assert "at b has changed" in warned.message


def test_at_one_site_an_idle_volume_does_not_displace_one_that_has_changed():
    store = bank_with(at("a", A, {10: 1, 5 * DAY: 1}, tags={}), at("a", B, {30: 2}, restored(20), tags={}))
    assert "Select one with volumeID" in none(store, BY_NAME).message


def test_an_idle_volume_does_not_win_when_the_common_backup_expires():
    store = bank_with(at("a", A, {DAY: 1, 2 * DAY: 1}, tags={}), at("a", B, {30: 2, 40: 3}, restored(20), tags={}))
    assert none(store, BY_NAME).reason == "SelectorAmbiguous"


def test_a_restore_at_a_third_site_does_not_displace_a():
    store = bank_with(LOST, AT_B, at("a", A, {50: 7}), at("c", C, {58: 5}, restored(55, B)))
    assert "--site a or --site c" in none(store, BY_NAME).message


def test_a_failback_into_a_recreated_namespace_settles_the_pvc_unless_the_old_one_goes_on():
    old, new = (TAGS | {lineage.NAMESPACE_UID_TAG: each} for each in "12")
    history = at("a", A, {10: 1, 50: 7}, tags=old), AT_B, at("a", C, {70: 3}, restored(60, B), tags=new)
    assert chosen(bank_with(*history), BY_PVC).backup_id == backup_id(70)
    assert none(bank_with(*history, at("a", A, {80: 8}, tags=old)), BY_PVC).reason == "SelectorAmbiguous"


def test_with_one_site_name_a_rollback_does_not_displace_the_other_cluster():
    one, two, three = (TAGS | {lineage.NAMESPACE_UID_TAG: each} for each in "123")
    before = at("a", A, {10: 1}, tags=one), at("a", B, {30: 2}, restored(20), tags=two)
    rolled_back, rebuilt = (bank_with(*before, at("a", C, {70: 1}, restored(60), tags=each)) for each in (one, three))
    assert "Choose with --tag" in none(rolled_back, BY_PVC).message
    assert chosen(rebuilt, BY_PVC).backup_id == backup_id(70)


def test_two_projects_with_one_site_name_are_two_places():
    one, two = ({lineage.PROJECT_TAG: each} for each in ("one", "two"))
    store = bank_with(at("a", A, {10: 1, 5 * DAY: 3}, tags=one), at("a", B, {30: 2}, restored(20), tags=two))
    assert "or --tag cinderbank.io/project=two" in none(store, BY_NAME).message
    assert chosen(store, replace(BY_NAME, tags=two)).backup_id == backup_id(30)


def test_hashes_with_different_keys_are_not_compared():
    store = bank_with(AT_B)
    back_up(store, sample("t"), backup_id=backup_id(0), site="a", keks=(KEK,))
    add(store, 50, site="a")
    said = none(store, BY_NAME, keks=(KEK,), accepts_plain=True).message
    assert "Compared with" in said and "at a may have changed" in said


def test_the_cli_refuses_without_kubernetes(site):  # noqa: F811
    store, plan = site
    add(store, 30, B, "site-b", volume_metadata=restored(20))
    add(store, DAY)
    [problem] = plan("db")["problems"]
    assert "--site site-a or --site site-b" in problem["message"]
    assert [row["backupID"] for row in plan("db", "--site=site-b")["plan"]] == [backup_id(30)]
