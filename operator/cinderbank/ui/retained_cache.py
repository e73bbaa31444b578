"""Follows the PersistentVolumes that rollbacks have retained, for a user who may list them."""

from __future__ import annotations

import threading

from cinderbank.client.pvc.retained_volumes import is_retained
from cinderbank.errors import Forbidden, SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.list_watch import ListWatch
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import persistent_volume_path

_WATCH_SECONDS = 60
_RETRY_SECONDS = 2
_REFUSED_RETRY_SECONDS = 60


class RetainedCache(ListWatch):
    """One thread follows the PersistentVolumes. Others may read `changes` and call `volumes`."""

    def __init__(self, api: KubeApi) -> None:
        super().__init__(api, persistent_volume_path(), _WATCH_SECONDS)
        self._items: dict[str, Raw] | None = None
        self.changes = 0

    def start(self) -> None:
        threading.Thread(target=self.run, args=(threading.Event(),), name="PersistentVolume", daemon=True).start()

    def volumes(self) -> list[Raw] | None:
        """Return the retained PersistentVolumes, or None if they could not be listed."""
        items = self._items
        return None if items is None else list(items.copy().values())

    def _list(self) -> str:
        found = {}
        for page in self._api.pages(self._path):
            found.update({raw["metadata"]["name"]: raw for raw in page["items"] if is_retained(raw)})
        self._items = found
        self.changes += 1
        return str(page["metadata"]["resourceVersion"])

    def _on_change(self, change: str, raw: Raw) -> None:
        if self._items is None or change == "BOOKMARK":
            return
        name = raw["metadata"]["name"]
        if change != "DELETED" and is_retained(raw):
            self._items[name] = raw
            self.changes += 1
        elif self._items.pop(name, None):
            self.changes += 1

    def _on_end(self, error: Exception | None) -> float:
        if error is not None:
            self._version = None
        return _REFUSED_RETRY_SECONDS if isinstance(error, Forbidden | SourceGone) else _RETRY_SECONDS
