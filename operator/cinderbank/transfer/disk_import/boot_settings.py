"""The boot settings of an import: what it keeps from the last import, and whether they suit the disk."""

from dataclasses import replace

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.listing import BackupFilter, list_backup_keys
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.facts import VolumeId
from cinderbank.ports.bank import BackupDescription, ReadableBackup, UnreadableBackup
from cinderbank.transfer.disk_import.backup import ImportSpec
from cinderbank.transfer.disk_import.local_disk import LocalDisk


def last_import(bank: StoredBank, volume_id: VolumeId) -> ReadableBackup | UnreadableBackup | None:
    """Describe this site's newest backup of the volume. Unlike `bank.previous`, it reports one that cannot be read."""
    keys = list(list_backup_keys(bank.store, BackupFilter(bank.site, volume_id)))
    catalog = StoredCatalog(bank)
    return next((found for key in reversed(keys) if (found := catalog.look(key)) is not None), None)


def inherit_boot_settings(spec: ImportSpec, last: BackupDescription) -> ImportSpec:
    properties = {**last.image_metadata, **spec.image_properties}
    return replace(spec, bootable=spec.bootable or last.bootable, image_properties=properties)


def boot_warnings(spec: ImportSpec, disk: LocalDisk) -> list[str]:
    warnings = []
    if disk.may_need_uefi and not spec.image_properties.get("hw_firmware_type"):
        warnings.append(
            "the disk has an EFI system partition, but no firmware type is given, and servers use BIOS by default. Add"
            " --image-property hw_firmware_type=uefi, or hw_firmware_type=bios if the guest boots that way"
        )
    if disk.is_partition and spec.bootable:
        warnings.append("the device is a partition, so it probably has no boot loader. Import the whole disk")
    return warnings
