"""Restricts the Cinder project of a ClusterBackupBank to the volumes of one namespace; see docs/reference/security.md."""

import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from cinderbank import facts
from cinderbank.controllers.context.namespace_quota import (
    QuotaUsage,
    UnchargedVolume,
    read_class_types,
    read_storage_limits,
)
from cinderbank.errors import Conflict, SourceGone
from cinderbank.facts import ImageId, SnapshotFacts, SnapshotId, VolumeFacts, VolumeId
from cinderbank.kube.client import KubeApi
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.kube.pvc.volume_owners import VolumeOwner, VolumeOwners
from cinderbank.lineage import CREATED_EMPTY
from cinderbank.ports.cloud import Cinder
from cinderbank.runs.intents import BACKUP_TAG, RESTORE_TAG, STANDBY_TAG, is_delta_snapshot_name
from cinderbank.runs.pvc.interface import PvcFacts

NAMESPACE_TAG = "cinderbank.io/namespace"
"""On every volume and snapshot that is created for a namespace: SITE/NAMESPACE. Clusters may share a project."""
GIVEN_TO_TAG = "cinderbank.io/given-to"
"""On a volume that another namespace had before: the namespace that last backed it up. It outlasts the PersistentVolume
that has given the volume to that namespace."""
MAX_SNAPSHOTS_PER_VOLUME = 4
"""The members of a set take their snapshots before they queue, so the transfer slots do not limit these."""

_UNRESTRICTED = frozenset(
    {"url", "max_microversion", "volume_types", "availability_zones", "quota_left", "messages", "delete_snapshot"}
)
"""Facts about the project, and methods that get their IDs only from `snapshots_tagged` or `volumes_tagged`."""
_FOR_OWN_VOLUME = frozenset(
    {"volume_encryption", "set_description", "add_metadata", "upload_to_image", "set_bootable"}
    | {"delete_image_metadata", "set_image_metadata"}
)


@dataclass(frozen=True)
class NamespaceVolumes:
    """Implements `ports.Cinder` for one reconciliation. Foreign volumes appear not to exist. A method that is not
    listed here does not exist either. Errors of the API server propagate, and never make a volume appear absent."""

    cinder: Cinder
    api: KubeApi
    pvcs: KubePvcs
    owners: VolumeOwners
    namespace: str
    operator_namespace: str
    site: str
    quota_lock: threading.Lock
    _shown: dict[VolumeId, VolumeFacts] = field(default_factory=dict, init=False)
    _found_bound: set[VolumeId] = field(default_factory=set, init=False)

    def __getattr__(self, name: str) -> Any:
        if name in _UNRESTRICTED:
            return getattr(self.cinder, name)
        if name in _FOR_OWN_VOLUME:
            return partial(self._call_for_own_volume, name)
        raise AttributeError(f"Cinder.{name} is not available with a ClusterBackupBank")

    def _select_own(self, volumes: Iterable[VolumeFacts], *, is_fresh: bool = False) -> list[VolumeFacts]:
        """Return the volumes of this namespace. With `is_fresh`, no cached PersistentVolume is used."""
        volumes = list(volumes)
        # A volume is foreign until one of three proofs applies. The API server is asked only while some are left.
        foreign = [each for each in volumes if not self._is_own_temporary(each)]
        if not is_fresh:
            # A restore polls its new volume, which has no PVC. The cached proof spares it a list of all PVCs each time.
            foreign = [each for each in foreign if not self._is_own_unclaimed(each)]
        if foreign:
            # A bound PVC overrides every tag, because an administrator may have given the volume to this namespace.
            bound = self.pvcs.select_bound([each.id for each in foreign])
            self._found_bound.update(bound)
            foreign = [each for each in foreign if each.id not in bound]
        if foreign:
            owners = self.owners.by_volume(is_fresh=is_fresh)
            foreign = [each for each in foreign if not self._owns_unbound(each, owners.get(each.id, ()))]
        foreign_ids = {each.id for each in foreign}
        own = [each for each in volumes if each.id not in foreign_ids]
        self._shown.update((each.id, each) for each in own)
        return own

    def _is_own_temporary(self, volume: VolumeFacts) -> bool:
        """Return True for the temporary volume of one of this namespace's backups. No team's PVC ever gets it."""
        return self._is_tagged(volume) and BACKUP_TAG in volume.metadata

    def _is_own_unclaimed(self, volume: VolumeFacts) -> bool:
        return self._is_tagged(volume) and self._owns_unbound(volume, self.owners.by_volume().get(volume.id, ()))

    def _owns_unbound(self, volume: VolumeFacts, owners: Sequence[VolumeOwner]) -> bool:
        if volume.metadata.get(GIVEN_TO_TAG, self.namespace) != self.namespace:
            return False  # it has another team's data, whatever has become of that team's PersistentVolume
        if namespaces := self._namespaces_of(owners):
            return namespaces == {self.namespace}  # a PersistentVolume keeps it, for example after a rollback
        return self._is_tagged(volume)  # a restore or a standby has created it, and nobody else has claimed it

    def _namespaces_of(self, owners: Sequence[VolumeOwner]) -> set[str]:
        # The Device transport binds a volume to a PVC in the operator's namespace.
        return {each.namespace for each in owners} - {self.operator_namespace}

    def _cached_namespaces_of(self, volume_id: VolumeId) -> set[str]:
        return self._namespaces_of(self.owners.by_volume().get(volume_id, ()))

    def _mark_if_given(self, volume: VolumeFacts) -> None:
        """Record on a volume of this namespace's PVC that no earlier owner may have it any more."""
        given_to = volume.metadata.get(GIVEN_TO_TAG)
        if given_to == self.namespace:
            return
        created_for = volume.metadata.get(NAMESPACE_TAG, "").partition("/")[2]
        owners = {given_to, created_for, *self._cached_namespaces_of(volume.id)}
        if any(each and each != self.namespace for each in owners):
            self.cinder.add_metadata(volume.id, {GIVEN_TO_TAG: self.namespace})

    def find_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        return next(iter(self._select_own(filter(None, [self.cinder.find_volume(volume_id)]), is_fresh=True)), None)

    def find_parent_volume(self, volume_id: VolumeId) -> VolumeFacts | None:
        """Answer for a foreign volume too: a team's old volume loses its PersistentVolume while Cinder deletes it."""
        return self.cinder.find_parent_volume(volume_id)

    def volumes_named(self, name: str) -> Sequence[VolumeFacts]:
        return self._select_own(self.cinder.volumes_named(name), is_fresh=True)

    def volumes(self) -> Sequence[VolumeFacts]:
        return self._select_own(self.cinder.volumes())

    def volumes_tagged(self, key: str, value: str) -> Sequence[VolumeFacts]:
        return self._select_own(self.cinder.volumes_tagged(key, value))

    def find_snapshot(self, snapshot_id: SnapshotId) -> SnapshotFacts | None:
        """Find only that of a delta restore. Any other snapshot may have the data of its volume's previous owner."""
        found = self.cinder.find_snapshot(snapshot_id)
        if found is None or not is_delta_snapshot_name(found.name):
            return None
        own = self.cinder.snapshots_tagged(NAMESPACE_TAG, self._tag)
        return next((each for each in own if each.id == snapshot_id), None)

    def find_parent_snapshot(self, volume: VolumeFacts) -> SnapshotFacts | None:
        """Answer for any snapshot, such as a team's VolumeSnapshot: a backup must notice its deletion."""
        return self.cinder.find_parent_snapshot(volume)

    def snapshots_tagged(self, key: str, value: str, *, volume_id: VolumeId | None = None) -> Sequence[SnapshotFacts]:
        found = self.cinder.snapshots_tagged(key, value, volume_id=volume_id)
        if key != STANDBY_TAG:  # the other tags are generated IDs, which a team cannot choose
            return found
        return [each for each in found if self._may_see_standby_snapshot(each)]

    def _may_see_standby_snapshot(self, snapshot: SnapshotFacts) -> bool:
        if is_delta_snapshot_name(snapshot.name):
            # It must be deleted even if the old volume has left the namespace. Its name has the UID of its standby,
            # and `create_volume_from_snapshot` checks who owns the data.
            return True
        return snapshot.volume_id in self._shown or self.find_volume(snapshot.volume_id) is not None

    def create_snapshot(self, volume_id: VolumeId, *, metadata: Mapping[str, str], **fields: Any) -> SnapshotFacts:
        if BACKUP_TAG not in metadata:
            self._require_own_data(volume_id)
        else:
            self.require_bound(volume_id)
            self._mark_if_given(self._require_own(volume_id))
        existing = self.cinder.snapshots_tagged(NAMESPACE_TAG, self._tag, volume_id=volume_id)
        if len(existing) >= MAX_SNAPSHOTS_PER_VOLUME:
            raise Conflict(
                f"volume {volume_id} has {MAX_SNAPSHOTS_PER_VOLUME} temporary snapshots; waiting until its other"
                " backups have deleted one",
                reason="VolumeBusy",
            )
        return self.cinder.create_snapshot(volume_id, metadata=self._with_tag(metadata), **fields)

    def create_volume_from_snapshot(
        self, snapshot: SnapshotFacts, *, metadata: Mapping[str, str], **fields: Any
    ) -> VolumeFacts:
        with self.quota_lock:
            if BACKUP_TAG not in metadata:
                source = self._require_own_data(snapshot.volume_id)
                self.require_quota(fields.get("size_gib") or snapshot.size_gib, source.volume_type)
            return self.cinder.create_volume_from_snapshot(snapshot, metadata=self._with_tag(metadata), **fields)

    def clone_volume(self, source_id: VolumeId, *, metadata: Mapping[str, str], **fields: Any) -> VolumeFacts:
        with self.quota_lock:
            source = self._require_own_data(source_id)
            self.require_quota(fields["size_gib"], source.volume_type)
            return self.cinder.clone_volume(source_id, metadata=self._with_tag(metadata), **fields)

    def create_volume(self, image_id: ImageId | None, *, metadata: Mapping[str, str], **fields: Any) -> VolumeFacts:
        with self.quota_lock:
            self.require_quota(fields["size_gib"], fields["volume_type"] or "")
            return self.cinder.create_volume(image_id, metadata=self._with_tag(metadata), **fields)

    def extend_volume(self, volume_id: VolumeId, size_gib: int) -> None:
        with self.quota_lock:
            volume = self._require_own(volume_id)
            if BACKUP_TAG not in volume.metadata:  # a full ResourceQuota must not hinder backups
                self.require_quota(size_gib, volume.volume_type, instead_of=volume_id)
            self.cinder.extend_volume(volume_id, size_gib)

    def update_volume(self, volume_id: VolumeId, *, name: str, metadata: Mapping[str, str]) -> None:
        self.cinder.update_volume(self._require_own(volume_id).id, name=name, metadata=self._with_tag(metadata))

    def delete_volume(self, volume_id: VolumeId) -> None:
        volume = self._shown.get(volume_id) or self.cinder.find_volume(volume_id)
        if volume is not None and self._select_own([volume], is_fresh=True):
            self.cinder.delete_volume(volume_id)

    def was_found_bound(self, volume_id: VolumeId) -> bool:
        """Return True if this reconciliation has already read a PVC of the namespace that has the volume."""
        return volume_id in self._found_bound

    def require_bound(self, volume_id: VolumeId) -> None:
        """Raise SourceGone unless a PVC of this namespace has the volume. No other volume is backed up."""
        if self.pvcs.find_pvc_of(volume_id) is None:
            raise self._not_found_error(volume_id)

    def require_quota(self, gib: int, volume_type: str, instead_of: str = "") -> None:
        """Raise ResourceFailed unless the namespace's ResourceQuotas allow another volume without a PVC."""
        if usage := self.read_usage(instead_of):
            usage.require_fit(gib, volume_type)

    def read_usage(self, instead_of: str = "") -> QuotaUsage | None:
        """Return what counts against the ResourceQuotas, apart from the volume `instead_of`. None if there are none."""
        if not (limits := read_storage_limits(self.api, self.namespace)):
            return None
        volumes = {each.id: each for each in self.volumes_tagged(NAMESPACE_TAG, self._tag)}
        for handle, owners in self.owners.by_volume().items():
            is_retained = any(each.is_retained and each.namespace == self.namespace for each in owners)
            if is_retained and handle not in volumes and (found := self.cinder.find_volume(VolumeId(handle))):
                volumes[found.id] = found
        pvcs = self.pvcs.bound_volumes()
        held = [
            _uncharged_part(it, pvcs.get(it.id))
            for it in volumes.values()
            if it.id != instead_of and it.status != "deleting" and BACKUP_TAG not in it.metadata
        ]
        # A StorageClass and a restore may give the ID of a volume type, but a volume always shows its name.
        names = {each.id: each.name for each in self.cinder.volume_types()}
        class_types = {name: names.get(each, each) for name, each in read_class_types(self.api).items()}
        return QuotaUsage(limits, class_types, names, held)

    def _call_for_own_volume(self, method: str, volume_id: VolumeId, *arguments: Any, **fields: Any) -> Any:
        return getattr(self.cinder, method)(self._require_own(volume_id).id, *arguments, **fields)

    def _require_own(self, volume_id: VolumeId) -> VolumeFacts:
        if (volume := self._shown.get(volume_id) or self.find_volume(volume_id)) is None:
            raise self._not_found_error(volume_id)
        return volume

    def _require_own_data(self, volume_id: VolumeId) -> VolumeFacts:
        """Return a volume whose data is about to be copied, after checking again that it is this namespace's."""
        self._shown.pop(volume_id, None)
        volume = self._require_own(volume_id)
        if _was_restored(volume) and not self._cached_namespaces_of(volume_id):
            # It had a PersistentVolume, which an administrator deletes to give the volume away.
            raise self._not_found_error(volume_id)
        return volume

    def _not_found_error(self, volume_id: VolumeId) -> SourceGone:
        return SourceGone(f"no PVC of namespace {self.namespace} has volume {volume_id}", reason="VolumeNotFound")

    @property
    def _tag(self) -> str:
        return f"{self.site}/{self.namespace}"

    def _is_tagged(self, volume: VolumeFacts) -> bool:
        return volume.metadata.get(NAMESPACE_TAG) == self._tag

    def _with_tag(self, metadata: Mapping[str, str]) -> dict[str, str]:
        return {**metadata, NAMESPACE_TAG: self._tag}


def _was_restored(volume: VolumeFacts) -> bool:
    return RESTORE_TAG in volume.metadata or CREATED_EMPTY in volume.metadata


def _uncharged_part(volume: VolumeFacts, pvc: PvcFacts | None) -> UnchargedVolume:
    if pvc is None:
        return UnchargedVolume(volume.size_gib, volume.volume_type)
    charged_gib = min(volume.size_gib, facts.size_gib(pvc.requested_bytes))
    return UnchargedVolume(
        volume.size_gib - charged_gib,
        volume.volume_type,
        is_bound=True,
        charged_gib=charged_gib,
        charged_class=pvc.storage_class,
    )
