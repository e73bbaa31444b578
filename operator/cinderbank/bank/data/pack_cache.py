"""Fetches the packs that the chunks of a backup need. Read in the order of the volume, each is fetched once."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from weakref import WeakValueDictionary

from cinderbank.bank.data.patching import max_pack_bytes
from cinderbank.bank.format.index import StoredObject
from cinderbank.bank.format.patch import Patch
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.errors import Permanent

CACHED_FULL_PACKS = 12
"""The cache size, in full packs. A group has at most eight layers, and at its end readers work on two groups."""
MAX_CACHED_PACKS = 32
"""Applies however small the index states that the packs are."""

Pack = dict[int, Patch]
FetchPack = Callable[[StoredObject], Pack]


class PackCache:
    """A thread-safe LRU cache. Memory: `CACHED_FULL_PACKS` full packs, plus the packs that threads are using."""

    def __init__(self, chunk_bytes: int) -> None:
        self.max_bytes = CACHED_FULL_PACKS * max_pack_bytes(chunk_bytes)
        self._lock = threading.Lock()
        self._futures: OrderedDict[StoredObject, Future[Pack]] = OrderedDict()
        self._in_memory: WeakValueDictionary[StoredObject, Future[Pack]] = WeakValueDictionary()
        """Also has the evicted packs that threads still wait for or use. The chunks in flight may need more packs than
        the cache holds, and their threads arrive in any order, so each could otherwise fetch its own copies."""

    def fetched(self, packs: Sequence[StoredObject], fetch: FetchPack) -> list[Future[Pack]]:
        """Return the futures of these packs, after fetching those that no other thread has requested."""
        with self.fetching(packs, fetch) as futures:
            return futures

    @contextmanager
    def fetching(self, packs: Sequence[StoredObject], fetch: FetchPack) -> Iterator[list[Future[Pack]]]:
        """Yield the futures of these packs. Those that no other thread has requested are fetched in parallel while the
        block runs. A permanent error, such as a lost pack, is cached; an outage is not."""
        futures, new = [], []
        with self._lock:
            for pack in packs:
                future = self._in_memory.get(pack)
                if future is None:
                    future = Future()
                    self._in_memory[pack] = future
                    new.append((pack, future))
                self._futures[pack] = future
                self._futures.move_to_end(pack)
                futures.append(future)
            while self._is_full():
                self._futures.popitem(last=False)
        if not new:
            yield futures
            return
        with EXECUTOR_FACTORY.get()(len(new)) as pool:
            try:
                while new:
                    pool.submit(self._fetch_into, *new[0], fetch)
                    del new[0]
            except BaseException as error:  # no thread could be started, and others may wait for these packs
                for each in new:
                    self._evict_with_error(*each, error)
                raise
            yield futures

    def forget(self, packs: Sequence[StoredObject]) -> None:
        """Drop these packs, or their errors, so that the next use fetches them again."""
        with self._lock:
            for pack in packs:
                self._futures.pop(pack, None)
                self._in_memory.pop(pack, None)

    def _is_full(self) -> bool:
        return len(self._futures) > MAX_CACHED_PACKS or sum(it.stored_bytes for it in self._futures) > self.max_bytes

    def _fetch_into(self, pack: StoredObject, future: Future[Pack], fetch: FetchPack) -> None:
        try:
            future.set_result(fetch(pack))
        except Permanent as error:
            future.set_exception(error)
        except BaseException as error:  # noqa: BLE001 - it is raised in each thread that needs the pack
            self._evict_with_error(pack, future, error)

    def _evict_with_error(self, pack: StoredObject, future: Future[Pack], error: BaseException) -> None:
        self.forget([pack])
        future.set_exception(error)
