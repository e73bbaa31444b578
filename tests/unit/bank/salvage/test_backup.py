"""Salvage of backups with patches: what is not listed as lost or unproven is right, and little is listed."""

import random
from dataclasses import replace
from functools import cache
from itertools import combinations

import pytest

from cinderbank.bank.format.chunk import EnvelopeKind
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.salvage.backup import BackupSalvage
from cinderbank.bank.salvage.lookup import find_traces
from cinderbank.cli.bank.export import SalvageExport
from cinderbank.errors import Unavailable
from cinderbank.ports.jobs import RestoreTransfer
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from tests.crash.bank.whole_bank import copy_of
from tests.fakes.backups import CHUNK, IMAGE, SITE, VOLUME
from tests.fakes.glance_images import FakeGlance, Image
from tests.fakes.volumes import BACKUPS, database
from tests.sweeps import sample_and_all, sampled
from tests.unit.bank.data.test_patches import either, needed, stored

KINDS = ("seals", "manifest", "index")
LOSSES = [each for count in (1, 2, 3) for each in combinations(KINDS, count)]
DAYS, LAST = 11, 65
DATA = (0, 1, 2, 3, 4, 5, 6, 7, 64, LAST)
"""The other chunks are holes. The last one is short."""


@cache
def history(is_encrypted):
    """After the first day there are only packs and block hashes. The tenth one merges."""
    rng = random.Random(1)
    volume = database(rng, LAST + 1, is_encrypted=is_encrypted)
    volume.write(8 * CHUNK, bytes(56 * CHUNK))
    for number in range(DAYS):
        for index in (number % 7, (number + 3) % 7, *[LAST] * (number % 3 == 0)):
            volume.write(index * CHUNK + rng.randrange(3000), rng.randbytes(2))
        volume.back_up(number)
    assert all(BACKUPS[0] in key for key in stored(volume, EnvelopeKind.BY_KEY))
    assert {key for key in needed(volume, 8) if BACKUPS[8] in key} - needed(volume, 9)
    return volume


def bank_with(is_encrypted, *kept):
    volume = replace(history(is_encrypted), store=copy_of(history(is_encrypted).store))
    for number in sorted(set(range(DAYS)) - set(kept)) if kept else ():
        volume.bank().delete(SITE, BACKUPS[number])
    collect(volume.store, SITE, volume.bank().keys, GcRules(max_delete_percent=100))
    return volume


def lose(volume, number, kinds):
    for key in list(volume.store.objects):
        if BACKUPS[number] in key and any(kind in key for kind in kinds):
            del volume.store.objects[key]


class Written(bytearray):
    write = bytearray.extend

    def zeros(self, count):
        self.extend(bytes(count))


def salvage(volume, number, volume_id=VOLUME):
    """Returns the chunks that are wrong, lost and unproven."""
    left = replace(find_traces(volume.store, SITE, BACKUPS[number]), volume_id=volume_id)
    written, content = Written(), volume.contents[number]
    done = SalvageExport(BackupSalvage(volume.store, left, volume.bank().keys), written, 2)
    done.write_all(lambda _: None)
    lost, unproven = (
        {at for first, last in each for at in range(first, last + 1)} for each in (done.lost, done.unproven)
    )
    starts = range(0, len(written), CHUNK)
    wrong = {at // CHUNK for at in starts if written[at : at + CHUNK] != content[at : at + CHUNK]}
    assert wrong <= lost | unproven
    return wrong | set(range(len(starts), -(-len(content) // CHUNK))), lost, unproven


def patched_by(volume, number):
    return {each[0].number for each in volume.objects(number) if each[-1].ref.backup_id == BACKUPS[number]}


NUMBERS_AND_KEPT = [(0, ()), (6, ()), (8, ()), (9, ()), (10, ()), (6, (6, 7)), (6, (2, 6)), (9, (9,))]


@pytest.mark.parametrize(
    ("is_encrypted", "number", "kept"),
    sampled([(it, *each) for it in (False, True) for each in NUMBERS_AND_KEPT], 3, unpack=True),
    ids=str,
)
def test_every_byte_is_found_and_its_own_patches_are_proven(is_encrypted, number, kept):
    whole = bank_with(is_encrypted, *kept)
    own = patched_by(whole, number) if number else set()
    for kinds in LOSSES:
        volume = replace(whole, store=copy_of(whole.store))
        lose(volume, number, kinds)
        wrong, lost, unproven = salvage(volume, number)
        assert not wrong and not lost and not unproven & own, kinds
        if "manifest" not in kinds or ("index" not in kinds and not is_encrypted):
            assert not unproven, kinds


@either
def test_packs_alone_tell_their_chunks_and_block_hashes_are_no_part_of_the_volume(is_encrypted):
    volume = bank_with(is_encrypted)
    own = patched_by(volume, 9)
    for number in range(DAYS):
        lose(volume, number, KINDS)
    wrong, lost, unproven = salvage(volume, 9, None)
    assert (wrong, lost, unproven) == (set(DATA) - own, set(), set(range(LAST + 1)) - own)


@either
@pytest.mark.parametrize("kinds", [(), ("manifest",), ("index",), KINDS], ids="+".join)
@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_no_further_damage_makes_wrong_bytes_proven(is_encrypted, kinds, stride):
    whole = bank_with(is_encrypted, 5, 6, 7)
    needs = whole.objects(6)
    lose(whole, 6, kinds)
    for at, key in [*enumerate(sorted(stored(whole)))][::stride]:
        volume = replace(whole, store=copy_of(whole.store))
        # The object, its kind, or a byte of its payload.
        volume.store.objects.pop(key) if at % 3 == 0 else volume.store.flip(key, 8 * (7 if at % 3 == 1 else 200))
        wrong, _, _ = salvage(volume, 6)
        if "index" not in kinds:
            assert wrong <= {objects[0].number for objects in needs if key in {each.key for each in objects}}, key


@either
def test_patches_of_two_attempts_and_a_volume_that_has_grown(is_encrypted):
    volume = replace(bank_with(is_encrypted), contents={})
    volume.write(100, b"patched")
    volume.write(64 * CHUNK, b"patched")
    volume.content += random.Random(2).randbytes(2 * CHUNK)

    def fail(count, verb, key):
        if verb == "PUT" and key.endswith("/00000040"):
            raise Unavailable("away")

    volume.store.before_request = fail
    with pytest.raises(Unavailable):
        volume.transfer(11)
    volume.store.before_request = lambda *_: None
    volume.back_up(11, attempt=2)
    assert {objects[-1].ref.attempt for objects in volume.objects(11) if BACKUPS[11] in objects[-1].key} == {1, 2}
    for kinds in (("manifest",), KINDS):
        lose(volume, 11, kinds)
        assert salvage(volume, 11)[:2] == (set(), set())


def test_an_outage_is_no_lost_pack():
    volume = bank_with(False)
    pack = min(key for key in stored(volume, EnvelopeKind.PATCHES) if BACKUPS[10] in key)
    lose(volume, 10, KINDS)

    def away(count, verb, key):
        if key == pack:
            raise Unavailable("away")

    volume.store.before_request = away
    with pytest.raises(Unavailable):
        salvage(volume, 10)


@either
def test_a_restore_with_salvage_loses_exactly_the_chunks_of_a_lost_pack(is_encrypted):
    volume, glance = bank_with(is_encrypted), FakeGlance()
    pack = min(key for key in stored(volume, EnvelopeKind.PATCHES) if BACKUPS[2] in key)
    content = bytearray(volume.contents[5])
    del volume.store.objects[pack]
    for index in (2, 5):
        content[index * CHUNK : (index + 1) * CHUNK] = bytes(CHUNK)
    glance.images[IMAGE] = Image()
    transfer = RestoreTransfer(SITE, BACKUPS[5], 1, IMAGE, len(content), True)
    meter = ProgressMeter(len(content), lambda _: None)
    done = run_restore(transfer, volume.bank(), glance.api(), meter, sleep=lambda _: None)
    assert glance.images[IMAGE].data == content
    assert done.lost.ranges == ((2 * CHUNK, 3 * CHUNK - 1), (5 * CHUNK, 6 * CHUNK - 1))
