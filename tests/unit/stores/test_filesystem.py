"""Tests the store in a directory: the contract of every store, and what only a file system can do to it."""

import errno
import os
import random
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from cinderbank.bank.store.interface import ListingRow
from cinderbank.errors import Forbidden, InvalidSpec, StoreFull, Unavailable
from cinderbank.stores import filesystem
from cinderbank.stores.filesystem import TEMP_DIRECTORY, FilesystemStore
from tests.contract.bank.test_bank import (  # noqa: F401
    test_an_empty_place_is_no_bank_for_a_reader,
    test_discarding,
    test_the_life_of_a_backup,
    test_the_self_test,
)
from tests.contract.bank.test_encrypted import test_a_backup_restores_after_its_key_was_replaced  # noqa: F401
from tests.contract.bank.test_gc import test_the_store_says_when  # noqa: F401
from tests.contract.bank.test_object_store import (  # noqa: F401
    test_a_new_object_is_of_an_instant_class_and_its_beginning_can_be_read,
    test_absent_things,
    test_create_only,
    test_listing_flat_by_delimiter_and_from_a_place,
    test_more_than_one_page_and_more_than_one_batch,
    test_one_winner_among_many_creators,
    test_the_bound_of_a_read,
    test_what_was_put_is_there_at_once_and_whole,
)
from tests.fakes.object_store import MemoryStore
from tests.fakes.system_calls import forked, recorded


@pytest.fixture
def root(tmp_path):
    (found := tmp_path / "bank").mkdir()
    return found


@pytest.fixture
def store(root):
    before = len(os.listdir("/proc/self/fd"))
    with closing(FilesystemStore(str(root))) as found:
        yield found
    assert len(os.listdir("/proc/self/fd")) <= before


def keys(store, *more, **options):
    return [row.key for row in store.list_keys(*more or [""], **options)]


def failing(monkeypatch, call, code, name=None):
    """Makes a system call fail, for all files or for those of one name."""
    real = getattr(os, call)

    def fail(first, *more, **options):
        if name in (None, first):
            raise OSError(code, os.strerror(code))
        return real(first, *more, **options)

    monkeypatch.setattr(os, call, fail)


def test_an_object_is_a_file_with_its_bytes_and_nothing_else(store, root):
    store.put("a/b", (b"one", bytearray(), memoryview(b"twotwo").cast("H")))
    assert (root / "a/b").read_bytes() == b"onetwotwo"
    assert [each.name for each in root.rglob("*") if each.is_file() and each.stat().st_size] == ["b"]


def test_short_reads_and_writes_are_continued(store, monkeypatch):
    read, write = os.read, os.write
    with monkeypatch.context() as patch:
        patch.setattr(os, "read", lambda file, count: read(file, min(count, 3)))
        patch.setattr(os, "write", lambda file, body: write(file, body[:3]))
        store.put("k", (b"0123456", b"789"))
        assert store.get("k", 10) == b"0123456789"


@pytest.mark.parametrize("page_names", [2, filesystem.MAX_PAGE_NAMES])
def test_listings_are_those_of_a_bucket(store, monkeypatch, page_names):
    monkeypatch.setattr(filesystem, "MAX_PAGE_NAMES", page_names)
    chance, bucket = random.Random(1), MemoryStore()
    folders, files = ("a", "a-", "a.b", "a0", "B"), ("a-b", "a.", "a1", "b", "é")
    for _ in range(50):
        key = "/".join([*chance.choices(folders, k=chance.randrange(3)), chance.choice(files)])
        assert store.put(key, key.encode()) == bucket.put(key, key.encode())
    beginnings = sorted({key[:length] for key in keys(bucket) for length in range(len(key) + 1)})
    for prefix in beginnings:
        for after in ("", *chance.sample(beginnings, 2)):
            assert list(store.list_keys(prefix, "", after)) == list(bucket.list_keys(prefix, "", after))
        assert set(store.list_keys(prefix, "/")) == set(bucket.list_keys(prefix, "/"))


def test_empty_directories_and_the_files_of_other_programs_are_no_objects(store, root):
    store.put("p/a", b"")
    for folder in ("p/empty/deeper", "lost+found", "p/@eaDir", "p/only-hidden", ".snapshot"):
        (root / folder).mkdir(parents=True)
    for file in ("p/.DS_Store", "p/.nfs0001", "p/._a", "p/@eaDir/a", "p/only-hidden/.DS_Store", "lost+found/#12"):
        (root / file).touch()
    assert keys(store) == keys(store, "p/", "/") == ["p/a"]
    assert store.get("p/empty", 9) is store.head("p/a/below") is None


def test_a_deletion_removes_the_directories_that_it_empties(store, root):
    for key in ("a/b/c/1", "a/2"):
        store.put(key, b"")
    store.delete_many(["a/b/c/1", "a/b", "a/2/below"])
    assert os.listdir(root / "a") == ["2"]


def test_a_writer_creates_its_directory_again_if_a_deletion_removes_it(store, root, monkeypatch):
    store.put("a/b/old", b"")
    rename = os.rename

    def late(*more, **options):
        monkeypatch.setattr(os, "rename", rename)
        store.delete_many(["a/b/old"])
        assert not (root / "a").exists()
        rename(*more, **options)

    monkeypatch.setattr(os, "rename", late)
    store.put("a/b/new", b"")
    assert keys(store) == ["a/b/new"]


def test_a_listing_leaves_out_what_is_deleted_meanwhile(store):
    for key in ("a", "b", "c/d", "e"):
        store.put(key, b"")
    rows = store.list_keys("")
    next(rows)
    store.delete_many(["b", "c/d"])
    assert list(rows) == [ListingRow("e")]


@pytest.mark.parametrize("key", ["../x", "/x", "a/../../x", "a//b", "a/", "", ".cinderbank.lock", "a/\0"])
def test_no_key_leads_out_of_the_root(store, key):
    for call in (store.head, lambda it: store.put(it, b""), lambda it: store.delete_many([it])):
        with pytest.raises(InvalidSpec):
            call(key)
    with pytest.raises(InvalidSpec):
        keys(store, "../")


@pytest.mark.parametrize("exists", [True, False])
def test_a_symbolic_link_in_the_bank_is_neither_followed_nor_absent(store, root, tmp_path, exists):
    if exists:
        (tmp_path / "other").mkdir()
        (tmp_path / "other/k").write_text("foreign")
    (root / "link").symlink_to(tmp_path / "other")
    os.mkfifo(root / "pipe")
    for call in (
        lambda: store.get("link/k", 9),
        lambda: store.get("link", 9),
        lambda: store.get("pipe", 9),
        lambda: store.put("link/k", b""),
        lambda: store.delete_many(["link/k"]),
        lambda: keys(store),
        lambda: keys(store, "link/"),
    ):
        with pytest.raises(Forbidden, match="replace the link or special file"):
            call()
    assert not exists or (tmp_path / "other/k").read_text() == "foreign"


def test_the_age_of_a_copy_is_that_of_the_copying(store, root):
    store.put("k", b"")
    os.utime(root / "k", (0, 0))
    assert next(store.list_keys("k")).last_modified > datetime.now(UTC) - timedelta(days=1)
    os.utime(root / "k", (0, 4e9))
    assert next(store.list_keys("k")).last_modified.timestamp() == 4e9


def replaced(root):
    root.rename(root.with_name("away"))
    root.mkdir()


def replaced_by_a_bank(root):
    replaced(root)
    (root / "bank.json").touch()


def emptied(root):
    (root / "bank.json").unlink()
    shutil.rmtree(root / "p")


@pytest.mark.parametrize("loss", [shutil.rmtree, replaced, replaced_by_a_bank, emptied])
def test_nothing_is_absent_once_the_root_is_gone(store, root, loss):
    for key in ("bank.json", "p/a/1", "p/b/2"):
        store.put(key, b"")
    begun = store.list_keys("p/")
    next(begun)
    loss(root)
    for call in (
        lambda: list(begun),
        lambda: store.get("p/a/1", 9),
        lambda: store.head("none"),
        lambda: keys(store),
        lambda: keys(store, "p/a/"),
        lambda: store.put("new", b""),
        lambda: store.delete_many(["p/a/1"]),
    ):
        with pytest.raises(Unavailable, match="is gone"):
            call()
    assert not (root / "new").exists()


@pytest.mark.parametrize(
    ("code", "kind"), [(errno.EIO, Unavailable), (errno.ESTALE, Unavailable), (errno.EACCES, Forbidden)]
)
@pytest.mark.parametrize(("call", "name"), [("open", "b"), ("scandir", None), ("stat", "k")])
def test_an_error_is_no_absence_and_no_short_listing(store, monkeypatch, code, kind, call, name):
    store.put("a/b/k", b"")
    with monkeypatch.context() as patch:
        failing(patch, call, code, name)
        for listing in (("",), ("a/b/",), ("a/", "/")):
            with pytest.raises(kind, match=os.strerror(code)):
                keys(store, *listing)
        if call == "open":
            with pytest.raises(kind):
                store.get("a/b/k", 9)
            with pytest.raises(kind):
                store.delete_many(["a/b/k"])


@pytest.mark.parametrize("call", ["write", "fsync", "rename"])
@pytest.mark.parametrize(
    ("code", "kind"),
    [(errno.ENOSPC, StoreFull), (errno.EDQUOT, StoreFull), (errno.EROFS, Forbidden), (errno.EIO, Unavailable)],
)
def test_a_failed_write_keeps_the_old_object_and_leaves_no_file(store, root, monkeypatch, call, code, kind):
    store.put("k", b"old")
    with monkeypatch.context() as patch, pytest.raises(kind, match=f"cannot write k: {os.strerror(code)}"):
        failing(patch, call, code)
        store.put("k", b"new")
    assert (store.get("k", 9), os.listdir(root / TEMP_DIRECTORY)) == (b"old", [])


def test_a_file_that_may_not_be_deleted_is_reported(store, monkeypatch):
    store.put("a", b"")
    store.put("b", b"")
    with monkeypatch.context() as patch:
        failing(patch, "unlink", errno.EPERM, "a")
        assert [(each.key, each.code) for each in store.delete_many(["a", "b"])] == [("a", "EPERM")]
    assert keys(store) == ["a"]


def test_the_file_is_synced_before_it_gets_its_name_and_its_directories_after(store, root):
    store.put("first", b"")
    (root / "a").mkdir()  # by a writer that was killed before it synced
    with recorded("fsync", "rename", "link", "unlink") as calls:
        store.put("a/b/1", b"x")
    assert calls[0][0] == "fsync" and f"/{TEMP_DIRECTORY}/" in calls[0][1] and calls[1][0] == "rename"
    assert {path for call, path in calls[2:] if call == "fsync"} == {str(root / each) for each in ("", "a", "a/b")}
    with recorded("fsync", "link") as calls:
        assert not store.put("a/b/1", b"y", if_absent=True)
    assert calls[-1] == ("fsync", str(root / "a/b")) and len(calls) == 3
    with recorded("fsync", "unlink") as calls:
        store.delete_many(["a/b/1"])
    assert calls == [("unlink", "1"), ("fsync", str(root / "a/b"))]
    with recorded("fsync") as calls:
        store.put("a/b/1", b"x")
    assert len(calls) == 4


@pytest.mark.parametrize("has_links", [True, False])
def test_one_process_among_many_creates_each_object(root, monkeypatch, has_links):
    if not has_links:
        failing(monkeypatch, "link", errno.EPERM)

    def race(name):
        with closing(FilesystemStore(str(root))) as store, ThreadPoolExecutor(2) as pool:
            places = [number // 2 for number in range(30)]
            won = pool.map(lambda place: store.put(f"raced/{place}", name.encode(), if_absent=True), places)
            store.put(name, " ".join(str(place) for place, it in zip(places, won, strict=True) if it).encode())

    assert [wait() for wait in [forked(race, name) for name in "abc"]] == [0, 0, 0]
    winners = sorted((place, name) for name in "abc" for place in (root / name).read_text().split())
    assert winners == sorted((each.name, each.read_text()) for each in (root / "raced").iterdir())
    assert len(winners) == 15
