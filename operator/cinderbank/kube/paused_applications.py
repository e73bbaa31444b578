"""Knows from the watch in which namespaces a backup has frozen an application, or a rollback is stopping one.

The answer may be stale, so it decides only the order of the work queue.
"""

import threading

from cinderbank.kube.objects import Key, Raw
from cinderbank.restore.pvc_state import RollbackStage


class PausedApplications:
    """Thread-safe."""

    def __init__(self) -> None:
        self._runs: set[Key] = set()
        self._lock = threading.Lock()

    def see(self, key: Key, raw: Raw) -> None:
        status = raw.get("status") or {}
        if _holds_freeze(status) or _is_replacing_pvc(status):
            with self._lock:
                self._runs.add(key)
        else:
            self.forget(key)

    def forget(self, key: Key) -> None:
        with self._lock:
            self._runs.discard(key)

    def any_in(self, namespace: str) -> bool:
        with self._lock:
            return any(each.namespace == namespace for each in self._runs)


def _holds_freeze(status: Raw) -> bool:
    return bool((status.get("set") or {}).get("targets"))


def _is_replacing_pvc(status: Raw) -> bool:
    stage = (status.get("swap") or {}).get("stage", RollbackStage.RESERVED)
    return stage != RollbackStage.RESERVED and "outcome" not in status
