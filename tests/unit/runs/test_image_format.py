"""Tests the choice of the image format (runs/image_format.py)."""

from typing import Any

import pytest

from cinderbank.errors import InvalidSpec
from cinderbank.facts import GIB
from cinderbank.ports.bank import BackupDescription
from cinderbank.runs import image_format as t
from cinderbank.runs.qcow2_layout import max_qcow2_length_bytes
from cinderbank.runs.state import Transport
from tests.builders import found_backup, restore_state, seen

AUTO, RAW, QCOW2, VDI = Transport.AUTO, Transport.RAW, Transport.QCOW2, Transport.VDI
MIB = 1 << 20


def last(size_bytes: int, data_bytes: int | None = None, content_format: str | None = None) -> Any:
    """The last backup of the volume."""
    return found_backup(size_bytes=size_bytes, data_bytes=data_bytes, content_format=content_format)


BACKUPS = [
    (RAW, None, RAW, "Requested"),
    (VDI, last(GIB, GIB, "vmdk"), VDI, "Requested"),
    (AUTO, None, VDI, "FirstBackup"),
    (AUTO, last(GIB), VDI, "FirstBackup"),
    (AUTO, last(GIB, 0), VDI, "MostlyEmpty"),
    (AUTO, last(10 * GIB, 9 * GIB - 1), VDI, "MostlyEmpty"),
    (AUTO, last(10 * GIB, 9 * GIB), RAW, "MostlyUsed"),
    (AUTO, last(GIB, GIB), RAW, "MostlyUsed"),
    (AUTO, last(GIB, 0, ""), VDI, "MostlyEmpty"),
    *((AUTO, last(GIB, 0, it), RAW, "ContentIsImage") for it in ("qcow2", "vmdk")),
    *((AUTO, last(GIB, 0, it), RAW, "ContentIsImage") for it in ("vhd", "vpc", "vhdx")),
    *((AUTO, last(GIB, 0, it), RAW, "ContentIsImage") for it in ("vdi", "qed", "luks")),
    (AUTO, last(GIB, 0, "of-next-year"), RAW, "ContentIsImage"),
]


@pytest.mark.parametrize(("asked", "previous", "chosen", "reason"), BACKUPS)
def test_of_a_backup(asked: Transport, previous: BackupDescription | None, chosen: Transport, reason: str) -> None:
    choice = t.choose_backup_format(asked, previous)
    assert (choice.transport, choice.reason) == (chosen, reason)
    assert choice.message


def test_most_of_an_empty_volume_is_nothing() -> None:
    assert t.choose_backup_format(AUTO, last(0, 0)).transport is VDI


RESTORES = [
    (AUTO, 0, None, 4, QCOW2, "OnlyUsedData"),
    (AUTO, 4 * GIB, None, 5, QCOW2, "OnlyUsedData"),
    (AUTO, None, None, 5, QCOW2, "OnlyUsedData"),
    (AUTO, 4 * GIB, None, 4, RAW, "NearlyFull"),
    (AUTO, None, None, 4, RAW, "NearlyFull"),
    (AUTO, 4 * GIB, "gpt", 4, RAW, "NearlyFull"),
    (AUTO, 4 * GIB, "luks", 4, RAW, "NearlyFull"),
    (RAW, 0, None, 4, RAW, "Requested"),
    (RAW, 0, "luks", 4, RAW, "Requested"),
    (QCOW2, 0, "vmdk", 4, QCOW2, "Requested"),
    (QCOW2, 4 * GIB, None, 5, QCOW2, "Requested"),
    (QCOW2, 4 * GIB, "qcow2", 5, QCOW2, "Requested"),
]


@pytest.mark.parametrize(("asked", "data", "content", "gib", "chosen", "reason"), RESTORES)
def test_of_a_restore(
    asked: Transport, data: int | None, content: str | None, gib: int, chosen: Transport, reason: str
) -> None:
    choice = t.choose_restore_format(asked, size_bytes=4 * GIB, data_bytes=data, content_format=content, target_gib=gib)
    assert (choice.transport, choice.reason) == (chosen, reason)
    assert choice.message


IMPOSSIBLE = [
    (AUTO, 0, "qed", "ContentIsImage", "spec.transport: Qcow2"),
    (AUTO, 4 * GIB, "vmdk", "ContentIsImage", "sizeGiB: 5"),
    (AUTO, None, "vhd", "ContentIsImage", "sizeGiB: 5"),
    (QCOW2, 4 * GIB, None, "TargetTooSmall", "sizeGiB: 5"),
    (QCOW2, None, None, "TargetTooSmall", "sizeGiB: 5"),
    (RAW, 0, "qcow2", "ContentIsImage", "spec.transport: Qcow2"),
    (RAW, 4 * GIB, "qcow2", "ContentIsImage", "sizeGiB: 5"),
]


@pytest.mark.parametrize(("asked", "data", "content", "reason", "way_out"), IMPOSSIBLE)
def test_what_can_not_be_restored_is_refused_with_a_way_out(
    asked: Transport, data: int | None, content: str | None, reason: str, way_out: str
) -> None:
    with pytest.raises(InvalidSpec) as refused:
        t.choose_restore_format(asked, size_bytes=4 * GIB, data_bytes=data, content_format=content, target_gib=4)
    assert refused.value.reason == reason
    assert way_out in refused.value.message
    mended = t.choose_restore_format(QCOW2, size_bytes=4 * GIB, data_bytes=data, content_format=content, target_gib=5)
    assert mended.transport is QCOW2


@pytest.mark.parametrize("asked", [AUTO, Transport.GLANCE])
def test_a_size_that_qcow2_cannot_have_is_restored_as_raw_at_once(asked: Transport) -> None:
    choice = t.choose_restore_format(asked, size_bytes=MIB + 1, data_bytes=0, content_format=None, target_gib=1)
    assert (choice.transport, choice.reason) == (RAW, "SizeNotInSectors")


def test_auto_is_qcow2_as_long_as_the_image_fits_the_volume() -> None:
    """Cinder compares the image's length, rounded up to GiB, with the volume's size."""
    for data_mib in range(0, 1025, 64):
        choice = t.choose_restore_format(
            AUTO, size_bytes=GIB, data_bytes=data_mib * MIB, content_format=None, target_gib=1
        )
        fits = max_qcow2_length_bytes(GIB, data_mib * MIB) <= GIB
        assert (choice.transport is QCOW2) is fits


@pytest.mark.parametrize(
    ("asked", "now", "falls_back"),
    [
        (AUTO, QCOW2, True),
        (AUTO, VDI, True),
        (VDI, VDI, False),
        (AUTO, RAW, False),
        (AUTO, None, False),
        (QCOW2, QCOW2, False),
        (RAW, RAW, False),
    ],
)
def test_only_auto_falls_back_and_only_to_raw(asked: Transport, now: Transport | None, falls_back: bool) -> None:
    choice = t.raw_fallback(asked, now, "ConversionFailed", "it failed")
    assert (choice is not None) is falls_back
    if choice is not None:
        assert (choice.transport, choice.reason) == (RAW, "ConversionFailed")


def test_a_fallback_forgets_tries_and_nothing_else() -> None:
    state = restore_state(seen("image", tries=3), seen("volume", tries=2), transport=QCOW2)
    choice = t.raw_fallback(AUTO, QCOW2, "ConversionFailed", "it failed")
    assert choice is not None
    after = t.with_fallback(state, choice)
    assert (after.transport, after.transport_reason) == (RAW, "ConversionFailed")
    assert [(i.step, i.tries, i.seen) for i in after.intents] == [
        ("pin", 1, True),
        ("image", 0, True),
        ("volume", 0, True),
    ]
