"""Tests policies that select servers."""

from dataclasses import replace
from typing import Any

import pytest

from cinderbank.backup.server_metadata import Flavor, Port, PortSecurity
from cinderbank.errors import Unavailable
from cinderbank.facts import ServerFacts
from cinderbank.policy.volume_selection import RUN_LABEL, VOLUME_LABEL
from cinderbank.runs.intents import BACKUP_TAG
from tests.unit.controllers.policy.test_reconciler import BACKUPS, HOUR, PolicyOperator
from tests.unit.policy.children import volume, volume_id

DB = ServerFacts(
    id=volume_id(101), name="db-1", project_id="p", volume_ids=(volume_id(1), volume_id(2)), metadata={"tier": "gold"}
)
WEB = ServerFacts(id=volume_id(102), name="web", project_id="p", volume_ids=(volume_id(3),))
BARE = ServerFacts(id=volume_id(103), name="bare", project_id="p")
OF_DB = {"servers": {"names": ["db-*"]}}


def with_servers(**spec: Any) -> PolicyOperator:
    house = PolicyOperator(**spec)
    house.clouds.nova.cloud.servers = {each.id: each for each in (DB, WEB, BARE)}
    house.settle()
    return house


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        (OF_DB, {1: "db-1", 2: "db-1"}),
        ({"servers": {"ids": [WEB.id]}}, {3: "web"}),
        ({"servers": {"metadata": {"tier": "gold"}}, "volumeNames": ["v3"]}, {1: "db-1", 2: "db-1", 3: None}),
        ({"servers": {"names": ["*"]}, "exclude": OF_DB}, {3: "web"}),
    ],
)
def test_a_server_brings_all_its_volumes(selector: dict[str, Any], expected: dict[int, str | None]) -> None:
    specs = [each["spec"] for each in with_servers(selector=selector, trigger="now").children()]
    found = {each["source"]["volumeID"]: each.get("server", {}).get("name") for each in specs}
    assert found == {volume_id(number): name for number, name in expected.items()}


def test_an_excluded_volume_is_marked_in_the_description() -> None:
    [child] = with_servers(selector=OF_DB | {"exclude": {"volumeNames": ["v2"]}}, trigger="now").children()
    assert [each["excluded"] for each in child["spec"]["server"]["volumes"]] == [False, True]


def test_a_set_does_not_need_our_temporary_volume_on_a_node() -> None:
    house = with_servers(selector=OF_DB)
    house.clouds.found[1] = volume(2, metadata={BACKUP_TAG: "another"})
    house.days(1)
    [child] = house.children()
    assert [each["excluded"] for each in child["spec"]["server"]["volumes"]] == [False, True]


def test_a_run_has_a_volume_that_was_attached_just_before_it() -> None:
    house = with_servers(selector=OF_DB)
    house.clouds.nova.cloud.servers[DB.id] = replace(DB, volume_ids=(*DB.volume_ids, volume_id(3)))
    house.clock.advance(5)
    house.change(trigger="now")
    house.settle()
    assert {each["spec"]["source"]["volumeID"] for each in house.children()} == set(map(volume_id, (1, 2, 3)))


def test_each_run_is_one_set() -> None:
    house = with_servers(selector=OF_DB)
    house.days(2)
    sets = [each["spec"]["server"]["setID"] for each in house.children()]
    assert [sets.count(each) for each in sets] == [2, 2, 2, 2]


def test_servers_that_get_no_backup_are_named() -> None:
    house = with_servers(selector={"servers": {"names": ["*"], "ids": [volume_id(999)]}})
    assert f"not found in the project: {volume_id(999)}" in str(house.status)
    assert f"not backed up, such as {BARE.id}" in str(house.status)


def test_a_run_waits_for_nova() -> None:
    house = with_servers(selector=OF_DB)
    house.clouds.nova.cloud.faults.fail_next("servers", Unavailable("away"))
    house.clock.advance(24 * HOUR)
    house.settle()
    assert (house.condition("Ready"), house.children()) == (("False", "Unavailable"), [])
    house.settle()
    assert len(house.children()) == 2


@pytest.mark.parametrize("how", ["failed", "working", "lost"])
def test_retention_keeps_the_last_complete_set(how: str) -> None:
    def kept() -> list[str]:
        labels = [c["metadata"]["labels"] for c in house.children() if "deletionTimestamp" not in c["metadata"]]
        return [each[RUN_LABEL] for each in labels if each[VOLUME_LABEL] == volume_id(1)]

    house = with_servers(selector=OF_DB, retention={"keepLast": 1})
    house.days(1)
    house.clock.advance(24 * HOUR)
    house.settle()
    house.end()
    last = max(house.children(), key=lambda each: each["metadata"]["name"])
    if how == "lost":
        house.not_held.add(last["status"]["backupID"])
    else:
        status = last["status"] | {"phase": "Failed"} if how == "failed" else {}
        house.kube.put(f"{BACKUPS}/{last['metadata']['name']}", last | {"status": status})
    house.settle()
    assert len(kept()) == 2
    house.days(2)
    assert len(kept()) == 1


@pytest.mark.parametrize("listed", [[], [volume(2, status="creating")]], ids=["absent", "creating"])
@pytest.mark.parametrize("selector", [OF_DB, {"volumeIDs": list(DB.volume_ids)}], ids=["server", "IDs"])
def test_a_run_includes_a_volume_that_was_created_since_the_volumes_were_listed(selector, listed) -> None:
    house = PolicyOperator()
    house.clouds.found = [volume(1), *listed]
    house.settle()
    house.clouds.found = [volume(1), volume(2)]
    house.clouds.nova.cloud.servers = {DB.id: DB}
    house.change(selector={"volumeNames": None, **selector}, trigger="now")
    house.settle()
    assert tuple(each["spec"]["source"]["volumeID"] for each in house.children()) == DB.volume_ids


def test_a_shared_volume_describes_the_server_that_has_no_other():
    house = PolicyOperator(selector=OF_DB, trigger="now")
    twin = ServerFacts(id=volume_id(104), name="db-2", project_id="p", volume_ids=(volume_id(2),))
    house.clouds.nova.cloud.servers = {DB.id: DB, twin.id: twin}
    house.settle()
    assert sorted(each["spec"]["server"]["name"] for each in house.children()) == ["db-1", "db-2"]


@pytest.mark.parametrize("failing", ["Nova", "Neutron", None])
def test_a_policy_warns_of_what_the_cloud_did_not_describe(failing):
    house = with_servers(selector=OF_DB)
    port = Port(network="lan", security=None if failing else PortSecurity(enabled=True))
    details = {"flavor": None} if failing == "Nova" else {"flavor": Flavor(name="small"), "ports": (port,)}
    describe = house.clouds.nova.describe
    house.clouds.nova.describe = lambda *arguments: describe(*arguments).model_copy(update=details)
    house.days(1)
    assert len(house.children()) == 2
    assert ("SourceNotDescribed" in house.said) == bool(failing)
