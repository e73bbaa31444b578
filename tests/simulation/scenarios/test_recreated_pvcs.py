"""Scenarios in which a PVC was deleted, created again with a new volume, and backed up."""

import re

import pytest

from cinderbank.kube.paths import pvc_path
from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.scenarios.test_recovery_of_all_namespaces import DATA
from tests.simulation.support.clock import DAY, HOUR, MINUTE

RUNBOOK = ("--cluster-bank=cluster", "--site=site-a", "--same-run", "--yes", "--wait")
REBUILT = {key: f"{content} of the rebuilt cluster" for key, content in DATA.items()}


def prepare(clock, folder):
    site = test_recovery_of_all_namespaces.prepare(clock, folder)
    site.run(HOUR, may_doze=True)
    site.kube.remove(pvc_path("team", "data"))
    site.run(MINUTE)
    site.add_pvc("team", "data", "orders of the new volume")
    site.back_up_all()
    assert site.summary["pvcs"]["protected"] == 3, site.summary
    return site


@pytest.mark.sweep
def test_the_runbook_restores_the_last_volume_and_a_rollback_the_earlier_one(site):
    site.fail_over()
    done = site.restore(*RUNBOOK, says=["Attention:", "PVC team/data was created again"])
    site.sync(DATA | {("team", "data"): "orders of the new volume"})

    as_of = re.search(r"--as-of=\S+", done.text)[0]
    done = site.command("rollback", "--pvc", "data", "-n", "team", as_of, "--yes")
    assert done.code == 0, done.text
    assert site.volume("team", "data").content == "orders"


def test_in_its_own_namespace_the_user_chooses(site):
    site.kube.remove(pvc_path("team", "data"))
    site.run(6 * MINUTE)
    done = site.command("restore", "--all-pvcs", "-n", "team", "--site=site-a", "--same-run", "--yes", "--wait")
    assert done.code == 1 and "SelectorAmbiguous" in done.text, done.text
    assert not site.restored()


def _rebuild_with_empty_volumes(site):
    site.fail_over(bank={"site": "site-a"})
    for (namespace, name), content in REBUILT.items():
        site.add_pvc(namespace, name, content)
    site.run(DAY, may_doze=True)
    site.back_up_all()
    assert site.summary["pvcs"]["protected"] == 3, site.summary


@pytest.mark.sweep
def test_the_runbook_restores_a_cluster_that_was_rebuilt_under_its_site_name(site):
    _rebuild_with_empty_volumes(site)
    site.fail_over()
    site.restore(*RUNBOOK, says=["Attention:", "PVC shop/data was created again"])
    site.sync(REBUILT)


@pytest.mark.sweep
def test_under_the_same_site_name_the_user_chooses(site):
    _rebuild_with_empty_volumes(site)
    site.fail_over(bank={"site": "site-a"})
    site.restore(*RUNBOOK, code=1, says=["SelectorAmbiguous"])
    assert not site.restored()
