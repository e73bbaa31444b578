"""PostgreSQL in a StatefulSet fails over to a standby, and moves there and back, by the commands of the manual. On real
nodes."""

import os
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from tests.e2e.test_failback import (
    CREATE_STANDBY,
    MOVE,
    PLAN,
    REVERSE_STANDBY,
    START_TARGET,
    STOP_SOURCE,
    STOP_TARGET,
    kubeconfig_of,
    move_variables,
)
from tests.e2e.test_pvc_lifecycle import nodes  # noqa: F401  a fixture
from tests.e2e.test_rebuild import TABLE, bank_id, serving, write
from tests.e2e.test_standby import LIMIT_SECONDS, holds
from tests.environment.up import up
from tests.fixtures import runbook
from tests.fixtures.cloud import until
from tests.fixtures.docs import bank_variables, blocks, cli_program, shell
from tests.fixtures.namespace import condition
from tests.fixtures.person import Person
from tests.fixtures.shop import Shop

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.alone,
    pytest.mark.disaster,
    pytest.mark.nightly,
    pytest.mark.usefixtures("nodes"),
]
CREATE, _FAIL_OVER, _AS_IS = blocks("docs/standby.md")


@pytest.fixture
def shops(stage, tmp_path):
    """The shop runs at A, and has had one run. B has a standby of it."""
    a, b, name = stage.site("a"), stage.site("b"), f"standby-{os.urandom(3).hex()}"
    with serving(a, name, attaches=True) as running_a, serving(b, name, attaches=True):
        first, second = (Shop(site, site.namespace(name)) for site in (a, b))
        at_a, at_b = Person(a, first.home, tmp_path / "a"), Person(b, second.home, tmp_path / "b")
        program, kubeconfig = cli_program(tmp_path), tmp_path / "kubeconfig"
        kubeconfig.write_text(kubeconfig_of(a=at_a, b=at_b))
        common = bank_variables(b, name)
        common |= {"KUBECONFIG": str(kubeconfig), "SITE": "site-a", "SITE_B": "site-b", "NAMESPACE": name}

        def follow(block, code=0, to="a"):
            variables = common | move_variables(to)
            said = shell(f"exec 2>&1\n{block}", at_b.folder, first.home.kubectl, program, code=code, **variables)
            print(block, said)
            return " ".join(said.split())

        for bank in second.home.items("bank", "--all-namespaces"):  # the runbook restores from every one
            b.namespace(bank["metadata"]["namespace"]).delete("bank", bank["metadata"]["name"])
        first.helm("install")
        first.wait_until_up()
        first.databases[0].sql(TABLE)
        first.start_run("first")
        first.wait_until_protected()
        follow(runbook.OPEN_BANK)
        follow(CREATE)
        yield SimpleNamespace(first=first, second=second, follow=follow, operator_a=running_a.operator)


def standby_volumes(shop):
    [standby] = shop.home.items("vsb")
    return {each["source"].partition("/")[2]: each["volumeID"] for each in standby["status"]["volumes"]}


def wait_until_detached(shop):
    volume_ids = shop.volumes().values()
    until(
        lambda: all(shop.site.cloud.volume(each).status == "available" for each in volume_ids),
        LIMIT_SECONDS,
        "the detachment of the old volumes",
    )


def assert_mostly_reused(status):
    assert status["progress"]["bytesReused"] > status["progress"]["bytesTotal"] / 2, status


def assert_standby_is_cloned(shop):
    """The new standby has started from the volumes of the shop's PVCs, and its first update has kept most of them."""
    [standby] = shop.home.items("vsb")
    entries = standby["status"]["volumes"]
    assert {each["source"].partition("/")[2]: each.get("deltaFrom") for each in entries} == shop.volumes(), entries
    for each in entries:
        assert_mostly_reused(shop.home.get("vrs", each["content"]["restore"])["status"])


def delete_standby_with_volumes(shop, name):
    """Deleting only the namespace would retain the volumes."""
    shop.home.patch("vsb", name, {"spec": {"deletionPolicy": "Delete"}})
    shop.home.run("delete", "vsb", name)


def wait_for_standby(shops):
    """Waits until the standby at B has A's last run."""
    oldest = f"{min(map(shops.first.snapshot_time, shops.first.pvcs)):%FT%TZ}"
    shops.second.home.wait(
        "vsb",
        "site-a",
        lambda it: it["status"]["oldestSnapshotTime"] == oldest and holds(it, "Synced"),
        seconds=LIMIT_SECONDS,
    )


@contextmanager
def site_a_killed(stage):
    """Kills A's OpenStack services, its control plane and its node, and starts them again at the end.

    nova-compute stays, because it holds the loop devices of the node's disks. The kernel would give their numbers to
    volumes of B, and A's node would mount those after its restart.
    """
    for name in stage.test_env.supervisor.recorded():
        if name.startswith(("site-a.", "cluster-a.")) and name != "site-a.nova-compute":
            stage.test_env.supervisor.kill(name)
    try:
        yield
    finally:
        up()
        up(only=("devices",))


def test_a_planned_move_and_its_way_back_lose_no_row(shops):
    first, second, at_b = shops.first, shops.second, standby_volumes(shops.second)
    second.site.furnish(second.home, prefix=second.home.name, maintenance={"suspend": True})
    assert bank_id(second.home) == bank_id(first.home)
    shops.follow(PLAN, to="b")
    write(first, 1)
    shops.follow(STOP_SOURCE, to="b")
    shops.follow(MOVE, to="b")
    second.helm("install")
    second.wait_until_up()
    assert second.volumes() == at_b and second.databases[0].rows() == [1]
    second.start_run("first")
    second.wait_until_protected()
    shops.follow(REVERSE_STANDBY, to="b")
    assert_standby_is_cloned(first)
    assert not second.home.items("vsb")

    at_a = standby_volumes(first)
    write(second, 2)
    first.expect_run()
    for block in (STOP_TARGET, CREATE_STANDBY, PLAN, STOP_SOURCE, MOVE, START_TARGET):
        shops.follow(block)
    first.wait_until_up()
    assert first.volumes() == at_a and first.databases[0].rows() == [1, 2]
    assert first.in_web("cat /data/numbers").split() == ["1", "2"]
    first.wait_until_protected()
    shops.follow(REVERSE_STANDBY)
    assert_standby_is_cloned(second)
    delete_standby_with_volumes(second, "site-a")


def test_after_the_loss_of_a_the_pods_at_b_have_every_committed_row(stage, shops):
    first, second, [database] = shops.first, shops.second, shops.first.databases
    ready = standby_volumes(second)
    for run in ("second", "third"):
        with database.load():
            first.start_run(run)
            taken_at = first.snapshot_time("data-db-0")
        first.wait_until_protected()
        wait_for_standby(shops)
    committed = max(rows for rows, at in database.confirmed_at.items() if at <= taken_at)

    shops.operator_a.kill()
    with site_a_killed(stage):
        shops.follow(runbook.RESTORE_PVCS)
        second.helm("install")
        second.wait_until_up()
        assert second.volumes() == ready and second.databases[0].rows()[:committed] == [*range(1, committed + 1)]
        assert condition(second.home.get("vsb", "site-a"), "Ready")["reason"] == "UsedUp"
