"""`backup --server --root-disk` without Kubernetes on a real Nova, and what release 0.4.0 does with its backups."""

import hashlib
import json
import sys

import pytest

from cinderbank.lineage import root_disk_id
from tests.e2e.test_root_disk import assert_completed, assert_exports
from tests.e2e.test_root_disk_failures import check_failures, server, site  # noqa: F401
from tests.e2e.test_without_kubernetes import LocalShell
from tests.environment.openstack.root_disks import Snapshot
from tests.fixtures import releases
from tests.fixtures.cloud import MIB, until
from tests.fixtures.docs import shell
from tests.fixtures.gate import Hold
from tests.fixtures.guest import COPYING, LIMIT_SECONDS, Guest, nothing_left

# ruff: noqa: F811
pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly]

RELEASE = "d1297eaa"
"""The last one that knows nothing of root disks."""


@pytest.fixture
def sh(tmp_path, stage, gate):
    return LocalShell(tmp_path, stage, gate)


def command(pattern):
    return f"backup --server {pattern} --root-disk --bank bank.yaml --os-cloud a -o json"


def back_up(sh, server):
    """Return the status of the root disk's backup, and that of the data volume's."""
    backups = json.loads(sh.run(command(server.name))[0])["items"]
    assert_completed(backups)
    return [each["status"] for each in sorted(backups, key=lambda each: "rootDiskOf" not in each["spec"]["source"])]


def test_a_server_that_fails_costs_a_command_only_its_own_backup(sh, site):
    site.cloud.delete_volume(sh.volume_id)
    check_failures(site, sh.name, lambda: json.loads(sh.run(command(f"{sh.name}-*"), 1)[0])["items"])


def test_the_same_command_cleans_up_after_each_kill(sh, stage, site, server):
    """Each command finishes or cancels the interrupted set, and takes a new one."""
    server.attach(sh.volume_id)
    words, disk = command(server.name), server.root_disk

    def kill_when(is_reached, what):
        with sh.started(words) as process:
            until(lambda: process.poll() is not None or is_reached(), LIMIT_SECONDS, what)
            assert process.poll() is None, process.communicate()

    def has_volume_from_image():
        volumes = site.cloud.connection.block_storage.volumes()
        return any((each.volume_image_metadata or {}).get("instance_uuid") == server.id for each in volumes)

    with nothing_left(site):
        disk.snapshot = Snapshot.HOLD
        kill_when(lambda: server.task_state == COPYING, "the copy")
        disk.snapshot = Snapshot.QCOW2
        kill_when(has_volume_from_image, "the temporary volume")
        with sh.held(words, Hold("PUT", f"{root_disk_id(server.id)}/", passing=4)):
            pass
        root, _data = back_up(sh, server)
    assert sh.left() == []
    listed = json.loads(sh.run("bank list --bank bank.yaml -o json")[0])["backups"]
    backups = sum(each["volumeID"] == root_disk_id(server.id) for each in listed)
    assert backups == server.images_requested(), "every image became a backup"
    assert_exports(stage, sh.name, root, disk.file, sh.folder)


def test_the_earlier_release_lists_checks_collects_and_restores(sh, server):
    source = releases.unpack(RELEASE, sh.folder / "release") / "operator"

    def python(words):
        return shell(f"{sys.executable} {words}", sh.folder, **sh.variables, PYTHONPATH=str(source))

    def released(words):
        return python(f"-m cinderbank {words} --bank bank.yaml")

    assert python("-c 'import cinderbank; print(cinderbank.__file__)'").startswith(str(source))
    server.attach(sh.volume_id)
    first = back_up(sh, server)
    with server.root_disk.file.open("r+b") as file:
        file.seek(MIB)
        file.write(b"changed")
        file.seek(0)
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    second = back_up(sh, server)
    assert second[0]["baseBackupID"] == first[0]["backupID"]

    listed = json.loads(released("bank ls -o json"))["backups"]
    assert {each["backupID"] for each in listed} == {each["backupID"] for each in first + second}
    keys = set(sh.bucket.keys(sh.name))
    released("bank gc --run --max-delete-percent 100")
    assert {key for key in keys if "/chunks/" in key} <= set(sh.bucket.keys(sh.name))
    released("bank check --level full")
    # The second backup still needs the chunks of the first.
    released(f"bank delete {first[0]['backupID']} --yes")
    released("bank gc --run --max-delete-percent 100")
    sh.run("bank check --level full --bank bank.yaml")

    [restored] = json.loads(released(f"restore {server.name}-root --cloud b --yes -o json"))["items"]
    volume = sh.b.cloud.volume(restored["status"]["volumeID"])
    try:
        assert (volume.is_bootable, sh.b.volume_sha256(volume.id)) == (True, digest)
    finally:
        sh.b.cloud.delete_volume(volume.id)

    new = Guest(sh.b, server.name)
    try:
        released(f"restore --server {server.name} --create-server --cloud b --yes")
        assert new.read()["image"] == ""
        assert [*map(sh.b.volume_sha256, new.volumes())] == [digest, sh.a.volume_sha256(sh.volume_id)]
    finally:
        new.delete()
