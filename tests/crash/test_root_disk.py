"""The backup of a root disk is interrupted, canceled and refused at every step. No image, volume or snapshot stays."""

from dataclasses import replace
from itertools import product

import pytest

from cinderbank.errors import Forbidden, OutcomeUnknown, OverQuota, Unavailable
from cinderbank.facts import GIB
from cinderbank.lineage import root_disk_id
from cinderbank.runs.state import Phase
from tests.crash.simulation import BackupSimulation, again_after, crash_points, every, run
from tests.crash.test_backup import assert_canceled, assert_no_leftovers, interrupt
from tests.fakes.cinder import FakeCinder
from tests.fakes.devices import FakeDevices
from tests.fakes.nova import FakeNova
from tests.sweeps import sample_and_all

SERVER = "aaaaaaaa-1111-4222-8333-444444444444"
transports = pytest.mark.parametrize("transport", ["Glance", "Device"])
strides = pytest.mark.parametrize("stride", sample_and_all(29, 1))


class RootBackup(BackupSimulation):
    """The temporary volume is an RBD clone, so the image cannot be deleted first."""

    def __init__(self, transport="Glance"):
        super().__init__(volume_id=root_disk_id(SERVER), root_disk_of=SERVER)
        cloud = self.cloud
        cloud.add_image_server("web", "system", server_id=SERVER)
        cloud.clones_images, self.disk = True, cloud.root_disks[SERVER]
        cloud.upload_seconds = cloud.download_seconds = cloud.delete_seconds = 1.2
        self.transfers.devices = FakeDevices(cloud) if transport == "Device" else None

    def world(self):
        return replace(super().world(), nova=lambda: FakeNova(self.cloud))

    @property
    def state(self):
        return self.stored.record.state

    def until_image(self):
        run(self, until=lambda _: self.cloud.images)
        return next(iter(self.cloud.images.values()))

    def finish(self):
        run(self)
        assert_no_leftovers(self)
        assert self.transfers.devices is None or self.transfers.devices.observe() is None
        assert not [each for each in self.results if each.error and each.error.reason == "InternalError"]
        return self.state.outcome

    def assert_backed_up(self):
        assert self.finish().phase is Phase.COMPLETED, self.state.outcome
        assert [each.content for each in self.bank.sessions.values() if each.committed] == ["system"]
        assert self.disk.images_made == 1 and not self.stored.record.identity.has_finalizer

    def assert_refused(self, text, reason="RootDiskUnsupported"):
        outcome = self.finish()
        assert outcome.reason == reason and text in outcome.message, outcome
        assert self.bank.sessions == {}


def crashed_backups(transport, stride):
    for point in crash_points(range(run(RootBackup(transport)).faults.begun), stride):
        backup = RootBackup(transport)
        backup.faults.crashes = {point}
        yield run(backup, until=lambda it: it.crashes)


@transports
@strides
def test_one_crash(transport, stride):
    for backup in crashed_backups(transport, stride):
        backup.assert_backed_up()
        assert (backup.state.transport == "Device") == (transport == "Device")


@transports
@pytest.mark.sweep
def test_two_crashes(transport):
    for effect in range(run(RootBackup(transport)).faults.begun):
        for crashes in again_after(effect):
            backup = RootBackup(transport)
            backup.faults.crashes = crashes
            backup.assert_backed_up()


@transports
@strides
def test_a_lost_response(transport, stride):
    verbs = sorted(set(run(RootBackup(transport)).faults.effects))
    for verb, when, late_seconds in every(stride, product(verbs, ("before", "after"), (0, 20))):
        backup = RootBackup(transport)
        backup.faults.fail_next(verb, OutcomeUnknown("no response"), when=when)
        for kind in ("root image", "volume", "image"):
            backup.cloud.appear_late(kind, late_seconds)
        backup.assert_backed_up()


@transports
@strides
@pytest.mark.parametrize("how", ["cancel", "delete"])
def test_a_cancel_or_deletion_at_every_effect(transport, stride, how):
    for backup in crashed_backups(transport, stride):
        is_committed = "seal" in backup.faults.effects
        interrupt(backup, how)
        backup.finish()
        if not is_committed:
            assert_canceled(backup, how)


@transports
@strides
def test_the_server_is_deleted_at_every_effect(transport, stride):
    for backup in crashed_backups(transport, stride):
        backup.cloud.servers.clear()
        if backup.state.snapshot_taken_at:
            backup.assert_backed_up()
        else:
            for image in backup.cloud.images.values():
                image.status, image.next = "queued", []
            backup.assert_refused(SERVER, "ServerNotFound")


@transports
def test_a_killed_job_needs_no_second_image(transport):
    backup = RootBackup(transport)
    backup.transfers.fail_next("PodLost")
    backup.assert_backed_up()
    assert len(backup.transfers.attempts) == 2


@pytest.mark.parametrize("verb", ["find_server", "images_named", "snapshots_named"])
def test_an_outage_during_the_copy_only_delays(verb):
    backup = RootBackup()
    backup.until_image()
    backup.faults.fail_next(verb, Unavailable("503"), times=8)
    backup.assert_backed_up()


@pytest.mark.parametrize(("error", "remedy"), [(OverQuota, "delete images"), (Forbidden, "role member")])
def test_a_refused_image_has_a_remedy(error, remedy):
    backup = RootBackup()
    backup.faults.fail_next("create_root_image", error("refused"))
    backup.assert_refused(remedy, "RootImageFailed")


def test_only_a_real_kernel_id_is_refused():
    real, placeholder = RootBackup(), RootBackup()
    real.disk.properties["kernel_id"], placeholder.disk.properties["kernel_id"] = SERVER, "nokernel"
    real.assert_refused("kernel_id")
    placeholder.assert_backed_up()
    assert placeholder.state.source.image_metadata == {"hw_firmware_type": "uefi"}


def test_a_server_that_boots_from_a_volume_is_refused():
    backup = RootBackup()
    backup.cloud.root_disks.clear()
    backup.assert_refused("boots from a volume")


def test_the_snapshots_that_nova_takes_of_a_boot_volume_are_deleted():
    backup = RootBackup()
    image, cloud = backup.until_image(), backup.cloud
    image.status, image.next, image.disk_format, image.full_size_bytes = "active", [], "raw", 0
    snapshot = FakeCinder(cloud).create_snapshot(
        "source", name=f"snapshot for {image.name}", description="", metadata={}
    )
    run(backup)
    cloud.untagged_deletes.remove(snapshot.id)
    backup.assert_refused("boots from a volume")


@transports
def test_an_encrypted_default_type_is_refused(transport):
    backup = RootBackup(transport)
    backup.cloud.volume_types.insert(0, "luks")
    backup.assert_refused("default type")
    assert backup.cloud.secrets == {}


@pytest.mark.parametrize(
    ("flavor_gib", "min_disk_gib", "image_bytes"), [(3, 0, GIB), (0, 3, GIB), (0, 0, 2 * GIB + 512), (1, 2, 3 * GIB)]
)
def test_the_largest_size_counts(flavor_gib, min_disk_gib, image_bytes):
    backup = RootBackup()
    backup.cloud.servers[SERVER] = replace(backup.cloud.servers[SERVER], disk_gib=flavor_gib)
    image = backup.until_image()
    image.full_size_bytes, facts = image_bytes, image.facts
    image.facts = lambda: replace(facts(), min_disk_gib=min_disk_gib)
    backup.assert_backed_up()
    assert backup.state.size_bytes == 3 * GIB


def test_the_id_of_a_root_disk_never_changes():
    assert root_disk_id(SERVER) == root_disk_id(SERVER.upper()) == "4549497e-0988-8bd4-853b-b2e52db4388e"
