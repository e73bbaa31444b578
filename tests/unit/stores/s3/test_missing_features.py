"""Tests stores that lack a feature, such as `If-None-Match` or deleting many objects at once."""

from collections.abc import Iterator

import pytest

from cinderbank.bank import layout
from cinderbank.bank.store import redundancy
from cinderbank.bank.verify.store_check import validate
from cinderbank.errors import CinderbankError, Forbidden, Unsupported
from tests.fakes.backups import SITE, StoredBank, back_up, sample
from tests.fakes.s3_server import Answer, Request, S3Server, error, no_conditions, on, serving


@pytest.fixture
def server() -> Iterator[S3Server]:
    with serving() as server:
        yield server


REFUSED = {
    "OVHcloud, Alibaba": error(501, "NotImplemented", "A header you provided implies functionality"),
    "Google": error(400, "NotImplemented"),
    "an argument": error(400, "InvalidArgument"),
    "a method": error(405, "MethodNotAllowed"),
}


@pytest.mark.parametrize("refused", REFUSED.values(), ids=REFUSED)
def test_a_store_that_refuses_conditions_is_one_that_ignores_them(server: S3Server, refused: Answer) -> None:
    server.rules.append(no_conditions(refused))
    health = validate(StoredBank(server.client(), SITE))
    assert health.capabilities is not None
    assert health.capabilities.fit
    assert not health.capabilities.conditional_put
    assert "refuses If-None-Match" in health.problems[0]
    assert set(server.store.objects) == {*redundancy.both_keys(layout.BANK)}
    store = server.client()
    assert store.put("k", b"1", if_absent=True)
    server.requests.clear()
    assert store.put("k", b"2", if_absent=True), "as where the condition is ignored"
    assert len(server.requests) == 1, "remembered"


def test_one_odd_answer_does_not_make_a_put_overwrite(server: S3Server) -> None:
    store = server.client()
    store.put("seal", b"first")
    server.rules.append(on(error(400, "InvalidRequest"), "PUT", times=1))
    assert store.put("seal", b"second", if_absent=True) is False
    assert server.store.objects["seal"] == b"first"


def test_a_refusal_that_is_not_of_the_condition_is_told(server: S3Server) -> None:
    server.rules.append(on(error(501, "NotImplemented"), "PUT", times=3))
    store = server.client()
    with pytest.raises(Unsupported) as caught:
        store.put("k", b"1", if_absent=True)
    assert caught.value.reason == "BankFeatureMissing"
    assert store.put("k", b"1", if_absent=True)
    assert store.put("k", b"1", if_absent=True) is False, "conditions are still sent"


@pytest.mark.parametrize("refused", REFUSED.values(), ids=REFUSED)
def test_a_store_that_deletes_one_at_a_time(server: S3Server, refused: Answer) -> None:
    server.rules.append(on(refused, "POST"))
    server.store.locked = {"p/7"}
    store = server.client()
    keys = [f"p/{number}" for number in range(20)]
    for key in keys:
        store.put(key, b"x")

    def locked(request: Request) -> Answer | None:
        is_locked = request.method == "DELETE" and request.key in server.store.locked
        return error(403, "AccessDenied", "protected by object lock") if is_locked else None

    server.rules.append(locked)
    failures = store.delete_many([*keys, "none"])
    assert [(each.key, each.code) for each in failures] == [("p/7", "AccessDenied")]
    assert set(server.store.objects) == {"p/7"}
    server.requests.clear()
    store.delete_many(["p/1"])
    assert [request.method for request in server.requests] == ["DELETE"], "remembered"


def test_a_delete_that_failed_for_a_moment_is_no_refusal(server: S3Server) -> None:
    store = server.client()
    store.put("k", b"x")
    busy = "<DeleteResult><Error><Key>k</Key><Code>InternalError</Code></Error></DeleteResult>"
    server.rules.append(on(Answer(200, busy.encode()), "POST", times=2))
    assert store.delete_many(["k"]) == []
    assert not server.store.objects


def test_a_prefix_with_odd_characters_is_listed_page_by_page(server: S3Server) -> None:
    server.page_rows = 2
    store = server.client("with space+plus=é")
    for number in range(5):
        store.put(f"p/{number}", b"x")
    assert [row.key for row in store.list_keys("p/")] == [f"p/{number}" for number in range(5)]
    assert [row.key for row in store.list_keys("p/", start_after="p/3")] == ["p/4"]
    assert [row.key for row in store.list_keys("", "/")] == ["p/"]


@pytest.mark.parametrize(("status", "code"), [(403, "QuotaExceeded"), (507, "XMinioStorageFull")])
def test_a_full_store_is_read_and_deleted_from(server: S3Server, status: int, code: str) -> None:
    bank = back_up(server.client(), sample("rt"))
    server.rules.append(on(error(status, code), "PUT"))
    with pytest.raises(CinderbankError) as caught:
        validate(bank)
    assert caught.value.reason == "BankFull"
    assert "credentials" not in caught.value.message
    assert server.client().delete_many([layout.BANK]) == []


def test_a_right_that_is_missing_is_no_missing_feature(server: S3Server) -> None:
    server.rules.append(on(error(403, "AccessDenied"), "PUT"))
    with pytest.raises(Forbidden):
        server.client().put("k", b"", if_absent=True)
    assert [request.method for request in server.requests] == ["PUT"]


def test_keys_that_may_delete_only_below_a_prefix_delete_one_at_a_time(server: S3Server) -> None:
    denied = error(403, "AccessDenied")
    server.rules += [on(denied, "POST"), on(denied, "DELETE", key="theirs")]
    server.store.objects |= {"ours": b"", "theirs": b""}
    assert [(each.key, each.code) for each in server.client().delete_many(["ours", "theirs"])] == [
        ("theirs", "AccessDenied")
    ]
    assert list(server.store.objects) == ["theirs"]
