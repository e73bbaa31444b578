"""The temporary objects of a transfer carry Velero's exclusion label. tests/simulation/scenarios/test_velero_labels.py covers the others."""

from contextlib import closing
from types import SimpleNamespace

from cinderbank.controllers.context.clients import DeviceSettings
from cinderbank.controllers.runs.devices import KubeDevices
from cinderbank.facts import VolumeFacts
from cinderbank.jobs.job import TRANSFER
from cinderbank.kube.jobs import KubeJobs
from tests.fakes.context import FakeContext
from tests.fakes.kube import FakeKube
from tests.unit.kube.test_jobs import ACCESS, JOB, KEY, REQUEST, SECRETS, KubeWithPodTemplate


def is_excluded(raw):
    return raw["metadata"]["labels"].get("velero.io/exclude-from-backup") == "true"


def test_a_job_with_its_pod_and_its_secret():
    cluster = KubeWithPodTemplate()
    with closing(KubeJobs(TRANSFER, cluster, "here", 1, lambda key: None)) as jobs:
        jobs.of(KEY, ACCESS).start(REQUEST)
    job = cluster.objects[JOB]
    [secret] = cluster.list_all(SECRETS)
    assert is_excluded(job) and is_excluded(job["spec"]["template"]) and is_excluded(secret)


def test_the_pvc_and_the_persistent_volume_of_a_device():
    api = FakeKube()
    context = FakeContext(api=api, devices=DeviceSettings(True, "here"), csi_auth_urls=("keystone",))
    cloud = SimpleNamespace(secret="", name="", auth_url="keystone", has_endpoint_overrides=False)
    KubeDevices(context, KEY, cloud, None).create(VolumeFacts(id="volume", name="", status="available", size_gib=1))
    [pvc] = api.list_all("/api/v1/namespaces/here/persistentvolumeclaims")
    [volume] = api.list_all("/api/v1/persistentvolumes")
    assert is_excluded(pvc) and is_excluded(volume)
