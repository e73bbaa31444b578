"""Real Velero keeps the objects of a lost site, and the bank keeps its data, by the commands of docs/velero.md."""

import base64
import os
import shutil
from contextlib import contextmanager

import pytest

from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.api.suspension import SUSPEND_ANNOTATION
from tests.e2e.test_cluster_bank import LIMIT_SECONDS, bucket, unique, wait_for_pvcs  # noqa: F401
from tests.e2e.test_pvcs import bound
from tests.e2e.without_nodes import STATEFUL_SET, TEAM_POLICY, administrator, digests, wait_for_backups, write_data
from tests.fixtures import runbook, velero
from tests.fixtures.bucket import Bucket
from tests.fixtures.cluster_bank import CREATE, limited_to, site_down
from tests.fixtures.docs import blocks
from tests.fixtures.namespace import condition, phase_of

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly, pytest.mark.disaster]

EXCLUDE_OPERATOR, EXCLUDE_SECRETS, BACK_UP, RESTORE_NAMESPACES, RESTORE_OBJECTS, CHECK = blocks("docs/velero.md")
EXCLUSION = "velero.io/exclude-from-backup"
PASSWORD = os.urandom(12).hex()
RECLAIM_POLICIES = {"table-db-0": "Delete", "copy": "Retain"}
CREATE_OWN_BANK = (
    'cinderbank init -n "$NAMESPACE" --site site-a --endpoint "$S3_ENDPOINT" --bucket "$S3_BUCKET" --prefix own'
    " --key-file bank.key --yes"
)


def names(objects):
    return {each["metadata"]["name"] for each in objects}


@contextmanager
def other_namespaces_excluded(system):
    """Other tests leave their Secrets in the cluster, with the same credentials."""
    others = names(system.items("namespaces")) - {system.name}
    system.run("label", "namespace", *others, f"{EXCLUSION}=true")
    try:
        yield
    finally:
        system.run("label", "namespace", "--all", f"{EXCLUSION}-")


def run_application(site, admin, home):
    """Leave two PVCs with their backups, one of them made by a VolumeRestore. Return the digests of their data."""
    home.apply(home.body, STATEFUL_SET)
    home.run("label", "namespace", home.name, "team=sales")
    home.secret("login", {"password": PASSWORD})
    write_data(site, home, "table-db-0")
    admin.runs(limited_to(CREATE, [home.name]))
    home.apply(TEAM_POLICY)
    admin.runs(f"cinderbank backup -n {home.name} --pvc table-db-0 --wait")
    retain = "--set target.persistentVolumeClaim.reclaimPolicy=Retain"
    admin.runs(f"cinderbank restore -n {home.name} --pvc table-db-0 --to-pvc copy {retain} --yes --wait")
    for name, policy in RECLAIM_POLICIES.items():
        assert bound(home, name)["spec"]["persistentVolumeReclaimPolicy"] == policy
    written = write_data(site, home, *RECLAIM_POLICIES)
    home.patch("vbp", "db", {"spec": {"trigger": "at-a"}})
    wait_for_backups(home, "db", 2)
    home.run("annotate", "--overwrite", "bank/cluster", f"{SYNC_ANNOTATION}=now")
    home.wait("bank", "cluster", lambda it: it["status"]["catalog"]["recoveryPoints"], seconds=LIMIT_SECONDS)
    return written


def assert_no_credentials(stored, secrets):
    assert base64.b64encode(PASSWORD.encode()) in stored, "this search finds a Secret that is backed up"
    assert names(secrets) >= {"cluster-key", "cluster-s3", "main-key", "main-s3", "openstack"}
    for secret in secrets:
        for key, encoded in secret["data"].items():
            is_stored = encoded.encode() in stored or base64.b64decode(encoded).strip() in stored
            assert not is_stored, (secret["metadata"]["name"], key)


def assert_only_derived_objects_are_skipped(stored, home):
    def kept(kind, namespace=home.name):
        return names(it for it in stored if (it["kind"], it["metadata"].get("namespace")) == (kind, namespace))

    assert kept("BackupBank") == kept("RecoveryPoint") == set()
    assert kept("VolumeBackupPolicy") == {"db"}
    for kind in ("VolumeBackup", "VolumeRestore", "PersistentVolumeClaim"):
        assert kept(kind) == names(home.items(kind)) != set()
    assert kept("PersistentVolume", None) >= names(bound(home, name) for name in RECLAIM_POLICIES)
    assert "cinder" in kept("StorageClass", None)


def recover(admin, velero_home, home, backup):
    velero_home.wait_phase("backups.velero.io", backup, "Completed", seconds=LIMIT_SECONDS)
    admin.runs(RESTORE_NAMESPACES, BACKUP=backup)
    admin.runs(limited_to(runbook.OPEN_CLUSTER_BANK, [home.name]), **runbook.SITES)
    assert "The sync may begin" in admin.runs(runbook.RESTORE_CLUSTER, **runbook.SITES)
    reservations = names(home.items("vrs"))
    reserved_volumes = names(home.items("pv"))
    admin.runs(RESTORE_OBJECTS, BACKUP=backup, NAMESPACES=home.name)
    assert [phase_of(each) for each in velero_home.items("restores.velero.io")] == ["Completed"] * 2
    for name in reservations:
        home.wait_phase("vrs", name, "Completed", seconds=LIMIT_SECONDS)
    assert admin.runs(CHECK).count("Completed") >= len(RECLAIM_POLICIES)
    assert names(home.items("vrs")) == reservations, "no old restore runs again"
    assert names(home.items("pv")) == reserved_volumes
    assert "trigger" not in home.get("vbp", "db")["spec"]
    assert home.items("vbk") == []


def test_a_namespace_comes_back_with_its_objects_and_its_data(stage, bucket, tmp_path):  # noqa: F811
    a = stage.site("a")
    b = stage.site("b")
    shop, own, prefix = unique("shop", "own", "velero")
    lost = a.namespace(shop)
    home = b.namespace(shop)
    with administrator(a, tmp_path / "a", [shop, own], **bucket) as admin_a, other_namespaces_excluded(admin_a.home):
        written = run_application(a, admin_a, lost)
        admin_a.runs(CREATE_OWN_BANK, NAMESPACE=own)
        admin_a.runs(f"cinderbank suspend -n {shop}")
        with velero.server(a, admin_a.folder, prefix, "ReadWrite") as velero_a:
            admin_a.runs(EXCLUDE_OPERATOR + EXCLUDE_SECRETS + BACK_UP, NAMESPACE=own)
            backup = max(names(velero_a.items("backups.velero.io")))
            velero_a.wait_phase("backups.velero.io", backup, "Completed", seconds=LIMIT_SECONDS)
        store = Bucket(stage.environment)
        secrets = admin_a.home.items("secrets") + a.namespace(own).items("secrets")
        assert_no_credentials(velero.stored_bytes(store, prefix), secrets)
        assert_only_derived_objects_are_skipped(velero.stored_objects(store, prefix, backup), lost)

    # A's namespaces and volumes are deleted by now.
    with administrator(b, tmp_path / "b", [shop, own], **bucket) as admin_b, site_down(a, "csi"):
        shutil.copy(admin_a.folder / "bank.key", admin_b.folder)
        with velero.server(b, admin_b.folder, prefix, "ReadOnly") as velero_b:
            recover(admin_b, velero_b, home, backup)
        assert digests(b, home, *written) == written
        assert base64.b64decode(home.get("secret", "login")["data"]["password"]).decode() == PASSWORD
        assert names(home.items("statefulsets")) == {"db"}
        assert home.get("bank", "cluster")["spec"]["site"] == "site-b"

        # The suspension has come along with the namespace, but it names site A.
        metadata = home.get("namespace", shop)["metadata"]
        assert (metadata["labels"]["team"], metadata["annotations"][SUSPEND_ANNOTATION]) == ("sales", "site-a")
        home.patch("vbp", "db", {"spec": {"trigger": "at-b"}})
        wait_for_backups(home, "db", 2)
        assert condition(home.get("vbp", "db"), "Suspended").get("status") != "True"
        wait_for_pvcs(admin_b, protected=2, unprotected=0)

        # Otherwise the next recovery would take Velero for the controller of these PVCs.
        assert "manager: velero" not in home.run("get", "pvc", "--show-managed-fields", "-o", "yaml")
