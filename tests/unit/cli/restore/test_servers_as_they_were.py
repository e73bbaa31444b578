"""A restore gives back the servers that were there, or fails. The real command, with a cloud on loopback."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from cinderbank.lineage import RESTORED_BACKUP_ID
from cinderbank.openstack.nova import ATTACHED_VOLUMES_KEY
from tests.fakes.compute_api import ComputeApi
from tests.unit.cli.forked import ended
from tests.unit.cli.restore.test_server_patterns import actions, back_up, command, contents, lose, server

SERVERS = "--server '*'"
RESTORE = f"restore {SERVERS} --create-server --yes"
PLAN = RESTORE.replace("--yes", "--dry-run")


@pytest.fixture
def nova(cloud):
    Path("bank").mkdir()
    return ComputeApi(cloud)


def volume_ids(nova, name):
    return [each["id"] for each in server(nova, name)[ATTACHED_VOLUMES_KEY]]


def test_a_pattern_starts_no_stopped_server_but_keeps_its_volumes_and_its_address(nova):
    nova.neutron.add_network("lan")
    stopped = {"status": "SHUTOFF", "OS-EXT-STS:vm_state": "stopped"}
    for name, state in (("db-old", stopped), ("db", {})):
        nova.add(name, image="", ports=[nova.neutron.add_port("lan")], **state)
    back_up(1, SERVERS)
    lose(nova)
    nova.neutron.add_port("lan", fixed_ips=[{"ip_address": "10.0.0.2"}])

    result = command(RESTORE, 1)
    assert actions(result) == {"db": "Create", "db-old": "Stopped"}
    db, old = result["servers"]
    assert old["state"] == "SHUTOFF" and "--start-stopped" in old["message"]
    assert db["changedAddresses"] == [{"network": "lan", "old": ["10.0.0.2"], "new": ["10.0.0.3"]}]
    assert contents(nova) == {"servers": ["db"], "volumes": ["db-0", "db-old-0"], "ports": 3, "images": 0}

    result = command(f"{RESTORE} --start-stopped", 1)
    [problem] = result["problems"]
    assert (
        result["items"] == [] and "server db is created, but lacks the fixed addresses 10.0.0.2" in problem["message"]
    )
    assert [it["fixed_ips"] for it in nova.ports_of(server(nova, "db-old")["id"])] == [[{"ip_address": "10.0.0.1"}]]


@pytest.mark.sweep
def test_the_plan_names_the_state_the_server_group_and_the_ephemeral_disk(nova):
    db = nova.add("db", image="", status="SHUTOFF")
    db["flavor"]["ephemeral"] = 100
    nova.server_groups = [{"id": "g", "name": "apart", "policies": ["anti-affinity"], "members": [db["id"]]}]
    back_up(1, f"{SERVERS} --skip-ephemeral-disks")
    lose(nova)
    nova.server_groups = []
    for selection in ("--server db", f"{SERVERS} --start-stopped"):
        code, _, err = ended(f"restore {selection} --create-server --dry-run --bank ./bank")
        assert code == 0, err
        for text in ("was SHUTOFF", "ephemeral disks (100 GiB)", "apart (anti-affinity), because this project lacks"):
            assert text in err


@pytest.mark.sweep
def test_a_shared_volume_stays_one_across_commands(nova):
    shared = nova.add("node-1", 2, image="")[ATTACHED_VOLUMES_KEY][1:]
    nova.add("node-2", 1, shared, image="")
    back_up(1, SERVERS)
    lose(nova)
    command("restore --server node-1 --create-server --yes")
    quorum_id = volume_ids(nova, "node-1")[1]
    nova.cloud.things["volumes"][quorum_id]["multiattach"] = True
    command("restore --server node-2 --create-server --yes --flavor missing", 1)
    command("restore --server node-2 --create-server --yes")
    assert volume_ids(nova, "node-2")[1] == quorum_id and len(contents(nova)["volumes"]) == 3
    assert len(command("restore --server node-2 --create-server --dry-run")["plan"]) == 2


@pytest.mark.sweep
def test_a_server_with_an_older_backup_is_left_out_silently_only_with_proof(nova):
    nova.add("archive", image="")
    deleted = nova.add("deleted", image="")
    nova.add("web", image="")
    back_up(72, "--server archive")
    back_up(72, "--server '[dw]*'")
    nova.delete(deleted["id"])
    back_up(1, "--server '[dw]*'")
    lose(nova)
    plan = command(PLAN, 1)
    assert actions(plan) == {"web": "Create", "archive": "Outdated", "deleted": "Outdated"}
    [problem] = plan["problems"]
    assert "archive" in problem["name"] and "--skip-outdated" in problem["message"]
    assert actions(command(f"{RESTORE} --server archive"))["archive"] == "Create"
    assert contents(nova)["servers"] == ["archive", "web"]


@pytest.mark.sweep
def test_a_repeat_neither_boots_from_a_written_volume_nor_deletes_it(nova):
    nova.add("db", image="")
    back_up(1, SERVERS)
    lose(nova)
    command(RESTORE)
    [written_id] = volume_ids(nova, "db")
    nova.delete(server(nova, "db")["id"])
    assert written_id in str(command(PLAN)["warnings"])
    command(RESTORE)
    assert written_id not in volume_ids(nova, "db") and written_id in nova.cloud.things["volumes"]


@pytest.mark.sweep
def test_a_set_from_the_future_does_not_displace_a_later_one(nova, monkeypatch):
    nova.add("web", image="")
    add = nova.cloud._add

    def add_with_wrong_time(kind, body):
        made = add(kind, body)
        made["created_at"] = f"{datetime.now(UTC) + timedelta(days=31):%FT%T}"
        return made

    with monkeypatch.context() as patch:
        patch.setattr(nova.cloud, "_add", add_with_wrong_time)
        back_up(-31 * 24, SERVERS)
    [wrong] = command("bank list")["backups"]
    back_up(0, SERVERS)
    [later_id] = {each["backupID"] for each in command("bank list")["backups"]} - {wrong["backupID"]}
    lose(nova)
    for selection in (SERVERS, "--server web"):
        plan = command(f"restore {selection} --dry-run")
        assert [each["backupID"] for each in plan["plan"]] == [later_id]
        assert "its time is in the future" in str(plan["warnings"])
    command(RESTORE)
    assert nova.cloud.things["volumes"][volume_ids(nova, "web")[0]]["metadata"][RESTORED_BACKUP_ID] == later_id
