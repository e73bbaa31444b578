"""The Glance transport finishes, or fails once: a refused raw image, a slow import, and Glance's size cap."""

import pytest

from cinderbank.facts import GIB
from cinderbank.runs.state import Phase, Transport
from tests.builders import BACKUP_ID
from tests.crash.simulation import BackupSimulation, RestoreSimulation, crash_points, run
from tests.crash.test_backup import assert_no_leftovers
from tests.crash.test_image_format_fallback import (
    VMDK,
    assert_committed,
    assert_refused,
    reasons,
    state_of,
    with_earlier,
)
from tests.sweeps import sample_and_all
from tests.tables import for_each_row

TIB = 1024 * GIB


def old_gpt(*, used=0.92, last_content="data", raw_becomes="gone", **request):
    """A well-used volume that Glance accepts only as VDI."""
    backup = BackupSimulation(**{"retry_limit": 0, **request})
    with_earlier(backup, used=used, content=last_content)
    backup.cloud.raw_upload_becomes = raw_becomes
    return backup


def without_raw_format():
    backup = old_gpt(raw_becomes="active")
    backup.cloud.disk_formats = ("vdi", "qcow2")
    return backup


def after_a_failed_conversion():
    backup = old_gpt(used=0.2)
    backup.cloud.failing_uploads = 1
    return backup


REFUSALS = {
    "Cinder deletes the image": old_gpt,
    "the image is killed": lambda: old_gpt(raw_becomes="killed"),
    "the image stays queued": lambda: old_gpt(raw_becomes="queued"),
    "raw is not in disk_formats": without_raw_format,
    "after a failed conversion": after_a_failed_conversion,
}
each_refusal = pytest.mark.parametrize("prepare", REFUSALS.values(), ids=REFUSALS)


@each_refusal
def test_a_refused_raw_image_is_followed_by_a_proven_vdi_image(prepare):
    backup = run(prepare())
    assert_committed(backup, "Vdi", "RawRefused")
    assert reasons(backup).count("RawRefused") == 1
    assert "extend_volume" in backup.faults.effects


@each_refusal
@pytest.mark.parametrize("stride", sample_and_all(23, 1))
def test_the_change_to_vdi_with_one_crash(prepare, stride):
    for point in crash_points(range(run(prepare()).faults.begun), stride):
        backup = prepare()
        backup.request(retry_limit=1)
        backup.faults.crashes = {point}
        run(backup)
        assert_committed(backup, "Vdi", "RawRefused")


def assert_failed_as_raw(backup, transport_reason):
    state = state_of(backup)
    assert (state.outcome.phase, state.outcome.reason) == (Phase.FAILED, "UploadToImageFailed")
    assert (state.transport, state.transport_reason) == (Transport.RAW, transport_reason)
    assert "gpt_safety_checks_nonfatal" in state.outcome.message
    assert_no_leftovers(backup)


@for_each_row(
    {
        "by the user": ({"transport": Transport.RAW}, "Requested"),
        "for the content": ({"last_content": VMDK}, "ContentIsImage"),
    }
)
def test_raw_stays_if_it_was_chosen(changes, transport_reason):
    backup = run(old_gpt(**changes))
    assert_failed_as_raw(backup, transport_reason)
    assert backup.faults.effects.count("upload_to_image") == 1


def test_raw_stays_if_vdi_is_unproven():
    backup = old_gpt(used=0)
    backup.cloud.inspects = False
    run(backup)
    assert_failed_as_raw(backup, "ImageUnproven")
    assert "RawRefused" not in reasons(backup)


def test_the_change_to_vdi_never_stores_an_inner_disk():
    backup = old_gpt()
    backup.cloud.volumes["source"].content = "vmdk of 1024 MiB: data"
    run(backup)
    assert_failed_as_raw(backup, "ContentIsImage")
    assert reasons(backup).count("RawRefused") == 1


def test_the_formats_do_not_alternate_if_both_fail():
    backup = old_gpt()
    backup.cloud.converts = False
    run(backup)
    assert_failed_as_raw(backup, "ConversionFailed")
    assert backup.faults.effects.count("upload_to_image") == 3


def test_a_cloud_without_conversion_returns_to_raw_after_a_passing_failure():
    backup = old_gpt(raw_becomes="active")
    backup.cloud.converts = False
    backup.cloud.failing_uploads = 1
    assert_committed(run(backup), "Raw", "ConversionFailed")


def with_cinder_store(import_seconds):
    backup = BackupSimulation(transport=Transport.RAW)
    backup.cloud.clone_import_seconds = import_seconds
    return backup


def test_a_backup_waits_for_the_import_of_a_clone():
    backup = run(with_cinder_store(1800))
    assert_committed(backup, "Raw", "Requested")
    assert backup.faults.effects.count("upload_to_image") == 1


def test_a_canceled_backup_deletes_its_image_after_the_import():
    backup = with_cinder_store(600)
    run(backup, until=lambda _: any(each.is_importing for each in backup.cloud.images.values()))
    backup.request(cancel=True)
    run(backup)
    assert_no_leftovers(backup)
    assert not backup.cloud.left_in_pool


def test_an_import_that_never_ends_fails_once():
    backup = run(with_cinder_store(30 * 24 * 3600), reconciliations=5000)
    assert state_of(backup).outcome.reason == "ImageTimeout"
    assert backup.faults.effects.count("upload_to_image") == 1
    assert_no_leftovers(backup)


def test_a_restore_above_the_size_cap_uploads_once():
    restore = RestoreSimulation()
    restore.cloud.image_cap_bytes = 1 << 20
    run(restore)
    assert_refused(restore, "ImageTooLarge", "image_size_cap")
    assert restore.steps.count("StartTransfer") == 1


@for_each_row(
    {
        "much data": (Transport.AUTO, 4 * TIB, 2 * TIB, True),
        "little data in a large volume": (Transport.AUTO, 4 * TIB, TIB // 2, False),
        "the same as a raw image": (Transport.RAW, 4 * TIB, TIB // 2, True),
        "exactly the cap": (Transport.AUTO, TIB, TIB, False),
    }
)
def test_a_dry_run_warns_of_the_size_cap(transport, size_bytes, data_bytes, warns):
    restore = RestoreSimulation(dry_run=True, transport=transport)
    session = restore.bank.sessions[BACKUP_ID]
    session.size_bytes, session.data_bytes = size_bytes, data_bytes
    run(restore)
    assert ("ImageTooLarge" in [each.reason for each in state_of(restore).plan.warnings]) == warns
