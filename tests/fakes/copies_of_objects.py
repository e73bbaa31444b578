"""Deletes the second copies (bank/store/redundancy.py) in a bank, so that tests of damage are not saved by them."""

from cinderbank.bank import layout
from tests.fakes.object_store import MemoryStore


def lose_second_copies(store: MemoryStore) -> None:
    """Delete the second copy of each object."""
    for key in [key for key in store.objects if layout.first_copy(key) != key]:
        del store.objects[key]
