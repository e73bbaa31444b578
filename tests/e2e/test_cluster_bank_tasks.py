"""Three tasks of an administrator on real nodes, by the commands of their pages.

They share one installation, whose bank is encrypted, locked and copied to a second bucket. Each has its own namespace.
"""

import json
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest

from tests.e2e.test_cluster_bank import LIMIT_SECONDS, READ, WRITE, deploy, first_backup, in_each, unique
from tests.e2e.test_pods import in_pod, pod
from tests.environment import apt, s3
from tests.fixtures.cloud import until
from tests.fixtures.cluster_bank import CHECK, CREATE, User, administrator, limited_to, team_member
from tests.fixtures.docs import blocks
from tests.fixtures.locked_bucket import LockedBucket
from tests.fixtures.namespace import GROUP, condition
from tests.fixtures.site import RealSite

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.pods]

ROLES = ("production", "staging", "old", "new", "attacked")
WIPE = f"echo ransom > /data/table; sync -f /data; {READ}"
PACKAGES = {"jq": "jq", "aws": "awscli"}
HELD_FOR_EVER = "example.org/never"


@dataclass(frozen=True)
class ClusterBankInstallation:
    site: RealSite
    admin: User
    offsite_bucket: str
    names: dict[str, str]
    """The namespace of each role."""
    written: dict[str, str]
    """The checksum of the backed-up data, by namespace."""

    def home(self, role):
        return self.site.namespace(self.names[role])

    def listed(self, home, bank):
        """Return the backups that the bucket has for a namespace, by ID."""
        printed = self.admin.runs(f"cinderbank bank list -n {home.name} --bank {bank} -o json 2>/dev/null")
        return {each["backupID"]: each for each in json.loads(printed)["backups"]}

    def deploy_and_read(self, home):
        deploy(self.site, home.name)
        return in_pod(home, "db-0", READ)

    def wait_until_protected(self, home):
        first_backup(home)

        def is_protected(parent):
            status = parent["status"]
            entries = [*status.get("notProtected", ()), *status.get("problems", ())]
            is_current = status["observedGeneration"] == parent["metadata"]["generation"]
            return is_current and home.name not in {each["namespace"] for each in entries}

        home.wait("cbank", "cluster", is_protected, seconds=LIMIT_SECONDS)


@pytest.fixture(scope="module")
def installation(stage, shared_nodes, tmp_path_factory):
    apt.ensure(stage.test_env, [package for program, package in PACKAGES.items() if not shutil.which(program)])
    site, server = stage.site("b"), s3.ready_store(stage.test_env, s3.MINIO)
    names = dict(zip(ROLES, unique(*ROLES), strict=True))
    selected = list(names.values())
    offsite_bucket = LockedBucket(server).name
    variables = {
        "AWS_ACCESS_KEY_ID": server.keys.access_key,
        "AWS_SECRET_ACCESS_KEY": server.keys.secret_key,
        "S3_ENDPOINT": server.endpoint,
        "S3_BUCKET": LockedBucket(server).name,
        "S3_PREFIX": "production",
    }
    with administrator(site, tmp_path_factory.mktemp("tasks") / "admin", selected, {}, **variables) as admin:
        running = [names["production"], names["old"], names["attacked"]]
        deploy(site, *running)
        written = in_each(site, running, WRITE)
        admin.runs(limited_to(CREATE, selected))
        admin.runs(CHECK)
        for name in running:
            first_backup(site.namespace(name))
        try:
            copy_to_offsite(admin, offsite_bucket)
            for name in running:
                admin.runs(f"kubectl -n {name} wait bank/cluster --for=condition=Copied --timeout=10m")
            yield ClusterBankInstallation(site, admin, offsite_bucket, names, written)
        finally:
            print(admin.home.run("get", "cbank,bank,vbp,vbk,vrs,pvc,pv", "--all-namespaces", "-o", "wide"))
            admin.home.run("delete", "cbank", "before", "offsite", "--ignore-not-found", "--wait=false")


def copy_to_offsite(admin, bucket):
    spec = admin.home.get("cbank", "cluster")["spec"]
    del spec["policy"]
    spec["bank"]["s3"]["bucket"] = bucket
    admin.home.apply({"apiVersion": GROUP, "kind": "ClusterBackupBank", "metadata": {"name": "offsite"}, "spec": spec})
    admin.home.wait("cbank", "offsite", lambda it: condition(it, "Ready")["status"] == "True", seconds=LIMIT_SECONDS)
    admin.home.patch("cbank", "cluster", {"spec": {"bank": {"copyTo": {"name": "offsite"}}}})


def is_locked(backup):
    return datetime.fromisoformat(backup["lockedUntil"]) > datetime.now(UTC) + timedelta(days=29)


def assert_has_only_the_clusters_banks(home):
    assert home.items("secrets") == []
    for bank in home.items("bank"):
        assert bank["metadata"]["name"] in ("cluster", "offsite")
        assert bank["spec"]["s3"]["prefix"] == f"production/{home.name}"


def test_a_team_is_recovered_after_its_token_was_stolen(installation, tmp_path):
    deselect, delete, unblock, recreate, history, restore, compare, rescue, discard, select = blocks(
        "docs/stolen-token.md"
    )
    admin, home = installation.admin, installation.home("attacked")
    [good] = installation.listed(home, "cluster")
    before_intrusion = datetime.now(UTC).isoformat()
    intruder = team_member(installation.site, home.name, tmp_path / "intruder")
    destroy_all_that_a_team_can(intruder, good)
    [of_wiped_data] = installation.listed(home, "cluster")
    assert of_wiped_data != good
    assert good in installation.listed(home, "offsite")

    def run(block, **more):
        return admin.runs(block, NAMESPACE=home.name, AT=before_intrusion, **more)

    run(deselect)
    run(delete)
    until(lambda: is_held_only_by_the_intruder(home), LIMIT_SECONDS, "the clean-up of the namespace")
    run(unblock)
    run(recreate)
    assert good in run(history)
    run(restore)
    assert installation.deploy_and_read(home) == installation.written[home.name]

    run(compare)
    run(rescue, S3_BUCKET=installation.offsite_bucket, SITE="site-a")
    rescued = installation.listed(home, "rescued.yaml")
    assert list(rescued) == [good] and is_locked(rescued[good])
    admin.runs("cinderbank bank check --bank rescued.yaml --level full")
    run(discard)
    assert installation.listed(home, "cluster") == {}

    run(select)
    installation.wait_until_protected(home)
    assert list(installation.listed(home, "cluster")) == [first_backup(home)["status"]["backupID"]]
    assert_has_only_the_clusters_banks(home)
    assert installation.listed(installation.home("production"), "cluster")


def destroy_all_that_a_team_can(intruder, backup_id):
    """Leave only a backup of wiped data, a volume with that data that waits for the PVC, and a finalizer."""
    home = intruder.home
    in_pod(home, "db-0", WIPE)
    intruder.runs("cinderbank delete data --all-backups --bank cluster --yes")
    source = {"persistentVolumeClaim": {"name": "data"}}
    of_copy = {"source": source, "bankRef": {"name": "offsite"}, "backupID": backup_id, "deletionPolicy": "Delete"}
    home.apply(
        {"apiVersion": GROUP, "kind": "VolumeBackup", "metadata": {"name": "copy"}, "spec": of_copy},
        {"apiVersion": GROUP, "kind": "VolumeBackup", "metadata": {"name": "wiped"}, "spec": {"source": source}},
    )
    home.wait_phase("vbk", "wiped", "Completed", seconds=LIMIT_SECONDS)
    home.run("delete", "vbk", "copy")
    home.patch("vbk", "wiped", {"metadata": {"finalizers": [HELD_FOR_EVER]}})
    home.run("delete", "statefulset/db", "pvc/data")
    intruder.runs("cinderbank restore --pvc data --reserve --yes --wait")
    intruder.runs(
        "RESTORE=$(kubectl get vrs -o name)\n"
        """kubectl patch "$RESTORE" --type merge -p '{"metadata": {"finalizers": null}}'\n"""
        "kubectl delete vrs,vbp,bank,recoverypoints --all"
    )


def is_held_only_by_the_intruder(home):
    left = home.items("vbk,vrs,vbp,bank,pvc,pod")
    return [each["metadata"].get("finalizers") for each in left] == [[HELD_FOR_EVER]]


def test_production_data_is_copied_into_staging(installation, tmp_path):
    restore, reserve, confirm, close = blocks("docs/staging.md")
    admin, production, staging = installation.admin, installation.home("production"), installation.home("staging")
    backups = installation.listed(production, "cluster")
    variables = {"FROM": production.name, "TO": staging.name, "PVC": "data"}

    admin.runs(restore, **variables)
    volume = admin.runs(f'{reserve}echo "$PV"', **variables).split()[-1]
    assert installation.deploy_and_read(staging) == installation.written[production.name]
    admin.runs(confirm, PV=volume)
    admin.runs(close)

    assert admin.home.items("bank,vrs,pvc") == []
    assert_has_only_the_clusters_banks(staging)
    team = team_member(installation.site, staging.name, tmp_path / "team")
    team.runs("kubectl wait bank/cluster --for=condition=Ready --timeout=5m")
    refusal = team.runs(f"! cinderbank restore --pvc {production.name}/data --to-pvc more --yes")
    assert "NoBackupFits" in refusal
    team.runs("cinderbank backup --pvc data --wait")
    assert {each["claim"] for each in installation.listed(staging, "cluster").values()} == {f"{staging.name}/data"}
    team.runs("cinderbank delete data --all-backups --bank cluster --yes")
    staging.run("delete", "statefulset/db", "pvc/data")
    staging.wait_gone("pv", volume, seconds=LIMIT_SECONDS)
    assert backups.keys() <= installation.listed(production, "cluster").keys()
    assert in_pod(production, "db-0", READ) == installation.written[production.name]


def test_a_namespace_is_renamed(installation, tmp_path):
    last_backup, copy, restore, first, await_copies, retire, use_earlier = blocks("docs/rename-namespace.md")
    admin, old, new = installation.admin, installation.home("old"), installation.home("new")

    def run(block, **more):
        return admin.runs(block, OLD=old.name, NEW=new.name, **more)

    newest = in_pod(old, "db-0", WRITE)
    old.run("delete", "statefulset/db", "--cascade=foreground")
    run(last_backup)
    earlier = installation.listed(old, "cluster")
    run(copy)
    run(restore)
    assert installation.deploy_and_read(new) == newest
    run(first)
    installation.wait_until_protected(new)
    run(await_copies)
    run(retire)
    run(retire.splitlines()[-1], S3_BUCKET=installation.offsite_bucket)

    for bank in ("cluster", "offsite"):
        found = installation.listed(new, bank)
        assert earlier.keys() <= found.keys() and all(map(is_locked, found.values()))
    assert_has_only_the_clusters_banks(new)
    team_member(installation.site, new.name, tmp_path / "team").runs(use_earlier, OLD=old.name, NEW=new.name)
    new.apply(pod(installation.site.stage, "earlier"))
    assert in_pod(new, "earlier", READ) == newest
    assert "BankNotFound" in run('! cinderbank bank list -n "$OLD" --bank cluster')
