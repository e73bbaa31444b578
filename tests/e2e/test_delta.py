"""A delta restore from an encrypted bank gives the backup's bytes, on real Cinder. `Ceph` and `Device` write RBD at
site A, and `NFS` is a device at site B. tests/crash/test_delta.py interrupts every step on fakes."""

import hashlib
import json
import os
import random
import signal
from contextlib import ExitStack
from functools import cache

import pytest

from cinderbank.bank.format.crypto import encode_kek
from tests.e2e.test_pvc_lifecycle import nodes  # noqa: F401  a fixture
from tests.e2e.test_pvcs import gone_from_cinder
from tests.fakes.locked_site import KEK
from tests.fixtures import devices
from tests.fixtures.ceph import cluster_entry, write_client_files
from tests.fixtures.cloud import GIB, MIB, Content, until
from tests.fixtures.gate import Gate, Hold
from tests.fixtures.namespace import TERMINAL, phase_of
from tests.fixtures.person import Person
from tests.fixtures.site import OPERATOR_NAMESPACE, backup

pytestmark = [pytest.mark.timeout(1800), pytest.mark.alone, pytest.mark.disaster]
nightly = pytest.mark.nightly
LIMIT_SECONDS = 400
CHUNK_BYTES = 4 * MIB
CONTENT = Content(size_gib=1, used_mib=24, seed=3)
DATA_OFFSETS = [offset for offset, _ in CONTENT.pieces()]
HOLE_OFFSET = max({*range(256)} - {each // CHUNK_BYTES for each in DATA_OFFSETS}) * CHUNK_BYTES


@cache
def digest_of_two_gib():
    digest, pieces = hashlib.sha256(), dict(CONTENT.pieces())
    for offset in range(0, 2 * GIB, MIB):
        digest.update(pieces.get(offset, b"").ljust(MIB, b"\0"))
    return digest.hexdigest()


class BackedUpVolume:
    """A volume with a backup. After each restore, the new volume takes its place, and the old one is deleted."""

    def __init__(self, stage, path, folder, at_end):
        self.site = site = stage.site("b" if path == "NFS" else "a")
        self.home = home = site.namespace(f"delta-{os.urandom(3).hex()}")
        self.path, self.rng, self.gate = path, random.Random(1), Gate(stage.environment["S3_ENDPOINT"])
        at_end.callback(self.gate.close)
        site.install()
        site.namespace(OPERATOR_NAMESPACE).run("scale", "deployment", "--all", "--replicas=0")
        if path == "Ceph":
            write_client_files(site, folder)
            entry = cluster_entry(site, "main", home.name) | {"directory": str(folder)}
        settings = {"CINDERBANK_CEPH_CLUSTERS": json.dumps([entry])} if path == "Ceph" else devices.enable(site)
        settings.setdefault("CINDERBANK_CSI_AUTH_URLS", stage.test_env.site(site.letter).auth_url)
        s3 = site.bank("main", prefix=home.name, endpoint=self.gate.url)["spec"]["s3"]
        site.furnish(home, prefix="", s3=s3, maintenance={"suspend": True}, encryption={"keySecretRef": {"name": "k"}})
        home.secret("k", {"key": encode_kek(KEK).decode()})
        self.operator = site.operator({**settings, "CINDERBANK_NAMESPACES": home.name})
        self.operator.start()
        at_end.callback(self.operator.stop)
        at_end.callback(home.run, "delete", "vrs,vbk,bank", "--all", "--timeout=120s")
        self.volume_id, self.before = site.make_volume("data", CONTENT), {*site.cloud.temporaries()}
        at_end.callback(lambda: site.cloud.delete_volume(self.volume_id))
        home.apply(backup("data", source={"volumeID": self.volume_id}))
        self.digest, self.person = site.volume_sha256(self.volume_id), Person(site, home, folder / "person")
        home.wait_phase("vbk", "data", "Completed", seconds=LIMIT_SECONDS)

    def write(self, *offsets, length=MIB):
        pieces = [(each, self.rng.randbytes(length)) for each in offsets]
        self.site.stage.test_env.site(self.site.letter).write_volume(self.volume_id, pieces)

    def start(self, *options):
        [made] = self.person.items("restore", "backup/data", "--delta", "--yes", *options)
        return made["metadata"]["name"]

    def wait(self, name):
        status = self.home.wait_phase("vrs", name, "Completed", seconds=LIMIT_SECONDS)["status"]
        assert status["transport"] == self.path.replace("NFS", "Device")
        self.home.run("wait", "vrs", name, "--for=condition=CleanedUp", f"--timeout={LIMIT_SECONDS}s")
        assert {*self.site.cloud.temporaries()} <= self.before
        return status

    def switch_to(self, status, digest=None):
        self.site.cloud.delete_volume(self.volume_id)
        gone_from_cinder(self.site, self.volume_id)
        self.volume_id = status["volumeID"]
        assert self.site.volume_sha256(self.volume_id) == (digest or self.digest)


@pytest.fixture(scope="module", params=["Ceph", *(pytest.param(each, marks=nightly) for each in ("Device", "NFS"))])
def data(request, stage, tmp_path_factory):
    if request.param != "Ceph":
        request.getfixturevalue("nodes")
    with ExitStack() as at_end:
        yield BackedUpVolume(stage, request.param, tmp_path_factory.mktemp("delta"), at_end)


def test_changes_data_in_a_hole_and_properties_of_the_old_volume_are_gone(data):
    data.write(DATA_OFFSETS[0], HOLE_OFFSET, length=9)
    cinder = data.site.cloud.connection.block_storage
    cinder.set_volume_bootable_status(data.volume_id, True)
    cinder.set_volume_image_metadata(data.volume_id, os_distro="other")
    cinder.set_volume_metadata(data.volume_id, added="later")
    before, status = data.site.volume_sha256(data.volume_id), data.wait(data.start())
    assert (status["deltaFrom"], status["progress"]["bytesReused"]) == (data.volume_id, GIB - 2 * CHUNK_BYTES)
    new = data.site.cloud.volume(status["volumeID"])
    assert bool(new.snapshot_id) == (data.path == "Ceph")
    assert not (new.is_bootable or new.volume_image_metadata or "added" in new.metadata)
    assert data.site.volume_sha256(data.volume_id) == before
    data.switch_to(status)


@nightly
def test_an_attached_volume_that_is_being_written(data):
    def write_until_ended():
        data.write(data.rng.choice(DATA_OFFSETS), data.rng.randrange(1024) * MIB)
        return phase_of(data.home.get("vrs", name)) in TERMINAL

    data.site.cloud.attach(data.volume_id)
    name = data.start()
    until(write_until_ended, LIMIT_SECONDS, "the restore")
    data.site.cloud.detach(data.volume_id)
    status = data.wait(name)
    if data.path == "NFS":  # its driver cannot clone an attached volume
        assert [each["reason"] for each in status["placement"]["warnings"]] == ["DeltaNotUsed"]
    else:
        assert status["deltaFrom"] == data.volume_id
    data.switch_to(status)


@nightly
def test_after_ransomware_although_the_operator_and_the_job_are_killed(data):
    data.write(*range(0, GIB, CHUNK_BYTES), length=4096)
    data.write(*DATA_OFFSETS)
    before = data.site.volume_sha256(data.volume_id)
    with data.gate.holding(Hold("GET", "chunks/", passing=8)) as hold:
        name = data.start()
        hold.wait()
        pids = data.operator.transfers()
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        data.operator.kill()
        if not pids:
            data.site.namespace(OPERATOR_NAMESPACE).run("delete", "pod", "--all", "--grace-period=1")
    data.operator.start()
    status = data.wait(name)
    assert (status["deltaFrom"], status["transferAttempt"] > 1) == (data.volume_id, True)
    assert data.site.volume_sha256(data.volume_id) == before
    data.switch_to(status)


@nightly
def test_a_volume_that_is_smaller_than_the_target(data):
    status = data.wait(data.start("--size-gib=2"))
    assert status.get("deltaFrom") == data.volume_id or data.path == "NFS"  # its driver does not enlarge a clone
    assert data.site.volume_sha256(status["volumeID"]) == digest_of_two_gib()
    data.site.cloud.delete_volume(status["volumeID"])
    gone_from_cinder(data.site, status["volumeID"])


@nightly
def test_an_extended_volume_is_cloned_only_for_a_target_of_its_size(data):
    cloud = data.site.cloud
    cloud.connection.block_storage.extend_volume(data.volume_id, 2)
    until(lambda: cloud.volume(data.volume_id).size == 2, LIMIT_SECONDS, "the extension")
    data.write(GIB, 2 * GIB - MIB)
    full = data.wait(data.start())
    larger = data.wait(data.start("--size-gib=2", f"--delta-from={data.volume_id}"))
    assert "2 GiB" in full["placement"]["warnings"][0]["message"] and larger["deltaFrom"] == data.volume_id
    assert data.site.volume_sha256(full["volumeID"]) == data.digest
    data.switch_to(larger, digest_of_two_gib())
    cloud.delete_volume(full["volumeID"])
