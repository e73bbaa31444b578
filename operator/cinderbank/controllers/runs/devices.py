"""Creates the PVC and the PersistentVolume by which a Job gets a Cinder volume as a block device (the port `Devices`).

Both are named after the object that they work for, and the PVC is in the operator's namespace. The cluster's Cinder CSI
driver attaches the volume when the Job's Pod is scheduled, and detaches it when the Pod has ended.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import islice

from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import CloudClients, csi_trust_problem
from cinderbank.controllers.context.cluster_access import unrestricted
from cinderbank.errors import Forbidden, Unsupported
from cinderbank.facts import DeviceFacts, VolumeFacts, VolumeId
from cinderbank.kube import velero
from cinderbank.kube.jobs import OBJECT_ANNOTATION
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.paths import persistent_volume_path, pvc_path
from cinderbank.kube.pvc.client import KubePvcs, csi_of, zone_affinity
from cinderbank.kube.pvc.driver_options import ZONE_LABEL
from cinderbank.ports.cloud import Cinder
from cinderbank.runs.pvc.interface import CSI_DRIVER, DEVICE_LABEL

PVC_KEY, PV_KEY = "persistentvolumeclaim", "persistentvolume"
MAX_NODES_CHECKED = 3
"""More than one, because the server of a node may have just been deleted."""


@dataclass(frozen=True, slots=True)
class KubeDevices:
    """Implements `ports.Devices` for one VolumeBackup or VolumeRestore."""

    context: Context
    key: Key
    cloud: CloudClients
    open_nodes_cloud: Callable[[], CloudClients] | None
    """Opens the project of spec.cloudCredentialsRef.nodesCloudName, if that is set."""

    @property
    def other_project(self) -> str | None:
        project = self._nodes_cloud().project
        return None if project == self.cloud.project else project

    def cinder(self) -> Cinder:
        return self._nodes_cloud().cinder

    def check(self, zone: str | None) -> None:
        self._require_allowed()
        with _explain_forbidden():
            servers = list(islice(self._node_server_ids(), MAX_NODES_CHECKED))
            if not servers:
                message = f"no node of this cluster runs the CSI driver {CSI_DRIVER}; install it"
                raise Unsupported(message, reason="DriverMissing")
            self._node_affinity(zone)
        cloud = unrestricted(self._nodes_cloud())
        project_id = cloud.connection.session.get_project_id()
        if not any(found and found.project_id == project_id for found in map(cloud.nova.find_server, servers)):
            raise Unsupported(
                f"the nodes of this cluster are not servers of the project of {cloud.secret}, cloud {cloud.name!r};"
                " add the credentials of their project to its clouds.yaml, and name them in"
                " spec.cloudCredentialsRef.nodesCloudName",
                reason="NodesInOtherProject",
            )

    def observe(self) -> DeviceFacts | None:
        with _explain_forbidden():
            found = _find_objects(self.context, self.key)
        if not found:
            return None
        pvc, volume, name = found.get(PVC_KEY, {}), found.get(PV_KEY, {}), _device_name(self.key)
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
        api, key, name, namespace = self.context.api, self.key, _device_name(self.key), self.context.devices.namespace
        labels, size = {DEVICE_LABEL: key.uid}, {"storage": f"{volume.size_gib}Gi"}
        metadata = {
            "name": name,
            "labels": velero.with_exclusion(labels),
            "annotations": {OBJECT_ANNOTATION: f"{key.kind} {key.namespace}/{key.name}"},
        }
        shared = {"storageClassName": "", "accessModes": ["ReadWriteOnce"], "volumeMode": "Block"}
        with _explain_forbidden():
            affinity = self._node_affinity(volume.availability_zone)
            # The PVC comes first and names no volume: Kubernetes then binds it as soon as it sees the PersistentVolume.
            # In any other order it may wait for its next sync, 15 s. The selector excludes all other PersistentVolumes.
            spec: Raw = {**shared, "resources": {"requests": size}, "selector": {"matchLabels": labels}}
            kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
            pvc = api.create(pvc_path(namespace), {**kind, "metadata": metadata, "spec": spec})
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
        with _explain_forbidden():
            delete_device(self.context, self.key)

    def _nodes_cloud(self) -> CloudClients:
        return self.cloud if self.open_nodes_cloud is None else self.open_nodes_cloud()

    def _require_allowed(self) -> None:
        if not self.context.devices.are_enabled:
            raise Unsupported(
                "this operator does not attach volumes; an administrator can set the chart's value"
                " devices.enabled=true (docs/transport.md)",
                reason="DevicesDisabled",
            )
        for cloud in (self.cloud, self._nodes_cloud()):
            if refusal := csi_trust_problem(cloud, self.context.csi_auth_urls):
                raise Unsupported(refusal, reason="ClaimsNotAllowed")

    def _node_server_ids(self) -> Iterator[str]:
        for node in self.context.api.list_all("/apis/storage.k8s.io/v1/csinodes"):
            yield from (each["nodeID"] for each in node["spec"].get("drivers") or () if each["name"] == CSI_DRIVER)

    def _node_affinity(self, zone: str | None) -> Raw:
        """Return the fields that keep the Pod in the zone of the volume. Raises Unsupported if no node is there."""
        api = self.context.api
        if not zone:
            return {}
        if KubePvcs(api, "", None).has_nodes_in(zone):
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
    paths = _object_paths(context, key)
    for kind, found in _find_objects(context, key).items():
        context.api.delete(paths[kind], found["metadata"]["uid"])


def _find_objects(context: Context, key: Key) -> dict[str, Raw]:
    return {kind: found for kind, path in _object_paths(context, key).items() if (found := context.api.get(path))}


def _object_paths(context: Context, key: Key) -> dict[str, str]:
    return {
        PVC_KEY: pvc_path(context.devices.namespace, _device_name(key)),
        PV_KEY: persistent_volume_path(_device_name(key)),
    }


def _device_name(key: Key) -> str:
    return f"cinderbank-device-{key.uid}"


@contextmanager
def _explain_forbidden() -> Iterator[None]:
    try:
        yield
    except Forbidden as error:
        message = (
            f"{error.message}; if a permission is missing, a cluster administrator can set the chart's value"
            " devices.enabled=true, or without Helm apply deploy/devices.yaml"
        )
        raise Forbidden(message, reason="DevicesForbidden", status_code=error.status_code) from error
