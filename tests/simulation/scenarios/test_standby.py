"""Scenarios with a warm standby of the shop's two PVCs. tests/e2e/test_standby.py has real bytes."""

import json
import random
from functools import partial, wraps
from itertools import count

import pytest

from cinderbank.api.view import VolumeRestore
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.errors import OutcomeUnknown, Unavailable
from cinderbank.facts import JobFailed
from cinderbank.kube.paths import object_path
from cinderbank.ui.lists import build_lists
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.forks import in_fork
from tests.simulation.support.messages import mentions
from tests.simulation.support.one_team.other_site import run_policy
from tests.simulation.support.one_team.second_cluster import restore_objects
from tests.simulation.support.recovery_site import STANDBY, RecoverySite
from tests.simulation.support.shop import SimulatedShop

pytestmark = pytest.mark.timeout(1800)

prepare = SimulatedShop
CREATE = "standby", "--all-pvcs", "--wait", "--timeout=20m"
AS_IS = "--standby=as-is"


def _data(text):
    return [f"data-db-0 {text}", f"wal {text}"]


def _contents(site):
    return [each.content for each in site.volumes()]


def _back_up(shop, text="third"):
    shop.write(text)
    run_policy(shop.site)


def _ready(shop, transport="Device"):
    site = RecoverySite(shop.team, transport)
    site.runs(*CREATE)
    assert _contents(site) == _data("second") and not site.cloud.snapshots
    site.transfers.results.clear()
    return site


def _with_each_transport(scenario):
    @wraps(scenario)
    def play(shop):
        for transport in ("Ceph", "Device"):
            print(transport)
            in_fork(lambda transport=transport: scenario(shop, _ready(shop, transport)))

    return play


def _synced(site, text):
    site.until(lambda: _contents(site) == _data(text) and site.standby.holds("Synced"))


def _change(site, **spec):
    site.kube.merge_patch(STANDBY, {"spec": spec})
    site.run(2 * MINUTE)


def _fail_one(site):
    wal = site.volumes()[1].id
    failure = JobFailed("BankUnavailable", "no answer", retryable=True)
    site.transfers.failure_of = lambda request: failure if request.target.volume_id == wal else None


@pytest.mark.sweep
@_with_each_transport
def test_a_failover_applies_what_is_missing_forwards_and_backwards(shop, site):
    ids, first = [*site.cloud.volumes], max(each.at for each in shop.team.complete_sets("db")[-1])

    def check(text, *options):
        assert site.fail_over(*options) == _data(text) and [*site.cloud.volumes] == ids
        assert [each.compared_all for each in site.transfers.results] == [False, False]

    _change(site, interval="24h")
    _back_up(shop)
    in_fork(partial(check, "third"))
    check("first", f"--as-of={first:%F}T23:00:00Z")


def test_a_practice_restore_and_one_of_another_type_leave_it_alone(shop):
    site = _ready(shop)
    site.cloud.volume_types = (*site.cloud.volume_types, "other")
    said = site.runs("restore", "--pvc=wal", "--volume-type=other", "--dry-run").text
    assert mentions(" ".join(said.split()), "type", "needs other")
    site.runs("restore", shop.disks[1].volume.id, "--set=drill=true", "--dry-run")
    assert site.fail_over("--standby=never") == _data("second")
    assert site.standby.holds("Synced") and len(site.cloud.volumes) == 4


@pytest.mark.sweep
@_with_each_transport
def test_a_foreign_write_is_repaired_and_it_is_not_ready_until_then(shop, site):
    volume = site.volumes()[0]
    volume.status, volume.content = "in-use", "written by a stranger"
    site.run(2 * MINUTE)
    assert site.reason() == "StandbyInUse" and not site.transfers.results
    volume.status = "available"
    site.until(lambda: site.reason() == "StandbyModified")
    site.until(lambda: site.standby.holds("Ready"))
    assert _contents(site) == _data("second")
    site.tamper(volume)
    in_fork(lambda: site.runs("restore", "--all-pvcs", AS_IS, "--yes", "--wait", code=1) and None)
    assert site.fail_over() == _data("second") and volume.id in site.cloud.volumes


def test_a_write_that_bypasses_cinder_is_found_by_the_stamp(shop):
    site = _ready(shop, "Ceph")
    site.volumes()[0].content = "written with rbd"
    assert site.fail_over() == _data("second")


@pytest.mark.sweep
def test_an_attachment_while_the_operator_is_down_is_not_taken_for_ours(shop):
    site = _ready(shop)
    _back_up(shop)
    site.until(lambda: _contents(site) == _data("third"))
    site.clock.advance(5)
    site.cloud.settle()
    site.tamper(site.volumes()[0])
    site.restart()
    assert site.fail_over() == _data("third")


def test_an_attachment_during_a_ceph_job_voids_its_stamp(shop):
    site = _ready(shop, "Ceph")
    _back_up(shop)
    site.until(lambda: len(site.transfers.running) == 2)
    site.tamper(site.volumes()[0])
    _synced(site, "third")
    assert [each.compared_all for each in site.transfers.results] == [False, False, True]


@pytest.mark.nightly
def test_a_refused_rbd_image_shows_its_remedy_and_does_not_stop_a_failover(shop):
    site = _ready(shop, "Ceph")
    wal, refusal = site.volumes()[1].id, JobFailed("CephUnusable", "rename the copy", retryable=False)

    def fail_over():
        site.runs("restore", "--all-pvcs", "--yes", "--wait", "--timeout=20m")
        assert [each.content for each in site.mount_volumes()] == _data("third") and len(site.cloud.volumes) == 3
        assert [each.volume_id for each in site.cloud.snapshots.values()] == [wal]  # its recovery point

    site.transfers.failure_of = lambda request: refusal if getattr(request.target, "volume_id", "") == wal else None
    _back_up(shop)
    site.until(lambda: refusal.message in site.standby.condition("Synced").message)
    in_fork(fail_over)
    site.transfers.failure_of = lambda request: None
    _synced(site, "third")


def test_a_volume_in_use_is_not_taken(shop):
    site = _ready(shop)
    volume = site.volumes()[0]
    volume.status, volume.content = "in-use", "written by a stranger"
    assert site.fail_over() == _data("second")
    assert volume.content == "written by a stranger" and len(site.cloud.volumes) == 3


@pytest.mark.sweep
@_with_each_transport
def test_without_the_bank_a_half_updated_run_gives_the_run_before(shop, site):
    _half_updated(shop, site)
    site.lose_the_bank()
    site.run(20 * MINUTE)
    assert mentions(site.standby.condition("Ready").message, "--standby as-is", "2 volumes")
    assert site.fail_over(AS_IS) == _data("second")


@pytest.mark.sweep
@_with_each_transport
def test_a_handover_that_loses_the_bank_can_be_canceled_and_taken_as_it_is(shop, site):
    _change(site, interval="24h")
    _fail_one(site)
    _back_up(shop)
    names = [each for each in site.runs("restore", "--all-pvcs", "--yes").out.split() if each.startswith("restore/")]
    site.until(lambda: _contents(site) == ["data-db-0 third", "half written"])
    site.lose_the_bank()
    site.run(MINUTE)
    for name in reversed(names):
        site.runs("cancel", name)
        site.run(2 * MINUTE)
    assert len(names) == 2 and site.fail_over(AS_IS) == _data("second")


def test_a_volume_that_was_taken_as_it_is_keeps_its_run_and_outlives_a_cancel(shop):
    site = _ready(shop)
    wal = site.volumes()[1]
    site.runs("restore", "--pvc=wal", "--reserve", AS_IS, "--yes", "--wait")
    site.run(5)
    site.runs("cancel", f"restore/{site.standby.status.volumes[1].handover.restore}")
    _back_up(shop)
    site.run(5 * MINUTE)
    assert [each.content for each in site.cloud.volumes.values()] == _data("second") and wal.status == "available"


def test_an_incomplete_run_and_a_single_backup_are_skipped(shop):
    site = _ready(shop)
    shop.fail_jobs(lambda request: getattr(request, "source", None) and request.source.id == shop.disks[1].volume.id)
    _back_up(shop)
    shop.runs("backup --pvc data-db-0 --wait --set hooks=[]")
    site.run(3 * MINUTE)
    assert _contents(site) == _data("second") and site.standby.holds("Ready")
    shop.fail_jobs(lambda request: False)
    _back_up(shop, "fourth")
    _synced(site, "fourth")


@pytest.mark.sweep
@_with_each_transport
def test_it_follows_an_extension_a_rollback_and_an_expired_base(shop, site):
    ids, volume = [*site.cloud.volumes], shop.disks[0].volume
    volume.size_gib += 1
    _back_up(shop)
    _synced(site, "third")
    assert site.volumes()[0].size_gib == volume.size_gib and not any(it.compared_all for it in site.transfers.results)
    shop.site.run(1)
    shop.runs("rollback --selector app=db --yes")
    _back_up(shop, "fourth")
    for each in site.standby.status.volumes:
        shop.team.bank().delete("site-a", each.content.backup_id)
    _synced(site, "fourth")
    assert site.fail_over() == _data("fourth") and [*site.cloud.volumes] == ids


@pytest.mark.sweep
def test_an_emptied_bank_costs_no_volume_and_no_data(shop):
    site = _ready(shop)
    _change(site, deletionPolicy="Delete")
    for run in shop.team.complete_sets("db"):
        for each in run:
            shop.team.bank().delete("site-a", each.id)
        site.run(20 * MINUTE)
        assert _contents(site) == _data("second")
    assert site.reason() == "BackupNotFound" and site.fail_over(AS_IS) == _data("second")


def test_with_glance_alone_nothing_is_created(shop):
    site = RecoverySite(shop.team, "Glance")
    assert "devices.enabled=true" in site.runs(*CREATE, code=1).text
    assert site.reason() == "StandbyNeedsTransport" and "create_volume" not in site.faults.tried
    assert site.fail_over() == _data("second")


def test_without_snapshots_nothing_stays(shop):
    site = RecoverySite(shop.team, "Device")
    site.cloud.becomes = lambda kind, usual: "error" if kind == "snapshot" else usual
    site.runs(*CREATE, code=1)
    site.run(10 * MINUTE)
    assert site.reason() == "StandbyNeedsSnapshots" and "start_job" not in site.faults.tried
    assert not site.cloud.volumes and not site.cloud.snapshots


def test_a_small_quota_is_reported_before_anything_is_created(shop):
    site = RecoverySite(shop.team, "Device")
    site.cloud.quotas[""] = {"volumes": 9, "snapshots": 1, "gigabytes": 99}
    assert mentions(site.runs(*CREATE, code=1).text, "snapshots", "1 free", "2 needed")
    assert "create_volume" not in site.faults.tried
    site.cloud.quotas[""]["snapshots"] = 2
    site.until(lambda: site.standby.holds("Synced"))


@pytest.mark.sweep
def test_a_copy_of_the_cluster_adopts_only_after_the_original_has_died(shop):
    site = _ready(shop, "Ceph")
    ids, copy = [*site.cloud.volumes], RecoverySite(shop.team, "Ceph", random.Random(3))
    copy.cloud = copy.team.cloud = copy.plane.cloud = site.cloud
    site.run(1)
    restore_objects(site.kube.objects, copy, random.Random(4))
    for _ in range(15):
        copy.run(MINUTE)
        site.run(MINUTE)
    assert copy.reason() == "StandbyOwnedElsewhere" and site.standby.holds("Synced") and not copy.transfers.results
    site.volumes()[0].content = "changed without a trace"
    copy.until(lambda: copy.standby.holds("Synced"), 15 * MINUTE, step=30)
    assert _contents(copy) == _data("second") and [*site.cloud.volumes] == ids
    site.run(2 * MINUTE)
    assert site.reason() == "StandbyOwnedElsewhere" and not site.transfers.results


@pytest.mark.sweep
def test_deletion_follows_the_policy_and_spares_a_copy_of_the_metadata(shop):
    site = _ready(shop)
    ids, original = [*site.cloud.volumes], site.volumes()[0]
    clone = site.cloud.add_volume(site.cloud.new_id("volume"), name=original.name, size_gib=original.size_gib)
    clone.metadata, clone.content = dict(original.metadata), "a user's data"
    site.runs("delete", "standby/site-a", "--yes")
    site.runs(*CREATE, "--set=deletionPolicy=Delete")
    assert [each.id for each in site.volumes()] == ids
    site.runs("standby", "--exclude=wal", "--yes", "--wait")
    assert [*site.cloud.volumes] == [original.id, clone.id]
    _back_up(shop)
    site.until(lambda: site.transfers.running)
    site.runs("delete", "standby/site-a", "--yes")
    assert [each.content for each in site.cloud.volumes.values()] == ["a user's data"] and not site.cloud.snapshots


def test_a_deleted_volume_and_deleted_updates_are_replaced(shop):
    site = _ready(shop)
    del site.cloud.volumes[site.volumes()[0].id]
    for raw in site.all("VolumeRestore"):
        site.kube.remove(object_path("VolumeRestore", "team", raw["metadata"]["name"]))
    site.run(3 * MINUTE)
    assert site.standby.holds("Synced") and len(site.transfers.results) == 1
    assert site.fail_over(AS_IS) == _data("second")


def test_the_lag_and_a_wrong_name_are_shown(shop):
    site = _ready(shop)
    assert "standby/site-a" in site.runs("standby", "--all-pvcs").out  # a second time, without a question
    assert "LAG" in site.runs("get", "standbys").out and "team/wal" in site.runs("describe", "standby/site-a").out
    now, taken = site.clock.now(), min(each.at for each in shop.team.complete_sets("db")[0])
    lag = site.operator._collect_gauges()["standby_lag_seconds"]["team", "site-a"]
    [row] = build_lists([to_cached_object(json.loads(json.dumps(site.standby.raw)))], now.timestamp()).rows["standbys"]
    assert abs(lag - (now - taken).total_seconds()) < 2 and abs(row["oldestSnapshotAt"] - taken.timestamp()) < 2
    site.runs("standby", "--max-lag=26h", "--yes", "--wait")
    site.clock.advance(DAY)
    site.until(lambda: site.reason() == "StandbyLagging")
    assert mentions(
        site.runs("standby", "--pvc=wal", "--pvc=wall", "--yes", "--wait", code=1).text, "no", "backup", "wall"
    )


def _half_updated(shop, site):
    _fail_one(site)
    _back_up(shop)
    site.until(lambda: _contents(site) == ["data-db-0 third", "half written"])
    site.run(20)


def test_a_volume_that_is_ahead_of_the_bank_is_not_repaired_with_older_data(shop):
    site = _ready(shop)
    for each in shop.team.complete_sets("db")[0]:
        shop.team.bank().delete("site-a", each.id)
    site.volumes()[0].description = "edited"
    site.run(10 * MINUTE)
    assert _contents(site) == _data("second") and not site.standby.holds("Ready")
    _back_up(shop)
    _synced(site, "third")


@pytest.mark.sweep
def test_an_adoption_keeps_the_snapshots_of_an_interrupted_update(shop):
    site = _ready(shop)
    _half_updated(shop, site)
    site.kube.remove(STANDBY)
    site.until(lambda: STANDBY not in site.kube.objects)
    assert "team/wal: no answer" in site.runs(*CREATE, "--timeout=40m", code=1).text
    assert sorted(each.content for each in site.cloud.snapshots.values()) == _data("second")
    site.transfers.failure_of = lambda request: None
    _synced(site, "third")
    assert len(site.cloud.volumes) == 2 and not site.cloud.snapshots


def test_a_volume_that_a_user_has_taken_over_is_left_alone(shop):
    site = _ready(shop)
    untagged, retained = site.volumes()
    del untagged.metadata["cinderbank.io/standby"]
    site.tamper(untagged)
    site.run(3 * MINUTE)
    site.runs("delete", "standby/site-a", "--yes")
    site.tamper(retained)
    site.runs(*CREATE)
    assert untagged.content == retained.content == "written by a stranger" and len(site.cloud.volumes) == 4


def test_a_snapshot_with_a_foreign_write_is_not_handed_over(shop):
    site = _ready(shop, "Ceph")
    site.volumes()[0].content = "written with rbd"
    _half_updated(shop, site)
    site.lose_the_bank()
    assert site.standby.status.ready_count == 1
    assert "cannot be verified" in " ".join(
        site.runs("restore", "--pvc=data-db-0", AS_IS, "--yes", "--wait", code=1).text.split()
    )


@pytest.mark.sweep
def test_a_stuck_snapshot_and_a_failing_update_block_no_failover(shop):
    site = _ready(shop)
    _half_updated(shop, site)
    site.cloud.snapshots[site.standby.status.volumes[0].snapshot_id].status = "error_deleting"
    volume = site.volumes()[0]
    site.runs("restore", "--pvc=data-db-0", "--yes", "--wait", "--timeout=2m")
    assert site.team.volume_of(shop.disks[0]) is volume and volume.content == "data-db-0 third"
    assert site.standby.holds("CleanedUp") is False


@pytest.mark.sweep
def test_a_stuck_snapshot_is_reported_and_delays_a_failover_by_minutes(shop):
    site = _ready(shop)
    ids = [*site.cloud.volumes]

    def restores(text, *options):
        site.runs("restore", "--all-pvcs", "--yes", "--wait", "--timeout=15m", *options)
        volumes = site.mount_volumes()
        assert [each.content for each in volumes] == _data(text)
        return [each.id in ids for each in volumes]

    def reported_until_reset():
        site.run(12 * MINUTE)
        assert site.reason() == "SnapshotTimeout" and site.standby.holds("Stalled")
        site.cloud.snapshot_seconds = site.cloud.delete_seconds = 1
        for each in site.cloud.snapshots.values():
            each.status, each.next = "error", []
        _synced(site, "fourth")
        assert not site.cloud.snapshots

    def creates_new_volumes():
        assert restores("fourth") == [False, False]

    def check(delay, status, text):
        setattr(site.cloud, delay, 1000 * 24 * 60 * MINUTE)
        _back_up(shop)
        site.until(lambda: [each.status for each in site.cloud.snapshots.values()] == [status] * 2)
        _back_up(shop, "fourth")
        in_fork(reported_until_reset)
        in_fork(creates_new_volumes)
        assert restores(text, AS_IS) == [True, True]

    in_fork(partial(check, "snapshot_seconds", "creating", "second"))
    check("delete_seconds", "deleting", "third")


@pytest.mark.sweep
def test_a_stuck_volume_is_reported(shop):
    site = RecoverySite(shop.team, "Device")
    site.cloud.becomes = lambda kind, usual: "creating" if kind == "volume" else usual
    site.runs(*CREATE, "--timeout=20m", code=1)
    assert site.reason() == "VolumeTimeout" and len(site.cloud.volumes) == 2


@pytest.mark.sweep
def test_a_stuck_clone_stalls_the_restore_until_it_ends(shop):
    site = _ready(shop)
    _half_updated(shop, site)
    site.lose_the_bank()
    site.cloud.clone_seconds = 25 * MINUTE
    site.runs("restore", "--all-pvcs", "--yes", AS_IS)
    site.run(22 * MINUTE)

    def restores():
        return [VolumeRestore(raw) for raw in site.all("VolumeRestore") if raw["spec"].get("standby") == "AsIs"]

    assert ["is creating" in each.condition("Stalled").message for each in restores()] == [True, True]
    site.until(lambda: all(each.condition("Ready").reason == "WaitingForClaim" for each in restores()))
    assert site.start_application() == _data("second")


def test_an_attachment_during_the_wait_for_a_job_slot_is_not_taken_for_ours(shop):
    site = _ready(shop)
    site.faults.lasting["start_job"] = lambda: Unavailable("all slots are in use", reason="NoTransferSlot")
    _back_up(shop)
    site.until(lambda: [each["status"].get("phase") for each in site.all("VolumeRestore")].count("Queued") == 2)
    site.tamper(site.volumes()[0])
    site.faults.lasting.clear()
    _synced(site, "third")
    assert sorted(each.compared_all for each in site.transfers.results) == [False, True]


def test_without_the_bank_its_updates_and_spare_quota_the_pvcs_still_get_one_run(shop):
    site = _ready(shop)
    site.cloud.quotas[""] = {"volumes": 3, "snapshots": 2, "gigabytes": 99}
    _half_updated(shop, site)
    site.lose_the_bank()
    site.run(2 * MINUTE)
    for raw in site.all("VolumeRestore", "RecoveryPoint"):
        site.kube.remove(object_path(raw["kind"], "team", raw["metadata"]["name"]))
    site.run(MINUTE)
    assert "ClaimCreatorUnknown" in site.runs("restore", "--all-pvcs", AS_IS, "--dry-run", code=1).text
    reserve = "--set=target.persistentVolumeClaim.mode=Reserve"
    assert site.fail_over(AS_IS, reserve, "--allow-incomplete") == _data("second")
    assert site.plane.volume_of("data-db-0")["spec"]["csi"]["fsType"] == "xfs"


def test_a_restore_does_not_wait_for_a_standby_that_cannot_be_reconciled(shop):
    site = _ready(shop)

    def check(**spec):
        _change(site, **spec)
        assert site.fail_over() == _data("second") and len(site.cloud.volumes) == 4

    in_fork(partial(check, interval="often"))
    check(cloudCredentialsRef={"secretName": "missing"})


def test_an_outage_is_waited_for_and_a_lost_answer_leaves_nothing(shop):
    site = RecoverySite(shop.team, "Device")
    for verb in ("create_volume", "create_snapshot", "add_metadata", "delete_snapshot", "start_job"):
        site.faults.fail_next(verb, Unavailable("no connection"))
        site.faults.fail_next(verb, OutcomeUnknown("no answer"), when="after")
    site.runs(*CREATE)
    assert not site.faults._failures and not site.cloud.snapshots
    assert site.fail_over() == _data("second") and len(site.cloud.volumes) == 2


def test_a_data_source_takes_the_volumes(shop):
    site = _ready(shop)
    volumes = site.volumes()
    site.team.sync(fills=True)
    site.until(lambda: len(site.plane.mounted) == 2, step=5)
    assert [site.team.volume_of(each) for each in shop.disks] == volumes
    assert [each.content for each in volumes] == _data("second")


@pytest.mark.sweep
def test_a_rollback_takes_the_volumes(shop):
    site = _ready(shop)
    volumes = site.volumes()
    site.fail_over("--standby=never")
    _back_up(shop)
    assert "STANDBY" in site.runs("rollback", "--selector=app=db", "--site=site-a", "--yes").text
    assert [site.team.volume_of(each) for each in shop.disks] == volumes
    assert [each.content for each in volumes] == _data("third")


@pytest.mark.sweep
def test_more_volumes_than_job_slots_fail_over_in_the_middle_of_an_update(shop):
    cloud, site = shop.site.cloud, RecoverySite(shop.team, "Device")
    cloud.quotas[""]["snapshots"] = 100
    sources = [cloud.add_volume(cloud.new_id("volume"), name=f"disk-{number}", size_gib=1) for number in range(20)]
    names = [each.name for each in sources]

    def back_up(text):
        for each in sources:
            each.metadata, each.content = {"backup": "nightly"}, f"{each.name} {text}"
        shop.site.run(DAY, may_doze=True)

    back_up("old")
    site.runs("standby", *names, "--timeout=5m")
    back_up("new")
    site.until(lambda: site.transfers.running)
    site.runs("restore", *names, "--yes", "--timeout=5m")
    assert sorted(each.content for each in site.cloud.volumes.values()) == sorted(each.content for each in sources)
    assert not site.cloud.snapshots and not site.violations


def _at_every_effect(site, play):
    """The operator is killed before and after each effect, until `play` ends without reaching one."""

    def killed(number, when):
        site.faults.crashes = {(site.faults.begun + number, when)}
        print(number, when)
        return play()

    for number in count():
        if not all(in_fork(partial(killed, number, when)) for when in ("before", "after")):
            assert number > 20
            return


def _killed_in_update(shop, site, then):
    _back_up(shop)

    def play():
        site.until(
            lambda: not site.faults.crashes or (_contents(site) == _data("third") and site.standby.holds("Synced")),
            step=0.1,
        )
        if site.faults.crashes:
            return False
        then()
        assert len(site.cloud.volumes) == 2 and site.reason() == "UsedUp", site.describe()
        return True

    _at_every_effect(site, play)


@pytest.mark.nightly
@_with_each_transport
def test_killed_at_every_step_of_an_update_that_races_with_a_failover(shop, site):
    def then():
        assert site.fail_over() == _data("third")

    _killed_in_update(shop, site, then)


@pytest.mark.nightly
@_with_each_transport
def test_killed_at_every_step_of_an_update_with_its_jobs_and_the_bank(shop, site):
    def then():
        site.transfers.kill()
        site.lose_the_bank()
        site.run(MINUTE)
        assert site.fail_over(AS_IS) in (_data("second"), _data("third"))

    _killed_in_update(shop, site, then)


def _killed_in_handover(site, text, *options):
    site.runs("restore", "--all-pvcs", "--yes", *options)

    def is_reserved():
        return sum("swap" in each["status"] for each in site.all("VolumeRestore")) == 2

    def play():
        site.until(lambda: not site.faults.crashes or (is_reserved() and len(site.cloud.volumes) == 2), step=0.1)
        if site.faults.crashes:
            return False
        site.transfers.kill()
        site.until(is_reserved)
        assert site.start_application() == _data(text) and len(site.cloud.volumes) == 2
        return True

    _at_every_effect(site, play)


@pytest.mark.nightly
@_with_each_transport
def test_killed_at_every_step_of_a_handover(shop, site):
    _change(site, interval="24h")
    _back_up(shop)
    _killed_in_handover(site, "third")


@pytest.mark.nightly
@_with_each_transport
def test_killed_at_every_step_of_a_handover_without_the_bank(shop, site):
    _back_up(shop)
    site.until(lambda: site.transfers.running)
    site.lose_the_bank()
    _killed_in_handover(site, "second", AS_IS)


@pytest.mark.nightly
def test_killed_at_every_step_of_the_first_fill(shop):
    site = RecoverySite(shop.team, "Device")
    site.runs("standby", "--all-pvcs")

    def play():
        site.until(lambda: site.standby.holds("Synced"))
        assert [each.content for each in site.cloud.volumes.values()] == _data("second") and not site.cloud.snapshots
        return not site.faults.crashes

    _at_every_effect(site, play)
