"""Scenarios about the objects that carry Velero's exclusion label, and those that must never inherit it."""

from cinderbank.kube.paths import pvc_path
from tests.simulation.scenarios.test_cluster_bank import _OWN_POLICY, BACKUP, BANK, POLICY, _restore, _roll_back
from tests.simulation.support.shared_cluster import SharedCluster

LABEL = "velero.io/exclude-from-backup"


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    site.add_pvc("team", "data", "orders", {"app": "db"})
    site.install()
    site.back_up_all()
    return site


def _values(objects):
    return [each["metadata"].get("labels", {}).get(LABEL) for each in objects]


def test_children_and_recovery_points_are_excluded_but_no_backup_is(site):
    site.run(600)
    assert _values(site.all(BANK, POLICY, "RecoveryPoint")) == ["true"] * 3
    site.create(POLICY, "team", "db", _OWN_POLICY | {"trigger": "now"}, labels={LABEL: "true"})
    site.run(120)
    assert _values(site.all(BACKUP)) == [None, None]


def test_a_restored_pvc_is_not_excluded(site):
    _restore(site, "copy")
    _roll_back(site)
    for name in ("copy", "data"):
        pvc = site.kube.get(pvc_path("team", name))
        assert pvc["metadata"]["labels"]["app"] == "db"
        assert _values([pvc, site.plane.volume_of(name)]) == [None, None]


def test_a_rollback_keeps_the_label_that_a_user_has_set(site):
    site.kube.merge_patch(pvc_path("team", "data"), {"metadata": {"labels": {LABEL: "true"}}})
    _roll_back(site)
    assert _values([site.kube.get(pvc_path("team", "data"))]) == ["true"]
