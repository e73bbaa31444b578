"""Watches VolumeStandbys. kopf is not used: an older Role lacks this kind, and a 403 would end all its watches."""

from __future__ import annotations

import logging
from collections.abc import Callable

from cinderbank.errors import CinderbankError
from cinderbank.kube.client import KubeApi
from cinderbank.kube.list_watch import ListWatch
from cinderbank.kube.objects import VOLUME_STANDBY, Raw
from cinderbank.kube.paths import kind_path
from cinderbank.kube.pvc.watch import FAILED_RETRY_SECONDS, RESTART_SECONDS, WATCH_SECONDS

log = logging.getLogger(__name__)


class StandbyWatch(ListWatch):
    """Watches one namespace, or all if it is None. A deletion that it misses is found by the next reconciliation."""

    def __init__(
        self, api: KubeApi, namespace: str | None, on_event: Callable[[bool, Raw], None], is_lost: Callable[[str], bool]
    ) -> None:
        """`is_lost` is true for a namespace that is not served at all, which has its own warning."""
        super().__init__(api, kind_path(VOLUME_STANDBY, namespace), WATCH_SECONDS)
        self._namespace, self._on_event, self._is_lost = namespace, on_event, is_lost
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
            log.error("restarting the watch of VolumeStandbys", exc_info=error)
        elif error.status_code in (403, 404) and not (self._is_refused or self._is_lost(self._namespace or "")):
            self._is_refused = True
            log.warning("VolumeStandbys are not served until their CRD and RBAC rules are applied: %s", error.message)
        return FAILED_RETRY_SECONDS
