"""Tests restores through a qcow2 image."""

import hashlib

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cinderbank.bank import layout
from cinderbank.errors import DataCorrupt, Unsupported
from cinderbank.facts import LostRanges
from cinderbank.ports.jobs import RestoreTransfer
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import RestoredContent, run_restore
from tests.fakes.backups import BACKUP, CHUNK, IMAGE, SITE, VOLUME, back_up, bank_on, content_hash_of, sample
from tests.fakes.disk_images import qcow2_with, volume_in
from tests.fakes.glance_images import FakeGlance, Image
from tests.fakes.object_store import MemoryStore

CONTENT = sample("tzrszzzzt" * 3, tail=1024)


def restore(store: MemoryStore, glance: FakeGlance, content: bytes = CONTENT, salvage: bool = False) -> RestoredContent:
    transfer = RestoreTransfer(SITE, BACKUP, 1, IMAGE, len(content), salvage)
    meter = ProgressMeter(len(content), lambda progress: None)
    bank = bank_on(store, "site-b", read_only=True)
    done = run_restore(transfer, bank, glance.api(), meter, sleep=lambda seconds: None)
    assert meter.now().bytes_processed == len(content)
    assert done.content_hash == content_hash_of(content)
    return done


@pytest.fixture
def committed() -> tuple[MemoryStore, FakeGlance]:
    store, glance = MemoryStore(), FakeGlance()
    back_up(store, CONTENT, part_entries=4)
    glance.images[IMAGE] = Image(disk_format="qcow2")
    return store, glance


Committed = tuple[MemoryStore, FakeGlance]


@settings(max_examples=40, deadline=None)
@given(st.text(alphabet="ztrs", max_size=30), st.integers(0, 7))
def test_any_volume(pieces: str, sectors: int) -> None:
    content = sample(pieces + "z", 512 * sectors)
    store, glance = MemoryStore(), FakeGlance()
    back_up(store, content)
    glance.images[IMAGE] = Image(disk_format="qcow2")
    restore(store, glance, content)
    assert volume_in(glance.images[IMAGE].data) == content


@pytest.mark.parametrize("algo", ["sha512", "sha256", ""])
def test_a_restore(committed: Committed, algo: str) -> None:
    store, glance = committed
    glance.put_hash_algo = algo
    assert restore(store, glance).lost is None
    assert glance.images[IMAGE].data == qcow2_with(CONTENT, CHUNK)
    assert volume_in(glance.images[IMAGE].data) == CONTENT


def test_a_manifest_of_billions_of_chunks_takes_no_memory(
    committed: Committed, monkeypatch: pytest.MonkeyPatch
) -> None:
    store, glance = committed
    monkeypatch.setattr("cinderbank.transfer.image_writer.MAX_QCOW2_CHUNKS", 1)
    store.requests.clear()
    with pytest.raises(Unsupported) as caught:
        restore(store, glance)
    assert caught.value.reason == "TooManyChunks"
    assert [key for _, key in store.requests if "/index/" in key] == []


def test_a_body_that_is_sent_again_after_401_is_intact(committed: Committed) -> None:
    store, glance = committed
    glance.unauthorized_next_puts = 2
    restore(store, glance)
    assert glance.images[IMAGE].data == qcow2_with(CONTENT, CHUNK)


def test_an_active_image_is_proven_by_making_it_once_more(committed: Committed) -> None:
    store, glance = committed
    for algo in ("sha512", None):
        glance.add(IMAGE, qcow2_with(CONTENT, CHUNK), algo)
        glance.images[IMAGE].disk_format = "qcow2"
        restore(store, glance)
    assert glance.puts == 0
    for wrong in (qcow2_with(CONTENT, CHUNK)[:-1], qcow2_with(CONTENT, CHUNK)[:-1] + b"\x07"):
        glance.add(IMAGE, wrong)
        glance.images[IMAGE].disk_format = "qcow2"
        with pytest.raises(DataCorrupt):
            restore(store, glance)


def test_holes_and_zeros_are_not_sent_and_cost_no_request() -> None:
    store, content = MemoryStore(), sample("z" * 500 + "t" + "z" * 500)
    back_up(store, content, part_entries=256)
    glance = FakeGlance()
    glance.images[IMAGE] = Image(disk_format="qcow2")
    store.requests.clear()
    restore(store, glance, content)
    assert len(glance.images[IMAGE].data) < 20 * CHUNK
    assert len([key for verb, key in store.requests if "/chunks/" in key]) == 1


def test_a_corrupt_chunk_never_becomes_an_image(committed: Committed) -> None:
    store, glance = committed
    store.flip(layout.chunk(SITE, BACKUP, 1, 2), 3000)
    with pytest.raises(DataCorrupt, match="chunk 2"):
        restore(store, glance)
    assert glance.images[IMAGE].status == "queued"


def test_salvage_sends_zeros_for_what_is_lost(committed: Committed) -> None:
    store, glance = committed
    store.flip(layout.chunk(SITE, BACKUP, 1, 2), 3000)
    del store.objects[layout.chunk(SITE, BACKUP, 1, 0)]
    done = restore(store, glance, salvage=True)
    expected = bytes(CHUNK) + CONTENT[CHUNK : 2 * CHUNK] + bytes(CHUNK) + CONTENT[3 * CHUNK :]
    assert volume_in(glance.images[IMAGE].data) == expected
    assert done.lost == LostRanges(2, 2 * CHUNK, ((0, CHUNK - 1), (2 * CHUNK, 3 * CHUNK - 1)))
    puts = glance.puts
    assert restore(store, glance, salvage=True) == done
    assert glance.puts == puts


@pytest.mark.parametrize("comes_back", [False, True])
def test_salvage_of_a_lost_index_part(committed: Committed, comes_back: bool) -> None:
    """Also when it is read the second time: the image was laid out without it."""
    store, glance = committed
    key = layout.index_part(SITE, BACKUP, VOLUME, 1, 2)
    part = store.objects[key]
    store.lose(key)
    if comes_back:

        def back_again(count: int, verb: str, asked: str) -> None:
            if "/chunks/" in asked:
                store.objects[key] = part

        store.before_request = back_again
    done = restore(store, glance, salvage=True)
    lost = (8 * CHUNK, 12 * CHUNK - 1)
    expected = CONTENT[: lost[0]].ljust(lost[1] + 1, b"\0") + CONTENT[lost[1] + 1 :]
    assert volume_in(glance.images[IMAGE].data) == expected
    assert done.lost is not None
    assert all(lost[0] <= first <= last <= lost[1] for first, last in done.lost.ranges)
    assert done.lost.lost_bytes == (3 if comes_back else 4) * CHUNK


def test_an_image_of_another_format_is_refused(committed: Committed) -> None:
    store, glance = committed
    glance.images[IMAGE].disk_format = "vmdk"
    with pytest.raises(Unsupported, match="neither raw nor qcow2"):
        restore(store, glance)


def test_the_hash_is_glances_of_the_image_and_not_the_contents(committed: Committed) -> None:
    store, glance = committed
    restore(store, glance)
    image = glance.images[IMAGE]
    assert image.hash_value == hashlib.sha512(qcow2_with(CONTENT, CHUNK)).hexdigest()
