"""Keeps a summary of each of our objects in memory, and follows their changes with one watch for each kind.

So the page never waits for the API server, and still shows the last known state while the API server is away.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from cinderbank.api.kinds import PLURALS
from cinderbank.bank.choice import Point, lean
from cinderbank.client.advice import is_ready, problems
from cinderbank.client.cluster import NOT_INSTALLED, Cluster, at, condition
from cinderbank.client.points import claim_in, point_of
from cinderbank.errors import AuthRefused, CinderbankError, Forbidden, SourceGone
from cinderbank.kube.inventory import child_of
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, Raw, time_of
from cinderbank.kube.paths import collection_path
from cinderbank.policy.selection import POLICY_LABEL

WATCH_SECONDS = 10
"""Watches are short, because only their end shows that a silent API server is still there."""
RETRY_SECONDS = 2
FORBIDDEN_RETRY_SECONDS = 15


@dataclass(frozen=True, slots=True)
class Item:
    """The summary of one object. Times are Unix times. What the object does not say is empty or 0."""

    kind: str
    namespace: str
    name: str
    phase: str
    ready: bool
    reason: str
    created_at: float
    ended_at: float
    snapshot_at: float
    volume_id: str
    volume_name: str
    size_gib: int
    bank: str
    site: str
    backup_id: str
    policy: str
    raw: Raw | None
    """The whole object. None for a good backup or RecoveryPoint: there are thousands of these."""
    claim: str = ""
    point: Point | None = None
    """The backup that it shows."""


def unix_time(value: object) -> float:
    found = time_of(value)
    return found.timestamp() if found else 0


def item_of(raw: Raw) -> Item:
    def first(*paths: str) -> str:
        return next((found for path in paths if (found := at(raw, path))), "")

    kind, metadata = raw["kind"], raw["metadata"]
    metadata.pop("managedFields", None)
    child = child_of(raw) if kind == VOLUME_BACKUP else None
    is_good = kind in (VOLUME_BACKUP, RECOVERY_POINT) and is_ready(raw) and not problems(raw)
    point = point_of(raw) if kind in (VOLUME_BACKUP, RECOVERY_POINT) else None
    return Item(
        kind=kind,
        namespace=metadata["namespace"],
        name=metadata["name"],
        phase="Deleting" if "deletionTimestamp" in metadata else first("status.phase") or "Pending",
        ready=is_ready(raw),
        reason=condition(raw, "Ready").get("reason", "Pending"),
        created_at=unix_time(metadata.get("creationTimestamp")),
        ended_at=unix_time(first("status.completionTime", "status.completedTime")),
        snapshot_at=child.point_at.timestamp() if child else unix_time(first("status.snapshotTime")),
        volume_id=first("status.source.volumeID", "spec.volumeID") or (child.volume_id if child else ""),
        volume_name=first(
            "status.persistentVolumeClaim.name",
            "status.source.name",
            "status.volumeName",
            "spec.source.volumeName",
            "spec.source.persistentVolumeClaim.name",
        ),
        size_gib=int(first("status.source.sizeGiB", "status.sizeGiB") or 0),
        bank=first("spec.bankRef.name"),
        site=first("status.site", "spec.site"),
        backup_id=first("status.backupID", "spec.backupID"),
        policy=metadata["labels"][POLICY_LABEL] if child else "",
        raw=None if is_good else raw,
        claim=claim_in(raw),
        point=point and lean(point),
    )


class Collection:
    """The objects of one kind. One thread runs `follow`; others may read the attributes, and copy `items`."""

    def __init__(self, cluster: Cluster, kind: str, *, everywhere: bool) -> None:
        self._cluster = cluster
        self._wants_everywhere = everywhere
        self.kind = kind
        self.everywhere = everywhere
        self.items: dict[str, Item] = {}
        self.changes = 0
        self.current_at = 0.0
        """When the items were last known to be current; 0 before the first complete list."""
        self.error: Exception | None = None

    def follow(self) -> None:
        """Lists and watches until the process ends."""
        while True:
            try:
                self._watch(self._list_what_is_allowed())
            except Forbidden as error:
                self.error, self.items = error, {}
                self.changes += 1
                time.sleep(FORBIDDEN_RETRY_SECONDS)
            except Exception as error:  # noqa: BLE001 - the page must say that it is outdated, whatever the cause
                self.error = error
            time.sleep(RETRY_SECONDS)

    def _list_what_is_allowed(self) -> str:
        if self._wants_everywhere:
            with suppress(Forbidden):
                return self._list(everywhere=True)
        self.everywhere = False
        return self._list(everywhere=False)

    def _path(self, everywhere: bool) -> str:
        return collection_path(self.kind, None if everywhere else self._cluster.namespace)

    def _list(self, *, everywhere: bool) -> str:
        """Returns the resourceVersion of the list. The first list is visible while it grows, later ones when whole."""
        found: dict[str, Item] = {}
        for page in self._cluster.api.pages(self._path(everywhere)):
            found.update({raw["metadata"]["uid"]: item_of(raw) for raw in page["items"]})
            if not self.current_at or not page["metadata"].get("continue"):
                self.items, self.everywhere, self.error = found, everywhere, None
                self.changes += 1
        self.current_at = time.time()
        return str(page["metadata"]["resourceVersion"])

    def _watch(self, version: str) -> None:
        """Returns when a new list is needed."""
        try:
            while True:
                next_at = time.monotonic() + RETRY_SECONDS  # a proxy may end each watch at once
                for change, raw in self._cluster.api.watch(self._path(self.everywhere), version, WATCH_SECONDS):
                    version = raw["metadata"]["resourceVersion"]
                    if change == "DELETED":
                        self.items.pop(raw["metadata"]["uid"], None)
                    elif change != "BOOKMARK":
                        self.items[raw["metadata"]["uid"]] = item_of(raw)
                    self.changes += 1
                self.current_at = time.time()
                time.sleep(max(0, next_at - time.monotonic()))
        except SourceGone:  # the version is too old
            return
        except Forbidden:  # a user who may only list
            time.sleep(FORBIDDEN_RETRY_SECONDS)


class Mirror:
    """All our kinds. With `everywhere` in all namespaces, if the user may list them there. Thread-safe."""

    def __init__(self, cluster: Cluster, *, everywhere: bool) -> None:
        self._cluster = cluster
        self._collections = [Collection(cluster, kind, everywhere=everywhere) for kind in PLURALS]
        for each in self._collections:
            threading.Thread(target=each.follow, name=each.kind, daemon=True).start()

    @property
    def changes(self) -> int:
        return sum(each.changes for each in self._collections)

    def items(self) -> list[Item]:
        return [item for each in self._collections for item in each.items.copy().values()]

    def state(self) -> Raw:
        """Says how complete and how current the items are."""
        allowed = [each for each in self._collections if not isinstance(each.error, Forbidden)]
        failing = [(each.current_at, error) for each in allowed if (error := each.error)]
        everywhere = any(each.everywhere for each in allowed)
        return {
            "server": self._cluster.api.address,
            "namespace": None if everywhere else self._cluster.namespace,
            "complete": bool(allowed) and all(each.current_at for each in allowed),
            "loading": not failing and not all(each.current_at for each in allowed),
            "objects": sum(len(each.items) for each in allowed),
            "outage": _outage(failing[0][1]) if failing else None,
            "currentAt": min((since for since, _ in failing), default=None),
            "forbidden": list(self._missing_rights(allowed, everywhere)),
        }

    def _missing_rights(self, allowed: list[Collection], everywhere: bool) -> Iterator[str]:
        namespace = self._cluster.namespace
        if kinds := ", ".join(PLURALS[each.kind] for each in self._collections if each not in allowed):
            yield (
                f"You may not list {kinds} in namespace {namespace}, so this page is incomplete. Ask for the"
                " ClusterRole `cinderbank-view` there, or run `cinderbank ui --namespace NAME`."
            )
        if everywhere and (kinds := ", ".join(PLURALS[each.kind] for each in allowed if not each.everywhere)):
            yield f"You may list {kinds} only in namespace {namespace}, so this page is incomplete."


def _outage(error: Exception) -> dict[str, str]:
    if isinstance(error, SourceGone) and error.status_code == 404:
        return {"title": "The cluster does not know our kinds.", "detail": NOT_INSTALLED}
    if isinstance(error, AuthRefused):
        detail = "Log in to the cluster, then start `cinderbank ui` again."
        return {"title": "The API server refuses your credentials.", "detail": detail}
    detail = error.message if isinstance(error, CinderbankError) else type(error).__name__
    return {"title": "The API server cannot be read.", "detail": detail}
