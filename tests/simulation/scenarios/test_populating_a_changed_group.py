"""Scenarios of PVCs that are populated from a policy after their Pod has changed: `data`, `wal` and `index`."""

import pytest

from cinderbank.kube.paths import pvc_path
from tests.simulation.scenarios.test_pod_consistency_groups import POLICY, _back_up, _start_pod, _stop_pods
from tests.simulation.scenarios.test_recovery_of_all_namespaces import RecoveryCluster
from tests.simulation.support.clock import MINUTE

PVCS = ("data", "wal", "index")
NO_PVC = {"persistentVolumeClaims": {"matchLabels": {"app": "none"}}}


def prepare(clock, folder):
    """No Pod mounts the PVCs yet. The default policy has one complete run, with the data `first`."""
    site = RecoveryCluster(clock, folder)
    for name in PVCS:
        site.add_pvc("team", name, "empty")
    site.install(policy={"schedule": "@yearly", "retention": {"keepLast": 9}})
    _back_up(site, "first")
    return site


def _lose_the_cluster(site):
    site.fail_over()
    site.add_namespace("team")
    site.run(MINUTE)


def _populate(site, *names, policy="cluster"):
    """Returns the data of each PVC, or None if it is Pending."""
    for name in names:
        site.add_pvc("team", name, dataSourceRef={"apiGroup": "cinderbank.io", "kind": POLICY, "name": policy})
    site.run(2 * MINUTE)
    return [site.plane.volume_of(name) and site.volume("team", name).content for name in names]


@pytest.mark.sweep
def test_a_member_that_has_left_keeps_its_own_run(site):
    _start_pod(site, "db-a", *PVCS)
    _back_up(site, "second")
    _stop_pods(site, "db-a")
    site.kube.remove(pvc_path("team", "index"))
    _start_pod(site, "db-b", "data", "wal")
    _back_up(site, "third")
    _lose_the_cluster(site)
    assert _populate(site, "data", "wal") == ["third", "third"]
    assert _populate(site, "index") == ["second"]


def test_a_group_that_was_never_complete_gets_the_run_before_it(site):
    _start_pod(site, "db-a", "data", "wal")
    _back_up(site, "second", failing="wal")
    _lose_the_cluster(site)
    assert _populate(site, *PVCS) == ["first", "first", "second"]


def test_a_member_that_cannot_see_its_group_leaves_the_rest_pending(site):
    _back_up(site, "second", failing="data")
    _start_pod(site, "db-a", "data", "wal")
    _back_up(site, "third", failing="wal")
    _lose_the_cluster(site)
    assert _populate(site, "data", "wal") == [None, "second"]


@pytest.mark.sweep
def test_a_corrected_time_is_not_held_back_by_the_other_members(site):
    _start_pod(site, "db-a", "data", "wal")
    _back_up(site, "second")
    after_second = f"{site.clock.now():%FT%TZ}"
    _back_up(site, "third")
    _lose_the_cluster(site)
    assert _populate(site, "data", "wal") == ["third", "third"]
    site.create(
        POLICY,
        "team",
        "earlier",
        {"schedule": "@yearly", "suspend": True, "selector": NO_PVC, "restore": {"asOf": after_second}},
    )
    for name in ("data", "wal"):
        site.kube.remove(pvc_path("team", name))
        site.run(MINUTE)
        assert _populate(site, name, policy="earlier") == ["second"]
