"""Makes sure that Pods can use a restored PVC, and warns in the plan of what will not work.

| a Pod needs | the restore |
|---|---|
| a node in the volume's zone | takes a zone with nodes, unless the user has named one |
| a type with multiattach, if several nodes use the PVC | warns |
| the driver's Secrets and mount options | takes those of the replaced volume, else of the StorageClass |
| a file system that fills the volume | asks the driver to grow it at the first mount |
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from cinderbank.errors import Forbidden
from cinderbank.facts import GIB, VolumeFacts, VolumeTypeFacts, Warned
from cinderbank.restore.placement import Placement, Why
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import ClaimedVolume, NewPersistentVolume, ReclaimPolicy, VolumeMode
from cinderbank.runs.pvc.metadata import ClaimMetadata
from cinderbank.runs.pvc.storage_class import DriverOptions, filled_in
from cinderbank.runs.state import known
from cinderbank.runs.steps import TickContext

SHARED_MODES = ("ReadWriteMany", "ReadOnlyMany")
_CHOSEN = (Why.REQUESTED, Why.MAPPED)


def with_class(seen: RestoreObserved, context: TickContext, name: str) -> RestoreObserved:
    """Add the StorageClass to the observation, or record that the operator lacks permission to read it."""
    try:
        cluster = replace(seen.around, storage_class=context.claims.find_class(name) if name else None)
    except Forbidden:
        cluster = replace(seen.around, is_class_hidden=True)
    return replace(seen, around=cluster)


def with_nodes(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Add the zones that have nodes, and the zone of the PVC's selected node, unless zones do not matter."""
    pvcs, zones = context.claims, seen.offered and seen.offered.availability_zones
    if not zones or not pvcs.zones_matter():
        return seen
    with_node = frozenset(filter(pvcs.has_nodes_in, zones))
    node = seen.claim.selected_node if seen.claim and not seen.claim.volume_name else ""
    chosen = next((zone for zone in sorted(with_node) if node and pvcs.is_node_in(node, zone)), "")
    return replace(seen, around=replace(seen.around, node_zones=with_node, selected_zone=chosen))


def for_claim(o: RestoreObserved, placement: Placement, claim: ClaimedVolume) -> Placement:
    """Adapt the placement to the cluster, and add warnings about what will not work for the PVC."""
    placement = for_cluster(o, placement)
    found = (*_sharing(o, placement, claim), *_secrets(o, claim))
    return replace(placement, warnings=(*placement.warnings, *found))


def for_cluster(o: RestoreObserved, placement: Placement) -> Placement:
    return _in_zone_of_nodes(o, _with_type_of_class(o, placement))


def _type_named(o: RestoreObserved, name: str | None) -> VolumeTypeFacts | None:
    return next((each for each in (o.offered.volume_types if o.offered else ()) if name in (each.name, each.id)), None)


def _instead(placement: Placement, reason: str, message: str) -> tuple[Warned, ...]:
    return (*(each for each in placement.warnings if each.reason != reason), Warned(reason, message))


def _with_type_of_class(o: RestoreObserved, placement: Placement) -> Placement:
    pvc_class = o.around.storage_class
    if placement.volume_type_why is not Why.DEFAULT or not pvc_class or not _type_named(o, pvc_class.volume_type):
        return placement
    placement = replace(placement, volume_type=pvc_class.volume_type, volume_type_why=Why.CLAIM)
    if o.found is None or not o.found.volume_type:
        return placement
    message = (
        f'this site does not have the volume type "{o.found.volume_type[:255]}" of the backed-up volume, so'
        f' "{pvc_class.volume_type}" of StorageClass {pvc_class.name} is used'
    )
    return replace(placement, warnings=_instead(placement, "VolumeTypeSubstituted", message))


def _in_zone_of_nodes(o: RestoreObserved, placement: Placement) -> Placement:
    """Move the placement to a zone with nodes. Only warn if the user chose the zone, or if no zone is usable."""
    cluster, zone = o.around, placement.availability_zone
    if cluster.node_zones is None:
        return placement
    type_ = _type_named(o, placement.volume_type)
    usable = sorted(cluster.node_zones.intersection((type_ and type_.availability_zones) or cluster.node_zones))
    if placement.availability_zone_why in _CHOSEN or not usable:
        if zone in cluster.node_zones:
            return placement
        message = (
            f"no node is in {f'the availability zone {zone!r}' if zone else 'a zone that the volume can have'}, so a"
            " Pod can use it only if the cloud attaches across zones, or a node is added there. Zones with nodes:"
            f" {', '.join(sorted(cluster.node_zones)) or 'none'}"
        )
        return replace(placement, warnings=(*placement.warnings, Warned("ZoneWithoutNodes", message)))
    class_zones = cluster.storage_class.zones if cluster.storage_class else ()
    # A Pod that is scheduled already, or has other volumes, cannot move to another zone.
    preferred = (cluster.selected_zone, o.old_volume and o.old_volume.zone, zone, *class_zones, *usable)
    best = next(each for each in preferred if each and each in usable)
    if best == zone:
        return placement
    placement = replace(placement, availability_zone=best, availability_zone_why=Why.CLAIM)
    old = o.found.availability_zone if o.found else ""
    if not old or old in usable:
        return placement
    message = (
        f'no node can use a volume in the availability zone "{old[:255]}" of the backed-up volume, so "{best}" is used.'
        " To choose another, set spec.target.availabilityZone or spec.mappings.availabilityZone"
    )
    return replace(placement, warnings=_instead(placement, "AvailabilityZoneSubstituted", message))


def _sharing(o: RestoreObserved, placement: Placement, pvc: ClaimedVolume) -> Iterator[Warned]:
    shared = [mode for mode in pvc.access_modes if mode in SHARED_MODES]
    if not shared:
        return
    volume_type = _type_named(o, placement.volume_type)
    if "ReadWriteMany" in shared and pvc.volume_mode is VolumeMode.FILESYSTEM:
        problem = "a file system is corrupted if two nodes write to it. Use ReadWriteOnce, or the volumeMode Block"
    elif volume_type is None or not volume_type.multiattach:
        capable = [each.name for each in (o.offered.volume_types if o.offered else ()) if each.multiattach]
        what = f'volume type "{volume_type.name}"' if volume_type else "the cloud's default volume type"
        has = "does not have" if volume_type and volume_type.multiattach is False else "is not known to have"
        problem = (
            f"{what} {has} multiattach, without which only one node can attach it. Types that have it:"
            f" {', '.join(capable[:10]) or 'none is known'}; set spec.target.volumeType"
        )
    else:
        return
    yield Warned("AccessModeUnsupported", f'PVC "{pvc.name}" has the access mode {shared[0]}, but {problem}')


def _secrets(o: RestoreObserved, pvc: ClaimedVolume) -> Iterator[Warned]:
    cluster, effect = o.around, "so the PersistentVolume gets none of its Secrets and mount options"
    if o.old_volume is not None or not pvc.storage_class:
        return
    what = f"StorageClass {pvc.storage_class}"
    if cluster.is_class_hidden:
        message = (
            f"the operator lacks permission to read {what}, {effect}; upgrade with the chart's value"
            " persistentVolumes=true, or without Helm apply deploy/persistent-volumes.yaml of this release"
        )
        yield Warned("StorageClassNotUsed", message)
    elif cluster.storage_class is None:
        message = (
            f"this cluster has no {what} of the Cinder CSI driver, {effect}, and the PVC cannot be expanded. Create it,"
            " or name another in spec.mappings.storageClass (--map-class)"
        )
        yield Warned("StorageClassNotUsed", message)
    elif lost := sorted(cluster.storage_class.options.secrets.keys() - _options(o, pvc).secrets.keys()):
        message = f"{what} gives no valid name for the Secret of {', '.join(lost)}; the PVC may lack an annotation"
        yield Warned("StorageClassNotUsed", message)


def _options(o: RestoreObserved, pvc: ClaimedVolume) -> DriverOptions:
    if o.old_volume is not None and o.old_volume.storage_class == pvc.storage_class:
        return o.old_volume.options
    if o.around.storage_class is None:
        return DriverOptions()
    annotations = (o.claim or pvc.metadata or ClaimMetadata()).annotations
    options = o.around.storage_class.options
    return filled_in(options, pvc.persistent_volume, o.identity.namespace, pvc.name, annotations)


def _reclaim_policy(requested: ReclaimPolicy, o: RestoreObserved) -> ReclaimPolicy:
    if requested is not ReclaimPolicy.INHERIT:
        return requested
    if o.old_volume is not None:
        return o.old_volume.own_policy
    return ReclaimPolicy.DELETE if o.around.storage_class and o.around.storage_class.deletes else ReclaimPolicy.RETAIN


def new_persistent_volume(o: RestoreObserved, claim: ClaimedVolume, volume: VolumeFacts) -> NewPersistentVolume:
    old_bytes, source = o.memory.size_bytes, o.memory.resolved
    return NewPersistentVolume(
        claim,
        volume.id,
        volume.size_gib,
        _reclaim_policy(known(o.request.claim).reclaim_policy, o),
        o.identity.uid,
        volume.availability_zone if o.has_nodes_in_zone else "",
        _options(o, claim),
        grows=claim.volume_mode is VolumeMode.FILESYSTEM and bool(old_bytes and volume.size_gib * GIB > old_bytes),
        backup=f"{source.site} {source.backup_id} {source.snapshot_at.isoformat(timespec='seconds')}" if source else "",
    )
