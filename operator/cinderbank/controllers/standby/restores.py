"""Tracks, from the watch, the VolumeRestores that request or have the lease of a standby volume.

The index may be out of date. That can delay a lease, but cannot cause a second one, because a restore that has returned
its lease never writes again.
"""

import threading
from collections import defaultdict
from collections.abc import Callable, Collection
from dataclasses import replace

from cinderbank.api.view import VolumeRestore, or_empty
from cinderbank.api.volume_restore import StandbyResult, StandbyUseStatus
from cinderbank.facts import RunWarning, size_gib
from cinderbank.kube.objects import VOLUME_RESTORE, VOLUME_STANDBY, Key, Name, Raw
from cinderbank.restore.standby_state import StandbyMode, StandbyStage
from cinderbank.runs.wait_limits import QUEUE_REASONS
from cinderbank.standby.observed import WatchedRestore


class StandbyRestores:
    """The restores of each VolumeStandby, which is woken when one of them changes. Thread-safe."""

    def __init__(self, wake: Callable[[Key], None]) -> None:
        self.wake = wake
        self._standbys: dict[Name, Key] = {}
        self._by_standby: dict[Name, dict[Key, tuple[WatchedRestore, int]]] = defaultdict(dict)
        """Each has its resourceVersion, because a list may bring an older version than the watch."""
        self._lock = threading.Lock()

    def see(self, key: Key, raw: Raw) -> None:
        if key.kind == VOLUME_STANDBY:
            self._standbys[key.namespace, key.name] = key
        if key.kind != VOLUME_RESTORE or (found := _read_restore(key, raw)) is None:
            return
        standby_name, restore = found
        name = key.namespace, standby_name
        version = int(raw["metadata"]["resourceVersion"])
        with self._lock:
            before, known_version = self._by_standby[name].get(key, (None, -1))
            if version > known_version:
                self._by_standby[name][key] = restore, version
                if restore != before and name in self._standbys:
                    self.wake(self._standbys[name])

    def forget(self, key: Key) -> None:
        """Record a deletion. The object's job must have ended. A restore stays listed while an entry has its lease."""
        with self._lock:
            if self._standbys.get((key.namespace, key.name)) == key:
                del self._standbys[key.namespace, key.name]
            for name, own in self._by_standby.items():
                if (found := own.pop(key, None)) and name in self._standbys:
                    own[key] = replace(found[0], is_gone=True), found[1]
                    self.wake(self._standbys[name])

    def restores_of(self, standby: Key, lease_uids: Collection[str]) -> list[WatchedRestore]:
        """Return the restores in the order of their arrival, and drop the deleted ones that have no lease."""
        with self._lock:
            own = self._by_standby[standby.namespace, standby.name]
            for key in [key for key, (each, _) in own.items() if each.is_gone and key.uid not in lease_uids]:
                del own[key]
            return [each for each, _ in own.values()]


def _read_restore(key: Key, raw: Raw) -> tuple[str, WatchedRestore] | None:
    """Return the name of the restore's VolumeStandby and its progress, or None if it uses no standby."""
    restore = VolumeRestore(raw)
    owners = raw["metadata"].get("ownerReferences") or ()
    owner: Raw = next((each for each in owners if each.get("kind") == VOLUME_STANDBY), {})
    status = restore.status
    use = or_empty(restore.status.standby, StandbyUseStatus)
    if restore.spec.dry_run or not (name := use.name or owner.get("name")):
        return None
    outcome = status.outcome
    result = or_empty(use.result, StandbyResult)
    return name, WatchedRestore(
        key=key,
        mode=restore.spec.standby or StandbyMode.AUTO,
        owner_uid=owner.get("uid", ""),
        source=use.source,
        stage=use.stage,
        lease=use.lease,
        has_started=use.has_started,
        has_base=use.has_base,
        outcome=outcome.phase if outcome else "",
        is_deleting=restore.is_deleting,
        problem=_problem_of(restore),
        is_stalled=restore.holds("Stalled") is True,
        backup_id=status.backup_id or "",
        snapshot_at=status.snapshot_taken_at,
        content_hash=status.content_hash or "",
        transport=status.transport or "",
        updated_at=use.updated_at if use.is_untouched and use.stage is StandbyStage.WRITTEN else "",
        stamp=result.stamp if use.is_untouched else "",  # without RBD's exclusive lock it may cover a foreign write
        foreign_bytes=result.foreign_bytes,
        size_gib=status.target_gib or restore.spec.target.size_gib or size_gib(status.size_bytes or 0),
        allows_unverified=bool(restore.spec.allow_unverified),
    )


def _problem_of(restore: VolumeRestore) -> RunWarning | None:
    """Return why the restore has failed or is failing. A wait in a queue is no problem."""
    outcome = restore.status.outcome
    delay = restore.status.delay
    if outcome:
        if outcome.phase == "Completed":
            return None
        problem = RunWarning(outcome.reason, outcome.message)
    elif delay and (delay.state in ("Failing", "Unobserved") or restore.holds("Stalled")):
        problem = RunWarning(delay.reason, delay.message)
    else:
        return None
    return None if problem.reason in QUEUE_REASONS else problem
