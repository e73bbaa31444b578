"""Indexes the members of all backup sets from the watch, and wakes them when another member changes.

The index may be stale. That delays a set, but never makes a snapshot count as consistent: see backup/set_rules.py.
"""

import json
import sys
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from cinderbank.api.volume_backup import SetStatus
from cinderbank.backup.sets import SetMember, SetStage, SetState
from cinderbank.errors import InvalidSpec, OverQuota
from cinderbank.kube.objects import Key, Raw
from cinderbank.policy.volume_selection import POLICY_LABEL, RUN_LABEL
from cinderbank.runs import intents
from cinderbank.runs.quota_steps import QUOTA_TOO_SMALL
from cinderbank.runs.transport.traits import traits_of

STUCK_FAILURES = 3
STUCK_BACK_OFF = timedelta(seconds=15)
"""A member whose retry is further away counts as stuck, so that the application is not kept frozen for it."""


@dataclass(slots=True, eq=False)
class _IndexedSet:
    project: str
    """Namespace and credentials."""
    run: tuple[str, str] | None
    members: dict[Key, SetMember] = field(default_factory=dict)

    def any_in(self, *stages: SetStage | None) -> bool:
        return any(each.stage in stages and each.is_active for each in self.members.values())


class SetIndex:
    """The members of each backup set. Thread-safe."""

    def __init__(self, wake: Callable[[Key], None]) -> None:
        self._wake = wake
        self._sets: dict[tuple[str, str], _IndexedSet] = {}
        self._unfinished: set[_IndexedSet] = set()
        self._entries: dict[Key, tuple[tuple[str, str], int]] = {}
        """The set and the resourceVersion of each member. A list may bring an older version than the watch."""
        self._lock = threading.Lock()

    def see(self, key: Key, raw: Raw) -> None:
        """Index a VolumeBackup that has spec.set or spec.hooks."""
        metadata, spec, member = raw["metadata"], raw["spec"], _parse_member(raw)
        version, labels = int(metadata["resourceVersion"]), metadata.get("labels") or {}
        project = _json_key(key.namespace, spec.get("cloudCredentialsRef"))
        name = _json_key((spec.get("set") or {}).get("name", key.uid), spec.get("hooks") or [])
        run = (labels.get(POLICY_LABEL, ""), labels[RUN_LABEL]) if RUN_LABEL in labels else None
        with self._lock:
            if key in self._entries and version < self._entries[key][1]:
                return
            self._entries[key] = (project, name), version
            new = _IndexedSet(project, run)
            ours = self._sets.setdefault((project, name), new)
            before, ours.members[key] = ours.members.get(key), member
            if member != before:
                self._notify_members(ours, key, member)

    def forget(self, key: Key) -> None:
        with self._lock:
            if key not in self._entries:
                return
            name, _ = self._entries.pop(key)
            ours = self._sets[name]
            self._notify_members(ours, key, ours.members.pop(key))
            if not ours.members:
                del self._sets[name]

    def _notify_members(self, ours: _IndexedSet, key: Key, member: SetMember) -> None:
        self._unfinished.discard(ours)
        if not all(each.is_finished for each in ours.members.values()):
            self._unfinished.add(ours)
        # A change of the leader wakes all members. Any other change wakes only the leader or the next leader.
        candidates = [each for each, other in ours.members.items() if not other.leader and other.is_active]
        next_leader = min(candidates, key=lambda each: each.name, default=None)
        for each, other in ours.members.items():
            is_waiting = not other.is_finished and (other.stage is not SetStage.DONE or other.is_ending)
            if each != key and is_waiting and (member.leads or other.leads or each == next_leader):
                self._wake(each)

    def members(self, key: Key) -> Sequence[SetMember]:
        with self._lock:
            return sorted(self._set_of(key).members.values(), key=lambda each: each.name)

    def run_is_snapshotting(self, key: Key) -> bool:
        with self._lock:
            ours = self._set_of(key)
            return ours.run is not None and any(
                each.any_in(None, SetStage.FREEZING, SetStage.SNAPSHOTTING)
                and not each.any_in(SetStage.WAITING_FOR_QUOTA)
                for each in self._unfinished
                if (each.project, each.run) == (ours.project, ours.run) and each is not ours
            )

    def _set_of(self, key: Key) -> _IndexedSet:
        return self._sets[self._entries[key][0]]


@dataclass(frozen=True, slots=True)
class SetView:
    """Implements `Sets` for one backup that the index has seen."""

    index: SetIndex
    key: Key

    def members(self) -> Sequence[SetMember]:
        return self.index.members(self.key)

    def run_is_snapshotting(self) -> bool:
        return self.index.run_is_snapshotting(self.key)


def _json_key(*values: object) -> str:
    return sys.intern(json.dumps(values, sort_keys=True))


def _parse_member(raw: Raw) -> SetMember:
    metadata, status = raw["metadata"], raw.get("status") or {}
    failures, error, state = status.get("failures", 0), status.get("lastError") or {}, None
    if "set" in status:
        with suppress(InvalidSpec):  # the member's own reconciliation reports that
            state = SetStatus.read(status["set"], "status.set").to(SetState)
    if error.get("reason") == QUOTA_TOO_SMALL:
        failures = 0  # this error concerns the whole set, so another leader would not help
    is_lasting = not error.get("retryable") or error.get("reason") == OverQuota.default_reason
    with suppress(KeyError, TypeError, ValueError):
        back_off = datetime.fromisoformat(status["nextTryTime"]) - datetime.fromisoformat(error["time"])
        is_lasting = is_lasting or back_off > STUCK_BACK_OFF
    if failures:  # waiting for a request without a response resets the count of failures
        lost = (each for each in status.get("intents") or () if each.get("step") == intents.LOST + intents.SNAPSHOT)
        is_lasting = is_lasting or any(each.get("tries", 0) > 1 for each in lost)
    return SetMember(
        name=metadata["name"],
        backup_id=status.get("backupID", ""),
        size_gib=(status.get("source") or {}).get("sizeGiB", 0),
        has_snapshot="snapshotTime" in status,
        is_ending="outcome" in status or "deletionTimestamp" in metadata or bool(raw["spec"].get("cancel")),
        is_finished=bool((status.get("outcome") or {}).get("final")),
        is_stuck=failures >= (1 if is_lasting else STUCK_FAILURES),
        set=state,
        volume_type=(status.get("source") or {}).get("volumeType", ""),
        needs_volume=not traits_of(status.get("transport")).opens_storage,
        is_root_disk="rootDiskOf" in (raw["spec"].get("source") or ()),
        pvc=(status.get("persistentVolumeClaim") or {}).get("name", ""),
    )
