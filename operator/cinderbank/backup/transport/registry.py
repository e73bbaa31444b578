"""The transports of a backup, in the order in which Auto prefers them."""

from typing import Protocol

from cinderbank.backup.steps import BackupObserved
from cinderbank.backup.transport import ceph, device, glance
from cinderbank.runs.state import TransportChoice
from cinderbank.runs.steps import Step
from cinderbank.runs.transport.interface import RunTransport


class BackupTransport(RunTransport[BackupObserved], Protocol):
    def choose(self, o: BackupObserved) -> TransportChoice | None:
        """Choose this transport, or return None to try the next. Raise if it is required but unusable."""

    def check_job(self, o: BackupObserved) -> Step | None:
        """Return the step for a job that cannot open the data, or None to leave the job to `transfer_step`."""


TRANSPORTS: tuple[BackupTransport, ...] = (ceph, device, glance)


def choose_transport(o: BackupObserved) -> TransportChoice:
    return next(choice for each in TRANSPORTS if (choice := each.choose(o)))
