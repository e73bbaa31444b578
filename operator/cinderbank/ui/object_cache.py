"""Keeps a summary of each of our objects in memory, and follows their changes with one watch for each kind. So the web
UI never waits for the API server, and shows the last known state during an outage."""

import threading
import time
from collections.abc import Iterator
from contextlib import suppress

from cinderbank.api.kinds import PLURALS
from cinderbank.client.cluster import NOT_INSTALLED, Cluster, unserved_errors
from cinderbank.client.volumes.objects import CachedObject, to_cached_object
from cinderbank.errors import AuthRefused, CinderbankError, Forbidden, SourceGone
from cinderbank.kube.list_watch import ListWatch
from cinderbank.kube.objects import CLUSTER_BACKUP_BANK, Raw
from cinderbank.kube.paths import kind_path
from cinderbank.ui.surroundings_cache import SurroundingsCache

WATCH_SECONDS = 10
"""Watches are short, because only their end shows that a silent API server is still there."""
RETRY_SECONDS = 2
FORBIDDEN_RETRY_SECONDS = 15
FIRST_ITEMS = 50
"""This many objects are read first, to show something quickly: a full page of each kind takes seconds."""


class KindCache(ListWatch):
    """The objects of one kind. One thread runs `follow`; others may read the attributes, and copy `items`."""

    def __init__(self, cluster: Cluster, kind: str, *, everywhere: bool) -> None:
        super().__init__(cluster.api, kind_path(kind, None), WATCH_SECONDS)
        self._namespace = cluster.namespace
        self._wants_everywhere = everywhere
        self.kind = kind
        self.everywhere = everywhere
        self.items: dict[str, CachedObject] = {}
        self.changes = 0
        self.current_at = 0.0
        """When the items were last known to be current; 0 before the first complete list."""
        self.error: Exception | None = None
        self.is_served = True
        """False if the CRDs or the user's Role are older than this kind. The state then leaves it out."""

    def follow(self) -> None:
        """List and watch until the process ends."""
        self.run(threading.Event())

    def _list(self) -> str:
        if self._wants_everywhere:
            with suppress(Forbidden):
                return self._list_in(everywhere=True)
        self.everywhere = False
        return self._list_in(everywhere=False)

    def _list_in(self, *, everywhere: bool) -> str:
        """List all objects and return the resourceVersion. Only the first list is visible before it is complete."""
        self._path = kind_path(self.kind, None if everywhere else self._namespace)
        if not self.current_at and (first := self._api.get(f"{self._path}?limit={FIRST_ITEMS}")):
            self.items = {raw["metadata"]["uid"]: to_cached_object(raw) for raw in first["items"]}
            self.changes += 1
        found: dict[str, CachedObject] = {}
        for page in self._api.pages(self._path):
            found.update({raw["metadata"]["uid"]: self._summarize(raw) for raw in page["items"]})
            if not self.current_at or not page["metadata"].get("continue"):
                self.items, self.everywhere, self.error = found, everywhere, None
                self.changes += 1
        self.current_at, self.is_served = time.time(), True
        return str(page["metadata"]["resourceVersion"])

    def _on_change(self, change: str, raw: Raw) -> None:
        if change == "DELETED":
            self.items.pop(raw["metadata"]["uid"], None)
        elif change != "BOOKMARK":
            self.items[raw["metadata"]["uid"]] = self._summarize(raw)
        self.changes += 1

    def _summarize(self, raw: Raw) -> CachedObject:
        return to_cached_object(raw, self.items.get(raw["metadata"]["uid"]))

    def _on_end(self, error: Exception | None) -> float:
        if error is None:
            self.current_at = time.time()
            return RETRY_SECONDS
        self._version, is_forbidden = None, isinstance(error, Forbidden)
        self.is_served = self._is_watching or bool(self.items) or not isinstance(error, unserved_errors(self.kind))
        if not self.is_served:
            return RETRY_SECONDS + FORBIDDEN_RETRY_SECONDS
        # An expired watch is no outage, and neither is a user who may only list.
        if not (self._is_watching and isinstance(error, SourceGone | Forbidden)):
            self.error = error
            if is_forbidden:
                self.items = {}
                self.changes += 1
        extra_seconds = FORBIDDEN_RETRY_SECONDS if is_forbidden else 0
        time.sleep(RETRY_SECONDS + extra_seconds)  # however long the round has taken
        return 0.0


class ObjectCache:
    """Caches all our kinds; with `everywhere` in all namespaces, if the user may list them there. Thread-safe."""

    def __init__(self, cluster: Cluster, *, everywhere: bool) -> None:
        self._cluster = cluster
        self._caches = [KindCache(cluster, kind, everywhere=everywhere) for kind in PLURALS]
        if everywhere:
            self._caches.append(KindCache(cluster, CLUSTER_BACKUP_BANK, everywhere=False))
        for each in self._caches:
            threading.Thread(target=each.follow, name=each.kind, daemon=True).start()
        self.surroundings = SurroundingsCache(cluster, everywhere=everywhere)
        threading.Thread(target=self.surroundings.follow, name="surroundings", daemon=True).start()

    @property
    def changes(self) -> int:
        return self.surroundings.changes + sum(each.changes for each in self._caches)

    def items(self) -> list[CachedObject]:
        return [item for each in self._caches for item in each.items.copy().values()]

    def state(self) -> Raw:
        # Teams may not read ClusterBackupBanks, and their lists are complete without them.
        served = [each for each in self._caches if each.is_served and each.kind in PLURALS]
        allowed = [each for each in served if not isinstance(each.error, Forbidden)]
        failing = [(each.current_at, error) for each in allowed if (error := each.error)]
        everywhere = any(each.everywhere for each in allowed)
        is_read = self.surroundings.was_tried and all(each.current_at for each in allowed)
        return {
            "context": self._cluster.api.context,
            "server": self._cluster.api.address,
            "namespace": None if everywhere else self._cluster.namespace,
            "complete": bool(allowed) and is_read,
            "loading": not failing and not is_read,
            "objects": sum(len(each.items) for each in allowed),
            "outage": _describe_outage(failing[0][1]) if failing else None,
            "currentAt": min((since for since, _ in failing), default=None),
            "forbidden": list(self._permission_notes(served, allowed, everywhere)),
        }

    def _permission_notes(self, served: list[KindCache], allowed: list[KindCache], everywhere: bool) -> Iterator[str]:
        namespace = self._cluster.namespace
        if kinds := ", ".join(PLURALS[each.kind] for each in served if each not in allowed):
            yield (
                f"You may not list {kinds} in namespace {namespace}, so the lists are incomplete. Ask for the"
                " ClusterRole `cinderbank-view` there, or run `cinderbank ui --namespace NAME`."
            )
        if everywhere and (kinds := ", ".join(PLURALS[each.kind] for each in allowed if not each.everywhere)):
            yield f"You may list {kinds} only in namespace {namespace}, so the lists are incomplete."


def _describe_outage(error: Exception) -> dict[str, str]:
    if isinstance(error, SourceGone) and error.status_code == 404:
        return {"title": "The cinderbank CRDs are not installed.", "detail": NOT_INSTALLED}
    if isinstance(error, AuthRefused):
        detail = "Log in to the cluster. If that changes your kubeconfig, start `cinderbank ui` again."
        return {"title": "The API server rejected your credentials.", "detail": detail}
    detail = error.message if isinstance(error, CinderbankError) else type(error).__name__
    return {"title": "The API server cannot be read.", "detail": detail}
