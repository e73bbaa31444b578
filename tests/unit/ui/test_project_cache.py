"""Tests how the web UI lists the volumes of a project, with an API server and a cloud on loopback."""

import json
from base64 import b64encode

import pytest

from cinderbank.client.cluster import CLOUD_ANNOTATION, Cluster
from cinderbank.kube.client import connect_as_user
from cinderbank.kube.paths import object_path, secret_path
from cinderbank.ui.project_cache import ProjectCache
from tests.fakes import kube_server
from tests.fakes.small_cloud import SmallCloud
from tests.ui.samples import bank, team_bank, volume_id
from tests.unit.openstack.cloud import Answer

IDS = {volume_id("db"), volume_id("logs")}


@pytest.fixture
def cloud():
    with SmallCloud(IDS) as found:
        yield found


@pytest.fixture
def kube(cloud):
    found = kube_server.WatchedKube()
    main = bank()
    main["metadata"]["annotations"] = {CLOUD_ANNOTATION: "openstack/here"}
    found.put(object_path("BackupBank", "shop", "main"), main)
    put_secret(found, cloud.clouds_yaml())
    return found


@pytest.fixture
def projects(kube, tmp_path):
    with kube_server.serving(kube) as config:
        (tmp_path / "kubeconfig").write_text(json.dumps(config))
        yield ProjectCache(Cluster(connect_as_user(str(tmp_path / "kubeconfig"), None)[0], "shop"))


def put_secret(kube, clouds):
    kube.put(
        secret_path("shop", "openstack"), {"data": {"clouds.yaml": b64encode(json.dumps(clouds).encode()).decode()}}
    )


def read(projects):
    projects.read("shop")
    return projects.readings()["shop"]


def test_the_volumes_are_known_only_while_they_can_be_listed(projects, kube):
    assert projects.readings()["shop"].volumes is None
    assert {each.id for each in read(projects).volumes} == IDS
    kube.refused_plurals["secrets"] = 403
    reading = read(projects)
    assert reading.volumes is None and "403" in reading.failure


def test_a_refused_login_is_repeated_only_with_other_credentials(projects, kube, cloud):
    cloud.login = Answer(401, {"error": {"code": 401, "message": "The request you have made requires authentication."}})
    refused = read(projects)
    logins = len(cloud.asked("POST", "/auth/tokens"))
    assert refused.volumes is None and read(projects) == refused
    assert len(cloud.asked("POST", "/auth/tokens")) == logins > 0
    cloud.login = None
    corrected = cloud.clouds_yaml()
    corrected["clouds"]["here"]["auth"]["password"] = "corrected"
    put_secret(kube, corrected)
    assert len(read(projects).volumes) == 2


def test_the_project_of_a_cluster_is_not_listed_for_one_of_its_namespaces(projects, kube, cloud):
    kube.put(object_path("BackupBank", "shop", "main"), team_bank())
    assert read(projects).volumes is None and not cloud.requests
