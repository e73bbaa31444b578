"""Makes sure that Pods can use a restored claim, and warns in the plan of what will not work.

| a Pod needs | the restore |
|---|---|
| a node in the volume's zone | takes a zone with nodes, unless the user has named one |
| a type with multiattach, if several nodes use the claim | warns |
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
    """Adds the StorageClass. An installation need not have the right to read it."""
    try:
        around = replace(seen.around, storage_class=context.claims.find_class(name) if name else None)
    except Forbidden:
        around = replace(seen.around, is_class_hidden=True)
    return replace(seen, around=around)


def with_nodes(seen: RestoreObserved, context: TickContext) -> RestoreObserved:
    """Adds in which of the offered zones the nodes are, unless that does not matter."""
    claims, zones = context.claims, seen.offered and seen.offered.availability_zones
    if not zones or not claims.zones_matter():
        return seen
    with_node = frozenset(filter(claims.has_nodes_in, zones))
    node = seen.claim.selected_node if seen.claim and not seen.claim.volume_name else ""
    chosen = next((zone for zone in sorted(with_node) if node and claims.is_node_in(node, zone)), "")
    return replace(seen, around=replace(seen.around, node_zones=with_node, selected_zone=chosen))


def for_claim(o: RestoreObserved, placement: Placement, claim: ClaimedVolume) -> Placement:
    """The placement that suits the claim, with warnings of what will not work."""
    placement = for_cluster(o, placement)
    found = (*_sharing(o, placement, claim), *_secrets(o, claim))
    return replace(placement, warnings=(*placement.warnings, *found))


def for_cluster(o: RestoreObserved, placement: Placement) -> Placement:
    """The placement that suits the StorageClass and the nodes."""
    return _in_zone_of_nodes(o, _with_type_of_class(o, placement))


def _type_named(o: RestoreObserved, name: str | None) -> VolumeTypeFacts | None:
    return next((each for each in (o.offered.volume_types if o.offered else ()) if name in (each.name, each.id)), None)


def _instead(placement: Placement, reason: str, message: str) -> tuple[Warned, ...]:
    return (*(each for each in placement.warnings if each.reason != reason), Warned(reason, message))


def _with_type_of_class(o: RestoreObserved, placement: Placement) -> Placement:
    of_class = o.around.storage_class
    if placement.volume_type_why is not Why.DEFAULT or not of_class or not _type_named(o, of_class.volume_type):
        return placement
    placement = replace(placement, volume_type=of_class.volume_type, volume_type_why=Why.CLAIM)
    if o.found is None or not o.found.volume_type:
        return placement
    message = (
        f'this site does not have the volume type "{o.found.volume_type[:255]}" of the backed-up volume, so'
        f' "{of_class.volume_type}" of StorageClass {of_class.name} is used'
    )
    return replace(placement, warnings=_instead(placement, "VolumeTypeSubstituted", message))


def _in_zone_of_nodes(o: RestoreObserved, placement: Placement) -> Placement:
    around, zone = o.around, placement.availability_zone
    if around.node_zones is None:
        return placement
    of_type = _type_named(o, placement.volume_type)
    usable = sorted(around.node_zones.intersection((of_type and of_type.availability_zones) or around.node_zones))
    if placement.availability_zone_why in _CHOSEN or not usable:
        if zone in around.node_zones:
            return placement
        message = (
            f"no node is in {f'the availability zone {zone!r}' if zone else 'a zone that the volume can have'}, so a"
            " Pod can use it only if the cloud attaches across zones, or a node is added there. Zones with nodes:"
            f" {', '.join(sorted(around.node_zones)) or 'none'}"
        )
        return replace(placement, warnings=(*placement.warnings, Warned("ZoneWithoutNodes", message)))
    of_class = around.storage_class.zones if around.storage_class else ()
    # A Pod that is scheduled already, or has other volumes, cannot move to another zone.
    liked = (around.selected_zone, o.old_volume and o.old_volume.zone, zone, *of_class, *usable)
    best = next(each for each in liked if each and each in usable)
    if best == zone:
        return placement
    placement = replace(placement, availability_zone=best, availability_zone_why=Why.CLAIM)
    had = o.found.availability_zone if o.found else ""
    if not had or had in usable:
        return placement
    message = (
        f'no node can use a volume in the availability zone "{had[:255]}" of the backed-up volume, so "{best}" is used.'
        " To choose another, set spec.target.availabilityZone or spec.mappings.availabilityZone"
    )
    return replace(placement, warnings=_instead(placement, "AvailabilityZoneSubstituted", message))


def _sharing(o: RestoreObserved, placement: Placement, claim: ClaimedVolume) -> Iterator[Warned]:
    shared = [mode for mode in claim.access_modes if mode in SHARED_MODES]
    if not shared:
        return
    of_type = _type_named(o, placement.volume_type)
    if "ReadWriteMany" in shared and claim.volume_mode is VolumeMode.FILESYSTEM:
        why = "a file system is corrupted if two nodes write to it. Use ReadWriteOnce, or the volumeMode Block"
    elif of_type is None or not of_type.multiattach:
        able = [each.name for each in (o.offered.volume_types if o.offered else ()) if each.multiattach]
        what = f'volume type "{of_type.name}"' if of_type else "the cloud's default volume type"
        has = "does not have" if of_type and of_type.multiattach is False else "is not known to have"
        why = (
            f"{what} {has} multiattach, without which only one node can attach it. Types that have it:"
            f" {', '.join(able[:10]) or 'none is known'}; set spec.target.volumeType"
        )
    else:
        return
    yield Warned("AccessModeUnsupported", f'PVC "{claim.name}" has the access mode {shared[0]}, but {why}')


def _secrets(o: RestoreObserved, claim: ClaimedVolume) -> Iterator[Warned]:
    around, lacks = o.around, "so the PersistentVolume gets none of its Secrets and mount options"
    if o.old_volume is not None or not claim.storage_class:
        return
    what = f"StorageClass {claim.storage_class}"
    if around.is_class_hidden:
        message = (
            f"the operator lacks permission to read {what}, {lacks}; upgrade with the chart's value"
            " persistentVolumes=true, or without Helm apply deploy/persistent-volumes.yaml of this release"
        )
        yield Warned("StorageClassNotUsed", message)
    elif around.storage_class is None:
        message = (
            f"this cluster has no {what} of the Cinder CSI driver, {lacks}, and the PVC cannot be expanded. Create it,"
            " or name another in spec.mappings.storageClass (--map-class)"
        )
        yield Warned("StorageClassNotUsed", message)
    elif lost := sorted(around.storage_class.options.secrets.keys() - _options(o, claim).secrets.keys()):
        message = f"{what} gives no valid name for the Secret of {', '.join(lost)}; the PVC may lack an annotation"
        yield Warned("StorageClassNotUsed", message)


def _options(o: RestoreObserved, claim: ClaimedVolume) -> DriverOptions:
    if o.old_volume is not None and o.old_volume.storage_class == claim.storage_class:
        return o.old_volume.options
    if o.around.storage_class is None:
        return DriverOptions()
    annotations = (o.claim or claim.metadata or ClaimMetadata()).annotations
    given = o.around.storage_class.options
    return filled_in(given, claim.persistent_volume, o.identity.namespace, claim.name, annotations)


def _reclaim_policy(asked: ReclaimPolicy, o: RestoreObserved) -> ReclaimPolicy:
    if asked is not ReclaimPolicy.INHERIT:
        return asked
    if o.old_volume is not None:
        return o.old_volume.own_policy
    return ReclaimPolicy.DELETE if o.around.storage_class and o.around.storage_class.deletes else ReclaimPolicy.RETAIN


def new_persistent_volume(o: RestoreObserved, claim: ClaimedVolume, volume: VolumeFacts) -> NewPersistentVolume:
    had_bytes, source = o.memory.size_bytes, o.memory.resolved
    return NewPersistentVolume(
        claim,
        volume.id,
        volume.size_gib,
        _reclaim_policy(known(o.request.claim).reclaim_policy, o),
        o.identity.uid,
        volume.availability_zone if o.has_nodes_in_zone else "",
        _options(o, claim),
        grows=claim.volume_mode is VolumeMode.FILESYSTEM and bool(had_bytes and volume.size_gib * GIB > had_bytes),
        backup=f"{source.site} {source.backup_id} {source.snapshot_at.isoformat(timespec='seconds')}" if source else "",
    )
