"""Tests that every backup equals its snapshot, whatever happens to the image, the OSDs and the job.

These tests kill OSDs, so nothing else may use their Ceph meanwhile. With three OSDs (release.py), they also move PGs.
"""

import random
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import replace
from functools import partial

import pytest

from cinderbank.errors import DataCorrupt, Unavailable
from cinderbank.ports.ceph import CEPH_UNAVAILABLE, CHANGE_MISSED, RbdVolume
from cinderbank.ports.jobs import Transfer
from tests.contract.ceph.backups import CephBackups, events
from tests.contract.ceph.clusters import RELEASE, Ceph, data_pool
from tests.contract.ceph.images import OBJECT, SIZE, Pools, name_of, with_access
from tests.contract.ceph.placement import Placement

pytestmark = pytest.mark.nightly


@contextmanager
def osd_killer(ceph: Ceph) -> Iterator[Callable[..., None]]:
    """Yields what kills OSDs, and starts them again at the end."""
    try:
        yield ceph.kill_osds
    finally:
        ceph.start_osds()


def restart_a_primary(pools: Pools, pool: str) -> None:
    with osd_killer(pools.ceph) as kill:
        kill(pools.query("osd map", pool=pool, object="any")["acting_primary"])


def throttled(volume: RbdVolume) -> RbdVolume:
    return with_access(volume, conf=f"{volume.clusters[0].conf}rbd_qos_bps_limit = {6 * OBJECT}\n")


def kill_job(backups: CephBackups, transfer: Transfer, count: str) -> None:
    """Kills the job as soon as this count of its progress is above zero."""
    with backups.job(transfer) as process:
        last = next(event for event in events(process) if event.get(count) or event["event"] != "progress")
    assert last["event"] == "progress", str(last)


class Owner:
    """Changes a clone at random."""

    def __init__(self, pools: Pools, dice: random.Random, **options: object) -> None:
        parent = pools.create(pool=pools.images)
        parent.call("write", dice.randbytes(40 * OBJECT), 0)
        self.dice, self.volume = dice, parent.clone(parent.snapshot(), **options)
        self.write()
        self.kept = [self.volume.snapshot()]

    def _offset(self, length: int, step: int = 512) -> int:
        return self.dice.randrange(0, self.volume.call("size") - length + 1, step)

    def write(self, length: int = 8192) -> None:
        self.volume.call("write", self.dice.randbytes(length), self._offset(length))

    def write_zeros(self) -> None:
        self.volume.call("write", bytes(OBJECT), self._offset(OBJECT, OBJECT))

    def discard(self) -> None:
        length = self.dice.randint(1, 6) * OBJECT // 2
        self.volume.call("discard", self._offset(length, OBJECT // 2), length)

    def recreate_object(self) -> None:
        offset = self._offset(OBJECT, OBJECT)
        self.volume.call("discard", offset, OBJECT)
        self.volume.call("write", self.dice.randbytes(OBJECT), offset)

    def keep_snapshot(self) -> None:
        self.kept.append(self.volume.snapshot())

    def revert(self) -> None:
        self.volume.call("rollback_to_snap", name_of(self.dice.choice(self.kept)))

    def extend(self) -> None:
        self.volume.call("resize", self.volume.call("size") + 4 * OBJECT)

    def flatten(self) -> None:
        self.volume.call("flatten")


@pytest.fixture
def pool(request: pytest.FixtureRequest, pools: Pools) -> Iterator[str]:
    """The pool for the data of a volume."""
    if request.param == "replicated":
        yield pools.volumes
        return
    with pools.new_pool(name := data_pool(pools.volumes), pool_type="erasure"):
        pools.admin("command", "osd pool set", pool=name, var="allow_ec_overwrites", val="true")
        yield name


def plan_moves(
    pools: Pools, pool: str, seed: int, faults: list[str]
) -> dict[int, Callable[[], AbstractContextManager[None]]]:
    """Chooses a round for each change of placement. It has no other fault, and there are backups before and after it."""
    data = Placement(pools, pool)
    # Ceph balances reads only in replicated pools.
    moves = [data.split, data.merge, data.backfill, Placement(pools, pools.volumes).balance_reads]
    rounds = [number for number in range(2, len(faults) - 1) if not faults[number]]
    return dict(zip(random.Random(seed).sample(rounds, len(moves)), moves, strict=True))


CASES = [(1, OBJECT, "replicated"), (2, OBJECT // 2, "replicated"), (3, 2 * OBJECT, "replicated")]
if RELEASE:
    CASES.append((4, OBJECT, "erasure-coded"))


@pytest.mark.parametrize(("seed", "chunk_bytes", "pool"), CASES, indirect=["pool"])
def test_every_backup_equals_its_snapshot(
    backups: CephBackups, pools: Pools, seed: int, chunk_bytes: int, pool: str
) -> None:
    dice, backups.chunk_bytes = random.Random(seed), chunk_bytes
    owner, skipping_backups = Owner(pools, dice, data_pool=pool), 0
    small = [owner.write, owner.write, owner.write_zeros, owner.discard, owner.recreate_object]
    large = [owner.keep_snapshot, owner.revert, owner.extend] * 2 + [owner.revert, owner.flatten] + [owner.write] * 8
    faults = ["osd", "job", "job"] + [""] * (len(large) - 3)
    dice.shuffle(large)
    dice.shuffle(faults)
    moves = plan_moves(pools, pool, seed, faults) if RELEASE else {}
    restart_osd = partial(restart_a_primary, pools, pool)
    for number, (change, fault) in enumerate(zip(large, faults, strict=True)):
        with moves.pop(number, nullcontext)():
            for each in [change, *dice.choices(small, k=dice.randrange(5))]:
                each()
            if fault == "job":
                owner.write(24 * OBJECT)
            snapshot = owner.volume.snapshot()
            dice.choice(small)()
            transfer = backups.begin(snapshot)
            if fault == "job":
                kill_job(backups, replace(transfer, image=throttled(snapshot)), "bytes_stored")
                transfer = replace(transfer, attempt=2)
            progress = backups.finish(transfer, restart_osd if fault == "osd" else dice.choice(small))
            assert backups.content() == owner.volume.content(snapshot), (number, change.__name__, fault)
        skipping_backups += progress.bytes_read is not None and progress.bytes_read < SIZE // 2
        owner.volume.call("remove_snap", name_of(snapshot))
    assert not moves
    if pool == pools.volumes:
        assert skipping_backups >= 5
    else:
        assert Placement(pools, pool).is_erasure_coded() and not skipping_backups
    new = pools.create(backups.last.size_bytes, data_pool=pool)
    backups.restore(new.target())
    assert new.content() == backups.content()


def test_a_broken_stamp_is_found_within_30_backups(backups: CephBackups, pools: Pools) -> None:
    parent = pools.create(pool=pools.images)
    parent.call("write", random.Random(1).randbytes(SIZE), 0)
    volume = parent.clone(parent.snapshot())
    snapshot = volume.snapshot()
    backups.back_up(snapshot)
    # A write without a snapshot context changes the parent's snapshot, which the stamps take to be immutable.
    pools.admin("write_object", pools.images, f"{parent.call('block_name_prefix')}.{30:016x}", b"unnoticed")
    backups.back_up(snapshot)
    assert backups.content() != volume.content(snapshot)
    with pytest.raises(DataCorrupt, match=f"byte {30 * OBJECT} ") as raised:
        for _ in range(29):
            backups.back_up(snapshot)
    assert raised.value.reason == CHANGE_MISSED
    backups.finish(replace(backups.last, attempt=2, image=replace(snapshot, reads_everything=True)))
    assert backups.content() == volume.content(snapshot)


def test_a_restore_takes_over_the_lock_of_a_killed_job(backups: CephBackups, pools: Pools) -> None:
    volume, new = pools.create(), pools.create()
    volume.call("write", random.Random(1).randbytes(SIZE), 0)
    backups.back_up(volume.snapshot())
    kill_job(backups, backups.restoring(throttled(target := new.target())), "bytes_processed")
    assert new.content() not in (bytes(SIZE), volume.content())
    backups.run_job(backups.restoring(target, attempt=2))
    assert new.content() == volume.content()


@pytest.mark.parametrize("direction", ["backup", "restore"])
def test_an_osd_that_stays_down_is_given_up(backups: CephBackups, pools: Pools, direction: str) -> None:
    volume, target = pools.create(4 * SIZE), pools.create(4 * SIZE).target()
    volume.call("write", random.Random(1).randbytes(4 * SIZE), 0)
    snapshot, conf = volume.snapshot(), f"{pools.reader.conf}rados_osd_op_timeout = 2\n"
    backups.back_up(snapshot)
    with osd_killer(pools.ceph) as kill, pytest.raises(Unavailable, match="timed out") as raised:
        if direction == "backup":
            backups.back_up(with_access(snapshot, conf=conf), kill)
        else:
            backups.restore(with_access(target, conf=conf), 1, kill)
    assert raised.value.reason == CEPH_UNAVAILABLE
