"""A property or an entry of the metadata that a cloud or a bank does not take costs only itself, and the status names it."""

from dataclasses import replace

import pytest

from cinderbank.bank.format.records import MAX_TEXT_CHARS
from cinderbank.errors import Conflict, Forbidden, InvalidSpec, Unavailable, Unsupported
from cinderbank.runs.intents import RESTORE_TAG, UNFINISHED, without_tags
from cinderbank.runs.state import Transport
from cinderbank.runs.volume_properties import LEFT_OUT_TAG, MAX_TOTAL_CHARACTERS, MAX_VALUE_CHARACTERS, trim_properties
from tests.builders import BACKUP_ID
from tests.crash.simulation import OLD, BackupSimulation, RestoreSimulation, every, run
from tests.crash.test_backup import assert_backed_up
from tests.crash.test_rollback import installed
from tests.fakes.devices import FakeDevices
from tests.sweeps import sample_and_all

BOOTS = {"hw_firmware_type": "uefi", "hw_disk_bus": "scsi"}
IMPORTED = {"os_glance_importing_to_stores": "", "os_glance_failed_import": ""}
ODD = replace(
    OLD,
    bootable=True,
    metadata={"app": "shop", "owner@team": "me", "tier": "db"},
    image_metadata={"description": "x" * 256, **BOOTS, "a,b": "c", **IMPORTED},
)


@pytest.fixture(params=[Transport.GLANCE, Transport.DEVICE])
def on_zed(request):
    def made(kind, *source, **asked):
        site = kind(*source, transport=request.param, **asked)
        site.transfers.devices = FakeDevices(site.cloud)
        site.cloud.longest_property, site.cloud.passes_reserved = 255, True
        return site

    return made


def assert_only_the_odd_ones_are_lost(site):
    outcome, [volume] = site.stored.record.state.outcome, site.cloud.volumes.values()
    assert (outcome.reason, volume.name, volume.content, volume.bootable) == ("Restored", "db", "data", True)
    assert (volume.image_metadata, without_tags(volume.metadata)) == (BOOTS, {"app": "shop", "tier": "db"})
    assert RESTORE_TAG in volume.metadata and UNFINISHED not in volume.metadata
    assert all(key in outcome.message for key in ("description", "a,b", "owner@team", *IMPORTED))
    assert not any(key in outcome.message for key in (*BOOTS, "tier"))


def test_a_restore_puts_all_others_back_without_an_error(on_zed):
    site = run(on_zed(RestoreSimulation, ODD))
    assert_only_the_odd_ones_are_lost(site)
    assert [each.error for each in site.results if each.error] == []
    assert [is_warning for reason, _, is_warning in site.stored.events if reason == "PropertiesNotRestored"] == [True]


@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_also_with_a_crash_at_any_effect(on_zed, stride):
    for number in every(stride, range(run(on_zed(RestoreSimulation, ODD, retry_limit=1)).faults.begun)):
        site = on_zed(RestoreSimulation, ODD, retry_limit=1)
        site.faults.crashes = {(number, "after")}
        assert_only_the_odd_ones_are_lost(run(site))


@pytest.mark.parametrize("verb", ["set_image_metadata", "delete_image_metadata"])
@pytest.mark.parametrize(
    ("kind", "status"), [(InvalidSpec, 400), (Conflict, 400), (Forbidden, 403), (Unavailable, 500)]
)
def test_any_refusal_of_one_key_leaves_the_others(verb, kind, status):
    site = RestoreSimulation(replace(OLD, image_metadata=BOOTS), retry_limit=0)
    site.faults.fail_next(verb, kind("no", status_code=status), times=2)  # all at once, then the first by itself
    message, [volume] = run(site).stored.record.state.outcome.message, site.cloud.volumes.values()
    [wrong] = volume.image_metadata.keys() ^ BOOTS.keys()
    assert f"({wrong})" in message


def test_an_outage_is_not_tried_for_each_key():
    site = RestoreSimulation(replace(OLD, image_metadata=BOOTS))
    site.faults.fail_next("set_image_metadata", Unavailable("no connection"))
    assert "but" not in run(site).stored.record.state.outcome.message
    assert site.faults.tried.count("set_image_metadata") == 2


def test_a_rollback_names_the_loss_too():
    site = installed()
    site.bank.sessions[BACKUP_ID].source = ODD
    [back] = site.rollback("back", "data-1")
    assert site.run() and back.record.state.outcome.reason == "Replaced"
    assert "owner@team" in back.record.state.outcome.message


def test_a_backup_keeps_what_glance_refuses(on_zed):
    site = on_zed(BackupSimulation)
    site.cloud.volumes["source"].image_metadata.update(ODD.image_metadata)
    assert_backed_up(run(site))
    [session] = site.bank.sessions.values()
    assert session.source.image_metadata == ODD.image_metadata


def test_a_drill_is_not_stopped_by_any_of_them(on_zed):
    site = on_zed(RestoreSimulation, ODD, drill=True)
    site.cloud.added_properties.update(IMPORTED)
    assert run(site).stored.record.state.outcome.reason == "Verified"


def test_a_property_that_the_schema_of_glance_refuses_is_not_taken_for_the_format():
    site = BackupSimulation(transport=Transport.VDI)
    site.cloud.volumes["source"].image_metadata["hw_bus"] = "odd"
    said = "HTTP 400: Unable to set 'hw_bus' to 'odd'. Reason: 'odd' is not one of ['scsi']"
    site.faults.fail_next("upload_to_image", Unsupported(said, reason="ImageFormatRefused", status_code=400))
    assert_backed_up(run(site))


def test_a_value_that_is_too_long_for_the_bank_is_named_by_the_backup_and_by_its_restore():
    site = BackupSimulation()
    site.cloud.volumes["source"].image_metadata.update(BOOTS, license="x" * (MAX_TEXT_CHARS + 1))
    assert_backed_up(run(site))
    [session] = site.bank.sessions.values()
    assert session.source.image_metadata == BOOTS
    restore = RestoreSimulation(session.source)
    restore.bank.sessions[BACKUP_ID].tags = session.tags
    for each in (site, run(restore)):
        assert "too long for it (license)" in each.stored.record.state.outcome.message
        assert "PropertiesNotBackedUp" in [reason for reason, _, _ in each.stored.events]


def test_many_long_values_fit_into_a_status_and_their_names_into_a_tag():
    long = {f"{number:03}".ljust(255, "k"): "x" * MAX_VALUE_CHARACTERS for number in range(500)}
    kept, tags = trim_properties(replace(OLD, image_metadata=long | BOOTS))
    assert BOOTS.items() < kept.image_metadata.items() and MAX_VALUE_CHARACTERS == MAX_TEXT_CHARS
    assert sum(len(key + value) for key, value in kept.image_metadata.items()) <= MAX_TOTAL_CHARACTERS
    assert len(tags[LEFT_OUT_TAG]) <= 255 and tags[LEFT_OUT_TAG].endswith(" more")
