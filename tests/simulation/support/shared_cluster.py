"""A cluster whose teams have no credentials: one ClusterBackupBank serves all namespaces."""

import base64
import random
from dataclasses import replace

from cinderbank.api.view import AnyKind
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.kube.paths import kind_path, namespace_path, object_path, pvc_path, secret_path
from cinderbank.kube.pvc.driver_options import ZONE_LABEL
from cinderbank.text.mappings import deep_merge
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import CLASSES, DRIVER, NODE
from tests.simulation.support.site import SimulatedSite

SECRETS = {
    "openstack": {"clouds.yaml": b"{}"},
    "bank": {"access-key-id": b"admin-access-key", "secret-access-key": b"admin-secret-key"},
    "bank-key": {"key": base64.b64encode(random.Random(1).randbytes(32))},
}
SPEC = {
    "bank": {
        "site": "site-a",
        "s3": {
            "endpoint": "https://s3.example.org",
            "bucket": "backups",
            "prefix": "production",
            "credentialsSecretRef": {"name": "bank"},
        },
        "encryption": {"keySecretRef": {"name": "bank-key"}},
    },
    "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"},
    "namespaceSelector": {},
    "policy": {"schedule": "@daily", "retention": {"keepLast": 3}},
}


class Prefix(ObjectStore):
    """The part of a bucket under a prefix."""

    def __init__(self, bucket, location):
        self.bucket, self.location, self.prefix = bucket, location, f"{location.prefix.strip('/')}/".lstrip("/")

    def has_stale_listings(self):
        return False

    def where(self):
        return f"{self.location.endpoint_url}/{self.location.bucket}/{self.prefix}"

    def get(self, key, max_bytes):
        return self.bucket.get(self.prefix + key, max_bytes)

    def head(self, key):
        return self.bucket.head(self.prefix + key)

    def put(self, key, body, if_absent=False):
        return self.bucket.put(self.prefix + key, body, if_absent)

    def delete_many(self, keys):
        return self.bucket.delete_many([self.prefix + each for each in keys])

    def list_keys(self, prefix, delimiter="", start_after=""):
        for row in self.bucket.list_keys(self.prefix + prefix, delimiter, start_after and self.prefix + start_after):
            yield replace(row, key=row.key.removeprefix(self.prefix))

    def close(self):
        pass


class SharedCluster(SimulatedSite):
    operator_namespace = "cinderbank-system"

    def __init__(self, clock, folder, seed=1, staleness=None):
        super().__init__(clock, random.Random(seed), folder, staleness=staleness)
        self.plane.pvcs_path, self.triggers = "/api/v1/persistentvolumeclaims", 0

    def new_cluster(self):
        super().new_cluster()
        self.may_watch_pvcs = True
        for name in ("kube-system", self.operator_namespace):
            self.add_namespace(name)
        for name, data in SECRETS.items():
            self.add_secret(self.operator_namespace, name, data)
        self.kube.create("/api/v1/nodes", {"metadata": {"name": NODE, "labels": {ZONE_LABEL: "nova"}}})
        fast = {"provisioner": DRIVER, "reclaimPolicy": "Delete", "parameters": {"csi.storage.k8s.io/fstype": "xfs"}}
        self.kube.create(CLASSES, {"metadata": {"name": "fast"}, "volumeBindingMode": "Immediate", **fast})

    def store_at(self, location):
        return Prefix(self.stores[location.bucket], location)

    def add_namespace(self, name, **labels):
        labels = {"kubernetes.io/metadata.name": name, **labels}
        self.kube.put(namespace_path(name), {"metadata": {"name": name, "labels": labels}})

    def delete_namespace(self, name):
        """As the namespace controller does it: all content is deleted, and the namespace goes when it is empty."""
        self.kube.merge_patch(namespace_path(name), {"metadata": {"deletionTimestamp": f"{self.clock.now():%FT%TZ}"}})
        while content := [path for path in self.kube.objects if f"/namespaces/{name}/" in path]:
            for path in content:
                self.kube.remove(path)
            self.run(MINUTE)
        if self.kube.get(namespace_path(name)):
            self.kube.drop(namespace_path(name))

    def add_secret(self, namespace, name, data):
        encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
        self.kube.put(secret_path(namespace, name), {"metadata": {"name": name}, "data": encoded})

    def add_pvc(self, namespace, name, content=None, labels=None, gib=1, **spec):
        """Create a PVC, and its namespace if necessary. With `content`, wait for its volume and write it."""
        if not self.kube.get(namespace_path(namespace)):
            self.add_namespace(namespace)
        usual = {"storageClassName": "fast", "accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem"}
        spec = {**usual, "resources": {"requests": {"storage": f"{gib}Gi"}}, **spec}
        self.kube.create(pvc_path(namespace), {"metadata": {"name": name, "labels": labels or {}}, "spec": spec})
        if content is not None:
            self.run(10)
            self.volume(namespace, name).content = content

    def volume(self, namespace, pvc):
        return self.cloud.volumes[self.plane.volume_of(pvc, namespace)["spec"]["csi"]["volumeHandle"]]

    def create(self, kind, namespace, name, spec, **metadata):
        body = {"apiVersion": "cinderbank.io/v1alpha1", "kind": kind, "metadata": {"name": name, **metadata}}
        return self.kube.create(kind_path(kind, namespace), {**body, "spec": spec})

    def get(self, kind, namespace, name="cluster"):
        return self.kube.get(object_path(kind, namespace, name))

    def edit(self, kind, namespace, name="cluster", **spec):
        self.kube.merge_patch(object_path(kind, namespace, name), {"spec": spec})

    def reason(self, kind, namespace, name="cluster", condition="Ready"):
        return AnyKind(self.get(kind, namespace, name)).condition(condition).reason

    def install(self, name="cluster", **changes):
        self.create("ClusterBackupBank", "", name, deep_merge(SPEC, changes))
        self.run(30)

    def back_up_all(self):
        self.triggers += 1
        self.edit("ClusterBackupBank", "", policy={"trigger": str(self.triggers)})
        self.run(180)

    @property
    def summary(self):
        return self.get("ClusterBackupBank", "")["status"]
