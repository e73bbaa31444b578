"""Tests the content hash of a backup, and the amount of data, both computed from the index."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry, PartBuilder, hole_entry
from cinderbank.bank.verify.check import CheckOutcome, CheckPlan, Level
from cinderbank.errors import DataCorrupt
from tests.fakes.backups import BACKUP, CHUNK, SITE, back_up, content_hash_of, data_bytes_of, recommit, sample
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.verify.test_check import check_with


@given(st.text(alphabet="ztrs", max_size=10), st.integers(0, CHUNK - 1), st.integers(1, 9))
def test_of_any_content(pieces: str, tail: int, part_entries: int) -> None:
    content = sample(pieces, tail) or b"\0"
    store = MemoryStore()
    back_up(store, content, part_entries=part_entries)
    reader = BackupReader.open(store, SITE, BACKUP)
    about = reader.manifest.description
    assert about.content_hash == content_hash_of(content)
    assert about.data_bytes == data_bytes_of(content)
    maps = reader.allocation_maps()
    assert [entry.allocation for entry in reader.entries()] == maps.tolist()


CONTENT = sample("trzs", 100)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (content_hash_of(CONTENT).encode(), content_hash_of(CONTENT)[::-1].encode()),
        (b'"data_bytes":%d' % data_bytes_of(CONTENT), b'"data_bytes":1'),
    ],
)
def test_an_index_that_is_not_what_the_manifest_says(old: bytes, new: bytes) -> None:
    store = MemoryStore()
    bank = back_up(store, CONTENT)
    recommit(store, old, new)
    with pytest.raises(DataCorrupt, match="its index has content hash") as caught:
        list(BackupReader.open(store, SITE, BACKUP).entries())
    assert caught.value.reason == "ContentHashMismatch"
    verdict = check_with(bank, CheckPlan(Level.MANIFEST))[BACKUP]
    assert verdict.outcome is CheckOutcome.DAMAGED
    assert "content hash" in verdict.problem


@given(st.integers(1, 40), st.integers(1, 7), st.randoms(use_true_random=False))
def test_a_run_of_holes_is_so_many_holes(chunks: int, part_entries: int, chance: random.Random) -> None:
    geometry = Geometry(chunks * CHUNK, CHUNK, part_entries)
    one_by_one, runs = PartBuilder(geometry), PartBuilder(geometry)
    expected = [made for index in range(chunks) if (made := one_by_one.add(hole_entry(index)))]
    told = []
    first = 0
    while first < chunks:
        maximum = min(part_entries - first % part_entries, chunks - first)
        count = chance.randint(1, maximum)
        if made := runs.add_holes(first, count):
            told.append(made)
        first += count
    assert told == expected
