"""Backups between OpenStack Zed and the current release, in both directions, by the command without Kubernetes."""

import json
import os
import random
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.environment.openstack import zed
from tests.environment.up import up
from tests.fixtures.bank_shell import LIMIT_SECONDS, BankShell
from tests.fixtures.cloud import MIB, Content, until
from tests.fixtures.operator_process import ROOT
from tests.fixtures.required import required_test_env
from tests.fixtures.site import RealSite, RealSites

pytestmark = [pytest.mark.nightly, pytest.mark.alone, pytest.mark.timeout(2400)]

DATA = Content(size_gib=1, used_mib=24, seed=1)
BOOT = Content(size_gib=1, used_mib=16, seed=2)
TO_BOOT = {"hw_firmware_type": "uefi", "hw_disk_bus": "scsi"}
LONG = {"release_notes": "0123456789" * 30}
"""A volume inherits it from its image, but Zed's Cinder sets no value of more than 255 characters."""


@pytest.fixture(scope="module")
def sites() -> Iterator[RealSites]:
    """All three, each with a project that has the default quota."""
    test_env = required_test_env()
    was_up = all(test_env.supervisor.is_running(each.name) for each in zed.part().services(test_env))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OS_CLIENT_CONFIG_FILE", "")  # RealSites sets it, and later tests need theirs again
        try:
            up(only=(zed.NAME,))
            yield RealSites(test_env, own_project=f"old-cloud-{os.urandom(3).hex()}", letters=("a", "b", zed.LETTER))
        finally:
            if not was_up:
                zed.stop(test_env)


@dataclass
class OldCloudTrip:
    """Two volumes on their way from `source` to `target`."""

    source: RealSite
    target: RealSite
    bank_file: Path
    ids: dict[str, str]
    """By their names."""

    def run(self, verb: str, site: RealSite, *more: str, code: int = 0) -> dict[str, dict[str, Any]]:
        """The status of each backup or restore, by the name of its volume."""
        words = [verb, *self.ids, "--bank", str(self.bank_file), "--os-cloud", site.letter, "-o", "json", *more]
        variables = {"XDG_STATE_HOME": str(self.bank_file.parent), "PYTHONPATH": str(ROOT / "operator")}
        done = subprocess.run(
            [sys.executable, "-m", "cinderbank", *words],
            env={**os.environ, **variables, "KUBECONFIG": os.devnull},
            capture_output=True, text=True, timeout=LIMIT_SECONDS,
        )  # fmt: skip
        print("$ cinderbank", *words, f"\n{done.stderr}")
        assert done.returncode == code, done.stdout
        statuses = {each["status"]["source"]["volumeID"]: each["status"] for each in json.loads(done.stdout)["items"]}
        return {name: statuses[volume_id] for name, volume_id in self.ids.items()}

    def there_and_compared(self) -> dict[str, dict[str, Any]]:
        """Backs up, restores, compares, and deletes the restored volumes. Returns the backups."""
        backups = self.run("backup", self.source)
        refuses_long_value = self.target.letter == zed.LETTER
        restores = self.run("restore", self.target, "--yes", code=1 if refuses_long_value else 0)
        for name, status in restores.items():
            assert status["backupID"] == backups[name]["backupID"]
            assert self.target.volume_sha256(status["volumeID"]) == self.source.volume_sha256(self.ids[name])
            volume = self.target.cloud.volume(status["volumeID"])
            assert (volume.name, volume.is_bootable, volume.metadata["owner"]) == (name, name == "boot", "stage")
        self.assert_image_properties(restores["boot"])
        assert self.source.cloud.temporaries() == self.target.cloud.temporaries() == []
        delete(self.target, [each["volumeID"] for each in restores.values()])
        return backups

    def assert_image_properties(self, restore: dict[str, Any]) -> None:
        """A value that Cinder refuses costs only itself, and the restore names it."""
        had = self.source.cloud.volume(self.ids["boot"]).volume_image_metadata
        assert had.items() >= (TO_BOOT | LONG).items()
        lost = LONG.keys() if self.target.letter == zed.LETTER else set()
        kept = {key: value for key, value in had.items() if key not in lost and not key.startswith("os_glance")}
        assert self.target.cloud.volume(restore["volumeID"]).volume_image_metadata == kept
        assert all(key in restore["outcome"]["message"] for key in lost)


def boot_volume(site: RealSite, folder: Path) -> str:
    raw, qcow2 = folder / "boot.raw", folder / "boot.qcow2"
    BOOT.write(raw)
    subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, qcow2], check=True)
    image = site.cloud.import_image("system", qcow2, "qcow2", TO_BOOT | LONG)
    assert "os_glance_importing_to_stores" in site.cloud.connection.image.get(f"/images/{image}").json()
    return site.cloud.make_volume_of(image, "boot", BOOT.size_gib)


def delete(site: RealSite, ids: list[str]) -> None:
    for each in ids:
        site.cloud.delete_volume(each)
    until(lambda: not list(site.cloud.connection.block_storage.volumes()), 240, "the end of the volumes")


def test_the_old_site_is_zed(sites: RealSites) -> None:
    assert sites.site(zed.LETTER).cloud.connection.block_storage.get_endpoint_data().max_microversion == (3, 70)


@pytest.mark.parametrize(("here", "there"), [(zed.LETTER, "b"), ("a", zed.LETTER)], ids=["from-zed", "to-zed"])
def test_two_backups_in_a_row_are_restored_at_another_release(
    sites: RealSites, tmp_path: Path, here: str, there: str
) -> None:
    source = sites.site(here)
    bank_file = BankShell(tmp_path, sites.environment, f"{sites.own_project}-{here}", f"site-{here}").file
    ids = {"data": source.make_volume("data", DATA), "boot": boot_volume(source, tmp_path)}
    trip = OldCloudTrip(source, sites.site(there), bank_file, ids)
    first = trip.there_and_compared()

    for volume_id in ids.values():
        sites.test_env.site(here).write_volume(volume_id, [(512 * MIB, random.Random(volume_id).randbytes(MIB))])
    for name, second in trip.there_and_compared().items():
        assert second["baseBackupID"] == first[name]["backupID"]
        assert 0 < second["progress"]["bytesStored"] < 5 * MIB
    delete(source, [*ids.values()])
