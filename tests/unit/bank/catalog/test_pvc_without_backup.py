"""`doubt_about` is empty only for a PVC of which the bank has no backup."""

from datetime import timedelta
from typing import Any

import pytest

from cinderbank import lineage
from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import absence, volume_listing
from cinderbank.bank.format.records import SessionIntent
from cinderbank.errors import Unavailable
from cinderbank.facts import PointKey, VolumeId
from tests.fakes.backups import NOW, SITE
from tests.fakes.many_backups import commit_one, numbered
from tests.fakes.object_store import MemoryStore

PVC = ("shop", "data")


class BankWithPvcs:
    def __init__(self) -> None:
        self.store = MemoryStore()
        self.bank = StoredBank(self.store, SITE, now=lambda: self.store.now)
        self.id = self.bank.open().bank_id

    def add(self, number: int, pvc: str, volume: int = 1, site: str = SITE, **about: Any) -> PointKey:
        key = numbered(number, site, VolumeId(f"{volume:x}0000000-2222-4333-8444-555555555555"))
        tags = {lineage.PVC_NAMESPACE_TAG: "shop", lineage.PVC_NAME_TAG: pvc}
        commit_one(self.store, key, tags=tags, **about)
        return key

    def doubt(self) -> str:
        return self.bank.doubt_about(PVC, self.id)


@pytest.fixture
def world() -> BankWithPvcs:
    found = BankWithPvcs()
    for number in range(3):
        found.add(number, "other", volume=15)
    return found


def test_backups_of_other_pvcs_are_no_doubt(world: BankWithPvcs) -> None:
    assert world.doubt() == ""
    assert BankWithPvcs().doubt() == ""


def test_another_bank_proves_nothing(world: BankWithPvcs) -> None:
    assert f"holds bank {world.id}, not 123" in world.bank.doubt_about(PVC, "123")


def test_a_bucket_that_was_emptied_proves_nothing(world: BankWithPvcs) -> None:
    world.store.objects.clear()
    assert "any more" in world.doubt()


@pytest.mark.parametrize("pvcs", ["data", "data a", "a data", "a data b", "a data a"])
def test_a_backup_of_any_site_and_time_counts(world: BankWithPvcs, pvcs: str) -> None:
    keys = {pvc: world.add(10 + number, pvc, site="far") for number, pvc in enumerate(pvcs.split())}
    assert keys["data"].backup_id in world.doubt()


def test_a_volume_that_was_created_for_the_pvc_counts(world: BankWithPvcs) -> None:
    world.add(10, "moved", volume_metadata={lineage.CSI_PVC_NAMESPACE: "shop", lineage.CSI_PVC_NAME: "data"})
    assert "once belonged to PVC shop/data" in world.doubt()


def test_an_unreadable_backup_counts_until_it_is_deleted(world: BankWithPvcs) -> None:
    key = world.add(10, "other")
    world.store.put(layout.manifest(*key), b"{}")
    assert "cannot be read" in world.doubt()
    world.store.put(layout.tombstone(*key[:2]), b"")
    assert world.doubt() == ""


@pytest.mark.parametrize("left", ["manifest", "second manifest", "index", "seal"])
def test_what_is_left_of_a_backup_counts(world: BankWithPvcs, left: str) -> None:
    key = world.add(10, "data")
    manifest, commit_record = (world.store.objects.pop(name(*key)) for name in (layout.manifest, layout.commit_record))
    name, body = {
        "manifest": (layout.manifest(*key), manifest),
        "second manifest": (layout.second_copy(layout.manifest(*key)), manifest),
        "index": (layout.index_part(*key, 1, 0), b"x"),
        "seal": (layout.commit_record(*key), commit_record),
    }[left]
    world.store.put(name, body)
    assert key.backup_id in world.doubt()


def test_a_running_backup_counts_once_its_manifest_names_the_pvc(world: BankWithPvcs) -> None:
    def run(key: PointKey) -> None:
        world.store.objects.pop(layout.commit_record(*key), None)
        world.store.put(layout.intent(*key[:2]), SessionIntent(key.volume_id, ()).dump())
        world.store.put(layout.index_part(*key, 1, 0), b"x")

    run(numbered(9))
    run(world.add(10, "other"))
    assert world.doubt() == ""
    run(world.add(11, "data", volume=2))
    assert "has no commit record" in world.doubt()


def test_a_large_bank_costs_two_manifests_for_each_steady_volume(
    world: BankWithPvcs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(absence, "MAX_MIDDLE_MANIFESTS", 5)
    monkeypatch.setattr(volume_listing, "SMALL_SITE_BACKUPS", 5)
    for number in range(10, 50):
        world.add(number, "steady")
    world.store.now = NOW + timedelta(seconds=60)
    world.store.requests.clear()
    assert world.doubt() == ""
    assert sum(key.endswith("/manifest") for _, key in world.store.requests) == 4
    for number, pvc in enumerate(["a", "data", "b"]):
        world.add(50 + number, pvc, volume=2)
    assert "belongs to PVC shop/data" in world.doubt()
    monkeypatch.setattr(absence, "MAX_MOVED_MANIFESTS", 0)
    assert "at most 0 are read" in world.doubt()


def test_a_limit_is_a_doubt_and_an_outage_an_error(world: BankWithPvcs, monkeypatch: pytest.MonkeyPatch) -> None:
    world.store.fail_next("GET")
    with pytest.raises(Unavailable):
        world.doubt()
    with monkeypatch.context() as patch:
        patch.setattr(volume_listing, "MAX_SITE_VOLUMES", 0)
        assert "more than 0 volumes" in world.doubt()
    world.store.after_request = lambda *_: setattr(world.store, "now", world.store.now + timedelta(seconds=5))
    assert "not searched completely" in world.doubt()
