"""Decides which volume a recovery gives to a PVC that was deleted, and created again with a new volume.

A restore by name refuses to choose, because the user may want the data that the PVC has lost. The recovery of a whole
site has another task: it gives back what the site had at its end, which is what counted as protected there.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from cinderbank.api.view import AnyKind
from cinderbank.bank.catalog.backup import Backup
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
    if not _had_the_pvc_in_turn(rivals):
        return None
    if _may_still_exist(backend.cluster, pvc[0], rivals[0].owner):
        return None  # nothing was lost but the PVC's data, so the user may well want the earlier volume
    return RecreatedPvc(last=rivals[0], earlier=rivals[1])


def _had_the_pvc_in_turn(rivals: Sequence[Backup]) -> bool:
    """Return True if one namespace has seen each volume bound to the PVC. Two clusters that share a site name, or a
    cluster that was rebuilt with empty volumes, have other namespaces."""
    owners = {each.owner for each in rivals}
    if len(rivals) < 2 or len(owners) > 1:
        return False
    return rivals[0].owner.startswith(NAMESPACE_UID_TAG) and all(PVC_NAME_TAG in each.tags for each in rivals)


def _may_still_exist(cluster: Cluster, namespace: str, owner: str) -> bool:
    try:
        uid = AnyKind(cluster.api.get(namespace_path(namespace))).metadata.uid
    except Forbidden:
        return True
    return owner == f"{NAMESPACE_UID_TAG}={uid}"
