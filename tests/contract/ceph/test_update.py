"""Tests the update of a standby volume on real Ceph."""

from dataclasses import replace

import pytest

from cinderbank.facts import StandbyUpdateResult
from cinderbank.ports.ceph import CEPH_UNUSABLE, RbdVolume
from cinderbank.ports.jobs import UpdateTransfer
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.update import run_update
from tests.contract.ceph.backups import CephBackups
from tests.contract.ceph.images import OBJECT, SIZE, Pools, Volume, name_of
from tests.contract.ceph.test_transport import FIRST, fails, filled
from tests.fakes.backups import SITE


class CephStandby:
    """Passes the result of each update to the next one, as the operator does. Cinder's record shows no attachment."""

    def __init__(self, backups: CephBackups, volume: Volume) -> None:
        self.backups, self.volume = backups, volume
        self.next = UpdateTransfer(SITE, backups.last.backup_id, volume.target(), 0, is_untouched=True)

    def update(self, sequence: int) -> StandbyUpdateResult:
        """To the last backup."""
        transfer = replace(self.next, backup_id=self.backups.last.backup_id, sequence=sequence)
        done = run_update(transfer, self.backups.bank, ProgressMeter(SIZE, lambda _: None))
        assert done.update and done.update.stamp and self.volume.content() == self.backups.content()
        self.next = replace(transfer, base_id=transfer.backup_id, base_hash=done.content_hash, stamp=done.update.stamp)
        return done.update


@pytest.fixture(scope="module")
def snapshots(pools: Pools) -> list[RbdVolume]:
    source = filled(pools.create())
    first = source.snapshot()
    source.call("write", b"across", 10 * OBJECT - 3)
    source.call("write", b"in a hole", 50 * OBJECT)
    source.call("discard", 20 * OBJECT, 2 * OBJECT)
    return [first, source.snapshot()]


@pytest.fixture
def standby(backups: CephBackups, pools: Pools, snapshots: list[RbdVolume]) -> CephStandby:
    backups.back_up(snapshots[0])
    return CephStandby(backups, pools.create())


def test_after_the_first_fill_an_equal_stamp_saves_the_comparison(
    standby: CephStandby, pools: Pools, snapshots: list[RbdVolume]
) -> None:
    first = standby.update(1)
    assert first.compared_all and pools.admin("object_count", *standby.volume.path) == 40
    kept = standby.volume.snapshot()
    standby.backups.back_up(snapshots[1])
    second = standby.update(2)
    assert (second.compared_all, second.foreign_bytes) == (False, 0) and second.stamp != first.stamp
    assert standby.volume.content(kept) == FIRST
    standby.volume.call("remove_snap", name_of(kept))
    assert standby.update(3) == second


@pytest.mark.parametrize(
    "call", [("write", b"a stranger", 3 * OBJECT), ("write", b"in a hole", 60 * OBJECT), ("discard", OBJECT, OBJECT)]
)
def test_a_direct_write_changes_the_stamp_and_is_repaired(standby: CephStandby, call: tuple[str, object, int]) -> None:
    standby.update(1)
    standby.volume.call(*call)
    repaired = standby.update(2)
    assert (repaired.compared_all, repaired.foreign_bytes) == (True, OBJECT)
    assert standby.update(3) == StandbyUpdateResult(compared_all=False, stamp=repaired.stamp)


@pytest.mark.parametrize("marker", [None, "another-volume 0"])
def test_an_image_with_foreign_data_is_not_written(standby: CephStandby, marker: str | None) -> None:
    standby.volume.call("write", b"x", SIZE - 1)
    if marker:  # a clone inherits that of its parent
        standby.volume.call("metadata_set", "cinderbank.standby", marker)
    for sequence in (1, 2):
        with fails(CEPH_UNUSABLE, "no standby has written"):
            standby.update(sequence)
    assert standby.volume.content() == bytes(SIZE - 1) + b"x"


def test_a_delayed_job_does_not_write_after_a_later_one(standby: CephStandby, snapshots: list[RbdVolume]) -> None:
    standby.update(10)
    standby.backups.back_up(snapshots[1])
    for sequence in (9, 10):
        with fails(CEPH_UNUSABLE, "a later job has written"):
            standby.update(sequence)
    assert standby.volume.content() == FIRST
    assert not standby.update(11).compared_all
