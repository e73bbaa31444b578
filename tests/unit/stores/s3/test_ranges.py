"""Tests that a download in ranges gives the stored object, whatever the store or a proxy does with them."""

import random
from contextlib import closing
from dataclasses import replace

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.store.interface import DataWithheld
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.errors import DataCorrupt, Unavailable
from cinderbank.facts import Device
from cinderbank.ports.jobs import RestoreTransfer
from cinderbank.stores.patience import Patience
from cinderbank.stores.s3.ranges import MIN_RANGE_BYTES
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.store import S3Store
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from tests.fakes.backups import BACKUP, SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.s3_server import CREDENTIALS, Answer, error, on, page, serving

SIZE = 4 * MIN_RANGE_BYTES + 3
BODY, OTHER = random.Random(0).randbytes(SIZE), random.Random(1).randbytes(SIZE)


@pytest.fixture
def server():
    with serving() as found:
        found.store.put("key", BODY)
        yield found


def client(server, requests=None, patience=None):
    limiter = RequestLimiter(requests)
    limiter.ranges = 4
    retries = Retries(sleep=lambda _: None)
    return closing(S3Store(server.location(), CREDENTIALS, retries, limiter=limiter, patience=patience))


def asked(server):
    """Return the numbers of requests with and without a range since the last call."""
    ranged = sum("Range" in each.headers for each in server.requests)
    whole = len(server.requests) - ranged
    server.requests.clear()
    return ranged, whole


def is_last_range(request):
    return request.headers.get("Range", "").endswith(f"-{SIZE - 1}")


@pytest.mark.parametrize("requests", [1, None])
def test_ranges_give_the_object_and_keep_their_connections(server, requests):
    with client(server, requests) as store:
        assert [store.get_in_ranges("key", SIZE + 40, SIZE) for _ in range(3)] == [BODY] * 3
        assert store.limiter.state.carried_bytes > 2 * SIZE
    assert asked(server) == (12, 0)
    assert server.connections <= (requests or 4)


def test_a_small_object_takes_one_request(server):
    server.store.put("small", BODY[: 2 * MIN_RANGE_BYTES - 1])
    with client(server) as store:
        assert store.get_in_ranges("small", SIZE, 2 * MIN_RANGE_BYTES - 1) == BODY[: 2 * MIN_RANGE_BYTES - 1]
    assert asked(server) == (0, 1)


def with_headers(**headers):
    names = {name.replace("_", "-"): value for name, value in headers.items()}
    return lambda answer: replace(answer, body=bytes(len(answer.body)), headers={**answer.headers, **names})


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda answer: replace(answer, status=200, body=BODY, headers={"ETag": "x"}), id="ignored"),
        pytest.param(with_headers(Content_Range=f"bytes 0-{MIN_RANGE_BYTES}/{SIZE}"), id="another range"),
        pytest.param(with_headers(Content_Range=""), id="unnamed range"),
        pytest.param(with_headers(Content_Encoding="gzip"), id="compressed"),
        pytest.param(with_headers(ETag='"stale"'), id="another replica"),
        pytest.param(lambda answer: error(404, "NoSuchKey"), id="a replica without it"),
        pytest.param(lambda answer: error(501, "NotImplemented"), id="refused"),
    ],
)
def test_after_a_wrong_range_objects_are_downloaded_whole(server, change):
    server.rules.append(lambda request: change(server.answer(request)) if is_last_range(request) else None)
    with client(server) as store:
        assert store.get_in_ranges("key", SIZE, SIZE) == BODY
        assert asked(server) == (4, 1)
        assert store.get_in_ranges("key", SIZE, SIZE) == BODY
        assert asked(server) == (0, 1)


@pytest.mark.parametrize("new", [OTHER, OTHER[:100], OTHER + b"more", None], ids=["same size", "short", "long", "gone"])
def test_an_object_that_changes_between_two_ranges_is_never_mixed(server, new):
    def change(request):
        if len(server.requests) == 3:
            server.store.delete_many(["key"])
            if new is not None:
                server.store.put("key", new)

    server.rules.append(change)
    with client(server, 1) as store:
        assert store.get_in_ranges("key", SIZE + 40, SIZE) == new


def test_the_errors_are_those_of_a_whole_download(server):
    with client(server) as store:
        assert store.get_in_ranges("absent", SIZE, SIZE) is None
        for expected_bytes in (SIZE - 1, 1 << 40):
            with pytest.raises(DataCorrupt, match="at most"):
                store.get_in_ranges("key", SIZE - 1, expected_bytes)
        server.store.archive("key")
        with pytest.raises(DataWithheld):
            store.get_in_ranges("key", SIZE, SIZE)


@pytest.mark.parametrize(
    "fault",
    [
        pytest.param(lambda answer: error(503, "SlowDown"), id="SlowDown"),
        pytest.param(lambda answer: page(200), id="proxy"),
        pytest.param(lambda answer: replace(answer, hangs_up=True), id="reset"),
        pytest.param(lambda answer: replace(answer, body=b"short"), id="short"),
        pytest.param(lambda answer: replace(answer, body=answer.body + b"long"), id="long"),
    ],
)
def test_only_the_range_that_fails_is_repeated_for_as_long_as_the_outage_lasts(server, fault):
    pauses = []
    patience = Patience(600, clock=lambda: sum(pauses), sleep=pauses.append)
    patience.record_answer(server.url)
    server.rules.append(
        lambda request: fault(server.answer(request)) if is_last_range(request) and len(pauses) < 8 else None
    )
    with client(server, patience=patience) as store:
        assert store.get_in_ranges("key", SIZE, SIZE) == BODY
        assert store.limiter.serves_ranges
    assert asked(server) == (4 + 8, 0)


def test_an_outage_that_lasts_is_no_damage(server):
    server.rules.append(on(error(500, "InternalError")))
    with client(server) as store, pytest.raises(Unavailable):
        store.get_in_ranges("key", SIZE, SIZE)


@pytest.mark.parametrize("keks", [(), (KeyEncryptionKey(bytes(32)),)], ids=["plain", "encrypted"])
def test_a_restore_that_starts_with_more_requests_than_chunks_uses_ranges(tmp_path, keks):
    content = (BODY + OTHER)[: 1 << 20]
    devices = []
    for name, data in (("source", content), ("target", bytes(len(content)))):
        (tmp_path / name).write_bytes(data)
        devices.append(Device(VOLUME, "", len(content), path=str(tmp_path / name)))
    meter = ProgressMeter(len(content), lambda _: None)
    with serving() as server, client(server, 256) as store:
        bank = bank_on(server.store, keks=keks)
        bank.open_session(SITE, BACKUP, VOLUME)
        transfer = replace(backup_transfer(content), image=devices[0])
        run_backup(transfer, bank, None, meter, Geometry(len(content), 1 << 20))
        bank.commit(SITE, BACKUP, VOLUME)
        store.limiter.ranges = 1
        run_restore(RestoreTransfer(SITE, BACKUP, 1, devices[1], len(content)), bank_on(store, keks=keks), None, meter)
        assert asked(server)[0] == 4
    assert (tmp_path / "target").read_bytes() == content


@pytest.mark.parametrize(("resets", "allowed"), [(1, 32), (2, 1)])
def test_only_a_repeated_reset_lowers_the_number_of_requests(server, resets, allowed):
    answers = iter([Answer(0, hangs_up=True)] * resets)
    server.rules.append(lambda _: next(answers, None))
    with client(server, 32) as store:
        assert store.get("key", SIZE) == BODY
        assert store.limiter.state.allowed == allowed
