"""Watches PVCs where the operator has permission, holding at most one page of a list in memory. The permission is
optional, so Forbidden is not an error. kopf is not used, because a 403 would end all its watches."""

import logging
import threading
import time
from collections.abc import Callable, Iterator, Sequence

from cinderbank.errors import CinderbankError, Forbidden, SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.list_watch import ListWatch
from cinderbank.kube.objects import PVC, Raw
from cinderbank.kube.paths import pvc_path

log = logging.getLogger(__name__)

WATCH_SECONDS = 120
RESTART_SECONDS = 1.0
FAILED_RETRY_SECONDS = 10.0
REFUSED_RETRY_SECONDS = 120.0
_MAX_REFUSAL_SECONDS = 10.0
"""A watch that the API server has not refused within this time counts as accepted."""
OLDEST_VERSION = "1"
"""A watch from this resourceVersion is forbidden, has expired, or replays all events. So the PVCs are listed only once
watching is known to be permitted."""


class PvcWatch(ListWatch):
    """Watches the PVCs of one namespace ("" for all). `on_event` gets (is_gone, PVC), and may miss a deletion.
    `on_broken` is called after each failure, when `is_current` is already False."""

    def __init__(
        self,
        api: KubeApi,
        namespace: str,
        on_event: Callable[[bool, Raw], None],
        on_broken: Callable[[], None] = lambda: None,
    ) -> None:
        path = pvc_path(namespace) if namespace else "/api/v1/persistentvolumeclaims"
        super().__init__(api, path, WATCH_SECONDS, OLDEST_VERSION)
        self._on_event = on_event
        self._on_broken = on_broken
        self._watching_since: float | None = None
        """When the first watch after the last error began."""

    def run_once(self) -> float:
        if self._watching_since is None:
            self._watching_since = time.monotonic()
        return super().run_once()

    follow = run_once

    @property
    def is_current(self) -> bool:
        since = self._watching_since
        if not self._is_watching or since is None:
            return False
        # A new cluster may accept the oldest version, and has no event to replay until the recovery has ended.
        return self._version != OLDEST_VERSION or time.monotonic() - since > _MAX_REFUSAL_SECONDS

    def _list(self) -> str:
        for page in self._api.pages(self._path):
            for raw in page.get("items") or ():
                self._on_event(False, {**raw, "kind": PVC})  # the items of a list have no kind
        return str(page["metadata"]["resourceVersion"])

    def _on_change(self, change: str, raw: Raw) -> None:
        if change != "BOOKMARK":
            self._on_event(change == "DELETED", raw)

    def _on_end(self, error: Exception | None) -> float:
        if error is not None:
            self._watching_since = None
            if not isinstance(error, SourceGone):  # after that, a new list follows at once and misses nothing
                self._on_broken()
        match error:
            case None | SourceGone():
                return RESTART_SECONDS
            case Forbidden():
                log.debug("PVCs are not watched, but listed periodically: %s", error.message)
            case CinderbankError():
                log.debug("restarting the PVC watch: %s", error.message)
                return FAILED_RETRY_SECONDS
            case _:
                log.error("restarting the PVC watch", exc_info=error)
        self._version = OLDEST_VERSION
        return REFUSED_RETRY_SECONDS


class PvcWatches:
    """Runs a `PvcWatch` for each of `namespaces`, or one for the cluster, in threads that end with the process."""

    def __init__(
        self,
        api: KubeApi,
        namespaces: Sequence[str],
        on_event: Callable[[bool, Raw], None],
        on_broken: Callable[[], None] = lambda: None,
    ) -> None:
        self._watches = {each: PvcWatch(api, each, on_event, on_broken) for each in namespaces or ("",)}

    def __iter__(self) -> Iterator[PvcWatch]:
        return iter(self._watches.values())

    def start(self, stop: threading.Event) -> None:
        for watch in self:
            threading.Thread(target=watch.run, args=(stop,), name="claims", daemon=True).start()

    def is_watched(self, namespace: str) -> bool:
        watch = self._watches.get(namespace) or self._watches.get("")
        return watch is not None and watch.is_current
