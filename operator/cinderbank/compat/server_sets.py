"""Released functions that list the backups of servers."""

from __future__ import annotations

from cinderbank.bank.bank import StoredBank
from cinderbank.client.catalog import from_bank, from_cluster
from cinderbank.client.cluster import Cluster
from cinderbank.client.restore.servers import MOST_MANIFESTS, Member, members_of


def members_in_cluster(cluster: Cluster, bank: str) -> list[Member]:
    """Reads the RecoveryPoints of a BackupBank, and the VolumeBackups that do not have one yet."""
    return members_of(from_cluster.in_cluster(cluster, bank))


def members_in_bank(bank: StoredBank) -> list[Member]:
    """Reads the manifests of the newest MOST_MANIFESTS backups. Unreadable ones are left out."""
    return members_of(from_bank.in_bank(bank, MOST_MANIFESTS))
