"""Decides the next step for each volume of a standby, from its state. state.py has the table of the transitions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Any

from cinderbank.api.view import parse_time_or_none
from cinderbank.api.volume_standby import LeaseRefusal, StandbyLease, StandbyVolume, VolumeExtension
from cinderbank.backup.steps import CreateSnapshot
from cinderbank.backup.steps import CreateVolume as CreateClone
from cinderbank.errors import CinderbankError, Conflict, Forbidden, InvalidSpec, OverQuota, Permanent, Unsupported
from cinderbank.facts import SnapshotFacts, VolumeFacts, size_gib
from cinderbank.model import kubernetes_time
from cinderbank.restore.delta import CloneVolume, is_clone_refused
from cinderbank.restore.placement import VolumePlacement
from cinderbank.restore.standby_state import LEASE_TAG, OWNER_TAG, StandbyMode
from cinderbank.restore.steps import CREATING_STATUSES, CreateVolume
from cinderbank.runs.intents import SETTLE_SECONDS, STANDBY_TAG
from cinderbank.runs.state import required
from cinderbank.standby.cleanup import HEARTBEAT_TAG, RETAINED_TAG
from cinderbank.standby.holds import has_newer_data, why_protected
from cinderbank.standby.observed import CINDER_TIMEOUT, NAME_PREFIX, TOKEN_TAG, StandbyObserved, WatchedRestore, tag_of
from cinderbank.standby.offers import unverified_message
from cinderbank.standby.progress import as_is_sources, discard_volume, releasable_sources, with_volume, without_delta
from cinderbank.standby.state import UNFILLED, EntryState, copy_with, state_of, with_failure
from cinderbank.standby.steps import AllocatingStep, CreateUpdate, ExtendVolume, StandbyStep, TagVolume

DATA_TIME_TAG = f"{STANDBY_TAG}-data-time"
"""Snapshot time of the last backup that a restore was allowed to write. It outlives the VolumeStandby."""
DATA_ORIGIN_TAG = f"{STANDBY_TAG}-data-origin"
"""ID of the first volume in the lineage of that backup."""
HEARTBEAT_TIMEOUT = timedelta(minutes=10)
"""After this time without a heartbeat, another VolumeStandby of the same name may adopt the volumes."""
RECHECK_SECONDS = 30.0
_MAX_COMPARISONS = 3
_MAX_CLONE_RETRIES = 2
_NEEDS_SNAPSHOT = (EntryState.CONSISTENT, EntryState.UNKNOWN)
"""Even unverified data is preserved before a write: without the bank, it is better than a half-written volume."""
EntryAndStep = tuple[StandbyVolume, StandbyStep | None]


def decide(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[EntryAndStep]:
    """Yield each entry as it is to be stored, with the step to send afterwards."""
    paused = as_is_sources(entries, o) | {each.source for each in entries if each.hold}
    releasable = releasable_sources(entries, o)
    for entry in entries:
        match state_of(entry):
            case EntryState.RESTORING | EntryState.HANDED_OVER:
                yield entry, None
            case EntryState.RESTORED | EntryState.RELEASED:
                yield _verify_and_release(entry, o, may_release=entry.source in releasable)
            case _ if o.is_deselected(entry):
                yield _cancel_update(entry)
            case EntryState.UPDATING:
                # An update that is working ends sooner than the full comparison that would follow its interruption.
                update = required(o.leased_to(entry))
                blocks_failover = o.failover(entry) and (update.problem or not update.has_started)
                yield _cancel_update(entry) if blocks_failover or entry.source in paused else (entry, None)
            case EntryState.MISSING:
                yield _provide_volume(entry, o)
            case _:  # UNTESTED, EMPTY, UNKNOWN, CONSISTENT, UPDATED or INTERRUPTED
                yield _assign(entry, entries, o, paused)


def _cancel_update(entry: StandbyVolume) -> EntryAndStep:
    """Have the cleanup delete the update. A lease stays until the update has stopped its job and returned it."""
    return copy_with(entry, update=None), None


def _refuse(entry: StandbyVolume, failover: WatchedRestore, why: str) -> StandbyVolume:
    return copy_with(entry, refusal=LeaseRefusal(uid=failover.key.uid, message=why))


def _assign(entry: StandbyVolume, peers: Sequence[StandbyVolume], o: StandbyObserved, paused: set[str]) -> EntryAndStep:
    """Prepare a volume that has no lease for the failover that requests it, or else for an update."""
    volume, failover = required(o.volume(entry)), o.failover(entry)
    if (token := o.token(entry, volume.id)) and volume.metadata.get(TOKEN_TAG) != token:
        return entry, TagVolume(volume.id, {TOKEN_TAG: token})
    if failover and failover.mode is not StandbyMode.AS_IS and (why := _why_refused(entry, peers, o)):
        return _refuse(entry, failover, why), None
    if volume.status == "extending":
        return entry, None
    if failover is None:
        may_update = entry.source not in paused and volume.status == "available"
        return _update(entry, volume, o) if may_update else _cancel_update(entry)
    if state_of(entry) is EntryState.UNTESTED:
        return _take_snapshot(entry, volume, o)
    entry, _ = _cancel_update(entry)
    if failover.mode is StandbyMode.AS_IS:
        return _lease_as_is(entry, failover, o)
    if volume.status != "available":
        return _refuse(entry, failover, f"volume {volume.id} is {volume.status}"), None
    return _prepare(entry, volume, failover, o)


def _why_refused(entry: StandbyVolume, entries: Sequence[StandbyVolume], o: StandbyObserved) -> str:
    """Return why a restore from the bank has to create a new volume, or "" if it may have this one."""
    failover = required(o.failover(entry))
    snapshot_at = required(failover.snapshot_at)
    if why := why_protected(entry, entries, failover.backup_id, snapshot_at):
        return why
    if o.scan is None and has_newer_data(entry, snapshot_at):
        return "it has newer data, and the standby cannot check whether the bank still has that"
    late = o.overdue_request(entry) if _must_write(entry, failover, o) or entry.size_gib < failover.size_gib else None
    return late.message if late else ""


def _verify_and_release(entry: StandbyVolume, o: StandbyObserved, *, may_release: bool) -> EntryAndStep:
    """Let the failover keep the volume. If it has changed since the write, end the lease to have it compared again."""
    lease = required(entry.lease)
    if not (o.is_idle(entry) if lease.skips_verification else o.is_verified(entry)):
        if entry.failures + 1 >= _MAX_COMPARISONS:
            entry = _refuse(entry, required(o.leased_to(entry)), f"volume {entry.volume_id} keeps changing in Cinder")
        return copy_with(entry, lease=None, failures=entry.failures + 1), None
    if state_of(entry) is EntryState.RESTORED and may_release:
        deadline = (entry.busy_since or o.now.replace(microsecond=0)) + CINDER_TIMEOUT
        lease = copy_with(lease, stage="Released", release_by=deadline if o.snapshots_of(entry.volume_id) else None)
    return copy_with(entry, lease=lease), None


def adoptable_volume(entry: StandbyVolume, o: StandbyObserved) -> VolumeFacts | None:
    """Find the volume that another VolumeStandby of this name has kept for the source, unless somebody may have begun
    to use it, or its data is newer than the bank's or unrelated to it."""
    target_at = required(entry.target).snapshot_at
    candidates = (
        it
        for it in o.volumes.values()
        if it.id not in entry.obsolete_volume_ids and it.name.startswith(NAME_PREFIX) and STANDBY_TAG in it.metadata
        if (parse_time_or_none(it.metadata.get(DATA_TIME_TAG)) or target_at) <= target_at
        if it.metadata.get(DATA_ORIGIN_TAG, "") in ("", entry.origin_id)
        if it.metadata.get(OWNER_TAG) or (it.metadata.get(RETAINED_TAG), it.status) == (it.updated_at, "available")
    )
    return next((each for each in candidates if each.metadata.get(TOKEN_TAG, "") == o.token(entry, each.id)), None)


def _provide_volume(entry: StandbyVolume, o: StandbyObserved) -> EntryAndStep:
    if new := o.new_volume(entry):
        if new.source_volume_id and new.status == "error":
            return without_delta(entry, f"the clone of volume {new.source_volume_id} went into status error"), None
        return _wait_for(new, entry, o) or (with_volume(entry, new, is_blank=True, sequence=entry.sequence + 1), None)
    if (placement := o.placements.get(entry.source)) is None:
        return entry, None
    if isinstance(placement, CinderbankError):
        return with_failure(entry, placement.reason, placement.message, o.now, RECHECK_SECONDS), None
    entry = copy_with(entry, requested_type=placement.volume_type, requested_zone=placement.availability_zone)
    if found := adoptable_volume(entry, o):
        return _adopt(entry, found, o)
    create = _create_volume(entry, size_gib(required(o.scan).newest[entry.source].size_bytes), placement, o)
    source = entry.no_delta or o.delta_sources.get(entry.source)
    if isinstance(source, VolumeFacts):
        return entry, CloneVolume(source.id, create)
    return copy_with(entry, no_delta=source), create


def _create_volume(
    entry: StandbyVolume, gib: int, where: VolumePlacement | VolumeFacts, o: StandbyObserved
) -> CreateVolume:
    zone = where.availability_zone
    return CreateVolume(None, size_gib=gib, volume_type=where.volume_type, availability_zone=zone, **_labels(entry, o))


def _labels(entry: StandbyVolume, o: StandbyObserved) -> dict[str, Any]:
    """Return the name, description and metadata of the entry's next volume or snapshot."""
    description = f"Do not use. Standby of {entry.source}, kept by VolumeStandby {tag_of(o.key)}"[:255]
    tags = {STANDBY_TAG: tag_of(o.key), OWNER_TAG: o.key.uid}
    return {"name": o.cloud_name(entry), "description": description, "metadata": tags}


def _wait_for(it: VolumeFacts | SnapshotFacts, entry: StandbyVolume, o: StandbyObserved) -> EntryAndStep | None:
    """Wait while Cinder creates a volume or snapshot, or record its failure. Return None once it is available."""
    if it.status == "available":
        return None
    kind, reason = ("volume", "VolumeFailed") if isinstance(it, VolumeFacts) else ("snapshot", "SnapshotFailed")
    message = f"{kind} {it.id} went into status {it.status}; `openstack volume message list` may show why"
    return entry if it.status in CREATING_STATUSES else _with_cinder_failure(entry, o, reason, message), None


def _adopt(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> EntryAndStep:
    """Take over the volume of another VolumeStandby once its heartbeat has stopped. The first update compares all of
    the volume. Its snapshot stays until then, because it may have the only consistent data."""
    if volume.id in o.owned_volumes:
        # Only the actual type and zone count, unless the cloud's default was requested.
        entry = copy_with(entry, requested_type=entry.requested_type and volume.volume_type)
        entry = copy_with(entry, requested_zone=entry.requested_zone and volume.availability_zone)
        snapshot_id = next((each.id for each in o.snapshots_of(volume.id) if each.status == "available"), None)
        return with_volume(entry, volume, has_snapshots=True, failure=None, snapshot_id=snapshot_id), None
    owner = volume.metadata.get(OWNER_TAG)
    heartbeats = (it.metadata.get(HEARTBEAT_TAG) for it in o.volumes.values() if it.metadata.get(OWNER_TAG) == owner)
    if owner and any(at and o.now - at < HEARTBEAT_TIMEOUT for at in map(parse_time_or_none, heartbeats)):
        message = (
            f"volume {volume.id} belongs to a VolumeStandby of the same name in another cluster. It is adopted once that"
            f" has been silent for {HEARTBEAT_TIMEOUT.seconds // 60} minutes; to keep separate volumes, use another name"
        )
        return with_failure(entry, "StandbyOwnedElsewhere", message, o.now, RECHECK_SECONDS), None
    return entry, TagVolume(volume.id, {OWNER_TAG: o.key.uid, LEASE_TAG: "", HEARTBEAT_TAG: kubernetes_time(o.now)})


def _update(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> EntryAndStep:
    """Create an update if the volume needs one, and lease the volume to it."""
    content, target, update = entry.content, entry.target, o.updates.get(entry.update or "")
    if update is not None:
        return _prepare(entry, volume, update, o) if update.wants_lease else (entry, None)
    if target is None or (o.has_target(entry) and required(content).restore in o.updates):
        snapshot_id = None if o.is_at_recovery_point(entry) else entry.snapshot_id
        return copy_with(entry, update=None, failure=None, failures=0, snapshot_id=snapshot_id), None
    if not o.is_due(entry):
        return entry, None
    if state_of(entry) is EntryState.UNTESTED:
        return _take_snapshot(entry, volume, o)  # a test: Cinder does not report whether a backend has snapshots
    if entry.update is None:
        entry = copy_with(entry, update=o.next_name(entry), sequence=entry.sequence + 1)
    return entry, CreateUpdate(required(entry.update), target.backup_id, entry.volume_type, entry.availability_zone)


def _lease_as_is(entry: StandbyVolume, failover: WatchedRestore, o: StandbyObserved) -> EntryAndStep:
    """Lease the recovery point without the bank: the volume if it has that data, or else a clone of the snapshot."""
    volume, point = required(o.volume(entry)), entry.recovery_point
    if point is None or point.backup_id != failover.backup_id:
        return _refuse(entry, failover, f"its recovery point is no longer backup {failover.backup_id}; try again"), None
    if o.is_at_recovery_point(entry) or _skips_verification(entry, failover, o):
        return _lease(entry, volume, failover, o)
    snapshot = next((it for it in o.snapshots if it.id == entry.snapshot_id), None)
    if snapshot is None or not (o.has_verified_snapshot(entry) or failover.allows_unverified):
        why = unverified_message(entry) if snapshot or o.is_idle(entry) else f"volume {volume.id} is {volume.status}"
        return _refuse(entry, failover, why), None
    # Not every backend can revert a volume to a snapshot.
    return _replace_volume(entry, CreateClone(snapshot, labels=_labels(entry, o)), o)


def _skips_verification(entry: StandbyVolume, restore: WatchedRestore, o: StandbyObserved) -> bool:
    """True if AsIs takes the volume without proof: the user allows that, or it is this restore's new clone, whose record
    Cinder saves again after it has become available."""
    is_trusted = entry.cloned_for == restore.key.uid or (restore.allows_unverified and not entry.snapshot_id)
    has_point = o.is_idle(entry) and state_of(entry) is EntryState.CONSISTENT
    return restore.mode is StandbyMode.AS_IS and is_trusted and has_point


def _replace_volume(entry: StandbyVolume, create: CreateClone | CreateVolume, o: StandbyObserved) -> EntryAndStep:
    """Give the entry another volume. The old one stays for as long as its snapshot has the recovery point."""
    if (new := o.new_volume(entry)) is None:
        return entry, create
    if waiting := _wait_for(new, entry, o):
        return waiting
    obsolete = (*entry.obsolete_volume_ids, entry.volume_id)
    entry = with_volume(entry, new, content=None, obsolete_volume_ids=obsolete, sequence=entry.sequence + 1)
    if not isinstance(create, CreateClone) or new.snapshot_id != create.snapshot.id:
        return entry, None
    point = required(entry.recovery_point)
    content = copy_with(point, updated_at=point.updated_at and new.updated_at, stamp="")
    return copy_with(entry, content=content, cloned_for=required(o.failover(entry)).key.uid), None


def _must_write(entry: StandbyVolume, restore: WatchedRestore, o: StandbyObserved) -> bool:
    return not (o.is_verified(entry) and required(entry.content).backup_id == restore.backup_id)


def _prepare(entry: StandbyVolume, volume: VolumeFacts, restore: WatchedRestore, o: StandbyObserved) -> EntryAndStep:
    """Extend and snapshot the volume as far as a restore from the bank needs it, and then lease it."""
    if volume.size_gib < restore.size_gib:
        return _extend(entry, volume, restore, o)
    writes = _must_write(entry, restore, o)
    others = [each for each in o.snapshots_of(volume.id) if each.id != entry.snapshot_id]
    if writes and any(state_of(entry) is EntryState.EMPTY or each.status == "deleting" for each in others):
        return entry, None  # the test snapshot, or that of the last update, has to go first
    is_repair = entry.content is not None and entry.content.backup_id == restore.backup_id
    if not is_repair and state_of(entry) in _NEEDS_SNAPSHOT and entry.snapshot_id is None:
        return _take_snapshot(entry, volume, o)
    if writes and any(each.status == "creating" for each in others):
        return entry, None
    return _lease(entry, volume, restore, o)


def _extend(entry: StandbyVolume, volume: VolumeFacts, restore: WatchedRestore, o: StandbyObserved) -> EntryAndStep:
    """Extend the volume after its snapshots are deleted, because several drivers otherwise leave it in error_extending.
    If a snapshot is still needed, replace the volume with a larger one."""
    snapshots, name = o.snapshots_of(volume.id), o.cloud_name(entry)
    if not snapshots:
        if o.is_verified(entry) and not entry.extension:
            extension = VolumeExtension(size_gib=restore.size_gib, lastSeenTime=o.now.replace(microsecond=0))
            entry = copy_with(entry, extension=extension)
        return entry, ExtendVolume(volume.id, restore.size_gib)
    if any(each.id == entry.snapshot_id for each in snapshots):
        if o.is_at_recovery_point(entry):
            return copy_with(entry, snapshot_id=None), None
        return _replace_volume(entry, _create_volume(entry, restore.size_gib, volume, o), o)
    if stuck := next((each for each in snapshots if each.status == "error_deleting"), None):
        return required(_wait_for(stuck, entry, o))  # records the failure
    # The cleanup deletes the snapshots, unless one has the name that the entry is waiting for.
    return copy_with(entry, sequence=entry.sequence + any(each.name == name for each in snapshots)), None


def _lease(entry: StandbyVolume, volume: VolumeFacts, restore: WatchedRestore, o: StandbyObserved) -> EntryAndStep:
    """Tag the volume with the restore's UID, and grant the lease once Cinder shows that tag."""
    if volume.metadata.get(LEASE_TAG) != (uid := restore.key.uid):
        data_time = kubernetes_time(required(restore.snapshot_at).replace(microsecond=0))
        tags = {LEASE_TAG: uid, DATA_TIME_TAG: data_time, DATA_ORIGIN_TAG: entry.origin_id or ""}
        return entry, TagVolume(volume.id, tags)
    fields = {"restore": restore.key.name, "uid": uid, "mode": restore.mode.value, "backupID": restore.backup_id}
    lease = StandbyLease.read({**fields, "skipsVerification": _skips_verification(entry, restore, o)}, "lease")
    return copy_with(entry, lease=lease, sequence=entry.sequence + 1, failure=None, cloned_for=None), None


def _take_snapshot(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> EntryAndStep:
    name = o.cloud_name(entry)
    found = next((each for each in o.snapshots_of(volume.id) if each.name == name), None)
    if found is None:
        return entry, CreateSnapshot(volume.id, labels=_labels(entry, o))
    if waiting := _wait_for(found, entry, o):
        return waiting
    snapshot_id = found.id if state_of(entry) in _NEEDS_SNAPSHOT else None
    if entry.recovery_point and not o.is_at_recovery_point(entry):
        entry = copy_with(entry, recovery_point=copy_with(entry.recovery_point, updated_at=""))  # marks it unverified
    return copy_with(entry, has_snapshots=True, snapshot_id=snapshot_id, sequence=entry.sequence + 1), None


def with_error(entry: StandbyVolume, step: StandbyStep, error: CinderbankError, o: StandbyObserved) -> StandbyVolume:
    """Record a step's error. A snapshot's clone waits for quota, which the deletion of replaced volumes may free."""
    if isinstance(step, CloneVolume) and is_clone_refused(error):
        if isinstance(error, Permanent) or entry.failures >= _MAX_CLONE_RETRIES:
            return without_delta(entry, error.message)
        return with_failure(entry, Conflict.default_reason, error.message, o.now)  # the source may be detaching
    is_final = isinstance(error, Permanent) or (isinstance(error, OverQuota) and not isinstance(step, CreateClone))
    if isinstance(step, AllocatingStep) and is_final:
        is_unsupported = isinstance(step, CreateSnapshot) and isinstance(error, Unsupported | InvalidSpec | Forbidden)
        return _with_cinder_failure(entry, o, "SnapshotFailed" if is_unsupported else error.reason, error.message)
    return with_failure(entry, error.reason, error.message, o.now, SETTLE_SECONDS)


def _with_cinder_failure(entry: StandbyVolume, o: StandbyObserved, reason: str, message: str) -> StandbyVolume:
    """Record that Cinder could not create or extend a volume or create a snapshot, and refuse a waiting failover."""
    if failover := o.failover(entry):
        entry = _refuse(entry, failover, message)
    if state_of(entry) in UNFILLED and reason == "SnapshotFailed":
        message = f"a standby needs snapshots, and volume type {entry.volume_type} has created none: {message}"
        return discard_volume(entry, "StandbyNeedsSnapshots", message, o)
    return with_failure(copy_with(entry, update=None, sequence=entry.sequence + 1), reason, message, o.now)
