"""Whole backups and restores without Kubernetes: the real command and its jobs, against servers on localhost."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import sys
import uuid

import pytest

from cinderbank import cli
from tests.fakes.small_cloud import RestoringCloud

VOLUME = "11111111-2222-4333-8444-555555555555"


@pytest.fixture
def cloud(s3, tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("OS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(filter(None, sys.path)))
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGHUP)}
    with RestoringCloud([VOLUME]) as found:
        (tmp_path / "clouds.yaml").write_text(json.dumps(found.clouds_yaml()))
        yield found
    for number, handler in handlers.items():
        signal.signal(number, handler)


@pytest.fixture
def run(cloud, capsys):
    def run(words, code=0):
        found = cli.main([*shlex.split(words), "--bank", "bank.yaml"])
        said = capsys.readouterr()
        assert found == code, said
        return said

    return run


def status(said):
    [item] = json.loads(said.out)["items"]
    return item["status"]


def temporaries(cloud, s3, folder):
    """In the cloud, in the bank, and on this machine."""
    in_cloud = [each for things in cloud.things.values() for each in things if each not in (VOLUME, *cloud.made_of)]
    return [*in_cloud, *(key for key in s3.store.objects if "/intents/" in key), *folder.rglob("run.json")]


def test_two_backups_and_two_restores(run, cloud, s3, tmp_path):
    first, second = (status(run("backup v0 -o json")) for _ in range(2))
    assert (second["baseBackupID"], second["progress"]["bytesStored"]) == (first["backupID"], 0)

    assert "add --yes" in run("restore v0", 1).err
    assert cloud.made_of == {}
    older = status(run(f"restore {first['backupID']} --name older --yes -o json"))
    newest = status(run("restore --all --yes -o json"))

    assert [each["backupID"] for each in (older, newest)] == [first["backupID"], second["backupID"]]
    assert list(cloud.made_of) == [older["volumeID"], newest["volumeID"]]
    assert [cloud.things["volumes"][each]["name"] for each in cloud.made_of] == ["older", "v0"]
    for image in cloud.made_of.values():
        assert re.findall(rb"(boot|data)\0{1000}", image) == [b"boot", b"data"]
    assert temporaries(cloud, s3, tmp_path) == []
    run("bank check --level full")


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
    assert "no interrupted run" in run(wait, 65).err


@pytest.mark.parametrize(
    "words", ["backup", "backup --server db", "backup --claim data", "backup v0 -n shop", "restore", "restore v0 --all"]
)
def test_wrong_arguments_reach_neither_cloud_nor_bank(run, cloud, s3, words):
    run(words, 64)
    assert (cloud.requests, s3.requests) == ([], [])


def test_a_restore_of_a_server_prints_the_command_that_creates_it(run, cloud):
    server = {"id": str(uuid.uuid4()), "name": "db", "setID": "night", "volumes": [{"volumeID": VOLUME, "boot": True}]}
    run(f"backup v0 --set 'server={json.dumps(server)}'")
    command = run("restore --server db --yes").err.splitlines()[-1]
    [restored] = cloud.made_of
    assert " server create " in command and restored in command
