"""One server is described, planned and created again, with Nova and Neutron on loopback."""

import shlex
import subprocess
from itertools import count

import pytest

from cinderbank.client.clouds import open_connection
from cinderbank.client.server.build import ServerBuilder
from cinderbank.client.server.plan import ServerOptions, plan_server
from cinderbank.openstack.nova import OpenStackNova
from tests.fakes.compute_api import ComputeApi
from tests.fakes.network_api import OTHER_PROJECT, PAIRS, SECURITY, named, refusal
from tests.fakes.server_sets import set_of, without_port_security
from tests.fakes.small_cloud import RestoringCloud
from tests.unit.openstack.cloud import Answer, Reset

pytestmark = pytest.mark.filterwarnings("ignore::openstack.warnings.RemovedInSDK50Warning")
TWO = "wan:web lan:db"
VIRTUAL_IP = {"ip_address": "10.0.0.200"}


def wiring(text):
    """`wan:web,db lan: open` has a port with two groups, one with none, and one without port security."""
    found = []
    for word in text.split():
        network, is_filtered, groups = word.partition(":")
        found.append((network, sorted(groups.replace(",", " ").split()) if is_filtered else None))
    return found


class ProjectWithServer:
    def __init__(self, nova, connection):
        self.nova = nova
        self.neutron = nova.neutron
        self.builder = ServerBuilder(connection)
        self.client = OpenStackNova(connection)
        self.said = []
        for name in ("wan", "lan", "dmz"):
            self.neutron.add_network(name)
        self.neutron.add_network("open", port_security_enabled=False)
        self.neutron.add_network("shared", project_id=OTHER_PROJECT)
        self.neutron.add_network("shared-open", project_id=OTHER_PROJECT, port_security_enabled=False)
        for name in ("web", "db"):
            self.neutron.add_group(name)

    def add(self, ports, pairs=(), **fields):
        made = [
            self.neutron.add_port(network, groups, **{SECURITY: groups is not None, PAIRS: pairs})
            for network, groups in wiring(ports)
        ]
        return self.nova.add("shop", image="", ports=made, **fields)["id"]

    def describe(self, server_id):
        return self.client.describe(self.client.find_server(server_id), "one")

    def lose(self, ports, **fields):
        """Returns the description of a server that is gone."""
        server = self.describe(self.add(ports, **fields))
        self.nova.delete(server.id)
        self.neutron.ports.clear()
        return server

    def plan(self, server, **options):
        """Leaves the old addresses out. They are the subject of test_addresses.py."""
        ports = tuple(each.model_copy(update={"fixed_addresses": ()}) for each in server.ports)
        return self.builder.plan(set_of(server.model_copy(update={"ports": ports})), ServerOptions(**options))

    def start(self, plan):
        volume_id = self.nova.cloud._add("volumes", {"name": "new"})["id"]
        server_id = self.builder.start(self.builder.reserve_addresses(plan), [volume_id], self.said.append)
        if server_id is None:
            self.builder.clean_up(plan, self.said.append)
        return server_id

    def finish(self, plan, server_id):
        return self.builder.finish(plan, server_id, self.said.append)

    def create(self, plan):
        server_id = self.start(plan)
        assert server_id and self.finish(plan, server_id), self.said
        return server_id

    def fail(self, method, ending, answer, *, has_effect=False):
        earlier = self.nova.rule

        def rule(request):
            if request.method != method or not request.path.endswith(ending):
                return earlier(request)
            if has_effect:
                self.nova.answer(request)
            return answer

        self.nova.rule = rule

    def heal(self):
        self.nova.rule = lambda request: None

    @property
    def created_ports(self):
        return len(self.nova.cloud.asked("POST", "/ports"))


@pytest.fixture
def site():
    with RestoringCloud([]) as cloud:
        nova = ComputeApi(cloud)
        with open_connection(nova.access) as connection:
            yield ProjectWithServer(nova, connection)


BY_NOVA = ["", "wan:web,db", "wan:web lan:web", "wan:default open", "shared-open"]
BY_US = [TWO, "shared:web shared-open", "shared:", "wan", "open:web", "wan:web lan:db wan:", "wan:web wan: lan:db"]


@pytest.mark.parametrize("ports", BY_NOVA + BY_US)
def test_ports_come_back_as_they_were_and_are_created_only_if_nova_cannot(site, ports):
    plan = site.plan(site.lose(ports))
    assert site.nova.wiring(site.create(plan)) == wiring(ports)
    assert (plan.warnings, bool(site.created_ports)) == ((), ports in BY_US)
    assert all(each.json == {"port": {"description": ""}} for each in site.nova.cloud.asked("PUT", ""))


@pytest.mark.parametrize(
    ("before", "options", "after", "warning"),
    [
        (TWO, {"network_map": {"wan": "dmz"}, "security_group_map": {"web": "db", "db": "web"}}, "dmz:db lan:web", ""),
        ("wan:web,db", {"security_group_map": {"web": "db"}}, "wan:db", ""),
        ("wan:default open", {"security_group_map": {"default": "db"}}, "wan:db open", ""),
        ("wan:default", {"network_map": {"wan": "open"}}, "open:default", ""),
        ("open", {"network_map": {"open": "shared"}}, "shared:", "--disable-port-security"),
        (TWO, {"networks": ["lan", "wan"]}, "lan:db wan:web", ""),
        (TWO, {"networks": ["dmz", "shared"]}, "dmz:web shared:db", "of the port on lan"),
        (TWO, {"networks": ["dmz"]}, "dmz:", "openstack port set"),
        (TWO, {"networks": [""]}, "", ""),
        ("wan:web lan:web", {"networks": ["dmz"]}, "dmz:web", ""),
        ("lan:db", {"networks": ["wan", "lan"]}, "wan: lan:db", "openstack port set"),
        (TWO, {"networks": ["dmz"], "security_groups": ["db"]}, "dmz:db", ""),
        (TWO, {"security_groups": [""]}, "wan: lan:", ""),
        ("wan:web open", {"security_groups": ["db"]}, "wan:db open", "unfiltered"),
    ],
)
def test_options(site, before, options, after, warning):
    plan = site.plan(site.lose(before), **options)
    assert site.nova.wiring(site.create(plan)) == wiring(after)
    assert warning in " ".join(plan.warnings) and bool(plan.warnings) == bool(warning)


@pytest.mark.parametrize(
    ("before", "options", "after"),
    [
        ("wan:web,db", {}, "wan:web,db"),
        ("wan:", {}, "wan:"),
        ("wan:default lan:default", {}, "wan:default lan:default"),
        ("wan:default open", {}, "wan:default open"),
        ("wan:web lan:web", {}, "wan: lan:"),
        (TWO, {"security_groups": ["web"]}, "wan:web lan:web"),
    ],
)
def test_an_older_backup(site, before, options, after):
    plan = site.plan(without_port_security(site.lose(before)), **options)
    assert site.nova.wiring(site.create(plan)) == wiring(after)


def test_unknown_groups_are_left_to_commands_with_the_ids_of_the_new_ports(site):
    server_id = site.create(site.plan(without_port_security(site.lose(TWO))))
    for port, line in zip(site.nova.ports_of(server_id), site.said[-2:], strict=True):
        assert "db, web" in line and line.endswith(f"openstack port set --security-group=GROUP {port['id']}")


@pytest.mark.parametrize("is_older", [False, True])
@pytest.mark.parametrize("ports", ["wan:default", "wan:default wan:default", "wan:web wan:db"])
def test_a_filtered_port_never_becomes_unfiltered(site, ports, is_older):
    server = site.lose(ports)
    plan = site.plan(without_port_security(server) if is_older else server, network_map={"wan": "shared-open"})
    assert "would become unfiltered" in plan.problems[0] and "--enable-port-security" in plan.command(["v"])
    assert not (site.start(plan) or site.created_ports or site.nova.created)


def test_a_port_that_neutron_changes_is_not_used(site):
    plan = site.plan(site.lose("wan:"))

    def add_default_group(request):
        if request.method == "POST":
            return Answer(201, {"port": site.neutron.add_port("wan", description=request.json["port"]["description"])})
        return None

    site.nova.rule = add_default_group
    assert not (site.start(plan) or site.neutron.ports) and "security settings" in site.said[0]


def test_the_plan_has_all_problems(site):
    server = site.lose(TWO, key_name="ops")
    named(site.neutron.networks, "lan")["subnets"] = []
    plan = site.plan(server, flavor_map={"small": "f"}, network_map={"wan": "n"}, security_group_map={"web": "g"})
    for text, problem in zip(("'n'", "'f'", "'g'", "'ops'", "no subnet"), plan.problems, strict=True):
        assert text in problem
    assert "rules are not compared" in plan.notes[-1]
    site.fail("GET", "/networks", Answer(503))
    assert "503" in site.plan(server).problems[0]


def test_address_pairs_and_the_config_drive_come_back(site):
    router = {"ip_address": "10.1.0.0/16", "mac_address": "00:00:5e:00:01:01"}
    server = site.lose("wan:web", pairs=[VIRTUAL_IP, router], config_drive="True")
    server_id = site.create(site.plan(server))
    [port] = site.nova.ports_of(server_id)
    assert router in port[PAIRS] and VIRTUAL_IP | {"mac_address": port["mac_address"]} in port[PAIRS]
    assert site.nova.servers[server_id]["config_drive"]
    assert f"{server_id} has replaced" in site.plan(server).warnings[0]


@pytest.mark.parametrize("reason", ["still exists", "may still exist", "owner"])
def test_address_pairs_are_left_out(site, reason):
    server = site.describe(site.add("shared:web" if reason == "owner" else "wan:web", [VIRTUAL_IP]))
    if reason == "owner":
        site.nova.delete(server.id)
    if reason == "may still exist":
        site.nova.broken.add(server.id)
    plan = site.plan(server)
    [port] = site.nova.ports_of(site.create(plan))
    assert reason in plan.warnings[0] and not (port[PAIRS] or site.created_ports)
    assert site.said[-1].endswith(f"--allowed-address=ip-address=10.0.0.200 {port['id']}")


# Descriptions.


@pytest.mark.parametrize("path", ["/ports", "/security-groups"])
@pytest.mark.parametrize("answer", [Answer(403), Answer(body={"ports": []})])
def test_a_server_is_described_without_neutron(site, caplog, path, answer):
    server_id = site.add(TWO)
    whole = site.describe(server_id)
    site.fail("GET", path, answer)
    assert site.describe(server_id) == without_port_security(whole) and "Neutron" in caplog.text


def test_a_group_is_not_taken_for_its_namesake(site):
    theirs = site.neutron.add_group("default", project_id=OTHER_PROJECT)["id"]
    server = site.lose(f"wan:{theirs} lan:default")
    assert [each.security.groups for each in server.ports] == [(theirs,), ("default",)]
    assert site.nova.ports_of(site.create(site.plan(server)))[0]["security_groups"] == [theirs]


def test_ports_with_one_mac_address_and_the_same_age_keep_their_groups_and_order(site, caplog):
    server_id = site.add("wan:web wan:default lan:db dmz:")
    ports = site.nova.ports_of(server_id)
    for port in ports:
        port["created_at"] = ports[0]["created_at"]
    ports[2]["mac_address"] = ports[0]["mac_address"]
    ports[2]["fixed_ips"] = [{"ip_address": "10.0.0.77"}]
    ports[3]["fixed_ips"] = []
    assert [each.security.groups for each in site.describe(server_id).ports] == [("web",), ("default",), ("db",)]
    assert ports[3]["id"] in caplog.text


def test_an_older_port_that_was_attached_later_stays_second(site):
    server_id = site.add(TWO)
    site.nova.ports_of(server_id)[1]["created_at"] = "2001-01-01T00:00:00Z"
    assert [each.network for each in site.describe(server_id).ports] == ["wan", "lan"]


# Failures.


@pytest.mark.parametrize(
    ("path", "answer", "has_effect"),
    [("/servers", Answer(403), False), ("/ports", refusal(409, "OverQuota"), False), ("/ports", Reset(), True)],
)
def test_a_failed_request_leaves_only_the_ports_of_others(site, path, answer, has_effect):
    plan = site.plan(site.lose(TWO))
    other = site.neutron.add_port("wan", name=plan.port_name(0))
    site.fail("POST", path, answer, has_effect=has_effect)
    assert site.start(plan) is None and [*site.neutron.ports] == [other["id"]]


def test_a_failed_build_leaves_the_server_but_no_port(site):
    plan = site.plan(site.lose(TWO))
    site.nova.failing_builds.add("shop")
    server_id = site.start(plan)
    assert not site.finish(plan, server_id) and not site.neutron.ports
    assert server_id in site.nova.servers and f"server delete {server_id}" in site.said[-1]


def test_a_server_is_found_by_its_mark_after_a_lost_response(site):
    plan = site.plan(site.lose(TWO))
    earlier = site.create(plan)
    site.fail("POST", "/servers", Reset(), has_effect=True)
    assert site.create(plan) != earlier and len(site.neutron.ports) == 4


CELL_DOWN = Answer(body={"servers": [{"id": "a" * 32, "status": "UNKNOWN"}]})


@pytest.mark.parametrize(("status", "listing"), [(504, None), (403, Answer(500)), (403, CELL_DOWN)])
def test_ports_are_kept_in_doubt_and_a_repeat_uses_those_that_fit(site, status, listing):
    server = site.lose(TWO)
    site.fail("POST", "/servers", Answer(status))
    site.fail("GET", "/servers/detail", listing)
    assert site.start(site.plan(server)) is None
    assert [each in site.said[-1] for each in site.neutron.ports] == [True, True]
    site.heal()
    server_id = site.create(site.plan(server, security_group_map={"db": "default"}))
    assert site.nova.wiring(server_id) == wiring("wan:web lan:default")
    assert (site.created_ports, len(site.neutron.ports)) == (3, 2)


def test_the_ports_of_a_server_that_is_building_are_not_taken(site):
    plan = site.plan(site.lose(TWO))
    building = site.start(plan)
    second = site.create(plan)
    assert site.finish(plan, building) and site.nova.wiring(building) == site.nova.wiring(second) == wiring(TWO)


def test_a_port_that_the_user_has_detached_stays(site):
    plan = site.plan(site.lose(TWO))
    server_id = site.create(plan)
    site.nova.ports_of(server_id)[1]["device_id"] = ""
    site.nova.servers[server_id]["status"] = "SHUTOFF"
    assert site.finish(plan, server_id) and len(site.neutron.ports) == 2


@pytest.mark.parametrize("last_write", range(1, 6))
def test_a_repeat_completes_a_command_that_ended_after_any_write(site, last_write):
    plan = site.plan(site.lose(TWO))
    writes = count(1)

    def cut_off(request):
        """For the cloud, a command whose requests have no effect any more is the same as a killed one."""
        if request.method != "GET" and next(writes) == last_write:
            site.nova.rule = lambda request: Answer(403)

    site.nova.rule = cut_off
    if server_id := site.start(plan):
        site.finish(plan, server_id)
    assert "403" in " ".join(site.said)
    site.heal()
    assert site.finish(plan, server_id or site.start(plan))
    assert [site.nova.wiring(each) for each in site.nova.servers] == [wiring(TWO)]
    assert [each["description"] for each in site.neutron.ports.values()] == ["", ""]


# Printed commands.


def run_in_shell(server):
    """Returns the arguments of each call of `openstack`, which prints its last argument."""
    recorder = 'openstack() { echo "${@@Q}" >&2; echo "${@: -1}"; }\n'
    command = plan_server(set_of(server), ServerOptions()).command(["v"])
    done = subprocess.run(["bash", "-c", recorder + command], capture_output=True, text=True, check=True)
    return [shlex.split(line) for line in done.stderr.splitlines()]


def test_the_printed_command_gives_each_port_only_its_own(site):
    server_id = site.add("wan:web lan: open", config_drive="True")
    site.nova.ports_of(server_id)[0][PAIRS] = [VIRTUAL_IP]
    name = named(site.neutron.groups, "web")["name"] = "a'\") $(echo b) `echo c`"
    *ports, server = run_in_shell(site.describe(server_id))
    assert [each[2:-5] for each in ports] == [
        ["--network=wan", f"--security-group={name}"],
        ["--network=lan", "--no-security-group", "--enable-port-security"],
        ["--network=open", "--no-security-group"],
    ]
    assert server[5:7] == ["--use-config-drive", f"--property=cinderbank:restored-from={server_id}/one"]
    assert server[7:] == [*(f"--port={each[-1]}" for each in ports), "--", "shop"]


def test_the_printed_command_names_even_the_default_group_so_that_an_unfiltered_network_fails(site):
    [server] = run_in_shell(site.lose("wan:default"))
    assert server[5:7] == ["--network=wan", "--security-group=default"]


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_name_selects_the_group_of_another_project_only_if_it_is_shared(site, is_shared):
    server = site.lose(TWO)
    group = named(site.neutron.groups, "web")
    group.update(project_id=OTHER_PROJECT, shared=is_shared)
    is_refused = any("no security-group 'web'" in each for each in site.plan(server).problems)
    assert is_refused != is_shared
    assert site.plan(server, security_group_map={"web": group["id"]}).problems == ()


@pytest.mark.parametrize("offer", [{}, {"shared": True}, {"router:external": True}])
def test_a_name_selects_the_network_of_another_project_only_if_it_is_offered(site, offer):
    server = site.lose(TWO)
    network = named(site.neutron.networks, "lan")
    network.update({"project_id": OTHER_PROJECT, "shared": False, **offer})
    is_refused = any("no network 'lan'" in each for each in site.plan(server).problems)
    assert is_refused == (not offer)
    assert site.plan(server, network_map={"lan": network["id"]}).problems == ()


def test_a_shared_group_is_set_on_a_port_because_older_nova_does_not_find_it(site):
    site.neutron.add_group("baseline", project_id=OTHER_PROJECT, shared=True)
    assert site.nova.wiring(site.create(site.plan(site.lose("wan:baseline")))) == wiring("wan:baseline")


@pytest.mark.parametrize(
    ("policies", "is_lost", "cause"),
    [
        (["anti-affinity"], True, ""),
        ([], True, "this project lacks it"),
        (["affinity"], True, "this project lacks it"),
        (["anti-affinity", "anti-affinity"], True, "this project has several"),
        (["anti-affinity"], False, "the original server still exists"),
    ],
)
def test_a_server_joins_its_server_group_or_the_plan_says_why_not(site, policies, is_lost, cause):
    original_id = site.add("")
    site.nova.server_groups = [{"id": "old", "name": "apart", "policies": ["anti-affinity"], "members": [original_id]}]
    server = site.describe(original_id)
    if is_lost:
        site.nova.delete(original_id)
    groups = [{"id": f"g{n}", "name": "apart", "policies": [each], "members": []} for n, each in enumerate(policies)]
    site.nova.server_groups = groups
    plan = site.plan(server)
    server_id = site.create(plan)
    assert any(server_id in each["members"] for each in groups) == (not cause)
    assert [f"apart (anti-affinity), because {cause}" in each for each in plan.warnings] == ([True] if cause else [])


def test_a_disabled_port_stays_disabled(site):
    ports = [site.neutron.add_port("wan", admin_state_up=False), site.neutron.add_port("lan")]
    server = site.describe(site.nova.add("shop", image="", ports=ports)["id"])
    copy_id = site.create(site.plan(server))
    assert [it["admin_state_up"] for it in site.neutron.ports.values() if it["device_id"] == copy_id] == [False, True]
    assert ["--disable" in each for each in run_in_shell(server)] == [True, False, False]
