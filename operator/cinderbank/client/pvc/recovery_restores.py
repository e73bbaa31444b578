"""Keeps the VolumeRestores of a recovery up to date, with a number of requests per poll that does not grow with it."""

import heapq
import itertools
import time
from collections.abc import Callable, Collection

from cinderbank.client.advice import has_succeeded, is_stalled
from cinderbank.client.cluster import Cluster, has_ended
from cinderbank.client.reported_outages import ReportedOutages
from cinderbank.errors import SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import VOLUME_RESTORE, Raw

_FRONT_NAMESPACES = 9
"""The operator serves restores roughly in the order of their creation, so the oldest unsettled ones change most."""
_FRONT_READS = 3
_OTHER_READS = 1


class RecoveryRestores:
    """The restores by their label, NAMESPACE/PVC. One is settled if it has succeeded, or is stalled by more than an
    outage. `on_read` gets each restore that was just read, or None for one that was deleted, which is dropped."""

    def __init__(self, api: KubeApi, on_read: Callable[[str, Raw | None], None]) -> None:
        self.by_label: dict[str, Raw] = {}
        self.unsettled: set[str] = set()
        self.changed_at = time.monotonic()
        self.outages = ReportedOutages(Cluster(api, ""))
        self._api = api
        self._on_read = on_read
        self._labels: dict[str, set[str]] = {}
        """By namespace, in the order in which they were started."""
        self._last_read: dict[str, int] = {}
        self._reads = itertools.count(1)

    def put(self, label: str, raw: Raw) -> None:
        if raw != self.by_label.get(label):
            self.changed_at = time.monotonic()
        self.by_label[label] = raw
        self._labels.setdefault(raw["metadata"]["namespace"], set()).add(label)
        is_held_up = self.outages.note(raw)
        if has_succeeded(raw) or (is_stalled(raw) and not is_held_up):
            self.unsettled.discard(label)
        else:
            self.unsettled.add(label)

    def poll(self) -> None:
        """Read a few of the namespaces that have unsettled restores. Each of them gets its turn."""
        waiting = [name for name, labels in self._labels.items() if not labels.isdisjoint(self.unsettled)]
        front = self._longest_unread(waiting[:_FRONT_NAMESPACES], _FRONT_READS)
        others = self._longest_unread(waiting[_FRONT_NAMESPACES:], _OTHER_READS)
        for name in (*front, *others):
            if not self._read(name):
                return

    def read_all(self) -> bool:
        """Read the settled restores too, as they may have failed since. Return False if a list has expired."""
        return all(map(self._read, self._labels))

    def _longest_unread(self, namespaces: Collection[str], count: int) -> list[str]:
        return heapq.nsmallest(count, namespaces, key=lambda name: self._last_read.get(name, 0))

    def _read(self, namespace: str) -> bool:
        self._last_read[namespace] = next(self._reads)
        try:
            listed = {raw["metadata"]["uid"]: raw for raw in Cluster(self._api, namespace).all(VOLUME_RESTORE)}
        except SourceGone:  # the list has expired between two pages
            return False
        for label in sorted(self._labels[namespace]):
            known = self.by_label[label]
            if current := listed.get(known["metadata"]["uid"]):
                self.put(label, current)
            elif has_ended(known):
                continue  # its result stands without the object
            else:
                self.outages.forget(known)
                del self.by_label[label]
                self._labels[namespace].remove(label)
                self.unsettled.discard(label)
            self._on_read(label, current)
        return True
