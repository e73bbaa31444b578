"""Tests which image a job opens if a name exists twice or is mirrored. Two pools stand for two clusters."""

import signal
import socket
from collections.abc import Iterator
from dataclasses import replace

import pytest

from cinderbank.ceph.image import open_image
from cinderbank.ports.ceph import CEPH_UNAVAILABLE, CEPH_UNUSABLE, CephAccess, RbdVolume
from tests.contract.ceph.backups import CephBackups
from tests.contract.ceph.images import ORDER, SIZE, Pools, Volume, name_of, with_access
from tests.contract.ceph.test_transport import FIRST, fails, filled
from tests.contract.ceph.test_update import CephStandby

MODES = {"journal": 0, "snapshot": 1}
JOURNALING = 64
EMPTY = bytes(SIZE)


@pytest.fixture(scope="module")
def other(pools: Pools) -> CephAccess:
    """The write key of the second cluster."""
    client, caps = f"client.{pools.images}", ["mon", "profile rbd", "osd", f"profile rbd pool={pools.images}"]
    pools.ceph.create_key("auth", "get-or-create", client, *caps)
    [entry] = pools.query("auth get", entity=client)
    return CephAccess("other", pools.writer.conf, client, entry["key"], (pools.images,))


@pytest.fixture(scope="module")
def source(pools: Pools) -> RbdVolume:
    return filled(pools.create()).snapshot()


@pytest.fixture
def standby(backups: CephBackups, pools: Pools, source: RbdVolume) -> CephStandby:
    backups.back_up(source)
    return CephStandby(backups, pools.create())


@pytest.fixture(params=["forbidden", pytest.param("silent", marks=pytest.mark.nightly)])
def lost(request: pytest.FixtureRequest, pools: Pools, other: CephAccess) -> Iterator[tuple[CephAccess, str]]:
    """A cluster that cannot be searched, and the reason of the error."""
    if request.param == "forbidden":
        yield replace(pools.writer, pools=other.pools), CEPH_UNUSABLE
        return
    with socket.create_server(("127.0.0.1", 0)) as silent:
        conf = f"[global]\nmon_host = v2:127.0.0.1:{silent.getsockname()[1]}\nclient mount timeout = 1\n"
        yield replace(other, conf=conf), CEPH_UNAVAILABLE


def empty_twin(volume: Volume, size_bytes: int = SIZE) -> Volume:
    twin = replace(volume, pool=volume.pools.images)
    volume.pools.admin("create", *twin.path, size_bytes, order=ORDER)
    return twin


def copied(volume: Volume, method: str = "copy") -> Volume:
    """`deep_copy` includes the snapshots."""
    volume.pools.admin("copy", *volume.path, volume.pools.images, method)
    return replace(volume, pool=volume.pools.images)


def mirrored(volume: Volume, mode: str) -> Volume:
    volume.pools.admin("enable_mirroring", volume.pool)
    if mode == "journal":
        volume.call("update_features", JOURNALING, True)
    volume.call("mirror_image_enable", MODES[mode])
    return volume


def configure(standby: CephStandby, *clusters: CephAccess) -> RbdVolume:
    target = replace(standby.volume.target(), clusters=clusters)
    standby.next = replace(standby.next, target=target)
    return target


@pytest.mark.parametrize("mode", ["journal", pytest.param("snapshot", marks=pytest.mark.nightly)])
def test_a_non_primary_mirror_is_not_read(backups: CephBackups, pools: Pools, mode: str) -> None:
    primary = mirrored(filled(pools.create()), mode)
    snapshot, mirror = primary.snapshot(), mirrored(empty_twin(primary), mode)
    mirror.call("create_snap", name_of(snapshot))
    mirror.call("mirror_image_demote")
    for order in ((mirror.pool, primary.pool), (primary.pool, mirror.pool)):
        backups.back_up(with_access(snapshot, pools=order))
        assert backups.content() == FIRST
        assert backups.compare(replace(with_access(snapshot, pools=order), snapshot_id=None)) is None
        with fails(CEPH_UNUSABLE, f"{mirror.pool} .* non-primary"):
            backups.back_up(with_access(snapshot, pools=(mirror.pool,)))
        pools.admin("begin_to_disable_mirroring", *mirror.path)
        assert mirror.call("mirror_image_get_info")["state"] == 0
    with fails(CEPH_UNAVAILABLE, "demoted"):
        backups.back_up(replace(snapshot, reads_everything=True), lambda: primary.call("mirror_image_demote"))


@pytest.mark.parametrize("mode", ["journal", pytest.param("snapshot", marks=pytest.mark.nightly)])
def test_after_a_forced_failover_the_old_primary_must_be_demoted(
    standby: CephStandby, pools: Pools, other: CephAccess, mode: str
) -> None:
    old, new = mirrored(standby.volume, mode), mirrored(empty_twin(standby.volume), mode)
    new.call("mirror_image_demote")
    new.call("mirror_image_promote", True)
    target = configure(standby, pools.writer, other)
    with fails(CEPH_UNUSABLE, f"{old.pool} .*{new.pool} .*demote"):
        standby.backups.restore(target)
    assert old.content() == new.content() == EMPTY
    old.call("mirror_image_demote")
    standby.backups.restore(target)
    assert (old.content(), new.content()) == (EMPTY, FIRST)


def test_a_leftover_copy_stops_a_standby_until_it_is_renamed(
    standby: CephStandby, pools: Pools, other: CephAccess
) -> None:
    standby.update(1)
    copy = copied(standby.volume)
    standby.backups.back_up(pools.create().snapshot())
    for order in ((other, pools.writer), (pools.writer, other)):
        target = configure(standby, *order)
        with fails(CEPH_UNUSABLE, f"{copy.pool} of cluster other"):
            standby.update(2)
        with fails(CEPH_UNUSABLE, "rename"):
            standby.backups.compare(target)
    assert standby.volume.content() == copy.content() == FIRST
    pools.admin("rename", *copy.path, "leftover")
    assert not standby.update(2).compared_all


def test_a_copy_of_another_size_or_without_a_write_key_counts(
    standby: CephStandby, pools: Pools, other: CephAccess
) -> None:
    empty_twin(standby.volume, 2 * SIZE)
    with fails(CEPH_UNUSABLE, "rename"):
        standby.backups.restore(configure(standby, pools.writer, replace(other, is_search_only=True)))
    with fails(CEPH_UNUSABLE, "write.keyring"):
        standby.backups.restore(configure(standby, replace(pools.writer, is_search_only=True)))
    assert standby.volume.content() == EMPTY


def test_a_backup_needs_a_snapshot_that_only_one_image_has(backups: CephBackups, pools: Pools) -> None:
    volume = pools.create()
    shared = volume.snapshot()
    both = (copied(volume, "deep_copy").pool, volume.pool)
    with fails(CEPH_UNUSABLE, "rename"):
        backups.back_up(with_access(shared, pools=both))
    backups.back_up(with_access(filled(volume).snapshot(), pools=both))
    assert backups.content() == FIRST


def test_repeated_and_missing_pools_do_not_stop_an_update(
    standby: CephStandby, pools: Pools, other: CephAccess
) -> None:
    standby.update(1)
    forbidden, again = replace(other, pools=(pools.volumes,)), (pools.volumes, "absent", pools.volumes)
    configure(standby, forbidden, pools.writer, replace(pools.writer, name="again", pools=again), forbidden)
    standby.next = replace(standby.next, is_untouched=False)
    assert not standby.update(2).compared_all


def test_beside_a_lost_cluster_only_a_new_or_a_known_image_is_written(
    standby: CephStandby, pools: Pools, other: CephAccess, lost: tuple[CephAccess, str]
) -> None:
    (cluster, reason), new = lost, pools.create()
    standby.backups.restore(replace(new.target(), clusters=(cluster, pools.writer)))
    assert new.content() == FIRST
    configure(standby, pools.writer, cluster)
    standby.update(1)
    standby.update(2)
    known = standby.next
    for changes in ({"is_untouched": False}, {"stamp": ""}, {"stamp": "", "base_id": None}):
        standby.next = replace(known, **changes)
        with fails(reason, "leftover copy.* ceph.clusters"):
            standby.update(3)
    standby.next = known
    copied(standby.volume)
    configure(standby, other, replace(cluster, client=other.client, key=other.key, pools=(pools.volumes,)))
    with fails(reason, f"{pools.images} .*leftover copy"):
        standby.update(3)
    configure(standby, pools.writer)
    assert not standby.update(3).compared_all


def test_rbd_mirror_is_not_another_client_and_hides_none(standby: CephStandby, pools: Pools) -> None:
    volume = mirrored(standby.volume, "snapshot")
    with pools.another_client() as daemon, pools.another_client() as second_daemon:
        for each in (daemon, second_daemon):
            each.admin("watch_as_mirror_daemon", *volume.path)
        standby.backups.restore(volume.target())
        assert volume.content() == FIRST
        with open_image(volume.target(), writes=True) as image:
            daemon.process.send_signal(signal.SIGSTOP)
            assert not image.has_other_clients()
            daemon.process.send_signal(signal.SIGCONT)
        pools.admin("watch", *volume.path)
        with fails(CEPH_UNUSABLE, "another client"):
            standby.backups.restore(volume.target())
        for each in (daemon, second_daemon):
            each.admin("end_watches")  # Ceph would wait for them in later tests
