"""Scenarios in which one team asks for all the Cinder quota or all the Jobs, and the other teams still get theirs."""

from collections import Counter
from datetime import timedelta
from functools import partial

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.app import Operator
from cinderbank.errors import Unavailable
from cinderbank.kube.client import own_namespace
from cinderbank.kube.paths import namespace_path, object_path
from tests.fakes.pods import Freeze, add_pod
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.forks import in_fork
from tests.simulation.support.shared_cluster import SECRETS, SPEC, SharedCluster
from tests.simulation.support.site import OnFakes

PARENT, BANK, BACKUP, RESTORE = "ClusterBackupBank", "BackupBank", "VolumeBackup", "VolumeRestore"
PVCS = {"team": 6, "shop": 2, "wiki": 2}
OWN = {"bankRef": {"name": "own"}, "cloudCredentialsRef": SPEC["cloudCredentialsRef"]}
FOR_EVER = f"sleep {100 * HOUR}"


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    for namespace, count in PVCS.items():
        for number in range(count):
            site.add_pvc(namespace, f"data-{number}")
    add_pod(site.kube, "db-0", "db")["spec"]["volumes"] = []
    site.run(10)
    site.install()
    return site


def _leave_free(site, volumes=100, snapshots=100, gigabytes=1000):
    used = sum(PVCS.values())
    site.cloud.quotas[""] = {"volumes": used + volumes, "snapshots": snapshots, "gigabytes": used + gigabytes}


def _back_up(site, namespace, name, count=1, **spec):
    """Create NAME-0 and so on, for the namespace's PVCs in turn."""
    for number in range(count):
        source = {"persistentVolumeClaim": {"name": f"data-{number % PVCS[namespace]}"}}
        site.create(BACKUP, namespace, f"{name}-{number}", {"source": source, **spec})


def _back_up_with_hook(site, name="db", size=3, missing=0, spec=None, **commands):
    hook = {"name": "db", "podSelector": {"matchLabels": {"app": "db"}}, "timeout": "720h", "maxFreeze": "720h"}
    members = {"set": {"name": name, "size": size + missing}, "hooks": [hook | commands]}
    _back_up(site, "team", name, size, **members, **(spec or {}))


def _add_own_bank(site, namespace):
    for name, data in SECRETS.items():
        site.add_secret(namespace, name, data)
    location = SPEC["bank"]["s3"] | {"bucket": f"of-{namespace}"}
    site.create(BANK, namespace, "own", SPEC["bank"] | {"s3": location})
    site.run(10)


def _remove_cluster_bank(site):
    site.kube.remove(object_path(PARENT, "", "cluster"))
    site.run(MINUTE)
    assert not site.all(PARENT)


def _runs(site, namespace, prefix="", kind=BACKUP):
    in_namespace = [each for each in site.all(kind) if each["metadata"]["namespace"] == namespace]
    return [each for each in in_namespace if each["metadata"]["name"].startswith(prefix)]


def _phases(site, namespace, prefix="", kind=BACKUP):
    return Counter(each.get("status", {}).get("phase") for each in _runs(site, namespace, prefix, kind))


def _is_done(site, namespace, prefix="", kind=BACKUP):
    return _phases(site, namespace, prefix, kind).keys() == {"Completed"}


def _consistency(site):
    conditions = (AnyKind(each).condition("Consistent") for each in _runs(site, "team", "db"))
    return {(each.status, each.reason) for each in conditions}


def _stages(site):
    return {each["status"]["set"]["stage"] for each in _runs(site, "team", "db") if "set" in each["status"]}


def _run_until(site, condition, seconds=10 * MINUTE, step=2):
    end = site.clock.seconds + seconds
    while not condition():
        assert site.clock.seconds < end, {namespace: _phases(site, namespace) for namespace in PVCS}
        site.run(step)


def _pass_minutes(site, minutes):
    """Let the operator work for a moment in each minute. It polls a running hook four times a second."""
    for _ in range(minutes):
        site.clock.advance(MINUTE - 1)
        site.run(1)


def _count_ahead_of_shop(site, teams=("team",), kind=BACKUP):
    """Back up one PVC of the shop. Return how many runs of `teams` complete meanwhile."""

    def completed():
        return sum(_phases(site, each, kind=kind)["Completed"] for each in teams)

    before = completed()
    _back_up(site, "shop", "now")
    _run_until(site, lambda: _is_done(site, "shop"))
    return completed() - before


# The order for quota.


def test_a_backlog_does_not_go_before_another_team(site):
    _leave_free(site, volumes=1)
    _back_up(site, "team", "script", 8)
    site.run(4)
    assert _count_ahead_of_shop(site) <= 2


@pytest.mark.sweep
def test_a_backlog_of_gigabytes_does_not_go_first_after_a_restart(site):
    _leave_free(site, gigabytes=4)
    _back_up(site, "team", "script", 24)
    site.run(4)
    _back_up(site, "wiki", "now")
    site.run(1)
    site.restart()
    assert _count_ahead_of_shop(site) <= 6
    assert _is_done(site, "wiki")
    _run_until(site, lambda: _is_done(site, "team"))


@pytest.mark.sweep
def test_a_backlog_of_small_sets_does_not_go_first(site):
    _leave_free(site, volumes=2, snapshots=4)
    for number in range(12):
        _back_up(site, "team", f"set-{number}", 2, set={"name": f"set-{number}", "size": 2})
    site.run(4)
    assert _count_ahead_of_shop(site) <= 8
    _run_until(site, lambda: _is_done(site, "team"))


@pytest.mark.sweep
def test_a_backlog_of_drills_does_not_go_first(site):
    _back_up(site, "team", "first")
    _run_until(site, lambda: _is_done(site, "team"))
    _leave_free(site, volumes=2)
    for number in range(16):
        site.create(RESTORE, "team", f"drill-{number}", {"source": {"backupRef": {"name": "first-0"}}, "drill": True})
    site.run(4)
    assert _count_ahead_of_shop(site, kind=RESTORE) <= 4
    _run_until(site, lambda: _is_done(site, "team", kind=RESTORE))


@pytest.mark.sweep
def test_two_backlogs_alternate_and_let_a_third_team_in(site):
    _leave_free(site, volumes=2)
    _back_up(site, "team", "script", 16)
    site.run(4)
    _back_up(site, "wiki", "script", 16)
    site.run(4)
    assert _count_ahead_of_shop(site, ("team", "wiki")) <= 6
    _run_until(site, lambda: _is_done(site, "team"))
    assert _phases(site, "wiki")["Completed"] >= 10


@pytest.mark.sweep
def test_two_backlogs_let_a_third_team_in_with_few_slots(site):
    for slots in (1, 2, 3):
        in_fork(partial(_flood_slots, site, slots))


def _flood_slots(site, slots):
    site.settings = site.settings | {"CINDERBANK_MAX_CONCURRENT_TRANSFERS": str(slots)}
    site.restart()
    _back_up(site, "team", "script", 16)
    _back_up(site, "wiki", "script", 16)
    site.run(4)
    assert _count_ahead_of_shop(site, ("team", "wiki")) <= 4 * slots


@pytest.mark.sweep
def test_restores_go_before_the_backups_of_a_team_that_holds_less(site):
    _back_up(site, "team", "first")
    _run_until(site, lambda: _is_done(site, "team"))
    _leave_free(site, volumes=2)
    _back_up(site, "team", "script", 2)
    site.run(2)
    _back_up(site, "shop", "script", 8)
    target = {"persistentVolumeClaim": {"name": "copy"}}
    site.create(RESTORE, "team", "copy", {"source": {"backupRef": {"name": "first-0"}}, "target": target})
    _run_until(site, lambda: _is_done(site, "team", kind=RESTORE))
    assert _phases(site, "shop")["Completed"] <= 2


@pytest.mark.sweep
def test_a_waiting_set_of_a_team_with_a_long_transfer_is_not_overtaken_for_ever(site):
    jobs = site.jobs["transfer"]
    ends = jobs.ends
    jobs.ends = lambda: {key: at for key, at in ends().items() if not key.name.startswith("long")}
    _leave_free(site, snapshots=7)
    _back_up(site, "team", "long", 4)
    site.run(10)
    _back_up(site, "shop", "script", 30)
    site.run(2)
    _back_up(site, "team", "db", 3, set={"name": "db", "size": 3})
    _run_until(site, lambda: _is_done(site, "team", "db"))
    assert 8 <= _phases(site, "shop")["Completed"] <= 16
    assert all(AnyKind(each).holds("Together") for each in _runs(site, "team", "db"))


@pytest.mark.sweep
def test_sets_that_lack_members_or_exceed_the_quota_hold_up_nobody(site):
    _leave_free(site, snapshots=3)
    _back_up_with_hook(site, "partial", size=2, missing=5, before="true")
    _back_up_with_hook(site, "large", size=6, before="true")
    site.run(10)
    assert _count_ahead_of_shop(site) == 0


@pytest.mark.sweep
def test_without_a_cluster_bank_the_oldest_backup_goes_first(site):
    _remove_cluster_bank(site)
    _add_own_bank(site, "team")
    _add_own_bank(site, "shop")
    _leave_free(site, volumes=1)
    _back_up(site, "team", "script", 6, **OWN)
    site.run(4)
    _back_up(site, "shop", "now", **OWN)
    _run_until(site, lambda: _is_done(site, "shop"))
    assert _is_done(site, "team")


# Hooks that hold quota.


def _let_shop_wait_for_a_hook(site, **commands):
    _leave_free(site, snapshots=3)
    _back_up_with_hook(site, **commands)
    site.run(5)
    _back_up(site, "shop", "now")
    site.run(2)
    assert site.reason(BACKUP, "shop", "now-0") == "WaitingForQuota"


@pytest.mark.sweep
def test_a_slow_hook_yields_and_freezes_again_across_restarts(site):
    _let_shop_wait_for_a_hook(site, before=f"sleep {7 * MINUTE}", after="sleep 5")
    _pass_minutes(site, 4)
    # The new operator cannot know yet that the shop waits.
    site.faults.lasting["quota_left"] = lambda: Unavailable("Cinder does not answer")
    site.restart()
    site.run(1)
    site.faults.lasting.clear()
    assert _stages(site) == {"Freezing", "Following"}
    site.clock.advance(MINUTE)
    _run_until(site, lambda: "Thawing" in _stages(site), seconds=10, step=0.01)
    site.restart()
    _run_until(site, lambda: _is_done(site, "shop"), seconds=MINUTE)
    _run_until(site, lambda: len(site.containers.freezes) == 2, seconds=MINUTE)
    first, second = site.containers.freezes.values()
    assert first.problem == "stopped" and not site.cloud.snapshots
    assert _consistency(site) == {("Unknown", "Pending")}

    site.clock.advance(second.since.timestamp() - site.clock.now().timestamp())
    _run_until(site, lambda: _is_done(site, "team"))
    assert _consistency(site) == {("True", "HooksHeld")}
    assert all(AnyKind(each).holds("Together") for each in _runs(site, "team"))
    assert second.problem == ""


@pytest.mark.sweep
def test_a_failed_thaw_ends_the_set_that_yields(site):
    _let_shop_wait_for_a_hook(site, before=FOR_EVER, after="false")
    _pass_minutes(site, 6)
    _run_until(site, lambda: _is_done(site, "shop") and _phases(site, "team") == {"Failed": 3})
    assert all("may still be frozen" in each["status"]["outcome"]["message"] for each in _runs(site, "team"))
    assert len(site.containers.freezes) == 1


@pytest.mark.sweep
def test_a_failed_thaw_is_not_consistent_if_the_backups_continue(site):
    _let_shop_wait_for_a_hook(site, before=FOR_EVER, after="false", onError="Continue")
    _pass_minutes(site, 6)
    _run_until(site, lambda: _is_done(site, "shop") and _is_done(site, "team"))
    assert _consistency(site) == {("False", "HookInterrupted")}


@pytest.mark.sweep
def test_a_set_that_yields_holds_nothing_while_it_thaws(site):
    _let_shop_wait_for_a_hook(site, before=FOR_EVER, after=FOR_EVER)
    _pass_minutes(site, 6)
    _run_until(site, lambda: _is_done(site, "shop"), seconds=MINUTE)
    assert _stages(site) == {"Thawing", "Following"}


@pytest.mark.sweep
def test_a_set_that_waits_for_a_frozen_pod_yields(site):
    now = site.clock.now()
    site.containers.freezes["db-0", "another set"] = Freeze(now, now + timedelta(days=1), "")
    _let_shop_wait_for_a_hook(site, before="true")
    assert site.reason(BACKUP, "team", "db-0") == "WaitingForHookPods"
    site.exact_seconds = HOUR
    _pass_minutes(site, 6)
    _run_until(site, lambda: _is_done(site, "shop"), seconds=MINUTE)
    site.containers.freezes.clear()
    _run_until(site, lambda: _is_done(site, "team"))
    assert _consistency(site) == {("True", "HooksHeld")}


@pytest.mark.sweep
def test_a_set_that_waits_for_its_run_lets_its_snapshots_go(site):
    _leave_free(site, snapshots=3)
    labels = {"cinderbank.io/policy": "none", "cinderbank.io/run": "1"}
    hook = {"name": "db", "podSelector": {"matchLabels": {"app": "db"}}, "before": FOR_EVER}
    hooks = [hook | {"timeout": "720h", "maxFreeze": "720h"}]
    source = {"persistentVolumeClaim": {"name": "data-0"}}
    site.create(BACKUP, "team", "hung", {"source": source, "hooks": hooks}, labels=labels)
    for number in range(2):
        spec = {"source": source, "set": {"name": "db", "size": 2}}
        site.create(BACKUP, "team", f"db-{number}", spec, labels=labels)
    site.run(10)
    assert "WaitingForRun" in _stages(site)
    _back_up(site, "shop", "now")
    _run_until(site, lambda: _is_done(site, "shop"), seconds=2 * MINUTE)


@pytest.mark.sweep
def test_hung_sets_one_after_another_let_the_backups_of_another_team_through(site):
    _leave_free(site, snapshots=3)
    for name in ("db", "next", "last"):
        _back_up_with_hook(site, name, before=FOR_EVER)
    site.run(5)
    _back_up(site, "shop", "now", 6)
    site.run(2)
    _pass_minutes(site, 5)
    _run_until(site, lambda: _is_done(site, "shop"), seconds=2 * MINUTE)


@pytest.mark.sweep
def test_a_hook_whose_after_hangs_does_not_keep_its_snapshots(site):
    _let_shop_wait_for_a_hook(site, before="true", after=FOR_EVER)
    _pass_minutes(site, 14)
    assert len(site.cloud.snapshots) == 3
    _pass_minutes(site, 2)
    _run_until(site, lambda: _is_done(site, "shop"), seconds=2 * MINUTE)
    assert _consistency(site) == {("False", "HookTimeout")}


@pytest.mark.sweep
def test_a_hook_may_be_slow_while_only_its_own_team_waits(site):
    _leave_free(site, snapshots=3)
    _back_up_with_hook(site, before=f"sleep {10 * MINUTE}")
    site.run(5)
    _back_up(site, "team", "now")
    _pass_minutes(site, 10)
    _run_until(site, lambda: _is_done(site, "team"))
    assert len(site.containers.freezes) == 1


@pytest.mark.sweep
def test_without_a_cluster_bank_a_slow_hook_keeps_its_quota(site):
    _remove_cluster_bank(site)
    _add_own_bank(site, "team")
    _add_own_bank(site, "shop")
    _leave_free(site, snapshots=3)
    _back_up_with_hook(site, spec=OWN, before=f"sleep {10 * MINUTE}")
    site.run(5)
    _back_up(site, "shop", "now", **OWN)
    _pass_minutes(site, 10)
    _run_until(site, lambda: _is_done(site, "team") and _is_done(site, "shop"))
    assert len(site.containers.freezes) == 1


@pytest.mark.sweep
def test_a_blocked_leader_holds_no_quota_and_asks_for_it_again(site):
    site.containers.unreachable.add("db-0")
    _let_shop_wait_for_a_hook(site, before="true")
    path = object_path(BANK, "team", "cluster")
    site.kube.merge_patch(path, {"metadata": {"finalizers": ["example.org/keep"]}})
    site.kube.remove(path)
    site.jobs["transfer"].pod_problem = "no node"
    _run_until(site, lambda: site.cloud.snapshots, seconds=MINUTE)

    site.containers.unreachable.clear()
    site.kube.merge_patch(path, {"metadata": {"finalizers": None}})
    _run_until(site, lambda: site.reason(BACKUP, "team", "db-0") == "WaitingForQuota")
    site.run(2 * MINUTE)
    assert _stages(site) == {"WaitingForQuota"} and not site.containers.freezes
    site.jobs["transfer"].pod_problem = ""
    _run_until(site, lambda: _is_done(site, "team"))
    assert _consistency(site) == {("True", "HooksHeld")}


# The Jobs.


class _WithKubernetesJobs(OnFakes):
    """Creates real Job objects for transfers. Nothing runs them, so they never end."""

    def _make_runner(self, api, kind, *slots, **spare):
        return (Operator if kind.name == "transfer" else OnFakes)._make_runner(self, api, kind, *slots, **spare)


def _use_kubernetes_jobs(site):
    template = {"metadata": {"name": "cinderbank-job"}, "template": {"spec": {"containers": [{"name": "job"}]}}}
    site.kube.put(f"{namespace_path(own_namespace())}/podtemplates/cinderbank-job", template)
    site.operator = _WithKubernetesJobs(site)


def _count_jobs(site):
    jobs = site.kube.stored(f"/apis/batch/v1/namespaces/{own_namespace()}/jobs")
    return Counter(each["metadata"]["labels"]["cinderbank.io/namespace"] for each in jobs)


def test_the_backups_of_a_team_get_half_of_the_jobs_also_with_its_own_bank(site):
    _add_own_bank(site, "team")
    _use_kubernetes_jobs(site)
    _back_up(site, "team", "usual", 3, bankRef={"name": "cluster"}, cloudCredentialsRef={"clusterBank": "cluster"})
    _back_up(site, "team", "own", 3, **OWN)
    site.run(8)
    _back_up(site, "shop", "now")
    site.run(8)
    assert _count_jobs(site) == {"team": 4, "shop": 1}


@pytest.mark.sweep
def test_restores_get_more_than_half_of_the_jobs_and_leave_one(site):
    _back_up(site, "team", "first")
    _run_until(site, lambda: _is_done(site, "team"))
    _use_kubernetes_jobs(site)
    for number in range(10):
        target = {"persistentVolumeClaim": {"name": f"copy-{number}"}}
        site.create(RESTORE, "team", f"copy-{number}", {"source": {"backupRef": {"name": "first-0"}}, "target": target})
    site.run(10)
    _back_up(site, "shop", "now")
    site.run(10)
    assert _count_jobs(site) == {"team": 8, "shop": 1}


@pytest.mark.sweep
def test_without_a_cluster_bank_a_namespace_gets_all_its_jobs(site):
    _remove_cluster_bank(site)
    _add_own_bank(site, "team")
    _use_kubernetes_jobs(site)
    _back_up(site, "team", "own", 10, **OWN)
    site.run(10)
    assert _count_jobs(site) == {"team": 8}


def test_other_backups_wait_their_turn_while_an_application_is_frozen(site):
    steps = []

    def on_reconciliation(key):
        if len(steps) < 30:
            site.clock.advance(0.1)  # a busy operator, so that a run's next step is due while others still wait
            steps.append(key.name)

    _back_up_with_hook(site, size=1, before=FOR_EVER, after="sleep 1")
    _run_until(site, lambda: site.containers.freezes)
    _back_up(site, "team", "other", 6)
    site.on_reconciliation = on_reconciliation
    site.run(10)
    assert steps.count("db-0") >= 3, steps
    for between in " ".join(steps).split("db-0"):
        assert max(Counter(between.split()).values(), default=0) <= 2, steps
