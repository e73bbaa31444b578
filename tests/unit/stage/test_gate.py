"""Tests the S3 proxy with which the end-to-end tests stop a transfer at a known point."""

import http.client
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest

from tests.fakes.s3_server import BUCKET, Answer, error, on, serving
from tests.stage.gate import Gate, Hold


def connect(gate):
    return closing(http.client.HTTPConnection(gate.url.removeprefix("http://"), timeout=60))


def put(connection, number):
    connection.request("PUT", f"/{BUCKET}/chunks/{number}", b"data")
    answer = connection.getresponse()
    answer.read()
    return answer.status


@pytest.mark.parametrize("clients", [1, 8])
@pytest.mark.parametrize("failure", [error(503, "SlowDown"), Answer(0, hangs_up=True)], ids=["503", "no answer"])
def test_a_hold_begins_after_exactly_that_many_successful_requests(failure, clients):
    def upload(number):
        with connect(gate) as connection, suppress(ConnectionError):
            put(connection, number)

    with serving() as server, closing(Gate(server.url)) as gate, ThreadPoolExecutor(clients) as pool:
        server.rules += [on(failure, times=2), on(Answer(200))]
        with gate.holding(Hold("PUT", "/chunks/", passing=5)) as hold:
            uploads = pool.map(upload, range(12))
            hold.wait()
            assert gate.done("PUT", "/chunks/").total() == 5
        list(uploads)


def test_the_proxy_keeps_no_connection_that_the_server_could_close_as_idle():
    with serving() as server, closing(Gate(server.url)) as gate, connect(gate) as connection:
        server.rules.append(on(Answer(200)))
        assert [put(connection, number) for number in range(3)] == [200] * 3
        assert server.connections == 3
