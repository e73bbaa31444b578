"""Scenarios in which a standby has the only copy of its data, meets the quirks of Cinder, or has to explain its state."""

import json
import re
from functools import partial

import pytest

from cinderbank.api.view import VolumeRestore
from tests.simulation.scenarios.test_standby import (
    AS_IS,
    CREATE,
    _back_up,
    _change,
    _contents,
    _data,
    _half_updated,
    _killed_in_update,
    _ready,
    _synced,
)
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.cluster import copied
from tests.simulation.support.control_plane import STATEFUL_SETS
from tests.simulation.support.forks import in_fork
from tests.simulation.support.one_team.other_site import run_policy
from tests.simulation.support.recovery_site import STANDBY, RecoverySite
from tests.simulation.support.shop import SimulatedShop

pytestmark = pytest.mark.timeout(1800)

prepare = SimulatedShop
RESTORE = "restore", "--all-pvcs", "--site=site-a", "--yes", "--wait", "--timeout=20m"
RESTORES = STANDBY.partition("/volumestandbys/")[0] + "/volumerestores"
UNVERIFIED = "--set=allowUnverified=true"


def _said(site, *words, code=0):
    return " ".join(site.runs(*words, code=code).text.split())


def _snapshots(site):
    return sorted(each.content for each in site.cloud.snapshots.values() if each.status == "available")


def _lose(shop, backups):
    for each in backups:
        shop.team.bank().delete("site-a", each.id)


def _as_of_first(shop):
    return f"--as-of={max(each.at for each in shop.team.complete_sets('db')[-1]):%F}T23:00:00Z"


def _gives(site, text, *options):
    assert site.fail_over(*options) == _data(text)


def _as_in_version_0_4(site):
    raw = copied(site.standby.raw)
    for each in raw["status"]["volumes"]:
        del each["originID"]
    site.kube.apply(f"{STANDBY}/status", raw, "")


@pytest.mark.sweep
def test_a_run_that_the_bank_has_lost_survives_a_failover(shop):
    site = _ready(shop)

    def check(lost, has_noticed):
        _change(site, interval="1m" if has_noticed else "24h")
        _lose(shop, shop.team.complete_sets("db")[0][:lost])
        _as_in_version_0_4(site)
        site.run(2 * MINUTE)
        assert site.reason() == ("StandbyAheadOfBank" if has_noticed else "StandbyReady")
        in_fork(partial(_gives, site, "second", AS_IS))
        said = _said(site, *RESTORE)
        assert "only copy" in said and "--standby as-is" in said
        assert site.start_application() == _data("first") and _contents(site) == _data("second")

    for lost, has_noticed in ((2, True), (1, True), (1, False)):
        in_fork(partial(check, lost, has_noticed))


def test_a_takeover_that_lacks_the_properties_gives_the_data_and_exits_with_1(shop):
    site = _ready(shop)
    site.lose_the_bank()
    for update in list(site.kube.stored(RESTORES)):
        site.kube.remove(f"{RESTORES}/{update['metadata']['name']}")
    taken = site.volumes()
    sources = [each.source_volume_id for each in site.standby.status.volumes]
    take_over = "restore", *sources, "--site=site-a", AS_IS, "--yes", "--wait"
    in_fork(partial(_said, site, *take_over, "--allow-incomplete"))
    said = _said(site, *take_over, code=1)
    assert "PropertiesUnknown" in said and all(f"volume {each.id} is restored" in said for each in taken)
    assert [site.cloud.volumes[each.id].content for each in taken] == _data("second")


@pytest.mark.sweep
def test_no_kind_of_restore_overwrites_a_run_that_has_lost_a_member(shop):
    site, (second, first) = _ready(shop), shop.team.complete_sets("db")[:2]
    _change(site, interval="24h")
    _lose(shop, second[:1])

    def by_id():
        site.runs("restore", *(each.id for each in first), "--yes", "--wait")

    def data_source():
        site.team.sync(fills=True)
        site.until(lambda: len(site.plane.mounted) == 2, step=5)

    def rollback():
        site.fail_over("--standby=never")
        site.runs("rollback", "--selector=app=db", "--site=site-a", "--yes")

    def check(restore):
        restore()
        assert _contents(site) == _data("second")

    for each in (by_id, data_source, rollback, partial(site.runs, *RESTORE, _as_of_first(shop))):
        in_fork(partial(check, each))


def _with_independent_volumes(shop, count):
    """A standby of volumes that share only a policy, and a function that backs them up."""
    cloud, site = shop.site.cloud, RecoverySite(shop.team, "Ceph")
    cloud.quotas[""]["snapshots"] = 100
    sources = [cloud.add_volume(cloud.new_id("volume"), name=f"disk-{it}", size_gib=1) for it in range(count)]

    def back_up(text):
        for each in sources:
            each.metadata, each.content = {"backup": "nightly"}, text
        shop.site.run(DAY, may_doze=True)

    back_up("old")
    site.runs("standby", *(each.name for each in sources), "--timeout=10m")
    return site, back_up


@pytest.mark.sweep
def test_independent_volumes_do_not_go_back_past_a_lost_backup(shop):
    site, back_up = _with_independent_volumes(shop, 2)
    as_of = f"--as-of={site.clock.now():%FT%TZ}"
    back_up("new")
    site.run(3 * MINUTE)
    _change(site, interval="24h")
    assert "belongs with" not in _said(site, "restore", "disk-0", "disk-1", AS_IS, "--dry-run")
    shop.team.bank().delete("site-a", site.standby.status.volumes[0].recovery_point.backup_id)
    site.runs("restore", "disk-0", "disk-1", as_of, "--yes", "--wait")
    assert _contents(site) == ["new", "new"]


@pytest.mark.sweep
def test_independent_results_share_a_status_write_unless_the_bank_is_lost(shop):
    site, back_up = _with_independent_volumes(shop, 16)
    back_up("new")
    site.job_seconds = 10 * MINUTE
    site.until(lambda: site.transfers.running and all(each.lease for each in site.standby.status.volumes))
    before, key = site.standby.status.volumes, next(iter(site.transfers.running))
    site.transfers.running[key] = 0, *site.transfers.running[key][1:]
    site.until(lambda: site.status(key)["phase"] == "Completed")
    site.run(5)
    assert [each.state for each in site.standby.status.volumes] == [each.state for each in before]
    site.lose_the_bank()
    site.restart()
    site.run(5)
    assert [each.state for each in site.standby.status.volumes].count("Current") == 1


def test_a_loss_after_the_plan_is_noticed_before_the_lease(shop):
    site = _ready(shop)
    _change(site, interval="24h")
    second, usual = [*shop.team.complete_sets("db")[0]], site.on_reconciliation

    def lose_once_planned(key):
        usual(key)
        planned = (VolumeRestore(raw) for raw in site.all("VolumeRestore"))
        if any(it.status.standby and not it.spec.dry_run and not it.spec.standby for it in planned):
            _lose(shop, second)
            second.clear()

    site.on_reconciliation = lose_once_planned
    _gives(site, "first", _as_of_first(shop))
    assert not second and _contents(site) == _data("second")


def test_damage_that_no_check_has_found_protects_the_run(shop):
    site, store = _ready(shop), shop.site.stores["cinderbank"]
    as_of, damaged = _as_of_first(shop), shop.team.complete_sets("db")[0][0].id
    store.delete_many([key for key in store.objects if f"/chunks/{damaged}/" in key])
    _gives(site, "first", as_of)
    assert _contents(site) == _data("second")


@pytest.mark.sweep
def test_a_half_updated_standby_keeps_all_that_the_bank_has_lost(shop):
    site = _ready(shop)
    _half_updated(shop, site)
    for run in shop.team.complete_sets("db")[:2]:
        _lose(shop, run)
    site.transfers.failure_of = lambda request: None
    site.run(3 * MINUTE)
    in_fork(partial(_gives, site, "second", AS_IS))
    site.runs(*RESTORE)
    assert _snapshots(site) == _data("second") and _contents(site)[0] == "data-db-0 third"
    _back_up(shop, "fourth")
    _synced(site, "fourth")


@pytest.mark.sweep
def test_a_recreated_standby_does_not_adopt_volumes_that_are_ahead(shop):
    site = _ready(shop)
    volumes = site.volumes()
    _lose(shop, shop.team.complete_sets("db")[0])
    site.runs("delete", "standby/site-a", "--yes")
    site.runs(*CREATE)
    assert _contents(site) == _data("first") and [each.content for each in volumes] == _data("second")


@pytest.mark.sweep
def test_recreated_pvcs_are_followed_only_after_a_confirmation(shop):
    site = _ready(shop)

    def restore_new_volumes():
        site.runs("restore", *(each.volume.id for each in shop.disks), "--yes", "--wait")
        assert _contents(site) == _data("second")

    def recreate_the_standby():
        replaced = site.volumes()[1]
        site.runs("delete", "standby/site-a", "--yes")
        site.runs(*CREATE)
        assert _contents(site) == [each.volume.content for each in shop.disks]
        assert site.cloud.volumes[replaced.id].content == _data("second")[1]

    def check(disks):
        _as_in_version_0_4(site)
        shop.team.scale(0)
        for each in disks:
            shop.team.delete(shop.team.volume_of(each).id)
        for path in shop.kube.objects.paths(STATEFUL_SETS):
            shop.kube.drop(path)
        shop.team.sync(fills=False)
        shop.site.run(5 * MINUTE)
        shop.team.take_empty_volumes()
        run_policy(shop.site)
        site.run(20 * MINUTE)
        assert site.reason() == "StandbySourceReplaced" and _contents(site) == _data("second")
        in_fork(restore_new_volumes)
        in_fork(recreate_the_standby)
        site.runs("restore", shop.disks[1].volume.id, "--dry-run")  # the catalog now lists the new volumes
        in_fork(partial(_gives, site, "second", AS_IS))
        assert "will overwrite" in _said(site, "standby", "--accept-new-volumes", "--yes", "--wait")
        assert _contents(site) == [each.volume.content for each in shop.disks]

    in_fork(partial(check, shop.disks))
    check(shop.disks[1:])


def _require_snapshot_until_taken(site):
    usual = site.on_reconciliation

    def check(key):
        usual(key)
        for entry, data in zip(site.standby.status.volumes, _data("second"), strict=True):
            if entry.lease:
                site.require(data in _snapshots(site), f"{entry.source} has lost its snapshot before the handover")
        for raw in site.kube.stored("/api/v1/persistentvolumes"):
            volume = site.cloud.volumes.get(raw["spec"]["csi"]["volumeHandle"])
            has_snapshot = any(volume and each.volume_id == volume.id for each in site.cloud.snapshots.values())
            site.require(not has_snapshot, "an application can attach a volume whose snapshot is being deleted")

    site.on_reconciliation = check


def test_a_snapshot_stays_until_the_volume_is_taken(shop):
    site = _ready(shop, "Ceph")
    site.cloud.delete_seconds = 30
    _require_snapshot_until_taken(site)
    _gives(site, "first", _as_of_first(shop))


@pytest.mark.sweep
def test_a_clone_is_taken_whenever_cinder_saves_it_again(shop):
    site = _ready(shop, "Ceph")
    _half_updated(shop, site)
    site.lose_the_bank()
    site.run(MINUTE)
    _require_snapshot_until_taken(site)
    for seconds in (0.1, 0.2, 0.3, 0.5):
        site.cloud.second_save_seconds = seconds
        in_fork(partial(_gives, site, "second", AS_IS))


@pytest.mark.sweep
def test_after_a_driver_restart_the_data_can_be_taken_without_the_bank(shop):
    site = _ready(shop)

    def check():
        site.lose_the_bank()
        site.run(2 * MINUTE)
        assert site.standby.status.ready_count == 0 and "allowUnverified" in site.standby.condition("Ready").message
        assert "--set allowUnverified=true" in _said(site, *RESTORE, AS_IS, code=1)
        assert "check its data" in _said(site, *RESTORE, AS_IS, UNVERIFIED)
        assert site.start_application() == _data("second")

    def during_the_repair():
        site.until(lambda: site.transfers.running)
        check()

    site.cloud.restart_driver()
    in_fork(check)
    in_fork(during_the_repair)
    _half_updated(shop, site)
    check()


@pytest.mark.sweep
def test_a_volume_is_never_extended_while_it_has_a_snapshot(shop):
    site = _ready(shop)
    size_gib = shop.disks[0].volume.size_gib + 1

    def grow():
        shop.disks[0].volume.size_gib = size_gib
        _back_up(shop, "fourth")

    def in_a_handover():
        _change(site, interval="24h")
        grow()
        _gives(site, "fourth")
        assert site.reason() == "UsedUp" and len(site.cloud.volumes) == 2

    def in_an_update():
        grow()
        _synced(site, "fourth")
        assert site.volumes()[0].size_gib == size_gib and len(site.cloud.volumes) == 2

    def while_ready():
        ready_at = site.standby.condition("Ready").last_transition_time
        in_an_update()
        assert site.standby.condition("Ready").last_transition_time == ready_at

    in_fork(in_a_handover)
    in_fork(while_ready)
    _half_updated(shop, site)
    site.transfers.failure_of = lambda request: None
    in_an_update()


@pytest.mark.nightly
def test_killed_at_every_step_of_an_extension_that_loses_the_bank(shop):
    site = _ready(shop)
    shop.disks[0].volume.size_gib += 1

    def then():
        site.transfers.kill()
        site.lose_the_bank()
        site.run(MINUTE)
        assert site.fail_over(AS_IS) in (_data("second"), _data("third"))

    _killed_in_update(shop, site, then)


@pytest.mark.sweep
def test_two_days_behind_it_names_the_volume_that_the_runs_lack(shop):
    site = _ready(shop)
    shop.fail_jobs(lambda request: getattr(request, "source", None) and request.source.id == shop.disks[1].volume.id)
    shop.site.run(2 * DAY, may_doze=True)
    site.run(2 * MINUTE)
    message = site.standby.status.volumes[0].message
    assert (
        "wal" in message
        and re.search(r"\d+ newer runs", message)
        and message in site.standby.condition("Synced").message
    )
    _change(site, maxLag="26h")
    assert site.reason() == "StandbyLagging" and message in site.standby.condition("Ready").message


def test_the_plan_shows_only_the_changes_as_the_transfer(shop):
    site = _ready(shop)
    _change(site, interval="24h")

    def transfers(*options):
        plan = json.loads(site.runs("restore", "--all-pvcs", "--dry-run", "-o", "json", *options).out)["plan"]
        return [row["transferBytes"] for row in plan]

    _back_up(shop, "third")
    assert 0 < max(transfers()) < min(transfers("--standby=never"))
    _back_up(shop, "second")
    assert transfers() == [0, 0]


def test_the_commands_describe_the_lag_the_updates_and_the_handover(shop):
    site = _ready(shop)
    assert re.search(r"^Lag: +\d+ ?[hm]", site.runs("describe", "standby/site-a").out, re.MULTILINE)
    assert "team/wal" in site.runs("get", "restores").out
    statuses, usual = [], site.on_reconciliation
    site.on_reconciliation = lambda key: (usual(key), statuses.append(site.status(key)))
    _gives(site, "second")
    assert not re.search("CreatingVolume|creating the new", json.dumps(statuses))
    assert site.reason() == "UsedUp" and "delete" not in site.standby.condition("Ready").message
