"""The interface to the object store that holds a bank, and helpers for its clock, time limits and parallel requests.

Keys are relative to the bank; the implementation adds bucket and prefix. The store must be linearizable per key, and a
LIST must show every PUT that ended before the LIST began, unless the store `has_stale_listings`. Every method may raise
what `ports.Bank` names. The implementation retries failed requests itself; the bank never does. Every method is
idempotent.

An object counts as absent, and a listing as complete, only when the store itself confirms it. For anything that only
looks like it (an empty 404, the page of a proxy, half a listing) the implementation must raise Unavailable: deletions
rely on it.

The age of an object is measured by the clock of the store, so that a site's wrong clock ends no session too early.
"""

import uuid
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from itertools import chain, islice
from typing import Protocol, runtime_checkable

from cinderbank.bank import layout
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, Unavailable

Buffer = bytes | bytearray | memoryview
Body = Buffer | tuple[Buffer, ...]
"""The content of one object: its bytes, or pieces that follow one another."""
MAX_CONTROL_BYTES = 64 * 1024
"""The maximum size of a valid intent, commit record, tombstone or bank.json."""
MAX_DELETE_KEYS = 1000
RETRIEVAL_FEE_CLASSES = frozenset(
    {
        "STANDARD_IA", "ONEZONE_IA", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE",
        "NEARLINE", "COLDLINE", "ARCHIVE", "IA", "COOL", "COLD", "ICE",
    }
)  # fmt: skip
"""Storage classes in which providers charge for each byte that is read: those of AWS, then those of others."""


@dataclass(frozen=True, slots=True)
class ListingRow:
    """One row of a listing: an object, or (with a delimiter) a common prefix."""

    key: str
    size_bytes: int = 0
    is_prefix: bool = False
    last_modified: datetime | None = field(default=None, compare=False)
    """When the object was last written, by the store's own clock (timezone-aware). None for a prefix, or when the store
    does not report it. Use it for ages only, never for order."""
    storage_class: str = field(default="", compare=False)
    """As the store names it; empty when it does not."""


@dataclass(frozen=True, slots=True)
class PeekResult:
    first_bytes: bytes
    expires: bool = False
    """True when it was restored from an archive for a limited time."""
    last_modified: datetime | None = field(default=None, compare=False)
    """When it was last written, by the store's clock; None when the store does not report it."""


@dataclass(frozen=True, slots=True)
class DeleteFailure:
    """One key that the store refused to delete, and would refuse again."""

    key: str
    code: str


def join_body(body: Body) -> bytes:
    return b"".join(body) if isinstance(body, tuple) else bytes(body)


def body_bytes(body: Body) -> int:
    return sum(map(len, body)) if isinstance(body, tuple) else len(body)


ARCHIVED_REASON = "BankObjectArchived"


class DataWithheld(DataCorrupt):
    """The data is intact, but unreadable until its key is available or the object is restored from an archive. It is
    treated as damaged meanwhile, but no message suggests deleting it."""


class ObjectStore(Protocol):
    """One flat namespace of objects, such as a prefix of an S3 bucket. A store inherits the abilities that it lacks."""

    limiter: RequestLimiter | None = None
    """Limits and measures the requests. A directory has none."""
    originals: ObjectStore | None = None
    """Of a point-in-time view: the first version of each object. Chunks, index, keys and bank.json can be read from it
    even if an attacker overwrote them before the commit."""
    has_named_version: bool = False
    """True once a response has contained a version id, which shows that each PUT is kept."""
    is_swift: bool = False
    """True once a listing has shown that the store is OpenStack Swift."""

    def where(self) -> str:
        """Return endpoint, bucket and prefix, for messages; contains no secret."""

    def get(self, key: str, max_bytes: int) -> bytes | None:
        """Return the whole object, or None when the store says that it is absent. Raises DataCorrupt, before the body
        is read, when it is larger than `max_bytes`; DataWithheld when it is in an archive."""

    def get_in_ranges(self, key: str, max_bytes: int, expected_bytes: int) -> bytes | bytearray | None:
        """Return what `get` returns, whether or not the object has `expected_bytes`. A store may download it in as many
        ranges at once as its `limiter` says."""
        return self.get(key, max_bytes)

    def head(self, key: str) -> int | None:
        """Return the size of the object in bytes, or None when it is absent."""

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        """Store the object atomically; raises StoreFull. Return False if `if_absent` is set and the object exists. A
        retry of this very call may have written it, so the caller must read and compare. A store that does not support
        the condition overwrites the object, and True is returned."""

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        """Delete up to 1000 keys, and return the refused ones. Absent keys count as deleted. Works on a full store."""

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        """Yield every object under the prefix; memory does not grow with their number. Objects come in the order of
        their keys; common prefixes may come after the objects of their page."""

    def has_stale_listings(self) -> bool:
        """Return True if listings can lag behind the objects (`bank.store.consistency`). May send a request to find out.
        It has no default, because deletions rely on it: a wrapper must forward it."""

    def is_local(self) -> bool:
        """Return True if a small read has no latency to hide, so that threads would only cost CPU time."""
        return False

    def read_server_time(self) -> datetime | None:
        """Return the store's time without writing to it; None if it does not tell."""
        return None

    def waited_seconds(self) -> float:
        """Return how long this command or job has waited for outages so far. Time limits are extended by that."""
        return 0.0

    def with_short_retries(self) -> ObjectStore:
        """Return the same store for requests that may fail: it gives up sooner, if it retries at all."""
        return self


@runtime_checkable
class PeekingStore(Protocol):
    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        """Return the first bytes of a listed object, or None if it is absent."""


def peek(store: ObjectStore, row: ListingRow, count_bytes: int) -> PeekResult | None:
    """Return the first bytes of a listed object; None when it is absent. Raises what `get` raises."""
    if isinstance(store, PeekingStore):
        return store.peek(row, count_bytes)
    body = store.get(row.key, row.size_bytes)
    return None if body is None else PeekResult(body[:count_bytes])


def is_empty(store: ObjectStore, *prefixes: str) -> bool:
    return all(next(iter(store.list_keys(prefix)), None) is None for prefix in prefixes)


def delete_or_raise(store: ObjectStore, keys: Sequence[str]) -> None:
    """Delete up to 1000 keys. Raises Forbidden when the store refused one of them (an object lock, a policy)."""
    failures = store.delete_many(keys) if keys else []
    if failures:
        raise Forbidden(
            f"the bank at {store.where()} refused to delete {len(failures)} of {len(keys)} objects "
            f"({failures[0].code}: {failures[0].key}); look for an object lock or a bucket policy, or check the permissions"
            " of a directory",
            reason="BankAccessDenied",
        )


@contextmanager
def delete_on_exit(store: ObjectStore, *keys: str) -> Iterator[None]:
    """Delete these temporary objects after the block. An error of the block takes precedence, as it explains more."""
    try:
        yield
    except BaseException:
        with suppress(CinderbankError):
            delete_or_raise(store, keys)
        raise
    delete_or_raise(store, keys)


def _new_thread_pool(at_once: int) -> Executor:
    return ThreadPoolExecutor(at_once, thread_name_prefix="bank")


EXECUTOR_FACTORY: ContextVar[Callable[[int], Executor]] = ContextVar("THREADS", default=_new_thread_pool)
"""Creates the executor for parallel requests. A simulation sets its own, to order or to count the calls."""


def run_parallel[T](calls: Iterable[Callable[[], T]], at_once: int = 8) -> Generator[Future[T]]:
    """Run these calls in `at_once` threads, and yield their futures in the same order. `calls` is read while the results
    are taken, so memory holds `at_once` results. Close the generator to cancel the calls that have not started."""
    pool, running = EXECUTOR_FACTORY.get()(at_once), deque[Future[T]]()
    try:
        for call in calls:
            running.append(pool.submit(call))
            if len(running) >= at_once:
                yield running.popleft()
        while running:
            yield running.popleft()
    finally:
        pool.shutdown(cancel_futures=True)


def map_parallel[Item, T](call: Callable[[Item], T], items: Iterable[Item], at_once: int = 8) -> list[T]:
    """Return the result of `call` for each item, in their order. The calls run in parallel, so their order must not
    matter. Raises the error of the first item that has one. No call is running any more when it returns or raises."""
    rest = iter(items)
    first = list(islice(rest, 2))
    if len(first) < 2:
        return [call(item) for item in first]
    with closing(run_parallel((partial(call, item) for item in chain(first, rest)), at_once)) as results:
        return [result.result() for result in results]


class OutOfTime(Unavailable):
    """Reading the bank took too long; a later attempt may be faster."""

    default_reason = "BankTooSlow"


class TimedStore(ObjectStore):
    """Wraps a store: reads and listings raise OutOfTime once `seconds` have passed since this object was created."""

    def __init__(self, store: ObjectStore, now: Callable[[], datetime], seconds: float) -> None:
        self._store = store
        self.originals = store.originals
        self._now = now
        self._seconds = seconds
        self._ends_at = now() + timedelta(seconds=seconds)

    def _check_deadline(self) -> None:
        overdue_seconds = (self._now() - self._ends_at).total_seconds()
        if overdue_seconds >= 0 and overdue_seconds >= self._store.waited_seconds():
            raise OutOfTime(
                f"the bank at {self._store.where()} could not be read within {self._seconds:.0f} s: the store is slow,"
                " or the bank holds very many objects"
            )

    def where(self) -> str:
        return self._store.where()

    def waited_seconds(self) -> float:
        return self._store.waited_seconds()

    def has_stale_listings(self) -> bool:
        return self._store.has_stale_listings()

    def get(self, key: str, max_bytes: int) -> bytes | None:
        self._check_deadline()
        return self._store.get(key, max_bytes)

    def head(self, key: str) -> int | None:
        self._check_deadline()
        return self._store.head(key)

    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        self._check_deadline()
        return peek(self._store, row, count_bytes)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        return self._store.put(key, body, if_absent)

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        return self._store.delete_many(keys)

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        self._check_deadline()
        for row in self._store.list_keys(prefix, delimiter, start_after):
            self._check_deadline()  # rows that the caller skips take time too
            yield row


def is_older(moment: datetime | None, age: timedelta, now: datetime) -> bool:
    """Return True when `moment` is more than `age` before `now`; False when the store gave no time."""
    return moment is not None and now - moment > age


def touch(store: ObjectStore, key: str, body: bytes) -> datetime:
    """Write an object and return its time by the store's clock. Raises Unavailable if the store lists none."""
    store.put(key, body)
    if store.has_stale_listings():
        found = peek(store, ListingRow(key, len(body)), 1)
        written_at = found.last_modified if found else None
        if moment := written_at or store.read_server_time():
            return moment
    for row in store.list_keys(key):
        if row.key == key and row.last_modified is not None:
            return row.last_modified
    raise Unavailable(
        f"the store at {store.where()} does not list an object that was just written, or lists it without a time; a"
        " bank needs one cluster with list-after-write consistency",
        reason="BankUnavailable",
    )


def read_clock(store: ObjectStore, site: str) -> datetime:
    """Return the store's time. Writes and deletes one small object."""
    token = str(uuid.uuid4())
    key = layout.probe(site, token)
    with delete_on_exit(store, key):
        return touch(store, key, token.encode())


def probe_clock(store: ObjectStore, site: str) -> tuple[datetime, bool]:
    """Return the store's time and whether it honours If-None-Match. Writes and deletes one small object."""
    token = str(uuid.uuid4())
    key, body = layout.probe(site, token), token.encode()
    with delete_on_exit(store, key):
        now = touch(store, key, body)
        stored = store.put(key, body + b"2", if_absent=True)
        return now, not stored and store.get(key, MAX_CONTROL_BYTES) == body
