"""Scenarios of `cinderbank move`. They begin after a failover from A to B, with the applications stopped at both sites.

`team/data` and `team/wal` have hooks, and `shop/files` has no labels. At B, `shop/old` was deleted and `shop/new` created.
"""

import json
from functools import partial

import pytest

from cinderbank.client.advice import is_reserved
from cinderbank.client.files import manifests
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.errors import Forbidden
from cinderbank.facts import JobFailed
from cinderbank.kube.paths import namespace_path, object_path, persistent_volume_path, pvc_path
from cinderbank.runs.pvc.temporary import files_job_name
from cinderbank.ui.lists import build_lists
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.cluster import Killed, copied
from tests.simulation.support.control_plane import PODS
from tests.simulation.support.forks import in_fork
from tests.simulation.support.one_team.other_site import printed_commands
from tests.simulation.support.two_sites import DB, TwoSites

pytestmark = pytest.mark.timeout(1800)

BACK = "move --from b --to a"
TEAM, SHOP, ALL = (f"{BACK} {scope} --yes" for scope in ("-n team", "-n shop", "-A"))


def prepare(clock, folder):
    sites = TwoSites(clock, folder)
    a, b = sites.a, sites.b
    a.deploy()
    a.add_pvc("shop", "files")
    a.add_pvc("shop", "old")
    a.install()
    sites.run()
    a.write("at A")
    sites.back_up(a)
    a.write("at A, in no backup")
    for namespace in ("shop", "team"):
        b.add_namespace(namespace)
    b.install(bank={"site": "site-b"})
    sites.run()
    for namespace in ("shop", "team"):
        sites.runs(f"restore --all-pvcs --context b -n {namespace} --yes --wait")
    b.deploy()
    for name in ("files", "old", "new"):
        b.add_pvc("shop", name)
    sites.run(2 * MINUTE)
    b.kube.remove(pvc_path("shop", "old"))
    sites.run()
    b.write("at B")
    sites.back_up(b)
    b.write("last at B")
    sites.runs("suspend -A --context a")
    sites.scale(0, a, b)
    sites.runs(f"{BACK} -A --dry-run")  # all scenarios share the imports
    return sites


def _annotations(site):
    return [site.kube.get(namespace_path(it))["metadata"].get("annotations") or {} for it in ("shop", "team")]


def _state(sites):
    """All that a move changes."""
    return [
        (each.data(), sorted(each.cloud.volumes), len(each.final_backups()), len(each.restores()), _annotations(each))
        for each in (sites.a, sites.b)
    ]


def _changes_nothing(sites, words, *says, code=1):
    before = _state(sites)
    done = sites.runs(words, *says, code=code)
    assert _state(sites) == before, done.text
    return done


def _has_moved(sites, *namespaces):
    a, b = sites.a, sites.b
    if "shop" in namespaces and not a.kube.get(pvc_path("shop", "new")):
        a.add_pvc("shop", "new")
    sites.run(20)
    for each in namespaces:
        assert b.data(each).items() <= a.data(each).items(), a.data()
        assert b.is_suspended(each) and not a.is_suspended(each)


def _counts(site):
    return {name: count for name, count in site.summary["pvcs"].items() if count and name != "skipped"}


def _kill():
    raise Killed


@pytest.mark.sweep
def test_a_cluster_comes_back_in_two_steps_and_fails_over_again(sites):
    a, b = sites.a, sites.b
    old = a.data()
    done = sites.runs(TEAM, "Start the applications", "cinderbank standby", "Clean up")
    assert printed_commands(done, "--undo")
    _has_moved(sites, "team")
    sites.run(4 * MINUTE)
    assert {it["status"]["phase"] for it in a.all("VolumeBackup")} == {"Completed"}
    assert a.volume("team", "wal").id in {it["status"]["source"]["volumeID"] for it in a.all("VolumeBackup")}
    sites.scale(1, a)
    sites.run(DAY, may_doze=True)
    sites.run(20 * MINUTE)
    assert _counts(a) == _counts(b) == {"protected": 2, "suspended": 2}, (a.summary, b.summary)

    sites.runs(ALL, "already moved, and were not changed: team", "shop/old: exists only at the target")
    _has_moved(sites, "shop")
    assert a.data()["shop/old"] == old["shop/old"]
    assert {*old.values()} <= {each.content for each in a.cloud.volumes.values()}
    a.write("back at A")
    sites.run(DAY, may_doze=True)
    sites.run(20 * MINUTE)
    assert (_counts(a), _counts(b)) == ({"protected": 5}, {"suspended": 4}), (a.summary, b.summary)
    for context in "ab":
        assert "Diverged" not in sites.runs(f"get -A --problems --context {context}").text
    _changes_nothing(sites, f"{ALL} --force-pvc *", "shop, team", code=0)

    refusal = sites.runs("restore --all-pvcs --site site-a --context b -n team --yes --wait", code=1)
    for command in printed_commands(refusal, "rollback"):
        sites.runs(" ".join([*command, "--yes"]))
    assert b.data("team") == a.data("team")
    b.write("at B again", "team")  # and nobody resumes B
    sites.scale(0, a)
    sites.runs(ALL, "Moved 2 PVCs")
    _has_moved(sites, "team")


@pytest.mark.sweep
def test_a_move_brings_requests_and_retain_and_the_team_makes_the_next_backup(sites):
    a, b = sites.a, sites.b
    b.plane.enlarge("team", "data", "1500Mi")
    retained = persistent_volume_path(b.plane.volume_of("data")["metadata"]["name"])
    b.kube.merge_patch(retained, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
    sites.runs("suspend -n team --context b")
    sites.run(3 * DAY, may_doze=True)
    sites.runs(TEAM)
    requests = [a.kube.get(pvc_path("team", it))["spec"]["resources"]["requests"]["storage"] for it in ("data", "wal")]
    policies = [a.plane.volume_of(it)["spec"]["persistentVolumeReclaimPolicy"] for it in ("data", "wal")]
    assert (requests, policies) == (["1500Mi", "1Gi"], ["Retain", "Delete"])
    before = {it["metadata"]["name"] for it in a.all("VolumeBackup")}
    sites.scale(1, a)
    sites.run(15 * MINUTE)
    assert {it["metadata"]["name"] for it in a.all("VolumeBackup")} <= before
    assert "TeamPolicyLate" not in str(a.get("VolumeBackupPolicy", "team")["status"])


@pytest.mark.sweep
def test_after_a_resume_the_team_has_one_objective_to_back_up_with_its_hooks(sites):
    a = sites.a
    sites.run(3 * DAY, may_doze=True)
    before = {it["metadata"]["name"] for it in a.all("VolumeBackup")}

    def new_backups():
        return [it["spec"] for it in a.all("VolumeBackup") if it["metadata"]["name"] not in before]

    def is_team_late():
        return "TeamPolicyLate" in str(a.get("VolumeBackupPolicy", "team")["status"])

    sites.runs("resume -n team --context a")
    a.restart()
    sites.run(15 * MINUTE)
    assert not new_backups() and not is_team_late()
    sites.run(DAY, may_doze=True)  # the application stays stopped, so its hooks fail
    assert new_backups() and all(it.get("hooks") for it in new_backups()) and not is_team_late()
    sites.run(DAY, may_doze=True)
    assert is_team_late() and any(not it.get("hooks") for it in new_backups())


def test_a_dry_run_works_while_the_applications_run(sites):
    sites.scale(1, sites.a, sites.b)
    plan = json.loads(_changes_nothing(sites, f"{BACK} -A --dry-run -o json", code=0).out)
    rows = {
        row["claim"]: (row["action"], bool(row["sourceBackupAt"]), bool(row["targetBackupAt"])) for row in plan["plan"]
    }
    assert rows == dict.fromkeys(("files", "data", "wal"), ("replace", True, True)) | {"new": ("reserve", True, False)}
    assert any(
        each.endswith("site-a: these workloads must be stopped for the move: statefulset/db")
        for each in plan["warnings"]
    )
    _changes_nothing(sites, ALL, "at site-a: ClaimInUse", "at site-b: ClaimInUse", "statefulset/db")
    _changes_nothing(sites, f"{BACK} -n shop", "add --yes")


@pytest.mark.sweep
def test_the_plan_finds_obstacles_before_the_downtime(sites):
    a, b = sites.a, sites.b

    quota = {"metadata": {"name": "storage"}, "spec": {"hard": {"requests.storage": "1Gi"}}}

    def deletes_pvcs(site):
        policy = {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
        site.kube.merge_patch(DB, {"spec": policy | {"volumeClaimTemplates": [{"metadata": {"name": "cache"}}]}})

    def check(change, options, text):
        change()
        sites.run(10)
        _changes_nothing(sites, f"{BACK} -A --dry-run {options}", text)

    for case in (
        (lambda: a.cloud.quotas.update({"": {"volumes": 7}}), "", "has 3 free of the 4 needed"),
        (lambda: a.kube.create(f"{namespace_path('shop')}/resourcequotas", quota), "", "NamespaceQuotaExceeded"),
        (lambda: None, "--map-zone nova=missing", "AvailabilityZoneNotFound"),
        (lambda: deletes_pvcs(a), "", "at site-a: ScalingDeletesClaims"),
        (lambda: deletes_pvcs(b), "", "at site-b: ScalingDeletesClaims"),
        (lambda: a.edit("ClusterBackupBank", "", bank={"accessMode": "ReadOnly"}), "", "BankReadOnly"),
        (lambda: b.kube.refused.update(volumebackups=Forbidden("no such permission")), "", "no such permission"),
    ):
        in_fork(partial(check, *case))


@pytest.mark.sweep
def test_a_pvc_that_a_scale_down_has_deleted_is_not_left_behind_unasked(sites):
    b = sites.b
    b.kube.merge_patch(DB, {"spec": {"volumeClaimTemplates": [{"metadata": {"name": "cache"}}]}})
    b.add_pvc("team", "cache-db-0")
    sites.run()
    sites.scale(1, b)
    sites.back_up(b)
    sites.scale(0, b)
    b.kube.remove(pvc_path("team", "cache-db-0"))
    sites.run()
    _changes_nothing(sites, TEAM, "ClaimNotMovable", "statefulset/db", "--exclude-pvc team/cache-db-0")
    for _ in range(2):
        sites.runs(f"{TEAM} --exclude-pvc team/cache-db-0")
    _has_moved(sites, "team")


def _add_queue(sites, namespace):
    """Back up the PVC of a stopped StatefulSet at B."""
    b = sites.b
    b.add_pvc(namespace, "data-queue-0")
    pod = {"metadata": {"labels": {"app": "queue"}}, "spec": {"containers": [{"name": "queue"}]}}
    spec = {"replicas": 0, "template": pod, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    b.kube.create(f"/apis/apps/v1/namespaces/{namespace}/statefulsets", {"metadata": {"name": "queue"}, "spec": spec})
    sites.run()
    sites.runs(f"backup --pvc data-queue-0 -n {namespace} --context b --wait")


@pytest.mark.sweep
def test_a_namespace_whose_last_pvc_a_scale_down_has_deleted_is_not_left_behind_unasked(sites):
    _add_queue(sites, "mail")
    sites.b.kube.remove(pvc_path("mail", "data-queue-0"))
    sites.run()
    _changes_nothing(sites, ALL, "ClaimNotMovable", "statefulset/queue", "--exclude-pvc mail/data-queue-0")
    _changes_nothing(sites, f"{BACK} -A --dry-run --exclude-namespace mail", code=0)
    sites.runs(f"{ALL} --exclude-pvc mail/data-queue-0")
    _has_moved(sites, "shop", "team")


@pytest.mark.sweep
def test_the_clean_up_after_a_move_is_not_taken_for_a_scale_down(sites):
    _add_queue(sites, "mail")
    sites.runs(f"{BACK} -n mail --yes")
    sites.b.kube.remove(pvc_path("mail", "data-queue-0"))
    sites.run()
    sites.runs(ALL)
    _has_moved(sites, "shop", "team")


def test_wrong_options_are_refused(sites):
    for words, text, code in (
        (f"{BACK} -n shpo", "no PVC in namespace shpo", 65),
        ("move --from a --to a", "both a", 64),
        ("move --from b --to c", "'c'", 64),
        (f"{ALL} --exclude-namespace shpo", "no such namespace", 64),
        (f"{SHOP} --exclude-namespace team", "needs --all-namespaces", 64),
        (f"{SHOP} --exclude-pvc team/files", "no PVC of the source matches", 64),
        (f"{SHOP} --exclude-pvc *", "nothing to move", 64),
        (f"{SHOP} --set salvage=true", "can set only", 64),
    ):
        _changes_nothing(sites, words, text, code=code)


def test_only_an_option_leaves_a_pvc_out(sites):
    a, b = sites.a, sites.b
    b.add_pvc("shop", "unbound", volumeName="missing")
    b.add_pvc("shop", "share", "on NFS", labels={"backup": "no"})
    path = persistent_volume_path(b.plane.volume_of("share", "shop")["metadata"]["name"])
    b.kube.merge_patch(path, {"spec": {"csi": {"driver": "nfs.csi.k8s.io"}}})
    a.kube.merge_patch(pvc_path("shop", "files"), {"metadata": {"labels": {"backup": "no"}}})
    a.edit("ClusterBackupBank", "", policy={"exclude": {"matchLabels": {"backup": "no"}}})
    sites.run()
    _changes_nothing(sites, ALL, "--exclude-pvc shop/unbound", "--exclude-pvc shop/share")
    words = f"{ALL} --exclude-pvc shop/sh* --exclude-pvc unbound --exclude-namespace team -o json"
    done = sites.runs(
        words, " shop/files: no active policy", "NOT moved: shop/share, shop/unbound, team/data, team/wal.\n{"
    )
    assert {it["claim"]: it["state"] for it in json.loads(done.out)["items"]} == {"files": "Bound", "new": "Reserved"}
    assert not b.is_suspended("team") and a.is_suspended("team")
    _changes_nothing(sites, words, "already moved", code=0)


@pytest.mark.sweep
def test_the_wrong_direction_is_refused_and_can_be_undone_if_forced(sites):
    live = sites.b.data()
    wrong = "move --from a --to b -n team --yes"
    _changes_nothing(sites, wrong, "direction may be wrong", "Source: site-a", "Target: site-b", "--force-pvc=team/wal")
    _changes_nothing(sites, f"{wrong} --force-pvc wal", "--force-pvc=team/data")
    [undo] = printed_commands(sites.runs(f"{wrong} --force-pvc team/*"), "--undo")
    assert sites.b.data("team") == sites.a.data("team")
    sites.runs(" ".join([*undo, "--yes"]))
    assert sites.b.data() == live
    sites.run(4 * MINUTE)  # the backups that the move has started at the target still have temporary volumes
    _changes_nothing(sites, wrong, "direction may be wrong")


@pytest.mark.sweep
def test_a_stale_backup_of_the_lost_site_needs_the_override(sites):
    sites.runs("resume -n shop --context a")
    sites.back_up(sites.a)
    _changes_nothing(sites, SHOP, "TargetMayBeNewer", "come back after a crash")
    sites.a.write("and it goes on", "shop")
    sites.back_up(sites.a)
    _changes_nothing(sites, SHOP, "kept running at the target")
    sites.runs(f"{SHOP} --force-pvc files")
    _has_moved(sites, "shop")


@pytest.mark.sweep
def test_the_source_may_descend_through_rollbacks_and_moves(sites):
    a, b = sites.a, sites.b
    sites.runs("rollback --pvc files --context b -n shop --site site-b --yes")
    for source, target in ((b, a), (a, b), (b, a)):
        source.write(f"at {sites.clock.seconds}", "shop")
        excluded = "--exclude-pvc old" if source is a else ""
        sites.runs(f"move --from {source.letter} --to {target.letter} -n shop --yes {excluded}")
        if source is b:
            _has_moved(sites, "shop")
        assert a.data()["shop/files"] == b.data()["shop/files"]
        sites.run(5 * MINUTE)
        for raw in target.restores():
            target.kube.remove(object_path("VolumeRestore", raw["metadata"]["namespace"], raw["metadata"]["name"]))
        sites.run()


@pytest.mark.sweep
def test_writes_at_the_old_site_after_a_move_stop_both_directions(sites):
    sites.runs(TEAM)
    sites.run(5 * MINUTE)
    sites.b.write("after the move", "team")
    _changes_nothing(sites, f"{TEAM} --force-pvc *", "AlreadyMoved", "attached at the source")
    _changes_nothing(sites, "move --from a --to b --yes", "attached since its move")
    sites.runs("resume --context b")
    _changes_nothing(sites, TEAM, "direction may be wrong")
    sites.runs(f"{TEAM} --force-pvc *")
    _has_moved(sites, "team")


@pytest.mark.sweep
def test_a_failure_before_the_target_changes_resumes_the_source(sites):
    a, b = sites.a, sites.b

    def fail_jobs(site):
        site.jobs["transfer"].failure_of = lambda request: JobFailed("DataCorrupt", "no", False)

    def check(moment, act, text):
        old, volumes = a.data(), set(a.cloud.volumes)
        sites.when(moment, act)
        sites.runs(TEAM, text, "No PVC of the target has changed", code=1)
        sites.run(3 * MINUTE)
        assert (a.data(), set(a.cloud.volumes)) == (old, volumes) and not b.is_suspended("team")
        for site in (a, b):
            site.jobs["transfer"].failure_of = lambda request: None
        sites.scale(0, a, b)
        sites.runs(f"{TEAM} --exclude-pvc late" if "late" in text else TEAM)
        assert a.data()["team/data"] == b.data()["team/data"]

    for case in (
        (b.final_backups, lambda: b.scale(1), "statefulset/db"),
        (a.restores, lambda: b.scale(1), "statefulset/db"),
        (b.final_backups, lambda: b.write("by a Pod that nobody saw"), "may have been attached"),
        (b.final_backups, lambda: b.add_pvc("team", "late"), "late"),
        (a.restores, lambda: a.scale(1), "started at the target"),
        (b.final_backups, lambda: fail_jobs(b), "at site-b"),
        (b.final_backups, lambda: fail_jobs(a), "at site-a"),
    ):
        in_fork(partial(check, *case))


def test_a_write_after_the_target_has_changed_fails_the_move(sites):
    a, b = sites.a, sites.b
    sites.when(lambda: a.data("team") == b.data("team"), lambda: b.write("too late"))
    sites.runs(TEAM, "SourceChanged", "may have changed", code=1)
    assert b.is_suspended("team") and a.is_suspended("team")


@pytest.mark.sweep
def test_the_final_backup_waits_for_the_detachment_and_ignores_finished_pods(sites):
    b, volume = sites.b, sites.b.volume("team", "data")
    b.kube.create(
        PODS, {"metadata": {"name": "job"}, "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}}
    )
    b.kube.merge_patch(f"{PODS}/job", {"status": {"phase": "Succeeded"}})
    volume.status = "in-use"
    _changes_nothing(sites, TEAM, "has not detached them: data (in-use)")

    def unmount():
        volume.content, volume.status = "flushed", "available"

    until = sites.clock.seconds + MINUTE
    sites.when(lambda: sites.clock.seconds > until, unmount)
    sites.runs(TEAM)
    assert sites.a.data()["team/data"] == "flushed"


def test_a_namespace_that_is_new_to_the_target_is_created(sites):
    a, b = sites.a, sites.b
    b.add_pvc("wiki", "pages", "never backed up")
    sites.run(2 * MINUTE)
    sites.runs(
        f"{BACK} -n wiki --dry-run --map-type ssd=missing --map-class fast=gold",
        "VolumeTypeNotFound",
        "no StorageClass gold",
        code=1,
    )
    assert not a.kube.get(namespace_path("wiki"))
    sites.runs(f"{BACK} -n wiki --yes", "Reserved")
    a.add_pvc("wiki", "pages")
    _has_moved(sites, "wiki")


def test_a_namespace_moves_with_its_own_bank(sites):
    a, b = sites.a, sites.b
    for site in (a, b):
        site.kube.remove(object_path("ClusterBackupBank", "", "cluster"))
    b.add_pvc("wiki", "pages", "text")
    b.add_own_bank("wiki")
    a.add_pvc("wiki", "pages")
    sites.run(2 * MINUTE)
    words = f"{BACK} -n wiki --yes"
    sites.runs(words, "the target has no BackupBank", code=1)

    def with_the_same_site_name():
        a.name = b.name
        a.add_own_bank("wiki")
        sites.run()
        sites.runs(words, "both contexts make their backups as site site-b", code=1)

    in_fork(with_the_same_site_name)
    a.add_own_bank("wiki")
    sites.run()
    sites.runs(words, "created empty", code=1)
    sites.runs(f"{words} --force-pvc pages", "wiki/pages: no active policy")
    _has_moved(sites, "wiki")


@pytest.mark.sweep
def test_the_target_takes_a_standby_or_clones(sites):
    a = sites.a
    a.use_ceph()
    a.edit("ClusterBackupBank", "", policy={"suspend": True})
    a.edit("VolumeBackupPolicy", "team", "db", suspend=True)
    sites.runs("standby --all-pvcs --site site-b --context a -n team --wait")
    plan = json.loads(sites.runs(f"{BACK} -A --dry-run -o json").out)["plan"]
    assert {it["claim"]: it["from"] for it in plan} == {
        "files": "clone",
        "new": "bank",
        "data": "standby",
        "wal": "standby",
    }
    ready = set(a.cloud.volumes)
    sites.when(lambda: any(it["metadata"]["name"].startswith("data-") for it in a.restores()), _kill)
    assert sites.command(ALL) is None
    sites.runs(ALL, "kubectl delete volumestandby site-b")
    _has_moved(sites, "shop", "team")
    assert {a.volume("team", each).id for each in ("data", "wal")} <= ready and not a.violations


def test_an_interrupted_move_ends_if_the_source_runs_again(sites):
    sites.runs(f"{TEAM} --timeout 1s", "is unfinished", code=75)
    assert sites.b.is_suspended("team")
    sites.scale(1, sites.b)
    sites.runs(TEAM, "ClaimInUse", code=1)
    assert not sites.b.is_suspended("team")


@pytest.mark.sweep
def test_a_second_move_keeps_the_reservations_and_the_record_of_the_first(sites):
    first = f"{SHOP} --exclude-pvc files --force-pvc *"
    sites.runs(first, "keeps its own data in it")

    def after_the_clean_up():
        sites.b.kube.remove(pvc_path("shop", "new"))
        sites.run()
        sites.runs(SHOP)
        _has_moved(sites, "shop")
        assert sites.a.data()["shop/new"] == "shop/new last at B"

    in_fork(after_the_clean_up)
    sites.runs(f"{SHOP} --exclude-pvc new")
    sites.run(DAY, may_doze=True)
    sites.run(10 * MINUTE)
    _changes_nothing(sites, first, "already moved", code=0)


@pytest.mark.sweep
def test_a_rollback_set_is_completed_an_hour_after_the_kill(sites):
    sites.when(sites.a.restores, _kill)
    assert sites.command(TEAM) is None
    sites.run(60 * MINUTE)
    sites.runs(TEAM)
    _has_moved(sites, "team")
    assert len(sites.a.restores()) == 2


def test_a_refused_last_step_keeps_the_reserved_volumes(sites):
    def refuse(letter, verb, path):
        if (letter, verb, path) == ("a", "PATCH", namespace_path("shop")) and sites.a.restores():
            raise Forbidden("a webhook refuses")

    words = f"{SHOP} --exclude-pvc files"
    sites.before_request = refuse
    sites.runs(words, "a webhook refuses", code=1)
    sites.before_request = lambda *_: None
    sites.runs(words)
    assert len(sites.a.restores()) == 1


@pytest.mark.sweep
def test_a_disaster_right_after_the_move_restores_the_final_backups(sites):
    a, b = sites.a, sites.b
    expected = b.data()
    sites.runs("resume -n shop --context a")
    sites.back_up(a)
    sites.runs(f"{ALL} --force-pvc files")

    def recover(backed_up, keeps_pvcs, options):
        done = {a.volume(*each.split("/")).id for each in backed_up}
        a.jobs["transfer"].failure_of = lambda it: None if it.source.id in done else JobFailed("DataCorrupt", "", False)
        for label in () if keeps_pvcs else expected:
            b.kube.remove(pvc_path(*label.split("/")))
        sites.run(2 * MINUTE)
        for namespace in ("shop", "team", "shop"):
            words = f"restore --all-pvcs --context b -n {namespace} --same-run --yes --wait {options}"
            sites.runs(words, "The sync may begin", "cinderbank resume")
        for label in () if keeps_pvcs else expected:
            b.add_pvc(*label.split("/"), volumeMode="Block" if label == "team/wal" else "Filesystem")
        sites.run(20)
        assert b.data() == expected

    for case in (
        ([], True, "--site site-a"),
        ([], False, "--site site-a"),
        ([], False, ""),
        (["shop/files", "shop/old", "team/data"], False, "--site site-a"),
        (["shop/files", "shop/old"], False, "--skip-retired"),
    ):
        in_fork(partial(recover, *case))


def test_outdated_roles_of_a_database_are_refused(sites):
    def own(site, name, role):
        owner = {"apiVersion": "db.example.com/v1", "kind": "Cluster", "name": "pg", "uid": "1", "controller": True}
        site.kube.merge_patch(
            pvc_path("shop", name), {"metadata": {"labels": {"role": role}, "ownerReferences": [owner]}}
        )

    own(sites.b, "files", "replica")
    own(sites.b, "new", "primary")
    own(sites.a, "files", "primary")
    own(sites.a, "old", "replica")
    _changes_nothing(sites, f"{SHOP} --force-pvc *", "role=primary instead of replica", "the outdated PVC old")
    own(sites.a, "files", "replica")
    sites.a.kube.remove(pvc_path("shop", "old"))
    sites.run(10)
    sites.runs(SHOP)
    assert sites.a.kube.get(pvc_path("shop", "new"))["metadata"]["labels"]["role"] == "primary"


@pytest.mark.sweep
def test_a_pvc_that_is_created_too_early_fails_the_move(sites):
    sites.when(sites.b.final_backups, lambda: sites.a.add_pvc("shop", "new"))
    sites.runs(SHOP, "other volumes at the target during the move: new", "--force-pvc", code=1)
    sites.runs(f"{SHOP} --force-pvc new")
    _has_moved(sites, "shop")


def _reserve_at_a(sites):
    """The shop moves to A, where nothing creates `new`. B then deletes its PVCs, as the move advises."""
    sites.a.kube.remove(pvc_path("shop", "old"))
    expected = sites.b.data("shop")
    sites.runs(SHOP, "Reserved")
    for name in ("files", "new"):
        sites.b.kube.remove(pvc_path("shop", name))
    sites.run(5 * MINUTE)
    return expected


@pytest.mark.sweep
def test_a_volume_that_is_only_reserved_moves_too(sites):
    a, b = sites.a, sites.b
    expected = _reserve_at_a(sites)
    forth = "move --from a --to b -n shop --yes"
    dry_run = forth.replace("--yes", "--dry-run")
    _changes_nothing(sites, dry_run, "shop/new: its volume is only reserved at the source", code=0)

    def left_out():
        sites.runs(f"{forth} --exclude-pvc new", "NOT moved: shop/new")
        assert not a.kube.get(pvc_path("shop", "new"))

    def killed_after_the_creation():
        sites.when(lambda: a.kube.get(pvc_path("shop", "new")), _kill)
        assert sites.command(forth) is None
        moved()

    def moved():
        sites.runs(forth, "Moved 2 PVCs")
        for name in ("files", "new"):
            b.add_pvc("shop", name)
        sites.run()
        assert b.data("shop") == expected

    for case in (left_out, killed_after_the_creation, moved):
        in_fork(case)


def test_the_temporary_volume_of_the_files_command_neither_moves_nor_stops_a_move(sites):
    b = sites.b
    job = files_job_name(1)
    pvc = manifests.pvc_name(manifests.example_pod_name(job))
    backup = next(each for each in b.all("VolumeBackup") if each["metadata"]["namespace"] == "shop")
    spec = {"source": {"backupRef": {"name": backup["metadata"]["name"]}}, **manifests.restore_fields(pvc)}
    b.create("VolumeRestore", "shop", job, spec, labels={manifests.JOB_LABEL: job})
    sites.run()
    assert is_reserved(b.get("VolumeRestore", "shop", job))
    assert job not in sites.runs(SHOP, "Moved 2 PVCs").text
    _has_moved(sites, "shop")


def test_a_pvc_that_was_just_deleted_at_the_source_is_named(sites):
    sites.b.kube.remove(pvc_path("shop", "new"))
    sites.run(10)
    sites.runs(f"{BACK} -n shop --dry-run", "shop/new: the last backups of the source have this PVC")


def _unfinished_moves(sites, site):
    """The commands that `get --problems` prints. The web UI and the metric must agree."""
    commands = printed_commands(sites.runs(f"get -A --problems --context {site.letter}"), "move --from")
    lists = build_lists(map(to_cached_object, copied(site.all("BackupBank"))), sites.clock.now().timestamp())
    shown = [each for each in lists.rows["problems"] if each["reason"] == "MoveUnfinished"]
    assert all("cinderbank move --from=b" in str(each) for each in shown)
    assert bool(commands) == bool(shown) == any(site.operator._collect_gauges()["bank_move_unfinished"].values())
    return commands


@pytest.mark.sweep
def test_an_unfinished_move_is_a_problem_at_both_sites(sites):
    a, b = sites.a, sites.b
    sites.when(b.final_backups, _kill)
    assert sites.command(f"{SHOP} --exclude-pvc new --set retryLimit=2") is None
    sites.run(10)
    [command] = _unfinished_moves(sites, a)
    assert [command] == _unfinished_moves(sites, b) and {"--exclude-pvc=new", "--set=retryLimit=2"} <= {*command}

    def continued():
        sites.runs(" ".join([*command, "--yes"]), "Moved 1 PVC")
        sites.run(10)
        assert not _unfinished_moves(sites, a) and not _unfinished_moves(sites, b)

    def killed_before_the_marks_are_removed():
        sites.when(lambda: '"moved":{"' in _annotations(b)[0]["cinderbank.io/move"], _kill)
        assert sites.command(" ".join([*command, "--yes"])) is None
        sites.runs(" ".join([*command, "--yes"]), "already moved")
        sites.run(10)
        assert not _unfinished_moves(sites, a) and not _unfinished_moves(sites, b)

    def reverted():
        sites.when(a.restores, lambda: b.write("late", "shop"))
        sites.runs(" ".join([*command, "--yes"]), "SourceChanged", code=1)
        for site in (a, b):
            is_marked = "cinderbank.io/unfinished-move" in site.get("BackupBank", "shop")["metadata"]["annotations"]
            assert is_marked == b.is_suspended("shop")

    def given_up():
        sites.runs("resume -n shop --context b")
        assert not _unfinished_moves(sites, b)

    def forged():
        mark = json.dumps({"sourceSite": "x", "targetSite": "y", "options": ["--from=b", "--yes"]})
        patch = {"metadata": {"annotations": {"cinderbank.io/unfinished-move": mark}}}
        a.kube.merge_patch(object_path("BackupBank", "shop", "cluster"), patch)
        assert "--yes" not in sites.runs("get -A --problems --context a", "has not finished").text

    for case in (continued, killed_before_the_marks_are_removed, reverted, given_up, forged):
        in_fork(case)


@pytest.mark.sweep
def test_a_move_without_marks_is_continued(sites):
    """As 0.6.0 leaves one."""
    sites.when(sites.a.restores, _kill)
    assert sites.command(TEAM) is None
    for site in (sites.a, sites.b):
        patch = {"metadata": {"annotations": {"cinderbank.io/unfinished-move": None}}}
        site.kube.merge_patch(object_path("BackupBank", "team", "cluster"), patch)
    sites.runs(TEAM)
    _has_moved(sites, "team")
    assert len(sites.b.final_backups()) == len(sites.a.restores()) == 2


def test_pvcs_keep_their_size_and_reclaim_policy(sites):
    """`files` is replaced, and `new` is reserved."""
    a, b = sites.a, sites.b
    for name in ("files", "new"):
        b.volume("shop", name).size_gib = 2
        b.kube.merge_patch(pvc_path("shop", name), {"spec": {"resources": {"requests": {"storage": "2Gi"}}}})
        spec = {"capacity": {"storage": "2Gi"}, "persistentVolumeReclaimPolicy": "Retain"}
        b.kube.merge_patch(persistent_volume_path(b.plane.volume_of(name, "shop")["metadata"]["name"]), {"spec": spec})
    sites.run(5 * MINUTE)
    replaced = a.volume("shop", "files")
    moved = sites.runs(SHOP)
    a.add_pvc("shop", "new", gib=2)
    _has_moved(sites, "shop")
    for name in ("files", "new"):
        assert a.kube.get(pvc_path("shop", name))["spec"]["resources"]["requests"]["storage"] == "2Gi", name
        assert a.plane.volume_of(name, "shop")["spec"]["persistentVolumeReclaimPolicy"] == "Retain", name
        assert a.volume("shop", name).size_gib == 2
    sites.runs(" ".join([*printed_commands(moved, "--undo")[0], "--yes"]))
    assert a.volume("shop", "files").id == replaced.id
    assert a.kube.get(pvc_path("shop", "files"))["spec"]["resources"]["requests"]["storage"] == "1Gi"


@pytest.mark.sweep
def test_a_lost_reservation_fails_the_move(sites):
    def released():
        """The reservations that the operator will not look at for five minutes."""
        restores = filter(is_reserved, sites.a.all("VolumeRestore"))
        return [each["status"] for each in restores if "unpin" in str(each["status"]["intents"])]

    def delete_volume():
        sites.a.kube.drop(persistent_volume_path(released()[0]["persistentVolumeClaim"]["persistentVolume"]))

    sites.when(released, delete_volume)
    sites.runs(SHOP, "deleted or taken: new", code=1)
    sites.runs(SHOP)
    _has_moved(sites, "shop")


@pytest.mark.sweep
def test_unchecked_reservations_are_reported(sites):
    def refuse(letter, verb, path):
        if letter == "a" and "/persistentvolumes" in path and any(map(is_reserved, sites.a.restores())):
            raise Forbidden("no role allows it", status_code=403)

    sites.before_request = refuse
    sites.runs(SHOP, "at a, you may not read PersistentVolumes")


def _kill_and_repeat(sites, requests, pause_seconds, writer):
    a, b = sites.a, sites.b
    old = a.data()
    assert sites.command(ALL, requests) is None
    sites.run(pause_seconds)
    if writer:
        writer.write("after the kill")
    written = {*old.values(), *a.data().values(), *b.data().values()} if writer is b else {*a.data().values()}
    done = sites.command(ALL)
    if done.code and writer is b:
        # The target has the data of the first final run, and only the user knows that it is not in use there.
        sites.run()
        assert a.data() != old, done.text
        for namespace in ("shop", "team"):
            # The repeat may have moved one of them, whose source then has to stay suspended.
            if not b.data(namespace).items() <= a.data(namespace).items():
                sites.runs(f"resume -n {namespace} --context b")
        done = sites.command(f"{ALL} --force-pvc *")
    assert done.code == 0, f"after {requests} requests: {done.text}"
    assert written <= {each.content for each in (*a.cloud.volumes.values(), *b.cloud.volumes.values())}
    if writer is not a:
        _has_moved(sites, "shop", "team")
    if writer is not b:
        assert len(b.final_backups()) == len(a.restores()) == 4, f"after {requests} requests: {done.text}"
    if writer is None:
        sites.runs("rollback --undo --pvc data --pvc wal --context a --yes")
        assert a.data("team").items() <= old.items()


def _kill_everywhere(sites, pause_seconds, writer, stride=1):
    """Kills at two requests leave the same state if no object of either cluster has changed in between."""
    versions = in_fork(lambda: sites.runs(ALL) and sites.requests)
    distinct = [number for number in range(1, len(versions)) if versions[number] != versions[number - 1]]
    assert len(distinct) > 40
    print(f"{len(versions)} requests, {len(distinct)} states")
    for requests in distinct[::-stride]:
        in_fork(partial(_kill_and_repeat, sites, requests, pause_seconds, writer))


@pytest.mark.sweep
def test_killed_at_some_requests(sites):
    _kill_everywhere(sites, 0, None, stride=27)
    _kill_everywhere(sites, 0, sites.b, stride=23)


@pytest.mark.nightly
def test_killed_at_every_request(sites):
    _kill_everywhere(sites, 0, None)


@pytest.mark.nightly
def test_killed_at_every_request_and_repeated_later(sites):
    _kill_everywhere(sites, 10 * MINUTE, None)


@pytest.mark.nightly
def test_killed_at_every_request_with_writes_at_the_source(sites):
    _kill_everywhere(sites, 0, sites.b)


@pytest.mark.nightly
def test_killed_at_every_request_with_writes_at_the_target(sites):
    _kill_everywhere(sites, 2 * MINUTE, sites.a)


def test_a_move_grants_a_namespace_that_the_target_had_before(sites):
    a = sites.a
    a.delete_namespace("shop")
    sites.runs(SHOP, "is granted")
    a.add_pvc("shop", "files")
    _has_moved(sites, "shop")
    assert "visibility" not in a.get("BackupBank", "shop")["status"]


@pytest.mark.sweep
def test_a_plan_does_not_grant_a_recreated_namespace(sites):
    a = sites.a
    a.delete_namespace("shop")
    a.add_namespace("shop")
    sites.run(6 * MINUTE)
    sites.runs(f"{BACK} -n shop --dry-run", "the move grants it")
    assert a.get("BackupBank", "shop")["status"]["visibility"]["needsGrant"]
    sites.runs(SHOP, "is granted")
    a.add_pvc("shop", "files")
    _has_moved(sites, "shop")
    assert "visibility" not in a.get("BackupBank", "shop")["status"]


@pytest.mark.sweep
def test_the_backups_of_a_recreated_namespace_are_hidden_from_the_other_site_until_a_grant(sites):
    a, b = sites.a, sites.b

    def listed_at(site):
        sites.run(20 * MINUTE)
        return {each["spec"]["backupID"] for each in site.all("RecoveryPoint")}

    a.delete_namespace("shop")
    a.add_namespace("shop")
    a.add_pvc("shop", "payroll")
    sites.run()
    sites.runs("backup --pvc payroll -n shop --context a --wait")
    [of_new_team] = [it["status"]["backupID"] for it in a.all("VolumeBackup") if it["metadata"]["namespace"] == "shop"]
    assert of_new_team in listed_at(a) - listed_at(b)
    sites.runs(SHOP, "is granted")
    assert of_new_team in listed_at(b)
