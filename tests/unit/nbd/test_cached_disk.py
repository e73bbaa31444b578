"""Tests what a served backup fetches, and that it stays pinned."""

import random
import socket
import stat
from contextlib import closing

import pytest

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.store.interface import map_parallel
from cinderbank.errors import InvalidSpec
from cinderbank.nbd.cached_disk import CACHE_BYTES, CachedDisk
from cinderbank.nbd.server import serve_backup
from tests.fakes.backups import BACKUP, CHUNK, SITE, back_up, bank_on, sample
from tests.fakes.nbd_client import READ, SIMPLE, request
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import BACKUPS, database
from tests.fixtures.backed_up import back_up_image

MIB = 1 << 20


def read(disk, offset, length):
    return b"".join(bytes(each) for each in disk.read(offset, length))  # bytes(5) is five zeros


def fetched(store, part="/chunks/"):
    return [key for verb, key in store.requests if verb == "GET" and part in key]


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_any_range_of_a_patched_backup_from_many_threads(is_encrypted):
    rng = random.Random(1)
    volume = database(rng, is_encrypted=is_encrypted)
    volume.write(9 * CHUNK, bytes(5 * CHUNK + 100))
    for number in range(3):
        volume.scatter(rng, 20)
        volume.back_up(number)
    content = volume.content
    ranges = [(at, rng.randint(1, min(3 * CHUNK, len(content) - at))) for at in rng.sample(range(len(content)), 300)]
    with closing(CachedDisk(BackupReader.open(volume.store, SITE, BACKUPS[2], volume.bank().keys))) as disk:
        assert map_parallel(lambda each: read(disk, *each), ranges) == [
            content[at : at + length] for at, length in ranges
        ]
        for at, length in ranges:
            extents, offset = disk.extents(at, length), at
            assert 0 < sum(each.length_bytes for each in extents) <= length
            for each in extents:
                assert not (each.is_hole and any(content[offset : offset + each.length_bytes]))
                offset += each.length_bytes


@pytest.fixture(scope="module")
def large(tmp_path_factory):
    """300 GiB. It begins with 30 chunks of data, and has a few bytes near its end."""
    image, store = tmp_path_factory.mktemp("large") / "disk", MemoryStore()
    with image.open("wb") as file:
        file.write(b"data" * (30 * MIB))
        file.seek((299 << 30) + 70_000)
        file.write(b"far")
        file.truncate(300 << 30)
    backup_id = back_up_image(bank_on(store), image)
    image.unlink()
    return store, backup_id


@pytest.fixture
def disk(large):
    store, backup_id = large
    with closing(CachedDisk(BackupReader.open(store, SITE, backup_id))) as found:
        store.requests.clear()
        yield found


def test_only_what_is_read_is_fetched(large, disk):
    assert read(disk, (299 << 30) + 70_000, 3) == b"far"
    assert disk.extents(299 << 30, MIB) == [(65_536, True), (65_536, False), (MIB - 131_072, True)]
    assert (len(fetched(large[0])), len(fetched(large[0], "/index/"))) == (1, 1)
    for chunk in range(10):  # as a file system looks for its tables
        read(disk, 4 * MIB * chunk, 65_536)
    assert read(disk, 200 << 30, MIB) == bytes(MIB)
    disk.close()
    assert len(fetched(large[0])) == 11


def test_chunks_that_are_read_through_are_fetched_ahead_once_and_not_all_kept(large, disk):
    for mib in range(40):
        read(disk, mib * MIB, MIB)
    read(disk, 40 * MIB, 1)
    disk._pool.shutdown()
    assert 11 < len(fetched(large[0])) == len(set(fetched(large[0]))) <= 11 + 4


def test_the_cache_is_bounded(large, disk):
    for chunk in (*range(30), 29, 30 - CACHE_BYTES // (4 * MIB), 0):
        read(disk, 4 * MIB * chunk, 1)
    assert len(fetched(large[0])) == 31


@pytest.fixture
def serve():
    bank = back_up(MemoryStore(), sample("tr"))
    reader = BackupReader.open(bank.store, SITE, BACKUP)
    return bank, lambda path: serve_backup(bank, reader, path, pytest.fail)


def test_a_backup_that_is_deleted_meanwhile_is_served_to_the_end(serve, tmp_path, monkeypatch):
    (bank, serving), path = serve, tmp_path / "s"
    monkeypatch.chdir(tmp_path)
    with serving(path.relative_to(tmp_path)), socket.socket(socket.AF_UNIX) as client:
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        bank.delete(SITE, BACKUP)
        collect(bank.store, SITE, None, GcRules(max_delete_percent=100))
        client.connect("s")
        client.sendall(SIMPLE + request(READ, 0, 2 * CHUNK))
        client.shutdown(socket.SHUT_WR)
        assert client.makefile("rb").read().endswith(sample("tr"))
    collect(bank.store, SITE, None, GcRules(max_delete_percent=100))
    assert not path.exists() and not [key for key in bank.store.objects if "/chunks/" in key or "/intents/" in key]


def test_only_the_socket_of_a_dead_server_is_replaced(serve, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (bank, serving), here = serve, tmp_path.relative_to(tmp_path)
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind("dead")
    (here / "file").write_text("mine")
    with serving(here / "dead"):
        for name, why in (("dead", "another server"), ("file", "exists"), ("no/s", "No such"), ("x" * 200, "shorter")):
            with pytest.raises(InvalidSpec, match=why), serving(here / name):
                pass
        assert (here / "dead").is_socket()
    assert (here / "file").read_text() == "mine" and not [key for key in bank.store.objects if "/intents/" in key]


def test_a_start_that_is_interrupted_leaves_no_pin(serve, tmp_path):
    bank, serving = serve
    bank.store.fail_next("PUT", KeyboardInterrupt(), "after")
    with pytest.raises(KeyboardInterrupt), serving(tmp_path / "s"):
        pass
    assert not [key for key in bank.store.objects if "/intents/" in key]
