"""A namespace with one PVC that a ClusterBackupBank serves, for an operator that runs as a process."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from tests.stage.namespace import GROUP, Namespace
from tests.stage.operator_process import ROOT, OperatorProcess
from tests.stage.site import OPERATOR_NAMESPACE, Site


@contextmanager
def served_namespace(site: Site, operator: OperatorProcess, home: Namespace, volume_id: str) -> Iterator[None]:
    """Run `operator` for all namespaces, with the ClusterBackupBank `cluster` for `home`. It is stopped at the end."""
    system, name, s3 = site.namespace(OPERATOR_NAMESPACE), home.name, site.stage.environment
    keys = {"access-key-id": s3["S3_ACCESS_KEY"], "secret-access-key": s3["S3_SECRET_KEY"]}
    spec = {
        "bank": site.bank("", prefix=f"{name}-cluster", credentialsSecretRef={"name": name})["spec"],
        "cloudCredentialsRef": {"secretName": name, "cloudName": "openstack"},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
    }
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    pv = {"capacity": {"storage": "1Gi"}, "csi": {"driver": "cinder.csi.openstack.org", "volumeHandle": volume_id}}
    pvc = {"volumeName": name, "resources": {"requests": {"storage": "1Gi"}}}
    site.install_persistent_volumes()
    system.run("apply", "--server-side", "-f", str(ROOT / "deploy/cluster-banks.yaml"))
    with ExitStack() as at_end:
        system.secret(name, {"clouds.yaml": site.cloud.clouds_yaml, **keys})
        at_end.callback(system.delete, "secret", name)
        at_end.callback(setattr, operator, "settings", operator.settings)
        operator.settings = {key: value for key, value in operator.settings.items() if key != "CINDERBANK_NAMESPACES"}
        operator.settings["CINDERBANK_CSI_AUTH_URLS"] = site.stage.rig.site(site.letter).auth_url
        operator.stop()
        at_end.callback(operator.stop)
        operator.start()
        at_end.callback(home.run, "delete", "cbank/cluster", "pvc/data", f"pv/{name}", "--ignore-not-found")
        home.apply(
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": common | pv},
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": common | pvc},
            {"apiVersion": GROUP, "kind": "ClusterBackupBank", "metadata": {"name": "cluster"}, "spec": spec},
        )
        home.run("wait", "cbank/cluster", "--for=condition=Ready", "--timeout=200s")
        yield
