"""Scenarios of `restore --all-pvcs --all-namespaces` at a recovery site that has only the ClusterBackupBank."""

import base64
import json

import pytest

from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.errors import Forbidden
from cinderbank.kube.paths import namespace_path
from cinderbank.text.mappings import deep_merge
from tests.simulation.support.clock import DAY, HOUR
from tests.simulation.support.serial_executor import SerialExecutor
from tests.simulation.support.shared_cluster import SECRETS, SPEC
from tests.simulation.support.two_clusters import ReplaceableCluster

PARENT, BACKUP, RESTORE = "ClusterBackupBank", "VolumeBackup", "VolumeRestore"
DATA = {("shop", "data"): "prices", ("team", "data"): "orders", ("team", "logs"): "lines"}
COMMAND = ("restore", "--all-pvcs", "--all-namespaces")


class RecoveryCluster(ReplaceableCluster):
    def restore(self, *options, code=0, says=()):
        done = self.command(*COMMAND, *options)
        assert done.code == code and all(each in done.text for each in says), done.text
        assert "--failover-from" not in done.text, done.text
        return done

    def plan(self, *options, **expected):
        return json.loads(self.restore("--dry-run", "-o", "json", *options, **expected).out)

    def sync(self, data=DATA):
        for key in data:
            self.add_pvc(*key)
        self.run(60)
        assert {key: self.volume(*key).content for key in data} == data

    def restored(self):
        runs = [it for it in self.all(RESTORE) if not it["spec"].get("dryRun")]
        return sorted(
            (it["metadata"]["namespace"], it["spec"]["target"]["persistentVolumeClaim"]["name"]) for it in runs
        )


def prepare(clock, folder):
    site = RecoveryCluster(clock, folder)
    EXECUTOR_FACTORY.set(lambda _: SerialExecutor())
    for key, content in DATA.items():
        site.add_pvc(*key, content)
    site.install()
    site.back_up_all()
    return site


def _restores_the_plan(site, *options):
    planned = {row["backupID"] for row in site.plan(*options)["plan"]}
    items = json.loads(site.restore("--yes", "--wait", "-o", "json", *options, says=["The sync may begin"]).out)[
        "items"
    ]
    assert {it["status"]["resolved"]["backupID"] for it in items} == planned


@pytest.mark.sweep
def test_one_command_restores_all_namespaces_and_backups_start(site):
    site.fail_over(namespaceSelector={"matchLabels": {"backup": "yes"}})
    _restores_the_plan(site)
    site.restore("--wait", says=["already has"])
    site.sync()
    site.volume("team", "data").content = "newer orders"
    site.run(DAY, may_doze=True)
    site.run(120)
    assert site.summary["pvcs"]["protected"] == 3, site.summary
    site.restore("--yes", "--wait")
    site.restore("--yes", "--wait", "--site", "site-a")
    assert site.restored() == [*DATA] and site.volume("team", "data").content == "newer orders"


@pytest.mark.sweep
def test_the_runbook_starts_backups_in_a_bank_that_was_read_only(site):
    site.fail_over(bank={"accessMode": "ReadOnly"})
    site.add_secret(site.operator_namespace, "openstack", {"clouds.yaml": b"clouds: {openstack: {}}"})
    _restores_the_plan(site, "--cluster-bank=cluster", "--site=site-a", "--same-run")
    site.sync()
    for option in ("--set=accessMode=ReadWrite", "--now"):
        done = site.command("init", "--cluster", option)
        assert done.code == 0, done.text
    site.run(180)
    assert site.summary["pvcs"]["protected"] == 3, site.summary


@pytest.mark.sweep
def test_the_runbook_restores_an_own_bank_beside_a_cluster_bank(site):
    site.fail_over()
    site.restore("--cluster-bank=cluster", "--exclude-namespace=shop", "--yes", "--wait")
    site.add_namespace("shop")
    for name, entries in SECRETS.items():
        site.add_secret("shop", name, entries)
    site.add_secret("shop", "openstack", {"clouds.yaml": b"clouds: {openstack: {}}"})
    own = {"site": "recovery", "accessMode": "ReadOnly", "s3": {"prefix": "production/shop"}}
    site.create("BackupBank", "shop", "lost", deep_merge(SPEC["bank"], own))
    site.run(60)
    done = site.command("restore", "--all-pvcs", "-n", "shop", "--bank=lost", "--site=site-a", "--yes", "--wait")
    assert done.code == 0 and "The sync may begin" in done.text, done.text
    site.sync()


def test_a_plan_creates_nothing(site):
    site.fail_over()
    site.run(30)
    before = set(site.kube.objects), dict(site.stores["backups"].objects)
    plan = site.plan()
    assert [(it["namespace"], it["claim"]) for it in plan["plan"]] == [*DATA], plan
    assert plan["newNamespaces"] == ["shop", "team"] and not plan["warnings"], plan
    site.restore(code=1, says=["Create 2 namespaces and 3 new volumes?", "Nothing was restored"])
    site.restore("--dry-run", "--as-of", "2020-01-01", code=1, says=["Problem:      NoBackupFits"])
    assert before == (set(site.kube.objects), site.stores["backups"].objects)


def test_a_plan_reads_no_object_twice(site):
    site.fail_over()
    site.run(30)
    site.plan()
    keys = [each.key for each in site.s3_requests if each.key]
    assert 0 < len(keys) == len(set(keys)), keys


def test_wrong_options_are_refused(site):
    site.fail_over()
    for option in ("--map-namespace=team=shop", "--credentials=mine", "--standby=as-is", "--exclude-namespace=tem"):
        site.restore("--yes", option, code=64)
    site.restore("--cluster-bank=cluster", "--bank=main", code=64)
    site.restore("--cluster-bank=other", code=66)
    site.restore("--site=site-x", code=66, says=["are: site-a"])
    assert site.command("restore", "--all-pvcs", "--cluster-bank=cluster").code == 64
    site.add_namespace("old")
    site.create("BackupBank", "old", "main", SPEC["bank"])
    site.restore(code=64, says=["old/main"])
    site.restore("--dry-run", "--cluster-bank=cluster", says=["old/main"])


@pytest.mark.sweep
def test_a_namespace_without_a_backup_of_the_chosen_site_is_an_error(site):
    site.fail_over()
    site.restore("--yes", "--wait")
    site.sync()
    site.edit("VolumeBackupPolicy", "team", trigger="now")
    site.run(200)
    site.fail_over(bank={"site": "site-c"})
    site.restore("--yes", "--wait", "--site=site-b", code=1, says=["only of site-a", "--exclude-namespace shop"])
    assert site.restored() == [("team", "data"), ("team", "logs")]


def test_a_wrong_prefix_or_key_is_an_error(site):
    site.fail_over(bank={"s3": {"prefix": "typo"}})
    site.restore("--yes", code=66, says=["/typo has no backup"])
    site.fail_over(bank={"s3": {"prefix": "production/team"}})
    site.restore("--yes", code=64, says=["is itself a bank"])
    site.fail_over()
    site.add_secret(site.operator_namespace, "bank-key", {"key": base64.b64encode(bytes(range(7, 231, 7)))})
    site.restore("--yes", code=1, says=["BankKeyWrong"])
    assert not site.kube.get(namespace_path("team"))


def test_namespaces_that_would_get_no_bank_are_reported(site):
    site.fail_over(namespaceSelector={"matchExpressions": [{"key": "tier", "operator": "Exists"}]})
    site.add_namespace("shop")
    site.restore("--yes", code=1, says=["label it", "create it with its labels"])
    site.add_namespace("shop", tier="gold")
    site.kube.put(namespace_path("team"), {"metadata": {"name": "team", "deletionTimestamp": "2027-01-04T12:00:00Z"}})
    site.restore("--yes", "--wait", code=1, says=["Terminating"])
    assert site.restored() == [("shop", "data")]


@pytest.mark.sweep
def test_a_failure_costs_only_its_namespace(site):
    create = site.kube.create
    for is_refused in (
        lambda path, body: body["metadata"].get("name") == "team",
        lambda path, body: "/team/backupbanks" in path,
        lambda path, body: "/team/volumerestores" in path and not body["spec"].get("dryRun"),
    ):

        def admit(path, body, is_refused=is_refused):
            if is_refused(path, body):
                raise Forbidden("a webhook denies it")
            return create(path, body)

        site.fail_over()
        site.kube.create = admit
        site.restore("--yes", "--timeout=10m", code=1, says=["Not possible: namespace team"])
        assert site.restored() == [("shop", "data")]
    site.kube.create = create
    site.restore("--yes", "--wait")
    site.sync()


@pytest.mark.sweep
def test_an_interrupted_command_is_repeated(site):
    site.fail_over()
    for requests in range(20, 500, 5):
        if site.command(*COMMAND, "--yes", requests=requests):
            break
    site.restore("--wait")
    site.sync()
    assert requests > 30 and site.restored() == [*DATA] and len(site.cloud.volumes) == 3


@pytest.mark.sweep
def test_deleted_namespaces_empty_banks_and_stray_folders_are_shown(site):
    for path in [it for it in site.kube.objects if "/namespaces/shop" in it]:
        site.kube.drop(path)
    site.run(3 * DAY, may_doze=True)
    site.edit(PARENT, "", policy=None)
    site.add_pvc("empty", "data")
    site.run(120)
    site.stores["backups"].put("production/notes/readme.txt", b"text")
    site.fail_over()
    says = ["--exclude-namespace shop", "folder notes is skipped", "namespace empty is skipped"]
    assert site.plan(says=says)["newNamespaces"] == ["shop", "team"]
    site.restore("--yes", "--wait", "--exclude-namespace=shop")
    assert not any(site.kube.get(namespace_path(it)) for it in ("shop", "notes", "empty"))


@pytest.mark.sweep
def test_a_backup_is_restored_only_into_the_namespace_of_its_bank(site):
    site.add_pvc("team", "forged", "wrong prices")
    tags = {"cinderbank.io/pvc-namespace": "shop", "cinderbank.io/pvc-name": "data"}
    site.create(BACKUP, "team", "forged", {"source": {"volumeID": site.volume("team", "forged").id}, "tags": tags})
    site.run(120)
    for key, body in [*(store := site.stores["backups"]).objects.items()]:
        store.put(key.replace("/team/", "/other/"), body)
    site.fail_over()
    site.restore("--yes", "--wait", says=["namespace other: backups that name another namespace are ignored"])
    assert not site.kube.get(namespace_path("other"))
    site.sync()


@pytest.mark.sweep
def test_a_rehearsal_restores_an_earlier_run_and_writes_nothing(site):
    as_of = site.clock.now().isoformat()
    site.run(60)
    site.volume("team", "data").content = "damaged"
    site.back_up_all()
    site.fail_over(bank={"accessMode": "ReadOnly"})
    before = dict(site.stores["backups"].objects)
    _restores_the_plan(site, "--as-of", as_of)
    site.sync()
    site.restore("--yes", code=1, says=["ClaimHasOtherBackup", "starts no backups"])
    assert site.stores["backups"].objects == before


@pytest.mark.sweep
def test_the_plan_goes_back_to_a_complete_run(site):
    before = set((store := site.stores["backups"]).objects)
    site.volume("team", "data").content = "orders without their log"
    site.back_up_all()
    store.delete_many([it for it in store.objects.keys() - before if site.volume("team", "logs").id in it])
    site.fail_over()
    _restores_the_plan(site, "--same-run")
    site.sync()


@pytest.mark.sweep
def test_a_backup_that_was_not_confirmed_is_not_restored(site):
    before, create = set((store := site.stores["backups"]).objects), site.kube.create
    site.back_up_all()
    late = {key: body for key, body in store.objects.items() if key not in before and "/team/" in key}
    store.delete_many([*late])
    site.fail_over()

    def create_and_commit(path, body):
        while late and body.get("kind") == "Namespace":
            store.put(*late.popitem())
        return create(path, body)

    site.kube.create = create_and_commit
    site.restore("--yes", "--wait", code=1, says=["than you confirmed: data, logs"])
    assert site.restored() == [("shop", "data")]


@pytest.mark.sweep
def test_the_copy_is_restored_when_the_main_bucket_is_lost(site):
    offsite = {"s3": {"bucket": "offsite"}}
    site.install("offsite", bank=offsite, policy=None)
    site.edit(PARENT, "", bank={"copyTo": {"name": "offsite"}})
    site.run(HOUR / 4)
    site.fail_over(bank={"s3": {"bucket": "new"}, "copyTo": {"name": "offsite"}})
    site.install("offsite", bank=offsite | {"site": "site-b"}, policy=None)
    site.restore("--yes", code=66)
    _restores_the_plan(site, "--cluster-bank=offsite")
    site.sync()


@pytest.mark.sweep
def test_pvcs_that_git_has_created_are_not_overwritten(site):
    site.fail_over()
    site.add_pvc("shop", "data", "empty")
    source = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "cluster"}
    site.add_pvc("team", "data", dataSourceRef=source)
    done = site.restore("--yes", "--wait", code=1, says=["ClaimHasOtherVolume", "cinderbank rollback"])
    assert "Not possible: team" not in done.text, done.text
    site.sync({("team", "logs"): "lines"})
    assert [site.volume(it, "data").content for it in ("shop", "team")] == ["empty", "orders"]
    assert len(site.cloud.volumes) == 3
