"""Knows from the watch which VolumeRestores want or have the volume of a standby.

It may be out of date. That delays a lease, and never grants a second one: a restore that has returned its lease never
writes again.
"""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from datetime import datetime

from cinderbank.api.view import VolumeRestore, or_empty
from cinderbank.api.volume_restore import StandbyResult, StandbyUse
from cinderbank.facts import Warned, size_gib
from cinderbank.kube.objects import VOLUME_RESTORE, VOLUME_STANDBY, Key, Name, Raw
from cinderbank.restore.standby_state import StandbyMode, StandbyStage
from cinderbank.runs.wait_limits import QUEUES


@dataclass(frozen=True, slots=True, kw_only=True)
class Borrower:
    """What a VolumeStandby needs to know of a VolumeRestore."""

    key: Key
    mode: StandbyMode
    owner_uid: str
    """Of the VolumeStandby that has created it."""
    source: str
    stage: StandbyStage
    lease: int
    has_started: bool
    has_base: bool
    outcome: str
    is_deleting: bool
    problem: Warned | None
    is_stalled: bool
    backup_id: str
    snapshot_at: datetime | None
    content_hash: str
    transport: str
    updated_at: str
    """Only at the stage Written, and if the volume is untouched."""
    stamp: str
    foreign_bytes: int
    size_gib: int
    """The size that the volume must have."""
    allows_unverified: bool
    is_gone: bool = False

    @property
    def has_returned(self) -> bool:
        is_done = self.mode is StandbyMode.UPDATE and self.stage is StandbyStage.WRITTEN
        return is_done or self.is_gone or self.stage is StandbyStage.RETURNED

    @property
    def wants_lease(self) -> bool:
        is_over = self.has_returned or self.is_deleting or self.outcome or self.stage is StandbyStage.TAKEN
        return bool(self.source) and not is_over


class Borrowers:
    """Thread-safe."""

    def __init__(self, wake: Callable[[Key], None]) -> None:
        self.wake = wake
        self._standbys: dict[Name, Key] = {}
        self._of: dict[Name, dict[Key, tuple[Borrower, int]]] = defaultdict(dict)
        """By standby. With the resourceVersion, as a list may bring an older version than the watch."""
        self._lock = threading.Lock()

    def see(self, key: Key, raw: Raw) -> None:
        """Takes an object of any kind."""
        if key.kind == VOLUME_STANDBY:
            self._standbys[key.namespace, key.name] = key
        if key.kind != VOLUME_RESTORE or (found := _read(key, raw)) is None:
            return
        name, borrower, version = (key.namespace, found[0]), found[1], int(raw["metadata"]["resourceVersion"])
        with self._lock:
            before, known_version = self._of[name].get(key, (None, -1))
            if version > known_version:
                self._of[name][key] = borrower, version
                if borrower != before and name in self._standbys:
                    self.wake(self._standbys[name])

    def forget(self, key: Key) -> None:
        """MUST come after the job of the object has ended. Its last state stays until the standby has seen it."""
        with self._lock:
            if self._standbys.get((key.namespace, key.name)) == key:
                del self._standbys[key.namespace, key.name]
            for name, own in self._of.items():
                if (found := own.pop(key, None)) and name in self._standbys:
                    own[key] = replace(found[0], is_gone=True), found[1]
                    self.wake(self._standbys[name])

    def of(self, standby: Key, lease_uids: Collection[str]) -> list[Borrower]:
        """In the order in which they were seen."""
        with self._lock:
            own = self._of[standby.namespace, standby.name]
            for key in [key for key, (each, _) in own.items() if each.is_gone and key.uid not in lease_uids]:
                del own[key]
            return [each for each, _ in own.values()]


def _read(key: Key, raw: Raw) -> tuple[str, Borrower] | None:
    restore, owners = VolumeRestore(raw), raw["metadata"].get("ownerReferences") or ()
    owner: Raw = next((each for each in owners if each.get("kind") == VOLUME_STANDBY), {})
    status, use = restore.status, or_empty(restore.status.standby, StandbyUse)
    if restore.spec.dry_run or not (name := use.name or owner.get("name")):
        return None
    outcome, delay, result = status.outcome, status.delay, or_empty(use.result, StandbyResult)
    is_held_up = delay is not None and (delay.state in ("Failing", "Unobserved") or restore.holds("Stalled"))
    trouble = outcome or (delay if is_held_up else None)
    is_trouble = trouble is not None and trouble.reason not in QUEUES and not (outcome and outcome.phase == "Completed")
    return name, Borrower(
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
        problem=Warned(trouble.reason, trouble.message) if trouble and is_trouble else None,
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
