"""An object store in memory that can fail at a chosen request."""

import json
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor, Future
from contextvars import copy_context
from datetime import UTC, datetime
from typing import Any, Literal

from cinderbank.bank import layout
from cinderbank.bank.format.records import with_sum
from cinderbank.bank.store.interface import (
    ARCHIVED_REASON,
    EXECUTOR_FACTORY,
    Body,
    DataWithheld,
    DeleteFailure,
    ListingRow,
    ObjectStore,
    join_body,
)
from cinderbank.errors import DataCorrupt, Forbidden, Unavailable

When = Literal["before", "after"]


class Crash(BaseException):
    """Simulates the death of the process. Production code must not catch it."""


class _InTurn(Executor):
    """Runs each call at once, in the caller's thread."""

    def submit(self, call: Callable[..., Any], /, *args: Any, **options: Any) -> Future[Any]:
        future: Future[Any] = Future()
        try:
            future.set_result(call(*args, **options))
        except Exception as error:
            future.set_exception(error)
        return future


def in_one_thread(call: Callable[..., Any], *arguments: Any) -> Any:
    """Return the result of `call`, which makes its parallel calls one after another."""
    context = copy_context()
    context.run(EXECUTOR_FACTORY.set, lambda _: _InTurn())
    return context.run(call, *arguments)


def _no_hook(count: int, verb: str, key: str) -> None:
    pass


def _hooked(hook: Callable[[int, str, str], object], count: int, verb: str, key: str) -> None:
    """A hook holds the lock of its store, so its own requests cannot come from other threads."""
    if hook is not _no_hook:
        in_one_thread(hook, count, verb, key)


class MemoryStore(ObjectStore):
    """`bank.store.interface.ObjectStore`. Set `honours_conditions` to False for a store like rclone's."""

    def __init__(self) -> None:
        self.objects: dict[str, bytes] = {}
        self.modified: dict[str, datetime] = {}
        self.now = datetime(2026, 11, 22, 20, 0, tzinfo=UTC)
        """The store's own clock; a test that needs time to pass sets it."""
        self.requests: list[tuple[str, str]] = []
        self.honours_conditions = True
        self.stale_reads = 0
        self.locked: set[str] = set()
        self.classes: dict[str, str] = {}
        """The storage classes other than STANDARD, by key."""
        self.archived: set[str] = set()
        self.after_request: Callable[[int, str, str], None] = _no_hook
        self.before_request: Callable[[int, str, str], None] = _no_hook
        self._failures: dict[str, list[tuple[BaseException, When]]] = {}
        self._dropped: set[str] = set()
        self._hidden: dict[str, int] = {}
        self._list_lag = 0
        self._lock = threading.RLock()

    # Faults.

    def fail_next(self, verb: str, error: BaseException | None = None, when: When = "before") -> None:
        """The next request of this verb raises; with `after` it was carried out all the same."""
        fault = error or Unavailable("the store is away", reason="BankUnavailable")
        self._failures.setdefault(verb, []).append((fault, when))

    def drop(self, key: str) -> None:
        """Acknowledge PUTs of this key from now on, and forget them."""
        self._dropped.add(key)

    def archive(self, part: str, storage_class: str = "GLACIER", *, readable: bool = False) -> None:
        """Move the objects with `part` in their keys to another class, as a lifecycle rule does. A PUT undoes it."""
        keys = [key for key in self.objects if part in key]
        self.classes |= dict.fromkeys(keys, storage_class)
        (self.archived.difference_update if readable else self.archived.update)(keys)

    def lag_lists(self, lists: int) -> None:
        """Omit new objects from this number of listings."""
        self._list_lag = lists

    def flip(self, key: str, bit: int) -> None:
        """Flip one bit of this object only. `spoil` and `lose` also affect its second copy."""
        body = bytearray(self.objects[key])
        body[bit // 8] ^= 1 << bit % 8
        self.objects[key] = bytes(body)

    def spoil(self, key: str, body: bytes | None = None) -> None:
        """Put `body` in the place of the object and of its second copy; without one, a bit of each flips."""
        for each in (key, layout.second_copy(key)):
            if body is None:
                self.flip(each, 8 * (len(self.objects[each]) // 2))
            else:
                self.objects[each] = body

    def rewrite(self, key: str, old: bytes, new: bytes) -> None:
        """Replace both copies. A JSON object gets a matching checksum."""
        body = self.objects[key]
        assert old in body
        body = body.replace(old, new)
        if body.startswith(b"{"):
            document = json.loads(body)
            document.pop("sum", None)
            body = with_sum(document)
        self.spoil(key, body)

    def lose(self, key: str) -> None:
        """The object and its second copy are gone."""
        for each in (key, layout.second_copy(key)):
            del self.objects[each]

    def _read(self, key: str) -> bytes | None:
        """Simulates a stale cache in front of the store: it finds nothing while `stale_reads` lasts."""
        if self.stale_reads > 0 and key in self.objects:
            self.stale_reads -= 1
            return None
        return self.objects.get(key)

    # The contract.

    def has_stale_listings(self):
        return False

    def where(self) -> str:
        return "memory://bank"

    def _do(self, verb: str, key: str, act: Callable[[], object]) -> object:
        with self._lock:
            count = len(self.requests)
            _hooked(self.before_request, count, verb, key)
            self.requests.append((verb, key))
            planned = self._failures.get(verb)
            fault, when = planned.pop(0) if planned else (None, "before")
            if fault is not None and when == "before":
                raise fault
            answer = act()
            if fault is not None:
                raise fault
            _hooked(self.after_request, count, verb, key)
            return answer

    def get(self, key: str, max_bytes: int) -> bytes | None:
        body = self._do("GET", key, lambda: self._read(key))
        assert body is None or isinstance(body, bytes)
        if body is not None and key in self.archived:
            raise DataWithheld(f"{key} was moved to an archive class", reason=ARCHIVED_REASON)
        if body is not None and len(body) > max_bytes:
            raise DataCorrupt(f"{key} has {len(body)} bytes, at most {max_bytes} were expected")
        return body

    def head(self, key: str) -> int | None:
        body = self._do("HEAD", key, lambda: self.objects.get(key))
        assert body is None or isinstance(body, bytes)
        return None if body is None else len(body)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        def act() -> bool:
            if if_absent and self.honours_conditions and key in self.objects:
                return False
            if key not in self._dropped:
                self.objects[key] = join_body(body)
                self.modified[key] = self.now
                self.classes.pop(key, None)
                self.archived.discard(key)
                self._hidden[key] = self._list_lag
            return True

        return bool(self._do("PUT", key, act))

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        assert len(keys) <= 1000

        def act() -> list[DeleteFailure]:
            for key in set(keys) - self.locked:
                self.objects.pop(key, None)
            return [DeleteFailure(key, "AccessDenied") for key in keys if key in self.locked]

        answer = self._do("DELETE", keys[0] if keys else "", act)
        assert isinstance(answer, list)
        return answer

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        rows = self._do("LIST", prefix, lambda: self._rows(prefix, delimiter, start_after))
        assert isinstance(rows, list)
        yield from rows

    def _rows(self, prefix: str, delimiter: str, start_after: str) -> list[ListingRow]:
        rows: dict[str, ListingRow] = {}
        for key, body in sorted([each for each in list(self.objects.items()) if each[0].startswith(prefix)]):
            if key <= start_after:
                continue
            if self._hidden.get(key, 0) > 0:
                self._hidden[key] -= 1
                continue
            rest = key[len(prefix) :]
            if delimiter and delimiter in rest:
                common = prefix + rest.split(delimiter)[0] + delimiter
                rows[common] = ListingRow(common, is_prefix=True)
            else:
                rows[key] = ListingRow(
                    key, len(body), False, self.modified.get(key, self.now), self.classes.get(key, "STANDARD")
                )
        return list(rows.values())


class SiteStore(MemoryStore):
    """The objects of `whole`, with keys that write and delete below one site only."""

    def __init__(self, whole: MemoryStore, site: str) -> None:
        super().__init__()
        self.objects, self.modified, self.now = whole.objects, whole.modified, whole.now
        self._own = layout.site_prefix(site)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        if not key.startswith(self._own):
            raise Forbidden(f"PUT {key}: access denied", reason="BankAccessDenied")
        return super().put(key, body, if_absent)

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        refused = [DeleteFailure(key, "AccessDenied") for key in keys if self._own not in key]
        return refused + super().delete_many([key for key in keys if self._own in key])
