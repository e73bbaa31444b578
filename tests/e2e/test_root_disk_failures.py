"""Backups of root disks meet failures of a real Nova and Glance, and kills. Each ends, and leaves nothing behind."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest

from tests.e2e.test_devices import ended
from tests.e2e.test_rebuild import serving
from tests.e2e.test_root_disk import assert_exports, policy_run, unique_name
from tests.environment import node
from tests.environment.openstack.root_disks import Snapshot
from tests.environment.openstack.site import ADMIN_PASSWORD
from tests.environment.up import up
from tests.fixtures import devices
from tests.fixtures.cloud import Content, until
from tests.fixtures.gate import Hold
from tests.fixtures.guest import COPYING, LIMIT_SECONDS, booted, nothing_left
from tests.fixtures.namespace import TERMINAL, phase_of
from tests.fixtures.site import OPERATOR_NAMESPACE, backup

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly]

CONTENT = Content(size_gib=1, used_mib=12)
FAILURES = {
    "shelved": ("ServerNotReady", "openstack server unshelve"),
    "rescued": ("ServerNotReady", "openstack server unrescue"),
    "deleted": ("ServerNotFound", "deleted"),
    "failing": ("RootImageFailed", "Nova has deleted the image"),
    "abandoning": ("RootImageFailed", "abandoned"),
}
"""The reason and a part of the message, by the kind of server."""


@pytest.fixture(scope="module")
def site(stage):
    up(only=("nova",))
    return stage.site("a")


@pytest.fixture
def server(site):
    with booted(site, unique_name()) as found:
        CONTENT.write(found.root_disk.file)
        yield found


def assert_failed(status, reason, text):
    print(status["outcome"])
    assert (status["phase"], status["outcome"]["reason"]) == ("Failed", reason)
    assert text in status["outcome"]["message"]


def check_failures(site, name, back_up):
    """Create a server for each of FAILURES and a stopped one, with the prefix `name`. `back_up` returns their backups."""
    with ExitStack() as at_end:
        servers = {kind: at_end.enter_context(booted(site, f"{name}-{kind}")) for kind in (*FAILURES, "stopped")}
        kinds = {each.id: kind for kind, each in servers.items()}
        for kind, action, status in (
            ("shelved", "shelve", "SHELVED_OFFLOADED"),
            ("rescued", "rescue", "RESCUE"),
            ("stopped", "os-stop", "SHUTOFF"),
        ):
            servers[kind].act(action)
            servers[kind].wait_for(status)
        servers["deleted"].root_disk.snapshot = Snapshot.HOLD
        servers["failing"].root_disk.snapshot = Snapshot.FAIL
        servers["abandoning"].root_disk.snapshot = Snapshot.ABANDON

        with nothing_left(site), ThreadPoolExecutor(1) as pool:
            backups = pool.submit(back_up)
            until(lambda: backups.done() or servers["deleted"].task_state == COPYING, LIMIT_SECONDS, "the copy")
            servers["deleted"].delete()
            statuses = {kinds[each["spec"]["source"]["rootDiskOf"]]: each["status"] for each in backups.result()}

        assert statuses["stopped"]["phase"] == "Completed"
        for kind, expected in FAILURES.items():
            assert_failed(statuses[kind], *expected)
        assert [servers[kind].images_requested() for kind in ("stopped", "failing", "abandoning")] == [1, 2, 2]


def test_a_server_that_fails_costs_a_policy_only_its_own_backup(site):
    name = unique_name()
    with serving(site, name):
        check_failures(site, name, lambda: policy_run(site.namespace(name), "now", len(FAILURES) + 1))


@contextmanager
def full_glance_quota(site, quota):
    """The quota `bytes` lets the upload fail, and the quota `images` the request for the image."""
    in_test_env = site.stage.test_env.site(site.letter)
    options = {"DEFAULT": {"user_storage_quota": "1MB"}}
    if quota == "images":
        endpoints = in_test_env.admin.identity("GET", "/endpoints")["endpoints"]
        login = {
            "auth_type": "password",
            "auth_url": in_test_env.auth_url,
            "username": "admin",
            "password": ADMIN_PASSWORD,
            "user_domain_name": "Default",
            "system_scope": "all",
            "endpoint_id": next(each["id"] for each in endpoints if each["url"] == in_test_env.image_url),
        }
        # A limit that is not registered in Keystone is 0.
        options = {"DEFAULT": {"use_keystone_limits": "true"}, "oslo_limit": login}
    try:
        in_test_env.set_options("glance", options)
        yield
    finally:
        in_test_env.reset_options("glance")


@pytest.mark.parametrize("quota", ["bytes", "images"])
def test_a_full_glance_quota_is_named(site, server, quota):
    with serving(site, server.name), full_glance_quota(site, quota), nothing_left(site):
        status = ended(site.namespace(server.name), backup("root", source={"rootDiskOf": server.id}), "Failed")
    assert_failed(status, "RootImageFailed", "Glance quota")
    assert server.images_requested() == {"bytes": 2, "images": 0}[quota]


def test_the_operator_is_killed_after_each_step(stage, site, server, tmp_path):
    home, body, kills = site.namespace(server.name), backup("root", source={"rootDiskOf": server.id}), []
    step = re.compile(r" INFO .* name=root .*step=(\w+)")
    with serving(site, home.name) as running, nothing_left(site), running.operator.log.open() as log:
        home.apply(body)
        while phase_of(home.get("vbk", "root")) not in TERMINAL:
            deadline = time.monotonic() + 5
            while not (steps := set(step.findall(log.read())) - set(kills)) and time.monotonic() < deadline:
                time.sleep(0.005)
            if steps:  # only once for each, because the transfer ends with the operator
                running.operator.kill_and_wait_for_its_children()
                running.operator.start()
                kills += steps
        print("killed after", *kills)
        assert {"CreateRootImage", "CreateVolumeFromImage", "DeleteRootImage"} <= set(kills)
        assert_exports(stage, home.name, ended(home, body), server.root_disk.file, tmp_path)
    assert server.images_requested() == 1


def test_a_backup_that_is_deleted_during_the_copy_leaves_no_image(site, server):
    home, server.root_disk.snapshot = site.namespace(server.name), Snapshot.HOLD
    with serving(site, home.name), nothing_left(site):
        home.apply(backup("root", source={"rootDiskOf": server.id}))
        server.wait_for("ACTIVE", COPYING)
        home.delete("vbk", "root")
        home.wait_gone("vbk", "root", seconds=LIMIT_SECONDS)
        server.root_disk.snapshot = Snapshot.QCOW2
        server.wait_for("ACTIVE")


def test_the_device_transport_continues_after_its_job_is_killed(stage, site, server, gate, tmp_path):
    home, prefix = site.namespace(server.name), f"{server.name}-gated"
    body = backup("root", source={"rootDiskOf": server.id}, transport="Device", bankRef={"name": "gated"})
    server.root_disk.snapshot = Snapshot.RAW  # the image is exactly as large as the volume
    with devices.nodes(stage), serving(site, home.name, attaches=True), nothing_left(site):
        with gate.holding(Hold("PUT", "/chunks/", passing=4)) as hold:
            home.apply(site.bank("gated", prefix=prefix, endpoint=gate.url), body)
            hold.wait()
            selector = f"cinderbank.io/namespace={home.name},cinderbank.io/job=transfer"
            [pod] = site.namespace(OPERATOR_NAMESPACE).items("pods", "-l", selector)
            node.kill(pod["metadata"]["uid"])
        status = ended(home, body)
        assert (status["transport"], status["transferAttempt"], server.images_requested()) == ("Device", 2, 1)
        assert_exports(stage, prefix, status, server.root_disk.file, tmp_path)
