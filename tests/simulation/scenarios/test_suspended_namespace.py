"""Scenarios in which the namespace `team` is suspended, beside `shop`, which is not."""

import json

import pytest

from cinderbank.api.suspension import SUSPEND_ANNOTATION
from cinderbank.client.cluster import Cluster
from cinderbank.client.suspension import resume_backups, suspend_backups, suspended_site
from cinderbank.errors import Forbidden, Unavailable
from cinderbank.facts import JobFailed
from cinderbank.kube.client import connect_as_user
from cinderbank.kube.paths import kind_path, namespace_path
from tests.simulation.scenarios import test_cluster_bank_commands
from tests.simulation.scenarios.test_cluster_bank_commands import BANK, PARENT, POLICY
from tests.simulation.scenarios.test_cluster_bank_ui_and_metrics import _lists
from tests.simulation.scenarios.test_protection_status import IN_OWN_BANK, OF_THE_DATABASE, _add_own_bank, _counts
from tests.simulation.scenarios.test_pvc_overview import _states
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.isolation_cases import OWN_BANK

prepare = test_cluster_bank_commands.prepare


def _backups(site, namespace="team"):
    return {each["metadata"]["name"] for each in site.kube.stored(kind_path("VolumeBackup", namespace))}


def _annotate(site, name):
    site.kube.merge_patch(namespace_path("team"), {"metadata": {"annotations": {SUSPEND_ANNOTATION: name}}})


def _gauge(site, name, policy="cluster"):
    return site.operator._collect_gauges()[f"policy_{name}"]["team", policy]


def _pass(site, seconds):
    site.run(seconds, may_doze=True)
    site.run(3 * MINUTE)


def _refuse(site, verb, refused_path, error):
    """Only the operator gets this error."""
    request = getattr(site.kube, verb)

    def answer(path, *more):
        if path == refused_path:
            raise error
        return request(path, *more)

    setattr(site.operator._context.api, verb, answer)


def _with_a_plain_bank(site):
    """Leave the policy `own`, and an operator without the permissions for ClusterBackupBanks."""
    test_cluster_bank_commands._start_afresh(site)
    _refuse(site, "list_all", kind_path(PARENT, None), Forbidden("no", status_code=403))
    _add_own_bank(site)
    site.create(POLICY, "team", "own", OF_THE_DATABASE | IN_OWN_BANK | {"schedule": "@daily", "trigger": "1"})
    site.run(3 * MINUTE)
    assert len(_backups(site)) == 1


@pytest.mark.sweep
def test_no_policy_runs_until_the_namespace_is_resumed(site):
    site.edit(PARENT, "", policy={"rpo": "3h", "schedule": "0 */2 * * *"})
    _add_own_bank(site)
    site.create(POLICY, "team", "own", OF_THE_DATABASE | IN_OWN_BANK | {"schedule": "@hourly"})
    site.admin("suspend")
    before = _backups(site)
    of_shop = _backups(site, "shop")
    assert "no run starts" in site.team("schedule --name own --now").text
    site.restart()
    _pass(site, 4 * HOUR)
    assert _backups(site) == before and _backups(site, "shop") != of_shop
    assert _counts(site) == {"protected": 1, "skipped": 1, "suspended": 1} and "problems" not in site.summary
    assert [_states(site)[pvc] for pvc in ("team/data", "shop/data")] == ["Suspended", "Protected"]
    assert "NamespaceSuspended: team/data" in site.team("get").out
    assert not site.admin("get -A --problems").out and not _lists(site).rows["problems"]
    assert _gauge(site, "ready") and _gauge(site, "namespace_suspended")
    assert _gauge(site, "rpo_met") is None and _gauge(site, "oldest_recovery_point_timestamp_seconds") is None
    site.team("backup --pvc data --wait")

    site.admin("resume -A")
    assert any(name.startswith("own-") for name in _backups(site)), "the trigger has waited"
    site.back_up_all()
    assert _counts(site)["protected"] == 2 and not _gauge(site, "missed_runs", "own")


def test_an_attached_volume_is_a_problem(site):
    site.admin("suspend -A")
    site.volume("team", "data").status = "in-use"
    site.run(2.5 * MINUTE)
    assert _counts(site) == {"unprotected": 1, "skipped": 1, "suspended": 1} and _gauge(site, "suspended_in_use")
    assert _states(site) == {"team/data": "Suspended, but in use", "shop/data": "Suspended"}
    for done in (site.team("get --problems"), site.admin("get -A --problems"), site.team("doctor", 1)):
        assert "SuspendedInUse" in done.out, done.text
    site.volume("team", "data").status = "available"
    site.run(2.5 * MINUTE)
    assert not site.admin("get -A --problems").out
    assert site.reason(PARENT, "", condition="Protected") == "NamespaceSuspended"
    with test_cluster_bank_commands._store(site):
        assert "suspended namespaces: shop, team" in site.admin("init --cluster --now", 1).text


def test_the_switch_applies_to_the_very_next_run(site):
    before = _backups(site)
    _annotate(site, "site-a")
    site.edit(POLICY, "team", trigger="while suspended")
    site.run(5)
    assert _backups(site) == before
    _annotate(site, None)
    site.edit(POLICY, "team", trigger="after resuming")
    site.run(5)
    assert len(_backups(site) - before) == 1


def test_the_switch_of_another_site_has_no_effect(site):
    site.create(BANK, "team", "own", OWN_BANK | {"site": "site-b"})
    assert "--site site-a" in site.admin("suspend --site site-b", 64).text
    _annotate(site, "site-b")
    site.back_up_all()
    assert len(_backups(site)) == 2 and _counts(site) == {"protected": 2}
    assert "has suspended no policy" in site.team("doctor", 1).out


def test_a_dry_run_changes_nothing(site):
    cluster = Cluster(*connect_as_user(None, None))
    suspend_backups(cluster, "site-a", dry_run=True)
    assert suspended_site(cluster) is None
    suspend_backups(cluster, "site-a")
    resume_backups(cluster, dry_run=True)
    assert suspended_site(cluster) == "site-a"
    assert "ask an administrator" in site.team("resume -n shop", 66).text


def test_a_namespace_with_its_own_bank_is_suspended_too(site):
    _with_a_plain_bank(site)
    site.admin("suspend")
    site.edit(POLICY, "team", "own", trigger="2")
    site.add_pvc("team", "unselected", "new data")
    site.run(MINUTE)
    assert len(_backups(site)) == 1
    [row] = json.loads(site.admin("get volumes data -o json").out)["volumes"]
    assert row["protection"] == "NamespaceSuspended" and _states(site)["team/data"] == "Suspended"
    site.volume("team", "unselected").status = "in-use"
    site.run(2.5 * MINUTE)
    assert "attached: team/unselected" in site.admin("describe policy/own").out


def test_backups_continue_if_the_operator_may_not_read_the_switch(site):
    _with_a_plain_bank(site)
    _refuse(site, "get", namespace_path("team"), Forbidden("no", status_code=403))
    assert "not confirmed that for policy/own" in site.admin("suspend", 75).text
    site.edit(POLICY, "team", "own", trigger="2")
    site.run(5)
    assert len(_backups(site)) == 2 and not _gauge(site, "namespace_suspended", "own")


def test_no_run_starts_while_the_switch_is_unknown(site):
    _with_a_plain_bank(site)
    _refuse(site, "get", namespace_path("team"), Unavailable("no answer"))
    site.edit(POLICY, "team", "own", trigger="2")
    site.run(5)
    assert len(_backups(site)) == 1 and not _gauge(site, "ready", "own")


def test_a_site_whose_cloud_is_down_can_be_suspended(site):
    site.faults.lasting["volumes"] = lambda: Unavailable("no answer", reason="CloudUnavailable")
    site.run(2 * MINUTE)
    site.admin("suspend")
    site.run(MINUTE)
    assert site.reason(POLICY, "team") == site.reason(PARENT, "") == "CloudUnavailable"


@pytest.mark.sweep
def test_retention_and_drills_rest(site):
    site.back_up_all()
    site.admin("suspend")
    before = _backups(site)
    site.edit(PARENT, "", policy={"retention": {"keepLast": 1}, "drill": {"interval": "1h"}})
    _pass(site, 2 * DAY + HOUR)  # triggered backups stay for 48 hours
    assert _backups(site) == before and len(_backups(site, "shop")) == 1
    assert {each["metadata"]["namespace"] for each in site.all("VolumeRestore")} == {"shop"}


@pytest.mark.sweep
def test_a_failed_backup_is_neither_retried_nor_alerted(site):
    site.jobs["transfer"].failure_of = lambda request: JobFailed("DataCorrupt", "broken", retryable=False)
    site.back_up_all()
    assert _gauge(site, "backups_failing")
    site.admin("suspend")
    _pass(site, HOUR)
    assert len(_backups(site)) == 2 < len(_backups(site, "shop")) and not _gauge(site, "backups_failing")


@pytest.mark.sweep
def test_a_large_run_is_not_cut_short(site):
    for number in range(24):
        site.add_pvc("team", f"part-{number}")
    site.run(MINUTE)
    site.edit(POLICY, "team", trigger="large")
    while len(_backups(site)) == 1:
        site.run(0.1)
    assert len(_backups(site)) < 26
    site.admin("suspend")
    assert len(_backups(site)) == 26
