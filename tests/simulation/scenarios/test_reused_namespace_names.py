"""Scenarios of a namespace that is created again under a ClusterBackupBank. `team` had the PVCs `data` and `logs`."""

import json
import threading

import pytest

from cinderbank.api.bank_status import SYNC_ANNOTATION
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.errors import Forbidden
from cinderbank.kube.paths import kind_path, namespace_path, object_path, pvc_path
from tests.fakes import s3_server
from tests.simulation.scenarios.test_cluster_bank_commands import Terminal
from tests.simulation.scenarios.test_recovery_of_all_namespaces import DATA, RecoveryCluster
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.serial_executor import SerialExecutor
from tests.simulation.support.shared_cluster import SECRETS

PARENT, BANK, RESTORE, POLICY = "ClusterBackupBank", "BackupBank", "VolumeRestore", "VolumeBackupPolicy"
RUNBOOK = "restore --all-pvcs --all-namespaces --cluster-bank cluster --same-run --yes --wait"
RECORDS = f"{namespace_path(RecoveryCluster.operator_namespace)}/configmaps"
FROM_POLICY = {"apiGroup": "cinderbank.io", "kind": POLICY, "name": "cluster"}
NEW = "the new team's pages"


class Names(Terminal, RecoveryCluster):
    def reuse(self, name="team"):
        """Delete a namespace, and create it again before the operator has run."""
        self.delete_namespace(name)
        self.add_namespace(name)
        self.restart()
        self.run(MINUTE)

    def back_up_new_team(self, pvc="data"):
        self.add_pvc("team", pvc, NEW)
        self.back_up_all()
        self.sync_catalogs()

    def sync_catalogs(self):
        self.run(30)
        for bank in self.all(BANK):
            path = object_path(BANK, bank["metadata"]["namespace"], bank["metadata"]["name"])
            self.kube.merge_patch(path, {"metadata": {"annotations": {SYNC_ANNOTATION: str(self.clock.seconds)}}})
        self.run(30)

    def serve_bucket(self):
        """Let the CLI read the bucket of site A."""
        server = s3_server.S3Server(self.stores["backups"])
        server.bucket, server.secrets = "backups", [SECRETS["bank"]["secret-access-key"].decode()]
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.edit(PARENT, "", bank={"s3": {"endpoint": server.url}})
        self.run(MINUTE)

    def of_team(self, kind):
        return list(self.kube.list_all(kind_path(kind, "team")))

    def visible(self, bank="cluster"):
        points = [each["spec"] for each in self.of_team("RecoveryPoint")]
        return {each["backupID"] for each in points if each["bankRef"]["name"] == bank}

    def grants(self):
        return [name for name in self.kube.names(RECORDS) if name.startswith("grant-")]

    def commits(self, bucket="backups"):
        return {key for key in self.stores[bucket].objects if "/team/" in key and "/seals/" in key}

    def try_restore(self, name, bank="cluster", **source):
        """Return the content that the team gets, or else the message of its restore."""
        target = {"persistentVolumeClaim": {"name": name}}
        spec = {"source": {"bank": {"bankRef": {"name": bank}, **source}}, "target": target}
        self.create(RESTORE, "team", name, spec | {"cloudCredentialsRef": {"clusterBank": "cluster"}})
        self.run(2 * MINUTE)
        if self.plane.volume_of(name, "team"):
            return self.volume("team", name).content
        return self.get(RESTORE, "team", name)["status"]["outcome"]["message"]


def prepare(clock, folder):
    site = Names(clock, folder)
    EXECUTOR_FACTORY.set(lambda _: SerialExecutor())
    for key, content in DATA.items():
        site.add_pvc(*key, content)
    site.install()
    site.back_up_all()
    site.sync_catalogs()
    site.old_ids = site.visible()
    site.old_volumes = {site.volume("team", name).id for name in ("data", "logs")}
    assert len(site.old_ids) == 2
    return site


def _by_name(pvc):
    return {"tags": {"cinderbank.io/pvc-namespace": "team", "cinderbank.io/pvc-name": pvc}}


def _shows_nothing_old(site):
    """No object of the namespace names a backup or a volume of the earlier one."""
    objects = json.dumps([raw for path, raw in site.kube.objects.items() if "/namespaces/team/" in path])
    assert not [each for each in site.old_ids | site.old_volumes if each in objects]


@pytest.mark.sweep
def test_the_next_owner_of_a_name_gets_no_data(site):
    site.delete_namespace("team")
    site.clock.advance(60 * DAY)
    site.run(5 * MINUTE)
    site.back_up_new_team("site")
    assert "cinderbank grant -n team" in site.try_restore("by-name", selector=_by_name("data"))
    assert "no backup" in site.try_restore("by-site", selector={"site": "site-a", "volumeName": "data"})
    site.create("BankCheck", "team", "all", {"bankRef": {"name": "cluster"}, "level": "Full"})
    site.run(MINUTE)
    own = len(site.visible())
    check, bank = site.get("BankCheck", "team", "all")["status"], site.get(BANK, "team")["status"]
    assert check["progress"]["backups"] == bank["counts"]["backups"] == bank["catalog"]["backups"] == own > 0
    assert site.reason("BankCheck", "team", "all", "Intact") == "AllWhole", check
    assert bank["maintenance"]["lastRunTime"] and "size" not in bank
    _shows_nothing_old(site)
    for number, backup_id in enumerate(sorted(site.old_ids)):
        assert backup_id in site.try_restore(f"by-id-{number}", backupID=backup_id, site="site-a")
    assert site.try_restore("own", selector=_by_name("site")) == NEW


def test_no_moment_shows_the_earlier_backups(site):
    site.delete_namespace("team")
    site.add_namespace("team")
    site.on_reconciliation = lambda key: _shows_nothing_old(site)
    assert "hidden" in site.try_restore("at-once", selector=_by_name("data"))


@pytest.mark.sweep
def test_the_policy_adopts_the_earlier_backups_after_the_grant(site):
    site.reuse()
    site.edit(PARENT, "", policy={"retention": {"adopt": "Keep"}})
    site.back_up_new_team()
    site.admin("grant -n team --yes")
    site.run(15 * MINUTE)
    assert site.old_ids < {each["status"]["backupID"] for each in site.of_team("VolumeBackup")}


@pytest.mark.sweep
def test_hidden_backups_are_not_adopted_or_deleted(site):
    before = site.commits()
    site.reuse()
    site.edit(PARENT, "", policy={"retention": {"keepLast": 1, "adopt": "Prune", "expireGoneAfter": "12h"}})
    site.back_up_new_team()
    for _ in range(3):
        site.run(DAY, may_doze=True)
        site.run(10 * MINUTE)
    _shows_nothing_old(site)
    spec = {"source": {"volumeID": min(site.old_volumes)}, "deletionPolicy": "Delete"}
    for number, backup_id in enumerate(site.old_ids):
        site.create("VolumeBackup", "team", f"mine-{number}", spec | {"backupID": backup_id})
        site.run(MINUTE)
        assert site.reason("VolumeBackup", "team", f"mine-{number}") == "BackupNotFound"
    assert before < site.commits() and site.summary["pvcs"]["protected"] == 2, site.summary
    site.admin("grant -n team --yes")
    assert site.try_restore("old", selector=_by_name("logs")) == "lines"


@pytest.mark.sweep
def test_a_pvc_waits_for_the_grant_and_is_not_empty(site):
    site.reuse()
    bank_id = site.get(BANK, "team")["status"]["bankID"]
    site.edit(POLICY, "team", restore={"emptyIfNone": {"bankID": bank_id}})
    for name in ("data", "never-seen"):
        site.add_pvc("team", name, dataSourceRef=FROM_POLICY)
    notes = []
    site.operator._context.events.say = lambda about, reason, note, **_: notes.append((about["kind"], reason, note))
    site.run(2 * HOUR)
    assert site.plane.volume_of("never-seen", "team") and not site.plane.volume_of("data", "team")
    of_pvc = [note for kind, reason, note in notes if (kind, reason) == ("PersistentVolumeClaim", "EmptyNotProven")]
    assert of_pvc and all("`cinderbank restore --all-pvcs -n team`" in each for each in of_pvc), notes
    _shows_nothing_old(site)
    site.admin("grant -n team --yes")
    site.run(3 * MINUTE)
    assert site.volume("team", "data").content == "orders"


@pytest.mark.sweep
def test_the_command_that_a_pending_pvc_names_restores_it(site):
    site.reuse()
    site.add_pvc("team", "data", dataSourceRef=FROM_POLICY)
    site.run(10 * MINUTE)
    site.admin("restore --all-pvcs -n team --same-run --yes --wait")
    site.add_pvc("team", "logs")
    site.run(3 * MINUTE)
    assert [site.volume("team", name).content for name in ("data", "logs")] == ["orders", "lines"]


def test_only_an_administrator_grants_and_only_to_one_namespace(site):
    site.reuse()
    assert "hidden" in site.team("restore --pvc data -n team --yes --wait", 1).text
    assert "only an administrator" in site.team("grant -n team --yes", 66).text
    forged = {"metadata": {"name": "grant-team", "labels": {"cinderbank.io/namespace": "team"}}}
    uid = site.kube.get(namespace_path("team"))["metadata"]["uid"]
    site.kube.create(f"{namespace_path('team')}/configmaps", forged | {"data": {"grantedUID": uid}})
    site.kube.remove(object_path(BANK, "team", "cluster"))
    site.sync_catalogs()
    plan = json.loads(site.admin("restore --pvc data -n team --dry-run -o json", 1).out)
    assert [each["reason"] for each in plan["problems"]] == ["NotGranted"]
    site.admin("grant -n team --dry-run")
    site.admin("restore --pvc data -n team", 1)  # nobody confirms
    assert not site.grants() and not site.visible()

    site.admin("restore --pvc data -n team --yes --wait")
    assert site.volume("team", "data").content == "orders" and site.visible() >= site.old_ids
    site.team("restore --pvc logs -n team --yes --wait")
    site.reuse()
    assert site.grants() and not site.visible()


@pytest.mark.sweep
def test_a_rollback_grants_a_namespace_that_git_has_recreated(site):
    before = f"{site.clock.now():%FT%TZ}"
    site.reuse()
    site.back_up_new_team()
    site.admin(f"rollback --pvc data -n team --as-of {before} --dry-run", 1)
    assert not site.grants()
    site.admin(f"rollback --pvc data -n team --as-of {before} --yes")
    assert site.volume("team", "data").content == "orders"


def test_a_restore_of_the_new_teams_own_backup_grants_nothing(site):
    site.reuse()
    site.back_up_new_team()
    site.admin("restore --pvc data --to-pvc copy -n team --dry-run")
    site.admin("restore --pvc data --to-pvc copy -n team --yes --wait")
    site.admin("rollback --pvc data -n team --yes")
    assert site.volume("team", "copy").content == NEW
    # This may be a misspelled PVC of the new team.
    assert "cinderbank grant -n team" in site.admin("restore --pvc logs -n team --yes --wait", 1).text
    assert not site.grants()
    _shows_nothing_old(site)


def test_a_restore_of_all_pvcs_does_not_guess_which_owner_it_means(site):
    site.reuse()
    site.back_up_new_team("site")
    site.kube.remove(pvc_path("team", "site"))
    site.run(MINUTE)
    restore = "restore --all-pvcs -n team --yes --wait"
    text = site.admin(restore, 1).text
    assert "NotGranted" in text and "--allow-incomplete" in text and not site.of_team(RESTORE)
    site.admin(f"{restore} --allow-incomplete")
    assert site.restored() == [("team", "site")] and not site.grants()
    site.admin("grant -n team --yes")
    site.admin(restore)
    assert site.restored() == [("team", "data"), ("team", "logs"), ("team", "site")]


@pytest.mark.sweep
def test_the_restore_of_another_site_grants_a_namespace_that_has_backups(site):
    site.fail_over()
    site.add_namespace("team")
    site.run(MINUTE)
    site.reuse()
    site.back_up_new_team("site")
    site.admin("restore --pvc data --site site-a -n team --yes --wait")
    assert site.volume("team", "data").content == "orders"


def test_inherited_backups_stay_hidden_in_a_recreated_cluster_bank(site):
    site.fail_over(bank={"accessMode": "ReadOnly"})
    site.add_namespace("team")
    site.run(MINUTE)
    assert site.visible() == site.old_ids
    spec = site.get(PARENT, "")["spec"]
    site.kube.remove(object_path(PARENT, "", "cluster"))
    site.run(MINUTE)
    site.reuse()
    site.create(PARENT, "", "cluster", spec)
    site.sync_catalogs()
    assert site.reason(BANK, "team") == "Validated" and not site.visible()


@pytest.mark.sweep
def test_later_backups_of_the_earlier_owner_are_hidden_too(site):
    """Its clock was ahead, so that the time in their IDs is after the creation of the new namespace."""
    site.clock.advance(HOUR)
    site.back_up_all()
    site.clock.advance(-30 * MINUTE)
    site.reuse()
    site.run(HOUR)
    assert not site.visible()


@pytest.mark.sweep
def test_the_off_site_bank_hides_them_and_keeps_them(site):
    site.install("offsite", bank={"s3": {"bucket": "far"}}, policy=None)
    site.edit(PARENT, "", bank={"copyTo": {"name": "offsite"}})
    site.run(10 * MINUTE)
    site.sync_catalogs()
    copies = site.commits("far")
    assert site.visible("offsite") == site.old_ids
    site.reuse()
    site.back_up_new_team()
    site.run(10 * MINUTE)
    site.sync_catalogs()
    assert site.visible("offsite") == site.visible() and copies < site.commits("far")
    _shows_nothing_old(site)
    site.fail_over(bank={"s3": {"bucket": "far"}})
    site.admin(f"{RUNBOOK} --site site-a")
    assert site.restored() == [("shop", "data"), ("team", "data")]
    site.sync({("team", "data"): NEW})


@pytest.mark.sweep
def test_a_standby_gets_no_hidden_backup(site):
    site.fail_over()
    site.add_namespace("team")
    site.run(MINUTE)
    site.reuse()
    site.create("VolumeStandby", "team", "warm", {"site": "site-a"})
    site.run(10 * MINUTE)
    assert not site.cloud.volumes
    site.admin("grant -n team --yes")
    site.run(10 * MINUTE)
    assert site.get("VolumeStandby", "team", "warm")["status"]["volumeCount"] == 2


@pytest.mark.sweep
def test_the_namespaces_of_the_upgrade_keep_their_backups(site):
    """The earlier release has kept no records, and `shop` was deleted under it."""
    site.delete_namespace("shop")
    site.delete_namespace("team")
    site.add_namespace("team")
    for name in site.kube.names(RECORDS):
        site.kube.remove(f"{RECORDS}/{name}")
    site.restart()
    site.run(MINUTE)
    site.add_namespace("shop")
    site.sync_catalogs()
    assert {each["metadata"]["namespace"] for each in site.all("RecoveryPoint")} == {"team"}
    site.reuse()
    assert not site.visible()


@pytest.mark.sweep
def test_a_rebuilt_cluster_ignores_the_records_of_the_lost_one(site):
    records = list(site.kube.list_all(RECORDS))
    site.new_cluster()
    for each in records:
        site.kube.create(RECORDS, each)
    site.add_namespace("team")
    site.install()
    assert site.visible() == site.old_ids


@pytest.mark.sweep
def test_lost_records_do_not_grant(site):
    site.reuse()
    for name in site.kube.names(RECORDS):
        site.kube.remove(f"{RECORDS}/{name}")
    site.restart()
    site.sync_catalogs()
    assert not site.visible()


@pytest.mark.sweep
def test_backups_go_on_if_no_record_can_be_written(site):
    site.kube.refused["configmaps"] = Forbidden("exceeded quota")
    site.add_pvc("third", "data", "notes")
    site.run(MINUTE)
    site.back_up_all()
    assert site.summary["pvcs"]["protected"] == 4, site.summary


def test_all_namespaces_grants_only_those_that_it_creates(site):
    site.serve_bucket()
    site.delete_namespace("shop")
    site.reuse()
    site.admin(RUNBOOK.replace("--yes --wait", "--dry-run"), 1)
    assert not site.grants()
    assert "cinderbank grant -n team`, and repeat" in site.admin(RUNBOOK, 1).text
    assert site.restored() == [("shop", "data")] and len(site.grants()) == 1 and not site.visible()
    site.sync({("shop", "data"): "prices"})
    site.delete_namespace("team")
    site.admin(RUNBOOK)
    site.sync({key: content for key, content in DATA.items() if key[0] == "team"})


def test_all_namespaces_learns_of_a_new_owner_from_the_operator_too(site):
    """The bank has no marker, and the administrator may not read the records."""
    site.serve_bucket()
    site.reuse()
    store = site.stores["backups"]
    store.delete_many([key for key in store.objects if "/successors/" in key])
    site.answers[RECORDS] = 403, {"kind": "Status", "reason": "Forbidden", "message": "no role allows it"}
    assert "cinderbank grant -n team`, and repeat" in site.admin(RUNBOOK, 1).text
    assert not site.visible()


@pytest.mark.sweep
def test_all_namespaces_brings_back_only_the_last_owner(site):
    site.serve_bucket()
    site.reuse()
    site.back_up_new_team()
    site.delete_namespace("team")
    site.admin(f"{RUNBOOK} --exclude-namespace shop")
    assert site.restored() == [("team", "data")] and not site.visible() & site.old_ids
    site.sync({("team", "data"): NEW})


@pytest.mark.sweep
def test_the_runbook_at_another_site_restores_the_live_owner(site):
    site.reuse()
    site.back_up_new_team()
    site.fail_over()
    assert "another owner" in site.admin(f"{RUNBOOK} --site site-a").text
    assert site.restored() == [("shop", "data"), ("team", "data")]
    site.sync({("shop", "data"): "prices", ("team", "data"): NEW})
    site.admin("rollback --pvc data -n team --site site-a --yes")
    assert not site.grants()
    _shows_nothing_old(site)
    site.admin("grant -n team --yes")
    assert site.try_restore("old", selector=_by_name("logs")) == "lines"


@pytest.mark.sweep
def test_the_runbook_names_a_new_owner_without_backups(site):
    site.reuse()
    site.fail_over()
    assert "cinderbank grant -n team" in site.admin(f"{RUNBOOK} --site site-a", 1).text
    assert site.restored() == [("shop", "data")]
    site.add_namespace("team")
    site.run(MINUTE)
    site.admin("grant -n team --yes")
    site.admin(f"{RUNBOOK} --site site-a")
    site.sync()


@pytest.mark.sweep
def test_a_grant_holds_at_the_next_site(site):
    site.reuse()
    site.admin("grant -n team --yes")
    site.fail_over()
    site.admin(f"{RUNBOOK} --site site-a")
    site.sync()


@pytest.mark.sweep
def test_a_recreated_namespace_at_an_idle_site_does_not_spoil_the_runbook(site):
    site.fail_over()
    site.add_namespace("team")
    site.run(MINUTE)
    site.reuse()
    site.fail_over(bank={"site": "site-c"})
    site.admin(f"{RUNBOOK} --site site-a")
    site.sync()


def _lose_a_site_that_kept_the_earlier_owner(site):
    site.fail_over()
    site.admin(f"{RUNBOOK} --site site-a")
    site.sync()
    site.volume("team", "data").content = "orders of B"
    site.back_up_all()
    site.fail_over(bank={"site": "site-a"})
    site.add_namespace("team")
    site.run(MINUTE)
    site.reuse()
    site.back_up_new_team()
    of_new_owner = site.visible()
    site.fail_over(bank={"site": "site-c"})
    return of_new_owner


@pytest.mark.sweep
def test_the_runbook_restores_a_lost_site_that_kept_the_earlier_owner(site):
    of_new_owner = _lose_a_site_that_kept_the_earlier_owner(site)
    site.admin(f"{RUNBOOK} --site site-b")
    site.admin(f"{RUNBOOK} --site site-b")
    site.sync({("team", "data"): "orders of B"})
    site.back_up_all()
    site.sync_catalogs()
    assert of_new_owner and site.visible() and site.visible().isdisjoint(of_new_owner)


@pytest.mark.sweep
def test_a_namespace_that_exists_needs_a_grant_for_the_earlier_owner(site):
    _lose_a_site_that_kept_the_earlier_owner(site)
    site.add_namespace("team")
    site.run(MINUTE)
    text = site.admin(f"{RUNBOOK} --site site-b", 1).text
    assert "cinderbank grant -n team" in text and "omit --site" not in text
    site.admin("grant -n team --yes")
    site.admin(f"{RUNBOOK} --site site-b")
    site.sync({("team", "data"): "orders of B"})
