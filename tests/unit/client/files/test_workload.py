"""Whose user the temporary Pod gets. tests/simulation/scenarios/test_team_files.py has the usual cases."""

import pytest

from cinderbank.client.cluster import Cluster
from cinderbank.client.files.workload import User, Workload, find_workload
from cinderbank.errors import Unavailable
from cinderbank.kube.paths import pods_path
from tests.fakes.kube import FakeKube

VOLUMES = [{"name": "disk", "persistentVolumeClaim": {"claimName": "disk-db-1"}}]


def container(uid=None, **mount):
    context = {} if uid is None else {"securityContext": {"runAsUser": uid}}
    return {"name": f"user-{uid}", "volumeMounts": [{"name": "disk", **mount}], **context}


@pytest.fixture
def kube():
    return FakeKube()


def add_pod(kube, name, *containers, phase="Running"):
    spec = {"containers": list(containers), "volumes": VOLUMES, "securityContext": {"fsGroup": 5}}
    kube.put(pods_path("team", name), {"metadata": {"name": name}, "spec": spec, "status": {"phase": phase}})


def find(kube, pvc="disk-db-1"):
    return find_workload(Cluster(kube, "team"), pvc)


def test_a_running_container_that_writes_is_preferred(kube):
    add_pod(kube, "a-migration", container(1), phase="Succeeded")
    add_pod(kube, "db", container(2, readOnly=True), container(3))
    assert (find(kube).user, find(kube, "other")) == (User(3, 3), Workload())


def test_a_user_that_only_the_image_names_is_asked_for(kube):
    add_pod(kube, "db", container())
    kube.execute = lambda *_: "uid=70(postgres) gid=71 groups=71,103(ssl-cert) context=u:r:t:s0:c1,2\n"
    assert find(kube) == Workload(User(70, 71), [5, 71, 103])

    def without_id(*_):
        raise Unavailable("id failed in the container")

    kube.execute = without_id
    assert find(kube) == Workload(None, [5])


@pytest.mark.parametrize(
    ("gc", "spec"),
    [
        (
            "apps/v1/namespaces/team/statefulsets",
            {
                "replicas": 0,
                "volumeClaimTemplates": [{"metadata": {"name": "disk"}}],
                "template": {"spec": {"containers": [container(7)]}},
            },
        ),
        (
            "apps/v1/namespaces/team/deployments",
            {"template": {"spec": {"containers": [container(7)], "volumes": VOLUMES}}},
        ),
        (
            "batch/v1/namespaces/team/cronjobs",
            {"jobTemplate": {"spec": {"template": {"spec": {"containers": [container(7)], "volumes": VOLUMES}}}}},
        ),
    ],
)
def test_a_workload_without_pods_has_a_template(kube, gc, spec):
    kube.put(f"/apis/{gc}/db", {"metadata": {"name": "db"}, "spec": spec})
    assert (find(kube).user, find(kube, "disk-web-1").user) == (User(7, 7), None)
