"""Tests the answers to what real clients do not send. tests/contract/images/test_nbd.py has the real ones."""

import struct

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.nbd.cached_disk import CachedDisk
from tests.fakes.backups import BACKUP, CHUNK, SITE, back_up, sample
from tests.fakes.nbd_client import (
    DISCONNECT,
    FLAGS,
    GO,
    READ,
    SIMPLE,
    STATUS,
    STRUCTURED,
    TRIM,
    WRITE,
    chunks,
    context,
    exchange,
    option,
    option_replies,
    request,
)
from tests.fakes.object_store import MemoryStore

CONTENT = sample("tzzr", tail=10)
ACK, UNSUPPORTED, INVALID = 1, 0x80000001, 0x80000003


@pytest.fixture
def store():
    back_up(found := MemoryStore(), CONTENT)
    return found


@pytest.fixture
def disk(store):
    found = CachedDisk(BackupReader.open(store, SITE, BACKUP))
    yield found
    found.close()


def simple(error, data=b""):
    return struct.pack(">IIQ", 0x67446698, error, 77) + data


def answers(disk, sent, errors=None):
    return option_replies(exchange(disk, sent, errors))[1]


def test_the_oldest_handshake(disk):
    export, whole = struct.pack(">QH", len(CONTENT), 3), request(READ, 0, len(CONTENT))
    assert exchange(disk, FLAGS + option(1, b"any") + whole) == export + simple(0, CONTENT)
    assert exchange(disk, struct.pack(">I", 1) + option(1)) == export + bytes(124)


@pytest.mark.parametrize(
    ("sent", "replies"),
    [
        (option(5), [UNSUPPORTED]),
        (option(3), [2, ACK]),
        (option(3, b"x"), [INVALID]),
        (option(7, b"\xff" * 6), [INVALID]),
        (option(6, bytes(4) + b"\0\2\0\3"), [INVALID]),
        (context(10, b"base:allocation"), [INVALID]),
        (option(8) + context(9), [ACK, 4, ACK]),
        (option(8) + context(10, b"qemu:dirty-bitmap:x"), [ACK, ACK]),
        (option(8) + option(10, bytes(4) + b"\xff" * 4), [ACK, INVALID]),
    ],
)
def test_the_handshake_goes_on_after_any_option(disk, sent, replies):
    assert option_replies(exchange(disk, FLAGS + sent + GO)) == ([*replies, 3, 3, ACK], b"")


@pytest.mark.parametrize("sent", [b"\0\0\0\7" + GO, FLAGS + b"IHAVEOPT\0\0\0\7\xff\xff\xff\xff", FLAGS + b"X" + GO[1:]])
def test_a_client_that_cannot_be_followed_is_left(disk, sent):
    assert exchange(disk, sent) == b""


@pytest.mark.parametrize(
    ("sent", "error"),
    [
        (request(READ, len(CONTENT) - 1, 2), 22),
        (request(READ, 2**64 - 1, 2), 22),
        (request(READ, 0, 0), 22),
        (request(STATUS, 0, 1), 22),
        (request(99), 22),
        (request(WRITE, 0, 3) + b"new", 1),
        (request(TRIM, 0, 3), 1),
    ],
)
def test_a_wrong_request_is_refused_and_the_next_one_answered(disk, sent, error):
    assert answers(disk, SIMPLE + sent + request(READ, 1, 3)) == simple(error) + simple(0, CONTENT[1:4])


def test_nothing_is_answered_after_the_end(disk):
    assert answers(disk, SIMPLE + request(DISCONNECT) + request(READ, 0, 1)) == b""


def test_holes_are_reported_and_not_sent(disk):
    sent = request(READ, CHUNK - 2, 5) + request(STATUS, 1, 4 * CHUNK) + request(STATUS, CHUNK, 3 * CHUNK, flags=8)
    assert chunks(answers(disk, STRUCTURED + sent)) == [
        (False, 1, struct.pack(">Q", CHUNK - 2) + CONTENT[CHUNK - 2 : CHUNK]),
        (True, 2, struct.pack(">QI", CHUNK, 3)),
        (True, 5, struct.pack(">5I", 1, CHUNK - 1, 0, 2 * CHUNK, 3)),
        (True, 5, struct.pack(">3I", 1, 2 * CHUNK, 3)),
    ]


@pytest.mark.parametrize("harm", ["lose", "flip", "index", "outage", "memory"])
def test_what_cannot_be_read_is_an_error_and_never_zeros(store, disk, harm):
    key, before, errors = layout.chunk(SITE, BACKUP, 1, 3), dict(store.objects), []
    assert answers(disk, SIMPLE + request(READ, 0, 2)) == simple(0, CONTENT[:2])
    if harm == "lose":
        del store.objects[key]
    elif harm == "flip":
        store.flip(key, 999)
    elif harm == "index":
        store.lose(
            next(each for each in store.objects if each.endswith("/index/0001/00000001") and "second" not in each)
        )
    else:
        for _ in range(2):
            store.fail_next("GET", MemoryError() if harm == "memory" else None)
    lost = request(READ, 2 * CHUNK, 2 * CHUNK)
    assert answers(disk, SIMPLE + lost, errors) == simple(5)
    assert chunks(answers(disk, STRUCTURED + lost, errors))[-1] == (True, 0x8001, struct.pack(">IH", 5, 0))
    assert len(errors) == 2
    store.objects |= before
    assert answers(disk, SIMPLE + lost) == simple(0, CONTENT[2 * CHUNK : 4 * CHUNK])
