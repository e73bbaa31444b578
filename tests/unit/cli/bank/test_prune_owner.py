"""`cinderbank bank prune` deletes only the backups of its own project, and keeps up with any schedule."""

import json
import os
import time
import uuid
from datetime import UTC, datetime, timedelta

import pytest
import time_machine

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.verify.store_check import register_writer
from cinderbank.client.catalog import from_bank
from cinderbank.client.prune_owners import PruneContext, prune_refusals
from cinderbank.client.pruning import default_delete_limit
from cinderbank.facts import PointKey
from cinderbank.lineage import OBJECT_TAG, PROJECT_TAG
from tests.fakes.backups import SITE, bank_on, sample, write_chunks
from tests.unit.cli.conftest import VOLUME
from tests.unit.openstack.cloud import PROJECT, Answer

THEIRS = str(uuid.UUID(int=7, version=4))
OURS, OTHER = {PROJECT_TAG: PROJECT}, {PROJECT_TAG: "2" * 32}
PRUNE = "bank prune --keep-last 1 --yes"


@pytest.fixture
def made(s3, bank_file):
    """Makes backups so many hours ago, and returns their ids."""
    bank_file.write_text(f"{s3.bank_file}site: {SITE}\n")

    def made(hours, volume_id=VOLUME, tags=None):
        bank, ids = bank_on(s3.store, now=lambda: datetime.now(UTC)), []
        for each in hours:
            ids.append(backup_id := layout.ulid(int((time.time() - each * 3600) * 1000) << 80 | len(s3.store.objects)))
            bank.open_session(SITE, backup_id, volume_id, incremental=False)
            about = {"volume_id": volume_id, "snapshot_at": listing.begun_at(backup_id), "tags": tags or {}}
            write_chunks(s3.store, sample("t"), bank_id=bank.open().bank_id, backup_id=backup_id, about=about)
            bank.commit(SITE, backup_id, volume_id)
        return ids

    return made


def left(s3):
    return {each.backup_id for each in listing.list_backup_keys(s3.store)}


def test_a_backup_records_its_project(run):
    made = json.loads(run("backup v0 --tag cinderbank.io/project=forged -o json").out)["items"][0]
    assert f'"{PROJECT_TAG}": "{PROJECT}"' in run(f"bank show {made['status']['backupID']} -o json").out


@pytest.mark.parametrize("adopt", ["", "--adopt"])
def test_the_backups_of_an_active_project_stay(made, run, s3, adopt):
    ours, theirs = made([51, 50], tags=OURS), made([7 * 24, 6 * 24], THEIRS, OTHER)
    assert f"2 backups belong to project {'2' * 32}" in run(f"{PRUNE} {adopt}").err
    assert left(s3) == {ours[1], *theirs}


def test_those_of_a_project_that_has_stopped_need_adopt(made, run, s3):
    theirs = made([10 * 24, 9 * 24], THEIRS, OTHER)
    assert "--adopt includes them" in run(PRUNE, 66).err and left(s3) == {*theirs}
    run(f"{PRUNE} --adopt")
    assert left(s3) == {theirs[1]}


def test_without_credentials_no_project_is_assumed(made, run, s3, tmp_path):
    (tmp_path / "clouds.yaml").rename(tmp_path / "mine.yaml")
    theirs = made([73, 72], THEIRS, OTHER)
    assert "openrc" in run(PRUNE, 64).err and left(s3) == {*theirs}
    ours = made([73, 72], tags=OURS)
    run(f"{PRUNE} --clouds-file mine.yaml")
    assert left(s3) == {ours[1], *theirs}


def test_a_backup_of_the_cli_stays_for_48_hours(made, run, s3):
    _, *recent = made([49, 47, 2, 1], tags=OURS)
    assert run(PRUNE).out.count("Recent") == 2
    assert left(s3) == {*recent}


@pytest.fixture
def terminal():
    controller, device = os.openpty()
    with open(controller, "rb"), open(device) as stream:
        yield stream


@pytest.mark.sweep
def test_backups_from_a_terminal_displace_no_scheduled_one(run, s3, terminal):
    def back_up(days_ago):
        with time_machine.travel(time.time() - days_ago * 24 * 3600):
            return json.loads(run("backup v0 -o json").out)["items"][0]["status"]["backupID"]

    scheduled = [back_up(6), back_up(5)]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin", terminal)
        manual = [back_up(4), back_up(3)]
    run(PRUNE)
    assert left(s3) == {scheduled[-1], manual[-1]}


def test_nothing_is_deleted_when_the_login_fails(made, run, s3, cloud):
    theirs = made([3, 2], THEIRS, OTHER)
    cloud.login = Answer(401, {"error": {"code": 401, "title": "Unauthorized", "message": "wrong password"}})
    assert "logs in to learn" in run(PRUNE, 66).err and left(s3) == {*theirs}


@pytest.mark.parametrize("writer", ["nobody", "project", "released CLI", "operator"])
def test_backups_without_an_owner_expire_only_while_no_other_writer_is_active(made, run, s3, writer):
    old = made([30, 20])
    made([1], tags=OURS)
    if writer == "operator":
        s3.store.now = datetime.now(UTC)
        register_writer(s3.store, SITE, THEIRS)
    elif writer != "nobody":
        made([5], THEIRS, OTHER if writer == "project" else None)
    said = run(f"{PRUNE} --adopt").err
    assert (left(s3) >= {*old}) == ("do not record their owner" in said) == (writer != "nobody")


@pytest.mark.parametrize(("hours", "stays"), [(23, True), (25, False)])
def test_adopt_takes_nothing_from_an_operator_that_runs(made, run, s3, hours, stays):
    ids = made([50, 30], tags={OBJECT_TAG: "team/db"})
    s3.store.now = datetime.now(UTC) - timedelta(hours=hours)
    register_writer(s3.store, SITE, THEIRS)
    said = run(f"{PRUNE} --adopt").err
    assert (ids[0] in left(s3)) == (f"another cluster ({THEIRS})" in said) == stays


def test_through_a_backup_bank_only_orphans_of_this_or_a_deleted_namespace_are_adopted(made, s3):
    [ours], [gone], [next_door] = (made([5], tags={OBJECT_TAG: f"{each}/db"}) for each in ("team", "gone", "shop"))
    [unknown] = made([5])
    backups, _ = from_bank.sample_bank(bank_on(s3.store, now=lambda: datetime.now(UTC)), 10, None)
    pruner = PruneContext(datetime.now(UTC), adopts=True, other_operator="ours runs", other_namespaces={"shop"})
    assert {ours, gone, next_door, unknown} - prune_refusals(backups, pruner).keys() == {ours, gone}


@pytest.mark.sweep
def test_a_nightly_prune_keeps_up_with_hourly_backups(made, run, s3):
    for day in (4, 3):
        newest = made(range(day * 24, day * 24 - 24, -1), tags=OURS)[-1]
        run(PRUNE)
        assert left(s3) == {newest}


@pytest.mark.parametrize(("deleted_days_ago", "limit"), [(None, 10), (0, 10), (7, 14), (60, 16)])
def test_the_default_limit_follows_a_weekly_prune_but_not_an_old_deletion(deleted_days_ago, limit):
    now = datetime.now(UTC)
    times = (now - timedelta(days=day, hours=1) for day in range(60))
    keys = ((PointKey(SITE, layout.ulid(int(at.timestamp() * 1000) << 80), VOLUME), at) for at in times)
    last_at = None if deleted_days_ago is None else now - timedelta(days=deleted_days_ago)
    assert default_delete_limit([Backup(key=key, at=at) for key, at in keys], last_at) == limit


def test_it_says_when_it_falls_behind(made, run, s3):
    ids = made(range(14 * 24, 0, -24), tags=OURS)
    assert "3 more are left" in run(PRUNE, 75).err
    run(PRUNE)
    assert left(s3) == {ids[-1]}
