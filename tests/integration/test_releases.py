"""What was written for an earlier release, or by it, is accepted by today's CRDs on a real API server."""

import json
import os

import pytest

from cinderbank.kube.paths import object_path
from cinderbank.kube.status_writer import remove_finalizer
from cinderbank.model import FINALIZER
from tests.fixtures.namespace import Refused
from tests.fixtures.releases import GOLDEN, RELEASES, samples, shared_cluster, stored, without_removed_fields

STRICT = ("--server-side", "--validate=strict")


@pytest.fixture(scope="module")
def home(site):
    found = site.namespace(f"releases-{os.urandom(3).hex()}")
    found.create()
    yield found
    found.delete("namespace", found.name)


@pytest.mark.parametrize("release", RELEASES)
def test_the_samples_apply_with_strict_validation(home, release):
    files = [f"--filename={GOLDEN / release / 'samples' / name}.yaml" for name in samples(release)]
    assert len(home.run("apply", *STRICT, "--dry-run=server", *files).splitlines()) == len(files)


def test_every_field_of_the_first_policies_applies_with_strict_validation(home):
    policy = samples("40f5e9e")["policy"]
    del policy["spec"]["selector"]
    policy["spec"] |= {"group": {"groupID": "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11"}, "concurrencyPolicy": "Replace"}
    policy["spec"]["drill"] |= {"successfulHistoryLimit": 2, "failedHistoryLimit": 0}
    policy["spec"]["template"]["spec"] |= {"transport": "Qcow2", "copies": [{"bankRef": {"name": "far"}}]}
    found = json.loads(home.run("apply", *STRICT, "--dry-run=server", "-ojson", "-f-", stdin=json.dumps(policy)))
    assert found["spec"]["group"]["consistency"] == "Preferred"


@pytest.mark.parametrize("release", RELEASES)
def test_every_stored_object_and_its_status_are_valid(home, release):
    objects = [
        {**raw, "metadata": {"name": f"{raw['metadata']['name'][:50]}-{release}"}} for raw in stored(release, "cluster")
    ]
    assert_apply_with_their_status(home, objects)


@pytest.mark.parametrize("release", RELEASES[4:])
def test_the_objects_of_a_cluster_with_teams_are_valid(home, release):
    objects = []
    for raw in shared_cluster(release):
        namespace = raw["metadata"].get("namespace")
        name = f"{f'{release}-{namespace}' if namespace else home.name}-{raw['metadata']['name']}"
        objects.append({**raw, "metadata": {"name": name}})
    try:
        assert_apply_with_their_status(home, objects)
    finally:
        home.run("delete", "clusterbackupbank", f"{home.name}-cluster", "--ignore-not-found")


def assert_apply_with_their_status(home, objects):
    objects = [without_removed_fields(each) for each in objects]
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    home.run("apply", *STRICT, "-f-", stdin=listed)
    found = json.loads(home.run("apply", *STRICT, "--subresource=status", "-ojson", "-f-", stdin=listed))["items"]
    assert [each["status"] for each in found] == [each["status"] for each in objects]


def test_a_manifest_replaces_the_backup_that_has_the_defaults_of_its_release(home):
    backup = samples("40f5e9e")["backup"]
    spec = stored("40f5e9e", "runs")[0]["object"]["spec"]
    defaults = {name: spec[name] for name in ("encryptedVolumes", "timeouts")}
    home.apply({**backup, "spec": defaults | backup["spec"]})
    home.run("replace", "-f-", stdin=json.dumps(backup))
    with pytest.raises(Refused, match="encryptedVolumes cannot be changed"):
        home.apply({**backup, "spec": backup["spec"] | {"encryptedVolumes": "EscrowKey"}})


def test_the_operator_may_remove_the_finalizer_of_a_policy(home, api):
    policy = samples("40f5e9e")["policy"]
    home.apply({**policy, "metadata": {"name": "held", "finalizers": [FINALIZER]}})
    try:
        raw = api.get(object_path("VolumeBackupPolicy", home.name, "held"))
        assert not remove_finalizer(api, raw)["metadata"].get("finalizers")
    finally:
        home.run("patch", "vbp", "held", "--type=merge", "-p", '{"metadata": {"finalizers": null}}')
