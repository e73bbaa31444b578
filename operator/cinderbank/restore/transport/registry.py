"""The transports of a restore or a drill, in the order in which Auto prefers them."""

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
        """Return this transport's choice, or None to try the next one. Raise if it is required and cannot be used."""

    def open_volume(self, o: RestoreObserved, volume: VolumeFacts, wanted: CreateVolume) -> Step | None:
        """Return the next step to write or compare the volume. None once it is finished, but never for a drill."""


TRANSPORTS: tuple[RestoreTransport, ...] = (ceph, device, glance)


def choose_transport(o: RestoreObserved, found: BackupDescription, gib: int) -> TransportChoice:
    return next(choice for each in TRANSPORTS if (choice := each.choose(o, found, gib)))
