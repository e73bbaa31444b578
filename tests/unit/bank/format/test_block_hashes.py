"""Tests the hashes of blocks against their description in docs/adr/bank-format.md."""

import random
from functools import reduce
from operator import xor

import pytest
from blake3 import blake3
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from cinderbank.bank.format.block_hashes import hash_blocks

KEY = bytes(range(16))


def cut(data: bytes, length: int) -> list[bytes]:
    return [data[at : at + length] for at in range(0, len(data), length)]


@pytest.mark.parametrize(("chunk_bytes", "block_bytes"), [(4096, 4), (4096, 64), (1 << 20, 8192), (2 << 20, 1 << 20)])
def test_they_are_as_described(chunk_bytes: int, block_bytes: int) -> None:
    chunk, width = random.Random(1).randbytes(chunk_bytes), max(16, block_bytes)
    padded = b"".join(each.ljust(width, b"\0") for each in cut(chunk, block_bytes))
    cipher = Cipher(algorithms.AES(blake3(KEY).digest()), modes.XTS(bytes(16)))
    encrypted = b"".join(cipher.encryptor().update(unit) for unit in cut(padded, max(width, 512 << 10)))
    wanted = [reduce(xor, map(int.from_bytes, cut(block, 16))).to_bytes(16) for block in cut(encrypted, width)]
    assert cut(hash_blocks(KEY, chunk, block_bytes), 16) == wanted


def test_changes_that_would_cancel_in_a_plain_xor_change_the_hash_of_their_block_alone() -> None:
    one, other, zeros = b"a" * 16, b"b" * 16, bytes(16)
    blocks = [zeros * 4, one * 2 + zeros * 2, other * 2 + zeros * 2, one + other + zeros * 2, other + one + zeros * 2]
    found = [cut(hash_blocks(KEY, bytes(64) + each + bytes(128), 64), 16) for each in blocks]
    assert [len(set(column)) for column in zip(*found, strict=True)] == [1, len(blocks), 1, 1]
