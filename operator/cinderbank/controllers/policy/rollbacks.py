"""Follows the rollbacks and undos of each namespace, and wakes its policies when one has ended (`policy.rollbacks`)."""

import threading
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta

from cinderbank.api.view import VolumeRestore
from cinderbank.controllers.policy.objects import MAX_AGE_SECONDS, PolicyObjects
from cinderbank.controllers.policy.status import ValidPolicy
from cinderbank.errors import Forbidden
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Key, Raw
from cinderbank.policy.clock_jumps import is_in_future
from cinderbank.policy.rollbacks import Rollbacks
from cinderbank.restore.pvc_state import MOVE_ORDER_PREFIX, ORDER_LABEL, PvcMode

_CACHE_AGE = timedelta(seconds=MAX_AGE_SECONDS + 1)


@dataclass(frozen=True, slots=True)
class _Rollback:
    pvc: str
    """NAMESPACE/NAME"""
    completed_at: datetime | None
    """None while it runs."""


class RollbackIndex:
    """The running and the completed rollbacks, as the watch has reported them. Thread-safe."""

    def __init__(self, wake: Callable[[Key], None] = lambda key: None) -> None:
        self._wake = wake
        self._rollbacks: dict[str, dict[Key, _Rollback]] = defaultdict(dict)
        self._policies: dict[str, set[Key]] = defaultdict(set)
        self._lock = threading.Lock()

    def see(self, key: Key, raw: Raw) -> None:
        if key.kind == VOLUME_BACKUP_POLICY:
            with self._lock:
                self._policies[key.namespace].add(key)
        elif key.kind == VOLUME_RESTORE:
            self._update(key, _read_rollback(VolumeRestore(raw)))

    def forget(self, key: Key) -> None:
        if key.kind == VOLUME_BACKUP_POLICY:
            with self._lock:
                self._policies[key.namespace].discard(key)
        elif key.kind == VOLUME_RESTORE:
            self._update(key, None)

    def _update(self, key: Key, rollback: _Rollback | None) -> None:
        with self._lock:
            known = self._rollbacks[key.namespace]
            before = known.pop(key, None)
            if rollback is not None:
                known[key] = rollback
            policies = list(self._policies[key.namespace]) if rollback != before else []
        for policy in policies:
            self._wake(policy)

    def _of(self, state: ValidPolicy) -> list[_Rollback]:
        with self._lock:
            return list(self._rollbacks[state.key.namespace].values())

    def _completed(self, state: ValidPolicy) -> dict[str, datetime]:
        """Return when each PVC was last rolled back. A new policy does not run for what has happened before it."""
        times: dict[str, datetime] = {}
        for each in self._of(state):
            at = each.completed_at
            if at is not None and at >= state.since and not is_in_future(at, state.now):
                times[each.pvc] = max(at, times.get(each.pvc, at))
        return times

    def stale_until(self, state: ValidPolicy) -> datetime | None:
        """Return until when cached lists of PVCs and volumes may be from before a rollback; None if that is over."""
        ends = (each + _CACHE_AGE for each in self._completed(state).values())
        return max((each for each in ends if each > state.now), default=None)

    def read(self, objects: PolicyObjects, state: ValidPolicy) -> Rollbacks:
        """Return the rollbacks with the present volumes of their PVCs. Raises CinderbankError."""
        if completed := self._completed(state):
            with suppress(Forbidden):  # the permission for PVCs was withdrawn since
                pvcs = objects.claimed(state.key.namespace, {}, now=self.stale_until(state) is not None).names
                times = {volume_id: completed[pvc] for volume_id, pvc in pvcs.items() if pvc in completed}
                return Rollbacks(times, is_any_running=any(each.completed_at is None for each in self._of(state)))
        return Rollbacks()


def _read_rollback(restore: VolumeRestore) -> _Rollback | None:
    """Return None for any other restore, and for a rollback that has left its PVC as it was."""
    target, outcome = restore.spec.target.persistent_volume_claim, restore.status.outcome
    if target is None or target.mode is not PvcMode.REPLACE or restore.spec.dry_run:
        return None
    if restore.metadata.labels.get(ORDER_LABEL, "").startswith(MOVE_ORDER_PREFIX):
        return None  # a move makes the first backups itself, without the hooks, because no Pod runs yet
    if outcome is not None and outcome.phase != "Completed":
        return None
    return _Rollback(f"{restore.metadata.namespace}/{target.name}", None if outcome is None else outcome.at)
