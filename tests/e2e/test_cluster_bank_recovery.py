"""PVCs come back by the runbook as they were, on real nodes with the real CSI driver, and their manifests apply."""

import re
import shutil

import pytest

from tests.e2e.test_cluster_bank import READ, WRITE, bucket, unique, wait_for_pvcs  # noqa: F401
from tests.e2e.test_pods import in_pod, pod
from tests.e2e.test_policy_rollback import XFS
from tests.e2e.test_pvcs import bound, pvc_manifest
from tests.fixtures import runbook
from tests.fixtures.cluster_bank import CHECK, CREATE, administrator, limited_to
from tests.fixtures.namespace import Refused

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.nightly,
    pytest.mark.alone,
    pytest.mark.pods,
    pytest.mark.usefixtures("shared_nodes"),
]

PVCS = ("config", "data")


def manifest(name, request):
    """With xfs, because growing a mounted ext4 needs CAP_SYS_RESOURCE, which the nodes of the tests lack."""
    pvc = pvc_manifest(name, XFS["metadata"]["name"])
    pvc["spec"]["resources"]["requests"]["storage"] = request
    return pvc


def test_a_retained_pvc_and_an_enlarged_one_come_back(stage, bucket, tmp_path):  # noqa: F811
    a, b, names = stage.site("a"), stage.site("b"), unique("shop")
    config, pods = manifest("config", "1500Mi"), [pod(stage, name) for name in PVCS]
    home = a.namespace(*names)
    with administrator(a, tmp_path / "a", names, {}, **bucket) as admin:
        home.apply(XFS, home.body, config, manifest("data", "1Gi"))
        home.wait("serviceaccount", "default", bool, seconds=60)
        home.apply(*pods)
        written = [in_pod(home, name, WRITE) for name in PVCS]
        retained = bound(home, "config")["metadata"]["name"]
        home.patch("pv", retained, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        admin.runs(limited_to(CREATE, names))
        admin.runs(CHECK)
        wait_for_pvcs(admin, protected=2, unprotected=0)
    enlarged = manifest("data", "2Gi")  # in Git, just before A was lost

    home = b.namespace(*names)
    with administrator(b, tmp_path / "b", names, {}, **bucket) as admin:
        shutil.copy(tmp_path / "a" / "bank.key", admin.folder)
        admin.home.apply(XFS)
        admin.runs(limited_to(runbook.OPEN_CLUSTER_BANK, names), **runbook.SITES)
        assert "The sync may begin" in admin.runs(runbook.RESTORE_CLUSTER, **runbook.SITES)

        with pytest.raises(Refused, match="would get an empty volume") as refusal:
            home.apply(config, enlarged, *pods)
        admin.runs(re.search("`(cinderbank extend [^`]+)`", str(refusal.value))[1])
        home.apply(config, enlarged, *pods)

        assert [in_pod(home, name, READ) for name in PVCS] == written
        assert [bound(home, name)["spec"]["persistentVolumeReclaimPolicy"] for name in PVCS] == ["Retain", "Delete"]
        assert int(in_pod(home, "data", "df --block-size=1M --output=size /data").split()[-1]) > 1800
        requests = [each["status"]["persistentVolumeClaim"]["request"] for each in home.items("vrs")]
        assert set(requests) == {"1500Mi", "1Gi"}
