"""Scenarios of a policy for servers that boot from an image."""

from dataclasses import replace

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.errors import Unavailable
from cinderbank.lineage import root_disk_id
from tests.simulation.support.clock import HOUR
from tests.simulation.support.shared_cluster import SECRETS, SPEC, SharedCluster

POLICY = "VolumeBackupPolicy"


def prepare(clock, folder):
    site = SharedCluster(clock, folder)
    site.add_namespace("team")
    for name, data in SECRETS.items():
        site.add_secret("team", name, data)
    site.create("BackupBank", "team", "main", SPEC["bank"])
    cloud = site.cloud
    cloud.upload_seconds = cloud.download_seconds = 4
    site.web = cloud.add_image_server("web", "web system", cloud.add_volume(cloud.new_id("volume"), name="web-data"))
    site.dns = cloud.add_image_server("dns", "dns system")
    site.run(10)
    template = {"spec": {"bankRef": {"name": "main"}, "cloudCredentialsRef": SPEC["cloudCredentialsRef"]}}
    spec = {"schedule": "@yearly", "selector": {"servers": {"names": ["*"]}}, "repeat": {"limit": 0}}
    site.create(POLICY, "team", "all", spec | {"template": template})
    site.run(10)
    return site


def _run(site, seconds=300, **spec):
    site.triggers += 1
    site.edit(POLICY, "team", "all", selector={"servers": {"rootDisks": True}}, trigger=str(site.triggers), **spec)
    site.run(seconds)
    assert not site.cloud.images and not site.cloud.snapshots and len(site.cloud.volumes) == 1
    backups = sorted(site.all("VolumeBackup"), key=lambda it: it["metadata"]["creationTimestamp"])
    return {it["metadata"]["annotations"]["cinderbank.io/volume-name"]: AnyKind(it) for it in backups}


def _reasons(backups, condition="Banked"):
    return {name: each.condition(condition).reason for name, each in backups.items()}


def _status(site):
    return site.get(POLICY, "team", "all")["status"]


@pytest.mark.sweep
def test_the_root_disk_of_a_new_server_builds_on_one_from_the_same_image(site):
    servers = site.cloud.servers
    servers[site.web] = replace(servers[site.web], image_id="debian")
    first = _run(site)
    added = site.cloud.add_image_server("web2", "web system")
    servers[added] = replace(servers[added], image_id="debian")
    site.run(HOUR)
    assert _run(site)["web2-root"].raw["status"]["baseBackupID"] in {
        each["status"]["backupID"]
        for each in site.all("VolumeBackup")
        if each["spec"]["source"].get("rootDiskOf") == site.web
    }
    assert "baseBackupID" not in first["dns-root"].raw["status"]


def test_a_policy_names_the_root_disks_that_it_leaves_out(site):
    assert _status(site)["rootDisksLeftOut"] == {"count": 2, "servers": ["dns", "web"]}
    assert "NOT backed up: dns, web" in _status(site)["conditions"][0]["message"]
    assert AnyKind(site.get(POLICY, "team", "all")).condition("Stalled").reason == "RootDisksLeftOut"
    assert "RootDisksLeftOut" in [each["reason"] for each in site.operator._context.events._queue.queue]
    site.edit(POLICY, "team", "all", selector={"exclude": {"servers": {"names": ["dns"]}}})
    site.run(10)
    assert _status(site)["rootDisksLeftOut"]["servers"] == ["web"]
    site.edit(POLICY, "team", "all", selector={"servers": {"rootDisks": False}}, trigger="now")
    site.run(120)
    assert "root" not in str(_status(site)) and len(site.all("VolumeBackup")) == 1


def test_a_policy_with_an_ephemeral_disk_runs_but_is_not_ready(site):
    site.cloud.servers[site.web] = replace(site.cloud.servers[site.web], ephemeral_gib=100)
    site.run(70)  # the list of servers is cached for a minute
    backups = _run(site)
    assert set(_reasons(backups).values()) == {"Committed"}
    ready = AnyKind(site.get(POLICY, "team", "all")).condition("Ready")
    assert (ready.status, ready.reason) == ("False", "EphemeralDisksLeftOut") and "web" in ready.message
    runs = [each.raw["spec"]["server"]["run"] for each in backups.values()]
    assert runs == [runs[0]] * 3 and runs[0]["serverCount"] == 2
    done = site.command("schedule", "--name", "all", "--skip-ephemeral-disks", "--yes")
    assert done.code == 0 and "no more backups" not in done.text, done.text
    site.run(10)
    assert AnyKind(site.get(POLICY, "team", "all")).holds("Ready")


@pytest.mark.sweep
def test_root_disks_are_backed_up_drilled_pruned_and_restored(site):
    first = _run(site, drill={}, retention={"keepLast": 1})
    site.cloud.root_disks[site.web].content = "web system, updated"
    second = _run(site)
    assert _reasons(second, "Together")["web-data"] == "TakenTogether"
    assert _reasons(second, "Together")["web-root"] == "RootDiskCopiedLater"
    assert second["web-root"].raw["status"]["baseBackupID"] == first["web-root"].raw["status"]["backupID"]
    assert AnyKind(site.get(POLICY, "team", "all")).holds("Drilled")
    site.edit(POLICY, "team", "all", suspend=True)  # without a schedule, keepLast alone decides
    site.run(60)
    assert len(site.all("VolumeBackup")) == 3
    done = site.command("restore", "--server", "web", "--yes")
    assert done.code == 0, done.text
    root = next(each for each in site.cloud.volumes.values() if each.name == "web-root")
    assert (root.content, root.bootable, root.image_metadata) == (
        "web system, updated",
        True,
        {"hw_firmware_type": "uefi"},
    )
    assert f"--volume={root.id}" in done.text and "--image" not in done.text


@pytest.mark.sweep
def test_a_server_that_is_not_ready_costs_only_its_root_disk(site):
    server = site.cloud.servers[site.web]
    for changes, remedy in (
        ({"status": "SHELVED_OFFLOADED"}, "unshelve"),
        ({"status": "RESCUE"}, "unrescue"),
        ({"task_state": "migrating"}, "try again"),
    ):
        site.cloud.servers[site.web] = replace(server, **changes)
        backups = _run(site, HOUR / 2)
        assert _reasons(backups) == {"web-root": "ServerNotReady", "web-data": "Committed", "dns-root": "Committed"}
        assert remedy in backups["web-root"].condition("Ready").message and backups["web-data"].holds("Together")


@pytest.mark.sweep
def test_a_failed_or_abandoned_image_is_retried_once(site):
    del site.cloud.servers[site.web]
    site.run(70)
    disk = site.cloud.root_disks[site.dns]
    for status, times, text in (
        ("gone", 1, "committed"),
        ("queued", 1, "committed"),
        ("gone", 2, "quota"),
        ("queued", 2, "abandoned"),
    ):
        disk.images_made = 0
        site.cloud.turn_out("root image", status, times=times)
        assert text in _run(site, 600)["dns-root"].condition("Banked").message
        assert disk.images_made == 2


@pytest.mark.sweep
def test_only_nova_can_say_that_a_root_disk_is_gone(site):
    def is_kept_after_hours():
        site.run(1.5 * HOUR)
        return any(it["spec"]["source"] == {"rootDiskOf": site.dns} for it in site.all("VolumeBackup"))

    _run(site, suspend=True, retention={"expireGoneAfter": "1h", "keepLast": 1})
    server = site.cloud.servers.pop(site.dns)  # before microversion 2.69, the list omits a cell that is down
    site.run(70)
    _run(site)
    for verb in ("find_server", "servers"):
        site.faults.lasting = {verb: lambda: Unavailable("no Nova")}
        assert is_kept_after_hours()
    site.faults.lasting, site.cloud.servers[site.dns] = {}, server
    site.run(HOUR / 4)
    site.edit(POLICY, "team", "all", selector={"servers": None, "volumeNames": ["*"]})
    assert is_kept_after_hours() and "goneVolumes" not in _status(site)
    del site.cloud.servers[site.dns]
    assert not is_kept_after_hours()


@pytest.mark.sweep
def test_servers_of_a_cell_that_is_down_are_named_until_they_have_a_backup(site):
    site.edit(POLICY, "team", "all", selector={"servers": {"ids": [site.web]}})
    site.cloud.unreachable_servers = (site.web,)
    site.run(70)
    assert _reasons(_run(site)) == {"dns-root": "Committed"}
    assert site.web in AnyKind(site.get(POLICY, "team", "all")).condition("Stalled").message
    site.cloud.unreachable_servers = ()
    site.run(HOUR / 4)
    assert site.reason(POLICY, "team", "all") == "ServersUnreachable"
    assert len(_run(site)) == 3 and site.reason(POLICY, "team", "all") == "OnSchedule"


@pytest.mark.sweep
def test_a_server_of_a_cell_that_is_down_keeps_its_backups_and_misses_the_rpo(site):
    first = _run(site, suspend=True, rpo="1h", retention={"expireGoneAfter": "1h", "keepLast": 1})
    site.cloud.unreachable_servers = (site.dns,)
    site.run(1.5 * HOUR)
    assert site.reason(POLICY, "team", "all") == "ServersUnreachable"
    second = _run(site)
    assert second["dns-root"].metadata.name == first["dns-root"].metadata.name
    assert second["web-root"].metadata.name != first["web-root"].metadata.name
    kept = {each["metadata"]["name"] for each in site.all("VolumeBackup")}
    assert kept >= {each.metadata.name for each in first.values()}, "the last run with all servers stays whole"
    assert _status(site)["lateVolumeIDs"] == [root_disk_id(site.dns)] and "goneVolumes" not in _status(site)


@pytest.mark.sweep
def test_a_server_of_a_cell_that_is_down_is_ignored_if_its_id_is_not_selected(site):
    site.cloud.unreachable_servers = (site.dns,)
    site.run(70)
    for selector, reason in (
        ({"servers": {"names": ["w*"]}}, "ServersUnreachable"),
        ({"exclude": {"servers": {"ids": [site.dns]}}, "servers": {"rootDisks": False}}, "OnSchedule"),
        ({"exclude": None, "servers": {"names": None, "ids": [site.web]}}, "OnSchedule"),
    ):
        site.edit(POLICY, "team", "all", selector=selector)
        site.run(10)
        assert site.reason(POLICY, "team", "all") == reason


@pytest.mark.sweep
def test_a_server_of_a_cell_that_is_down_still_has_its_volumes_selected_by_name(site):
    site.edit(POLICY, "team", "all", selector={"volumeNames": ["*"]})
    site.cloud.unreachable_servers = (site.web,)
    site.run(70)
    assert _reasons(_run(site)) == {"dns-root": "Committed", "web-data": "Committed"}
    assert site.reason(POLICY, "team", "all") == "ServersUnreachable"


@pytest.mark.sweep
def test_a_root_disk_comes_back_in_a_cloud_without_usable_defaults(site):
    cloud = site.cloud
    cloud.volume_types.insert(0, "luks")
    cloud.availability_zones = ["az1", "az2"]
    cloud.has_default_zone = False
    cloud.servers[site.dns] = replace(cloud.servers[site.dns], availability_zone="az2")
    done = site.command("schedule", "--name", "all", "--set", "template.spec.rootDiskVolumeType=hdd", "--yes")
    assert done.code == 0, done.text
    assert set(_reasons(_run(site)).values()) == {"Committed"}
    done = site.command("restore", "--server", "dns", "--yes")
    assert done.code == 0, done.text
    root = next(each for each in cloud.volumes.values() if each.name == "dns-root")
    assert (root.content, root.volume_type, root.availability_zone) == ("dns system", "hdd", "az2")


@pytest.mark.sweep
def test_a_server_that_leaves_the_selector_is_reported(site):
    site.edit(POLICY, "team", "all", selector={"servers": {"names": ["web", "dns"]}})
    _run(site)
    site.cloud.servers[site.dns] = replace(site.cloud.servers[site.dns], name="renamed")
    site.run(HOUR / 4)
    assert site.reason(POLICY, "team", "all") == "VolumesLost"


@pytest.mark.sweep
def test_a_backup_waits_for_a_long_upload_of_another_image(site):
    server = site.cloud.servers[site.web]
    site.cloud.servers[site.web] = replace(server, task_state="image_uploading")
    assert _reasons(_run(site, HOUR / 4), "Ready")["web-root"] == "VolumeBusy"
    site.cloud.servers[site.web] = server
    site.run(300)
    assert {it["status"]["phase"] for it in site.all("VolumeBackup")} == {"Completed"}


@pytest.mark.sweep
def test_an_unsupported_root_disk_is_copied_only_once(site):
    disk = site.cloud.root_disks[site.dns]
    disk.properties = {"kernel_id": "a-kernel"}
    assert _reasons(_run(site, HOUR / 2, repeat=None))["dns-root"] == "RootDiskUnsupported"
    assert disk.images_made == 1


def _limit_glance(site, max_units):
    """An upload that exceeds the quota fails at its end. A sparse image takes one unit, and a raw one takes ten."""
    cloud, settle = site.cloud, site.cloud.settle

    def units(image):
        return 10 if image.disk_format == "raw" else 1

    def settle_within_quota():
        used = sum(units(each) for each in cloud.images.values() if each.status == "active")
        for image in (each for each in cloud.images.values() if each.next):
            at, status = image.next[-1]
            if status == "active" and at <= site.clock.now():
                if used + units(image) > max_units:
                    image.next[-1] = at, "gone"
                else:
                    used += units(image)
        settle()

    cloud.settle = settle_within_quota
    site.edit(POLICY, "team", "all", selector={"exclude": {"volumeNames": ["web-data"]}})


@pytest.mark.sweep
def test_a_full_glance_quota_causes_no_fallback_to_a_larger_image(site):
    _limit_glance(site, 2)
    assert _reasons(_run(site)) == {"dns-root": "Committed", "web-root": "Committed"}


@pytest.mark.sweep
def test_a_full_glance_quota_is_avoided_with_one_transfer_at_a_time(site):
    for name in "abc":
        site.cloud.add_image_server(name, "system")
    _limit_glance(site, 2)
    site.edit("BackupBank", "team", "main", limits={"concurrentTransfers": 1})
    site.run(70)
    assert [*_reasons(_run(site, 600)).values()] == ["Committed"] * 5
    assert {each.images_made for each in site.cloud.root_disks.values()} == {1}
    events = [each["note"] for each in site.operator._context.events._queue.queue]
    assert "copying the root disk into an image" in events and "taking a snapshot of the volume" not in events


@pytest.mark.sweep
def test_a_failed_conversion_falls_back_to_raw_after_one_retry(site):
    site.edit(POLICY, "team", "all", selector={"exclude": {"servers": {"names": ["web"]}}})
    site.cloud.turn_out("image", "gone", times=2)
    [status] = (each.raw["status"] for each in _run(site).values())
    assert (status["phase"], status["transport"]) == ("Completed", "Raw"), status
    assert site.cloud.root_disks[site.dns].images_made == 1
