"""A fake of transfer jobs. They take as long as the test's clock says."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank.errors import Conflict
from cinderbank.facts import (
    ImageFacts,
    JobAbsent,
    JobFailed,
    JobRunning,
    LostRanges,
    TransferFacts,
    TransferProgress,
    TransferSucceeded,
)
from cinderbank.ports.ceph import CEPH_UNUSABLE, RbdVolume
from cinderbank.ports.cloud import KeyManagerSecret
from cinderbank.ports.jobs import (
    IMAGE_UNPROVEN,
    BackupTransfer,
    CompareTransfer,
    ExtendedDisk,
    Transfer,
    job_device,
    job_volume,
)
from cinderbank.runs.qcow2_layout import max_qcow2_length_bytes
from tests.fakes.bank import FakeBank, sha512_of
from tests.fakes.cloud import FakeCloud, Image, Volume
from tests.fakes.devices import FakeDevices


@dataclass
class FakeTransfers:
    cloud: FakeCloud
    bank: FakeBank
    seconds: float = 10.0
    attempts: list[int] = field(default_factory=list)
    stalls: bool = False
    devices: FakeDevices | None = None
    used: float = 0.25
    """The share of a volume that is data."""
    in_ceph: list[RbdVolume] = field(default_factory=list)
    """What each job with a Ceph key was told to open."""
    ceph_failure: JobFailed | None = None
    """The result of every such job."""
    _unreadable: tuple[Callable[[Image], bool], JobFailed] | None = None
    _failures: list[JobFailed] = field(default_factory=list)
    _running: tuple[Transfer, datetime] | None = None
    _finds_nothing: bool = False
    """A restore looks for its backup once, when it begins; then its pin keeps what it reads."""
    _ended: TransferFacts = field(default_factory=JobAbsent)

    is_volume_rewritten = False
    """True if no chunk of a volume is as in its last backup."""

    def fail_next(self, reason: str, *, retryable: bool = True, times: int = 1) -> None:
        failure = JobFailed(reason, f"the transfer says {reason}", retryable)
        self._failures += [failure] * times

    def fail_with(self, of: Callable[[Image], bool], failure: JobFailed) -> None:
        """The result of every backup transfer of such an image."""
        self._unreadable = (of, failure)

    def restart(self) -> None:
        """Simulate a killed operator: its jobs and their results are lost. Kubernetes Jobs, which have the devices, stay."""
        if self.devices:
            return
        if self._running is not None and self.cloud.clock.now() >= self._running[1]:
            self.observe()
        self._interrupt()
        self._ended = JobAbsent()

    def observe(self) -> TransferFacts:
        if self._running is None:
            return self._ended
        transfer, ends_at = self._running
        if self.devices and self.devices.attach_problem and job_device(transfer):
            return JobRunning(None, waiting=self.devices.attach_problem)
        if self.cloud.clock.now() < ends_at - timedelta(seconds=self.seconds) and self._attach_seconds(transfer):
            return JobRunning(None, waiting="its Pod is ContainerCreating", is_starting=True)
        progress = TransferProgress(transfer.size_bytes, transfer.size_bytes // 2)
        if self.cloud.clock.now() < ends_at or self.stalls:
            return JobRunning(progress, moved_at=self.cloud.after(0) if not self.stalls else ends_at)
        self._ended = self._finish(transfer)
        self._interrupt()
        return self._ended

    def start(self, transfer: Transfer) -> None:
        with self.cloud.faults.effect("transfer.start"):
            if self._running is not None:
                raise Conflict("one runs already")
            if not isinstance(transfer, CompareTransfer):
                assert transfer.attempt not in self.attempts, "an attempt number was used twice"
                self.attempts.append(transfer.attempt)
            if self.devices and (device := job_device(transfer)):
                self.devices.attach(device.volume_id)
            if isinstance(image := job_volume(transfer), RbdVolume):
                self.in_ceph.append(image)
            self._running = (transfer, self.cloud.after(self._attach_seconds(transfer) + self.seconds))
            session = self.bank.sessions.get(transfer.backup_id)
            self._finds_nothing = session is None or session.has_tombstone
            self._ended = JobAbsent()

    def forget(self) -> None:
        with self.cloud.faults.effect("transfer.cancel"):
            self._interrupt()
            self._ended = JobAbsent()

    def _attach_seconds(self, transfer: Transfer) -> float:
        return self.devices.attach_seconds if self.devices and job_device(transfer) else 0.0

    def _interrupt(self) -> None:
        if self.devices:
            self.devices.detach()
        self._running = None

    def _finish(self, transfer: Transfer) -> TransferFacts:
        if self._failures:
            return self._failures.pop(0)
        progress = TransferProgress(transfer.size_bytes, transfer.size_bytes)
        if device := job_device(transfer):
            assert self.cloud.volumes[device.volume_id].status == "in-use"
            return self._on_volume(transfer, self.cloud.volumes[device.volume_id], progress)
        if isinstance(target := job_volume(transfer), RbdVolume):
            return self.ceph_failure or self._in_ceph(transfer, target, progress)
        if isinstance(transfer, BackupTransfer):
            return self._banked(transfer, progress)
        if isinstance(transfer, CompareTransfer):
            return self._compared(transfer, progress)
        self.cloud.settle()
        image = self.cloud.images.get(str(transfer.target))
        session = self.bank.sessions.get(transfer.backup_id)
        if session is None or self._finds_nothing:
            return JobFailed("BackupNotFound", "the backup was deleted", False)
        if image is None:
            return JobFailed("ImageGone", "no image", True)
        if image.status == "queued":
            if image.disk_format in self.cloud.refused_contents:
                return JobFailed("ImageContentRefused", "Glance says 415", False)
            if self.cloud.image_cap_bytes is not None and session.size_bytes > self.cloud.image_cap_bytes:
                return JobFailed("ImageTooLarge", "Glance says 413; raise image_size_cap", False)
            image.content, image.full_size_bytes = session.content, session.size_bytes
            data = session.size_bytes if session.data_bytes is None else session.data_bytes
            image.length_bytes = max_qcow2_length_bytes(session.size_bytes, data)
            image.status = "active"
        if image.content != session.content:
            return JobFailed("ImageDiffers", "image and backup differ", True)
        return TransferSucceeded(progress, sha512_of(session.content))

    def _in_ceph(self, transfer: Transfer, image: RbdVolume, progress: TransferProgress) -> TransferFacts:
        assert image.clusters
        volume, snapshot = self.cloud.volumes.get(image.volume_id), self.cloud.snapshots.get(image.snapshot_id or "")
        if volume is None or (isinstance(transfer, BackupTransfer) and snapshot is None):
            return JobFailed(CEPH_UNUSABLE, "no pool has the image or its snapshot", False)
        if snapshot is not None:
            volume = replace(volume, content=snapshot.content, size_gib=snapshot.size_gib)
            data_bytes = int(image.size_bytes * self.used)
            read_bytes = image.size_bytes if image.reads_everything else data_bytes
            progress = replace(progress, bytes_read=read_bytes, bytes_stored=data_bytes // 2)
        return self._on_volume(transfer, volume, progress)

    def _on_volume(self, transfer: Transfer, volume: Volume, progress: TransferProgress) -> TransferFacts:
        session = self.bank.sessions[transfer.backup_id]
        if isinstance(transfer, CompareTransfer):
            different = None if volume.content == session.content else LostRanges(1, 512, ((1024, 1535),))
            return TransferSucceeded(progress, sha512_of(session.content), compared=True, different=different)
        if isinstance(transfer, BackupTransfer):
            session.manifest, session.content, session.size_bytes = True, volume.content, self.cloud.disk_bytes(volume)
            session.source, session.snapshot_at = transfer.source, transfer.snapshot_at
        else:
            assert session.size_bytes <= self.cloud.disk_bytes(volume)
            volume.content = session.content
        return TransferSucceeded(progress, sha512_of(session.content))

    def _compared(self, transfer: CompareTransfer, progress: TransferProgress) -> TransferFacts:
        self.cloud.settle()
        image = self.cloud.images.get(str(transfer.target))
        session = self.bank.sessions.get(transfer.backup_id)
        if session is None:
            return JobFailed("BackupNotFound", "the backup was deleted", False)
        if image is None or image.status != "active":
            return JobFailed("SourceNotFound", "the image is gone", False)
        if self._unreadable is not None and self._unreadable[0](image):
            return self._unreadable[1]
        if image.full_size_bytes != transfer.volume_bytes:
            return JobFailed("ImageSizeMismatch", "a disk of another size is inside", False)
        found = sha512_of(session.content)
        if image.content == session.content:
            return TransferSucceeded(progress, found, compared=True)
        different = LostRanges(1, 512, ((1024, 1535),))
        return TransferSucceeded(progress, found, compared=True, different=different)

    def _banked(self, transfer: BackupTransfer, progress: TransferProgress) -> TransferFacts:
        self.cloud.settle()
        assert isinstance(transfer.image, ImageFacts)
        image = self.cloud.images.get(transfer.image.id)
        session = self.bank.sessions.get(transfer.backup_id)
        if session is None or not session.intent:
            return JobFailed("SessionBroken", "the session is gone", False)
        if image is None or image.status != "active":
            return JobFailed("ImageGone", "the image is gone", True)
        if self._unreadable is not None and self._unreadable[0](image):
            return self._unreadable[1]
        disk = transfer.extended or ExtendedDisk(transfer.size_bytes)
        if image.full_size_bytes != disk.size_bytes:
            return JobFailed("ImageSizeMismatch", "a disk of another size is inside", False)
        if disk.needs_chunk_of_base and (image.is_inner_disk or self.is_volume_rewritten):
            return JobFailed(IMAGE_UNPROVEN, "no chunk is as in the last backup", False)
        if transfer.source.encryption is not None:
            # As the transfer does it: with the key that the image names.
            found = self.cloud.secrets.get(image.encryption_key_id or "")
            if found is None:
                return JobFailed("EncryptionKeyNotFound", "the key is gone", False)
            session.key = KeyManagerSecret(found.payload, "symmetric", "aes", 256)
        session.transport = image.disk_format.capitalize()
        session.tags = dict(transfer.tags)
        session.data_bytes = int(transfer.size_bytes * self.used)
        session.manifest, session.content = True, image.content
        session.size_bytes = transfer.size_bytes
        session.source, session.snapshot_at = transfer.source, transfer.snapshot_at
        session.attempts.append(transfer.attempt)
        return TransferSucceeded(progress, sha512_of(image.content))
