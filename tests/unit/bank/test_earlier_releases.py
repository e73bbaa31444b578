"""The real earlier releases meet a bank with patches: they refuse what they do not know, and delete nothing needed.
Those that know patches restore and delete what today's code has written. Stamps disturb none of them, and
those since 0.2.0 lose nothing in a bank with families."""

import hashlib
import os
import pickle
import subprocess
import sys
from datetime import timedelta

import pytest

from cinderbank.bank.data.reader import BackupReader
from tests.fakes.backups import SITE
from tests.fakes.relatives import link_keys
from tests.fakes.stamped_volume import stamp_keys
from tests.fixtures.releases import RELEASES, unpack
from tests.golden import make_families, make_stamps
from tests.golden.make_patches import make
from tests.unit.bank.test_golden_banks import GOLDEN, Golden, numbered

pytestmark = pytest.mark.nightly
UNPATCHED, PATCHED = 0, (2, 9, 10, 11)
DELETIONS = [(), (UNPATCHED,), (2,), (11,), (UNPATCHED, 2, 9, 10), PATCHED]


@pytest.fixture(scope="module", params=RELEASES[:2])
def release(request, tmp_path_factory):
    return unpack(request.param, tmp_path_factory.mktemp("release"))


def played(release, golden, stories):
    keys = [bytes(range(32))] * len(golden.key_files)
    done = subprocess.run(
        [sys.executable, GOLDEN / "earlier_release.py"],
        input=pickle.dumps((golden.store.objects, keys, stories)),
        stdout=subprocess.PIPE,
        env=os.environ | {"PYTHONPATH": f"{release / 'operator'}{os.pathsep}{release}"},
        check=True,
    )
    return pickle.loads(done.stdout)


@pytest.mark.parametrize("name", ["patches/plain", "patches/encrypted"])
def test_it_refuses_patched_backups_and_deletes_nothing_that_they_need(release, name):
    restores = [("restore", numbered(each)) for each in (UNPATCHED, *PATCHED)]
    stories = [[*(("delete", numbered(each)) for each in gone), *[("collect", None)] * 3] for gone in DELETIONS]
    reader = BackupReader.open(Golden(name).store, SITE, numbered(11), Golden(name).bank().keys)
    assert any(each.packs and reader.manifest.owner(each).backup_id == numbered(UNPATCHED) for each in reader.entries())
    (outcomes, _), *results = played(release, Golden(name), [restores, *stories])
    assert outcomes[0] == "66 entries"
    for refusal in outcomes[1:]:
        assert refusal.startswith("BankFormatUnknown") and "patches" in refusal and "use a newer" in refusal
    for gone, (outcomes, objects) in zip(DELETIONS, results, strict=True):
        assert outcomes[: len(gone)] == ["True"] * len(gone)
        assert outcomes[-1].startswith("collected" if gone == PATCHED else "BankFormatUnknown"), gone
        golden = Golden(name)
        golden.store.objects = objects
        for each in gone:
            del golden.backups[SITE, numbered(each)]
        if gone == PATCHED:
            # Version 0.1.0 leaves the second copies of what it deletes, with or without patches.
            golden.take(key for each in gone for key in golden.keys("/second/", numbered(each)))
        assert golden.contents() == golden.backups, gone
        # Nor does this release, when it finishes what the earlier one has begun.
        golden.maintain(0, 31, 31)
        assert golden.contents() == golden.backups, gone


@pytest.mark.parametrize("commit", RELEASES[2:])
@pytest.mark.parametrize("name", ["patches/plain", "patches/encrypted"])
def test_one_that_knows_patches_works_in_a_bank_that_today_s_code_has_written(commit, name, tmp_path):
    golden = Golden(name)
    golden.store.objects = make(is_encrypted=bool(golden.key_files)).store.objects
    restores = [("restore", numbered(each)) for each in (UNPATCHED, *PATCHED)]
    stories = [[*(("delete", numbered(each)) for each in gone), *[("collect", None)] * 3] for gone in DELETIONS]
    (outcomes, _), *results = played(unpack(commit, tmp_path), golden, [restores, *stories])
    assert outcomes == ["66 entries"] * len(restores)
    for gone, (outcomes, objects) in zip(DELETIONS, results, strict=True):
        assert outcomes == ["True"] * len(gone) + ["collected"] * 3
        golden = Golden(name)
        golden.store.objects = objects
        for each in gone:
            del golden.backups[SITE, numbered(each)]
        assert golden.contents() == golden.backups, gone


@pytest.mark.parametrize("commit", RELEASES)
@pytest.mark.parametrize("name", ["patches/plain", "patches/encrypted"], ids=["plain", "encrypted"])
def test_it_restores_checks_and_deletes_backups_with_stamps(commit, name, tmp_path):
    golden = Golden(name)
    volume = make_stamps.make(is_encrypted=bool(golden.key_files), has_patches=commit in RELEASES[2:])
    golden.store.objects, stamps = volume.store.objects, stamp_keys(volume.store)
    deletions, collections = [(), (0,), (1,), (2,), (0, 1, 2)], [("collect", None)] * 3
    stories = [[*(("delete", numbered(each)) for each in gone), *collections, ("check", None)] for gone in deletions]
    reads = [("read", numbered(each)) for each in volume.contents]
    (outcomes, _), *results = played(unpack(commit, tmp_path), golden, [reads, *stories])
    assert outcomes == [hashlib.sha512(each).hexdigest() for each in volume.contents.values()]
    for gone, (outcomes, objects) in zip(deletions, results, strict=True):
        kept = sorted(volume.contents.keys() - gone)
        assert outcomes == ["True"] * len(gone) + ["collected"] * 3 + [["OK"] * len(kept)]
        volume.store.objects = objects
        assert [volume.read(each) for each in kept] == [volume.contents[each] for each in kept]
        assert stamp_keys(volume.store) == [key for key in stamps if any(numbered(each) in key for each in kept)]
        assert kept or not [key for key in objects if f"{SITE}/backups/" in key or "/chunks/" in key]


@pytest.mark.parametrize("commit", RELEASES[1:])
def test_it_loses_nothing_in_a_bank_with_families(commit, tmp_path):
    release = unpack(commit, tmp_path)
    for name in ("families/plain", "families/encrypted"):
        golden = Golden(name)
        # Without patches, only the links can stop version 0.2.0.
        bank = make_families.make(is_encrypted=bool(golden.key_files), has_patches=commit in RELEASES[2:])
        golden.store.objects = dict(bank.store.objects)
        contents, links = dict(bank.contents), link_keys(bank.store)
        first, second, third, single = sorted(contents)
        deletions = [(first,), (second,), (first, second), (third, single)]
        maintenance = [("collect", None), ("repair", None), ("collect", None), ("collect", None)]
        stories = [[*(("delete", key.backup_id) for key in gone), *maintenance] for gone in deletions]
        reads = [("read", key.backup_id) for key in contents]
        (outcomes, _), *results = played(release, golden, [reads, *stories])
        assert outcomes == [hashlib.sha512(each).hexdigest() for each in contents.values()]
        for gone, (outcomes, objects) in zip(deletions, results, strict=True):
            assert outcomes[: len(gone)] == ["True"] * len(gone)
            assert outcomes[-1].startswith("BankFormatUnknown") and "families" in outcomes[-1]
            bank.store.objects = objects
            bank.store.modified = dict.fromkeys(objects, bank.store.now)
            bank.contents = {key: content for key, content in contents.items() if key not in gone}
            bank.assert_intact()
            assert link_keys(bank.store) == links
            # This release completes the deletions that the earlier one has begun.
            bank.store.now += timedelta(days=31)
            assert (bank.collect(), bank.unneeded_chunks(), bank.defects()) == ([], set(), [])
            bank.assert_intact()
