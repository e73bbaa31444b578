"""What the restore planners need from a bank and a cloud. cli/backends/ implements it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from cinderbank.bank.catalog.selector import Point
from cinderbank.client.cluster import Cluster
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw


class PlanningBackend(Protocol):
    """Lists backups and runs dry runs for the planners. Every member may raise CinderbankError."""

    @property
    def bank_name(self) -> str:
        """The name for the bankRef of a spec."""

    @property
    def credentials(self) -> Raw:
        """The cloudCredentialsRef of a spec."""

    @property
    def namespace(self) -> str:
        """The namespace of a PVC that is named without one."""

    def volumes(self, site: str | None) -> list[tuple[str, str]]:
        """Return site and id of each volume of one site that has backups. Without `site` there must be only one."""

    def history(self) -> list[Point]:
        """Return enough backups to determine which volumes have replaced which."""

    def gaps(self) -> list[RunWarning]:
        """Return warnings if the listings may lack backups."""

    def plan(self, specs: Mapping[str, Raw]) -> list[PlannedRestore]:
        """Return a plan for each label and spec of a VolumeRestore. Creates nothing in the cloud."""

    def with_known_backups(self, plans: list[PlannedRestore]) -> list[PlannedRestore]:
        """Add the warnings that follow from what is known of backups outside of the bank."""

    def unfinished(self, spec: Raw) -> Raw | None:
        """Return the interrupted run of an earlier command that a request for this spec would continue."""

    def suggest(self, *words: str) -> str:
        """Return a `cinderbank` command for this bank, cluster and namespace, for use in a message."""


class ClusterBackend(PlanningBackend, Protocol):
    cluster: Cluster

    def with_lost(self, plans: list[PlannedRestore]) -> list[PlannedRestore]: ...

    def for_bank(self, namespace: str, bank: str | None) -> ClusterBackend:
        """Return the backend for another BackupBank of this cluster; without a name, for the default one."""
