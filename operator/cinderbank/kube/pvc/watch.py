"""Watches PersistentVolumeClaims, where the operator may. It keeps none of them: at most one page of a list.

The right is optional, so a refusal is no error. That is why kopf does not run these watches: it would end all with it.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Sequence

from cinderbank.errors import CinderbankError, Forbidden, SourceGone
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import CLAIM, Raw
from cinderbank.kube.paths import claim_path

log = logging.getLogger(__name__)

WATCH_SECONDS = 120
AGAIN_SECONDS = 1.0
FAILED_SECONDS = 10.0
REFUSED_SECONDS = 120.0
BEGINNING = "1"
"""A watch from this resourceVersion is refused, told that it is too old, or gets all that ever happened. So only
who may watch lists all claims."""


class ClaimWatch:
    """The claims of one namespace; with "" those of all. `on_event` is called with (is_gone, claim), and may miss a
    deletion."""

    def __init__(self, api: KubeApi, namespace: str, on_event: Callable[[bool, Raw], None]) -> None:
        self.is_current = False
        self._api = api
        self._path = claim_path(namespace) if namespace else "/api/v1/persistentvolumeclaims"
        self._on_event = on_event
        self._version: str | None = BEGINNING
        """None: a list is needed."""

    def follow(self) -> float:
        """Lists if needed, and watches until the server ends that. Returns the least seconds from the start of this call
        to that of the next. Never raises."""
        try:
            if self._version is None:
                self._version = self._list()
            self.is_current = self._version != BEGINNING
            for change, raw in self._api.watch(self._path, self._version, WATCH_SECONDS):
                if change != "BOOKMARK":
                    self._on_event(change == "DELETED", raw)
                self._version, self.is_current = raw["metadata"]["resourceVersion"], True
        except SourceGone:
            self._version, self.is_current = None, False
        except Forbidden as error:
            log.debug("claims are not watched, but listed from time to time: %s", error.message)
            self._version, self.is_current = BEGINNING, False
            return REFUSED_SECONDS
        except CinderbankError as error:
            log.debug("the watch of claims starts again: %s", error.message)
            self.is_current = False
            return FAILED_SECONDS
        except Exception:
            log.exception("the watch of claims starts again")
            self._version, self.is_current = BEGINNING, False
            return REFUSED_SECONDS
        return AGAIN_SECONDS

    def _list(self) -> str:
        for page in self._api.pages(self._path):
            for raw in page.get("items") or ():
                self._on_event(False, {**raw, "kind": CLAIM})  # the items of a list have no kind
        return str(page["metadata"]["resourceVersion"])


class ClaimWatches:
    """Runs a ClaimWatch for each of `namespaces`, or one for the cluster, in threads that end with the process."""

    def __init__(self, api: KubeApi, namespaces: Sequence[str], on_event: Callable[[bool, Raw], None]) -> None:
        self._watches = {each: ClaimWatch(api, each, on_event) for each in namespaces or ("",)}

    def start(self, stop: threading.Event) -> None:
        for watch in self._watches.values():
            threading.Thread(target=_loop, args=(watch, stop), name="claims", daemon=True).start()

    def is_watched(self, namespace: str) -> bool:
        watch = self._watches.get(namespace) or self._watches.get("")
        return watch is not None and watch.is_current


def _loop(watch: ClaimWatch, stop: threading.Event) -> None:
    while not stop.is_set():
        started_at = time.monotonic()
        seconds = watch.follow()
        stop.wait(max(0.0, started_at + seconds - time.monotonic()))
