"""Translates an entry of a VolumeStandby into what one restore needs to know: its lease, or why it gets none."""

from collections.abc import Iterator

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.api.volume_standby import StandbyContent, StandbyVolume, VolumeState
from cinderbank.bank.catalog.run_choice import RUNS_DIFFER
from cinderbank.facts import BackupId, RunWarning
from cinderbank.kube.objects import Key
from cinderbank.restore.standby_state import MODIFIED, StandbyMode, StandbyOffer, WrittenBackup
from cinderbank.runs.state import Transport
from cinderbank.standby.run_names import belong_together, is_same_run
from cinderbank.standby.state import is_same
from cinderbank.text.time_format import format_time


def is_same_project(one: str | None, other: str) -> bool:
    """Compare only ID and region. Secrets may spell one Keystone's URL differently, and may omit the only region."""
    pairs = zip((one or "?").split(" ")[:2], other.split(" "), strict=False)
    return all(first == second for first, second in pairs if first and second)


def make_offer(
    standby: VolumeStandby, entry: StandbyVolume, key: Key, spec: VolumeRestoreSpec, project: str
) -> StandbyOffer:
    """Describe the entry to the VolumeRestore with this key, spec and OpenStack project."""
    lease = entry.lease if entry.lease and entry.lease.uid == key.uid else None
    is_as_is = spec.standby is StandbyMode.AS_IS
    content = entry.recovery_point if is_as_is and not lease else entry.content
    return StandbyOffer(
        name=standby.metadata.name,
        uid=standby.metadata.uid,
        source=entry.source,
        volume_id=entry.volume_id or "",
        size_gib=content.size_gib if content and is_as_is else entry.size_gib,
        volume_types=(entry.volume_type, entry.requested_type),
        availability_zones=(entry.availability_zone, entry.requested_zone),
        base=_written_backup(content) if content else None,
        lease=entry.sequence if lease else 0,
        is_released=lease is not None and lease.stage == "Released",
        refusal="" if lease else next(_refusals(standby, entry, key, spec, project), ""),
        message=entry.message or standby.condition("Ready").message,
        warnings=tuple(_as_is_warnings(standby, entry, spec)) if is_as_is else (),
        skips_verification=lease is not None and lease.skips_verification,
        busy_until=released.release_by if (released := lease or entry.handover) else None,
    )


def _refusals(
    standby: VolumeStandby, entry: StandbyVolume, key: Key, spec: VolumeRestoreSpec, project: str
) -> Iterator[str]:
    mode = spec.standby or StandbyMode.AUTO
    if entry.handover:
        yield f"VolumeRestore {entry.handover.restore} has already taken it"
    if standby.is_deleting:
        yield "that object is being deleted"
    if not is_same_project(standby.status.project, project):
        yield "it is in another project"
    if entry.refusal and entry.refusal.uid == key.uid:
        yield entry.refusal.message
    if entry.volume_id is None:
        yield "it does not exist yet"
    if mode is StandbyMode.UPDATE and entry.update != key.name:
        yield "this update is no longer needed"
    if entry.lease and entry.lease.mode != StandbyMode.UPDATE:
        yield f"VolumeRestore {entry.lease.restore} has it; cancel that one to free the volume"
    cannot_clone = mode is StandbyMode.AS_IS and not entry.snapshot_id
    if entry.state is VolumeState.IN_USE and (cannot_clone or mode is StandbyMode.AUTO):
        yield entry.message
    if entry.state is VolumeState.MODIFIED and cannot_clone and not spec.allow_unverified:
        yield unverified_message(entry)


def unverified_message(entry: StandbyVolume) -> str:
    """Return why a restore with AsIs is refused, and how to get the data anyway."""
    why = f"volume {entry.volume_id} may have been written by somebody else, and cannot be verified without the bank"
    if not entry.snapshot_id and not is_same(entry.content, entry.recovery_point):
        return why
    remedy = "To take it anyway, repeat the restore with --set allowUnverified=true"
    return f"{why}. A restart of cinder-volume can look the same. {remedy}"


def _written_backup(it: StandbyContent) -> WrittenBackup:
    transport = Transport(it.transport)
    return WrittenBackup(BackupId(it.backup_id), it.content_hash, it.size_gib, transport, it.updated_at, it.stamp)


def _as_is_warnings(standby: VolumeStandby, entry: StandbyVolume, spec: VolumeRestoreSpec) -> Iterator[RunWarning]:
    """Warn of what a restore accepts by taking the volume without a last update."""
    if warning := _different_runs_warning(standby, entry):
        yield warning
    if spec.allow_unverified:
        yield RunWarning(MODIFIED, "the volume is taken even if somebody has written to it; check its data")


def _different_runs_warning(standby: VolumeStandby, entry: StandbyVolume) -> RunWarning | None:
    """Name the first volume that belongs with this one but has the data of another run, as after an update that has
    reached only one of them. The restore continues, because without the bank there is no other data."""
    if entry.target is None or entry.recovery_point is None:
        return None
    for other in standby.status.volumes:
        theirs = other.recovery_point
        if other.target is None or theirs is None:
            continue
        if belong_together(entry.target.run, other.target.run) and not is_same_run(
            entry.recovery_point.run, theirs.run
        ):
            message = (
                f"{other.source} belongs with this volume, but has the backup of {format_time(theirs.snapshot_at)}"
            )
            return RunWarning(RUNS_DIFFER, message)
    return None
