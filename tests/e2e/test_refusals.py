"""Wrong input and missing resources: the message says what to do, and nothing temporary is left."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
import yaml

from tests.e2e.conftest import Running, SiteNamespaces
from tests.fixtures.cloud import Content
from tests.fixtures.gate import Gate, Hold
from tests.fixtures.namespace import Namespace, Object, condition
from tests.fixtures.site import RealSites, backup

pytestmark = pytest.mark.timeout(2400)
NO_SUCH_ID = "11111111-2222-4333-8444-555555555555"


def reason_is(reason: str) -> Callable[[Object], bool]:
    """Whether a condition or the last error gives that reason."""

    def awaited(found: Object) -> bool:
        status = found.get("status", {})
        reasons = {each["reason"] for each in status.get("conditions", [])}
        return reason in reasons | {status.get("lastError", {}).get("reason")}

    return awaited


def stalled(namespace: Namespace, name: str, reason: str, seconds: float = 900) -> str:
    """Waits for Stalled=True with that reason; the message."""
    found = namespace.wait(
        "vbk",
        name,
        lambda o: (c := condition(o, "Stalled")).get("status") == "True" and c["reason"] == reason,
        seconds=seconds,
    )
    assert condition(found, "Ready")["status"] == "False"
    return str(condition(found, "Stalled")["message"])


def retried(namespace: Namespace, name: str, reason: str, seconds: float = 900) -> str:
    """Waits for a retry with that reason: not Stalled, and said so; the message."""
    found = namespace.wait("vbk", name, reason_is(reason), seconds=seconds)
    assert condition(found, "Stalled").get("status") != "True"
    assert condition(found, "Reconciling")["status"] == "True"
    return str(found["status"]["lastError"]["message"])


def nothing_is_left(scene: SiteNamespaces, a: Running) -> None:
    assert a.site.cloud.temporaries() == []
    assert stored(scene) == []


def stored(scene: SiteNamespaces) -> list[str]:
    """What a backup keeps in the bank; the bank's own mark and that of each who writes to it, tombstones of what
    was given up and the scratch of a self-test under way are none."""
    others = re.compile("(second/)?bank.json|sites/[^/]+/(second/)?(tombs|rolls|probes|writers)/.*")
    return [key for key in scene.bucket.keys(scene.prefix) if not others.fullmatch(key)]


def test_unknown_volume(scene: SiteNamespaces, a: Running) -> None:
    scene.at_a.apply(backup("unknown", source={"volumeID": NO_SUCH_ID}))
    assert NO_SUCH_ID in stalled(scene.at_a, "unknown", "VolumeNotFound")
    nothing_is_left(scene, a)


@pytest.mark.nightly
def test_ambiguous_name(scene: SiteNamespaces, a: Running) -> None:
    ids = [a.site.cloud.make_blank_volume("twin", 1) for _ in range(2)]
    scene.at_a.apply(backup("twin", source={"volumeName": "twin"}))
    message = stalled(scene.at_a, "twin", "VolumeNameAmbiguous")
    assert all(each in message for each in ids)
    nothing_is_left(scene, a)
    for each in ids:
        a.site.cloud.delete_volume(each)


@pytest.mark.nightly
def test_wrong_credentials_then_mended(scene: SiteNamespaces, a: Running) -> None:
    volume_id = a.site.cloud.make_blank_volume("locked-out", 1)
    wrong = yaml.safe_load(a.site.cloud.clouds_yaml)
    wrong["clouds"]["openstack"]["auth"]["application_credential_secret"] = "not-the-secret"
    scene.at_a.secret("openstack", {"clouds.yaml": yaml.safe_dump(wrong)})
    scene.at_a.apply(backup("locked-out", source={"volumeID": volume_id}))
    found = scene.at_a.wait("vbk", "locked-out", reason_is("AuthenticationFailed"), seconds=900)
    text = yaml.safe_dump(found["status"])
    assert "openstack" in text and "not-the-secret" not in text
    nothing_is_left(scene, a)

    scene.at_a.secret("openstack", {"clouds.yaml": a.site.cloud.clouds_yaml})
    scene.at_a.wait_phase("vbk", "locked-out", "Completed", seconds=900)
    a.site.cloud.delete_volume(volume_id)


@pytest.mark.nightly
def test_bucket_missing(scene: SiteNamespaces, a: Running) -> None:
    volume_id = a.site.cloud.make_blank_volume("no-bucket", 1)
    scene.at_a.apply(a.site.bank("nowhere", prefix="x", bucket="no-such-bucket"))
    scene.at_a.apply(backup("no-bucket", source={"volumeID": volume_id}, bankRef={"name": "nowhere"}))
    found = scene.at_a.wait("bank", "nowhere", reason_is("BucketNotFound"), seconds=900)
    assert condition(found, "Ready")["status"] == "False"
    assert "no-such-bucket" in condition(found, "Ready")["message"]
    found = scene.at_a.wait("vbk", "no-bucket", reason_is("BucketNotFound"), seconds=900)
    nothing_is_left(scene, a)
    a.site.cloud.delete_volume(volume_id)


@pytest.mark.nightly
def test_bank_unreachable(scene: SiteNamespaces, a: Running) -> None:
    volume_id = a.site.cloud.make_blank_volume("far-bank", 1)
    scene.at_a.apply(a.site.bank("far", prefix="x", endpoint="http://127.0.0.1:9"))
    scene.at_a.apply(backup("far-bank", source={"volumeID": volume_id}, bankRef={"name": "far"}))
    message = retried(scene.at_a, "far-bank", "BankUnavailable")
    assert "127.0.0.1:9" in message
    nothing_is_left(scene, a)
    a.site.cloud.delete_volume(volume_id)


@contextmanager
def quota(stage: RealSites, letter: str, project_id: str, **limits: int) -> Iterator[None]:
    """The project's Cinder quota changed, and put back."""
    admin = stage.cloud(f"{letter}-admin").connection.block_storage
    before = admin.get(f"/os-quota-sets/{project_id}").json()["quota_set"]
    admin.put(f"/os-quota-sets/{project_id}", json={"quota_set": limits})
    try:
        yield
    finally:
        kept = {name: before[name] for name in limits}
        admin.put(f"/os-quota-sets/{project_id}", json={"quota_set": kept})


@pytest.mark.nightly
def test_quota_exceeded_then_raised(scene: SiteNamespaces, a: Running, stage: RealSites) -> None:
    cloud = a.site.cloud
    volume_id = cloud.make_blank_volume("over-quota", 1)
    project_id = cloud.connection.current_project_id
    with quota(stage, "a", project_id, snapshots=0):
        scene.at_a.apply(backup("over-quota", source={"volumeID": volume_id}))
        stalled = condition(scene.at_a.wait("vbk", "over-quota", reason_is("QuotaTooSmall"), seconds=900), "Stalled")
        assert stalled["status"] == "True" and "quota snapshots has 0 free of the 1 needed" in stalled["message"]
        assert a.site.cloud.temporaries() == []
    scene.at_a.wait_phase("vbk", "over-quota", "Completed", seconds=900)
    cloud.delete_volume(volume_id)


@pytest.mark.alone
@pytest.mark.nightly
def test_larger_than_the_image_size_cap(scene: SiteNamespaces, a: Running, stage: RealSites) -> None:
    volume_id = a.site.cloud.make_blank_volume("too-large", 1)
    glance = stage.test_env.site("a")
    glance.set_options("glance", {"DEFAULT": {"image_size_cap": str(64 << 20)}})
    try:
        # Raw: a qcow2 image of an empty volume is smaller than any cap.
        spec = {"retryLimit": 1, "transport": "Raw"}
        scene.at_a.apply(backup("too-large", source={"volumeID": volume_id}, **spec))
        message = stalled(scene.at_a, "too-large", "UploadToImageFailed", seconds=900)
        assert "image_size_cap" in message
    finally:
        glance.reset_options("glance")
    nothing_is_left(scene, a)
    a.site.cloud.delete_volume(volume_id)


def test_cancel_cleans_up(scene: SiteNamespaces, a: Running, gate: Gate) -> None:
    volume_id = a.site.make_volume("canceled", Content(size_gib=1, used_mib=16))
    scene.at_a.apply(a.site.bank("main", prefix=scene.prefix, endpoint=gate.url))
    with gate.holding(Hold("PUT", "/chunks/", passing=5)) as hold:
        scene.at_a.apply(backup("canceled", source={"volumeID": volume_id}))
        hold.wait()
        scene.at_a.run("patch", "vbk", "canceled", "--type=merge", "-p", '{"spec":{"cancel":true}}')
        scene.at_a.wait_phase("vbk", "canceled", "Canceled", seconds=900)
    nothing_is_left(scene, a)
    a.site.cloud.delete_volume(volume_id)
