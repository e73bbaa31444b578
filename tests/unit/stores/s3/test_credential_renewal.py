"""A store goes on with new keys: those that somebody has stored, and those of a web identity."""

import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from types import SimpleNamespace

import pytest

from cinderbank.errors import AuthRefused, CinderbankError, Forbidden, InvalidSpec, Unavailable
from cinderbank.logs import redact
from cinderbank.stores.s3.credential_renewal import MAX_RENEWALS, Renewal
from cinderbank.stores.s3.errors import S3Problem
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.web_identity import AssumedKeys, WebIdentity
from cinderbank.system import address_filter
from tests.fakes.s3_server import Answer, error, on, serving
from tests.fakes.sts import ROLE, Expiring, Sts, signer
from tests.unit.stores.s3.test_tls import write_certificate

OLD, NEW = S3Credentials("old", "hunter2", "first"), S3Credentials("new", "hunter2", "second")
TOKEN = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJodW50ZXIyIn0.hunter2hunter2"
AT_ONCE = Retries(sleep=lambda _: None)


@pytest.fixture
def s3():
    with serving() as server:
        yield server


class Time:
    now = 1000.0

    def sleep(self, seconds):
        self.now += seconds

    def store(self, s3, read):
        return closing(S3Store(s3.location(), OLD, AT_ONCE, renewal=Renewal(read, 60, lambda: self.now, self.sleep)))


@pytest.mark.parametrize("answer", [error(400, "ExpiredToken"), error(403, "AccessDenied")])
def test_all_requests_go_on_with_the_keys_that_are_stored_now(s3, answer):
    s3.rules.append(Expiring(6, answer=answer))
    reads = []
    with Time().store(s3, lambda: reads.append(1) or NEW) as store, ThreadPoolExecutor(4) as pool:
        assert all(pool.map(lambda number: store.put(f"k{number}", b"data", if_absent=True), range(20)))
    assert (len(s3.store.objects), len(reads)) == (20, 1)
    assert {signer(each) for each in s3.requests} == {("old", "first"), ("new", "second")}


def test_late_keys_are_waited_for_while_their_source_is_half_written(s3):
    s3.rules.append(Expiring(1))
    time = Time()

    def read():
        if time.now < 1030:
            raise InvalidSpec("half written")
        return NEW

    with time.store(s3, read) as store:
        assert store.put("a", b"1") and store.get("a", 1) == b"1"


def test_the_wait_has_one_limit_for_all_requests(s3):
    s3.rules.append(Expiring(1))
    time = Time()
    with time.store(s3, lambda: OLD) as store:
        store.put("a", b"1")
        for _ in range(3):
            with pytest.raises(AuthRefused, match="ExpiredToken"):
                store.get("a", 1)
    assert time.now == 1060


@pytest.mark.parametrize(
    ("rule", "raised"), [(Expiring(0), AuthRefused), (Expiring(1, answer=error(403, "AccessDenied")), Forbidden)]
)
def test_nothing_waits_for_wrong_keys_or_a_missing_right(s3, rule, raised):
    s3.rules.append(rule)
    time = Time()
    with time.store(s3, lambda: OLD) as store, pytest.raises(raised):
        store.get("a", 1), store.get("a", 1)
    assert time.now == 1000


def test_a_source_that_always_changes_does_not_hold_a_request(s3):
    s3.rules.append(on(error(403, "InvalidAccessKeyId")))
    numbers = count()
    with Time().store(s3, lambda: S3Credentials(f"k{next(numbers)}", "s")) as store, pytest.raises(AuthRefused):
        store.get("a", 1)
    assert len(s3.requests) == 1 + MAX_RENEWALS


@pytest.fixture
def web(s3, tmp_path):
    (file := tmp_path / "token").write_text(TOKEN + "\n")
    with serving() as server:
        server.rules.append(sts := Sts())
        identity = WebIdentity(ROLE, str(file), server.url)
        with closing(S3Store(s3.location(), identity, AT_ONCE)) as store:
            yield SimpleNamespace(file=file, server=server, sts=sts, identity=identity, store=store)


def test_the_token_goes_only_into_the_body_of_one_request_to_the_sts(s3, web):
    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(lambda key: web.store.put(key, b"1"), "abcd"))
    [form], [request] = web.sts.forms, web.server.requests
    assert (form["WebIdentityToken"], form["RoleArn"], request.query) == (TOKEN, ROLE, {})
    assert {signer(each) for each in s3.requests} == {("key-1", "session-1")}


def test_keys_are_renewed_early_and_serve_while_the_sts_is_down(s3, web):
    time = Time()
    web.sts.now = lambda: time.now
    with closing(AssumedKeys(web.identity, s3.location(), web.sts.now)) as keys:

        def after(seconds):
            time.sleep(seconds)
            return keys.current().access_key

        assert (after(0), after(1700)) == ("key-1", "key-1")
        web.file.write_text("renewed")
        assert (after(200), web.sts.forms[-1]["WebIdentityToken"]) == ("key-2", "renewed")
        web.sts.refusal = error(503, "ServiceUnavailable")
        assert (after(1900), after(1), len(web.sts.forms)) == ("key-2", "key-2", 3)
        with pytest.raises(S3Problem):
            after(1800)


def test_a_session_that_the_store_has_ended_is_replaced_once(s3, web):
    web.store.put("a", b"1")
    s3.rules.append(on(error(400, "ExpiredToken"), times=1))
    assert web.store.get("a", 1) == b"1"
    s3.rules.append(on(error(400, "ExpiredToken")))
    for _ in range(3):
        with pytest.raises(AuthRefused, match=ROLE):
            web.store.get("a", 1)
    assert len(web.sts.forms) == 3


@pytest.mark.parametrize(
    ("answer", "raised"),
    [
        (error(403, "AccessDenied", TOKEN), AuthRefused),
        (error(400, "InvalidIdentityToken", TOKEN), AuthRefused),
        (error(400, "IDPCommunicationError", TOKEN), Unavailable),
        (Answer(200, TOKEN.encode()), Unavailable),
        (Answer(200, f"<a>{TOKEN}</a>".encode()), Unavailable),
    ],
)
def test_a_refusal_names_the_sts_and_never_the_token(web, answer, raised):
    web.sts.refusal = answer
    with pytest.raises(raised, match=f"STS {web.server.url}") as caught:
        web.store.get("a", 1)
    assert "hunter2" not in caught.value.message + redact(f"it said {TOKEN}")


def test_the_token_follows_no_redirect(s3, web):
    web.sts.refusal = Answer(307, headers={"Location": s3.url})
    with pytest.raises(Unavailable):
        web.store.get("a", 1)
    assert not s3.requests


def test_an_sts_in_a_denied_network_gets_no_token(web):
    before = address_filter.list_denied_networks()
    address_filter.deny_networks(address_filter.LOOPBACK_NETWORKS)
    try:
        with pytest.raises(Unavailable, match=r"STS .* does not connect"):
            web.store.get("a", 1)
    finally:
        address_filter.deny_networks(before)
    assert not web.server.requests


def test_how_a_bank_trusts_its_store_does_not_hold_for_the_sts(web, tmp_path):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*write_certificate(tmp_path))
    with serving(tls=tls) as server:
        location = S3Location(server.url, "bucket", insecure_skip_tls_verify=True)
        store = S3Store(location, WebIdentity(ROLE, str(web.file), server.url), AT_ONCE)
        with closing(store), pytest.raises(Unavailable, match="not trusted"):
            store.get("a", 1)
        assert not server.requests


@pytest.mark.parametrize("content", [None, "", "hunter2\nhunter2"])
def test_a_file_without_a_token_is_named(web, content):
    web.file.unlink() if content is None else web.file.write_text(content)
    with pytest.raises(CinderbankError, match=str(web.file)) as caught:
        web.store.get("a", 1)
    assert "hunter2" not in caught.value.message and not web.server.requests
