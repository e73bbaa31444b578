"""Tests retention by age, for volumes that are gone, and around a rollback and its undo."""

from dataclasses import replace

import pytest

from cinderbank import lineage
from cinderbank.bank.bank import StoredBank
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector, SelectionFailure
from cinderbank.policy.age import parse_age
from tests.fakes.clock import START
from tests.fakes.many_backups import commit_one
from tests.fakes.object_store import MemoryStore
from tests.unit.controllers.policy.test_pvcs import pvc
from tests.unit.controllers.policy.test_reconciler import BACKUPS, HOUR, PolicyOperator
from tests.unit.policy.children import DAY, volume, volume_id
from tests.unit.policy.failing_runs import HOOKED, kept, later, run_daily
from tests.unit.policy.test_adoption import key_at

LABELS = {"app": "db"}
BY_PVC = {"persistentVolumeClaims": {"matchLabels": LABELS}}
CSI = {lineage.CSI_PVC_NAMESPACE: "team", lineage.CSI_PVC_NAME: "data"}


def restored(days=0):
    return {lineage.RESTORE_UID: "r", **lineage.restored_volume_metadata(volume_id(1), {}, START + days * DAY)}


def test_ages():
    assert parse_age("1y6mo", "age") == (366 + 6 * 31) * DAY
    assert parse_age("1w2d12h", "age") == 9.5 * DAY
    for wrong in ("6m", "0d", "", "d", "10000d", "1d\n"):
        with pytest.raises(InvalidSpec, match=r"age is .*such as 36h"):
            parse_age(wrong, "age")


def test_keep_within_counts_from_the_newest_backup():
    house = PolicyOperator(retention={"keepWithin": "2d", "keepLast": 0})
    run_daily(house, 5)
    assert kept(house) == [3, 4, 5]
    house.change(suspend=True)
    later(house, 100 * 24 * HOUR)
    assert kept(house) == [3, 4, 5]


def lost(new=(), **spec):
    """Volume 1 has two backups, and is deleted after the second day."""
    retention = {"keepLast": 2, "expireGoneAfter": "3d", **spec.pop("retention", {})}
    house = PolicyOperator(retention=retention, **spec)
    run_daily(house, 2)
    house.clouds.found = [*house.clouds.found[1:], *new]
    later(house)
    return house


@pytest.mark.parametrize("spec", [{}, {"template": HOOKED}])
def test_backups_of_a_gone_volume_expire_unless_held(spec):
    house = lost(**spec)
    house.kube.merge_patch(f"{BACKUPS}/{house.children()[0]['metadata']['name']}", {"spec": {"hold": True}})
    assert house.status["goneVolumes"] == [{"volumeID": volume_id(1), "sinceTime": "2026-11-24T13:00:00Z"}]
    run_daily(house, 2)
    assert kept(house) == [1, 2]
    run_daily(house, 1)
    assert (kept(house), kept(house, 2)[-2:]) == ([1], [4, 5])
    assert house.condition("RetentionApplied") == ("True", "Applied")


@pytest.mark.parametrize("jumps", [[400], [-400, 400]])
def test_a_jump_of_the_clock_expires_nothing(jumps):
    house = lost()
    for days in jumps:
        later(house, days * 24 * HOUR)
        house.end()
    later(house)
    assert kept(house) == [1, 2]
    run_daily(house, 4)
    assert kept(house) == []


def test_a_dry_run_shows_what_would_expire():
    house = lost(retention={"dryRun": True, "keepLast": 9})
    run_daily(house, 4)
    assert kept(house) == [1, 2] and house.status["retention"]["preview"][0]["why"] == ["VolumeGone"]


@pytest.mark.parametrize("days_before", [0, 2])
def test_a_volume_that_only_the_list_lacks_is_not_gone(days_before):
    house = PolicyOperator(retention={"keepLast": 2, "expireGoneAfter": "3d"})
    run_daily(house, 2)
    missing = house.clouds.found.pop(0)
    run_daily(house, days_before)
    house.clouds.unlisted = [missing]
    run_daily(house, 5)
    assert kept(house) == [1, 2]


def test_other_credentials_prove_nothing():
    house = lost()
    for raw in house.children():
        house.kube.objects[f"{BACKUPS}/{raw['metadata']['name']}"]["status"]["project"] = "another"
    run_daily(house, 5)
    assert kept(house) == [1, 2] and "goneVolumes" not in house.status


@pytest.mark.parametrize("include_replaced", [None, True])
def test_a_new_volume_under_the_name_displaces_nothing(include_replaced):
    house = lost([volume(4, "v1")], retention={"includeReplaced": include_replaced})
    run_daily(house, 6)
    assert (kept(house), kept(house, 4)) == ([1, 2], [7, 8])
    assert house.condition("RetentionApplied") == ("False", "VolumesNotSelected")


def test_a_restored_volume_lets_them_expire_once_it_has_a_backup():
    house = lost([volume(4, "v1", metadata=restored())])
    run_daily(house, 4, failing=[4])
    assert kept(house) == [1, 2]
    run_daily(house, 4)
    assert kept(house) == []


def with_pvc(**retention):
    house = PolicyOperator(selector=BY_PVC, rpo="26h", retention={"keepLast": 2, **retention})
    house.clouds.found = [volume(1, metadata=CSI)]
    bind(house, 1)
    run_daily(house, 2)
    return house


def bind(house, number):
    pvc(house, "data", volume_id(number), labels=LABELS)
    found = house.clouds.found
    house.clouds.found = [replace(it, status="in-use" if it.id == volume_id(number) else "available") for it in found]
    later(house, 120)
    assert house.condition("Ready") == ("True", "OnSchedule") and "lostVolumes" not in house.status


@pytest.mark.parametrize("metadata", [CSI, {}, {"cinderbank.io/created-empty": "r", **CSI}])
def test_an_empty_volume_in_the_pvc_displaces_nothing(metadata):
    house = with_pvc(includeReplaced=True, expireGoneAfter="1d")
    house.clouds.found = [volume(2, metadata=metadata)]
    bind(house, 2)
    run_daily(house, 4)
    assert (kept(house), kept(house, 2)) == ([1, 2], [5, 6])


@pytest.mark.parametrize("metadata", [CSI, {}])
@pytest.mark.parametrize("days_between", [0, 3])
def test_a_rollback_and_its_undo_lose_no_volume_and_no_history(days_between, metadata):
    house = with_pvc(expireGoneAfter="1d")
    own = metadata if not days_between else CSI  # a backup records the PVC in any case
    house.clouds.found.append(volume(2, metadata=restored(2) | own, created_at=house.clock.now()))
    bind(house, 2)
    run_daily(house, days_between)
    between = [4, 5] if days_between else []
    assert (kept(house), kept(house, 2)) == ([1, 2], between)
    bind(house, 1)
    run_daily(house, 3)
    assert (kept(house), kept(house, 2)) == ([days_between + 4, days_between + 5], between)
    assert house.condition("Ready")[0] == house.condition("RPOMet")[0] == "True"


def test_with_include_replaced_an_undo_ends_the_common_history():
    house = with_pvc(includeReplaced=True)
    house.clouds.found.append(volume(2, metadata=restored(2) | CSI, created_at=house.clock.now()))
    bind(house, 2)
    run_daily(house, 1)
    assert (kept(house), kept(house, 2)) == ([2], [3])
    bind(house, 1)
    run_daily(house, 3)
    assert (kept(house), kept(house, 2)) == ([5, 6], [3])


OF_PVC = {lineage.PVC_NAMESPACE_TAG: "team", lineage.PVC_NAME_TAG: "data"}


def chosen(selector, *history):
    """The volume that a restore takes after these nightly backups, each of a volume and its metadata."""
    bank = StoredBank(MemoryStore(), "a", now=lambda: START + 30 * DAY)
    bank.open()
    for days, (number, metadata) in enumerate(history):
        key = key_at(START + days * DAY, number)
        commit_one(bank.store, key, tags=OF_PVC, volume_metadata=CSI | metadata, volume_name="db")
    found = bank.select(selector)
    if isinstance(found, SelectionFailure):
        assert volume_id(3) in found.message  # it names the volumes to choose from
        return None
    return int(bank.find(found.backup_id).volume_id[:8], 16)


def test_a_pvc_means_the_volume_that_had_it_last_also_after_an_undo():
    old, new, selector = (1, {}), (2, restored(0.5)), BackupSelector(tags=OF_PVC)
    assert chosen(selector, old, new, new) == 2
    assert chosen(selector, old, new, new, old) == 1
    assert chosen(selector, old, new, old, new) == 2


@pytest.mark.parametrize("selector", [BackupSelector(tags=OF_PVC), BackupSelector(volume_name="db")])
@pytest.mark.parametrize("metadata", [{}, {"cinderbank.io/created-empty": "r"}])
def test_no_restore_takes_an_empty_volume_for_the_lost_one(selector, metadata):
    empty = [(3, metadata)] * 5
    assert chosen(selector, (1, {}), *empty) is None
    assert chosen(selector, (1, {}), (2, restored(0.5)), *empty) is None
