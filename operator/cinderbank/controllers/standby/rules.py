"""Decides the next action for one volume of a standby. Pure functions.

The VolumeStandby creates, snapshots and deletes volumes, and VolumeRestores write them. Only the restore with the lease may
do that, and only the VolumeStandby grants leases. So an update and a handover never have the same volume.

| the entry | what happens |
|---|---|
| was handed over | nothing |
| has a lease | an update gives way to a handover; a written handover is released together with its run |
| has no volume | one is adopted or created |
| is wanted by a restore | refusal if it is the only copy; extension and snapshot if the backup changes; for AsIs a clone of the snapshot if needed; lease |
| is on hold | nothing |
| lacks its target, or is not verified | VolumeRestore, extension, snapshot, lease |
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from cinderbank.api.view import time_of
from cinderbank.api.volume_standby import Extension, Lease, StandbyVolume
from cinderbank.controllers.runs.standby_protection import has_newer_data, why_protected
from cinderbank.controllers.runs.standbys import unverifiable
from cinderbank.controllers.standby.actions import (
    CloneSnapshot,
    CreateSnapshot,
    CreateUpdate,
    CreateVolume,
    Decision,
    ExtendVolume,
    Tag,
)
from cinderbank.controllers.standby.borrowers import Borrower
from cinderbank.controllers.standby.progress import UNSUPPORTED_SECONDS, frozen, releasable, with_volume
from cinderbank.controllers.standby.state import (
    CINDER_PATIENCE,
    DATA_ORIGIN_TAG,
    DATA_TIME_TAG,
    HEARTBEAT_TAG,
    NAME_PREFIX,
    RETAINED_TAG,
    TOKEN_TAG,
    Seen,
    changed,
    failed,
    has_verified_snapshot,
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


def decide(entries: Sequence[StandbyVolume], seen: Seen) -> list[Decision]:
    paused = frozen(entries, seen) | {each.source for each in entries if each.hold}
    ready = releasable(entries, seen)
    return [
        (_leased(it, it.lease, seen, is_paused=it.source in paused, may_release=it.source in ready), None)
        if it.lease
        else _unleased(it, entries, seen, is_paused=it.source in paused)
        for it in entries
    ]


def _unleased(entry: StandbyVolume, entries: Sequence[StandbyVolume], seen: Seen, *, is_paused: bool) -> Decision:
    volume, taker = seen.volume(entry), seen.taker(entry)
    if entry.handover is not None:
        return entry, None
    if seen.is_leaving(entry):
        return changed(entry, update=None), None
    if volume is None:
        return _provide(entry, seen)
    if (token := seen.token(entry, volume.id)) and volume.metadata.get(TOKEN_TAG) != token:
        return entry, Tag(volume.id, {TOKEN_TAG: token})
    if taker and taker.mode is not StandbyMode.AS_IS and (why := _why_refused(entry, entries, taker, seen)):
        return refused(entry, taker, why), None
    if volume.status == "extending":
        return entry, None
    if taker is not None and entry.has_snapshots:
        return _hand_over(changed(entry, update=None), volume, taker, seen)
    if taker is not None:
        return _snapshot(entry, volume, seen)
    if is_paused or volume.status != "available":
        return changed(entry, update=None), None
    return _update(entry, volume, seen)


def _why_refused(entry: StandbyVolume, entries: Sequence[StandbyVolume], taker: Borrower, seen: Seen) -> str:
    """Why a restore from the bank has to create a new volume; empty if it may have this one."""
    snapshot_at = known(taker.snapshot_at)
    if why := why_protected(entry, entries, taker.backup_id, snapshot_at):
        return why
    if seen.survey is None and has_newer_data(entry, snapshot_at):
        return "it has newer data, and the standby cannot check whether the bank still has that"
    late = seen.overdue(entry) if _writes(entry, taker, seen) or entry.size_gib < taker.size_gib else None
    return late.message if late else ""


def _leased(entry: StandbyVolume, lease: Lease, seen: Seen, *, is_paused: bool, may_release: bool) -> StandbyVolume:
    holder = known(seen.holder(entry))
    if lease.mode == StandbyMode.UPDATE:
        # An update that works ends sooner than the full comparison that follows its interruption.
        gives_way = seen.taker(entry) is not None and (not holder.has_started or holder.problem is not None)
        return changed(entry, update=None) if gives_way or is_paused or seen.is_leaving(entry) else entry
    if lease.stage == "Writing":
        return entry
    if not (seen.is_idle(entry) if lease.skips_verification else seen.is_verified(entry)):
        entry = changed(entry, lease=None, failures=entry.failures + 1)
        why = f"volume {entry.volume_id} keeps changing in Cinder"
        return refused(entry, holder, why) if entry.failures >= _MOST_COMPARISONS else entry
    if lease.stage == "Released" or not may_release:
        return entry
    release_by = (entry.busy_since or seen.now.replace(microsecond=0)) + CINDER_PATIENCE
    has_snapshot = bool(seen.snapshots_of(entry.volume_id))
    return changed(entry, lease=changed(lease, stage="Released", release_by=release_by if has_snapshot else None))


def adoptable(entry: StandbyVolume, seen: Seen) -> VolumeFacts | None:
    """The volume that an earlier or another VolumeStandby of this name has kept for the source, unless somebody may
    have begun to use it, or its data is newer than the bank's or unrelated to it."""
    target_at = known(entry.target).snapshot_at
    candidates = (
        each
        for each in seen.volumes.values()
        if each.id not in entry.obsolete_volume_ids
        and each.name.startswith(NAME_PREFIX)
        and STANDBY_TAG in each.metadata
        and (time_of(each.metadata.get(DATA_TIME_TAG)) or target_at) <= target_at
        and each.metadata.get(DATA_ORIGIN_TAG, "") in ("", entry.origin_id)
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
    if seen.is_at_recovery_point(entry) or _skips_verification(entry, taker, seen):
        return _lease(entry, volume, taker, seen)
    snapshot = next((it for it in seen.snapshots if it.id == entry.snapshot_id), None)
    if snapshot is None or not (has_verified_snapshot(entry) or taker.allows_unverified):
        why = unverifiable(entry) if snapshot or seen.is_idle(entry) else f"volume {volume.id} is {volume.status}"
        return refused(entry, taker, why), None
    # Not every backend can revert a volume to a snapshot.
    return _replace(entry, volume, CloneSnapshot(seen.cloud_name(entry), entry.source, snapshot), taker, seen)


def _skips_verification(entry: StandbyVolume, restore: Borrower, seen: Seen) -> bool:
    """Cinder saves a new volume again after it has become available, so the record of a new clone proves nothing."""
    is_trusted = entry.cloned_for == restore.key.uid or (restore.allows_unverified and not entry.snapshot_id)
    has_point = seen.is_idle(entry) and is_same(entry.content, entry.recovery_point)
    return restore.mode is StandbyMode.AS_IS and is_trusted and has_point


def _replace(
    entry: StandbyVolume, volume: VolumeFacts, create: CloneSnapshot | CreateVolume, restore: Borrower, seen: Seen
) -> Decision:
    """Gives the entry another volume. The old one stays for as long as its snapshot has the recovery point."""
    made = seen.made_for(entry)
    if made is None or made.status in BEING_MADE:
        return entry, None if made else create
    if made.status != "available":
        return after_failure(entry, seen, "VolumeFailed", _failure_of("volume", made.id, made.status)), None
    obsolete = (*entry.obsolete_volume_ids, volume.id)
    entry = changed(with_volume(entry, made), content=None, obsolete_volume_ids=obsolete, sequence=entry.sequence + 1)
    if not isinstance(create, CloneSnapshot) or made.snapshot_id != create.snapshot.id:
        return entry, None
    point = known(entry.recovery_point)
    content = changed(point, updated_at=point.updated_at and made.updated_at, stamp="")
    return changed(entry, content=content, cloned_for=restore.key.uid), None


def _writes(entry: StandbyVolume, restore: Borrower, seen: Seen) -> bool:
    return not (seen.is_verified(entry) and known(entry.content).backup_id == restore.backup_id)


def _grant(entry: StandbyVolume, volume: VolumeFacts, restore: Borrower, seen: Seen) -> Decision:
    """Prepares the volume for a restore from the bank, and then leases it."""
    if volume.size_gib < restore.size_gib:
        return _extend(entry, volume, restore, seen)
    writes = _writes(entry, restore, seen)
    others = [each for each in seen.snapshots_of(volume.id) if each.id != entry.snapshot_id]
    if writes and any(entry.is_blank or each.status == "deleting" for each in others):
        return entry, None
    is_repair = entry.content is not None and entry.content.backup_id == restore.backup_id
    if not is_repair and _is_worth_a_snapshot(entry) and entry.snapshot_id is None:
        return _snapshot(entry, volume, seen)
    if writes and any(each.status == "creating" for each in others):
        return entry, None
    return _lease(entry, volume, restore, seen)


def _extend(entry: StandbyVolume, volume: VolumeFacts, restore: Borrower, seen: Seen) -> Decision:
    """Several drivers cannot extend a volume that has a snapshot, and leave it in error_extending if they are asked to."""
    snapshots, name = seen.snapshots_of(volume.id), seen.cloud_name(entry)
    if not snapshots:
        if seen.is_verified(entry) and not entry.extension:
            extension = Extension(size_gib=restore.size_gib, lastSeenTime=seen.now.replace(microsecond=0))
            entry = changed(entry, extension=extension)
        return entry, ExtendVolume(volume.id, restore.size_gib)
    if any(each.id == entry.snapshot_id for each in snapshots):
        if seen.is_at_recovery_point(entry):
            return changed(entry, snapshot_id=None), None
        larger = CreateVolume(name, entry.source, restore.size_gib, volume.volume_type, volume.availability_zone)
        return _replace(entry, volume, larger, restore, seen)
    if stuck := next((each for each in snapshots if each.status == "error_deleting"), None):
        return after_failure(entry, seen, "SnapshotFailed", _failure_of("snapshot", stuck.id, stuck.status)), None
    # The cleanup deletes the snapshots, unless one has the name that the entry is waiting for.
    return changed(entry, sequence=entry.sequence + any(each.name == name for each in snapshots)), None


def _lease(entry: StandbyVolume, volume: VolumeFacts, restore: Borrower, seen: Seen) -> Decision:
    if volume.metadata.get(LEASE_TAG) != restore.key.uid:
        data_time = kubernetes_time(known(restore.snapshot_at).replace(microsecond=0))
        tags = {LEASE_TAG: restore.key.uid, DATA_TIME_TAG: data_time, DATA_ORIGIN_TAG: entry.origin_id or ""}
        return entry, Tag(volume.id, tags)
    about = {
        "restore": restore.key.name,
        "uid": restore.key.uid,
        "mode": restore.mode.value,
        "backupID": restore.backup_id,
        "skipsVerification": _skips_verification(entry, restore, seen),
    }
    lease = Lease.read(about, "lease")
    return changed(entry, lease=lease, sequence=entry.sequence + 1, failure=None, cloned_for=None), None


def _is_worth_a_snapshot(entry: StandbyVolume) -> bool:
    """Also if the volume is not verified: without the bank, that is better than a half-written volume."""
    is_adopted = not (entry.is_blank or entry.content or entry.recovery_point)
    return is_adopted or is_same(entry.content, entry.recovery_point)


def _snapshot(entry: StandbyVolume, volume: VolumeFacts, seen: Seen) -> Decision:
    name = seen.cloud_name(entry)
    found = next((each for each in seen.snapshots_of(volume.id) if each.name == name), None)
    if found is None or found.status == "creating":
        return entry, None if found else CreateSnapshot(name, entry.source, volume.id)
    if found.status != "available":
        return after_failure(entry, seen, "SnapshotFailed", _failure_of("snapshot", found.id, found.status)), None
    snapshot_id = found.id if _is_worth_a_snapshot(entry) else None
    if entry.recovery_point and not seen.is_at_recovery_point(entry):
        entry = changed(entry, recovery_point=changed(entry.recovery_point, updated_at=""))
    return changed(entry, has_snapshots=True, snapshot_id=snapshot_id, sequence=entry.sequence + 1), None


def _failure_of(kind: str, resource_id: str, status: str) -> str:
    return f"{kind} {resource_id} went into status {status}; `openstack volume message list` may show why"


def after_failure(entry: StandbyVolume, seen: Seen, reason: str, message: str) -> StandbyVolume:
    """The entry after Cinder has refused or failed to create or extend a volume, or to create a snapshot."""
    if taker := seen.taker(entry):
        entry = refused(entry, taker, message)
    if entry.is_blank and reason == "SnapshotFailed":
        message = f"a standby needs snapshots, and volume type {entry.volume_type} has created none: {message}"
        return failed(
            without_volume(entry, deletes=True), "StandbyNeedsSnapshots", message, seen.now, UNSUPPORTED_SECONDS
        )
    return failed(changed(entry, update=None, sequence=entry.sequence + 1), reason, message, seen.now)
