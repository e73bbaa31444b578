"""Finds the volumes that rollbacks have retained, from the best source that the user may read."""

import json
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from cinderbank.api.protection_status import RetainedVolume
from cinderbank.api.view import BackupBank, VolumeRestore
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.rollbacks import RestoreHistory
from cinderbank.errors import Forbidden, SourceGone
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.kube.paths import persistent_volume_path
from cinderbank.kube.pvc.client import PROVISIONED_BY, RETAINED_BY, quantity_bytes
from cinderbank.text.mappings import value_at

_DELETE_POLICY = json.dumps({"spec": {"persistentVolumeReclaimPolicy": "Delete"}})


@dataclass(frozen=True, slots=True, order=True)
class Retained:
    namespace: str
    pvc: str
    persistent_volume: str
    volume_id: str
    size_bytes: int | None = None
    is_static: bool = False
    is_confirmed: bool = True
    """False if only a VolumeRestore tells of it. It may have been deleted since, and may be static."""

    @classmethod
    def of(cls, reported: RetainedVolume) -> Retained:
        names = reported.namespace, reported.pvc, reported.persistent_volume, reported.volume_id
        return cls(*names, reported.size_bytes, bool(reported.is_static))

    @property
    def delete_commands(self) -> list[str]:
        """The commands that delete the PersistentVolume and its Cinder volume for good."""
        if self.is_static:  # no provisioner acts on its reclaim policy
            return [
                shlex.join(["kubectl", "delete", "pv", self.persistent_volume]),
                shlex.join(["openstack", "volume", "delete", self.volume_id]),
            ]
        return [shlex.join(["kubectl", "patch", "pv", self.persistent_volume, "-p", _DELETE_POLICY])]

    def to_row(self) -> Raw:
        return {
            "namespace": self.namespace,
            "pvc": self.pvc,
            "persistentVolume": self.persistent_volume,
            "volumeID": self.volume_id,
            "sizeBytes": self.size_bytes,
            "isConfirmed": self.is_confirmed,
            "deleteCommands": self.delete_commands,
        }


def find_retained(cluster: Cluster, banks: Collection[Raw], *, everywhere: bool = False) -> list[Retained]:
    """Return the retained volumes in the namespaces of these BackupBanks. Reads only what their status lacks."""
    restores: list[Raw] = []
    persistent_volumes = None
    if _unreported_namespaces(banks):
        with suppress(Forbidden):
            restores = list(cluster.all(VOLUME_RESTORE, everywhere=everywhere))
        with suppress(Forbidden, SourceGone):
            persistent_volumes = list(filter(is_retained, cluster.api.list_all(persistent_volume_path())))
    return retained_volumes(banks, restores, persistent_volumes)


def retained_volumes(
    banks: Collection[Raw], restores: Collection[Raw], persistent_volumes: Iterable[Raw] | None
) -> list[Retained]:
    """Return the retained volumes in the namespaces of these BackupBanks. The operator's report comes first. Without
    one, use the PersistentVolumes, or the VolumeRestores if the user may not list those (None)."""
    found: set[Retained] = set()
    for bank in map(BackupBank, banks):
        if protection := bank.status.protection:
            found.update(map(Retained.of, protection.retained_volumes))
    unreported = _unreported_namespaces(banks)
    others = _from_restores(restores) if persistent_volumes is None else _from_volumes(persistent_volumes, restores)
    found.update(each for each in others if each.namespace in unreported)
    return sorted(found)


def is_retained(persistent_volume: Raw) -> bool:
    """Return True if a rollback has replaced this PersistentVolume, and no undo has bound it again."""
    annotations = value_at(persistent_volume, "metadata.annotations") or {}
    return RETAINED_BY in annotations and value_at(persistent_volume, "status.phase") == "Released"


def _unreported_namespaces(banks: Collection[Raw]) -> set[str]:
    views = list(map(BackupBank, banks))
    reported = {each.metadata.namespace for each in views if each.status.protection}
    return {each.metadata.namespace for each in views} - reported


def _from_volumes(persistent_volumes: Iterable[Raw], restores: Iterable[Raw]) -> Iterator[Retained]:
    running = {each.metadata.uid for each in map(VolumeRestore, restores) if not each.status.completed_at}
    for raw in filter(is_retained, persistent_volumes):
        annotations = raw["metadata"]["annotations"]
        if annotations[RETAINED_BY] in running:
            continue  # a rollback that is canceled now gives this volume back to its PVC
        yield Retained(
            namespace=value_at(raw, "spec.claimRef.namespace") or "",
            pvc=value_at(raw, "spec.claimRef.name") or "",
            persistent_volume=raw["metadata"]["name"],
            volume_id=value_at(raw, "spec.csi.volumeHandle") or "",
            size_bytes=quantity_bytes(str(value_at(raw, "spec.capacity.storage") or 0)),
            is_static=PROVISIONED_BY not in annotations,
        )


def _from_restores(restores: Iterable[Raw]) -> Iterator[Retained]:
    by_namespace: dict[str, list[Raw]] = defaultdict(list)
    for raw in restores:
        by_namespace[VolumeRestore(raw).metadata.namespace].append(raw)
    for namespace, own in by_namespace.items():
        history = RestoreHistory(own)
        retained: dict[str, Retained] = {}
        for restore in history.by_name.values():
            if restore.is_given_up:
                continue
            retained.pop(history.new_volume(restore), None)  # an undo takes its volume back
            if restore.is_completed and (name := restore.rollback.old_volume):
                volume_id = restore.rollback.old_volume_id
                retained[name] = Retained(namespace, restore.pvc, name, volume_id, is_confirmed=False)
        yield from retained.values()
