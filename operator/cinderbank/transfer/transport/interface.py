"""The interface between a job and a transport. The operator's side is in runs/transport/interface.py."""

from collections.abc import Callable
from typing import ClassVar, Protocol

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.metadata.keyring import BackupKeys
from cinderbank.facts import LostRanges
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.jobs import CompareTransfer, RestoreTransfer
from cinderbank.transfer.pipeline import BackupAttempt, TransferLimits
from cinderbank.transfer.progress import ProgressMeter

BeginAttempt = Callable[
    [BackupDescription, tuple[str, str | None, str | None], Geometry, TransferLimits | None], BackupAttempt
]
"""Takes `about`, `image` and `geometry` of a `BackupAttempt`, and the transport's default limits."""


class JobTransport(Protocol):
    """A job's access to the data of one volume. Each transfer opens the volume and closes it again."""

    escrows_key: ClassVar[bool]
    """True if an encrypted volume is read as ciphertext, so that its backup needs the key."""

    def is_rounded_size(self, disk_bytes: int) -> bool:
        """Return True if the back end may have rounded Cinder's size to `disk_bytes`. Then all of it is backed up."""

    def back_up(
        self, backup: BackupDescription, geometry: Geometry, keys: BackupKeys | None, begin: BeginAttempt
    ) -> Manifest:
        """Begin an attempt, store all chunks, and finish it."""

    def restore(self, transfer: RestoreTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        """Write the backup, and return the ranges that were lost and replaced by zeros. Idempotent."""

    def compare(self, transfer: CompareTransfer, reader: BackupReader, meter: ProgressMeter) -> LostRanges | None:
        """Return the ranges that differ from the backup."""
