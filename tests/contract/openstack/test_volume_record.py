"""Tests what Cinder's record of a volume shows, on the fake and on a real Cinder. A standby relies on it to prove that
nobody has attached its volume."""

import time

import pytest

from cinderbank.errors import Conflict, SourceGone
from cinderbank.facts import VolumeFacts, VolumeId
from tests.contract.openstack.site import CloudProject, RealSite
from tests.contract.openstack.test_cinder import TAG, nobody, snapshot_until, volume_until


def settled(site: CloudProject, volume_id: VolumeId, status: str = "available") -> VolumeFacts:
    """Returns once a further change would get another `updated_at`, which has a resolution of one second and may be rounded up."""
    facts = volume_until(site, volume_id, status)
    if isinstance(site, RealSite):
        second = round(time.time())
        site.until(time.time, lambda now: now >= second + 1)
    return facts


@pytest.fixture(scope="module")
def volume_id(site: CloudProject) -> VolumeId:
    return site.blank_volume()


def test_every_attachment_changes_it(site: CloudProject, volume_id: VolumeId) -> None:
    seen = [settled(site, volume_id)]
    for _ in range(2):
        site.attach(volume_id)
        seen.append(settled(site, volume_id, "in-use"))
        site.detach(volume_id)
        seen.append(settled(site, volume_id))
    assert len({each.updated_at for each in seen} - {""}) == 5
    assert [len(each.attachment_ids) for each in seen] == [0, 1, 0, 1, 0]
    assert seen[1].attachment_ids != seen[3].attachment_ids


def test_new_metadata_keeps_the_rest_and_does_not_change_it(site: CloudProject, volume_id: VolumeId) -> None:
    before = settled(site, volume_id)
    site.cinder.add_metadata(volume_id, {"kept": "1", "emptied": "2"})
    site.cinder.add_metadata(volume_id, {"emptied": "", "new": "3"})
    after = volume_until(site, volume_id, "available")
    assert after.metadata == {**before.metadata, "kept": "1", "emptied": "", "new": "3"}
    assert (after.updated_at, after.attachment_ids) == (before.updated_at, ())


def test_a_snapshot_and_its_clone_do_not_change_it(site: CloudProject, volume_id: VolumeId) -> None:
    cinder, before, tag = site.cinder, settled(site, volume_id), nobody()
    made = cinder.create_snapshot(volume_id, name=f"{site.run}-record", description="", metadata={TAG: tag})
    snapshot = snapshot_until(site, made.id, tag, "available")
    clone = cinder.create_volume_from_snapshot(snapshot, name=f"{site.run}-record", description="", metadata={})
    volume_until(site, clone.id, "available")
    cinder.delete_volume(clone.id)
    site.until(lambda: cinder.find_volume(clone.id), lambda it: it is None)
    cinder.delete_snapshot(snapshot.id)
    site.until(lambda: cinder.find_snapshot(snapshot.id), lambda it: it is None)
    after = volume_until(site, volume_id, "available")
    assert (after.updated_at, after.attachment_ids) == (before.updated_at, ())


def test_an_extension_changes_it(site: CloudProject, volume_id: VolumeId) -> None:
    before = settled(site, volume_id)
    site.cinder.extend_volume(volume_id, 2)
    after = volume_until(site, volume_id, "available")
    assert (after.size_gib, after.attachment_ids) == (2, ()) and after.updated_at != before.updated_at
    with pytest.raises(Conflict):
        site.cinder.extend_volume(volume_id, 2)


@pytest.mark.parametrize("description", ["größer", ""])
def test_a_description_keeps_name_and_metadata(site: CloudProject, volume_id: VolumeId, description: str) -> None:
    site.cinder.add_metadata(volume_id, {"kept": "1"})
    before = volume_until(site, volume_id, "available")
    for each in ("old", description, description):
        site.cinder.set_description(volume_id, each)
    after = volume_until(site, volume_id, "available")
    assert (after.description, after.name, after.metadata) == (description, before.name, before.metadata)


def test_a_missing_volume_is_reported(site: CloudProject) -> None:
    missing = VolumeId(nobody())
    with pytest.raises(SourceGone):
        site.cinder.set_description(missing, "text")
    with pytest.raises(SourceGone):
        site.cinder.add_metadata(missing, {"a": "b"})
    with pytest.raises(SourceGone):
        site.cinder.extend_volume(missing, 2)
