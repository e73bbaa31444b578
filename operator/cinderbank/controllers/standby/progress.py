"""Records what has happened to the volumes of a standby, and advances the volumes of a run together. Pure functions.

target N ─► each volume: snapshot, update ─► all have N: one status write moves their recovery points ─► snapshots go
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

from cinderbank import lineage
from cinderbank.api.recovery_point import MAX_NAME, shown_tags, shown_text
from cinderbank.api.volume_standby import Content, Handover, Lease, SourceProperties, StandbyBackup, StandbyVolume
from cinderbank.controllers.standby.borrowers import Borrower
from cinderbank.controllers.standby.holds import with_holds
from cinderbank.controllers.standby.state import Seen, changed, failed, has_verified_snapshot, is_same, without_volume
from cinderbank.controllers.standby.survey import Survey
from cinderbank.facts import ENCRYPTION_TAG, VolumeFacts
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby.observe import LONGEST_GAP_SECONDS
from cinderbank.restore.standby_state import NEEDS_TRANSPORT, StandbyMode, StandbyStage
from cinderbank.runs.intents import RESTORE_TAG
from cinderbank.runs.rules import USELESS_SNAPSHOT

UNSUPPORTED_SECONDS = 3600.0
"""Before another volume is created where one could not be used."""
_UNSUITABLE = (NEEDS_TRANSPORT, "VolumeNotEncrypted", "EncryptionDiffers")


def with_facts(entry: StandbyVolume, seen: Seen) -> StandbyVolume:
    """The entry with the state of its volume, its snapshot and its restores."""
    entry = changed(entry, obsolete_volume_ids=tuple(each for each in entry.obsolete_volume_ids if each in seen.owned))
    entry = changed(entry, busy_since=seen.unfinished(entry) and (entry.busy_since or seen.now.replace(microsecond=0)))
    if (handover := entry.handover) is not None:
        is_deleting = any("error" not in each.status for each in seen.snapshots_of(handover.volume_id))
        if handover.release_by and not (is_deleting and seen.now < handover.release_by):
            entry = changed(entry, handover=changed(handover, release_by=None))
        return entry if handover.volume_id in seen.volumes else without_volume(entry)
    found, volume, lease = seen.volumes.get(entry.volume_id or ""), seen.volume(entry), entry.lease
    if found is not None and volume is None and RESTORE_TAG in found.metadata:
        name, is_as_is = (lease.restore, lease.mode == StandbyMode.AS_IS) if lease else ("", False)
        release_by = lease.release_by if lease else None
        handover = Handover(restore=name, volume_id=found.id, asIs=is_as_is, releaseTime=release_by)
        return changed(without_volume(entry), handover=handover, recovery_point=entry.content, failure=None)
    entry = _with_update(_with_lease(entry, lease, seen) if lease else entry, seen)
    if volume is None or entry.volume_id is None:
        # The holder of a lease may have moved the volume into the project of the nodes.
        return entry if entry.lease or entry.volume_id is None else without_volume(entry)
    snapshot = next((each for each in seen.snapshots if each.id == entry.snapshot_id), None)
    if snapshot.status in USELESS_SNAPSHOT if snapshot else not entry.lease:
        entry = changed(entry, snapshot_id=None)
    return with_volume(_with_extension(entry, volume, seen), volume)


def _with_extension(entry: StandbyVolume, volume: VolumeFacts, seen: Seen) -> StandbyVolume:
    """An extension changes Cinder's record. The volume stays verified if the operator was watching it meanwhile."""
    extension, content = entry.extension, entry.content
    if extension is None:
        return entry
    gap_seconds = abs((seen.now - extension.seen_at).total_seconds())
    if content is None or gap_seconds > LONGEST_GAP_SECONDS:
        return changed(entry, extension=None)
    if volume.status == "extending" and gap_seconds > LONGEST_GAP_SECONDS / 2 and not seen.overdue(entry):
        return changed(entry, extension=changed(extension, seen_at=seen.now.replace(microsecond=0)))
    if seen.is_idle(entry) and volume.size_gib >= extension.size_gib:
        return changed(entry, extension=None, content=changed(content, updated_at=volume.updated_at))
    return entry if volume.status == "extending" or seen.is_verified(entry) else changed(entry, extension=None)


def with_volume(entry: StandbyVolume, volume: VolumeFacts) -> StandbyVolume:
    placed = {"volume_type": volume.volume_type, "availability_zone": volume.availability_zone}
    return changed(entry, volume_id=volume.id, size_gib=volume.size_gib, **placed)


def _with_lease(entry: StandbyVolume, lease: Lease, seen: Seen) -> StandbyVolume:
    holder, volume = seen.holder(entry), seen.volume(entry)
    has_begun = holder is not None and holder.lease == entry.sequence
    if holder and volume and has_begun and (lease.stage, holder.stage) == ("Writing", StandbyStage.WRITTEN):
        lease = changed(lease, stage="Written")
        if holder.foreign_bytes and holder.has_base and is_same(entry.recovery_point, entry.content):
            entry = changed(entry, snapshot_id=None)  # the write has bypassed Cinder, so it may be in the snapshot
        entry = changed(entry, lease=lease, content=_written(entry, holder, volume), is_blank=False)
    if holder is not None and not holder.has_returned:
        return entry
    has_not_written = (
        holder is not None and holder.stage is StandbyStage.RETURNED and not (has_begun and holder.has_started)
    )
    is_known = has_not_written or (entry.content is not None and entry.content.backup_id == lease.backup_id)
    return changed(entry, lease=None, content=entry.content if is_known else None)


def _written(entry: StandbyVolume, holder: Borrower, volume: VolumeFacts) -> Content:
    known = (each for each in (entry.content, entry.recovery_point, entry.target) if each)
    before = next((each for each in known if each.backup_id == holder.backup_id), None)
    values = {
        "backup_id": holder.backup_id,
        "snapshot_at": holder.snapshot_at,
        "content_hash": holder.content_hash,
        "updated_at": holder.updated_at,
        **(
            {"stamp": holder.stamp, "transport": holder.transport, "size_gib": volume.size_gib}
            if holder.has_started
            else {}
        ),
        **({"restore": holder.key.name} if holder.mode is StandbyMode.UPDATE else {}),
    }
    return Content.read((before.model_dump() if before else {}) | values, f"status of VolumeRestore {holder.key.name}")


def _with_update(entry: StandbyVolume, seen: Seen) -> StandbyVolume:
    update = seen.updates.get(entry.update or "")
    if update is None or not update.outcome or entry.lease:
        return entry
    entry = changed(entry, update=None)
    if (problem := update.problem) is not None:
        if entry.is_blank and problem.reason in _UNSUITABLE:
            entry = without_volume(entry, deletes=True)
            return failed(entry, problem.reason, problem.message, seen.now, UNSUPPORTED_SECONDS)
        advice = f". To start again, delete volume {entry.volume_id}" if problem.reason in _UNSUITABLE else ""
        return failed(entry, problem.reason, problem.message + advice, seen.now)
    if seen.is_verified(entry):
        return changed(entry, failure=None, failures=0)
    message = f"Cinder's record does not prove that only the update has attached volume {entry.volume_id}"
    return failed(entry, "StandbyModified", f"{message}, so it is compared again", seen.now)


def by_run(entries: Iterable[StandbyVolume]) -> list[list[StandbyVolume]]:
    runs = defaultdict(list)
    for each in entries:
        runs[each.target.run if each.target else each.source].append(each)
    return [*runs.values()]


def frozen(entries: Sequence[StandbyVolume], seen: Seen) -> set[str]:
    """The sources that stay at their recovery point, because a volume of their run is taken as it is."""

    def is_as_is(entry: StandbyVolume) -> bool:
        taker = seen.taker(entry)
        return entry.handover.is_as_is if entry.handover else taker is not None and taker.mode is StandbyMode.AS_IS

    return {each.source for run in by_run(entries) if any(map(is_as_is, run)) for each in run}


def with_recovery_points(entries: Sequence[StandbyVolume], seen: Seen) -> list[StandbyVolume]:
    """Makes the content the recovery point once a whole run has its target. A volume that is being handed over keeps
    its recovery point, and so its snapshot, until the restore has taken it."""
    moving = {it.source for run in _open_runs(entries, seen) if _has_target(run, seen) for it in run}
    moving -= {it.source for run in by_run(entries) if any(map(is_written_for_handover, run)) for it in run}

    def moved(entry: StandbyVolume) -> StandbyVolume:
        if seen.is_at_recovery_point(entry) and has_verified_snapshot(entry):
            return changed(entry, recovery_point=entry.content)
        if seen.is_at_recovery_point(entry) or entry.source in moving:
            return changed(entry, recovery_point=entry.content, snapshot_id=None)
        return entry

    return [*map(moved, entries)]


def releasable(entries: Sequence[StandbyVolume], seen: Seen) -> set[str]:
    """The sources whose written volume can be handed over without leaving the rest of its run behind."""
    found = {each.source for each in entries if is_same(each.content, each.recovery_point)}
    for run in _open_runs(entries, seen):
        written = {each.source for each in run if is_written_for_handover(each) and seen.is_verified(each)}
        others = [each for each in run if each.recovery_point and each.source not in written]
        # While the bank can be read, it can still bring the others to the same run.
        can_follow = written and seen.is_survey_new and not any(_is_advancing(each, seen) for each in others)
        if not others or can_follow or _has_target(run, seen):
            found |= written
    return found


def _open_runs(entries: Sequence[StandbyVolume], seen: Seen) -> list[list[StandbyVolume]]:
    """The runs that may advance. A volume that cannot be created must not stop the others."""
    staying = frozen(entries, seen)
    return by_run(
        it for it in entries if it.source not in staying and not it.handover if it.volume_id or not it.failure
    )


def _has_target(run: Sequence[StandbyVolume], seen: Seen) -> bool:
    return all(seen.is_verified(each) and is_same(each.content, each.target) for each in run)


def _is_advancing(entry: StandbyVolume, seen: Seen) -> bool:
    """A failing update must not block a failover. A failing restore does, until it ends or is canceled."""
    holder = seen.holder(entry)
    return seen.taker(entry) is not None or (holder is not None and holder.problem is None)


def is_written_for_handover(entry: StandbyVolume) -> bool:
    return entry.lease is not None and entry.lease.stage != "Writing"


def with_targets(
    entries: Sequence[StandbyVolume], seen: Seen, survey: Survey, *, starts_round: bool
) -> list[StandbyVolume]:
    """Adds the new sources. A run gets a new target only between updates, so that frequent backups cannot starve it."""
    known = {
        each.source: each
        for each in with_holds(entries, survey, seen.spec.accepted_volume_ids)
        if each.volume_id or each.handover or each.obsolete_volume_ids or each.source in survey.newest
    }
    for source, newest in survey.newest.items():
        entry = known.get(source) or StandbyVolume(source=source)
        known[source] = entry if entry.hold else _with_source(entry, survey.targets.get(source, newest))
    busy = frozen(entries, seen) | {each.source for each in entries if each.update or each.lease}
    waiting = {run for source, run in survey.runs.items() if source in busy}
    for source, backup in survey.targets.items():
        entry, taken_at = known[source], backup.snapshot_at.replace(microsecond=0)
        target = StandbyBackup(backup_id=backup.backup_id, snapshotTime=taken_at, run=survey.runs[source])
        if (
            target.run not in waiting
            and (starts_round or not entry.target)
            and not entry.hold
            and target != entry.target
        ):
            known[source] = changed(entry, target=target, failure=None if entry.volume_id else entry.failure)
    return sorted(known.values(), key=lambda each: each.source)


def _with_source(entry: StandbyVolume, backup: BackupDescription) -> StandbyVolume:
    return changed(
        entry,
        source_volume_id=backup.volume_id,
        origin_id=lineage.origin_of(backup.volume_id, backup.volume_metadata),
        name=shown_text(backup.volume_name, MAX_NAME),
        properties=_properties(backup),
    )


def _properties(backup: BackupDescription) -> SourceProperties:
    tags = {
        name: value for name, value in backup.tags.items() if name.startswith(("cinderbank.io/pvc-", ENCRYPTION_TAG))
    }
    return SourceProperties(
        volume_type=shown_text(backup.volume_type, MAX_NAME),
        availability_zone=shown_text(backup.availability_zone, MAX_NAME),
        bootable=backup.bootable,
        tags=shown_tags(tags),
    )
