"""Scenarios of the web UI and the metrics with a ClusterBackupBank."""

import pytest

from cinderbank.api.kinds import PLURALS
from cinderbank.client.cluster import Cluster
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.errors import InvalidSpec
from cinderbank.kube.client import connect_as_user
from cinderbank.kube.summaries import summarize
from cinderbank.ui.actions import RestoreForm
from cinderbank.ui.lists import build_lists
from cinderbank.ui.mutations import MUTATIONS
from tests.simulation.scenarios.test_cluster_bank import PARENT, POLICY, RESTORE
from tests.simulation.scenarios.test_cluster_bank import prepare as prepare_cluster
from tests.simulation.support.cluster import copied


def prepare(clock, folder):
    return prepare_cluster(clock, folder)


def _lists(site):
    objects = copied(site.all(*PLURALS, PARENT))
    return build_lists(map(to_cached_object, objects), site.clock.now().timestamp())


def _backups(site):
    return [row for row in _lists(site).rows["backups"] if row["claim"] == "team/data"]


def _confirm(site, mutation, /, **request):
    arguments, request = (Cluster(*connect_as_user(None, None)), _lists(site)), request | {"namespace": "team"}
    suggested = MUTATIONS[mutation].read(request, "request").suggestions(*arguments)
    plan = MUTATIONS[mutation].read(suggested | request, "request").plan(*arguments)
    plan.start()
    site.run(180)
    return plan


@pytest.mark.sweep
def test_a_team_backs_up_restores_and_rolls_back(site):
    [first] = _backups(site)
    site.volume("team", "data").content = "a mistake"
    _confirm(site, "backup", volume="data")
    _confirm(site, "backup", volume=first["volumeID"])
    assert len(_backups(site)) == 3
    with pytest.raises(InvalidSpec, match="no PVC 'absent'"):
        _confirm(site, "backup", volume="absent")
    spec = RestoreForm.read({"backup": first, "credentials": "cluster:cluster", "claim": "copy"}, "request").to_spec()
    assert spec["target"] == {"persistentVolumeClaim": {"name": "copy", "reclaimPolicy": "Inherit"}}
    site.create(RESTORE, "team", "copy", spec)
    _confirm(site, "rollback", **first)
    assert [site.volume("team", each).content for each in ("data", "copy")] == ["orders"] * 2
    assert _confirm(site, "backup", volume=first["volumeID"]).lines["PVC"] == "data"
    assert _backups(site)[0]["volumeID"] == site.volume("team", "data").id


def test_the_default_policy_can_only_be_run(site):
    for mutation in ("suspend", "edit"):
        with pytest.raises(InvalidSpec, match="belongs to the cluster"):
            _confirm(site, mutation, name="cluster", form={"keepLast": "1"})
    _confirm(site, "run", name="cluster")
    assert len(_backups(site)) == 2


def test_a_default_policy_without_pvcs_reports_no_problem(site):
    site.edit(PARENT, "", policy={"rpo": "26h", "drill": {}})
    assert _confirm(site, "protect", name="db", labels="app=db", atOnce=True).lines["Matching PVCs"] == "data"
    site.run(600)
    assert site.reason(POLICY, "team") == "NoRemainingPVCs"
    assert not _lists(site).rows["problems"] and _lists(site).counts["protected"] == 2, _lists(site).rows
    summary = summarize(site.get(POLICY, "team"))
    metrics = {name.removeprefix("policy_"): value for name, value in summary.figures.items()}
    assert summary.ready and not metrics["backups_failing"] and metrics["drilled"] is not False, metrics
    assert metrics["rpo_met"] is metrics["oldest_recovery_point_timestamp_seconds"] is None, metrics


def test_a_pvc_that_no_policy_knows_is_at_risk(site):
    site.edit(PARENT, "", policy=None)
    site.add_pvc("team", "new", "logs")
    site.run(30)
    lists = _lists(site)
    assert {"namespace": "team", "name": "new", "reason": "NoPolicy"} in lists.rows["clusterBanks"][0]["notProtected"]
    assert lists.counts["atRisk"] == 3 and [row["reason"] for row in lists.rows["problems"]] == ["PVCsUnprotected"]
