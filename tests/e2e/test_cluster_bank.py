"""A ClusterBackupBank on real nodes with the real CSI driver, by the commands and manifests of the manual.

The operator is the chart's Pod, and a team has only the role `edit`.
"""

import os
import shutil
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from tests.e2e.test_pods import in_pod, pod
from tests.e2e.test_pvcs import STORAGE_CLASS, bound, pvc_manifest
from tests.environment import s3
from tests.environment.openstack import ceph
from tests.fixtures import runbook
from tests.fixtures.ceph import cluster_entry
from tests.fixtures.cloud import MIB, until
from tests.fixtures.cluster_bank import CHECK, CREATE, INSTALL, administrator, limited_to, site_down, team_member
from tests.fixtures.docs import blocks, with_openrc
from tests.fixtures.locked_bucket import LockedBucket
from tests.fixtures.namespace import Refused, condition, secret
from tests.fixtures.shop import delete_with_volumes, wait_for_backups
from tests.fixtures.site import OPERATOR_NAMESPACE

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.pods, pytest.mark.usefixtures("shared_nodes")]

LIMIT_SECONDS = 300
BACK_UP, RESTORE, ROLL_BACK = blocks("docs/teams.md")
BACKUP_AND_RESTORE, TEAM_POLICY = blocks("docs/teams.md", "yaml")
DEVICES = {"devices": {"enabled": True}}
READ = "sha256sum /data/table"
WRITE = f"head -c 5M /dev/urandom > /data/table; sync -f /data; {READ}"


@pytest.fixture
def bucket(stage):
    """The manual's variables for a new bucket with Object Lock."""
    server = s3.ready_store(stage.test_env, s3.MINIO)
    keys = {"AWS_ACCESS_KEY_ID": server.keys.access_key, "AWS_SECRET_ACCESS_KEY": server.keys.secret_key}
    return {**keys, "S3_ENDPOINT": server.endpoint, "S3_BUCKET": LockedBucket(server).name, "S3_PREFIX": "production"}


def unique(*names):
    return [f"{name}-{os.urandom(3).hex()}" for name in names]


def deploy(site, *names):
    """Apply what a team has in Git: its namespace, the PVC `data`, and a StatefulSet with the Pod `db-0`."""
    labels, template, pvc = {"app": "db"}, pod(site.stage, "data"), pvc_manifest("data", "cinder")
    pvc["metadata"]["labels"] = labels
    metadata = {"labels": labels, "annotations": template["metadata"]["annotations"]}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": metadata, "spec": template["spec"]}}
    application = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}
    for home in map(site.namespace, names):
        home.apply(STORAGE_CLASS, home.body, pvc, application)


def in_each(site, names, script):
    return {name: in_pod(site.namespace(name), "db-0", script) for name in names}


def volume_id(home, pvc):
    return bound(home, pvc)["spec"]["csi"]["volumeHandle"]


def create_pvc_with_data(site, home):
    """Create the namespace and the PVC `data` without a Pod, and return the ID of its volume."""
    home.apply(STORAGE_CLASS, home.body, pvc_manifest("data", "cinder"))
    found = volume_id(home, "data")
    until(lambda: site.cloud.volume(found).status == "available", LIMIT_SECONDS, "the volume of the bound PVC")
    site.stage.test_env.site(site.letter).write_volume(found, [(MIB, os.urandom(5 * MIB))])
    return found


def wait_for_pvcs(admin, **counts):
    def has_counts(found):
        return counts.items() <= found["status"].get("pvcs", {}).items()

    admin.home.wait("cbank", "cluster", has_counts, seconds=LIMIT_SECONDS)


def first_backup(home):
    """Wait for the namespace's first VolumeBackup, which must be of its PVC, locked and encrypted."""
    until(lambda: home.items("vbk"), LIMIT_SECONDS, f"a backup in {home.name}")
    first = min((each["metadata"] for each in home.items("vbk")), key=lambda it: it["creationTimestamp"])
    done = home.wait_phase("vbk", first["name"], "Completed", seconds=LIMIT_SECONDS)
    assert done["status"]["source"]["volumeID"] == volume_id(home, "data")
    assert datetime.fromisoformat(done["status"]["lockedUntil"]) > datetime.now(UTC) + timedelta(days=29)
    assert home.get("bank", "cluster")["status"]["encryption"]
    assert home.items("secrets") == []
    return done


def back_up_and_restore_with_kubectl(site, bucket, folder, values):
    """Return the statuses of a team's backup and restore."""
    home = site.namespace(*unique("team"))
    with administrator(site, folder / "admin", [home.name], values, **bucket) as admin:
        original = create_pvc_with_data(site, home)
        admin.runs(limited_to(CREATE, [home.name]))
        team = team_member(site, home.name, folder / "team").home
        team.apply(*yaml.safe_load_all(BACKUP_AND_RESTORE))
        done = first_backup(home), team.wait_phase("vrs", "before-upgrade", "Completed", seconds=LIMIT_SECONDS)
        assert site.volume_sha256(volume_id(home, "copy")) == site.volume_sha256(original)
    return [each["status"] for each in done]


def test_a_team_backs_up_and_restores_with_kubectl(stage, bucket, tmp_path):
    """At site B, because this operator serves all namespaces, and other suites leave hundreds of objects at site A."""
    back_up_and_restore_with_kubectl(stage.site("b"), bucket, tmp_path, {})


@pytest.mark.nightly
def test_a_ceph_key_for_the_operators_namespace_serves_a_team(stage, bucket, tmp_path):
    site = stage.site("a")
    system = site.namespace(OPERATOR_NAMESPACE)
    system.apply(system.body, secret("ceph-main", ceph.client_files(stage.test_env, "a")))
    values = {"ceph": {"clusters": [cluster_entry(site, "main", system.name) | {"secretName": "ceph-main"}]}}
    done = back_up_and_restore_with_kubectl(site, bucket, tmp_path, values)
    assert [each.get("noCeph") or each["transport"] for each in done] == ["Ceph", "Ceph"]
    system.delete("secret", "ceph-main")


@pytest.mark.nightly
def test_the_quick_start_of_the_readme(stage, bucket, tmp_path):
    as_admin, as_team = blocks("README.md")[3:5]
    log_in, generate_key, init, *wait_and_show = as_admin.removeprefix(INSTALL).splitlines()
    site, names = stage.site("b"), unique("readme")
    home = site.namespace(*names)
    with administrator(site, tmp_path / "admin", names, {}, **bucket) as admin:
        original = create_pvc_with_data(site, home)
        with_openrc(admin.folder)
        admin.runs("\n".join([log_in, generate_key, limited_to(init, names), *wait_and_show]))
        [first] = home.items("vbk")
        assert (first["status"]["phase"], first["status"]["source"]["volumeID"]) == ("Completed", original)
        team_member(site, home.name, tmp_path / "team").runs(as_team)
        assert site.volume_sha256(volume_id(home, "copy")) == site.volume_sha256(original)


@pytest.mark.nightly
def test_the_key_of_all_namespaces_is_rotated(stage, bucket, tmp_path):
    _encrypt, add_to_secret, remove_from_secret, add_to_banks, remove_from_banks = blocks("docs/encryption.md", "sh")
    site = stage.site("b")
    names = unique("first", "second")
    homes = [site.namespace(name) for name in names]
    with administrator(site, tmp_path / "admin", names, {}, **bucket) as admin:
        originals = [create_pvc_with_data(site, home) for home in homes]
        admin.runs(limited_to(CREATE, names))
        admin.runs(CHECK)
        [old_id] = admin.home.get("secret", "cluster-key")["data"]

        admin.runs(f"cinderbank bank key generate new.key\n{add_to_secret}")
        admin.runs(add_to_banks)
        output = admin.runs(remove_from_banks, OLD_ID=old_id)
        assert all(f"{name}: key {old_id} was removed" in output for name in names), output
        admin.runs(remove_from_secret, ENTRY=old_id)
        assert old_id not in admin.home.get("secret", "cluster-key")["data"]

        for home, original in zip(homes, originals, strict=True):
            team_member(site, home.name, tmp_path / home.name).runs(RESTORE)
            assert site.volume_sha256(volume_id(home, "copy")) == site.volume_sha256(original)


@pytest.mark.nightly
def test_a_team_policy_runs_hooks_and_its_backup_survives_the_namespace(stage, bucket, tmp_path):
    site, names = stage.site("b"), unique("hooks")
    home = site.namespace(*names)
    with administrator(site, tmp_path / "admin", names, DEVICES | {"hooks": True}, **bucket) as admin:
        deploy(site, *names)
        written = in_each(site, names, WRITE)
        admin.runs(limited_to(CREATE, names))
        team = team_member(site, home.name, tmp_path / "team")
        team.home.apply(yaml.safe_load(TEAM_POLICY))
        team.home.patch("vbp", "db", {"spec": {"trigger": "first"}})
        done = first_backup(home)
        assert (done["status"]["transport"], condition(done, "Consistent")["status"]) == ("Device", "True")
        home.wait(
            "vbp", "cluster", lambda it: condition(it, "Ready")["reason"] == "NoRemainingPVCs", seconds=LIMIT_SECONDS
        )
        back_up, list_backups = BACK_UP.splitlines()
        assert "HooksLeftOut" in team.runs(f"! {back_up}")
        team.runs(f"{back_up} --set 'hooks=[]'\n{list_backups}")

        delete_with_volumes(home)
        admin.runs(runbook.RESTORE_DELETED_NAMESPACE, NAMESPACE=home.name)
        deploy(site, *names)
        assert in_each(site, names, READ) == written


@pytest.mark.nightly
@pytest.mark.disaster
def test_one_manifest_protects_three_namespaces_and_one_command_restores_them(stage, bucket, tmp_path):
    a, b = stage.site("a"), stage.site("b")
    shop, blog, late = names = unique("shop", "blog", "late")
    with administrator(a, tmp_path / "a", names, {}, **bucket) as admin:
        deploy(a, shop, blog)
        admin.runs(limited_to(CREATE, names))
        deploy(a, late)
        written = in_each(a, names, WRITE)
        admin.runs(CHECK)
        for name in names:
            first_backup(a.namespace(name))
        wait_for_pvcs(admin, protected=3, unprotected=0)

        team = team_member(a, shop, tmp_path / "team")
        for words in (("secrets", "-n", OPERATOR_NAMESPACE), ("vbk", "-n", blog), ("pv",), ("cbank",)):
            with pytest.raises(Refused, match="Forbidden"):
                team.home.run("get", *words)
        assert in_pod(team.home, "db-0", WRITE) != written[shop]
        team.runs(RESTORE)
        team.home.apply(pod(stage, "copy"))
        team.runs(ROLL_BACK)
        assert in_pod(team.home, "copy", READ) == written[shop]
        assert in_each(a, names, READ) == written
        # A Cinder that is killed during an upload never ends it, and the clean-up of this test would wait for that.
        until(lambda: len(a.namespace(shop).items("vbk")) > 2, LIMIT_SECONDS, "the run after the rollback")
        wait_for_backups(a.namespace(shop))

        with site_down(a), administrator(b, tmp_path / "b", names, DEVICES, **bucket) as admin_b:
            shutil.copy(admin.folder / "bank.key", admin_b.folder)
            admin_b.home.apply(STORAGE_CLASS)
            init = limited_to(runbook.OPEN_CLUSTER_BANK, names)
            admin_b.runs(f"{init} --set 'policy.schedule=* * * * *' --set policy.jitter=", **runbook.SITES)
            assert [admin_b.home.get("namespace", name) for name in names] == [None] * 3
            admin_b.runs(runbook.RESTORE_CLUSTER, **runbook.SITES)
            deploy(b, *names)
            assert in_each(b, names, READ) == written
            for name in names:
                first_backup(b.namespace(name))
