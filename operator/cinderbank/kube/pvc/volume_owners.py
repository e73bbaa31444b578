"""Finds out to which namespaces the cluster's PersistentVolumes give each Cinder volume."""

import threading
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import lru_cache

from cinderbank.api.view import EPOCH
from cinderbank.errors import SourceGone, Unavailable
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import persistent_volume_path
from cinderbank.kube.pvc.client import PROVISIONED_BY, RETAINED_BY, csi_of, quantity_bytes
from cinderbank.lineage import RESTORED_BACKUP
from cinderbank.ports.clock import Clock
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.text.time_format import parse_time_or_none

_MAX_AGE = timedelta(seconds=10)
_capacity_bytes = lru_cache(maxsize=256)(quantity_bytes)
"""Cached, because parsing is slow and a cluster has few different sizes."""


@dataclass(frozen=True, slots=True)
class VolumeOwner:
    """The claimRef of a PersistentVolume. Its texts are empty if any PVC can bind that volume."""

    namespace: str
    pvc_uid: str
    is_retained: bool
    """True if a rollback has retained the volume."""
    created_at: datetime
    pvc_name: str = ""
    persistent_volume: str = ""
    size_bytes: int = 0
    is_restored: bool = False
    """True if a restore has created the PersistentVolume, and has filled its volume from a backup."""
    is_static: bool = False
    """True if no provisioner deletes the PersistentVolume."""


class VolumeOwners:
    """A briefly cached list of all PersistentVolumes of the Cinder CSI driver. Thread-safe."""

    def __init__(self, api: KubeApi, clock: Clock) -> None:
        self._api, self._clock = api, clock
        self._listed_at = EPOCH
        self._owners: Mapping[str, Sequence[VolumeOwner]] = {}
        self._lock = threading.Lock()

    def by_volume(self, *, is_fresh: bool = False) -> Mapping[str, Sequence[VolumeOwner]]:
        """Return the owners by volume ID. With `is_fresh`, the list begins after this call. Raises API errors."""
        requested_at = self._clock.now()
        with self._lock:
            now = self._clock.now()
            if not (requested_at if is_fresh else requested_at - _MAX_AGE) < self._listed_at <= now:
                self._owners, self._listed_at = self._list(), now
            return self._owners

    def _list(self) -> Mapping[str, Sequence[VolumeOwner]]:
        owners = defaultdict(list)
        try:
            for raw in self._api.list_all(persistent_volume_path()):
                csi = csi_of(raw)
                if csi.get("driver") == CSI_DRIVER:
                    owners[str(csi.get("volumeHandle")).lower()].append(_owner_of(raw))
        except SourceGone as error:  # the list has expired between two pages
            raise Unavailable(error.message) from error
        return dict(owners)


def _owner_of(persistent_volume: Raw) -> VolumeOwner:
    metadata = persistent_volume["metadata"]
    spec = persistent_volume["spec"]
    reference = spec.get("claimRef") or {}
    annotations = metadata.get("annotations") or {}
    return VolumeOwner(
        namespace=reference.get("namespace") or "",
        pvc_uid=reference.get("uid") or "",
        is_retained=RETAINED_BY in annotations,
        created_at=parse_time_or_none(metadata.get("creationTimestamp")) or EPOCH,
        pvc_name=reference.get("name") or "",
        persistent_volume=metadata["name"],
        size_bytes=_capacity_bytes(str((spec.get("capacity") or {}).get("storage", "0"))),
        is_restored=RESTORED_BACKUP in annotations,
        is_static=PROVISIONED_BY not in annotations,
    )
