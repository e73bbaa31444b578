"""What a plan needs from a bank and a cloud. cli/backends/ implements it."""

from collections.abc import Mapping
from typing import Protocol

from cinderbank.client.catalog.source import BackupSource
from cinderbank.client.cluster import Cluster
from cinderbank.client.dry_runs import RestoreCheck
from cinderbank.kube.objects import Raw


class PlanningBackend(Protocol):
    """Every member may raise CinderbankError."""

    @property
    def bank_name(self) -> str:
        """The name for the bankRef of a spec."""

    @property
    def credentials(self) -> Raw:
        """The cloudCredentialsRef of a spec."""

    @property
    def namespace(self) -> str:
        """The namespace of a PVC that is named without one."""

    @property
    def source(self) -> BackupSource: ...

    def check(self, specs: Mapping[str, Raw]) -> Mapping[str, RestoreCheck]:
        """See `Checker`."""

    def unfinished(self, spec: Raw) -> Raw | None:
        """Return the interrupted run of an earlier command that a request for this spec would continue."""

    def suggest(self, *words: str) -> str:
        """Return a `cinderbank` command for this bank, cluster and namespace, for use in a message."""


class ClusterBackend(PlanningBackend, Protocol):
    @property
    def cluster(self) -> Cluster: ...

    @property
    def site(self) -> str:
        """The name under which this cluster writes to the bank."""

    def for_bank(self, namespace: str, bank: str | None) -> ClusterBackend:
        """Return the backend for another BackupBank of this cluster; without a name, for the default one."""
