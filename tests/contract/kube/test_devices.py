"""Tests the deletion of a device on the fake and on a real API server."""

import json
from contextlib import contextmanager
from types import SimpleNamespace
from uuid import uuid4

import pytest

from cinderbank.controllers.context.clients import DeviceSettings
from cinderbank.controllers.runs.devices import KubeDevices
from cinderbank.facts import VolumeFacts
from cinderbank.kube.client import connect
from cinderbank.kube.objects import Key
from cinderbank.runs.pvc.interface import CSI_DRIVER
from tests.environment import devices as nodes
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import FakeCloud
from tests.fakes.context import FakeContext
from tests.fakes.devices import FakeDevices
from tests.fakes.faults import Faults
from tests.fixtures.cloud import until
from tests.fixtures.required import required_test_env
from tests.fixtures.site import RealSites

SECONDS = 240
FINALIZER = "external-attacher/cinder-csi-openstack-org"


@pytest.fixture
def fake():
    devices = FakeDevices(FakeCloud(FakeClock(), Faults()))

    @contextmanager
    def unconfirmed(name):
        devices.confirms_detach = False
        yield
        devices.confirms_detach = True

    return devices, unconfirmed


@pytest.fixture
def real(monkeypatch):
    test_env, uid = required_test_env(), str(uuid4())
    site = RealSites(test_env).site("a")
    home = site.namespace(f"devices-{uid[:8]}")
    home.create()
    monkeypatch.setenv("KUBECONFIG", str(site.cluster.kubeconfig))
    api = connect(5, 30, pool_size=2)
    context = FakeContext(api=api, devices=DeviceSettings(True, home.name), csi_auth_urls=("keystone",))
    cloud = SimpleNamespace(secret="", name="", auth_url="keystone", has_endpoint_overrides=False)

    @contextmanager
    def by_attacher(name):
        """The attachment never succeeds, because its node does not exist."""
        spec = {"attacher": CSI_DRIVER, "nodeName": "lost", "source": {"persistentVolumeName": name}}
        api.create("/apis/storage.k8s.io/v1/volumeattachments", {"metadata": {"name": name}, "spec": spec})
        try:
            until(lambda: FINALIZER in home.run("get", "pv", name, "-o=json"), SECONDS, "the attacher's finalizer")
            yield
        finally:
            home.delete("volumeattachment", name)

    @contextmanager
    def by_finalizer(name):
        """For a test environment without the driver."""
        home.run("patch", "pv", name, "--patch", json.dumps({"metadata": {"finalizers": [FINALIZER]}}))
        try:
            yield
        finally:
            home.run("patch", "pv", name, "--patch", json.dumps({"metadata": {"finalizers": None}}))

    has_driver = all(test_env.supervisor.is_running(each.name) for each in nodes.services(test_env))
    devices = KubeDevices(context, Key("VolumeBackup", home.name, "db", uid), cloud, None)
    yield devices, by_attacher if has_driver else by_finalizer
    devices.delete()
    home.delete("namespace", home.name)


@pytest.mark.parametrize("cluster", ["fake", "real"])
def test_a_deleted_persistent_volume_stays_until_the_attacher_lets_it_go(cluster, request):
    devices, unconfirmed = request.getfixturevalue(cluster)
    volume = VolumeFacts(id=str(uuid4()), name="", status="available", size_gib=1)
    devices.create(volume)
    until(lambda: devices.observe().is_bound, SECONDS, "the binding")
    with unconfirmed(devices.observe().name):
        devices.delete()
        until(lambda: [*devices.observe().uids] == ["persistentvolume"], SECONDS, "the end of the claim")
        devices.delete()
        kept = devices.observe()
        assert (kept.volume_id, kept.is_bound, kept.is_broken, kept.is_deleted) == (volume.id, False, True, True)
    until(lambda: devices.observe() is None, SECONDS, "the end of the PersistentVolume")
