"""Part `locks` counts what is on the wire, and its page says when the target is missed."""

import re

import pytest

from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.stores.s3.store import S3Store
from tests.bench import names, report
from tests.bench.figures import figures
from tests.bench.locks import Generation
from tests.bench.measurement import Measurement
from tests.bench.wire import Request, wire
from tests.fakes.s3_server import BUCKET, CREDENTIALS, serving
from tests.unit.bench.test_report import part

RETENTION = frozenset({"retention", "versionId"})


def test_the_wire_has_each_request_that_the_store_got() -> None:
    body = b"GET /other?retention HTTP/1.1\r\n\r\n" * 9999
    with serving() as server, wire(server.server_port) as seen:
        store = S3Store(S3Location(seen.endpoint, BUCKET), CREDENTIALS)
        store.put("a b", body)
        assert store.get("a b", len(body)) == body
        assert len(list(store.list_keys(""))) == 1
        store.close()
        put, get, listing = seen.take()
        assert (len(server.requests), seen.take()) == (3, [])
    assert (put, get) == tuple(Request(method, f"/{BUCKET}/a b", frozenset()) for method in ("PUT", "GET"))
    assert "list-type" in listing.query


@pytest.mark.parametrize("gets", [0, 1])
def test_a_get_of_a_retention_counts_as_a_retention_request(gets: int) -> None:
    requests = [Request("PUT", "/a", RETENTION), Request("PUT", "/b", frozenset())]
    requests += [Request("GET", "/", frozenset({"versions"})), *[Request("GET", "/a", RETENTION)] * gets]
    counts = Generation(1, {"a", "b", "c", "d"}, requests).counts()
    day = {**counts, names.WITHOUT_LOCK: 1, names.CHUNKS: 2, names.GENERATION: 0}
    rows = [
        Measurement(action, names.OWN, case, 1, counts=counted)
        for case in names.LOCK_CASES
        for action, counted in ((names.DAY, day), (names.GENERATION, counts))
    ]
    results = {"locks": part("locks", *rows)}
    assert {name: value for name, value in figures(results)[0].items() if name.startswith("lock_")} == {
        "lock_requests_for_one_object_in_a_generation": 1 + gets,
        "lock_requests_per_needed_object": (1 + gets) / 4,
        "lock_night_requests_times_without": 3 + gets,
        "lock_requests_vs_extending_each_night": round(4 / (2 + gets), 3),
    }
    assert re.search(rf"generation[^.|]*\*\*{1 + gets}\*\*", report.markdown(results))
