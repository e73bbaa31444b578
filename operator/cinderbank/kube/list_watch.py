"""Lists the objects under one API path, and then watches them from the resourceVersion of the list."""

import threading
import time
from abc import ABC, abstractmethod

from cinderbank.errors import SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Raw


class ListWatch(ABC):
    """A list-and-watch loop. A subclass decides what to keep of the objects, and when to retry."""

    def __init__(self, api: KubeApi, path: str, watch_seconds: int, version: str | None = None) -> None:
        self._api = api
        self._path = path
        self._watch_seconds = watch_seconds
        self._version = version
        """Where the next watch begins. None if a list is needed first."""
        self._is_watching = False
        """True from the start of a watch until an error has been handled."""

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            started_at = time.monotonic()
            seconds = self.run_once()
            stop.wait(max(0.0, started_at + seconds - time.monotonic()))  # a proxy may end each watch at once

    def run_once(self) -> float:
        """List if needed, and watch until the server ends the watch. Return the retry interval from `_on_end`."""
        try:
            if self._version is None:
                self._version = self._list()
            self._is_watching = True
            for change, raw in self._api.watch(self._path, self._version, self._watch_seconds):
                self._on_change(change, raw)
                self._version = raw["metadata"]["resourceVersion"]
        except Exception as error:  # noqa: BLE001 - the thread must survive any error
            if isinstance(error, SourceGone):  # the resourceVersion has expired
                self._version = None
            seconds, self._is_watching = self._on_end(error), False
            return seconds
        return self._on_end(None)

    @abstractmethod
    def _list(self) -> str:
        """Read all objects, and return the resourceVersion of the list."""

    @abstractmethod
    def _on_change(self, change: str, raw: Raw) -> None:
        """Handle a watch event. `change` is ADDED, MODIFIED, DELETED or BOOKMARK."""

    @abstractmethod
    def _on_end(self, error: Exception | None) -> float:
        """Return the minimum seconds from the start of this round to that of the next. May reset `_version`."""
