"""Scenarios with `rollback --delta` and `standby --delta`, at a site that has the shop's volumes from a failover."""

from functools import partial, wraps

import pytest

from cinderbank.api.view import VolumeRestore
from cinderbank.errors import Conflict, Forbidden, OverQuota
from cinderbank.facts import DELTA_NOT_USED, JobFailed
from cinderbank.kube.paths import namespace_path
from cinderbank.runs.intents import PARENT_TAG, STANDBY_TAG
from tests.simulation.scenarios.test_standby import AS_IS, CREATE, _at_every_effect, _back_up, _contents, _data, _synced
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.forks import in_fork
from tests.simulation.support.messages import mentions
from tests.simulation.support.recovery_site import STANDBY, RecoverySite
from tests.simulation.support.shop import SimulatedShop

pytestmark = pytest.mark.timeout(1800)

prepare = SimulatedShop
ROLLBACK = "rollback", "-l", "app=db", "--yes"


def _at_sites(sites, scenario):
    def start(shop, transport, release):
        site = RecoverySite(shop.team, transport)
        site.cloud.flattens_clones = release != "Zed"
        site.runs("restore", "--all-pvcs", "--yes", "--wait", "--timeout=20m")
        old = site.mount_volumes()
        for each in old:
            each.content, each.bootable, each.image_metadata = "old", True, {"os_distro": "old"}
        _back_up(shop)
        scenario(shop, site, old)
        assert [each.content for each in old] == ["old", "old"] and not site.violations

    @wraps(scenario)
    def play(shop):
        for transport, release in sites:
            in_fork(partial(start, shop, transport, release))

    return play


_DIRECT = [("Ceph", "Zed"), ("Device", "2024.1")]
_THROUGH_SNAPSHOT = [("Ceph", "2024.1")]
_with_direct_clones = partial(_at_sites, _DIRECT)
_with_snapshots = partial(_at_sites, _THROUGH_SNAPSHOT)
_with_each_transport = partial(_at_sites, _DIRECT + _THROUGH_SNAPSHOT)


def _mounted(site):
    site.run(MINUTE)
    return [site.team.volume_of(disk) for disk in site.team.of("db")]


def _assert_clones(site, old, text):
    volumes = _mounted(site)
    assert [each.content for each in volumes] == _data(text)
    assert [(it.copy_of, it.bootable, it.image_metadata) for it in volumes] == [(it.id, False, {}) for it in old]
    assert all(it.metadata[PARENT_TAG] == it.copy_of for it in volumes if it.snapshot_id)
    return volumes


@pytest.mark.sweep
@_with_each_transport
def test_a_rollback_clones_the_current_volumes_and_can_be_undone(shop, site, old):
    assert "--delta-from" in site.runs(*ROLLBACK, "--delta-from=wal", code=64).text
    assert "is empty" in site.runs(*ROLLBACK, "--delta-from=", code=64).text
    said = site.runs("rollback", "-l", "app=db", "--delta", "--dry-run").text
    assert all(each.id in said for each in old) and mentions(said, "delta", "upper limit")
    site.runs(*ROLLBACK, "--delta")
    first = _assert_clones(site, old, "third")
    _back_up(shop, "fourth")
    site.runs(*ROLLBACK, "--delta")
    _assert_clones(site, old if first[0].snapshot_id else first, "fourth")
    site.runs(*ROLLBACK, "--undo")
    assert _mounted(site) == first and len(site.cloud.volumes) == 6


@pytest.mark.sweep
@_with_each_transport
def test_a_standby_starts_from_clones_and_a_rollback_takes_them(shop, site, old):
    site.faults.fail_next("clone_volume", Conflict("it is detaching"))
    site.runs(*CREATE, "--delta")
    assert [each.delta_from for each in site.standby.status.volumes] == [each.id for each in old]
    _back_up(shop, "fourth")
    _synced(site, "fourth")
    assert not site.transfers.results[-1].compared_all
    standbys = site.volumes()
    site.runs(*ROLLBACK, "--delta")
    assert _assert_clones(site, old, "fourth") == standbys and len(site.cloud.volumes) == 4


@pytest.mark.sweep
@_with_direct_clones
def test_a_standby_starts_empty_if_a_clone_cannot_be_used(shop, site, old):
    def unreadable(request):
        is_ceph = hasattr(request.target, "clusters")
        failure = JobFailed(DELTA_NOT_USED if is_ceph else "DeviceFailed", "unreadable", retryable=not is_ceph)
        return failure if request.target.clone_of == old[0].id else None

    def check(why, cause):
        cause()
        said = site.runs(*CREATE, "--delta").text
        assert why in said.partition("all data")[2], said
        assert [each.delta_from for each in site.standby.status.volumes] == [None, old[1].id]
        assert _contents(site) == _data("third") and len(site.cloud.volumes) == 4

    for why, cause in {
        "99 GiB": lambda: setattr(old[0], "size_gib", 99),
        "reserved": lambda: setattr(old[0], "status", "reserved"),
        "refused": lambda: site.faults.fail_next("clone_volume", Forbidden("refused")),
        "status error": lambda: site.cloud.turn_out("volume", "error"),
        "snapshot": lambda: site.cloud.turn_out("snapshot", "error"),
        "unreadable": lambda: setattr(site.transfers, "failure_of", unreadable),
    }.items():
        in_fork(partial(check, why, cause))


@pytest.mark.sweep
@_with_direct_clones
def test_a_fallback_after_the_plan_is_printed(shop, site, old):
    site.cloud.turn_out("volume", "error")
    assert mentions(site.runs(*ROLLBACK, "--delta").text, "all data", "clone")
    assert [each.content for each in _mounted(site)] == _data("third")


@pytest.mark.sweep
@_with_direct_clones
def test_a_standby_waits_for_a_slow_clone_and_does_not_repeat_a_useless_one(shop, site, old):
    site.cloud.clone_seconds = 15 * MINUTE
    site.cloud.turn_out("snapshot", "error", times=99)
    site.runs("standby", "--all-pvcs", "--delta")
    site.run(12 * MINUTE)
    assert not site.standby.holds("Stalled")
    site.cloud.clone_seconds = 1
    site.run(70 * MINUTE)
    assert site.reason() == "StandbyNeedsSnapshots" and site.faults.tried.count("clone_volume") == 2


@pytest.mark.nightly
@_with_each_transport
def test_killed_at_every_step_of_the_first_fill(shop, site, old):
    site.runs("standby", "--all-pvcs", "--delta")

    def play():
        site.until(lambda: site.standby.holds("Synced"))
        assert [each.copy_of for each in site.volumes()] == [each.id for each in old] and not site.cloud.snapshots
        assert sorted(each.content for each in site.cloud.volumes.values()) == sorted(["old", "old", *_data("third")])
        return not site.faults.crashes

    _at_every_effect(site, play)


def _is_flattening(site):
    return any(map(site.cloud.is_being_flattened, site.cloud.volumes.values()))


@pytest.mark.sweep
@_with_snapshots
def test_a_rollback_and_its_undo_do_not_wait_for_the_flattening(shop, site, old):
    site.cloud.flatten_seconds = 20 * MINUTE
    site.runs(*ROLLBACK, "--delta")
    _assert_clones(site, old, "third")
    site.runs(*ROLLBACK, "--undo")
    assert _mounted(site) == old and _is_flattening(site)
    site.lose_the_bank()
    site.restart()
    site.run(25 * MINUTE)
    assert not any(each["metadata"].get("finalizers") for each in site.all("VolumeRestore"))
    assert not site.cloud.snapshots and "clone_volume" not in site.faults.tried


@_with_snapshots
def test_a_rollback_needs_no_more_quota_than_its_volumes(shop, site, old):
    site.cloud.flatten_seconds = MINUTE
    site.cloud.quotas[""] = {"gigabytes": 2 * sum(each.size_gib for each in old)}
    site.runs(*ROLLBACK, "--delta")
    _assert_clones(site, old, "third")
    assert site.cloud.snapshots_made and not site.cloud.snapshots and not site.cloud.over_quota


@pytest.mark.sweep
@_with_snapshots
def test_a_standby_is_synced_once_it_is_flattened_and_compared_again(shop, site, old):
    site.cloud.flatten_seconds = 12 * MINUTE
    site.cloud.quotas[""] = {"snapshots": 2}
    site.runs("standby", "--all-pvcs", "--delta")
    site.run(11 * MINUTE)
    assert _is_flattening(site) and site.standby.holds("Ready") and not site.standby.holds("Synced")

    def without_news():
        _synced(site, "third")
        assert len(site.transfers.results) == 4 and not site.cloud.snapshots and not site.cloud.over_quota

    def with_a_failover():
        _back_up(shop, "fourth")
        standbys = site.volumes()
        site.runs(*ROLLBACK)
        assert _assert_clones(site, old, "fourth") == standbys and not site.violations

    in_fork(without_news)
    with_a_failover()


@_with_snapshots
def test_a_standby_reports_a_snapshot_that_cinder_fails_to_delete(shop, site, old):
    site.cloud.flatten_seconds = MINUTE
    site.runs("standby", "--all-pvcs", "--delta")
    site.until(lambda: _is_flattening(site))
    stuck = next(each for each in site.cloud.snapshots.values() if each.status == "deleting")
    stuck.next = [(site.cloud.after(1), "error_deleting")]
    site.until(lambda: site.standby.condition("CleanedUp").reason == "CleanUpFailing", step=5)
    assert f"--state error {stuck.id}" in site.standby.condition("CleanedUp").message
    stuck.status = "error"
    _synced(site, "third")
    assert site.standby.holds("CleanedUp") and not site.cloud.snapshots


@_with_snapshots
def test_a_standby_reports_a_snapshot_that_keeps_becoming_available(shop, site, old):
    site.runs("standby", "--all-pvcs", "--delta")
    site.until(lambda: len(site.cloud.volumes) == 4, step=0.1)
    site.cloud.flattens_clones = False  # cinder-volume is older than the API
    site.until(lambda: site.standby.condition("CleanedUp").reason == "CleanUpFailing", step=5)
    for _ in range(40):
        site.run(1)
        assert site.standby.condition("CleanedUp").reason == "CleanUpFailing" and site.standby.holds("Ready")
    assert any(each.id in site.standby.condition("Synced").message for each in old)
    site.cloud.flattens_clones = True
    _synced(site, "third")
    assert site.standby.holds("CleanedUp") and not site.cloud.snapshots


@pytest.mark.sweep
@_with_snapshots
def test_a_restore_as_is_is_cleaned_up_only_after_the_flattening(shop, site, old):
    def cleaned_up():
        restores = [each for each in site.all("VolumeRestore") if each["spec"].get("standby") == "AsIs"]
        return [VolumeRestore(each).holds("CleanedUp") for each in restores]

    site.cloud.flatten_seconds = 12 * MINUTE
    site.runs("standby", "--all-pvcs", "--delta")
    site.until(lambda: site.standby.holds("Ready") and _is_flattening(site))
    site.runs(*ROLLBACK, AS_IS)
    _assert_clones(site, old, "third")
    assert _is_flattening(site) and cleaned_up() == [False, False]
    site.restart()
    site.run(15 * MINUTE)
    assert not site.cloud.snapshots and cleaned_up() == [True, True]


@pytest.mark.sweep
@_with_snapshots
def test_a_deleted_standby_without_credentials_leaves_a_record_of_its_snapshots(shop, site, old):
    site.job_seconds = 10 * MINUTE
    site.runs("standby", "--all-pvcs", "--delta")
    site.run(MINUTE)
    uid = site.standby.metadata.uid
    assert site.cloud.snapshots
    site.kube.merge_patch(namespace_path("team"), {"metadata": {"finalizers": ["kubernetes"]}})
    for path in [each for each in site.kube.objects if "/namespaces/team" in each]:
        if site.kube.get(path):
            site.kube.remove(path)
    site.restart()
    site.run(20 * MINUTE)
    [record] = [raw for path, raw in site.kube.objects.items() if path.endswith(f"/configmaps/left-{uid}")]
    assert record["data"]["project"]
    assert {each.metadata[STANDBY_TAG] for each in site.cloud.snapshots.values()} == {record["data"]["standby"]}


@pytest.mark.sweep
@_with_snapshots
def test_a_standby_clones_directly_if_the_snapshot_cannot_be_used(shop, site, old):
    def outside_ceph(request):
        snapshot = site.cloud.snapshots.get(request.target.clone_of_snapshot)
        is_first = snapshot is not None and snapshot.volume_id == old[0].id
        return JobFailed("CephUnusable", "another backend", retryable=False) if is_first else None

    def check(why, cause):
        cause()
        site.runs(*CREATE, "--delta")
        assert _contents(site) == _data("third")
        assert why in site.standby.status.volumes[0].no_delta_snapshot
        assert [each.source_volume_id for each in site.volumes()] == [old[0].id, None]
        assert len(site.cloud.volumes) == 4 and not site.cloud.snapshots

    for why, cause in {
        "refused": lambda: site.faults.fail_next("create_snapshot", Forbidden("refused")),
        "quota": lambda: site.faults.fail_next("create_volume_from_snapshot", OverQuota("quota")),
        "the status error": lambda: site.cloud.turn_out("snapshot", "error"),
        "into status error": lambda: site.cloud.turn_out("volume", "error"),
        "another backend": lambda: setattr(site.transfers, "failure_of", outside_ceph),
    }.items():
        in_fork(partial(check, why, cause))


@pytest.mark.sweep
@_with_snapshots
def test_a_deleted_standby_leaves_no_snapshot_of_an_old_volume(shop, site, old):
    def check(policy, is_due):
        site.runs("standby", "--all-pvcs", "--delta", f"--set=deletionPolicy={policy}")
        site.until(is_due, step=0.1)
        site.kube.remove(STANDBY)
        site.until(lambda: site.kube.get(STANDBY) is None, step=5)
        assert not site.cloud.snapshots and (policy == "Retain" or len(site.cloud.volumes) == 2)

    site.cloud.flatten_seconds = MINUTE
    for policy in ("Retain", "Delete"):
        for is_due in (lambda: site.cloud.snapshots, lambda: site.transfers.running, lambda: _is_flattening(site)):
            in_fork(partial(check, policy, is_due))
