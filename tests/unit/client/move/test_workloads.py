"""Which workloads a move names."""

import pytest

from cinderbank.client.cluster import Cluster
from cinderbank.client.move.workloads import workloads_using
from tests.fakes.kube import FakeKube


@pytest.mark.parametrize(
    ("owner", "labels", "phase", "expected"),
    [
        (("ReplicaSet", "web-5d4f"), {"pod-template-hash": "5d4f"}, "Running", ["deployment/web"]),
        (("ReplicaSet", "web-5d4f"), {}, "Unknown", ["replicaset/web-5d4f"]),
        (None, {}, "Pending", ["pod/one"]),
        (("Job", "report"), {}, "Running", ["job/report"]),
        (("Job", "report"), {}, "Succeeded", []),
        (("Job", "report"), {}, "Failed", []),
    ],
)
def test_a_pod_counts_until_it_has_ended(owner, labels, phase, expected):
    owners = [{"kind": owner[0], "name": owner[1], "controller": True}] if owner else []
    pod = {
        "metadata": {"name": "one", "labels": labels, "ownerReferences": owners},
        "spec": {"volumes": [{"emptyDir": {}}, {"persistentVolumeClaim": {"claimName": "data"}}]},
        "status": {"phase": phase},
    }
    cluster = Cluster(FakeKube(), "team")
    cluster.api.put("/api/v1/namespaces/team/pods/one", pod)
    assert workloads_using(cluster, ["data"]) == expected
    assert workloads_using(cluster, ["other"]) == []
