"""An application fails over and back twice by the commands of the manual, on real nodes.

Site A is lost during a run each time, so the bank's newest run has only one of the application's two PVCs.
"""

import re
import time

import pytest

from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.ui.lists import build_lists
from tests.e2e.test_failback import (
    CREATE_STANDBY,
    LIST_RETAINED,
    PLAN,
    REVERSE_STANDBY,
    START_TARGET,
    STOP_SOURCE,
    STOP_TARGET,
    forced_move,
    restore_statuses,
)
from tests.e2e.test_pvc_lifecycle import nodes  # noqa: F401  a fixture
from tests.e2e.test_rebuild import write
from tests.e2e.test_standby_application import (
    assert_mostly_reused,
    assert_standby_is_cloned,
    delete_standby_with_volumes,
    shops,  # noqa: F401  a fixture
    site_a_killed,
    standby_volumes,
    wait_for_standby,
    wait_until_detached,
)
from tests.fixtures import runbook
from tests.fixtures.cloud import until
from tests.fixtures.databases import allow_hooks
from tests.fixtures.gate import Hold
from tests.fixtures.shop import LIMIT_SECONDS, wait_for_backups

pytestmark = [
    pytest.mark.timeout(5400),
    pytest.mark.alone,
    pytest.mark.disaster,
    pytest.mark.nightly,
    pytest.mark.usefixtures("nodes"),
]
MAY_SYNC = "The sync may begin"
WORKLOADS = ("statefulset/db", "deployment/web")


def add_hooks(shop):
    """Makes the two PVCs a consistency group."""
    allow_hooks(shop.home)
    hook = {"name": "sync", "podSelector": {"matchLabels": {"app": "shop"}}, "before": "sync -f /data"}
    shop.home.patch("vbp", "shop", {"spec": {"template": {"spec": {"hooks": [hook]}}}})


def data_of(shop):
    """The rows of the database, and the digests of the random files in both PVCs."""
    digests = [shop.home.run("exec", each, "--", "sh", "-ec", "sha256sum /data/random-*") for each in WORKLOADS]
    return shop.databases[0].rows(), shop.in_web("cat /data/numbers").split(), digests


def change(shop, number):
    """Writes to both PVCs, and returns their new data."""
    write(shop, number)
    for each in WORKLOADS:
        shop.home.run(
            "exec", each, "--", "sh", "-ec", f"head -c 3M /dev/urandom > /data/random-{number}; sync -f /data"
        )
    return data_of(shop)


def back_up(shop, trigger):
    """Completes a run, and returns the snapshot time of each PVC."""
    shop.start_run(trigger)
    shop.wait_until_protected()
    return [*map(shop.snapshot_time, shop.pvcs)]


def digests_of_volumes(shop):
    until(lambda: not shop.home.items("volumeattachment"), LIMIT_SECONDS, "the end of all attachments")
    return {pvc: shop.site.volume_sha256(volume_id) for pvc, volume_id in shop.volumes().items()}


def kill_operator_during_a_run(shops, gate, trigger):  # noqa: F811
    """The backup of `files` is committed, and that of the database is not."""
    volumes = shops.first.volumes()

    def committed():
        return [len(gate.done("PUT", f".{volumes[pvc]}")) for pvc in ("files", "data-db-0")]

    files, database = committed()
    with gate.holding(Hold("PUT", f".{volumes['data-db-0']}$")) as commit:
        shops.first.start_run(trigger)
        commit.wait()
        # A commit record is stored twice.
        until(lambda: committed() == [files + 2, database], LIMIT_SECONDS, "half of the run")
        shops.operator_a.kill_and_wait_for_its_children()


def fail_back(shops, number, *, with_standby):  # noqa: F811
    """B writes once more. A's operator finishes the interrupted run of the old volumes while the guide is followed."""
    first, second = shops.first, shops.second
    expected, old_volumes = change(second, number), first.volumes()
    shops.operator_a.start()
    shops.follow(STOP_TARGET)
    wait_until_detached(first)
    if with_standby:
        shops.follow(CREATE_STANDBY)
        assert_standby_is_cloned(first)
        ready = standby_volumes(first)
    wait_for_backups(first.home)
    refusal = shops.follow(PLAN, code=1)  # the interrupted run has data that B never got
    shops.follow(STOP_SOURCE)
    shops.follow(forced_move(refusal, first.home.name, first.pvcs))
    assert {*first.volumes().values()} <= wait_for_backups(first.home)
    if with_standby:
        assert first.volumes() == ready
    else:
        for pvc, status in restore_statuses(first).items():
            assert status.get("deltaFrom") == old_volumes[pvc], status
            assert_mostly_reused(status)
    assert digests_of_volumes(first) == digests_of_volumes(second)
    shops.follow(START_TARGET)
    first.wait_until_up()
    assert data_of(first) == expected
    back_up(first, f"with hooks after row {number}")
    shops.follow(REVERSE_STANDBY)
    assert_standby_is_cloned(second)
    assert {*old_volumes.values()} <= {*shops.follow(LIST_RETAINED).split()}


def test_two_cycles_give_the_data_of_the_last_complete_run(stage, gate, shops):  # noqa: F811
    first, second = shops.first, shops.second
    first.home.patch("bank", "main", {"spec": {"s3": {"endpoint": gate.url}}})
    add_hooks(first)

    # The first failover takes the volumes of the standby, while A's cloud and cluster are down.
    expected, ready = change(first, 1), standby_volumes(second)
    first_times = back_up(first, "complete")
    wait_for_standby(shops)
    change(first, 2)
    kill_operator_during_a_run(shops, gate, "interrupted")
    with site_a_killed(stage):
        assert MAY_SYNC in shops.follow(runbook.RESTORE_PVCS)
        second.helm("install")
        second.wait_until_up()
        assert (data_of(second), second.volumes()) == (expected, ready)
        shops.follow(runbook.CREATE_WRITABLE_BANKS)
        second.wait_until_protected()
    fail_back(shops, 3, with_standby=True)

    # At the second failover, B still has the PVCs of the first, and a standby that was cloned from them.
    expected, clones = change(first, 4), standby_volumes(second)
    second_times = back_up(first, "complete again")
    wait_for_standby(shops)
    change(first, 5)
    kill_operator_during_a_run(shops, gate, "interrupted again")
    refusal = shops.follow(runbook.RESTORE_PVCS, code=1)
    assert MAY_SYNC not in refusal and second.volumes() == ready
    for each in (*first_times, *second_times):
        assert f"{each:%F %TZ}" in refusal
    [as_of] = {*re.findall(r"with (--as-of=\S+) to keep", refusal)}
    assert MAY_SYNC in shops.follow(f"{runbook.RESTORE_PVCS.rstrip()} {as_of}") and second.volumes() == ready
    [rollback] = {*re.findall(r"`(cinderbank rollback [^`]+)`", refusal)}
    shops.follow(f"{rollback} --delta --yes")
    assert MAY_SYNC in shops.follow(runbook.RESTORE_PVCS)
    shops.follow('cinderbank resume -n "$NAMESPACE"')
    # The run after the rollback starts now. It must end before the Pods attach the volumes, because the test
    # environment's NFS has no hypervisor that could then delete its snapshots.
    until(lambda: {*clones.values()} <= wait_for_backups(second.home), LIMIT_SECONDS, "the run after the rollback")
    shops.follow(START_TARGET, to="b")
    second.wait_until_up()
    assert (data_of(second), second.volumes()) == (expected, clones)
    second.expect_run()
    shops.follow(runbook.CREATE_WRITABLE_BANKS)
    second.wait_until_protected()
    fail_back(shops, 6, with_standby=False)
    delete_standby_with_volumes(second, "site-a")
    assert first.databases[0].rows() == [1, 3, 4, 6]

    # The web UI at A shows the two volumes in use above the eight that they have superseded.
    first.home.patch("bank", "main", {"spec": {"catalog": {"interval": "5s"}}})
    backups = len(first.home.items("vbk") + second.home.items("vbk"))
    until(
        lambda: sum("snapshotTime" in it.get("status", {}) for it in first.home.items("recoverypoints")) == backups,
        LIMIT_SECONDS,
        "a RecoveryPoint for each backup",
    )
    rows = build_lists(map(to_cached_object, first.home.items("bank,vbp,vbk,vrs,recoverypoints")), time.time()).rows[
        "volumes"
    ]
    assert {row["volumeID"] for row in rows[:2]} == {*first.volumes().values()}
    assert [row["superseded"] for row in rows] == [False] * 2 + [True] * 8
