"""The transitions that follow from what Cinder, the restores and the bank report. A run's volumes advance together."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from cinderbank import lineage
from cinderbank.api.recovery_point import MAX_NAME_LENGTH, sanitize_tags, sanitize_text
from cinderbank.api.volume_standby import (
    Handover,
    SourceProperties,
    StandbyBackup,
    StandbyContent,
    StandbyLease,
    StandbyVolume,
)
from cinderbank.facts import ENCRYPTION_TAG, VolumeFacts
from cinderbank.model import truncate_text
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.ceph import CEPH_NOT_ALLOWED, CEPH_UNAVAILABLE, CEPH_UNUSABLE
from cinderbank.restore.delta import CLONE_FAILURES
from cinderbank.restore.standby_state import MAX_GAP_SECONDS, MODIFIED, NEEDS_TRANSPORT, StandbyMode, StandbyStage
from cinderbank.runs.intents import RESTORE_TAG
from cinderbank.runs.rules import UNUSABLE_SNAPSHOT
from cinderbank.standby.delta_snapshot import needs_new_stamp, required_transport, without_delta_snapshot
from cinderbank.standby.holds import with_holds
from cinderbank.standby.observed import StandbyObserved, WatchedRestore, group_by
from cinderbank.standby.state import (
    AWAITING_HANDOVER,
    UNFILLED,
    copy_with,
    is_same,
    state_of,
    with_failure,
    without_volume,
)

_UNSUITABLE = (NEEDS_TRANSPORT, "VolumeNotEncrypted", "EncryptionDiffers")


def with_facts(entry: StandbyVolume, o: StandbyObserved) -> StandbyVolume:
    """Record in the entry what has happened to its volume, its snapshot and its restores."""
    obsolete = tuple(each for each in entry.obsolete_volume_ids if each in o.owned_volumes)
    busy_since = o.pending_request(entry) and (entry.busy_since or o.now.replace(microsecond=0))
    entry = copy_with(entry, obsolete_volume_ids=obsolete, busy_since=busy_since)
    if (handover := entry.handover) is not None:
        is_deleting = any("error" not in each.status for each in o.snapshots_of(handover.volume_id))
        if handover.release_by and not (is_deleting and o.now < handover.release_by):
            entry = copy_with(entry, handover=copy_with(handover, release_by=None))
        return entry if handover.volume_id in o.volumes else without_volume(entry)
    found, volume, lease = o.volumes.get(entry.volume_id or ""), o.volume(entry), entry.lease
    if found is not None and volume is None and RESTORE_TAG in found.metadata:  # a failover has taken it
        name, is_as_is = (lease.restore, lease.mode == StandbyMode.AS_IS) if lease else ("", False)
        release_by = lease.release_by if lease else None
        handover = Handover(restore=name, volume_id=found.id, asIs=is_as_is, releaseTime=release_by)
        return copy_with(without_volume(entry), handover=handover, recovery_point=entry.content, failure=None)
    entry = _with_update(_with_lease(entry, lease, o) if lease else entry, o)
    if volume is None or entry.volume_id is None:
        # The restore that has the lease may have moved the volume into the project of the nodes.
        return entry if entry.lease or entry.volume_id is None else without_volume(entry)
    snapshot = next((each for each in o.snapshots if each.id == entry.snapshot_id), None)
    if snapshot.status in UNUSABLE_SNAPSHOT if snapshot else not entry.lease:
        entry = copy_with(entry, snapshot_id=None)
    return with_volume(_with_extension(entry, volume, o), volume)


def _with_extension(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> StandbyVolume:
    """Follow an extension. It changes Cinder's record, but the volume stays verified if it was watched throughout."""
    extension, content = entry.extension, entry.content
    if extension is None:
        return entry
    gap_seconds = abs((o.now - extension.seen_at).total_seconds())
    if content is None or gap_seconds > MAX_GAP_SECONDS:
        return copy_with(entry, extension=None)
    if volume.status == "extending" and gap_seconds > MAX_GAP_SECONDS / 2 and not o.overdue_request(entry):
        return copy_with(entry, extension=copy_with(extension, seen_at=o.now.replace(microsecond=0)))
    if o.is_idle(entry) and volume.size_gib >= extension.size_gib:
        return copy_with(entry, extension=None, content=copy_with(content, updated_at=volume.updated_at))
    return entry if volume.status == "extending" or o.is_verified(entry) else copy_with(entry, extension=None)


def _with_lease(entry: StandbyVolume, lease: StandbyLease, o: StandbyObserved) -> StandbyVolume:
    """Record what the restore has written, and end a lease that it has returned. An interrupted write voids the content."""
    restore, volume = o.leased_to(entry), o.volume(entry)
    has_begun = restore is not None and restore.lease == entry.sequence
    if restore and volume and has_begun and (lease.stage, restore.stage) == ("Writing", StandbyStage.WRITTEN):
        lease = copy_with(lease, stage="Written")
        if restore.foreign_bytes and restore.has_base and is_same(entry.recovery_point, entry.content):
            entry = copy_with(entry, snapshot_id=None)  # the write has bypassed Cinder, so it may be in the snapshot
        if restore.has_started and needs_new_stamp(entry, o):
            entry = copy_with(entry, may_be_flattened=None)
        entry = copy_with(entry, lease=lease, content=_written_content(entry, restore, volume), is_blank=False)
    if restore and not restore.has_returned:
        return entry
    has_not_written = restore and restore.stage is StandbyStage.RETURNED and not (has_begun and restore.has_started)
    is_known = has_not_written or (entry.content is not None and entry.content.backup_id == lease.backup_id)
    return copy_with(entry, lease=None, content=entry.content if is_known else None)


def _written_content(entry: StandbyVolume, restore: WatchedRestore, volume: VolumeFacts) -> StandbyContent:
    known = (each for each in (entry.content, entry.recovery_point, entry.target) if each)
    before = next((each for each in known if each.backup_id == restore.backup_id), None)
    values = before.model_dump() if before else {}
    values |= {
        "backup_id": restore.backup_id,
        "snapshot_at": restore.snapshot_at,
        "content_hash": restore.content_hash,
        "updated_at": restore.updated_at,
    }
    if restore.has_started:
        values |= {"stamp": restore.stamp, "transport": restore.transport, "size_gib": volume.size_gib}
    if restore.mode is StandbyMode.UPDATE:
        values["restore"] = restore.key.name
    return StandbyContent.read(values, f"status of VolumeRestore {restore.key.name}")


def _with_update(entry: StandbyVolume, o: StandbyObserved) -> StandbyVolume:
    """Record the success or the failure of an update that has ended."""
    update = o.updates.get(entry.update or "")
    if update is None or not update.outcome or entry.lease:
        return entry
    entry = copy_with(entry, update=None)
    if (problem := update.problem) is not None:
        if required_transport(entry) and problem.reason in (CEPH_NOT_ALLOWED, CEPH_UNAVAILABLE, CEPH_UNUSABLE):
            # The volume may be on another backend. It has no backup yet, and a device can fill a direct clone.
            return without_delta_snapshot(entry, problem.message)
        causes = (*_UNSUITABLE, *CLONE_FAILURES) if entry.delta_from else _UNSUITABLE
        if state_of(entry) in UNFILLED and problem.reason in causes:
            return discard_volume(entry, problem.reason, problem.message, o)
        advice = f". To start again, delete volume {entry.volume_id}" if problem.reason in _UNSUITABLE else ""
        return with_failure(entry, problem.reason, problem.message + advice, o.now)
    if o.is_verified(entry):
        return copy_with(entry, failure=None, failures=0)
    message = f"Cinder's record does not prove that only the update has attached volume {entry.volume_id}"
    return with_failure(entry, MODIFIED, f"{message}, so it is compared again", o.now)


def with_volume(entry: StandbyVolume, volume: VolumeFacts, **changes: object) -> StandbyVolume:
    changes |= {"volume_type": volume.volume_type, "availability_zone": volume.availability_zone}
    is_replaced = entry.volume_id not in (None, volume.id)
    # Cinder names no source for a volume from a snapshot, so the entry has recorded it with the request.
    delta_from = entry.delta_from if volume.snapshot_id and not is_replaced else volume.source_volume_id
    return copy_with(entry, volume_id=volume.id, size_gib=volume.size_gib, delta_from=delta_from, **changes)


def without_delta(entry: StandbyVolume, why: str | None) -> StandbyVolume:
    """Have the entry's volume deleted, and record why the next one must not be a clone."""
    return copy_with(without_volume(entry, deletes=True), no_delta=why and truncate_text(why, 1024))


def discard_volume(entry: StandbyVolume, reason: str, message: str, o: StandbyObserved) -> StandbyVolume:
    """Have an unfilled volume deleted because a standby cannot use it, and try a new one after an hour. A clone is
    replaced by an empty volume at once."""
    if entry.delta_from:
        return without_delta(entry, message)
    return with_failure(without_delta(entry, entry.no_delta), reason, message, o.now, seconds=3600)


def _group_by_run(entries: Iterable[StandbyVolume]) -> Iterable[list[StandbyVolume]]:
    return group_by(entries, lambda each: each.target.run if each.target else each.source).values()


def _sources_of_runs(entries: Sequence[StandbyVolume], matches: Callable[[StandbyVolume], object]) -> set[str]:
    return {each.source for run in _group_by_run(entries) if any(map(matches, run)) for each in run}


def as_is_sources(entries: Sequence[StandbyVolume], o: StandbyObserved) -> set[str]:
    """Return the sources that stay at their recovery point, because a volume of their run is restored with AsIs."""
    requested = {each.source for each in entries if (it := o.failover(each)) and it.mode is StandbyMode.AS_IS}
    return _sources_of_runs(entries, lambda it: it.handover.is_as_is if it.handover else it.source in requested)


def advance_recovery_points(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[StandbyVolume]:
    """Make the content the recovery point once every volume of a run has its target. A run that is being handed over
    keeps its recovery points, and so its snapshots, until the failovers have taken the volumes."""
    moving = {it.source for run in _open_runs(entries, o) if all(map(o.has_target, run)) for it in run}
    moving -= _sources_of_runs(entries, lambda it: state_of(it) in AWAITING_HANDOVER)
    for entry in entries:
        if o.is_at_recovery_point(entry) and o.has_verified_snapshot(entry):
            yield copy_with(entry, recovery_point=entry.content)
        elif o.is_at_recovery_point(entry) or entry.source in moving:
            yield copy_with(entry, recovery_point=entry.content, snapshot_id=None)
        else:
            yield entry


def releasable_sources(entries: Sequence[StandbyVolume], o: StandbyObserved) -> set[str]:
    """The sources whose written volume can be handed over without leaving the rest of its run behind."""
    found = {each.source for each in entries if is_same(each.content, each.recovery_point)}
    for run in _open_runs(entries, o):
        written = {each.source for each in run if state_of(each) in AWAITING_HANDOVER and o.is_verified(each)}
        others = [each for each in run if each.recovery_point and each.source not in written]
        # While the bank can be read, it can still bring the others to the same run.
        can_follow = written and o.is_scan_new and not any(_is_advancing(each, o) for each in others)
        if not others or can_follow or all(map(o.has_target, run)):
            found |= written
    return found


def _open_runs(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterable[list[StandbyVolume]]:
    """Return the runs that may advance. A volume that cannot be created is left out, so that it does not stop them."""
    staying = as_is_sources(entries, o) | {each.source for each in entries if each.handover}
    return _group_by_run(it for it in entries if it.source not in staying and (it.volume_id or not it.failure))


def _is_advancing(entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True if the run's handover waits for this volume: it has a failover, even a failing one, or a healthy update."""
    restore = o.leased_to(entry)
    return o.failover(entry) is not None or (restore is not None and restore.problem is None)


def with_targets(entries: Sequence[StandbyVolume], o: StandbyObserved, *, starts_round: bool) -> list[StandbyVolume]:
    """Apply the scan of the bank. A run gets a new target only between updates, so frequent backups cannot starve it."""
    if (scan := o.scan) is None:
        return [*entries]
    in_cloud = {each.source for each in entries if each.volume_id or each.handover or each.obsolete_volume_ids}
    checked = with_holds(entries, scan, o.spec.accepted_volume_ids)
    known = {each.source: each for each in checked if each.source in in_cloud or each.source in scan.newest}
    for source, newest in scan.newest.items():
        entry = known.get(source) or StandbyVolume(source=source)
        known[source] = entry if entry.hold else _with_source(entry, scan.targets.get(source, newest))
    busy = as_is_sources(entries, o) | {each.source for each in entries if each.update or each.lease}
    waiting = {run for source, run in scan.runs.items() if source in busy}
    for source, backup in scan.targets.items():
        entry, taken_at = known[source], backup.snapshot_at.replace(microsecond=0)
        target = StandbyBackup(backup_id=backup.backup_id, snapshotTime=taken_at, run=scan.runs[source])
        if (starts_round or not entry.target) and not (entry.hold or target.run in waiting or target == entry.target):
            known[source] = copy_with(entry, target=target, failure=None if entry.volume_id else entry.failure)
    return sorted(known.values(), key=lambda each: each.source)


def _with_source(entry: StandbyVolume, backup: BackupDescription) -> StandbyVolume:
    """Copy what a failover without the bank has to know about the backed-up volume."""
    tags = {key: value for key, value in backup.tags.items() if key.startswith(("cinderbank.io/pvc-", ENCRYPTION_TAG))}
    properties = SourceProperties(
        volume_type=sanitize_text(backup.volume_type, MAX_NAME_LENGTH),
        availability_zone=sanitize_text(backup.availability_zone, MAX_NAME_LENGTH),
        bootable=backup.bootable,
        tags=sanitize_tags(tags),
    )
    name, origin = (
        sanitize_text(backup.volume_name, MAX_NAME_LENGTH),
        lineage.origin_volume_id(backup.volume_id, backup.volume_metadata),
    )
    return copy_with(entry, source_volume_id=backup.volume_id, origin_id=origin, name=name, properties=properties)
