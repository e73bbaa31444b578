"""The typed options that the backends read."""

from dataclasses import dataclass
from datetime import datetime

from cinderbank.cli.ceph_options import CephOptions
from cinderbank.cli.option_types import BankNameOptions, CloudOptions, ClusterOptions, ConfirmOptions, OutputOptions
from cinderbank.facts import BackupSelector
from cinderbank.kube.objects import Raw


@dataclass(frozen=True, kw_only=True)
class FollowOptions(ClusterOptions, ConfirmOptions, OutputOptions):
    """Says whether a command starts its runs, and how it follows them."""

    wait: bool = False
    timeout: float | None = None
    """In seconds."""
    allow_incomplete: bool = False


@dataclass(frozen=True, kw_only=True)
class BackendOptions(FollowOptions, BankNameOptions, CloudOptions, CephOptions):
    """A command overrides the properties that its own options affect."""

    credentials: Raw | None = None
    bucket_time: datetime | None = None
    is_local: bool = False
    """Not an option: `choose_backend` sets it if the command works without Kubernetes."""

    @property
    def cluster_bank_of_credentials(self) -> str | None:
        return self.credentials.get("clusterBank") if self.credentials else None

    @property
    def kubernetes_flags(self) -> dict[str, object]:
        """The options that only a cluster can serve, with their values."""
        return {"--credentials": self.credentials, **self.cluster_flags}

    @property
    def selects_pvcs(self) -> bool:
        """True if PVCs are selected by their labels. That also speaks for a cluster."""
        return False

    @property
    def wanted_backups(self) -> BackupSelector:
        return BackupSelector()

    @property
    def is_without_bank(self) -> bool:
        """True if the command takes standby volumes as they are, because the bank may be unreachable."""
        return False

    @property
    def syncs_catalog(self) -> bool:
        return not self.is_without_bank

    @property
    def needs_only_newest(self) -> bool:
        """True if the command is not affected by older backups that the catalog lacks."""
        return False

    @property
    def set_identity(self) -> list[object]:
        """The values by which a repeated local backup finds its sets."""
        return []

    @property
    def covers_project(self) -> bool:
        """True if the command backs up every volume, so that its sets replace unfinished single backups."""
        return False
