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
"""The cache size, in full packs. A group has at most eight layers, and at its end readers work on two groups."""
MOST_PACKS = 32
"""Applies however small the index states that the packs are."""

Pack = dict[int, Patch]
Fetch = Callable[[StoredObject], Pack]


class PackCache:
    """A thread-safe LRU cache. Memory: `CACHED_FULL_PACKS` full packs, plus the packs that threads are using."""

    def __init__(self, chunk_bytes: int) -> None:
        self.most_bytes = HELD_PACKS * pack_bytes(chunk_bytes)
        self._lock = threading.Lock()
        self._held: OrderedDict[StoredObject, Future[Pack]] = OrderedDict()

    def fetched(self, packs: Sequence[StoredObject], fetch: Fetch) -> list[Future[Pack]]:
        """Return the futures of these packs, after fetching those that no other thread has requested."""
        with self.fetching(packs, fetch) as futures:
            return futures

    @contextmanager
    def fetching(self, packs: Sequence[StoredObject], fetch: Fetch) -> Iterator[list[Future[Pack]]]:
        """Yield the futures of these packs. Those that no other thread has requested are fetched in parallel while the
        block runs. A permanent error, such as a lost pack, is cached; an outage is not."""
        futures, new = [], []
        with self._lock:
            for pack in packs:
                if pack not in self._held:
                    new.append((pack, self._held.setdefault(pack, Future())))
                self._held.move_to_end(pack)
                futures.append(self._held[pack])
            while new and self._is_full():
                self._held.popitem(last=False)
        if not new:
            yield futures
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
            yield futures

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
