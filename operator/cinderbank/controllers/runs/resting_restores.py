"""Tracks the reserved restores that rely on the watch of PVCs. Thousands of them may wait for a GitOps sync.

Such a restore has no work in the cloud or the bank, and polls only because PersistentVolumes are not watched. So its poll
reads that one object. Any doubt ends the rest, and leads to a complete reconciliation.
"""

import threading
from collections.abc import Callable
from typing import NamedTuple

from cinderbank.errors import CinderbankError
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Key
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.runs.pvc.interface import PvcVolume
from cinderbank.runs.state import RunIdentity


class _Rest(NamedTuple):
    identity: RunIdentity
    pvc: PvcVolume


class RestingRestores:
    """Thread-safe. `is_watched` returns True while the PVCs of a namespace are watched."""

    def __init__(self, api: KubeApi, is_watched: Callable[[str], bool]) -> None:
        self._api = api
        self._is_watched = is_watched
        self._rests: dict[Key, _Rest | None] = {}
        """None for a restore that works, and that nothing has disturbed since its last reconciliation began."""
        self._lock = threading.Lock()

    def begin_reconciliation(self, key: Key) -> None:
        """Call this before the PVC is read, so that a later change prevents the rest."""
        with self._lock:
            self._rests[key] = None

    def rest(self, key: Key, identity: RunIdentity, pvc: PvcVolume) -> bool:
        """Let the restore rest. Return False if its PVC has changed, or the watch has broken, in this reconciliation."""
        with self._lock:
            if key not in self._rests or not self._is_watched(key.namespace):
                return False
            self._rests[key] = _Rest(identity, pvc)
            return True

    def forget(self, key: Key) -> None:
        """End the rest of a restore, because it is gone or something that it depends on has changed."""
        with self._lock:
            self._rests.pop(key, None)

    def end_unwatched(self) -> list[Key]:
        """End the rests in the namespaces whose watch has broken, and return these restores."""
        with self._lock:
            keys = [key for key, rest in self._rests.items() if rest and not self._is_watched(key.namespace)]
            for key in keys:
                del self._rests[key]
            return keys

    def still_rests(self, key: Key, identity: RunIdentity) -> bool:
        """Return True if the restore rests and is unchanged, and its PersistentVolume still waits for the PVC."""
        rest = self._rests.get(key)
        if rest is None or rest.identity != identity:
            return False
        try:
            volume = KubePvcs(self._api, key.namespace, None).find_persistent_volume(rest.pvc.persistent_volume)
        except CinderbankError:
            return False  # the complete reconciliation reports it
        if volume is None or volume.deleting or volume.pvc_uid:
            return False
        return volume.restore_uid == key.uid and volume.names_pvc(key.namespace, rest.pvc.name)
