"""Asks the operator to extend the volume that a VolumeRestore has reserved for a PVC."""

from cinderbank.api.view import VolumeRestore
from cinderbank.client.cluster import Cluster, title
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.restore.pvc.extension import NOT_EXTENDED
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.text.time_format import format_time


def request_extension(cluster: Cluster, raw: Raw, size_gib: int) -> Raw:
    """Set spec.extendToGiB, and return the changed restore. Idempotent. Raises InvalidSpec unless it reserves a volume."""
    target = VolumeRestore(raw).spec.target.persistent_volume_claim if raw["kind"] == VOLUME_RESTORE else None
    if target is None or target.mode is not PvcMode.RESERVE:
        raise InvalidSpec(f"{title(raw)} reserves no volume for a PVC; name a restore with the mode Reserve")
    if VolumeRestore(raw).status.outcome is not None:
        raise InvalidSpec(f"{title(raw)} has ended. To enlarge a PVC that is bound, raise its request")
    change = {"metadata": {"uid": raw["metadata"]["uid"]}, "spec": {"extendToGiB": size_gib}}
    changed = cluster.api.merge_patch(cluster.path(raw), change)
    if VolumeRestore(changed).spec.extend_to_gib != size_gib:
        raise InvalidSpec("the CRDs of this cluster lack spec.extendToGiB; upgrade them and the operator")
    return changed


def capacity_gib(raw: Raw) -> int:
    """Return the size of the largest PVC that can bind to the reserved volume now."""
    state = VolumeRestore(raw).status.rollback
    return (state.capacity_gib or 0) if state else 0


def cannot_extend(raw: Raw, before: Raw) -> bool:
    """Return True if the restore has ended, or an extension has failed since it was as in `before`. The cause of an
    earlier failure may be corrected by now."""
    restore = VolumeRestore(raw)
    is_current = restore.status.observed_generation == restore.metadata.generation
    has_tried = restore.status.next_try_at != VolumeRestore(before).status.next_try_at
    has_failed = is_current and has_tried and restore.condition("Ready").reason == NOT_EXTENDED
    return restore.status.outcome is not None or has_failed


def describe_delay(raw: Raw) -> str:
    """Return until when and why the operator backs off; empty if it does not."""
    restore = VolumeRestore(raw)
    if restore.status.next_try_at is None:
        return ""
    return (
        f"The operator tries again at {format_time(restore.status.next_try_at)}: {restore.condition('Ready').message}"
    )
