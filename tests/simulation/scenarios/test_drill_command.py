"""Scenarios of `cinderbank drill` with the real operator and a ClusterBackupBank."""

import json
import math
import re
from collections import Counter
from functools import partial
from itertools import count

import pytest

from cinderbank.api.view import VolumeRestore
from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.client.drill.continuation import UNREPORTED_ANNOTATION
from cinderbank.client.drill.targets import DrillRequest, TargetFinder
from cinderbank.errors import Forbidden
from cinderbank.facts import GIB, JobFailed
from cinderbank.kube.paths import namespace_path, object_path, pvc_path
from cinderbank.policy.volume_selection import REQUESTED_DRILL_LABEL
from tests.simulation.scenarios.test_cluster_bank_commands import PARENT, POLICY, Terminal
from tests.simulation.scenarios.test_documented_procedures import _blocks, _follow
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.forks import in_fork

ALL_GOOD = {"team/data": "Passed", "team/logs": "Passed", "shop/data": "Passed", "shop/scratch": "Excluded"}


def prepare(clock, folder):
    site = Terminal(clock, folder)
    site.add_pvc("team", "data", "orders")
    site.add_pvc("team", "logs", "lines")
    site.add_pvc("shop", "data", "prices")
    site.add_pvc("shop", "scratch", "nothing", {"backup": "none"})
    site.install(policy={"schedule": "0 0 29 2 *", "exclude": {"matchLabels": {"backup": "none"}}})
    site.back_up_all()
    return site


def _report(site, options="-A", code=0):
    """Returns the rows of the JSON report by NAMESPACE/PVC."""
    report = json.loads(site.admin(f"drill {options} -o json", code).out)
    assert report["passed"] is (code == 0), report
    return {f"{row['namespace']}/{row['claim']}": row for row in report["volumes"]}


def _results(rows):
    return {name: row["result"] for name, row in rows.items()}


def _drills(site):
    return [VolumeRestore(raw) for raw in site.all("VolumeRestore")]


def _running(site):
    return [each for each in _drills(site) if not each.status.completed_at]


def _watch_concurrency(site):
    seen = {0}
    site.on_reconciliation = lambda *_: seen.add(len(_running(site)))
    return seen


def _lose_the_chunks(site, namespace):
    store = site.stores["backups"]
    lost = {key: body for key, body in store.objects.items() if f"/{namespace}/" in key and "/chunks/" in key}
    assert lost
    store.delete_many(list(lost))


def _kill_once(site, is_time):
    """Runs `drill -A`, and kills it at its first request after `is_time` has returned True."""

    def watch(*_):
        if is_time():
            site.kube.requests_left = 0

    site.on_reconciliation = watch
    assert site.command("drill", "-A") is None
    site.on_reconciliation = lambda *_: None


def _has_a_result(site):
    return any(each.status.completed_at for each in _drills(site))


def test_all_pvcs_are_tested_two_at_a_time(site):
    concurrency = _watch_concurrency(site)
    volumes = set(site.cloud.volumes)
    rows = _report(site)
    assert _results(rows) == ALL_GOOD and max(concurrency) == 2
    assert set(site.cloud.volumes) == volumes
    for backup in site.all("VolumeBackup"):
        status = backup["status"]
        row = rows[f"{backup['metadata']['namespace']}/{status['persistentVolumeClaim']['name']}"]
        assert (row["backupID"], row["snapshotAt"]) == (status["backupID"], f"{status['snapshotTime'][:19]}Z")
        assert row["comparedBytes"] == GIB and row["durationSeconds"] > 0
    assert re.search(r"^logs +restore/logs-drill-", site.team("get restores logs").out, re.MULTILINE)
    listed = json.loads(site.admin("get volumes -A -o json").out)["volumes"]
    assert sum(bool(row["lastDrill"]) for row in listed) == 3, listed


def test_the_commands_of_the_manual_work(site):
    [commands] = _blocks("verification.md", "Test a restore with a drill")
    one, namespace, cluster = _follow(site, commands)
    assert "(1 passed)" in one and "(1 passed, 1 excluded)" in namespace and "(3 passed, 1 excluded)" in cluster


def test_a_team_needs_no_more_than_its_namespace(site):
    assert "2 would be tested" in site.team("drill --dry-run").out and not _drills(site)
    for wrong in ("--pvc missing", "data missing", "--pvc shop/data"):
        site.team(f"drill {wrong}", 65)
    site.team("drill -A", 66)
    assert not _drills(site)
    assert "PASSED (1 passed, 1 excluded)" in site.team("drill --exclude l*").out
    assert "PASSED (1 passed)" in site.team(f"drill {site.volume('team', 'logs').id}").out


def test_damage_and_a_missing_backup_fail_the_report(site):
    site.back_up_all()
    _lose_the_chunks(site, "shop")
    site.edit(PARENT, "", policy={"trigger": None})  # a new namespace would get it
    site.add_pvc("blog", "new", "drafts")
    site.run(MINUTE)
    rows = _report(site, code=1)
    assert _results(rows) == ALL_GOOD | {"shop/data": "Failed", "blog/new": "NotTested"}, rows
    assert (rows["shop/data"]["reason"], rows["shop/data"]["comparedBytes"]) == ("DataCorrupt", 0)
    assert rows["blog/new"]["reason"] == "NoBackup"
    site.run(MINUTE)
    again = site.admin("drill -A", 1).out
    assert re.search(r"shop +data +BackupDamaged", again) and re.search(r"blog +new +NoBackup", again), again
    assert "NOT PASSED (2 passed, 2 not tested, 1 excluded)" in again
    site.admin("drill -n shop --pvc scratch", 1)
    site.admin("drill -n kube-system", 1)


def test_a_killed_command_continues(site):
    concurrency = {0}
    _kill_once(site, partial(_has_a_result, site))
    begun = {each.metadata.name for each in _drills(site)}
    assert 0 < len(begun) < 3
    site.on_reconciliation = lambda *_: concurrency.add(len(_running(site)))
    rows = _report(site)
    assert _results(rows) == ALL_GOOD and max(concurrency) <= 2
    assert len(_drills(site)) == 3 and begun < {row["restore"] for row in rows.values()}
    assert not any(UNREPORTED_ANNOTATION in each.metadata.annotations for each in _drills(site))
    _report(site, "--pvc data")
    assert len(_drills(site)) == 4, "a reported drill is not reported again"


@pytest.mark.nightly
def test_a_command_continues_after_a_kill_at_every_request(site):
    def kill_and_repeat(requests):
        if site.command("drill", "-n", "shop", requests=requests) is not None:
            (site.folder / "finished").touch()
            return
        is_reported = any(UNREPORTED_ANNOTATION not in each.metadata.annotations for each in _drills(site))
        assert _report(site, "-n shop")["shop/data"]["result"] == "Passed"
        assert len(_drills(site)) == (2 if is_reported else 1)

    for requests in count():
        in_fork(partial(kill_and_repeat, requests))
        if (site.folder / "finished").exists():
            break
    assert requests > 10


@pytest.mark.nightly
def test_old_results_of_a_killed_command_do_not_count(site):
    _kill_once(site, partial(_has_a_result, site))
    site.run(10 * MINUTE)
    old = {each.metadata.name for each in _drills(site)}
    site.run(DAY + HOUR, may_doze=True)
    assert old.isdisjoint(row["restore"] for row in _report(site).values())


def test_a_drill_whose_turn_comes_late_gets_the_newest_backup(site):
    finder = TargetFinder(cluster_of(ClusterOptions()), DrillRequest(pvc=["data"]))
    site.kube.requests_left = math.inf
    [target], _ = finder.find()
    site.back_up_all()
    assert finder.renew(target).backup["time"] > target.backup["time"]


def test_a_rolled_back_pvc_is_one_row_and_needs_a_backup_of_its_new_volume(site):
    old = site.volume("team", "data").id
    site.team("rollback --pvc data --yes --wait")
    site.run(3 * MINUTE)
    rows = json.loads(site.team("drill -o json").out)["volumes"]
    assert [(row["claim"], row["result"]) for row in rows] == [("data", "Passed"), ("logs", "Passed")]
    assert rows[0]["volumeID"] == site.volume("team", "data").id != old


def test_a_deleted_drill_and_a_refused_one_do_not_stop_the_others(site):
    create = site.kube.create

    def refuse_in_shop(path, body):
        if "/shop/volumerestores" in path:
            raise Forbidden("an admission policy refuses it", status_code=403)
        return create(path, body)

    def delete_that_of_logs(*_):
        for each in _running(site):
            if each.metadata.name.startswith("logs-"):
                site.kube.remove(object_path("VolumeRestore", "team", each.metadata.name))

    site.kube.create = refuse_in_shop
    site.on_reconciliation = delete_that_of_logs
    rows = _report(site, code=1)
    assert _results(rows) == ALL_GOOD | {"shop/data": "NotTested", "team/logs": "NotTested"}, rows
    assert rows["shop/data"]["reason"] == "Forbidden"


def test_without_an_operator_the_command_ends(site):
    site.clock.on_sleep = lambda seconds: site.clock.advance(MINUTE)
    assert "cinderbank doctor" in site.team("drill", 75).text


def test_a_timeout_reports_what_is_unfinished(site):
    rows = _report(site, "-A --timeout 1s --parallel 1", code=75)
    assert Counter(row["reason"] for row in rows.values()) == {"NotCompared": 3, "Excluded": 1}
    assert _results(_report(site)) == ALL_GOOD and len(_drills(site)) == 3


def test_a_resource_quota_for_one_volume_is_enough(site):
    quota = {"metadata": {"name": "storage"}, "spec": {"hard": {"requests.storage": "1Gi"}}}
    site.kube.create(f"{namespace_path('team')}/resourcequotas", quota)
    assert set(_results(_report(site, "-n team")).values()) == {"Passed"}
    site.run(MINUTE)
    assert [each.holds("Verified") for each in _drills(site)] == [True, True]
    site.kube.merge_patch(
        f"{namespace_path('team')}/resourcequotas/storage", {"spec": {"hard": {"requests.storage": "0"}}}
    )
    assert {row["reason"] for row in _report(site, "-n team", code=1).values()} == {"NamespaceQuotaExceeded"}


def test_drills_share_the_quota_of_cinder_and_none_waits_for_ever(site):
    site.cloud.quotas[""] = {"volumes": len(site.cloud.volumes) + 1}
    assert _results(_report(site)) == ALL_GOOD
    site.cloud.quotas[""] = {"volumes": len(site.cloud.volumes)}
    row = _report(site, "--pvc data", code=1)["team/data"]
    assert (row["result"], row["reason"]) == ("NotTested", "QuotaTooSmall")
    site.run(MINUTE)
    assert not _running(site)


def test_the_policy_counts_the_drill_and_both_keep_their_evidence(site):
    _lose_the_chunks(site, "shop")
    site.edit(PARENT, "", policy={"drill": {"interval": "168h"}})
    site.run(5 * MINUTE)
    assert site.reason(POLICY, "shop", condition="Drilled") == "DrillFailed"
    scheduled = {each.metadata.name for each in _drills(site)}
    assert re.search(r"^data +restore/cluster-", site.admin("get restores -n shop").out, re.MULTILINE)
    site.back_up_all()
    _report(site, "-n shop")
    site.run(MINUTE)
    assert site.reason(POLICY, "shop", condition="Drilled") == "DrillsPassed"
    assert {
        each.metadata.name for each in _drills(site) if REQUESTED_DRILL_LABEL not in each.metadata.labels
    } == scheduled
    assert len(_drills(site)) == len(scheduled) + 1


@pytest.mark.nightly
def test_repeated_commands_keep_the_five_newest_drills(site):
    names = [_report(site, "--pvc data")["team/data"]["restore"] for _ in range(7)]
    site.run(MINUTE)
    assert {each.metadata.name for each in _drills(site)} == set(names[-5:])


def _fail_jobs(site, fails):
    for jobs in site.jobs.values():
        jobs.failure_of = lambda request: JobFailed("InvalidConfiguration", "no", False) if fails else None


def test_the_retries_of_a_scheduled_drill_count_and_are_deleted(site):
    _fail_jobs(site, True)
    site.edit(PARENT, "", policy={"drill": {}})
    site.run(20 * MINUTE)
    [failed] = [each.metadata.name for each in _drills(site) if each.metadata.namespace == "shop"]
    for _ in range(3):
        site.admin(f"retry -n shop restore/{failed} --wait", 1)
    assert sum(each.metadata.namespace == "shop" for each in _drills(site)) == 2
    _fail_jobs(site, False)
    site.admin(f"retry -n shop restore/{failed} --wait")
    site.run(10 * MINUTE)
    assert sum(each.metadata.namespace == "shop" for each in _drills(site)) == 2
    assert site.reason(POLICY, "shop", condition="Drilled") == "DrillsPassed"


def test_old_drills_are_deleted_for_a_user_who_may_not_list_pvcs(site):
    _fail_jobs(site, True)
    site.admin("drill -n shop", 1)
    [failed] = _drills(site)
    site.answers[pvc_path("shop")] = 403, {"kind": "Status", "reason": "Forbidden", "message": "forbidden"}
    _fail_jobs(site, False)
    site.admin(f"retry -n shop restore/{failed.metadata.name} --wait")
    site.run(MINUTE)
    assert [each.holds("Verified") for each in _drills(site)] == [True]
