"""Fetches the packs that the chunks of a backup need. Read in the order of the volume, each is fetched once."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager

from cinderbank.bank.data.patching import pack_bytes
from cinderbank.bank.format.index import StoredObject
from cinderbank.bank.format.patch import Patch
from cinderbank.bank.store.interface import THREADS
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
        self.most_bytes = HELD_PACKS * pack_bytes(chunk_bytes)
        self._lock = threading.Lock()
        self._held: OrderedDict[StoredObject, Future[Pack]] = OrderedDict()

    def fetched(self, packs: Sequence[StoredObject], fetch: Fetch) -> list[Future[Pack]]:
        """Return these packs, or their errors, as `fetching`."""
        with self.fetching(packs, fetch) as found:
            return found

    @contextmanager
    def fetching(self, packs: Sequence[StoredObject], fetch: Fetch) -> Iterator[list[Future[Pack]]]:
        """Yield the futures of these packs. Those that no other thread has asked for are fetched side by side, while the
        block runs. A lost pack is remembered, an outage is not."""
        found, new = [], []
        with self._lock:
            for pack in packs:
                if pack not in self._held:
                    new.append((pack, self._held.setdefault(pack, Future())))
                self._held.move_to_end(pack)
                found.append(self._held[pack])
            while new and self._is_full():
                self._held.popitem(last=False)
        if not new:
            yield found
            return
        with THREADS.get()(len(new)) as pool:
            try:
                while new:
                    pool.submit(self._fill, *new[0], fetch)
                    del new[0]
            except BaseException as error:  # no thread could be started, and others may wait for these packs
                for each in new:
                    self._fail(*each, error)
                raise
            yield found

    def _is_full(self) -> bool:
        return len(self._held) > MOST_PACKS or sum(each.stored_bytes for each in self._held) > self.most_bytes

    def _fill(self, pack: StoredObject, future: Future[Pack], fetch: Fetch) -> None:
        try:
            future.set_result(fetch(pack))
        except Permanent as error:
            future.set_exception(error)
        except BaseException as error:  # noqa: BLE001 - it is raised in each thread that needs the pack
            self._fail(pack, future, error)

    def _fail(self, pack: StoredObject, future: Future[Pack], error: BaseException) -> None:
        with self._lock:
            self._held.pop(pack, None)
        future.set_exception(error)
