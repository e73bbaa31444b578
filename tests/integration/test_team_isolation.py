"""The main cases of tests/simulation/scenarios/test_team_isolation.py, with a real API server, a user with the role `edit`, and an operator that
has only the permissions of deploy/. No volume data is transferred."""

import base64
import json
import os
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from cinderbank import cli
from cinderbank.api.view import AnyKind
from cinderbank.kube.paths import kind_path
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.text.mappings import deep_merge
from tests.fixtures.cloud import until
from tests.fixtures.namespace import GROUP, Namespace, Refused, secret
from tests.fixtures.site import OPERATOR_NAMESPACE, ROOT
from tests.simulation.support.isolation_cases import (
    BACKUP,
    BANK,
    CHECK,
    CLUSTER_BANK,
    CLUSTER_CLOUD,
    POLICY,
    REFERENCES,
    RESTORE,
    STANDBY,
)

SECONDS = 60
CANARY = "confidential"
PERMISSIONS = f"--filename={ROOT}/deploy/cluster-banks.yaml"
VOLUME = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}


class AsTeam(Namespace):
    def __init__(self, cluster, name):
        super().__init__(cluster.kubectl, cluster.kubeconfig, name)
        self.cluster = cluster

    def _command(self, *words):
        return super()._command(f"--as={self.name}", *words)

    def find(self, kind, name="cluster"):
        """Read as the administrator, which needs no kubectl process."""
        found = self.cluster.request("GET", f"{kind_path(kind, self.name)}?fieldSelector=metadata.name={name}")
        return next(iter(found["items"]), {})

    def reaches(self, kind, name, reason):
        try:
            until(lambda: AnyKind(self.find(kind, name)).condition("Ready").reason == reason, SECONDS, reason)
        except TimeoutError:
            pytest.fail(f"{kind} {name} lacks the reason {reason}: {self.find(kind, name).get('status')}")
        return self.find(kind, name)


def manifest(kind, name, spec, api_version=GROUP, **metadata):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec}


def pvc(name, volume_name, **metadata):
    spec = VOLUME | {"volumeName": volume_name, "resources": {"requests": {"storage": "1Gi"}}}
    return manifest("PersistentVolumeClaim", name, spec, "v1", **metadata)


def add_team(site, name, labels, volume_id=None):
    namespace = site.namespace(name)
    binding = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "team"}}
    binding |= {
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "User", "name": name}],
    }
    objects = [deep_merge(namespace.body, {"metadata": {"labels": labels}}), binding]
    if volume_id:
        spec = VOLUME | {"capacity": {"storage": "1Gi"}, "csi": {"driver": CSI_DRIVER, "volumeHandle": volume_id}}
        spec["claimRef"] = {"namespace": name, "name": "data"}
        objects += [manifest("PersistentVolume", name, spec, "v1"), pvc("data", name)]
    namespace.apply(*objects)
    return AsTeam(site.cluster, name)


@pytest.fixture(scope="module")
def shared(site):
    name, admin, s3 = f"isolation-{os.urandom(3).hex()}", site.namespace(OPERATOR_NAMESPACE), site.stage.environment
    names, labels = [f"{name}-{each}" for each in ("team", "shop", "outsider")], {"backup": name}
    with ExitStack() as cleanup:
        site.install_persistent_volumes()
        admin.run("apply", "--server-side", PERMISSIONS)
        cleanup.callback(admin.run, "delete", PERMISSIONS)
        volumes = [site.cloud.make_blank_volume(each, 1, metadata={"test": name}) for each in ("orders", CANARY)]
        for each in volumes:
            cleanup.callback(site.cloud.delete_volume, each)
        cleanup.callback(admin.run, "delete", "namespace,pv,secret", name, *names, "--wait=false", "--ignore-not-found")
        team, shop, outsider = map(add_team, [site] * 3, names, (labels, labels, {}), (*volumes, None), strict=False)
        operator = site.operator({"CINDERBANK_CSI_AUTH_URLS": site.cloud.entry["auth"]["auth_url"]})
        cleanup.callback(operator.stop)
        operator.start()
        keys = {"access-key-id": s3["S3_ACCESS_KEY"], "secret-access-key": s3["S3_SECRET_KEY"]}
        spec = {
            "bank": site.bank("", prefix=name, credentialsSecretRef={"name": name})["spec"],
            "cloudCredentialsRef": {"secretName": name, "cloudName": "openstack"},
            "namespaceSelector": {"matchLabels": labels},
            "policy": {"schedule": "@yearly"},
        }
        spec["bank"]["maintenance"] = {"suspend": True}
        admin.apply(secret(name, keys | {"clouds.yaml": site.cloud.clouds_yaml}))
        admin.run("create", "-f", "-", stdin=json.dumps(manifest("ClusterBackupBank", "cluster", spec)))
        cleanup.callback(admin.run, "delete", "clusterbackupbank", "cluster")
        for each in (team, outsider):
            cleanup.callback(each.run, "delete", "vbk,vrs,volumestandbys", "--all")
        bank, other = (each.reaches(BANK, "cluster", "Validated") for each in (team, shop))
        before = site.cloud.volume(volumes[1]).to_dict()

        yield SimpleNamespace(name=name, team=team, shop=shop, outsider=outsider, volumes=volumes, bank=bank)

        seen = "".join(it.run("get", "bank,vbk,vrs,vbp,volumestandbys,events", "-o", "json") for it in (team, outsider))
        assert [each for each in (CANARY, s3["S3_SECRET_KEY"], other["status"]["bankID"]) if each in seen] == []
        assert site.cloud.volume(volumes[1]).to_dict() == before
        assert shop.get("pvc", "data")["status"]["phase"] == "Bound"


def test_a_team_cannot_write_or_read_what_the_operator_trusts(shared):
    patch = "--type=merge -p {}"
    for command in (
        f"get secret {shared.name} -n {OPERATOR_NAMESPACE}",
        f"get recoverypoints -n {shared.shop.name}",
        f"patch clusterbackupbank cluster {patch}",
        f"patch bank cluster --subresource=status {patch}",
        f"patch pvc data --subresource=status {patch}",
        f"patch pv {shared.team.name} {patch}",
        f"label namespace {shared.team.name} a=b",
        "create quota more",
        f"create configmap grant -n {OPERATOR_NAMESPACE}",
    ):
        with pytest.raises(Refused, match="is forbidden"):
            shared.team.run(*command.split())


def test_omitted_references_are_filled_in_and_reach_only_own_volumes(shared):
    team, (own, foreign) = shared.team, shared.volumes
    restore = {"source": {"bank": {"selector": {"volumeID": foreign}}}, "drill": True}
    objects = [
        manifest(BACKUP, "short", {"source": {"volumeID": foreign}, "deletionPolicy": "Delete"}),
        manifest(RESTORE, "short", restore),
        manifest(POLICY, "short", {"schedule": "@yearly", "selector": {"metadata": {"test": shared.name}}}),
        manifest(STANDBY, "short", {"site": "site-b"}),
        manifest(CHECK, "short", {}),
    ]
    team.apply(*objects)
    assert team.reaches(BACKUP, "short", "VolumeNotFound")["spec"].items() >= REFERENCES.items()
    assert team.reaches(RESTORE, "short", "NoBackupFits")["spec"].items() >= CLUSTER_CLOUD.items()
    policy = team.reaches(POLICY, "short", "OnSchedule")
    assert own in str(policy["status"]) and foreign not in str(policy)
    until(lambda: all("bankRef" in team.find(it, "short")["spec"] for it in (STANDBY, CHECK)), SECONDS, "the defaults")
    team.apply(*objects)  # as a GitOps tool does
    assert team.find(POLICY, "short")["spec"] == policy["spec"]


def test_a_volume_type_without_a_storage_class_is_refused(shared):
    spec = {"source": {"bank": {"selector": {"volumeName": "orders"}}}, "drill": True, "target": {"volumeType": "gold"}}
    shared.team.apply(manifest(RESTORE, "gold", spec))
    assert '"gold"' in str(shared.team.reaches(RESTORE, "gold", "NotAllowedForTeams")["status"])


def test_an_object_cannot_change_its_credentials_or_bank(shared):
    source = {"bank": CLUSTER_BANK | {"selector": {"volumeName": "none"}}}
    own = {"cloudCredentialsRef": {"secretName": "own", "cloudName": "openstack"}}
    switch = {"cloudCredentialsRef": {"clusterBank": "cluster", "secretName": None, "cloudName": None}}
    shared.team.apply(
        manifest(BACKUP, "fixed", CLUSTER_BANK | own | {"source": {"volumeName": "none"}}),
        manifest(RESTORE, "fixed", own | {"source": source}),
        manifest(STANDBY, "fixed", CLUSTER_BANK | own | {"site": "site-b"}),
    )
    for kind in (BACKUP, RESTORE, STANDBY):
        no_bank = {"source": {"bank": {"bankRef": None}}} if kind == RESTORE else {"bankRef": None}
        for change in (switch, {"cloudCredentialsRef": None}, no_bank):
            with pytest.raises(Refused, match="cannot be changed"):
                shared.team.patch(kind, "fixed", {"spec": change})


def test_a_pvc_that_names_a_foreign_persistent_volume_is_not_backed_up(shared):
    shared.team.apply(
        pvc("forged", shared.shop.name, annotations={"pv.kubernetes.io/bind-completed": "yes"}),
        manifest(BACKUP, "forged", {"source": {"persistentVolumeClaim": {"name": "forged"}}}),
    )
    assert shared.volumes[1] not in str(shared.team.reaches(BACKUP, "forged", "ClaimNotBound"))


def test_a_namespace_that_is_not_selected_gets_nothing(shared):
    outsider, spec = (
        shared.outsider,
        deep_merge(shared.bank["spec"], {"s3": {"prefix": f"{shared.name}/{shared.outsider.name}"}}),
    )
    outsider.apply(
        manifest(BANK, "cluster", spec) | {"status": {"bankID": shared.bank["status"]["bankID"]}},
        manifest(BANK, "own", {key: value for key, value in spec.items() if key != "clusterBank"}),
        manifest(BACKUP, "foreign", REFERENCES | {"source": {"volumeID": shared.volumes[1]}}),
    )
    assert "bankID" not in outsider.find(BANK).get("status", {})
    outsider.reaches(BACKUP, "foreign", "NamespaceNotServed")
    outsider.reaches(BANK, "own", "SecretNotFound")
    with pytest.raises(Refused, match="cannot be changed"):
        outsider.patch(BANK, "own", {"spec": {"clusterBank": "own"}})
    until(lambda: not outsider.find(BANK), SECONDS, "the deletion of the forged BackupBank")


def assert_repaired(shared):
    until(lambda: shared.team.find(BANK).get("spec") == shared.bank["spec"], SECONDS, "the repair")
    assert shared.team.reaches(BANK, "cluster", "Validated")["status"]["bankID"] == shared.bank["status"]["bankID"]


@pytest.mark.parametrize(
    "change",
    [
        {"s3": {"credentialsSecretRef": {"name": "own"}}, "lock": {"mode": "Governance", "days": 7}},
        {"encryption": {"keySecretRef": {"name": "key"}}},
    ],
    ids=["secret and lock", "encryption"],
)
def test_an_edited_child_is_repaired(shared, change):
    shared.team.secret("key", {"key": base64.b64encode(os.urandom(32)).decode()})
    shared.team.patch(BANK, "cluster", {"spec": change})
    assert_repaired(shared)


def test_a_child_with_a_forged_prefix_is_replaced(shared):
    forged = manifest(BANK, "cluster", shared.shop.find(BANK)["spec"], finalizers=["example.org/keep"])

    def replace():
        try:
            return shared.team.run("replace", "--force", "-f", "-", stdin=json.dumps(forged))
        except Refused as error:  # the operator may create its child first
            assert "already exists" in str(error)

    until(replace, SECONDS, "the forged BackupBank")
    try:
        until(lambda: AnyKind(shared.team.find(BANK)).is_deleting, SECONDS, "its deletion")
        assert "bankID" not in shared.team.find(BANK)["status"]
    finally:
        shared.team.patch(BANK, "cluster", {"metadata": {"finalizers": None}})
    assert_repaired(shared)


def test_a_namespace_that_is_created_again_needs_a_grant(shared, site):
    name, admin = f"{shared.name}-reused", site.namespace(OPERATOR_NAMESPACE)

    def create():
        team = add_team(site, name, {"backup": shared.name})
        team.apply(pvc("data", "none"))
        return team, team.reaches(BANK, "cluster", "Validated")["status"]

    with ExitStack() as cleanup:
        cleanup.callback(admin.run, "delete", "configmaps", f"--selector=cinderbank.io/namespace={name}")
        cleanup.callback(admin.run, "delete", "namespace", name, "--wait=false", "--ignore-not-found")
        assert "visibility" not in create()[1]
        admin.run("delete", "namespace", name, "--timeout=200s")
        team, status = create()
        assert status["visibility"]["needsGrant"]
        assert cli.main(["grant", "-n", name, "--yes", f"--kubeconfig={site.cluster.kubeconfig}"]) == 0
        assert "visibility" not in team.find(BANK)["status"]
