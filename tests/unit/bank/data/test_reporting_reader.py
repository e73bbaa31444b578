"""Whoever meets damage reports it, with every backup that uses the chunk; and nothing else is reported."""

import random
import socket
from contextlib import suppress

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.damage_scope import DamageWriter
from cinderbank.bank.data.reporting_reader import MAX_PROMPT_REPORTS
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.metadata.damage_reports import (
    OUTDATED,
    Damage,
    DamageReport,
    known_damage,
    put_new_report,
    read_reports,
)
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.errors import AuthRefused, CinderbankError, DataCorrupt, Forbidden, SourceGone, StoreFull, Unavailable
from cinderbank.facts import BackupSelector, Device
from cinderbank.nbd.server import serve_backup
from cinderbank.ports.jobs import RestoreTransfer, UpdateTransfer
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from cinderbank.transfer.update import run_update
from tests.fakes import nbd_client
from tests.fakes.backups import CHUNK, IMAGE, NOW, SITE, VOLUME, bank_on
from tests.fakes.copies import Pair
from tests.fakes.glance_images import FakeGlance, Image
from tests.fakes.replicated_store import ReplicatedStore
from tests.fakes.volumes import BACKUPS, Volume

SIZE = 8 * CHUNK
KEYED = {"keks": [KeyEncryptionKey(bytes(range(32)))]}
DATA_KEY_BIT, ENCRYPTION_BIT, DATA_BIT = 8 * 20, 8 * 6, 8 * 100


def history(**more):
    """Four backups. The chunk 5 of backups 1 to 3 was stored by backup 1; backup 0 has other data there."""
    rng = random.Random(1)
    volume = Volume(rng.randbytes(SIZE), **more)
    for number, index in enumerate((0, 5, 1, 2)):
        volume.write(index * CHUNK, rng.randbytes(CHUNK))
        volume.back_up(number)
    return volume


def key_of(volume, number=1, index=5):
    return volume.objects(number)[index][-1].key


def damaged(volume):
    return sorted(BACKUPS.index(backup_id) for _, backup_id in volume.bank().damaged_backups())


def reports(volume):
    return [key for key, _ in read_reports(volume.store)]


def meter():
    return ProgressMeter(SIZE, lambda progress: None)


def read(bank, number=2, indexes=None):
    with bank.reporting(bank.open_backup(SITE, BACKUPS[number])) as reader:
        return b"".join(reader.read_chunk(it) for it in reader.entries() if indexes is None or it.index in indexes)


def fails(bank, number=2, indexes=None, error=DataCorrupt):
    with pytest.raises(error) as raised:
        read(bank, number, indexes)
    return raised.value.message


def check(volume, level, **plan):
    verdicts = []
    Checker(volume.bank(), CheckPlan(level, **plan), verdicts.append).run()
    return [BACKUPS.index(each.backup_id) for each in verdicts if each.outcome != "ok"]


def on_request(volume, verb, part, act, nth=1):
    """Call `act` before the nth such request."""
    seen = []

    def hook(count, its_verb, key):
        if its_verb == verb and part in key:
            seen.append(key)
            if len(seen) == nth:
                act()

    volume.store.before_request = hook


def raising(error):
    def act():
        raise error

    return act


# Each kind of reader


def empty_device(folder):
    (folder / "disk").write_bytes(bytes(SIZE))
    return Device(VOLUME, "claim", SIZE, path=str(folder / "disk"))


def restore_through_glance(bank, folder, salvage=False):
    glance = FakeGlance()
    glance.images[IMAGE] = Image()
    run_restore(RestoreTransfer(SITE, BACKUPS[2], 1, IMAGE, SIZE, salvage), bank, glance.api(), meter(), lambda _: None)


def serve(bank, folder):
    errors = []
    with (
        serve_backup(bank, bank.open_backup(SITE, BACKUPS[2]), folder / "nbd", errors.append),
        socket.socket(socket.AF_UNIX) as client,
    ):
        client.connect(str(folder / "nbd"))
        reads = nbd_client.request(nbd_client.READ, 5 * CHUNK, 512) + nbd_client.request(nbd_client.DISCONNECT)
        client.sendall(nbd_client.SIMPLE + reads)
        while client.recv(CHUNK):
            pass
        assert bank.damaged_backups(), "a server reports at once, not when it ends"
    raise errors[0]


READERS = {
    "a restore through Glance": restore_through_glance,
    "a restore to a device": lambda bank, folder: run_restore(
        RestoreTransfer(SITE, BACKUPS[2], 1, empty_device(folder), SIZE), bank, None, meter()
    ),
    "a standby": lambda bank, folder: run_update(
        UpdateTransfer(SITE, BACKUPS[2], empty_device(folder), 1), bank, meter()
    ),
    "a copy": lambda bank, folder: Pair(bank.store).copy(SIZE, BACKUPS[2], source=bank),
    "a file restore": serve,
}


@pytest.mark.parametrize("reader", READERS)
def test_a_reader_reports_every_backup_with_the_chunk_and_the_next_backup_is_good(reader, tmp_path_factory):
    volume = history()
    volume.store.flip(key_of(volume), DATA_BIT)
    with pytest.raises(DataCorrupt, match=r"chunk 5 .* marked as damaged"):
        READERS[reader](volume.bank(), tmp_path_factory.mktemp("r"))
    assert damaged(volume) == [1, 2, 3]
    assert volume.bank().select(BackupSelector(volume_id=VOLUME)).backup_id == BACKUPS[0]
    volume.store.requests.clear()
    volume.back_up(4)
    assert volume.chunk_puts() == [layout.chunk(SITE, BACKUPS[4], 1, 5)]
    assert volume.read(4) == volume.content
    assert volume.bank().select(BackupSelector(volume_id=VOLUME)).backup_id == BACKUPS[4]


def test_a_salvage_reports_too(tmp_path):
    volume = history()
    del volume.store.objects[key_of(volume)]
    restore_through_glance(volume.bank(), tmp_path, salvage=True)
    assert damaged(volume) == [1, 2, 3]


def test_the_look_for_chunks_before_a_restore_reports_each_that_is_missing():
    volume = history()
    for key in key_of(volume), key_of(volume, 0, 7):
        del volume.store.objects[key]
    found = volume.bank().find_chunks(SITE, BACKUPS[3])
    assert found.missing == 2 and "marked as damaged" in found.cause
    assert damaged(volume) == [0, 1, 2, 3]


# Each kind of damage


HARMS = {
    "missing": ({}, lambda store, key: store.objects.pop(key)),
    "cut short": ({}, lambda store, key: store.put(key, store.objects[key][:-1])),
    "too long": ({}, lambda store, key: store.put(key, store.objects[key] * 100)),
    "of an unknown version": ({}, lambda store, key: store.flip(key, 8 * 4 + 6)),
    "seemingly encrypted": ({}, lambda store, key: store.flip(key, ENCRYPTION_BIT)),
    "encrypted and changed": (KEYED, lambda store, key: store.flip(key, DATA_BIT)),
    "seemingly under another key": (KEYED, lambda store, key: store.flip(key, DATA_KEY_BIT)),
}


@pytest.mark.parametrize("harm", HARMS)
def test_damage_of_a_chunk(harm):
    options, do_harm = HARMS[harm]
    volume = history(options=options)
    do_harm(volume.store, key_of(volume))
    fails(volume.bank())
    assert damaged(volume) == [1, 2, 3]
    assert check(volume, Level.EXISTENCE) == damaged(volume) == [1, 2, 3]


def test_the_look_for_chunks_tells_a_damaged_key_id_from_a_missing_key():
    volume = history(options=KEYED)
    volume.store.flip(key_of(volume), DATA_KEY_BIT)
    assert not volume.bank().find_chunks(SITE, BACKUPS[2]).is_intact
    assert damaged(volume) == [1, 2, 3]


@pytest.mark.parametrize(("at", "expected"), [(0, [0, 1, 2]), (1, [1, 2])], ids=["the full chunk", "its patch"])
def test_only_the_damaged_object_of_a_patched_chunk_is_reported(at, expected):
    volume = Volume(random.Random(1).randbytes(SIZE), block_bytes=64)
    for number in range(3):
        volume.write(5 * CHUNK + number * 64, b"new")
        volume.back_up(number)
    del volume.store.objects[volume.objects(2)[5][at].key]
    fails(volume.bank())
    assert damaged(volume) == expected
    volume.back_up(3)
    assert volume.read(3) == volume.content


def test_a_pack_is_found_in_an_index_part_other_than_that_of_its_number():
    volume = Volume(random.Random(1).randbytes(SIZE), block_bytes=64)
    volume.back_up(0)
    for index in 0, 7:
        volume.write(index * CHUNK, b"new")
    volume.back_up(1)
    volume.write(0, bytes(CHUNK))
    volume.back_up(2)
    pack = volume.objects(1)[0][-1]
    assert pack.number == 0 and pack == volume.objects(2)[-1][-1]
    del volume.store.objects[pack.key]
    fails(volume.bank(), 1)
    assert damaged(volume) == [1, 2]


@pytest.mark.parametrize(
    "key",
    [layout.manifest(SITE, BACKUPS[2], VOLUME), layout.index_part(SITE, BACKUPS[2], VOLUME, 1, 1)],
    ids=["manifest", "index"],
)
def test_lost_metadata_damages_only_its_backup(key, tmp_path):
    volume = history()
    volume.store.spoil(key)
    with pytest.raises(DataCorrupt):
        restore_through_glance(volume.bank(), tmp_path)
    assert damaged(volume) == [2]


def test_a_restore_that_fails_while_it_looks_up_the_backup_reports_it():
    volume = history()
    volume.store.lose(layout.manifest(SITE, BACKUPS[2], VOLUME))
    with pytest.raises(DataCorrupt):
        volume.bank().find(BACKUPS[2])
    assert damaged(volume) == [2]


# What is no damage


@pytest.mark.parametrize("part", ["chunk", "pack", "index"])
def test_a_read_that_fails_once_is_repeated(part):
    volume = Volume(random.Random(1).randbytes(SIZE), block_bytes=64)
    for number in range(2):
        volume.write(0, b"%d" % number)
        volume.back_up(number)
    full, pack = volume.objects(1)[0]
    key = {"chunk": full.key, "pack": pack.key, "index": layout.index_part(SITE, BACKUPS[1], VOLUME, 1, 0)}[part]
    good = dict(volume.store.objects)
    volume.store.objects.pop(layout.second_copy(key), None)
    volume.store.flip(key, DATA_BIT)
    on_request(volume, "GET", key, lambda: volume.store.objects.update(good), nth=2)
    assert read(volume.bank(), 1) == volume.content
    assert not reports(volume)


@pytest.mark.parametrize("error", [Unavailable, AuthRefused, Forbidden])
@pytest.mark.parametrize("nth", [1, 2])
def test_an_outage_or_refused_credentials_are_no_damage(error, nth):
    volume = history()
    volume.store.flip(key := key_of(volume), DATA_BIT)
    on_request(volume, "GET", key, raising(error("no")), nth)
    fails(volume.bank(), error=error)
    assert not reports(volume)


@pytest.mark.parametrize("part", ["/chunks/", "/index/", "/manifest"])
def test_an_archived_object_is_no_damage(part):
    volume = history()
    volume.store.archive(part)
    assert "archive" in fails(volume.bank())
    with suppress(DataCorrupt):
        volume.bank().find_chunks(SITE, BACKUPS[2])
    assert not reports(volume)


@pytest.mark.parametrize("loss", ["not configured", "another one", "lost", "damaged"])
def test_a_missing_key_is_no_damage(loss):
    volume = history(options=KEYED)
    for key in [each for each in volume.store.objects if each.startswith(layout.KEYS)]:
        {"lost": volume.store.lose, "damaged": volume.store.spoil}.get(loss, str)(key)
    keks = {"not configured": [], "another one": [KeyEncryptionKey(bytes(32))]}.get(loss, KEYED["keks"])
    fails(bank_on(volume.store, keks=keks), error=CinderbankError)
    assert not reports(volume)


def test_a_missing_key_of_reused_chunks_is_no_damage():
    volume = history(options=KEYED)
    key = key_of(volume)
    body = volume.store.objects[key]
    volume.store.objects[key] = body[:8] + random.Random(2).randbytes(16) + body[24:]
    assert "data key" in fails(volume.bank())
    assert not reports(volume)


def test_the_chunks_of_a_backup_that_is_deleted_meanwhile_are_no_damage():
    volume = history()
    on_request(volume, "GET", key_of(volume, 3, 2), lambda: volume.bank().delete(SITE, BACKUPS[3]))
    assert "no longer in the bank" in fails(volume.bank(), 3)
    assert not reports(volume)


# Where the report cannot be written


def test_a_read_only_reader_advises_the_full_check():
    volume = history()
    del volume.store.objects[key_of(volume)]
    message = fails(bank_on(volume.store, read_only=True))
    assert "is missing" in message and f"First run `cinderbank bank check --level full --volume {VOLUME}`" in message
    assert not reports(volume)


@pytest.mark.parametrize("error", [Forbidden, StoreFull, Unavailable])
def test_a_refused_report_does_not_hide_the_damage_and_is_tried_again(error):
    volume = history()
    del volume.store.objects[key_of(volume)]
    volume.store.fail_next("PUT", error("no"))
    message = fails(volume.bank())
    assert "is missing" in message and "First run `cinderbank bank check --level full" in message
    assert damaged(volume) == [1, 2, 3]


def test_another_site_reports_below_its_own_name_and_the_owner_stores_the_chunk_again():
    volume = history()
    volume.store.flip(key_of(volume), DATA_BIT)
    before = set(volume.store.objects)
    fails(bank_on(volume.store, "site-b"))
    assert all(key.startswith("scrub/site-b/") for key in set(volume.store.objects) - before)
    assert damaged(volume) == [1, 2, 3]
    volume.back_up(4)
    assert volume.read(4) == volume.content


# Reports and their end


def test_reports_add_up_and_are_not_repeated():
    volume = history()
    first, second = key_of(volume), key_of(volume, 0, 5)
    for key in first, second:
        volume.store.flip(key, DATA_BIT)
    for number in 2, 0, 3, 0:
        fails(volume.bank(), number)
    assert len(reports(volume)) == 2 and damaged(volume) == [0, 1, 2, 3]
    assert sum(ranges.count() for ranges in known_damage(volume.store).chunks.values()) == 2


def test_many_lost_chunks_make_few_reports_that_name_them_all():
    volume = Volume(random.Random(1).randbytes(40 * CHUNK))
    volume.back_up(0)
    for (full,) in volume.objects(0):
        del volume.store.objects[full.key]
    bank = volume.bank()
    with bank.reporting(bank.open_backup(SITE, BACKUPS[0])) as reader:
        for entry in reader.entries():
            with pytest.raises(DataCorrupt):
                reader.read_chunk(entry)
    assert len(reports(volume)) == MAX_PROMPT_REPORTS + 1
    assert [list(ranges) for ranges in known_damage(volume.store).chunks.values()] == [[(0, 39)]]


@pytest.mark.parametrize("level", [Level.MANIFEST, Level.EXISTENCE])
def test_a_shallow_check_confirms_the_report_until_the_chunk_is_back(level):
    volume = history()
    volume.store.flip(key := key_of(volume), DATA_BIT)
    fails(volume.bank())
    assert check(volume, level) == damaged(volume) == [1, 2, 3]
    volume.store.flip(key, DATA_BIT)
    assert read(volume.bank()) == volume.contents[2], "a restore by ID still tries"
    assert volume.bank().find_chunks(SITE, BACKUPS[2]).is_intact
    assert check(volume, Level.FULL) == damaged(volume) == []


def test_the_check_of_one_backup_names_the_others_that_use_its_lost_chunk():
    volume = history()
    volume.store.flip(key_of(volume), DATA_BIT)
    assert check(volume, Level.FULL, backup_id=BACKUPS[2]) == [2]
    assert damaged(volume) == [1, 2, 3]


def test_a_site_cannot_call_the_backups_of_another_outdated():
    volume = history()
    report = DamageReport(NOW, OUTDATED, Damage(backups={layout.SessionRef(SITE, BACKUPS[1]): VOLUME}))
    put_new_report(volume.store, "site-b", report)
    assert damaged(volume) == []


def test_a_backup_that_is_listed_only_by_its_intent_is_named():
    volume = history(store=ReplicatedStore())
    with volume.store.missing("/backups/", "/seals/"):
        volume.back_up(4)
    volume.store.flip(key_of(volume), DATA_BIT)
    fails(volume.bank())
    assert damaged(volume) == [1, 2, 3, 4]


# A backup in flight


def is_refused(volume, number):
    with pytest.raises(SourceGone, match="found damaged in the meantime") as raised:
        volume.bank().commit(SITE, BACKUPS[number], VOLUME)
    return raised.value.reason == "SessionBroken" and volume.bank().find(BACKUPS[number]) is None


def reported_during_transfer():
    volume = history()
    volume.store.flip(key_of(volume), DATA_BIT)
    on_request(volume, "PUT", f"{BACKUPS[4]}/manifest", lambda: fails(volume.bank()))
    volume.transfer(4)
    return volume


def test_a_backup_that_has_reused_the_chunk_is_not_committed():
    volume = reported_during_transfer()
    assert is_refused(volume, 4)
    volume.back_up(5)
    assert volume.read(5) == volume.content and 5 not in damaged(volume)


def test_a_repair_that_commits_such_a_backup_reports_it():
    volume = reported_during_transfer()
    volume.store.objects.pop(layout.intent(SITE, BACKUPS[4]))
    list(Repair(volume.store, None, NOW, mends=True).run())
    assert volume.bank().find(BACKUPS[4]) and damaged(volume) == [1, 2, 3, 4]


def test_a_backup_that_is_committed_while_the_report_is_being_written_is_named():
    volume = history()
    volume.store.flip(key_of(volume), DATA_BIT)
    # The hook holds the lock of the first store, so the backup needs another one with the same objects.
    meanwhile = Volume(volume.content)
    meanwhile.store.objects = volume.store.objects
    on_request(volume, "PUT", layout.SCRUBS, lambda: meanwhile.back_up(4))
    fails(volume.bank())
    assert damaged(volume) == [1, 2, 3, 4]


def test_a_backup_that_has_passed_the_check_of_its_commit_is_named():
    volume = history()
    volume.store.flip(key_of(volume), DATA_BIT)
    on_request(volume, "PUT", layout.commit_record(SITE, BACKUPS[4], VOLUME), lambda: fails(volume.bank()))
    volume.back_up(4)
    assert damaged(volume) == [1, 2, 3, 4]


def test_a_backup_in_flight_that_has_other_data_there_is_committed():
    volume = history()
    volume.store.flip(key_of(volume), DATA_BIT)
    volume.write(5 * CHUNK, b"new")
    on_request(volume, "PUT", f"{BACKUPS[4]}/manifest", lambda: fails(volume.bank()))
    volume.back_up(4)
    assert damaged(volume) == [1, 2, 3]


def test_a_copy_that_has_reused_a_reported_chunk_gives_up_its_id():
    volume = history()
    pair = Pair(volume.store)
    target = Volume(b"", pair.target)
    pair.copy(SIZE, BACKUPS[1])
    lost, damage = target.objects(1)[5][0], Damage(backups={layout.SessionRef(SITE, BACKUPS[1]): VOLUME})
    damage.add_chunk(lost.ref, lost.number)
    writer = DamageWriter(pair.target, SITE, None, lambda: NOW)
    on_request(target, "PUT", f"{BACKUPS[2]}/manifest", lambda: writer.report(damage))
    with pytest.raises(SourceGone, match="found damaged in the meantime"):
        pair.copy(SIZE, BACKUPS[2])
    assert pair.bank_b().observe(SITE, BACKUPS[2]).has_tombstone
