"""Limits how many runs of all namespaces create resources with the credentials of one ClusterBackupBank."""

from collections import Counter

from cinderbank.kube.objects import Key


class SharedSlots:
    """Slots of which no namespace can hold all. Not thread-safe."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._holders: set[Key] = set()
        self._waiters: dict[Key, None] = {}
        """In the order of their first request."""

    def request(self, key: Key) -> bool:
        """Return True if the run may take a slot now. Otherwise it waits, and `release` returns it later."""
        if self._has_share(Counter(each.namespace for each in self._holders), key):
            return True
        self._waiters[key] = None
        return False

    def is_waiting(self, key: Key) -> bool:
        return key in self._waiters

    def hold(self, key: Key) -> None:
        self._waiters.pop(key, None)
        self._holders.add(key)

    def release(self, key: Key) -> list[Key]:
        """Forget the run, and return the waiting runs that can take the free slots."""
        self._waiters.pop(key, None)
        self._holders.discard(key)
        held, ready = Counter(each.namespace for each in self._holders), []
        for each in self._waiters:
            if held.total() >= self._size:
                break
            if self._has_share(held, each):
                held[each.namespace] += 1
                ready.append(each)
        return ready

    def _has_share(self, held: Counter[str], key: Key) -> bool:
        return held[key.namespace] < self._size - held.total()
