"""Deletes the requested drills that later ones have made needless. Those of policies and manifests are left alone."""

from collections import Counter
from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from cinderbank.api.view import VolumeRestore
from cinderbank.client.cluster import Cluster
from cinderbank.errors import Conflict, Forbidden
from cinderbank.kube.drill_records import DrillResult, drill_result, drilled_pvc, drilled_volume_id, drills_among
from cinderbank.kube.objects import VOLUME_RESTORE
from cinderbank.kube.paths import pvc_path
from cinderbank.policy.volume_selection import REQUESTED_DRILL_LABEL

KEPT_PER_RESULT = 5
"""How many passed drills of a PVC or volume are kept, and how many failed ones."""
KEPT_WITHOUT_PVC = timedelta(days=400)
"""How long the drills of a deleted PVC, or of a volume without one, are kept. This outlasts a yearly audit."""


def needless_drills(requested: Sequence[VolumeRestore], pvcs: Collection[str], now: datetime) -> list[VolumeRestore]:
    """Return those of a namespace's requested drills, given oldest first, that may be deleted. `pvcs` exist now."""
    needless = []
    newer: Counter[tuple[str, DrillResult]] = Counter()
    for drill in reversed(requested):
        if drill.status.completed_at is None or drill.status.different:
            # It still works, or its status is the only record of the bytes that differ.
            continue
        # A PVC gets another volume with each rollback, and stays the same subject.
        subject = f"pvc/{drilled_pvc(drill)}" if drilled_pvc(drill) else drilled_volume_id(drill)
        result = drill_result(drill)
        if result is DrillResult.NOT_TESTED:
            # It proves nothing about a backup, so it only matters until the next attempt has ended.
            is_needless = any(newer[subject, each] for each in DrillResult)
        else:
            # Counted by result, so that passed drills never displace the evidence of damage, or the reverse.
            is_needless = newer[subject, result] >= KEPT_PER_RESULT
        newer[subject, result] += 1
        # PVCs may come and go under new names, and no later drill displaces theirs.
        has_expired = drilled_pvc(drill) not in pvcs and now - drill.status.completed_at > KEPT_WITHOUT_PVC
        if is_needless or has_expired:
            needless.append(drill)
    return needless


def delete_old_drills(cluster: Cluster) -> None:
    """Delete the needless drills of the namespace. Raises what KubeApi raises."""
    requested = drills_among(cluster.all(VOLUME_RESTORE, f"{REQUESTED_DRILL_LABEL}=true"))
    try:
        pvcs = {raw["metadata"]["name"] for raw in cluster.api.list_all(pvc_path(cluster.namespace))}
    except Forbidden:
        # cinderbank's own roles do not show PVCs. None is known to be deleted, so only newer drills displace theirs.
        pvcs = set(filter(None, map(drilled_pvc, requested)))
    for drill in needless_drills(requested, pvcs, datetime.now(UTC)):
        with suppress(Conflict):  # another object has its name by now
            cluster.api.delete(cluster.path(dict(drill.raw)), drill.metadata.uid)
