"""A store in memory that counts requests, and how many of them have to wait for each other."""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor, Future
from contextvars import copy_context
from typing import Any, NamedTuple

from cinderbank.bank.store.interface import EXECUTOR_FACTORY, Body, DeleteFailure, ListingRow
from tests.fakes.object_store import MemoryStore

PAGE_ROWS = 1000


class Cost(NamedTuple):
    requests: int
    round_trips: int
    """The longest chain of requests of which each was sent after the answer to the one before."""


class FarStore(MemoryStore):
    """Each request, and each page of a listing, takes one round trip. Change it through requests only."""

    def __init__(self) -> None:
        super().__init__()
        self.round_trips = 0
        self._sorted: list[str] = []

    def cost(self, work: Callable[[], object]) -> Cost:
        """Run `work`, which MUST send its requests from this thread or through `run_parallel`."""
        self.requests.clear()
        self.round_trips = 0
        context = copy_context()
        context.run(EXECUTOR_FACTORY.set, lambda _: _Counted(self))
        context.run(work)
        return Cost(len(self.requests), self.round_trips)

    def _do(self, verb: str, key: str, act: Callable[[], object]) -> object:
        self.round_trips += 1
        return super()._do(verb, key, act)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        with self._lock:
            if key not in self.objects:
                insort(self._sorted, key)
            return super().put(key, body, if_absent)

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        with self._lock:
            for key in self.objects.keys() & keys:
                del self._sorted[bisect_left(self._sorted, key)]
            return super().delete_many(keys)

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        for number, row in enumerate(super().list_keys(prefix, delimiter, start_after)):
            if number and not number % PAGE_ROWS:
                self._do("LIST", prefix, list)
            yield row

    def _rows(self, prefix: str, delimiter: str, start_after: str) -> list[ListingRow]:
        first = max(bisect_left(self._sorted, prefix), bisect_right(self._sorted, start_after))
        rows: dict[str, ListingRow] = {}
        for key in self._sorted[first : bisect_left(self._sorted, prefix + "\U0010ffff")]:
            if delimiter and (end := key.find(delimiter, len(prefix))) >= 0:
                rows[key[: end + 1]] = ListingRow(key[: end + 1], is_prefix=True)
            else:
                kind = self.classes.get(key, "STANDARD")
                rows[key] = ListingRow(key, len(self.objects[key]), False, self.modified[key], kind)
        return list(rows.values())


class _Counted(Executor):
    """Runs each call at once. Its round trips count for the caller when that takes the result."""

    def __init__(self, store: FarStore) -> None:
        self._store = store

    def submit(self, call: Callable[..., Any], /, *args: Any, **options: Any) -> Future[Any]:
        began, answer = self._store.round_trips, _Answer(self._store)
        try:
            answer.set_result(call(*args, **options))
        except Exception as error:
            answer.set_exception(error)
        answer.ended, self._store.round_trips = self._store.round_trips, began
        return answer


class _Answer(Future[Any]):
    def __init__(self, store: FarStore) -> None:
        super().__init__()
        self._store = store
        self.ended = 0

    def result(self, timeout: float | None = None) -> Any:
        self._store.round_trips = max(self._store.round_trips, self.ended)
        return super().result(timeout)
