"""Real Flux applies a ClusterBackupBank, a team's policy and an application, with the Kustomizations of docs/gitops.md."""

import base64
import json
import os
from contextlib import contextmanager
from dataclasses import dataclass

import pytest
import yaml

from cinderbank.api.suspension import annotated_site
from cinderbank.text.mappings import deep_merge
from tests.e2e.test_cluster_bank import LIMIT_SECONDS, unique, wait_for_pvcs
from tests.e2e.test_pvcs import STORAGE_CLASS, pvc_manifest
from tests.e2e.without_nodes import (
    LABELS,
    STATEFUL_SET,
    TEAM_POLICY,
    administrator,
    digests,
    wait_for_backups,
    write_data,
)
from tests.fixtures import runbook
from tests.fixtures.bucket import Bucket
from tests.fixtures.cluster_bank import SELECTOR_KEY, User
from tests.fixtures.docs import blocks
from tests.fixtures.flux import KUSTOMIZATION, Flux, controller
from tests.fixtures.namespace import GROUP, Namespace, condition, phase_of, secret
from tests.fixtures.site import OPERATOR_NAMESPACE, RealSite
from tests.gitops.flux import FILE as HEALTH_CHECKS

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly]

[KUSTOMIZATIONS] = [each for each in blocks("docs/gitops.md", "yaml") if "dependsOn" in each]
COMPONENT = {"spec": yaml.safe_load(HEALTH_CHECKS.read_text())["spec"]}
KEY = base64.b64encode(os.urandom(32)).decode()
APPLICATION = [STATEFUL_SET, deep_merge(pvc_manifest("data", "cinder"), {"metadata": {"labels": LABELS}})]
PVCS = ("data", "table-db-0")
BACKUP = {
    "apiVersion": GROUP,
    "kind": "VolumeBackup",
    "metadata": {"name": "from-git"},
    "spec": {"source": {"persistentVolumeClaim": {"name": "data"}}},
}


def policy(**fields):
    return deep_merge(TEAM_POLICY, {"spec": fields})


def bank_directory(site, namespace):
    """Return the ClusterBackupBank, which is the same at both sites, and this site's Secrets."""
    s3 = site.stage.environment
    bank = site.bank("", prefix=namespace, credentialsSecretRef={"name": "cluster-s3"})["spec"]
    spec = {
        "bank": bank | {"site": "unset", "encryption": {"keySecretRef": {"name": "cluster-key"}}},
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"},
        "namespaceSelector": {"matchLabels": {SELECTOR_KEY: namespace}},
        "policy": {"schedule": "0 0 29 2 *"},
    }
    secrets = [
        secret("openstack", {"clouds.yaml": site.cloud.clouds_yaml}),
        secret("cluster-s3", {"access-key-id": s3["S3_ACCESS_KEY"], "secret-access-key": s3["S3_SECRET_KEY"]}),
        secret("cluster-key", {"key": KEY}),
    ]
    parent = {"apiVersion": GROUP, "kind": "ClusterBackupBank", "metadata": {"name": "cluster"}, "spec": spec}
    return [parent, *(deep_merge(each, {"metadata": {"namespace": OPERATOR_NAMESPACE}}) for each in secrets)]


@dataclass
class ManagedSite:
    site: RealSite
    admin: User
    flux: Flux
    home: Namespace

    def shop(self, *more):
        """Return the directory of the team, with these objects beside the application."""
        return [self.home.body, *APPLICATION, *more]

    def resume_application(self):
        self.flux.home.patch(KUSTOMIZATION, "shop", {"spec": {"suspend": False}})


@contextmanager
def managed_site(site, folder, namespace):
    """Flux has applied the bank, and the application is still suspended."""
    with administrator(site, folder, [namespace]) as admin, controller(site, folder / "flux") as flux:
        at = ManagedSite(site, admin, flux, site.namespace(namespace))
        flux.publish(bank=bank_directory(site, namespace), shop=at.shop(policy()))
        bank, shop = yaml.safe_load_all(KUSTOMIZATIONS.replace("site-a", f"site-{site.letter}"))
        flux.home.apply(bank, deep_merge(shop, {"spec": {"targetNamespace": namespace, "suspend": True}}))
        flux.require_ready("bank")
        assert condition(admin.home.get("cbank", "cluster"), "Ready")["status"] == "True"
        yield at


def check_first_sync(at):
    """The policy arrives before the namespace has a bank, and before its PVCs are bound. Flux must wait for both."""
    at.home.run("delete", "storageclass", "cinder")
    at.resume_application()
    at.home.wait(
        "vbp", "db", lambda it: condition(it, "Ready").get("reason") == "NothingSelected", seconds=LIMIT_SECONDS
    )
    at.home.apply(STORAGE_CLASS)
    at.flux.require_ready("shop")


def check_no_drift(at):
    """Flux logs what its server-side dry run has found for each object."""
    at.flux.sync()
    actions = {}
    for line in at.site.stage.test_env.log(f"kustomize-controller-{at.site.letter}").read_text().splitlines():
        if at.flux.revision in line and "server-side apply completed" in line:
            actions |= json.loads(line)["output"]
    assert {"ClusterBackupBank/cluster", f"VolumeBackupPolicy/{at.home.name}/db"} <= actions.keys()
    assert set(actions.values()) == {"unchanged"}, actions


def assert_policy_fails(at):
    ready = at.flux.result("shop")
    assert ready["reason"] == "HealthCheckFailed"
    assert f"VolumeBackupPolicy/{at.home.name}/db status: 'Failed'" in ready["message"]


def check_health_states(at):
    at.flux.publish(shop=at.shop(policy(timeZone="Nowhere/Atlantis")))
    assert_policy_fails(at)

    # A missed RPO is a failure only with the component.
    at.flux.sync(shop=at.shop(policy(rpo="1s")))
    assert condition(at.home.get("vbp", "db"), "RPOMet")["status"] == "False"
    at.flux.home.patch(KUSTOMIZATION, "shop", COMPONENT)
    assert_policy_fails(at)

    at.flux.home.patch(KUSTOMIZATION, "bank", COMPONENT)
    at.flux.sync(shop=at.shop(policy(), BACKUP))
    assert phase_of(at.home.get("vbk", "from-git")) == "Completed", "Flux waits for a running backup"


def check_rollback(at, written):
    """The operator recreates a PVC that is in Git."""
    write_data(at.site, at.home, "data")
    at.admin.runs(f"cinderbank rollback -n {at.home.name} --pvc data --yes")
    at.flux.sync()
    assert digests(at.site, at.home, "data")["data"] == written["data"]


def check_suspension(at):
    """Flux reverts a patch of the policy, but not the switch of the namespace."""
    at.admin.runs(f"cinderbank suspend -n {at.home.name}")
    at.home.patch("vbp", "db", {"spec": {"suspend": True}})
    relabeled = deep_merge(at.home.body, {"metadata": {"labels": {"team": "sales"}}})
    at.flux.sync(shop=[relabeled, *APPLICATION, policy(), BACKUP])
    assert not at.home.get("vbp", "db")["spec"].get("suspend")
    assert annotated_site(at.home.get("namespace", at.home.name)) == "site-a"
    assert [condition(each, "Suspended")["status"] for each in at.home.items("vbp")] == ["True", "True"]
    check_no_drift(at)


def check_pruning(at):
    """Everything leaves Git, the bank together with its Secrets. No backup is deleted, and no finalizer hangs."""
    bucket = Bucket(at.site.stage.environment)
    stored = set(bucket.keys(at.home.name))
    at.flux.sync(shop=at.shop())
    at.home.wait_gone("vbk", "from-git", seconds=LIMIT_SECONDS)
    assert [each["metadata"]["name"] for each in at.home.items("bank,vbp")] == ["cluster", "cluster"]
    assert [phase_of(each) for each in at.home.items("vbk")] == ["Completed"] * len(PVCS)
    at.flux.sync(bank=[], shop=[])
    at.home.wait_gone("cbank", "cluster", seconds=LIMIT_SECONDS)
    at.home.wait_gone("namespace", at.home.name, seconds=LIMIT_SECONDS)
    assert stored and stored <= set(bucket.keys(at.home.name))


def run_policy(at, *others):
    at.flux.sync(shop=at.shop(policy(trigger="now"), *others))
    wait_for_backups(at.home, "db", len(PVCS))
    wait_for_pvcs(at.admin, protected=len(PVCS), unprotected=0)


def test_flux_manages_one_site_and_syncs_another_after_the_runbook(stage, tmp_path):
    [namespace] = unique("shop")
    with managed_site(stage.site("a"), tmp_path / "a", namespace) as at:
        check_first_sync(at)
        written = write_data(at.site, at.home, *PVCS)
        check_health_states(at)
        check_rollback(at, written)
        run_policy(at, BACKUP)
        check_no_drift(at)
        check_suspension(at)
        check_pruning(at)

    with managed_site(stage.site("b"), tmp_path / "b", namespace) as at:
        assert "The sync may begin" in at.admin.runs(runbook.RESTORE_CLUSTER, **runbook.SITES)
        at.resume_application()
        at.flux.require_ready("shop")
        assert digests(at.site, at.home, *PVCS) == written
        run_policy(at)
        check_no_drift(at)
