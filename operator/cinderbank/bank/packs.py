"""Fetches the packs that the chunks of a backup need. Read in the order of the volume, each is fetched once."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable, Sequence
from concurrent.futures import Future

from cinderbank.bank.index import StoredObject
from cinderbank.bank.patch import Patch
from cinderbank.bank.patching import pack_bytes
from cinderbank.errors import Permanent

HELD_PACKS = 12
"""Counted as full ones: a group of chunks has at most eight layers, and readers work at two groups at its end."""
MOST_PACKS = 32
"""However small the index says that they are."""

Pack = dict[int, Patch]
Fetch = Callable[[StoredObject], Pack]


class PackCache:
    """Thread-safe. Memory: HELD_PACKS full packs, and those that threads are using."""

    def __init__(self, chunk_bytes: int) -> None:
        self._most_bytes = HELD_PACKS * pack_bytes(chunk_bytes)
        self._lock = threading.Lock()
        self._held: OrderedDict[StoredObject, Future[Pack]] = OrderedDict()

    def fetched(self, packs: Sequence[StoredObject], fetch: Fetch) -> list[Future[Pack]]:
        """Return these packs, or their errors. Each thread first fetches those that no other one is fetching, so the
        packs of a group arrive side by side. A lost pack is remembered, an outage is not."""
        found = []
        for pack in packs:
            with self._lock:
                is_new = pack not in self._held
                future = self._held.setdefault(pack, Future())
                self._held.move_to_end(pack)
                while is_new and self._is_full():
                    self._held.popitem(last=False)
            if is_new:
                self._fill(pack, future, fetch)
            found.append(future)
        return found

    def _is_full(self) -> bool:
        return len(self._held) > MOST_PACKS or sum(each.stored_bytes for each in self._held) > self._most_bytes

    def _fill(self, pack: StoredObject, future: Future[Pack], fetch: Fetch) -> None:
        try:
            future.set_result(fetch(pack))
        except Permanent as error:
            future.set_exception(error)
        except BaseException as error:
            with self._lock:
                self._held.pop(pack, None)
            future.set_exception(error)
            raise
