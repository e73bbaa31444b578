"""What `backup`, `restore`, `wait` and `cancel` need from the one who does the work.

in_cluster.py asks the operator; local.py does the work in this process. select.py chooses between them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple, Protocol

from cinderbank.bank.catalog.selector import Point
from cinderbank.client.catalog.from_bank import BackupRow
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.facts import VolumeFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw

Finish = Callable[[Sequence[Raw]], int]
"""Gets the objects when the command stops waiting for them. Returns an exit code."""


class Order(NamedTuple):
    """A backup or restore to begin."""

    asked: Raw
    """The spec that the user has asked for. It may select a backup that `body` names by its id."""
    body: Raw


class Catalog(NamedTuple):
    """The backups from which the set of a server is chosen."""

    listed: Sequence[BackupRow]
    elsewhere: Sequence[Point] = ()
    """Backups that cannot be restored from this bank, but explain why a set is not the newest."""
    may_lag: bool = False
    """True if the bank may have newer backups."""


class Project(NamedTuple):
    whereabouts: str
    """Cloud, project and region, for people."""
    volumes: Sequence[VolumeFacts]


class Backend(PlanningBackend, Protocol):
    """One bank and one cloud, for one command. Every member may raise CinderbankError."""

    @property
    def is_local(self) -> bool:
        """True if the command does the work itself."""

    @property
    def listing_command(self) -> str:
        """The command with which the user lists the backups."""

    def cloud(self) -> JobCloud:
        """Returns the credentials of the cloud, for requests of the command itself."""

    def project(self) -> Project:
        """Asks the cloud from this machine. Creates no bank."""

    def missing_claims(self, names: Sequence[str]) -> list[str]:
        """Returns those of these claims that are known not to exist."""

    def policies_of(self, volumes: Sequence[VolumeFacts]) -> dict[str, list[str]]:
        """Returns the names of the policies that select each of these volumes, by its id."""

    def server_backups(self, names: Sequence[str]) -> dict[str, Raw]:
        """Returns source, server and set of a VolumeBackup for each volume of these servers."""

    def catalogue(self) -> Catalog: ...

    def require_writable(self, spec: Raw) -> None:
        """Raises InvalidSpec if the bank of this backup is known to accept no backups. Changes nothing."""

    def prepare(self, kind: str) -> None:
        """Gets ready to start runs of this kind. Comes before `unfinished` and `start`, and never in a dry run."""

    def start(self, orders: Sequence[Order], finish: Finish | None = None) -> int:
        """Begins the runs, shows them, and returns the exit code. With `finish` it always waits for them."""

    def restore(self, plan: RestorePlan, finish: Finish | None) -> int:
        """Like `start`, for the restores of a plan."""

    def wait(self, names: Sequence[str]) -> int:
        """Shows the progress of these runs until they have ended. Returns the exit code."""

    def cancel(self, names: Sequence[str]) -> int:
        """Returns the exit code."""
