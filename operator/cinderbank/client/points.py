"""Lists the backups of a bank for commands that choose among many volumes: from a cluster's objects, or from the bank."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from cinderbank import lineage
from cinderbank.api.recovery_point import BANK_LABEL
from cinderbank.backup.server import Server
from cinderbank.backup.sets import CONSISTENT_TAG, TOGETHER_TAG
from cinderbank.bank.bank import StoredBank, StoredCatalog
from cinderbank.bank.catalog import READERS, begun_at
from cinderbank.bank.choice import DAMAGED, NOT_ALL_SEARCHED, Point, by_volume, has_tags, is_in_time
from cinderbank.bank.store import side_by_side
from cinderbank.client.cluster import Cluster, at, condition, title
from cinderbank.facts import BackupSelector, PointKey, Warned
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, Raw, time_of
from cinderbank.ports.bank import Choice, Described, Unreadable


class Listed(NamedTuple):
    point: Point
    server: Server | None = None
    bootable: bool = True


def point_of(raw: Raw) -> Point | None:
    """The backup that a RecoveryPoint or a VolumeBackup shows. None if it shows none."""
    spec, status = raw["spec"], raw.get("status") or {}
    taken, ready = time_of(status.get("snapshotTime")), condition(raw, "Ready")
    if raw["kind"] == RECOVERY_POINT:
        key = PointKey(spec["site"], spec["backupID"], spec["volumeID"])
        if taken is None:
            why = Unreadable(ready.get("reason", "Pending"), ready.get("message", ""))
            return Point(key, begun_at(key.backup_id), unreadable=why)
        fault, name = "" if ready.get("status") == "True" else DAMAGED, status.get("volumeName", "")
        tags, metadata = status.get("tags", {}), status.get("lineage", {})
        return Point(key, taken, name, status.get("backupName", ""), tags, metadata, fault=fault)
    is_made = status.get("phase") == "Completed" or ready.get("status") == "True"
    if taken is None or not is_made or at(raw, "metadata.deletionTimestamp"):
        return None
    source, banked = status["source"], condition(raw, "Banked")
    key = PointKey(status["site"], status["backupID"], source["volumeID"])
    fault = f"{title(raw)} says: {banked.get('message')}" if banked.get("status") == "False" else ""
    name = spec.get("backupName") or raw["metadata"]["name"]
    return Point(key, taken, source.get("name", ""), name, _tags(raw), source.get("metadata", {}), fault=fault)


def claim_in(raw: Raw) -> str:
    """NAMESPACE/NAME of the claim that a RecoveryPoint or a VolumeBackup is of; empty for none."""
    if raw["kind"] != VOLUME_BACKUP:
        return at(raw, "status.claim") or ""
    return "/".join(lineage.claim_of(_tags(raw), at(raw, "status.source.metadata") or {}) or ())


def _tags(backup: Raw) -> dict[str, str]:
    """The tags that a VolumeBackup has written, as far as a choice depends on them."""
    results = {TOGETHER_TAG: condition(backup, "Together"), CONSISTENT_TAG: condition(backup, "Consistent")}
    tags = {**(at(backup, "spec.tags") or {}), **(at(backup, "status.sourceTags") or {})}
    if name := at(backup, "status.persistentVolumeClaim.name"):
        tags |= {lineage.CLAIM_NAMESPACE_TAG: backup["metadata"]["namespace"], lineage.CLAIM_NAME_TAG: name}
    return tags | {tag: each["status"].lower() for tag, each in results.items() if each}


def made_in(cluster: Cluster, bank: str) -> Iterator[Listed]:
    """The backups that the VolumeBackups of the namespace have made in this BackupBank."""
    return _listed(raw for raw in cluster.all(VOLUME_BACKUP) if at(raw, "spec.bankRef.name") == bank)


def made_elsewhere(cluster: Cluster, bank: str, wanted: BackupSelector) -> list[Point]:
    """Of each volume, the newest matching backup that the VolumeBackups of the namespace have made in another
    BackupBank. Its fault says where it is."""
    found = []
    for raw in cluster.all(VOLUME_BACKUP):
        other = at(raw, "spec.bankRef.name")
        if other != bank and (point := point_of(raw)) and not point.fault:
            found.append(replace(point, fault=f"it was made in BackupBank {other}; add --bank {other}"))
    fitting = (each for each in found if is_in_time(each, wanted) and has_tags(each, wanted))
    return [own[0] for own in by_volume(fitting).values()]


def in_cluster(cluster: Cluster, bank: str) -> list[Listed]:
    """Reads the RecoveryPoints of a BackupBank, and its VolumeBackups. A problem that either shows counts."""
    found = {each.point.key: each for each in made_in(cluster, bank)}
    for point, server, bootable in _listed(cluster.all(RECOVERY_POINT, f"{BANK_LABEL}={bank}")):
        made = found.setdefault(point.key, Listed(point))
        if not (point.unreadable and point.unreadable.reason == "Pending"):
            fault = point.fault or made.point.fault
            found[point.key] = Listed(replace(point, fault=fault), server or made.server, bootable)
    return list(found.values())


def _listed(objects: Iterable[Raw]) -> Iterator[Listed]:
    for raw in objects:
        if point := point_of(raw):
            given = at(raw, "spec.server") or at(raw, "status.server")
            found = Server.from_text(at(raw, "status.serverDescription"))
            bootable = False not in (at(raw, "status.bootable"), at(raw, "status.source.bootable"))
            yield Listed(point, Server.read(given, "server") if given else found, bootable)


def catalogue_gaps(bank: Raw) -> list[Warned]:
    """Warns if the RecoveryPoints of this BackupBank may lack newer backups."""
    spec, status = at(bank, "spec.catalog") or {}, at(bank, "status.catalog") or {}
    causes = {
        "it is not complete yet": not status.get("lastSyncTime") or status.get("pending"),
        f"its last sync failed ({status.get('reason')})": status.get("reason"),
        "it is suspended": spec.get("suspend"),
        "it has a selector": any((spec.get("selector") or {}).values()),
        "it leaves out backups": status.get("leftOut") or status.get("namesTaken"),
    }
    why = ", and ".join(text for text, holds in causes.items() if holds)
    return [Warned(NOT_ALL_SEARCHED, f"the catalogue of {title(bank)} may lack backups: {why}")] if why else []


def in_bank(bank: StoredBank, most: int) -> list[Listed]:
    """Reads the newest `most` backups."""
    return read(bank, StoredCatalog(bank).newest(Choice(most), frozenset(), bank.now()).keys)


def read(bank: StoredBank, keys: Sequence[PointKey]) -> list[Listed]:
    catalog, found = StoredCatalog(bank), []
    damaged = catalog.damaged(set(keys))
    with closing(side_by_side((partial(catalog.look, key) for key in keys), READERS)) as reading:
        for key, seen in zip(keys, (each.result() for each in reading), strict=True):
            if isinstance(seen, Described):
                point = Point.of(seen.about, DAMAGED if key in damaged else "")
                found.append(Listed(point, Server.from_text(seen.about.server), seen.about.bootable))
            elif seen is not None:
                found.append(Listed(Point(key, begun_at(key.backup_id), unreadable=seen)))
    return found
