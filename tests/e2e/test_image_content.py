"""Volumes whose content looks like a disk image: the same bytes are restored, or no backup is committed.

Cinder guesses the format of a volume from its content when it creates an image, and unpacks a disk image that it finds;
see ADR 76. The expected results were measured on this test environment.
"""

from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from tests.e2e.conftest import Running, SiteNamespaces, make_scene
from tests.e2e.test_refusals import stored
from tests.fixtures.cloud import Content
from tests.fixtures.disk_images import FORMATS, QEMU_FORMATS, head
from tests.fixtures.namespace import Namespace, condition
from tests.fixtures.site import RealSite, RealSites, backup, restore

pytestmark = [pytest.mark.timeout(1800), pytest.mark.nightly]

REFUSED = {
    "a": {"qed": "UploadToImageFailed"},  # rbd: Raw is exact for all that Glance takes
    "b": {  # nfs: qemu-img looks into the volume at every step
        "qcow2": "ImageSizeMismatch",
        "vmdk": "ImageSizeMismatch",
        "vhdx": "ImageSizeMismatch",
        "vdi": "ImageSizeMismatch",
        "vhd": "SnapshotFailed",
        "qed": "SnapshotFailed",
        "luks": "VolumeFailed",
    },
}
STUBBORN = {"a": {"qed"}, "b": {"vmdk", "vhdx", "vdi"}}
"""Of these Cinder 29 cannot delete what it has made: on rbd the volume is kept open by itself after
Glance's refusal, on nfs `qemu-img commit` does not support what it takes the volume for. They would be
leftovers in the tests beside, so this file runs last."""


@dataclass
class Volumes:
    """One volume of each content at one site, their backups asked for."""

    site: RealSite
    scene: SiteNamespaces
    here: Namespace
    ids: dict[str, str]


def _volumes(stage: RealSites, a: Running, b: Running, letter: str) -> Iterator[Volumes]:
    scene = make_scene(stage, a, b, f"image-content-{letter}")
    site, here = (a.site, scene.at_a) if letter == "a" else (b.site, scene.at_b)
    contents = {name: Content(size_gib=1, used_mib=0, head=head(name)) for name in FORMATS}
    ids = {name: site.make_volume(f"begins-with-{name}", it) for name, it in contents.items()}
    specs = {"incremental": "Full", "retryLimit": 1}
    here.apply(*[backup(n, source={"volumeID": ids[n]}, **specs) for n in ids])
    yield Volumes(site, scene, here, ids)
    for name in ids.keys() - STUBBORN[letter]:  # what Cinder cannot delete holds on to its source
        site.cloud.delete_volume(ids[name])


@pytest.fixture(scope="module")
def at_a(stage: RealSites, a: Running, b: Running) -> Iterator[Volumes]:
    yield from _volumes(stage, a, b, "a")


@pytest.fixture(scope="module")
def at_b(stage: RealSites, a: Running, b: Running) -> Iterator[Volumes]:
    yield from _volumes(stage, a, b, "b")


@pytest.mark.parametrize("name", FORMATS)
def test_on_rbd(name: str, at_a: Volumes) -> None:
    same_bytes_or_refused(name, at_a)


@pytest.mark.parametrize("name", FORMATS)
def test_on_nfs(name: str, at_b: Volumes) -> None:
    same_bytes_or_refused(name, at_b)


def same_bytes_or_refused(name: str, volumes: Volumes) -> None:
    here, site = volumes.here, volumes.site
    ended = here.wait("vbk", name, lambda o: "outcome" in o.get("status", {}), seconds=1200)
    outcome = ended["status"]["outcome"]
    if refused := REFUSED[site.letter].get(name):
        assert (outcome["phase"], outcome["reason"]) == ("Failed", refused), ended["status"]
        return
    here.wait_phase("vbk", name, "Completed", seconds=300)
    backup_id = ended["status"]["backupID"]
    asked = {}
    if name in QEMU_FORMATS:
        # The back end cannot be seen from outside, and NFS would change the bytes: nobody guesses.
        here.apply(restore(f"{name}-auto", backup_id=backup_id))
        auto = here.wait_phase("vrs", f"{name}-auto", "Failed", seconds=300)
        assert condition(auto, "Stalled")["reason"] == "ContentIsImage"
        asked = {"transport": "Qcow2"}
    here.apply(restore(name, backup_id=backup_id, retryLimit=1, **asked))
    back = here.wait_phase("vrs", name, "Completed", seconds=600)
    volume_id = back["status"]["volumeID"]
    assert site.volume_sha256(volume_id) == site.volume_sha256(volumes.ids[name])
    site.cloud.delete_volume(volume_id)


def test_nothing_is_left_of_the_refused(at_b: Volumes) -> None:
    """Runs after the others: pytest keeps the order of a module."""
    refused = [n for n in at_b.ids if n in REFUSED["b"] and n not in STUBBORN["b"]]
    ids = [at_b.here.wait_phase("vbk", n, "Failed", seconds=600)["status"]["backupID"] for n in refused]
    kept = "\n".join(stored(at_b.scene) + at_b.site.cloud.temporaries())
    assert [each for each in ids if each in kept] == []
