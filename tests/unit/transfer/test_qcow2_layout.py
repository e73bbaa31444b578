"""Tests the size and the tables of qcow2 images."""

from random import Random

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cinderbank.bank.format.index import Geometry, allocation_map
from cinderbank.errors import BrokenInvariant, DataCorrupt, Unsupported
from cinderbank.runs.qcow2_layout import CLUSTER_CHOICES, max_qcow2_length_bytes, refcount_clusters
from cinderbank.transfer.image_writer import Qcow2Layout
from tests.fakes.disk_images import cut, qcow2_with, volume_in

GIB = 1 << 30
FULL = (1 << 64) - 1


def volume_of(size_bytes: int, random: Random) -> bytes:
    """Data of many lengths with zeros between."""
    volume, at = bytearray(size_bytes), 0
    while at < size_bytes:
        at += random.choice((0, 1, 511, 4096, 70_000, 300_000))
        length = random.choice((1, 100, 4096, 65536, 200_000))
        volume[at : at + length] = random.randbytes(max(0, min(length, size_bytes - at)))
        at += length
    return bytes(volume)


def layout_of(volume: bytes, chunk_bytes: int) -> Qcow2Layout:
    maps = [allocation_map(c.ljust(chunk_bytes, b"\0")) for c in cut(volume, chunk_bytes)]
    return Qcow2Layout(len(volume), chunk_bytes, np.array(maps, np.uint64))


@settings(max_examples=30, deadline=None)
@given(
    st.integers(0, 1 << 32),
    st.integers(1, 1500).map(lambda sectors: sectors * 512),
    st.sampled_from([1 << bits for bits in range(12, 25)]),
)
def test_round_trip(seed: int, size_bytes: int, chunk_bytes: int) -> None:
    volume = volume_of(size_bytes, Random(seed))
    body = qcow2_with(volume, chunk_bytes)
    layout = layout_of(volume, chunk_bytes)
    assert len(body) == layout.length_bytes
    assert volume_in(body) == volume
    piece = max(512, chunk_bytes // 64)
    data = piece * sum(any(each) for each in cut(volume, piece))
    if layout.cluster_bytes in CLUSTER_CHOICES:
        assert len(body) <= max_qcow2_length_bytes(size_bytes, data)


def test_the_same_maps_give_the_same_bytes() -> None:
    volume = volume_of(1 << 20, Random(1))
    assert qcow2_with(volume, 1 << 16) == qcow2_with(volume, 1 << 16)


def sparse(size_bytes: int, chunk_bytes: int, held: dict[int, int]) -> Qcow2Layout:
    maps = np.zeros(Geometry(size_bytes, chunk_bytes).chunk_count, np.uint64)
    for index, value in held.items():
        maps[index] = value
    return Qcow2Layout(size_bytes, chunk_bytes, maps)


@pytest.mark.parametrize(
    ("chunk_bytes", "value", "runs"),
    [
        (4 << 20, 0, []),
        (4 << 20, 1, [(0, 65536)]),
        (4 << 20, 0b1011, [(0, 131072), (196608, 262144)]),
        (4 << 20, 1 << 63, [(63 << 16, 64 << 16)]),
        (4 << 20, FULL, [(0, 4 << 20)]),
        (16 << 20, 0b10, [(256 << 10, 512 << 10)]),
        (1 << 20, 1 << 5, [(5 << 14, 6 << 14)]),
        (64 << 10, 1 << 63, [(63 << 10, 64 << 10)]),
        (4096, 1 << 63, [(3584, 4096)]),
    ],
)
def test_runs_of_a_chunk(chunk_bytes: int, value: int, runs: list[tuple[int, int]]) -> None:
    """A cluster is there when any bit that overlaps it is set."""
    layout = sparse(GIB, chunk_bytes, {7: value})
    assert layout.runs(7) == runs
    assert layout.runs(6) == layout.runs(8) == []
    assert layout.data_bytes == sum(stop - start for start, stop in runs)


def test_the_end_of_a_volume_within_a_cluster() -> None:
    size = (1 << 20) + 512
    layout = sparse(size, 1 << 20, {1: 1})
    assert layout.runs(1) == [(0, 512)]
    assert layout.padding_bytes == (16 << 10) - 512
    assert sparse(size, 1 << 20, {0: 1}).padding_bytes == 0


def test_bits_behind_the_end_are_no_clusters() -> None:
    layout = sparse((1 << 20) + 65536, 1 << 20, {1: FULL})
    assert layout.runs(1) == [(0, 65536)]
    assert layout.data_bytes == 65536


@pytest.mark.parametrize("gib", [1, 2, 100, 1024])
def test_a_full_volume_is_longer_than_itself_and_as_long_as_told(gib: int) -> None:
    size = gib * GIB
    maps = np.full(size // (4 << 20), FULL, np.uint64)
    layout = Qcow2Layout(size, 4 << 20, maps)
    assert layout.data_bytes == size
    assert size < layout.length_bytes <= max_qcow2_length_bytes(size, size)
    assert layout.length_bytes - size < size // 4000 + (1 << 19)


def test_metadata_of_a_full_tebibyte_comes_piece_by_piece() -> None:
    size = 1 << 40
    layout = Qcow2Layout(size, 4 << 20, np.full(size // (4 << 20), FULL, np.uint64))
    lengths = [len(piece) for piece in layout.metadata()]
    assert sum(lengths) == layout.length_bytes - layout.data_bytes
    assert max(lengths) <= 1 << 20


def test_an_empty_volume_is_header_and_tables_only() -> None:
    layout = sparse(GIB, 4 << 20, {})
    assert layout.length_bytes == 4 * 65536 == max_qcow2_length_bytes(GIB, 0)


@settings(max_examples=200, deadline=None)
@given(st.integers(1, 1 << 45), st.integers(0, 1 << 46))
def test_the_bound_grows_with_the_data(size_bytes: int, data_bytes: int) -> None:
    bound = max_qcow2_length_bytes(size_bytes, data_bytes)
    assert bound >= min(size_bytes, data_bytes)
    assert bound <= max_qcow2_length_bytes(size_bytes, data_bytes + 65536)


@settings(max_examples=200, deadline=None)
@given(st.integers(1, 1 << 40), st.sampled_from([4096, 8192, 32768, 65536]))
def test_refcounts_count_themselves(others: int, cluster: int) -> None:
    table, blocks = refcount_clusters(others, cluster)
    assert blocks * cluster // 2 >= others + table + blocks
    assert table * cluster // 8 >= blocks
    assert (blocks - 1) * cluster // 2 < others + table + blocks


def test_what_cannot_be_an_image() -> None:
    with pytest.raises(Unsupported, match="transport: Raw") as raised:
        sparse(GIB + 1, 4 << 20, {})
    assert raised.value.reason == "SizeNotInSectors"
    with pytest.raises(BrokenInvariant):
        Qcow2Layout(GIB, 4 << 20, np.zeros(255, np.uint64))
    with pytest.raises(BrokenInvariant):
        Qcow2Layout(GIB, 4 << 20, np.zeros(256, np.int64))  # type: ignore[arg-type]
    with pytest.raises(DataCorrupt):
        Qcow2Layout(GIB, 5000, np.zeros(1, np.uint64))
