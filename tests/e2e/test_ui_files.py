"""Browses a backup in a real browser, with the real guestfish. With CINDERBANK_WRITE_PICTURES=1 it writes a picture."""

import os
import random
import socket
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from selenium.webdriver.support.select import Select

from cinderbank.bank import layout
from tests.environment import apt, debian_tree, kubernetes
from tests.environment.cluster import Cluster
from tests.fakes.backups import SITE, bank_on
from tests.fakes.object_store import MemoryStore
from tests.fakes.s3_server import BUCKET, CREDENTIALS, serving
from tests.fixtures.backed_up import back_up_image
from tests.fixtures.cloud import until
from tests.fixtures.namespace import Namespace, secret
from tests.fixtures.required import required_test_env
from tests.ui import samples
from tests.ui.api_server import api_server
from tests.ui.browser import PACKAGES, Browser
from tests.ui.command import command, store, user

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(1800)]
MIB = 1 << 20
LARGE = random.Random(1).randbytes(24 * MIB)
FILES = {
    b"caf\xe9.bin": random.Random(2).randbytes(3 * MIB + 1),
    b'<img src=x onerror="document.title=1">': b"markup",
    b"two\nlines": b"",
    "invoice\u202efdp.exe".encode(): b"turned",
    "שלום.txt".encode(): b"right to left",
}


@pytest.fixture
def browser(tmp_path: Path) -> Iterator[Browser]:
    apt.ensure(required_test_env(), PACKAGES)
    found = Browser()
    found.screen(1060, 760)
    found.driver.execute_cdp_cmd(
        "Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": f"{tmp_path}/got"}
    )
    yield found
    found.driver.quit()


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with api_server(tmp_path_factory.mktemp("ui")) as test_env:
        found = kubernetes.cluster(test_env, "a")
        found.run_kubectl("create", "namespace", "shop")
        yield found


@pytest.fixture
def temporary(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The command finds guestfish, and has this TMPDIR, whose path is short enough for sockets."""
    monkeypatch.setenv("PATH", debian_tree.ensure().path)
    with tempfile.TemporaryDirectory() as name:
        monkeypatch.setenv("TMPDIR", name)
        yield Path(name)


def make_disk(folder: Path) -> Path:
    """Two partitions with ext4, and one with NTFS."""
    for each in ("data/home", "data/many", "data/damaged", "boot/grub"):
        (folder / each).mkdir(parents=True)
    for name, content in FILES.items():
        (folder / "data/home" / os.fsdecode(name)).write_bytes(content)
    for number in range(130):
        (folder / f"data/many/{number:03}").touch()
    (folder / "data/home/more").symlink_to("/many")
    (folder / "data/damaged/large").write_bytes(LARGE)
    (ntfs := folder / "ntfs").write_bytes(bytes(11 * MIB))
    debian_tree.ensure().run("mkfs.ntfs", "-q", "-F", "-Q", ntfs)
    with (disk := folder / "disk").open("wb") as file:
        file.seek(117 * MIB)
        file.write(ntfs.read_bytes())
    debian_tree.ensure().run("sh", "-c", f"printf ',16MiB\\n,100MiB\\n,,7\\n' | sfdisk -q --no-tell-kernel {disk}")
    for name, first_mib, size in (("boot", 1, "16M"), ("data", 17, "100M")):
        options = ["-L", name, "-E", f"offset={first_mib * MIB},nodiscard", "-d", folder / name]
        subprocess.run(["mkfs.ext4", "-qF", "-b4096", *options, disk, size], check=True)
    return disk


def show_in(cluster: Cluster, name: str, endpoint: str, backup_id: str) -> None:
    """A BackupBank, and the RecoveryPoint of this backup. Its volume has the name of the bank."""
    bank, point = samples.bank(), samples.point(name, 2, site=SITE)
    bank["metadata"]["name"], bank["spec"]["site"] = name, SITE
    bank["spec"]["s3"] |= {"endpoint": endpoint, "bucket": BUCKET, "region": "us-east-1"}
    point["spec"] |= {"backupID": backup_id, "bankRef": {"name": name}}
    for each in (bank, point):
        store(cluster, "shop", each)


def test_a_user_browses_a_backup_and_downloads_from_it(
    browser: Browser, cluster: Cluster, temporary: Path, tmp_path: Path
) -> None:
    disk, objects, got = make_disk(tmp_path), MemoryStore(), tmp_path / "got"
    backup_id = back_up_image(bank_on(objects), disk)
    index = disk.read_bytes().index(LARGE[16 * MIB : 16 * MIB + 99]) // (4 * MIB)
    del objects.objects[next(key for key in objects.objects if layout.is_chunk(key) and key.endswith(f"{index:08x}"))]
    before = set(objects.objects)
    keys = {"access-key-id": CREDENTIALS.access_key, "secret-access-key": CREDENTIALS.secret_key}
    Namespace(cluster.kubectl, cluster.kubeconfig, "shop").apply(secret("bank", keys))

    def left_behind() -> list[object]:
        return [*filter(layout.parse_intent, set(objects.objects) - before), *temporary.glob("cinderbank-*")]

    def saved(name: str) -> Path:
        until((got / name).exists, 180, f"the download of {name}")
        return got / name

    with serving(objects) as s3, socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        show_in(cluster, "uploads", s3.url, backup_id)
        show_in(cluster, "far", f"http://127.0.0.1:{deaf.getsockname()[1]}", backup_id)
        with command(user(cluster, "shop", "cinderbank-view")) as ui:
            browser.driver.get(ui.link())
            browser.wait("uploads")
            browser.choose("Backups")
            browser.wait("Files is disabled. You may not get the Secrets of bank shop/", "#refusals")

        with command(cluster.kubeconfig) as ui:
            browser.driver.get(ui.link())
            browser.wait("uploads")
            browser.choose("Backups")
            browser.click("Files far")
            browser.wait("shop/far cannot be reached", "#files")
            browser.click("Close")
            browser.complaints()

            browser.click("Files uploads")
            browser.wait("Starting a virtual machine", "#files")
            browser.wait("home/", "#files")
            for name, text in (("sda3", "journal of NTFS is not replayed"), ("sda1", "grub/"), ("sda2", "home/")):
                Select(browser.driver.find_element("css selector", "#files select")).select_by_value(name)
                browser.wait(text, "#files")
            browser.click("Open home")
            for name in (r"caf\xe9.bin 3 MiB", "<img src=x", r"two\x0alines", r"invoice\xe2\x80\xaefdp", "→ /many"):
                browser.wait(name, "#files")
            browser.click("Download caf")
            assert saved("caf_.bin").read_bytes() == FILES[b"caf\xe9.bin"]
            browser.wait("Sent to the browser, 3 MiB", "#files")
            browser.picture("files")
            browser.click("Download this directory")
            with tarfile.open(saved("home.tar")) as tar:
                found = {os.fsencode(each.name): tar.extractfile(each).read() for each in tar if each.isreg()}
            assert found == {b"home/" + name: content for name, content in FILES.items()}

            browser.click("Open more")
            browser.wait("1\u2013100 of 130", "#files")
            browser.click("Next")
            browser.wait("101\u2013130 of 130", "#files")
            browser.click("Root")
            browser.click("Open damaged")
            assert browser.complaints() == []

            browser.click("Download large")
            browser.wait(f"chunk {index} ", "#files-downloads")
            browser.click("Download this directory")
            browser.wait("damaged: The download has failed", "#files-downloads")
            browser.click("Root")  # the machine still answers, or starts again
            browser.wait("home/", "#files")
            assert {each.name for each in got.iterdir() if each.suffix != ".crdownload"} == {"caf_.bin", "home.tar"}

            assert left_behind()
            browser.click("Close")
            until(lambda: not left_behind(), 180, "the end of the machine")

            browser.click("Files uploads")
            until(lambda: list(temporary.glob("*/guestfish.errors")), 180, "the start of guestfish")
            ui.process.terminate()
            assert (ui.process.wait(180), left_behind()) == (0, [])
