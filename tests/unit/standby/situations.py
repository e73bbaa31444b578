"""Builds the entries and observations of a standby. Backup N is that of day N, and it is day 3."""

from dataclasses import replace
from datetime import timedelta

from cinderbank.api.volume_standby import (
    Handover,
    StandbyBackup,
    StandbyHold,
    StandbyLease,
    StandbyVolume,
    VolumeStandbySpec,
)
from cinderbank.facts import RunWarning, SnapshotFacts, VolumeFacts
from cinderbank.kube.objects import VOLUME_RESTORE, Key
from cinderbank.restore.standby_state import AHEAD_OF_BANK, SOURCE_REPLACED, StandbyMode, StandbyStage
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_TAG
from cinderbank.standby.observed import NAME_PREFIX, TOKEN_TAG, BankScan, StandbyObserved, WatchedRestore, tag_of
from cinderbank.standby.state import copy_with
from tests.builders import found_backup
from tests.fakes.backups import NOW, VOLUME
from tests.gitops.recorded_standbys import CONTENT, KEY, SPEC

SOURCE = "shop/data"
MINUTE = timedelta(minutes=1)
PROBLEM = RunWarning("BankUnavailable", "no response")
AHEAD = StandbyHold(reason=AHEAD_OF_BANK, message="only copy")
REPLACED = StandbyHold(reason=SOURCE_REPLACED, message="unrelated")


def backup_id(day):
    return f"01JD{day:022}"


def time_of(day):
    return NOW + timedelta(days=day - 3)


def target(day):
    return StandbyBackup(backup_id=backup_id(day), snapshotTime=time_of(day), run=f"daily/{day}")


def content(day, **changes):
    return copy_with(CONTENT, **{**dict(target(day)), "restore": f"update-{day}", **changes})


def backup(day, volume_id="source", **changes):
    return found_backup(backup_id=backup_id(day), snapshot_at=time_of(day), volume_id=volume_id, **changes)


def scan(day, sources=(SOURCE,), **changes):
    backups = dict.fromkeys(sources, backup(day))
    return replace(BankScan("bank", backups, backups, None, dict.fromkeys(sources, f"daily/{day}"), {}), **changes)


def spec(**fields):
    return VolumeStandbySpec.read(SPEC | {"maxLag": None} | fields, "spec")


def lease(name="failover", stage="Writing", **changes):
    mode = StandbyMode.UPDATE if name == "update" else StandbyMode.AUTO
    return copy_with(StandbyLease(restore=name, uid=name, mode=mode, backup_id=backup_id(2), stage=stage), **changes)


# An entry in each state. Where it has a recovery point, that is backup 1. Only CURRENT does not want backup 2.
MISSING = StandbyVolume(source=SOURCE, source_volume_id="source", origin_id="source", target=target(2))
UNTESTED = copy_with(MISSING, volume_id=VOLUME, size_gib=1, is_blank=True)
EMPTY = copy_with(UNTESTED, has_snapshots=True)
UNKNOWN = copy_with(EMPTY, is_blank=False)
BEHIND = copy_with(UNKNOWN, content=content(1), recovery_point=content(1))
CURRENT = copy_with(BEHIND, target=target(1))
PRESERVED = copy_with(BEHIND, snapshot_id="snapshot")
UPDATING = copy_with(PRESERVED, update="update", lease=lease("update"))
UPDATED = copy_with(PRESERVED, content=content(2))
INTERRUPTED = copy_with(PRESERVED, content=None)
RESTORING = copy_with(PRESERVED, lease=lease())
RESTORED = copy_with(UPDATED, lease=lease(stage="Written"))
RELEASED = copy_with(UPDATED, lease=lease(stage="Released"))
HANDED_OVER = copy_with(MISSING, handover=Handover(restore="failover", volume_id=VOLUME), recovery_point=content(2))

_NOTHING = StandbyObserved(KEY, spec(), False, NOW, (), {}, (), scan(2))
NEXT_UPDATE = _NOTHING.next_name(MISSING)
AWAITED = _NOTHING.cloud_name(MISSING)
"""The name of the next volume or snapshot of each entry above."""


def peer(entry, **changes):
    """The same entry for another PVC of the run."""
    return copy_with(entry, source="shop/log", volume_id="log", **changes)


def volume(status="available", tags=None, volume_id=VOLUME, **changes):
    """A volume of this standby, unchanged since its last write. None in `tags` removes a tag."""
    usual = {STANDBY_TAG: tag_of(KEY), STANDBY_OWNER_TAG: KEY.uid, TOKEN_TAG: _NOTHING.token(MISSING, volume_id)}
    metadata = {key: value for key, value in (usual | (tags or {})).items() if value is not None}
    facts = VolumeFacts(
        id=volume_id,
        name=f"{NAME_PREFIX}old",
        status=status,
        size_gib=1,
        metadata=metadata,
        updated_at=CONTENT.updated_at,
    )
    return replace(facts, **changes)


def new_volume(status="available", name=AWAITED, **changes):
    return volume(status, {TOKEN_TAG: None}, "new", name=name, **changes)


def snapshot(status="available", name="old", volume_id=VOLUME):
    return SnapshotFacts("snapshot", name, status, volume_id, 1)


def failover(day=2, name="failover", **changes):
    waiting = WatchedRestore(
        key=Key(VOLUME_RESTORE, KEY.namespace, name, name),
        mode=StandbyMode.AUTO,
        source=SOURCE,
        stage=StandbyStage.WAITING,
        backup_id=backup_id(day),
        snapshot_at=time_of(day),
        size_gib=1,
        lease=0,
        foreign_bytes=0,
        problem=None,
        **dict.fromkeys(("owner_uid", "outcome", "content_hash", "transport", "updated_at", "stamp"), ""),
        **dict.fromkeys(("has_started", "has_base", "is_deleting", "is_stalled", "allows_unverified"), False),
    )
    return replace(waiting, **changes)


def as_is(day=1, **changes):
    return failover(day, mode=StandbyMode.AS_IS, **changes)


def update(day=2, name="update", **changes):
    return failover(day, name, mode=StandbyMode.UPDATE, owner_uid=KEY.uid, **changes)


def finished_update(day):
    return update(day, f"update-{day}", stage=StandbyStage.WRITTEN, outcome="Completed")


def seen(*facts, **changes):
    """Observe these volumes, snapshots and restores. By default, the bank has backup 2."""
    return replace(
        _NOTHING,
        volumes={each.id: each for each in facts if isinstance(each, VolumeFacts)},
        snapshots=[each for each in facts if isinstance(each, SnapshotFacts)],
        restores=[each for each in facts if isinstance(each, WatchedRestore)],
        **changes,
    )


IDLE = volume()
CHANGED = volume(updated_at="later")
ATTACHED = volume("in-use")
SNAPSHOT = snapshot()
