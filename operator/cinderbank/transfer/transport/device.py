"""Reads, writes and compares a volume that is attached as a block device.

All access is direct (O_DIRECT), so that a volume neither fills the node's page cache nor is served from it. Several
threads each work on one chunk at a time.

A block device does not report where its holes are, so every byte is read. A new volume is not always zeros: thick LVM
and some arrays keep old data, and an encrypted one reads as noise. So a restore reads what it would skip, and writes
zeros only where there are none. BLKZEROOUT would save that read, but may allocate all of a thin volume.
"""

import mmap
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial

import numpy as np

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest, SourceHash
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store.interface import Buffer
from cinderbank.bank.store.parallel import run_in_background
from cinderbank.errors import DataCorrupt, InvalidSpec, Retryable, Unsupported
from cinderbank.facts import ENCRYPTION_TAG, MIB, Device, LostRanges, StandbyUpdateResult
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.jobs import CompareTransfer, RestoreTransfer, UpdateTransfer
from cinderbank.runs.transport.disk_size import is_plausible_size
from cinderbank.transfer.content_format import INSPECTED_BYTES, detect_format
from cinderbank.transfer.pipeline import TransferLimits, UnreadChunk, limits_for
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.disk import compare_disk, part_ranges, write_disk
from cinderbank.transfer.transport.interface import BeginAttempt, JobTransport
from cinderbank.transfer.transport.update import DiskUpdate

MAX_LUKS_HEADER_BYTES = 64 * MIB
"""Some back ends keep the LUKS header inside of the volume's size, so the device is shorter. LUKS2 takes 16 MiB."""


@dataclass(frozen=True, slots=True)
class DeviceTransport(JobTransport):
    escrows_key = False
    device: Device

    def is_rounded_size(self, disk_bytes: int) -> bool:
        return is_plausible_size(self.device.size_bytes, disk_bytes)

    def back_up(
        self, backup: BackupDescription, geometry: Geometry, keys: BackupKeys | None, begin: BeginAttempt
    ) -> Manifest:
        backup, limits = _describe_plaintext(backup, self.device, keys), device_limits(geometry.chunk_bytes)
        with (
            open_device(self.device, geometry.chunk_bytes) as disk,
            run_in_background(lambda: detect_format(bytes(disk.read(0, INSPECTED_BYTES)))) as format_future,
        ):
            if self.is_rounded_size(disk.size_bytes):
                geometry = replace(geometry, size_bytes=disk.size_bytes)
            backup = replace(backup, size_bytes=geometry.size_bytes)
            attempt = begin(backup, (self.device.volume_id, None, None), geometry, limits)
            attempt.store(disk.unread(geometry))
        return attempt.finish(SourceHash(), None, None, format_future.result())

    def restore(self, transfer: RestoreTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        if self.device.clone_of:
            self._apply(DiskUpdate(reader, None, meter), is_untouched=False)
            return None
        _require_matching_encryption(self.device, reader)
        return write_backup(reader, self.device, meter, salvage=transfer.salvage, resumes=transfer.attempt > 1)

    def update(self, transfer: UpdateTransfer, update: DiskUpdate) -> StandbyUpdateResult:
        return self._apply(update, is_untouched=transfer.is_untouched)

    def _apply(self, update: DiskUpdate, *, is_untouched: bool) -> StandbyUpdateResult:
        _require_matching_encryption(self.device, update.reader)
        with open_device(self.device, update.reader.geometry.chunk_bytes, writes=True) as disk:
            size_bytes = max(self.device.size_bytes, disk.size_bytes)
            return update.apply(disk, size_bytes, is_untouched=is_untouched)

    def compare(self, transfer: CompareTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        return compare_backup(reader, self.device, meter)


def _describe_plaintext(backup: BackupDescription, device: Device, keys: BackupKeys | None) -> BackupDescription:
    """Return the description for the decrypted data of a device. Raises InvalidSpec if an encrypted volume would be
    stored in an unencrypted bank."""
    if not device.encrypted:
        return replace(backup, encryption=None)
    if keys is None:
        message = "the plaintext of an encrypted volume is not stored in a bank without encryption"
        raise InvalidSpec(message, reason="EncryptedVolume")
    return replace(backup, encryption=None, tags={**backup.tags, ENCRYPTION_TAG: str(backup.encryption)})


def _require_matching_encryption(device: Device, reader: BackupReader) -> None:
    """Raise DataCorrupt if the backup is ciphertext, or is of an encrypted volume and the device is not encrypted."""
    manifest = reader.manifest
    if manifest.escrow is not None or (ENCRYPTION_TAG in manifest.description.tags and not device.encrypted):
        raise DataCorrupt(
            f"this backup of an encrypted volume must not be written to volume {device.volume_id}: the status of the"
            " VolumeRestore was changed. Apply the CRDs of this operator's version and make a new VolumeRestore",
            reason="StatusLost",
        )


def device_limits(chunk_bytes: int, cores: int | None = None) -> TransferLimits:
    """Return the limits for a device, which are those of every transport."""
    return limits_for(chunk_bytes, cores)


class BlockDevice:
    """An open device, accessed by chunks. Beyond its end it reads as zeros, and accepts only zeros. Thread-safe.
    Methods raise Retryable (DeviceFailed) for an I/O error."""

    starts_as_zeros = False

    def __init__(self, descriptor: int, device: Device, chunk_bytes: int) -> None:
        self._descriptor = descriptor
        self._device = device
        self._chunk_bytes = chunk_bytes
        self.size_bytes = os.lseek(descriptor, 0, os.SEEK_END)

    def buffer(self) -> memoryview:
        """Return a new buffer of one chunk, aligned for O_DIRECT. numpy takes it from malloc, so that other forms of a
        chunk reuse the memory, and uses large pages, which need fewer requests to the device."""
        raw = np.empty(self._chunk_bytes + mmap.PAGESIZE, np.uint8)
        first = -raw.__array_interface__["data"][0] % mmap.PAGESIZE
        return raw[first : first + self._chunk_bytes].data

    def read(self, index: int, length: int | None = None) -> memoryview:
        buffer, offset = self.buffer(), index * self._chunk_bytes
        available = self._clip_length(offset, len(buffer))
        self._transfer_all("read", os.preadv, buffer[:available], offset)
        _as_array(buffer[available:]).fill(0)
        return buffer[:length]

    def write(self, index: int, plain: Buffer, parts: int) -> None:
        """Write those 1/64 parts of a chunk whose bit is set in `parts`. `plain` is padded with zeros. Raises
        Unsupported (TargetTooSmall) if data would lie beyond the end of the device."""
        buffer, offset = self.buffer(), index * self._chunk_bytes
        _as_array(buffer)[: len(plain)] = _as_array(plain)  # numpy copies without the GIL
        _as_array(buffer)[len(plain) :] = 0
        available = self._clip_length(offset, len(buffer))
        if _as_array(buffer[available:]).any():
            raise Unsupported(
                f"volume {self._device.volume_id} holds {self.size_bytes} bytes in addition to its encryption header,"
                " and the backup has data beyond that; add 1 to spec.target.sizeGiB in a new VolumeRestore",
                reason="TargetTooSmall",
            )
        for first, end in part_ranges(parts, self._chunk_bytes):
            self._transfer_all("write", os.pwritev, buffer[first : min(end, available)], offset + first)

    def flush(self) -> None:
        with self._translate_errors("flush"):
            os.fsync(self._descriptor)

    def unread(self, geometry: Geometry) -> Iterator[UnreadChunk]:
        """Yield every chunk, to be read later. Raises Unsupported (DeviceUnusable) if the device has data beyond the
        size of the backup, because it is then too large to be the volume."""
        for offset in range(geometry.size_bytes, self.size_bytes, self._chunk_bytes):
            index, skipped = divmod(offset, self._chunk_bytes)
            if _as_array(self.read(index)[skipped:]).any():
                raise _unusable_error(self._device, f"has data beyond the {geometry.size_bytes} bytes of the volume")
        for index in range(geometry.chunk_count):
            length = geometry.chunk_length(index)
            yield UnreadChunk(index, length, 0, None, partial(self.read, index, length))

    def _clip_length(self, offset: int, length: int) -> int:
        return max(0, min(length, self.size_bytes - offset))

    def _transfer_all(self, verb: str, call: Callable[..., int], rest: memoryview, offset: int) -> None:
        with self._translate_errors(f"{verb} byte {offset} of"):
            while rest:
                moved = call(self._descriptor, [rest], offset)
                if not moved:  # the device was detached
                    raise OSError(0, "the device ends early")
                rest, offset = rest[moved:], offset + moved

    @contextmanager
    def _translate_errors(self, verb: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            message = f"cannot {verb} volume {self._device.volume_id}: {error.strerror}"
            raise Retryable(message, reason="DeviceFailed") from error


@contextmanager
def open_device(device: Device, chunk_bytes: int, *, writes: bool = False) -> Iterator[BlockDevice]:
    """Open the device for direct I/O. Raises Unsupported (DeviceUnusable) if that fails or the device is too short."""
    try:
        descriptor = os.open(device.path, (os.O_RDWR if writes else os.O_RDONLY) | os.O_DIRECT)
    except OSError as error:
        advice = "the Pod needs the group that owns the node's disks (devices.group of the chart)"
        raise _unusable_error(device, f"cannot be opened: {error.strerror}; {advice}") from error
    try:
        disk = BlockDevice(descriptor, device, chunk_bytes)
        if disk.size_bytes < device.size_bytes - (MAX_LUKS_HEADER_BYTES if device.encrypted else 0):
            raise _unusable_error(device, f"has {disk.size_bytes} bytes, but the volume has {device.size_bytes}")
        yield disk
    finally:
        os.close(descriptor)


def write_backup(
    reader: BackupReader, device: Device, meter: ProgressMeter, *, salvage: bool, resumes: bool
) -> LostRanges | None:
    with open_device(device, reader.geometry.chunk_bytes, writes=True) as disk:
        size_bytes = max(device.size_bytes, disk.size_bytes)
        return write_disk(reader, disk, size_bytes, meter, salvage=salvage, resumes=resumes)


def compare_backup(reader: BackupReader, device: Device, meter: ProgressMeter) -> LostRanges | None:
    with open_device(device, reader.geometry.chunk_bytes) as disk:
        return compare_disk(reader, disk, meter)


def _as_array(data: Buffer) -> np.typing.NDArray[np.uint8]:
    return np.frombuffer(data, np.uint8)


def _unusable_error(device: Device, problem: str) -> Unsupported:
    return Unsupported(f"the device of volume {device.volume_id} {problem}", reason="DeviceUnusable")
