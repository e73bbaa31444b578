"""Tests the self-test of a store."""

import threading
from dataclasses import replace
from itertools import count

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import max_object_bytes
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import Body
from cinderbank.bank.verify.store_check import RACING_PUTS, require_consistent_store, validate, validate_reads
from cinderbank.errors import CinderbankError, Forbidden, StoreFull, Unavailable, Unsupported
from cinderbank.facts import StoreCapabilities
from tests.fakes.backups import bank_on
from tests.fakes.object_store import MemoryStore

ALL = StoreCapabilities(True, True, True, True)


def test_a_good_store() -> None:
    store = MemoryStore()
    health = validate(bank_on(store))
    assert health.capabilities == ALL
    assert health.problems == ()
    assert set(store.objects) == set(redundancy.both_keys(layout.BANK))


@pytest.mark.parametrize("verb", ["PUT", "DELETE"])
@pytest.mark.parametrize("begun", [False, True])
def test_keys_that_may_not_write_are_told_so(verb: str, begun: bool) -> None:
    """Whether the bank is there already or would be made."""
    store = MemoryStore()
    if begun:
        bank_on(store).open()
    store.fail_next(verb, Forbidden("PUT of x: access denied", reason="BankAccessDenied"))
    with pytest.raises(Forbidden) as caught:
        validate(bank_on(store))
    assert caught.value.reason == "BankNotWritable"
    assert "accessMode: ReadOnly" in caught.value.message
    assert "PUT of x" in caught.value.message


def test_what_the_first_refusal_says_is_told() -> None:
    """It names the Secret; that of the deletion which follows does not."""
    store = MemoryStore()
    bank_on(store).open()
    store.fail_next("PUT", Forbidden("PUT of x; the credentials are those of Secret shop/reader"))
    store.fail_next("DELETE", Forbidden("DELETE of x"))
    with pytest.raises(Forbidden, match="Secret shop/reader"):
        validate(bank_on(store))


@pytest.mark.parametrize("verb", ["LIST", "GET"])
def test_keys_that_may_not_even_read_are_another_thing(verb: str) -> None:
    store = MemoryStore()
    bank_on(store).open()
    store.fail_next(verb, Forbidden("access denied", reason="BankAccessDenied"))
    with pytest.raises(Forbidden) as caught:
        validate(bank_on(store))
    assert caught.value.reason == "BankAccessDenied"


def test_a_store_without_conditions_is_told_and_used() -> None:
    store = MemoryStore()
    store.honours_conditions = False
    health = validate(bank_on(store))
    assert health.capabilities == replace(ALL, conditional_put=False)
    assert health.capabilities.fit
    assert "If-None-Match" in health.problems[0]


def test_one_chunk_of_full_size_is_moved_there_and_back() -> None:
    store, sizes = MemoryStore(), list[int]()
    store.after_request = lambda count, verb, key: (
        sizes.append(len(store.objects.get(key, b""))) if verb in ("PUT", "GET") else None
    )
    validate(bank_on(store), 1 << 20)
    assert sizes.count(max_object_bytes(1 << 20)) == 2


def test_what_was_proven_is_believed_and_nothing_is_written() -> None:
    store = MemoryStore()
    bank_on(store).open()
    store.requests.clear()
    proven = replace(ALL, conditional_put=False)
    health = validate_reads(bank_on(store), proven)
    assert health.capabilities == proven
    assert "If-None-Match" in health.problems[0]
    assert {verb for verb, _ in store.requests} == {"GET", "LIST"}
    assert len(store.requests) <= 4


def test_a_full_store_is_told_so_and_may_be_deleted_from() -> None:
    store = MemoryStore()
    bank = bank_on(store)
    bank.open()
    for use in (validate, require_consistent_store):
        store.fail_next("PUT", StoreFull("the store is full"))
        if use is validate:
            with pytest.raises(StoreFull):
                use(bank)
        else:
            use(bank)
    assert set(store.objects) == {*redundancy.both_keys(layout.BANK)}


def test_read_only_writes_nothing() -> None:
    store = MemoryStore()
    bank_on(store).open()
    made = len(store.requests)
    health = validate(bank_on(store, read_only=True))
    assert health.capabilities is None
    assert {verb for verb, _ in store.requests[made:]} <= {"GET", "LIST"}


def test_stale_lists_are_refused() -> None:
    store = MemoryStore()
    bank = bank_on(store)
    bank.open()
    store.lag_lists(1)
    health = validate(bank)
    assert health.capabilities == replace(ALL, list_after_write=False)
    assert "not listed" in health.problems[0]
    with pytest.raises(Unsupported) as caught:
        require_consistent_store(bank)
    assert caught.value.reason == "BankNotConsistent"
    assert not [key for key in store.objects if "probes" in key]


def test_stale_reads_are_refused() -> None:
    store = MemoryStore()
    bank = bank_on(store)
    bank.open()
    store.stale_reads = 2  # the first one is bank.json's, which this bank knows already
    health = validate(bank)
    assert health.capabilities is not None
    assert not health.capabilities.read_after_write
    assert not health.capabilities.fit
    assert "cannot be read" in health.problems[0]


def test_a_delete_that_is_not_seen_is_refused() -> None:
    store = MemoryStore()
    bank = bank_on(store)
    bank.open()
    kept: dict[str, bytes] = {}

    def bring_back(count: int, verb: str, key: str) -> None:
        if verb == "PUT" and "probes" in key:
            kept[key] = store.objects[key]
        if verb == "DELETE":
            store.objects.update(kept)

    store.after_request = bring_back
    health = validate(bank)
    assert health.capabilities == replace(ALL, delete_visible=False)
    assert not health.capabilities.fit


def test_a_fit_store_is_let_through() -> None:
    """A command does not use create-only PUTs, so it does not test them."""
    store = MemoryStore()
    require_consistent_store(bank_on(store))
    assert [verb for verb, _ in store.requests] == ["PUT", "GET", "LIST", "DELETE", "GET", "LIST"]


def test_a_store_that_looks_before_it_writes_has_no_conditions() -> None:
    """It refuses what is there already, and lets two creators win at once."""
    store = LookBeforeYouLeap()
    health = validate(bank_on(store))
    assert health.capabilities == replace(ALL, conditional_put=False)


class LookBeforeYouLeap(MemoryStore):
    """Every creator looks, then all of them write."""

    def __init__(self) -> None:
        super().__init__()
        self._looked = threading.Barrier(RACING_PUTS)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        if if_absent and threading.current_thread().name.startswith("race"):
            free = key not in self.objects
            self._looked.wait(120)
            return super().put(key, body) if free else False
        return super().put(key, body, if_absent)


@pytest.mark.parametrize("verb", ["LIST", "GET", "PUT", "DELETE"])
def test_any_failure_reaches_the_caller(verb: str) -> None:
    store = MemoryStore()
    store.fail_next(verb)
    with pytest.raises(CinderbankError):
        validate(bank_on(store))


@pytest.mark.parametrize("throttled", [RACING_PUTS - 1, RACING_PUTS], ids=["all but one", "all"])
def test_a_throttled_racer_has_lost(throttled):
    class Throttling(MemoryStore):
        def put(self, key, body, if_absent=False):
            is_racer = if_absent and bytes(body).endswith(f" {key}".encode())
            if is_racer and next(racers.setdefault(key, count())) < throttled:
                raise Unavailable("too many writes to one key", reason="BankUnavailable", status_code=429)
            return super().put(key, body, if_absent)

    racers = {}
    assert validate(bank_on(Throttling())).capabilities == ALL
    assert racers
