"""A restore is deleted while its volume is a clone of its temporary image: the image is deleted later."""

import pytest

from cinderbank.controllers.context.orphans import INTERVAL_SECONDS
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.kube.objects import VOLUME_RESTORE, key_of
from cinderbank.kube.paths import object_path
from cinderbank.runs.intents import LATE_SECONDS
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import (
    BACKUP,
    NOTES,
    VOLUME,
    NamespaceWithBackup,
)

PATH = object_path(VOLUME_RESTORE, "team", "back")


def run_restore(house, until):
    runs = RestoreReconciler(house.context)
    for _ in range(500):
        raw = house.kube.get(PATH)
        if until(raw):
            return
        house.clock.advance(runs.reconcile(key_of(raw), raw) or 0)
    raise AssertionError(raw["status"])


def delete_restore(house):
    house.kube.objects[PATH]["metadata"]["deletionTimestamp"] = house.clock.now().isoformat()
    run_restore(house, lambda raw: raw is None)


@pytest.fixture
def house():
    """Has a restore in ImageInUse."""
    house = NamespaceWithBackup()
    house.kube.has_any = lambda *_: False
    house.run(until="Completed")
    house.transfers.attempts.clear()
    house.cloud.clones_images = True
    spec = {
        "source": {"backupRef": {"name": "nightly"}},
        "cloudCredentialsRef": BACKUP["spec"]["cloudCredentialsRef"],
        "transport": "Raw",
    }
    house.kube.put(PATH, {"kind": VOLUME_RESTORE, "metadata": {"namespace": "team", "name": "back"}, "spec": spec})
    run_restore(house, lambda raw: "ImageInUse" in str(raw))
    assert house.kube.names(NOTES) == []
    return house


def restored_volume(house):
    [volume] = [each for each in house.cloud.volumes.values() if each.id != VOLUME]
    return volume


def test_the_image_is_recorded_and_deleted_once_the_volume_is_flattened(house):
    delete_restore(house)
    assert [each["reason"] for each in house.said] == ["LeftInCloud"]
    house.clock.advance(2 * LATE_SECONDS)
    house.left.clean()
    assert len(house.cloud.images) == len(house.kube.names(NOTES)) == 1
    restored_volume(house).parent = ""
    for _ in range(2):
        house.clock.advance(INTERVAL_SECONDS)
        house.left.clean()
    assert house.temporaries() == [restored_volume(house).id] and house.kube.names(NOTES) == []


def test_nothing_is_recorded_if_the_restore_can_delete_its_image(house):
    restored_volume(house).parent = ""
    delete_restore(house)
    assert not house.cloud.images and house.kube.names(NOTES) == []
