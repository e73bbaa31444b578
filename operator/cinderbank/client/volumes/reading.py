"""Reads what the list of volumes needs, with one request for each kind, whatever the number of objects."""

import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from cinderbank.client.cluster import Cluster
from cinderbank.client.diagnostics.operator_status import list_operators
from cinderbank.client.volumes.objects import CachedObject, to_cached_object
from cinderbank.client.volumes.overview import Overview, build_overview
from cinderbank.client.volumes.pvcs import Surroundings
from cinderbank.errors import Forbidden, SourceGone
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import (
    BACKUP_BANK,
    CLUSTER_BACKUP_BANK,
    RECOVERY_POINT,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    Raw,
)
from cinderbank.kube.paths import kind_path, persistent_volume_path, pvcs_path

_REQUIRED_KINDS = (BACKUP_BANK, VOLUME_BACKUP_POLICY, VOLUME_BACKUP, RECOVERY_POINT)
"""The banks come first: a catalog that is synced meanwhile must not make a backup look lost."""


def read_overview(
    cluster: Cluster, *, everywhere: bool, projects: Mapping[str, Sequence[VolumeFacts]] | None = None
) -> Overview:
    """Return the volumes of the namespace, or of all. Raises InvalidSpec (not installed), and what KubeApi raises."""
    namespace = None if everywhere else cluster.namespace
    items: list[CachedObject] = []
    try:
        for kind in _REQUIRED_KINDS:
            items += map(to_cached_object, cluster.api.list_at_once(kind_path(kind, namespace)))
    except SourceGone:
        cluster.require_installed()
        raise
    restores = _list_if_allowed(cluster, kind_path(VOLUME_RESTORE, namespace))
    parents = _list_if_allowed(cluster, kind_path(CLUSTER_BACKUP_BANK, None))
    items += map(to_cached_object, (*(restores or ()), *(parents or ())))
    surroundings = replace(read_surroundings(cluster, everywhere=everywhere), projects=projects or {})
    overview = build_overview(items, time.time(), surroundings)
    return replace(overview, knows_drills=restores is not None)


def read_surroundings(cluster: Cluster, *, everywhere: bool) -> Surroundings:
    """Read the PVCs, their PersistentVolumes and the operator's Deployments, as far as the user may."""
    namespace = None if everywhere else cluster.namespace
    operators: list[Raw] = []
    with suppress(Forbidden, SourceGone):
        operators = list_operators(cluster)
    pvcs = _list_if_allowed(cluster, pvcs_path(namespace))
    # After the PVCs, so that none of a bound PVC is missing.
    persistent_volumes = _list_if_allowed(cluster, persistent_volume_path())
    return Surroundings(namespace=namespace, pvcs=pvcs, persistent_volumes=persistent_volumes, operators=operators)


def _list_if_allowed(cluster: Cluster, path: str) -> list[Raw] | None:
    try:
        return cluster.api.list_at_once(path)
    except Forbidden, SourceGone:
        return None
