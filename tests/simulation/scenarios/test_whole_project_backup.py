"""Scenarios of a whole project in a cluster: `--all-volumes` with `--server`, and `get volumes --max-age`."""

import json
from contextlib import contextmanager
from dataclasses import replace

import pytest

from cinderbank.errors import Unavailable
from cinderbank.kube.paths import object_path
from tests.fakes.compute_api import ComputeApi
from tests.fakes.small_cloud import RestoringCloud
from tests.simulation.scenarios import test_root_disk_policies
from tests.simulation.scenarios.test_root_disk_commands import _cli
from tests.simulation.scenarios.test_root_disk_policies import POLICY
from tests.simulation.support.clock import HOUR, MINUTE

PROJECT = "--all-volumes --server * --root-disk"


def prepare(clock, folder):
    site = test_root_disk_policies.prepare(clock, folder)
    site.kube.delete(object_path(POLICY, "team", "all"), site.get(POLICY, "team", "all")["metadata"]["uid"])
    for name in ("spare", "scratch"):
        site.cloud.add_volume(site.cloud.new_id("volume"), name=name)
    site.run(70)
    return site


@contextmanager
def _cloud_for_the_cli(site):
    """The CLI queries the cloud itself, so serve the operator's volumes and servers on loopback."""
    with RestoringCloud([]) as cloud:
        nova = ComputeApi(cloud)
        for each in site.cloud.volumes.values():
            cloud._add("volumes", {"id": each.id, "name": each.name})["created_at"] = "2020-01-01T00:00:00"
        for each in site.cloud.servers.values():
            nova.add(
                each.name, 0, shared=[{"id": it} for it in each.volume_ids], id=each.id, created="2020-01-01T00:00:00Z"
            )
        clouds = {"clouds": {"openstack": cloud.clouds_yaml()["clouds"]["here"]}}
        site.add_secret("team", "openstack", {"clouds.yaml": json.dumps(clouds).encode()})
        yield


def _completed(site):
    return [each for each in site.all("VolumeBackup") if each["status"]["phase"] == "Completed"]


def _names(backups):
    return sorted(each["status"]["source"]["name"] for each in backups)


def _run(site, options=""):
    before = {each["metadata"]["name"] for each in _completed(site)}
    _cli(site, f"schedule --name all --now --yes {options}")
    site.run(5 * MINUTE)
    return [each for each in _completed(site) if each["metadata"]["name"] not in before]


@pytest.mark.sweep
def test_one_command_backs_up_the_project_and_the_check_confirms_it(site):
    assert "clouds.yaml" in _cli(site, "get volumes --max-age 1d", 64)
    with _cloud_for_the_cli(site):
        assert "5 checked, 5 overdue" in _cli(site, "get volumes --max-age 1d", 1)
        _cli(site, f"backup {PROJECT}")
        site.run(5 * MINUTE)
        assert _names(each for each in _completed(site) if "set" in each["spec"]) == [
            "dns-root",
            "web-data",
            "web-root",
        ]
        assert _names(each for each in _completed(site) if "set" not in each["spec"]) == ["scratch", "spare"]
        assert "incomplete" not in _cli(site, "restore --all-volumes --dry-run")
        _cli(site, "get volumes --max-age 1d")
        assert "root disk dns-root" in _cli(site, "get volumes --max-age 1m", 1)
        site.clock.advance(3 * HOUR)  # without the operator
        assert "has not confirmed" in _cli(site, "get volumes --max-age 1d", 1)
        site.faults.lasting["store"] = lambda: Unavailable("the store is down")
        site.run(10 * MINUTE)
        assert "Problem: bank/main" in _cli(site, "get volumes --max-age 1d", 1)


@pytest.mark.sweep
def test_a_policy_excludes_servers_and_volumes(site):
    _cli(site, "schedule --all-volumes --cron @yearly")
    assert _names(_run(site, f"{PROJECT} --exclude dns --exclude scr*")) == ["spare", "web-data", "web-root"]
    assert "not backed up" not in str(site.get(POLICY, "team", "all")["status"])
    assert _names(_run(site, f"--exclude {site.web}")) == ["dns-root", "scratch", "spare"]
    with _cloud_for_the_cli(site):
        rows = json.loads(site.command("get", "volumes", "-o", "json").out)["volumes"]
    assert sorted(row["name"] for row in rows if row["policies"]) == ["dns-root", "scratch", "spare"]
    _cli(site, "schedule * --server * --name earlier --cron @yearly")
    assert "only volumes" in _cli(site, "schedule --name earlier --exclude web --yes")
    assert site.get(POLICY, "team", "earlier")["spec"]["selector"]["exclude"] == {"volumeNames": ["web"]}


def test_an_excluded_server_does_not_take_a_shared_volume_out_of_the_backups(site):
    [dns] = [each for each in site.cloud.servers.values() if each.name == "dns"]
    site.cloud.servers[dns.id] = replace(dns, volume_ids=site.cloud.servers[site.web].volume_ids)
    site.run(70)
    assert _names(_run(site, f"{PROJECT} --cron @yearly --exclude dns")) == ["scratch", "spare", "web-data", "web-root"]
    assert _names(_run(site, "--exclude dns --exclude web")) == ["scratch", "spare"]


@pytest.mark.sweep
def test_retention_keeps_whole_sets_and_single_volumes(site):
    _run(site, f"{PROJECT} --cron @yearly --keep-last 1 --set repeat.limit=0 --set suspend=true")
    whole = _run(site)
    assert _names(_completed(site)) == _names(whole) == ["dns-root", "scratch", "spare", "web-data", "web-root"]
    assert "incomplete" not in _cli(site, "restore --all-volumes --dry-run")
    site.cloud.servers[site.web] = replace(site.cloud.servers[site.web], status="SHELVED_OFFLOADED")
    _run(site)
    newest = _run(site)
    assert _names(_completed(site)) == _names([*whole, *newest])
    plan = _cli(site, "restore --all-volumes --dry-run")
    for each in whole:
        if each["status"]["source"]["name"].startswith("web"):
            assert each["status"]["backupID"] in plan
    for each in newest:
        if not each["status"]["source"]["name"].startswith("web"):
            assert each["status"]["backupID"] in plan, plan


@pytest.mark.sweep
def test_servers_and_projects_do_not_leave_out_hooks_unasked(site):
    hook = {"name": "db", "podSelector": {"matchLabels": {"app": "db"}}, "before": "lock"}
    credentials = {"secretName": "openstack", "cloudName": "openstack"}
    template = {"spec": {"bankRef": {"name": "main"}, "cloudCredentialsRef": credentials, "hooks": [hook]}}
    selector = {"servers": {"names": ["web"], "rootDisks": False}}
    site.create(POLICY, "team", "web", {"schedule": "0 0 29 2 *", "selector": selector, "template": template})
    site.run(MINUTE)
    with _cloud_for_the_cli(site):
        for selection in ("--server web --root-disk", PROJECT):
            said = _cli(site, f"backup {selection} --dry-run", 1)
            assert "of server web lacks the hooks of policy web" in said and "server dns" not in said
            _cli(site, f"backup {selection} --dry-run --set hooks=[]")
        _cli(site, "backup spare --server dns --root-disk --dry-run")
        _cli(site, "backup --server web --root-disk --set hooks=[] --wait")
        assert "volume web-data lacks the hooks" in _cli(site, "backup --all-volumes --dry-run", 1)
