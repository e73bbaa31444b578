"""Measures the size of a bank."""

from cinderbank.bank import layout
from cinderbank.bank.store.interface import ObjectStore, map_parallel

_OWN_PREFIXES = (layout.BANK, layout.KEYS, layout.SCRUBS, layout.SECOND, layout.SITES)
"""Other keys under the bank's prefix may belong to another bank, or to another program."""


def measure_current_bytes(store: ObjectStore) -> int:
    """Return the size of the bank's current objects. A listing does not show the old versions of a versioned bucket.
    Sends one LIST per 1000 objects, and raises what the store raises."""

    def measure(prefix: str) -> int:
        return sum(row.size_bytes for row in store.list_keys(prefix))

    return sum(map_parallel(measure, _OWN_PREFIXES))
