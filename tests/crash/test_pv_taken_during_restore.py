"""An administrator takes the PersistentVolume of an unfinished restore. It stays with its volume, however that ends."""

from dataclasses import replace

import pytest

from cinderbank.errors import OutcomeUnknown
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.steps import OnDelete, PvcRequest
from cinderbank.runs.state import Transport
from tests.crash.rollbacks import Rollbacks, outcomes
from tests.crash.test_rollback import PVCS, installed, volumes

CHANGES = {
    "bound to another PVC": {"pvc_name": "other", "pvc_uid": "other-uid", "phase": "Bound"},
    "released by another PVC": {"pvc_name": "other", "pvc_uid": "other-uid", "phase": "Released"},
    "reserved for another namespace": {"pvc_namespace": "other"},
    "without a claimRef": {"pvc_name": "", "pvc_namespace": ""},
    "created again without our label": {"uid": "second-uid", "restore_uid": ""},
}


def take(site, restore, change):
    """Change the PersistentVolume of the restore, and return its new facts."""
    name = restore.record.state.pvc.persistent_volume
    site.pvcs.volumes[name] = replace(site.pvcs.volumes[name], **CHANGES[change])
    return site.pvcs.volumes[name]


def assert_left(site, restore, taken):
    assert site.pvcs.volumes[taken.name].uid == taken.uid
    assert site.cloud.volumes[taken.volume_handle].content == "data"
    outcome = restore.record.state.outcome
    assert outcome.final
    assert outcome.message.endswith(f"Volume {taken.volume_handle} is kept, because another PVC may use it")
    assert "nothing is kept" not in outcome.message
    assert not site.cloud.images


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("is_canceled", [False, True])
@pytest.mark.parametrize("mode", [PvcMode.CREATE, PvcMode.RESERVE])
def test_a_taken_volume_stays(mode, is_canceled, change):
    site = Rollbacks()
    restore = site.add("back", PvcRequest("data", mode=mode), on_delete=OnDelete.DELETE)
    site.run(until=lambda: "CreatePersistentVolume" in site.steps)
    if mode is PvcMode.RESERVE:
        site.run(seconds=600)
    taken = take(site, restore, change)
    site.edit(restore, cancel=is_canceled)
    assert site.run()
    assert outcomes([restore]) == ["Canceled" if is_canceled else "PersistentVolumeTaken"]
    assert_left(site, restore, taken)


def test_the_clean_up_after_an_unanswered_request_leaves_it_too():
    site = Rollbacks()
    site.faults.fail_next("create_volume", OutcomeUnknown("no response"))
    restore = site.add("back", PvcRequest("data"))
    site.run(until=lambda: "CreatePersistentVolume" in site.steps)
    taken = take(site, restore, "bound to another PVC")
    site.run(until=lambda: restore.record.state.is_final)
    site.cloud.add_volume("copy", metadata=dict(site.cloud.volumes[taken.volume_handle].metadata))
    assert site.run(seconds=86400)
    assert_left(site, restore, taken)
    assert "copy" in site.cloud.volumes


@pytest.mark.parametrize("is_attached", [False, True])
def test_a_volume_whose_pv_is_replaced_by_another_stays_if_it_is_in_use(is_attached):
    site = Rollbacks()
    restore = site.add("back", PvcRequest("data", mode=PvcMode.RESERVE))
    site.run(seconds=600)
    ours = site.pvcs.volumes.pop(restore.record.state.pvc.persistent_volume)
    if is_attached:
        site.cloud.volumes[ours.volume_handle].status = "in-use"
    assert site.run()
    assert outcomes([restore]) == ["PersistentVolumeGone"]
    assert (ours.volume_handle in site.cloud.volumes) == is_attached


def test_the_image_of_a_taken_clone_is_named_and_blocks_no_later_restore():
    site = Rollbacks()
    site.cloud.clones_images = True
    reserve = PvcRequest("data", mode=PvcMode.RESERVE)
    restore = site.add("back", reserve, transport=Transport.RAW)
    site.run(seconds=600)
    taken = take(site, restore, "bound to another PVC")
    assert site.run()
    [image_id] = site.cloud.images
    assert f"It is a clone of image {image_id}" in restore.record.state.outcome.message
    assert taken.volume_handle in site.cloud.volumes
    again = site.add("again", reserve)
    site.run(seconds=600)
    assert again.record.state.rollback is not None


def test_the_clean_up_after_an_unanswered_request_does_not_wait_for_that_image():
    site = Rollbacks()
    site.cloud.clones_images = True
    site.faults.fail_next("create_volume", OutcomeUnknown("no response"))
    restore = site.add("back", PvcRequest("data", mode=PvcMode.RESERVE), transport=Transport.RAW)
    site.run(until=lambda: "CreatePersistentVolume" in site.steps)
    site.run(seconds=60)
    taken = take(site, restore, "bound to another PVC")
    assert site.run(seconds=3 * 86400)
    assert taken.volume_handle in site.cloud.volumes


@pytest.mark.parametrize("after_step", ["CreatePersistentVolume", "StopPods"])
def test_a_rollback_keeps_the_old_volumes_and_leaves_the_taken_one(after_step):
    site = installed()
    restores = site.rollback("back", *PVCS)
    site.run(until=lambda: after_step in site.steps)
    [restore, *_] = (each for each in restores if each.record.state.pvc.persistent_volume in site.pvcs.volumes)
    taken = take(site, restore, "bound to another PVC")
    assert site.run(seconds=86400)
    assert volumes(site) == site.first
    assert_left(site, restore, taken)
    assert site.cloud.volumes.keys() == {*site.first, taken.volume_handle}
