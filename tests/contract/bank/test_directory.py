"""Tests a bank in a directory on real mounts (full, read-only, gone, cut off from power, exFAT), and with rclone.

It needs root. Each mount is of a file system that the test has made.
"""

import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest

from cinderbank import cli
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.verify.store_check import validate
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.errors import StoreFull, Unavailable
from cinderbank.facts import StoreCapabilities
from cinderbank.stores.filesystem import FilesystemStore
from tests.bench.disk_tools import RCLONE
from tests.contract.bank.conftest import nightly, variants
from tests.contract.bank.test_moto import address, new_bucket  # noqa: F401
from tests.environment import apt, conda, paths
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, back_up, bank_on, sample
from tests.fakes.copies import read_all
from tests.fakes.system_calls import die_before, forked
from tests.fixtures.required import missing, required_test_env

CONTENT = sample("rtzr" * 5, tail=100)
MIB = 1 << 20
FILE_SYSTEMS = variants(["tmpfs", "ext4", "exfat-fuse"], in_ci=["ext4"])


def shell(*words):
    return subprocess.run(list(map(str, words)), check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@pytest.fixture
def command(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))

    def run(words, code=0):
        found = cli.main(shlex.split(words))
        said = "".join(capsys.readouterr())
        assert found == code, said
        return said

    return run


@pytest.fixture
def mount(tmp_path):
    """Mounts a new file system of 32 MiB, or an image, at a new folder."""
    if os.geteuid():
        missing("mounts need root")
    with ExitStack() as stack:

        def mount(kind, name="disk", image=None):
            (point := tmp_path / name).mkdir()
            packages = {"ext4": ["e2fsprogs"], "exfat-fuse": ["exfat-fuse", "exfatprogs"]}.get(kind, [])
            if apt.missing(packages):
                apt.ensure(required_test_env(), packages)
            if kind == "tmpfs":
                shell("mount", "-t", kind, "-o", "size=32m", kind, point)
            else:
                if image is None:
                    with (image := tmp_path / f"{name}.img").open("wb") as file:
                        file.truncate(32 * MIB)
                    stack.callback(image.unlink)
                    shell(f"mkfs.{kind.removesuffix('-fuse')}", image)
                # Without the long interval, the journal of ext4 would soon make durable what nobody has synced.
                shell("mount", "-t", kind, "-o", "loop,commit=600" if kind == "ext4" else "loop", image, point)
            stack.callback(lambda: os.path.ismount(point) and shell("umount", "--lazy", point))
            return point

        yield mount


def opened(path):
    return closing(FilesystemStore(str(path)))


def fill(disk):
    with open(disk / "filler", "ab", buffering=0) as file:
        for size_bytes in (MIB, 4096, 1):
            with suppress(OSError):
                while True:
                    file.write(bytes(size_bytes))
                    os.fsync(file.fileno())


@pytest.mark.parametrize("kind", FILE_SYSTEMS)
def test_a_bank_lives_on_each_file_system(mount, command, kind):
    disk = mount(kind)
    with opened(disk) as store:
        assert validate(bank_on(store)).capabilities == StoreCapabilities(True, True, True, True)
        back_up(store, CONTENT)

    def churn(name):
        with opened(disk) as store:
            for _ in range(100):
                store.put(f"a/b/{name}", b"x")
                assert f"a/b/{name}" in [row.key for row in store.list_keys("a/")]
                assert store.delete_many([f"a/b/{name}"]) == []

    assert [wait() for wait in [forked(churn, name) for name in "123"]] == [0, 0, 0]
    command("bank check --level full --bank ./disk")


@pytest.mark.nightly
def test_a_listing_has_the_objects_that_are_overwritten_meanwhile(mount):
    keys = [f"beats/{number:036}" for number in range(3000)]
    with opened(mount("tmpfs")) as store, ThreadPoolExecutor(1) as pool:
        for key in keys:
            store.put(key, b"")
        writing = pool.submit(lambda: [store.put(key, b"") for key in keys * 2])
        while not writing.done():
            assert [row.key for row in store.list_keys("beats/")] == keys


@pytest.mark.parametrize("kind", FILE_SYSTEMS)
@pytest.mark.parametrize("is_copy", [False, nightly(True)])
def test_a_full_disk_can_be_read_and_emptied(mount, command, tmp_path, kind, is_copy):
    (root := (disk := mount(kind)) / "bank").mkdir()
    with opened(root) as store:
        back_up(store, CONTENT)
        back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    if is_copy:  # of a bucket, which has none of our own files
        shell("rm", "-r", *root.glob(".cinderbank*"))
    fill(disk)
    with opened(root) as store, pytest.raises(StoreFull, match="No space left on device; free some space"):
        store.put("chunk", bytes(MIB))
    place = f"--bank 'file://{root}?site={SITE}'"
    command(f"bank export {BACKUP} image {place}")
    assert (tmp_path / "image").read_bytes() == CONTENT
    fill(disk)
    command(f"bank gc --run {place}")
    command(f"bank delete {BACKUP} --yes {place}")
    command(f"bank gc --run {place}")
    assert [each.name for each in (root / f"sites/{SITE}/chunks").iterdir()] == [OTHER_BACKUP]
    command(f"bank check --level full {place}")


def test_a_read_only_mount_can_be_read(mount, command, tmp_path):
    disk = mount("tmpfs")
    with opened(disk) as store:
        back_up(store, CONTENT)
    (disk / "second/bank.json").unlink()
    shell("mount", "-o", "remount,ro", disk)
    place = f"'file://{disk}?site={SITE}'"
    for verb in (
        "list",
        "stats",
        "gc",
        f"export {BACKUP} image",
        f"copy {BACKUP} --create --to 'file://./b?site={SITE}'",
    ):
        command(f"bank {verb} --bank {place}")
    assert (tmp_path / "image").read_bytes() == CONTENT
    assert "1 ok, 0 damaged" in command(f"bank check --level full --bank {place}", 1)
    for verb in ("gc --run", f"delete {BACKUP} --yes", "verify-store"):
        assert "Read-only file system; mount it read-write" in command(f"bank {verb} --bank {place}", 66)


def test_a_mount_point_is_not_an_empty_bank(mount, command):
    disk = mount("tmpfs")
    with opened(disk) as store:
        back_up(store, CONTENT)
        command("bank list --bank ./disk")
        shutil.copytree(disk, "source")
        shell("umount", "--lazy", disk)
        with pytest.raises(Unavailable, match="is gone"):
            list(store.list_keys("sites/"))
    assert "Is its disk mounted?" in command(f"bank copy {BACKUP} --from ./source --to ./disk --create", 66)
    assert os.listdir(disk) == []


def test_what_has_returned_survives_a_power_failure(mount, tmp_path):
    """The image of a mounted file system has what was sent to the disk, and nothing of the page cache above it."""

    def after_power_failure(name):
        return opened(mount("ext4", name, shutil.copy(tmp_path / "disk.img", tmp_path / f"{name}.img")))

    with opened(disk := mount("ext4")) as store:
        back_up(store, CONTENT)
        (disk / "not-synced").write_text("x")
        with after_power_failure("one") as found:
            assert read_all(bank_on(found), BACKUP) == CONTENT
            assert not found.get("not-synced", 9)
        store.delete_many(["second/bank.json"])
        with after_power_failure("two") as found:
            assert found.head("second/bank.json") is None


@pytest.mark.nightly
def test_a_host_is_known_by_its_name(mount, command):
    with opened(disk := mount("tmpfs")) as store:
        back_up(store, CONTENT)
        script = 'hostname lyon && exec "$0" -m cinderbank bank gc --run --bank "$1"'
        words = ["unshare", "--uts", "sh", "-c", script, sys.executable, disk]
        refused = subprocess.run(words, capture_output=True, text=True)
        assert refused.returncode == 75 and f"host {socket.gethostname().lower()} is writing" in refused.stderr
    shell(*words)


@pytest.mark.nightly
def test_processes_that_create_a_bank_at_once_agree_on_it(command, tmp_path):
    def create(name):
        with open_bank(f"./{name}", writes=True, creates=True) as bank:
            bank.store.put(f"seen/{bank.open().bank_id}", b"")

    for name in range(50):
        assert [wait() for wait in [forked(create, name) for _ in range(4)]] == [0] * 4
        assert len(os.listdir(tmp_path / f"{name}/seen")) == 1


@pytest.mark.nightly
def test_collections_beside_backups_lose_nothing(command, tmp_path):
    (root := tmp_path / "bank").mkdir()
    with opened(root) as store:
        back_up(store, CONTENT)
    ids = [f"{OTHER_BACKUP[:-2]}Z{number}" for number in range(8)]

    def write(own):
        with opened(root) as store:
            for backup_id in own:
                back_up(store, CONTENT, backup_id=backup_id)
            bank_on(store).delete(SITE, own[0])

    def collect_often():
        with opened(root) as store:
            for _ in range(20):
                collect(store, SITE, rules=GcRules(max_delete_percent=100))

    assert [wait() for wait in [forked(write, ids[:4]), forked(write, ids[4:]), forked(collect_often)]] == [0, 0, 0]
    assert "7 ok, 0 damaged" in command("bank check --level full --bank ./bank")


def test_rclone_turns_a_directory_into_a_bucket_and_back(address, command, tmp_path, monkeypatch):  # noqa: F811
    (root := tmp_path / "bank").mkdir()

    def killed():
        with opened(root) as store:
            back_up(store, CONTENT)
            die_before(3, ["rename"])
            back_up(store, CONTENT, backup_id=OTHER_BACKUP)

    assert forked(killed)() == -signal.SIGKILL and list(root.glob(".cinderbank.tmp/*"))
    for name in [name for name in os.environ if name.startswith(("AWS_", "RCLONE_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "user")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
    bucket, rclone = new_bucket(address), conda.install(RCLONE, paths.cache()) / "rclone"
    remote = f":s3,provider=Other,env_auth,endpoint='{bucket.endpoint_url}':{bucket.bucket}/bank"
    in_bucket = f"s3://{bucket.bucket}/bank?endpoint={bucket.endpoint_url}&site={SITE}"
    for source, target, place in ((root, remote, in_bucket), (remote, "back", f"file://./back?site={SITE}")):
        shell(rclone, "--config", "", "copy", source, target)
        assert "1 ok, 0 damaged" in command(f"bank check --level full --bank '{place}'")
        command(f"bank gc --run --bank '{place}'")
        command(f"bank repair --bank '{place}'")
        command(f"bank export {BACKUP} image --bank '{place}'")
        assert (tmp_path / "image").read_bytes() == CONTENT
        (tmp_path / "image").unlink()
    assert not list(tmp_path.glob("back/.cinderbank.tmp/*"))
