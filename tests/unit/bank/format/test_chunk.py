"""Tests the encoding of chunks, and that changed bytes are detected."""

import os
import random
from pathlib import Path

import pytest
import zstandard
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.bank.format import chunk
from cinderbank.bank.format.chunk import HEADER_BYTES, Envelope
from cinderbank.errors import CinderbankError, DataCorrupt, Unsupported

TEXT = b"all work and no play makes jack " * 32


@given(st.binary(min_size=1, max_size=5000), st.integers(1, 40))
def test_round_trip(piece: bytes, times: int) -> None:
    plain = piece * times
    envelope = Envelope()
    body = envelope.encode(plain, "k")
    assert bytes(envelope.decode(body, len(plain), "k")) == plain
    assert len(body) <= chunk.max_object_bytes(len(plain))


def test_compressed_only_when_it_is_worth_it() -> None:
    envelope = Envelope()
    assert envelope.encode(TEXT, "k")[5] == chunk.COMPRESSION_ZSTD
    noise = os.urandom(4096)
    body = envelope.encode(noise, "k")
    assert body[5] == chunk.COMPRESSION_NONE
    assert body[HEADER_BYTES:] == noise


def test_source_code_is_not_larger_than_with_the_level_of_cinder_backup() -> None:
    plain = b"".join(path.read_bytes() for path in sorted(Path(os.__file__).parent.glob("*.py")))[: 4 << 20]
    assert len(Envelope().encode(plain, "k")) <= len(zstandard.compress(plain, 3))


def test_hexadecimal_ids_keep_the_fast_level_which_compresses_them_better() -> None:
    chance = random.Random(1)
    plain = "".join(f"{number:20} {chance.getrandbits(256):064x}\n" for number in range(20_000)).encode()
    stored_bytes = len(Envelope().encode(plain, "k")) - HEADER_BYTES
    assert stored_bytes <= len(zstandard.compress(plain, 1)) < len(zstandard.compress(plain, 3))


@pytest.mark.parametrize(("noise_kib", "zero_kib"), [(4, 4), (32, 32), (128, 128), (896, 128), (3900, 196)])
def test_a_partly_compressible_chunk_is_compressed(noise_kib: int, zero_kib: int) -> None:
    records = range(4096 // (noise_kib + zero_kib))
    plain = b"".join(os.urandom(noise_kib << 10) + bytes(zero_kib << 10) for _ in records)
    assert Envelope().encode(plain, "k")[5] == chunk.COMPRESSION_ZSTD


def test_a_random_chunk_is_stored_without_a_copy() -> None:
    plain = os.urandom(chunk.DEFAULT_CHUNK_BYTES)
    assert Envelope().pieces(plain, "k")[1] is plain


@pytest.mark.parametrize("length", [chunk.MIN_SAMPLED_BYTES + 1, chunk.DEFAULT_CHUNK_BYTES, chunk.MAX_CHUNK_BYTES])
def test_the_frame_of_a_large_chunk_keeps_the_limits_of_the_bank_format(length: int) -> None:
    plain = (TEXT * (length // len(TEXT) + 1))[:length]
    body = Envelope().encode(plain, "k")
    frame = zstandard.get_frame_parameters(body[HEADER_BYTES:])
    assert (frame.content_size, frame.dict_id) == (length, 0)
    assert frame.window_size <= 16 << 20
    assert Envelope().decode(body, length, "k") == plain


def test_encodes_a_view_and_keeps_no_reference() -> None:
    buffer = bytearray(TEXT)
    with memoryview(buffer) as view:
        body = Envelope().encode(view, "k")
    buffer.clear()  # BufferError when anybody still looks at it
    assert bytes(Envelope().decode(body, len(TEXT), "k")) == TEXT


@pytest.mark.parametrize("plain", [TEXT, os.urandom(300)], ids=["zstd", "raw"])
def test_every_flipped_bit_is_detected_or_harmless(plain: bytes) -> None:
    envelope, body = Envelope(), Envelope().encode(plain, "k")
    wanted = chunk.digest(plain)
    for bit in range(len(body) * 8):
        damaged = bytearray(body)
        damaged[bit // 8] ^= 1 << bit % 8
        try:
            decoded = envelope.decode(bytes(damaged), len(plain), "k")
        except CinderbankError:
            continue
        if bytes(decoded) != plain:
            assert chunk.digest(decoded) != wanted


@pytest.mark.parametrize("plain", [TEXT, os.urandom(300)], ids=["zstd", "raw"])
def test_every_truncation_and_any_addition_is_refused(plain: bytes) -> None:
    body = Envelope().encode(plain, "k")
    for end in range(len(body)):
        with pytest.raises(CinderbankError):
            Envelope().decode(body[:end], len(plain), "k")
    for more in (b"\0", b"x" * 100):
        with pytest.raises(DataCorrupt):
            Envelope().decode(body + more, len(plain), "k")


def _with_payload(payload: bytes, plain_bytes: int, compression: int = 1) -> bytes:
    return chunk.HEADER.pack(b"OSBK", 1, compression, 0, 0, bytes(16), plain_bytes, bytes(12)) + payload


def test_a_bomb_is_refused_before_it_is_decompressed() -> None:
    bomb = zstandard.ZstdCompressor(level=19).compress(bytes(64 << 20))
    with pytest.raises(DataCorrupt, match="does not declare"):
        Envelope().decode(_with_payload(bomb, 4096), 4096, "k")


def test_a_frame_without_its_size_is_refused() -> None:
    frame = zstandard.ZstdCompressor(write_content_size=False).compress(bytes(64 << 20))
    with pytest.raises(DataCorrupt, match="does not declare"):
        Envelope().decode(_with_payload(frame, 4096), 4096, "k")


def test_a_header_that_pvcs_a_gigabyte_is_refused() -> None:
    with pytest.raises(DataCorrupt, match="expected 4096"):
        Envelope().decode(_with_payload(b"", 1 << 30, 0), 4096, "k")


@pytest.mark.parametrize(("offset", "value"), [(4, 2), (5, 2), (6, 2)])
def test_what_comes_from_the_future_is_unsupported(offset: int, value: int) -> None:
    body = bytearray(Envelope().encode(TEXT, "k"))
    body[offset] = value
    with pytest.raises(Unsupported, match="newer cinderbank"):
        Envelope().decode(bytes(body), len(TEXT), "k")
