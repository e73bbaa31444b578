"""The VolumeRestore of a requested drill."""

import re
from dataclasses import replace

import pytest

from cinderbank.api.view import VolumeRestore
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.client.cluster import Cluster
from cinderbank.client.drill.objects import DrillOrder, build_drill
from cinderbank.kube.drill_records import drilled_pvc, drilled_volume_id
from cinderbank.kube.paths import object_path
from cinderbank.kube.summaries import child_of
from cinderbank.lineage import CSI_PVC_NAME, CSI_PVC_NAMESPACE
from cinderbank.policy.volume_selection import POLICY_LABEL
from cinderbank.text.mappings import deep_merge
from tests.fakes.kube import FakeKube
from tests.ui import samples

VOLUME_ID = samples.volume_id("db")
FIRST, SECOND, THIRD = (f"01KAPZ5J3V{number:016}" for number in (1, 2, 3))
ORDER = DrillOrder(bank="main", site="paris", backup_id=SECOND, volume_id=VOLUME_ID, pvc="data")


def cluster_with(*objects):
    kube = FakeKube()
    for raw in (samples.bank(), *objects):
        kube.put(object_path(raw["kind"], "shop", raw["metadata"]["name"]), raw)
    return Cluster(kube, "shop")


def policy(name, **spec):
    return deep_merge(samples.policy({}), {"metadata": {"name": name}, "spec": spec})


def backup(policy_name, backup_id, hours, bank="main"):
    found = samples.backup("db", hours, policy=policy_name)
    return deep_merge(found, {"spec": {"bankRef": {"name": bank}}, "status": {"backupID": backup_id}})


def test_it_has_the_settings_of_the_policy_and_counts_for_its_run():
    template = {"metadata": {"labels": {"team": "a"}}, "spec": {"cloudCredentialsRef": {"secretName": "other"}}}
    drilling = policy("nightly", drill={"volumeType": "hdd", "availabilityZone": "z1"}, template=template)
    tested = backup("nightly", SECOND, 2)
    cluster = cluster_with(drilling, backup("nightly", FIRST, 3), tested, backup("nightly", THIRD, 1))
    body = build_drill(cluster, replace(ORDER, availability_zone="z2"))
    spec = VolumeRestoreSpec.read(body["spec"], "spec")
    assert spec.drill and spec.source.bank.backup_id == SECOND
    assert (spec.target.volume_type, spec.target.availability_zone) == ("hdd", "z2")
    assert (spec.cloud_credentials_ref.secret_name, body["metadata"]["labels"]["team"]) == ("other", "a")
    child = child_of(body)
    assert child.is_requested and child.run_at == child_of(tested).run_at


def test_it_counts_for_the_policy_that_schedules_drills():
    backups = backup("nightly", FIRST, 3), backup("hourly", SECOND, 2)
    body = build_drill(cluster_with(policy("nightly", drill={}), policy("hourly"), *backups), ORDER)
    assert body["metadata"]["labels"][POLICY_LABEL] == "nightly"


def test_it_says_nothing_about_a_policy_of_another_bank():
    body = build_drill(cluster_with(policy("nightly", drill={}), backup("nightly", FIRST, 3, bank="far")), ORDER)
    assert child_of(body) is None and "target" not in body["spec"]
    assert drilled_volume_id(VolumeRestore(body)) == VOLUME_ID


@pytest.mark.parametrize("pvc", ["data", "a.b", "x" * 253])
def test_it_names_any_pvc(pvc):
    body = build_drill(cluster_with(), replace(ORDER, pvc=pvc))
    assert re.fullmatch("[a-z-]{1,44}-drill-[0-9a-f]{8}", body["metadata"]["name"])
    assert drilled_pvc(VolumeRestore(body)) == pvc


@pytest.mark.parametrize(("is_drill", "pvc"), [(True, "data"), (False, "")])
def test_a_drill_from_a_manifest_has_the_pvc_of_its_volume(is_drill, pvc):
    source = {"metadata": {CSI_PVC_NAMESPACE: "shop", CSI_PVC_NAME: "data"}}
    assert drilled_pvc(VolumeRestore({"spec": {"drill": is_drill}, "status": {"source": source}})) == pvc
