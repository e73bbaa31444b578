"""Decides the next action for one volume of a standby. Pure functions.

The VolumeStandby creates, snapshots and deletes volumes, and VolumeRestores write them. Only the restore with the lease may
do that, and only the VolumeStandby grants leases. So an update and a handover never have the same volume.

| the entry | what happens |
|---|---|
| was handed over | nothing |
| has a lease | an update gives way to a handover; a written handover is released once its snapshots are gone |
| has no volume | one is adopted or created |
| is wanted by a restore | snapshot if the backup changes; for AsIs a clone of the snapshot if needed; lease |
| lacks its target, or is not verified | snapshot, VolumeRestore, lease |
"""

from __future__ import annotations

from datetime import timedelta

from cinderbank.api.view import time_of
from cinderbank.api.volume_standby import Lease, StandbyVolume
from cinderbank.controllers.runs.standbys import unverifiable
from cinderbank.controllers.standby.actions import (
    CloneSnapshot,
    CreateSnapshot,
    CreateUpdate,
    CreateVolume,
    Decision,
    Tag,
)
from cinderbank.controllers.standby.borrowers import Borrower
from cinderbank.controllers.standby.progress import UNSUPPORTED_SECONDS, with_volume
from cinderbank.controllers.standby.state import (
    CINDER_PATIENCE,
    HEARTBEAT_TAG,
    NAME_PREFIX,
    RETAINED_TAG,
    TOKEN_TAG,
    Seen,
    changed,
    failed,
    is_same,
    refused,
    without_volume,
)
from cinderbank.errors import CinderbankError
from cinderbank.facts import VolumeFacts, size_gib
from cinderbank.model import kubernetes_time
from cinderbank.restore.standby_state import LEASE_TAG, OWNER_TAG, StandbyMode
from cinderbank.restore.steps import BEING_MADE
from cinderbank.runs.intents import STANDBY_TAG
from cinderbank.runs.state import known

OWNER_SILENCE = timedelta(minutes=10)
"""After this time without a heartbeat, another VolumeStandby of the same name may adopt the volumes."""
RECHECK_SECONDS = 30.0
_MOST_COMPARISONS = 3


def decide(entry: StandbyVolume, seen: Seen, *, is_frozen: bool) -> Decision:
    volume, taker = seen.volume(entry), seen.taker(entry)
    if entry.handover is not None:
        return entry, None
    if entry.lease is not None:
        return _leased(entry, entry.lease, seen, is_frozen=is_frozen), None
    if seen.is_leaving(entry):
        return changed(entry, update=None), None
    if volume is None:
        return _provide(entry, seen)
    if (token := seen.token(entry, volume.id)) and volume.metadata.get(TOKEN_TAG) != token:
        return entry, Tag(volume.id, {TOKEN_TAG: token})
    if taker and taker.mode is not StandbyMode.AS_IS and _writes(entry, taker, seen) and (late := seen.overdue(entry)):
        return refused(entry, taker, late.message), None
    if taker is not None and entry.has_snapshots:
        return _hand_over(changed(entry, update=None), volume, taker, seen)
    if taker is not None:
        return _snapshot(entry, volume, seen)
    if is_frozen or volume.status != "available":
        return changed(entry, update=None), None
    return _update(entry, volume, seen)


def _leased(entry: StandbyVolume, lease: Lease, seen: Seen, *, is_frozen: bool) -> StandbyVolume:
    holder = known(seen.holder(entry))
    if lease.mode == StandbyMode.UPDATE:
        # An update that works ends sooner than the full comparison that follows its interruption.
        gives_way = seen.taker(entry) is not None and (not holder.has_started or holder.problem is not None)
        return changed(entry, update=None) if gives_way or is_frozen or seen.is_leaving(entry) else entry
    if lease.stage == "Writing":
        return entry
    if not seen.is_verified(entry):
        entry = changed(entry, lease=None, failures=entry.failures + 1)
        why = f"volume {entry.volume_id} keeps changing in Cinder"
        return refused(entry, holder, why) if entry.failures >= _MOST_COMPARISONS else entry
    if not is_same(entry.content, entry.recovery_point):
        return entry  # progress.with_recovery_points waits for the rest of the run
    # Some back ends rewrite the volume while they delete a snapshot, so it should not be attached meanwhile.
    release_by = lease.release_by or (entry.busy_since or seen.now.replace(microsecond=0)) + CINDER_PATIENCE
    waits = seen.now < release_by and any("error" not in each.status for each in seen.snapshots_of(entry.volume_id))
    lease = changed(lease, stage=lease.stage if waits else "Released", release_by=release_by)
    return changed(entry, snapshot_id=None, lease=lease)


def adoptable(entry: StandbyVolume, seen: Seen) -> VolumeFacts | None:
    """The volume that an earlier or another VolumeStandby of this name has kept for the source, unless somebody may
    have begun to use it."""
    candidates = (
        each
        for each in seen.volumes.values()
        if each.id not in entry.obsolete_volume_ids
        and each.name.startswith(NAME_PREFIX)
        and STANDBY_TAG in each.metadata
        if each.metadata.get(OWNER_TAG)
        or (each.metadata.get(RETAINED_TAG), each.status) == (each.updated_at, "available")
    )
    return next((each for each in candidates if each.metadata.get(TOKEN_TAG, "") == seen.token(entry, each.id)), None)


def _provide(entry: StandbyVolume, seen: Seen) -> Decision:
    if made := seen.made_for(entry):
        if made.status in BEING_MADE:
            return entry, None
        if made.status != "available":
            return after_failure(entry, seen, "VolumeFailed", _failure_of("volume", made.id, made.status)), None
        return changed(with_volume(entry, made), is_blank=True, sequence=entry.sequence + 1), None
    placement = seen.placements.get(entry.source)
    if placement is None:
        return entry, None
    if isinstance(placement, CinderbankError):
        return failed(entry, placement.reason, placement.message, seen.now, RECHECK_SECONDS), None
    entry = changed(entry, requested_type=placement.volume_type, requested_zone=placement.availability_zone)
    if found := adoptable(entry, seen):
        return _adopt(entry, found, seen)
    gib, name = size_gib(known(seen.survey).newest[entry.source].size_bytes), seen.cloud_name(entry)
    return entry, CreateVolume(name, entry.source, gib, placement.volume_type, placement.availability_zone)


def _adopt(entry: StandbyVolume, volume: VolumeFacts, seen: Seen) -> Decision:
    """Nothing is known of its content, so the first update compares all of it. Its snapshot stays until then: it
    may have the only consistent state."""
    if volume.id in seen.owned:
        # Only the actual type and zone count, unless the cloud's default was asked for.
        own = {
            "requested_type": entry.requested_type and volume.volume_type,
            "requested_zone": entry.requested_zone and volume.availability_zone,
        }
        own["snapshot_id"] = next(
            (each.id for each in seen.snapshots_of(volume.id) if each.status == "available"), None
        )
        return changed(with_volume(entry, volume), has_snapshots=True, failure=None, **own), None
    owner = volume.metadata.get(OWNER_TAG)
    beats = (
        time_of(it.metadata.get(HEARTBEAT_TAG)) for it in seen.volumes.values() if it.metadata.get(OWNER_TAG) == owner
    )
    if owner and any(at and seen.now - at < OWNER_SILENCE for at in beats):
        message = (
            f"volume {volume.id} belongs to a VolumeStandby of the same name in another cluster. It is adopted once that"
            f" has been silent for {OWNER_SILENCE.seconds // 60} minutes; to keep separate volumes, use another name"
        )
        return failed(entry, "StandbyOwnedElsewhere", message, seen.now, RECHECK_SECONDS), None
    return entry, Tag(volume.id, {OWNER_TAG: seen.key.uid, LEASE_TAG: "", HEARTBEAT_TAG: kubernetes_time(seen.now)})


def _update(entry: StandbyVolume, volume: VolumeFacts, seen: Seen) -> Decision:
    content, target, update = entry.content, entry.target, seen.updates.get(entry.update or "")
    if update is not None:
        return _grant(entry, volume, update, seen) if update.wants_lease else (entry, None)
    if target is None or (
        content and is_same(content, target) and seen.is_verified(entry) and content.restore in seen.updates
    ):
        snapshot_id = None if seen.is_at_recovery_point(entry) else entry.snapshot_id
        return changed(entry, update=None, failure=None, failures=0, snapshot_id=snapshot_id), None
    if not seen.is_due(entry):
        return entry, None
    if not entry.has_snapshots:
        return _snapshot(entry, volume, seen)  # a test: Cinder does not tell whether a back end has snapshots
    if entry.update is None:
        entry = changed(entry, update=seen.name(entry), sequence=entry.sequence + 1)
    return entry, CreateUpdate(known(entry.update), target.backup_id, entry.volume_type, entry.availability_zone)


def _hand_over(entry: StandbyVolume, volume: VolumeFacts, taker: Borrower, seen: Seen) -> Decision:
    if taker.mode is not StandbyMode.AS_IS:
        if volume.status != "available":
            return refused(entry, taker, f"volume {volume.id} is {volume.status}"), None
        return _grant(entry, volume, taker, seen)
    point = entry.recovery_point
    if point is None or point.backup_id != taker.backup_id:
        return refused(entry, taker, f"its recovery point is no longer backup {taker.backup_id}; try again"), None
    if seen.is_at_recovery_point(entry):
        return _grant(entry, volume, taker, seen)
    return _clone(entry, volume, taker, seen)


def _clone(entry: StandbyVolume, volume: VolumeFacts, taker: Borrower, seen: Seen) -> Decision:
    """Replaces the volume by one that has the recovery point. Not every back end can revert to a snapshot."""
    snapshot, made = next((it for it in seen.snapshots if it.id == entry.snapshot_id), None), seen.made_for(entry)
    if snapshot is None:
        return refused(entry, taker, unverifiable(entry)), None
    if made is None or made.status in BEING_MADE:
        return entry, None if made else CloneSnapshot(seen.cloud_name(entry), entry.source, snapshot)
    if made.status != "available":
        return after_failure(entry, seen, "VolumeFailed", _failure_of("volume", made.id, made.status)), None
    content = changed(known(entry.recovery_point), updated_at=made.updated_at, stamp="")
    entry = changed(entry, obsolete_volume_ids=(*entry.obsolete_volume_ids, volume.id), sequence=entry.sequence + 1)
    return changed(with_volume(entry, made), content=content, snapshot_id=None), None


def _writes(entry: StandbyVolume, restore: Borrower, seen: Seen) -> bool:
    return not (seen.is_verified(entry) and known(entry.content).backup_id == restore.backup_id)


def _grant(entry: StandbyVolume, volume: VolumeFacts, restore: Borrower, seen: Seen) -> Decision:
    writes = _writes(entry, restore, seen)
    others = [each for each in seen.snapshots_of(volume.id) if each.id != entry.snapshot_id]
    if writes and any(entry.is_blank or each.status == "deleting" for each in others):
        return entry, None
    if writes and _is_worth_a_snapshot(entry, seen) and entry.snapshot_id is None:
        return _snapshot(entry, volume, seen)
    if writes and any(each.status == "creating" for each in others):
        return entry, None
    if volume.metadata.get(LEASE_TAG) != restore.key.uid:
        return entry, Tag(volume.id, {LEASE_TAG: restore.key.uid})
    about = {
        "restore": restore.key.name,
        "uid": restore.key.uid,
        "mode": restore.mode.value,
        "backupID": restore.backup_id,
    }
    return changed(entry, lease=Lease.read(about, "lease"), sequence=entry.sequence + 1, failure=None), None


def _is_worth_a_snapshot(entry: StandbyVolume, seen: Seen) -> bool:
    is_adopted = not (entry.is_blank or entry.content or entry.recovery_point)
    return is_adopted or seen.is_at_recovery_point(entry)


def _snapshot(entry: StandbyVolume, volume: VolumeFacts, seen: Seen) -> Decision:
    name = seen.cloud_name(entry)
    found = next((each for each in seen.snapshots_of(volume.id) if each.name == name), None)
    if found is None or found.status == "creating":
        return entry, None if found else CreateSnapshot(name, entry.source, volume.id)
    if found.status != "available":
        return after_failure(entry, seen, "SnapshotFailed", _failure_of("snapshot", found.id, found.status)), None
    snapshot_id = found.id if _is_worth_a_snapshot(entry, seen) else None
    return changed(entry, has_snapshots=True, snapshot_id=snapshot_id, sequence=entry.sequence + 1), None


def _failure_of(kind: str, resource_id: str, status: str) -> str:
    return f"{kind} {resource_id} went into status {status}; `openstack volume message list` may show why"


def after_failure(entry: StandbyVolume, seen: Seen, reason: str, message: str) -> StandbyVolume:
    """The entry after Cinder has refused or failed to create a volume or a snapshot."""
    if taker := seen.taker(entry):
        entry = refused(entry, taker, message)
    if entry.is_blank and reason == "SnapshotFailed":
        message = f"a standby needs snapshots, and volume type {entry.volume_type} has created none: {message}"
        return failed(
            without_volume(entry, deletes=True), "StandbyNeedsSnapshots", message, seen.now, UNSUPPORTED_SECONDS
        )
    return failed(changed(entry, update=None, sequence=entry.sequence + 1), reason, message, seen.now)
