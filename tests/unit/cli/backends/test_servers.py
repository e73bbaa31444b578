"""`backup --server` without Kubernetes: the real command and its jobs, with a directory bank and a cloud on localhost."""

import json
import os
import sys
import time
import uuid
from collections import Counter
from itertools import count
from pathlib import Path

import pytest
import time_machine

from cinderbank.cli.server_backups import plan_servers
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import GIB
from cinderbank.jobs.job import JobCloud
from cinderbank.openstack.nova import ATTACHED_VOLUMES_KEY, TASK_STATE_KEY
from tests.fakes.small_cloud import IMAGE
from tests.fixtures.cloud import until
from tests.unit.cli.forked import ended, hurry, started
from tests.unit.openstack.cloud import PROJECT, Answer

ALL = "backup --server '*' --root-disk --bank ./bank -o json"
KILLED = 137
MAX_RECORD_WRITES = 70


class Nova:
    """Adds servers and a snapshot quota to the cloud."""

    def __init__(self, cloud):
        self.cloud, self.servers, self.broken, self.created = cloud, {}, set(), []
        self.snapshot_quota, self.max_snapshots = 10, 0
        self._other_services, cloud.answer_to = cloud.answer_to, self._answer
        cloud.regions["compute"] = ["One"]
        self.access = JobCloud("here", json.dumps(cloud.clouds_yaml()).encode())

    def add(self, name, volumes=1, shared=(), **fields):
        own = [{"id": self.cloud._add("volumes", {"name": f"{name}-{n}"})["id"]} for n in range(volumes)]
        server = {"id": str(uuid.uuid4()), "name": name, "tenant_id": PROJECT, "status": "ACTIVE", "addresses": {}}
        server |= {"image": {"id": str(uuid.uuid4())}, "OS-EXT-STS:vm_state": "active"}
        server |= {"flavor": {"original_name": "small", "vcpus": 1, "ram": 512, "disk": 1}}
        return self.servers.setdefault(server["id"], server | {ATTACHED_VOLUMES_KEY: [*own, *shared], **fields})

    def leftovers(self):
        names = (each["name"] for things in self.cloud.things.values() for each in things.values())
        return [name for name in names if name.startswith("cinderbank-")]

    def _answer(self, request):
        cloud, snapshots = self.cloud, len(self.cloud.things["snapshots"])
        self.max_snapshots = max(self.max_snapshots, snapshots)
        match request.path.split("/")[3:]:
            case [_, "limits"]:
                limits = {"maxTotalSnapshots": self.snapshot_quota, "totalSnapshotsUsed": snapshots}
                return Answer(body={"limits": {"absolute": limits}})
            case [_, "volumes", volume_id, "action"] if "os-set_bootable" in request.json:
                cloud.things["volumes"][volume_id]["bootable"] = str(
                    request.json["os-set_bootable"]["bootable"]
                ).lower()
                return Answer(200)
            case ["flavors", *_]:
                return Answer(body={"flavors": [{"id": "1", "name": "small"}]})
            case ["os-server-groups"]:
                return Answer(body={"server_groups": []})
            case ["servers"]:
                self.created.append(request.json["server"])
                return Answer(202, {"server": self.add("new", 0)})
            case ["servers", "detail"]:
                return Answer(body={"servers": [*self.servers.values()]})
            case ["servers", server_id, *_] if server_id in self.broken or server_id not in self.servers:
                return Answer(500 if server_id in self.broken else 404)
            case ["servers", server_id]:
                return Answer(body={"server": self.servers[server_id]})
            case ["servers", server_id, "os-volume_attachments"]:
                volumes = enumerate(self.servers[server_id][ATTACHED_VOLUMES_KEY])
                attached = [{"volumeId": it["id"], "device": f"/dev/vd{chr(98 + n)}"} for n, it in volumes]
                return Answer(body={"volumeAttachments": attached})
            case ["servers", _, "action"]:
                image = {"status": "active", "disk_format": "vdi", "size": len(IMAGE), "virtual_size": GIB}
                image_id = cloud._add("images", image | request.json["createImage"])["id"]
                cloud._uploads[image_id] = IMAGE
                return Answer(202, {"image_id": image_id})
        return self._other_services(request)


@pytest.fixture
def nova(cloud):
    Path("bank").mkdir()
    return Nova(cloud)


def command(words, code=0):
    found, out, err = ended(words, hurry(5, hours=3))
    assert found == code, err
    return out, err


def reasons(out, condition="Banked"):
    """Counts the backups by server and reason."""
    items = json.loads(out)["items"]
    found = ((it["spec"]["server"]["name"], each) for it in items for each in it["status"]["conditions"])
    return Counter(f"{name} {each['reason']}" for name, each in found if each["type"] == condition)


def sets(nova, *names, root_disk=None):
    """Returns the server of each backup, by set."""
    found = {}
    for each in plan_servers(names, nova.access, root_disk=root_disk, needs_named=True).backups.values():
        found.setdefault(each["set"]["name"], []).append(each["server"]["name"])
    return sorted(map(sorted, found.values()))


def test_named_servers_share_a_set_and_matched_ones_have_their_own(nova):
    for name in ("a", "b", "c[1]", "c1"):
        nova.add(name)
    assert sets(nova, "a", "b") == [["a", "b"]]
    assert sets(nova, "?", "a") == [["a"], ["b"]]
    assert sets(nova, "c[1]") == [["c[1]"]]
    nova.add("a")
    assert sets(nova, "a*") == [["a"], ["a"]]
    for name, error in (("a", InvalidSpec), ("x", SourceGone), ("x*", SourceGone)):
        with pytest.raises(error):
            sets(nova, "b", name)


def test_a_multi_attach_volume_completes_all_its_servers(nova):
    shared = nova.add("a", image="")[ATTACHED_VOLUMES_KEY]
    nova.add("b", shared=shared, image="")
    nova.add("c", shared=shared, image="")
    assert sets(nova, "*") == [["a"], ["b", "c", "c"]]


@pytest.mark.parametrize("is_broken", [False, True])
def test_a_root_disk_is_backed_up_or_named_even_if_nova_fails(nova, capsys, is_broken):
    nova.add("dns", 0)
    nova.broken = [nova.add("web")["id"]] * is_broken
    assert sets(nova, "*") == [["dns"], ["web"]]
    assert ("did not describe web" in capsys.readouterr().err) == is_broken
    [problem] = plan_servers(["*"], nova.access, root_disk=None, needs_named=True).omissions.values()
    assert "root disk of web" in problem.message and "Add --root-disk" in problem.message
    assert sets(nova, "web", root_disk=True) == [["web", "web"]]


def test_a_wrong_name_creates_no_bank(nova):
    assert "no server 'web'" in command("backup --server web --bank ./bank", 65)[1]
    assert os.listdir("bank") == []


@pytest.mark.sweep
def test_a_server_is_backed_up_and_created_again(nova):
    nova.add("web")
    out, err = command(ALL)
    assert reasons(out, "Together") == {"web TakenTogether": 1, "web RootDiskCopiedLater": 1}
    assert nova.leftovers() == [*Path().rglob("run.json")] == [] and "Name:" not in err
    assert "server web exists" in command("restore --server web --create-server --yes --bank ./bank")[1]
    [server], volumes = nova.created, nova.cloud.things["volumes"]
    assert [volumes[it["uuid"]]["name"] for it in server["block_device_mapping_v2"]] == ["web-root", "web-0"]


@pytest.mark.sweep
@pytest.mark.parametrize(("servers", "volumes"), [(3, 6), (30, 3)])
def test_a_project_fits_into_the_default_snapshot_quota(nova, servers, volumes):
    for number in range(servers):
        nova.add(f"s{number}", volumes, image="")
    assert reasons(command(ALL)[0], "Together") == {f"s{n} TakenTogether": volumes for n in range(servers)}
    assert nova.max_snapshots <= nova.snapshot_quota and nova.leftovers() == []


@pytest.mark.sweep
def test_a_set_that_exceeds_the_quota_is_taken_one_by_one(nova):
    nova.snapshot_quota = 2
    nova.add("big", 5, image="")
    assert reasons(command(ALL)[0], "Together") == {"big SetExceedsQuota": 5}


@pytest.mark.sweep
def test_a_server_with_a_problem_costs_only_its_own_backup(nova):
    nova.add("shelved", status="SHELVED")
    nova.add("busy", **{TASK_STATE_KEY: "migrating"})
    nova.broken = [nova.add("broken")["id"]]
    nova.add("well")
    found = reasons(command(ALL, 1)[0])
    assert [found[f"{it} Committed"] for it in ("shelved", "busy", "broken", "well")] == [1, 1, 1, 2]
    out, _ = command("backup --server well --server gone --no-root-disk --bank ./bank -o json", 1)
    assert reasons(out) == {"well Committed": 1} and json.loads(out)["problems"][0]["name"] == "server/gone"
    assert nova.leftovers() == []


@pytest.mark.sweep
@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_running_command_is_not_overlapped_and_a_killed_one_is_finished(nova, cloud, is_deleted):
    nova.add("web")
    cloud.answers_with_data = False
    with started(ALL, lambda: time_machine.travel(time.time() - 86400).start()):
        until(lambda: len(cloud.asked("GET", "/file")) >= 2, 120, "the transfers")
        assert "server web is skipped" in command(ALL, 75)[1]
    cloud.answers_with_data = True
    if is_deleted:
        nova.servers.clear()
    command(ALL, int(is_deleted))
    assert len(json.loads(command("bank list --bank ./bank -o json")[0])["backups"]) == (2 if is_deleted else 4)
    assert nova.leftovers() == [*Path().rglob("run.json")] == []


def killed_at_record(number):
    """Ends the command just before it replaces a record: a step may have had its effect, but that is not saved."""

    def change():
        counter = count()

        def audit(event, arguments):
            if event == "os.rename" and str(arguments[1]).endswith("run.json") and next(counter) == number:
                os._exit(KILLED)

        sys.addaudithook(audit)

    return change


@pytest.mark.sweep
@pytest.mark.parametrize("number", range(MAX_RECORD_WRITES + 1))
def test_a_kill_at_every_step_leaves_nothing(nova, number):
    nova.add("web")
    code, _, err = ended(ALL, hurry(5, hours=3), killed_at_record(number))
    if code != 0 or number < 30:
        assert code == KILLED and number < MAX_RECORD_WRITES, err
        assert reasons(command(ALL)[0]) == {"web Committed": 2}
    assert nova.leftovers() == []


@pytest.mark.sweep
def test_a_restore_names_an_older_set_with_the_root_disk(nova):
    nova.add("web")
    with time_machine.travel(time.time() - 3600):
        command(ALL)
    command("backup --server web --no-root-disk --bank ./bank")

    out, _ = command("restore --server web --dry-run --bank ./bank")
    as_of = out.split("lacks the root disk; --as-of ")[1].split()[0]

    assert "(root disk)" in command(f"restore --server web --dry-run --bank ./bank --as-of {as_of}")[1]


def test_servers_can_be_excluded(nova):
    kept, shelved = (nova.add(name)[ATTACHED_VOLUMES_KEY][0]["id"] for name in ("web", "old-1"))

    out, err = command(f"{ALL} --dry-run --exclude 'old-*' --exclude web-0")

    assert kept in out and shelved not in out and "'web-0' matches no server" in err
    assert "leaves no server" in command(f"{ALL} --exclude '*'", 64)[1]


@pytest.mark.sweep
@pytest.mark.parametrize("max_images", [1, 2])
def test_root_disks_share_a_small_glance_quota(nova, cloud, max_images):
    for name in "abcd":
        nova.add(name, 0)
    answer_within_quota = cloud.answer_to

    def answer(request):
        if request.path.endswith("/action") and len(cloud.things["images"]) >= max_images:
            if "createImage" in request.json:
                return Answer(500, {"computeFault": {"message": "Error.\n<class 'glanceclient.exc.HTTPOverLimit'>"}})
            if "os-volume_upload_image" in request.json:
                return Answer(400, {"badRequest": {"message": "HTTP 413: Project is over a limit"}})
        return answer_within_quota(request)

    cloud.answer_to = answer

    assert reasons(command(ALL)[0]) == {f"{name} Committed": 1 for name in "abcd"}
    assert not nova.leftovers()
