"""A Debian guest's boot volume is backed up at A. It boots from the bank, and from the bytes that B has restored."""

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from cinderbank.api.recovery_point import point_name
from cinderbank.facts import PointKey, VolumeId
from tests.e2e.conftest import Running, SiteNamespaces, make_scene
from tests.environment import debian_tree
from tests.environment.debian_tree import BOOTED, GUEST_BYTES, Tree
from tests.environment.openstack import volumes
from tests.fixtures.cloud import GIB, MIB
from tests.fixtures.docs import blocks, shell
from tests.fixtures.namespace import condition
from tests.fixtures.person import Person
from tests.fixtures.site import RealSites, backup, restore

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(2400)]

VOLUME, BACKUP = "debian", "of-debian"


@dataclass(frozen=True)
class BackedUpBootVolume:
    scene: SiteNamespaces
    volume_id: str
    backup_id: str


@pytest.fixture(scope="module")
def tree() -> Tree:
    return debian_tree.ensure()


@pytest.fixture(scope="module")
def guest(stage: RealSites, a: Running, b: Running, tree: Tree) -> Iterator[BackedUpBootVolume]:
    scene, cloud = make_scene(stage, a, b, "boot"), a.site.cloud
    volume_id = cloud.make_blank_volume(VOLUME, GUEST_BYTES // GIB)
    try:
        with tree.guest.open("rb") as file:
            pieces = enumerate(iter(partial(file.read, MIB), b""))
            stage.test_env.site("a").write_volume(
                volume_id, ((at * MIB, data) for at, data in pieces if data.strip(b"\0"))
            )
        cloud.connection.block_storage.set_volume_bootable_status(volume_id, True)
        scene.at_a.apply(backup(BACKUP, source={"volumeID": volume_id}))
        done = scene.at_a.wait_phase("volumebackup", BACKUP, "Completed", seconds=1200)
        yield BackedUpBootVolume(scene, volume_id, done["status"]["backupID"])
    finally:
        cloud.delete_volume(volume_id)


def require_booted(console: str) -> None:
    """With no unit that has failed."""
    assert "0 loaded units listed" in console.partition(BOOTED)[2], console


def test_the_restored_volume_boots(
    guest: BackedUpBootVolume, stage: RealSites, b: Running, tree: Tree, tmp_path: Path
) -> None:
    there, disk = guest.scene.at_b, tmp_path / "disk"
    there.apply(restore(VOLUME, backup_id=guest.backup_id))
    volume_id = there.wait_phase("volumerestore", VOLUME, "Completed", seconds=1200)["status"]["volumeID"]
    try:
        assert b.site.cloud.volume(volume_id).is_bootable
        with disk.open("wb") as file:
            file.writelines(volumes.blocks(stage.test_env.site("b"), volume_id))
        subprocess.run(["cmp", disk, tree.guest], check=True)
        qemu = "qemu-system-x86_64 -m 1G -nic none -nographic -no-reboot"
        drive = '-drive "file=$PWD/disk,format=raw,if=virtio"'
        require_booted(shell(f"{qemu} {drive} </dev/null", tmp_path, tree.bin / "qemu-system-x86_64"))
    finally:
        disk.unlink(missing_ok=True)
        b.site.cloud.delete_volume(volume_id)


def test_it_boots_from_the_bank_as_the_docs_say(
    guest: BackedUpBootVolume, b: Running, tree: Tree, tmp_path: Path
) -> None:
    person = Person(b.site, guest.scene.at_b, tmp_path)
    # Should qemu fail, the server must not outlive the shell. `wait` gives its exit code.
    before = "exec </dev/null; trap 'kill $(jobs -p) 2>/dev/null || true' EXIT"
    commands = f"{before}\n{blocks('docs/files.md')[-1]}wait $!"
    programs = (Path(sys.executable), tree.bin / "qemu-system-x86_64")
    require_booted(shell(commands, tmp_path, *programs, VOLUME=VOLUME, KUBECONFIG=str(person.kubeconfig)))
    assert not (tmp_path / "disk.sock").exists()


@pytest.mark.parametrize("by", ["volume", "backup", "point"])
def test_a_file_is_fetched_through_the_backup_bank(
    by: str, guest: BackedUpBootVolume, a: Running, b: Running, tree: Tree, tmp_path: Path
) -> None:
    scene, source = guest.scene, f"backup/{BACKUP}" if by == "backup" else VOLUME
    person = Person(a.site, scene.at_a, tmp_path) if by == "backup" else Person(b.site, scene.at_b, tmp_path)
    if by == "point":
        point = point_name("main", PointKey("site-a", guest.backup_id, VolumeId(guest.volume_id)))
        scene.at_b.patch("bank", "main", {"spec": {"catalog": {"interval": "5s"}}})
        scene.at_b.wait("rp", point, lambda found: condition(found, "Ready").get("status") == "True", seconds=240)
        source = f"point/{point} --bank main"
    programs = (Path(sys.executable), tree.bin / "guestfish")
    command = f"cinderbank files get {source} /etc/os-release /etc/debian_version --to found"
    shell(command, tmp_path, *programs, KUBECONFIG=str(person.kubeconfig))
    assert os.readlink(tmp_path / "found/os-release") == os.readlink(tree.root / "etc/os-release")
    assert (tmp_path / "found/debian_version").read_bytes() == (tree.root / "etc/debian_version").read_bytes()
