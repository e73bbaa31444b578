"""Tests policies with spec.group, and the group snapshots that version 0.1.0 has left."""

from types import SimpleNamespace

import pytest

from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import key_of
from cinderbank.lineage import GROUP_TAG
from cinderbank.model import FINALIZER
from tests.unit.controllers.policy.test_reconciler import POLICIES, PolicyOperator
from tests.unit.controllers.policy.test_stored_policies import taken_over
from tests.unit.policy.children import volume_id

GROUP = "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11"


def with_groups(house, members, snapshots=None):
    snapshots = {} if snapshots is None else snapshots
    groups = SimpleNamespace(members=lambda _: tuple(members), snapshots=snapshots.copy, delete_snapshot=snapshots.pop)
    opened = house.clouds.open
    house.clouds.open = lambda *names: SimpleNamespace(**vars(opened(*names)), groups=groups)
    return house


@pytest.mark.parametrize(
    ("consistency", "ready"), [("Preferred", "True"), ("Declared", "False"), ("Required", "False")]
)
def test_a_group_is_backed_up_as_a_set_that_is_not_called_one_moment(consistency, ready):
    members = [volume_id(1), volume_id(3)]
    house = with_groups(PolicyOperator(selector=None, group={"groupID": GROUP, "consistency": consistency}), members)
    house.days(1)
    specs = [each["spec"] for each in house.children()]
    assert [(it["source"]["volumeID"], it["set"]["size"], it["tags"][GROUP_TAG]) for it in specs] == [
        (each, 2, GROUP) for each in members
    ]
    assert (house.condition("Ready")[0], house.condition("OneMoment")) == (ready, ("False", "NotOneMoment"))
    members.pop()
    house.days(1)
    assert (house.status["volumesSelected"], house.status.get("lostVolumes")) == (1, None)


def holding_a_group_snapshot():
    house = taken_over("40f5e9e", "during-a-run-of-a-group")
    raw = house.policy("shop")
    assert FINALIZER in raw["metadata"]["finalizers"]
    snapshots = {"ours": f"cinderbank-{key_of(raw).uid}-20261122120000-group", "other": "of somebody else"}
    return with_groups(house, [volume_id(1), volume_id(2)], snapshots), snapshots


def test_a_group_snapshot_is_deleted_when_its_backups_have_ended_and_then_the_policy_can_go():
    house, snapshots = holding_a_group_snapshot()
    house.kube.delete(f"{POLICIES}/shop", "uid-shop")
    assert house.reconcile("shop") == 60
    assert len(snapshots) == 2
    house.end()
    house.reconcile("shop")
    house.reconcile("shop")
    assert (list(snapshots), house.kube.names(POLICIES)) == (["other"], [])


def test_a_deleted_policy_without_credentials_names_its_group_snapshot_and_goes():
    house, _ = holding_a_group_snapshot()
    house.end()
    house.clouds.error = InvalidSpec("no Secret", reason="SecretNotFound")
    house.reconcile("shop")
    assert house.policy("shop")["metadata"]["finalizers"] == [FINALIZER]
    house.kube.delete(f"{POLICIES}/shop", "uid-shop")
    house.reconcile("shop")
    assert (house.said[-1], house.kube.names(POLICIES)) == ("GroupSnapshotLeft", [])
