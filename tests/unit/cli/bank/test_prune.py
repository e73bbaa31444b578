"""`cinderbank bank prune` applies the rules of policies to a bank alone."""

import json
import shlex
import uuid
from datetime import timedelta

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.format.records import Tombstone, TombstoneCause
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.lineage import OBJECT_TAG
from tests.fakes.backups import NOW, SITE, VOLUME, bank_on, sample, write_chunks
from tests.fakes.many_backups import numbered_id

DAY = 24 * 3600
OTHER = str(uuid.UUID(int=7, version=4))


@pytest.fixture
def back_up_on(s3, bank_file):
    """Makes a backup on each of these days, and returns their ids."""
    bank_file.write_text(f"{s3.bank_file}site: {SITE}\n")

    def back_up_on(days, volume_id=VOLUME, keks=(), **about):
        bank, ids = bank_on(s3.store, keks=keks, now=lambda: NOW + timedelta(days=max(days) + 1)), []
        for day in days:
            ids.append(backup_id := numbered_id(int(day * DAY) + (volume_id != VOLUME)))
            bank.open_session(SITE, backup_id, volume_id, incremental=False)
            described = {"volume_id": volume_id, "snapshot_at": listing.begun_at(backup_id), **about}
            where = {"bank_id": bank.open().bank_id, "backup_id": backup_id, "keys": bank.writing_keys()}
            write_chunks(s3.store, sample("tr"), **where, about=described)
            bank.commit(SITE, backup_id, volume_id)
        return ids

    return back_up_on


@pytest.fixture
def prune(s3, capsys):
    """Returns the ids of the backups that are left, and what the command has said."""

    def prune(words, code=0):
        found = cli.main(["bank", "prune", "--time-zone", "Etc/UTC", *shlex.split(words)])
        said = capsys.readouterr()
        assert found == code, said
        return [each.backup_id for each in listing.list_backup_keys(s3.store)], said

    return prune


def test_two_days_of_cron(back_up_on, prune, s3):
    ids, other = back_up_on([0, 1, 2, 2.1, 3]), back_up_on([0], OTHER)
    before = dict(s3.store.objects)
    assert "specify what to keep" in prune("--yes", 64)[1].err
    with pytest.raises(SystemExit):
        prune("--keep-last 1 --volume '' --yes")
    assert "add --yes" in prune("--keep-daily 2", 64)[1].err
    rows = json.loads(prune("--keep-daily 2 --dry-run -o json")[1].out)["backups"]
    assert {row["backupID"]: row["why"] for row in rows if row["kept"]} == {
        ids[3]: ["Daily"],
        ids[4]: ["MinGood", "Daily"],
        other[0]: ["MinGood", "Daily"],
    }
    assert s3.store.objects == before

    assert prune("--keep-daily 2 --yes")[0] == [*other, *ids[3:]]
    ids += back_up_on([4])
    assert prune("--keep-daily 2 --yes")[0] == [*other, *ids[4:]]
    assert cli.main(["bank", "check", "--level", "full"]) == 0


def test_deletions_are_limited_and_can_be_narrowed(back_up_on, prune):
    ids, tagged = back_up_on(range(3)), back_up_on(range(3), OTHER, volume_name="logs", tags={"by": "cron"})
    left, said = prune("--keep-last 1 --tag by=cron --max-deletes 1 --yes")
    assert set(left) == {*ids, *tagged[1:]} and "1 more are left" in said.err
    assert set(prune("--keep-within 1d --volume db --yes")[0]) == {*ids[1:], *tagged[1:]}


def test_nothing_goes_while_the_newest_backup_lacks_a_chunk(back_up_on, prune, s3):
    ids = back_up_on(range(3))
    del s3.store.objects[layout.chunk(SITE, ids[-1], 1, 0)]
    left, said = prune("--keep-last 1 --yes", 1)
    assert left == ids and "1 chunks are missing" in said.err and "NewestFailed" in said.out


def test_nothing_goes_that_cannot_be_read(back_up_on, prune, tmp_path):
    ids = back_up_on(range(3), keks=[generate_kek(tmp_path / "a.key")])
    assert prune("--keep-last 1 --yes", 2)[0] == ids


def test_backups_of_an_operator_and_of_other_sites_are_left_alone(back_up_on, prune, s3, bank_file):
    ids = back_up_on(range(2), tags={OBJECT_TAG: "team/db"})
    left, said = prune("--keep-last 1 --yes")
    assert left == ids and "2 backups belong to an operator" in said.err
    own = bank_file.read_text()
    bank_file.write_text(s3.bank_file)
    left, said = prune("--keep-last 1 --adopt --yes")
    assert left == ids and f"Sites with backups: {SITE}" in said.err
    bank_file.write_text(own)
    assert prune("--keep-last 1 --adopt --yes")[0] == ids[1:]


def test_the_last_complete_set_of_a_server_stays(back_up_on, prune):
    def server(day):
        volumes = [{"volumeID": each} for each in (VOLUME, OTHER)]
        return json.dumps({"id": "s", "name": "db", "setID": f"night-{day}", "volumes": volumes})

    ids = [back_up_on([day], each, server=server(day))[0] for day in (0, 1) for each in (VOLUME, OTHER)]
    ids += back_up_on([2], server=server(2))
    assert "prune all volumes together" in prune(f"--keep-last 1 --volume {VOLUME} --yes", 64)[1].err
    left, said = prune("--keep-last 1 --yes")
    assert left == ids[2:] and "WholeServer" in said.out


@pytest.mark.sweep
def test_the_requests_for_each_deletion_do_not_grow_with_the_bank(back_up_on, prune, s3):
    requests = {}
    for volume_id, count in ((VOLUME, 15), (OTHER, 60)):
        back_up_on(range(count), volume_id)
        before = len(s3.store.requests)
        prune("--keep-last 1 --max-deletes 1000 --yes")
        requests[count] = (len(s3.store.requests) - before) / (count - 1)
    assert requests[60] <= 1.3 * requests[15]


def test_a_prune_with_nothing_to_delete_completes_an_interrupted_one(back_up_on, prune, s3):
    first, second = back_up_on([0, 1])
    s3.store.put(layout.tombstone(SITE, first), Tombstone(VOLUME, TombstoneCause.DELETING).dump())
    assert prune("--keep-last 1 --yes")[0] == [second]
    assert [key for key in s3.store.objects if first in key] == [layout.tombstone(SITE, first)]
