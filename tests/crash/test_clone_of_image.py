"""Restores on Ceph, where the new volume is a clone of the image, so that Glance cannot delete the image yet."""

from typing import Any

import pytest

from cinderbank.restore.steps import OnDelete
from cinderbank.runs.state import Phase
from tests.crash.simulation import RestoreSimulation, crash_points, run
from tests.crash.test_restore import assert_nothing_left, assert_restored
from tests.sweeps import sample_and_all


def on_ceph(**request: Any) -> RestoreSimulation:
    simulation = RestoreSimulation(**request)
    simulation.cloud.clones_images = True
    return simulation


def restored(**request: Any) -> RestoreSimulation:
    """The volume is there, and the delete of its image was refused some times and will be tried again."""
    simulation = on_ceph(**request)
    run(simulation, until=lambda s: s.steps.count("DeleteImage") > 3 and s.steps[-1] == "Wait")
    return simulation


def flatten(simulation: RestoreSimulation) -> None:
    for volume in simulation.cloud.volumes.values():
        volume.parent = ""


def test_the_status_tells_which_image_stays_and_it_goes_once_the_volume_is_flattened() -> None:
    simulation = restored()
    (image,), (volume,) = simulation.cloud.images, simulation.cloud.volumes
    report = simulation.stored.report
    assert report is not None and report.phase is Phase.CLEANING_UP
    told = {condition.type: condition for condition in report.conditions}
    assert (told["Ready"].status, told["CleanedUp"].status) == ("True", "False")
    for part in (image, volume, "rbd flatten", f"openstack image delete {image}"):
        assert part in told["CleanedUp"].message
    assert simulation.bank.pins == set()
    flatten(simulation)
    run(simulation)
    assert_restored(simulation)


@pytest.mark.parametrize("stride", sample_and_all(13, 1))
def test_one_crash(stride: int) -> None:
    for point in crash_points(range(restored().faults.begun), stride):
        simulation = on_ceph()
        simulation.faults.crashes = {point}
        run(simulation, until=lambda s: s.steps.count("DeleteImage") > 3)
        flatten(simulation)
        run(simulation)
        assert_restored(simulation)


def test_a_deleted_object_leaves_the_image_and_tells_how_to_delete_it() -> None:
    simulation = restored()
    asked = simulation.steps.count("DeleteImage")
    simulation.stored.delete()
    run(simulation)
    assert simulation.stored.gone
    assert simulation.steps.count("DeleteImage") == asked + 1
    (image,), (volume,) = simulation.cloud.images, simulation.cloud.volumes.values()
    assert volume.parent == image
    reason, message, warning = simulation.stored.events[-1]
    assert (reason, warning) == ("ImageInUse", True)
    assert f"openstack image delete {image}" in message
    report = simulation.stored.report
    assert report is not None and image in [left.id for left in report.temporaries]


def test_the_image_goes_with_an_object_that_is_deleted_after_its_volume() -> None:
    simulation = restored()
    simulation.cloud.volumes.clear()
    simulation.stored.delete()
    run(simulation)
    assert simulation.stored.gone
    assert_nothing_left(simulation)


def test_on_delete_takes_volume_and_image_along() -> None:
    simulation = restored(on_delete=OnDelete.DELETE)
    simulation.stored.delete()
    run(simulation)
    assert simulation.stored.gone
    assert_nothing_left(simulation)


@pytest.mark.parametrize("leave", ["cancel", "delete"])
def test_a_clone_that_nobody_wants_goes_before_its_image(leave: str) -> None:
    simulation = on_ceph()
    run(simulation, until=lambda s: s.steps[-1:] == ["SetBootable"])
    if leave == "cancel":
        simulation.request(cancel=True)
    else:
        simulation.stored.delete()
    run(simulation)
    assert_nothing_left(simulation)
