"""Tests which volumes count as retained, and the commands that delete them."""

import pytest

from cinderbank.client.pvc.retained_volumes import retained_volumes
from cinderbank.kube.pvc.client import PROVISIONED_BY, RETAINED_BY
from tests.fixtures.namespace import Object
from tests.ui.samples import ago, bank, sample, team_bank

PATCH = """kubectl patch pv old -p '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}'"""
KEPT = {RETAINED_BY: "rollback"}


def volume(annotations: dict[str, str], phase: str = "Released", namespace: str = "shop") -> Object:
    spec = {"claimRef": {"namespace": namespace, "name": "db"}, "csi": {"volumeHandle": "id"}}
    return {"metadata": {"name": "old", "annotations": annotations}, "spec": spec, "status": {"phase": phase}}


def restore(name: str, hours: float, old: str, *, undoes: str = "", is_running: bool = False) -> Object:
    spec = {"target": {"persistentVolumeClaim": {"name": "db", "mode": "Replace"}}}
    spec["source"] = {"undoRef": {"name": undoes}} if undoes else {}
    status = {"swap": {"stage": "Stopped", "time": ago(hours), "oldVolume": old}}
    if is_running:
        return sample("VolumeRestore", name, hours, spec, status, "StoppingPods")
    return sample("VolumeRestore", name, hours, spec, status | {"completionTime": ago(hours)})


ROLLBACK = restore("rollback", 3, "old")
CASES = {
    "provisioned": ([PATCH], [], [volume(KEPT | {PROVISIONED_BY: "cinder"})]),
    "static": (["kubectl delete pv old", "openstack volume delete id"], [], [volume(KEPT)]),
    "bound again": ([], [ROLLBACK], [volume(KEPT, "Bound")]),
    "released for another reason": ([], [], [volume({})]),
    "of another namespace": ([], [], [volume(KEPT, namespace="blog")]),
    "still needed by its rollback": ([], [restore("rollback", 1, "old", is_running=True)], [volume(KEPT)]),
    "deleted": ([], [ROLLBACK], []),
    "known from its restore": ([PATCH], [ROLLBACK], None),
    "being undone": ([], [ROLLBACK, restore("undo", 1, "new", undoes="rollback", is_running=True)], None),
    "undone": ([PATCH.replace("old", "new")], [ROLLBACK, restore("undo", 1, "new", undoes="rollback")], None),
}


@pytest.mark.parametrize("case", CASES)
def test_the_delete_commands_without_a_cluster_bank(case: str) -> None:
    commands, restores, volumes = CASES[case]
    found = retained_volumes([bank()], restores, volumes)
    assert [each.delete_commands for each in found] == ([commands] if commands else [])
    assert all(each.is_confirmed == (volumes is not None) for each in found)


def test_the_report_of_the_operator_replaces_the_restores() -> None:
    assert retained_volumes([team_bank()], [ROLLBACK], None) == []
