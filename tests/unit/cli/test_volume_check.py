"""`get volumes --max-age` and `--exclude` without Kubernetes. tests/simulation/scenarios/test_whole_project_backup.py has a cluster."""

import json
import uuid
from datetime import timedelta

import pytest
import time_machine

from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata.damage_reports import report_drill
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.lineage import restored_volume_metadata, root_disk_id
from cinderbank.runs.intents import BACKUP_TAG
from tests.fakes.backups import SITE, bank_on, sample, write_chunks
from tests.fakes.compute_api import ComputeApi
from tests.fakes.many_backups import numbered_id
from tests.fakes.s3_server import error, on
from tests.unit.cli.backends.test_backup_of_a_project import refuse_to_list, take_cell_down, volume_of
from tests.unit.cli.conftest import VOLUME
from tests.unit.cli.forked import ended
from tests.unit.openstack.cloud import Answer

HOURS = 1000
NOW = begun_at(numbered_id(HOURS * 3600))
OTHER = str(uuid.UUID(int=7, version=4))


def ago(hours):
    return f"{NOW - timedelta(hours=hours):%Y-%m-%dT%H:%M:%S}"


@pytest.fixture
def nova(cloud):
    return ComputeApi(cloud)


@pytest.fixture
def back_up(s3, bank_file):
    bank_file.write_text(f"{s3.bank_file}site: {SITE}\n")

    def back_up(hours_ago, volume_id=VOLUME, keks=(), is_finished=True, **about):
        backup_id = numbered_id(int((HOURS - hours_ago) * 3600))
        bank = bank_on(s3.store, keks=keks, now=lambda: begun_at(backup_id))
        bank.open_session(SITE, backup_id, volume_id, incremental=False)
        about = {"volume_id": volume_id, "snapshot_at": begun_at(backup_id), **about}
        where = {"bank_id": bank.open().bank_id, "backup_id": backup_id, "keys": bank.writing_keys()}
        write_chunks(s3.store, sample("t"), **where, about=about)
        if is_finished:
            bank.commit(SITE, backup_id, volume_id)
        return CommitKey(SITE, backup_id, volume_id)

    return back_up


@pytest.fixture
def check(run, cloud):
    """Runs the check at NOW, when the volumes have this age."""

    def check(code, words="", volume_hours=500):
        for volume in cloud.things["volumes"].values():
            volume["created_at"] = ago(volume_hours)
        with time_machine.travel(NOW):
            return run(f"get volumes --max-age 26h {words}", code)

    return check


def overdue(said):
    return {row["name"]: row["overdue"] for row in json.loads(said.out)["volumes"]}


@pytest.mark.parametrize(
    ("backup_hours", "volume_hours", "problem"),
    [
        ([25.9], 500, ""),
        ([26.1], 500, "no good backup within"),
        ([], 26.1, "has no backup"),
        ([], 25.9, ""),
        ([-0.1], 500, ""),
        ([30, -5], 500, "in the future"),
        ([30, 2, -5, -6], 500, ""),
        ([], -5, "has no backup"),
    ],
)
def test_the_ages_decide(back_up, check, backup_hours, volume_hours, problem):
    back_up(900, OTHER)
    for hours in backup_hours:
        back_up(hours)
    err = check(1 if problem else 0, volume_hours=volume_hours).err
    assert problem in err and (f"volume v0 ({VOLUME})" in err) == bool(problem)


def test_damaged_and_unfinished_backups_neither_count_nor_hide_a_good_one(back_up, check, s3):
    back_up(50)
    good = back_up(20)
    for hours in (4, 3, 2):
        report_drill(s3.store, SITE, str(uuid.uuid4()), back_up(hours), NOW)
    back_up(1, is_finished=False)
    assert json.loads(check(0, "-o json").out)["volumes"][0]["backupID"] == good.backup_id
    report_drill(s3.store, SITE, str(uuid.uuid4()), good, NOW)
    assert "damaged" in check(1).err


def test_a_backup_without_its_key_does_not_count(back_up, check, tmp_path):
    back_up(1, keks=[generate_kek(tmp_path / "a.key")])
    assert "BankKeyMissing" in check(1).err


def test_a_new_backup_of_an_old_snapshot_is_old(back_up, check):
    back_up(1, snapshot_at=NOW - timedelta(days=3))
    check(1)
    check(0, "--max-age 9999999d")


def test_only_the_volumes_own_backups_count_whichever_site_has_made_them(back_up, check, cloud, s3, bank_file):
    bank_file.write_text(f"{s3.bank_file}site: elsewhere\n")
    back_up(2, OTHER, volume_name="v0")
    cloud.things["volumes"][VOLUME]["metadata"] = restored_volume_metadata(OTHER, {}, NOW - timedelta(days=3))
    assert "has no backup" in check(1).err
    back_up(1)
    check(0)


def test_root_disks_are_checked_and_can_be_excluded(back_up, check, nova, cloud, run):
    web = nova.add("web", created=ago(500))
    nova.add("db", image="", created=ago(500))
    nova.add("new", 0, created=ago(1))
    cloud._add("volumes", {"name": "ours", "metadata": {BACKUP_TAG: "x"}})
    cloud._add("volumes", {"name": "going", "status": "deleting"})
    back_up(90, root_disk_id(OTHER), volume_name="gone-root")
    back_up(3)
    said = check(1, "-o json")
    late = {"db-0": True, "web-0": True, "web-root": True}
    assert overdue(said) == late | {"v0": False, "new-root": False, "going": None, "gone-root": None}
    assert [each["reason"] for each in json.loads(said.out)["problems"]] == ["NoRecentBackup"] * 3
    assert "root disk web-root" in said.err and overdue(check(1, "--problems -o json")) == late
    for words in ("v0", f"--exclude db --exclude {web['id'].upper()}", "--exclude '*-0' --exclude web-root"):
        check(0, words)
    check(1, f"web-0 --exclude '{volume_of(nova, web)['id'][:4]}*'")
    assert "no existing volume" in check(65, "gone-root").err
    back_up(2, root_disk_id(web["id"]), volume_name="former-name-root")
    check(0, "web-root")
    listed = json.loads(run("get volumes --exclude web --exclude 'go*' -o json").out)["volumes"]
    assert [row["name"] for row in listed] == ["db-0", "v0"] and "overdue" not in listed[0]


def test_what_cannot_be_read_fails_the_check(back_up, check, nova, s3, run):
    check(66, volume_hours=1)  # there is no bank
    back_up(1)
    db = nova.add("db")
    take_cell_down(nova, db)
    assert db["id"] in check(1, volume_hours=1).err
    check(0, f"--exclude {db['id']}")
    nova.rule = refuse_to_list
    assert "Nova cannot be read" in check(1, volume_hours=1).err
    assert "volume db-0" in check(1).err
    assert "may miss" in run("get volumes --exclude db").err
    nova.rule = lambda request: Answer(403) if request.path.endswith("/volumes/detail") else None
    check(66)
    nova.rule = lambda request: None
    s3.rules.append(on(error(503, "ServiceUnavailable"), "GET"))
    check(75)


def test_a_check_of_nothing_fails_but_one_of_new_volumes_passes(back_up, check, nova, cloud):
    back_up(1, OTHER)
    assert "1 checked" in check(0, volume_hours=1).err
    assert "0 checked" in check(0, "--exclude '*'").err
    cloud.things["volumes"][VOLUME]["status"] = "creating"
    check(0, volume_hours=0)
    cloud.things["volumes"].clear()
    assert "check the credentials" in json.loads(check(1, "-o json").out)["problems"][0]["message"]


def test_a_catalog_may_lack_nova_only_if_there_are_no_servers(back_up, check, cloud):
    back_up(1)
    assert "no Nova" in check(0).err
    cloud.things["volumes"][VOLUME]["attachments"] = [{"server_id": OTHER}]
    assert "Nova cannot be read" in check(1).err


@pytest.mark.parametrize(
    "words",
    [
        "volumes --max-age 26",
        "volumes --max-age 0s",
        "volumes --max-age=-1h",
        "volumes --max-age ''",
        "backups --max-age 1d",
        "--exclude db",
    ],
)
def test_wrong_options_are_refused(bank_file, words):
    code, _, err = ended(f"get {words}")
    assert code == 64 and "--max-age" in err


def test_a_name_is_not_taken_for_advice(back_up, check, cloud):
    back_up(1, OTHER)
    name = cloud.things["volumes"][VOLUME]["name"] = "a `cinderbank bank list` b"
    assert f"Problem: volume {name} (" in check(1, "--bank ./bank.yaml").err
