"""Builds a standby's requests for volumes and snapshots, and records their failures in the entry."""

from typing import Any

from cinderbank.api.volume_standby import LeaseRefusal, StandbyVolume
from cinderbank.backup.steps import CreateSnapshot
from cinderbank.backup.steps import CreateVolume as CreateClone
from cinderbank.errors import CinderbankError, Conflict, Forbidden, InvalidSpec, OverQuota, Permanent, Unsupported
from cinderbank.facts import SnapshotFacts, VolumeFacts
from cinderbank.restore.delta import CloneVolume
from cinderbank.restore.delta_snapshot import is_refused
from cinderbank.restore.placement import VolumePlacement
from cinderbank.restore.steps import CREATING_STATUSES, CreateVolume
from cinderbank.runs.intents import SETTLE_SECONDS, STANDBY_OWNER_TAG, STANDBY_TAG
from cinderbank.standby.delta_snapshot import is_delta_snapshot_step, without_delta_snapshot
from cinderbank.standby.observed import StandbyObserved, WatchedRestore, tag_of
from cinderbank.standby.progress import discard_volume, without_delta
from cinderbank.standby.state import UNFILLED, copy_with, state_of, with_failure
from cinderbank.standby.steps import AllocatingStep, StandbyStep

RECHECK_SECONDS = 30.0
_MAX_CLONE_RETRIES = 2
EntryAndStep = tuple[StandbyVolume, StandbyStep | None]
"""An entry as it is to be stored, and the step to send afterwards."""


def next_labels(entry: StandbyVolume, o: StandbyObserved) -> dict[str, Any]:
    """Return the name, description and metadata of the entry's next volume or snapshot."""
    description = f"Do not use. Standby of {entry.source}, kept by VolumeStandby {tag_of(o.key)}"[:255]
    tags = {STANDBY_TAG: tag_of(o.key), STANDBY_OWNER_TAG: o.key.uid}
    return {"name": o.cloud_name(entry), "description": description, "metadata": tags}


def with_next_name(entry: StandbyVolume) -> StandbyVolume:
    """Stop waiting for the current name. The cleanup deletes whatever has that name and is not recorded in the entry."""
    return copy_with(entry, sequence=entry.sequence + 1)


def create_volume_step(
    entry: StandbyVolume, gib: int, where: VolumePlacement | VolumeFacts, o: StandbyObserved
) -> CreateVolume:
    zone = where.availability_zone
    return CreateVolume(
        None, size_gib=gib, volume_type=where.volume_type, availability_zone=zone, **next_labels(entry, o)
    )


def with_refusal(entry: StandbyVolume, failover: WatchedRestore, why: str) -> StandbyVolume:
    """Deny the volume to a failover. With Auto it then creates a new volume, and with AsIs it fails."""
    return copy_with(entry, refusal=LeaseRefusal(uid=failover.key.uid, message=why))


def wait_or_fail(entry: StandbyVolume, resource: VolumeFacts | SnapshotFacts, o: StandbyObserved) -> EntryAndStep:
    """Handle a volume or snapshot that is not available: wait while Cinder creates it, or else record its failure."""
    if resource.status in CREATING_STATUSES:
        return entry, None
    problem = f"{resource.id} went into status {resource.status}; `openstack volume message list` may show why"
    if isinstance(resource, VolumeFacts):
        return _with_cinder_failure(entry, o, "VolumeFailed", f"volume {problem}"), None
    return _with_cinder_failure(entry, o, "SnapshotFailed", f"snapshot {problem}"), None


def with_error(entry: StandbyVolume, step: StandbyStep, error: CinderbankError, o: StandbyObserved) -> StandbyVolume:
    """Record the error that a step has raised."""
    uses_snapshot = is_delta_snapshot_step(entry, step)
    if uses_snapshot and isinstance(error, OverQuota):
        return without_delta_snapshot(entry, error.message)  # a direct clone needs less
    if (uses_snapshot or isinstance(step, CloneVolume)) and is_refused(error):
        if not isinstance(error, Permanent) and entry.failures < _MAX_CLONE_RETRIES:
            return with_failure(entry, Conflict.default_reason, error.message, o.now)  # the source may be detaching
        if uses_snapshot:
            return without_delta_snapshot(entry, error.message)
        # The clone would only have saved downloads. An empty volume gets the same data.
        return without_delta(entry, error.message)
    if not _is_allocation_refused(step, error):
        # The request may still take effect, so it is repeated under the same name.
        return with_failure(entry, error.reason, error.message, o.now, SETTLE_SECONDS)
    if isinstance(step, CreateSnapshot) and isinstance(error, Unsupported | InvalidSpec | Forbidden):
        return _with_cinder_failure(entry, o, "SnapshotFailed", error.message)
    return _with_cinder_failure(entry, o, error.reason, error.message)


def _is_allocation_refused(step: StandbyStep, error: CinderbankError) -> bool:
    """True if Cinder has refused a volume, a snapshot or an extension, and a failover should not wait for it."""
    if not isinstance(step, AllocatingStep):
        return False
    if isinstance(error, Permanent):
        return True
    # AsIs has no alternative to the snapshot's clone, and the deletion of replaced volumes may free quota for it.
    return isinstance(error, OverQuota) and not isinstance(step, CreateClone)


def _with_cinder_failure(entry: StandbyVolume, o: StandbyObserved, reason: str, message: str) -> StandbyVolume:
    """Record that Cinder could not create or extend a volume or create a snapshot, and refuse a waiting failover."""
    if failover := o.failover(entry):
        entry = with_refusal(entry, failover, message)
    if state_of(entry) in UNFILLED and reason == "SnapshotFailed":
        # The test snapshot has failed. The volume has no backup's data yet, so its deletion loses nothing.
        message = f"a standby needs snapshots, and volume type {entry.volume_type} has created none: {message}"
        return discard_volume(entry, "StandbyNeedsSnapshots", message, o)
    entry = copy_with(with_next_name(entry), update=None)
    return with_failure(entry, reason, message, o.now)
