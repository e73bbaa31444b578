"""Creates the PVC and the PersistentVolume by which a Job gets a Cinder volume as a block device (the port `Devices`).

Both are named after the object that they work for, and the PVC is in the operator's namespace. The cluster's Cinder CSI
driver attaches the volume when the Job's Pod is scheduled, and detaches it when the Pod has ended.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import islice

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import Cloud, claims_refusal
from cinderbank.errors import Forbidden, Unsupported
from cinderbank.facts import DeviceFacts, VolumeFacts, VolumeId
from cinderbank.kube.jobs import OBJECT
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.paths import claim_path, persistent_volume_path
from cinderbank.kube.pvc.client import KubeClaims, csi_of, zone_affinity
from cinderbank.kube.pvc.driver_options import ZONE_LABEL
from cinderbank.model import GROUP
from cinderbank.ports.cloud import Cinder
from cinderbank.runs.pvc.interface import CSI_DRIVER

LABEL = f"{GROUP}/device"
CLAIM, VOLUME = "persistentvolumeclaim", "persistentvolume"
NODES_ASKED = 3
"""More than one, because the server of a node may have just been deleted."""


@dataclass(frozen=True, slots=True)
class KubeDevices:
    """Implements `ports.Devices` for one VolumeBackup or VolumeRestore."""

    context: Context
    key: Key
    cloud: Cloud
    open_nodes_cloud: Callable[[], Cloud] | None
    """Opens the project of spec.cloudCredentialsRef.nodesCloudName, if that is set."""

    @property
    def other_project(self) -> str | None:
        project = self._nodes_cloud().project
        return None if project == self.cloud.project else project

    def cinder(self) -> Cinder:
        return self._nodes_cloud().cinder

    def check(self, zone: str | None) -> None:
        self._require_allowed()
        with _rights():
            servers = list(islice(self._servers(), NODES_ASKED))
            if not servers:
                message = f"no node of this cluster runs the CSI driver {CSI_DRIVER}; install it"
                raise Unsupported(message, reason="DriverMissing")
            self._affinity(zone)
        cloud = self._nodes_cloud()
        project_id = cloud.connection.session.get_project_id()
        if not any(found and found.project_id == project_id for found in map(cloud.nova.find_server, servers)):
            raise Unsupported(
                f"the nodes of this cluster are not servers of the project of {cloud.secret}, cloud {cloud.name!r};"
                " add the credentials of their project to its clouds.yaml, and name them in"
                " spec.cloudCredentialsRef.nodesCloudName",
                reason="NodesInOtherProject",
            )

    def observe(self) -> DeviceFacts | None:
        with _rights():
            found = _existing(self.context, self.key)
        if not found:
            return None
        pvc, volume, name = found.get(CLAIM, {}), found.get(VOLUME, {}), _name(self.key)
        deleted = ["deletionTimestamp" in each["metadata"] for each in found.values()]
        is_pair = bool(pvc and volume) and volume["spec"].get("claimRef", {}).get("uid") == pvc["metadata"]["uid"]
        is_broken = any(deleted) or not is_pair
        return DeviceFacts(
            name=name,
            uids={kind: each["metadata"]["uid"] for kind, each in found.items()},
            volume_id=VolumeId(csi_of(volume).get("volumeHandle", "")),
            is_bound=not is_broken and pvc["spec"].get("volumeName") == name,
            is_broken=is_broken,
            is_deleted=all(deleted),
        )

    def create(self, volume: VolumeFacts) -> None:
        self._require_allowed()  # check again, because others can write the transport in the status
        api, key, name, namespace = self.context.api, self.key, _name(self.key), self.context.devices.namespace
        labels, size = {LABEL: key.uid}, {"storage": f"{volume.size_gib}Gi"}
        metadata = {"name": name, "labels": labels, "annotations": {OBJECT: f"{key.kind} {key.namespace}/{key.name}"}}
        shared = {"storageClassName": "", "accessModes": ["ReadWriteOnce"], "volumeMode": "Block"}
        with _rights():
            affinity = self._affinity(volume.availability_zone)
            # The PVC comes first and names no volume: Kubernetes then binds it as soon as it sees the PersistentVolume.
            # In any other order it may wait for its next sync, 15 s. The selector excludes all other PersistentVolumes.
            spec: Raw = {**shared, "resources": {"requests": size}, "selector": {"matchLabels": labels}}
            kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
            pvc = api.create(claim_path(namespace), {**kind, "metadata": metadata, "spec": spec})
            spec = {
                **shared,
                **affinity,
                "capacity": size,
                "persistentVolumeReclaimPolicy": "Retain",
                "claimRef": {**kind, "namespace": namespace, "name": name, "uid": pvc["metadata"]["uid"]},
                "csi": {"driver": CSI_DRIVER, "volumeHandle": volume.id},
            }
            body = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
            api.create(persistent_volume_path(), body)

    def delete(self) -> None:
        with _rights():
            delete_device(self.context, self.key)

    def _nodes_cloud(self) -> Cloud:
        return self.cloud if self.open_nodes_cloud is None else self.open_nodes_cloud()

    def _require_allowed(self) -> None:
        if not self.context.devices.are_enabled:
            raise Unsupported(
                "this operator does not attach volumes; an administrator can set the chart's value"
                " devices.enabled=true (docs/transport.md)",
                reason="DevicesDisabled",
            )
        for cloud in (self.cloud, self._nodes_cloud()):
            if refusal := claims_refusal(cloud, self.context.csi_auth_urls):
                raise Unsupported(refusal, reason="ClaimsNotAllowed")

    def _servers(self) -> Iterator[str]:
        """Yield the Nova id of each node that runs the driver."""
        for node in self.context.api.list_all("/apis/storage.k8s.io/v1/csinodes"):
            yield from (each["nodeID"] for each in node["spec"].get("drivers") or () if each["name"] == CSI_DRIVER)

    def _affinity(self, zone: str | None) -> Raw:
        """Return the fields that keep the Pod in the zone of the volume. Raises Unsupported if no node is there."""
        api = self.context.api
        if not zone:
            return {}
        if KubeClaims(api, "", None).has_nodes_in(zone):
            return zone_affinity(zone)
        if self.context.devices.cross_az_attach or not api.has_any("/api/v1/nodes", ZONE_LABEL):
            return {}
        raise Unsupported(
            f'no node of this cluster is in the availability zone "{zone[:255]}" of the volume; if this cloud attaches'
            " volumes across zones, an administrator can set the chart's value settings.CINDERBANK_CROSS_AZ_ATTACH=true",
            reason="NoNodeInZone",
        )


def delete_device(context: Context, key: Key) -> None:
    """Delete the PVC and the PersistentVolume of a backup or restore, even if that object is gone. Idempotent."""
    paths = _paths(context, key)
    for kind, found in _existing(context, key).items():
        context.api.delete(paths[kind], found["metadata"]["uid"])


def _existing(context: Context, key: Key) -> dict[str, Raw]:
    return {kind: found for kind, path in _paths(context, key).items() if (found := context.api.get(path))}


def _paths(context: Context, key: Key) -> dict[str, str]:
    return {CLAIM: claim_path(context.devices.namespace, _name(key)), VOLUME: persistent_volume_path(_name(key))}


def _name(key: Key) -> str:
    return f"cinderbank-device-{key.uid}"


@contextmanager
def _rights() -> Iterator[None]:
    try:
        yield
    except Forbidden as error:
        message = (
            f"{error.message}; if a permission is missing, a cluster administrator can set the chart's value"
            " devices.enabled=true, or without Helm apply deploy/devices.yaml"
        )
        raise Forbidden(message, reason="DevicesForbidden", status_code=error.status_code) from error
