"""One site of the rig with its cloud, cluster, bank and operator."""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any

from cinderbank.kube.client import KubeApi, connect
from tests.rig.kubernetes import cluster
from tests.rig.openstack.seed import write_clouds
from tests.rig.rig import SITES, Rig
from tests.stage.cloud import Cloud, Content, until
from tests.stage.namespace import GROUP, Namespace, Object, Refused, secret
from tests.stage.operator_process import ROOT, OperatorProcess

OPERATOR_NAMESPACE = "cinderbank-system"
OPERATOR_ACCOUNT = "cinderbank-operator"
PERSISTENT_VOLUMES = ROOT / "deploy/persistent-volumes.yaml"


class Stage:
    """The running rig, with the settings from .rig/env."""

    def __init__(self, rig: Rig, own_project: str | None = None, letters: Sequence[str] = SITES) -> None:
        """`own_project`: the name of a project that nobody else works in, at the sites with these `letters`."""
        self.rig = rig
        self.own_project = own_project
        self.environment = {
            name: value for part in rig.parts for name, (value, _remark) in part.environment(rig).items()
        }
        if own_project is not None:
            path = rig.state / f"clouds-{own_project}.yaml"
            write_clouds([*map(rig.site, letters)], path, own_project)
            self.environment["OS_CLIENT_CONFIG_FILE"] = str(path)
        if "OS_CLIENT_CONFIG_FILE" in self.environment:  # not in a rig without OpenStack
            os.environ["OS_CLIENT_CONFIG_FILE"] = self.environment["OS_CLIENT_CONFIG_FILE"]

    def cloud(self, name: str) -> Cloud:
        """Cloud a, b, a-admin or b-admin of the rig's clouds.yaml."""
        return Cloud(Path(self.environment["OS_CLIENT_CONFIG_FILE"]), name)

    def site(self, letter: str) -> Site:
        return Site(self, letter)


class Site:
    """Site "a" or "b"; or "z", which has only a cloud."""

    def __init__(self, stage: Stage, letter: str) -> None:
        self.stage = stage
        self.letter = letter
        self.cluster = cluster(stage.rig, letter)

    @cached_property
    def cloud(self) -> Cloud:
        """The first use needs the OpenStack part of the rig."""
        return self.stage.cloud(self.letter)

    def namespace(self, name: str) -> Namespace:
        return Namespace(self.cluster.kubectl, self.cluster.kubeconfig, name)

    def install(self) -> str:
        """Apply deploy/cinderbank.yaml, and wait for its CRDs. Returns the output of kubectl."""
        return install(self.namespace(OPERATOR_NAMESPACE))

    def install_persistent_volumes(self) -> None:
        """Apply deploy/persistent-volumes.yaml, which lets the operator manage PersistentVolumes."""
        self.namespace(OPERATOR_NAMESPACE).run("apply", "--server-side", "-f", str(PERSISTENT_VOLUMES))

    def allow_replacing_claims(self) -> None:
        """Apply deploy/replace-claims.yaml."""
        self.namespace(OPERATOR_NAMESPACE).run("apply", "--server-side", "-f", str(ROOT / "deploy/replace-claims.yaml"))

    def operator(self, settings: Mapping[str, str] = {}) -> OperatorProcess:
        """An operator with the ServiceAccount's rights; not started yet."""
        kubeconfig = self.cluster.kubeconfig_for_service_account(OPERATOR_NAMESPACE, OPERATOR_ACCOUNT)
        log = self.stage.rig.log("-".join(filter(None, ("operator", self.letter, self.stage.own_project))))
        text = {"CINDERBANK_LOG_FORMAT": "text"}
        return OperatorProcess(kubeconfig, log, {**text, **settings})

    @contextmanager
    def operator_api(self) -> Iterator[KubeApi]:
        """The API server with the rights of the operator's ServiceAccount, and no more."""
        kubeconfig = self.cluster.kubeconfig_for_service_account(OPERATOR_NAMESPACE, OPERATOR_ACCOUNT)
        before = os.environ.get("KUBECONFIG")
        os.environ["KUBECONFIG"] = str(kubeconfig)
        try:
            yield connect(5, 30, pool_size=4)
        finally:
            os.environ.pop("KUBECONFIG")
            if before is not None:
                os.environ["KUBECONFIG"] = before

    def make_volume(self, name: str, content: Content) -> str:
        """Create a volume, and write the content directly to the back end. Returns its id. `Cloud.make_volume` uses an
        image, and takes twice as long."""
        metadata = {"owner": "stage"}
        volume_id = self.cloud.make_blank_volume(name, content.size_gib, metadata=metadata)
        self.stage.rig.site(self.letter).write_volume(volume_id, content.pieces())
        return volume_id

    def volume_sha256(self, volume_id: str) -> str:
        """Hash the volume's bytes directly on the back end, without Cinder or Glance."""
        return str(self.stage.rig.site(self.letter).volume_sha256(volume_id))

    def furnish(self, namespace: Namespace, *, prefix: str, bank: str = "main", **spec: Any) -> None:
        """The namespace with the two Secrets and a BackupBank on `prefix`."""
        s3 = self.stage.environment
        keys = {"access-key-id": s3["S3_ACCESS_KEY"], "secret-access-key": s3["S3_SECRET_KEY"]}
        body = self.bank(bank, prefix=prefix)
        body["spec"] |= spec
        namespace.apply(
            namespace.body, secret("openstack", {"clouds.yaml": self.cloud.clouds_yaml}), secret("bank", keys), body
        )

    def bank(self, name: str, *, prefix: str, **changes: Any) -> Object:
        s3 = {
            "endpoint": self.stage.environment["S3_ENDPOINT"],
            "bucket": self.stage.environment["S3_BUCKET"],
            "prefix": prefix,
            "credentialsSecretRef": {"name": "bank"},
            **changes,
        }
        spec = {"s3": s3, "site": f"site-{self.letter}"}
        return {"apiVersion": GROUP, "kind": "BackupBank", "metadata": {"name": name}, "spec": spec}


def install(namespace: Namespace, tree: Path = ROOT) -> str:
    """Install into the cluster of this namespace. A CRD is Established before kubectl can find its kind."""
    said = namespace.run("apply", "--server-side", "--force-conflicts", "-f", str(tree / "deploy/cinderbank.yaml"))
    namespace.run("wait", "--for=condition=Established", "crd", "--all", "--timeout=240s")

    def all_are_known() -> bool:
        try:
            namespace.run("get", "vbk,vrs,vbp,bank")
        except Refused:
            return False
        return True

    until(all_are_known, 240, "the API server's discovery of our kinds")
    return said


CREDENTIALS = {"secretName": "openstack", "cloudName": "openstack"}


def backup(name: str, *, source: Mapping[str, Any], **spec: Any) -> Object:
    """A VolumeBackup into bank `main`."""
    body = {"source": source, "cloudCredentialsRef": CREDENTIALS, "bankRef": {"name": "main"}}
    return _object("VolumeBackup", name, {**body, **spec})


def restore(name: str, *, backup_id: str, target: Mapping[str, Any] = {}, **spec: Any) -> Object:
    """A VolumeRestore by backup id from bank `main`, as at a site that never saw the backup."""
    source = {"bank": {"bankRef": {"name": "main"}, "backupID": backup_id}}
    body = {"source": source, "cloudCredentialsRef": CREDENTIALS, "target": dict(target)}
    return _object("VolumeRestore", name, {**body, **spec})


def _object(kind: str, name: str, spec: Mapping[str, Any]) -> Object:
    return {"apiVersion": GROUP, "kind": kind, "metadata": {"name": name}, "spec": dict(spec)}
