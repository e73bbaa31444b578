"""PVCs and their surroundings, for the objects of samples.py. A volume's name also gives its ID."""

import copy

from cinderbank.kube.paths import object_path, persistent_volume_path, pvc_path
from cinderbank.runs.pvc.interface import CSI_DRIVER
from tests.ui.samples import ago, drill, made, point, policy, team_bank, verdict, volume_id


def path_of(raw):
    name = raw["metadata"]["name"]
    if raw["kind"] == "PersistentVolume":
        return persistent_volume_path(name)
    if raw["kind"] == "Deployment":
        return f"/apis/apps/v1/deployments/{name}"
    namespace = raw["metadata"]["namespace"]
    return (
        pvc_path(namespace, name)
        if raw["kind"] == "PersistentVolumeClaim"
        else object_path(raw["kind"], namespace, name)
    )


def moved(namespace, *objects):
    """Copies of the objects in another namespace."""
    found = copy.deepcopy(objects)
    for each in found:
        each["metadata"] |= {"namespace": namespace, "uid": f"{namespace}-{each['metadata']['uid']}"}
    return found


def pvc(name, volume=None, *, namespace="shop", phase="Bound", hours=999, **metadata):
    metadata |= {"name": name, "namespace": namespace, "uid": f"{namespace}-{name}", "creationTimestamp": ago(hours)}
    spec = {"resources": {"requests": {"storage": "1500Mi"}}}
    status = {"phase": phase}
    if phase != "Pending":
        spec["volumeName"] = f"pvc-{volume or name}"
        status["capacity"] = {"storage": "2Gi"}
    return {"kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec, "status": status}


def persistent_volume(volume, driver=CSI_DRIVER):
    spec = {"csi": {"driver": driver, "volumeHandle": volume_id(volume)}}
    return {"kind": "PersistentVolume", "metadata": {"name": f"pvc-{volume}"}, "spec": spec}


def bound(name, volume=None, **options):
    return pvc(name, volume, **options), persistent_volume(volume or name)


def operator(ready_pods):
    labels = {"app.kubernetes.io/name": "cinderbank"}
    return {
        "kind": "Deployment",
        "metadata": {"name": "cinderbank", "namespace": "cinderbank-system", "labels": labels},
        "spec": {"template": {"spec": {"containers": []}}},
        "status": {"readyReplicas": ready_pods},
    }


def team_policy(volumes, **options):
    """The default policy of the ClusterBackupBank `main`."""
    found = policy(volumes, unprotected=None, **options)
    found["spec"]["selector"] = {"remainingPVCs": True}
    found["spec"]["template"]["spec"]["cloudCredentialsRef"] = {"clusterBank": "main"}
    return found


def protected_namespace(namespace, pvc_count, backup_count=1):
    """All objects of a team whose PVCs have daily backups and a drill."""
    names = [f"{namespace}-data-{number}" for number in range(pvc_count)]
    own = [team_bank(*map(verdict, names)), team_policy(dict.fromkeys(names, 2))]
    others = []
    for name in names:
        backups = [made(name, 2 + 24 * day, pvc=name) for day in range(backup_count)]
        own += [*backups, *(point(name, 2 + 24 * day) for day in range(backup_count)), drill(backups[0])]
        others += bound(name, namespace=namespace)
    return [*moved(namespace, *own), *others]
