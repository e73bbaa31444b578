"""Scenarios of `restore --server PATTERN` in a cluster."""

import json
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from itertools import count
from unittest.mock import patch

import pytest

from cinderbank.client.restore.plan import COMMAND_ANNOTATION
from cinderbank.kube.paths import object_path
from tests.fakes.cloud import Snapshot
from tests.fakes.compute_api import ComputeApi
from tests.fakes.small_cloud import RestoringCloud
from tests.simulation.scenarios import test_root_disk_policies
from tests.simulation.scenarios.test_root_disk_commands import _cli, _run

ALL = "restore --server * --all-volumes --create-server --flavor small --yes"
PLAN = ALL.replace("--yes", "--dry-run")


def prepare(clock, folder):
    site = test_root_disk_policies.prepare(clock, folder)
    site.cloud.add_volume(site.cloud.new_id("volume"), name="spare")
    _back_up(site)
    site.original_ids = set(site.cloud.volumes)
    return site


def _back_up(site):
    _run(site)
    spare = next(each for each in site.cloud.volumes.values() if each.name == "spare")
    places = site.get(test_root_disk_policies.POLICY, "team", "all")["spec"]["template"]["spec"]
    name = f"spare-{len(site.all('VolumeBackup'))}"
    site.create("VolumeBackup", "team", name, places | {"source": {"volumeID": spare.id}})
    site.run(120)


def _restored(site):
    return [each for each in site.cloud.volumes.values() if each.id not in site.original_ids]


@contextmanager
def _new_project(site):
    """Serves the CLI a project without the original servers, in which it sees the volumes that the operator restores."""
    with RestoringCloud([]) as cloud:
        nova = ComputeApi(cloud)

        def show_volumes(_request):
            for each in _restored(site):
                if not cloud.things["volumes"].get(each.id, {}).get("attachments"):
                    shown = {"id": each.id, "name": each.name, "status": each.status, "metadata": each.metadata}
                    boot = {"bootable": str(each.bootable).lower(), "volume_image_metadata": each.image_metadata}
                    cloud._add("volumes", shown | boot | {"updated_at": each.facts().updated_at})

        nova.rule = show_volumes
        clouds = {"clouds": {"openstack": cloud.clouds_yaml()["clouds"]["here"]}}
        site.add_secret("team", "openstack", {"clouds.yaml": json.dumps(clouds).encode()})
        yield nova


def _assert_whole(site, nova):
    assert sorted(each.name for each in _restored(site)) == ["dns-root", "spare", "web-data", "web-root"]
    disks = []
    for each in nova.created:
        disks.append([site.cloud.volumes[disk["uuid"]].name for disk in each["block_device_mapping_v2"]])
    assert disks == [["dns-root"], ["web-root", "web-data"]]
    assert COMMAND_ANNOTATION not in str(site.all("VolumeRestore"))


def _snapshots_dated_ahead(offset):
    facts = Snapshot.facts
    return patch.object(Snapshot, "facts", lambda it: replace(facts(it), created_at=it.created_at + offset))


def _backup_ids(site):
    return {each["status"]["backupID"] for each in site.all("VolumeBackup")}


def _delete_restores(site):
    for each in site.all("VolumeRestore"):
        site.kube.delete(object_path("VolumeRestore", "team", each["metadata"]["name"]), each["metadata"]["uid"])
    site.run(10)


def test_a_repeat_creates_the_servers_although_the_bank_has_newer_backups(site):
    with _new_project(site) as nova:
        _cli(site, f"{ALL} --timeout 1s", 75)
        _back_up(site)
        assert "interrupted restore" in _cli(site, ALL)
        _assert_whole(site, nova)
        assert "another set" in _cli(site, PLAN, 1)


@pytest.mark.sweep
def test_a_repeat_needs_no_volume_restores(site):
    with _new_project(site) as nova:
        _cli(site, "restore --server web --yes")
        _delete_restores(site)
        _cli(site, ALL)
        _delete_restores(site)
        assert "AlreadyRestored" in _cli(site, ALL)
        _assert_whole(site, nova)


@pytest.mark.sweep
def test_a_set_from_the_future_does_not_displace_a_later_one(site):
    earlier_ids = _backup_ids(site)
    with _snapshots_dated_ahead(timedelta(days=31)):
        _run(site)
    wrong_ids = _backup_ids(site) - earlier_ids
    _run(site)
    later_ids = _backup_ids(site) - earlier_ids - wrong_ids
    with _new_project(site):
        for selection in ("web", "w*"):
            plan = json.loads(site.command("restore", "--server", selection, "--dry-run", "-o", "json").out)
            assert len(later_ids.intersection(each["backupID"] for each in plan["plan"])) == 2
            assert "its time is in the future" in str(plan["warnings"])


@pytest.mark.sweep
def test_a_kill_at_any_request_leaves_exactly_the_project(site):
    for requests in count(1):
        with _new_project(site) as nova:
            is_killed = site.command(*ALL.split(), requests=requests) is None
            _cli(site, ALL)
            _assert_whole(site, nova)
        if not is_killed:
            break
        _delete_restores(site)
        for each in _restored(site):
            del site.cloud.volumes[each.id]
    assert requests > 20
