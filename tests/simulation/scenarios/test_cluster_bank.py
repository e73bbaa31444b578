"""Scenarios of a ClusterBackupBank: which PVCs it protects, what it reports, and that it deletes no backup."""

from collections import Counter

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.errors import Unavailable
from cinderbank.kube.paths import namespace_path, object_path, pvc_path
from tests.simulation.support.clock import HOUR
from tests.simulation.support.shared_cluster import SPEC, SharedCluster

PARENT, BANK, POLICY = "ClusterBackupBank", "BackupBank", "VolumeBackupPolicy"
BACKUP, RESTORE = "VolumeBackup", "VolumeRestore"
_OWN_POLICY = {"schedule": "@daily", "selector": {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}}


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    site.add_pvc("team", "data", "orders", {"app": "db"})
    site.add_pvc("shop", "data", "prices")
    site.install()
    site.back_up_all()
    return site


def _counts(site):
    return {state: count for state, count in site.summary["pvcs"].items() if count}


def _listed(site):
    return {f"{it['namespace']}/{it['name']}": it["reason"] for it in site.summary.get("notProtected", ())}


def _backups(site):
    done = (it["metadata"] for it in site.all(BACKUP) if it["status"].get("phase") == "Completed")
    return Counter(f"{it['namespace']}/{it.get('labels', {}).get('cinderbank.io/policy')}" for it in done)


def _stored(site):
    return {key for key in site.stores["backups"].objects if "/sites/" in key and "/writers/" not in key}


def _restore(site, name, **pvc):
    tags = {"cinderbank.io/pvc-namespace": "team", "cinderbank.io/pvc-name": "data"}
    spec = {"source": {"bank": {"selector": {"tags": tags}}}, "target": {"persistentVolumeClaim": {"name": name} | pvc}}
    site.create(RESTORE, "team", name := f"{name}-{len(site.all(RESTORE))}", spec)
    site.run(120)
    return site.reason(RESTORE, "team", name)


def _roll_back(site):
    return _restore(site, "data", mode="Replace", oldVolume=site.plane.volume_of("data")["metadata"]["name"])


@pytest.mark.sweep
def test_new_namespaces_and_pvcs_are_protected_by_the_next_run(site):
    assert _counts(site) == {"protected": 2}, site.summary
    site.edit(PARENT, "", policy={"trigger": None})
    site.add_pvc("late", "data", "new")
    site.add_pvc("team", "logs", "lines")
    site.add_pvc(site.operator_namespace, "own", "never served")
    site.run(10)
    assert _listed(site) == {"late/data": "NoBackupYet", "team/logs": "NoBackupYet"}, site.summary
    site.run(24 * HOUR, may_doze=True)
    site.run(120)
    assert _counts(site) == {"protected": 4}, site.summary
    assert {it["spec"]["s3"]["prefix"] for it in site.all(BANK)} == {
        f"production/{it}" for it in ("team", "shop", "late")
    }
    assert site.operator._collect_gauges()["cluster_bank_pvcs"]["cluster", "protected"] == 4


@pytest.mark.sweep
def test_an_idle_cluster_bank_only_renews_its_check_time(site):
    before = {**site.summary}, [it["metadata"]["generation"] for it in site.all(BANK, POLICY)]
    versions = set()
    for _ in range(15):
        site.run(HOUR / 60)
        versions.add(site.get(PARENT, "")["metadata"]["resourceVersion"])
    assert site.summary["lastCheckTime"] > before[0]["lastCheckTime"] and len(versions) <= 4, versions
    status = site.summary | {"lastCheckTime": before[0]["lastCheckTime"]}
    assert (status, [it["metadata"]["generation"] for it in site.all(BANK, POLICY)]) == before


@pytest.mark.sweep
def test_a_team_restores_and_rolls_back_without_naming_a_bank(site):
    site.volume("team", "data").content = "damaged"
    _restore(site, "copy")
    _roll_back(site)
    assert site.volume("team", "copy").content == site.volume("team", "data").content == "orders"
    site.back_up_all()
    assert site.reason(POLICY, "team") == "OnSchedule"
    assert _counts(site) == {"protected": 3}, site.summary


def test_a_policy_that_arrives_before_its_bank_is_not_stalled_at_once(site):
    def is_stalled(namespace):
        return AnyKind(site.get(POLICY, namespace, "db")).holds("Stalled")

    for namespace in ("late", "empty"):
        site.add_namespace(namespace)
        site.create(POLICY, namespace, "db", _OWN_POLICY)
    site.run(90)
    assert not is_stalled("late")
    site.add_pvc("late", "data", "new", {"app": "db"})
    site.run(300)
    assert site.reason(POLICY, "late", "db") == "OnSchedule"
    assert is_stalled("empty")


def test_two_banks_are_no_default(site):
    site.install("second", bank={"s3": {"bucket": "second"}})
    source = {"source": {"persistentVolumeClaim": {"name": "data"}}}
    site.create(BACKUP, "team", "unclear", source)
    site.create(BACKUP, "team", "clear", source | {"bankRef": {"name": "second"}})
    site.run(120)
    assert "it has cluster, second" in str(site.get(BACKUP, "team", "unclear")["status"])
    assert site.get(BACKUP, "team", "clear")["status"]["phase"] == "Completed"


@pytest.mark.sweep
def test_the_pvcs_of_a_working_team_policy_are_not_backed_up_twice(site):
    site.create(POLICY, "team", "db", _OWN_POLICY)
    site.create(POLICY, "shop", "all", {"schedule": "@daily", "selector": {"remainingPVCs": True}})
    site.run(120)
    assert not _counts(site).get("unprotected"), site.summary
    site.run(24 * HOUR, may_doze=True)
    assert _backups(site) == {"team/cluster": 1, "shop/cluster": 1, "team/db": 1, "shop/all": 1}, _backups(site)
    assert (site.reason(POLICY, "team"), site.get(POLICY, "team")["status"]["missedRuns"]) == ("NoRemainingPVCs", 0)
    site.edit(POLICY, "team", "db", suspend=True)
    site.edit(POLICY, "shop", "all", schedule="never")
    site.back_up_all()
    assert _backups(site)["team/cluster"] == _backups(site)["shop/cluster"] == 2


@pytest.mark.sweep
def test_a_weaker_team_policy_is_reported(site):
    site.edit(PARENT, "", policy={"rpo": "2h", "exclude": {"matchLabels": {"backup": "no"}}})
    site.add_pvc("shop", "cache", "pages", {"backup": "no"})
    site.create(POLICY, "team", "db", _OWN_POLICY | {"schedule": "@yearly"})
    site.run(3 * HOUR, may_doze=True)
    site.back_up_all()
    assert _listed(site) == {"shop/cache": "Excluded"}, site.summary
    assert [(it["namespace"], it["reason"]) for it in site.summary["problems"]] == [("team", "TeamPolicyLate")]
    site.edit(PARENT, "", policy={"suspend": True})
    site.run(3 * HOUR, may_doze=True)
    site.run(60)
    assert _listed(site)["team/data"] == "TooOld", site.summary
    assert site.reason(PARENT, "", condition="Protected") == "PVCsUnprotected"
    assert site.reason(PARENT, "") == "Validated"


def test_edits_of_children_are_reverted_except_for_the_trigger(site):
    bank = site.get(BANK, "team")["spec"]
    site.edit(BANK, "team", maintenance={"suspend": True}, copyTo={"name": "mine"})
    site.edit(POLICY, "team", suspend=True, trigger="now")
    site.kube.remove(object_path(POLICY, "shop", "cluster"))
    site.run(180)
    assert site.get(BANK, "team")["spec"] == bank
    assert [site.get(POLICY, "team")["spec"][it] for it in ("suspend", "trigger")] == [False, "now"]
    assert site.get(POLICY, "shop") and _backups(site) == {"team/cluster": 2, "shop/cluster": 1}, _backups(site)


def test_an_object_of_a_team_is_not_overwritten(site):
    site.add_namespace("old")
    own = site.create(BANK, "old", "cluster", SPEC["bank"])
    site.add_pvc("old", "data", "theirs")
    site.run(60)
    assert site.get(BANK, "old")["spec"] == own["spec"]
    assert [it["reason"] for it in site.summary["problems"]] == ["ChildNameTaken"]
    assert _listed(site) == {"old/data": "NoPolicy"}


def test_a_prefix_that_is_a_bank_is_refused(site):
    site.install("nested", bank={"s3": {"prefix": "production/team"}})
    assert site.reason(PARENT, "", "nested", "Stalled") == "PrefixIsBank"
    assert len(site.all(BANK)) == 2


def _leave_during_a_backup(site, leave):
    before = _stored(site)
    site.jobs["transfer"].pod_problem = "no node"
    site.create(BACKUP, "team", "running", {"source": {"persistentVolumeClaim": {"name": "data"}}})
    site.run(30)
    leave()
    site.restart()
    site.run(30)
    assert not site.all(POLICY) and [it["metadata"]["namespace"] for it in site.all(BANK)] == ["team"]
    site.jobs["transfer"].pod_problem = ""
    site.run(600)
    assert not site.all(BANK) and not site.cloud.snapshots and len(site.cloud.volumes) == 2
    assert before < _stored(site) and _backups(site).total() == 3


@pytest.mark.sweep
def test_a_changed_selector_deletes_no_backup(site):
    _leave_during_a_backup(site, lambda: site.edit(PARENT, "", namespaceSelector={"matchLabels": {"typo": "yes"}}))
    assert site.summary["unservedBanks"] == ["shop", "team"] and _counts(site) == {"skipped": 2}


def test_deleting_the_parent_deletes_no_backup(site):
    _leave_during_a_backup(site, lambda: site.kube.remove(object_path(PARENT, "", "cluster")))
    assert site.get(PARENT, "") is None
    site.install()
    _restore(site, "copy")
    assert site.volume("team", "copy").content == "orders"


@pytest.mark.sweep
def test_outages_expire_no_backup(site):
    site.edit(PARENT, "", policy={"retention": {"expireGoneAfter": "1h"}})
    site.run(60)
    before, list_all = _stored(site), site.kube.list_all
    for plural in ("persistentvolumeclaims", "persistentvolumes", "namespaces"):

        def failing(path, *selectors, plural=plural):
            if path.endswith(plural):
                raise Unavailable("the API server is down")
            return list_all(path, *selectors)

        site.kube.list_all = failing
        site.run(1.2 * HOUR)
        assert site.reason(PARENT, "", condition="Protected") == "NotConfirmed"
        assert not site.operator._collect_gauges()["cluster_bank_ready"]["cluster"]
    site.kube.list_all = list_all
    site.faults.lasting |= dict.fromkeys(("volumes", "find_volume", "volume_types"), lambda: Unavailable("no Cinder"))
    site.run(1.2 * HOUR)
    assert "no Cinder" in str(site.summary)
    assert before <= _stored(site) and len(site.all(BANK)) == 2 <= _backups(site).total()
    assert not any("goneVolumes" in it["status"] for it in site.all(POLICY))


def test_a_recreated_namespace_finds_its_backups_after_a_grant(site):
    for path in [it for it in site.kube.objects if "/namespaces/team" in it]:
        site.kube.drop(path)
    site.run(120)
    assert site.summary["unservedBanks"] == ["team"]
    site.add_pvc("team", "data", dataSourceRef={"apiGroup": "cinderbank.io", "kind": POLICY, "name": "cluster"})
    site.run(300)
    assert not site.plane.volume_of("data", "team")
    assert site.command("grant", "-n", "team", "--yes").code == 0
    site.run(300)
    assert site.volume("team", "data").content == "orders"
    assert "trigger" not in site.get(POLICY, "team")["spec"]


def test_a_team_lets_the_default_policy_populate_a_new_pvc(site):
    site.edit(POLICY, "team", restore={"emptyIfNone": {"bankID": site.get(BANK, "team")["status"]["bankID"]}})
    site.run(30)
    site.add_pvc("team", "new", dataSourceRef={"apiGroup": "cinderbank.io", "kind": POLICY, "name": "cluster"})
    site.run(120)
    assert site.volume("team", "new").content == ""


def test_a_backup_of_a_deleted_team_policy_still_counts(site):
    site.edit(PARENT, "", policy={"rpo": "10m"})
    site.run(600)
    site.create(POLICY, "team", "db", _OWN_POLICY | {"trigger": "now"})
    site.run(120)
    site.kube.remove(object_path(POLICY, "team", "db"))
    site.run(90)
    assert _listed(site) == {"shop/data": "TooOld"}, site.summary


@pytest.mark.sweep
def test_copies_go_to_another_cluster_bank(site):
    site.edit(PARENT, "", bank={"copyTo": {"name": "offsite"}})
    site.run(120)
    assert "gets no copies" in site.summary["problems"][0]["message"]
    site.install("offsite", bank={"s3": {"bucket": "offsite"}}, policy=None)
    site.run(HOUR / 4)
    assert "problems" not in site.summary and "pvcs" not in site.get(PARENT, "", "offsite")["status"]
    assert [site.get(BANK, it, "offsite")["status"]["counts"]["backups"] for it in ("team", "shop")] == [1, 1]
    _restore(site, "copy")
    assert site.volume("team", "copy").content == "orders"


def test_a_full_quota_allows_one_rollback(site):
    quota = {"metadata": {"name": "storage"}, "spec": {"hard": {"requests.storage": "1Gi"}}}
    site.kube.create(f"{namespace_path('team')}/resourcequotas", quota)
    assert _roll_back(site) != "NamespaceQuotaExceeded"
    assert _roll_back(site) == _restore(site, "later", mode="Reserve") == "NamespaceQuotaExceeded"
    assert len(site.cloud.volumes) == 3 and not site.kube.get(pvc_path("team", "later"))


@pytest.mark.sweep
def test_namespaces_share_the_transfer_slots(site):
    site.jobs["transfer"].pod_problem = "no node"
    for number in range(20):
        site.add_pvc(f"team-{number % 5}", f"data-{number}")
    site.run(30)
    site.back_up_all()
    assert 8 < len(site.cloud.volumes) - 22 <= 16, len(site.cloud.volumes)
    site.jobs["transfer"].pod_problem = ""
    site.run(120)
    assert len(site.cloud.volumes) == 22 and not site.cloud.snapshots
    site.back_up_all()
    assert _counts(site) == {"protected": 22}, site.summary


@pytest.mark.sweep
def test_runs_that_are_due_together_are_staggered(site):
    for number in range(40):
        site.add_pvc(f"team-{number % 4}", f"data-{number}")
    site.edit(PARENT, "", policy={"trigger": None})
    site.run(60)
    site.edit(PARENT, "", policy={"trigger": "all"})
    site.run(5)
    waiting = [it["metadata"]["namespace"] for it in site.all(POLICY) if it["status"].get("lastTrigger") != "all"]
    assert 0 < len(waiting) < 4 and len(site.all(BACKUP)) <= 2 + 32, waiting
    site.create(BACKUP, "team", "now", {"source": {"persistentVolumeClaim": {"name": "data"}}})
    site.run(2)
    assert site.get(BACKUP, "team", "now")["status"]["phase"] != "Pending"
    site.restart()
    site.run(400)
    assert _counts(site) == {"protected": 42} and _backups(site).total() == 2 + 42 + 1, _backups(site)


def test_the_default_policy_follows_a_teams_policy_at_once(site):
    def selected_by_default():
        site.run(5)
        return site.get(POLICY, "team")["status"]["volumesSelected"]

    uid = site.create(POLICY, "team", "db", _OWN_POLICY)["metadata"]["uid"]
    assert selected_by_default() == 0
    site.edit(POLICY, "team", "db", suspend=True)
    assert selected_by_default() == 1
    site.edit(POLICY, "team", "db", suspend=False)
    assert selected_by_default() == 0
    site.kube.delete(object_path(POLICY, "team", "db"), uid)
    assert selected_by_default() == 1
    site.run(70)
    assert _counts(site) == {"protected": 2}, site.summary
