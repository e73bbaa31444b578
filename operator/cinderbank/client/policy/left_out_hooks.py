"""Finds the PVCs whose manual backup lacks the hooks of their policy. It does not run them, because they may freeze an
application, or kill its queries, outside the times that the policy's owner has chosen."""

from collections.abc import Collection
from contextlib import suppress

from cinderbank.api.view import AnyKind, VolumeBackupPolicy
from cinderbank.api.volume_backup_policy import VolumePattern
from cinderbank.client.catalog.from_cluster import source_pvc_of
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.lookup import find_pods_using
from cinderbank.errors import Forbidden
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY
from cinderbank.kube.paths import pvc_path
from cinderbank.policy.volume_selection import POLICY_LABEL


def policies_with_hooks(cluster: Cluster, pvcs: Collection[str]) -> dict[str, str]:
    """Return the name of a policy with hooks for each of these PVCs that has one, and that a Pod uses."""
    found: dict[str, str] = {}
    with suppress(Forbidden):  # a backup needs no permission to read policies or PVCs
        for policy in map(VolumeBackupPolicy, cluster.all(VOLUME_BACKUP_POLICY)):
            if policy.spec.template.spec.hooks and not policy.is_deleting:
                found |= dict.fromkeys(_selected_by(cluster, policy).intersection(pvcs), policy.metadata.name)
    return {pvc: name for pvc, name in sorted(found.items()) if _may_be_in_use(cluster, pvc)}


def _selected_by(cluster: Cluster, policy: VolumeBackupPolicy) -> set[str]:
    selector = policy.spec.selector
    if selector and selector.persistent_volume_claims:
        return _with_labels(cluster, selector) - _with_labels(cluster, selector.exclude)
    # Only the operator can resolve the other selectors, and its backups show the result.
    backups = cluster.all(VOLUME_BACKUP, f"{POLICY_LABEL}={policy.metadata.name}")
    return {source_pvc_of(each).removeprefix(f"{cluster.namespace}/") for each in backups}


def _with_labels(cluster: Cluster, pattern: VolumePattern | None) -> set[str]:
    if pattern is None or pattern.persistent_volume_claims is None:
        return set()
    labels = ",".join(f"{key}={value}" for key, value in pattern.persistent_volume_claims.match_labels.items())
    return {AnyKind(each).metadata.name for each in cluster.api.list_all(pvc_path(cluster.namespace), labels)}


def _may_be_in_use(cluster: Cluster, pvc: str) -> bool:
    """A stopped application needs no hooks."""
    try:
        return bool(find_pods_using(cluster, [pvc]))
    except Forbidden:
        return True
