"""The temporary snapshot of an old volume, from which a standby with spec.delta creates its volume on Ceph (ADR 58).

1. The snapshot is taken, and the volume is created from it. If either fails, the old volume is cloned directly.
2. The first update fills the volume. It must use Ceph, because other backends may never release the snapshot.
3. The cleanup deletes the snapshot. Cinder may flatten the volume for that, and no job can write it meanwhile.
4. Flattening changes the image's stamp, so a second update compares the volume. Otherwise the failover would have to.
"""

from collections.abc import Sequence

from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.backup.steps import CreateSnapshot
from cinderbank.facts import SnapshotFacts, VolumeFacts
from cinderbank.model import truncate_text
from cinderbank.restore.delta import CloneVolume
from cinderbank.restore.delta_snapshot import CloneSnapshot
from cinderbank.restore.steps import CreateVolume
from cinderbank.restore.transport.ceph import NAME as CEPH_TRANSPORT
from cinderbank.runs.state import Transport
from cinderbank.standby.observed import StandbyObserved
from cinderbank.standby.state import UNFILLED, EntryState, copy_with, state_of, without_volume
from cinderbank.standby.steps import StandbyStep


def clone_old_volume(
    entry: StandbyVolume, old: VolumeFacts, wanted: CreateVolume, o: StandbyObserved
) -> tuple[StandbyVolume, StandbyStep | None]:
    """Return the entry with the next step to create the volume `wanted` from the data of `old`."""
    snapshot = o.requested_delta_snapshot(entry)
    if snapshot is None and (entry.no_delta_snapshot or not o.may_use_delta_snapshots):
        return entry, CloneVolume(old.id, wanted)
    if snapshot is None:
        name = o.delta_snapshot_name(entry)
        labels = {"name": name, "description": wanted.description, "metadata": wanted.metadata}
        return entry, CreateSnapshot(old.id, labels=labels)
    if snapshot.volume_id != old.id:
        # The spec or the old volume has changed since. A new name makes the snapshot garbage.
        return copy_with(entry, sequence=entry.sequence + 1), None
    if snapshot.status == "available":
        return copy_with(entry, delta_from=old.id), CloneSnapshot(snapshot, wanted)
    if snapshot.status == "creating" and not o.overdue_request(entry):
        return entry, None
    return without_delta_snapshot(entry, f"snapshot {snapshot.id} has the status {snapshot.status}"), None


def is_delta_snapshot_step(entry: StandbyVolume, step: StandbyStep) -> bool:
    return state_of(entry) is EntryState.MISSING and isinstance(step, CreateSnapshot | CloneSnapshot)


def without_delta_snapshot(entry: StandbyVolume, why: str) -> StandbyVolume:
    """Have the snapshot and an unfilled volume from it deleted, and record why the next volume is a direct clone."""
    return copy_with(without_volume(entry, deletes=True), no_delta_snapshot=truncate_text(why, 1024))


def required_transport(entry: StandbyVolume) -> Transport | None:
    return CEPH_TRANSPORT if entry.may_be_flattened and state_of(entry) in UNFILLED else None


def needs_new_stamp(entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True if the snapshot is gone, and no job has compared the volume since."""
    return bool(entry.may_be_flattened) and o.parent_snapshot(entry) is None


def must_wait_for_flattening(entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True while cinder-volume may have the image open, which would make a job refuse it."""
    return o.is_being_flattened(entry) and not o.overdue_request(entry)


def unneeded_delta_snapshots(entries: Sequence[StandbyVolume], o: StandbyObserved) -> list[SnapshotFacts]:
    """Find the snapshots to delete. They never have the only copy of anything, and a volume from one keeps its data."""
    needed = {snapshot.id for each in entries if (snapshot := _needed_snapshot(each, o))}
    adopted = {each.snapshot_id for each in o.owned_volumes.values()}
    # A VolumeStandby of the same name in another cluster has the same tag, and may still need its snapshots.
    own = (each for each in o.delta_snapshots if each.name.endswith(o.key.uid) or each.id in adopted)
    return [each for each in own if each.id not in needed]


def _needed_snapshot(entry: StandbyVolume, o: StandbyObserved) -> SnapshotFacts | None:
    if entry.lease or o.failover(entry):
        return o.parent_snapshot(entry) or o.requested_delta_snapshot(entry)  # flattening would hold up the restore
    if o.is_deselected(entry):
        return None
    if state_of(entry) is EntryState.MISSING:
        return None if entry.no_delta else o.requested_delta_snapshot(entry)
    if state_of(entry) in (*UNFILLED, EntryState.UNKNOWN):
        return o.parent_snapshot(entry)  # the first job accepts the image only with this parent
    return None
