"""`restore --server PATTERN` without Kubernetes: the real command, with a directory bank and a cloud on loopback."""

import json
import os
import re
import signal
import time
from copy import deepcopy
from itertools import count
from pathlib import Path

import pytest
import time_machine

from cinderbank.openstack.nova import ATTACHED_VOLUMES_KEY
from tests.fakes.compute_api import ComputeApi
from tests.unit.cli.forked import ended, hurry, started
from tests.unit.openstack.cloud import Answer, Reset

MAPS = "--map-flavor small=m1 --map-network lan=private --map-security-group ssh=admin"
ALL = "restore --server '*' --all-volumes --create-server --yes"
PLAN = ALL.replace("--yes", "--dry-run")
OPTIONS = "--bank ./bank -o json"
WHOLE = {"servers": ["db", "web"], "volumes": ["db-0", "v0", "web-root"], "ports": 2, "images": 0}
"""The fixture `project`, restored."""


def command(words, code=0):
    found, out, err = ended(f"{words} {OPTIONS}", hurry(5, hours=3))
    assert found == code, err
    return json.loads(out) if out else err


def back_up(hours_ago, what="--all-volumes --server '*' --root-disk"):
    with time_machine.travel(time.time() - hours_ago * 3600):
        command(f"backup {what}")


def actions(result):
    return {each["server"]: each["action"] for each in result["servers"]}


def lose(nova):
    """Empties the project, and returns a function that brings it back in exchange for what it has by then."""
    tables = [nova.servers, nova.neutron.ports, *nova.cloud.things.values()]
    saved = [dict(each) for each in tables]
    for each in tables:
        each.clear()

    def bring_back():
        undo = lose(nova)
        for table, content in zip(tables, saved, strict=True):
            table.update(content)
        return undo

    return bring_back


def contents(nova):
    things = nova.cloud.things
    return {
        "servers": sorted(each["name"] for each in nova.servers.values()),
        "volumes": sorted(each["name"] for each in things["volumes"].values()),
        "ports": len(nova.neutron.ports),
        "images": len(things["images"]),
    }


def server(nova, name):
    [found] = [each for each in nova.servers.values() if each["name"] == name]
    return found


def is_killed(nova, is_last, words=ALL, has_effect=True):
    """Kills the command at the first request that changes something and matches."""
    with started(f"{words} {OPTIONS}", hurry(5, hours=3)) as process:

        def rule(request):
            if request.method == "GET" or "tokens" in request.path or not is_last(request):
                return None
            nova.rule = lambda _: None
            if has_effect:
                nova.answer(request)
            os.kill(process.pid, signal.SIGKILL)
            return Reset()

        nova.rule = rule
        process.stdout.read()
        code = process.wait()
    nova.rule = lambda _: None
    assert code in (0, -signal.SIGKILL), Path("stderr").read_text()
    return code != 0


def creating(kind):
    return lambda request: request.path.endswith(f"/{kind}")


@pytest.fixture
def nova(cloud):
    Path("bank").mkdir()
    return ComputeApi(cloud)


@pytest.fixture
def project(nova):
    neutron = nova.neutron
    for network, group in (("wan", "http"), ("lan", "ssh")):
        neutron.add_network(network)
        neutron.add_group(group)
    nova.add("web", 0, ports=[neutron.add_port("wan", ["http"]), neutron.add_port("lan", ["ssh"])])
    nova.add("db", image="")
    back_up(2)
    return nova


@pytest.mark.sweep
def test_a_project_comes_back_under_other_names_and_only_once(project):
    listed = {each["name"]: each["server"] for each in command("bank list")["backups"]}
    assert listed == {"web-root": "web", "db-0": "db", "v0": None}
    assert "SERVER" in ended("bank list --bank ./bank")[1]
    plan = command(PLAN)
    assert actions(plan) == {"db": "OriginalExists", "web": "OriginalExists"}
    assert [each["volume"] for each in plan["plan"]] == ["v0"]

    lose(project)
    project.flavors = ["m1"]
    for each in (*project.neutron.networks.values(), *project.neutron.groups.values()):
        each["name"] = {"lan": "private", "ssh": "admin"}.get(each["name"], each["name"])
    db, web = command(PLAN, 1)["problems"]
    assert "'small'" in db["message"] and all(f"'{it}'" in web["message"] for it in ("small", "lan", "ssh"))
    assert "3 volumes, and create 2 servers" in command(f"{ALL.removesuffix('--yes')} {MAPS}", 1)
    assert not any(contents(project).values())

    result = command(f"{ALL} {MAPS}")
    assert {each["restoredID"] for each in result["servers"]} == set(project.servers) and len(result["items"]) == 3
    assert project.wiring(server(project, "web")["id"]) == [("wan", ["http"]), ("private", ["admin"])]
    assert set(actions(command(ALL)).values()) == {"AlreadyRestored"}
    assert contents(project) == WHOLE and not [*Path().rglob("run.json")]


@pytest.mark.sweep
@pytest.mark.parametrize("has_effect", [True, False])
def test_a_repeat_after_a_kill_at_any_request_leaves_exactly_the_project(project, has_effect):
    for number in count():
        lose(project)
        requests = count(-number)
        if not is_killed(project, lambda _, requests=requests: next(requests) == 0, has_effect=has_effect):
            break
        command(ALL)
        assert contents(project) == WHOLE, number
        assert {each["status"] for each in project.servers.values()} == {"ACTIVE"}
    assert number >= 16


@pytest.mark.sweep
@pytest.mark.parametrize("kind", ["servers", "volumes"])
def test_a_newer_backup_duplicates_no_server(project, kind):
    bring_back = lose(project)
    assert is_killed(project, creating(kind))
    undo = bring_back()
    back_up(1)
    undo()
    assert "interrupted restore" in str(command(PLAN)["warnings"])
    command(ALL)
    assert contents(project) == WHOLE

    plan = command(PLAN, 1)
    assert set(actions(plan).values()) == {"NotPossible"} and "another set" in plan["problems"][0]["message"]
    assert [each["volume"] for each in plan["plan"]] == ["v0"] and "from other backups" in str(plan["warnings"])


@pytest.mark.sweep
def test_another_machine_continues_but_takes_no_half_written_volume(project, monkeypatch):
    lose(project)
    assert is_killed(project, creating("ports"))
    monkeypatch.setenv("XDG_STATE_HOME", os.path.abspath("other-machine"))
    [root] = [each for each in project.cloud.things["volumes"].values() if each["name"] == "web-root"]
    root["status"] = "downloading"
    assert "RestoreUnfinished" in [each["reason"] for each in command(ALL, 1)["problems"]]
    assert contents(project)["servers"] == ["db"]
    root["status"] = "available"
    assert command(ALL)["items"] == [] and contents(project) == WHOLE


@pytest.mark.sweep
def test_a_record_does_not_stand_in_for_a_deleted_volume(project):
    lose(project)
    assert is_killed(project, creating("servers"))
    lose(project)
    command(ALL)
    assert contents(project) == WHOLE


@pytest.mark.sweep
def test_backups_of_the_restored_project_add_nothing_and_are_the_way_back(project):
    lose(project)
    command(ALL)
    back_up(-0.2)
    command(ALL)
    assert contents(project) == WHOLE
    copies = set(project.servers)
    lose(project)
    with time_machine.travel(time.time() + 3600):
        result = command(ALL)
    assert {each["originalID"] for each in result["servers"] if each["restoredID"]} == copies


@pytest.mark.sweep
def test_a_failed_build_costs_only_its_server(project):
    lose(project)
    project.failing_builds = {"db"}
    assert actions(command(ALL, 1)) == {"db": "NotPossible", "web": "Create"}
    assert actions(command(ALL, 1)) == {"db": "NotPossible", "web": "AlreadyRestored"}
    project.failing_builds = set()
    project.delete(server(project, "db")["id"])
    command(ALL)
    # Nothing proves that the failed server has not written to its volume.
    assert contents(project) == WHOLE | {"volumes": ["db-0", *WHOLE["volumes"]]}


@pytest.mark.sweep
@pytest.mark.parametrize("words", [ALL, "restore --server db --server web --create-server --yes"])
def test_a_failed_volume_costs_only_its_server(project, words):
    def refuse_db(request):
        if request.method == "POST" and creating("volumes")(request) and request.json["volume"]["name"] == "db-0":
            return Answer(400, {"badRequest": {"message": "Invalid input received"}})
        return None

    lose(project)
    project.rule = refuse_db
    command(words, 1)
    assert contents(project)["servers"] == ["web"]
    project.rule = lambda _: None
    command(ALL)
    assert contents(project) == WHOLE


@pytest.mark.sweep
def test_volumes_first_then_servers_and_a_named_one_again(project):
    lose(project)
    code, _, err = ended("restore --server '*' --yes --bank ./bank")
    assert (code, err.count(" server create "), project.servers) == (0, 2, {}), err
    volumes = project.cloud.things["volumes"]
    untouched = deepcopy(volumes)
    inspector = project.add("inspector", 0, [{"id": each} for each in volumes])
    assert "is in use" in command(PLAN, 1)["problems"][0]["message"]
    project.delete(inspector["id"])
    volumes.update(untouched)
    command(ALL)
    assert contents(project) == WHOLE
    command(f"{ALL} --server db")
    assert contents(project) == WHOLE | {"servers": ["db", "db", "web"], "volumes": ["db-0", *WHOLE["volumes"]]}


@pytest.mark.sweep
def test_a_deleted_server_gets_only_the_volumes_that_nobody_kept_and_last(nova):
    old = nova.add("a-old", 3, image="")
    back_up(72, "--server a-old")
    boot, moved, _detached = old[ATTACHED_VOLUMES_KEY]
    nova.delete(old["id"])
    del nova.cloud.things["volumes"][boot["id"]]
    nova.add("web", 1, [moved], image="")
    back_up(1)
    lose(nova)
    result = command(ALL, 1)
    assert actions(result) == {"web": "Create", "a-old": "Outdated"}
    assert result["servers"][1]["snapshotAt"][:10] in result["servers"][1]["message"]
    *first, last = [each["name"] for each in nova.cloud.things["volumes"].values()]
    assert (sorted(first), last) == (["a-old-1", "a-old-2", "v0", "web-0"], "a-old-0")
    assert command(f"{ALL} --skip-outdated")["items"] == [] and contents(nova)["servers"] == ["web"]


@pytest.mark.sweep
def test_twins_share_their_multi_attach_volume_again(nova):
    shared = nova.add("node", 2, image="")[ATTACHED_VOLUMES_KEY][1:]
    nova.add("node", 1, shared, image="")
    back_up(1, "--server '*'")
    lose(nova)
    assert "multiattach" in str(command(PLAN)["warnings"])
    command(ALL, 1)
    for each in nova.cloud.things["volumes"].values():
        each["multiattach"] = True
    command(ALL)
    one, other = (each[ATTACHED_VOLUMES_KEY] for each in nova.servers.values())
    assert one[0] != other[0] and one[1] == other[1] and len(contents(nova)["volumes"]) == 3


@pytest.mark.sweep
def test_a_single_backup_neither_displaces_a_set_nor_outdates_the_others(nova):
    nova.add("web")
    nova.add("db", image="")
    back_up(30)
    back_up(1, "web-0")
    lose(nova)
    plan = command(PLAN)
    assert actions(plan) == {"db": "Create", "web": "Create"} and "newer backup" in str(plan["warnings"])
    assert sorted(each["volume"] for each in plan["plan"]) == ["db-0", "v0", "web-0", "web-root"]
    named = "restore --server web --dry-run"
    assert "lacks the root disk; --as-of" in str(command(f"{named} --allow-incomplete")["warnings"])


@pytest.mark.sweep
def test_the_user_chooses_the_set_after_a_root_disk_has_failed_for_weeks(nova):
    web = nova.add("web")
    back_up(400)
    web["status"] = "SHELVED_OFFLOADED"
    command("backup --server web --root-disk", 1)
    lose(nova)
    plan = command(PLAN, 1)
    assert actions(plan) == {"web": "NotPossible"} and [each["volume"] for each in plan["plan"]] == ["v0"]
    advice = re.search(r"(--server \S+), and add (--as-of \S+) .* (--allow-incomplete)", plan["problems"][0]["message"])
    for option, volumes in ((advice[2], ["web-root", "web-0"]), (advice[3], ["web-0"])):
        assert [each["volume"] for each in command(f"restore {advice[1]} {option} --dry-run")["plan"]] == volumes


@pytest.mark.sweep
def test_the_lost_volume_of_an_existing_server_is_restored_once(nova):
    web = nova.add("web", 2)
    back_up(2, "--server web --root-disk")
    del nova.cloud.things["volumes"][web[ATTACHED_VOLUMES_KEY].pop()["id"]]
    assert command("restore --server '*' --dry-run")["plan"] == []
    for _ in range(2):
        assert actions(command(ALL)) == {"web": "OriginalExists"}
        assert contents(nova)["volumes"] == ["v0", "web-0", "web-1"]


@pytest.mark.sweep
def test_a_mistyped_map_is_reported(project):
    lose(project)
    typos = "--map-flavor Small=a --map-network Lan=a --map-security-group Ssh=a"
    assert [each for each in command(f"{PLAN} {MAPS} {typos}", 1)["warnings"] if "no effect" in each] == [
        "--map-flavor has no effect for 'Small', because the selected servers had small",
        "--map-network has no effect for 'Lan', because the selected servers had lan, wan",
        "--map-security-group has no effect for 'Ssh', because the selected servers had http, ssh",
    ]
    code, _, err = ended(f"restore --server web --dry-run {MAPS} {typos} {OPTIONS}")
    assert code == 0 and re.findall(r"no effect for '(\w+)'", err) == ["Small", "Lan", "Ssh"]


@pytest.mark.sweep
def test_an_image_replaces_the_boot_disk_only_of_a_named_server(project):
    project.add("app")
    back_up(1, "--server app --no-root-disk")
    lose(project)
    project.cloud._add("images", {"name": "debian", "status": "active"})
    plan = command(f"{PLAN} --server db --image debian", 1)
    assert actions(plan) == {"app": "Create", "db": "Create", "web": "NotPossible"}
    assert "without --image" in plan["problems"][0]["message"]


@pytest.mark.sweep
def test_a_repeat_names_the_backup_of_a_volume_that_a_restored_server_has_lost(nova):
    nova.add("db", 2, image="")
    back_up(2, "--server db")
    lose(nova)
    command(ALL)
    lost = nova.cloud.things["volumes"].pop(server(nova, "db")[ATTACHED_VOLUMES_KEY].pop()["id"])
    [row] = command(ALL)["servers"]
    assert f"from {lost['metadata']['cinderbank.io/restored-backup-id']};" in row["message"]


@pytest.mark.sweep
def test_a_server_is_found_behind_the_search_limit(nova, monkeypatch):
    monkeypatch.setattr("cinderbank.client.catalog.bank_source.MAX_SERVER_MANIFESTS", 1)
    monkeypatch.setattr("cinderbank.client.catalog.from_bank.SAMPLES_PER_VOLUME", 1)
    nova.add("old[1]", image="")
    back_up(9, "--server '*'")
    back_up(5, "--server '*'")
    back_up(1, "v0")
    newest = command("restore --server 'old[1]' --dry-run")
    earlier = command("restore --server 'old[1]' --dry-run --as-of '7 hours ago'")
    assert earlier["plan"][0]["backupID"] < newest["plan"][0]["backupID"] and "were searched" in str(newest["warnings"])
    assert "were searched" in command("restore --server 'x*' --dry-run", 65)


@pytest.mark.parametrize(
    "words",
    [
        "v0 --map-flavor a=b",
        "--server a --map-network a=b --map-network a=c",
        "--server a --all-pvcs",
        "--server a --start-stopped",
        "v0 --skip-outdated",
    ],
)
def test_wrong_options_reach_no_cloud(run, cloud, words):
    run(f"restore {words}", 64)
    assert cloud.requests == []
