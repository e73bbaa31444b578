"""`backup --all-volumes --server` and the manual's nightly script, with a cloud and a bucket on localhost."""

import json
import re
import shutil
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
import time_machine

from cinderbank.cli.server_backups import plan_project
from cinderbank.client.clouds import open_connection
from cinderbank.client.exclusion import Exclusion
from cinderbank.errors import SourceGone
from cinderbank.lineage import CSI_PVC_NAME, CSI_PVC_NAMESPACE
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.nova import ATTACHED_VOLUMES_KEY
from cinderbank.runs.intents import BACKUP_TAG
from tests.fakes.compute_api import ComputeApi
from tests.fixtures.cloud import until
from tests.unit.cli.backends.test_servers import Nova, command
from tests.unit.cli.conftest import VOLUME
from tests.unit.cli.forked import started
from tests.unit.openstack.cloud import PROJECT, Answer

ALL = "backup --all-volumes --server '*' --root-disk --bank bank.yaml -o json"
PAGE = (Path(__file__).parents[4] / "docs/servers.md").read_text()
DAY = 24 * 3600


@pytest.fixture
def nova(cloud):
    return ComputeApi(cloud)


def volume_of(nova, server):
    return nova.cloud.things["volumes"][server[ATTACHED_VOLUMES_KEY][0]["id"]]


def refuse_to_list(request):
    return Answer(403) if request.path.endswith("/servers/detail") else None


def take_cell_down(nova, server):
    nova.broken.add(server["id"])
    others = [each for each in nova.servers.values() if each is not server]
    listed = Answer(body={"servers": [*others, {"id": server["id"], "status": "UNKNOWN", "tenant_id": PROJECT}]})
    nova.rule = lambda request: listed if request.path.endswith("/servers/detail") else None


def plan(nova, server="*", exclude="", root_disk=True, meanwhile=lambda: None):
    with open_connection(nova.access) as connection:
        volumes = OpenStackCinder(connection).volumes()
    meanwhile()
    exclusion = Exclusion(exclude.split())
    return plan_project([server], nova.access, volumes, exclusion, root_disk=root_disk, needs_named=True)


def layout(nova, found):
    """Returns the names of the disks, with each set in brackets."""
    sets = {"": [each.name for each in found.singles]}
    for each in found.backups.values():
        if server_id := each["source"].get("rootDiskOf"):
            name = f"{nova.servers[server_id]['name']}-root"
        else:
            name = nova.cloud.things["volumes"][each["source"]["volumeID"]]["name"]
        sets.setdefault(each.get("set", {}).get("name", ""), []).append(name)
    singles = sorted(sets.pop(""))
    return " ".join(sorted(f"[{' '.join(sorted(names))}]" for names in sets.values()) + singles)


def stored():
    return json.loads(command("bank list -o json")[0])["backups"]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, "[db-0 db-1] [dns-root] [web-0 web-root] v0"),
        ({"root_disk": None}, "[db-0 db-1] [dns-root] [web-0] v0"),
        ({"root_disk": False}, "[db-0 db-1] [web-0] v0"),
        ({"server": "w*"}, "[web-0 web-root] db-0 db-1 v0"),
        ({"server": "w*", "exclude": "db"}, "[web-0 web-root] v0"),
        ({"exclude": f"web {VOLUME}"}, "[db-0 db-1] [dns-root]"),
        ({"exclude": "db-1 *-root"}, "[db-0] [web-0] v0"),
        ({"exclude": "d* web-?"}, "[web-root] v0"),
        ({"exclude": "d* web"}, "v0"),
    ],
)
def test_each_disk_is_planned_once_and_each_set_is_complete(nova, options, expected):
    nova.add("web")
    nova.add("db", 2, image="")
    nova.add("dns", 0)
    found = plan(nova, **options)
    assert layout(nova, found) == expected and not found.errors
    for each in found.backups.values():
        assert each["set"]["size"] == len([it for it in each["server"]["volumes"] if not it.get("excluded")])


def test_a_project_needs_no_servers_but_a_mistake_is_reported(nova, run):
    said = run("backup --all-volumes --server '*' --exclude typo --dry-run")
    assert VOLUME in said.out and "'typo' matches no volume and no server" in said.err
    assert VOLUME in run("backup --all-volumes --server 'web*' --dry-run", 1).out
    with pytest.raises(SourceGone):
        plan(nova, "web*")
    assert "no volume and no server" in run("backup --all-volumes --server '*' --exclude v0", 64).err
    assert "not both" in run("backup v0 --all-volumes --server '*'", 64).err


def test_without_server_an_exclusion_matches_only_volumes(nova, run):
    nova.add("web")
    assert "web-0" in run("backup --all-volumes --exclude web --dry-run").out


def test_a_multi_attach_volume_is_backed_up_once_while_any_server_needs_it(nova, capsys):
    shared = nova.add("a")[ATTACHED_VOLUMES_KEY]
    nova.add("b", shared=shared)
    assert layout(nova, plan(nova)) == "[a-0 a-root b-0 b-root] v0"
    assert layout(nova, plan(nova, exclude="a")) == "[a-0 b-0 b-root] v0"
    assert layout(nova, plan(nova, "a", exclude="a")) == "a-0 b-0 v0"
    assert layout(nova, plan(nova, exclude="a b")) == "v0"
    assert sorted(each["server"]["name"] for each in plan(nova, root_disk=False).backups.values()) == ["a", "b"]
    nova.add("c", 0, shared=shared)
    assert layout(nova, plan(nova, root_disk=False)) == "[a-0 b-0] v0"
    assert "all disks of a " in capsys.readouterr().err


def test_volumes_that_move_between_the_listings_are_backed_up_once(nova):
    web = nova.add("web")

    def exchange():
        web[ATTACHED_VOLUMES_KEY] = [{"id": VOLUME}]
        nova.add("new")

    assert layout(nova, plan(nova, meanwhile=exchange)) == "[new-0 new-root] [v0 web-root] web-0"


def test_a_node_has_pvcs_and_our_temporary_volumes(nova, cloud, capsys):
    attached, _ = (cloud._add("volumes", {"name": "ours", "metadata": {BACKUP_TAG: "x"}}) for _ in range(2))
    node = nova.add("node", shared=[{"id": attached["id"]}])
    volume_of(nova, node)["metadata"] = {CSI_PVC_NAMESPACE: "shop", CSI_PVC_NAME: "data"}
    assert layout(nova, plan(nova, exclude="node-root")) == "[node-0] v0"
    assert "shop/data" not in capsys.readouterr().err
    assert layout(nova, plan(nova, exclude="node")) == "v0"
    assert "shop/data" in capsys.readouterr().err


def test_the_disks_of_a_server_without_a_description_are_backed_up_singly(nova):
    nova.add("web")
    db = nova.add("db", 2)
    nova.broken.add(db["id"])
    found = plan(nova)
    assert layout(nova, found) == "[web-0 web-root] db-0 db-1 db-root v0" and [*found.errors] == [db["id"]]
    nova.rule = refuse_to_list
    found = plan(nova)
    assert layout(nova, found) == "db-0 db-1 v0 web-0" and [*found.errors] == ["*"]


def test_a_server_in_a_cell_that_is_down_is_named_if_it_may_be_meant(nova, run):
    nova.add("web")
    db = nova.add("db")
    take_cell_down(nova, db)
    assert layout(nova, plan(nova)) == "[web-0 web-root] db-0 v0"
    assert layout(nova, plan(nova, exclude=db["id"])) == "[web-0 web-root] v0"
    for words in ("'*' --dry-run", "'*' --all-volumes --dry-run", "db", "'d*'", db["id"]):
        problems = json.loads(run(f"backup --server {words} --root-disk -o json", 1).out)["problems"]
        assert [each["name"] for each in problems] == [f"server/{db['id']}"]
    for words in ("web", f"'*' --exclude {db['id']}"):
        assert db["id"] not in run(f"backup --server {words} --root-disk --dry-run").err


@pytest.mark.sweep
def test_the_others_are_backed_up_while_a_cell_is_down(nova):
    nova.add("dns", 0)
    db = nova.add("db")
    take_cell_down(nova, db)
    assert db["id"] in command(f"{ALL} --exclude v0", 1)[1]
    assert sorted(each["name"] for each in stored()) == ["db-0", "dns-root"]


@pytest.mark.sweep
def test_an_unreadable_neutron_is_only_a_warning(nova):
    nova.neutron.add_network("lan")
    nova.add("dns", 0, ports=[nova.neutron.add_port("lan")])
    nova.rule = lambda request: Answer(403) if "/v2.0/" in request.path else None
    out, err = command(f"{ALL} --exclude v0")
    assert json.loads(out)["items"][0]["spec"]["server"]["name"] == "dns"
    assert re.search("^Warning: .*dns", err, re.MULTILINE), err


@pytest.mark.sweep
def test_sets_and_singles_share_a_small_snapshot_quota(cloud):
    nova = Nova(cloud)
    nova.snapshot_quota = 3
    for name in "abc":
        nova.add(name, 3, image="")
        cloud._add("volumes", {"name": f"spare-{name}"})
    command(ALL)
    assert len(stored()) == 13 and nova.max_snapshots <= 3 and not nova.leftovers()


@pytest.mark.sweep
@pytest.mark.parametrize("attached", [["web-0"], ["web-0", "v0"], []])
def test_a_repeat_finishes_a_killed_command_although_attachments_have_changed(nova, cloud, attached):
    web = nova.add("web")
    cloud.answers_with_data = False
    with started(ALL, lambda: time_machine.travel(time.time() - DAY).start()):
        until(lambda: len(cloud.asked("GET", "/file")) >= 3, 120, "the transfers")
        command(ALL, 75)
    cloud.answers_with_data = True
    web[ATTACHED_VOLUMES_KEY] = [{"id": it["id"]} for it in cloud.things["volumes"].values() if it["name"] in attached]
    assert len(json.loads(command(ALL)[0])["items"]) == 3
    assert len(stored()) == 6 and not [*Path().rglob("run.json")]
    assert [len(cloud.things[each]) for each in ("volumes", "snapshots", "images")] == [2, 0, 0]


@pytest.mark.sweep
def test_prune_keeps_the_newest_singles_and_the_last_whole_set(nova):
    def day(days_ago, code=0):
        with time_machine.travel(time.time() - days_ago * DAY):
            items = json.loads(command(ALL, code)[0])["items"]
        return {each["status"]["source"]["name"]: each["status"]["backupID"] for each in items}

    nova.add("web")
    day(3)
    whole = day(2)
    nova.rule = lambda request: Answer(403) if request.path.endswith("/os-volume_attachments") else None
    with time_machine.travel(time.time() - DAY):
        command(f"{ALL} --exclude web-root", 1)
    nova.rule = refuse_to_list
    singles = day(0, 1)
    with time_machine.travel(time.time() + 3 * DAY):
        command("bank prune --keep-last 1 --yes")
    kept = {each["backupID"] for each in stored()}
    assert kept == {whole["web-0"], whole["web-root"], *singles.values()}
    nova.rule = lambda request: None
    # The single backup of a server's only volume describes the server too, and so is its newest set.
    restore = "restore --server web --dry-run --bank bank.yaml"
    as_of = command(restore, 64)[1].split("lacks the root disk; --as-of ")[1].split()[0]
    assert singles["web-0"] in command(f"{restore} --allow-incomplete")[0]
    out, _ = command(f"{restore} --as-of {as_of}")
    assert whole["web-0"] in out and whole["web-root"] in out


@pytest.mark.sweep
def test_the_volume_type_applies_only_to_root_disks(nova, cloud):
    nova.add("web")
    types = Answer(body={"volume_types": [{"id": VOLUME, "name": "plain"}]})
    nova.rule = lambda request: types if request.path.endswith("/types") else None
    command(f"{ALL} --set rootDiskVolumeType=plain")
    created = [each.json["volume"] for each in cloud.asked("POST", "/volumes")]
    assert {("imageRef" in it, it.get("volume_type") == "plain") for it in created} == {(True, True), (False, False)}
    assert "it has plain" in command(f"{ALL} --set rootDiskVolumeType=typo", 1)[0]


@pytest.fixture
def monitor():
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.pings.append(self.path)
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.pings = []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def cron(tmp_path, monitor):
    """Runs the manual's crontab with only the variables that cron sets. `program` is installed as pip does for a user."""
    if not shutil.which("curl"):
        pytest.skip("the script needs curl")
    [script] = re.findall(r"```sh\n(#!/bin/sh\n.*?)```", PAGE, re.DOTALL)
    [line] = re.findall(r"^PING_URL=\S+\n0 2 \* \* \* +([^%\n]*)$", PAGE, re.MULTILINE)
    (tmp_path / "backup.sh").write_text(script)
    (tmp_path / "openrc.sh").touch()
    installed = tmp_path / ".local/bin/cinderbank"
    installed.parent.mkdir(parents=True)
    variables = {"HOME": str(tmp_path), "PATH": "/usr/bin:/bin", "SHELL": "/bin/sh", "LOGNAME": "backup"}
    variables["PING_URL"] = f"http://127.0.0.1:{monitor.server_port}/ping"

    def cron(program):
        installed.write_text(f"#!/bin/sh\n{program}\n")
        installed.chmod(0o755)
        words = ["/bin/sh", "-c", line]
        return subprocess.run(words, env=variables, cwd=tmp_path, stdin=subprocess.DEVNULL, check=False).returncode

    return cron


@pytest.mark.sweep
def test_the_documented_script_pings_only_after_a_good_day(nova, cloud, cron, monitor, tmp_path):
    web = nova.add("web")
    (tmp_path / "clouds.yaml").unlink()
    exports = {f"OS_{key.upper()}": value for key, value in cloud.clouds_yaml()["clouds"]["here"]["auth"].items()}
    exports |= {"AWS_ACCESS_KEY_ID": "somebody", "AWS_SECRET_ACCESS_KEY": "a-secret-of-the-test"}
    (tmp_path / "openrc.sh").write_text("".join(f"export {key}={value}\n" for key, value in exports.items()))
    program = f'PYTHONPATH="{":".join(filter(None, sys.path))}" exec "{sys.executable}" -m cinderbank "$@"'
    assert cron(program) == 0 and monitor.pings == ["/ping"]
    assert sorted(each["name"] for each in stored()) == ["v0", "web-0", "web-root"]
    take_cell_down(nova, web)
    assert cron(program) == 1 and monitor.pings == ["/ping"]


@pytest.mark.parametrize("step", ["--all-volumes", "prune", "gc", "volumes"])
def test_the_documented_script_runs_every_step_and_does_not_ping_if_one_fails(cron, monitor, tmp_path, step):
    assert cron(f'echo "$2" >> ~/steps; [ "$2" != {step} ] || exit 75') == 75 and not monitor.pings
    assert (tmp_path / "steps").read_text().split() == ["--all-volumes", "prune", "gc", "volumes"]
