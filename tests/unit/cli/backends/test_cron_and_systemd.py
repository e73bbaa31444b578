"""Backups that nobody watches: interrupted runs, volumes that hang, and the documented cron line and systemd units."""

import configparser
import json
import os
import re
import shlex
import subprocess
import sys
import time
from pathlib import Path

import pytest
import time_machine

from cinderbank.bank.catalog import listing
from tests.fakes.s3_server import error, on
from tests.fixtures.cloud import until
from tests.unit.cli.conftest import VOLUME
from tests.unit.cli.forked import ended, hurry, started
from tests.unit.openstack.cloud import Answer

PAGE = (Path(__file__).parents[4] / "docs/bank-cli.md").read_text()
ALL = "backup --all-volumes --bank bank.yaml -o json"


def backed_up(s3):
    return [key.volume_id for key in listing.list_backup_keys(s3.store)]


def hang(cloud, count):
    """Adds volumes whose snapshots stay `creating`. They are listed first."""
    healthy, add = cloud.things["volumes"].pop(VOLUME), cloud._add
    sick = [add("volumes", {"id": f"0000000{n}{VOLUME[8:]}", "name": f"sick-{n}"})["id"] for n in range(count)]
    cloud.things["volumes"][VOLUME] = healthy
    cloud._add = lambda kind, body: add(kind, {**body, "status": "creating"} if body.get("volume_id") in sick else body)
    return sick


@pytest.mark.sweep
@pytest.mark.parametrize("loses_snapshot", [False, True])
def test_a_new_backup_follows_an_old_interrupted_one(cloud, s3, loses_snapshot):
    cloud.answers_with_data = False
    with started(ALL, lambda: time_machine.travel(time.time() - 86400).start()):
        until(lambda: cloud.asked("GET", "/file"), 120, "the transfer")
    cloud.answers_with_data = True
    if loses_snapshot:
        cloud.things |= {"snapshots": {}, "images": {}, "volumes": {VOLUME: cloud.things["volumes"][VOLUME]}}
    code, out, err = ended(ALL)
    assert code == 0, err
    [item] = json.loads(out)["items"]
    assert item["status"]["backupID"] == max(key.backup_id for key in listing.list_backup_keys(s3.store))
    assert (len(cloud.asked("POST", "/snapshots")), len(backed_up(s3))) == (2, 2 - loses_snapshot)
    assert cloud.things["snapshots"] == {} and list(Path().rglob("run.json")) == []


def test_a_busy_volume_is_skipped_and_named(cloud, s3):
    [slow] = hang(cloud, 1)
    with started(f"{ALL} --exclude v0"):
        until(lambda: cloud.things["snapshots"], 120, "the snapshot")
        code, out, err = ended(ALL)
    [problem] = json.loads(out)["problems"]
    assert (code, backed_up(s3), problem["reason"]) == (75, [VOLUME], "AlreadyRunning")
    assert f"volume {slow} is skipped" in err


@pytest.mark.sweep
def test_stuck_clean_ups_give_way_and_are_left_to_a_later_command(cloud, s3):
    sick = hang(cloud, 4)
    code, _, err = ended(ALL, hurry(300, hours=12))
    assert (code, backed_up(s3), len(cloud.things["snapshots"])) == (1, [VOLUME], 4), err
    assert err.splitlines()[-1].count("backup/sick-") == 4

    del cloud._add
    _, *recovered = cloud.things["snapshots"].values()
    for snapshot in recovered:
        snapshot["status"] = "available"
    code, _, err = ended(f"backup {sick[0]} --bank bank.yaml", hurry(2, hours=12))
    assert (code, set(backed_up(s3)), len(cloud.things["snapshots"])) == (0, {VOLUME, sick[0]}, 1), err


@pytest.mark.sweep
def test_stuck_snapshots_leave_quota_for_the_healthy_volume(cloud, s3):
    [sick], answer_to = hang(cloud, 1), cloud.answer_to

    def with_quota(request):
        absolute = {"maxTotalSnapshots": 2, "totalSnapshotsUsed": len(cloud.things["snapshots"])}
        return Answer(body={"limits": {"absolute": absolute}}) if "/limits" in request.path else answer_to(request)

    cloud.answer_to = with_quota
    assert ended(ALL, hurry(300, hours=12))[0] == 1
    code, _, err = ended(ALL, hurry(300, hours=12))
    assert (code, backed_up(s3), len(cloud.things["snapshots"])) == (75, [VOLUME] * 2, 1), err
    assert f"volume {sick} is skipped" in err


@pytest.mark.parametrize("refused", ["/chunks/", "/index"])
def test_a_backup_gives_up_on_a_bank_that_has_filled_up(cloud, s3, monkeypatch, refused):
    monkeypatch.setattr("cinderbank.local.loop.MAX_TRIES", 2)  # each try starts a process
    s3.rules.append(on(error(507, "InsufficientStorage"), "PUT", key=refused))
    code, out, err = ended(ALL, hurry(2, hours=0.2))
    assert code == 75, err
    [item] = json.loads(out)["items"]
    assert (item["status"]["phase"], item["status"]["outcome"]["reason"]) == ("Failed", "BankFull")
    assert [each for things in cloud.things.values() for each in things] == [VOLUME]
    assert not [key for key in s3.store.objects if "/intents/" in key or "/chunks/" in key]
    assert "run the command again" in err and "cinderbank wait" not in err


def test_a_backup_that_has_created_nothing_yet_waits_for_the_bank(cloud, s3, monkeypatch):
    monkeypatch.setattr("cinderbank.local.loop.MAX_TRIES", 1)
    s3.rules.append(on(error(503, "SlowDown"), "PUT", key="/intents/", times=10))
    code, _, err = ended(ALL, hurry(2, hours=0.1))
    assert (code, backed_up(s3)) == (0, [VOLUME]), err


def cron_line():
    [line] = re.findall(r"^0 2 \* \* \* +(.*)$", PAGE, re.MULTILINE)
    assert "%" not in line  # cron would end the command there
    return ["/bin/sh", "-c", line]


def systemd_service():
    [text] = re.findall(r"```ini\n# \S+\.service\n(.*?)```", PAGE, re.DOTALL)
    unit = configparser.ConfigParser(interpolation=None)
    unit.read_string(text.replace("\\\n", " "))
    line = unit["Service"]["ExecStart"]
    assert not set("$%") & set(line.replace("$$", ""))  # systemd would expand these itself
    return shlex.split(line.replace("$$", "$"))


def day(words, home, program):
    (home / "bin").mkdir(exist_ok=True)
    (home / "bin/cinderbank").write_text(f"#!/bin/sh\n{program}\n")
    (home / "bin/cinderbank").chmod(0o755)
    variables = {**os.environ, "HOME": str(home), "PATH": str(home / "bin")}
    variables.pop("CINDERBANK_BANK_FILE", None)
    return subprocess.run(words, env=variables, stdin=subprocess.DEVNULL, check=False).returncode


@pytest.mark.sweep
@pytest.mark.parametrize("documented", [cron_line, systemd_service])
def test_the_documented_job_reports_a_day_without_a_backup(cloud, s3, tmp_path, documented):
    (tmp_path / "clouds.yaml").unlink()
    auth = cloud.clouds_yaml()["clouds"]["here"]["auth"]
    (tmp_path / "openrc.sh").write_text("".join(f"export OS_{key.upper()}={value}\n" for key, value in auth.items()))
    program = f'exec "{sys.executable}" -m cinderbank "$@"'
    assert day(documented(), tmp_path, program) == 0
    cloud.login = Answer(401, {"error": {"code": 401, "title": "Unauthorized", "message": "wrong password"}})
    assert day(documented(), tmp_path, program) == 66
    assert backed_up(s3) == [VOLUME]


@pytest.mark.parametrize("documented", [cron_line, systemd_service])
@pytest.mark.parametrize("step", ["--all-volumes", "prune", "gc"])
def test_the_documented_job_runs_every_step_and_reports_the_one_that_fails(tmp_path, documented, step):
    (tmp_path / "openrc.sh").touch()
    assert day(documented(), tmp_path, f'echo "$2" >> ~/steps; [ "$2" != {step} ] || exit 75') == 75
    assert (tmp_path / "steps").read_text().split() == ["--all-volumes", "prune", "gc"]
