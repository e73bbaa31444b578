"""Tests the job's side of the Ceph transport on real Ceph, with keys that have the least capabilities."""

import base64
import ctypes
import random
import socket
import struct
import uuid
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from cinderbank.ceph.cluster import connect
from cinderbank.ceph.image import open_image
from cinderbank.errors import CinderbankError, Unavailable, Unsupported
from cinderbank.facts import MIB, Device
from cinderbank.ports.ceph import CEPH_UNAVAILABLE, CEPH_UNUSABLE, RbdVolume
from tests.contract.ceph.backups import CephBackups
from tests.contract.ceph.images import OBJECT, SIZE, Pools, Volume, name_of, with_access

NOISE = random.Random(1).randbytes(40 * OBJECT)
FIRST = NOISE.ljust(SIZE, b"\0")
UNKNOWN = str(uuid.UUID(int=1))


@pytest.fixture(scope="module")
def volume(pools: Pools) -> Volume:
    return filled(pools.create())


@pytest.fixture(scope="module")
def first(volume: Volume) -> RbdVolume:
    return volume.snapshot()


@pytest.fixture(scope="module")
def second(volume: Volume, first: RbdVolume) -> RbdVolume:
    """Objects 9, 10 and 50 are written, and 20 to 23 are discarded. Object 15 changes only after the snapshot."""
    volume.call("write", b"across", 10 * OBJECT - 3)
    volume.call("write", b"new", 50 * OBJECT + 5000)
    volume.call("discard", 20 * OBJECT, 4 * OBJECT)
    snapshot = volume.snapshot()
    volume.call("write", b"later", 15 * OBJECT)
    return snapshot


def filled(volume: Volume) -> Volume:
    volume.call("write", NOISE, 0)
    return volume


def bytes_to_read(objects: Iterable[int], sequence: int, chunk_bytes: int = OBJECT) -> int:
    """The chunks that overlap these objects, and the thirtieth that the backup with this number verifies."""
    chunks = {at // chunk_bytes for each in objects for at in range(each * OBJECT, (each + 1) * OBJECT, chunk_bytes)}
    return len(chunks | set(range(sequence, SIZE // chunk_bytes, 30))) * chunk_bytes


@contextmanager
def fails(reason: str, message: str) -> Iterator[pytest.ExceptionInfo[CinderbankError]]:
    with pytest.raises(Unsupported if reason == CEPH_UNUSABLE else Unavailable, match=message) as raised:
        yield raised
    assert raised.value.reason == reason


@pytest.mark.parametrize("chunk_bytes", [OBJECT // 2, OBJECT, 4 * OBJECT])
def test_only_changed_objects_are_read(
    backups: CephBackups, volume: Volume, first: RbdVolume, second: RbdVolume, chunk_bytes: int
) -> None:
    backups.chunk_bytes = chunk_bytes
    for sequence, (snapshot, objects) in enumerate([(first, range(40)), (second, [9, 10, 50]), (second, [])]):
        assert backups.back_up(snapshot).bytes_read == bytes_to_read(objects, sequence, chunk_bytes)
        assert backups.content() == volume.content(snapshot)
    progress = backups.back_up(replace(second, reads_everything=True))
    assert (progress.bytes_read, progress.bytes_stored) == (SIZE, 0)


def test_a_change_that_only_the_object_version_shows_is_backed_up_and_restored(
    backups: CephBackups, pools: Pools
) -> None:
    volume, new = filled(pools.create()), pools.create()
    backups.back_up(volume.snapshot())
    pools.admin("write_in_same_second", *volume.path, 7, b"changed")
    progress = backups.back_up(volume.snapshot())
    backups.restore(new.target())
    assert new.call("read", 7 * OBJECT, 7) == b"changed"
    assert new.content() == volume.content()
    assert progress.bytes_read == bytes_to_read([7], 1)


def test_a_clone_has_the_data_of_its_parent(backups: CephBackups, pools: Pools) -> None:
    parent = filled(pools.create(len(NOISE), pools.images))
    clone = parent.clone(parent.snapshot(), clone_format=1)
    clone.call("resize", SIZE)
    assert backups.back_up(clone.snapshot()).bytes_read == bytes_to_read(range(40), 0)
    assert backups.content() == FIRST
    clone.call("write", b"own", 5 * OBJECT)
    clone.call("discard", 7 * OBJECT, OBJECT)
    snapshot = clone.snapshot()
    assert backups.back_up(snapshot).bytes_read == bytes_to_read([5, 7], 1)
    assert backups.content() == clone.content()
    with fails(CEPH_UNUSABLE, "capabilities"):  # this key has no access to the parent's pool
        backups.back_up(replace(snapshot, clusters=(pools.writer,)))


@pytest.mark.parametrize("layout", ["striping", "data pool"])
def test_another_layout_is_read_in_full(backups: CephBackups, pools: Pools, layout: str) -> None:
    options = {"stripe_unit": OBJECT // 4, "stripe_count": 3} if layout == "striping" else {"data_pool": pools.images}
    snapshot = filled(pools.create(**options)).snapshot()
    assert [backups.back_up(snapshot).bytes_read for _ in range(2)] == [SIZE, SIZE]
    assert backups.content() == FIRST


def test_device_and_ceph_backups_are_each_others_base(
    backups: CephBackups, first: RbdVolume, pools: Pools, tmp_path: Path
) -> None:
    file, target = tmp_path / "device", pools.create()
    file.write_bytes(b"\xee" * SIZE)
    device = Device(first.volume_id, "claim", SIZE, path=str(file))
    backups.back_up(first)
    backups.restore(device)
    assert file.read_bytes() == FIRST
    file.write_bytes(changed := b"changed" + FIRST[7:])
    assert backups.back_up(device).bytes_reused >= len(NOISE) - OBJECT
    backups.restore(target.target())
    assert target.content() == changed
    progress = backups.back_up(first)
    assert progress.bytes_read == bytes_to_read(range(40), 0) and progress.bytes_reused >= len(NOISE) - OBJECT
    assert backups.content() == FIRST


def test_a_snapshot_that_is_deleted_during_the_read_gives_no_backup(backups: CephBackups, pools: Pools) -> None:
    volume = filled(pools.create())
    snapshot = volume.snapshot()
    with fails(CEPH_UNAVAILABLE, "while it was read"):
        backups.back_up(snapshot, lambda: volume.call("remove_snap", name_of(snapshot)))
    with pytest.raises(CinderbankError, match="manifest"):
        backups.commit()


def test_an_ancestor_that_is_flattened_during_the_read_gives_no_backup(
    backups: CephBackups, volume: Volume, first: RbdVolume
) -> None:
    """The grandparent can then be deleted, and a client that has not noticed reads zeros from it."""
    parent = volume.clone(first)
    snapshot = parent.clone(origin := parent.snapshot()).snapshot()
    parent.call("remove_snap", name_of(origin))  # it stays in the trash while it has a clone
    with fails(CEPH_UNAVAILABLE, "while it was read"):
        backups.back_up(snapshot, lambda: parent.call("flatten"))
    backups.finish(replace(backups.last, attempt=2))
    assert backups.content() == FIRST


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"volume_id": UNKNOWN}, f"volume-{UNKNOWN}.* is not in the Ceph pools"),
        ({"snapshot_id": UNKNOWN}, f"snapshot-{UNKNOWN} is not in the Ceph pools"),
        ({"size_bytes": 2 * SIZE}, f"has {SIZE} bytes, but Cinder reports {2 * SIZE}"),
    ],
    ids=["image", "snapshot", "size"],
)
def test_only_the_expected_image_is_read(
    backups: CephBackups, first: RbdVolume, changes: dict[str, Any], message: str
) -> None:
    with fails(CEPH_UNUSABLE, message):
        backups.back_up(replace(first, **changes))


def test_the_search_continues_after_a_cluster_or_pool_that_fails(
    backups: CephBackups, first: RbdVolume, pools: Pools
) -> None:
    with fails(CEPH_UNUSABLE, "pool absent"):
        backups.back_up(with_access(first, pools=("absent", pools.images)))
    refusing = replace(pools.reader, key=pools.writer.key)
    right = replace(pools.writer, pools=("absent", pools.images, pools.volumes))
    backups.back_up(replace(first, clusters=(refusing, right)))
    assert backups.content() == FIRST


@pytest.mark.parametrize("kind", ["wrong", "malformed", "in a malformed ceph.conf"])
def test_a_bad_key_is_not_printed(
    backups: CephBackups, first: RbdVolume, pools: Pools, capfd: pytest.CaptureFixture[str], kind: str
) -> None:
    key = pools.writer.key[2:] if kind == "malformed" else pools.writer.key
    conf = f"{pools.reader.conf}log to stderr = true\n" + (f"[{key}\n" if "conf" in kind else "")
    with fails(CEPH_UNUSABLE, "cannot connect to Ceph cluster rig") as raised:
        backups.back_up(with_access(first, key=key, conf=conf))
    assert key not in raised.value.message
    assert capfd.readouterr() == ("", "")


def test_a_key_type_that_the_library_does_not_know_is_named(backups: CephBackups, first: RbdVolume) -> None:
    key = base64.b64encode(struct.pack("<HQH32x", 2, 0, 32)).decode()
    with fails(CEPH_UNUSABLE, "aes256k needs librados"):
        backups.back_up(with_access(first, key=key))


def test_a_monitor_that_never_answers_is_given_up(backups: CephBackups, first: RbdVolume) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent, fails(CEPH_UNAVAILABLE, "timed out"):
        conf = f"[global]\nmon_host = v2:127.0.0.1:{silent.getsockname()[1]}\nclient mount timeout = 1\n"
        backups.back_up(with_access(first, conf=conf))


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ("", [15, 30, 120]),
        ("client mount timeout = 70\nrados_osd_op_timeout = 90\n", [70, 30, 90]),
        ("[client]\nrados mon op timeout = 80\nkeyring = /absent/keyring\nkeyfile = /absent/key\n", [15, 80, 120]),
    ],
    ids=["defaults", "global", "client"],
)
def test_ceph_conf_changes_the_timeouts_but_not_the_key(pools: Pools, lines: str, expected: list[int]) -> None:
    value, found = ctypes.create_string_buffer(64), []
    with connect(replace(pools.reader, conf=pools.reader.conf + lines)) as cluster:
        for name in (b"client_mount_timeout", b"rados_mon_op_timeout", b"rados_osd_op_timeout"):
            assert ctypes.CDLL("librados.so.2").rados_conf_get(cluster, name, value, ctypes.c_size_t(64)) == 0
            found.append(float(value.value))
    assert found == expected


@pytest.mark.parametrize("options", [{}, {"features": 1}], ids=["default", "without lock and object map"])
def test_restore_and_compare(
    backups: CephBackups, pools: Pools, volume: Volume, second: RbdVolume, options: dict[str, Any]
) -> None:
    backups.back_up(second)
    new = pools.create(2 * SIZE, **options)
    for attempt in (1, 2):  # the result of the first attempt is lost
        backups.restore(new.target(), attempt)
        assert new.content() == volume.content(second) + bytes(SIZE)
    assert pools.admin("object_count", *new.path) == 37
    assert backups.compare(replace(new.target(), clusters=(pools.reader,))) is None
    for number in (3, 60):
        new.call("write", b"the owner's", number * OBJECT)
    with fails(CEPH_UNUSABLE, "is not empty"):
        backups.restore(new.target(), 3)
    different = backups.compare(new.target())
    assert different and different.ranges == ((3 * OBJECT, 4 * OBJECT - 1), (60 * OBJECT, 61 * OBJECT - 1))


def test_only_the_same_restore_is_resumed(backups: CephBackups, pools: Pools, first: RbdVolume) -> None:
    def interrupt() -> None:
        raise Unavailable("interrupted")

    backups.back_up(first)
    new, interrupted = pools.create(), backups.last
    with pytest.raises(Unavailable, match="interrupted"):
        backups.restore(new.target(), 1, interrupt)
    new.call("write", bytes(4096), 4096)  # a chunk that was written in part
    backups.back_up(first)
    with fails(CEPH_UNUSABLE, "is not empty"):
        backups.restore(new.target(), 2)
    backups.last = interrupted
    backups.restore(new.target(), 2)
    assert new.content() == FIRST


def test_only_an_empty_and_unused_image_is_written(
    backups: CephBackups, pools: Pools, volume: Volume, first: RbdVolume, second: RbdVolume
) -> None:
    backups.back_up(second)
    used, watched = pools.create(2 * SIZE), pools.create()
    used.call("write", b"x", 2 * SIZE - 1)
    pools.admin("watch", *watched.path)
    for image, message in [
        (used, "is not empty"),
        (volume.clone(first), "is not empty"),
        (watched, "another client"),
        (pools.create(SIZE // 2), "smaller than the backup"),
    ]:
        before = image.content()
        with fails(CEPH_UNUSABLE, message):
            backups.restore(image.target())
        assert image.content() == before


def test_the_read_key_cannot_write(pools: Pools) -> None:
    new = pools.create()
    with (
        fails(CEPH_UNUSABLE, "capabilities"),
        open_image(replace(new.target(), clusters=(pools.reader,)), writes=True) as image,
    ):
        image.write(0, b"x")
    assert new.content() == bytes(SIZE)


def test_jobs_work_within_their_memory_limit(
    backups: CephBackups, pools: Pools, capfd: pytest.CaptureFixture[str]
) -> None:
    """Chunks and objects have their usual size here, and the objects need more than one batch of requests."""
    backups.chunk_bytes, data, offset = 4 * MIB, NOISE * 12, 500 * MIB
    source, new = (pools.create(1024 * MIB, order=22) for _ in range(2))
    source.call("write", data, offset)
    assert backups.run_job(backups.begin(source.snapshot()))["progress"]["bytes_read"] == (8 + 9) * 4 * MIB
    backups.commit()
    backups.run_job(backups.restoring(new.target()))
    assert new.call("read", offset, len(data)) == data
    assert capfd.readouterr().err == ""
