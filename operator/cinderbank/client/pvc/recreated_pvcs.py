"""Decides which volume a recovery gives to a PVC that was deleted, and created again with a new volume.

A restore by name refuses to choose, because the user may want the data that the PVC has lost. The recovery of a whole
site has another task: it gives back what the site had at its end, which is what counted as protected there.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from cinderbank.api.view import AnyKind
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.name_resolution import MAX_COPY_LAG
from cinderbank.bank.catalog.selector import choose
from cinderbank.client.cluster import Cluster
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.plan import PVC_RECREATED
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest
from cinderbank.client.restore.run_messages import as_of_option
from cinderbank.errors import Forbidden
from cinderbank.facts import BackupSelector, RunWarning
from cinderbank.kube.paths import namespace_path
from cinderbank.lineage import NAMESPACE_UID_TAG, PVC_NAME_TAG, PVC_NAMESPACE_TAG


@dataclass(frozen=True, slots=True)
class RecreatedPvc:
    last: Backup
    """The newest backup of the volume that the PVC had last."""
    earlier: Backup
    """The newest backup of the volume that it had before."""

    def warning(self, label: str) -> RunWarning:
        message = (
            f"PVC {label} was created again with a new volume, and gets the data of that. The earlier volume"
            f" {self.earlier.key.volume_id} keeps its backups, and {as_of_option(self.earlier.at)} selects its last one"
        )
        return RunWarning(PVC_RECREATED, message)


def find_recreated_pvc(
    backend: ClusterBackend, pvc: tuple[str, str], catalog: Sequence[Backup], request: ReserveRequest
) -> RecreatedPvc | None:
    """Return None if the name alone decides, or if a person must. `catalog` has the backups of the PVC."""
    if not isinstance(request, AllPvcsRequest) or request.site is None or request.standby == "as-is":
        return None
    tags = {**dict(request.tag), PVC_NAMESPACE_TAG: pvc[0], PVC_NAME_TAG: pvc[1]}
    of_site = [each for each in catalog if each.key.site == request.site]
    rivals = choose(of_site, BackupSelector(tags=tags, as_of=request.as_of)).rivals
    if len(rivals) < 2 or not all(map(_was_bound, rivals)):
        return None
    if len({each.owner for each in rivals}) > 1:
        if not _is_of_later_cluster(rivals, of_site):
            return None  # two clusters may share the site name, and only a person knows which is meant
        if backend.site == request.site:
            return None  # this may be the rebuilt cluster itself, whose applications were started before their data
    if _may_still_exist(backend.cluster, pvc[0], rivals[0].owner):
        return None  # nothing was lost but the PVC's data, so the user may well want the earlier volume
    return RecreatedPvc(last=rivals[0], earlier=rivals[1])


def _was_bound(backup: Backup) -> bool:
    """Return True if a namespace has seen the volume bound to the PVC."""
    return backup.owner.startswith(NAMESPACE_UID_TAG) and PVC_NAME_TAG in backup.tags


def _is_of_later_cluster(rivals: Sequence[Backup], catalog: Sequence[Backup]) -> bool:
    """Return True if the namespace of the newest rival began after the others had ended, as in a cluster that was
    rebuilt under the same site name. The others must have missed a daily run since."""
    last = rivals[0]
    began_at = min(each.at for each in catalog if each.owner == last.owner)
    ended_at = max(each.at for each in rivals if each.owner != last.owner)
    return ended_at < began_at and last.at - ended_at > MAX_COPY_LAG


def _may_still_exist(cluster: Cluster, namespace: str, owner: str) -> bool:
    try:
        uid = AnyKind(cluster.api.get(namespace_path(namespace))).metadata.uid
    except Forbidden:
        return True
    return owner == f"{NAMESPACE_UID_TAG}={uid}"
