"""Builds the temporary objects that mount a backup. Pure functions.

    Job ──► Pod ──► PVC (a generic ephemeral volume) ──► PersistentVolume and Cinder volume (reclaim policy Delete)
     ├────► VolumeRestore, which reserves that volume for the PVC (onDelete Delete)
     └────► Pod that tests the image

Each object goes with the one before it, and Kubernetes deletes the Job at its deadline. So nothing depends on the command.
"""

from dataclasses import dataclass

from cinderbank.client.files.workload import User, Workload
from cinderbank.file_restore.mounted import TOOLS_CHECK
from cinderbank.kube import velero
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.model import API_VERSION, GROUP
from cinderbank.runs.pvc.temporary import FILES_VOLUME
from cinderbank.text.mappings import deep_merge

CONTAINER = "files"
MOUNT_PATH = "/cinderbank-backup"
DEADLINE_SECONDS = 1200
"""How long the Job outlives a command that was killed."""
JOB_LABEL = f"{GROUP}/files"
"""The name of the Job, on the Job, its Pod, its PVC and its VolumeRestore."""
_ACCESS_MODES = ["ReadWriteOnce"]
_RESOURCES = {"cpu": "250m", "memory": "128Mi"}
_NO_EVICTION = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false", "karpenter.sh/do-not-disrupt": "true"}


def restore_fields(pvc: str) -> Raw:
    """Return the fields of a VolumeRestore for this PVC. The defaults would keep the volume, and use up a standby."""
    target = {"name": pvc, "mode": "Reserve", "reclaimPolicy": "Delete", "accessModes": _ACCESS_MODES}
    return {"target": {"persistentVolumeClaim": target}, "onDelete": "Delete", "standby": "Never"}


def pvc_name(pod: str) -> str:
    return f"{pod}-{FILES_VOLUME}"


def example_pod_name(job: str) -> str:
    """Return a name of the form that the Job's Pod will have, for dry runs."""
    return f"{job}-00000"


@dataclass(frozen=True, kw_only=True)
class Manifests:
    name: str
    """Of the Job, and of the VolumeRestore."""
    image: str
    user: User
    workload: Workload
    size_gib: int
    storage_class: str
    restore_spec: Raw

    def job(self) -> Raw:
        spec = {
            "backoffLimit": 0,
            "activeDeadlineSeconds": DEADLINE_SECONDS,
            "ttlSecondsAfterFinished": 0,
            "template": self._pod_template(),
        }
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": self._metadata(self.name), "spec": spec}

    def example_pod(self) -> Raw:
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": example_pod_name(self.name)}}
        return deep_merge(self._pod_template(), pod)

    def example_pvc(self) -> Raw:
        metadata = self._metadata(pvc_name(example_pod_name(self.name)))
        return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": self._pvc_spec()}

    def restore(self, job: Raw, pvc: str) -> Raw:
        metadata = self._metadata(self.name) | {"ownerReferences": [_owner(job)]}
        spec = deep_merge(self.restore_spec, restore_fields(pvc))
        return {"apiVersion": API_VERSION, "kind": VOLUME_RESTORE, "metadata": metadata, "spec": spec}

    def image_test(self, job: Raw) -> Raw:
        """Return a Pod without the volume. The Job's own pulls its image only after the restore, which may take hours."""
        metadata = {"name": f"{self.name}-image", "labels": velero.with_exclusion({}), "ownerReferences": [_owner(job)]}
        spec = self._pod_spec({"command": ["sh", "-c", TOOLS_CHECK]})
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}

    def _labels(self) -> dict[str, str]:
        """None is the workload's, or a Service would send requests to the Pod."""
        return velero.with_exclusion({JOB_LABEL: self.name})

    def _metadata(self, name: str) -> Raw:
        return {"name": name, "labels": self._labels()}

    def _pvc_spec(self) -> Raw:
        return {
            "storageClassName": self.storage_class,
            "accessModes": _ACCESS_MODES,
            "volumeMode": "Filesystem",
            "resources": {"requests": {"storage": f"{self.size_gib}Gi"}},
            # The CSI driver provisions no empty volume for a data source of a kind that it does not know.
            "dataSourceRef": {"apiGroup": GROUP, "kind": VOLUME_RESTORE, "name": self.name},
        }

    def _pod_template(self) -> Raw:
        # Only the container's mount is read-only: the node must be able to replay the journal.
        mount = {"name": FILES_VOLUME, "mountPath": MOUNT_PATH, "readOnly": True}
        spec = self._pod_spec({"command": ["sleep", "infinity"], "volumeMounts": [mount]})
        pvc = {"metadata": {"labels": self._labels()}, "spec": self._pvc_spec()}
        spec["volumes"] = [{"name": FILES_VOLUME, "ephemeral": {"volumeClaimTemplate": pvc}}]
        return {"metadata": {"labels": self._labels(), "annotations": _NO_EVICTION}, "spec": spec}

    def _pod_spec(self, container: Raw) -> Raw:
        """Return a spec that meets the Pod Security level `restricted`, or with the user root `baseline`."""
        is_root = self.user.uid == 0
        capabilities = {"drop": ["ALL"]}
        if is_root:
            capabilities["add"] = ["DAC_OVERRIDE"]  # `baseline` forbids the narrower DAC_READ_SEARCH
        limits = {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": capabilities}
        common = {
            "name": CONTAINER,
            "image": self.image,
            "resources": {"requests": _RESOURCES, "limits": _RESOURCES},
            "securityContext": limits,
        }
        return {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "nodeSelector": {"kubernetes.io/os": "linux"},
            "tolerations": list(self.workload.tolerations),
            "imagePullSecrets": list(self.workload.pull_secrets),
            "securityContext": {
                "runAsUser": self.user.uid,
                "runAsGroup": self.user.gid,
                "runAsNonRoot": not is_root,
                # As fsGroup, a group would make the kubelet change the owners and the modes of all files.
                "supplementalGroups": list(self.workload.groups),
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [common | container],
        }


def _owner(job: Raw) -> Raw:
    return {"apiVersion": "batch/v1", "kind": "Job", "name": job["metadata"]["name"], "uid": job["metadata"]["uid"]}
