"""Tests how the image of a root disk is observed, awaited, given up and requested again."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

from cinderbank.backup.root_disk import RootImage, ensure_root_image, root_disk_of, with_root_images
from cinderbank.errors import CinderbankError, OverQuota
from cinderbank.facts import GIB, ServerFacts
from cinderbank.runs import intents
from cinderbank.runs.reconcile import MAX_REFUSALS
from cinderbank.runs.state import RecordedError
from cinderbank.runs.steps import Wait
from tests.builders import (
    BACKUP_ID,
    backup_observed,
    backup_request,
    identity,
    image,
    intent,
    seen,
    snapshot,
    snapshotted,
    state,
)
from tests.fakes.clock import START
from tests.tables import for_each_row

MINUTE = 60
HOUR = 3600
IDLE = ServerFacts(id="server", name="web", project_id="project")
COPYING = replace(IDLE, task_state="image_uploading")
MIGRATING = replace(IDLE, task_state="migrating")
SHELVED = replace(IDLE, status="SHELVED")
QUEUED = RootImage("image", "root", "queued", "disk", 1)
ACTIVE = replace(QUEUED, status="available")
IMPORTING = replace(QUEUED, is_importing=True)
NEW = state()


def requested(seconds_ago, tries=1):
    return state(seen(intents.SNAPSHOT, at=START - timedelta(seconds=seconds_ago), tries=tries))


def busy_for(seconds):
    return state(intent(intents.BUSY, at=START - timedelta(seconds=seconds)))


def refused(reason, failures=1):
    return state(last_error=RecordedError(reason, "no", START, True), failures=failures)


def unanswered(tries):
    return state(intent(intents.LOST + intents.SNAPSHOT, tries=tries))


def observed(state, server, *images, retry_limit=3, **changes):
    request = backup_request(root_disk_of=IDLE.id, retry_limit=retry_limit)
    return backup_observed(request=request, state=state, server=server, snapshots=images, **changes)


STEPS = {
    "an idle server": (observed(NEW, IDLE), "CreateRootImage"),
    "a cloud that hides tasks is migrating it": (
        observed(NEW, replace(IDLE, status="MIGRATING", task_state=None)),
        "wait VolumeBusy",
    ),
    "a request without effect is no try": (observed(state(intent(intents.SNAPSHOT, tries=2)), IDLE), "CreateRootImage"),
    "a stopped server": (observed(NEW, replace(IDLE, status="SHUTOFF")), "CreateRootImage"),
    "no server": (observed(NEW, None), "fail ServerNotFound"),
    "a shelved server": (observed(NEW, SHELVED), "fail ServerNotReady"),
    "it is being unshelved": (observed(NEW, replace(SHELVED, task_state="unshelving")), "wait VolumeBusy"),
    "it is being built": (observed(NEW, replace(IDLE, status="BUILD")), "wait VolumeBusy"),
    "another task": (observed(busy_for(10 * MINUTE), MIGRATING), "wait VolumeBusy"),
    "another task for too long": (observed(busy_for(11 * MINUTE), MIGRATING), "fail ServerNotReady"),
    "another image": (observed(busy_for(6 * HOUR), COPYING), "wait VolumeBusy"),
    "another image for too long": (observed(busy_for(7 * HOUR), COPYING), "fail ServerNotReady"),
    "the image may still appear": (observed(state(intent(intents.SNAPSHOT, at=START)), IDLE), "wait Settling"),
    "Nova has yet to set its task": (observed(requested(30), IDLE, QUEUED), "wait Snapshotting"),
    "Nova copies for minutes": (observed(requested(3 * MINUTE), COPYING, QUEUED), "wait Snapshotting"),
    "Nova copies for hours": (observed(requested(6 * HOUR), COPYING, QUEUED), "wait Snapshotting"),
    "Nova copies for too long": (observed(requested(6 * HOUR + 1), COPYING, QUEUED), "fail ImageTimeout"),
    "a hidden task": (observed(requested(HOUR), replace(IDLE, task_state=None), QUEUED), "wait Snapshotting"),
    "Nova has stopped": (observed(requested(31), IDLE, QUEUED), "DeleteRootImage"),
    "Glance imports the copy": (observed(requested(HOUR), IDLE, IMPORTING), "wait Snapshotting"),
    "an import needs no server": (observed(requested(HOUR), None, IMPORTING), "wait Snapshotting"),
    "Glance imports for too long": (observed(requested(6 * HOUR + 1), IDLE, IMPORTING), "fail ImageTimeout"),
    "Nova has moved on": (observed(requested(31), MIGRATING, QUEUED), "DeleteRootImage"),
    "a killed image": (observed(requested(1), COPYING, replace(QUEUED, status="killed")), "DeleteRootImage"),
    "abandoned twice": (observed(requested(31, tries=2), IDLE, QUEUED), "fail RootImageFailed"),
    "abandoned without retries": (observed(requested(31), IDLE, QUEUED, retry_limit=0), "fail RootImageFailed"),
    "an active image needs no server": (observed(requested(7 * HOUR), None, ACTIVE), "RootImage"),
    "a volume's snapshot is no image": (observed(NEW, IDLE, snapshot()), "CreateRootImage"),
    "an unusable disk": (observed(requested(1), IDLE, replace(ACTIVE, obstacle="no")), "fail RootDiskUnsupported"),
    "the point in time never moves": (observed(snapshotted(), IDLE), "fail SnapshotLost"),
    "Nova has just deleted the image": (observed(requested(0), IDLE), "wait RootImageFailed"),
    "one more try": (observed(requested(HOUR), IDLE), "CreateRootImage"),
    "no third try": (observed(requested(HOUR, tries=2), IDLE), "fail RootImageFailed"),
    "others have the quota": (observed(requested(HOUR), IDLE, shares_image_quota=True), "wait WaitingForQuota"),
    "they keep it": (observed(requested(6 * HOUR), IDLE, shares_image_quota=True), "CreateRootImage"),
    "a few refusals": (observed(refused("Conflict", MAX_REFUSALS - 1), IDLE), "CreateRootImage"),
    "too many refusals": (observed(refused("Conflict", MAX_REFUSALS), IDLE), "fail RootImageFailed"),
    "an outage is no refusal": (observed(refused("Unavailable", MAX_REFUSALS), IDLE), "CreateRootImage"),
    "two lost requests": (observed(unanswered(2), IDLE), "CreateRootImage"),
    "three lost requests": (observed(unanswered(3), IDLE), "fail RootImageFailed"),
}


def next_step(o):
    try:
        step = ensure_root_image(o)
    except CinderbankError as error:
        return f"fail {error.reason}"
    return f"wait {step.reason}" if isinstance(step, Wait) else type(step).__name__


@for_each_row(STEPS)
def test_the_next_step(o, expected):
    assert next_step(o) == expected


DISKS = {
    "ready": (replace(IDLE, disk_gib=20), "in-use", 20),
    "being built": (replace(IDLE, status="BUILD"), "creating", 1),
    "with a task": (COPYING, "busy", 1),
    "shelved": (SHELVED, "busy", 1),
}


@for_each_row(DISKS)
def test_a_root_disk_as_a_volume(server, status, gib):
    disk = root_disk_of(server)
    assert (disk.status, disk.size_gib) == (status, gib)


class RootDiskCloud:
    """What Nova, Glance and Cinder answer. The images become active just before Nova is asked."""

    def __init__(self, images, other_name=""):
        self.images = images
        self.other = image(name=other_name)

    def images_named(self, name):
        assert name == intents.root_image_name(BACKUP_ID)
        return self.images

    def images_since(self, created_at):
        return [self.other]

    def snapshots_named(self, name):
        return [snapshot("creating", name=name)]

    def find_own_server(self, server_id):
        self.images = [image(id=each.id) for each in self.images]
        return IDLE

    def observe(self, state=NEW, is_ending=False):
        o = observed(state, None, identity=identity(deleting=is_ending))
        return with_root_images(o, SimpleNamespace(glance=self, cinder=self, nova=lambda: self))


LISTINGS = {
    "no image": ([], False, [], None),
    "a deleted image": ([image("deleted")], False, [], None),
    "an unfinished image is read again after the server": ([image("saving")], False, ["available"], IDLE),
    "the active image comes first": ([image("queued"), image()], False, ["available", "queued"], None),
    "a clean-up asks Cinder, and not Nova": ([image("saving")], True, ["saving", "creating"], None),
}


@for_each_row(LISTINGS)
def test_what_is_observed(images, is_ending, statuses, server):
    found = RootDiskCloud(images).observe(is_ending=is_ending)
    assert ([each.status for each in found.snapshots], found.server) == (statuses, server)


TEMPORARY = intents.image_name(BACKUP_ID)
QUOTA = {
    "before the first try": (NEW, RootDiskCloud([], TEMPORARY), False),
    "the image has vanished": (requested(1), RootDiskCloud([], TEMPORARY), True),
    "Glance is full": (refused(OverQuota.default_reason), RootDiskCloud([], TEMPORARY), True),
    "another error": (refused("Conflict"), RootDiskCloud([], TEMPORARY), False),
    "a user's image frees nothing": (requested(1), RootDiskCloud([], "debian"), False),
    "the image exists": (requested(1), RootDiskCloud([image()], TEMPORARY), False),
}


@for_each_row(QUOTA)
def test_whether_other_backups_may_have_taken_the_quota(state, cloud, expected):
    assert cloud.observe(state).shares_image_quota == expected


IMAGES = {
    "the flavor's size": (image("queued"), 1, ""),
    "min_disk": (image(min_disk_gib=5), 5, ""),
    "a compressed image": (image(virtual_size_bytes=3 * GIB), 3, ""),
    "an odd size": (image(size_bytes=GIB + 1), 2, ""),
    "a separate kernel": (image("queued", properties={"kernel_id": "1234"}), 1, "kernel_id"),
    "no kernel": (image(properties={"kernel_id": "nokernel"}), 1, ""),
    "no data": (image(size_bytes=0), 1, "boots from a volume"),
}


@for_each_row(IMAGES)
def test_an_image_as_a_snapshot(facts, gib, obstacle):
    found = RootDiskCloud([facts]).observe(is_ending=True).snapshots[0]
    assert found.size_gib == gib
    assert obstacle in found.obstacle and bool(found.obstacle) == bool(obstacle)


def test_an_image_with_a_task_of_glance():
    importing = image("queued", is_importing=True, properties={"os_glance_import_task": "1"})
    found = RootDiskCloud([importing]).observe(is_ending=True).snapshots[0]
    assert (found.is_importing, found.properties) == (True, {})


MACHINE_TYPES = {
    "Red Hat": ("pc-q35-rhel9.0.0", "q35"),
    "Ubuntu": ("pc-i440fx-jammy", "pc"),
    "Arm": ("virt-8.2", "virt"),
    "an alias": ("q35", "q35"),
    "an unknown family": ("sbsa-ref", "sbsa-ref"),
}


@for_each_row(MACHINE_TYPES)
def test_the_machine_type_is_one_that_every_distribution_has(of_host, expected):
    stored = RootDiskCloud([image(properties={"hw_machine_type": of_host})]).observe().snapshots[0].properties
    assert stored["hw_machine_type"] == expected
    assert stored.get("original_hw_machine_type", expected) == of_host


def test_only_the_properties_for_a_restored_volume_are_kept():
    properties = dict.fromkeys(("hw_firmware_type", "instance_uuid", "user_id", "img_signature"), "value")
    assert [*RootDiskCloud([image(properties=properties)]).observe().snapshots[0].properties] == ["hw_firmware_type"]
