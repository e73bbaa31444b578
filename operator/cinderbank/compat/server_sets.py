"""Released functions that list the backups of servers."""

from __future__ import annotations

from cinderbank.bank.bank import StoredBank
from cinderbank.client.catalog import from_bank, from_cluster
from cinderbank.client.cluster import Cluster
from cinderbank.client.restore.servers import MAX_SERVER_MANIFESTS, ServerMember, members_of


def members_in_cluster(cluster: Cluster, bank: str) -> list[ServerMember]:
    """Reads the RecoveryPoints of a BackupBank, and the VolumeBackups that do not have one yet."""
    return members_of(from_cluster.list_in_cluster(cluster, bank))


def members_in_bank(bank: StoredBank) -> list[ServerMember]:
    """Reads the manifests of the newest MAX_SERVER_MANIFESTS backups. Unreadable ones are left out."""
    return members_of(from_bank.list_in_bank(bank, MAX_SERVER_MANIFESTS))
