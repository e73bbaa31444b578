"""Auto stores the bytes of a volume, not the disk of an image inside it. Site a has Ceph, and site b has NFS."""

import pytest

from cinderbank.backup.size import MAX_EXTENSION_GIB
from tests.e2e.test_refusals import quota
from tests.fixtures.cloud import GIB, Content
from tests.fixtures.disk_images import head
from tests.fixtures.site import backup, restore

pytestmark = pytest.mark.timeout(900)

ORDINARY = Content(size_gib=1, used_mib=8)


class Volume:
    def __init__(self, site, here, content):
        self.site, self.here = site, here
        self.id = site.make_volume("proven", content)

    def write(self, data):
        self.site.stage.test_env.site(self.site.letter).write_volume(self.id, [(0, data)])

    def back_up(self, name, phase="Completed"):
        self.here.apply(backup(name, source={"volumeID": self.id}, retryLimit=0))
        return self.here.wait_phase("vbk", name, phase, seconds=600)["status"]

    def assert_restorable(self, status):
        assert status["sizeBytes"] == GIB
        name = status["backupID"].lower()
        self.here.apply(restore(name, backup_id=status["backupID"], transport="Qcow2"))
        restored = self.here.wait_phase("vrs", name, "Completed", seconds=600)["status"]["volumeID"]
        try:
            assert self.site.volume_sha256(restored) == self.site.volume_sha256(self.id)
        finally:
            self.site.cloud.delete_volume(restored)


@pytest.fixture
def volume_at(scene, a, b):
    made = []

    def make(letter, content=ORDINARY):
        made.append(Volume(a.site, scene.at_a, content) if letter == "a" else Volume(b.site, scene.at_b, content))
        return made[-1]

    yield make
    for each in made:
        each.site.cloud.delete_volume(each.id)


def choice(status):
    return status["transport"], status["transportReason"]


@pytest.mark.parametrize(
    ("disk_format", "inner_gib"),
    [
        ("qcow2", 1),
        *(pytest.param(each, 1, marks=pytest.mark.nightly) for each in ("vmdk", "vdi", "vhdx")),
        pytest.param("qcow2", 2, marks=pytest.mark.nightly),
    ],
)
def test_the_first_backup_of_a_disk_image(volume_at, disk_format, inner_gib):
    volume = volume_at("a", Content(size_gib=1, used_mib=0, head=head(disk_format, inner_gib * GIB)))
    status = volume.back_up("first")
    assert choice(status) == ("Raw", "ContentIsImage")
    volume.assert_restorable(status)


@pytest.mark.nightly
@pytest.mark.parametrize("inner_gib", range(1, MAX_EXTENSION_GIB + 2))
def test_a_disk_image_is_written_onto_a_volume_that_has_backups(volume_at, inner_gib):
    volume = volume_at("a")
    volume.back_up("before")
    volume.write(head("qcow2", inner_gib * GIB))
    status = volume.back_up("after")
    assert choice(status) == ("Raw", "ContentIsImage")
    volume.assert_restorable(status)


@pytest.mark.nightly
def test_on_nfs_the_extension_does_not_hide_a_disk_image(volume_at):
    volume = volume_at("b")
    volume.back_up("before")
    volume.write(head("qcow2", GIB // 2))
    assert volume.back_up("after", "Failed")["outcome"]["reason"] == "ImageSizeMismatch"


@pytest.mark.nightly
@pytest.mark.parametrize("letter", ["a", "b"])
def test_an_ordinary_volume_stays_sparse_and_incremental(volume_at, letter):
    volume = volume_at(letter)
    first = volume.back_up("first")
    assert choice(first) == ("Vdi", "FirstBackup")
    volume.assert_restorable(first)
    volume.write(b"changed")
    second = volume.back_up("second")
    assert choice(second) == ("Vdi", "MostlyEmpty")
    assert second["progress"]["bytesStored"] < first["progress"]["bytesStored"] / 4
    volume.assert_restorable(second)


@pytest.mark.nightly
def test_without_quota_for_the_extension_the_backup_is_raw(stage, volume_at):
    volume = volume_at("a", Content(size_gib=1, used_mib=0, head=head("qcow2", GIB)))
    connection = volume.site.cloud.connection
    project_id = connection.current_project_id
    usage = connection.block_storage.get(f"/os-quota-sets/{project_id}?usage=true").json()["quota_set"]
    with quota(stage, "a", project_id, gigabytes=usage["gigabytes"]["in_use"] + 2):
        status = volume.back_up("tight")
    assert choice(status) == ("Raw", "ImageUnproven")
    volume.assert_restorable(status)
