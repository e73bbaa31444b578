"""The controllers of Kubernetes and of the CSI driver that act on PVCs, PersistentVolumes and Pods.

Each method names the code whose rules it follows. They run in any order, up to two seconds after a change, so the
operator sees the states in between. All Pods are in the namespace `team`, on one node.
"""

import math

from kubernetes.utils.quantity import parse_quantity

from cinderbank.errors import Forbidden
from cinderbank.kube.paths import kind_path, object_path, persistent_volume_path, pvc_path
from tests.simulation.support.cluster import PVC_PROTECTION, VOLUME_PROTECTION

DRIVER = "cinder.csi.openstack.org"
PODS = "/api/v1/namespaces/team/pods"
STATEFUL_SETS = "/apis/apps/v1/namespaces/team/statefulsets"
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
NODE = "node-1"
SELECTED_NODE = "volume.kubernetes.io/selected-node"
PROVISIONER = "volume.kubernetes.io/storage-provisioner"
PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
RETRY_SECONDS = 300
REFUSED_SECONDS = 60


def name_of(raw):
    return raw["metadata"]["name"]


def is_deleting(raw):
    return "deletionTimestamp" in raw["metadata"]


def pvcs_of(pod):
    return [_pvc_name(pod, each) for each in pod["spec"].get("volumes", ())]


def _pvc_name(pod, volume):
    return f"{name_of(pod)}-{volume['name']}" if "ephemeral" in volume else volume["persistentVolumeClaim"]["claimName"]


def _noted(raw):
    return raw["metadata"].get("annotations", {})


def _gib(pvc):
    """The driver rounds up."""
    return math.ceil(parse_quantity(pvc["spec"]["resources"]["requests"]["storage"]) / 2**30)


def _is_for(volume, pvc):
    """IsVolumeBoundToClaim."""
    wanted, about = volume["spec"].get("claimRef", {}), pvc["metadata"]
    is_named = (wanted.get("namespace"), wanted.get("name")) == (about["namespace"], about["name"])
    return is_named and wanted.get("uid", about["uid"]) == about["uid"]


def _fits(volume, pvc):
    """What FindMatchingVolume asks even of a reserved volume. Class and zone do not count."""
    has, asked = volume["spec"], pvc["spec"]
    is_enough = int(has["capacity"]["storage"].removesuffix("Gi")) >= _gib(pvc)
    has_modes = has["volumeMode"] == asked["volumeMode"] and {*has["accessModes"]} >= {*asked["accessModes"]}
    return is_enough and has_modes and not is_deleting(volume)


class ControlPlane:
    def __init__(self, kube, cloud, rng):
        self.kube, self.cloud, self.rng, self.clock = kube, cloud, rng, kube.clock
        self.pvcs_path = pvc_path("team")
        self.due = math.inf
        self.on_provision = lambda volume: None
        self.on_stop = lambda pod: None
        self.history = []
        """What has happened to Pods and PVCs: "start", "stop" or "provision"."""
        self.started_at = {}
        self.mounted = {}
        """The volumes of each running Pod, by its name."""
        self._ends = {}

    def work(self):
        """Does what is due. Returns when the next thing is."""
        if self.due <= self.clock.seconds:
            self.due = math.inf
            controllers = [
                *((self._keep_replicas, each) for each in self.kube.objects.paths(STATEFUL_SETS)),
                *((do, each) for each in self.kube.objects.paths(PODS) for do in (self._schedule, self._run)),
                *((do, each) for each in self.kube.objects.paths(self.pvcs_path) for do in self._of_pvcs),
                *((do, each) for each in self.kube.objects.paths(persistent_volume_path()) for do in self._of_volumes),
            ]
            for do, path in self.rng.sample(controllers, len(controllers)):
                if raw := self.kube.get(path):
                    do(path, raw)
            self._collect_garbage()
        if self.kube.is_stirred:
            self.kube.is_stirred = False
            self._again(self.rng.uniform(0.05, 2))
        return self.due

    @property
    def _of_pvcs(self):
        return self._bind, self._provision, self._protect_pvc

    @property
    def _of_volumes(self):
        return self._release, self._reclaim, self._protect_volume

    def volume_of(self, pvc_name, namespace="team"):
        """The PersistentVolume of a PVC that is bound."""
        pvc = self.kube.get(pvc_path(namespace, pvc_name))
        if pvc is None or pvc["status"]["phase"] != "Bound":
            return None
        return self.kube.get(persistent_volume_path(pvc["spec"]["volumeName"]))

    def enlarge(self, namespace, pvc_name, request):
        """A user raises the request of a bound PVC, and external-resizer extends its volume."""
        change = {"spec": {"resources": {"requests": {"storage": request}}}}
        gib = _gib(self.kube.merge_patch(pvc_path(namespace, pvc_name), change))
        volume = self.volume_of(pvc_name, namespace)
        self.cloud.volumes[volume["spec"]["csi"]["volumeHandle"]].size_gib = gib
        self.kube.merge_patch(persistent_volume_path(name_of(volume)), {"spec": {"capacity": {"storage": f"{gib}Gi"}}})

    def _again(self, seconds):
        self.due = min(self.due, self.clock.seconds + seconds)

    def _annotate(self, path, pvc, name, value):
        if _noted(pvc).get(name) != value:
            self.kube.merge_patch(path, {"metadata": {"annotations": {name: value}}})

    def _let_go(self, path, raw, finalizer):
        if is_deleting(raw) and finalizer in (found := raw["metadata"]["finalizers"]):
            self.kube.merge_patch(path, {"metadata": {"finalizers": [each for each in found if each != finalizer]}})

    def _class_of(self, pvc):
        return self.kube.objects[f"{CLASSES}/{pvc['spec']['storageClassName']}"]

    def _waits_for_node(self, pvc):
        is_late = self._class_of(pvc)["volumeBindingMode"] == "WaitForFirstConsumer"
        return is_late and SELECTED_NODE not in _noted(pvc)

    def _reserved_for(self, pvc):
        volumes = self.kube.stored(persistent_volume_path())
        return next((each for each in volumes if _is_for(each, pvc) and _fits(each, pvc)), None)

    # Pods.

    def _keep_replicas(self, path, found):
        """pkg/controller/statefulset. It creates no Pod while one of its PVCs is being deleted."""
        name, spec = f"{name_of(found)}-0", found["spec"]
        pod, own = self.kube.get(f"{PODS}/{name}"), {}
        if pod and not spec["replicas"] and not is_deleting(pod):
            self.kube.remove(f"{PODS}/{name}")
        if not spec["replicas"] or (pod and pod["status"]["phase"] != "Pending"):
            return
        for template in spec["volumeClaimTemplates"]:
            pvc = f"{name_of(template)}-{name}"
            body = template | {"metadata": template["metadata"] | {"name": pvc}}
            try:
                own[pvc] = self.kube.get(pvc_path("team", pvc)) or self.kube.create(pvc_path("team"), body)
            except Forbidden:
                self._again(REFUSED_SECONDS)
                return
        if pod is None and not any(map(is_deleting, own.values())):
            owner = {"kind": "StatefulSet", "name": name_of(found), "uid": found["metadata"]["uid"], "controller": True}
            template = spec["template"]
            volumes = [*template["spec"]["volumes"], *({"persistentVolumeClaim": {"claimName": it}} for it in own)]
            metadata = template["metadata"] | {"name": name, "ownerReferences": [owner]}
            self.kube.create(PODS, {"metadata": metadata, "spec": template["spec"] | {"volumes": volumes}})

    def _schedule(self, path, pod):
        """The plugin volumebinding of the scheduler."""
        pvcs = {each: self.kube.get(each) for each in (pvc_path("team", name) for name in pvcs_of(pod))}
        if "nodeName" in pod["spec"] or not all(pvcs.values()) or any(map(is_deleting, pvcs.values())):
            return
        for where, pvc in pvcs.items():
            if not pvc["spec"].get("volumeName") and self._waits_for_node(pvc) and not self._reserved_for(pvc):
                self._annotate(where, pvc, SELECTED_NODE, NODE)
        if all(each["status"]["phase"] == "Bound" for each in pvcs.values()):
            self.kube.merge_patch(path, {"spec": {"nodeName": NODE}})

    def _run(self, path, pod):
        """The kubelet. It mounts no PVC that is being deleted."""
        name = name_of(pod)
        if is_deleting(pod):
            end = self._ends.setdefault(pod["metadata"]["uid"], self.clock.seconds + self.rng.uniform(1, 30))
            if end > self.clock.seconds:
                self._again(end - self.clock.seconds)
                return
            self.kube.drop(path)
            self._unmount(name)
        elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
            if any(is_deleting(self.kube.objects[pvc_path("team", each)]) for each in pvcs_of(pod)):
                return
            handles = (self.volume_of(each)["spec"]["csi"]["volumeHandle"] for each in pvcs_of(pod))
            self.mounted[name] = [self.cloud.volumes[each] for each in handles]
            for volume in self.mounted[name]:
                volume.status = "in-use"
            self.started_at[name] = self.clock.now()
            self.history.append("start")
            self.kube.merge_patch(path, {"status": {"phase": "Running"}})

    def _unmount(self, name):
        self.history.append("stop")
        self.on_stop(name)
        for volume in self.mounted.pop(name, ()):
            volume.status = "available"

    def lose_nodes(self):
        for name in [*self.mounted]:
            self._unmount(name)

    # PVCs.

    def _bind(self, path, pvc):
        """syncUnboundClaim of pkg/controller/volume/persistentvolume: a reserved volume comes before the provisioner."""
        if pvc["status"]["phase"] == "Bound":
            return
        named = pvc["spec"].get("volumeName")
        volume = self.kube.get(persistent_volume_path(named)) if named else self._reserved_for(pvc)
        if volume and _is_for(volume, pvc):
            bound, about = {"status": {"phase": "Bound"}}, pvc["metadata"]
            reference = {"claimRef": {"uid": about["uid"], "resourceVersion": about["resourceVersion"]}}
            self.kube.merge_patch(persistent_volume_path(name_of(volume)), {"spec": reference, **bound})
            noted = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
            if not named:
                noted = {"annotations": {**noted["annotations"], "pv.kubernetes.io/bound-by-controller": "yes"}}
            self.kube.merge_patch(path, {"metadata": noted, "spec": {"volumeName": name_of(volume)}, **bound})
        elif not named and not self._waits_for_node(pvc):
            self._annotate(path, pvc, PROVISIONER, DRIVER)

    def _provision(self, path, pvc):
        """external-provisioner. It leaves a PVC with a dataSourceRef of a foreign kind to a populator."""
        spec, name = pvc["spec"], f"pvc-{pvc['metadata']['uid']}"
        is_asked = PROVISIONER in _noted(pvc) and not spec.get("volumeName") and "dataSourceRef" not in spec
        if not is_asked or self.kube.get(persistent_volume_path(name)):
            return
        volume = self.cloud.add_volume(self.cloud.new_id("volume"), name=name, size_gib=_gib(pvc), content="empty")
        if self.rng.random() < 0.7:  # it needs --extra-create-metadata
            named = {"pvc/name": name_of(pvc), "pvc/namespace": pvc["metadata"]["namespace"], "pv/name": name}
            volume.metadata = {f"csi.storage.k8s.io/{key}": value for key, value in named.items()}
        of_class, csi = self._class_of(pvc), {"driver": DRIVER, "volumeHandle": volume.id}
        if spec["volumeMode"] != "Block":
            csi["fsType"] = of_class["parameters"]["csi.storage.k8s.io/fstype"]
        made = {field: spec[field] for field in ("storageClassName", "accessModes", "volumeMode")} | {
            "csi": csi,
            "capacity": {"storage": f"{_gib(pvc)}Gi"},
            "persistentVolumeReclaimPolicy": of_class["reclaimPolicy"],
            "claimRef": {field: pvc["metadata"][field] for field in ("namespace", "name", "uid")},
        }
        metadata = {"name": name, "annotations": {PROVISIONED_BY: DRIVER}}
        self.kube.create(persistent_volume_path(), {"metadata": metadata, "spec": made})
        self.history.append("provision")
        self.on_provision(volume)

    def _protect_pvc(self, path, pvc):
        """pkg/controller/volume/pvcprotection: only a scheduled Pod holds a PVC."""
        if not any("nodeName" in pod["spec"] and name_of(pvc) in pvcs_of(pod) for pod in self.kube.stored(PODS)):
            self._let_go(path, pvc, PVC_PROTECTION)

    def _collect_garbage(self):
        pvcs = {each["metadata"]["uid"] for each in self.kube.stored(pvc_path("team"))}
        for raw in self.kube.stored(kind_path("VolumeRestore", "team")):
            owners = {each["uid"] for each in raw["metadata"].get("ownerReferences", ()) if each["apiVersion"] == "v1"}
            if owners and not owners & pvcs and not is_deleting(raw):
                self.kube.remove(object_path("VolumeRestore", "team", name_of(raw)))

    # PersistentVolumes.

    def _release(self, path, volume):
        """syncVolume of pkg/controller/volume/persistentvolume."""
        wanted, phase = volume["spec"].get("claimRef", {}), volume["status"]["phase"]
        if "uid" not in wanted:
            phase = "Available"
        else:
            pvc = self.kube.get(pvc_path(wanted["namespace"], wanted["name"]))
            if not (pvc and _is_for(volume, pvc) and pvc["spec"].get("volumeName") in (None, name_of(volume))):
                phase = "Released"
        if phase != volume["status"]["phase"]:
            self.kube.merge_patch(path, {"status": {"phase": phase}})

    def _reclaim(self, path, volume):
        """shouldDelete of external-provisioner. It looks at the phase, and not at the PVC."""
        is_free = volume["status"]["phase"] == "Released" and not is_deleting(volume)
        is_ours = _noted(volume).get(PROVISIONED_BY) == DRIVER
        if is_free and is_ours and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete":
            handle = volume["spec"]["csi"]["volumeHandle"]
            if any(each.volume_id == handle for each in self.cloud.snapshots.values()):
                self._again(RETRY_SECONDS)
                return
            self.cloud.volumes.pop(handle, None)
            self.kube.remove(path)

    def _protect_volume(self, path, volume):
        """pkg/controller/volume/pvprotection."""
        if volume["status"]["phase"] != "Bound":
            self._let_go(path, volume, VOLUME_PROTECTION)
