"""Finds out to which namespaces the cluster's PersistentVolumes give each Cinder volume."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.api.view import EPOCH, parse_time_or_none
from cinderbank.errors import SourceGone, Unavailable
from cinderbank.kube.client import KubeApi
from cinderbank.kube.paths import persistent_volume_path
from cinderbank.kube.pvc.client import RETAINED_BY, csi_of
from cinderbank.ports.clock import Clock
from cinderbank.runs.pvc.interface import CSI_DRIVER

_MAX_AGE = timedelta(seconds=10)


@dataclass(frozen=True, slots=True)
class VolumeOwner:
    """The claimRef of a PersistentVolume. Its texts are empty if any PVC can bind that volume."""

    namespace: str
    pvc_uid: str
    is_retained: bool
    """True if a rollback has retained the volume."""
    created_at: datetime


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
                csi, reference, metadata = csi_of(raw), raw["spec"].get("claimRef") or {}, raw["metadata"]
                if csi.get("driver") == CSI_DRIVER:
                    owners[str(csi.get("volumeHandle")).lower()].append(
                        VolumeOwner(
                            reference.get("namespace") or "",
                            reference.get("uid") or "",
                            RETAINED_BY in (metadata.get("annotations") or ()),
                            parse_time_or_none(metadata.get("creationTimestamp")) or EPOCH,
                        )
                    )
        except SourceGone as error:  # the list has expired between two pages
            raise Unavailable(error.message) from error
        return dict(owners)
