"""Scenarios of a restore to a time before a StatefulSet was scaled up. The advice of each command must work."""

import re
import shlex

import pytest

from cinderbank.kube.paths import pvc_path
from cinderbank.text.mappings import deep_merge
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import NODE, SELECTED_NODE, STATEFUL_SETS
from tests.simulation.support.one_team.other_site import run_policy
from tests.simulation.support.shop import SimulatedShop


def prepare(clock, folder):
    shop = SimulatedShop(clock, folder)
    shop.before, first = f"{clock.now():%FT%TZ}", shop.kube.get(pvc_path("team", "data-db-0"))
    metadata = {"name": "data-db-1", "labels": first["metadata"]["labels"], "annotations": {SELECTED_NODE: NODE}}
    shop.kube.create(pvc_path("team"), {"metadata": metadata, "spec": deep_merge(first["spec"], {"volumeName": None})})
    shop.kube.merge_patch(f"{STATEFUL_SETS}/db", {"spec": {"replicas": 2}})
    shop.site.run(2 * MINUTE)
    run_policy(shop.site)
    assert "data-db-1" in shop.runs("get backups data-db-1")
    return shop


def _follow_the_advice(shop, command):
    said = shop.runs(f"{command} --as-of {shop.before} --yes", 1)
    assert "Not possible:" in said and "location" not in said and not shop.restores(), said
    [advice] = re.findall("only the other PVCs, run `cinderbank ([^`]+)`", said)
    done = shop.site.command(*shlex.split(advice), "--yes")
    assert done.code == 0, done.text


def test_a_stateful_set_is_rolled_back_without_its_new_replica(shop):
    _follow_the_advice(shop, "rollback --statefulset db")
    shop.has("second", "live")


@pytest.mark.sweep
def test_a_replica_does_not_keep_its_data_unnoticed_after_scaling_down(shop):
    shop.kube.merge_patch(f"{STATEFUL_SETS}/db", {"spec": {"replicas": 1}})
    _follow_the_advice(shop, "rollback --statefulset db")
    shop.has("second", "live")


@pytest.mark.sweep
def test_labeled_pvcs_are_rolled_back(shop):
    _follow_the_advice(shop, "rollback -l app=db")
    shop.has("second")


@pytest.mark.sweep
def test_named_pvcs_are_rolled_back(shop):
    _follow_the_advice(shop, "rollback --pvc data-db-0 --pvc data-db-1")
    shop.has("second", "live")


@pytest.mark.sweep
def test_named_pvcs_are_reserved(shop):
    _lose_the_cluster(shop)
    _follow_the_advice(shop, "restore --reserve --pvc data-db-0 --pvc data-db-1")
    assert [each["spec"]["target"]["persistentVolumeClaim"]["name"] for each in shop.restores()] == ["data-db-0"]


@pytest.mark.sweep
def test_named_pvcs_are_restored(shop):
    _lose_the_cluster(shop)
    _follow_the_advice(shop, "restore --pvc data-db-0 --pvc data-db-1")
    assert shop.phases() == ["Completed"]


@pytest.mark.sweep
def test_all_other_pvcs_are_restored(shop):
    _lose_the_cluster(shop)
    said = shop.runs(f"restore --all-pvcs --as-of {shop.before} --yes --wait", 1)
    assert "let it be created empty" in said and "location" not in said, said
    shop.sync()
    shop.has("second")


def _lose_the_cluster(shop):
    shop.lose_the_cluster()
    shop.site.run(15 * MINUTE)
