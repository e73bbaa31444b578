"""Commands find a backup by the name of its volume, also before the operator has looked at it."""

import pytest

from cinderbank.cli.object_lookup import find_objects, names_of
from cinderbank.client.cluster import Cluster, new_object
from cinderbank.client.retry import plan_retries
from cinderbank.kube.objects import VOLUME_BACKUP
from cinderbank.kube.paths import GROUP_VERSION_PATH, object_path
from tests.fakes.kube import FakeKube
from tests.ui import samples

NAME = "Données / db"


def cluster_with(*backups):
    kube = FakeKube()
    kube.objects[GROUP_VERSION_PATH] = {}
    for raw in backups:
        kube.put(object_path(VOLUME_BACKUP, "shop", raw["metadata"]["name"]), raw)
    return Cluster(kube, "shop")


def pending(body):
    return body | {"metadata": body["metadata"] | {"name": "tonight", "creationTimestamp": samples.ago(0)}}


def test_the_newest_backup_of_a_volume_may_not_have_begun():
    last_day = samples.backup(NAME, 24)
    cluster = cluster_with(last_day, pending(new_object(VOLUME_BACKUP, NAME, last_day["spec"], NAME)))
    [found] = find_objects(cluster, [NAME], by_volume=True)
    assert found["metadata"]["name"] == "tonight"


def test_the_status_replaces_the_noted_name():
    begun = samples.backup("renamed", 1)
    begun["metadata"] |= new_object(VOLUME_BACKUP, NAME, begun["spec"], NAME)["metadata"]
    assert names_of(begun) & {NAME, "renamed"} == {"renamed"}


@pytest.mark.parametrize(("fields", "is_found"), [([], True), ([("source.volumeID", samples.volume_id("b"))], False)])
def test_a_repeat_has_the_name_only_if_it_is_of_the_same_volume(fields, is_found):
    failed = samples.backup(NAME, 1, fault="VolumeBusy")
    [body] = plan_retries(cluster_with(failed), [failed], fields).bodies
    assert (NAME in names_of(pending(body))) is is_found
