"""Tests the update of a standby volume and the restore into a clone, with direct I/O on a file."""

import random
from dataclasses import replace

import pytest

from cinderbank.bank.data.difference import bytes_to_fetch
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.errors import DataCorrupt
from cinderbank.facts import MIB, Device, StandbyUpdateResult
from cinderbank.ports.jobs import RestoreTransfer, UpdateTransfer
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from cinderbank.transfer.transport.update import SAMPLE_STRIDE
from cinderbank.transfer.update import run_update
from tests.fakes.backups import SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.object_store import Crash, MemoryStore
from tests.fakes.volumes import BACKUPS

CHUNK, BLOCK = MIB // 4, 4096
CHANGES_ONLY = StandbyUpdateResult(compared_all=False)


class StandbyDevice:
    """A source volume, its backups by number, and a device that has the first of them."""

    def __init__(self, folder, keks):
        self.rng, self.store = random.Random(1), MemoryStore()
        self.bank, self.path = bank_on(self.store, keks=keks), folder / "standby"
        self.source = bytearray(self.rng.randbytes(8 * CHUNK) + bytes(2 * CHUNK))
        self.contents, self.hashes, self.base = [], [], 0
        self.path.write_bytes(self.source)
        self.back_up()

    def change(self, offset, length=100):
        self.source[offset : offset + length] = self.rng.randbytes(length)

    def tamper(self, offset, data=b"a stranger"):
        with self.path.open("r+b") as disk:
            disk.seek(offset)
            disk.write(data)

    def back_up(self, chunk_bytes=CHUNK):
        number, size, path = len(self.contents), len(self.source), self.path.with_name("source")
        path.write_bytes(self.source)
        transfer = replace(backup_transfer(self.source), backup_id=BACKUPS[number], image=device(path))
        self.bank.open_session(SITE, BACKUPS[number], VOLUME)
        run_backup(transfer, self.bank, None, meter(size), Geometry(size, chunk_bytes, 4, BLOCK))
        self.bank.commit(SITE, BACKUPS[number], VOLUME)
        self.contents.append(bytes(self.source))
        self.hashes.append(self.bank.find(BACKUPS[number]).content_hash)
        return number

    def run(self, number, **changes):
        target, base = device(self.path), self.base
        transfer = UpdateTransfer(SITE, BACKUPS[number], target, 1, BACKUPS[base], self.hashes[base], is_untouched=True)
        self.store.requests.clear()
        return run_update(replace(transfer, **changes), self.bank, meter(target.size_bytes))

    def update(self, number, **changes):
        """The device must then have the backup, followed by zeros."""
        size, done = self.path.stat().st_size, self.run(number, **changes)
        is_equal = self.path.read_bytes() == self.contents[number].ljust(size, b"\0")  # pytest's diff would be slow
        assert is_equal and done.content_hash == self.hashes[number]
        self.base = number
        return done.update

    def fetched(self):
        """The chunks and packs that the last update has read."""
        return {key for _, key in self.store.requests if "/chunks/" in key}

    def keys(self, number, index):
        """Of the full chunk, and then of the packs with its patches."""
        reader = BackupReader.open(self.store, SITE, BACKUPS[number], self.bank.keys)
        return [each.key for each in reader.manifest.objects([*reader.entries()][index])]


def device(path):
    return Device(VOLUME, "claim", path.stat().st_size, path=str(path))


def meter(size_bytes):
    return ProgressMeter(size_bytes, lambda progress: None)


@pytest.fixture(params=[(), (KeyEncryptionKey(bytes(range(32))),)], ids=["plain", "encrypted"])
def standby(request, tmp_path):
    return StandbyDevice(tmp_path, request.param)


def test_the_first_fill_leaves_no_old_data(standby):
    standby.tamper(0, b"\xee" * 11 * CHUNK)
    assert standby.update(0, base_id=None) == StandbyUpdateResult(compared_all=True)


@pytest.mark.parametrize("seed", range(3))
def test_random_changes_forwards_and_backwards(standby, seed):
    rng = random.Random(seed)
    for _ in range(6):
        for length in rng.choices([1, 100, BLOCK, 5 * BLOCK, 2 * CHUNK], k=6):
            at = rng.randrange(len(standby.source) - length)
            earlier = rng.choice(standby.contents)[at : at + length]
            standby.source[at : at + length] = rng.choice([rng.randbytes(length), bytes(length), earlier])
        assert standby.update(standby.back_up()) == CHANGES_ONLY
    for number in [*reversed(range(6)), *rng.sample(range(7), 7)]:
        assert standby.update(number, sample=number) == CHANGES_ONLY


def test_only_new_packs_are_fetched_for_a_patched_chunk(standby):
    for number, length in ((1, 6 * BLOCK), (2, 100)):
        standby.change(3 * CHUNK + 10 * number * BLOCK, length)
        standby.update(standby.back_up())
        _, *packs = standby.keys(number, 3)
        assert len(packs) == number
        assert standby.fetched() == set(packs) - set(standby.keys(number - 1, 3)) != set()
    assert standby.update(standby.back_up()) == CHANGES_ONLY and not standby.fetched()


def test_data_becomes_a_hole_and_a_hole_gets_data(standby):
    standby.source[CHUNK : 2 * CHUNK] = bytes(CHUNK)
    standby.change(9 * CHUNK + 5)
    assert standby.update(standby.back_up()) == CHANGES_ONLY
    assert standby.fetched() == set(standby.keys(1, 9))
    assert standby.update(0) == CHANGES_ONLY
    assert standby.fetched() == set(standby.keys(0, 1))


def test_growth_with_garbage_in_the_new_tail_and_back_to_the_shorter_backup(standby):
    standby.source += bytes(3 * CHUNK)
    standby.change(11 * CHUNK)
    standby.tamper(10 * CHUNK, b"\xee" * 4 * CHUNK)
    assert standby.update(standby.back_up()) == CHANGES_ONLY
    assert standby.update(0) == CHANGES_ONLY


@pytest.mark.parametrize("spare_bytes", [0, BLOCK, CHUNK])
def test_a_short_last_chunk(standby, spare_bytes):
    standby.change(10 * CHUNK, 33 * BLOCK)
    standby.tamper(10 * CHUNK, b"\xee" * (33 * BLOCK + spare_bytes))
    standby.update(standby.back_up())
    standby.change(len(standby.source) - 100)
    for number in (standby.back_up(), 1, 0, 2):
        assert standby.update(number) == CHANGES_ONLY


def test_a_backup_that_is_larger_than_the_volume_is_refused(standby):
    standby.change(0, 11 * CHUNK)
    with pytest.raises(DataCorrupt, match="and the volume"):
        standby.run(standby.back_up())
    assert standby.path.read_bytes() == standby.contents[0]


def test_with_an_expired_base_all_is_compared_and_only_the_changes_are_fetched(standby):
    standby.change(CHUNK)
    standby.change(5 * CHUNK, CHUNK)
    standby.back_up()
    standby.bank.delete(SITE, BACKUPS[0])
    assert standby.update(1) == StandbyUpdateResult(compared_all=True)
    assert standby.fetched() == {*standby.keys(1, 1)[1:], *standby.keys(1, 5)}


def test_a_base_with_another_hash_is_not_used(standby):
    standby.tamper(0)
    assert standby.update(0, base_hash="another").compared_all


def test_another_chunk_size(standby):
    standby.change(3 * CHUNK)
    assert standby.update(standby.back_up(2 * CHUNK)) == StandbyUpdateResult(compared_all=True)
    assert standby.fetched() == set(standby.keys(1, 1))
    assert standby.update(0) == StandbyUpdateResult(compared_all=True)


@pytest.mark.parametrize("changes", [{"sample": 2}, {"sample": SAMPLE_STRIDE + 9}, {"is_untouched": False}])
def test_a_sample_or_an_attachment_leads_to_the_repair_of_all_foreign_writes(standby, changes):
    for index in (2, 5, 9):
        standby.tamper(index * CHUNK + 7)
    assert standby.run(0, sample=3).update == CHANGES_ONLY
    assert standby.update(0, **changes) == StandbyUpdateResult(compared_all=True, foreign_bytes=3 * CHUNK)


def test_a_foreign_write_in_a_patched_chunk_leads_to_a_full_comparison(standby):
    standby.change(CHUNK)
    for index in (1, 5):
        standby.tamper(index * CHUNK + 9 * BLOCK)
    assert standby.update(standby.back_up()) == StandbyUpdateResult(compared_all=True, foreign_bytes=2 * CHUNK)


@pytest.mark.parametrize("then", [0, 1])
def test_an_interrupted_update_is_repeated_or_reverted(standby, then):
    standby.change(0)
    standby.change(CHUNK, 7 * CHUNK)
    [last] = standby.keys(standby.back_up(), 7)

    def die(count, verb, key):
        if key == last:
            raise Crash

    usual, standby.store.before_request = standby.store.before_request, die
    with pytest.raises(Crash):
        standby.run(1)
    standby.store.before_request = usual
    assert standby.path.read_bytes() not in standby.contents
    standby.tamper(7 * CHUNK, standby.source[7 * CHUNK : 7 * CHUNK + BLOCK])  # a chunk that was written in part
    standby.update(then, is_untouched=False)
    assert then == 0 or standby.fetched() == {last}


def test_the_estimate_is_what_an_update_fetches(standby):
    for offset, length in ((0, 100), (CHUNK, CHUNK), (BLOCK, 100), (9 * CHUNK, 100), (0, 0)):
        standby.change(offset, length)
        standby.back_up()
    for number in (1, 4, 5, 2, 0, 5):
        new, old = (
            BackupReader.open(standby.store, SITE, BACKUPS[it], standby.bank.keys) for it in (number, standby.base)
        )
        estimate = bytes_to_fetch(new, old)
        standby.update(number)
        assert estimate == sum(len(standby.store.objects[key]) for key in standby.fetched())


@pytest.mark.parametrize("changed", [(), (2,), (3, 9, 11), range(12)])
def test_a_restore_into_a_clone_fetches_only_the_chunks_that_differ(standby, changed):
    standby.tamper(10 * CHUNK, bytes(2 * CHUNK))
    for index in changed:
        standby.tamper((index + 1) * CHUNK - 10)
    target, progress = replace(device(standby.path), clone_of=VOLUME), meter(10 * CHUNK)
    standby.store.requests.clear()
    run_restore(RestoreTransfer(SITE, BACKUPS[0], 1, target, 10 * CHUNK), standby.bank, None, progress)
    is_equal = standby.path.read_bytes() == standby.contents[0] + bytes(2 * CHUNK)
    assert is_equal and standby.fetched() == {standby.keys(0, index)[0] for index in changed if index < 8}
    assert progress.now().bytes_reused == (12 - len(changed)) * CHUNK
