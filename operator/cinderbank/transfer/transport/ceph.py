"""Reads a snapshot from Ceph, and writes or compares a new volume or a standby volume there, through librbd."""

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest, SourceHash
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.bank.store.interface import Buffer
from cinderbank.ceph.image import Image, open_image
from cinderbank.ceph.object_versions import chunk_stamps, hole_finder, image_stamp
from cinderbank.errors import DataCorrupt, Unsupported
from cinderbank.facts import DELTA_NOT_USED, ENCRYPTION_TAG, LostRanges, StandbyUpdateResult
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.ceph import CEPH_UNUSABLE, RbdVolume
from cinderbank.ports.jobs import CompareTransfer, RestoreTransfer, UpdateTransfer
from cinderbank.transfer.change_tracking import ChangeTracker
from cinderbank.transfer.content_format import INSPECTED_BYTES, detect_format
from cinderbank.transfer.pipeline import UnreadChunk
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.transport.device import device_limits
from cinderbank.transfer.transport.disk import compare_disk, part_ranges, write_disk
from cinderbank.transfer.transport.interface import BeginAttempt, JobTransport
from cinderbank.transfer.transport.update import DiskUpdate

_RESTORING_KEY = "cinderbank.restoring"
"""RBD metadata of an image that was empty or a new clone when a restore began to write it. Tenants cannot set it."""
_STANDBY_KEY = "cinderbank.standby"
"""RBD metadata of an image that was empty or a new clone when it became a standby volume: its id, and the sequence of its
last job. Both keys have the ID, because a clone inherits the metadata of its parent."""
_WATCHER_WAIT_SECONDS = 45
"""Ceph forgets the client of an attempt that was killed after 30 seconds (osd_client_watch_timeout)."""


@dataclass(frozen=True, slots=True)
class CephTransport(JobTransport):
    escrows_key = False
    volume: RbdVolume
    sleep: Callable[[float], None] = time.sleep

    def is_rounded_size(self, disk_bytes: int) -> bool:
        return False

    def back_up(
        self, backup: BackupDescription, geometry: Geometry, keys: BackupKeys | None, begin: BeginAttempt
    ) -> Manifest:
        volume, stamps = self.volume, None
        if volume.snapshot_id is None or (backup.volume_id, geometry.size_bytes) != (
            volume.volume_id,
            volume.size_bytes,
        ):
            raise Unsupported(f"the snapshot is not that of volume {backup.volume_id}", reason=CEPH_UNUSABLE)
        with open_image(volume) as image:
            disk, limits = _RbdDisk(image, geometry.chunk_bytes), device_limits(geometry.chunk_bytes)
            attempt = begin(replace(backup, encryption=None), (volume.snapshot_id, None, None), geometry, limits)

            def read(index: int) -> Buffer:
                attempt.meter.add_read(geometry.chunk_length(index))
                return disk.read(index, geometry.chunk_length(index))

            attempt.meter.add_read(0)
            detected_format = detect_format(bytes(image.read(0, min(INSPECTED_BYTES, image.size_bytes))))
            try:
                if image.layout.is_standard:
                    tracker = ChangeTracker(attempt, geometry, keys, read, reads_everything=volume.reads_everything)
                    stamps = tracker.store(chunk_stamps(image, geometry))
                else:
                    chunks = range(geometry.chunk_count)
                    attempt.store(
                        UnreadChunk(at, geometry.chunk_length(at), 0, None, partial(read, at)) for at in chunks
                    )
            except DataCorrupt:
                image.require_unchanged()  # a deleted snapshot is no fault of the stamps
                raise
            image.require_unchanged()
        return attempt.finish(SourceHash(), None, None, detected_format, stamps)

    def restore(self, transfer: RestoreTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        marker = f"{self.volume.volume_id} {transfer.backup_id}"
        _refuse_encrypted(reader.manifest)
        if self.volume.size_bytes < reader.geometry.size_bytes:
            raise Unsupported(f"volume {self.volume.volume_id} is smaller than the backup", reason=CEPH_UNUSABLE)
        with open_image(self.volume, writes=True) as image:
            self._wait_until_unused(image)
            image.lock()
            disk, resumes = _RbdDisk(image, reader.geometry.chunk_bytes), image.metadata(_RESTORING_KEY) == marker
            if not resumes and not image.is_new():
                # The comparison ends with the backup, and a larger clone may have old data after that.
                is_comparable = not self.volume.is_clone or image.size_bytes == reader.geometry.size_bytes
                if transfer.attempt > 1 and is_comparable and compare_disk(reader, disk, meter) is None:
                    return None  # an earlier attempt has finished, and its result was lost
                raise self._refusal(f"{image.name} is not {self._expected_state}")
            self._require_stable_ancestors(image)
            image.set_metadata(_RESTORING_KEY, marker)
            lost = None
            if self.volume.is_clone:
                disk.apply(DiskUpdate(reader, None, meter), is_untouched=False)
            else:
                lost = write_disk(reader, disk, image.size_bytes, meter, salvage=transfer.salvage, resumes=resumes)
            # From now on, not even the delayed job of an earlier attempt writes to the image.
            image.set_metadata(_RESTORING_KEY, None)
        return lost

    def update(self, transfer: UpdateTransfer, update: DiskUpdate) -> StandbyUpdateResult:
        reader, meter = update.reader, update.meter
        _refuse_encrypted(reader.manifest)
        with open_image(self.volume, writes=True, may_be_copy=partial(_may_be_copy, transfer)) as image:
            self._wait_until_unused(image)
            image.lock()
            disk = _RbdDisk(image, reader.geometry.chunk_bytes)
            if self._mark_as_standby(image, transfer.sequence) and not self.volume.is_clone:
                write_disk(reader, disk, image.size_bytes, meter, salvage=False, resumes=False)
                return StandbyUpdateResult(compared_all=True, stamp=image_stamp(image))
            is_untouched = transfer.stamp == image_stamp(image) if transfer.stamp else transfer.is_untouched
            if is_untouched and update.is_empty:
                meter.add(image.size_bytes, reused=image.size_bytes)
                return StandbyUpdateResult(compared_all=False, stamp=transfer.stamp)
            result = disk.apply(update, is_untouched=is_untouched)
            return replace(result, stamp=image_stamp(image))

    def _mark_as_standby(self, image: Image, sequence: int) -> bool:
        """Record this job's sequence on the image, and return True if it is a new standby. Raises Unsupported if the
        image has foreign data, or a later job has written it."""
        volume_id, _, last = (image.metadata(_STANDBY_KEY) or "").partition(" ")
        is_new = volume_id != self.volume.volume_id
        if is_new and not image.is_new():
            raise self._refusal(
                f"{image.name} is not {self._expected_state}, and no standby has written it through Ceph"
            )
        if not is_new and not (last.isdecimal() and int(last) < sequence):
            raise Unsupported(f"a later job has written {image.name}; check the operator's clock", reason=CEPH_UNUSABLE)
        self._require_stable_ancestors(image)
        image.set_metadata(_STANDBY_KEY, f"{self.volume.volume_id} {sequence}")
        return is_new

    def _require_stable_ancestors(self, image: Image) -> None:
        if self.volume.clone_of_snapshot and image.has_unstable_ancestor():
            raise self._refusal(f"the parent of {image.name} is itself a thin clone of a snapshot")

    def _wait_until_unused(self, image: Image) -> None:
        for _ in range(_WATCHER_WAIT_SECONDS):
            if not image.has_other_clients():
                return
            self.sleep(1)
        raise self._refusal(f"another client has {image.name} open")

    @property
    def _expected_state(self) -> str:
        if self.volume.clone_of:
            return f"an unwritten thin clone of volume {self.volume.clone_of}"
        if self.volume.clone_of_snapshot:
            return f"an unwritten thin clone of snapshot {self.volume.clone_of_snapshot}"
        return "empty"

    def _refusal(self, why: str) -> Unsupported:
        return Unsupported(
            f"{why}, so it is not written", reason=DELTA_NOT_USED if self.volume.is_clone else CEPH_UNUSABLE
        )

    def compare(self, transfer: CompareTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        with open_image(self.volume) as image:
            return compare_disk(reader, _RbdDisk(image, reader.geometry.chunk_bytes), meter)


def _may_be_copy(transfer: UpdateTransfer, image: Image) -> bool:
    """Return True if the image may be a stale copy that Cinder does not use. That is ruled out for a new standby
    volume, and for the image of the last update if Cinder's record is unchanged: a stamp depends on the ids of the
    cluster, pool and image, and a migration or a failover changes that record."""
    if transfer.stamp:
        return not transfer.is_untouched or transfer.stamp != image_stamp(image)
    return transfer.base_id is not None or not image.is_new()


def _refuse_encrypted(manifest: Manifest) -> None:
    if manifest.escrow is not None or ENCRYPTION_TAG in manifest.description.tags:
        raise Unsupported("the backup is of a volume that Cinder encrypts", reason=CEPH_UNUSABLE)


@dataclass(frozen=True, slots=True)
class _RbdDisk:
    """Adapts an RBD image to `ChunkDisk`."""

    starts_as_zeros = True
    image: Image
    chunk_bytes: int

    def read(self, index: int, length: int | None = None) -> memoryview:
        return self.image.read(index * self.chunk_bytes, length or self.chunk_bytes)

    def write(self, index: int, plain: Buffer, parts: int) -> None:
        padded = memoryview(plain if len(plain) == self.chunk_bytes else bytes(plain).ljust(self.chunk_bytes, b"\0"))
        for first, end in part_ranges(parts, self.chunk_bytes):
            self.image.write(index * self.chunk_bytes + first, padded[first:end])

    def flush(self) -> None:
        self.image.flush()

    def apply(self, update: DiskUpdate, *, is_untouched: bool) -> StandbyUpdateResult:
        is_hole = hole_finder(self.image, self.chunk_bytes)
        return update.apply(self, self.image.size_bytes, is_untouched=is_untouched, is_hole=is_hole)
