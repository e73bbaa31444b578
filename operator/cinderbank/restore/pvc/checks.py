"""Makes sure that Pods can use a restored PVC, and warns in the plan of what will not work.

| a Pod needs | the restore |
|---|---|
| a node in the volume's zone | takes a zone with nodes, unless the user has named one |
| a type with multiattach, if several nodes use the PVC | warns |
| the driver's Secrets and mount options | takes those of the replaced volume, else of the StorageClass |
| a file system that fills the volume | asks the driver to grow it at the first mount |
"""

from collections.abc import Iterator
from dataclasses import replace

from cinderbank.errors import Forbidden
from cinderbank.facts import RunWarning, VolumeFacts, VolumeTypeFacts
from cinderbank.restore.placement import PlacementReason, VolumePlacement
from cinderbank.restore.steps import RestoreObserved
from cinderbank.runs.pvc.interface import NewPersistentVolume, PvcVolume, ReclaimPolicy, VolumeMode
from cinderbank.runs.pvc.metadata import PvcMetadata
from cinderbank.runs.pvc.storage_class import DriverOptions, expand_secret_templates
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext

SHARED_MODES = ("ReadWriteMany", "ReadOnlyMany")
_CHOSEN_BY_USER = (PlacementReason.REQUESTED, PlacementReason.MAPPED)


def with_storage_class(seen: RestoreObserved, context: ReconcileContext, name: str) -> RestoreObserved:
    """Add the StorageClass. An installation need not have the permission to read it."""
    try:
        cluster = replace(seen.around, storage_class=context.pvcs.find_class(name) if name else None)
    except Forbidden:
        cluster = replace(seen.around, is_class_hidden=True)
    return replace(seen, around=cluster)


def with_node_zones(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the zones that have nodes, and the zone of the PVC's selected node, unless zones do not matter."""
    pvcs, zones = context.pvcs, seen.offered and seen.offered.availability_zones
    if not zones or not pvcs.zones_matter():
        return seen
    with_node = frozenset(filter(pvcs.has_nodes_in, zones))
    node = seen.pvc.selected_node if seen.pvc and not seen.pvc.volume_name else ""
    chosen = next((zone for zone in sorted(with_node) if node and pvcs.is_node_in(node, zone)), "")
    return replace(seen, around=replace(seen.around, node_zones=with_node, selected_zone=chosen))


def placement_for_pvc(o: RestoreObserved, placement: VolumePlacement, pvc: PvcVolume) -> VolumePlacement:
    placement = placement_for_cluster(o, placement)
    found = (*_access_mode_warnings(o, placement, pvc), *_storage_class_warnings(o, pvc))
    return replace(placement, warnings=(*placement.warnings, *found))


def placement_for_cluster(o: RestoreObserved, placement: VolumePlacement) -> VolumePlacement:
    return _with_usable_zone(o, _with_type_of_class(o, placement))


def _find_type(o: RestoreObserved, name: str | None) -> VolumeTypeFacts | None:
    return next((each for each in (o.offered.volume_types if o.offered else ()) if name in (each.name, each.id)), None)


def _replace_warning(placement: VolumePlacement, reason: str, message: str) -> tuple[RunWarning, ...]:
    return (*(each for each in placement.warnings if each.reason != reason), RunWarning(reason, message))


def _with_type_of_class(o: RestoreObserved, placement: VolumePlacement) -> VolumePlacement:
    class_ = o.around.storage_class
    if placement.volume_type_why is not PlacementReason.DEFAULT or not class_ or not _find_type(o, class_.volume_type):
        return placement
    placement = replace(placement, volume_type=class_.volume_type, volume_type_why=PlacementReason.PVC)
    if o.found is None or not o.found.volume_type:
        return placement
    message = (
        f'this site does not have the volume type "{o.found.volume_type[:255]}" of the backed-up volume, so'
        f' "{class_.volume_type}" of StorageClass {class_.name} is used'
    )
    return replace(placement, warnings=_replace_warning(placement, "VolumeTypeSubstituted", message))


def _with_usable_zone(o: RestoreObserved, placement: VolumePlacement) -> VolumePlacement:
    """Move the placement to a zone with nodes. Only warn if the user chose the zone, or if no zone is usable."""
    cluster, zone = o.around, placement.availability_zone
    if cluster.node_zones is None:
        return placement
    type_ = _find_type(o, placement.volume_type)
    usable = sorted(cluster.node_zones.intersection((type_ and type_.availability_zones) or cluster.node_zones))
    if placement.availability_zone_why in _CHOSEN_BY_USER or not usable:
        if zone in cluster.node_zones:
            return placement
        message = (
            f"no node is in {f'the availability zone {zone!r}' if zone else 'a zone that the volume can have'}, so a"
            " Pod can use it only if the cloud attaches across zones, or a node is added there. Zones with nodes:"
            f" {', '.join(sorted(cluster.node_zones)) or 'none'}"
        )
        return replace(placement, warnings=(*placement.warnings, RunWarning("ZoneWithoutNodes", message)))
    class_zones = cluster.storage_class.zones if cluster.storage_class else ()
    # A Pod that is scheduled already, or has other volumes, cannot move to another zone.
    preferred = (cluster.selected_zone, o.old_volume and o.old_volume.zone, zone, *class_zones, *usable)
    best = next(each for each in preferred if each and each in usable)
    if best == zone:
        return placement
    placement = replace(placement, availability_zone=best, availability_zone_why=PlacementReason.PVC)
    old = o.found.availability_zone if o.found else ""
    if not old or old in usable:
        return placement
    message = (
        f'no node can use a volume in the availability zone "{old[:255]}" of the backed-up volume, so "{best}" is used.'
        " To choose another, set spec.target.availabilityZone or spec.mappings.availabilityZone"
    )
    return replace(placement, warnings=_replace_warning(placement, "AvailabilityZoneSubstituted", message))


def _access_mode_warnings(o: RestoreObserved, placement: VolumePlacement, pvc: PvcVolume) -> Iterator[RunWarning]:
    shared = [mode for mode in pvc.access_modes if mode in SHARED_MODES]
    if not shared:
        return
    volume_type = _find_type(o, placement.volume_type)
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
    yield RunWarning("AccessModeUnsupported", f'PVC "{pvc.name}" has the access mode {shared[0]}, but {problem}')


def _storage_class_warnings(o: RestoreObserved, pvc: PvcVolume) -> Iterator[RunWarning]:
    cluster, effect = o.around, "so the PersistentVolume gets none of its Secrets and mount options"
    if o.old_volume is not None or not pvc.storage_class:
        return
    what = f"StorageClass {pvc.storage_class}"
    if cluster.is_class_hidden:
        message = (
            f"the operator lacks permission to read {what}, {effect}; upgrade with the chart's value"
            " persistentVolumes=true, or without Helm apply deploy/persistent-volumes.yaml of this release"
        )
        yield RunWarning("StorageClassNotUsed", message)
    elif cluster.storage_class is None:
        message = (
            f"this cluster has no {what} of the Cinder CSI driver, {effect}, and the PVC cannot be expanded. Create it,"
            " or name another in spec.mappings.storageClass (--map-class)"
        )
        yield RunWarning("StorageClassNotUsed", message)
    elif lost := sorted(cluster.storage_class.options.secrets.keys() - _driver_options(o, pvc).secrets.keys()):
        message = f"{what} gives no valid name for the Secret of {', '.join(lost)}; the PVC may lack an annotation"
        yield RunWarning("StorageClassNotUsed", message)


def _driver_options(o: RestoreObserved, pvc: PvcVolume) -> DriverOptions:
    if o.old_volume is not None and o.old_volume.storage_class == pvc.storage_class:
        return o.old_volume.options
    if o.around.storage_class is None:
        return DriverOptions()
    annotations = (o.pvc or pvc.metadata or PvcMetadata()).annotations
    options = o.around.storage_class.options
    return expand_secret_templates(options, pvc.persistent_volume, o.identity.namespace, pvc.name, annotations)


def _reclaim_policy(o: RestoreObserved, wanted: PvcVolume) -> ReclaimPolicy:
    if wanted.reclaim_policy in (ReclaimPolicy.DELETE, ReclaimPolicy.RETAIN):
        return wanted.reclaim_policy
    requested = required(o.request.pvc).reclaim_policy
    if requested is not ReclaimPolicy.INHERIT:
        return requested
    if o.old_volume is not None:
        return o.old_volume.own_policy
    return ReclaimPolicy.DELETE if o.around.storage_class and o.around.storage_class.deletes else ReclaimPolicy.RETAIN


def _may_grow(pvc: PvcVolume) -> bool:
    """Even a volume of the backup's size may have a smaller file system, if no Pod has mounted it since it was enlarged.
    The driver leaves one that fits as it is, as after its own snapshots. It refuses to mount ext2 with that request."""
    return pvc.volume_mode is VolumeMode.FILESYSTEM and pvc.fs_type != "ext2"


def new_persistent_volume(o: RestoreObserved, pvc: PvcVolume, volume: VolumeFacts) -> NewPersistentVolume:
    source = o.state.resolved
    return NewPersistentVolume(
        pvc=pvc,
        volume_id=volume.id,
        size_gib=volume.size_gib,
        reclaim_policy=_reclaim_policy(o, pvc),
        restore_uid=o.identity.uid,
        zone=volume.availability_zone if o.has_nodes_in_zone else "",
        options=_driver_options(o, pvc),
        grows=_may_grow(pvc),
        backup=f"{source.site} {source.backup_id} {source.snapshot_at.isoformat(timespec='seconds')}" if source else "",
    )
