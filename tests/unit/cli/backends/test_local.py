"""Whole backups and restores without Kubernetes: the real command and its jobs, against servers on localhost."""

import json
import re
import shlex
import uuid
from datetime import datetime

import pytest

from cinderbank import cli
from tests.unit.cli.conftest import VOLUME
from tests.unit.openstack.cloud import PROJECT


def status(said):
    [item] = json.loads(said.out)["items"]
    return item["status"]


def temporaries(cloud, s3, folder):
    """In the cloud, in the bank, and on this machine."""
    in_cloud = [each for things in cloud.things.values() for each in things if each not in (VOLUME, *cloud.made_of)]
    return [*in_cloud, *(key for key in s3.store.objects if "/intents/" in key), *folder.rglob("run.json")]


@pytest.mark.sweep
def test_two_backups_and_two_restores(run, cloud, s3, tmp_path):
    first, second = (status(run("backup v0 -o json")) for _ in range(2))
    assert (second["baseBackupID"], second["progress"]["bytesStored"]) == (first["backupID"], 0)

    assert "add --yes" in run("restore v0", 1).err
    assert cloud.made_of == {}
    older = status(run(f"restore {first['backupID']} --name older --yes -o json"))
    newest = status(run("restore --all-volumes --yes -o json"))

    assert [each["backupID"] for each in (older, newest)] == [first["backupID"], second["backupID"]]
    assert list(cloud.made_of) == [older["volumeID"], newest["volumeID"]]
    assert [cloud.things["volumes"][each]["name"] for each in cloud.made_of] == ["older", "v0"]
    for image in cloud.made_of.values():
        assert re.findall(rb"(boot|data)\0{1000}", image) == [b"boot", b"data"]
    assert temporaries(cloud, s3, tmp_path) == []
    run("bank check --level full")


@pytest.mark.sweep
def test_unfinished_work_is_continued_or_canceled_by_the_commands_that_it_names(run, cloud, s3, tmp_path):
    def interrupted():
        return re.findall(r"To [a-z ]+: cinderbank (.*)", run("backup v0 --timeout 1s", 75).err)

    cloud.answers_with_data = False
    _, cancel = interrupted()
    assert temporaries(cloud, s3, tmp_path) != []
    run(cancel)
    assert temporaries(cloud, s3, tmp_path) == []

    wait, _ = interrupted()
    cloud.answers_with_data = True
    assert status(run(f"{wait} -o json"))["phase"] == "Completed"
    assert temporaries(cloud, s3, tmp_path) == []
    assert "no interrupted backup or restore" in run(wait, 65).err


@pytest.mark.parametrize(
    "words",
    [
        "backup",
        "backup v0 --root-disk",
        "backup --pvc data",
        "backup v0 -l app=db",
        "backup v0 -n shop",
        "restore",
        "restore v0 --all-volumes",
    ],
)
def test_wrong_arguments_reach_neither_cloud_nor_bank(run, cloud, s3, words):
    run(words, 64)
    assert (cloud.requests, s3.requests) == ([], [])


@pytest.mark.sweep
def test_a_restore_of_a_server_prints_the_command_that_creates_it(run, cloud):
    server = {"id": str(uuid.uuid4()), "name": "db", "setID": "night", "volumes": [{"volumeID": VOLUME, "boot": True}]}
    run(f"backup v0 --set 'server={json.dumps(server)}'")
    command = run("restore --server db --yes").err.splitlines()[-1]
    [restored] = cloud.made_of
    assert " server create " in command and restored in command


def snapshots_taken(cloud):
    return len(cloud.asked("POST", "/snapshots"))


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ("backup delete v0", 64, "did you mean `cinderbank delete`"),
        ("backup create v0", 64, "did you mean `cinderbank backup`"),
        ("backup v0 v00", 1, "Did you mean 'v0'?"),
        ("backup v0 00000000-2222-4333-8444-555555555555", 1, "VolumeNotFound"),
        ("backup v0 --all-volumes", 64, "not both"),
    ],
)
def test_a_wrong_name_starts_nothing_and_creates_no_bank(run, cloud, s3, words, code, said):
    assert said in run(words, code).err
    assert (snapshots_taken(cloud), s3.store.objects) == (0, {})


def test_a_volume_may_have_the_name_of_a_verb(run, cloud):
    cloud.things["volumes"][VOLUME]["name"] = "logs"
    assert status(run("backup logs -o json"))["phase"] == "Completed"


@pytest.mark.sweep
def test_all_volumes_are_planned_backed_up_and_listed(run, cloud, s3):
    hostile = "$(reboot) \x1b[2J"
    twins = [cloud._add("volumes", {"name": hostile})["id"] for _ in range(2)]
    scratch = cloud._add("volumes", {"name": "scratch-1"})["id"]
    cloud._add("volumes", {"name": "half", "status": "creating"})
    assert all(each in run(f"backup {shlex.quote(hostile)}", 1).err for each in twins)

    plan = json.loads(run("backup --all-volumes --exclude 'scratch-*' --dry-run -o json").out)
    assert {row["volumeID"] for row in plan["plan"]} == {VOLUME, *twins}
    assert plan["clouds"] == [f"{cloud.url}/identity/v3, project alpha ({PROJECT}), region One"]
    assert "holds no bank" in run("get volumes").err
    assert (snapshots_taken(cloud), s3.store.objects) == (0, {})

    first, second = (run("backup --all-volumes --exclude 'scratch-*'") for _ in range(2))
    assert "creates a new bank" in first.err and "not encrypted" in first.err and "new bank" not in second.err
    del cloud.things["volumes"][VOLUME]
    rows = {row["volumeID"]: row for row in json.loads(run("get volumes -o json").out)["volumes"]}
    assert {key for key, row in rows.items() if row["newestAt"]} == {VOLUME, *twins}
    assert (rows[VOLUME]["name"], rows[VOLUME]["status"]) == ("v0", "only in the bank")
    assert scratch in run("get volumes --problems").out and VOLUME not in run("get volumes --problems").out
    for listing in (run("get volumes").out, run("bank list").out):
        assert "$(reboot) ?[2J" in listing and "\x1b" not in listing

    def listed(name):
        return [row["volumeID"] for row in json.loads(run(f"bank list --volume {name} -o json").out)["backups"]]

    assert listed("v0") == [VOLUME] * 2
    assert sorted(listed(shlex.quote(hostile))) == sorted(twins * 2)
    assert "--bank=" not in run("bank list --volume v9", 65).err  # the variable names the same file
    assert "names 2 volumes" in run(f"bank check --volume {shlex.quote(hostile)}", 64).err


def test_a_plan_names_its_cloud_its_moment_and_a_volume_that_has_the_name(run, cloud):
    run("backup v0")
    began = datetime.now()
    plan = run("restore v0 --dry-run --as-of now --timeout 1d").out
    assert f"project alpha ({PROJECT}), region One" in plan
    assert any(f"up to {day:%Y-%m-%d}" in plan for day in (began, datetime.now()))
    assert f"volume {VOLUME} already has the name 'v0'" in plan
    assert "already" not in run("restore v0 --dry-run --name other").out
    assert "2025-03-10 18:00:00Z" in run("restore v0 --dry-run --as-of 2025-03-10-18:00Z", 1).out
    assert "Only backups started since" in run("bank list --since '3 hours ago'").err


def test_advice_needs_no_cluster(run, cloud, tmp_path):
    plain = (tmp_path / "bank.yaml").read_text()
    assert "Keep a copy" in run("bank key generate a.key").err
    (tmp_path / "bank.yaml").write_text(f"{plain}keyFiles: a.key\n")
    run("backup v0")
    said = run("backup typo", 1).err + run("backup v0 --set source.volumeName=typo", 1).err
    (tmp_path / "bank.yaml").write_text(plain)
    said += run("restore v0 --dry-run", 1).out
    assert said.count("What to do:") == 3 and "keyFiles" in said
    assert re.findall("kubectl|Secret|BackupBank|VolumeBackup|cinderbank init|--bank file", said) == []


def test_the_variable_alone_selects_the_work_without_a_cluster(cloud):
    assert cli.main(["backup", "v0"]) == 0
    assert snapshots_taken(cloud) == 1


def test_the_first_key_of_a_used_bank_says_what_follows(run, s3):
    run("backup v0")
    run("bank key generate a.key")
    before = dict(s3.store.objects)
    assert "they stay unencrypted" in run("bank key add a.key --dry-run").err
    assert s3.store.objects == before
    assert "they stay unencrypted" in run("bank key add a.key").err


@pytest.mark.sweep
def test_a_restore_fails_for_an_image_property_that_cinder_rejects(run, cloud):
    [source] = cloud.things["volumes"].values()
    source["volume_image_metadata"] = {"owner@team": "me"}
    run("backup v0")
    result = json.loads(run("restore v0 --name copy --yes -o json", 1).out)
    assert [each["status"]["phase"] for each in result["items"]] == ["Completed"]
    [problem] = result["problems"]
    assert problem["reason"] == "PropertiesRefused" and "owner@team" in problem["message"]
    run("restore v0 --name other --yes --allow-incomplete")


@pytest.mark.sweep
def test_a_backup_fails_for_an_image_property_that_is_too_long(run, cloud):
    [source] = cloud.things["volumes"].values()
    source["volume_image_metadata"] = {"license": "x" * 5000}
    result = json.loads(run("backup v0 -o json", 1).out)
    assert [each["status"]["phase"] for each in result["items"]] == ["Completed"]
    [problem] = result["problems"]
    assert problem["reason"] == "PropertiesNotBackedUp" and "license" in problem["message"]
    assert "license" in run("backup v0 --allow-incomplete").err
