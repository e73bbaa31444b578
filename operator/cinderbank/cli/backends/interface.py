"""The interface through which `backup`, `restore`, `wait` and `cancel` use the operator or this process."""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol

from cinderbank.client.advice import ObjectProblem
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.volume_target import VolumePlan
from cinderbank.facts import VolumeFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw

Finish = Callable[[Sequence[Raw]], int]
"""A callback that gets the objects when the command stops waiting for them, and returns an exit code."""


class RunOrder(NamedTuple):
    asked: Raw
    """The spec that the user requested. It may have a selector where `body` names the backup by its ID."""
    body: Raw


class ProjectVolumes(NamedTuple):
    location: str
    """A description of the cloud, project and region, for display."""
    volumes: Sequence[VolumeFacts]


class Backend(PlanningBackend, Protocol):
    """One bank and one cloud, for one command. Every member may raise CinderbankError."""

    @property
    def is_local(self) -> bool:
        """True if the command does the work itself."""

    def cloud(self) -> JobCloud: ...

    def project(self) -> ProjectVolumes:
        """List the project's volumes with a request from this machine. Does not create the bank."""

    def missing_pvcs(self, names: Sequence[str]) -> list[str]:
        """Return the names of the PVCs among `names` that are known not to exist."""

    def policies_of(self, volumes: Sequence[VolumeFacts]) -> dict[str, list[str]]:
        """Return the names of the policies that select each volume, by volume ID."""

    def require_writable(self, spec: Raw) -> None:
        """Raise InvalidSpec if the bank of this backup is known to accept no backups. Changes nothing."""

    def prepare(self, kind: str) -> None:
        """Prepare to start runs of this kind. Call it before `unfinished` and `start`, and never in a dry run."""

    def start(self, orders: Sequence[RunOrder], finish: Finish | None = None) -> int:
        """Start the runs, print them, and return the exit code. With `finish`, always wait for them."""

    def start_backups(self, orders: Sequence[RunOrder], skipped: Mapping[str, ObjectProblem]) -> int:
        """Like `start`, and report `skipped` with the results. The exit code is only that of the orders."""

    def has_interrupted_runs(self) -> bool:
        """Return True if an earlier command has left work that only another command can finish."""

    def restore(self, plan: VolumePlan, finish: Finish | None) -> int:
        """Start the restores of a plan in the same way as `start`."""

    def restores(self) -> list[Raw]:
        """Return the VolumeRestores into this cloud that the namespace, or this machine, still has."""

    def run_restores(self, restores: Sequence[Raw]) -> list[Raw]:
        """Create the restores that have no name yet, and wait for all while they can go on. Return their last state.
        A repeated command finds them until `release_restores`. Ctrl-C raises KeyboardInterrupt."""

    def release_restores(self, restores: Sequence[Raw]) -> None:
        """Record that no command has to continue with these ended restores. Their volumes stay."""

    def wait(self, names: Sequence[str]) -> int:
        """Show the progress of the named runs until they have ended, and return the exit code."""

    def cancel(self, names: Sequence[str]) -> int:
        """Cancel the named runs, and return the exit code."""
