"""What one tick of a VolumeStandby has observed, and what follows from it for one volume. Pure functions."""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, TypeVar

from cinderbank.api.volume_standby import Failure, Refusal, StandbyBackup, StandbyVolume, VolumeStandbySpec
from cinderbank.controllers.standby.borrowers import Borrower
from cinderbank.controllers.standby.survey import Survey, selects
from cinderbank.errors import CinderbankError
from cinderbank.facts import SnapshotFacts, VolumeFacts, Warned
from cinderbank.kube.objects import Key
from cinderbank.model import ApiModel, kubernetes_time
from cinderbank.restore.placement import Placement
from cinderbank.restore.standby_state import OWNER_TAG, StandbyMode
from cinderbank.restore.steps import BEING_MADE
from cinderbank.runs.intents import STANDBY_TAG
from cinderbank.runs.retry import BackoffCurve

TOKEN_TAG = f"{STANDBY_TAG}-token"
"""Binds a volume to its bank, standby and source. A copy of the volume, or of its metadata, has no valid one."""
HEARTBEAT_TAG = f"{STANDBY_TAG}-heartbeat"
"""When the owner was last alive. The bank cannot tell that, because it may be read-only."""
RETAINED_TAG = f"{STANDBY_TAG}-retained"
"""Cinder's `updated_at` when the owner let go of the volume. If it has changed since, the volume may be in use."""
DATA_TIME_TAG = f"{STANDBY_TAG}-data-time"
"""Snapshot time of the last backup that a restore was allowed to write. It outlives the VolumeStandby."""
DATA_ORIGIN_TAG = f"{STANDBY_TAG}-data-origin"
"""ID of the first volume in the lineage of that backup."""
NAME_PREFIX = "cinderbank-standby-"
CINDER_PATIENCE = timedelta(minutes=10)
"""How long a handover waits for a snapshot, and when the status reports an unfinished request."""
_RETRY = BackoffCurve(15, 3600)

_M = TypeVar("_M", bound=ApiModel)
_T = TypeVar("_T")


def changed(model: _M, **changes: Any) -> _M:
    return model.model_copy(update=changes)


def digest(*parts: str) -> str:
    return hashlib.sha256("\n".join(parts).encode(errors="replace")).hexdigest()


def is_same(one: StandbyBackup | None, other: StandbyBackup | None) -> bool:
    return one is not None and other is not None and one.backup_id == other.backup_id


def has_verified_snapshot(entry: StandbyVolume) -> bool:
    return bool(entry.snapshot_id and entry.recovery_point and entry.recovery_point.updated_at)


def tag_of(key: Key) -> str:
    return f"{key.namespace}/{key.name}"[:255]


def _grouped(items: Iterable[_T], key: Callable[[_T], str]) -> Mapping[str, list[_T]]:
    groups = defaultdict(list)
    for each in items:
        groups[key(each)].append(each)
    return groups


@dataclass(frozen=True)
class Seen:
    key: Key
    spec: VolumeStandbySpec
    is_deleting: bool
    now: datetime
    borrowers: Sequence[Borrower]
    """Read before the volumes, so that a volume is never older than the result of its restore."""
    volumes: Mapping[str, VolumeFacts]
    """Those with the tag of this name, of any owner, and those that the status names."""
    snapshots: Sequence[SnapshotFacts]
    survey: Survey | None = None
    """None while the bank cannot be read."""
    is_survey_new: bool = False
    placements: Mapping[str, Placement | CinderbankError] = field(default_factory=dict)
    """For each source that needs a volume now: where, or why it cannot have one."""

    @cached_property
    def owned(self) -> Mapping[str, VolumeFacts]:
        tags = {STANDBY_TAG: tag_of(self.key), OWNER_TAG: self.key.uid}.items()
        return {each.id: each for each in self.volumes.values() if tags <= each.metadata.items()}

    @cached_property
    def updates(self) -> Mapping[str, Borrower]:
        return {each.key.name: each for each in self.borrowers if each.owner_uid == self.key.uid and not each.is_gone}

    @cached_property
    def _snapshots_by_volume(self) -> Mapping[str, list[SnapshotFacts]]:
        return _grouped(self.snapshots, lambda each: each.volume_id)

    @cached_property
    def _borrowers_by_source(self) -> Mapping[str, list[Borrower]]:
        return _grouped(self.borrowers, lambda each: each.source)

    @cached_property
    def _new_volumes(self) -> list[VolumeFacts]:
        return [each for each in self.owned.values() if TOKEN_TAG not in each.metadata]

    def volume(self, entry: StandbyVolume) -> VolumeFacts | None:
        return self.owned.get(entry.volume_id or "")

    def snapshots_of(self, volume_id: str | None) -> list[SnapshotFacts]:
        return self._snapshots_by_volume.get(volume_id or "", [])

    def made_for(self, entry: StandbyVolume) -> VolumeFacts | None:
        """The volume that was requested for this entry, and is not recorded in it yet."""
        name = self.cloud_name(entry)
        return next((each for each in self._new_volumes if each.name == name), None)

    def unfinished(self, entry: StandbyVolume) -> Warned | None:
        """What Cinder is working on for this entry, with the reason to report if that lasts."""
        if (made := self.made_for(entry)) and made.status in BEING_MADE:
            return Warned("VolumeTimeout", f"volume {made.id} is {made.status}")
        if (volume := self.volume(entry)) and volume.status == "extending":
            return Warned("VolumeTimeout", f"volume {volume.id} is {volume.status}")
        busy = (each for each in self.snapshots_of(entry.volume_id) if each.status in ("creating", "deleting"))
        return next((Warned("SnapshotTimeout", f"snapshot {each.id} is {each.status}") for each in busy), None)

    def overdue(self, entry: StandbyVolume) -> Warned | None:
        since = entry.busy_since
        if since is None or self.now - since < CINDER_PATIENCE or (found := self.unfinished(entry)) is None:
            return None
        remedy = "if cinder-volume is not working on it, an administrator must reset its status to error"
        return Warned(found.reason, f"{found.message} (since {kubernetes_time(since)}); {remedy}")

    def holder(self, entry: StandbyVolume) -> Borrower | None:
        lease = entry.lease
        return next((each for each in self.borrowers if each.key.uid == lease.uid), None) if lease else None

    def taker(self, entry: StandbyVolume) -> Borrower | None:
        """The first restore that wants to keep the volume."""
        refused = entry.refusal and entry.refusal.uid
        wanting = (each for each in self._borrowers_by_source.get(entry.source, ()) if each.wants_lease)
        return next((each for each in wanting if each.mode is not StandbyMode.UPDATE and each.key.uid != refused), None)

    def is_leaving(self, entry: StandbyVolume) -> bool:
        names = entry.source, entry.source_volume_id, entry.name
        return self.is_deleting or not selects(self.spec.selector, self.key.namespace, *names)

    def is_idle(self, entry: StandbyVolume) -> bool:
        volume = self.volume(entry)
        return volume is not None and volume.status == "available" and not volume.attachment_ids

    def is_verified(self, entry: StandbyVolume) -> bool:
        """True if Cinder's record proves that the volume has `entry.content`."""
        volume, content, lease = self.volume(entry), entry.content, entry.lease
        if volume is None or content is None or not self.is_idle(entry):
            return False
        is_changing = lease is not None and lease.stage == "Writing" and lease.backup_id != content.backup_id
        return not is_changing and bool(content.updated_at) and content.updated_at == volume.updated_at

    def is_at_recovery_point(self, entry: StandbyVolume) -> bool:
        return self.is_verified(entry) and is_same(entry.content, entry.recovery_point)

    def can_fail_over(self, entry: StandbyVolume) -> bool:
        """True if the recovery point can be handed over without the bank."""
        is_extending = entry.extension is not None and is_same(entry.content, entry.recovery_point)
        return has_verified_snapshot(entry) or is_extending or self.is_at_recovery_point(entry)

    def has_next_target(self, entry: StandbyVolume) -> bool:
        """True if the bank has a backup that the volume will get in a later update."""
        backup = self.survey.targets.get(entry.source) if self.survey and not (entry.hold or entry.handover) else None
        return backup is not None and entry.target is not None and backup.backup_id != entry.target.backup_id

    def is_due(self, entry: StandbyVolume) -> bool:
        """True if the volume may be created or updated now."""
        if self.survey is None or entry.source not in self.survey.newest or entry.target is None or entry.handover:
            return False
        left_seconds = (entry.failure.retry_at - self.now).total_seconds() if entry.failure else 0
        return not 0 < left_seconds <= _RETRY.cap_seconds and not self.is_leaving(entry)

    def token(self, entry: StandbyVolume, volume_id: str) -> str | None:
        return digest(self.survey.bank_id, tag_of(self.key), entry.source, volume_id)[:32] if self.survey else None

    def name(self, entry: StandbyVolume) -> str:
        """Of the next volume, snapshot or update. A request that takes effect late has an outdated name."""
        return f"{self.key.name[:40].rstrip('-.')}-{digest(self.key.uid, entry.source)[:10]}-{entry.sequence}"

    def cloud_name(self, entry: StandbyVolume) -> str:
        return NAME_PREFIX + self.name(entry)


def refused(entry: StandbyVolume, restore: Borrower, why: str) -> StandbyVolume:
    return changed(entry, refusal=Refusal(uid=restore.key.uid, message=why))


def failed(entry: StandbyVolume, reason: str, message: str, now: datetime, seconds: float = 0.0) -> StandbyVolume:
    """Without `seconds` the delay grows with each failure."""
    failures = entry.failures + (not seconds)
    retry_at = (now + timedelta(seconds=seconds or _RETRY.seconds(failures))).replace(microsecond=0)
    return changed(entry, failure=Failure(reason=reason, message=message, nextTryTime=retry_at), failures=failures)


def without_volume(entry: StandbyVolume, *, deletes: bool = False) -> StandbyVolume:
    kept = ("source", "source_volume_id", "origin_id", "name", "properties", "target", "failure", "failures", "refusal")
    obsolete = (*entry.obsolete_volume_ids, *([entry.volume_id] if deletes and entry.volume_id else []))
    values = {name: getattr(entry, name) for name in kept}
    return StandbyVolume(**values, sequence=entry.sequence + 1, obsoleteVolumeIDs=obsolete[-64:])
