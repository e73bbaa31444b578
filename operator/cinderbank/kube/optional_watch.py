"""Watches a kind that the operator may lack the CRD or the permission for. A 403 would end all watches of kopf."""

import logging
from collections.abc import Callable

from cinderbank.errors import CinderbankError
from cinderbank.kube.client import KubeApi
from cinderbank.kube.list_watch import ListWatch
from cinderbank.kube.objects import Raw
from cinderbank.kube.pvc.watch import FAILED_RETRY_SECONDS, RESTART_SECONDS, WATCH_SECONDS

log = logging.getLogger(__name__)


class OptionalWatch(ListWatch):
    """Passes (is_deleted, object) to `on_event`. A deletion that it misses is found by the next reconciliation."""

    def __init__(self, api: KubeApi, path: str, on_event: Callable[[bool, Raw], None]) -> None:
        super().__init__(api, path, WATCH_SECONDS)
        self._on_event = on_event
        self._is_refused = False

    def _list(self) -> str:
        for page in self._api.pages(self._path):
            for raw in page.get("items") or ():
                self._on_event(False, raw)
        self._is_refused = False
        return str(page["metadata"]["resourceVersion"])

    def _on_change(self, change: str, raw: Raw) -> None:
        if change != "BOOKMARK":
            self._on_event(change == "DELETED", raw)

    def _on_end(self, error: Exception | None) -> float:
        if error is None:
            return RESTART_SECONDS
        self._version = None
        if not isinstance(error, CinderbankError):
            log.error("restarting the watch of %s", self._path, exc_info=error)
        elif error.status_code in (403, 404) and not self._is_refused:
            self._on_refused(error)
        return FAILED_RETRY_SECONDS

    def _on_refused(self, error: CinderbankError) -> None:
        self._is_refused = True
        log.debug("%s is not watched: %s", self._path, error.message)
