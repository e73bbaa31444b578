"""Applies the keep rules of a ClusterBackupBank to the backups that any policy has in its bank. Pure functions.

The default policy leaves a PVC to a team's policy. Without this, the team's shorter retention would replace the cluster's.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from zoneinfo import ZoneInfo

from cinderbank.policy.consistency_groups import Lineages
from cinderbank.policy.retention import RetentionReason, RetentionRules, backups_in_kept_groups, evaluate_retention
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState


@dataclass(frozen=True, slots=True)
class ClusterRules:
    """The retention of the default policy of a ClusterBackupBank."""

    bank: str
    """The name of the ClusterBackupBank, and of its BackupBank in each namespace."""
    rules: RetentionRules
    """`expired` has only the volumes that are gone for the cluster's own expireGoneAfter."""
    zone: ZoneInfo
    includes_replaced: bool = False


def kept_by_clusters(
    clusters: Iterable[ClusterRules], children: Collection[PolicyBackup], lineages: Lineages
) -> dict[str, RetentionReason]:
    """Return the backups that the default policy would keep if it had made them, by name. `lineages` are the lineages as
    the team's policy sees them."""
    kept: dict[str, RetentionReason] = {}
    for cluster in clusters:
        # A backup in another bank must not fill a period of this one.
        in_bank = [each for each in children if each.bank == cluster.bank]
        counted = lineages if cluster.includes_replaced else {each: each for each in lineages}
        # The team's policy decides about adopted backups, and protects its recent unscheduled ones.
        rules = replace(cluster.rules, prunes_adopted=True, has_schedule=False)
        needed = backups_in_kept_groups(rules, in_bank, cluster.zone, counted)
        for verdict in evaluate_retention(rules, in_bank, cluster.zone, needed=needed, lineages=counted):
            if verdict.child.state is PolicyBackupState.GOOD and not verdict.is_due_for_deletion:
                kept[verdict.child.name] = RetentionReason.CLUSTER_RULES
    return kept
