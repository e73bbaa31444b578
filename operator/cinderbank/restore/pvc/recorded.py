"""Decides when a restore gives back the request and the reclaim policy that its backup records. Pure functions."""

from cinderbank import lineage
from cinderbank.facts import size_gib
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import PvcVolume, ReclaimPolicy, pvc_from_tags, request_bytes
from cinderbank.runs.state import required


def recorded_pvc(o: RestoreObserved) -> PvcVolume | None:
    return None if o.found is None else pvc_from_tags(o.found.tags)


def recorded_request(o: RestoreObserved) -> str:
    """Return the backed-up request, or an empty string if the user or the existing PVC asks for another size.
    Kubernetes cannot lower a request, so a PVC that came back with its volume's whole GiB would refuse its manifest."""
    recorded = recorded_pvc(o)
    if recorded is None:
        return ""
    recorded_bytes = request_bytes(recorded.request)
    if o.request.size_gib not in (None, size_gib(recorded_bytes)):
        return ""
    if o.pvc is None:
        return recorded.request
    # A rollback keeps the request, which its manifest has now. A move brings along what was enlarged at its source.
    is_moved = lineage.MOVED_TO_TAG in required(o.found).tags
    return recorded.request if is_moved and recorded_bytes > o.pvc.requested_bytes else ""


def recorded_policy(o: RestoreObserved) -> ReclaimPolicy | None:
    """Return the reclaim policy for Inherit. None leaves it to the replaced volume or the StorageClass."""
    target = required(o.request.pvc)
    if o.found is None or target.reclaim_policy is not ReclaimPolicy.INHERIT:
        return None
    source = lineage.source_pvc(o.found.tags, o.found.volume_metadata)
    if source is None or source[1] != target.name:
        return None  # a copy: its team could not delete a retained volume
    recorded = recorded_pvc(o)
    policy = recorded.reclaim_policy if recorded else None
    if o.old_volume is None:
        return policy or ReclaimPolicy.RETAIN  # a backup that does not tell may be of a retained volume
    # The replaced volume has the newer setting if it is the backed-up one. Any other, such as the outdated volume of a
    # failback or an empty one that was provisioned too early, may only make the policy safer.
    is_of_other_volume = o.found.volume_id != o.old_volume.volume_handle
    return policy if is_of_other_volume and policy is ReclaimPolicy.RETAIN else None
