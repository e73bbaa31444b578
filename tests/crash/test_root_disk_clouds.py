"""Root disks in clouds with direct RBD snapshots, without a default zone, or with an unusable default volume type."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.errors import OverQuota, Unavailable
from tests.crash.simulation import crash_points, run
from tests.crash.test_backup import assert_canceled, interrupt
from tests.crash.test_root_disk import SERVER, RootBackup, strides, transports
from tests.tables import for_each_row


def on_ceph(import_seconds=60):
    backup = RootBackup()
    backup.disk.disk_format = "raw"
    backup.cloud.import_seconds = import_seconds
    backup.cloud.trashes_images = True
    return backup


def without_default_zone(backup, server_zone):
    cloud = backup.cloud
    cloud.availability_zones = ["az1", "az2"]
    cloud.has_default_zone = False
    cloud.servers[SERVER] = replace(cloud.servers[SERVER], availability_zone=server_zone)
    return backup


def until_import(backup):
    image = backup.until_image()
    run(backup, until=lambda _: image.is_importing)
    return image


@strides
def test_one_crash_on_ceph_without_a_default_zone(stride):
    for point in crash_points(range(run(without_default_zone(on_ceph(), "az2")).faults.begun), stride):
        backup = without_default_zone(on_ceph(), "az2")
        backup.faults.crashes = {point}
        backup.assert_backed_up()
        assert backup.state.source.availability_zone == "az2" and not backup.cloud.left_in_pool


@pytest.mark.parametrize("how", ["cancel", "delete"])
def test_a_cancel_waits_for_the_import(how):
    backup = on_ceph(900)
    until_import(backup)
    interrupt(backup, how)
    backup.finish()
    assert_canceled(backup, how)
    assert not backup.cloud.left_in_pool


def test_a_timeout_waits_for_the_import():
    backup = on_ceph(120)
    backup.request(timeouts=replace(backup.stored.record.request.timeouts, image=timedelta(minutes=1)))
    backup.assert_refused("Glance has not imported", "ImageTimeout")
    assert not backup.cloud.left_in_pool


def test_an_import_that_never_ends_is_given_up_with_a_warning():
    backup = on_ceph(10**6)
    image = until_import(backup)
    interrupt(backup, "cancel")
    backup.finish()
    assert any(image.id in str(each) and "pool" in str(each) for each in backup.stored.events)


def test_a_failed_import_is_repeated():
    backup = on_ceph()
    backup.cloud.turn_out("root image", "queued")
    assert (backup.finish().reason, backup.disk.images_made) == ("Committed", 2)


@for_each_row({"an outage": (Unavailable, False), "Glance is full": (OverQuota, True)})
def test_only_a_lack_of_quota_puts_the_image_into_the_trash(error, is_trashed):
    backup = on_ceph(1)
    backup.faults.fail_next("upload_to_image", error("refused"))
    backup.assert_backed_up()
    assert bool(backup.cloud.left_in_pool) == is_trashed


@pytest.mark.parametrize("setting", [{"disk_formats": ("raw",)}, {"converts": False}])
def test_a_fallback_to_raw_leaves_nothing_in_the_trash(setting):
    backup = on_ceph(1)
    vars(backup.cloud).update(setting)
    backup.assert_backed_up()
    assert backup.state.transport == "Raw" and not backup.cloud.left_in_pool


ZONES = {
    "the default comes first": (True, "az2", 0, "az1"),
    "that of the server": (False, "az2", 0, "az2"),
    "Nova has other names": (False, "compute-2", 0, "az1"),
    "no back end in the server's zone": (False, "az2", 1, "az1"),
}


@for_each_row(ZONES)
def test_the_zone_of_the_temporary_volume(has_default, server_zone, failures, expected):
    backup = without_default_zone(RootBackup(), server_zone)
    backup.cloud.has_default_zone = has_default
    backup.cloud.turn_out("volume", "error", times=failures)
    backup.assert_backed_up()
    assert backup.state.source.availability_zone == expected


@transports
@pytest.mark.parametrize("named", ["hdd", "id-of-hdd"])
def test_a_named_type_replaces_a_default_that_is_encrypted_and_has_no_quota(transport, named):
    backup = RootBackup(transport)
    backup.cloud.volume_types.insert(0, "luks")
    backup.cloud.quotas[""] = {"volumes_luks": 0}
    backup.request(root_disk_volume_type=named)
    backup.assert_backed_up()
    assert backup.state.source.volume_type == "hdd"


def test_an_unknown_type_fails_before_the_disk_is_copied():
    backup = RootBackup()
    backup.request(root_disk_volume_type="sdd")
    backup.assert_refused("ssd, hdd")
    assert backup.disk.images_made == 0


@pytest.mark.parametrize(
    "text",
    [
        "Maximum number of volumes allowed ({}) exceeded for quota 'volumes_ssd'.",
        "Requested volume or snapshot exceeds allowed gigabytes_ssd quota. Requested 1G, quota is {}G",
    ],
)
def test_only_a_quota_of_zero_is_not_waited_for(text):
    backup = RootBackup()
    backup.faults.fail_next("create_volume", OverQuota(text.format(0)))
    backup.assert_refused("rootDiskVolumeType")
    backup = RootBackup()
    backup.faults.fail_next("create_volume", OverQuota(text.format(10)))
    backup.assert_backed_up()


def test_an_encrypted_type_is_named_even_if_its_volume_fails():
    backup = RootBackup()
    backup.cloud.volume_types.insert(0, "luks")
    backup.cloud.turn_out("volume", "error", times=9)
    backup.assert_refused("rootDiskVolumeType")


def test_a_cinder_that_converts_no_images_is_asked_once():
    backup = RootBackup()
    backup.cloud.converts = False
    backup.assert_refused("image_conversion_disable")
    assert backup.faults.effects.count("create_volume") == 1
