"""Checks transport, volume type, zone and quota before a standby creates any volume."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial

from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.controllers.context.ceph import allowed_ceph_keys
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import CloudClients
from cinderbank.controllers.runs.devices import KubeDevices
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, Permanent, Unsupported
from cinderbank.facts import ENCRYPTION_TAG, VolumeFacts, size_gib
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.ports.bank import BackupDescription, source_volume_facts
from cinderbank.restore.delta_snapshot import deletes_parent_snapshots
from cinderbank.restore.delta_source import choose_source, related_volumes
from cinderbank.restore.encryption import encrypted_placement
from cinderbank.restore.placement import PlacementOptions, PlacementRequest, VolumePlacement, choose_placement
from cinderbank.restore.pvc.checks import placement_for_cluster
from cinderbank.restore.standby_state import NEEDS_TRANSPORT
from cinderbank.restore.steps import ClusterFacts, RestoreObserved, RestoreRequest, RestoreState
from cinderbank.runs.pvc.interface import pvc_from_tags
from cinderbank.runs.quota import Allocation, QuotaNeed, find_shortage
from cinderbank.runs.quota_steps import quota_too_small_error
from cinderbank.runs.state import RunIdentity, required
from cinderbank.runs.transport.ceph import ENCRYPTED_OBSTACLE
from cinderbank.standby.observed import StandbyObserved
from cinderbank.standby.provisioning import adoptable_volume


def with_placements(
    entries: Sequence[StandbyVolume], o: StandbyObserved, context: Context, cloud: CloudClients
) -> StandbyObserved:
    """Choose type and zone of each missing volume. The quota must cover all of them, and a snapshot of every volume."""
    missing = [each for each in _next_in_line(entries, o) if o.is_due(each) and not o.new_volume(each)]
    if not missing:
        return o
    found: dict[str, VolumePlacement | CinderbankError] = {}
    try:
        placer = _VolumePlacer(o, context, cloud)
        quota = cloud.cinder.quota_left()
        may_use_snapshots = bool(o.spec.delta) and placer.may_use_delta_snapshots()
    except CinderbankError as error:
        return replace(o, placements={each.source: error for each in missing})
    new: dict[str, QuotaNeed] = {}
    sources: dict[str, VolumeFacts | str] = {}
    for each in missing:
        backup = required(o.scan).newest[each.source]
        try:
            found[each.source] = placement = placer.place(backup, is_pvc="/" in each.source)
            if not adoptable_volume(each, o):
                snapshot = Allocation.HELD if o.requested_delta_snapshot(each) else Allocation.WANTED
                new[each.source] = QuotaNeed(size_gib(backup.size_bytes), placement.volume_type or "", snapshot)
                if o.spec.delta and not each.no_delta:
                    sources[each.source] = placer.delta_source(backup, placement)
        except CinderbankError as error:
            found[each.source] = error
    without_snapshot = (each for each in o.owned_volumes.values() if not _holds_snapshot_quota(each, o))
    snapshots = [QuotaNeed(each.size_gib, each.volume_type, volume=Allocation.NONE) for each in without_snapshot]
    if shortage := find_shortage(quota, [*new.values(), *snapshots]):
        advice = "a standby needs a volume and a snapshot for each source"
        if new.keys() <= required(o.scan).retired:
            advice = "or add this PVC to spec.selector.exclude, because it is retired"
        found |= dict.fromkeys(new, quota_too_small_error(shortage, advice))
    return replace(o, placements=found, delta_sources=sources, may_use_delta_snapshots=may_use_snapshots)


def _next_in_line(entries: Sequence[StandbyVolume], o: StandbyObserved) -> list[StandbyVolume]:
    """Return the entries that lack a volume. Retired PVCs get only the quota that all others have left."""
    lacking = [each for each in entries if not (each.volume_id or each.handover)]
    retired = o.scan.retired if o.scan else ()
    live = [each for each in lacking if each.source not in retired]
    return live or lacking


def _holds_snapshot_quota(volume: VolumeFacts, o: StandbyObserved) -> bool:
    """True if the volume has a snapshot, or was created from one that is deleted before it needs its own."""
    return bool(o.snapshots_of(volume.id)) or any(each.id == volume.snapshot_id for each in o.delta_snapshots)


class _VolumePlacer:
    """Places a volume as a restore with the same fields would."""

    def __init__(self, o: StandbyObserved, context: Context, cloud: CloudClients) -> None:
        self._o = o
        self._context = context
        self._cloud = cloud
        self._offered = PlacementOptions(cloud.cinder.volume_types(), cloud.cinder.availability_zones())
        self._class_and_zones = cache(self._read_class_and_zones)
        self._no_transport = cache(self._why_no_transport)
        self._volumes = cache(cloud.cinder.volumes)

    def place(self, backup: BackupDescription, *, is_pvc: bool) -> VolumePlacement:
        spec = self._o.spec
        key = self._o.key
        is_encrypted = ENCRYPTION_TAG in backup.tags
        if backup.encryption is not None:
            message = "its backup is the ciphertext of an encrypted volume; back it up with the Device transport"
            raise Unsupported(message, reason=NEEDS_TRANSPORT)
        maps = spec.mappings
        wanted = PlacementRequest(spec.volume_type, spec.availability_zone, maps.volume_type, maps.availability_zone)
        try:
            placement = choose_placement(wanted, source_volume_facts(backup), self._offered)
            placement = encrypted_placement(placement, backup, 0) if is_encrypted else placement
        except InvalidSpec as error:
            message = error.message.replace("spec.target.", "spec.").removesuffix(" in a new VolumeRestore")
            raise InvalidSpec(message, reason=error.reason) from error
        if is_pvc:
            name = pvc.storage_class if (pvc := pvc_from_tags(backup.tags)) else ""
            cluster = self._class_and_zones((spec.mappings.storage_class or {}).get(name, name))
            identity = RunIdentity(key.namespace, key.name, key.uid, 0)
            request = RestoreRequest(backup_id=backup.backup_id, volume_name="")
            restore = RestoreObserved(
                identity=identity, request=request, state=RestoreState(), now=self._o.now, offered=self._offered
            )
            placement = placement_for_cluster(replace(restore, around=cluster), placement)
        if cause := self._no_transport(placement.availability_zone, is_encrypted):
            message = (
                f"a standby needs the Ceph or the Device transport, because Glance cannot update a volume. {cause}"
            )
            raise Unsupported(message, reason=NEEDS_TRANSPORT)
        return placement

    def delta_source(self, backup: BackupDescription, placement: VolumePlacement) -> VolumeFacts | str:
        candidates = related_volumes(self._volumes(), backup)
        return choose_source(candidates, backup, placement, self._offered, size_gib(backup.size_bytes))

    def may_use_delta_snapshots(self) -> bool:
        return not self._why_no_ceph() and deletes_parent_snapshots(self._cloud.cinder)

    def _why_no_ceph(self) -> str:
        try:
            allowed_ceph_keys(self._context.ceph_clusters, self._cloud.secret.namespace, self._cloud, writes=True)
        except Permanent as error:
            return error.message
        return ""

    def _read_class_and_zones(self, class_name: str) -> ClusterFacts:
        context = self._context
        zones = self._offered.availability_zones
        found = ClusterFacts()
        pvcs = KubePvcs(context.api, self._o.key.namespace, None, cross_az_attach=context.devices.cross_az_attach)
        with suppress(Forbidden):  # these permissions are optional
            if zones and pvcs.zones_matter():
                found = replace(found, node_zones=frozenset(filter(pvcs.has_nodes_in, zones)))
            found = replace(found, storage_class=pvcs.find_class(class_name) if class_name else None)
        return found

    def _why_no_transport(self, zone: str | None, is_encrypted: bool) -> str:
        context = self._context
        key = self._o.key
        credentials = self._o.spec.cloud_credentials_ref
        no_ceph = ENCRYPTED_OBSTACLE if is_encrypted else self._why_no_ceph()
        if not no_ceph:
            return ""
        nodes = credentials.nodes_cloud_name
        open_nodes = (
            partial(context.clouds.open, key.namespace, credentials.secret_name or "", nodes) if nodes else None
        )
        try:
            KubeDevices(context, key, self._cloud, open_nodes).check(zone)
        except Permanent as error:
            return f"Ceph: {no_ceph}. Device: {error.message}"
        return ""
