"""Decides the next step for each volume of a standby, from its state. state.py has the table of the transitions.

This module chooses who gets a volume. provisioning.py creates or adopts it, and leasing.py prepares it for a restore.
"""

from collections.abc import Iterator, Sequence

from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.facts import VolumeFacts
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.runs.state import required
from cinderbank.standby.delta_snapshot import needs_new_stamp, required_transport
from cinderbank.standby.holds import has_newer_data, why_protected
from cinderbank.standby.leasing import lease_as_is, lease_for_writing, must_write, take_snapshot
from cinderbank.standby.observed import CINDER_TIMEOUT, TOKEN_TAG, StandbyObserved, WatchedRestore
from cinderbank.standby.progress import as_is_sources, releasable_sources
from cinderbank.standby.provisioning import provide_volume
from cinderbank.standby.requests import EntryAndStep, with_next_name, with_refusal
from cinderbank.standby.state import EntryState, copy_with, state_of
from cinderbank.standby.steps import CreateUpdate, TagVolume

_MAX_COMPARISONS = 3


def decide(entries: Sequence[StandbyVolume], o: StandbyObserved) -> Iterator[EntryAndStep]:
    """Yield each entry as it is to be stored, with the step to send afterwards."""
    # These get no update: a failover takes their run as it is, or their data may be the only copy.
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
            case EntryState.UPDATING if _blocks_failover(entry, o) or entry.source in paused:
                yield _cancel_update(entry)
            case EntryState.UPDATING:
                yield entry, None
            case EntryState.MISSING:
                yield provide_volume(entry, o)
            case _:  # UNTESTED, EMPTY, UNKNOWN, CONSISTENT, UPDATED or INTERRUPTED
                yield _assign(entry, entries, o, paused)


def _cancel_update(entry: StandbyVolume) -> EntryAndStep:
    """Have the cleanup delete the update. A lease stays until the update has stopped its job and returned it."""
    return copy_with(entry, update=None), None


def _blocks_failover(entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True if a failover waits for an update that is failing or has not started. One that is working ends sooner than
    the full comparison that would follow its interruption."""
    update = required(o.leased_to(entry))
    is_working = update.has_started and update.problem is None
    return o.failover(entry) is not None and not is_working


def _assign(entry: StandbyVolume, peers: Sequence[StandbyVolume], o: StandbyObserved, paused: set[str]) -> EntryAndStep:
    """Prepare a volume that has no lease for the failover that requests it, or else for an update."""
    volume = required(o.volume(entry))
    token = o.token(entry, volume.id)
    if token and volume.metadata.get(TOKEN_TAG) != token:
        # The token precedes the data. If the status is lost, the cleanup deletes a volume that has none.
        return entry, TagVolume(volume.id, {TOKEN_TAG: token})
    failover = o.failover(entry)
    if failover and (why := _why_refused(entry, failover, peers, o)):
        return with_refusal(entry, failover, why), None
    if volume.status == "extending":
        return entry, None
    if failover:
        return _serve_failover(entry, volume, failover, o)
    if entry.source in paused or volume.status != "available":
        return _cancel_update(entry)
    return _update(entry, volume, o)


def _why_refused(
    entry: StandbyVolume, failover: WatchedRestore, peers: Sequence[StandbyVolume], o: StandbyObserved
) -> str:
    """Return why a restore from the bank has to create a new volume, or "" if it may have this one."""
    if failover.mode is StandbyMode.AS_IS:
        return ""  # it writes nothing, and is how a user gets the data of a held volume
    snapshot_at = required(failover.snapshot_at)
    if why := why_protected(entry, peers, failover.backup_id, snapshot_at):
        return why
    if o.scan is None and has_newer_data(entry, snapshot_at):
        # Only a scan sets a hold, so its absence proves nothing now.
        return "it has newer data, and the standby cannot check whether the bank still has that"
    needs_preparation = must_write(entry, failover, o) or entry.size_gib < failover.size_gib
    if needs_preparation and (overdue := o.overdue_request(entry)):
        return overdue.message  # Cinder is stuck on this volume, and a new one does not have to wait for that
    return ""


def _serve_failover(
    entry: StandbyVolume, volume: VolumeFacts, failover: WatchedRestore, o: StandbyObserved
) -> EntryAndStep:
    if state_of(entry) is EntryState.UNTESTED:
        return take_snapshot(entry, volume, o)
    entry, _ = _cancel_update(entry)  # it has no lease, so no write is interrupted
    if failover.mode is StandbyMode.AS_IS:
        return lease_as_is(entry, volume, failover, o)
    if volume.status != "available":
        return with_refusal(entry, failover, f"volume {volume.id} is {volume.status}"), None
    return lease_for_writing(entry, volume, failover, o)


def _update(entry: StandbyVolume, volume: VolumeFacts, o: StandbyObserved) -> EntryAndStep:
    """Create an update if the volume needs one, and lease the volume to it."""
    if update := o.updates.get(entry.update or ""):
        if update.wants_lease:
            return lease_for_writing(entry, volume, update, o)
        return entry, None  # it has yet to ask, or is ending
    target = entry.target
    if target is None or _is_up_to_date(entry, o):
        if o.is_at_recovery_point(entry):
            # The volume itself has the recovery point, so the cleanup may delete a snapshot of it.
            entry = copy_with(entry, snapshot_id=None)
        return copy_with(entry, update=None, failure=None, failures=0), None
    if not o.is_due(entry):
        return entry, None
    if state_of(entry) is EntryState.UNTESTED:
        return take_snapshot(entry, volume, o)  # a test: Cinder does not report whether a backend has snapshots
    if entry.update is None:
        # The name is stored before the request is sent, so a repeated request creates no second update.
        entry = with_next_name(copy_with(entry, update=o.next_name(entry)))
    return entry, CreateUpdate(
        required(entry.update), target.backup_id, entry.volume_type, entry.availability_zone, required_transport(entry)
    )


def _is_up_to_date(entry: StandbyVolume, o: StandbyObserved) -> bool:
    """True if the volume has its target, and the update still exists whose status describes that backup to AsIs."""
    if needs_new_stamp(entry, o):
        return False
    return o.has_target(entry) and required(entry.content).restore in o.updates


def _verify_and_release(entry: StandbyVolume, o: StandbyObserved, *, may_release: bool) -> EntryAndStep:
    """Let the failover keep the volume that it has written, unless that has changed since."""
    lease = required(entry.lease)
    is_intact = o.is_idle(entry) if lease.skips_verification else o.is_verified(entry)
    if not is_intact:
        return _compare_again(entry, o), None
    if state_of(entry) is EntryState.RELEASED or not may_release:
        return entry, None
    release_by = None
    if o.snapshots_of(entry.volume_id):
        # The failover waits until the snapshot is deleted. The time for which Cinder has already been busy counts.
        busy_since = entry.busy_since or o.now.replace(microsecond=0)
        release_by = busy_since + CINDER_TIMEOUT
    return copy_with(entry, lease=copy_with(lease, stage="Released", release_by=release_by)), None


def _compare_again(entry: StandbyVolume, o: StandbyObserved) -> StandbyVolume:
    """End the lease, because somebody else may have written. With its next lease, the failover compares the volume."""
    failures = entry.failures + 1
    if failures >= _MAX_COMPARISONS:
        entry = with_refusal(entry, required(o.leased_to(entry)), f"volume {entry.volume_id} keeps changing in Cinder")
    return copy_with(entry, lease=None, failures=failures)
