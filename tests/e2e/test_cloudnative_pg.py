"""After the runbook, the real controller of CloudNativePG adopts its restored PVCs and does not run initdb.

The Pods are never scheduled, so PostgreSQL does not run. The test reports the end of the first initdb in place of a
kubelet, and writes and compares the data in the storage back end.
"""

import random
import shlex
from contextlib import ExitStack
from pathlib import Path

import pytest

from cinderbank.text.mappings import deep_merge
from tests.e2e.conftest import Running, SiteNamespaces
from tests.e2e.test_pvcs import bound, driver, pvc_manifest  # noqa: F401  a fixture
from tests.fixtures import runbook
from tests.fixtures.cloud import MIB, until
from tests.fixtures.cloudnative_pg import controller
from tests.fixtures.namespace import Namespace, Object
from tests.fixtures.person import Person
from tests.fixtures.shop import delete_with_volumes

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly, pytest.mark.usefixtures("driver")]

LIMIT_SECONDS = 600
STORAGE = {"size": "1Gi", "storageClass": "cinder"}
CLUSTER: Object = {
    "apiVersion": "postgresql.cnpg.io/v1",
    "kind": "Cluster",
    "metadata": {"name": "pg"},
    "spec": {"instances": 1, "storage": STORAGE, "walStorage": STORAGE, "schedulerName": "nobody"},
}
OF_CLUSTER = ["pg-1", "pg-1-wal"]
LABELS = {"app": "cache"}
STATEFUL_SET: Object = {
    "apiVersion": "apps/v1",
    "kind": "StatefulSet",
    "metadata": {"name": "cache"},
    "spec": {
        "selector": {"matchLabels": LABELS},
        "template": {
            "metadata": {"labels": LABELS},
            "spec": {"schedulerName": "nobody", "containers": [{"name": "cache", "image": "localhost/none"}]},
        },
        # Only the field manager shows that this label is not a controller's.
        "volumeClaimTemplates": [
            deep_merge(pvc_manifest("data", "cinder"), {"metadata": {"labels": {"example.com/team": "a"}}})
        ],
    },
}


def volumes(home: Namespace) -> dict[str, str]:
    return {name: bound(home, name)["spec"]["csi"]["volumeHandle"] for name in (*OF_CLUSTER, "data-cache-0")}


def finish_initdb(home: Namespace) -> None:
    until(lambda: home.items("pod", "-l", "cnpg.io/jobRole=initdb"), LIMIT_SECONDS, "the Pod of initdb")
    [pod] = home.items("pod", "-l", "cnpg.io/jobRole=initdb")
    home.run("patch", "pod", pod["metadata"]["name"], "--subresource=status", "-p", '{"status":{"phase":"Succeeded"}}')
    home.wait("pod", "pg-1", bool, seconds=LIMIT_SECONDS)


def test_the_controller_adopts_the_restored_database(
    a: Running, b: Running, scene: SiteNamespaces, tmp_path: Path
) -> None:
    lost, home = scene.at_a, scene.at_b
    with ExitStack() as stack:
        for site, each in ((a.site, lost), (b.site, home)):
            stack.callback(delete_with_volumes, each)
            stack.enter_context(controller(site, each, tmp_path / site.letter))
        lost.apply(CLUSTER, STATEFUL_SET)
        finish_initdb(lost)
        contents = {}
        for name, volume_id in volumes(lost).items():
            until(lambda it=volume_id: a.site.cloud.volume(it).status == "available", LIMIT_SECONDS, name)
            a.site.stage.test_env.site("a").write_volume(volume_id, [(0, random.Random(name).randbytes(MIB))])
            contents[name] = a.site.volume_sha256(volume_id)
        Person(a.site, lost, tmp_path / "at-a").runs("backup", *(f"--pvc={name}" for name in contents), "--wait")

        person = Person(b.site, home, tmp_path / "at-b")
        home.patch("bank", "main", {"spec": {"accessMode": "ReadOnly"}})
        home.wait("bank", "main", lambda it: it["status"].get("catalog", {}).get("backups") == 3, seconds=LIMIT_SECONDS)
        words = shlex.split(runbook.RESTORE_PVCS.replace("$SITE", "site-a"))[1:]
        words.remove("--all-namespaces")  # the others belong to other tests
        for _ in range(2):
            person.runs(*words, f"--map-namespace={lost.name}={home.name}")
            assert "The sync may begin" in person.stderr
            assert [each["metadata"]["name"] for each in home.items("pvc")] == OF_CLUSTER

        home.apply(CLUSTER, STATEFUL_SET)
        until(lambda: home.get("pod", "pg-1") or home.items("job"), LIMIT_SECONDS, "an instance, or initdb")
        assert home.items("job") == []
        mounted = [each.get("persistentVolumeClaim") for each in home.get("pod", "pg-1")["spec"]["volumes"]]
        assert sorted(each["claimName"] for each in mounted if each) == OF_CLUSTER
        for name in OF_CLUSTER:
            assert [each["kind"] for each in home.get("pvc", name)["metadata"]["ownerReferences"]] == ["Cluster"]
        assert {name: b.site.volume_sha256(each) for name, each in volumes(home).items()} == contents
