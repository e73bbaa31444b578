"""An imported file is restored from a directory bank as a Cinder volume, on Ceph (site A) and on NFS (site B)."""

import hashlib
import json
import os
import shlex
import subprocess
import sys

import pytest

from tests.fixtures.operator_process import ROOT

MIB, GIB = 1 << 20, 1 << 30


@pytest.mark.parametrize("letter", ["a", pytest.param("b", marks=pytest.mark.nightly)])
@pytest.mark.parametrize(
    "size", [pytest.param(40 * MIB + 512, marks=pytest.mark.nightly), 9 * MIB + 123], ids=["whole sectors", "odd"]
)
def test_an_import_that_is_no_whole_gib_becomes_a_bootable_volume_with_its_bytes(stage, tmp_path, letter, size):
    site, name = stage.site(letter), f"imported-{os.urandom(3).hex()}"
    variables = {"XDG_STATE_HOME": str(tmp_path), "KUBECONFIG": os.devnull, "PYTHONPATH": str(ROOT / "operator")}

    def run(words):
        command = [sys.executable, "-m", "cinderbank", *shlex.split(words), "--bank", "./backups", "-o", "json"]
        done = subprocess.run(command, env=os.environ | variables, cwd=tmp_path, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    with open(tmp_path / "disk", "wb") as disk:
        disk.write(os.urandom(MIB))
        disk.seek(size - 1000)
        disk.write(os.urandom(1000))
    run(f"bank import disk --name {name} --bootable --image-property hw_firmware_type=uefi")
    run(f"restore {name} --os-cloud {letter} --yes")
    [volume] = site.cloud.connection.block_storage.volumes(name=name)
    try:
        assert (volume.size, volume.is_bootable) == (1, True)
        assert volume.volume_image_metadata["hw_firmware_type"] == "uefi"
        os.truncate(tmp_path / "disk", GIB)
        with open(tmp_path / "disk", "rb") as disk:
            assert site.volume_sha256(volume.id) == hashlib.file_digest(disk, "sha256").hexdigest()
    finally:
        site.cloud.delete_volume(volume.id)
