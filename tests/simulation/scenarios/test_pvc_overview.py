"""Scenarios of what `get`, `describe`, `doctor` and the web UI tell a team and an administrator about their PVCs."""

import json
import re
import shlex

import pytest

from cinderbank.kube.paths import persistent_volume_path, pvc_path
from tests.simulation.scenarios import test_cluster_bank_commands
from tests.simulation.scenarios.test_cluster_bank_commands import OPERATOR
from tests.simulation.scenarios.test_cluster_bank_ui_and_metrics import _lists
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.shared_cluster import SharedCluster


def prepare(clock, folder):
    site = test_cluster_bank_commands.prepare(clock, folder)
    site.run(6 * MINUTE)
    return site


def _headings(text):
    return [line.split() for line in text.splitlines() if re.fullmatch("[A-Z -]+", line)]


def _states(site):
    return {row["claim"]: row["state"] for row in _lists(site).rows["volumes"] if not row["superseded"]}


def test_lists_lead_with_the_namespace_and_the_pvc(site):
    assert _headings(site.admin("get backups -A").out)[0][:3] == ["NAMESPACE", "PVC", "NAME"]
    assert re.search("Protected: +team/data", site.team("get").out)
    site.add_pvc("team", "logs", "lines", gib=2)
    site.run(2 * MINUTE)
    rows = json.loads(site.team_lists("get volumes -o json").out)["volumes"]
    assert [(it["claim"], it["sizeBytes"] >> 30, it["status"], it["protection"], it["policies"]) for it in rows] == [
        ("team/data", 1, "bound", "Protected", ["cluster"]),
        ("team/logs", 2, "bound", "NoBackupYet", ["cluster"]),
    ]
    assert site.team("backup -l app=db --dry-run").out.split()[:2] == ["PVC", "data"]
    assert not site.refused, site.refused
    assert "Omit --all-namespaces" in site.team("get -A", 66).text


def test_a_team_checks_the_age_of_its_backups_without_the_cloud(site):
    site.add_pvc("team", "logs", "lines")
    site.run(2 * MINUTE)
    assert "2 checked, 0 overdue" in site.team_lists("get volumes --max-age 1h").text
    text = site.team_lists("get volumes --max-age 1m", 1).text
    assert "PVC team/data" in text and "PVC team/logs" in text and "shop" not in text
    site.team_lists("get volumes --max-age 5m --exclude data")
    for command in ("backup", "schedule"):
        assert "protects only PVCs" in site.team(f"{command} --all-volumes --server *", 64).text
    assert not site.refused, site.refused


@pytest.mark.sweep
def test_diverged_pvcs_are_a_problem_of_a_cluster_that_stays_protected(site):
    (folder := site.folder / "b").mkdir()
    other = SharedCluster(site.clock, folder, seed=2)
    other.stores = site.stores
    other.add_namespace("team")
    other.install(bank={"site": "site-b", "s3": {"bucket": "bucket"}})
    assert (done := other.command("restore", "--all-pvcs", "--yes", "--wait")).code == 0, done.text
    other.add_pvc("team", "data", "a rehearsal")
    other.back_up_all()
    site.back_up_all()
    for each in (site, other):
        each.run(12 * MINUTE)
        [problem] = each.summary["problems"]
        assert (problem["namespace"], problem["reason"]) == ("team", "VolumesDiverged")
        assert "at site-a is unchanged" in problem["message"] and "at site-b has changed" in problem["message"]
        assert {"Ready", "Protected"} <= {it["type"] for it in each.summary["conditions"] if it["status"] == "True"}
        assert each.operator._collect_gauges()["bank_diverged_pvcs"]["team", "cluster"] == 1
    assert re.search("Diverged: +team/data", other.command("get", "-A", "--problems").out)


def test_a_stopped_operator_is_reported(site):
    lines = ("get -A --problems", "get cbank", "describe cbank/cluster")
    assert not any("NotSeen" in site.admin(line).text for line in lines)
    assert _states(site) == {"team/data": "Protected", "shop/data": "Protected"}
    site.answers["/apis/apps/v1/deployments"] = 200, {"metadata": {}, "items": [OPERATOR | {"status": {}}]}
    assert all("No Pod of the operator is ready" in site.admin(line).text for line in lines)
    site.answers["/apis/apps/v1/deployments"] = 200, {"metadata": {}, "items": [OPERATOR]}  # ready, but hung
    site.clock.on_sleep = site.clock.advance
    site.clock.advance(21 * MINUTE)
    for line in lines:
        assert re.search("cbank/cluster +Unknown +NotSeen", site.admin(line).out), line
    assert re.search("PROBLEM +cbank +cbank/cluster: NotSeen", site.admin("doctor", 1).out)
    assert "NotConfirmed: team/data" in site.team("get --problems").out
    assert "NotSeen" in site.team("describe bank/cluster").out
    assert re.search("PROBLEM +bank +bank/cluster: NotSeen", site.team("doctor", 1).out)
    assert set(_states(site).values()) == {"Not confirmed"}
    assert site.admin("get volumes -A").out.count("NotConfirmed") == 2
    site.run(5 * MINUTE)
    assert not any("NotSeen" in site.admin(line).text for line in lines)


@pytest.mark.sweep
def test_a_retained_volume_is_listed_until_its_command_has_deleted_it(site):
    old = site.volume("team", "data").id
    site.team("rollback --pvc data --yes")
    site.run(2 * MINUTE)
    [row] = _lists(site).rows["retained"]
    [command] = row["deleteCommands"]
    assert (row["namespace"], row["pvc"], row["volumeID"]) == ("team", "data", old)
    for done in (site.team("get"), site.team_lists("get volumes"), site.admin("get -A"), site.admin("get cbank")):
        assert command in done.out, done.text
    assert json.loads(site.team("get -o json").out)["retainedVolumes"] == [row]
    assert not site.refused, site.refused
    *words, name, _, patch = shlex.split(command)
    assert words == ["kubectl", "patch", "pv"]
    site.kube.merge_patch(persistent_volume_path(name), json.loads(patch))
    site.run(3 * MINUTE)
    assert "retained" not in site.team("get").out and not _lists(site).rows["retained"]


def test_a_pvc_has_one_row_after_rollbacks_and_an_undo(site):
    volume_ids = {site.volume("team", "data").id}
    for line in ("rollback", "rollback", "rollback --undo"):
        site.team(f"{line} --pvc data --yes --wait")
        site.back_up_all()
        volume_ids.add(current := site.volume("team", "data").id)
        [row] = json.loads(site.team_lists("get volumes -o json").out)["volumes"]
        assert (row["volumeID"], row["protection"]) == (current, "Protected")
        assert {each["volumeID"] for each in row["otherVolumes"]} == volume_ids - {current}
    site.add_pvc("shop", "logs", "lines", gib=2)
    site.run(2 * MINUTE)
    rows = json.loads(site.admin("get volumes -A -o json").out)["volumes"]
    assert [(it["claim"], it["protection"], it["sizeBytes"] >> 30, bool(it["newestAt"])) for it in rows] == [
        ("shop/data", "Protected", 1, True),
        ("shop/logs", "NoBackupYet", 2, False),
        ("team/data", "Protected", 1, True),
    ]
    assert [it["claim"] for it in json.loads(site.admin("get pvc -A --problems -o json").out)["volumes"]] == [
        "shop/logs"
    ]
    assert "3 checked, 0 overdue" in site.admin("get volumes -A --max-age 26h").text
    assert _lists(site).counts["protected"] == 2 and _lists(site).counts["atRisk"] == 1
    assert "Omit --all-namespaces" in site.team("get volumes -A", 66).text


@pytest.mark.sweep
def test_a_recreated_pvc_names_the_command_that_brings_its_data_back(site):
    path = pvc_path("team", "data")
    site.kube.delete(path, site.kube.get(path)["metadata"]["uid"])
    site.run(30)
    site.add_pvc("team", "data", "empty")
    site.run(2 * MINUTE)
    [command] = filter(None, (row["recoveryCommand"] for row in _lists(site).rows["volumes"]))
    for done in (
        site.team("get"),
        site.team("get --problems"),
        site.team_lists("get pvc --problems"),
        site.admin("get -A --problems"),
        site.admin("get cbank"),
    ):
        assert f"`{command}`" in done.out, done.text
    with test_cluster_bank_commands._store(site):
        assert "recreated empty: team/data" in site.admin("init --cluster --now", 64).text
    site.team(f"{command.removeprefix('cinderbank ')} --yes")
    assert site.volume("team", "data").content == "orders"
    site.run(2 * MINUTE)
    assert "May be empty" not in site.team("get").out
