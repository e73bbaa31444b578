"""The transports of a restore or a drill, in the order in which Auto prefers them."""

from __future__ import annotations

from typing import Protocol

from cinderbank.facts import VolumeFacts
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.steps import CreateVolume, RestoreObserved
from cinderbank.restore.transport import ceph, device, glance
from cinderbank.runs.state import TransportChoice
from cinderbank.runs.steps import Step
from cinderbank.runs.transport.interface import RunTransport


class RestoreTransport(RunTransport[RestoreObserved], Protocol):
    def choose(self, o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice | None:
        """None leaves the restore to the next transport. Raises if this one is required and cannot be used."""

    def open_volume(self, o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
        """Lets a job write or compare the new volume. None once it has its data and its name; never for a drill."""


TRANSPORTS: tuple[RestoreTransport, ...] = (ceph, device, glance)


def choose_transport(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice:
    """The transport for restoring the backup `found` into a volume of `gib` GiB."""
    return next(choice for each in TRANSPORTS if (choice := each.choose(o, found, gib)))
