"""Keeps a second copy of small objects (listed in docs/adr/bank-format.md), so that losing one costs no backup."""

from collections.abc import Callable, Iterable, Iterator
from itertools import batched

from cinderbank.bank import layout
from cinderbank.bank.store.interface import MAX_DELETE_KEYS, ListingRow, ObjectStore
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec, Unsupported

DAMAGE_ERRORS = (DataCorrupt, Unsupported, InvalidSpec)
"""The errors that damage can cause: a flipped bit in an envelope's header can name another version or a missing key."""


def read[T](store: ObjectStore, key: str, max_bytes: int, parse: Callable[[bytes], T]) -> T | None:
    """Return the parsed object at `key`, or None if neither copy exists. Read the second copy only if the first is lost
    or raises one of `DAMAGE_ERRORS`. Raises the first such error if no copy can be read."""
    damage: CinderbankError | None = None
    for copy_key in both_keys(key):
        try:
            body = store.get(copy_key, max_bytes)
            if body is not None:
                return parse(body)
        except DAMAGE_ERRORS as error:
            damage = damage or error
    if damage is not None:
        raise damage
    return None


def put(store: ObjectStore, key: str, body: bytes) -> None:
    """Store both copies, the second one first: when the first exists, both do. Idempotent."""
    store.put(layout.second_copy(key), body)
    store.put(key, body)


def repair(store: ObjectStore, key: str, max_bytes: int, parse: Callable[[bytes], object]) -> list[str]:
    """Restore the copy that is lost, or that `parse` finds damaged, from the other one. Returns the keys written.

    Sends two GETs. Writes nothing when neither copy exists. Raises the first copy's DataCorrupt when both are damaged.
    An object that is being deleted at the same time may reappear: the caller must check, and delete it again.
    """
    intact, bad = check_copies(store, key, max_bytes, parse)
    if intact is None:
        if damage := next(filter(None, bad.values()), None):
            raise damage
        return []
    for copy_key in bad:
        store.put(copy_key, intact)
    return list(bad)


def check_copies(
    store: ObjectStore, key: str, max_bytes: int, parse: Callable[[bytes], object]
) -> tuple[bytes | None, dict[str, DataCorrupt | None]]:
    """Read both copies. Return the bytes of one that `parse` accepts, and each bad one's error (None if lost)."""
    intact: bytes | None = None
    bad: dict[str, DataCorrupt | None] = {}
    for copy_key in both_keys(key):
        try:
            body = store.get(copy_key, max_bytes)
            if body is None:
                bad[copy_key] = None
            else:
                parse(body)
                intact = intact or body
        except DataCorrupt as error:
            bad[copy_key] = error
    return intact, bad


def both_keys(*keys: str) -> Iterator[str]:
    for key in keys:
        yield key
        yield layout.second_copy(key)


def list_both(store: ObjectStore, *prefixes: str) -> Iterator[ListingRow]:
    return (row for prefix in both_keys(*prefixes) for row in store.list_keys(prefix))


def list_names(store: ObjectStore, prefix: str) -> set[str]:
    """Return the key (of the first copy) of each object below a prefix of which at least one copy exists."""
    return {layout.first_copy(row.key) for row in list_both(store, prefix)}


def delete(store: ObjectStore, keys: Iterable[str]) -> list[str]:
    """Delete both copies of these objects, 500 objects in a request. Return the keys that the store refused."""
    refused: set[str] = set()
    for batch in batched(both_keys(*keys), MAX_DELETE_KEYS, strict=False):
        refused.update(layout.first_copy(failure.key) for failure in store.delete_many(batch))
    return sorted(refused)


def exists(store: ObjectStore, key: str) -> bool:
    """Return True if at least one copy exists, even a damaged one."""
    return any(store.head(copy_key) is not None for copy_key in both_keys(key))
