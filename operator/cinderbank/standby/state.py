"""The states of a standby volume, and both sides of its lease.

A VolumeStandby has an *entry* in status.volumes for each *source*, which is a PVC or volume of another site. The entry
names three backups: the `target` that its volume should get, the `content` that was last written to it, and the
`recovery_point`, which can be restored without the bank. The volumes of one backup run advance together.

Only a VolumeRestore writes a volume, and only while the entry leases it to that restore. An *update* is a restore that
the standby has created. A *failover* is any other restore: it keeps the volume. It reads the bank (mode Auto), or takes
the recovery point without the bank (AsIs). Each side writes only its own status, and watches that of the other.

| State       | The VolumeStandby (rules.py, progress.py)        | The restore's stage (restore/standby/) | Next state        |
|-------------|--------------------------------------------------|----------------------------------------|-------------------|
| MISSING     | creates, clones (spec.delta) or adopts a volume  |                                        | UNTESTED, UNKNOWN |
| UNTESTED    | tests whether the new volume can have snapshots  |                                        | EMPTY, MISSING    |
| EMPTY       | leases it                                        | Waiting                                | (1)               |
| UNKNOWN     | snapshots the unknown data, and leases it        | Waiting                                | (1)               |
| CONSISTENT  | snapshots the recovery point (2), and leases it  | Waiting                                | (1)               |
| UPDATING    | waits, or cancels the update                     | Leased, and ends at Written            | UPDATED, (3)      |
| UPDATED     | moves the recovery point once all of its run has |                                        | CONSISTENT, (1)   |
|             | its target, and then deletes the snapshot (4)    |                                        |                   |
| INTERRUPTED | leases it again, for a full comparison (4)       | Waiting                                | (1)               |
| RESTORING   | waits                                            | Leased, and then Written               | RESTORED, (3)     |
| RESTORED    | verifies it; may wait for the rest of the run    | Written                                | RELEASED, (3)     |
| RELEASED    | waits until the volume has the restore's tag     | Written; sets that tag                 | HANDED_OVER, (3)  |
| HANDED_OVER | deletes the snapshot, and never the volume       | Taken                                  | MISSING, if gone  |

(1) RESTORING if a failover asks for the volume. Otherwise UPDATING, if it lacks its target or cannot be verified.
(2) Only if another backup is to be written.
(3) The lease also ends if the written volume fails its verification, or if the restore fails or is canceled, stops its
    job and reports Returned. An unfinished write over a recovery point leaves the volume INTERRUPTED.
(4) Only the snapshot has the recovery point. For AsIs, a clone of it replaces the volume, which is then CONSISTENT.

A failover that asks for an UPDATING volume waits until that lease has ended. With Auto, an update that is working may
finish, and one that is failing or has not requested its job is canceled. With AsIs, all updates of the run are canceled.
If the standby refuses a failover, Auto creates a new volume instead, and AsIs fails.

If the bank is lost before the last update of a run has finished, the run's recovery points and snapshots stay, no new
update is created, and Ready is False. Updates continue if the bank returns. Until then, AsIs restores the previous run.

A volume that starts from a snapshot of an old one (delta_snapshot.py) skips UNTESTED.

Two things are independent of the state: a hold (holds.py), and whether Cinder proves that nobody else has written the
volume (`is_verified`). The state is derived, never stored; the status field `state` is a summary for users (status.py).
"""

from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Any

from cinderbank.api.volume_standby import StandbyBackup, StandbyFailure, StandbyVolume
from cinderbank.model import ApiModel
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.runs.retry import BackoffCurve

RETRY_BACKOFF = BackoffCurve(15, 3600)


class EntryState(Enum):
    MISSING = auto()
    UNTESTED = auto()
    EMPTY = auto()
    UNKNOWN = auto()
    CONSISTENT = auto()
    UPDATING = auto()
    UPDATED = auto()
    INTERRUPTED = auto()
    RESTORING = auto()
    RESTORED = auto()
    RELEASED = auto()
    HANDED_OVER = auto()


UNFILLED = (EntryState.UNTESTED, EntryState.EMPTY)
AWAITING_HANDOVER = (EntryState.RESTORED, EntryState.RELEASED)
LEASED_TO_FAILOVER = (EntryState.RESTORING, *AWAITING_HANDOVER)
BEING_WRITTEN = (EntryState.UPDATING, EntryState.RESTORING)


def state_of(entry: StandbyVolume) -> EntryState:
    if entry.handover:
        return EntryState.HANDED_OVER
    if entry.lease:
        stages = {"Writing": EntryState.RESTORING, "Written": EntryState.RESTORED, "Released": EntryState.RELEASED}
        return EntryState.UPDATING if entry.lease.mode == StandbyMode.UPDATE else stages[entry.lease.stage]
    if entry.volume_id is None:
        return EntryState.MISSING
    if entry.is_blank:
        return EntryState.EMPTY if entry.has_snapshots else EntryState.UNTESTED
    if entry.content is None:
        return EntryState.INTERRUPTED if entry.recovery_point else EntryState.UNKNOWN
    return EntryState.CONSISTENT if is_same(entry.content, entry.recovery_point) else EntryState.UPDATED


def is_same(one: StandbyBackup | None, other: StandbyBackup | None) -> bool:
    return one is not None and other is not None and one.backup_id == other.backup_id


def named_volume_id(entry: StandbyVolume) -> str | None:
    """Return the ID of the entry's volume, also after a failover has taken that."""
    return entry.handover.volume_id if entry.handover else entry.volume_id


def has_content(entry: StandbyVolume, backup_id: str) -> bool:
    """True if this backup was the last one to be written completely. Somebody else may have written since."""
    return entry.content is not None and entry.content.backup_id == backup_id


def has_data(entry: StandbyVolume) -> bool:
    return entry.content is not None or entry.recovery_point is not None


def is_leaving_its_run(entry: StandbyVolume) -> bool:
    """True if a failover has written another backup than the recovery point, and has yet to take the volume."""
    return state_of(entry) in AWAITING_HANDOVER and not is_same(entry.content, entry.recovery_point)


def copy_with[M: ApiModel](model: M, **changes: Any) -> M:
    return model.model_copy(update=changes)


def with_failure(entry: StandbyVolume, reason: str, message: str, now: datetime, seconds: float = 0.0) -> StandbyVolume:
    """Record a failure that is retried after `seconds`. By default, the delay grows with each failure."""
    failures = entry.failures
    if not seconds:
        failures += 1
        seconds = RETRY_BACKOFF.seconds(failures)
    retry_at = (now + timedelta(seconds=seconds)).replace(microsecond=0)
    return copy_with(
        entry, failure=StandbyFailure(reason=reason, message=message, nextTryTime=retry_at), failures=failures
    )


def without_volume(entry: StandbyVolume, *, deletes: bool = False) -> StandbyVolume:
    """Reset the entry to MISSING. With `deletes`, the cleanup deletes its volume."""
    kept = ("source", "source_volume_id", "origin_id", "name", "properties", "target", "failure", "failures", "refusal")
    obsolete = entry.obsolete_volume_ids
    if deletes and entry.volume_id:
        obsolete = (*obsolete, entry.volume_id)
    values = {name: getattr(entry, name) for name in kept}
    return StandbyVolume(**values, sequence=entry.sequence + 1, obsoleteVolumeIDs=obsolete[-64:])
