"""Tests the VDI reader with valid and invalid images."""

import struct
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.errors import CinderbankError, DataCorrupt, Unsupported
from cinderbank.transfer.image_reader import decode_vdi
from tests.fakes.disk_images import MIB, cut, joined, vdi_of


def build(size: int, order: list[int], **wrong: int) -> bytes:
    """An image whose allocated blocks lie in `order`; block n is filled with n + 1."""
    return vdi_of(size, {n: bytes([n + 1]) * MIB for n in order}, **wrong)


def volume(size: int, order: list[int]) -> bytes:
    whole = b"".join(bytes([n + 1 if n in order else 0]) * MIB for n in range(-(-size // MIB)))
    return whole[:size]


def decoded(body: bytes, size: int, block_bytes: int = MIB) -> bytes:
    return joined(decode_vdi(cut(body, block_bytes), len(body), size), size)


@given(
    count=st.integers(1, 6),
    less=st.sampled_from((0, 512, MIB - 512)),
    data=st.data(),
    block_bytes=st.sampled_from((700, 65536, 3 * MIB)),
)
def test_any_blocks_in_order(count: int, less: int, data: Any, block_bytes: int) -> None:
    size = count * MIB - less
    order = sorted(data.draw(st.sets(st.integers(0, count - 1))))
    assert decoded(build(size, order), size, block_bytes) == volume(size, order)


def test_blocks_in_another_order_are_not_read() -> None:
    with pytest.raises(Unsupported, match="transport: Raw") as raised:
        decoded(build(3 * MIB, [2, 0]), 3 * MIB)
    assert raised.value.reason == "ImageUnsupported"


def test_what_follows_the_data_is_read_too() -> None:
    """Glance's hash is over all of it."""
    body, passed = build(2 * MIB, [1]) + bytes(4096), 0

    def blocks() -> Iterator[bytes]:
        nonlocal passed
        for block in cut(body, 1000):
            passed += len(block)
            yield block

    found = joined(decode_vdi(blocks(), len(body), 2 * MIB), 2 * MIB)
    assert (found, passed) == (volume(2 * MIB, [1]), len(body))


@pytest.mark.parametrize(
    ("wrong", "error", "reason"),
    [
        ({"signature": 1}, DataCorrupt, "ImageCorrupt"),
        ({"version": 2}, Unsupported, "ImageUnsupported"),
        ({"kind": 4}, Unsupported, "ImageUnsupported"),
        ({"link": 1}, Unsupported, "ImageUnsupported"),
        ({"parent": 1}, Unsupported, "ImageUnsupported"),
        ({"block_bytes": 4096}, Unsupported, "ImageUnsupported"),
        ({"block_bytes": 0}, Unsupported, "ImageUnsupported"),
        ({"extra_bytes": 512}, Unsupported, "ImageUnsupported"),
        ({"sector_bytes": 4096}, Unsupported, "ImageUnsupported"),
        ({"disk_bytes": 4 * MIB}, DataCorrupt, "ImageSizeMismatch"),
        ({"disk_bytes": 1 << 63}, DataCorrupt, "ImageSizeMismatch"),
        ({"block_count": 2}, DataCorrupt, "ImageCorrupt"),
        ({"block_count": (1 << 32) - 1}, DataCorrupt, "ImageCorrupt"),
        ({"map_offset": 0}, DataCorrupt, "ImageCorrupt"),
        ({"map_offset": 1024}, DataCorrupt, "ImageCorrupt"),
        ({"data_offset": 512}, DataCorrupt, "ImageCorrupt"),
        ({"data_offset": (1 << 32) - 1}, DataCorrupt, "ImageCorrupt"),
        ({"data_offset": 1024 + MIB}, DataCorrupt, "ImageCorrupt"),
    ],
)
def test_what_is_wrong_is_said(wrong: dict[str, int], error: type[CinderbankError], reason: str) -> None:
    with pytest.raises(error) as raised:
        decoded(build(3 * MIB, [0, 2], **wrong), 3 * MIB)
    assert raised.value.reason == reason


@pytest.mark.parametrize("numbers", [(0, 0), (0, 2), (0, 0xFFFF_FFFD)])
def test_a_map_that_can_not_be(numbers: tuple[int, int]) -> None:
    body = bytearray(build(3 * MIB, [0, 1]))
    struct.pack_into("<2I", body, 512, *numbers)
    with pytest.raises(DataCorrupt, match="block twice"):
        decoded(bytes(body), 3 * MIB)


@pytest.mark.parametrize("length", [0, 1, 511, 512, 600, 1024 + MIB - 1])
def test_an_image_that_was_cut_off(length: int) -> None:
    body = build(3 * MIB, [0, 1])[:length]
    with pytest.raises(DataCorrupt) as raised:
        decoded(body, 3 * MIB)
    assert raised.value.reason == "ImageCorrupt"


@pytest.mark.parametrize("change", [-1, 1])
def test_the_length_that_was_announced_does_not_hold(change: int) -> None:
    body = build(3 * MIB, [0, 1]) + b"x"
    with pytest.raises(DataCorrupt) as raised:
        list(decode_vdi(cut(body, MIB), len(body) + change, 3 * MIB))
    assert raised.value.reason == "ImageCorrupt"
