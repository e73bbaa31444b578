"""Scenarios of the CLI and the web UI with servers that boot from an image."""

import json
from dataclasses import replace

import pytest

from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.lineage import root_disk_id
from cinderbank.ui.lists import build_lists
from cinderbank.ui.protection import BackUp, Protect
from tests.simulation.scenarios import test_root_disk_policies
from tests.simulation.scenarios.test_root_disk_policies import POLICY

prepare = test_root_disk_policies.prepare


def _cli(site, line, code=0):
    done = site.command(*line.split())
    assert done.code == code, done.text
    return " ".join(done.text.split())


def _run(site):
    """Return the status of the newest backup of each volume, by name."""
    _cli(site, "schedule --name all --root-disk --now --yes")
    site.run(200)
    backups = sorted(site.all("VolumeBackup"), key=lambda it: it["metadata"]["creationTimestamp"])
    return {it["status"]["source"]["name"]: it["status"] | {"name": it["metadata"]["name"]} for it in backups}


def _lists(site, *kinds):
    return build_lists(map(to_cached_object, json.loads(json.dumps(site.all(*kinds)))), site.clock.now().timestamp())


def _choice(site, name):
    return site.get(POLICY, "team", name)["spec"]["selector"]["servers"].get("rootDisks")


def test_schedule_includes_root_disks_only_in_a_new_policy(site):
    for line in ("get", "get volumes", "describe policy/all"):
        assert "root disks of these servers: dns, web" in _cli(site, line)
    lists = _lists(site, POLICY)
    assert "dns, web" in lists.notes[0] and lists.rows["policies"][0]["severity"] == "bad"
    assert "suspend it" not in _cli(site, "schedule --name all --server web --yes") and _choice(site, "all") is None
    assert "suspend it" in _cli(site, "schedule --server dns --now")
    site.run(120)
    assert [each["status"]["phase"] for each in site.all("VolumeBackup")] == ["Completed"]
    for options, choice in (("--keep-last 3", True), ("--no-root-disk", False), ("--name dns --server web", False)):
        _cli(site, f"schedule --server dns --yes {options}")
        assert _choice(site, "dns") is choice
    assert "add --server" in _cli(site, "schedule web-data --root-disk", 64)


@pytest.mark.sweep
def test_a_root_disk_is_listed_repeated_and_deleted(site):
    root = _run(site)["web-root"]
    assert "backup/" not in _cli(site, "get --problems") and site.web in _cli(site, f"describe backup/{root['name']}")
    _cli(site, "schedule --all-volumes --name volumes")
    [row] = json.loads(site.command("get", "volumes", "web-root", "-o", "json").out)["volumes"]
    assert (row["status"], row["policies"]) == ("root disk", ["all"])
    cluster = cluster_of(ClusterOptions(namespace="team"))
    lists, form = _lists(site, POLICY, "VolumeBackup"), {"namespace": "team", "volume": root_disk_id(site.web)}
    form |= BackUp(**form).suggestions(cluster, lists)
    BackUp(**form).plan(cluster, lists).start()
    site.run(900)
    assert [each["status"]["phase"] for each in site.all("VolumeBackup")] == ["Completed"] * 4
    Protect(**form).plan(cluster, _lists(site, "RecoveryPoint")).start()
    assert _choice(site, "web-root")
    _cli(site, f"delete backup/{root['name']} --yes")
    assert root["backupID"] not in [
        it["backupID"] for it in _lists(site, "VolumeBackup", "RecoveryPoint").rows["backups"]
    ]


@pytest.mark.sweep
def test_a_restore_takes_a_whole_set(site):
    site.cloud.snapshot_seconds = 10
    first, second = _run(site), _run(site)
    plan = _cli(site, "restore --server web --dry-run")
    assert "s after the snapshots of the data volumes" in plan and "together" not in plan
    assert "as a data volume" in _cli(site, "restore --server web --dry-run --image debian")
    for words in ("--all-volumes", "--server web"):
        plan = _cli(site, f"restore {words} --dry-run --as-of {second['web-data']['snapshotTime']}")
        assert first["web-root"]["backupID"] in plan and first["web-data"]["backupID"] in plan
    assert "complete only with --as-of" in plan
    refused = site.command("restore", "--server", "web", "--dry-run", "--as-of", first["web-data"]["snapshotTime"])
    assert refused.code and "complete only with --as-of" in refused.text
    server = site.cloud.servers[site.web]
    site.cloud.servers[site.web] = replace(server, status="SHELVED_OFFLOADED")
    third = _run(site)
    for words in ("--all-volumes", "--server web"):
        plan = _cli(site, f"restore {words} --dry-run")
        assert second["web-root"]["backupID"] in plan and second["web-data"]["backupID"] in plan
    assert "(root disk); --allow-incomplete" in plan
    assert "--image=IMAGE" in _cli(site, "restore --server web --allow-incomplete --yes")
    site.cloud.servers[site.web] = server
    _cli(site, f"retry backup/{third['web-root']['name']} --wait")


@pytest.mark.sweep
def test_the_name_follows_a_restored_server(site):
    _run(site)
    _cli(site, "restore --server dns --yes")
    cloud, server_id = site.cloud, site.cloud.new_id("server")
    [volume] = [each for each in cloud.volumes.values() if each.name == "dns-root"]
    volume.status, volume.server_ids, volume.content = "in-use", (server_id,), "changed"
    old = cloud.servers.pop(site.dns)
    cloud.servers[server_id] = replace(old, id=server_id, has_image=False, volume_ids=(volume.id,))
    site.run(70)
    newest = _run(site)["dns-root"]
    assert newest["source"]["volumeID"] == volume.id
    for words in ("--server dns", "dns-root"):
        assert newest["backupID"] in _cli(site, f"restore {words} --dry-run")
