"""`cinderbank bank import` stores a whole disk with its boot settings, or says why it may not be one."""

import json
import os
import tempfile
from pathlib import Path

import pytest

from cinderbank.bank.metadata.keyring import generate_kek
from tests.fakes.containers import ESXI
from tests.fakes.partitioned_disks import DISK_BYTES, EFI, gpt_disk, mbr_disk
from tests.unit.cli.bank import test_import_image
from tests.unit.cli.bank.test_import_image import exported, imported, piped, write

bank = test_import_image.bank
UEFI = "--bootable --image-property hw_firmware_type=uefi"
RAW_DISK_ADVICE = "leave out"


@pytest.mark.parametrize(
    ("data", "said"),
    [(gpt_disk()[: DISK_BYTES // 2], str(DISK_BYTES)), (b'<?xml version="1.0"?>\n<Envelope/>', "OVF")],
    ids=["half a disk", "description"],
)
def test_what_is_no_whole_disk_needs_format_raw(bank, data, said):
    piped(write(data))
    for source in ("disk", "disk --dry-run", f"pipe --size {len(data)}"):
        assert said in bank(f"import {source} --name web", 64) and not Path("backups").exists()
    imported(bank, "--format raw")
    assert said in bank.err and exported(bank) == data


def test_a_disk_that_is_shorter_than_its_mbr_is_stored_but_fails_until_that_is_accepted(bank):
    data = mbr_disk()[: DISK_BYTES // 2]
    write(data)
    bank("import disk --name web --dry-run", 1)
    assert not Path("backups").exists()
    piped(data)
    for source in ("disk", "disk --format raw", f"pipe --size {len(data)}"):
        bank(f"import {source} --name web", 1)
        assert "--allow-incomplete" in bank.err and str(DISK_BYTES) in bank.err and exported(bank) == data
    imported(bank, "--allow-incomplete")
    assert str(DISK_BYTES) in bank.err and "--allow-incomplete" not in bank.err


def test_allow_incomplete_also_accepts_a_disk_that_is_shorter_than_its_gpt(bank):
    data = write(gpt_disk()[: DISK_BYTES // 2])
    imported(bank, "--allow-incomplete")
    assert exported(bank) == data


def test_a_description_is_not_called_a_raw_disk(bank):
    write(gpt_disk())
    assert RAW_DISK_ADVICE in bank("import disk --name web --format vmdk", 64)
    write(b"<Envelope/>")
    assert RAW_DISK_ADVICE not in bank("import disk --name web --format vmdk", 64) and "OVF" in bank.err


def test_a_stream_gets_the_warnings_of_a_file(bank):
    piped(gpt_disk(EFI, 4096))
    imported(bank, f"--size {DISK_BYTES}", file="pipe")
    assert "4096-byte sectors" in bank.err and "hw_firmware_type=uefi" in bank.err


def test_advice_does_not_lead_below_a_snapshot(bank):
    write(ESXI.encode(), "web.vmdk"), write(bytes(1 << 20), "web-flat.vmdk"), write(b"COWD", "web-000001-delta.vmdk")
    assert "web-flat" not in bank("import web.vmdk --name web --format vmdk", 64) and "web-000001" in bank.err
    assert "web-000001" in bank("import web-flat.vmdk --name web --format vmdk", 64) and RAW_DISK_ADVICE not in bank.err
    os.symlink("web-flat.vmdk", "disk")
    bank("import disk --name web --format raw", 1)
    assert "web-000001" in bank.err


@pytest.mark.parametrize(
    ("files", "said"),
    [
        ({"web-flat.vmdk": bytes(1 << 20), "web-000001-delta.vmdk": b"COWD"}, "snapshot"),
        ({"web-f001.vmdk": bytes(1 << 20)}, "part of a disk"),
        ({"disk": gpt_disk()[DISK_BYTES // 2 :]}, "last part"),
    ],
    ids=["below a snapshot", "one extent", "second half"],
)
def test_a_part_or_an_earlier_state_of_a_disk_is_stored_but_fails_until_that_is_accepted(bank, files, said):
    for name, data in files.items():
        write(data, name)
    name = next(iter(files))
    bank(f"import {name} --name web --format raw", 1)
    assert said in bank.err and "--allow-incomplete" in bank.err and exported(bank) == files[name]
    imported(bank, "--format raw --allow-incomplete", file=name)
    assert said in bank.err


def test_advice_does_not_name_a_flat_file_in_which_the_disk_has_an_offset(bank):
    write(ESXI.replace('VMFS "web-flat.vmdk"', 'FLAT "web-flat.vmdk" 63').encode())
    assert "web-flat" not in bank("import disk --name web --format vmdk", 64)


@pytest.mark.parametrize("disk", [gpt_disk(EFI), mbr_disk(0xEF)], ids=["GPT", "MBR"])
def test_an_efi_partition_needs_a_firmware_type(bank, disk):
    write(disk)
    imported(bank)
    assert "hw_firmware_type=uefi" in bank.err
    imported(bank, "--image-property hw_firmware_type=bios")
    assert not bank.err


@pytest.mark.parametrize("keys", ["", "keyFiles: [key]"])
def test_a_repeated_import_keeps_the_boot_settings_that_are_not_given(bank, bank_file, keys):
    generate_kek(Path("key"))
    bank_file.write_text(f"directory: backups\n{keys}")
    write(gpt_disk(EFI))
    imported(bank, f"{UEFI} --image-property hw_disk_bus=sata")
    made = imported(bank, "--full --image-property hw_disk_bus=scsi")
    assert made["bootable"] and "hw_firmware_type=uefi" in bank.err and "Warning" not in bank.err
    shown = json.dumps(bank(f"show {made['backupID']}"))
    assert '"hw_firmware_type": "uefi"' in shown and '"hw_disk_bus": "scsi"' in shown
    assert not imported(bank, name="other")["bootable"]
    for words in ("--reset-boot-settings", ""):
        made = imported(bank, words)
        assert not made["bootable"] and "hw_disk_bus" not in json.dumps(bank(f"show {made['backupID']}"))


def test_a_failed_import_does_not_hide_the_boot_settings(bank):
    piped(write(b"disk"))
    imported(bank, UEFI)
    bank("import pipe --size 3 --name web --reset-boot-settings", 65)
    assert imported(bank)["bootable"]


def test_unreadable_boot_settings_cause_a_warning(bank):
    write(b"disk")
    imported(bank, UEFI)
    for path in Path("backups").rglob("*"):
        if path.is_file() and b"hw_firmware_type" in path.read_bytes():
            path.unlink()
    assert not imported(bank)["bootable"] and "boot settings" in bank.err


def test_kept_properties_count_towards_the_limit(bank):
    write(b"disk")
    imported(bank, " ".join(f"--image-property p{number}=1" for number in range(32)))
    assert "--reset-boot-settings" in bank(f"import disk --name web {UEFI}", 64)


def test_a_sparse_file_beyond_the_size_limit_creates_no_bank(bank):
    with tempfile.TemporaryFile(dir="/dev/shm") as file:  # most file systems have a lower limit
        file.truncate((1 << 50) + 1)
        assert "1024TiB" in bank(f"import /proc/self/fd/{file.fileno()} --name web", 64)
    assert not Path("backups").exists()
