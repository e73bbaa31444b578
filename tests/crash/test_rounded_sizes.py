"""On an array that rounds sizes up, a backup has the whole disk, and restores and drills have space for it."""

import pytest

from cinderbank.facts import GIB, MIB
from cinderbank.runs.state import Transport
from cinderbank.runs.transport.disk_size import MAX_EXTRA_DISK_BYTES
from tests.builders import BACKUP_ID
from tests.crash.simulation import BackupSimulation, RestoreSimulation, every, run
from tests.crash.test_backup import assert_backed_up
from tests.fakes.devices import FakeDevices
from tests.sweeps import sample_and_all

CYLINDERS = 547 * 15 * 128 * 1024
"""A volume of 1 GiB on Dell PowerMax."""
ARRAYS = {"PowerMax": ({"extra_bytes": CYLINDERS - GIB}, CYLINDERS), "PowerFlex": ({"gib_at_once": 8}, 8 * GIB)}


def on(array, site):
    vars(site.cloud).update(ARRAYS[array][0] if array in ARRAYS else {})
    if site.stored.record.request.transport is Transport.DEVICE:
        site.transfers.devices = FakeDevices(site.cloud)
    return site


def stored_bytes(site):
    assert_backed_up(site)
    [session] = site.bank.sessions.values()
    assert session.size_bytes == site.stored.record.state.size_bytes
    return session.size_bytes


@pytest.mark.parametrize("array", ARRAYS)
@pytest.mark.parametrize("transport", [Transport.AUTO, Transport.RAW, Transport.DEVICE])
def test_a_backup_has_the_whole_disk(array, transport):
    site = run(on(array, BackupSimulation(transport=transport)))
    assert stored_bytes(site) == ARRAYS[array][1]
    assert site.steps.count("StartTransfer") == 1
    assert ("FallBack" in site.steps) == ((array, transport) == ("PowerMax", Transport.AUTO))
    assert site.stored.record.state.source.size_gib == 1


@pytest.mark.parametrize("transport", [Transport.AUTO, Transport.DEVICE])
@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_the_size_survives_a_crash_at_any_effect(transport, stride):
    for number in every(stride, range(run(on("PowerMax", BackupSimulation(transport=transport))).faults.begun)):
        site = on("PowerMax", BackupSimulation(transport=transport))
        site.faults.crashes = {(number, "after")}
        assert stored_bytes(run(site)) == CYLINDERS


def test_a_raw_image_shows_the_size_if_glance_does_not_look_into_others():
    site = on("PowerMax", BackupSimulation())
    site.cloud.inspects = False
    assert stored_bytes(run(site)) == CYLINDERS and site.stored.record.state.transport is Transport.RAW


@pytest.mark.parametrize("inner_bytes", [GIB - MIB, GIB + MIB, GIB + MAX_EXTRA_DISK_BYTES + MIB, 8 * GIB])
def test_a_disk_that_cinder_has_unpacked_does_not_pass_for_a_rounded_one(inner_bytes):
    site = BackupSimulation(transport=Transport.VDI)
    site.cloud.volumes["source"].content = f"qcow2 of {inner_bytes // MIB} MiB: data"
    assert run(site).stored.record.state.outcome.reason == "ImageSizeMismatch" and not site.bank.sessions


def of_rounded_backup(array, **request):
    site = on(array, RestoreSimulation(**request))
    site.bank.sessions[BACKUP_ID].size_bytes = CYLINDERS
    return run(site).stored.record.state, site


@pytest.mark.parametrize("array", ["exact", "PowerMax"])
@pytest.mark.parametrize("transport", [Transport.AUTO, Transport.RAW, Transport.DEVICE])
def test_a_restore_takes_the_next_gib_and_says_why(array, transport):
    state, site = of_rounded_backup(array, transport=transport)
    [volume], [warned] = site.cloud.volumes.values(), state.placement.warnings
    assert (state.outcome.reason, volume.size_gib, volume.content) == ("Restored", 2, "data")
    assert warned.reason == "VolumeGrows" and f"{CYLINDERS - GIB} bytes larger" in warned.message


def test_a_restore_never_cuts_the_end_off():
    state, site = of_rounded_backup("PowerMax", size_gib=1)
    assert state.outcome.reason == "TargetTooSmall" and not site.cloud.volumes


@pytest.mark.parametrize("array", ["exact", *ARRAYS])
@pytest.mark.parametrize("transport", [Transport.AUTO, Transport.RAW, Transport.DEVICE])
def test_a_drill_compares_a_rounded_scratch_volume(array, transport):
    state, site = of_rounded_backup(array, transport=transport, drill=True)
    assert state.outcome.reason == "Verified" and f"all {CYLINDERS} bytes" in state.outcome.message
    assert site.steps.count("StartComparison") == 1 and not site.cloud.volumes
