"""Keeps a summary of each of our objects in memory, and follows their changes with one watch for each kind. So the web
UI never waits for the API server, and shows the last known state during an outage."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from cinderbank import lineage
from cinderbank.api.kinds import PLURALS
from cinderbank.api.run_status import PvcStatus, RunStatus, SourceVolume
from cinderbank.api.view import (
    BackupBank,
    BankCheck,
    ClusterBackupBank,
    RecoveryPoint,
    ResourceView,
    TaskView,
    VolumeBackup,
    VolumeRestore,
    or_empty,
    view_by_kind,
)
from cinderbank.api.volume_backup import PvcSource
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.advice import find_problems
from cinderbank.client.catalog.from_cluster import source_pvc_of
from cinderbank.client.cluster import NOT_INSTALLED, Cluster, unserved_errors
from cinderbank.client.root_disks import server_of_root_disk
from cinderbank.errors import AuthRefused, CinderbankError, Forbidden, SourceGone
from cinderbank.kube.backup_records import backup_of
from cinderbank.kube.list_watch import ListWatch
from cinderbank.kube.objects import CLUSTER_BACKUP_BANK, Raw
from cinderbank.kube.paths import kind_path
from cinderbank.kube.summaries import child_of
from cinderbank.lineage import CONSISTENT_TAG
from cinderbank.policy.volume_selection import POLICY_LABEL
from cinderbank.time_format import parse_time_or_none
from cinderbank.ui.retained_cache import RetainedCache

WATCH_SECONDS = 10
"""Watches are short, because only their end shows that a silent API server is still there."""
RETRY_SECONDS = 2
FORBIDDEN_RETRY_SECONDS = 15
FIRST_ITEMS = 50
"""This many objects are read first, to show something quickly: a full page of each kind takes seconds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CachedObject:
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
    point: Backup | None = None
    """The backup that it shows."""
    run: str = ""
    """An identifier that the backups of one run share."""
    consistent: bool | None = None
    """None for a backup without hooks."""
    stored_bytes: int | None = None
    """What the backup has added to the bank."""
    locked_until: float = 0
    read_bytes: int | None = None
    no_ceph: str = ""
    missed_change: str = ""
    root_disk_of: str = ""


def unix_time(value: object) -> float:
    """Convert a time or its text. Return 0 for anything else."""
    found = value if isinstance(value, datetime) else parse_time_or_none(value)
    return found.timestamp() if found else 0


def to_cached_object(raw: Raw) -> CachedObject:
    raw["metadata"].pop("managedFields", None)
    resource = ClusterBackupBank(raw) if raw["kind"] == CLUSTER_BACKUP_BANK else view_by_kind(raw)
    metadata, ready = resource.metadata, resource.condition("Ready")
    phase = resource.status.phase if isinstance(resource, TaskView) else None
    is_backup = isinstance(resource, VolumeBackup | RecoveryPoint)
    is_good = is_backup and ready.status == "True" and not find_problems(raw)
    point = backup_of(raw) if is_backup else None
    return CachedObject(
        kind=raw["kind"],
        namespace=metadata.namespace,
        name=metadata.name,
        phase="Deleting" if resource.is_deleting else str(phase or "Pending"),
        ready=ready.status == "True",
        reason=ready.reason or "Pending",
        created_at=unix_time(metadata.creation_timestamp),
        **_subject_of(resource)._asdict(),
        raw=None if is_good else raw,
        claim=source_pvc_of(raw),
        root_disk_of=server_of_root_disk(resource) if isinstance(resource, VolumeBackup | RecoveryPoint) else "",
        point=point and point.trimmed(),
        run=(point and lineage.run_id_from_tags(point.tags, point.backup_name)) or "",
    )


class _Subject(NamedTuple):
    """The fields of a `CachedObject` whose source differs from kind to kind."""

    ended_at: float = 0
    snapshot_at: float = 0
    volume_id: str = ""
    volume_name: str = ""
    size_gib: int = 0
    bank: str = ""
    site: str = ""
    backup_id: str = ""
    policy: str = ""
    consistent: bool | None = None
    stored_bytes: int | None = None
    locked_until: float = 0
    read_bytes: int | None = None
    no_ceph: str = ""
    missed_change: str = ""


def _subject_of(resource: ResourceView | ClusterBackupBank) -> _Subject:
    match resource:
        case VolumeBackup():
            return _backup_subject(resource)
        case VolumeRestore():
            subject, pvc = _run_subject(resource.status), resource.spec.target.persistent_volume_claim
            return subject._replace(volume_name=subject.volume_name or (pvc.name if pvc else ""))
        case RecoveryPoint(spec=spec, status=status):
            return _Subject(
                snapshot_at=unix_time(status.snapshot_time),
                volume_id=spec.volume_id,
                volume_name=status.volume_name or "",
                size_gib=status.size_gib or 0,
                bank=spec.bank_ref.name,
                site=spec.site,
                backup_id=spec.backup_id,
                consistent={"true": True, "false": False}.get(status.tags.get(CONSISTENT_TAG, "")),
                stored_bytes=status.stored_bytes,
                locked_until=unix_time(status.locked_until),
            )
        case BankCheck():
            ended_at = unix_time(resource.status.completed_time)
            return _Subject(ended_at, bank=resource.spec.bank_ref.name, backup_id=resource.spec.backup_id or "")
        case BackupBank():
            return _Subject(site=resource.spec.site)
    return _Subject()


def _run_subject(status: RunStatus) -> _Subject:
    source = or_empty(status.source, SourceVolume)
    return _Subject(
        ended_at=unix_time(status.completed_at),
        snapshot_at=unix_time(status.snapshot_taken_at),
        volume_id=source.id,
        volume_name=or_empty(status.claim, PvcStatus).name or source.name,
        size_gib=source.size_gib,
        site=status.site or "",
        backup_id=status.backup_id or "",
        no_ceph=status.no_ceph.message if status.no_ceph else "",
    )


def _backup_subject(backup: VolumeBackup) -> _Subject:
    """Return the fields of a backup. Until its status names the volume, use its spec, as `child_of` does."""
    subject, source, child = _run_subject(backup.status), backup.spec.source, child_of(backup.raw)
    name = subject.volume_name or backup.volume_name or or_empty(source.persistent_volume_claim, PvcSource).name
    return subject._replace(
        snapshot_at=child.point_at.timestamp() if child else subject.snapshot_at,
        volume_id=subject.volume_id or (child.volume_id if child else ""),
        volume_name=name,
        bank=backup.spec.bank_ref.name,
        policy=backup.metadata.labels[POLICY_LABEL] if child else "",
        consistent=backup.holds("Consistent"),
        stored_bytes=progress.bytes_stored if (progress := backup.status.progress) else None,
        locked_until=unix_time(backup.status.locked_until),
        read_bytes=progress.bytes_read if progress else None,
        missed_change=backup.status.missed_change or "",
    )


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
            found.update({raw["metadata"]["uid"]: to_cached_object(raw) for raw in page["items"]})
            if not self.current_at or not page["metadata"].get("continue"):
                self.items, self.everywhere, self.error = found, everywhere, None
                self.changes += 1
        self.current_at, self.is_served = time.time(), True
        return str(page["metadata"]["resourceVersion"])

    def _on_change(self, change: str, raw: Raw) -> None:
        if change == "DELETED":
            self.items.pop(raw["metadata"]["uid"], None)
        elif change != "BOOKMARK":
            self.items[raw["metadata"]["uid"]] = to_cached_object(raw)
        self.changes += 1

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
        self.retained = RetainedCache(cluster.api)
        self.retained.start()

    @property
    def changes(self) -> int:
        return self.retained.changes + sum(each.changes for each in self._caches)

    def items(self) -> list[CachedObject]:
        return [item for each in self._caches for item in each.items.copy().values()]

    def state(self) -> Raw:
        # Teams may not read ClusterBackupBanks, and their lists are complete without them.
        served = [each for each in self._caches if each.is_served and each.kind in PLURALS]
        allowed = [each for each in served if not isinstance(each.error, Forbidden)]
        failing = [(each.current_at, error) for each in allowed if (error := each.error)]
        everywhere = any(each.everywhere for each in allowed)
        return {
            "context": self._cluster.api.context,
            "server": self._cluster.api.address,
            "namespace": None if everywhere else self._cluster.namespace,
            "complete": bool(allowed) and all(each.current_at for each in allowed),
            "loading": not failing and not all(each.current_at for each in allowed),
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
